/* What shared code asks of messages. */
#include "statemachine/transactions/message/kind.h"

#include <sys/param.h>

#include "common/mark.h"
#include "statemachine/shared/sm.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind_defaults.h"
#include "statemachine/transactions/message/delay.h"
#include "statemachine/transactions/message/message.h"
#include "statemachine/transactions/message/ordering.h"
#include "statemachine/transactions/message/outbox.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/two_phase/phase_two.h"
#include "statemachine/transactions/whole.h"

const struct txn_traits message_traits = {
    .has_two_phases = false,
    .commits_early = false,
    .calls_branches = true,
    .runs_steps = false,
    .delivers = true,
    .can_abort = true,
    .is_tree_top = false,
    .has_calls = false,
};

/* ---- decisions ---- */

static enum txn_decider find_decider(const struct txn *t)
{
    return t->message.outbox ? DECIDER_SENDER : DECIDER_NONE;
}

static bool awaits_sender(const struct txn *t)
{
    return t->message.outbox && txn_stands(t) == TXN_ACTIVE;
}

static int check_rollback(struct apply *a, struct assent_bytes, const struct txn *t)
{
    if (awaits_sender(t))
        return refuse(a, ASSENT_CONFLICT,
                      "the sender's database decides this message: submit it to have it queried");
    return ASSENT_OK;
}

static void time_out(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes)
{
    if (t->style != SM_STYLE_DTM && a->level >= LEVEL_RELEASE_0_6) {
        txn_suspend(a, xid, t, bytes_of(REASON_UNSUBMITTED));
        return;
    }
    MARK(DEADLINE_SENDS); /* DTM sends one that has nobody to ask */
    txn_decide(a, xid, t, TXN_COMMITTING);
    txn_save(a, xid, t);
}

static void carry_out(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_COMMITTING)
        delay_begin(a, xid, t);
    if (t->pending > 0 && ordering_is_behind(a->txn, xid, t))
        t->waits_for = TXN_WAIT_ORDERING_KEY;
    else
        phase_two_carry_out(a, xid, t);
}

static void prepare_save(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (txn_ended(t->status))
        delay_end(a, xid, t);
}

static void follow_save(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (t->message.outbox && t->stored != t->status)
        outbox_follow(a, xid, t);
    if (t->message.ordering_key.size > 0)
        ordering_follow(a, xid, t);
}

const struct txn_decisions message_decisions = {
    .find_decider = find_decider,
    .commit = kind_refuse_commit,
    .check_rollback = check_rollback,
    .take_rollback = txn_back,
    .roll_back = txn_decide_rollback,
    .force_rollback = txn_back,
    .time_out = time_out,
    .end_first_phase = kind_end_no_phase,
    .carry_out = carry_out,
    .turn = kind_turn_never,
    .prepare_save = prepare_save,
    .follow_save = follow_save,
};

/* ---- deliveries ---- */

static void derive_progress(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                            struct branch_progress *p)
{
    if (t->status != TXN_ROLLED_BACK)
        phase_two_derive_progress(t, plan, ordinal, p);
}

static bool is_urgent(const struct txn *t, const struct branch_plan *)
{
    return t->message.ordering_key.size > 0;
}

static bool is_delayed(const struct txn *t)
{
    return t->message.delayed;
}

static int64_t find_due_us(const struct txn *t)
{
    return MAX(t->created_us + (int64_t)t->message.delay_ms * 1000, t->decided_us);
}

static struct assent_bytes get_ordering_key(const struct txn *t)
{
    return t->message.ordering_key;
}

static void take_report(struct apply *a, struct txn *t, struct reported_call *call)
{
    const struct report *r = call->report;
    phase_two_report(a, r->xid, t, call->ordinal, &call->plan, &call->progress, r);
    report_save(a, t, call);
    if (r->outcome == SM_OUTCOME_SUCCESS)
        ordering_flag_restored(a, r->xid, t, r->certainty == SM_UNVERIFIED);
}

static void go_on(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal, enum sm_op)
{
    phase_two_done(a, xid, t, ordinal);
}

