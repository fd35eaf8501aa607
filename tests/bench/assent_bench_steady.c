/* `assent-bench steady`: whether a cluster with an archive can run for a long time, and what a transaction
 * costs.  This file runs the selected parts and prints their table. */
#include "assent_bench_steady.h"

#include <math.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#define TRANSACTIONS  3000000
#define OUTAGE_S_MAX  60
#define CPU_WINDOW_S  50
#define LOOKUP_LOAD_S 10 /* of real sagas, if no other part has left an archive */
#define ROWS_MAX      128

enum part { PART_LOAD, PART_CPU, PART_LOOKUPS, PART_STATE, PART_HISTORY, PART_EVENTS, PART_NR };

/* ---- the table ---- */

/* The rows are printed together at the end, or when a later part fails. */
static struct {
    struct bench_options options;
    bool has_errors;
    uint32_t n;
    struct row {
        char what[48];
        const char *unit;
        double measured; /* NAN: there is no value */
    } rows[ROWS_MAX];
} table;

static void add_row(const char *what, double measured, const char *unit)
{
    if (table.n == ROWS_MAX)
        bench_die("too many rows");
    struct row *row = &table.rows[table.n++];
    *row = (struct row){.unit = unit, .measured = measured};
    snprintf(row->what, sizeof row->what, "%s", what);
}

static void add_error_row(const char *what, double errors)
{
    add_row(what, errors, "");
    table.has_errors |= errors > 0;
}

static void print_row(const struct row *row)
{
    const bool known = isfinite(row->measured);
    const double size = fabs(row->measured);
    char measured[32] = "none";
    if (table.options.json) {
        bench_plain_row(&table.options, row->what, known ? row->measured : 0, row->unit, !known, "");
        return;
    }
    if (known)
        snprintf(measured, sizeof measured, "%.*f",
                 size >= 100 || size == (int)size ? 0
                 : size >= 10                     ? 1
                                                  : 2,
                 row->measured);
    printf("| %-42s | %7s %-5s |\n", row->what, measured, known ? row->unit : "");
}

static void print_table(void)
{
    if (table.n > 0 && !table.options.json)
        printf("\n| figure                                     |      measured |\n"
               "|--------------------------------------------|---------------|\n");
    for (uint32_t i = 0; i < table.n; i++)
        print_row(&table.rows[i]);
}

/* ---- samples ---- */

/* The largest value of a member in the samples from `from_s` to before `to_s`. */
#define FIND_PEAK(run, member, from_s, to_s)                                                                 \
    find_peak(run, offsetof(struct steady_sample, member), from_s, to_s)

static double find_peak(const struct steady_run *run, size_t offset, double from_s, double to_s)
{
    double peak = 0;
    for (const struct steady_sample *s = run->samples; s < run->samples + run->samples_n; s++)
        if (s->at_s >= from_s && s->at_s < to_s)
            peak = MAX(peak, *(const double *)((const char *)s + offset));
    return peak;
}

/* The first sample at or after that time, or the last one. */
static const struct steady_sample *find_sample(const struct steady_run *run, double at_s)
{
    uint32_t i = 0;
    while (i + 1 < run->samples_n && run->samples[i].at_s < at_s)
        i++;
    return &run->samples[i];
}

static double find_p99_ms(const struct histogram *h)
{
    return h->n > 0 ? (double)histogram_at(h, 0.99) / 1e6 : NAN;
}

/* ---- load ---- */

static void add_latency_rows(const struct steady_run *run)
{
    const struct steady_load *load = run->load;
    const double first = find_p99_ms(&load->tenths[0]), last = find_p99_ms(&load->tenths[STEADY_TENTHS - 1]);
    add_row("latency, p50", (double)histogram_at(&load->all, 0.5) / 1e6, "ms");
    add_row("latency, p99", find_p99_ms(&load->all), "ms");
    add_row("  in the first tenth", first, "ms");
    add_row("  in the last tenth", last, "ms");
    add_row("  last tenth against first", last / first, "times");
    add_row("latency, longest", (double)load->all.max / 1e6, "ms");
    add_row("requests repeated", (double)load->retries, "");
    add_row("elections", run->samples[run->samples_n - 1].term - run->samples[0].term, "");
}

