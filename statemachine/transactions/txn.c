/* Global transactions: decide, finish, time out, forget.  TCC, XA and AT:
 *
 *   ACTIVE --txn_vote()--> COMMITTING --txn_finish()--> COMMITTED
 *     | \                      ^
 *     |  '--txn_vote()--> PREPARING          the transaction around it decides (nest.c), or its caller (delegate.h)
 *     |                        v
 *     '-----txn_back()--> ROLLING_BACK --txn_finish()--> ROLLED_BACK
 *
 *   txn_vote()    a commit; when the coordinator calls the tries, the last of
 *                 them (two_phase.c)
 *   txn_back()    a rollback, the deadline, a try that failed, or the transaction around it
 *                 turns back
 *   txn_finish()  the last confirm or cancel has succeeded (phase_two.c), or there was none
 *                 to call
 *
 * The other modes are drawn in saga.c, message.c and workflow.c; txn_next has every move of all
 * of them.
 *
 * Everything here is a function of the store and one command.  Begin is durable, so no election
 * rolls a transaction back; a decision is durable before anybody is called, so the next leader
 * reads it and goes on.  Sources: Gray and Lamport, Consensus on Transaction Commit; Spanner
 * and Percolator for deciding in a log. */
#include <stdio.h>

#include "common/codec/mask.h"
#include "common/mark.h"
#include "common/planted.h"
#include "statemachine/freeze/freeze.h"
#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/on_demand.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/statistics.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/unverified.h"
#include "statemachine/transactions/whole.h"

#define BIT(n) (1u << (n))

static const uint16_t txn_next[TXN_STATUS_NR] = {
    [TXN_ACTIVE] = BIT(TXN_COMMITTING) | BIT(TXN_ROLLING_BACK) | BIT(TXN_RUNNING) | BIT(TXN_PREPARING) |
                   BIT(TXN_COMMITTED) | BIT(TXN_ROLLED_BACK) | BIT(TXN_SUSPENDED) | BIT(TXN_STOPPED),
    [TXN_PREPARING] = BIT(TXN_COMMITTING) | BIT(TXN_ROLLING_BACK) | BIT(TXN_STOPPED),
    [TXN_COMMITTING] = BIT(TXN_COMMITTED) | BIT(TXN_SUSPENDED) | BIT(TXN_STOPPED),
    /* a nested saga, when the one around it turns back; a process, for a late signal */
    [TXN_COMMITTED] = BIT(TXN_ROLLING_BACK) | BIT(TXN_COMMITTING),
    [TXN_ROLLED_BACK] = BIT(TXN_ROLLING_BACK), /* a saga, for a late success: saga/wait_step.c */
    [TXN_ROLLING_BACK] = BIT(TXN_ROLLED_BACK) | BIT(TXN_SUSPENDED) | BIT(TXN_STOPPED),
    [TXN_SUSPENDED] =
        BIT(TXN_ACTIVE) | BIT(TXN_RUNNING) | BIT(TXN_COMMITTING) | BIT(TXN_ROLLING_BACK) | BIT(TXN_STOPPED),
    [TXN_RUNNING] = BIT(TXN_COMMITTED) | BIT(TXN_PREPARING) | BIT(TXN_COMMITTING) | BIT(TXN_ROLLING_BACK) |
                    BIT(TXN_SUSPENDED) | BIT(TXN_STOPPED),
};
static_assert(TXN_STATUS_NR <= 16, "txn_next holds one bit per status");

static const char *const mode_names[TXN_MODE_NR] = {
    [TXN_MODE_TCC] = "TCC", [TXN_MODE_XA] = "XA",           [TXN_MODE_SAGA] = "SAGA",
    [TXN_MODE_AT] = "AT",   [TXN_MODE_MESSAGE] = "MESSAGE", [TXN_MODE_WORKFLOW] = "WORKFLOW",
};

