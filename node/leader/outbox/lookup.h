/* The status of the xid that a library's send() has returned, while the cluster has no such message.  Any
 * node reads it from the outbox table:
 *
 *     the row is locked, or is not submitted yet      ACTIVE
 *     it is parked                                    SUSPENDED
 *     there is no row, and still no message           ROLLED_BACK
 *
 * A library returns the xid only after its INSERT, and a row is deleted only after its message is in the
 * state.  So a row that is neither visible nor locked will never be delivered.
 *
 * The query for a process that the state lacks waits for the row of its start instead (unread.h). */
#ifndef NODE_LEADER_OUTBOX_LOOKUP_H
#define NODE_LEADER_OUTBOX_LOOKUP_H

#include "assent/types.h"

struct node;
struct outbox_lookup;

/* `result` is encoded, and borrowed until return.  Empty: run the query as usual. */
typedef void (*outbox_lookup_cb)(void *data, struct assent_bytes result);

/* Copies an authorized query.  NULL: it asks for nothing of the kind, and `cb` never fires.  Otherwise `cb`
 * fires once, later, unless the lookup is cancelled.  Call it outside node_sm_enter(). */
struct outbox_lookup *outbox_lookup_start(struct node *node, struct assent_bytes query, outbox_lookup_cb cb,
                                          void *data);
void outbox_lookup_cancel(struct outbox_lookup *lookup);

#endif /* NODE_LEADER_OUTBOX_LOOKUP_H */
