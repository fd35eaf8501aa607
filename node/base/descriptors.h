/* Clients must not take the last file descriptors: the log, snapshots and peers need them. */
#ifndef NODE_BASE_DESCRIPTORS_H
#define NODE_BASE_DESCRIPTORS_H

#include <stdbool.h>
#include <sys/resource.h>

#define DESCRIPTORS_KEPT 64u

/* Is this new descriptor one of the last?  The kernel gives out the lowest free number, so all
 * below it are in use. */
static inline bool descriptor_is_scarce(int fd)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return false;
    const rlim_t kept = limit.rlim_cur / 4 < DESCRIPTORS_KEPT ? limit.rlim_cur / 4 : DESCRIPTORS_KEPT;
    return (rlim_t)fd >= limit.rlim_cur - kept;
}

#endif /* NODE_BASE_DESCRIPTORS_H */