const struct txn_branches message_branches = {
    .find_databases = kind_find_no_databases,
    .derive_progress = derive_progress,
    .is_turn = phase_two_is_turn,
    .is_urgent = is_urgent,
    .holds_calls = is_delayed,
    .find_due_us = find_due_us,
    .get_ordering_key = get_ordering_key,
    .locate_calls = kind_locate_pending_calls,
    .take_report = take_report,
    .go_on = go_on,
};

/* ---- the query ---- */

static int take_query_report(struct apply *a, struct txn *t, const struct report *r)
{
    const int rv = report_accept_whole(a, t, r);
    if (rv == ASSENT_OK)
        message_query_report(a, r->xid, t, r);
    return rv;
}

static bool is_query_pending(const struct txn *t)
{
    return t->message.has_query && !txn_ended(t->status) && txn_stands(t) == TXN_ACTIVE;
}

static void skip_query(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    txn_skip_query(t);
    txn_decide(a, xid, t, TXN_COMMITTING);
    txn_save(a, xid, t);
}

const struct txn_own_call message_query = {
    .find_op = kind_find_query_op,
    .name = kind_name_whole,
    .load = txn_load_whole_call,
    .take_report = take_query_report,
    .is_pending = is_query_pending,
    .may_skip = awaits_sender,
    .skip = skip_query,
};

/* ---- actions ---- */

static bool allows(const struct txn *t, enum act act)
{
    return act == ACT_SKIP && t->message.outbox && t->status == TXN_ACTIVE;
}

static void resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    if (t->status == TXN_ACTIVE && !t->message.has_query && t->deadline_us != 0)
        timer_set(a->txn, t->deadline_us, TIMER_TXN, xid); /* also if it has passed */
    else
        txn_resume_deadline(a, xid, t);
    if (txn_resume_branches(a, xid, t, skipped))
        (void)ordering_start(a, xid, t);
    txn_save(a, xid, t);
}

static bool hurry(struct apply *a, struct assent_bytes xid, struct txn *t, enum hurry_scope scope)
{
    if (scope == HURRY_ALL)
        delay_end(a, xid, t);
    return false;
}

const struct txn_actions message_actions = {
    .allows = allows,
    .check = kind_allow_action,
    .check_settlement = kind_allow_settlement,
    .settle_commit = doubt_commit,
    .follow_review = kind_follow_nothing,
    .resume = resume,
    .hurry = hurry,
    .hash_state = fingerprint_hash_branches,
};

/* ---- views ---- */

static uint32_t count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    return 2 + TXN_QUERY_PAIRS + ordering_count_pairs(store, xid, t);
}

static void show(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    codec_pair_bool(a->out, "concurrent", t->order == TXN_PARALLEL);
    codec_pair_uint(a->out, "delayMs", t->message.delay_ms);
    txn_show_query(a, xid, t);
    ordering_show(a, xid, t);
}

static bool describe_wait(struct sm *sm, int64_t, struct assent_bytes xid, const struct txn *t,
                          struct sm_wait *wait, struct store_key *name)
{
    if (t->waits_for != TXN_WAIT_ORDERING_KEY || !ordering_find_blocker(sm_read(sm), xid, t, name))
        return false;
    *wait = (struct sm_wait){
        .reason = SM_WAIT_ORDERING_KEY, .target = t->message.ordering_key, .blocker = key_bytes(name)};
    return true;
}

const struct txn_views message_views = {
    .name = kind_name_mode,
    .find_label = kind_find_no_label,
    .count_status_pairs = ordering_count_pairs,
    .show_status = ordering_show,
    .count_pairs = count_pairs,
    .show = show,
    .describe_wait = describe_wait,
    .show_undo = kind_show_no_undo,
    .awaits_signal = kind_await_no_signal,
    .find_ready_us = kind_find_phase_us,
};

/* ---- storage ---- */

static void shrink(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    txn_shrink_callback(a, xid, t);
    t->message.ordering_key = (struct assent_bytes){nullptr, 0};
}

const struct txn_storage message_storage = {
    .find_fate = kind_find_no_fate,
    .import = kind_import_nothing,
    .may_shrink = kind_allow_shrinking,
    .shrink = shrink,
    .keeps_branches = kind_keep_no_branches,
    .is_resting = kind_deny,
    .check_head = kind_check_nothing,
    .has_all_rows = kind_need_no_rows,
    .stop_copy = kind_change_nothing,
};
