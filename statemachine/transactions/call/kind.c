/* What shared code asks of a process's calls. */
#include "statemachine/transactions/call/kind.h"

#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/caller/kind.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/process/move.h"
#include "statemachine/transactions/process/process.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/two_phase/kind.h"
#include "statemachine/transactions/whole.h"

const struct txn_traits call_traits = {
    .has_two_phases = true,
    .commits_early = false,
    .calls_branches = true,
    .runs_steps = false,
    .delivers = false,
    .can_abort = true,
    .is_tree_top = true,
    .has_calls = false,
};

/* ---- the query ---- */

/* The response has the call's result. */
static bool load_query(const struct work_load *load, struct sm_work *out)
{
    out->keep_result = txn_load_whole_call(load, out);
    return out->keep_result;
}

static int take_query_report(struct apply *a, struct txn *t, const struct report *r)
{
    const int rv = report_accept_whole(a, t, r);
    if (rv != ASSENT_OK)
        return rv;
    if (r->outcome == SM_OUTCOME_SUCCESS)
        process_store_result(a, r->xid, t, r->result);
    delegate_take_report(a, r->xid, t, r);
    return ASSENT_OK;
}

/* No operator can skip it, because only the row has the result. */
const struct txn_own_call call_query = {
    .find_op = kind_find_query_op,
    .name = kind_name_whole,
    .load = load_query,
    .take_report = take_query_report,
    .is_pending = caller_is_query_pending,
    .may_skip = kind_deny,
    .skip = kind_change_nothing,
};

/* ---- views ---- */

static const char *name_kind(const struct txn *)
{
    return "CALL";
}

const struct txn_views call_views = {
    .name = name_kind,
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

/* ---- storage ---- */

static bool is_resting(const struct txn *t)
{
    return (t->process.has_voted && !t->process.is_pinned && t->status == TXN_PREPARING) ||
           (delegate_is_idle(t) && t->children == 0);
}

const struct txn_storage call_storage = {
    .find_fate = two_phase_find_fate,
    .import = kind_import_nothing,
    .may_shrink = kind_allow_shrinking,
    .shrink = txn_shrink_callback,
    .keeps_branches = kind_keep_no_branches,
    .is_resting = is_resting,
    .check_head = process_check_head,
    .has_all_rows = process_has_all_rows,
    .stop_copy = kind_change_nothing,
};
