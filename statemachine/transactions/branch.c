/* Branches: their moves, how far each has come, and what the reports of calls change.  In TCC,
 * XA and AT:
 *
 *   REGISTERED --the decision--> CONFIRMING --phase_two_report()--> CONFIRMED
 *        '-------the decision--> CANCELLING --phase_two_report()--> CANCELLED
 *
 * Tries are drawn in two_phase.c, steps of a saga in saga.c, asynchronous ones in
 * acknowledge.c; branch_next has every move of all of them.
 *
 * A report names the attempt it is about.  Only the report of the attempt that is due counts;
 * every other one is past (the call was made twice, or by a deposed leader) and is refused
 * without effect. */
#include <stdio.h>

#include "common/mark.h"
#include "common/planted.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/message/ordering.h"
#include "statemachine/transactions/process/process.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/two_phase/phase_two.h"
#include "statemachine/transactions/two_phase/two_phase.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

#define BIT(n) (1u << (n))

static const uint16_t branch_next[BRANCH_STATUS_NR] = {
    [BRANCH_REGISTERED] =
        BIT(BRANCH_CONFIRMING) | BIT(BRANCH_CANCELLING) | BIT(BRANCH_EXECUTING) | BIT(BRANCH_TRYING),
    [BRANCH_CONFIRMING] = BIT(BRANCH_CONFIRMING) | BIT(BRANCH_CONFIRMED),
    [BRANCH_CANCELLING] = BIT(BRANCH_CANCELLING) | BIT(BRANCH_CANCELLED),
    [BRANCH_EXECUTING] = BIT(BRANCH_EXECUTING) | BIT(BRANCH_EXECUTED) | BIT(BRANCH_FAILED) |
                         BIT(BRANCH_ACCEPTED) |
                         BIT(BRANCH_COMPENSATING), /* nobody knows whether it happened */
    [BRANCH_ACCEPTED] =
        BIT(BRANCH_EXECUTED) | BIT(BRANCH_FAILED) | BIT(BRANCH_EXECUTING) | BIT(BRANCH_COMPENSATING),
    [BRANCH_TRYING] = BIT(BRANCH_TRYING) | BIT(BRANCH_TRIED) | BIT(BRANCH_FAILED) | BIT(BRANCH_CANCELLING),
    [BRANCH_TRIED] = BIT(BRANCH_CONFIRMING) | BIT(BRANCH_CANCELLING),
    [BRANCH_EXECUTED] = BIT(BRANCH_COMPENSATING),
    [BRANCH_FAILED] = BIT(BRANCH_EXECUTING) | BIT(BRANCH_TRYING) |       /* by an operator */
                      BIT(BRANCH_COMPENSATING) | BIT(BRANCH_CANCELLING), /* it may have done a part */
    [BRANCH_COMPENSATING] = BIT(BRANCH_COMPENSATING) | BIT(BRANCH_COMPENSATED),
};
static_assert(BRANCH_STATUS_NR <= 16, "branch_next holds one bit per status");

/* What an operation makes of a branch. */
static const struct {
    const char *name;
    enum txn_status during;
    enum branch_status doing, done;
} ops[] = {
    [SM_OP_CONFIRM] = {"confirm", TXN_COMMITTING, BRANCH_CONFIRMING, BRANCH_CONFIRMED},
    [SM_OP_CANCEL] = {"cancel", TXN_ROLLING_BACK, BRANCH_CANCELLING, BRANCH_CANCELLED},
    [SM_OP_ACTION] = {"action", TXN_RUNNING, BRANCH_EXECUTING, BRANCH_EXECUTED},
    [SM_OP_COMPENSATE] = {"compensate", TXN_ROLLING_BACK, BRANCH_COMPENSATING, BRANCH_COMPENSATED},
    [SM_OP_TRY] = {"try", TXN_RUNNING, BRANCH_TRYING, BRANCH_TRIED},
    [SM_OP_QUERY] = {"query", TXN_ACTIVE, (enum branch_status)0, (enum branch_status)0},
    [SM_OP_CALLBACK] = {"callback", TXN_ACTIVE, (enum branch_status)0, (enum branch_status)0},
};
static const char *const status_names[BRANCH_STATUS_NR] = {
    [BRANCH_REGISTERED] = "REGISTERED",
    [BRANCH_CONFIRMING] = "CONFIRMING",
    [BRANCH_CONFIRMED] = "CONFIRMED",
    [BRANCH_CANCELLING] = "CANCELLING",
    [BRANCH_CANCELLED] = "CANCELLED",
    [BRANCH_EXECUTING] = "EXECUTING",
    [BRANCH_EXECUTED] = "EXECUTED",
    [BRANCH_FAILED] = "FAILED",
    [BRANCH_COMPENSATING] = "COMPENSATING",
    [BRANCH_COMPENSATED] = "COMPENSATED",
    [BRANCH_ACCEPTED] = "ACCEPTED",
    [BRANCH_TRYING] = "TRYING",
    [BRANCH_TRIED] = "TRIED",
    [BRANCH_RECORDED] = "RECORDED",
};

