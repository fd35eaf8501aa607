/* A sender's commit reaches the cluster only when the relay reads its row.  A request for the row's xid can
 * come earlier, as a quick webhook does, and must not get the final response "no such transaction".
 *
 * So if the state lacks an xid, the leader looks for it in the outbox tables of its namespace:
 *
 *     no table has the row                  the command is proposed, and the log responds
 *     a table has it, or is inserting it    the command waits until the row has become a transaction
 *     that takes too long, or it is parked  BUSY
 *     a table cannot be read                BUSY
 *
 * A row is deleted only after its transaction is in the state, so the log finds one that the search
 * missed. */
#ifndef NODE_LEADER_OUTBOX_UNREAD_H
#define NODE_LEADER_OUTBOX_UNREAD_H

#include "node/leader/checks/proposal.h"

/* The check, for commands whose first field is the xid. */
int outbox_await_row(struct proposal *p);

/* ASSENT_OK: the state has the process, or will have it once it is current, or there is none.  `why` is
 * borrowed until return, and may be NULL. */
typedef void (*outbox_wait_cb)(void *data, int status, const char *why);

/* The same wait on any node, for a QUERY_PROCESS.  With PROPOSAL_WAITS, `cb` fires once, later.  Any other
 * status is the result, and may set `why`.  Call it outside node_sm_enter(). */
int outbox_await_start(struct node *node, const struct command *query, outbox_wait_cb cb, void *data,
                       const char **why);

#endif /* NODE_LEADER_OUTBOX_UNREAD_H */