/* A size has levelled off if its peak in the last fifth of the run is close to that in the third fifth, which
 * begins well after the outage. */
static void add_size_rows(const struct bench_options *o, const struct steady_run *run)
{
    static const struct {
        const char *what;
        size_t offset;
    } sizes[] = {
        {"state, rows", offsetof(struct steady_sample, state_bytes)},
        {"state, file", offsetof(struct steady_sample, state_file_bytes)},
        {"memory without mapped files", offsetof(struct steady_sample, anonymous_bytes)},
        {"memory of mapped files", offsetof(struct steady_sample, mapped_bytes)},
    };
    const double fifth_s = run->seconds / 5;
    const bool long_enough = 2 * fifth_s >= o->retention_seconds;
    if (!long_enough)
        steady_report_progress("sizes cannot level off in less than %g s", 2.5 * o->retention_seconds);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        const double last = find_peak(run, sizes[i].offset, 4 * fifth_s, INFINITY);
        add_row(sizes[i].what, last / 1e6, "MB");
        add_row("  last fifth against third",
                long_enough ? last / find_peak(run, sizes[i].offset, 2 * fifth_s, 3 * fifth_s) : NAN,
                "times");
    }
}

static void add_lag_rows(const struct steady_run *run)
{
    char what[48];
    const bool caught_up = run->caught_up_s > 0;
    const double before = FIND_PEAK(run, lag_s, 0, run->outage_from_s);
    const double after = caught_up ? FIND_PEAK(run, lag_s, run->caught_up_s, INFINITY) : 0;
    add_row("archive lag, longest outside the outage", MAX(before, after), "s");
    snprintf(what, sizeof what, "catching up after an outage of %g s", run->outage_to_s - run->outage_from_s);
    add_row(what, caught_up ? run->caught_up_s - run->outage_to_s : NAN, "s");
}

static void add_archive_rows(const struct steady_run *run)
{
    const uint64_t sagas = run->load->acknowledged;
    steady_report_progress("checking that each saga is in the archive");
    add_row("sagas acknowledged", (double)sagas, "");
    add_error_row("  not in the archive exactly once", (double)steady_archive_count_wrong(sagas));
    add_row("per saga: in PostgreSQL, with indexes", steady_archive_bytes() / (double)sagas, "bytes");
    add_row("per saga: in the state, shrunk", run->state_bytes, "bytes");
    add_row("per saga: in a snapshot, shrunk", run->snapshot_bytes, "bytes");
}

/* ---- cpu ---- */

/* Both clusters are measured at the same age: once retention removes transactions, if the duration allows. */
struct window {
    double from_s, to_s;
};

static struct window choose_window(const struct bench_options *o)
{
    const double to_s = MIN(o->seconds, o->retention_seconds + CPU_WINDOW_S);
    return (struct window){to_s >= o->retention_seconds + 10 ? o->retention_seconds + 2 : to_s / 2, to_s};
}

static bool covers_window(const struct steady_run *run, struct window w)
{
    return w.to_s < run->outage_from_s || (run->caught_up_s > 0 && run->caught_up_s < w.from_s);
}

/* Returns the leader's CPU time per saga; NAN after an election, when another node may have led. */
static double add_cpu_rows(const struct steady_run *run, struct window w)
{
    const struct steady_sample *from = find_sample(run, w.from_s), *to = find_sample(run, w.to_s);
    const double sagas = to->acknowledged - from->acknowledged;
    const double leader_us =
        to->term == run->samples[0].term ? (to->leader_us - from->leader_us) / sagas : NAN;
    add_row(run->archive ? "per saga, with archive: leader CPU" : "per saga, no archive: leader CPU",
            leader_us, "us");
    add_row("  follower CPU", (to->follower_us - from->follower_us) / sagas, "us");
    if (run->archive)
        add_row("  PostgreSQL CPU", (to->postgresql_us - from->postgresql_us) / sagas, "us");
    add_row("  in the log", (to->log_bytes - from->log_bytes) / sagas, "bytes");
    return leader_us;
}