const char *txn_outcome_name(enum txn_outcome outcome)
{
    static const char *const names[TXN_OUTCOME_NR] = {"", "UNVERIFIED", "HEURISTIC", "IN_DOUBT"};
    assert(outcome < TXN_OUTCOME_NR);
    return names[outcome];
}

const char *txn_mode_name(enum txn_mode mode)
{
    assert(mode > 0 && mode < TXN_MODE_NR);
    return mode_names[mode];
}

enum txn_status txn_status_by_name(struct assent_bytes name)
{
    for (unsigned i = 1; i < TXN_STATUS_NR; i++)
        if (bytes_equal(name, bytes_of(txn_status_name((enum txn_status)i))))
            return (enum txn_status)i;
    return (enum txn_status)0;
}

enum txn_mode txn_mode_by_name(struct assent_bytes name)
{
    for (unsigned i = 1; i < TXN_MODE_NR; i++)
        if (bytes_equal(name, bytes_of(mode_names[i])))
            return (enum txn_mode)i;
    return (enum txn_mode)0;
}

bool txn_ended(enum txn_status status)
{
    return status == TXN_COMMITTED || status == TXN_ROLLED_BACK || status == TXN_STOPPED;
}

void txn_move(struct txn *t, enum txn_status to)
{
    assert(t->status > 0 && t->status < TXN_STATUS_NR);
    assert(txn_next[t->status] & BIT(to));
    t->status = to;
}

/* ---- save, answer ---- */

void txn_tell(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    const struct txn_kind *kind = txn_get_kind(t);
    const bool is_of_process = kind->traits->has_calls || kind->traits->is_tree_top;
    struct sm_event event = {
        .kind = SM_EVENT_STATUS,
        .xid = xid,
        .business_type = t->business_type,
        .mode = txn_mode_name(t->mode),
        .counted_as = is_of_process ? kind->views->name(t) : txn_mode_name(t->mode),
        .status = txn_status_name(t->status),
        .flag = t->outcome != TXN_OUTCOME_NONE ? txn_outcome_name(t->outcome) : NULL,
        .detail = t->reason,
        .error = t->error,
        .final = nest_final(a->txn, t),
        .asked = t->asked,
        .created_us = t->created_us,
    };
    if (event.final)
        event.traceparent = t->traceparent;
    apply_event(a, &event);
}

void txn_save(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->pending <= t->branches);
    assert(t->branches <= ASSENT_BRANCHES_MAX);
    assert(t->status == TXN_ACTIVE || t->status == TXN_SUSPENDED || t->token != 0);
    const struct txn_decisions *decisions = txn_get_kind(t)->decisions;
    decisions->prepare_save(a, xid, t);
    if (txn_ended(t->status) && t->stored != 0 && !txn_ended(t->stored))
        (void)unverified_flag_end(a, xid, t);
    txn_head_put(a->txn, xid, t);
    if (t->stored != t->status)
        txn_index_move(a->txn, xid, t, t->stored, t->status);
    txn_index_outcome(a->txn, xid, t, t->stored_outcome, t->outcome);
    if (txn_ended(t->status) && (t->stored != t->status || t->stored_outcome != t->outcome))
        archive_queue_txn(a, xid, t->finished_us, txn_count_archived_branches(t));
    const bool is_resting = txn_is_resting(t);
    if (txn_ended(t->status) || is_resting)
        move_log_change(a, xid);
    txn_index_resting(a->txn, xid, t, is_resting);
    t->was_resting = is_resting;
    const bool worse = a->level >= LEVEL_OUTCOMES_STAY && t->outcome > t->stored_outcome;
    t->stored_outcome = t->outcome;
    freeze_follow(a, xid, t->stored, t->status, t->stored != t->status && nest_keeps_locks(a, xid, t));
    if (t->stored != t->status || (worse && t->outcome != TXN_OUTCOME_IN_DOUBT))
        nest_moved(a, xid, t);
    if (t->stored != t->status) {
        statistics_move(a, xid, t, t->stored);
        txn_tell(a, xid, t);
    }
    decisions->follow_save(a, xid, t);
    t->stored = t->status;
}

