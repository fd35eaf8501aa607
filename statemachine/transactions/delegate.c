/* Hands the decision to the caller's database, and takes its result. */
#include "statemachine/transactions/delegate.h"

#include "statemachine/shared/timer.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/step.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/whole.h"

#define QUERY_DELAY_MS_DEFAULT 3000u
/* Guard rows are pruned only when they are days old. */
#define PRUNABLE_AGE_US (24ll * 3600 * 1000 * 1000)

int delegate_refuse_decision(struct apply *a)
{
    return refuse(a, ASSENT_CONFLICT,
                  "the caller's database decides this transaction: retry it to have that queried");
}

/* The leader checks such a branch only at a commit, which could then no longer be refused. */
static bool has_database_branch(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++)
        if (database_has(&plan))
            return true;
    return false;
}

static bool is_delegated_to(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                            struct assent_bytes branch)
{
    return t->two_phase.delegated && bytes_equal(txn_callback_load(store, xid).name, branch);
}

static int check_transaction(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (!step_can_own(t) || t->parent.size > 0)
        return refuse(
            a, ASSENT_INVALID,
            "only an outermost transaction that can have steps may leave its decision to the caller");
    if (delegate_is_open(t))
        return refuse(a, ASSENT_CONFLICT, "another row of the caller's database decides this transaction");
    if (t->status != TXN_ACTIVE)
        return txn_decided(a, t);
    if (t->open_children > 0)
        return refuse(a, ASSENT_CONFLICT, "%u nested transactions are undecided", t->open_children);
    if (has_database_branch(a->txn, xid, t))
        return refuse(
            a, ASSENT_INVALID,
            "the caller's database cannot decide a transaction that has an XA or AT branch of its own");
    return ASSENT_OK;
}

/* The caller need not wait for its conclusion if that starts no work which the application could miss. */
static int write_delegation(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (a->level < LEVEL_RELEASE_0_6 || !a->heard)
        return txn_answer(a, xid, t);
    txn_write_status(a, xid, t, 1);
    codec_pair_bool(a->out, "hasConfirms", t->confirmable > 0 || t->children > 0);
    return ASSENT_OK;
}

int txn_delegate(struct apply *a)
{
    const struct command *c = a->command;
    const struct assent_bytes xid = arg_bytes(c, TXN_DELEGATE_XID);
    const struct txn_callback query = {.url = arg_bytes(c, TXN_DELEGATE_QUERY_URL),
                                       .name = arg_bytes(c, TXN_DELEGATE_BRANCH),
                                       .payload = arg_bytes(c, TXN_DELEGATE_PAYLOAD),
                                       .signing_key = arg_bytes(c, TXN_DELEGATE_SIGNING_KEY)};
    struct txn t;
    if (query.signing_key.size < STEP_KEY_BYTES_MIN)
        return refuse(a, ASSENT_INVALID, "signingKey: the query needs one of at least %d bytes",
                      STEP_KEY_BYTES_MIN);
    if (query.url.size == 0 && a->level >= LEVEL_NO_EMPTY_VALUES)
        return refuse(a, ASSENT_INVALID, "queryUrl: it is empty, so nobody could ask the caller's database");
    int rv = step_check_url(a, "queryUrl", query.url);
    if (rv != ASSENT_OK)
        return rv;
    if (!txn_load(a->txn, xid, &t) || !txn_match_incarnation(&t, arg_bytes(c, TXN_DELEGATE_INCARNATION)))
        return txn_not_found(a, xid);
    if (is_delegated_to(a->txn, xid, &t, query.name))
        return t.status == TXN_PREPARING ? write_delegation(a, xid, &t) : txn_decided(a, &t);
    if ((rv = check_transaction(a, xid, &t)) != ASSENT_OK)
        return rv;
    if (t.deadline_us != 0)
        timer_clear(a->txn, t.deadline_us, TIMER_TXN, xid);
    txn_move(&t, TXN_PREPARING);
    t.deadline_us = 0;
    t.token = a->token;
    t.two_phase.delegated = true;
    txn_callback_put(a->txn, xid, &query);
    const uint64_t delay_ms = arg_uint(c, TXN_DELEGATE_TIMEOUT_MS, QUERY_DELAY_MS_DEFAULT);
    txn_whole_due(a, xid, &t, SM_OP_QUERY, a->now_us + (int64_t)delay_ms * 1000);
    txn_save(a, xid, &t);
    return write_delegation(a, xid, &t);
}

int txn_conclude(struct apply *a)
{
    const struct assent_bytes xid = arg_bytes(a->command, TXN_CONCLUDE_XID);
    const bool has_committed = arg_bool(a->command, TXN_CONCLUDE_COMMITTED, false);
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (!is_delegated_to(a->txn, xid, &t, arg_bytes(a->command, TXN_CONCLUDE_BRANCH)))
        return t.shrunk ? txn_decided(a, &t)
                        : refuse(a, ASSENT_CONFLICT, "the decision was not delegated to that branch");
    if (t.status == TXN_PREPARING && has_committed) {
        txn_decide(a, xid, &t, TXN_COMMITTING);
        txn_save(a, xid, &t);
    } else if (t.status == TXN_PREPARING) {
        txn_hurry(a, xid, &t, HURRY_ALL);
    } else if (has_committed && txn_stands(&t) != TXN_COMMITTING && t.status != TXN_COMMITTED) {
        txn_flag(a, xid, &t, TXN_OUTCOME_HEURISTIC, bytes_of("the caller's local transaction has committed"));
    }
    return txn_answer(a, xid, &t);
}

void delegate_take_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r)
{
    if (r->outcome == SM_OUTCOME_SUCCESS) {
        txn_decide(a, xid, t, TXN_COMMITTING);
    } else if (r->outcome == SM_OUTCOME_FAILURE) {
        t->asked = true;
        t->failures = 0;
        t->error.size = 0;
        txn_back(a, xid, t, bytes_of("the caller's local transaction has not committed"));
        if ((t->restored && a->level < LEVEL_RELEASE_0_6) || a->now_us - t->created_us > PRUNABLE_AGE_US)
            txn_flag(a, xid, t, TXN_OUTCOME_UNVERIFIED,
                     bytes_of("the caller's database lacks its row, but that may have been pruned"));
        return;
    } else {
        txn_whole_again(a, xid, t, r, 0);
    }
    txn_save(a, xid, t);
}
