/* Transactions that wait for an operator, of every mode.
 *
 *   ACTIVE, RUNNING, COMMITTING, ROLLING_BACK
 *     |        |
 *     |  txn_suspend()
 *     |        v
 *     |    SUSPENDED --txn_unsuspend()--> where it was
 *     |        |  '----txn_back()-------> ROLLING_BACK
 *     '--------'-------txn_stop()-------> STOPPED
 *
 * While it waits nothing of it is due: no call, no deadline, and a call that was under way may
 * be reported only after it has been made again.  The results of its branches stay as they are,
 * read through `suspended_from`.  Going on calls at once what has not succeeded and nothing
 * else, so that an operator who has repaired a participant loses no work; waits and limits of
 * retries are counted afresh.
 *
 * A decision keeps its token: participants see the same one before and after.  What was not
 * decided gets a new one, larger than that of any call made before, and so does an asynchronous step. */
#include "common/mark.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/decision.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/message/delay.h"
#include "statemachine/transactions/message/ordering.h"
#include "statemachine/transactions/process/process.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/two_phase/phase_two.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

enum txn_status txn_stands(const struct txn *t)
{
    return t->status == TXN_SUSPENDED || t->status == TXN_STOPPED ? t->suspended_from : t->status;
}

/* Of calls that go strictly one after the other, only one is under way.  Steps of a saga keep
 * their order in their statuses. */
static bool its_turn(const struct txn *t, uint32_t i, const struct branch_plan *plan)
{
    bool tries = txn_stands(t) == TXN_RUNNING;
    bool at_once = tries ? t->order == TXN_PARALLEL : !txn_in_order(t);
    return t->mode == TXN_MODE_SAGA || at_once || i == t->cursor || (!tries && phase_two_aside(t, plan));
}

/* A branch with its name kept over the writes that follow. */
struct kept {
    struct branch_plan plan;
    struct branch_progress p;
    struct store_key name;
    uint8_t error[TXN_ERROR_BYTES_MAX];
};

static void kept_load(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                      struct kept *k)
{
    bool there = branch_plan_load_wait(a->txn, xid, i, &k->plan);
    assert(there);
    branch_progress_load(a->txn, xid, i, t, &k->plan, &k->p);
    assert(k->p.error.size <= TXN_ERROR_BYTES_MAX);
    if (k->p.error.size > 0)
        memcpy(k->error, k->p.error.base, k->p.error.size);
    k->p.error.base = k->error;
    key_init(&k->name);
    key_tail(&k->name, k->plan.name);
}

/* Nothing is due any more. */
static void quiet(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct kept k;
    if (t->deadline_us != 0 && (t->status == TXN_ACTIVE || t->status == TXN_RUNNING))
        timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    txn_whole_due(a, xid, t, SM_OP_QUERY, 0);
    for (uint32_t i = 0; i < t->branches && t->status != TXN_ACTIVE; i++) {
        kept_load(a, xid, t, i, &k);
        if (k.p.acknowledge_us != 0) { /* an acknowledgement counts all the same */
            branch_accept_end(a, xid, i, &k.p);
            branch_progress_put(a->txn, xid, i, t, &k.p);
        }
        if (k.p.next_due_us == 0 || !its_turn(t, i, &k.plan))
            continue;
        work_clear(a->txn, k.p.next_due_us, xid, key_bytes(&k.name));
        k.p.next_due_us = 0;
        branch_progress_put(a->txn, xid, i, t, &k.p);
    }
}

/* An operator's pause is on record as his act; this is the record of what the
 * rules suspended. */
static void suspend_record(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (a->command != NULL &&
        (a->command->type == COMMAND_TXN_ACT || a->command->type == COMMAND_TXN_ACT_MANY))
        return;
    struct audit entry = {.by = bytes_of(AUDIT_BY_CLUSTER),
                          .act = bytes_of("suspend"),
                          .reason = text_cut(t->reason, AUDIT_REASON_BYTES_MAX),
                          .xid = xid,
                          .before = t->suspended_from,
                          .after = t->status};
    audit_put(a, &entry);
}

