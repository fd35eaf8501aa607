/* `assent-bench participants`: sagas against participants that take time, use TLS or gRPC, or are overloaded.
 * Each run has a new cluster with default options. */
#include "assent_bench_sagas.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#define STEADY_CLIENTS  400
#define BACKLOG_SAGAS   10000
#define BACKLOG_S_MAX   90
#define NEW_CONNECTIONS 1000
#define BURST_PATHS     40 /* so that the initial limits of the paths let all calls start together */
#define SHED_CLIENTS    200
#define FAST_PAUSE_MS   5
#define WARMUP_S_MIN    2.0 /* limits grow within that time */

#define COMMITTED   "assent_transactions{mode=\"SAGA\",status=\"COMMITTED\"}"
#define ROLLED_BACK "assent_transactions{mode=\"SAGA\",status=\"ROLLED_BACK\"}"
#define FAILURES    "assent_executor_failures_total"

struct run {
    struct bench_options options;
    struct participant *participant;
    struct bench_cluster *cluster;
    int leader;
    const char *address; /* of the leader */
};

static void start_run(struct run *r, const struct bench_options *o, const char *assentd)
{
    r->options = *o;
    r->options.assentd = assentd;
    r->options.ca_file = participant_ca_file();
    r->participant = participant_start();
    r->cluster = bench_cluster_start(&r->options);
    r->leader = bench_cluster_leader(r->cluster);
    r->address = r->cluster->nodes[r->leader].http.text;
}

static void stop_run(struct run *r)
{
    participant_stop(r->participant);
    bench_cluster_stop(r->cluster);
}

static double read_metric(const struct run *r, const char *name)
{
    return bench_read_metric(r->address, name);
}

static struct saga_load *open_load(const struct run *r, enum participant_protocol protocol,
                                   struct saga_load_options load)
{
    load.url = r->participant->urls[protocol];
    return saga_load_open(&r->cluster->nodes[r->leader].http, &load);
}

/* Sagas a second; adds failed requests and failed calls to `errors`.  The rate follows from the mean latency
 * (Little's law), because clients that move in step would make a count depend on where the interval ends. */
static double measure_rate(const struct bench_options *o, const char *assentd,
                           enum participant_protocol protocol, struct saga_load_options options,
                           double warmup_s, uint64_t *errors)
{
    struct saga_load_result warmup = {0}, measured = {0};
    struct run r;
    start_run(&r, o, assentd);
    struct saga_load *load = open_load(&r, protocol, options);
    saga_load_run(load, warmup_s, &warmup);
    saga_load_run(load, o->seconds, &measured);
    *errors += warmup.errors + measured.errors + (uint64_t)read_metric(&r, FAILURES);
    saga_load_close(load);
    stop_run(&r);
    const double counted = (double)(measured.done + options.clients) / o->seconds; /* if some clients hang */
    return MIN(counted,
               options.clients * 1e9 * (double)measured.done / (double)MAX(measured.latency_sum_ns, 1));
}

static bool measure_steady(const struct bench_options *o, enum participant_protocol protocol)
{
    static const char *const names[] = {"400 clients, 2 x 200 ms, HTTP", "400 clients, 2 x 200 ms, HTTPS",
                                        "400 clients, 2 x 200 ms, gRPC"};
    const struct saga_load_options load = {.behaviour = "Steady", .clients = STEADY_CLIENTS};
    double rates[BENCH_RUNS_MAX];
    uint64_t errors = 0;
    for (uint32_t i = 0; i < o->runs; i++)
        rates[i] = measure_rate(o, o->assentd, protocol, load, MAX(o->warmup_seconds, WARMUP_S_MIN), &errors);
    return bench_plain_row(o, names[protocol], bench_median(rates, o->runs), "/s", errors, "");
}

static bool measure_http(const struct bench_options *o)
{
    return measure_steady(o, PARTICIPANT_HTTP);
}

static bool measure_https(const struct bench_options *o)
{
    return measure_steady(o, PARTICIPANT_HTTPS);
}

static bool measure_grpc(const struct bench_options *o)
{
    return measure_steady(o, PARTICIPANT_GRPC);
}

static double p99_ms(const struct saga_load_result *result)
{
    return (double)histogram_at(&result->latency, 0.99) / 1e6;
}

