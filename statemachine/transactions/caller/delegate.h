/* Transactions that the caller's own database decides.  Private to statemachine/.
 *
 * The caller inserts a guard row in its local transaction, and the transaction ends as that row does.  The
 * cluster asks for the row with the caller's query, which also bars an absent row for good.  That query is
 * the call of the transaction as a whole (whole.h), and is signed like the callback of a step.  Either a step
 * stores it, which announces it, or a delegation does.
 *
 *   ACTIVE, announced --the caller concludes------------------------> COMMITTING
 *     |      '----------the caller rolls back, and names its row----> ROLLING_BACK
 *     | txn_delegate(), txn_back()
 *     v
 *   PREPARING ----------a conclusion, or the query finds the row----> COMMITTING
 *            '----------such a rollback, or the query bars the row--> ROLLING_BACK
 *
 * The caller of an announced transaction commits without asking, so nobody else may roll it back.  The
 * timeout, another client, an operator and a nested transaction all reach txn_back(), which only makes the
 * query due.  In PREPARING the transaction has no timer and takes no further work.
 *
 * A commit rolls back the nested transactions that are undecided.  It is HEURISTIC if there is one, if one
 * that ran steps has rolled back, or if a step is known to have failed.  The commit waits while the
 * transaction is suspended.  After a restore it also waits for undecided nested transactions, whose votes may
 * have been lost.
 *
 * A transaction that has nothing but claims (claims.h) has no query, and any conclusion commits it.
 *
 * The call of a process only votes where another transaction would commit, and is then no longer open.  A
 * call of one step has no query: it rolls back at once, since its cancel bars the row or undoes its work.
 * Its timeout only ends an attempt.  A delegation that *hands over* makes any transaction a call, whose
 * parent is yet to start (process/handover.c).
 *
 * An operator may decide without the row, which leaves the outcome UNVERIFIED.  A restore puts no such
 * transaction in doubt, since the row still decides, and a move waits for its end.  Pruning keeps the rows
 * of every unfinished transaction (sm_find_horizon()), so an absent row proves a rollback at any age. */
#ifndef STATEMACHINE_DELEGATE_H
#define STATEMACHINE_DELEGATE_H

#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/whole.h"

/* Is the caller's row still to decide it, or was it stopped before that? */
static inline bool delegate_is_open(const struct txn *t)
{
    return t->two_phase.delegated && !t->process.has_voted &&
           (txn_stands(t) == TXN_ACTIVE || txn_stands(t) == TXN_PREPARING);
}

/* Is its query due, or was it stopped while it was? */
static inline bool delegate_is_querying(const struct txn *t)
{
    return delegate_is_open(t) && txn_stands(t) == TXN_PREPARING && !t->two_phase.concluded;
}

/* Is it a call of one step between two attempts? */
static inline bool delegate_is_idle(const struct txn *t)
{
    return t->process.is_one_step && t->status == TXN_ACTIVE && t->deadline_us == 0;
}

/* Is the start of a process to take it? */
static inline bool delegate_is_handed(const struct txn *t)
{
    return t->process.is_call && t->parent.size == 0;
}

/* Does the caller's row of this branch decide it, or has it? */
bool delegate_names_row(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                        struct assent_bytes branch);
/* `key_field` names the signing key in a refusal. */
[[nodiscard]] int delegate_check_query(struct apply *a, const struct txn_callback *query,
                                       const char *key_field);
/* The query that a step announces, which borrows from the command.  Its name is empty if there is none. */
[[nodiscard]] int delegate_parse_announcement(struct apply *a, struct txn_callback *query);
/* Store that query for the step's owner, unless the caller has to delegate.  Refuses another row than the
 * stored one, and then changes nothing.  Does not save. */
[[nodiscard]] int delegate_announce_query(struct apply *a, struct assent_bytes xid, struct txn *t,
                                          const struct txn_callback *query);
/* The refusal of a commit or a rollback. */
int delegate_refuse_decision(struct apply *a, const struct txn *t);

/* These three take an open transaction that has not been stopped, and save it.  The first is txn_back(). */
void delegate_request_rollback(struct apply *a, struct assent_bytes xid, struct txn *t,
                               struct assent_bytes reason);
/* The row will never commit, or an operator says so. */
void delegate_decide_rollback(struct apply *a, struct assent_bytes xid, struct txn *t,
                              struct assent_bytes reason);
/* The row has committed, or an operator says so. */
void delegate_decide_commit(struct apply *a, struct assent_bytes xid, struct txn *t);
/* A call of one step becomes idle, under an incarnation that no attempt knows.  Saves. */
void delegate_end_attempt(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Take the report of the query.  Saves. */
void delegate_take_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r);

#endif /* STATEMACHINE_DELEGATE_H */
