/* Before a commit goes into the log, the leader verifies that every branch at a registered database is
 * prepared there, unless the client vouches for that with the field `prepared`.  Databases with
 * synchronous replication are verified even then.
 *
 *     every branch is prepared ----> the commit is proposed
 *     one is not ------------------> a rollback is proposed, then the commit, which the log refuses
 *     one cannot be finished ------> the same
 *     one is not yet replicated ---> BUSY, and nothing is proposed
 *     a database cannot be asked --> with `prepared: false`, BUSY, and nothing is proposed
 *
 * Without the field, the request itself counts as the vote of a branch that cannot be verified, as released
 * programs expect.  If that branch turns out to be missing, the outcome is heuristic.
 *
 * The answer always comes from the log, so a commit that was decided meanwhile stays one. */
#ifndef NODE_COMMIT_CHECK_H
#define NODE_COMMIT_CHECK_H

#include "raftlog/raftlog.h"

struct node;

/* raftlog_propose() for the commands of clients.  When `cb` gets an error, its `result` is empty or a message
 * that a zero byte follows. */
int commit_check_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                         raftlog_propose_cb cb);

/* The node closes: the commits that wait for a database end with SHUTDOWN. */
void commit_checks_cancel(struct node *node);

#endif /* NODE_COMMIT_CHECK_H */
