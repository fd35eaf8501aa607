/* What gets worse with the number of stored transactions: latencies beside those of a small state,
 * memory, the longest wait for a write while a snapshot is taken, the way back after all nodes died,
 * and what the retention does that is over for all of them at once. */
#include "assent_bench.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define RETENTION_MS 60000 /* the shortest */
#define RESTART_S    300
#define RETAINED_MAX 100000
#define FILL_S       7200
#define SMALL        10000
#define KILLS        5
#define LIMIT_POLLS  300 /* of a time limit that may be late */
#define PAGE_ROWS    100
#define TIMES_MAX    1.5 /* of a latency with a small state */

static uint64_t term_of(struct bench_cluster *c)
{
    return bench_json_number(cluster_request(c, "GET", "/api/v1/cluster", ""), "term");
}

static void write_all(const struct bench_options *o, struct bench_cluster *c, struct bench_result *r)
{
    struct bench_options load = *o;
    load.op = "tick";
    load.connections = 64;
    load.endpoints = c->http_list;
    load.warmup_seconds = 0;
    bench_http(&load, r);
}

/* A process of its own asks for the snapshot while this one writes.  The row before it says how long a
 * write waits without one: on a machine with other work that is much of it. */
static bool snapshot_rows(const struct bench_options *o, struct bench_cluster *c)
{
    static struct bench_result r;
    char what[64];
    write_all(o, c, &r);
    bool good =
        bench_row(o, "longest write, no snapshot", (double)r.latency.max / 1e6, 250, true, "ms", r.errors);
    pid_t child = fork();
    if (child == 0) {
        bench_sleep_ms(500);
        cluster_request(c, "POST", "/api/v1/cluster/snapshot", "{}");
        _exit(0);
    }
    write_all(o, c, &r);
    int status = 1;
    if (child > 0)
        waitpid(child, &status, 0);
    snprintf(what, sizeof what, "longest write, snapshot of %u", o->transactions);
    return good & bench_row(o, what, (double)r.latency.max / 1e6, 250, true, "ms", r.errors + (status != 0));
}

static bool restart_rows(const struct bench_options *o, struct bench_cluster *c)
{
    uint64_t before = term_of(c), start = bench_now();
    for (int i = 0; i < BENCH_NODES; i++)
        cluster_kill(&c->cluster.nodes[i]);
    for (int i = 0; i < BENCH_NODES; i++)
        cluster_start(&c->cluster, &c->cluster.nodes[i]);
    bool back = bench_first_write(c, -1, start + RESTART_S * 1000000000ull);
    double seconds = (double)(bench_now() - start) / 1e9;
    bool good = bench_row(o, "kill -9 of all to the next write", seconds, 5, true, "s", !back);
    return good & bench_row(o, "terms that took", (double)(term_of(c) - before), 3, true, "", !back);
}

/* The nodes stand still until all has had its time. */
static bool retention_rows(const struct bench_options *o, struct bench_cluster *c, uint64_t filled)
{
    static struct bench_result r;
    for (int i = 0; i < BENCH_NODES; i++)
        kill(c->cluster.nodes[i].pid, SIGSTOP);
    while (bench_now() < filled + (RETENTION_MS + 1000) * 1000000ull && !bench_stopped())
        bench_sleep_ms(100);
    for (int i = 0; i < BENCH_NODES; i++)
        kill(c->cluster.nodes[i].pid, SIGCONT);
    /* who led before may say so for a moment */
    if (!bench_first_write(c, -1, bench_now() + RESTART_S * 1000000000ull) || bench_stopped())
        return false;
    cluster_request(c, "POST", "/api/v1/transaction/begin", "{\"xid\":\"limited\",\"timeoutMs\":1000}");
    write_all(o, c, &r);
    uint64_t began = 0, ended = 0;
    for (int i = 0; i < LIMIT_POLLS && ended == 0 && !bench_stopped(); i++) {
        bench_sleep_ms(i > 0 ? 100 : 0);
        const char *body = cluster_request(c, "GET", "/api/v1/transaction/limited", "");
        began = bench_json_number(body, "createdUs");
        ended = bench_json_number(body, "finishedUs");
    }
    double late_ms = ended > began ? (double)(ended - began) / 1e3 - 1000 : 0;
    bool good = bench_row(o, "writes while retention ends", r.per_second, 2000, false, "/s", r.errors);
    good &= bench_row(o, "the longest of them", (double)r.latency.max / 1e6, 500, true, "ms", r.errors);
    return good & bench_row(o, "a time limit meanwhile is late by", late_ms, 100, true, "ms", ended == 0);
}

