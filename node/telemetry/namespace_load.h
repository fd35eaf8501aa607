/* How many of the clients' commands belong to each namespace.
 *
 * Applications choose the names, so the table is bounded, and further namespaces are counted under "*".
 * While those are busier than the least busy row, that row is freed for one of them, once a minute. */
#ifndef NODE_TELEMETRY_NAMESPACE_LOAD_H
#define NODE_TELEMETRY_NAMESPACE_LOAD_H

#include "common/codec/command.h"
#include "node/base/json.h"

#define NAMESPACE_LOAD_ROWS_MAX  100
#define NAMESPACE_LOAD_REPLACE_S 60

struct namespace_row {
    uint64_t commands, sampled; /* so far; at the last sample */
    double rate;                /* per second, a moving average */
    uint8_t size;
    char name[NAMESPACE_BYTES_MAX];
};

/* Zero it before the first use. */
struct namespace_load {
    uint32_t n;
    double since_replaced_s;
    struct namespace_row rows[NAMESPACE_LOAD_ROWS_MAX], others; /* the busiest first, as of the last sample */
};

/* Count an encoded command, unless only nodes propose its type. */
void namespace_load_count(struct namespace_load *load, struct assent_bytes command);
/* Update the rates with the last `passed_s` seconds, which get this `weight` in the moving averages. */
void namespace_load_sample(struct namespace_load *load, double passed_s, double weight);

void namespace_load_write_metrics(const struct namespace_load *load, struct text *out);
/* Write the key `namespaces`, and the list of those with recent commands. */
void namespace_load_write_result(const struct namespace_load *load, struct codec_writer *out);

#endif /* NODE_TELEMETRY_NAMESPACE_LOAD_H */