const char *sm_op_name(enum sm_op op)
{
    assert(op >= SM_OP_CONFIRM && op < SM_OP_NR);
    return ops[op].name;
}

const char *branch_status_name(enum branch_status status)
{
    assert(status > 0 && status < BRANCH_STATUS_NR);
    return status_names[status];
}

enum branch_status branch_doing(enum sm_op op)
{
    return ops[op].doing;
}

enum branch_status branch_done(enum sm_op op)
{
    return ops[op].done;
}

enum sm_op branch_under_way(enum branch_status status)
{
    for (enum sm_op op = SM_OP_CONFIRM; op < SM_OP_NR; op++)
        if (ops[op].doing != 0 && ops[op].doing == status)
            return op;
    return (enum sm_op)0;
}

void branch_move(struct branch_progress *p, enum branch_status to)
{
    assert(p->status > 0 && p->status < BRANCH_STATUS_NR);
    assert(branch_next[p->status] & BIT(to));
    p->status = to;
    p->corrected = false;
}

/* ---- progress and reports ---- */

enum { PROGRESS_FORMAT = 2, PROGRESS_FORMAT_HISTORY = 3 /* the same, with a history after `finished_us` */ };
enum { PROGRESS_IS_CORRECTED = 1, PROGRESS_IS_LATE = 2, PROGRESS_IS_OUT_OF_TURN = 4 };

static bool is_history_empty(const struct branch_history *history)
{
    return history->ran_us == 0 && history->undo == BRANCH_UNDO_NONE && history->skipped == 0 &&
           !history->has_failed;
}

static void encode_history(struct row_writer *w, const struct branch_history *history)
{
    row_put_u64(w, (uint64_t)history->ran_us);
    row_put_u8(w, (uint8_t)history->undo);
    row_put_u8(w, (uint8_t)history->skipped);
    row_put_u8(w, history->has_failed);
    if (history->has_failed)
        row_put_bytes(w, (struct assent_bytes){history->failure, history->failure_size});
}

static void decode_history(struct assent_bytes *row, struct branch_history *history)
{
    history->ran_us = (int64_t)row_take_u64(row);
    history->undo = (enum branch_undo)row_take_u8(row);
    history->skipped = (enum sm_op)row_take_u8(row);
    history->has_failed = row_take_u8(row) != 0;
    row_require(history->undo < BRANCH_UNDO_NR && history->skipped < SM_OP_NR);
    if (!history->has_failed)
        return;
    const struct assent_bytes failure = row_take_bytes(row);
    row_require(failure.size <= sizeof history->failure);
    history->failure_size = (uint16_t)failure.size;
    if (failure.size > 0)
        memcpy(history->failure, failure.base, failure.size);
}

size_t branch_find_history_time(struct assent_bytes row)
{
    return row_take_u8(&row) == PROGRESS_FORMAT_HISTORY ? BRANCH_PROGRESS_TIME_AT + sizeof(uint64_t) : 0;
}