static uint32_t answer_pairs(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    return 13u + txn_incarnation_pairs(t) + (t->style == SM_STYLE_SEATA) + (t->outcome != TXN_OUTCOME_NONE) +
           result_status_pairs(t) + txn_get_kind(t)->views->count_status_pairs(a->txn, xid, t);
}

static void write_answer(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    codec_pair_text(a->out, "xid", scoped_name(xid, NULL));
    codec_pair_cstr(a->out, "status", txn_status_name(t->status));
    codec_pair_cstr(a->out, "was", t->was != 0 ? txn_status_name(t->was) : "");
    codec_pair_cstr(a->out, "stands", txn_status_name(txn_stands(t)));
    codec_pair_cstr(a->out, "mode", txn_mode_name(t->mode));
    codec_pair_uint(a->out, "branchCount", t->branches);
    codec_pair_uint(a->out, "pendingCount", t->pending);
    codec_pair_uint(a->out, "nestedCount", t->children);
    codec_pair_text(a->out, "reason", t->reason);
    wall_pair(a->wall, a->out, "createdUs", t->created_us);
    wall_pair(a->wall, a->out, "deadlineUs", t->deadline_us);
    wall_pair(a->wall, a->out, "decidedUs", t->decided_us);
    wall_pair(a->wall, a->out, "finishedUs", t->finished_us);
    txn_show_incarnation(a->out, t);
    if (t->style == SM_STYLE_SEATA)
        codec_pair_uint(a->out, "globalStatus", seata_status(a->txn, xid, t));
    if (t->outcome != TXN_OUTCOME_NONE)
        codec_pair_cstr(a->out, "outcome", txn_outcome_name(t->outcome));
    result_show_status(a, xid, t);
    txn_get_kind(t)->views->show_status(a, xid, t);
}

void txn_write_status(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t more)
{
    codec_map(a->out, answer_pairs(a, xid, t) + more);
    write_answer(a, xid, t);
}

int txn_answer(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (a->heard)
        txn_write_status(a, xid, t, 0);
    return ASSENT_OK;
}

void txn_answer_open(struct apply *a, struct assent_bytes xid, const struct txn *t, bool created,
                     uint32_t more)
{
    if (!a->heard)
        return;
    txn_write_status(a, xid, t, 1 + more);
    codec_pair_bool(a->out, "created", created);
}

int txn_answer_begin(struct apply *a, struct assent_bytes xid, const struct txn *t, bool created)
{
    txn_answer_open(a, xid, t, created, 0);
    return ASSENT_OK;
}

int txn_not_found(struct apply *a, struct assent_bytes xid)
{
    xid = scoped_name(xid, NULL);
    return refuse(a, ASSENT_TXN_NOT_FOUND, "no transaction %.*s", (int)xid.size, (const char *)xid.base);
}

int txn_exists(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    xid = scoped_name(xid, NULL);
    return refuse(a, ASSENT_EXISTS, "%.*s exists with other content and is %s", (int)xid.size,
                  (const char *)xid.base, txn_status_name(t->status));
}

int txn_decided(struct apply *a, const struct txn *t)
{
    enum txn_status stands = txn_stands(t);
    bool open = t->status != TXN_STOPPED && (stands == TXN_ACTIVE || stands == TXN_RUNNING);
    if (t->outcome == TXN_OUTCOME_IN_DOUBT)
        return refuse(a, ASSENT_TXN_IN_DOUBT,
                      "the transaction is in doubt after a restore: an operator has to settle it");
    if (open && a->level >= 2)
        return refuse(a, ASSENT_CONFLICT, "the transaction is %s, and not decided",
                      txn_status_name(t->status));
    return refuse(a, ASSENT_TXN_DECIDED, "the transaction is %s", txn_status_name(t->status));
}

