/* The removal of a resource must not strand rows.  It is refused unless the resource's outbox tables are
 * empty, and it retires them, so that the database refuses later rows. */
#ifndef NODE_LEADER_OUTBOX_REMOVAL_H
#define NODE_LEADER_OUTBOX_REMOVAL_H

#include "raftlog/raftlog.h"

struct node;

/* commit_check_propose() after that.  Otherwise `cb` gets CONFLICT, and a message. */
int outbox_removal_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                           raftlog_propose_cb cb);

#endif /* NODE_LEADER_OUTBOX_REMOVAL_H */