void branch_progress_decode(struct assent_bytes row, struct branch_progress *p)
{
    uint64_t format = row_take_u8(&row);
    row_require(format == PROGRESS_FORMAT || format == PROGRESS_FORMAT_HISTORY);
    *p = (struct branch_progress){0};
    p->status = (enum branch_status)row_take_u8(&row);
    p->attempts = row_take_u32(&row);
    p->next_due_us = (int64_t)row_take_u64(&row);
    p->finished_us = (int64_t)row_take_u64(&row);
    if (format == PROGRESS_FORMAT_HISTORY)
        decode_history(&row, &p->history);
    p->error = row_take_bytes(&row);
    p->action = (enum sm_outcome)row_take_u8(&row);
    p->errors = row_take_u32(&row);
    p->waiting = row_take_u32(&row);
    p->acknowledge_us = row.size > 0 ? (int64_t)row_take_u64(&row) : 0;
    p->ongoing = row.size > 0 ? row_take_u32(&row) : 0;
    p->outcome = row.size > 0 ? (enum txn_outcome)row_take_u8(&row) : TXN_OUTCOME_NONE;
    const uint8_t marks = row.size > 0 ? row_take_u8(&row) : 0;
    p->corrected = (marks & PROGRESS_IS_CORRECTED) != 0;
    p->is_late = (marks & PROGRESS_IS_LATE) != 0;
    p->is_out_of_turn = (marks & PROGRESS_IS_OUT_OF_TURN) != 0;
    p->token = row.size > 0 ? row_take_u64(&row) : 0;
    row_require(row.size == 0 && (p->status != 0 || format == PROGRESS_FORMAT_HISTORY));
}

bool branch_progress_read(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                          struct branch_progress *p)
{
    struct store_key k;
    struct assent_bytes row;
    branch_key(&k, xid, BRANCH_KEY_PROGRESS, ordinal);
    if (store_get(store, STORE_BRANCHES, key_bytes(&k), &row))
        branch_progress_decode(row, p);
    else
        *p = (struct branch_progress){0};
    return p->status != 0;
}

void branch_progress_load(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                          const struct txn *t, const struct branch_plan *plan, struct branch_progress *p)
{
    enum txn_status stands = txn_stands(t);
    if (stands == TXN_ACTIVE && t->mode != TXN_MODE_WORKFLOW) {
        *p = (struct branch_progress){.status = BRANCH_REGISTERED};
        return;
    }
    if (branch_progress_read(store, xid, ordinal, p))
        return;
    p->status = BRANCH_REGISTERED;
    if (txn_is_waiting(t) && !phase_two_is_released(t, plan))
        return;
    if (stands == TXN_RUNNING || stands == TXN_PREPARING) {
        if (t->two_phase.execute)
            try_progress(t, plan, ordinal, p);
        return;
    }
    if (t->mode == TXN_MODE_SAGA || (t->mode == TXN_MODE_MESSAGE && t->status == TXN_ROLLED_BACK))
        return;
    enum sm_op op = phase_two_op(t);
    if (plan->url[op].size == 0) {
        branch_move(p, ops[op].doing);
        branch_move(p, ops[op].done);
        p->finished_us = t->decided_us;
    } else if (!txn_in_order(t) || ordinal == t->cursor || phase_two_aside(t, plan)) { /* its turn has come */
        branch_move(p, ops[op].doing);
        p->next_due_us = stands == t->status ? phase_two_due_us(t) : 0;
    }
}

void branch_progress_clear(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal)
{
    struct store_key k;
    branch_key(&k, xid, BRANCH_KEY_PROGRESS, ordinal);
    usage_del(store, STORE_BRANCHES, key_bytes(&k));
}

void branch_progress_reset(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                           const struct txn *t, const struct branch_history *history)
{
    if (is_history_empty(history))
        branch_progress_clear(store, xid, ordinal);
    else
        branch_progress_put(store, xid, ordinal, t, &(struct branch_progress){.history = *history});
}

bool branch_progress_kept(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal)
{
    struct branch_progress p;
    return branch_progress_read(store, xid, ordinal, &p);
}

