/* When the next snapshot is due.  Pure arithmetic.
 *
 * A snapshot writes the whole state, so a fixed interval makes its cost per command grow with the
 * state.  Unless an interval is configured, a snapshot therefore waits until
 *   - the log has grown by the size of the last snapshot, which bounds the bytes written, and
 *   - for each GiB of state the log has grown by 256 MiB or 500,000 entries, which bounds the CPU time.
 * It does not wait for more log than the map or the disk can hold: a node with less free space than two
 * images plus 2 GiB keeps the log at 256 MiB. */
#ifndef RAFTLOG_SNAPSHOT_SCHEDULE_H
#define RAFTLOG_SNAPSHOT_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

/* The automatic interval of a small state. */
#define SNAPSHOT_LOG_BYTES_MIN   (UINT64_C(256) << 20)
#define SNAPSHOT_LOG_ENTRIES_MIN UINT64_C(500000)

struct snapshot_schedule {
    uint64_t fixed_bytes, fixed_entries; /* configured intervals; 0: automatic */
    uint64_t map_bytes, free_bytes;      /* of the log's map; on its disk */
    uint64_t state_bytes;
    uint64_t snapshot_bytes;         /* of the last snapshot; 0: unknown */
    uint64_t log_bytes, log_entries; /* applied since then */
    /* All nodes apply the same log.  If they all dumped at once, no majority of the disks would be
     * fast, so the first snapshot after a start is staggered by the node's rank, from 0, among the
     * members.  `members` is 1 for all later snapshots. */
    uint32_t rank, members;
};

bool snapshot_schedule_is_due(const struct snapshot_schedule *s);
/* The next snapshot is a checkpoint, whose cost does not depend on the state, so the intervals are those of a
 * small state. */
void snapshot_schedule_assume_checkpoint(struct snapshot_schedule *s);
/* The growth of the log by which a snapshot is normally due. */
uint64_t snapshot_schedule_interval_bytes(const struct snapshot_schedule *s);

#endif /* RAFTLOG_SNAPSHOT_SCHEDULE_H */
