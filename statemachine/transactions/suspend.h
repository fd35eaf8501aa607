/* Transactions that wait for an operator, and what he does to them.  Private
 * to statemachine/. */
#ifndef STATEMACHINE_SUSPEND_H
#define STATEMACHINE_SUSPEND_H

#include "statemachine/transactions/branch.h"

/* This reason tells a message that has timed out from one that an operator has paused. */
#define REASON_UNSUBMITTED                                                                                   \
    "the message has no queryUrl and was not submitted in time: submit it or roll it back"

/* What operators do: operator/operate.c. */
enum act {
    ACT_RETRY = 1,
    ACT_SKIP,
    ACT_FORCE,
    ACT_PAUSE,
    ACT_RESUME,
    ACT_BACK,
    ACT_CORRECT,
    ACT_SETTLE,
    ACT_NR
};

/* From ACTIVE, RUNNING, COMMITTING or ROLLING_BACK to SUSPENDED: nothing is due any
 * more.  Saves. */
void txn_suspend(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason);
/* Back to where it was; what has not succeeded is due now.  Saves. */
void txn_unsuspend(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Continue the transaction, also from SUSPENDED, and count `branch` as done although its call
 * has not succeeded.  A refusal, and nothing changed: there is no such branch, or it is not its
 * turn.  Saves. */
int txn_skip(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes branch);
/* Does txn_skip() accept this branch? */
bool txn_may_skip_branch(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan,
                         enum branch_status status);
/* From any status but an end to STOPPED: nothing is due any more, nothing is taken
 * back.  Saves. */
void txn_stop(struct apply *a, struct assent_bytes xid, struct txn *t);
enum hurry_scope {
    HURRY_ALL,
    HURRY_FAILED /* a delay stays, and so does a step that waits in its queue without an error */
};
/* What is due later is due now; waits are counted afresh.  A suspended one has nothing that is due.
 * False: nothing of it has failed.  Saves. */
bool txn_hurry(struct apply *a, struct assent_bytes xid, struct txn *t, enum hurry_scope scope);
/* A client of DTM's repeats a request that was granted: the calls that wait are made now, save
 * those of a message that is to wait.  Saves. */
void txn_asked_again(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The operation of a branch that has not succeeded and is to be called again; 0: the branch has
 * nothing to do. */
enum sm_op txn_to_repeat(const struct txn *t, const struct branch_plan *plan, enum branch_status status);

/* ---- for the kinds; these do not save ---- */

/* Set the deadline or the query of an ACTIVE transaction as if it had not waited.  A deadline that has
 * passed meanwhile is none any more. */
void txn_resume_deadline(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Make due what has not succeeded, but count branch `skipped` as done.  True: none was skipped, so the kind
 * has to look for what has happened meanwhile. */
bool txn_resume_branches(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped);
/* An operator knows that the local transaction has committed: make it ready for that decision. */
void txn_skip_query(struct txn *t);

#endif /* STATEMACHINE_SUSPEND_H */