void txn_suspend(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    MARK(SUSPENDED);
    quiet(a, xid, t);
    t->suspended_from = t->status;
    txn_because(a, t, reason);
    txn_move(t, TXN_SUSPENDED);
    txn_save(a, xid, t);
    suspend_record(a, xid, t);
}

void txn_stop(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(!txn_ended(t->status));
    if (t->status != TXN_SUSPENDED) {
        quiet(a, xid, t);
        t->suspended_from = t->status;
    }
    if (t->token == 0) /* it was never decided: from here on it is */
        t->token = a->token;
    txn_move(t, TXN_STOPPED);
    t->finished_us = a->now_us;
    timer_set_removal(a, a->now_us + retention_us(a->txn), TIMER_RETENTION, xid);
    txn_save(a, xid, t);
}

/* A process cannot go on before the call that it waits for. */
static bool hurry_awaited_call(struct apply *a, struct assent_bytes xid, enum hurry_scope scope)
{
    const struct process_wait wait = process_find_wait(a->txn, a->wall, a->now_us, xid);
    struct txn call;
    return wait.kind == PROCESS_AWAITS_CALL && txn_load(a->txn, key_bytes(&wait.name), &call) &&
           call.process.is_call && call.status != TXN_SUSPENDED && !txn_ended(call.status) &&
           txn_hurry(a, key_bytes(&wait.name), &call, scope);
}

/* A call under way stays where it is: it must not be made twice at a time. */
bool txn_hurry(struct apply *a, struct assent_bytes xid, struct txn *t, enum hurry_scope scope)
{
    struct kept k;
    const bool was_held = t->message.delayed;
    bool has_failed = t->failures > 0;
    if (t->process.is_process && hurry_awaited_call(a, xid, scope))
        has_failed = true;
    if (scope == HURRY_ALL)
        delay_end(a, xid, t);
    if (t->whole_due_us != 0 && (scope == HURRY_ALL || has_failed) &&
        !work_called(a, t->whole_due_us, xid, txn_name_whole_call(t, &k.name)))
        txn_whole_due(a, xid, t, txn_get_whole_op(t), a->now_us);
    for (uint32_t i = 0; i < t->branches && t->status != TXN_ACTIVE; i++) {
        kept_load(a, xid, t, i, &k);
        const bool is_queued = k.p.acknowledge_us != 0 && branch_awaits_consumer(&k.plan, &k.p);
        const bool is_failing = is_queued ? k.p.error.size > 0 : k.p.next_due_us != 0 && k.p.attempts > 0;
        has_failed = has_failed || is_failing;
        if (scope == HURRY_FAILED && !is_failing)
            continue;
        if (is_queued) {
            MARK(PUBLISHED_BY_OPERATOR);
            k.p.errors = k.p.ongoing = 0;
            branch_begin_attempt(a, &k.plan, &k.p);
            branch_publish_again(a, xid, t, i, key_bytes(&k.name), &k.p);
            continue;
        }
        enum sm_op op = branch_under_way(k.p.status);
        if (op == 0 || k.p.next_due_us == 0 || !its_turn(t, i, &k.plan) ||
            (!was_held && work_called(a, k.p.next_due_us, xid, key_bytes(&k.name))))
            continue;
        branch_begin_attempt(a, &k.plan, &k.p);
        work_clear(a->txn, k.p.next_due_us, xid, key_bytes(&k.name));
        k.p.errors = k.p.ongoing = 0;
        branch_call_again(a, xid, t, i, key_bytes(&k.name), &k.p, op, a->now_us);
    }
    txn_save(a, xid, t);
    return has_failed;
}

void txn_asked_again(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    bool delayed = t->mode == TXN_MODE_MESSAGE && phase_two_due_us(t) > a->now_us;
    if (a->level >= 2 && !delayed)
        txn_hurry(a, xid, t, HURRY_ALL);
}

enum sm_op txn_to_repeat(const struct txn *t, const struct branch_plan *plan, enum branch_status status)
{
    if (status == BRANCH_FAILED && txn_stands(t) == TXN_RUNNING)
        return t->mode == TXN_MODE_SAGA ? plan->forward : SM_OP_TRY;
    enum sm_op op = status == BRANCH_ACCEPTED ? SM_OP_ACTION : branch_under_way(status);
    bool back = op == SM_OP_CANCEL || op == SM_OP_COMPENSATE;
    /* On the way back an action may keep its status until it is its turn to be compensated. */
    return back == (txn_stands(t) == TXN_ROLLING_BACK) ? op : (enum sm_op)0;
}

