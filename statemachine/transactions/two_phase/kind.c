/* What shared code asks of TCC, XA and AT. */
#include "statemachine/transactions/two_phase/kind.h"

#include "statemachine/shared/timer.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/two_phase/phase_two.h"
#include "statemachine/transactions/two_phase/two_phase.h"

const struct txn_traits two_phase_traits = {
    .has_two_phases = true,
    .commits_early = false,
    .calls_branches = true,
    .runs_steps = false,
    .delivers = false,
    .can_abort = true,
    .is_tree_top = false,
    .has_calls = false,
};

/* ---- decisions ---- */

/* Nobody but a database waits for the second phase. */
static bool databases_only(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    uint32_t i = 0;
    while (i < t->branches && branch_plan_load_head(store, xid, i, &plan) &&
           (plan.url[SM_OP_CONFIRM].size == 0 || database_has(&plan)))
        i++;
    return t->mode == TXN_MODE_XA && i == t->branches;
}

int two_phase_commit(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const enum txn_status stands = txn_stands(t);
    if (t->status == TXN_SUSPENDED && stands == TXN_ACTIVE)
        return refuse(a, ASSENT_CONFLICT, "the transaction waits for an operator");
    if (stands == TXN_RUNNING)
        return refuse(a, ASSENT_INVALID, "the transaction commits when every try has succeeded");
    if (t->status == TXN_ACTIVE && t->open_children > 0)
        return refuse(a, ASSENT_CONFLICT, "%u nested transactions are undecided", t->open_children);
    if (t->status != TXN_ACTIVE && (t->status != TXN_PREPARING || nest_inside(a->txn, t)))
        return ASSENT_OK;
    const int rv =
        txn_calls_change(a, xid, t, TXN_COMMIT_HEADERS, TXN_COMMIT_CALL_TIMEOUT_MS, TXN_COMMIT_RETRY_BASE_MS);
    if (rv != ASSENT_OK)
        return rv;
    if (arg_present(a->command, TXN_COMMIT_FINISH_MS) &&
        (databases_only(a->txn, xid, t) ||
         (t->mode == TXN_MODE_XA && phase_two_may_hold_confirms(a, xid, t))))
        t->two_phase.finish_ms = arg_uint(a->command, TXN_COMMIT_FINISH_MS, 0);
    if (arg_bool(a->command, TXN_COMMIT_OVER, false))
        seata_over(a, xid, t);
    txn_vote(a, xid, t);
    txn_save(a, xid, t);
    return ASSENT_OK;
}

static void end_tries(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to)
{
    if (t->execute)
        try_end(a, xid, t, to == TXN_ROLLING_BACK);
}

const struct txn_decisions two_phase_decisions = {
    .find_decider = kind_find_no_decider,
    .commit = two_phase_commit,
    .check_rollback = kind_allow_rollback,
    .take_rollback = txn_back,
    .roll_back = txn_decide_rollback,
    .force_rollback = txn_back,
    .time_out = txn_time_out,
    .end_first_phase = end_tries,
    .carry_out = phase_two_carry_out,
    .turn = phase_two_turn,
    .prepare_save = kind_change_nothing,
    .follow_save = kind_follow_nothing,
};

/* ---- relatives ---- */

bool two_phase_follow_children(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_RUNNING && t->pending == 0) {
        try_settle(a, xid, t);
        return true;
    }
    if (t->status != TXN_ROLLING_BACK || t->waits_for != TXN_WAIT_CHILDREN)
        return false;
    t->waits_for = TXN_WAIT_NONE;
    if (t->pending > 0)
        phase_two_begin(a, xid, t);
    else
        txn_finish(a, xid, t);
    return true;
}

const struct txn_relatives two_phase_relatives = {
    .follow_children = two_phase_follow_children,
    .follow_tree = phase_two_resume_confirms,
    .follow_move = phase_two_release_ancestors,
    .follow_call = kind_follow_nothing,
};

/* ---- branches ---- */

static enum txn_databases find_databases(enum txn_mode mode)
{
    if (mode == TXN_MODE_XA)
        return DATABASES_PREPARED;
    return mode == TXN_MODE_AT ? DATABASES_UNDO_LOG : DATABASES_NONE;
}

static void derive_progress(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                            struct branch_progress *p)
{
    if (txn_stands(t) != TXN_RUNNING && txn_stands(t) != TXN_PREPARING)
        phase_two_derive_progress(t, plan, ordinal, p);
    else if (t->execute)
        try_progress(t, plan, ordinal, p);
}

static bool is_turn(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan)
{
    if (txn_stands(t) == TXN_RUNNING)
        return t->order == TXN_PARALLEL || ordinal == t->cursor;
    return phase_two_is_turn(t, ordinal, plan);
}

