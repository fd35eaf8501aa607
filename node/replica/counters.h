/* The counters that belong to no single module.  node/metrics.h publishes them. */
#ifndef NODE_REPLICA_COUNTERS_H
#define NODE_REPLICA_COUNTERS_H

#include <stdint.h>

#include "raftlog/raftlog.h"

#define METRICS_CODES      23 /* HTTP status codes told apart */
#define METRICS_ROUTES_MAX 224

struct metrics {
    uint64_t http[METRICS_ROUTES_MAX][METRICS_CODES]; /* requests by route (the last: none) and code */
    struct raftlog_histogram http_latency[3];         /* of commands, queries, the rest */
};

/* Count one duration. */
void metrics_observe(struct raftlog_histogram *h, uint64_t took_us);

/* The HTTP status code of each column of `http`; the last column, 0, counts all others. */
extern const int metrics_codes[METRICS_CODES];

#endif /* NODE_REPLICA_COUNTERS_H */
