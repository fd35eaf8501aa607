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
 * If the application finishes a branch itself and writes no guard row, the leader writes a marker row to
 * `assent_branch` before it decides to commit.  In a database without that table, a change of the leader at
 * this moment can flag a correct commit as heuristic.
 *
 * The answer always comes from the log, so a commit that was decided meanwhile stays one. */
#ifndef NODE_COMMIT_CHECK_H
#define NODE_COMMIT_CHECK_H

#include "node/leader/checks/proposal.h"

int commit_check_run(struct proposal *p);
void commit_check_cancel(struct proposal *p);

#endif /* NODE_COMMIT_CHECK_H */