static double measure_baseline(const struct bench_options *o, struct window w)
{
    struct steady_run run = {.seconds = w.to_s};
    bench_cluster_stop(steady_run_execute(o, &run));
    const double leader_us = add_cpu_rows(&run, w);
    add_row("  in the state, whole", run.state_bytes, "bytes");
    add_row("  in a snapshot, whole", run.snapshot_bytes, "bytes");
    steady_run_free(&run);
    return leader_us;
}

static void add_cpu_comparison(const struct steady_run *run, struct window w, double baseline_us)
{
    add_row("leader CPU for archiving", 100 * (add_cpu_rows(run, w) / baseline_us - 1), "%");
}

/* ---- lookups ---- */

static void measure_lookups(struct bench_cluster *c, uint64_t sagas, uint64_t wanted)
{
    static struct bench_result by_xid, by_key;
    const uint64_t total = MAX(sagas, wanted);
    steady_archive_grow(sagas, total);
    steady_archive_look_up(c, total, false, &by_xid);
    steady_archive_look_up(c, total, true, &by_key);
    add_row("sagas archived for lookups", (double)total, "");
    add_row("  of them SQL copies without payloads", (double)(total - sagas), "");
    add_row("lookup by xid, p99", find_p99_ms(&by_xid.latency), "ms");
    add_row("lookup by business key, p99", find_p99_ms(&by_key.latency), "ms");
    add_error_row("lookups that failed", (double)(by_xid.errors + by_key.errors));
}

/* ---- history, events ---- */

static void add_rate_rows(const char *what, struct steady_rate rate)
{
    add_row(what, rate.per_second, "/s");
    add_row("  p50", rate.p50_ms, "ms");
    add_row("  p99", rate.p99_ms, "ms");
    add_row("  each: leader CPU", rate.leader_us, "us");
    add_row("  each: follower CPU", rate.follower_us, "us");
    add_row("  memory without mapped files, peak", rate.memory_bytes / 1e6, "MB");
}

static void add_written_rows(struct steady_written from, struct steady_written to, double sagas)
{
    const double bytes = to.bytes - from.bytes, log_bytes = to.log_bytes - from.log_bytes;
    add_row("per saga and node: written, with the log", bytes / sagas, "bytes");
    add_row("  for the state and snapshots", (bytes - log_bytes) / sagas, "bytes");
}

static void add_turn_rows(const char *what, struct steady_turns turns)
{
    add_row(what, turns.per_second[1], "/s");
    add_row("  per saga: CPU of its nodes", turns.cpu_us[1], "us");
    add_row("  the full cluster in the turns between", turns.per_second[0], "/s");
    add_row("  per saga: CPU of the full cluster", turns.cpu_us[0], "us");
    add_row("  CPU of the full cluster against it", turns.cpu_us[0] / turns.cpu_us[1], "times");
}

