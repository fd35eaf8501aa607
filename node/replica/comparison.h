/* Nodes compare the digests of their states, so that a replica which has diverged does not go on serving.
 *
 * Twice a second, each node sends its samples (statemachine/samples.h) to the others, and decides by the
 * newest index at which a majority of the voters has one digest.  If that is not its own, it marks its data
 * for a rebuild (rebuild.h) and ends the process.  If digests differ without such a majority, nobody knows
 * which is right: the nodes go on serving and raise an alert.
 *
 * Only nodes of the same version compare, and only while they follow the same leader.  The second condition
 * keeps emptied nodes that have begun another history from outvoting the one that still has the data.
 *
 * A message, little-endian: u8 COMPARISON_MESSAGE, u64 term, u64 leader, then u64 index and u64 digest of
 * each sample. */
#ifndef NODE_REPLICA_COMPARISON_H
#define NODE_REPLICA_COMPARISON_H

#include <stdbool.h>
#include <uv.h>

#include "assent/limits.h"
#include "assent/types.h"
#include "statemachine/samples.h"

/* The first byte of a message.  Those of leader/forward.h begin with 1. */
#define COMPARISON_MESSAGE 2

struct node;

struct comparison {
    uint64_t confirmed_index; /* the newest at which a majority had this node's digest */
    bool disputed;            /* digests differ, and none has a majority */
    /* private */
    struct node *node;
    uv_timer_t timer;
    uint32_t rounds_differing; /* since the last agreement */
    uint64_t differing_index;  /* of the first of these */
    struct peer_samples {
        uint64_t id, term, leader;
        uint64_t received_ms;
        struct sm_sample samples[SM_SAMPLES];
    } peers[ASSENT_NODES_MAX];
};

void comparison_start(struct comparison *c, struct node *node);
void comparison_close(struct comparison *c);
/* False: it is not a message of this module.  Borrows `message`. */
bool comparison_receive(struct comparison *c, uint64_t from, struct assent_bytes message);

#endif /* NODE_REPLICA_COMPARISON_H */
