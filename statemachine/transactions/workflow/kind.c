/* What shared code asks of workflows. */
#include "statemachine/transactions/workflow/kind.h"

#include "statemachine/transactions/fate.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/workflow/workflow.h"

const struct txn_traits workflow_traits = {
    .has_two_phases = false,
    .commits_early = false,
    .calls_branches = false,
    .runs_steps = false,
    .delivers = false,
    .can_abort = false,
    .is_tree_top = false,
    .has_calls = false,
};

/* ---- decisions ---- */

static int check_rollback(struct apply *a, struct assent_bytes, const struct txn *t)
{
    return txn_stands(t) == TXN_ACTIVE ? refuse(a, ASSENT_INVALID, "a workflow is ended by who runs it")
                                       : ASSENT_OK;
}

const struct txn_decisions workflow_decisions = {
    .find_decider = kind_find_no_decider,
    .commit = kind_refuse_commit,
    .check_rollback = check_rollback,
    .take_rollback = txn_back,
    .roll_back = txn_decide_rollback,
    .force_rollback = txn_back,
    .time_out = txn_time_out,
    .end_first_phase = kind_end_no_phase,
    .carry_out = txn_finish,
    .turn = kind_turn_never,
    .prepare_save = kind_change_nothing,
    .follow_save = kind_follow_nothing,
};

/* ---- the callback ---- */

static enum sm_op find_op(const struct txn *)
{
    return SM_OP_CALLBACK;
}

static int take_report(struct apply *a, struct txn *t, const struct report *r)
{
    const int rv = report_accept_whole(a, t, r);
    if (rv == ASSENT_OK)
        workflow_callback_report(a, r->xid, t, r);
    return rv;
}

static bool is_pending(const struct txn *t)
{
    return t->workflow.has_callback && !txn_ended(t->status) && txn_stands(t) == TXN_ACTIVE;
}

const struct txn_own_call workflow_callback = {
    .find_op = find_op,
    .name = kind_name_whole,
    .load = txn_load_whole_call,
    .take_report = take_report,
    .is_pending = is_pending,
    .may_skip = kind_deny,
    .skip = kind_change_nothing,
};

/* ---- actions ---- */

static int check_action(struct apply *a, const struct txn *, enum act act)
{
    if (act == ACT_BACK && a->level >= LEVEL_WORKFLOWS_NOT_BACK)
        return refuse(a, ASSENT_INVALID,
                      "only the application can compensate a workflow: let it end the workflow as FAILED, or "
                      "give the workflow up with force");
    return ASSENT_OK;
}

static int check_settlement(struct apply *a, const struct txn *, enum doubt_decision decision)
{
    if (decision == DOUBT_CONTINUE || (decision == DOUBT_REVIEWED && a->level >= LEVEL_RELEASE_0_6))
        return ASSENT_OK;
    return refuse(a, ASSENT_INVALID, "only the application can end a workflow: continue it, or force it");
}

static void resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t)
{
    if (t->status == TXN_ACTIVE && t->workflow.has_callback)
        txn_whole_due(a, xid, t, SM_OP_CALLBACK, a->now_us);
    txn_save(a, xid, t);
}

/* Its steps are only records. */
static uint64_t hash_nothing(uint64_t hash, const struct apply *, struct assent_bytes, const struct txn *)
{
    return hash;
}

const struct txn_actions workflow_actions = {
    .allows = kind_allow_nothing_more,
    .check = check_action,
    .check_settlement = check_settlement,
    .settle_commit = doubt_commit,
    .follow_review = kind_follow_nothing,
    .resume = resume,
    .hurry = kind_hurry_nothing,
    .hash_state = hash_nothing,
};

/* ---- views ---- */

static uint32_t count_pairs(struct store_txn *, struct assent_bytes, const struct txn *)
{
    return WORKFLOW_PAIRS;
}

const struct txn_views workflow_views = {
    .name = kind_name_mode,
    .find_label = kind_find_no_label,
    .count_status_pairs = kind_count_no_pairs,
    .show_status = kind_show_nothing,
    .count_pairs = count_pairs,
    .show = workflow_write,
    .describe_wait = kind_describe_no_wait,
    .show_undo = kind_show_no_undo,
    .awaits_signal = kind_await_no_signal,
    .find_ready_us = kind_find_phase_us,
};

/* ---- storage ---- */

static void import(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes result)
{
    txn_callback_put(a->txn, xid, &(struct txn_callback){}); /* every workflow has this row */
    t->workflow.has_result = result.size > 0;
    if (t->workflow.has_result)
        txn_row_put(a->txn, xid, TXN_ROW_RESULT, result);
}

/* A repeated request gets them again. */
static bool keeps_records(const struct apply *a, struct assent_bytes, const struct txn *)
{
    return a->level >= LEVEL_REPEATS_KEPT;
}

static void shrink(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (!keeps_records(a, xid, t))
        txn_callback_put(a->txn, xid, &(struct txn_callback){.name = txn_callback_load(a->txn, xid).name});
}

static bool has_all_steps(struct store_txn *store, struct assent_bytes xid, const struct txn *workflow)
{
    struct branch_plan plan;
    struct branch_progress progress;
    for (uint32_t i = 0; i < workflow->branches; i++) {
        if (!branch_plan_load_head(store, xid, i, &plan) || !branch_progress_kept(store, xid, i) ||
            memchr(plan.name.base, '/', plan.name.size) == NULL)
            return false;
        branch_progress_load(store, xid, i, workflow, &plan, &progress);
        if (progress.status != BRANCH_RECORDED)
            return false;
    }
    return true;
}

const struct txn_storage workflow_storage = {
    .find_fate = fate_of_tx_decision,
    .import = import,
    .may_shrink = kind_allow_shrinking,
    .shrink = shrink,
    .keeps_branches = keeps_records,
    .is_resting = kind_deny,
    .check_head = kind_check_nothing,
    .has_all_rows = has_all_steps,
    .stop_copy = kind_change_nothing,
};
