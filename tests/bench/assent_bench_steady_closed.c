/* The parts of `assent-bench steady` that run as fast as the cluster responds. */
#include "assent_bench_steady.h"

#include <fcntl.h>
#include <ftw.h>
#include <math.h>
#include <sys/param.h>
#include <unistd.h>

#define POLL_MS           50
#define PROGRESS_S        30
#define WINDOW_S          60 /* of a rate that is compared */
#define COUNT_MAX         (UINT64_C(1) << 40)
#define START_MS          600000
#define CLIENTS_SATURATED 512

static double measure_seconds_since(uint64_t start_ns)
{
    return (double)(bench_now() - start_ns) / 1e9;
}

static double read_largest_memory(const struct bench_cluster *c)
{
    uint64_t largest = 0, anonymous;
    for (int i = 0; i < BENCH_NODES; i++) {
        if (cluster_resident(c, i, &anonymous) == 0)
            bench_die("node %d has ended; --keep keeps its log", i + 1);
        largest = MAX(largest, anonymous);
    }
    return (double)largest;
}

static const char *find_leader_address(struct bench_cluster *c)
{
    const int leader = bench_cluster_leader(c, START_MS);
    if (leader < 0)
        bench_die("there is no leader");
    return c->nodes[leader].http.text;
}

/* Run until options->count requests are acknowledged, or for `seconds`.  Advances options->first. */
static struct steady_rate run_closed_loop(struct bench_cluster *c, struct steady_load_options *options,
                                          double seconds)
{
    struct steady_rate result = {.memory_bytes = read_largest_memory(c)};
    options->address = find_leader_address(c);
    const uint64_t start_ns = bench_now();
    struct steady_load *load = steady_load_start(options);
    double reported_s = 0, reported = 0;
    while (steady_load_is_running(load)) {
        bench_sleep_ms(POLL_MS);
        const double at_s = measure_seconds_since(start_ns), done = (double)load->acknowledged;
        const double memory_bytes = read_largest_memory(c);
        result.memory_bytes = MAX(result.memory_bytes, memory_bytes);
        load->stop = at_s >= seconds;
        if (at_s < reported_s + PROGRESS_S)
            continue;
        steady_report_progress("%6.0f s %9.0f stored %7.0f/s %5.0f MB", at_s, (double)options->first + done,
                               (done - reported) / (at_s - reported_s), memory_bytes / 1e6);
        reported_s = at_s;
        reported = done;
    }
    result.per_second = (double)load->acknowledged / measure_seconds_since(start_ns);
    result.p99_ms = (double)histogram_at(&load->all, 0.99) / 1e6;
    result.failed = (double)load->retries;
    options->first += load->acknowledged + (options->detached ? load->retries : 0);
    steady_load_free(load);
    return result;
}

struct steady_rate steady_measure_events(const struct bench_options *o)
{
    struct bench_cluster *c = bench_cluster_start(o);
    struct steady_load_options load = {
        .count = COUNT_MAX, .payload_bytes = o->payload_bytes, .keys = true, .events = true};
    const struct steady_rate result = run_closed_loop(c, &load, o->seconds);
    bench_cluster_stop(c);
    return result;
}

static double restart_all_nodes(struct bench_cluster *c)
{
    for (int i = 0; i < BENCH_NODES; i++)
        cluster_kill(&c->cluster.nodes[i]);
    const uint64_t start_ns = bench_now();
    cluster_start_all(&c->cluster);
    (void)cluster_request(c, "POST", "/api/v1/lamport/tick", "{}");
    const double seconds = measure_seconds_since(start_ns);
    for (int i = 0; i < BENCH_NODES; i++)
        if (!cluster_wait_ready(c, i, START_MS))
            bench_die("node %d did not come back", i + 1);
    return seconds;
}

static int evict_file(const char *path, const struct stat *info, int type, struct FTW *at)
{
    (void)info, (void)at;
    const int fd = type == FTW_F ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        (void)fdatasync(fd);
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        close(fd);
    }
    return 0;
}

void steady_measure_history(const struct bench_options *o, struct steady_history *out)
{
    const double window_s = MIN(o->seconds, WINDOW_S);
    struct participant *p = participant_new();
    participant_up(p);
    struct steady_load_options load = {.participant = participant_address(p),
                                       .count = COUNT_MAX,
                                       .payload_bytes = o->payload_bytes,
                                       .keys = true};
    struct bench_cluster *c = bench_cluster_start(o);
    out->empty = run_closed_loop(c, &load, window_s);
    load.count = MAX(o->transactions, load.first + 1) - load.first;
    out->filling = run_closed_loop(c, &load, INFINITY);
    out->stored = (double)load.first;
    out->file_bytes = bench_find_metric(bench_fetch_metrics(find_leader_address(c)), "assent_state_bytes");
    out->written = steady_read_written(c);
    out->restart_s = restart_all_nodes(c);
    (void)nftw(c->cluster.dir, evict_file, 8, FTW_PHYS);
    load.count = COUNT_MAX;
    out->cold = run_closed_loop(c, &load, window_s);
    bench_cluster_stop(c);
    c = bench_cluster_start(o);
    out->empty_again = run_closed_loop(c, &load, window_s);
    bench_cluster_stop(c);
    participant_free(p);
}

static double read_leader_metric(struct bench_cluster *c, const char *name)
{
    return bench_find_metric(bench_fetch_metrics(find_leader_address(c)), name);
}

struct steady_overload steady_measure_overload(const struct bench_options *o)
{
    struct steady_overload out;
    struct participant *p = participant_new();
    participant_up(p);
    struct steady_load_options load = {.participant = participant_address(p),
                                       .count = o->transactions,
                                       .payload_bytes = o->payload_bytes,
                                       .keys = true};
    struct bench_cluster *c = bench_cluster_start(o);
    (void)run_closed_loop(c, &load, INFINITY);
    load.count = COUNT_MAX;
    load.clients = CLIENTS_SATURATED;
    out.saturated = run_closed_loop(c, &load, o->seconds);
    const double stored = (double)load.first, term = read_leader_metric(c, "assent_raft_term");
    const uint64_t start_ns = bench_now();
    load.clients = 0;
    load.detached = true;
    load.rate = (uint32_t)MAX(1, 2 * out.saturated.per_second);
    out.accepted = run_closed_loop(c, &load, o->seconds);
    const double completed = read_leader_metric(c, STEADY_STORED_METRIC) - stored;
    out.completed_per_second = completed / measure_seconds_since(start_ns);
    out.open = MAX(0, (double)load.first - stored - out.accepted.failed - completed);
    out.elections = read_leader_metric(c, "assent_raft_term") - term;
    bench_cluster_stop(c);
    participant_free(p);
    return out;
}