void branch_progress_put(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                         const struct txn *t, const struct branch_progress *p)
{
    (void)t;
    uint8_t room[72 + BRANCH_FAILURE_BYTES_MAX + TXN_ERROR_BYTES_MAX];
    struct row_writer w = {room, 0, sizeof(room)};
    const bool has_history = !is_history_empty(&p->history);
    row_put_u8(&w, has_history ? PROGRESS_FORMAT_HISTORY : PROGRESS_FORMAT);
    row_put_u8(&w, (uint8_t)p->status);
    row_put_u32(&w, p->attempts);
    row_put_u64(&w, (uint64_t)p->next_due_us);
    row_put_u64(&w, (uint64_t)p->finished_us);
    if (has_history)
        encode_history(&w, &p->history);
    row_put_bytes(&w, p->error);
    row_put_u8(&w, (uint8_t)p->action);
    row_put_u32(&w, p->errors);
    row_put_u32(&w, p->waiting);
    const int marks = (p->corrected ? PROGRESS_IS_CORRECTED : 0) | (p->is_late ? PROGRESS_IS_LATE : 0) |
                      (p->is_out_of_turn ? PROGRESS_IS_OUT_OF_TURN : 0);
    const bool has_marks = marks != 0 || p->token != 0;
    const bool has_outcome = p->outcome != TXN_OUTCOME_NONE || has_marks;
    if (p->acknowledge_us != 0 || p->ongoing != 0 || has_outcome)
        row_put_u64(&w, (uint64_t)p->acknowledge_us);
    if (p->ongoing != 0 || has_outcome)
        row_put_u32(&w, p->ongoing);
    if (has_outcome)
        row_put_u8(&w, (uint8_t)p->outcome);
    if (has_marks)
        row_put_u8(&w, (uint8_t)marks);
    if (p->token != 0)
        row_put_u64(&w, p->token);
    struct store_key k;
    branch_key(&k, xid, BRANCH_KEY_PROGRESS, ordinal);
    usage_put(store, STORE_BRANCHES, key_bytes(&k), row_written(&w));
}

void branch_call_again(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal,
                       struct assent_bytes name, struct branch_progress *p, enum sm_op op, int64_t due_us)
{
    const uint64_t token = p->token > t->token ? p->token : t->token;
    if (t->mode == TXN_MODE_SAGA && a->level >= LEVEL_RELEASE_0_6)
        p->token = token;
    p->next_due_us = due_us;
    branch_progress_put(a->txn, xid, ordinal, t, p);
    work_put(a, due_us, xid, name, op, p->attempts, token, ordinal);
    if (t->message.delayed)
        work_hold(a->txn, due_us, xid, name);
}

const struct retry_policy *branch_retry(const struct txn *t, const struct branch_plan *p)
{
    return p != NULL && p->retry.base_ms > 0 ? &p->retry : &t->retry;
}

int64_t branch_back_off_us(const struct txn *t, const struct branch_plan *p, uint32_t ordinal,
                           uint32_t attempt)
{
    return retry_wait_us(branch_retry(t, p), attempt, t->token + ordinal * UINT64_C(0x9e3779b97f4a7c15));
}

bool branch_given_up(const struct branch_plan *plan, const struct branch_progress *p)
{
    return plan->retry.limit > 0 && p->errors >= plan->retry.limit;
}

void branch_suspend(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                    struct branch_progress *p, struct assent_bytes name, enum sm_op op)
{
    char reason[ASSENT_NAME_BYTES_MAX + TXN_ERROR_BYTES_MAX + 64];
    p->next_due_us = 0;
    branch_progress_put(a->txn, xid, ordinal, t, p);
    char times[24] = "once";
    if (p->errors != 1 || a->level < LEVEL_FAILED_ONCE)
        snprintf(times, sizeof(times), "%u times", p->errors);
    snprintf(reason, sizeof(reason), "%s of %.*s failed %s: %.*s", sm_op_name(op), (int)name.size,
             (const char *)name.base, times, (int)p->error.size, (const char *)p->error.base);
    txn_suspend(a, xid, t, bytes_of(reason));
}

void branch_done_next(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                      enum sm_op op)
{
    if (t->mode == TXN_MODE_SAGA)
        saga_go_on(a, xid, t, ordinal, op);
    else if (op == SM_OP_TRY)
        try_done(a, xid, t, ordinal);
    else
        phase_two_done(a, xid, t, ordinal);
}

int64_t branch_wait_us(const struct txn *t, const struct branch_plan *p, uint32_t ordinal,
                       const struct branch_progress *progress)
{
    uint32_t n = progress->errors + progress->ongoing;
    if (n > 0 && t->style != SM_STYLE_DTM)
        n--;
    int64_t wait_us = branch_back_off_us(t, p, ordinal, n);
    return wait_us > progress->asked_for_us ? wait_us : progress->asked_for_us;
}

static int report_stale(struct apply *a, const char *what)
{
    return refuse(a, ASSENT_REPORT_STALE, "%s", what);
}

static void call_event(struct apply *a, struct assent_bytes xid, const struct txn *t, const struct report *r,
                       struct assent_bytes url)
{
    struct sm_event event = {
        .kind = SM_EVENT_CALL,
        .xid = xid,
        .business_type = t->business_type,
        .mode = txn_mode_name(t->mode),
        .branch = r->branch,
        .op = ops[r->op].name,
        .outcome = r->outcome,
        .attempts = r->attempt + 1,
        .failures = t->failures,
        .detail = r->error,
        .url = url,
    };
    apply_event(a, &event);
}

