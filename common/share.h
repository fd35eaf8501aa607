/* The rule by which namespaces share a bounded table or pool.
 *
 * Up to the limit everybody is admitted, so a single user has all of it.  Above the limit lies a reserve of a
 * quarter.  It admits only those who hold less than half of what is used and less than twice what is left of
 * the reserve, so each heavy user leaves some for the next one.
 *
 *   resource                   limit             a namespace beyond its share gets
 *   the state                  state-map-gb      NO_SPACE for new work
 *   event streams of a node    event-streams     BUSY
 *   business types             65,536            LIMIT
 *   rows of statistics         4,096             its further business types counted under "*"
 *   paths with pending calls   16,384            calls that wait
 *   tries at a database        3/4 of its pool   tries that wait for a CONNECTION
 *   pauses                     256               LIMIT
 *   sessions, by identity      65,536            an idle session replaced, or LIMIT
 *
 * A database's reserve lies within its pool and always leaves one connection for commits and rollbacks,
 * so it needs a pool of at least 5.  In a pool that several namespaces use, none holds more than seven
 * eighths.
 *
 * A namespace also leaves about 3 % of the slots for calls to the others, unless branch-calls is set.
 * Beyond 128 paths of one host, each namespace has one circuit breaker for its further paths.  Topics and
 * locks have no shared limit besides the state, and the events that a node keeps for resuming streams are
 * not divided. */
#ifndef COMMON_SHARE_H
#define COMMON_SHARE_H

#include <stdbool.h>
#include <stdint.h>

/* What `used` never exceeds. */
#define SHARE_CAPACITY(limit) ((limit) + ((limit) + 3) / 4)

/* May a namespace that holds `held` of the `used` units take one more? */
static inline bool share_admits(uint64_t limit, uint64_t used, uint64_t held)
{
    const uint64_t capacity = SHARE_CAPACITY(limit);
    return used < limit || (used < capacity && 2 * held < used && held < 2 * (capacity - used));
}

#endif /* COMMON_SHARE_H */
