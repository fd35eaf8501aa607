/* What shared code asks of sagas. */
#include "statemachine/transactions/saga/kind.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/mark.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/shrink.h"

const struct txn_traits saga_traits = {
    .has_two_phases = false,
    .commits_early = true,
    .calls_branches = true,
    .runs_steps = true,
    .delivers = false,
    .can_abort = false,
    .is_tree_top = false,
    .has_calls = false,
};

/* ---- decisions ---- */

static int refuse_commit(struct apply *a, struct assent_bytes, struct txn *)
{
    return refuse(a, ASSENT_INVALID, "a saga commits when its last step is done");
}

static void time_out(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    MARK_IF(DEADLINE_TURNS_SAGA, t->status == TXN_RUNNING);
    if (t->status == TXN_RUNNING)
        saga_failed(a, xid, t, reason);
    else
        txn_back(a, xid, t, reason);
}

/* Only an imported saga passes txn_decide(), and has no steps. */
const struct txn_decisions saga_decisions = {
    .find_decider = kind_find_no_decider,
    .commit = refuse_commit,
    .check_rollback = kind_allow_rollback,
    .take_rollback = txn_back,
    .roll_back = saga_back,
    .force_rollback = txn_back,
    .time_out = time_out,
    .end_first_phase = kind_end_no_phase,
    .carry_out = txn_finish,
    .turn = kind_turn_never,
    .prepare_save = kind_change_nothing,
    .follow_save = kind_follow_nothing,
};

/* ---- relatives ---- */

static bool follow_children(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_RUNNING && t->pending == 0) {
        saga_settle(a, xid, t);
        return true;
    }
    if (t->status != TXN_ROLLING_BACK || t->waits_for != TXN_WAIT_CHILDREN)
        return false;
    t->waits_for = TXN_WAIT_NONE;
    saga_back_begin(a, xid, t);
    return true;
}

const struct txn_relatives saga_relatives = {
    .follow_children = follow_children,
    .follow_tree = kind_resume_nothing,
    .follow_move = kind_follow_nothing,
    .follow_call = kind_follow_nothing,
};

/* ---- branches ---- */

static bool is_urgent(const struct txn *t, const struct branch_plan *)
{
    return (!t->saga.concurrent || t->saga.edges) && t->pending > 1;
}

static struct call_range locate_calls(const struct txn *t)
{
    return (struct call_range){t->saga.cursor, t->saga.concurrent ? t->pending : 1};
}

static void take_report(struct apply *a, struct txn *t, struct reported_call *call)
{
    const struct report *r = call->report;
    saga_report(a, r->xid, t, call->ordinal, &call->plan, &call->progress, r);
    if (a->level < LEVEL_FEWER_ROWS || r->outcome != SM_OUTCOME_SUCCESS) /* else it has been saved */
        report_save(a, t, call);
}

/* Steps keep their order in their statuses. */
const struct txn_branches saga_branches = {
    .find_databases = kind_find_no_databases,
    .derive_progress = kind_derive_no_progress,
    .is_turn = kind_allow_any_turn,
    .is_urgent = is_urgent,
    .holds_calls = kind_deny,
    .find_due_us = kind_find_decided_us,
    .get_ordering_key = kind_get_no_ordering_key,
    .locate_calls = locate_calls,
    .take_report = take_report,
    .go_on = saga_go_on,
};

/* ---- actions ---- */

/* A saga commits by running its remaining steps. */
static void settle_commit(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (a->level >= LEVEL_RELEASE_0_6)
        t->saga.must_commit = true;
    txn_unsuspend(a, xid, t);
    if (t->status == TXN_ACTIVE)
        saga_start_held(a, xid, t);
}

/* It gets no new timeout: it holds no locks in databases, and should not roll back once it is repaired. */
static void resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    t->saga.retries = 0;
    txn_resume_deadline(a, xid, t);
    if (txn_resume_branches(a, xid, t, skipped) &&
        (t->status == TXN_RUNNING || (t->status == TXN_ROLLING_BACK && a->level >= LEVEL_BROKER_STEPS)))
        saga_settle(a, xid, t); /* the last step was acknowledged meanwhile */
    txn_save(a, xid, t);
}

const struct txn_actions saga_actions = {
    .allows = kind_allow_nothing_more,
    .check = kind_allow_action,
    .check_settlement = kind_allow_settlement,
    .settle_commit = settle_commit,
    .follow_review = kind_follow_nothing,
    .resume = resume,
    .hurry = kind_hurry_nothing,
    .hash_state = fingerprint_hash_branches,
};