void branch_event(struct apply *a, struct assent_bytes xid, const struct txn *t, struct assent_bytes branch,
                  enum branch_status status)
{
    struct sm_event event = {
        .kind = SM_EVENT_BRANCH,
        .xid = xid,
        .business_type = t->business_type,
        .mode = txn_mode_name(t->mode),
        .branch = branch,
        .status = branch_status_name(status),
    };
    apply_event(a, &event);
}

/* Take the result of a call of the transaction as a whole. */
static int whole_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r)
{
    enum sm_op op = t->mode == TXN_MODE_WORKFLOW ? SM_OP_CALLBACK : SM_OP_QUERY;
    const bool is_open = t->status == TXN_ACTIVE || delegate_is_open(t);
    if (!is_open || t->whole_due_us == 0 || t->whole_attempts != r->attempt || r->op != op)
        return report_stale(a, "the transaction is not in that phase");
    if (delegate_is_open(t))
        delegate_take_report(a, xid, t, r);
    else if (r->op == SM_OP_QUERY)
        message_query_report(a, xid, t, r);
    else
        workflow_callback_report(a, xid, t, r);
    return ASSENT_OK;
}

/* Take the result of a run or an undo. */
static int report_process(struct apply *a, struct txn *t, const struct report *r)
{
    if (t->whole_due_us == 0 || t->whole_attempts != r->attempt || r->op != txn_get_whole_op(t))
        return report_stale(a, "the transaction is not in that phase");
    process_take_report(a, r->xid, t, r);
    if (r->outcome != SM_OUTCOME_SUCCESS && t->failures > 0)
        call_event(a, r->xid, t, r, (struct assent_bytes){NULL, 0});
    return ASSENT_OK;
}

/* The call may have had the URL and payload from before a correction.  Its failure therefore counts towards
 * neither the back-off nor a retry limit, and the corrected call is due at once. */
static void repeat_corrected_call(struct apply *a, struct txn *t, uint32_t ordinal, struct branch_progress *p,
                                  const struct report *r)
{
    work_clear(a->txn, p->next_due_us, r->xid, r->branch);
    p->corrected = false;
    p->attempts++;
    p->errors = p->ongoing = 0;
    p->error = txn_cut_error(a, r->error);
    branch_call_again(a, r->xid, t, ordinal, r->branch, p, r->op, a->now_us);
    txn_save(a, r->xid, t);
}

/* The call does not count as done, so an operator can repeat it, skip it or roll back. */
static void suspend_for_result(struct apply *a, struct txn *t, const struct report *r)
{
    char reason[ASSENT_NAME_BYTES_MAX + 96];
    snprintf(reason, sizeof reason,
             "the result of %.*s exceeds the limit of %u KiB, and another branch needs it",
             (int)r->branch.size, (const char *)r->branch.base, (unsigned)RESULT_BYTES_MAX / 1024);
    txn_suspend(a, r->xid, t, bytes_of(reason));
}

static bool has_left_writes(const struct apply *a, const struct report *r)
{
    return a->level >= LEVEL_RELEASE_0_6 && r->op == SM_OP_TRY && r->certainty == SM_HEURISTIC;
}

static bool may_have_left_writes(const struct apply *a, const struct report *r)
{
    return a->level >= LEVEL_REPEATED_TRIES && r->op == SM_OP_TRY && r->certainty == SM_UNVERIFIED;
}

/* Flag what an interrupted try may have written, whether or not the report is stale.  True: flagged. */
static bool flag_interrupted_try(struct apply *a, const struct report *r)
{
    struct txn t;
    if (!txn_load(a->txn, r->xid, &t) || t.shrunk || t.outcome > TXN_OUTCOME_UNVERIFIED)
        return false;
    txn_flag(a, r->xid, &t, TXN_OUTCOME_UNVERIFIED, bytes_of(SM_TRY_INTERRUPTED_ERROR));
    return true;
}

/* Note a try's write to a table without transactions, whether or not the report is stale.  A try that has failed
 * has been rolled back already, even if a later attempt commits.  True: noted. */
