/* Asynchronous steps of a saga: the participant accepts the call and says later how it ended.
 *
 *   EXECUTING --branch_accept(): 202--> ACCEPTED --branch_acknowledge(): success--> EXECUTED
 *     |   ^                               |  '-----branch_acknowledge(): failure--> FAILED
 *     |   '--acknowledge_timer()----------'        no word in acknowledgeMs: nobody knows
 *     '--branch_acknowledge(), before the report of the call has arrived: the same ends
 *
 * While a step is ACCEPTED nothing of it is called.  A failure, or no word in time, suspends
 * the saga unless its onFailure says compensate or retry: somebody took the work on, so a
 * person looks first.  An acknowledgement speaks of the step, not of one call of it: the first
 * one counts, its repetition gets the same answer, and a contradicting one is refused.  It
 * counts while the saga waits for an operator too; then the steps after it start when the saga
 * goes on.  A saga that turns back compensates what is ACCEPTED, and says so to whoever
 * acknowledges afterwards; contradiction.c records what a refused acknowledgement reveals.
 *
 * A failure that names the token of an earlier attempt changes nothing, because the later call may
 * still succeed.  A success counts whichever call it names.
 *
 * A step without an action is ACCEPTED as soon as it is reached; wait_step.c has its rollback.  An
 * acknowledgement that comes before its step is reached is kept as the `action` of the REGISTERED step, which
 * is then not called.  A kept failure takes effect through the step's timer, so that no saga turns back while
 * its steps begin.
 *
 * A broker's confirmation is reported like a 202.  A compensation that a broker has confirmed stays
 * COMPENSATING until it is acknowledged as done, and is published again after a failure or acknowledgeMs. */
#include <stdio.h>

#include "common/codec/broker_url.h"
#include "common/mark.h"
#include "common/planted.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/repetition.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_begin.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/unverified.h"
#include "statemachine/transactions/work.h"

static int answer(struct apply *a, struct assent_bytes xid, const struct txn *t, struct assent_bytes branch,
                  const struct branch_progress *p)
{
    codec_map(a->out, 4);
    codec_pair_text(a->out, "xid", scoped_name(xid, NULL));
    codec_pair_text(a->out, "branch", branch);
    codec_pair_cstr(a->out, "status", txn_status_name(t->status));
    codec_pair_cstr(a->out, "branchStatus", branch_status_name(p->status));
    return ASSENT_OK;
}

/* What follows from an acknowledgement of a step that is under way.  `plan` is of before
 * the writes. */
static void acknowledged(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                         struct assent_bytes name, struct branch_progress *p, bool success)
{
    const enum sm_op op = p->status == BRANCH_COMPENSATING ? SM_OP_COMPENSATE : SM_OP_ACTION;
    MARK_IF(ACKNOWLEDGED_BEFORE_REPORT, p->next_due_us != 0);
    MARK_IF(COMPENSATION_ACKNOWLEDGED, op == SM_OP_COMPENSATE && success);
    MARK_IF(COMPENSATION_REFUSED, op == SM_OP_COMPENSATE && !success);
    if (p->next_due_us != 0) { /* faster than the report of the call, which finds the step answered */
        work_clear(a->txn, p->next_due_us, xid, name);
        p->next_due_us = 0;
        p->attempts++;
    }
    branch_accept_end(a, xid, i, p);
    if (success) {
        t->failures = 0;
        saga_step_succeeded(a, xid, t, i, name, p, op);
        return;
    }
    t->error = p->error;
    t->failures += t->failures < UINT32_MAX;
    if (t->status == TXN_ROLLING_BACK || (t->saga.on_failure == SAGA_RETRY && t->status == TXN_RUNNING)) {
        struct branch_plan plan;
        bool there = branch_plan_load(a->txn, xid, i, &plan);
        assert(there);
        if (op == SM_OP_ACTION &&
            a->level >= LEVEL_ACKNOWLEDGED_TOKENS) /* or the guard would repeat its refusal */
            t->token = a->token;
        branch_move(p, branch_doing(op));
        saga_step_again(a, xid, t, i, &plan, name, p, op, false);
    } else if (op == SM_OP_COMPENSATE) { /* it is published again when the saga is resumed */
        branch_progress_put(a->txn, xid, i, t, p);
    } else {
        saga_step_failed(a, xid, t, i, name, p, true);
    }
}