/* Set the deadline and the calls of an undecided transaction as if it had not waited.  A
 * deadline that has passed meanwhile is none any more, save that of a message. */
static void active_again(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    int64_t due_us = t->created_us + (int64_t)t->timeout_ms * 1000;
    bool workflow = t->mode == TXN_MODE_WORKFLOW;
    if (txn_has_whole_call(t)) {
        if (workflow || due_us < a->now_us)
            due_us = a->now_us;
        if (workflow || t->timeout_ms > 0) /* of a message without a timeout nobody is asked */
            txn_whole_due(a, xid, t, workflow ? SM_OP_CALLBACK : SM_OP_QUERY, due_us);
    } else if (t->deadline_us > a->now_us || (t->mode == TXN_MODE_MESSAGE && t->deadline_us != 0)) {
        timer_set(a->txn, t->deadline_us, TIMER_TXN, xid);
    }
}

/* Its branches may hold locks, so it gets a new timeout if its own has passed.  A saga holds none, and one that
 * an operator has repaired should not roll back. */
static bool renew_deadline(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (a->level < LEVEL_RENEWED_DEADLINES || !txn_two_phase(t->mode) ||
        (t->restored && !delegate_is_open(t)) || t->deadline_us == 0 ||
        (t->status != TXN_ACTIVE && t->status != TXN_RUNNING))
        return false;
    if (t->deadline_us <= a->now_us)
        t->deadline_us = a->now_us + (int64_t)t->timeout_ms * 1000;
    timer_set(a->txn, t->deadline_us, TIMER_TXN, xid);
    return true;
}

static void branch_again(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                         struct kept *k, enum sm_op op)
{
    /* A lost cluster may have taken the acknowledgement. */
    const bool may_be_acknowledged =
        t->restored && a->level >= LEVEL_RELEASE_0_6 && k->plan.url[SM_OP_ACTION].size > 0;
    if (k->p.status == BRANCH_ACCEPTED && !branch_awaits_consumer(&k->plan, &k->p) && !may_be_acknowledged) {
        /* under way at the participant: its time begins anew */
        branch_accept(a, xid, t, i, key_bytes(&k->name), k->plan.acknowledge_ms, &k->p);
        return;
    }
    int64_t due_us = a->now_us;
    if (t->status == TXN_COMMITTING && phase_two_due_us(t) > due_us)
        due_us = phase_two_due_us(t); /* a message that is not to be delivered yet */
    branch_move(&k->p, branch_doing(op));
    if (op == SM_OP_ACTION || a->level < LEVEL_RELEASE_0_6)
        k->p.action = (enum sm_outcome)0;
    k->p.errors = k->p.ongoing = 0;
    k->p.finished_us = 0;
    branch_begin_attempt(a, &k->plan, &k->p);
    if (op == SM_OP_ACTION && branch_only_waits(a, &k->plan))
        branch_accept(a, xid, t, i, key_bytes(&k->name), k->plan.acknowledge_ms, &k->p);
    else
        branch_call_again(a, xid, t, i, key_bytes(&k->name), &k->p, op, due_us);
}

/* Write the progress of a branch as if its call had succeeded. */
static void branch_skip(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i, struct kept *k,
                        enum sm_op op)
{
    if (k->p.status != branch_doing(op))
        branch_move(&k->p, branch_doing(op));
    branch_move(&k->p, branch_done(op));
    if (op == SM_OP_ACTION)
        k->p.action = SM_OUTCOME_SUCCESS;
    if (a->level >= LEVEL_SKIP_FLAGGED && !database_has(&k->plan))
        k->p.outcome = TXN_OUTCOME_UNVERIFIED;
    k->p.finished_us = a->now_us;
    history_note_skip(a, &k->p, op);
    branch_progress_put(a->txn, xid, i, t, &k->p);
}