static bool note_left_writes(struct apply *a, const struct report *r)
{
    struct txn t;
    if (may_have_left_writes(a, r))
        return flag_interrupted_try(a, r);
    if (!has_left_writes(a, r) || !txn_load(a->txn, r->xid, &t) || t.shrunk)
        return false;
    t.leaves_writes = true;
    if (r->outcome != SM_OUTCOME_SUCCESS || txn_stands(&t) == TXN_ROLLING_BACK || t.status == TXN_ROLLED_BACK)
        txn_flag_left_writes(a, r->xid, &t);
    txn_save(a, r->xid, &t);
    return true;
}

static int branch_report_one(struct apply *a, const struct report *r)
{
    struct assent_bytes xid = r->xid, name = r->branch;
    struct txn t;
    uint32_t ordinal;
    struct branch_plan plan;
    struct branch_progress p;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (r->op == 0 || r->op >= SM_OP_NR)
        return refuse(a, ASSENT_INVALID, "op: a number of enum sm_op");
    if (t.process.is_process)
        return report_process(a, &t, r);
    bool whole = r->op == SM_OP_QUERY || r->op == SM_OP_CALLBACK;
    if (!whole) {
        /* Only a call that has not succeeded needs the retry policy, which follows the payload. */
        if (!(r->outcome == SM_OUTCOME_SUCCESS ? branch_load_head : branch_load)(a->txn, xid, name, &ordinal,
                                                                                 &plan))
            return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)name.size,
                          (const char *)name.base);
        if (!branch_has(&plan, (int)r->op))
            return refuse(a, ASSENT_INVALID, "op: %s or %s", ops[plan.forward].name,
                          ops[plan.forward + 1].name);
        bool delivery = t.mode == TXN_MODE_MESSAGE && t.status == TXN_COMMITTING;
        MARK_IF(REPORT_OF_OTHER_PHASE, t.status != ops[r->op].during && !delivery);
        if (t.status != ops[r->op].during && !delivery)
            return report_stale(a, "the transaction is not in that phase");
        branch_progress_load(a->txn, xid, ordinal, &t, &plan, &p);
        if (PLANTED(REPORT_COUNTS_TWICE) && p.status == ops[r->op].done &&
            (r->op == SM_OP_CONFIRM || r->op == SM_OP_CANCEL)) {
            phase_two_done(a, xid, &t, ordinal);
            txn_save(a, xid, &t);
            return ASSENT_OK;
        }
        MARK_IF(REPORT_TWICE, p.status != ops[r->op].doing);
        if (p.status != ops[r->op].doing || p.acknowledge_us != 0)
            return report_stale(a, "the branch has answered already");
        MARK_IF(REPORT_OF_OTHER_ATTEMPT, p.attempts != r->attempt);
        if (p.attempts != r->attempt)
            return report_stale(a, "another attempt is due");
        if (r->turn != SM_TURN_NONE && seata_follow(a, xid, &t, r->turn == SM_TURN_ENDED)) {
            txn_save(a, xid, &t);
            return ASSENT_OK;
        }
        if (r->outcome == SM_OUTCOME_SUCCESS && t.status == TXN_RUNNING &&
            result_is_missing(a, xid, &t, ordinal)) {
            suspend_for_result(a, &t, r);
            return ASSENT_OK;
        }
    }
    /* A call that was accepted did what it should; its outcome is still to come. */
    bool well = r->outcome == SM_OUTCOME_SUCCESS || (!whole && branch_accepts(&plan, r));
    /* So is one that is under way; DTM counts it, and waits the same time again. */
    bool ongoing = r->outcome == SM_OUTCOME_ONGOING && a->level >= 2 && t.style != SM_STYLE_DTM;
    /* It is done, but the database had done otherwise before, and says so. */
    bool heuristic = r->outcome == SM_OUTCOME_SUCCESS && (r->error.size > 0 || r->certainty != SM_CERTAIN) &&
                     a->level >= 3 && !has_left_writes(a, r) && !may_have_left_writes(a, r);
    const bool may_flag = r->op == SM_OP_CONFIRM || r->op == SM_OP_CANCEL ||
                          (r->op == SM_OP_COMPENSATE && a->level >= LEVEL_RELEASE_0_6);
    if (heuristic && a->level >= LEVEL_OUTCOMES && may_flag) {
        p.outcome = r->certainty == SM_UNVERIFIED ? TXN_OUTCOME_UNVERIFIED : TXN_OUTCOME_HEURISTIC;
        t.outcome = p.outcome > t.outcome ? p.outcome : t.outcome;
    }
    bool changed = t.failures > 0 || !well || heuristic;
    t.failures = well || ongoing ? 0 : t.failures + (t.failures < UINT32_MAX);
    if (!whole) {
        p.asked_for_us = r->asked_for_us;
        p.ongoing += ongoing;
    }
    if (!well || heuristic) {
        t.error = txn_cut_error(a, r->error);
        call_event(a, xid, &t, r, whole ? (struct assent_bytes){NULL, 0} : plan.url[r->op]);
    }
    if (whole)
        return whole_report(a, xid, &t, r);
    const bool refused = r->outcome == SM_OUTCOME_FAILURE && t.status == TXN_RUNNING; /* that is final */
    if (p.corrected && !well && !refused) {
        repeat_corrected_call(a, &t, ordinal, &p, r);
        return ASSENT_OK;
    }
    enum txn_status before = t.status;
    uint32_t pending = t.pending;
    history_note_report(a, &p, r);
    if (t.mode == TXN_MODE_SAGA)
        saga_report(a, xid, &t, ordinal, &plan, &p, r);
    else if (r->op == SM_OP_TRY)
        try_report(a, xid, &t, ordinal, &plan, &p, r);
    else
        phase_two_report(a, xid, &t, ordinal, &plan, &p, r);
    bool saved = a->level >= LEVEL_FEWER_ROWS && t.mode == TXN_MODE_SAGA && r->outcome == SM_OUTCOME_SUCCESS;
    if (!saved && (changed || t.status != before || t.pending != pending))
        txn_save(a, xid, &t);
    if (r->outcome == SM_OUTCOME_SUCCESS)
        ordering_flag_restored(a, xid, &t, r->certainty == SM_UNVERIFIED);
    return ASSENT_OK;
}

