/* The CPU time that a follower's state machine and store spend on a transaction, without Raft.
 *
 * Sagas are those of `assent-bench steady --payload 512`, and TCCs those of `assent-bench txn`.  The first
 * half of a run fills the state.  In the second half, one transaction expires for each that begins.  With
 * an archive, an outage as long as the retention follows, and then the backlog shrinks and expires.  Equal
 * arguments give equal commands, so the final digest shows whether two builds store the same rows. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/admin.h"
#include "common/codec/commands/transactions.h"
#include "common/directory.h"
#include "statemachine/archive.h"
#include "statemachine/samples.h"
#include "statemachine/statemachine.h"

#define GROUP         8 /* transactions that begin in one entry of the log */
#define LAG           2 /* entries between two commands of a transaction */
#define RETENTION_MS  600000
#define START_US      INT64_C(1700000000000000)
#define PAYLOAD_BYTES 512
#define COMMANDS_MAX  (2 * GROUP + 2)
#define BATCH_GROUPS  30 /* entries between two reports of the archive */
#define ID_BYTES      37
#define MAP_BYTES     (UINT64_C(1) << 30) /* Valgrind refuses the default; sm_apply() ignores the limit */

struct bench {
    struct sm *sm;
    bool is_saga;
    uint64_t batch_records; /* that the archive takes at a time; 0: it is down, or there is none */
    uint64_t index, entry_us;
    uint32_t n;
    double loop_us; /* CPU time in sm_apply() */
    struct sm_command commands[COMMANDS_MAX];
    struct codec_writer writers[COMMANDS_MAX];
};