/* Go on; branch `skipped` (t->branches: none) counts as done. */
static void go_on(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    struct kept k;
    enum sm_op op, skipped_op = (enum sm_op)0;
    txn_move(t, t->suspended_from);
    t->suspended_from = (enum txn_status)0;
    if (t->two_phase.concluded) {
        delegate_decide_commit(a, xid, t);
        return;
    }
    if (t->status == TXN_RUNNING)
        t->token = a->token;
    if (t->mode == TXN_MODE_SAGA)
        t->saga.retries = 0;
    if (!renew_deadline(a, xid, t) && t->status == TXN_ACTIVE)
        active_again(a, xid, t);
    for (uint32_t i = 0; i < t->branches && t->status != TXN_ACTIVE; i++) {
        kept_load(a, xid, t, i, &k);
        op = txn_to_repeat(t, &k.plan, k.p.status);
        if (op == 0 || !its_turn(t, i, &k.plan))
            continue;
        if (i == skipped)
            branch_skip(a, xid, t, i, &k, skipped_op = op);
        else
            branch_again(a, xid, t, i, &k, op);
    }
    if (skipped_op != 0)
        branch_done_next(a, xid, t, skipped, skipped_op);
    else if (t->mode == TXN_MODE_SAGA &&
             (t->status == TXN_RUNNING || (t->status == TXN_ROLLING_BACK && a->level >= LEVEL_BROKER_STEPS)))
        saga_settle(a, xid, t); /* the last step was acknowledged meanwhile */
    else if (phase_two_holds_confirms(t))
        (void)phase_two_resume_confirms(a, xid, t); /* its descendants may have ended meanwhile */
    else
        (void)ordering_start(a, xid, t);
    txn_save(a, xid, t);
}

void txn_unsuspend(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->status == TXN_SUSPENDED);
    go_on(a, xid, t, t->branches);
}

/* The operator knows that the sender's transaction has committed. */
static void skip_query(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_SUSPENDED)
        txn_move(t, TXN_ACTIVE);
    t->suspended_from = (enum txn_status)0;
    t->failures = 0;
    if (t->two_phase.delegated) {
        t->two_phase.wants_rollback = false; /* the reason is the operator's by now */
        delegate_decide_commit(a, xid, t);
        return;
    }
    txn_decide(a, xid, t, TXN_COMMITTING);
    txn_save(a, xid, t);
}

bool txn_may_skip_query(const struct txn *t)
{
    return (t->message.outbox && txn_stands(t) == TXN_ACTIVE) ||
           (delegate_is_querying(t) && !t->process.is_call); /* only its row has the result */
}

bool txn_may_skip_branch(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan,
                         enum branch_status status)
{
    return txn_to_repeat(t, plan, status) != 0 && its_turn(t, ordinal, plan);
}

int txn_skip(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes branch)
{
    struct kept k;
    uint32_t ordinal;
    if (txn_may_skip_query(t) && bytes_equal(branch, bytes_of(SM_WHOLE))) {
        skip_query(a, xid, t);
        return ASSENT_OK;
    }
    if (process_is_undoing(t) && bytes_equal(branch, bytes_of(SM_WHOLE))) {
        process_skip_undo(a, xid, t);
        return ASSENT_OK;
    }
    if (!branch_find(a->txn, xid, branch, &ordinal))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)branch.size,
                      (const char *)branch.base);
    kept_load(a, xid, t, ordinal, &k);
    enum sm_op op = txn_to_repeat(t, &k.plan, k.p.status);
    if (!txn_may_skip_branch(t, ordinal, &k.plan, k.p.status))
        return refuse(a, ASSENT_INVALID, "the step is %s", branch_status_name(k.p.status));
    if (t->status == TXN_SUSPENDED) {
        go_on(a, xid, t, ordinal);
        return ASSENT_OK;
    }
    if (k.p.next_due_us != 0)
        work_clear(a->txn, k.p.next_due_us, xid, key_bytes(&k.name));
    k.p.next_due_us = 0;
    if (k.p.acknowledge_us != 0)
        branch_accept_end(a, xid, ordinal, &k.p);
    branch_skip(a, xid, t, ordinal, &k, op);
    branch_done_next(a, xid, t, ordinal, op);
    txn_save(a, xid, t);
    return ASSENT_OK;
}
