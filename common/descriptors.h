/* The budget of file descriptors, from which every limit of a node derives.
 *
 * The kernel returns the lowest free number, so a new descriptor shows that all below it are in use.  Each
 * user may only keep descriptors below its ceiling, and the numbers above stay free for those who need them
 * more:
 *
 *   0 .. client_ceiling     connections of clients, on all listeners together
 *     .. outbound_ceiling   connections to participants, databases and brokers
 *     .. limit              the store, peers, the log and snapshots, which have fixed bounds */
#ifndef COMMON_DESCRIPTORS_H
#define COMMON_DESCRIPTORS_H

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "assent/limits.h"

/* A node does not start with a lower limit. */
#define DESCRIPTORS_MIN 256u
/* Iterators and compactions keep their files open beyond RocksDB's limit. */
#define DESCRIPTORS_PINNED 32u
/* Snapshots, directories, name lookups, reloaded files and health checks. */
#define DESCRIPTORS_TRANSIENT 24u

struct descriptor_budget {
    uint32_t store_files;   /* RocksDB's cache of open table and blob files */
    uint32_t inbound_peers; /* connections on the Raft listener */
    uint32_t client_ceiling, outbound_ceiling;
};

static inline uint32_t descriptors_read_limit(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? (uint32_t)MIN(limit.rlim_cur, INT_MAX) : 1024;
}

static inline struct descriptor_budget descriptors_divide(uint32_t limit)
{
    struct descriptor_budget b = {.store_files = MIN(MAX(limit / 8, 32u), 512u),
                                  .inbound_peers = MIN(MAX(limit / 32, 12u), 4u * ASSENT_NODES_MAX)};
    if (limit < DESCRIPTORS_MIN) { /* it was lowered while the node ran */
        b.client_ceiling = b.outbound_ceiling = limit - limit / 4;
        return b;
    }
    const uint32_t peers = b.inbound_peers + MIN(b.inbound_peers, (uint32_t)ASSENT_NODES_MAX);
    b.outbound_ceiling = limit - b.store_files - DESCRIPTORS_PINNED - peers - DESCRIPTORS_TRANSIENT;
    b.client_ceiling = b.outbound_ceiling - MIN(limit / 8, 4096u);
    return b;
}

static inline struct descriptor_budget descriptors_read_budget(void)
{
    return descriptors_divide(descriptors_read_limit());
}

/* May this new descriptor be kept for a client, or for an outbound connection? */
static inline bool descriptors_admit_client(int fd)
{
    return (uint32_t)fd < descriptors_read_budget().client_ceiling;
}

static inline bool descriptors_admit_outbound(int fd)
{
    return (uint32_t)fd < descriptors_read_budget().outbound_ceiling;
}

/* The number that the next descriptor will get; INT_MAX: none is left. */
static inline int descriptors_find_next(void)
{
    const int fd = open("/", O_PATH | O_CLOEXEC);
    if (fd < 0)
        return errno == EMFILE || errno == ENFILE ? INT_MAX : 0;
    close(fd);
    return fd;
}

#endif /* COMMON_DESCRIPTORS_H */
