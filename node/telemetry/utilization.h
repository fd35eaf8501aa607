/* How much of its capacity a node uses, as an estimate of the present rate over the highest possible one.
 *
 * The time in which a resource is busy overstates that, because the node works in batches: each batch has a
 * fixed cost, and batches grow with the load.  A resource's utilization is therefore its busy time without
 * the fixed costs, which is the part that grows with the rate.  The fullest resource is the node's figure.
 * `assent-bench capacity` calibrates it.  Loop thread only.
 *
 * The figure is a moving average over about 10 seconds.  `cpu` refers to the time that the process could get
 * on its machine or under its quota.  `http` includes its fixed costs, and is 0 without HTTP threads.  A
 * namespace's share counts the commands of its clients, whatever they cost, and no reads. */
#ifndef NODE_TELEMETRY_UTILIZATION_H
#define NODE_TELEMETRY_UTILIZATION_H

#include <uv.h>

#include "node/telemetry/namespace_load.h"
#include "node/telemetry/process.h"
#include "statemachine/backlog.h"

struct http;
struct node;

enum bottleneck {
    BOTTLENECK_LOOP,
    BOTTLENECK_CPU,
    BOTTLENECK_CALLS,
    BOTTLENECK_LOG,
    BOTTLENECK_STORE,
    BOTTLENECK_HTTP,
    BOTTLENECK_NR
};
#define BOTTLENECK_NAMES "loop cpu calls log store http"

/* The counters at one moment. */
struct utilization_reading {
    double at_s;
    double loop_busy_s, loop_cpu_s, iterations;
    double calls_busy_s, http_busy_s;
    double log_busy_s, log_commits, log_bytes;
    struct process_cpu cpu;
    struct store_backlog store;
};

struct utilization_values {
    double busy[BOTTLENECK_NR], used[BOTTLENECK_NR];
};

struct utilization {
    struct namespace_load namespaces;
    /* private */
    struct node *node;
    uint64_t (*read_http_busy_ns)(struct http *http);
    struct utilization_reading last;
    struct utilization_values recent, seconds; /* moving averages; sums over time */
    uv_timer_t timer;
};

void utilization_init(struct utilization *u, struct node *node,
                      uint64_t (*read_http_busy_ns)(struct http *http));
void utilization_close(struct utilization *u);

/* The shares, from 0 to 1, between two readings. */
struct utilization_values utilization_compute(const struct utilization_reading *before,
                                              const struct utilization_reading *now);

void utilization_write_metrics(struct utilization *u, struct text *out);
/* Write the pairs of the response to GET /cluster/capacity. */
#define UTILIZATION_RESULT_PAIRS 5
void utilization_write_result(struct utilization *u, struct codec_writer *out);

#endif /* NODE_TELEMETRY_UTILIZATION_H */