static void measure_history(const struct bench_options *o)
{
    struct steady_history h;
    steady_measure_history(o, &h);
    add_rate_rows("that rate offered: completed", h.peak);
    add_row("sagas stored", h.stored, "");
    add_row("  each: files of the state", h.file_bytes / h.stored, "bytes");
    add_written_rows((struct steady_written){0, 0}, h.written, h.stored);
    if (o->than != NULL)
        add_turn_rows("the other build, as full", h.than);
    add_turn_rows("an empty cluster", h.empty);
    add_rate_rows("a third of the first rate offered", h.average);
    add_rate_rows("512 clients that wait for their sagas", h.saturated);
    add_error_row("  requests that failed", h.saturated.failed);
    add_rate_rows("twice their rate offered: accepted", h.overloaded);
    add_row("  requests refused", h.overloaded.failed, "");
    add_row("  sagas completed", h.completed_per_second, "/s");
    add_row("  rate lost against the waiting clients",
            100 * (1 - h.completed_per_second / h.saturated.per_second), "%");
    add_row("  sagas open at the end", h.open, "");
    add_row("  elections", h.elections, "");
    add_row("SIGKILL of all nodes to the next write", h.restart_s, "s");
    add_rate_rows("closed loop then, with a cold page cache", h.cold);
}

/* ---- state ---- */

/* Without an archive every saga keeps its full size until the retention ends. */
static void measure_state(const struct bench_options *o)
{
    struct steady_run run = {.seconds = o->seconds, .keys = true};
    bench_cluster_stop(steady_run_execute(o, &run));
    const struct steady_sample *first = &run.samples[0], *last = &run.samples[run.samples_n - 1];
    const double sagas = last->acknowledged - first->acknowledged;
    add_row("no archive: sagas acknowledged", (double)run.load->acknowledged, "");
    add_row("rate achieved", sagas / (last->at_s - first->at_s), "/s");
    add_latency_rows(&run);
    add_written_rows(first->written, last->written, sagas);
    add_row("  the log's entries alone", (last->log_bytes - first->log_bytes) / sagas, "bytes");
    add_row("per saga: leader CPU", (last->leader_us - first->leader_us) / sagas, "us");
    add_row("  follower CPU", (last->follower_us - first->follower_us) / sagas, "us");
    add_row("per stored saga: files of the state", last->state_file_bytes / last->stored, "bytes");
    add_row("  its rows before compression", run.state_bytes, "bytes");
    add_row("memory without mapped files, peak", FIND_PEAK(&run, anonymous_bytes, 0, INFINITY) / 1e6, "MB");
    steady_run_free(&run);
}

/* ---- the parts together ---- */

static void parse_parts(const char *list, bool parts[PART_NR])
{
    static const char *const names[PART_NR] = {"load", "cpu", "lookups", "state", "history", "events"};
    for (int i = 0; i < PART_NR; i++)
        parts[i] = list == NULL && i < PART_STATE;
    while (list != NULL) {
        const size_t size = strcspn(list, ",");
        int i = 0;
        while (i < PART_NR && (strlen(names[i]) != size || strncmp(names[i], list, size) != 0))
            i++;
        if (size == strlen("overload") && strncmp("overload", list, size) == 0) /* one of its loads */
            i = PART_HISTORY;
        if (i == PART_NR)
            bench_die("--part takes load, cpu, lookups, state, history and events, not '%.*s'", (int)size,
                      list);
        parts[i] = true;
        list = list[size] == ',' ? list + size + 1 : NULL;
    }
}

/* The parts remove their files, so the largest one counts. */
static void check_disk_space(const struct bench_options *o, const bool parts[PART_NR], double archive_s)
{
    const char *tmp = getenv("TMPDIR"), *dir = tmp != NULL && tmp[0] != '\0' ? tmp : "/tmp";
    const double copy_bytes = 3500, saga_bytes = copy_bytes + 2.8 * o->payload_bytes,
                 sagas = archive_s * o->rate;
    const double copies = parts[PART_LOOKUPS] ? MAX(0, o->transactions - sagas) : 0;
    const double archived_bytes = sagas * saga_bytes + copies * copy_bytes;
    const double stored = MIN(sagas, (double)o->rate * (o->retention_seconds + OUTAGE_S_MAX));
    const double nodes_bytes = BENCH_NODES * (1.5 * stored * saga_bytes + 1e8);
    const double with_archive = archived_bytes + MIN(archived_bytes, 4.3e9) /* WAL */ + nodes_bytes;
    /* Stored responses outlast the retention. */
    const double state_bytes =
        o->rate * (MIN(o->seconds, o->retention_seconds) * 2 * (500.0 + o->payload_bytes) + o->seconds * 500);
    const double without_archive = parts[PART_STATE] ? BENCH_NODES * (1.5 * state_bytes + 1e8) : 0;
    const double full_clusters = !parts[PART_HISTORY] ? 0 : o->than != NULL ? 2 : 1;
    const double history_bytes = full_clusters * o->transactions * (1000 + 1.5 * o->payload_bytes);
    const double needed = MAX(MAX(with_archive, without_archive), BENCH_NODES * history_bytes);
    struct statvfs disk;
    if (statvfs(dir, &disk) != 0)
        bench_die("%s: no such directory", dir);
    const double available = (double)disk.f_bavail * (double)disk.f_frsize;
    if (available < needed)
        bench_die("this needs about %.1f GB in %s, which has %.1f GB free; set TMPDIR or smaller sizes",
                  needed / 1e9, dir, available / 1e9);
}

