/* The answers of kinds that have nothing to do or to add. */
#include "statemachine/transactions/kind_defaults.h"

#include <sys/param.h>

#include "statemachine/transactions/whole.h"

enum txn_decider kind_find_no_decider(const struct txn *)
{
    return DECIDER_NONE;
}

int kind_refuse_commit(struct apply *a, struct assent_bytes, struct txn *)
{
    return refuse(a, ASSENT_INVALID, "a message is submitted, a workflow is ended");
}

int kind_allow_rollback(struct apply *, struct assent_bytes, const struct txn *)
{
    return ASSENT_OK;
}

void kind_end_no_phase(struct apply *, struct assent_bytes, struct txn *, enum txn_status)
{
}

void kind_turn_never(struct apply *, struct assent_bytes, struct txn *, enum txn_status, bool)
{
    assert(false);
}

void kind_change_nothing(struct apply *, struct assent_bytes, struct txn *)
{
}

void kind_follow_nothing(struct apply *, struct assent_bytes, const struct txn *)
{
}

bool kind_resume_nothing(struct apply *, struct assent_bytes, struct txn *)
{
    return false;
}

enum txn_databases kind_find_no_databases(enum txn_mode)
{
    return DATABASES_NONE;
}

void kind_derive_no_progress(const struct txn *, const struct branch_plan *, uint32_t,
                             struct branch_progress *)
{
}

bool kind_allow_any_turn(const struct txn *, uint32_t, const struct branch_plan *)
{
    return true;
}

bool kind_deny(const struct txn *)
{
    return false;
}

int64_t kind_find_decided_us(const struct txn *t)
{
    return MAX(t->created_us, t->decided_us);
}

struct assent_bytes kind_get_no_ordering_key(const struct txn *)
{
    return (struct assent_bytes){nullptr, 0};
}

struct call_range kind_locate_pending_calls(const struct txn *t)
{
    return (struct call_range){t->cursor, t->pending};
}

enum sm_op kind_find_query_op(const struct txn *)
{
    return SM_OP_QUERY;
}

struct assent_bytes kind_name_whole(const struct txn *, struct store_key *)
{
    return bytes_of(SM_WHOLE);
}

bool kind_allow_nothing_more(const struct txn *, enum act)
{
    return false;
}

int kind_allow_action(struct apply *, const struct txn *, enum act)
{
    return ASSENT_OK;
}

int kind_allow_settlement(struct apply *, const struct txn *, enum doubt_decision)
{
    return ASSENT_OK;
}

bool kind_hurry_nothing(struct apply *, struct assent_bytes, struct txn *, enum hurry_scope)
{
    return false;
}

const char *kind_name_mode(const struct txn *t)
{
    return txn_mode_name(t->mode);
}

void kind_show_no_undo(struct store_txn *, struct assent_bytes, struct codec_writer *out)
{
    codec_pair_cstr(out, "signal", "");
    codec_pair_cstr(out, "undoName", "");
}

const char *kind_find_no_label(const struct txn *)
{
    return nullptr;
}

uint32_t kind_count_no_pairs(struct store_txn *, struct assent_bytes, const struct txn *)
{
    return 0;
}

void kind_show_nothing(struct apply *, struct assent_bytes, const struct txn *)
{
}

bool kind_describe_no_wait(struct sm *, int64_t, struct assent_bytes, const struct txn *, struct sm_wait *,
                           struct store_key *)
{
    return false;
}

bool kind_await_no_signal(struct store_txn *, struct assent_bytes, struct assent_bytes)
{
    return false;
}

int64_t kind_find_phase_us(struct sm *, struct assent_bytes, const struct txn *t, struct assent_bytes,
                           uint32_t *)
{
    return t->status == TXN_COMMITTING || t->status == TXN_ROLLING_BACK ? txn_find_due_us(t) : t->created_us;
}

enum sm_fate kind_find_no_fate(struct store_txn *, struct assent_bytes, const struct txn *)
{
    return SM_FATE_OPEN;
}

void kind_import_nothing(struct apply *, struct assent_bytes, struct txn *, struct assent_bytes)
{
}

bool kind_allow_shrinking(const struct apply *, struct assent_bytes, const struct txn *)
{
    return true;
}

bool kind_keep_no_branches(const struct apply *, struct assent_bytes, const struct txn *)
{
    return false;
}

void kind_check_nothing(const struct txn *)
{
}

bool kind_need_no_rows(struct store_txn *, struct assent_bytes, const struct txn *)
{
    return true;
}

const struct txn_relatives no_relatives = {
    .follow_children = kind_resume_nothing,
    .follow_tree = kind_resume_nothing,
    .follow_move = kind_follow_nothing,
    .follow_call = kind_follow_nothing,
};

static bool find_no_urgency(const struct txn *, const struct branch_plan *)
{
    return false;
}

/* No call is ever due, so every report is stale and nothing can be skipped. */
static void take_no_report(struct apply *, struct txn *, struct reported_call *)
{
    assert(false);
}

static void go_on_never(struct apply *, struct assent_bytes, struct txn *, uint32_t, enum sm_op)
{
    assert(false);
}

const struct txn_branches no_branches = {
    .find_databases = kind_find_no_databases,
    .derive_progress = kind_derive_no_progress,
    .is_turn = kind_allow_any_turn,
    .is_urgent = find_no_urgency,
    .holds_calls = kind_deny,
    .find_due_us = kind_find_decided_us,
    .get_ordering_key = kind_get_no_ordering_key,
    .locate_calls = kind_locate_pending_calls,
    .take_report = take_no_report,
    .go_on = go_on_never,
};

const struct txn_own_call no_own_call = {
    .find_op = kind_find_query_op,
    .name = kind_name_whole,
    .load = txn_load_whole_call,
    .take_report = report_accept_whole,
    .is_pending = kind_deny,
    .may_skip = kind_deny,
    .skip = kind_change_nothing,
};

static void check_no_row(struct assent_bytes, struct assent_bytes)
{
}

static void convert_no_times(struct assent_bytes, struct assent_bytes, const struct wall *, wall_convert_fn,
                             struct codec_writer *)
{
}

static void plan_nothing(struct apply *)
{
}

const struct txn_own_state no_own_state = {
    .row_tag = 0,
    .check_row = check_no_row,
    .convert_times = convert_no_times,
    .resume_namespace = plan_nothing,
    .plan_dates = plan_nothing,
};
