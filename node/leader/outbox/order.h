/* Prepared messages must not pass the rows of an outbox table.
 *
 * Some senders may write rows while others prepare messages, as during an upgrade.  A prepared message takes
 * its position in the cluster at once, so its prepare and its requeue wait for the committed rows of its
 * key. */
#ifndef NODE_LEADER_OUTBOX_ORDER_H
#define NODE_LEADER_OUTBOX_ORDER_H

#include "raftlog/raftlog.h"

struct node;

/* outbox_removal_propose() after that.  Otherwise `cb` gets BUSY, and a message. */
int outbox_order_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                         raftlog_propose_cb cb);

#endif /* NODE_LEADER_OUTBOX_ORDER_H */