/* What was acknowledged of the operation before; 0: nothing that counts. */
static enum sm_outcome find_outcome(const struct branch_progress *p, bool compensates)
{
    if (compensates)
        return p->status == BRANCH_COMPENSATED ? SM_OUTCOME_SUCCESS : (enum sm_outcome)0;
    return p->is_late ? (enum sm_outcome)0 : p->action;
}

static int parse_acknowledgement(struct apply *a, struct acknowledgement *ack)
{
    const struct command *c = a->command;
    const struct assent_bytes outcome = arg_bytes(c, ACKNOWLEDGE_OUTCOME), op = arg_bytes(c, ACKNOWLEDGE_OP);
    const struct assent_bytes error = arg_bytes(c, ACKNOWLEDGE_ERROR);
    *ack = (struct acknowledgement){
        .xid = arg_bytes(c, ACKNOWLEDGE_XID),
        .branch = arg_bytes(c, ACKNOWLEDGE_BRANCH),
        .error = txn_cut_error(a, error.size > 0 ? error : bytes_of("acknowledged as failed")),
        .result = arg_bytes(c, ACKNOWLEDGE_RESULT),
        .compensates = bytes_equal(op, bytes_of("compensate")),
        .token = arg_uint(c, ACKNOWLEDGE_TOKEN, 0),
    };
    if (bytes_equal(outcome, bytes_of("success")))
        ack->outcome = SM_OUTCOME_SUCCESS;
    else if (bytes_equal(outcome, bytes_of("failure")))
        ack->outcome = SM_OUTCOME_FAILURE;
    else if (a->level < LEVEL_RELEASE_0_6)
        return refuse(a, ASSENT_INVALID, "outcome: success or failure");
    else if (bytes_equal(outcome, bytes_of("error")))
        ack->outcome = SM_OUTCOME_ERROR;
    else
        return refuse(a, ASSENT_INVALID, "outcome: success, failure or error");
    if (op.size > 0 && !ack->compensates && !bytes_equal(op, bytes_of("action")))
        return refuse(a, ASSENT_INVALID, "op: action or compensate");
    return ASSENT_OK;
}

static uint32_t hash_result(struct assent_bytes result)
{
    return (uint32_t)store_hash(result, 0);
}

void acknowledgement_store_result(struct apply *a, const struct acknowledgement *ack)
{
    const enum sm_result_kind kind = ack->result.size > 0 ? SM_RESULT_JSON : SM_RESULT_EMPTY;
    uint32_t hash;
    if (ack->outcome != SM_OUTCOME_SUCCESS || ack->compensates ||
        result_offer(a, ack->xid, &(struct sm_result){ack->branch, kind, ack->result}))
        return;
    if (a->level >= LEVEL_EXACT_REPETITIONS && ack->result.size > 0 &&
        !branch_find_note(a->txn, ack->xid, BRANCH_NOTE_RESULT, ack->branch, &hash))
        branch_put_note(a->txn, ack->xid, BRANCH_NOTE_RESULT, ack->branch, hash_result(ack->result));
}

/* A saga that has shrunk may have only its results, which have the names of their steps. */
static struct sm_result find_result(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                                    struct assent_bytes name)
{
    uint32_t i;
    if (branch_find(store, xid, name, &i))
        return result_load(store, xid, i);
    for (i = 0; t->shrunk && t->keeps_results && i < t->branches; i++) {
        const struct sm_result result = result_load(store, xid, i);
        if (bytes_equal(result.branch, name))
            return result;
    }
    return (struct sm_result){.kind = SM_RESULT_UNKNOWN};
}

/* One that lacks a result, or follows one that did, tells of nothing new. */
bool acknowledgement_differs(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    const struct assent_bytes name = arg_bytes(a->command, ACKNOWLEDGE_BRANCH);
    const struct assent_bytes result = arg_bytes(a->command, ACKNOWLEDGE_RESULT);
    uint32_t hash;
    if (result.size == 0)
        return false;
    const struct assent_bytes stored = find_result(a->txn, xid, there, name).value;
    if (stored.size > 0)
        return !bytes_equal(stored, result);
    return branch_find_note(a->txn, xid, BRANCH_NOTE_RESULT, name, &hash) && hash != hash_result(result);
}

