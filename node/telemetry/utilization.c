/* Samples the node's resources and estimates their utilization; see utilization.h. */
#include "node/telemetry/utilization.h"

#include <math.h>
#include <time.h>

#include "node/base/busy_time.h"
#include "node/executor/executor.h"
#include "node/replica/context.h"

#define SAMPLE_MS    1000
#define SAMPLE_S_MIN 0.05 /* the kernel counts idle time in hundredths of a second */
#define AVERAGE_S    10.0 /* the time constant of the moving averages */

/* The CPU time of a loop iteration that does not depend on how many requests it serves.  A process that is
 * short of CPU time also saves the wake-ups of its other threads, and the cache misses after each. */
#define LOOP_FIXED_S    20e-6
#define PROCESS_FIXED_S 80e-6
/* What a disk transfers in the time of an empty commit.  It varies little: fast disks also sync sooner. */
#define COMMIT_FIXED_BYTES 131072.0
/* On a full machine, a process can take about this much from the others.  If it gets less, its loop waits for
 * a CPU, which counts as busy time. */
#define FAIR_CPUS 0.5

static const char *const names[BOTTLENECK_NR] = {"loop", "cpu", "calls", "log", "store", "http"};

/* ---- the model ---- */

/* From 0 to 1; 0 if either is unknown. */
static double divide(double part, double whole)
{
    return part > 0 && whole > 0 ? fmin(part / whole, 1) : 0;
}

/* The share that the process takes of the CPU time that it could get. */
static double compute_cpu_busy(const struct process_cpu *before, const struct process_cpu *now,
                               double passed_s)
{
    const double used_s = now->used_s - before->used_s;
    const double free_s = used_s + now->spare_s - before->spare_s, fair_s = FAIR_CPUS * passed_s;
    const double of_machine = isnan(free_s) ? 0 : divide(used_s, fmax(free_s, fair_s));
    if (now->quota != before->quota) /* the counters may be those of another group */
        return of_machine;
    return fmax(of_machine, fmax(divide(used_s, now->quota * passed_s),
                                 divide(now->throttled_s - before->throttled_s, passed_s)));
}

struct utilization_values utilization_compute(const struct utilization_reading *before,
                                              const struct utilization_reading *now)
{
    const double passed_s = now->at_s - before->at_s, loop_cpu_s = now->loop_cpu_s - before->loop_cpu_s;
    const double log_bytes = now->log_bytes - before->log_bytes,
                 iterations = now->iterations - before->iterations;
    struct utilization_values v = {
        .busy = {[BOTTLENECK_LOOP] = divide(now->loop_busy_s - before->loop_busy_s, passed_s),
                 [BOTTLENECK_CPU] = compute_cpu_busy(&before->cpu, &now->cpu, passed_s),
                 [BOTTLENECK_CALLS] = divide(now->calls_busy_s - before->calls_busy_s, passed_s),
                 [BOTTLENECK_LOG] = divide(now->log_busy_s - before->log_busy_s, passed_s),
                 [BOTTLENECK_STORE] = now->store.flushes + now->store.compactions > 0,
                 [BOTTLENECK_HTTP] = divide(now->http_busy_s - before->http_busy_s, passed_s)}};
    const double variable[BOTTLENECK_NR] = {
        [BOTTLENECK_LOOP] = divide(loop_cpu_s - LOOP_FIXED_S * iterations, loop_cpu_s),
        [BOTTLENECK_CPU] = divide(loop_cpu_s - PROCESS_FIXED_S * iterations, loop_cpu_s),
        [BOTTLENECK_CALLS] = 1,
        [BOTTLENECK_LOG] =
            divide(log_bytes, log_bytes + COMMIT_FIXED_BYTES * (now->log_commits - before->log_commits)),
        /* A compaction takes all files of level 0, so a store has room until they slow admission. */
        [BOTTLENECK_STORE] = divide((double)now->store.level0_files, LEVEL0_FILES_FREE),
        [BOTTLENECK_HTTP] = 1};
    for (int i = 0; i < BOTTLENECK_NR; i++)
        v.used[i] = v.busy[i] * variable[i];
    return v;
}

/* ---- samples ---- */

