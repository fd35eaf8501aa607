/* One run of `assent-bench steady`: a cluster under a constant load, sampled every second. */
#include "assent_bench_steady.h"

#include <glob.h>
#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define KEEP_MS_MAX    10000 /* well below the retention, so that most stored transactions are shrunk */
#define OVERTIME_S     300   /* longer than the load waits for a saga */
#define PROGRESS_LINES 30
#define SHRINK_POLLS   600

void steady_report_progress(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vfprintf(stderr, format, args);
    fputs("\n", stderr);
    va_end(args);
}

/* The rest of the line of DIR/FILE that begins with `start`, or NULL.  Valid until the next call. */
static const char *read_line(const char *dir, const char *file, const char *start)
{
    static char line[128];
    char path[96];
    const char *rest = NULL;
    snprintf(path, sizeof path, "%s/%s", dir, file);
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return NULL;
    while (rest == NULL && fgets(line, sizeof line, f) != NULL)
        if (strncmp(line, start, strlen(start)) == 0)
            rest = line + strlen(start);
    fclose(f);
    return rest;
}

/* `dir` is that of a process or a thread in /proc. */
static double read_written_bytes(const char *dir)
{
    const char *number = read_line(dir, "io", "write_bytes:");
    return number != NULL ? strtod(number, NULL) : NAN;
}

static double read_log_written_bytes(pid_t pid)
{
    char pattern[40];
    glob_t threads;
    double bytes = 0;
    snprintf(pattern, sizeof pattern, "/proc/%d/task/*", (int)pid);
    if (glob(pattern, 0, NULL, &threads) != 0)
        return NAN;
    for (char **dir = threads.gl_pathv; *dir != NULL; dir++)
        if (read_line(*dir, "comm", "log-writer") != NULL || read_line(*dir, "comm", "log-mover") != NULL)
            bytes += read_written_bytes(*dir);
    globfree(&threads);
    return bytes;
}

struct steady_written steady_read_written(const struct bench_cluster *c)
{
    struct steady_written written = {0, 0};
    for (int i = 0; i < BENCH_NODES; i++) {
        char dir[24];
        snprintf(dir, sizeof dir, "/proc/%d", (int)c->cluster.nodes[i].pid);
        written.log_bytes += read_log_written_bytes(c->cluster.nodes[i].pid) / BENCH_NODES;
        written.bytes += read_written_bytes(dir) / BENCH_NODES;
    }
    return written;
}

static struct steady_sample take_sample(struct bench_cluster *c, int leader, const struct steady_run *run)
{
    const char *page = bench_fetch_metrics(c->nodes[leader].http.text);
    struct steady_sample s = {.acknowledged = (double)run->load->acknowledged,
                              .stored = bench_find_metric(page, STEADY_STORED_METRIC),
                              .log_bytes = bench_find_metric(page, "assent_log_bytes_appended_total"),
                              .state_bytes = bench_find_metric(page, "assent_state_used_bytes"),
                              .state_file_bytes = bench_find_metric(page, "assent_state_bytes"),
                              .term = bench_find_metric(page, "assent_raft_term"),
                              .written = steady_read_written(c)};
    for (int i = 0; i < BENCH_NODES; i++) {
        uint64_t anonymous;
        const uint64_t resident = cluster_resident(c, i, &anonymous);
        if (resident == 0)
            bench_die("node %d has ended; --keep keeps its log", i + 1);
        s.anonymous_bytes = MAX(s.anonymous_bytes, (double)anonymous);
        s.mapped_bytes = MAX(s.mapped_bytes, (double)(resident - anonymous));
        if (i == leader)
            s.leader_us = bench_used_us(c->cluster.nodes[i].pid);
        else
            s.follower_us += bench_used_us(c->cluster.nodes[i].pid) / (BENCH_NODES - 1);
    }
    if (run->archive) {
        s.postgresql_us = steady_archive_cpu_us();
        s.lag_s = (double)bench_json_number(cluster_request(c, "GET", "/api/v1/archive", ""), "lagMs") / 1e3;
    }
    return s;
}

/* Rate, p99 and CPU are those since the previous line, whose latencies are in `reported`. */
static void report_sample(const struct steady_run *run, const struct steady_sample *from,
                          const struct steady_sample *to, struct histogram *reported)
{
    static struct histogram now, recent;
    now = run->load->all;
    recent = (struct histogram){.max = now.max};
    for (size_t i = 0; i < sizeof now.buckets / sizeof now.buckets[0]; i++) {
        recent.buckets[i] = now.buckets[i] - reported->buckets[i];
        recent.n += recent.buckets[i];
    }
    *reported = now;
    const double sagas = to->acknowledged - from->acknowledged;
    steady_report_progress("%6.0f %8.0f %8.1f %9.0f %9.0f %10.0f %7.1f %10.0f", to->at_s,
                           sagas / (to->at_s - from->at_s), (double)histogram_at(&recent, 0.99) / 1e6,
                           to->stored, to->state_bytes / 1e6, to->anonymous_bytes / 1e6, to->lag_s,
                           (to->leader_us - from->leader_us) / MAX(sagas, 1));
}

enum outage { OUTAGE_AHEAD, OUTAGE_DOWN, OUTAGE_CATCHING_UP, OUTAGE_OVER };

