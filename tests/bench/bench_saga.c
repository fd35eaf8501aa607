/* What applying a saga of two calls costs one core, as a follower does it, and as a leader, which also reads
 * the work that is due.
 *
 *     bench_saga [sagas in an entry, 11 [sagas in all, as many as a second takes]]
 *
 * A number of them lets a counter of instructions (valgrind --tool=callgrind) compare two builds, and the
 * digest says whether both reach the same state.
 *
 * Three commands are each saga's: it is submitted, and each call is reported by the entry after it, together
 * with those of the other sagas. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "bench_folder.h"
#include "common/codec/commands/admin.h"
#include "common/codec/commands/transactions.h"
#include "common/codec/level.h"
#include "statemachine/statemachine.h"

#define SAGAS_MAX 1000

struct bench {
    struct sm *sm;
    uint64_t index, started; /* entries; sagas */
    int64_t time_us;
    struct sm_command cmds[SAGAS_MAX + 1];
    struct codec_writer writers[SAGAS_MAX + 1];
};

static struct codec_writer *writer(struct bench *b, uint32_t i)
{
    codec_writer_reset(&b->writers[i]);
    return &b->writers[i];
}

static void apply(struct bench *b, uint32_t n, bool awaited)
{
    b->index++;
    b->time_us += 2000;
    for (uint32_t i = 0; i < n; i++)
        b->cmds[i] = (struct sm_command){.index = b->index,
                                         .slot = i,
                                         .time_us = b->time_us,
                                         .command = codec_written(&b->writers[i]),
                                         .awaited = awaited};
    sm_apply(b->sm, b->cmds, n, b->index);
}

static void put_xid(struct codec_writer *w, uint64_t saga)
{
    char xid[32];
    snprintf(xid, sizeof xid, "bench-%016llx", (unsigned long long)saga);
    codec_cstr(w, xid);
}

static void skip(struct codec_writer *w, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        codec_nil(w);
}

/* As the door for clients of DTM writes it. */
static void put_submit(struct codec_writer *w, uint64_t saga)
{
    static const char custom[] = "{\"dtm\":{\"wait_result\":true}}", payload[] = "{\"amount\":30}";
    command_begin(w, COMMAND_SAGA_SUBMIT, NULL, SAGA_SUBMIT_OPTIONS + OPTION_NR);
    put_xid(w, saga);
    skip(w, TXN_BEGIN_TIMEOUT_MS - 1);
    codec_uint(w, 0);
    codec_uint(w, 10000);
    codec_uint(w, 30000);
    skip(w, 2);
    codec_json(w, (struct assent_bytes){(const uint8_t *)custom, sizeof custom - 1});
    codec_list(w, 2);
    for (int i = 1; i <= 2; i++) {
        char url[64];
        codec_list(w, SAGA_STEP_AFTER + 1);
        codec_nil(w);
        snprintf(url, sizeof url, "http://127.0.0.1:20000/17/%d", i);
        codec_cstr(w, url);
        snprintf(url, sizeof url, "http://127.0.0.1:20000/17/%dc", i);
        codec_cstr(w, url);
        codec_text(w, (struct assent_bytes){(const uint8_t *)payload, sizeof payload - 1});
        skip(w, 3);
    }
    skip(w, SAGA_SUBMIT_OPTIONS - SAGA_SUBMIT_STEPS - 1 + OPTION_CALL_TIMEOUT_MS);
    codec_uint(w, 3000);
    skip(w, OPTION_STYLE - OPTION_CALL_TIMEOUT_MS - 1);
    codec_uint(w, 1);
    codec_bool(w, true);
    codec_nil(w);
}

static void put_reports(struct codec_writer *w, uint64_t first, uint32_t sagas, uint32_t step)
{
    for (uint32_t i = 0; i < sagas; i++) {
        codec_list(w, BRANCH_REPORT_RETRY_AFTER_MS + 1);
        put_xid(w, first + i);
        codec_cstr(w, step == 1 ? "01" : "02");
        codec_uint(w, SM_OP_ACTION);
        codec_uint(w, 0);
        codec_bool(w, true);
        codec_cstr(w, "");
        codec_uint(w, SM_OUTCOME_SUCCESS);
        codec_uint(w, 0);
    }
}

/* What the executor reads of each piece of due work. */
static void read_work(struct bench *b, int64_t from_us)
{
    struct sm_work_cursor c;
    struct sm_work work;
    sm_work_place(&c, from_us);
    sm_work_begin(b->sm, &c);
    while (sm_work_next(b->sm, &c, INT64_MAX - 1, &work))
        sm_work_load(b->sm, &c, &work);
    sm_work_end(b->sm, &c);
}

static void run(struct bench *b, uint32_t sagas, uint64_t in_all, bool leads)
{
    double took = 0;
    uint64_t done = 0;
    while (in_all > 0 ? done < in_all : took < 1.0) {
        struct codec_writer *w;
        int64_t from_us = b->time_us;
        for (uint32_t i = 0; i < sagas; i++)
            put_submit(writer(b, i), b->started + i);
        w = writer(b, sagas);
        uint64_t last = b->started - sagas, before = last - sagas;
        bool both = done >= 2 * (uint64_t)sagas;
        command_begin(w, COMMAND_BRANCH_REPORTS, NULL, 1);
        codec_list(w, done == 0 ? 0 : both ? 2 * sagas : sagas);
        if (done > 0)
            put_reports(w, last, sagas, 1);
        if (both)
            put_reports(w, before, sagas, 2);
        b->started += sagas;
        done += sagas;
        double start = bench_seconds(CLOCK_PROCESS_CPUTIME_ID);
        apply(b, sagas + 1, leads);
        if (leads)
            read_work(b, from_us);
        took += bench_seconds(CLOCK_PROCESS_CPUTIME_ID) - start;
    }
    printf("%-10s %5.2f us a saga\n", leads ? "leader" : "follower", took * 1e6 / (double)done);
    b->started += SAGAS_MAX; /* those under way are left */
}

int main(int argc, char **argv)
{
    static struct bench b;
    char dir[] = "/tmp/assent-bench-XXXXXX", err[256];
    uint32_t sagas = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : 11;
    uint64_t in_all = argc > 2 ? strtoull(argv[2], NULL, 10) : 0;
    if (mkdtemp(dir) == NULL || sagas == 0 || sagas > SAGAS_MAX) {
        fprintf(stderr, "bench_saga [sagas in an entry, 1 to %d]\n", SAGAS_MAX);
        return 1;
    }
    struct sm_config config = {.dir = dir, .map_bytes = 1ull << 30}; /* valgrind cannot map more */
    if (sm_open(&b.sm, &config, err, sizeof err) != 0) {
        fprintf(stderr, "%s\n", err);
        return 1;
    }
    for (int i = 0; i <= SAGAS_MAX; i++)
        codec_writer_init(&b.writers[i]);
    b.started = 1ull << 40;
    b.time_us = 1000000;
    command_begin(writer(&b, 0), COMMAND_FEATURE_LEVEL, NULL, 5);
    const uint64_t level[] = {LEVEL_NEWEST, 1, 1, 1, 1};
    for (int i = 0; i < 5; i++)
        codec_uint(&b.writers[0], level[i]);
    apply(&b, 1, false);
    run(&b, sagas, in_all, false);
    run(&b, sagas, in_all, true);
    if (in_all > 0)
        printf("digest     %016llx\n", (unsigned long long)sm_digest(b.sm));
    for (int i = 0; i <= SAGAS_MAX; i++)
        codec_writer_close(&b.writers[i]);
    sm_close(b.sm, false);
    bench_remove(dir);
    return 0;
}
