/* The leader recognizes a request that is repeated after encryption was enabled or a key was added.
 * statemachine/repeat.h explains how the result reaches apply. */
#ifndef NODE_REPEAT_CHECK_H
#define NODE_REPEAT_CHECK_H

#include "raftlog/raftlog.h"

struct node;

/* raftlog_propose() for a client's command that may hold secrets. */
int repeat_check_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                         raftlog_propose_cb cb);

#endif /* NODE_REPEAT_CHECK_H */