static enum outage advance_outage(struct steady_run *run, enum outage outage, const struct steady_sample *s)
{
    if (outage == OUTAGE_AHEAD && s->at_s >= run->outage_from_s) {
        steady_archive_crash();
        steady_report_progress("PostgreSQL is killed");
        return OUTAGE_DOWN;
    }
    if (outage == OUTAGE_DOWN && s->at_s >= run->outage_to_s) {
        steady_archive_restart();
        steady_report_progress("PostgreSQL is started again");
        return OUTAGE_CATCHING_UP;
    }
    if (outage == OUTAGE_CATCHING_UP && s->lag_s < MIN(STEADY_CAUGHT_UP_S, s->at_s - run->outage_to_s)) {
        run->caught_up_s = s->at_s;
        steady_report_progress("the archive has caught up");
        return OUTAGE_OVER;
    }
    return outage;
}

static void sample_load(struct bench_cluster *c, int leader, struct steady_run *run)
{
    static struct histogram reported;
    const uint32_t samples_max = (uint32_t)run->seconds + OVERTIME_S;
    const uint32_t samples_per_line = MAX(5, (uint32_t)run->seconds / PROGRESS_LINES);
    const uint64_t start = bench_now();
    enum outage outage = run->outage_to_s > 0 ? OUTAGE_AHEAD : OUTAGE_OVER;
    memset(&reported, 0, sizeof reported);
    run->samples = calloc(samples_max, sizeof run->samples[0]);
    if (run->samples == NULL)
        bench_die("out of memory");
    steady_report_progress("second  sagas/s   p99 ms    stored  state MB  memory MB   lag s  leader us");
    for (bool running = true; running;) {
        const uint32_t n = run->samples_n++;
        if (n == samples_max)
            bench_die("the load does not end");
        while ((running = steady_load_is_running(run->load)) && bench_now() < start + n * 1000000000ull)
            bench_sleep_ms(20);
        struct steady_sample *s = &run->samples[n];
        *s = take_sample(c, leader, run);
        s->at_s = (double)(bench_now() - start) / 1e9;
        if (n > 0 && n % samples_per_line == 0)
            report_sample(run, s - samples_per_line, s, &reported);
        if (running)
            outage = advance_outage(run, outage, s);
    }
    if (outage == OUTAGE_DOWN)
        steady_archive_restart();
}

/* Transactions shrink in the order of their end. */
static void wait_until_shrunk(struct bench_cluster *c, uint64_t last_saga)
{
    char path[96];
    snprintf(path, sizeof path, "/api/v1/transaction/%s", steady_name_saga(last_saga).xid);
    for (int i = 0; strstr(cluster_request(c, "GET", path, ""), "\"archived\":true") == NULL; i++) {
        if (i == SHRINK_POLLS)
            bench_die("the last saga is archived, but has not shrunk");
        bench_sleep_ms(200);
    }
}

/* Take an image of all that the leader has applied; its size. */
static double take_snapshot(struct bench_cluster *c, int leader)
{
    char body[64];
    snprintf(body, sizeof body, "{\"atLeast\":%.0f}",
             bench_find_metric(bench_fetch_metrics(c->nodes[leader].http.text), "assent_raft_applied_index"));
    return (double)bench_json_number(cluster_request(c, "POST", "/api/v1/cluster/snapshot", body), "size");
}

struct bench_cluster *steady_run_execute(const struct bench_options *o, struct steady_run *run)
{
    char settings[128];
    const uint32_t keep_ms = (uint32_t)MAX(1000, MIN(KEEP_MS_MAX, run->seconds * 1000 / 4));
    struct bench_cluster *c = bench_cluster_start(o);
    struct participant *p = participant_start();
    snprintf(settings, sizeof settings,
             "{\"by\":\"bench\",\"reason\":\"steady\",\"retentionMs\":%" PRIu64 "}",
             o->retention_seconds * UINT64_C(1000));
    cluster_request(c, "POST", "/api/v1/settings", settings);
    if (run->archive) {
        steady_archive_start(c, keep_ms);
        steady_report_progress("%g s with an archive, keepMs %u", run->seconds, keep_ms);
    } else {
        steady_report_progress("%g s without an archive", run->seconds);
    }
    const int leader = bench_cluster_leader(c);
    const char *address = c->nodes[leader].http.text;
    run->load = steady_load_start(&(struct steady_load_options){.address = address,
                                                                .participant = p->address,
                                                                .count = (uint64_t)(run->seconds * o->rate),
                                                                .rate = o->rate,
                                                                .keys = run->keys,
                                                                .payload_bytes = o->payload_bytes});
    sample_load(c, leader, run);
    participant_stop(p);
    if (run->archive) {
        steady_archive_drain(c);
        wait_until_shrunk(c, run->load->acknowledged - 1);
    }
    bench_sleep_ms(1100); /* the metric of the state's size is updated once a second */
    const struct steady_sample end = take_sample(c, leader, run);
    run->state_bytes = end.state_bytes / MAX(end.stored, 1);
    run->snapshot_bytes = run->keys ? NAN : take_snapshot(c, leader) / MAX(end.stored, 1);
    return c;
}

void steady_run_free(struct steady_run *run)
{
    if (run->load != NULL)
        steady_load_free(run->load);
    free(run->samples);
}
