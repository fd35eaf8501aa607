/* How long the turns of the loop take: everything of a node waits for the one at hand.
 *
 * A turn is what happens between two waits for events.  Its time is measured by the wall: on a
 * busy machine it includes the time in which other processes ran. */
#ifndef NODE_TURNS_H
#define NODE_TURNS_H

#include <stdint.h>
#include <uv.h>

#include "raftlog/raftlog.h"

/* A longer turn is logged: the leader's heartbeats are late by then. */
#define TURN_LONG_MS 50

struct log;

struct turns {
    struct raftlog_histogram took;
    uint64_t longest_us;
    /* private */
    const struct log *logger;
    uv_prepare_t prepare;
    uint64_t began_ns, idle_ns;
};

/* Measure from the next turn on; borrows `logger`.  The loop does not stay open for it. */
void turns_open(struct turns *t, uv_loop_t *loop, const struct log *logger);
void turns_close(struct turns *t);

#endif /* NODE_TURNS_H */