/* ---- decide, finish ---- */

void txn_finish(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->pending == 0);
    txn_move(t, t->status == TXN_ROLLING_BACK ? TXN_ROLLED_BACK : TXN_COMMITTED);
    t->finished_us = a->now_us;
    timer_set_removal(a, a->now_us + retention_us(a->txn), TIMER_RETENTION, xid);
}

void txn_decide(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to)
{
    if (t->deadline_us != 0 && !PLANTED(TIMEOUT_AFTER_COMMIT))
        timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    if (t->whole_due_us != 0)
        txn_whole_due(a, xid, t, (enum sm_op)0, 0);
    txn_get_kind(t)->decisions->end_first_phase(a, xid, t, to);
    txn_move(t, to);
    if (to == TXN_ROLLING_BACK && t->leaves_writes)
        txn_flag_left_writes(a, xid, t);
    t->token = a->token;
    t->decided_us = a->now_us;
    t->pending = to == TXN_COMMITTING ? t->confirmable : t->cancellable;
    txn_get_kind(t)->decisions->carry_out(a, xid, t);
}

void txn_turn(struct apply *a, struct txn *t, enum txn_status to)
{
    assert(t->status == TXN_COMMITTING || t->status == TXN_ROLLING_BACK);
    assert(to == TXN_COMMITTING || to == TXN_ROLLING_BACK);
    if (t->status == to)
        return;
    t->status = to;
    t->token = a->token;
    t->decided_us = a->now_us;
    t->deadline_us = 0; /* it is not late any more, and was not turned back for that */
    t->reason.size = 0;
}

void txn_vote(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->open_children == 0);
    if (!nest_inside(a->txn, t)) {
        txn_decide(a, xid, t, TXN_COMMITTING);
        return;
    }
    if (t->deadline_us != 0)
        timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    txn_move(t, TXN_PREPARING);
    t->token = a->token;
}

int txn_calls_change(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t headers_at,
                     uint32_t timeout_at, uint32_t base_at)
{
    const struct codec_node *headers = codec_at(a->command->args, headers_at);
    uint64_t base_ms = arg_uint(a->command, base_at, t->retry.base_ms);
    if (codec_size(headers) > 0) {
        int rv = branch_headers_check(a, headers);
        if (rv != ASSENT_OK)
            return rv;
        t->headers = true;
        branch_headers_put(a->txn, xid, headers);
    }
    t->call_timeout_ms = (uint32_t)arg_uint(a->command, timeout_at, t->call_timeout_ms);
    retry_base_set(&t->retry, base_ms);
    return ASSENT_OK;
}

static int refuse_commit(struct apply *a, const struct txn *t)
{
    const size_t prefix = sizeof(SM_REASON_UNPREPARED) - 1;
    if (a->level < LEVEL_UNPREPARED_NAMED || t->reason.size < prefix ||
        memcmp(t->reason.base, SM_REASON_UNPREPARED, prefix) != 0)
        return txn_decided(a, t);
    return refuse(a, ASSENT_TXN_DECIDED, "the transaction is %s; %.*s", txn_status_name(t->status),
                  (int)t->reason.size, (const char *)t->reason.base);
}

