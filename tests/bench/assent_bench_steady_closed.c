/* The parts of `assent-bench steady` that saturate a cluster. */
#include "assent_bench_steady.h"

#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <math.h>
#include <sys/param.h>
#include <unistd.h>

#define POLL_MS           50
#define PROGRESS_S        30
#define ROUNDS            4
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

static double read_cpu_us(const struct bench_cluster *c)
{
    double us = 0;
    for (int i = 0; i < BENCH_NODES; i++)
        us += bench_used_us(c->cluster.nodes[i].pid);
    return us;
}

/* Run until options->count requests are acknowledged, or for `seconds`.  Advances options->first. */
static struct steady_rate run_load(struct bench_cluster *c, struct steady_load_options *options,
                                   double seconds)
{
    struct steady_rate result = {.memory_bytes = read_largest_memory(c)};
    const int leader = bench_cluster_leader(c);
    const pid_t leader_pid = c->cluster.nodes[leader].pid;
    const double all_us = read_cpu_us(c), leader_us = bench_used_us(leader_pid);
    options->address = c->nodes[leader].http.text;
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
    result.p50_ms = (double)histogram_at(&load->all, 0.5) / 1e6;
    result.p99_ms = (double)histogram_at(&load->all, 0.99) / 1e6;
    result.failed = (double)load->retries;
    const double done = MAX(1, (double)load->acknowledged);
    result.leader_us = (bench_used_us(leader_pid) - leader_us) / done;
    result.follower_us = ((read_cpu_us(c) - all_us) / done - result.leader_us) / (BENCH_NODES - 1);
    options->first += load->acknowledged + (options->detached ? load->retries : 0);
    steady_load_free(load);
    return result;
}

struct steady_rate steady_measure_events(const struct bench_options *o)
{
    struct bench_cluster *c = bench_cluster_start(o);
    struct steady_load_options load = {
        .count = COUNT_MAX, .payload_bytes = o->payload_bytes, .keys = true, .events = true};
    const struct steady_rate result = run_load(c, &load, o->seconds);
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

static double read_leader_metric(struct bench_cluster *c, const char *name)
{
    return bench_read_metric(c->nodes[bench_cluster_leader(c)].http.text, name);
}

static void fill_cluster(struct bench_cluster *c, struct steady_load_options *load, uint64_t stored)
{
    if (load->first >= stored)
        return;
    steady_report_progress("filling a cluster to %" PRIu64 " sagas", stored);
    load->count = stored - load->first;
    (void)run_load(c, load, INFINITY);
    load->count = COUNT_MAX;
}

static struct steady_rate offer_rate(struct bench_cluster *c, struct steady_load_options *load, double rate,
                                     double seconds)
{
    load->rate = (uint32_t)MAX(1, rate);
    steady_report_progress("offering %u sagas/s for %g s", load->rate, seconds);
    const struct steady_rate result = run_load(c, load, seconds);
    load->rate = 0;
    return result;
}

static void measure_overload(struct bench_cluster *c, struct steady_load_options *load, double seconds,
                             struct steady_history *out)
{
    steady_report_progress("%d waiting clients for %g s", CLIENTS_SATURATED, seconds);
    load->clients = CLIENTS_SATURATED;
    out->saturated = run_load(c, load, seconds);
    load->clients = 0;
    const double stored = (double)load->first, term = read_leader_metric(c, "assent_raft_term");
    const uint64_t start_ns = bench_now();
    load->detached = true;
    out->overloaded = offer_rate(c, load, 2 * out->saturated.per_second, seconds);
    load->detached = false;
    const double completed = read_leader_metric(c, STEADY_STORED_METRIC) - stored;
    out->completed_per_second = completed / measure_seconds_since(start_ns);
    out->open = MAX(0, (double)load->first - stored - out->overloaded.failed - completed);
    out->elections = read_leader_metric(c, "assent_raft_term") - term;
}

/* The first round warms the caches.  A pause before and after the others lets compactions end, so that they
 * are charged to the sagas that caused them.  Stops `other`. */
static struct steady_turns take_turns(struct bench_cluster *c, struct steady_load_options *load,
                                      struct bench_cluster *other, struct steady_load_options other_load,
                                      double turn_s)
{
    struct bench_cluster *const clusters[2] = {c, other};
    struct steady_load_options *const loads[2] = {load, &other_load};
    struct steady_turns result = {{0, 0}, {0, 0}};
    double sagas[2];
    steady_report_progress("two clusters take turns of %g s", turn_s);
    for (int i = 0; i < 2; i++)
        (void)run_load(clusters[i], loads[i], turn_s);
    bench_sleep_ms((uint32_t)(turn_s * 1000));
    for (int i = 0; i < 2; i++) {
        sagas[i] = (double)loads[i]->first;
        result.cpu_us[i] = read_cpu_us(clusters[i]);
    }
    for (int turn = 0; turn < 2 * ROUNDS; turn++)
        result.per_second[turn % 2] +=
            run_load(clusters[turn % 2], loads[turn % 2], turn_s).per_second / ROUNDS;
    bench_sleep_ms((uint32_t)(turn_s * 1000));
    for (int i = 0; i < 2; i++)
        result.cpu_us[i] =
            (read_cpu_us(clusters[i]) - result.cpu_us[i]) / ((double)loads[i]->first - sagas[i]);
    bench_cluster_stop(other);
    return result;
}

void steady_measure_history(const struct bench_options *o, struct steady_history *out)
{
    static struct bench_options other; /* a cluster keeps a pointer to its options */
    struct participant *p = participant_start();
    const struct steady_load_options new_load = {
        .participant = p->address, .count = COUNT_MAX, .payload_bytes = o->payload_bytes, .keys = true};
    struct steady_load_options load = new_load, other_load = new_load;
    const double turn_s = o->seconds / 60;
    struct bench_cluster *c = bench_cluster_start(o);
    out->peak = offer_rate(c, &load, o->rate, o->seconds);
    fill_cluster(c, &load, o->transactions);
    out->stored = read_leader_metric(c, STEADY_STORED_METRIC);
    out->file_bytes = read_leader_metric(c, "assent_state_bytes");
    out->written = steady_read_written(c);
    if (o->than != NULL) {
        other = *o;
        other.assentd = o->than;
        struct bench_cluster *than = bench_cluster_start(&other);
        fill_cluster(than, &other_load, o->transactions);
        out->than = take_turns(c, &load, than, other_load, turn_s);
    }
    out->empty = take_turns(c, &load, bench_cluster_start(o), new_load, turn_s);
    out->average = offer_rate(c, &load, o->rate / 3.0, o->seconds / 5);
    measure_overload(c, &load, o->seconds / 2, out);
    out->restart_s = restart_all_nodes(c);
    (void)nftw(c->cluster.dir, evict_file, 8, FTW_PHYS);
    out->cold = run_load(c, &load, o->seconds / 20);
    bench_cluster_stop(c);
    participant_stop(p);
}