static struct report report_take(const struct codec_node *args)
{
    const struct codec_node *outcome = codec_at(args, BRANCH_REPORT_OUTCOME);
    uint64_t op = codec_as_uint(codec_at(args, BRANCH_REPORT_OP));
    struct report r = {
        .xid = codec_as_bytes(codec_at(args, BRANCH_REPORT_XID)),
        .branch = codec_as_bytes(codec_at(args, BRANCH_REPORT_BRANCH)),
        .op = (enum sm_op)op,
        .attempt = (uint32_t)codec_as_uint(codec_at(args, BRANCH_REPORT_ATTEMPT)),
        .outcome =
            codec_as_bool(codec_at(args, BRANCH_REPORT_SUCCESS)) ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR,
        .error = codec_as_bytes(codec_at(args, BRANCH_REPORT_ERROR)),
        .asked_for_us = (int64_t)codec_as_uint(codec_at(args, BRANCH_REPORT_RETRY_AFTER_MS)) * 1000,
        .turn = (enum sm_turn)codec_as_uint(codec_at(args, BRANCH_REPORT_TURN)),
        .certainty = (enum sm_certainty)codec_as_uint(codec_at(args, BRANCH_REPORT_CERTAINTY)),
        .work = (enum reported_work)codec_as_uint(codec_at(args, BRANCH_REPORT_WORK)),
        .result = codec_as_bytes(codec_at(args, BRANCH_REPORT_RESULT)),
    };
    if (codec_kind(outcome) == CODEC_UINT && codec_as_uint(outcome) != 0)
        r.outcome = (enum sm_outcome)codec_as_uint(outcome);
    return r;
}

/* Store the response that a report brings, whether or not the report is stale.  True: stored. */
static bool store_result(struct apply *a, const struct codec_node *args, const struct report *r)
{
    const struct sm_result result = {
        .branch = r->branch,
        .kind = (enum sm_result_kind)codec_as_uint(codec_at(args, BRANCH_REPORT_RESULT_KIND)),
        .value = codec_as_bytes(codec_at(args, BRANCH_REPORT_RESULT)),
    };
    return r->outcome == SM_OUTCOME_SUCCESS && (r->op == SM_OP_ACTION || r->op == SM_OP_TRY) &&
           result_offer(a, r->xid, &result);
}

/* Take the result of a call of the executor. */
int branch_report(struct apply *a)
{
    struct report r = report_take(a->command->args);
    const bool stored = store_result(a, a->command->args, &r) || note_left_writes(a, &r);
    const int rv = branch_report_one(a, &r);
    return stored ? ASSENT_OK : rv; /* a refusal changes nothing */
}