/* Commit.  A transaction that is committing or committed answers as the first commit did. */
int txn_commit(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_COMMIT_XID);
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (t.outcome == TXN_OUTCOME_IN_DOUBT)
        return txn_decided(a, &t);
    if (arg_bool(a->command, TXN_COMMIT_OVER, false) && seata_ended(a, xid, &t, TXN_COMMITTING))
        txn_save(a, xid, &t);
    enum txn_status stands = txn_stands(&t);
    bool two_phase = txn_get_traits(&t)->has_two_phases;
    if (arg_bool(a->command, TXN_COMMIT_KEEP, false) && (t.status != TXN_ACTIVE || !two_phase)) {
        if (two_phase && t.status == TXN_COMMITTING)
            txn_asked_again(a, xid, &t);
        return txn_answer(a, xid, &t);
    }
    MARK_IF(COMMIT_TOO_LATE, stands == TXN_ROLLING_BACK || stands == TXN_ROLLED_BACK);
    MARK_IF(COMMIT_AGAIN, stands == TXN_COMMITTING || stands == TXN_COMMITTED);
    if (t.status == TXN_STOPPED || stands == TXN_ROLLING_BACK || stands == TXN_ROLLED_BACK)
        return refuse_commit(a, &t);
    const int rv = txn_get_kind(&t)->decisions->commit(a, xid, &t);
    return rv == ASSENT_OK ? txn_answer(a, xid, &t) : rv;
}

void txn_back(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    doubt_clear(t); /* of a nested one: the transaction around it has been settled */
    txn_get_kind(t)->decisions->roll_back(a, xid, t, reason);
}

void txn_decide_rollback(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    txn_because(a, t, reason);
    txn_decide(a, xid, t, TXN_ROLLING_BACK);
    txn_save(a, xid, t);
}

struct assent_bytes txn_cut_error(const struct apply *a, struct assent_bytes error)
{
    return text_cut(error, a->level >= LEVEL_LONG_ERRORS ? TXN_ERROR_BYTES_MAX : TXN_TEXT_BYTES_OLD);
}

void txn_because(const struct apply *a, struct txn *t, struct assent_bytes reason)
{
    reason = text_cut(reason, a->level >= LEVEL_LONG_ERRORS ? TXN_REASON_BYTES_MAX : TXN_TEXT_BYTES_OLD);
    if (reason.size > 0)
        memmove(t->why, reason.base, reason.size);
    t->reason = (struct assent_bytes){t->why, reason.size};
    if (a->level >= LEVEL_MASKED)
        t->reason = mask_credentials(t->reason, t->why);
}

static int take_reported_outcome(struct apply *a, enum txn_outcome *outcome)
{
    const struct assent_bytes name = arg_bytes(a->command, TXN_ROLLBACK_OUTCOME);
    *outcome = TXN_OUTCOME_NONE;
    if (!arg_present(a->command, TXN_ROLLBACK_OUTCOME))
        return ASSENT_OK;
    if (bytes_equal(name, bytes_of("HEURISTIC")))
        *outcome = TXN_OUTCOME_HEURISTIC;
    else if (bytes_equal(name, bytes_of("UNVERIFIED")))
        *outcome = TXN_OUTCOME_UNVERIFIED;
    else
        return refuse(a, ASSENT_INVALID, "outcome: HEURISTIC or UNVERIFIED");
    if (!arg_present(a->command, TXN_ROLLBACK_REASON))
        return refuse(a, ASSENT_INVALID, "reason: an outcome needs one, for the operator who reviews it");
    return ASSENT_OK;
}

void txn_emit_outcome(struct apply *a, struct assent_bytes xid, const struct txn *t,
                      struct assent_bytes detail)
{
    struct sm_event event = {
        .kind = SM_EVENT_CALL, /* a successful call with a detail is a heuristic outcome */
        .xid = xid,
        .business_type = t->business_type,
        .mode = txn_mode_name(t->mode),
        .op = txn_stands(t) == TXN_COMMITTING || t->status == TXN_COMMITTED ? "confirm" : "cancel",
        .outcome = SM_OUTCOME_SUCCESS,
        .detail = detail,
    };
    apply_event(a, &event);
}

void txn_flag_left_writes(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    t->outcome = t->outcome > TXN_OUTCOME_HEURISTIC ? t->outcome : TXN_OUTCOME_HEURISTIC;
    t->error = bytes_of("a branch has written to a table without transactions, such as MyISAM, and its "
                        "rollback cannot undo that");
    txn_emit_outcome(a, xid, t, t->error);
}