/* One run, which lasts until the backlog is gone.  The fast path is another path of the same host. */
static bool measure_backlog(const struct bench_options *o)
{
    const uint32_t sagas = o->transactions != 0 ? o->transactions : BACKLOG_SAGAS;
    struct saga_load_result alone = {0}, beside = {0}, submitted = {0};
    uint64_t resident = 0, anonymous;
    struct run r;
    start_run(&r, o, o->assentd);
    struct saga_load *fast = open_load(
        &r, PARTICIPANT_HTTP,
        (struct saga_load_options){.behaviour = "Instant", .clients = 1, .pause_ms = FAST_PAUSE_MS});
    saga_load_run(fast, o->seconds, &alone);
    saga_load_close(fast);
    bench_sleep_ms(200); /* its last saga ends */
    const double before = read_metric(&r, COMMITTED);
    const uint64_t begin = bench_now();
    struct saga_load *slow = open_load(
        &r, PARTICIPANT_HTTP,
        (struct saga_load_options){.behaviour = "Slow", .clients = 64, .total = sagas, .no_wait = true});
    saga_load_run(slow, BACKLOG_S_MAX, &submitted);
    saga_load_close(slow);
    fast = open_load(
        &r, PARTICIPANT_HTTP,
        (struct saga_load_options){.behaviour = "Instant", .clients = 1, .pause_ms = FAST_PAUSE_MS});
    do {
        saga_load_run(fast, 0.5, &beside);
        const uint64_t now = cluster_resident(r.cluster, r.leader, &anonymous);
        resident = MAX(resident, now);
    } while (r.participant->pending > 0 && bench_now() - begin < BACKLOG_S_MAX * UINT64_C(1000000000) &&
             !bench_stopped());
    const double seconds = (double)(bench_now() - begin) / 1e9;
    saga_load_close(fast);
    bench_sleep_ms(1000);
    /* The fast client may have had one more saga in progress. */
    const double committed = MIN(read_metric(&r, COMMITTED) - before - (double)beside.done, sagas);
    const uint64_t errors = submitted.errors + (uint64_t)read_metric(&r, ROLLED_BACK);
    bool good = bench_plain_row(o, "backlog, 2 x 2-5 s: committed", committed, "sagas",
                                errors + (uint64_t)(sagas - committed), "");
    good &= bench_plain_row(o, "  leader's resident memory", (double)resident / 1e6, "MB", 0, "");
    bench_plain_row(o, "  time until the last commit", seconds, "s", 0, "");
    bench_plain_row(o, "  most calls in progress", (double)r.participant->pending_max, "calls",
                    (uint64_t)read_metric(&r, FAILURES), "");
    bench_plain_row(o, "fast path alone, p99", p99_ms(&alone), "ms", alone.errors, "");
    good &= bench_plain_row(o, "fast path beside the backlog, p99", p99_ms(&beside), "ms",
                            beside.errors + (beside.done == 0), "");
    stop_run(&r);
    return good;
}

static bool measure_connections(const struct bench_options *o)
{
    double longest_ms[BENCH_RUNS_MAX], opened[BENCH_RUNS_MAX], elections = 0;
    uint64_t errors = 0;
    for (uint32_t i = 0; i < o->runs; i++) {
        struct saga_load_result result = {0};
        struct run r;
        start_run(&r, o, o->assentd);
        const double term = read_metric(&r, "assent_raft_term");
        struct saga_load *load = open_load(&r, PARTICIPANT_HTTPS,
                                           (struct saga_load_options){.behaviour = "Slow",
                                                                      .clients = NEW_CONNECTIONS,
                                                                      .paths = BURST_PATHS,
                                                                      .total = NEW_CONNECTIONS,
                                                                      .no_wait = true});
        saga_load_run(load, 30, &result);
        for (int k = 0; k < 300 && r.participant->pending + r.participant->answered < NEW_CONNECTIONS; k++)
            bench_sleep_ms(100);
        bench_sleep_ms(1000); /* time for an election to show */
        elections += read_metric(&r, "assent_raft_term") - term;
        longest_ms[i] = read_metric(&r, "assent_loop_turn_longest_microseconds") / 1e3;
        opened[i] = (double)r.participant->connections;
        errors += NEW_CONNECTIONS - result.done + (uint64_t)read_metric(&r, FAILURES);
        saga_load_close(load);
        stop_run(&r);
    }
    bench_plain_row(o, "new HTTPS connections at once", bench_median(opened, o->runs), "", 0, "");
    const bool good = bench_plain_row(o, "  elections", elections, "", errors, "");
    return bench_plain_row(o, "  longest loop iteration", bench_median(longest_ms, o->runs), "ms", 0, "") &&
           good;
}

