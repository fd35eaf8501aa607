/* The second phase of TCC, XA and AT, and the deliveries of a message.  Private
 * to statemachine/. */
#ifndef STATEMACHINE_PHASE_TWO_H
#define STATEMACHINE_PHASE_TWO_H

#include "statemachine/transactions/report.h"

/* The operation that follows from the decision, also while the transaction is suspended. */
enum sm_op phase_two_op(const struct txn *t);
/* Is the branch called while the others wait, as for the transaction's children?  A prepared one is: no child can
 * have seen its work, and its locks would last for as long as any of their services is down. */
bool phase_two_is_released(const struct txn *t, const struct branch_plan *plan);
/* Is the branch called at once, beside those that wait for each other?  That holds for the released ones, for
 * all but the declared steps of a parallel transaction, and for Seata's branches of type AT at a commit, because
 * those have committed already, and only forget how to take it back. */
bool phase_two_aside(const struct txn *t, const struct branch_plan *plan);
/* Has its turn come? */
bool phase_two_is_turn(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan);
/* The progress of a branch of which nothing was reported since the decision. */
void phase_two_derive_progress(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                               struct branch_progress *p);
/* It is decided: plan what need not wait, or finish it.  Does not save. */
void phase_two_carry_out(struct apply *a, struct assent_bytes xid, struct txn *t);
/* If a restore of its AT branches keeps failing, release those of its ancestors (restores.c).  Saves them. */
void phase_two_release_ancestors(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* If it still waits for its children, make the restores of its AT branches due, unless a service must
 * come first.  False: nothing has changed.  Does not save. */
bool phase_two_release_at(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Does it confirm steps?  Those may read what its prepared branches and its descendants have written. */
bool phase_two_may_hold_confirms(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* Make such confirms due if all that they wait for has ended.  False: nothing has changed.  Does not save. */
bool phase_two_resume_confirms(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Make what is to be called for the decision due; something is pending.  Moves the cursor; does
 * not save. */
void phase_two_begin(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The call of branch `ordinal`, whose row says so already, is done or passed over: the next
 * one's turn, or the end.  Does not save. */
void phase_two_done(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal);
/* Of a saga of Seata's, whose first branch is all there is to call: its engine goes `to` COMMITTING or
 * ROLLING_BACK, whatever was decided, and wants to be called for that, or (`ended`) is at its end.  Does not
 * save. */
void phase_two_turn(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to, bool ended);
/* Take the report of a confirm, cancel or delivery. */
void phase_two_report(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                      const struct branch_plan *plan, struct branch_progress *p, const struct report *r);

#endif /* STATEMACHINE_PHASE_TWO_H */
