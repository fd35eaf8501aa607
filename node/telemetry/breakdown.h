/* Counts and durations by namespace, business type and one more label, for /metrics.
 *
 * Applications choose these names, so the number of label sets is bounded.  Beyond BREAKDOWN_DETAILED_MAX a
 * new set is counted under its namespace with "*" for the other labels, and in a full table under "*" for
 * all three.  Sets that were idle for an hour make way for new ones.  Loop thread only. */
#ifndef NODE_TELEMETRY_BREAKDOWN_H
#define NODE_TELEMETRY_BREAKDOWN_H

#include <stdint.h>

#include "node/base/json.h"

#define BREAKDOWN_DETAILED_MAX 200
#define BREAKDOWN_ROWS_MAX     256
#define BREAKDOWN_IDLE_MS      3600000u
#define BREAKDOWN_OUTCOMES     4

struct breakdown_row;

/* Zero it before the first use. */
struct breakdown {
    uint32_t n;
    uint64_t expired_ms; /* when idle rows were last removed */
    uint64_t hashes[BREAKDOWN_ROWS_MAX];
    struct breakdown_row *rows[BREAKDOWN_ROWS_MAX];
};

/* Borrowed.  `detail` is the third label. */
struct breakdown_labels {
    struct assent_bytes ns, business_type, detail;
};

/* The names of a counter, of a histogram and of their labels. */
struct breakdown_names {
    const char *counter, *counter_help, *histogram, *histogram_help, *detail;
    const char *outcomes[BREAKDOWN_OUTCOMES];
};

void breakdown_count(struct breakdown *b, struct breakdown_labels labels, uint32_t outcome, int64_t took_us,
                     uint64_t now_ms);
/* Append both metrics in Prometheus' text format. */
void breakdown_write(const struct breakdown *b, const struct breakdown_names *names, struct text *out);
void breakdown_clear(struct breakdown *b);

#endif /* NODE_TELEMETRY_BREAKDOWN_H */
