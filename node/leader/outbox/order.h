/* Keeps the order of a key while some senders write rows and others prepare messages, as during an upgrade.
 *
 * A prepared message takes its position in the cluster at once, and would pass the committed rows that the
 * relay has not submitted yet.  So its prepare and its requeue wait for those rows of its key. */
#ifndef NODE_LEADER_OUTBOX_ORDER_H
#define NODE_LEADER_OUTBOX_ORDER_H

#include "raftlog/raftlog.h"

struct node;

/* commit_check_propose() with that wait.  If it takes too long, `cb` gets BUSY and a message. */
int outbox_order_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                         raftlog_propose_cb cb);

#endif /* NODE_LEADER_OUTBOX_ORDER_H */
