/* The rebuild of a replica that has diverged.
 *
 * Its snapshot may hold the wrong state too, so it starts again like an emptied node, and the leader sends it
 * everything (raftlog/consensus/volume.h).  The old files stay in a folder "diverged" of log/, snapshots/ and
 * state/, each of which may be a file system of its own.  The file DATA/diverged requests the rebuild until
 * the new log exists, so a start that is interrupted can be repeated.
 *
 * The first three functions return 0 or an errno. */
#ifndef NODE_REPLICA_REBUILD_H
#define NODE_REPLICA_REBUILD_H

#include <stdbool.h>
#include <stdint.h>

/* Request it for the next start, and remove the files that an earlier rebuild has kept. */
int rebuild_request(const char *data);
/* Before state and log are opened: if it was requested, move their files aside. */
int rebuild_begin(const char *data, bool *requested);
/* The new log exists. */
int rebuild_finish(const char *data);

/* A state that was copied from another cluster would be served until the first comparison, so the file
 * state/cluster names its cluster.  Returns that id; 0: there is none.  An `empty` state, and one without the
 * file, gets `cluster_id`. */
uint64_t rebuild_claim_state(const char *data, uint64_t cluster_id, bool empty);

#endif /* NODE_REPLICA_REBUILD_H */
