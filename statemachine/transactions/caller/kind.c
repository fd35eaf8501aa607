/* What shared code asks of transactions that their caller decides. */
#include "statemachine/transactions/caller/kind.h"

#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/two_phase/kind.h"
#include "statemachine/transactions/two_phase/phase_two.h"

/* ---- decisions ---- */

static enum txn_decider find_decider(const struct txn *t)
{
    if (t->process.has_voted)
        return DECIDER_CALLER_VOTED;
    if (!delegate_is_open(t))
        return DECIDER_NONE;
    if (t->two_phase.concluded)
        return DECIDER_CALLER_COMMITTED;
    return delegate_is_querying(t) ? DECIDER_CALLER_QUERIED : DECIDER_CALLER;
}

static int commit(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    return delegate_is_open(t) ? delegate_refuse_decision(a, t) : two_phase_commit(a, xid, t);
}

/* Does the request promise that the caller's row will never commit? */
static bool is_proven(const struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    return delegate_is_open(t) &&
           delegate_names_row(a->txn, xid, t, arg_bytes(a->command, TXN_ROLLBACK_CALLER_BRANCH));
}

static int check_rollback(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (delegate_is_handed(t) && t->process.has_voted && t->status == TXN_PREPARING)
        return refuse(a, ASSENT_TXN_DECIDED, "the caller's local transaction has committed");
    if (t->two_phase.concluded ||
        (delegate_is_querying(t) && !is_proven(a, xid, t) && !t->two_phase.wants_rollback))
        return delegate_refuse_decision(a, t);
    return ASSENT_OK;
}

static void take_rollback(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    if (is_proven(a, xid, t))
        delegate_decide_rollback(a, xid, t, reason);
    else
        txn_back(a, xid, t, reason);
}

static void roll_back(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    if (delegate_is_open(t) && a->level >= LEVEL_ANNOUNCED_QUERIES)
        delegate_request_rollback(a, xid, t, reason);
    else
        txn_decide_rollback(a, xid, t, reason);
}

static void time_out(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    if (t->process.is_one_step)
        delegate_end_attempt(a, xid, t);
    else
        txn_time_out(a, xid, t, reason);
}

const struct txn_decisions caller_decisions = {
    .find_decider = find_decider,
    .commit = commit,
    .check_rollback = check_rollback,
    .take_rollback = take_rollback,
    .roll_back = roll_back,
    .force_rollback = delegate_decide_rollback,
    .time_out = time_out,
    .end_first_phase = kind_end_no_phase,
    .carry_out = phase_two_carry_out,
    .turn = kind_turn_never,
    .prepare_save = kind_change_nothing,
    .follow_save = kind_follow_nothing,
};

/* ---- relatives ---- */

static bool follow_children(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status != TXN_PREPARING || !t->two_phase.concluded)
        return two_phase_follow_children(a, xid, t);
    delegate_decide_commit(a, xid, t);
    return true;
}

const struct txn_relatives caller_relatives = {
    .follow_children = follow_children,
    .follow_tree = phase_two_resume_confirms,
    .follow_move = phase_two_release_ancestors,
    .follow_call = kind_follow_nothing,
};

/* ---- the query ---- */

static int take_query_report(struct apply *a, struct txn *t, const struct report *r)
{
    const int rv = report_accept_whole(a, t, r);
    if (rv == ASSENT_OK)
        delegate_take_report(a, r->xid, t, r);
    return rv;
}

bool caller_is_query_pending(const struct txn *t)
{
    return !txn_ended(t->status) && delegate_is_querying(t);
}

static void skip_query(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    txn_skip_query(t);
    t->two_phase.wants_rollback = false; /* the reason is the operator's by now */
    delegate_decide_commit(a, xid, t);
}

const struct txn_own_call caller_query = {
    .find_op = kind_find_query_op,
    .name = kind_name_whole,
    .load = txn_load_whole_call,
    .take_report = take_query_report,
    .is_pending = caller_is_query_pending,
    .may_skip = delegate_is_querying,
    .skip = skip_query,
};

/* ---- actions ---- */

static bool allows(const struct txn *t, enum act act)
{
    if (t->status == TXN_PREPARING && delegate_is_handed(t) && act == ACT_BACK)
        return true;
    return t->status == TXN_PREPARING && delegate_is_querying(t) &&
           (act == ACT_RETRY || act == ACT_SKIP || act == ACT_BACK || act == ACT_CORRECT);
}

static int check_action(struct apply *a, const struct txn *t, enum act act)
{
    return act == ACT_BACK && t->two_phase.concluded ? delegate_refuse_decision(a, t) : ASSENT_OK;
}

static void resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    if (t->two_phase.concluded)
        delegate_decide_commit(a, xid, t);
    else
        two_phase_resume(a, xid, t, skipped);
}

const struct txn_actions caller_actions = {
    .allows = allows,
    .check = check_action,
    .check_settlement = kind_allow_settlement,
    .settle_commit = doubt_commit,
    .follow_review = kind_follow_nothing,
    .resume = resume,
    .hurry = kind_hurry_nothing,
    .hash_state = fingerprint_hash_branches,
};

/* ---- views ---- */

uint32_t caller_count_pairs(struct store_txn *, struct assent_bytes, const struct txn *)
{
    return TXN_QUERY_PAIRS;
}

const struct txn_views caller_views = {
    .name = two_phase_name,
    .find_label = two_phase_find_label,
    .count_status_pairs = kind_count_no_pairs,
    .show_status = kind_show_nothing,
    .count_pairs = caller_count_pairs,
    .show = txn_show_query,
    .describe_wait = kind_describe_no_wait,
    .show_undo = kind_show_no_undo,
    .awaits_signal = kind_await_no_signal,
    .find_ready_us = kind_find_phase_us,
};