/* The most memory that a node needs for itself. */
static double memory_mb(const struct bench_cluster *c)
{
    uint64_t most = 0, anonymous;
    for (int i = 0; i < BENCH_NODES; i++) {
        (void)cluster_resident(c, i, &anonymous);
        most = anonymous > most ? anonymous : most;
    }
    return (double)most / 1e6;
}

/* Latencies that must not depend on what is stored, in milliseconds. */
enum figure { WRITE_P50, WRITE_P99, PAGE, FAILOVER, FIGURE_NR };

static void measure(const struct bench_options *o, struct bench_cluster *c, double out[FIGURE_NR])
{
    static struct bench_result r;
    struct bench_options kills = *o;
    double worst;
    write_all(o, c, &r);
    out[WRITE_P50] = (double)histogram_at(&r.latency, 0.5) / 1e6;
    out[WRITE_P99] = (double)histogram_at(&r.latency, 0.99) / 1e6;
    out[PAGE] = bench_pages(c, "COMMITTED", PAGE_ROWS, &worst);
    kills.kills = KILLS;
    bench_failover(&kills, c, &r);
    out[FAILOVER] = (double)histogram_at(&r.latency, 0.5) / 1e6;
}

static bool compare_rows(const struct bench_options *o, const double small[FIGURE_NR],
                         const double large[FIGURE_NR])
{
    static const char *const names[FIGURE_NR] = {"a write, p50", "a write, p99", "a page of a listing, p50",
                                                 "failover, p50"};
    char what[64];
    bool good = true;
    for (int i = 0; i < FIGURE_NR; i++) {
        snprintf(what, sizeof what, "%s, with %d", names[i], SMALL);
        bench_plain_row(o, what, small[i], "ms", 0, "");
        snprintf(what, sizeof what, "%s, of that", names[i]);
        good &= bench_row(o, what, small[i] > 0 ? large[i] / small[i] : 0, TIMES_MAX, true, "times",
                          small[i] <= 0 || large[i] <= 0);
    }
    return good;
}

static void fill_with(const struct bench_options *options, struct bench_cluster *c, const char *op,
                      uint32_t n)
{
    static struct txn_result filled;
    struct bench_options load = *options;
    struct participant *p = participant_new();
    load.types = options->types != 0 ? options->types : 1000;
    load.transactions = n;
    load.op = op;
    load.connections = 256;
    load.warmup_seconds = 0;
    load.seconds = FILL_S;
    if (n > 0)
        bench_txn(&load, c, p, &filled);
    participant_free(p);
}

static struct bench_cluster *fill(const struct bench_options *options, const char *settings, uint32_t n,
                                  uint32_t open)
{
    struct bench_cluster *c = bench_cluster_start(options);
    if (settings != NULL)
        cluster_request(c, "POST", "/api/v1/settings", settings);
    fill_with(options, c, "saga-typed", n);
    fill_with(options, c, "open", open);
    return c;
}

bool bench_growth(const struct bench_options *options)
{
    struct bench_options o = *options;
    o.transactions = o.transactions != 0 ? o.transactions : 100000;
    double small[FIGURE_NR] = {0}, large[FIGURE_NR] = {0};
    struct bench_cluster *c = fill(options, NULL, SMALL, 0);
    if (!bench_stopped())
        measure(&o, c, small);
    bench_cluster_stop(c);
    if (bench_stopped())
        return false;
    c = fill(options, NULL, o.transactions, o.open);
    bool good = bench_row(&o, "memory for itself, filled", memory_mb(c), 150, true, "MB", 0);
    good &= !bench_stopped() && snapshot_rows(&o, c);
    good &= !bench_stopped() && restart_rows(&o, c);
    if (!bench_stopped())
        measure(&o, c, large);
    good &= !bench_stopped() && compare_rows(&o, small, large);
    bench_cluster_stop(c);
    if (bench_stopped())
        return false;
    /* None of these may end while the others are written. */
    c = fill(options, "{\"by\":\"bench\",\"reason\":\"growth\",\"retentionMs\":60000}",
             o.transactions < RETAINED_MAX ? o.transactions : RETAINED_MAX, 0);
    good &= !bench_stopped() && retention_rows(&o, c, bench_now());
    bench_cluster_stop(c);
    return good;
}