static struct utilization_reading read_counters(const struct utilization *u)
{
    struct node *node = u->node;
    const struct raftlog_metrics *log = raftlog_metrics(node->log);
    struct timespec loop_cpu = {0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &loop_cpu);
    struct utilization_reading r = {.at_s = (double)uv_hrtime() / 1e9,
                                    .loop_busy_s = (double)busy_time_read_ns(node->loop) / 1e9,
                                    .loop_cpu_s = (double)loop_cpu.tv_sec + (double)loop_cpu.tv_nsec / 1e9,
                                    .iterations = (double)node->turns.took.count,
                                    .calls_busy_s = (double)executor_read_busy_ns(node->executor) / 1e9,
                                    .http_busy_s = (double)u->read_http_busy_ns(node->http) / 1e9,
                                    .log_busy_s = (double)log->disk_commit.sum_us / 1e6,
                                    .log_commits = (double)log->disk_commits,
                                    .log_bytes = (double)log->bytes_appended,
                                    .cpu = process_read_cpu("")};
    if (node_sm_enter(node)) {
        r.store = sm_read_backlog(node->sm);
        node_sm_leave(node);
    }
    return r;
}

static void take_sample(struct utilization *u)
{
    const double passed_s = (double)uv_hrtime() / 1e9 - u->last.at_s;
    if (u->node->log == NULL || u->node->executor == NULL || passed_s < SAMPLE_S_MIN)
        return;
    if (u->node->state >= NODE_CLOSING) /* the executor's loop may be gone */
        return;
    const struct utilization_reading now = read_counters(u);
    if (u->last.at_s > 0) {
        const struct utilization_values v = utilization_compute(&u->last, &now);
        const double weight = passed_s / (passed_s + AVERAGE_S);
        for (int i = 0; i < BOTTLENECK_NR; i++) {
            u->recent.busy[i] += weight * (v.busy[i] - u->recent.busy[i]);
            u->recent.used[i] += weight * (v.used[i] - u->recent.used[i]);
            u->seconds.busy[i] += passed_s * v.busy[i];
            u->seconds.used[i] += passed_s * v.used[i];
        }
        namespace_load_sample(&u->namespaces, passed_s, weight);
    }
    u->last = now;
}

static void on_timer(uv_timer_t *timer)
{
    take_sample(timer->data);
}

void utilization_init(struct utilization *u, struct node *node,
                      uint64_t (*read_http_busy_ns)(struct http *http))
{
    *u = (struct utilization){.node = node, .read_http_busy_ns = read_http_busy_ns};
    uv_timer_init(node->loop, &u->timer);
    u->timer.data = u;
    uv_timer_start(&u->timer, on_timer, 0, SAMPLE_MS);
}

void utilization_close(struct utilization *u)
{
    uv_close((uv_handle_t *)&u->timer, NULL);
}

/* ---- output ---- */

static int find_bottleneck(const struct utilization *u)
{
    int fullest = 0;
    for (int i = 1; i < BOTTLENECK_NR; i++)
        fullest = u->recent.used[i] > u->recent.used[fullest] ? i : fullest;
    return fullest;
}

static void write_counter(struct text *out, const char *name, const char *help, const double *seconds)
{
    text_printf(out, "# HELP %s %s\n# TYPE %s counter\n", name, help, name);
    for (int i = 0; i < BOTTLENECK_NR; i++)
        text_printf(out, "%s{resource=\"%s\"} %.3f\n", name, names[i], seconds[i]);
}

void utilization_write_metrics(struct utilization *u, struct text *out)
{
    take_sample(u);
    write_counter(out, "assent_busy_seconds_total",
                  "Time in which a resource was busy: loop, cpu, calls, log, store or http.",
                  u->seconds.busy);
    write_counter(out, "assent_utilization_seconds_total",
                  "Busy time without the fixed costs of batches; its rate is the resource's utilization.",
                  u->seconds.used);
    text_cstr(out, "# HELP assent_capacity_used_ratio Recent utilization of the fullest resource, from 0 to "
                   "1; reported by the leader only.\n# TYPE assent_capacity_used_ratio gauge\n");
    if (u->node->role == RAFTLOG_LEADER)
        text_printf(out, "assent_capacity_used_ratio %.3f\n", u->recent.used[find_bottleneck(u)]);
    namespace_load_write_metrics(&u->namespaces, out);
}

static void write_percent(struct codec_writer *out, const char *key, double share)
{
    codec_pair_uint(out, key, (uint64_t)lround(100 * share));
}

void utilization_write_result(struct utilization *u, struct codec_writer *out)
{
    take_sample(u);
    codec_pair_uint(out, "nodeId", u->node->config->id);
    write_percent(out, "usedPercent", u->recent.used[find_bottleneck(u)]);
    codec_pair_cstr(out, "bottleneck", names[find_bottleneck(u)]);
    codec_cstr(out, "resources");
    codec_list(out, BOTTLENECK_NR);
    for (int i = 0; i < BOTTLENECK_NR; i++) {
        codec_map(out, 3);
        codec_pair_cstr(out, "resource", names[i]);
        write_percent(out, "usedPercent", u->recent.used[i]);
        write_percent(out, "busyPercent", u->recent.busy[i]);
    }
    namespace_load_write_result(&u->namespaces, out);
}