/* An application has ended one branch at an application resource, after either decision. */
static int finish_branch(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const struct assent_bytes name = arg_bytes(a->command, TXN_FINISHED_BRANCH),
                              outcome = arg_bytes(a->command, TXN_FINISHED_OUTCOME);
    struct report done = {.xid = xid,
                          .branch = name,
                          .op = phase_two_op(t),
                          .outcome = SM_OUTCOME_SUCCESS,
                          .error = arg_bytes(a->command, TXN_FINISHED_ERROR)};
    struct branch_plan plan;
    struct branch_progress p;
    struct sm_resource resource;
    uint32_t ordinal;
    if (bytes_equal(outcome, bytes_of("HEURISTIC")))
        done.certainty = SM_HEURISTIC;
    else if (bytes_equal(outcome, bytes_of("UNVERIFIED")))
        done.certainty = SM_UNVERIFIED;
    else if (outcome.size > 0 || done.error.size > 0)
        return refuse(a, ASSENT_INVALID, "outcome: HEURISTIC or UNVERIFIED");
    if (t->shrunk) /* every branch has been reported */
        return txn_answer(a, xid, t);
    if (!branch_load(a->txn, xid, name, &ordinal, &plan))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)name.size, (const char *)name.base);
    if (!resource_load(a->txn, database_of(plan.url[SM_OP_CONFIRM]), &resource) ||
        !sm_resource_is_application(&resource))
        return refuse(a, ASSENT_CONFLICT, "the branch is not at an application resource");
    if (t->status != TXN_COMMITTING && t->status != TXN_ROLLING_BACK && !txn_ended(t->status))
        return refuse(a, ASSENT_CONFLICT, "the transaction is %s", txn_status_name(t->status));
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    done.attempt = p.attempts;
    (void)branch_report_one(a, &done); /* stale: it has been reported, or its turn has not come */
    bool there = txn_load(a->txn, xid, t);
    assert(there);
    return txn_answer(a, xid, t);
}

/* The application has committed its branches at databases itself: as if each had been called. */
int txn_finished(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_FINISHED_XID);
    struct txn t;
    struct branch_plan plan;
    struct branch_progress p;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (arg_present(a->command, TXN_FINISHED_BRANCH))
        return finish_branch(a, xid, &t);
    if (arg_present(a->command, TXN_FINISHED_OUTCOME) || arg_present(a->command, TXN_FINISHED_ERROR))
        return refuse(a, ASSENT_INVALID, "branch: outcome and error are those of one branch");
    if (t.mode != TXN_MODE_XA || (t.status != TXN_COMMITTING && t.status != TXN_COMMITTED))
        return refuse(a, ASSENT_CONFLICT, "the transaction is %s %s", txn_mode_name(t.mode),
                      txn_status_name(t.status));
    for (uint32_t i = 0; i < t.branches && t.status == TXN_COMMITTING; i++) {
        if (!branch_plan_load_head(a->txn, xid, i, &plan) || !database_has(&plan))
            continue;
        branch_progress_load(a->txn, xid, i, &t, &plan, &p);
        uint8_t name[ASSENT_NAME_BYTES_MAX]; /* the plan is the store's, and it is written to */
        memcpy(name, plan.name.base, plan.name.size);
        const struct report done = {.xid = xid,
                                    .branch = {name, plan.name.size},
                                    .op = SM_OP_CONFIRM,
                                    .attempt = p.attempts,
                                    .outcome = SM_OUTCOME_SUCCESS};
        (void)branch_report_one(a, &done); /* one that was called meanwhile has answered */
        bool there = txn_load(a->txn, xid, &t);
        assert(there);
    }
    return txn_answer(a, xid, &t);
}

/* Take several results at a time: a stale one is passed over.  Answers how many counted. */
int branch_reports(struct apply *a)
{
    const struct codec_node *list = codec_at(a->command->args, BRANCH_REPORTS_REPORTS);
    uint64_t counted = 0;
    for (uint32_t i = 0; i < codec_size(list); i++) {
        struct report r = report_take(codec_at(list, i));
        store_result(a, codec_at(list, i), &r);
        (void)note_left_writes(a, &r);
        counted += branch_report_one(a, &r) == ASSENT_OK;
    }
    codec_map(a->out, 1);
    codec_pair_uint(a->out, "counted", counted);
    return ASSENT_OK;
}