static bool measure_shedding(const struct bench_options *o)
{
    const double capacity = PARTICIPANT_LIMITED_CALLS * 1000.0 / PARTICIPANT_STEADY_MS;
    double used[BENCH_RUNS_MAX], shed[BENCH_RUNS_MAX];
    struct saga_load_result result = {0};
    for (uint32_t i = 0; i < o->runs; i++) {
        struct run r;
        start_run(&r, o, o->assentd);
        const struct participant *counts = r.participant;
        struct saga_load *load =
            open_load(&r, PARTICIPANT_HTTP,
                      (struct saga_load_options){.behaviour = "Limited", .clients = SHED_CLIENTS});
        saga_load_run(load, MAX(o->warmup_seconds, WARMUP_S_MIN), &result);
        const uint64_t answered_before = counts->answered, shed_before = counts->shed;
        saga_load_run(load, o->seconds, &result);
        const uint64_t answered = counts->answered - answered_before;
        used[i] = 100 * (double)answered / o->seconds / capacity;
        shed[i] = 100 * (double)(counts->shed - shed_before) / (double)MAX(answered, 1);
        saga_load_close(load);
        stop_run(&r);
    }
    const bool good = bench_plain_row(o, "20 calls at once: capacity used", bench_median(used, o->runs), "%",
                                      result.errors, "");
    return bench_plain_row(o, "  calls shed per 100 answered", bench_median(shed, o->runs), "calls", 0, "") &&
           good;
}

static bool measure_instant(const struct bench_options *o)
{
    const struct saga_load_options load = {.behaviour = "Instant", .clients = o->connections};
    double http[BENCH_RUNS_MAX], https[BENCH_RUNS_MAX], other[BENCH_RUNS_MAX];
    uint64_t http_errors = 0, https_errors = 0, other_errors = 0;
    bool good = true;
    for (uint32_t i = 0; i < o->runs; i++) {
        if (o->than != NULL)
            other[i] = measure_rate(o, o->than, PARTICIPANT_HTTP, load, o->warmup_seconds, &other_errors);
        http[i] = measure_rate(o, o->assentd, PARTICIPANT_HTTP, load, o->warmup_seconds, &http_errors);
        https[i] = measure_rate(o, o->assentd, PARTICIPANT_HTTPS, load, o->warmup_seconds, &https_errors);
    }
    const double rate = bench_median(http, o->runs);
    if (o->than != NULL) {
        const double other_rate = bench_median(other, o->runs);
        bench_plain_row(o, "instant, HTTP, the other build", other_rate, "/s", other_errors, "");
        good = bench_plain_row(o, "instant, HTTP", rate, "/s", http_errors, "");
    } else {
        bench_plain_row(o, "instant, HTTP", rate, "/s", http_errors, "");
    }
    return bench_plain_row(o, "instant, HTTPS", bench_median(https, o->runs), "/s", https_errors, "") && good;
}

bool bench_participants(const struct bench_options *o)
{
    static const struct {
        const char *name;
        bool (*measure)(const struct bench_options *o);
    } rows[] = {{"http", measure_http},
                {"https", measure_https},
                {"grpc", measure_grpc},
                {"backlog", measure_backlog},
                {"connections", measure_connections},
                {"shedding", measure_shedding},
                {"instant", measure_instant}};
    struct rlimit files; /* the participant holds a connection for each call */
    bool good = true, known = false;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]) && !bench_stopped(); i++) {
        if (o->op != NULL && strcmp(o->op, rows[i].name) != 0)
            continue;
        if (!known)
            bench_head(o, "sagas of two steps; default options");
        known = true;
        good &= rows[i].measure(o);
    }
    if (!known)
        bench_die("--op takes http, https, grpc, backlog, connections, shedding or instant");
    return good;
}