void txn_flag(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_outcome outcome,
              struct assent_bytes error)
{
    if (outcome == TXN_OUTCOME_NONE)
        return;
    uint8_t masked[TXN_ERROR_BYTES_MAX];
    error = mask_credentials(txn_cut_error(a, error), masked);
    if (outcome <= t->outcome && bytes_equal(error, t->error))
        return;
    t->outcome = outcome > t->outcome ? outcome : t->outcome;
    t->error = error;
    txn_emit_outcome(a, xid, t, error);
    txn_save(a, xid, t);
    const enum txn_status was = t->was;
    const bool there = txn_load(a->txn, xid, t); /* so that it holds its own copy of the error */
    assert(there);
    t->was = was;
}

/* Roll back, for a reason that is kept.  Idempotent as commit is. */
int txn_rollback(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_ROLLBACK_XID);
    struct txn t;
    enum txn_outcome outcome;
    int rv = take_reported_outcome(a, &outcome);
    if (rv != ASSENT_OK)
        return rv;
    if (!txn_load(a->txn, xid, &t))
        return arg_present(a->command, TXN_ROLLBACK_CALLER_BRANCH)
                   ? on_demand_record_loss(a, xid, TXN_ROLLING_BACK)
                   : txn_not_found(a, xid);
    if (t.outcome == TXN_OUTCOME_IN_DOUBT)
        return txn_decided(a, &t);
    if (arg_bool(a->command, TXN_ROLLBACK_OVER, false) && seata_ended(a, xid, &t, TXN_ROLLING_BACK))
        txn_save(a, xid, &t);
    enum txn_status stands = txn_stands(&t);
    const struct txn_kind *kind = txn_get_kind(&t);
    bool turns = stands == TXN_ACTIVE && kind->traits->can_abort;
    if (arg_bool(a->command, TXN_ROLLBACK_KEEP, false) && !turns) {
        if (t.status == TXN_ROLLING_BACK && kind->traits->has_two_phases)
            txn_asked_again(a, xid, &t);
        return txn_answer(a, xid, &t);
    }
    /* for the one around it */
    bool waits = stands == TXN_PREPARING && !txn_awaits_caller(&t) && nest_inside(a->txn, &t);
    MARK_IF(ROLLBACK_TOO_LATE, stands == TXN_COMMITTING || stands == TXN_COMMITTED);
    if (t.status == TXN_STOPPED || stands == TXN_COMMITTING || stands == TXN_COMMITTED || waits)
        return txn_decided(a, &t);
    if ((rv = kind->decisions->check_rollback(a, xid, &t)) != ASSENT_OK)
        return rv;
    txn_flag(a, xid, &t, outcome, arg_bytes(a->command, TXN_ROLLBACK_REASON));
    if (PLANTED(ANSWER_BEFORE_SAVE) && stands == TXN_ACTIVE)
        t.status = TXN_ROLLING_BACK;
    else if (stands == TXN_ACTIVE || stands == TXN_RUNNING || stands == TXN_PREPARING) {
        const struct assent_bytes reason = arg_bytes(a->command, TXN_ROLLBACK_REASON);
        t.asked = true;
        if (arg_bool(a->command, TXN_ROLLBACK_OVER, false))
            seata_over(a, xid, &t);
        kind->decisions->take_rollback(a, xid, &t, reason);
    }
    history_store_failure(a, xid, arg_bytes(a->command, TXN_ROLLBACK_FAILED_BRANCH),
                          arg_bytes(a->command, TXN_ROLLBACK_FAILURE));
    return txn_answer(a, xid, &t);
}

/* The deadline of an active transaction has passed.  A decision clears the timer, so whatever
 * is found undecided here is rolled back, unless a lost cluster or its caller may have decided it. */