static double read_cpu_us(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

/* SplitMix64. */
static uint64_t draw_number(uint64_t *state)
{
    uint64_t x = *state += UINT64_C(0x9e3779b97f4a7c15);
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

static char *write_digits(char *out, int n, uint64_t *state)
{
    for (uint64_t i = 0, bits = 0; i < (uint64_t)n; i++, bits >>= 4) {
        bits = i % 16 == 0 ? draw_number(state) : bits;
        *out++ = "0123456789abcdef"[bits % 16];
    }
    return out;
}

/* Of a TCC, ids increase as the generated ones do. */
static struct assent_bytes write_id(const struct bench *b, char out[ID_BYTES], uint64_t number)
{
    if (b->is_saga)
        *write_digits(out, ID_BYTES - 1, &number) = 0;
    else
        snprintf(out, ID_BYTES, "%032" PRIx64, number);
    return bytes_of(out);
}

static struct assent_bytes write_payload(char out[PAYLOAD_BYTES], uint64_t seed)
{
    static const char *const words[] = {"steel ",  "cotton ", "wireless ", "compact ", "organic ", "leather ",
                                        "kettle ", "jacket ", "keyboard ", "lantern ", "coffee ",  "wallet "};
    char *at = stpcpy(write_digits(stpcpy(out, "{\"account\":\""), 24, &seed), "\",\"items\":[");
    for (int i = 0; i < 3; i++) {
        at = stpcpy(write_digits(stpcpy(at, "{\"sku\":\""), 8, &seed), "\",\"name\":\"");
        for (int k = 0; k < 3; k++)
            at = stpcpy(at, words[draw_number(&seed) % (sizeof words / sizeof words[0])]);
        at = write_digits(stpcpy(at, "\",\"quantity\":1,\"priceCents\":\""), 5, &seed);
        at = stpcpy(write_digits(stpcpy(at, "\",\"warehouse\":\"W"), 2, &seed), "\"},");
    }
    at = stpcpy(at - 1, "],\"signature\":\"");
    (void)stpcpy(write_digits(at, (int)(out + PAYLOAD_BYTES - 3 - at), &seed), "\"}");
    return bytes_of(out);
}

static struct command_fields begin_command(struct bench *b, uint32_t type,
                                           const struct command_session *session, uint32_t fields)
{
    struct codec_writer *w = &b->writers[b->n++];
    codec_writer_reset(w);
    command_begin(w, type, session, fields);
    return (struct command_fields){w, 0, fields};
}

static void add_begin(struct bench *b, uint64_t number)
{
    static const char *const names[] = {"01", "02"};
    char xid[ID_BYTES], key[ID_BYTES], payload[PAYLOAD_BYTES];
    const struct command_session session = {.kind = SESSION_KEY, .key = write_id(b, key, ~number)};
    struct command_fields f = begin_command(b, b->is_saga ? COMMAND_SAGA_SUBMIT : COMMAND_TXN_BEGIN,
                                            b->is_saga ? &session : NULL, TXN_BEGIN_BRANCHES + 1);
    command_field_text(&f, TXN_BEGIN_XID, write_id(b, xid, number));
    if (b->is_saga) {
        command_field_text(&f, TXN_BEGIN_BUSINESS_TYPE, bytes_of("order"));
        command_field_text(&f, TXN_BEGIN_BUSINESS_KEY, bytes_of(xid + 14));
    }
    command_field(&f, TXN_BEGIN_BRANCHES);
    codec_list(f.w, 2);
    for (uint64_t i = 0; i < 2; i++) {
        codec_list(f.w, 4);
        codec_cstr(f.w, names[i]);
        codec_cstr(f.w, "http://127.0.0.1:8080/payment/action");
        codec_cstr(f.w, "http://127.0.0.1:8080/payment/compensate");
        codec_json(f.w, b->is_saga ? write_payload(payload, (2 * number + i) << 20) : bytes_of("{\"a\":30}"));
    }
}

static void write_report(const struct bench *b, struct codec_writer *w, uint64_t number, const char *branch)
{
    char xid[ID_BYTES];
    codec_list(w, BRANCH_REPORT_SUCCESS + 1);
    codec_text(w, write_id(b, xid, number));
    codec_cstr(w, branch);
    codec_uint(w, b->is_saga ? SM_OP_ACTION : SM_OP_CONFIRM);
    codec_uint(w, 0);
    codec_bool(w, true);
}

static void apply_commands(struct bench *b)
{
    b->index++;
    for (uint32_t i = 0; i < b->n; i++)
        b->commands[i] = (struct sm_command){.index = b->index,
                                             .slot = i,
                                             .time_us = START_US + (int64_t)(b->index * b->entry_us),
                                             .command = codec_written(&b->writers[i])};
    const double start_us = read_cpu_us(CLOCK_THREAD_CPUTIME_ID);
    sm_apply(b->sm, b->commands, b->n, b->index);
    b->loop_us += read_cpu_us(CLOCK_THREAD_CPUTIME_ID) - start_us;
    b->n = 0;
    while (sm_is_behind(b->sm))
        usleep(10000);
}

static void add_archive_report(struct bench *b)
{
    struct sm_archive archive;
    (void)sm_archive_load(b->sm, &archive);
    struct command_fields f = begin_command(b, COMMAND_ARCHIVE_ADVANCE, NULL, ARCHIVE_ADVANCE_POSITION + 1);
    command_field_uint(&f, ARCHIVE_ADVANCE_STREAM, archive.stream);
    command_field_uint(&f, ARCHIVE_ADVANCE_FIRST, archive.written);
    command_field_uint(&f, ARCHIVE_ADVANCE_END, MIN(archive.next, archive.written + b->batch_records));
    command_field_uint(&f, ARCHIVE_ADVANCE_POSITION, archive.written);
}

/* Group `g` begins, and two earlier groups each take their next step. */
static void apply_entry(struct bench *b, uint64_t g)
{
    char xid[ID_BYTES];
    const bool second = g >= LAG, third = g >= UINT64_C(2) * LAG;
    if (b->batch_records > 0 && g % BATCH_GROUPS == 0)
        add_archive_report(b);
    for (uint64_t i = g * GROUP; i < (g + 1) * GROUP; i++)
        add_begin(b, i);
    for (uint64_t i = 0; i < GROUP && second && !b->is_saga; i++)
        codec_text(begin_command(b, COMMAND_TXN_COMMIT, NULL, 1).w, write_id(b, xid, (g - LAG) * GROUP + i));
    struct codec_writer *w = begin_command(b, COMMAND_BRANCH_REPORTS, NULL, 1).w;
    const bool first_reports = b->is_saga ? second : third;
    codec_list(w, GROUP * ((uint32_t)first_reports + third));
    for (uint64_t i = 0; i < GROUP; i++) {
        if (first_reports)
            write_report(b, w, (g - (b->is_saga ? LAG : UINT64_C(2) * LAG)) * GROUP + i, "01");
        if (third)
            write_report(b, w, (g - UINT64_C(2) * LAG) * GROUP + i, "02");
    }
    apply_commands(b);
}

static void configure_cluster(struct bench *b)
{
    struct command_fields f = begin_command(b, COMMAND_FEATURE_LEVEL, NULL, FEATURE_LEVEL_INCARNATION + 1);
    command_field_uint(&f, FEATURE_LEVEL_LEVEL, LEVEL_NEWEST);
    command_field_uint(&f, FEATURE_LEVEL_DRAW, 9);
    command_field_uint(&f, FEATURE_LEVEL_CLUSTER, 8);
    command_field_uint(&f, FEATURE_LEVEL_INCARNATION, 1);
    f = begin_command(b, COMMAND_SETTINGS_PUT, NULL, SETTINGS_PUT_RETENTION_MS + 1);
    command_field_text(&f, SETTINGS_PUT_BY, bytes_of("bench"));
    command_field_text(&f, SETTINGS_PUT_REASON, bytes_of("expiry"));
    command_field_uint(&f, SETTINGS_PUT_RETENTION_MS, RETENTION_MS);
    apply_commands(b);
}

static void enable_archive(struct bench *b)
{
    static const char *const texts[] = {"history", "postgresql", "127.0.0.1:5432", "history", "assent"};
    struct command_fields f = begin_command(b, COMMAND_RESOURCE_PUT, NULL, RESOURCE_PUT_USER + 1);
    for (uint32_t field = RESOURCE_PUT_RESOURCE; field <= RESOURCE_PUT_USER; field++)
        command_field_text(&f, field, bytes_of(texts[field]));
    f = begin_command(b, COMMAND_ARCHIVE_PUT, NULL, ARCHIVE_PUT_KEEP_MS + 1);
    command_field_text(&f, ARCHIVE_PUT_RESOURCE, bytes_of(texts[RESOURCE_PUT_RESOURCE]));
    command_field_uint(&f, ARCHIVE_PUT_KEEP_MS, RETENTION_MS / 6);
    apply_commands(b);
    b->batch_records = UINT64_C(2) * GROUP * BATCH_GROUPS;
}

static void run_phase(struct bench *b, const char *name, uint64_t from, uint64_t groups)
{
    const double others_us = read_cpu_us(CLOCK_PROCESS_CPUTIME_ID) - read_cpu_us(CLOCK_THREAD_CPUTIME_ID);
    const double n = (double)(groups * GROUP);
    b->loop_us = 0;
    for (uint64_t g = from; g < from + groups; g++)
        apply_entry(b, g);
    const double background_us =
        read_cpu_us(CLOCK_PROCESS_CPUTIME_ID) - read_cpu_us(CLOCK_THREAD_CPUTIME_ID) - others_us;
    printf("%-11s  apply %5.1f us  background %5.1f us  total %5.1f us\n", name, b->loop_us / n,
           background_us / n, (b->loop_us + background_us) / n);
}

int main(int argc, char **argv)
{
    static struct bench b;
    static struct sm_metrics metrics;
    char dir[] = "/tmp/assent-bench-XXXXXX", err[256];
    const uint64_t groups = argc == 4 ? strtoull(argv[2], NULL, 10) / GROUP : 0;
    const struct sm_config config = {.dir = dir,
                                     .map_bytes = MAP_BYTES,
                                     .cluster_tag = 8,
                                     .memory_bytes = argc == 4 ? strtoull(argv[3], NULL, 10) << 20 : 0};
    if (groups < 1000 / GROUP || config.memory_bytes == 0 ||
        (strcmp(argv[1], "saga") != 0 && strcmp(argv[1], "tcc") != 0 && strcmp(argv[1], "archive") != 0)) {
        fputs("usage: bench_transactions saga|tcc|archive STORED STATE_MEMORY_MB\nSTORED: at least 1000\n",
              stderr);
        return 2;
    }
    b.is_saga = strcmp(argv[1], "tcc") != 0;
    if (mkdtemp(dir) == NULL) {
        perror(dir);
        return 1;
    }
    if (sm_open(&b.sm, &config, err, sizeof err) != 0) {
        fprintf(stderr, "%s\n", err);
        return 1;
    }
    for (int i = 0; i < COMMANDS_MAX; i++)
        codec_writer_init(&b.writers[i]);
    b.entry_us = RETENTION_MS * UINT64_C(1000) / groups;
    configure_cluster(&b);
    if (strcmp(argv[1], "archive") == 0)
        enable_archive(&b);
    run_phase(&b, "growing", 0, groups);
    run_phase(&b, "expiring", groups, groups);
    if (b.batch_records > 0) {
        const uint64_t batch_records = b.batch_records;
        b.batch_records = 0;
        run_phase(&b, "outage", 2 * groups, groups);
        b.batch_records = batch_records;
        run_phase(&b, "catching up", 3 * groups, groups);
        run_phase(&b, "afterwards", 4 * groups, groups);
    }
    sm_metrics(b.sm, &metrics);
    printf("%" PRIu64 " refused, %" PRIu64 " timers fired, %" PRIu64 " MB of files, digest %016" PRIx64 "\n",
           metrics.refusals, metrics.timers_fired, metrics.store_bytes >> 20,
           sm_read_samples(b.sm)[0].digest);
    for (int i = 0; i < COMMANDS_MAX; i++)
        codec_writer_close(&b.writers[i]);
    sm_close(b.sm, false);
    (void)directory_remove(dir);
    return metrics.refusals > 0;
}
