/* Branches: their moves, and how far each has come.  In TCC,
 * XA and AT:
 *
 *   REGISTERED --the decision--> CONFIRMING --phase_two_report()--> CONFIRMED
 *        '-------the decision--> CANCELLING --phase_two_report()--> CANCELLED
 *
 * Tries are drawn in two_phase.c, steps of a saga in saga.c, asynchronous ones in
 * acknowledge.c; branch_next has every move of all of them. */
#include <stdio.h>

#include "statemachine/shared/usage.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/suspend.h"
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

enum txn_status branch_find_phase(enum sm_op op)
{
    return ops[op].during;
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

/* ---- progress ---- */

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
    if (stands == TXN_ACTIVE && txn_get_traits(t)->calls_branches) {
        *p = (struct branch_progress){.status = BRANCH_REGISTERED};
        return;
    }
    if (branch_progress_read(store, xid, ordinal, p))
        return;
    p->status = BRANCH_REGISTERED;
    txn_get_kind(t)->branches->derive_progress(t, plan, ordinal, p);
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
    if (txn_get_traits(t)->runs_steps && a->level >= LEVEL_RELEASE_0_6)
        p->token = token;
    p->next_due_us = due_us;
    branch_progress_put(a->txn, xid, ordinal, t, p);
    work_put(a, due_us, xid, name, op, p->attempts, token, ordinal);
    if (txn_holds_calls(t))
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

int64_t branch_wait_us(const struct txn *t, const struct branch_plan *p, uint32_t ordinal,
                       const struct branch_progress *progress)
{
    uint32_t n = progress->errors + progress->ongoing;
    if (n > 0 && t->style != SM_STYLE_DTM)
        n--;
    int64_t wait_us = branch_back_off_us(t, p, ordinal, n);
    return wait_us > progress->asked_for_us ? wait_us : progress->asked_for_us;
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