/* A second success with another result tells of other work, such as a second payment. */
static int check_result(struct apply *a, const struct txn *t, const struct acknowledgement *ack)
{
    if (a->level < LEVEL_EXACT_REPETITIONS || ack->outcome != SM_OUTCOME_SUCCESS || ack->compensates)
        return ASSENT_OK;
    const struct repetition r = {
        .has_same_content = txn_is_original(a, t) || !acknowledgement_differs(a, ack->xid, t),
        .reports_work = true};
    return repetition_is_genuine(a, t, r)
               ? ASSENT_OK
               : refuse(a, ASSENT_CONFLICT, "the step has succeeded before, with another result");
}

static bool is_under_way(const struct acknowledgement *ack, const struct branch_progress *p)
{
    return ack->compensates ? p->status == BRANCH_COMPENSATING
                            : p->status == BRANCH_EXECUTING || p->status == BRANCH_ACCEPTED;
}

static bool is_outdated(const struct acknowledgement *ack, const struct branch_progress *p)
{
    return ack->token != 0 && ack->token < p->token;
}

/* A consumer's effect has failed without a verdict.  The refusal tells it to drop the message: nobody waits for
 * it, or the step is published again when the saga goes on. */
static int record_error(struct apply *a, struct txn *t, const struct acknowledgement *ack, uint32_t i,
                        struct branch_progress *p)
{
    if (txn_ended(t->status))
        return txn_decided(a, t);
    if (t->status != (ack->compensates ? TXN_ROLLING_BACK : TXN_RUNNING) || !is_under_way(ack, p) ||
        is_outdated(ack, p))
        return refuse(a, ASSENT_CONFLICT, "the saga does not wait for this call");
    p->error = t->error = ack->error;
    t->failures += t->failures < UINT32_MAX;
    branch_progress_put(a->txn, ack->xid, i, t, p);
    txn_save(a, ack->xid, t);
    return answer(a, ack->xid, t, ack->branch, p);
}

/* The step has not been reached yet.  Does not save. */
static void keep_early(struct apply *a, struct txn *t, const struct acknowledgement *ack, uint32_t i,
                       bool has_compensation, struct branch_progress *p)
{
    MARK(ACKNOWLEDGED_EARLY);
    p->action = ack->outcome;
    branch_progress_put(a->txn, ack->xid, i, t, p);
    if (ack->outcome == SM_OUTCOME_SUCCESS && has_compensation && i >= t->saga.acknowledged_end)
        t->saga.acknowledged_end = i + 1;
}

static int acknowledge_step(struct apply *a, struct txn *t, const struct acknowledgement *ack, uint32_t i,
                            const struct branch_plan *plan)
{
    const bool success = ack->outcome == SM_OUTCOME_SUCCESS;
    const bool has_compensation = plan->url[SM_OP_COMPENSATE].size > 0;
    struct branch_progress p;
    uint8_t kept[TXN_ERROR_BYTES_MAX];
    branch_progress_load(a->txn, ack->xid, i, t, plan, &p);
    if (ack->outcome == SM_OUTCOME_ERROR)
        return record_error(a, t, ack, i, &p);
    MARK_IF(FAILURE_OUTDATED, !success && is_outdated(ack, &p));
    if (!success && is_outdated(ack, &p))
        return answer(a, ack->xid, t, ack->branch, &p);
    const enum sm_outcome before = find_outcome(&p, ack->compensates);
    if (before == ack->outcome || (before != 0 && PLANTED(WORD_TAKEN_BACK)))
        return answer(a, ack->xid, t, ack->branch, &p);
    MARK_IF(ACKNOWLEDGED_BEHIND_BACK, before == 0 && !ack->compensates && txn_stands(t) == TXN_ROLLING_BACK);
    const bool is_decided = txn_ended(t->status) || (!ack->compensates && txn_stands(t) != TXN_RUNNING);
    const bool is_early = a->level >= LEVEL_RELEASE_0_6 && !ack->compensates && p.status == BRANCH_REGISTERED;
    if (before != 0 || is_decided || !(is_early || is_under_way(ack, &p))) {
        contradiction_record(a, t, ack, i, plan, &p);
        if (before != 0)
            return refuse(a, ASSENT_CONFLICT, "the step has %s before", success ? "failed" : "succeeded");
        return is_decided ? txn_decided(a, t)
                          : refuse(a, ASSENT_CONFLICT, "the step is %s", branch_status_name(p.status));
    }
    if (!success)
        p.error = ack->error;
    if (p.error.size > 0)
        memcpy(kept, p.error.base, p.error.size);
    p.error.base = kept;
    acknowledgement_store_result(a, ack);
    if (is_early)
        keep_early(a, t, ack, i, has_compensation, &p);
    else
        acknowledged(a, ack->xid, t, i, ack->branch, &p, success);
    txn_save(a, ack->xid, t);
    return answer(a, ack->xid, t, ack->branch, &p);
}

