/* The rule by which namespaces share a bounded table or pool.
 *
 * Up to the limit everybody is admitted, so a single user has all of it.  Above the limit lies a reserve of a
 * quarter.  It admits only those who hold less than half of what is used and less than twice what is left of
 * the reserve, so each heavy user leaves some for the next one. */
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
