/* The leader asks the archive before a command decides a transaction whose decision the state may lack.
 *
 *     resolve, of an unknown xid      archived as committed: that is the response, and nothing is proposed
 *     settle, of what is in doubt     archived with another decision: that one is proposed first, so the log
 *                                     refuses the operator's, or passes the transaction over
 *     the archive cannot be read      ARCHIVE_UNAVAILABLE, and nothing is proposed
 *
 * An archived decision never changes, so no later command can make the result wrong. */
#ifndef NODE_ARCHIVE_CHECK_H
#define NODE_ARCHIVE_CHECK_H

#include "raftlog/raftlog.h"

struct node;

/* decision_check_propose() with that check.  When `cb` gets an error, its `result` is empty or a message
 * that a zero byte follows. */
int archive_check_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                          raftlog_propose_cb cb);

/* The node closes: the commands that wait for the archive end with SHUTDOWN. */
void archive_checks_cancel(struct node *node);

#endif /* NODE_ARCHIVE_CHECK_H */
