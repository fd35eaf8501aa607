/* Transactions in doubt.  Private to statemachine/.
 *
 * A restored or recovered cluster lacks the end of the log, so the cluster that was lost may have
 * decided any transaction that is undecided here, and may have called its branches.  Neither a
 * timeout nor an application may decide such a transaction a second time:
 *
 *   ACTIVE, RUNNING --doubt_raise()--> SUSPENDED, outcome IN_DOUBT --doubt_settle()--> commit,
 *                                                                          rollback or continue
 *
 * Decided transactions go on, because a decision never changes and every call may be repeated.
 * A nested transaction that has voted follows the one around it.  fate.c has the rule for xids
 * that the restored state does not know, and unverified.h the one by which all of them are flagged.
 *
 * From LEVEL_DOUBT_IN_PARTS on, each FEATURE_LEVEL command marks a bounded number, and the leader repeats it.
 * Until all are marked, sm_named() is false, no timer fires, and commands that could change a transaction are
 * refused with the retryable BUSY.
 *
 *   META  "doubt_cursor"  -> whether all modes are put in doubt; the key at which marking continues
 *
 * A state written below LEVEL_IN_DOUBT keeps the released behaviour that its open transactions
 * continue after a restore.  Only the timeout of XA and AT raises doubt instead of rolling back. */
#ifndef STATEMACHINE_DOUBT_H
#define STATEMACHINE_DOUBT_H

#include "statemachine/transactions/txn.h"

/* In STORE_META: the time of the latest restore below LEVEL_RELEASE_0_6, by which old logs flag messages. */
#define DOUBT_RESTORED_KEY "ordering_restored"

#define DOUBT_PART_ROWS 1000u /* transactions and their branches that one command visits */

enum doubt_decision {
    DOUBT_COMMIT = 1,
    DOUBT_ROLLBACK,
    DOUBT_CONTINUE, /* the lost cluster decided nothing: go on from the stored state */
    DOUBT_REVIEWED  /* of a heuristic or unverified outcome: the operator has checked the data */
};

/* The first command of a restored or recovered cluster.  `state_level`: the feature level of the
 * state that it began with. */
void doubt_after_restore(struct apply *a, uint32_t state_level);
/* Are transactions left to be marked? */
bool doubt_is_marking(struct store_txn *store);
/* Mark the next part, if there is one. */
void doubt_continue_marking(struct apply *a);
/* An undecided transaction waits for doubt_settle().  Saves. */
void doubt_raise(struct apply *a, struct assent_bytes xid, struct txn *t);
void doubt_raise_because(struct apply *a, struct assent_bytes xid, struct txn *t, const char *why);
/* It is no longer in doubt, if it was.  Does not save. */
void doubt_clear(struct txn *t);

/* 0: no such name. */
enum doubt_decision doubt_find_decision(struct assent_bytes name);
/* The outcomes that a decision applies to, a bit each. */
uint32_t doubt_outcomes(enum doubt_decision decision);
/* ASSENT_OK, or the refusal of doubt_settle().  Changes nothing. */
int doubt_check_decision(struct apply *a, const struct txn *t, enum doubt_decision decision);
/* Carry out an operator's decision, or refuse it and change nothing.  Saves. */
int doubt_settle(struct apply *a, struct assent_bytes xid, struct txn *t, enum doubt_decision decision,
                 struct assent_bytes reason);
/* The commit of a kind that only has to vote.  Tries are not made again: if the lost cluster committed, all
 * of them had succeeded.  Saves. */
void doubt_commit(struct apply *a, struct assent_bytes xid, struct txn *t);

#endif /* STATEMACHINE_DOUBT_H */