/* The parts share one run with an archive where they can. */
static void measure_with_archive(const struct bench_options *o, const bool parts[PART_NR], double seconds)
{
    const struct window w = choose_window(o);
    const double baseline_us = parts[PART_CPU] ? measure_baseline(o, w) : 0;
    struct steady_run run = {.seconds = seconds, .archive = true};
    if (parts[PART_LOAD]) {
        run.outage_from_s = seconds / 10;
        run.outage_to_s = run.outage_from_s + MIN(OUTAGE_S_MAX, seconds / 5);
    }
    struct bench_cluster *c = steady_run_execute(o, &run);
    const bool serves_cpu = !parts[PART_LOAD] || covers_window(&run, w);
    if (parts[PART_CPU] && serves_cpu)
        add_cpu_comparison(&run, w, baseline_us);
    if (parts[PART_LOAD]) {
        add_latency_rows(&run);
        add_size_rows(o, &run);
        add_lag_rows(&run);
    }
    add_archive_rows(&run);
    if (parts[PART_LOOKUPS])
        measure_lookups(c, run.load->acknowledged, o->transactions);
    bench_cluster_stop(c);
    steady_archive_stop();
    steady_run_free(&run);
    if (parts[PART_CPU] && !serves_cpu) {
        run = (struct steady_run){.seconds = w.to_s, .archive = true};
        bench_cluster_stop(steady_run_execute(o, &run));
        steady_archive_stop();
        add_cpu_comparison(&run, w, baseline_us);
        steady_run_free(&run);
    }
}

bool bench_steady(const struct bench_options *options)
{
    struct bench_options *o = &table.options;
    bool parts[PART_NR];
    *o = *options;
    o->transactions = o->transactions != 0 ? o->transactions : TRANSACTIONS;
    parse_parts(o->parts, parts);
    if (o->seconds < 1)
        bench_die("steady needs a --duration of 1 s or more");
    if (bench_login_token()[0] != '\0')
        bench_die("steady does not take --login");
    const double archive_s = parts[PART_LOAD]      ? o->seconds
                             : parts[PART_CPU]     ? choose_window(o).to_s
                             : parts[PART_LOOKUPS] ? MIN(o->seconds, LOOKUP_LOAD_S)
                                                   : 0;
    check_disk_space(o, parts, archive_s);
    if (!o->json) {
        bench_print_machine();
        printf("%u sagas/s of two steps, each with %u bytes of JSON; retention %u s\n", o->rate,
               o->payload_bytes, o->retention_seconds);
    }
    atexit(print_table);
    if (archive_s > 0)
        measure_with_archive(o, parts, archive_s);
    if (parts[PART_STATE])
        measure_state(o);
    if (parts[PART_HISTORY])
        measure_history(o);
    if (parts[PART_EVENTS])
        add_rate_rows("timestamp events with keys", steady_measure_events(o));
    return !table.has_errors;
}