/* ---- views ---- */

static uint32_t count_pairs(struct store_txn *, struct assent_bytes, const struct txn *)
{
    return 3;
}

static void show(struct apply *a, struct assent_bytes, const struct txn *t)
{
    codec_pair_bool(a->out, "concurrent", t->saga.concurrent);
    codec_pair_cstr(a->out, "onFailure",
                    t->saga.on_failure == SAGA_RETRY     ? "retry"
                    : t->saga.on_failure == SAGA_SUSPEND ? "suspend"
                    : t->saga.on_failure == SAGA_UNSAID  ? ""
                                                         : "compensate");
    codec_pair_uint(a->out, "retryLimit", t->saga.retry_limit);
}

static int64_t load_finished_us(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                                uint32_t ordinal, uint32_t *rows)
{
    struct branch_plan plan;
    struct branch_progress progress;
    ++*rows;
    if (!branch_plan_load_head(store, xid, ordinal, &plan))
        return 0;
    branch_progress_load(store, xid, ordinal, t, &plan, &progress);
    return progress.finished_us;
}

/* A step is due when the last of those before it has succeeded. */
static int64_t find_ready_us(struct sm *sm, struct assent_bytes xid, const struct txn *t,
                             struct assent_bytes branch, uint32_t *rows)
{
    struct store_txn *store = sm_read(sm);
    int64_t due_us = kind_find_phase_us(sm, xid, t, branch, rows);
    uint32_t ordinal, n;
    if (t->status == TXN_ROLLING_BACK || branch.size == 0 || !branch_find(store, xid, branch, &ordinal))
        return due_us;
    if (!t->saga.edges)
        return t->saga.concurrent || ordinal == 0 ? due_us
                                                  : load_finished_us(store, xid, t, ordinal - 1, rows);
    uint32_t *before = saga_edges(store, xid, ordinal, false, &n);
    for (uint32_t i = 0; i < n; i++) {
        const int64_t finished_us = load_finished_us(store, xid, t, before[i], rows);
        due_us = MAX(due_us, finished_us);
    }
    free(before);
    return due_us;
}

const struct txn_views saga_views = {
    .name = kind_name_mode,
    .find_label = kind_find_no_label,
    .count_status_pairs = kind_count_no_pairs,
    .show_status = kind_show_nothing,
    .count_pairs = count_pairs,
    .show = show,
    .describe_wait = kind_describe_no_wait,
    .show_undo = kind_show_no_undo,
    .awaits_signal = kind_await_no_signal,
    .find_ready_us = find_ready_us,
};

/* ---- storage ---- */

static void import(struct apply *, struct assent_bytes, struct txn *t, struct assent_bytes)
{
    t->saga.on_failure = SAGA_COMPENSATE;
}

static bool may_shrink(const struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    return !wait_step_may_reopen(a, xid, t);
}

/* After a rollback, the response to a repeated acknowledgement depends on how far its step had come.  After a
 * commit, a failure contradicts it unless the step was called again or skipped. */
static bool keeps_acknowledgements(const struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress progress;
    const bool is_rolled_back = t->status == TXN_ROLLED_BACK;
    if (a->level < (is_rolled_back ? LEVEL_REPEATS_KEPT : LEVEL_RELEASE_0_6))
        return false;
    for (uint32_t i = 0; i < t->branches && branch_plan_load(a->txn, xid, i, &plan); i++) {
        if (plan.acknowledge_ms == 0)
            continue;
        branch_progress_load(a->txn, xid, i, t, &plan, &progress);
        if (is_rolled_back || progress.token != 0 || progress.outcome != TXN_OUTCOME_NONE)
            return true;
    }
    return false;
}

static bool has_all_edges(struct store_txn *store, struct assent_bytes xid, const struct txn *saga)
{
    struct store_key k;
    struct assent_bytes row;
    for (uint32_t i = 0; saga->saga.edges && i < saga->branches; i++) {
        branch_key(&k, xid, BRANCH_KEY_EDGES, i);
        if (!store_get(store, STORE_BRANCHES, key_bytes(&k), &row))
            return false;
    }
    return true;
}

const struct txn_storage saga_storage = {
    .find_fate = kind_find_no_fate,
    .import = import,
    .may_shrink = may_shrink,
    .shrink = txn_shrink_callback,
    .keeps_branches = keeps_acknowledgements,
    .is_resting = kind_deny,
    .check_head = kind_check_nothing,
    .has_all_rows = has_all_edges,
    .stop_copy = kind_change_nothing,
};
