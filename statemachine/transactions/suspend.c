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
#include "statemachine/transactions/accepted.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/decision.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

enum txn_status txn_stands(const struct txn *t)
{
    return t->status == TXN_SUSPENDED || t->status == TXN_STOPPED ? t->suspended_from : t->status;
}

/* Of calls that go strictly one after the other, only one is under way. */
static bool its_turn(const struct txn *t, uint32_t i, const struct branch_plan *plan)
{
    return txn_get_kind(t)->branches->is_turn(t, i, plan);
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

/* A call under way stays where it is: it must not be made twice at a time. */
bool txn_hurry(struct apply *a, struct assent_bytes xid, struct txn *t, enum hurry_scope scope)
{
    struct kept k;
    const bool was_held = txn_holds_calls(t);
    bool has_failed = t->failures > 0;
    if (txn_get_kind(t)->actions->hurry(a, xid, t, scope))
        has_failed = true;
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
    bool delayed = txn_get_traits(t)->delivers && txn_find_due_us(t) > a->now_us;
    if (a->level >= 2 && !delayed)
        txn_hurry(a, xid, t, HURRY_ALL);
}

enum sm_op txn_to_repeat(const struct txn *t, const struct branch_plan *plan, enum branch_status status)
{
    if (status == BRANCH_FAILED && txn_stands(t) == TXN_RUNNING)
        return txn_get_traits(t)->runs_steps ? plan->forward : SM_OP_TRY;
    enum sm_op op = status == BRANCH_ACCEPTED ? SM_OP_ACTION : branch_under_way(status);
    bool back = op == SM_OP_CANCEL || op == SM_OP_COMPENSATE;
    /* On the way back an action may keep its status until it is its turn to be compensated. */
    return back == (txn_stands(t) == TXN_ROLLING_BACK) ? op : (enum sm_op)0;
}

void txn_resume_deadline(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    int64_t due_us = t->created_us + (int64_t)t->timeout_ms * 1000;
    if (t->status != TXN_ACTIVE)
        return;
    if (txn_has_whole_call(t)) {
        if (due_us < a->now_us)
            due_us = a->now_us;
        if (t->timeout_ms > 0) /* of a message without a timeout nobody is asked */
            txn_whole_due(a, xid, t, SM_OP_QUERY, due_us);
    } else if (t->deadline_us > a->now_us) {
        timer_set(a->txn, t->deadline_us, TIMER_TXN, xid);
    }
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
    if (t->status == TXN_COMMITTING && txn_find_due_us(t) > due_us)
        due_us = txn_find_due_us(t); /* a message that is not to be delivered yet */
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

bool txn_resume_branches(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    struct kept k;
    enum sm_op op, skipped_op = (enum sm_op)0;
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
        txn_get_kind(t)->branches->go_on(a, xid, t, skipped, skipped_op);
    return skipped_op == 0;
}

/* Go on; branch `skipped` (t->branches: none) counts as done. */
static void go_on(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped)
{
    txn_move(t, t->suspended_from);
    t->suspended_from = (enum txn_status)0;
    if (t->status == TXN_RUNNING)
        t->token = a->token;
    txn_get_kind(t)->actions->resume(a, xid, t, skipped);
}

void txn_unsuspend(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->status == TXN_SUSPENDED);
    go_on(a, xid, t, t->branches);
}

void txn_skip_query(struct txn *t)
{
    if (t->status == TXN_SUSPENDED)
        txn_move(t, TXN_ACTIVE);
    t->suspended_from = (enum txn_status)0;
    t->failures = 0;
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
    const struct txn_kind *kind = txn_get_kind(t);
    if (kind->own_call->may_skip(t) && bytes_equal(branch, bytes_of(SM_WHOLE))) {
        kind->own_call->skip(a, xid, t);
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
    kind->branches->go_on(a, xid, t, ordinal, op);
    txn_save(a, xid, t);
    return ASSENT_OK;
}