static bool is_urgent(const struct txn *t, const struct branch_plan *plan)
{
    return plan->is_step && txn_in_order(t) && t->pending > 1;
}

/* The application gets time to commit its branches itself. */
static int64_t find_due_us(const struct txn *t)
{
    return t->decided_us + (txn_stands(t) == TXN_ROLLING_BACK ? 0 : (int64_t)t->two_phase.finish_ms * 1000);
}

static void take_report(struct apply *a, struct txn *t, struct reported_call *call)
{
    const struct report *r = call->report;
    if (r->op == SM_OP_TRY)
        try_report(a, r->xid, t, call->ordinal, &call->plan, &call->progress, r);
    else
        phase_two_report(a, r->xid, t, call->ordinal, &call->plan, &call->progress, r);
    report_save(a, t, call);
}

static void go_on(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal, enum sm_op op)
{
    if (op == SM_OP_TRY)
        try_done(a, xid, t, ordinal);
    else
        phase_two_done(a, xid, t, ordinal);
}

const struct txn_branches two_phase_branches = {
    .find_databases = find_databases,
    .derive_progress = derive_progress,
    .is_turn = is_turn,
    .is_urgent = is_urgent,
    .holds_calls = kind_deny,
    .find_due_us = find_due_us,
    .get_ordering_key = kind_get_no_ordering_key,
    .locate_calls = kind_locate_pending_calls,
    .take_report = take_report,
    .go_on = go_on,
};

/* ---- actions ---- */

/* Its branches may hold locks, so it gets a new timeout if its own has passed. */
static bool renew_deadline(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (a->level < LEVEL_RENEWED_DEADLINES || (t->restored && !txn_awaits_caller(t)) || t->deadline_us == 0 ||
        (t->status != TXN_ACTIVE && t->status != TXN_RUNNING))
        return false;
    if (t->deadline_us <= a->now_us)
        t->deadline_us = a->now_us + (int64_t)t->timeout_ms * 1000;
    timer_set(a->txn, t->deadline_us, TIMER_TXN, xid);
    return true;
}

void two_phase_resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    if (!renew_deadline(a, xid, t))
        txn_resume_deadline(a, xid, t);
    if (txn_resume_branches(a, xid, t, skipped))
        (void)phase_two_resume_confirms(a, xid, t); /* its descendants may have ended meanwhile */
    txn_save(a, xid, t);
}

const struct txn_actions two_phase_actions = {
    .allows = kind_allow_nothing_more,
    .check = kind_allow_action,
    .check_settlement = kind_allow_settlement,
    .settle_commit = doubt_commit,
    .follow_review = kind_follow_nothing,
    .resume = two_phase_resume,
    .hurry = kind_hurry_nothing,
    .hash_state = fingerprint_hash_branches,
};

/* ---- views ---- */

/* Its mode is TCC only because that carries declared steps: none of its branches is confirmed. */
static bool has_only_saga_steps(const struct txn *t)
{
    return t->mode == TXN_MODE_TCC && t->steps && t->confirmable == 0;
}

const char *two_phase_name(const struct txn *t)
{
    return txn_mode_name(has_only_saga_steps(t) ? TXN_MODE_SAGA : t->mode);
}

const char *two_phase_find_label(const struct txn *t)
{
    return has_only_saga_steps(t) ? "sagaSteps" : nullptr;
}

const struct txn_views two_phase_views = {
    .name = two_phase_name,
    .find_label = two_phase_find_label,
    .count_status_pairs = kind_count_no_pairs,
    .show_status = kind_show_nothing,
    .count_pairs = kind_count_no_pairs,
    .show = kind_show_nothing,
    .describe_wait = kind_describe_no_wait,
    .show_undo = kind_show_no_undo,
    .awaits_signal = kind_await_no_signal,
    .find_ready_us = kind_find_phase_us,
};

/* ---- storage ---- */

/* Its prepared branches roll back while it waits for its children. */
enum sm_fate two_phase_find_fate(struct store_txn *, struct assent_bytes, const struct txn *t)
{
    const bool is_released = txn_stands(t) == TXN_ROLLING_BACK && t->two_phase.releases;
    return is_released && t->status != TXN_STOPPED && t->outcome != TXN_OUTCOME_IN_DOUBT ? SM_FATE_ROLLBACK
                                                                                         : SM_FATE_OPEN;
}

const struct txn_storage two_phase_storage = {
    .find_fate = two_phase_find_fate,
    .import = kind_import_nothing,
    .may_shrink = kind_allow_shrinking,
    .shrink = txn_shrink_callback,
    .keeps_branches = kind_keep_no_branches,
    .is_resting = kind_deny,
    .check_head = kind_check_nothing,
    .has_all_rows = kind_need_no_rows,
    .stop_copy = kind_change_nothing,
};