void txn_timer(struct apply *a, struct assent_bytes id)
{
    struct txn t;
    bool there = txn_load(a->txn, id, &t);
    assert(there && (t.status == TXN_ACTIVE || t.status == TXN_RUNNING));
    /* `id` may be borrowed from the store: keep it over the writes below */
    struct store_key xid;
    key_init(&xid);
    key_tail(&xid, id);
    if (t.restored && !txn_awaits_caller(&t)) {
        doubt_raise(a, key_bytes(&xid), &t);
        return;
    }
    char reason[64] = "timeout";
    if (t.style == SM_STYLE_DTM)
        snprintf(reason, sizeof(reason), "Timeout after %llu seconds",
                 (unsigned long long)(t.timeout_ms / 1000));
    txn_get_kind(&t)->decisions->time_out(a, key_bytes(&xid), &t, bytes_of(reason));
}

void txn_time_out(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    MARK(DEADLINE_DECIDES);
    if (PLANTED(DEADLINE_COMMITS) && t->status == TXN_ACTIVE)
        txn_vote(a, xid, t);
    else
        txn_back(a, xid, t, reason);
}

/* The retention of a finished transaction has passed: its branches go first, a bounded number
 * at a time, then the transaction itself. */
void txn_retention(struct apply *a, struct assent_bytes id)
{
    struct store_key xid;
    key_init(&xid);
    key_tail(&xid, id);
    struct txn t;
    if (!txn_load(a->txn, key_bytes(&xid), &t) || !txn_ended(t.status))
        return; /* a saga has turned back after its end: another end has another timer */
    int64_t kept_us = retention_us(a->txn), due_us = t.finished_us + kept_us;
    if (due_us > a->now_us) { /* it ended once more, or what has ended is kept longer now */
        timer_set_removal(a, due_us, TIMER_RETENTION, key_bytes(&xid));
        return;
    }
    if (nest_is_retained(a, key_bytes(&xid), &t) ||
        (a->level >= LEVEL_OUTCOMES_STAY && t.outcome != TXN_OUTCOME_NONE)) {
        timer_set_removal(a, a->now_us + kept_us, TIMER_RETENTION, key_bytes(&xid));
        return;
    }
    if (!t.shrunk && archive_needs_time(a->txn, t.finished_us)) {
        /* The wait doubles, so that a long outage costs few firings.  Leaving the queue ends it. */
        timer_set_removal(a, a->now_us + (a->now_us - t.finished_us), TIMER_RETENTION, key_bytes(&xid));
        return;
    }
    const bool wait = a->level >= LEVEL_REMOVALS_WAIT;
    if (!branch_remove_below(a->txn, key_bytes(&xid), BRANCH_KEY_NR,
                             wait ? TXN_REMOVE_ROWS : TXN_REMOVE_ROWS_OLD)) {
        timer_set_removal(a, wait ? due_us : a->now_us + 1000, TIMER_RETENTION, key_bytes(&xid));
        return;
    }
    nest_forget(a, key_bytes(&xid), &t);
    txn_rows_remove(a->txn, key_bytes(&xid), &t);
    txn_unindex_incarnation(a->txn, key_bytes(&xid), &t);
    txn_index_move(a->txn, key_bytes(&xid), &t, t.stored, (enum txn_status)0);
    txn_index_outcome(a->txn, key_bytes(&xid), &t, t.outcome, TXN_OUTCOME_NONE);
}

int query_txn_status(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, QUERY_TXN_STATUS_XID);
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (PLANTED(STATUS_BEHIND) && t.status == TXN_COMMITTED)
        t.status = TXN_COMMITTING;
    struct store_key nested;
    if (t.status != TXN_COMMITTED || !nest_final(a->txn, &t) ||
        !nest_find_unfinished(a->txn, xid, &t, &nested))
        return txn_answer(a, xid, &t);
    codec_map(a->out, answer_pairs(a, xid, &t) + 1);
    write_answer(a, xid, &t);
    codec_pair_text(a->out, "unfinishedNested", scoped_name(key_bytes(&nested), NULL));
    return ASSENT_OK;
}