/* A success of a step that only waits and has a compensation.  It is recorded even if it contradicts a failure,
 * or if an operator has skipped the step, because a later rollback must undo it. */
static int acknowledge_wait(struct apply *a, struct txn *t, const struct acknowledgement *ack, uint32_t i)
{
    struct branch_plan plan;
    struct branch_progress p;
    if (t->status == TXN_ROLLED_BACK && !branch_plan_load_head(a->txn, ack->xid, 0, &plan))
        return txn_not_found(a, ack->xid); /* its retention has ended, and its first rows are gone */
    const bool is_late = saga_has_turned_back(t) && t->status != TXN_STOPPED;
    if (!is_late)
        acknowledgement_store_result(a, ack);
    const bool there = branch_plan_load(a->txn, ack->xid, i, &plan);
    assert(there);
    if (!is_late)
        return acknowledge_step(a, t, ack, i, &plan);
    const bool is_first = !wait_step_has_success(a->txn, ack->xid, i);
    branch_progress_load(a->txn, ack->xid, i, t, &plan, &p);
    if (is_first)
        wait_step_take_late_success(a, t, ack, i, &p);
    return answer(a, ack->xid, t, ack->branch, &p);
}

/* A participant reports the outcome of a step that it accepted. */
int branch_acknowledge(struct apply *a)
{
    struct acknowledgement ack;
    struct txn t;
    struct branch_plan plan;
    uint32_t i;
    int rv = parse_acknowledgement(a, &ack);
    if (rv != ASSENT_OK)
        return rv;
    const struct assent_bytes xid = ack.xid, name = ack.branch;
    if (!txn_load(a->txn, xid, &t) ||
        !txn_match_incarnation(&t, arg_bytes(a->command, ACKNOWLEDGE_INCARNATION)))
        return txn_not_found(a, xid);
    if ((rv = check_result(a, &t, &ack)) != ASSENT_OK)
        return rv;
    const bool may_have_steps =
        a->level >= LEVEL_RELEASE_0_6 || (a->level >= LEVEL_REPEATS_KEPT && t.status == TXN_ROLLED_BACK);
    const bool reduced = t.shrunk && !(may_have_steps && branch_load(a->txn, xid, name, &i, &plan));
    if (reduced && (a->level < LEVEL_ACKNOWLEDGE_SHRUNK || ack.outcome != SM_OUTCOME_SUCCESS ||
                    ack.compensates || t.status != TXN_COMMITTED || t.mode != TXN_MODE_SAGA)) {
        contradiction_record_shrunk(a, &t, &ack);
        return txn_decided(a, &t);
    }
    if (reduced && txn_has_branch(a->txn, xid, &t, name)) /* every step of a committed saga is done */
        return answer(a, xid, &t, name, &(struct branch_progress){.status = BRANCH_EXECUTED});
    if (reduced || !branch_load(a->txn, xid, name, &i, &plan))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)name.size, (const char *)name.base);
    if (plan.acknowledge_ms == 0)
        return refuse(a, ASSENT_INVALID, "the step %.*s is not asynchronous", (int)name.size,
                      (const char *)name.base);
    const bool reports_work = ack.outcome == SM_OUTCOME_SUCCESS && !ack.compensates;
    const bool ends_wait = reports_work && wait_step_is_compensated(a->level, &plan) &&
                           (!t.shrunk || wait_step_has_success(a->txn, xid, i));
    const int code = ends_wait ? acknowledge_wait(a, &t, &ack, i) : acknowledge_step(a, &t, &ack, i, &plan);
    if (ack.outcome != SM_OUTCOME_ERROR)
        unverified_note_acknowledgement(a, xid, &t, reports_work);
    return code;
}

/* Saves. */
static void repeat_compensation(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                                const struct branch_plan *plan, struct assent_bytes name,
                                struct branch_progress *p)
{
    MARK(COMPENSATION_UNACKNOWLEDGED);
    if (a->level >= LEVEL_RELEASE_0_6) {
        p->ongoing = 0; /* the broker's confirmations do not lengthen the back-off */
        saga_step_again(a, xid, t, i, plan, name, p, SM_OP_COMPENSATE, false);
        txn_save(a, xid, t);
        return;
    }
    p->errors += p->errors < UINT32_MAX;
    if (branch_given_up(plan, p)) {
        branch_suspend(a, xid, t, i, p, name, SM_OP_COMPENSATE);
        return;
    }
    branch_publish_again(a, xid, t, i, name, p);
    txn_save(a, xid, t);
}

