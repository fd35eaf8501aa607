/* How many calls to participants this process can have in progress. */
#ifndef NODE_CAPACITY_H
#define NODE_CAPACITY_H

#include <stdint.h>

struct config;
struct log;

struct capacity_limits {
    uint32_t files;  /* open descriptors */
    uint64_t memory; /* bytes, of the machine or the control group */
};
struct capacity_limits capacity_read_limits(void);

/* The bound that applies without `branch-calls`.  Logs a warning if the limit on descriptors is low. */
uint32_t capacity_compute(const struct config *config, struct capacity_limits limits,
                          const struct log *logger);

#endif /* NODE_CAPACITY_H */
