/* Makes the state of a cluster that has been busy for long, as a snapshot, in a minute:
 *
 *     bench_state FOLDER [finished sagas, 3000000 [open transactions, 100000 [business types, 100000
 *                 [random digits in each payload, 0]]]]
 *
 * The sagas are those of `assent-bench txn --op saga-typed`, the others those of `--op open`.  It prints the
 * name of the file; `assentd restore FILE` makes a node of it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "assent/error.h"
#include "bench_folder.h"
#include "common/codec/commands/admin.h"
#include "common/codec/commands/transactions.h"
#include "common/codec/level.h"
#include "statemachine/statemachine.h"

#define BATCH      1000
#define TIMEOUT_MS 86400000 /* of the open ones */
#define DIGITS_MAX 1000
#define STEP_US    50000 /* between entries */

struct state {
    struct sm *sm;
    uint64_t index, types, digits;
    unsigned short random[3];
    int64_t time_us;
    struct sm_command cmds[BATCH];
    struct codec_writer writers[BATCH];
};

static void apply(struct state *s, uint32_t n)
{
    s->index++;
    s->time_us += STEP_US;
    for (uint32_t i = 0; i < n; i++)
        s->cmds[i] = (struct sm_command){
            .index = s->index, .slot = i, .time_us = s->time_us, .command = codec_written(&s->writers[i])};
    sm_apply(s->sm, s->cmds, n, s->index);
}

static void put_type(struct command_fields *f, uint64_t type)
{
    char name[32];
    snprintf(name, sizeof name, "bench-%016" PRIx64, type);
    command_field(f, TXN_BEGIN_BUSINESS_TYPE);
    codec_cstr(f->w, name);
}

static void put_payload(struct state *s, struct command_fields *step)
{
    char payload[DIGITS_MAX + 32];
    char *at = stpcpy(payload, s->digits > 0 ? "{\"amount\":30,\"id\":\"" : "{\"amount\":30");
    for (uint64_t i = 0; i < s->digits; i++)
        *at++ = "0123456789abcdef"[nrand48(s->random) >> 27];
    at = stpcpy(at, s->digits > 0 ? "\"}" : "}");
    command_field_text(step, SAGA_STEP_PAYLOAD,
                       (struct assent_bytes){(const uint8_t *)payload, (size_t)(at - payload)});
}

static void put_saga(struct state *s, struct codec_writer *w, uint64_t type)
{
    struct command_fields f = {.w = w, .n = SAGA_SUBMIT_STEPS + 1};
    command_begin(w, COMMAND_SAGA_SUBMIT, NULL, f.n);
    put_type(&f, type);
    command_field(&f, SAGA_SUBMIT_STEPS);
    codec_list(w, 2);
    for (int i = 0; i < 2; i++) {
        struct command_fields step = {.w = w, .n = SAGA_STEP_PAYLOAD + 1};
        codec_list(w, step.n);
        put_payload(s, &step);
    }
}

static void put_open(struct state *s, struct codec_writer *w, uint64_t type)
{
    (void)s;
    struct command_fields f = {.w = w, .n = TXN_BEGIN_TIMEOUT_MS + 1};
    command_begin(w, COMMAND_TXN_BEGIN, NULL, f.n);
    command_field(&f, TXN_BEGIN_MODE);
    codec_cstr(w, "TCC");
    put_type(&f, type);
    command_field_uint(&f, TXN_BEGIN_TIMEOUT_MS, TIMEOUT_MS);
}

static void fill(struct state *s, void (*put)(struct state *s, struct codec_writer *w, uint64_t type),
                 uint64_t count)
{
    for (uint64_t done = 0; done < count;) {
        uint32_t n = count - done < BATCH ? (uint32_t)(count - done) : BATCH;
        for (uint32_t i = 0; i < n; i++) {
            codec_writer_reset(&s->writers[i]);
            put(s, &s->writers[i], (done + i) % s->types);
        }
        apply(s, n);
        done += n;
    }
}

/* A cluster begins with the newest level. */
static void begin(struct state *s)
{
    const uint64_t level[] = {LEVEL_NEWEST, 1, 1, 1, 1};
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    s->time_us = (int64_t)now.tv_sec * 1000000;
    for (int i = 0; i < BATCH; i++)
        codec_writer_init(&s->writers[i]);
    command_begin(&s->writers[0], COMMAND_FEATURE_LEVEL, NULL, 5);
    for (int i = 0; i < 5; i++)
        codec_uint(&s->writers[0], level[i]);
    apply(s, 1);
}

/* Fill a state in `dir`, and write its snapshot to `file`.  Returns an assent_error with a sentence. */
static int make(struct state *s, const char *dir, uint64_t finished, uint64_t open, const char *folder,
                char *file, size_t file_size, char *err, size_t err_size)
{
    const struct sm_config config = {.dir = dir, .cluster_tag = 1};
    uint64_t size, digest;
    int status = sm_open(&s->sm, &config, err, err_size);
    if (status != 0)
        return status;
    begin(s);
    fill(s, put_saga, finished);
    fill(s, put_open, open);
    snprintf(file, file_size, "%s/%016" PRIx64 "-%016x.snap", folder, s->index, 1);
    status = sm_dump(s->sm, sm_pin(s->sm), file, &size, &digest);
    if (status != 0)
        snprintf(err, err_size, "%s: %s", file, assent_error_sentence(status));
    for (int i = 0; i < BATCH; i++)
        codec_writer_close(&s->writers[i]);
    sm_close(s->sm, false);
    return status;
}

static uint64_t number(int argc, char **argv, int at, uint64_t otherwise)
{
    return argc > at ? strtoull(argv[at], NULL, 10) : otherwise;
}

int main(int argc, char **argv)
{
    static struct state s;
    char dir[1000], file[1100], err[1300];
    s.types = number(argc, argv, 4, 100000);
    s.digits = number(argc, argv, 5, 0);
    if (argc < 2 || s.digits > DIGITS_MAX || s.types == 0 || strlen(argv[1]) > 900) {
        fprintf(stderr, "bench_state FOLDER [finished sagas [open transactions [business types, 1 or more\n"
                        "            [random digits in each payload, up to 1000]]]]\n");
        return 2;
    }
    snprintf(dir, sizeof dir, "%s/bench-state-XXXXXX", argv[1]);
    if (mkdtemp(dir) == NULL) {
        perror(dir);
        return 1;
    }
    int status = make(&s, dir, number(argc, argv, 2, 3000000), number(argc, argv, 3, 100000), argv[1], file,
                      sizeof file, err, sizeof err);
    bench_remove(dir);
    if (status != 0)
        fprintf(stderr, "%s\n", err);
    else
        printf("%s\n", file);
    return status != 0;
}