/* No word came in time. */
static void acknowledge_late(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                             const struct branch_plan *plan, struct branch_progress *p)
{
    char error[64], reason[ASSENT_NAME_BYTES_MAX + sizeof(error) + 16];
    struct store_key name;
    key_init(&name);
    key_tail(&name, plan->name);
    snprintf(error, sizeof(error), "no acknowledgement within %llu ms",
             (unsigned long long)plan->acknowledge_ms);
    snprintf(reason, sizeof(reason), "step %.*s: %s", (int)plan->name.size, (const char *)plan->name.base,
             error);
    MARK(ACKNOWLEDGED_NEVER);
    p->acknowledge_us = 0;
    p->error = t->error = bytes_of(error);
    t->failures += t->failures < UINT32_MAX;
    if (p->status == BRANCH_COMPENSATING) {
        repeat_compensation(a, xid, t, i, plan, key_bytes(&name), p);
        p->error = (struct assent_bytes){NULL, 0};
        return;
    }
    history_note_timeout(a, p);
    branch_move(p, BRANCH_EXECUTING);
    if (t->saga.on_failure == SAGA_RETRY) {
        saga_step_again(a, xid, t, i, plan, key_bytes(&name), p, SM_OP_ACTION, false);
        txn_save(a, xid, t);
        p->error = (struct assent_bytes){NULL, 0};
        return;
    }
    branch_progress_put(a->txn, xid, i, t, p);
    p->error = (struct assent_bytes){NULL, 0}; /* the sentence ends with this function */
    if (t->saga.on_failure == SAGA_COMPENSATE)
        saga_failed(a, xid, t, bytes_of(reason));
    else
        txn_suspend(a, xid, t, bytes_of(reason));
}

/* The step is reached, and its failure was acknowledged before. */
static void apply_kept_failure(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                               const struct branch_plan *plan, const struct branch_progress *stored)
{
    uint8_t error[TXN_ERROR_BYTES_MAX];
    struct branch_progress p = *stored;
    struct store_key name;
    key_init(&name);
    key_tail(&name, plan->name);
    p.error.base = memcpy(error, p.error.base, p.error.size);
    p.action = (enum sm_outcome)0;
    acknowledged(a, xid, t, i, key_bytes(&name), &p, false);
    txn_save(a, xid, t);
}

void acknowledge_timer(struct apply *a, struct assent_bytes id)
{
    struct assent_bytes tail = id, stored;
    uint64_t ordinal;
    struct txn t;
    struct branch_plan plan;
    struct branch_progress p;
    struct store_key xid; /* `id` may be borrowed from the store */
    bool there = key_take_text(&tail, &stored) && key_take_u64(&tail, &ordinal);
    assert(there);
    key_init(&xid);
    key_tail(&xid, stored);
    /* Whatever ends the wait clears the timer.  Below LEVEL_WAITS_COMPENSATED, a rollback that began at a later
     * step did not, and such a timer may outlive its saga. */
    if (!txn_load(a->txn, key_bytes(&xid), &t) || t.mode != TXN_MODE_SAGA ||
        !branch_plan_load(a->txn, key_bytes(&xid), (uint32_t)ordinal, &plan))
        return;
    branch_progress_load(a->txn, key_bytes(&xid), (uint32_t)ordinal, &t, &plan, &p);
    if (p.acknowledge_us == 0 || p.acknowledge_us > a->now_us)
        return;
    const bool is_waiting = t.status == TXN_RUNNING
                                ? p.status == BRANCH_ACCEPTED
                                : t.status == TXN_ROLLING_BACK && p.status == BRANCH_COMPENSATING;
    if (!is_waiting) {
        p.acknowledge_us = 0;
        branch_progress_put(a->txn, key_bytes(&xid), (uint32_t)ordinal, &t, &p);
    } else if (p.status == BRANCH_ACCEPTED && p.action == SM_OUTCOME_FAILURE) {
        apply_kept_failure(a, key_bytes(&xid), &t, (uint32_t)ordinal, &plan, &p);
    } else {
        acknowledge_late(a, key_bytes(&xid), &t, (uint32_t)ordinal, &plan, &p);
    }
}
