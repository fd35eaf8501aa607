/* The disk space that the state needs beyond its present files.
 *
 * A node's reserve is what the log, a flush, a compaction and the next snapshot can still write.  Beyond the
 * reserve, a command needs free space of four times its size, on the leader and on a majority. */
#ifndef STATEMACHINE_DISK_SPACE_H
#define STATEMACHINE_DISK_SPACE_H

#include <stdint.h>

struct sm;

/* Returns the space that must stay free: `other_bytes`, and what the store can still write without a further
 * command.  With less, compactions pause and images fail.  Call it several times a second. */
uint64_t sm_reserve_space(struct sm *sm, uint64_t other_bytes);

#endif /* STATEMACHINE_DISK_SPACE_H */
