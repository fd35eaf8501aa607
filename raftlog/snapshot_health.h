/* Is the snapshot that this node offers to its peers still intact?  Pure bookkeeping, which the
 * simulator runs too.
 *
 * Only the peer computes the checksum of what it pulls.  The owner verifies its file when a read
 * fails, or when a pull starts over after all of it was served, and replaces a damaged one. */
#ifndef RAFTLOG_SNAPSHOT_HEALTH_H
#define RAFTLOG_SNAPSHOT_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "raftlog/format/message.h"

struct snapshot_health {
    uint64_t served_index;  /* of the snapshot whose last chunk was served last */
    uint64_t damaged_index; /* of a snapshot whose file failed its verification; 0: none */
};

/* `size` bytes at `offset` of the newest snapshot were served; 0: the read failed.  True: verify the
 * file, and set `damaged_index` if it does not match its manifest. */
bool snapshot_health_note_chunk(struct snapshot_health *h, const struct snapshot_manifest *newest,
                                uint64_t offset, uint32_t size);
/* Is another snapshot due in place of this one? */
bool snapshot_health_is_damaged(const struct snapshot_health *h, const struct snapshot_manifest *newest);

#endif /* RAFTLOG_SNAPSHOT_HEALTH_H */
