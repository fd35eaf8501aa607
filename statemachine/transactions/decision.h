/* The one check of every action by which an operator decides or stops a transaction.  Private to
 * statemachine/.
 *
 *     the evidence agrees, or there is none to be had    the action is performed
 *     it contradicts the action                          refused; with an override performed, and HEURISTIC
 *     a database that might contradict it is unreadable  performed, and UNVERIFIED
 *
 * Stopping a nested transaction needs no database: the transaction around it would end without it, so it is
 * always flagged.  A service cannot be asked, so skipping its branch is flagged too.  After a restore,
 * evidence proves nothing and only refuses a contradiction (unverified.h).
 *
 * These actions leave UNVERIFIED too:
 *
 *     skip               no database shows the branch as finished
 *     skip, back         the operator decides in place of a caller
 *     settle             the transaction is in doubt after a restore, whatever the databases show
 *     force              the transaction is committing, and a branch at a database has not committed
 *     force              it is nested, or began after the backup; HEURISTIC if it had voted to commit
 *     correct            the call is a try at a database; or the step was accepted, or has a stored result
 *     correct --payload  the call is a try or an action, and its service has not responded with an error of
 *                        its own.  A timeout, 502, 503 and 504 do not count, because they can hide a success
 *
 * An undecided transaction is checked for back, settle and force only if it is an outbox message or comes
 * from a backup.  If a branch of any other was committed by hand, back succeeds and leaves HEURISTIC. */
#ifndef STATEMACHINE_DECISION_H
#define STATEMACHINE_DECISION_H

#include "statemachine/evidence.h"
#include "statemachine/transactions/txn.h"

enum decision_kind {
    DECIDES_NOTHING,
    DECIDES_COMMIT,
    DECIDES_ROLLBACK,
    DECIDES_STOP,
    DECIDES_SKIP,
    DECIDES_CONTINUE
};

/* Borrows from the command. */
struct decision {
    enum decision_kind kind;
    struct assent_bytes branch; /* that is skipped */
    bool override;
    const struct codec_node *evidence; /* no list: the cluster has no databases */
};

/* What the transaction is to be flagged with once the action is performed. */
struct decision_flag {
    enum txn_outcome outcome; /* TXN_OUTCOME_NONE: nothing */
    bool overridden;
    char error[EVIDENCE_DETAIL_BYTES_MAX + ASSENT_XID_BYTES_MAX + 96];
};

/* Report the transaction and those nested in it, if the decision depends on their evidence. */
void decision_list_subjects(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                            const struct decision *d, sm_subject_cb cb, void *data);
/* Does it depend on evidence that the leader has not read? */
bool decision_lacks_evidence(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                             const struct decision *d);
/* Is it made without the caller's row that should decide?  A rollback needs an override for that. */
bool decision_passes_over_row(const struct apply *a, const struct txn *t, const struct decision *d);
/* ASSENT_OK, or CONFLICT with the evidence.  Changes nothing. */
int decision_check(struct apply *a, struct assent_bytes xid, const struct txn *t, const struct decision *d,
                   struct decision_flag *flag);

#endif /* STATEMACHINE_DECISION_H */
