/* A start that takes over the steps of the transaction in which its row was written.
 *
 * That transaction's caller has said so when it delegated, before its commit.  It has been a call without a
 * parent since, so it only votes, whenever its row is found.  The start's row proves that commit too. */
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/on_demand.h"
#include "statemachine/transactions/process/rows.h"

static bool awaits_process(const struct txn *t)
{
    return delegate_is_handed(t) && txn_stands(t) == TXN_PREPARING && t->status != TXN_STOPPED;
}

static void take(struct apply *a, struct process *p, struct assent_bytes xid, struct txn *t)
{
    t->parent = p->xid;
    doubt_clear(t);
    if (delegate_is_open(t))
        delegate_decide_commit(a, xid, t);
    else
        txn_save(a, xid, t);
    process_put_handed(p, xid);
    p->state.has_handed_steps = true;
    process_save(a, p);
}

/* A caller without work has no transaction, or one that has nothing but claims.  A restore may have lost the
 * delegation of any other. */
void process_take_steps(struct apply *a, struct process *p, struct assent_bytes xid)
{
    struct txn t;
    const bool exists = txn_load(a->txn, xid, &t);
    if (exists && awaits_process(&t))
        take(a, p, xid, &t);
    else if (exists && (t.two_phase.delegated || t.confirmable + t.cancellable + t.children > 0))
        txn_flag(a, p->xid, &p->txn, TXN_OUTCOME_HEURISTIC,
                 bytes_of("the process has not got the steps of the transaction that started it"));
    else if (!exists && on_demand_may_be_lost(a, xid, TXN_COMMITTING))
        txn_flag(a, p->xid, &p->txn, TXN_OUTCOME_UNVERIFIED,
                 bytes_of("a restore may have lost the steps of the transaction that started the process"));
}

void process_refuse_steps(struct apply *a, struct assent_bytes xid)
{
    struct txn t;
    if (!txn_load(a->txn, xid, &t) || !awaits_process(&t))
        return;
    t.process = (struct txn_process){};
    doubt_clear(&t);
    delegate_decide_commit(a, xid, &t);
    txn_flag(a, xid, &t, TXN_OUTCOME_HEURISTIC,
             bytes_of("its start has created no process, so its steps have been confirmed"));
}

void process_decide_handed(struct apply *a, struct process *p, enum txn_status decision)
{
    const struct store_key xid = process_load_handed(p);
    if (decision == TXN_STOPPED)
        process_stop_call(a, key_bytes(&xid));
    p->state.has_handed_steps =
        decision != TXN_STOPPED && !process_decide_call(a, p, key_bytes(&xid), decision);
}
