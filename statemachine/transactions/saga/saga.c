/* Sagas: steps with an action and a compensation each, the whole plan in one command.
 *
 *   RUNNING --saga_settle()--> COMMITTED                           all actions have succeeded
 *    |  ^ |
 *    |  | '---saga_failed()--> SUSPENDED                           with onFailure suspend
 *    |  '--txn_unsuspend()---------' |
 *    |                               v
 *    '--------saga_back()--> ROLLING_BACK --saga_settle()--> ROLLED_BACK
 *                                                                  all compensations have succeeded
 *
 * saga_failed() and saga_back() follow an action that failed, the deadline, or a rollback.
 *
 *   step:  REGISTERED --> EXECUTING --> EXECUTED --> COMPENSATING --> COMPENSATED
 *                          |    '-----> FAILED ---------^
 *                          '----------------------------^     nobody knows whether it happened
 *
 * step_begin() begins an action or a compensation, saga_step_succeeded() and saga_step_failed()
 * end it.
 *
 * Back goes every step whose action was due, the failed one too: a call that failed may have
 * done a part.  A step that could not start is left alone.  Actions start when the steps before
 * them are done, compensations when the steps after them are, so that what was built last is
 * taken down first.  A step with no URL is done the moment it is reached, in the same command,
 * unless it waits for an acknowledgement (acknowledge.c).  The compensation of such a step is called only after a
 * success, however late that comes (wait_step.c).
 * Source: Garcia-Molina and Salem, Sagas; the set of compensations is DTM's. */
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/values.h"
#include "common/mark.h"
#include "common/planted.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/delivery/broker.h"
#include "statemachine/transactions/delivery/outbox_start.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/repetition.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_begin.h"
#include "statemachine/transactions/work.h"

static bool started(enum branch_status status)
{
    return (status == BRANCH_EXECUTING && !PLANTED(FORGOTTEN_STEP)) || status == BRANCH_ACCEPTED ||
           status == BRANCH_EXECUTED || status == BRANCH_FAILED;
}

static void step_new(struct apply *a, struct assent_bytes xid, uint32_t i, struct branch_plan *plan,
                     struct branch_progress *p)
{
    bool there = branch_plan_load_wait(a->txn, xid, i, plan);
    assert(there);
    *p = (struct branch_progress){.status = BRANCH_REGISTERED};
}

/* That of a saga's step does not depend on its plan. */
static void step_load_progress(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                               struct branch_progress *p, uint8_t error[TXN_ERROR_BYTES_MAX])
{
    static const struct branch_plan no_plan;
    branch_progress_load(a->txn, xid, i, t, &no_plan, p);
    assert(p->error.size <= TXN_ERROR_BYTES_MAX);
    if (p->error.size > 0) /* the store takes it back with the next write */
        memcpy(error, p->error.base, p->error.size);
    p->error.base = error;
}

/* The operation of step `i` begins; its call is due when nobody waits for an operator.  True:
 * there was nothing to call, and it is done. */
static bool step_begin(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i, enum sm_op op)
{
    struct branch_plan plan;
    struct branch_progress p;
    uint8_t error[TXN_ERROR_BYTES_MAX];
    const bool is_new =
        op == SM_OP_ACTION && !t->saga.concurrent; /* only an acknowledgement can be kept of it */
    step_new(a, xid, i, &plan, &p);
    if (!is_new || plan.acknowledge_ms > 0)
        step_load_progress(a, xid, t, i, &p, error);
    const enum sm_outcome early = op == SM_OP_ACTION ? p.action : (enum sm_outcome)0;
    const bool waits =
        op == SM_OP_ACTION && (early != 0 ? early == SM_OUTCOME_FAILURE : branch_only_waits(a, &plan));
    const bool has_nothing_to_undo = op == SM_OP_COMPENSATE && wait_step_is_compensated(a->level, &plan) &&
                                     !wait_step_has_success(a->txn, xid, i);
    const bool call = plan.url[op].size > 0 && early == 0 && !has_nothing_to_undo;
    const bool due = call && t->status != TXN_SUSPENDED;
    assert(p.waiting == 0);
    if (op == SM_OP_COMPENSATE)
        history_note_run(a, &p);
    if (has_nothing_to_undo)
        history_note_undo(a, &p, BRANCH_UNDO_NO_WORK);
    branch_move(&p, branch_doing(op));
    p.attempts = p.errors = p.ongoing = 0;
    p.next_due_us = due ? a->now_us : 0;
    p.finished_us = 0;
    t->saga.cursor = i;
    struct store_key name; /* `plan` is borrowed from the store, which is written now */
    key_init(&name);
    key_tail(&name, plan.name);
    if (waits) {
        MARK_IF(STEP_ONLY_WAITS, early == 0);
        branch_accept(a, xid, t, i, key_bytes(&name), plan.acknowledge_ms, &p);
        return false;
    }
    if (call) {
        branch_progress_put(a->txn, xid, i, t, &p);
        if (due)
            work_put(a, a->now_us, xid, key_bytes(&name), op, 0, t->token, i);
        return false;
    }
    branch_move(&p, branch_done(op));
    p.finished_us = a->now_us;
    if (op == SM_OP_ACTION)
        p.action = SM_OUTCOME_SUCCESS;
    branch_progress_put(a->txn, xid, i, t, &p);
    assert(t->pending > 0);
    t->pending--;
    return true;
}

static bool step_is_out_of_turn(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i)
{
    struct branch_progress p;
    uint8_t error[TXN_ERROR_BYTES_MAX];
    step_load_progress(a, xid, t, i, &p, error);
    return p.is_out_of_turn;
}

/* Step `i` is done: which steps waited for it alone?  Gives room for `max`. */
static uint32_t step_followers(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                               enum sm_op op, uint32_t *ready)
{
    bool forward = op == SM_OP_ACTION;
    if (!forward && t->keeps_results && step_is_out_of_turn(a, xid, t, i))
        return 0;
    if (!t->saga.concurrent) {
        bool last = forward ? i + 1 == t->branches : i == 0;
        if (PLANTED(COMPENSATION_FORWARD) && !forward)
            last = t->pending == 0;
        if (last)
            return 0;
        ready[0] = forward || PLANTED(COMPENSATION_FORWARD) ? i + 1 : i - 1;
        return 1;
    }
    if (!t->saga.edges)
        return 0;
    uint32_t n, n_ready = 0;
    uint32_t *list = saga_edges(a->txn, xid, i, forward || PLANTED(COMPENSATION_FORWARD), &n);
    for (uint32_t k = 0; k < n; k++) {
        struct branch_progress p;
        uint8_t error[TXN_ERROR_BYTES_MAX];
        step_load_progress(a, xid, t, list[k], &p, error);
        assert(p.waiting > 0);
        p.waiting--;
        branch_progress_put(a->txn, xid, list[k], t, &p);
        if (p.waiting == 0)
            ready[n_ready++] = list[k];
    }
    free(list);
    return n_ready;
}

/* Begin what is ready, and what becomes ready because there was nothing to call.  Finishes the
 * saga when nothing is pending. */
static void saga_flow(struct apply *a, struct assent_bytes xid, struct txn *t, enum sm_op op, uint32_t *ready,
                      uint32_t n)
{
    while (n > 0) {
        uint32_t i = ready[--n];
        if (step_begin(a, xid, t, i, op))
            n += step_followers(a, xid, t, i, op, ready + n);
        assert(n <= t->branches);
    }
    saga_settle(a, xid, t);
}

void saga_settle(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->pending > 0 || t->status == TXN_SUSPENDED || txn_is_waiting(t))
        return;
    if (t->status == TXN_RUNNING && t->open_children > 0)
        return; /* the last one to decide comes back here */
    if (t->status == TXN_RUNNING) {
        t->decided_us = a->now_us;
        if (t->deadline_us != 0)
            timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    }
    txn_finish(a, xid, t);
}

/* Room for steps that are ready at a time; a step is ready once, and in order there is `one`. */
static uint32_t *ready_room(const struct txn *t, uint32_t *one)
{
    uint32_t *ready = t->saga.concurrent ? calloc(t->branches + 1, sizeof(*ready)) : one;
    assert(ready != NULL);
    return ready;
}

static void ready_free(uint32_t *ready, const uint32_t *one)
{
    if (ready != one)
        free(ready);
}

/* ---- submit */

static int submit_parse(struct apply *a, struct txn *t)
{
    static_assert((int)SAGA_SUBMIT_STEPS == (int)TXN_BEGIN_BRANCHES,
                  "the head's fields are those of a begin");
    const struct command *c = a->command;
    int rv = txn_parse(a, t, TXN_MODE_SAGA, SAGA_SUBMIT_OPTIONS);
    if (rv != ASSENT_OK)
        return rv;
    if (arg_present(c, SAGA_SUBMIT_OPTIONS + OPTION_ORDER))
        return refuse(a, ASSENT_INVALID, "order: a saga's steps keep the order of concurrent and after");
    struct assent_bytes on_failure = arg_bytes(c, SAGA_SUBMIT_ON_FAILURE);
    t->saga.concurrent = arg_bool(c, SAGA_SUBMIT_CONCURRENT, false);
    t->saga.retry_limit = (uint32_t)arg_uint(c, SAGA_SUBMIT_RETRY_LIMIT, 0);
    uint32_t position;
    if (!values_find_word(WORDS_ON_FAILURE, on_failure, &position))
        return refuse(a, ASSENT_INVALID, "onFailure: compensate, retry or suspend");
    t->saga.on_failure = (enum saga_on_failure)(SAGA_COMPENSATE + position);
    if (t->saga.on_failure == SAGA_RETRY && (t->saga.retry_limit > 0 || t->timeout_ms > 0))
        return refuse(a, ASSENT_INVALID, "onFailure retry never turns back: no retryLimit, no timeoutMs");
    if (arg_present(c, SAGA_SUBMIT_OF_ROW))
        t->incarnation = outbox_derive_incarnation(a, SAGA_SUBMIT_OF_ROW);
    t->saga.held = arg_bool(c, SAGA_SUBMIT_OPTIONS + OPTION_HOLD, false);
    if (!t->saga.held) {
        t->status = TXN_RUNNING;
        t->token = a->token;
    }
    return ASSENT_OK;
}

int saga_submit_check(struct apply *a)
{
    struct txn t;
    struct saga_plan plan;
    int rv = submit_parse(a, &t);
    if (rv != ASSENT_OK)
        return rv;
    rv = saga_plan_parse(a, &t, &plan);
    if (rv == ASSENT_OK)
        rv = saga_plan_check_actions(a, &t, &plan);
    saga_plan_close(&plan);
    return rv;
}

/* The first steps begin. */
static void submit_start(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    uint32_t one, *ready = ready_room(t, &one), n = 0;
    t->pending = t->branches;
    if (!t->saga.concurrent && t->branches > 0)
        ready[n++] = 0;
    for (uint32_t i = t->branches; t->saga.concurrent && i > 0; i--) { /* so that the first goes first */
        struct branch_progress p;
        uint8_t error[TXN_ERROR_BYTES_MAX];
        step_load_progress(a, xid, t, i - 1, &p, error);
        if (p.waiting == 0)
            ready[n++] = i - 1;
    }
    saga_flow(a, xid, t, SM_OP_ACTION, ready, n);
    ready_free(ready, &one);
    txn_save(a, xid, t);
}

static void submit_write(struct apply *a, struct assent_bytes xid, struct txn *t, const struct saga_plan *p)
{
    txn_write(a, xid, t, p->steps, p->n, SAGA_SUBMIT_OPTIONS);
    if (t->saga.edges)
        saga_edges_put(a, xid, p);
    for (uint32_t i = 0; t->saga.concurrent && i < p->n; i++) {
        struct branch_progress waits = {.status = BRANCH_REGISTERED};
        waits.waiting = codec_size(saga_plan_before(a, i));
        if (waits.waiting > 0)
            branch_progress_put(a->txn, xid, i, t, &waits);
    }
    nest_join(a, xid, t);
    if (t->saga.held)
        txn_save(a, xid, t);
    else
        submit_start(a, xid, t);
}

void saga_start_held(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    t->saga.held = false;
    t->token = a->token;
    txn_move(t, TXN_RUNNING);
    submit_start(a, xid, t);
}

static bool submit_same(struct apply *a, struct assent_bytes xid, const struct txn *there,
                        const struct txn *t, const struct saga_plan *p)
{
    if (there->shrunk)
        return txn_same(a, xid, there, t, p->steps, p->n, SAGA_SUBMIT_OPTIONS);
    return there->mode == TXN_MODE_SAGA && txn_same(a, xid, there, t, p->steps, p->n, SAGA_SUBMIT_OPTIONS) &&
           there->saga.concurrent == t->saga.concurrent && there->saga.edges == t->saga.edges &&
           there->saga.on_failure == t->saga.on_failure && there->saga.retry_limit == t->saga.retry_limit &&
           (!t->saga.edges || saga_edges_same(a, xid, p));
}

static void note_unsaid_policy(const struct apply *a, struct txn *t, const struct saga_plan *plan)
{
    if (t->saga.on_failure == SAGA_COMPENSATE && !arg_present(a->command, SAGA_SUBMIT_ON_FAILURE) &&
        saga_plan_asynchronous(plan))
        t->saga.on_failure = SAGA_UNSAID;
}

bool saga_submit_differs(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    struct txn t;
    struct saga_plan plan;
    if (submit_parse(a, &t) != ASSENT_OK)
        return true;
    bool differs = saga_plan_parse(a, &t, &plan) != ASSENT_OK;
    if (!differs) {
        note_unsaid_policy(a, &t, &plan);
        differs = !submit_same(a, xid, there, &t, &plan);
    }
    saga_plan_close(&plan);
    return differs;
}

/* Each row gives its saga an incarnation of its own, so another row never has the same content. */
static int repeat_row(struct apply *a, struct assent_bytes xid, const struct txn *there, bool has_same_plan)
{
    const struct repetition r = {
        .is_row = true, .has_same_row = outbox_is_same_row(a, xid, there, SAGA_SUBMIT_OF_ROW, has_same_plan)};
    return repetition_is_genuine(a, there, r) ? txn_answer_begin(a, xid, there, false)
                                              : repetition_refuse_reuse(a, xid, there);
}

/* Submit a saga: begin, plan and first steps in one entry.  Idempotent by xid and content, as
 * begin is.  Held: the plan alone; the first submission of its xid that is not held starts it,
 * whatever plan comes along. */
int saga_submit(struct apply *a)
{
    char made[TXN_MADE_BYTES];
    struct assent_bytes xid = txn_xid(a, made);
    struct txn t, there;
    struct saga_plan plan;
    int rv = submit_parse(a, &t);
    if (rv != ASSENT_OK)
        return rv;
    rv = saga_plan_parse(a, &t, &plan);
    if (rv == ASSENT_OK) {
        bool keep = arg_bool(a->command, SAGA_SUBMIT_OPTIONS + OPTION_KEEP, false);
        note_unsaid_policy(a, &t, &plan);
        if (!txn_load(a->txn, xid, &there)) {
            rv = nest_check(a, &t);
            if (rv == ASSENT_OK)
                rv = saga_plan_check_actions(a, &t, &plan);
            for (uint32_t i = 0; i < plan.n && rv == ASSENT_OK; i++)
                rv = broker_check_saga_step(a, &plan.steps[i]);
            if (rv != ASSENT_OK)
                goto out;
            submit_write(a, xid, &t, &plan);
            outbox_record_start(a, xid, &t, SAGA_SUBMIT_OF_ROW);
            txn_answer_begin(a, xid, &t, true);
        } else if (outbox_names_row(a, SAGA_SUBMIT_OF_ROW)) {
            rv = repeat_row(a, xid, &there, submit_same(a, xid, &there, &t, &plan));
        } else if (there.outcome == TXN_OUTCOME_IN_DOUBT) {
            rv = txn_decided(a, &there);
        } else if (there.mode == TXN_MODE_SAGA && there.status == TXN_ACTIVE && there.saga.held &&
                   !t.saga.held) {
            saga_start_held(a, xid, &there);
            txn_answer_begin(a, xid, &there, false);
        } else if (keep) {
            if (there.mode == TXN_MODE_SAGA && there.status == TXN_RUNNING)
                txn_asked_again(a, xid, &there);
            txn_answer_begin(a, xid, &there, false);
        } else {
            const struct repetition r = {.has_same_content = submit_same(a, xid, &there, &t, &plan)};
            if ((rv = repetition_check(a, xid, &there, r)) == ASSENT_OK)
                txn_answer_begin(a, xid, &there, false);
        }
    }
out:
    saga_plan_close(&plan);
    return rv;
}

/* ---- back */

enum { STEP_UNREAD, STEP_STARTED, STEP_NOT_STARTED };

/* `known` remembers it for each step, because many edges may lead to one. */
static bool step_has_started(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                             uint8_t *known)
{
    struct branch_progress p;
    uint8_t error[TXN_ERROR_BYTES_MAX];
    if (known[i] == STEP_UNREAD) {
        step_load_progress(a, xid, t, i, &p, error);
        known[i] = started(p.status) ? STEP_STARTED : STEP_NOT_STARTED;
    }
    return known[i] == STEP_STARTED;
}

/* Prepare a step for its compensation, which waits for the steps after it that take part.
 * True: the step takes part itself. */
static bool step_turn(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                      uint8_t *known)
{
    struct branch_progress p;
    uint8_t error[TXN_ERROR_BYTES_MAX];
    step_load_progress(a, xid, t, i, &p, error);
    if (!started(p.status))
        return false;
    MARK_IF(BACK_OVER_OPEN_STEP, p.status == BRANCH_EXECUTING);
    MARK_IF(BACK_OVER_ACCEPTED_STEP, p.status == BRANCH_ACCEPTED);
    if (p.next_due_us != 0) {
        struct branch_plan plan;
        const bool there = branch_plan_load_head(a->txn, xid, i, &plan);
        assert(there);
        work_clear(a->txn, p.next_due_us, xid, plan.name);
    }
    branch_accept_end(a, xid, i, &p);
    p.next_due_us = 0;
    p.waiting = 0;
    if (t->saga.edges) {
        uint32_t n;
        uint32_t *behind = saga_edges(a->txn, xid, i, true, &n);
        for (uint32_t k = 0; k < n; k++)
            p.waiting += step_has_started(a, xid, t, behind[k], known);
        free(behind);
    }
    branch_progress_put(a->txn, xid, i, t, &p);
    return true;
}

/* How many steps count as started, whether or not they were reached.  A lost cluster may have called any.  One
 * that was acknowledged as done before its turn needs its compensation, which follows the order of all. */
static uint32_t count_presumed_steps(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress p;
    if (t->restored)
        return t->branches;
    for (uint32_t i = 0; i < t->saga.acknowledged_end && branch_plan_load_head(a->txn, xid, i, &plan); i++) {
        branch_progress_load(a->txn, xid, i, t, &plan, &p);
        if (p.status == BRANCH_REGISTERED && p.action == SM_OUTCOME_SUCCESS &&
            plan.url[SM_OP_COMPENSATE].size > 0)
            return t->saga.concurrent ? t->branches : t->saga.acknowledged_end;
    }
    return 0;
}

static void steps_presume_started(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const uint32_t presumed = count_presumed_steps(a, xid, t);
    for (uint32_t i = 0; i < presumed; i++) {
        struct branch_progress p;
        uint8_t error[TXN_ERROR_BYTES_MAX];
        step_load_progress(a, xid, t, i, &p, error);
        if (p.status != BRANCH_REGISTERED)
            continue;
        branch_move(&p, BRANCH_EXECUTING);
        branch_progress_put(a->txn, xid, i, t, &p);
        t->saga.cursor = i;
    }
}

bool saga_has_turned_back(const struct txn *t)
{
    return txn_stands(t) == TXN_ROLLING_BACK || t->status == TXN_ROLLED_BACK;
}

void saga_back(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    bool begun = (txn_stands(t) != TXN_ACTIVE || t->restored) && t->branches > 0;
    if (t->deadline_us != 0)
        timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    txn_move(t, TXN_ROLLING_BACK);
    txn_because(a, t, reason);
    t->token = a->token;
    t->decided_us = a->now_us;
    t->finished_us = 0;
    t->pending = 0;
    const uint32_t under_way = t->saga.cursor;
    steps_presume_started(a, xid, t);
    uint8_t *known = calloc(t->branches + 1, sizeof *known);
    assert(known != NULL);
    if (!t->saga.concurrent && under_way != t->saga.cursor && a->level >= LEVEL_WAITS_COMPENSATED)
        (void)step_turn(a, xid, t, under_way, known); /* its call or its wait must end too */
    if (begun && !t->saga.concurrent) { /* all steps up to the one under way were reached, in order */
        bool turned = step_turn(a, xid, t, t->saga.cursor, known);
        assert(turned);
        t->pending = t->saga.cursor + 1;
    }
    for (uint32_t i = 0; begun && t->saga.concurrent && i < t->branches; i++)
        t->pending += step_turn(a, xid, t, i, known);
    free(known);
    if (t->children > 0)
        t->waits_for = TXN_WAIT_CHILDREN;
    wait_step_flag_uncompensated(a, xid, t);
    if (t->children == 0)
        saga_back_begin(a, xid, t);
    txn_save(a, xid, t);
}

void saga_back_begin(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    uint32_t one, *ready = ready_room(t, &one), n = 0;
    struct branch_progress p;
    uint8_t error[TXN_ERROR_BYTES_MAX];
    if (!t->saga.concurrent && t->pending > 0) {
        step_load_progress(a, xid, t, t->saga.cursor, &p, error);
        if (started(p.status)) /* else it was only prepared, and all that is pending is out of turn */
            ready[n++] = PLANTED(COMPENSATION_FORWARD) ? 0 : t->saga.cursor;
    }
    for (uint32_t i = 0; t->saga.concurrent && t->pending > 0 && i < t->branches; i++) {
        step_load_progress(a, xid, t, i, &p, error);
        if (started(p.status) && p.waiting == 0)
            ready[n++] = i;
    }
    saga_flow(a, xid, t, SM_OP_COMPENSATE, ready, n);
    ready_free(ready, &one);
}

void saga_failed(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason)
{
    if (t->saga.on_failure == SAGA_SUSPEND || t->saga.must_commit)
        txn_suspend(a, xid, t, reason);
    else
        saga_back(a, xid, t, reason);
}

/* ---- reports */

void saga_go_on(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i, enum sm_op op)
{
    assert(t->pending > 0);
    t->pending--;
    uint32_t one, *ready = ready_room(t, &one);
    saga_flow(a, xid, t, op, ready, step_followers(a, xid, t, i, op, ready));
    ready_free(ready, &one);
}

void saga_step_succeeded(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                         struct assent_bytes name, struct branch_progress *p, enum sm_op op)
{
    branch_move(p, branch_done(op));
    branch_event(a, xid, t, name, p->status);
    p->next_due_us = 0;
    p->finished_us = a->now_us;
    if (op == SM_OP_ACTION)
        p->action = SM_OUTCOME_SUCCESS;
    branch_progress_put(a->txn, xid, i, t, p);
    saga_go_on(a, xid, t, i, op);
    txn_save(a, xid, t);
}

/* What the participant itself said: without the status that the executor puts in front ("HTTP 409: ",
 * "gRPC 10 ABORTED: "), and without the word that DTM appends. */
static struct assent_bytes strip_status(struct assent_bytes error)
{
    static const char word[] = " FAILURE";
    const size_t word_size = sizeof(word) - 1;
    if (error.size > 5 && (memcmp(error.base, "HTTP ", 5) == 0 || memcmp(error.base, "gRPC ", 5) == 0)) {
        const uint8_t *colon = memmem(error.base, error.size, ": ", 2);
        row_take(&error, colon != NULL ? (size_t)(colon - error.base) + 2 : error.size);
    }
    if (error.size >= word_size && memcmp(error.base + error.size - word_size, word, word_size) == 0)
        error.size -= word_size;
    return error;
}

/* Why a step's failure turns the saga back, as its clients know it. */
static void failure_reason(const struct apply *a, const struct txn *t, struct assent_bytes name,
                           struct assent_bytes url, struct assent_bytes error, char *out, size_t size)
{
    if (t->style == SM_STYLE_DTM && a->level >= LEVEL_LONG_ERRORS)
        error = strip_status(error);
    else if (url.size > 100) /* the end of the address would push out what the branch said */
        url.size = 100;
    if (t->style == SM_STYLE_DTM)
        snprintf(out, size, "url:%.*s return failed: %.*s FAILURE", (int)url.size, (const char *)url.base,
                 (int)error.size, (const char *)error.base);
    else
        snprintf(out, size, "step %.*s: %.*s", (int)name.size, (const char *)name.base, (int)error.size,
                 (const char *)error.base);
}

void saga_step_failed(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                      struct assent_bytes name, struct branch_progress *p, bool acknowledged)
{
    struct branch_plan plan;
    char reason[TXN_REASON_BYTES_MAX];
    bool there = branch_plan_load_head(a->txn, xid, i, &plan);
    assert(there);
    failure_reason(a, t, name, plan.url[SM_OP_ACTION], p->error, reason, sizeof(reason));
    branch_move(p, BRANCH_FAILED);
    branch_event(a, xid, t, name, p->status);
    p->action = SM_OUTCOME_FAILURE;
    p->next_due_us = 0;
    p->finished_us = a->now_us;
    branch_progress_put(a->txn, xid, i, t, p);
    if (t->status == TXN_SUSPENDED)
        txn_save(a, xid, t); /* whoever it waits for finds it failed */
    else if (acknowledged && t->saga.on_failure == SAGA_UNSAID)
        txn_suspend(a, xid, t, bytes_of(reason));
    else
        saga_failed(a, xid, t, bytes_of(reason));
}

/* One more failed call of an action.  False: it was one too many, and the saga has turned back
 * or waits. */
static bool retry_counted(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                          struct branch_progress *p)
{
    char reason[96];
    if (t->saga.retry_limit == 0)
        return true;
    t->saga.retries++;
    if (t->saga.retries <= t->saga.retry_limit) {
        txn_save(a, xid, t);
        return true;
    }
    p->next_due_us = 0;
    branch_progress_put(a->txn, xid, i, t, p);
    snprintf(reason, sizeof(reason),
             t->style == SM_STYLE_DTM ? "RetryCount is greater than RetryLimit, RetryLimit: %u"
                                      : "retry limit %u reached",
             t->saga.retry_limit);
    saga_failed(a, xid, t, bytes_of(reason));
    return false;
}

/* Call again later; at once where DTM counts calls and does not wait between them; or never. */
void saga_step_again(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                     const struct branch_plan *plan, struct assent_bytes name, struct branch_progress *p,
                     enum sm_op op, bool ongoing)
{
    int64_t wait_us;
    bool progress = ongoing && a->level >= 2 && t->style != SM_STYLE_DTM;
    if (op == SM_OP_ACTION && !progress && !retry_counted(a, xid, t, i, p))
        return;
    if (!ongoing && p->errors < UINT32_MAX)
        p->errors++;
    if (!ongoing && branch_given_up(plan, p)) {
        if (op == SM_OP_ACTION && t->saga.on_failure != SAGA_RETRY)
            saga_step_failed(a, xid, t, i, name, p, false);
        else
            branch_suspend(a, xid, t, i, p, name, op);
        return;
    }
    if (op == SM_OP_ACTION && branch_only_waits(a, plan)) {
        branch_begin_attempt(a, plan, p);
        branch_accept(a, xid, t, i, name, plan->acknowledge_ms, p);
        return;
    }
    wait_us = branch_wait_us(t, plan, i, p);
    if (t->style == SM_STYLE_DTM && op == SM_OP_ACTION && t->saga.retry_limit > 0)
        wait_us = 0;
    branch_call_again(a, xid, t, i, name, p, op, a->now_us + wait_us);
}

void saga_report(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                 const struct branch_plan *plan, struct branch_progress *p, const struct report *r)
{
    enum sm_outcome outcome = r->outcome;
    enum sm_op op = r->op;
    struct assent_bytes error = txn_cut_error(a, r->error);
    struct assent_bytes name = r->branch; /* plan->name, not borrowed */
    uint8_t kept[TXN_ERROR_BYTES_MAX];
    assert(bytes_equal(name, plan->name));
    bool accepted = branch_accepts(plan, r);
    if (outcome == SM_OUTCOME_SUCCESS || accepted) { /* the last error stays to be read */
        error = p->error;
        if (error.size > 0)
            memcpy(kept, error.base, error.size);
        error.base = kept;
    }
    p->error = error;
    p->attempts++;
    work_clear(a->txn, p->next_due_us, xid, name);
    if (outcome == SM_OUTCOME_SUCCESS) {
        saga_step_succeeded(a, xid, t, ordinal, name, p, op);
    } else if (outcome == SM_OUTCOME_FAILURE && op == SM_OP_ACTION && t->saga.on_failure != SAGA_RETRY) {
        saga_step_failed(a, xid, t, ordinal, name, p, false);
    } else if (accepted) {
        branch_accept(a, xid, t, ordinal, name, plan->acknowledge_ms, p);
    } else {
        if (outcome == SM_OUTCOME_FAILURE && op == SM_OP_ACTION && a->level >= LEVEL_REFUSAL_TOKENS) {
            t->token = a->token;
            txn_save(a, xid, t);
        }
        branch_move(p, branch_doing(op));
        saga_step_again(a, xid, t, ordinal, plan, name, p, op, outcome == SM_OUTCOME_ONGOING);
    }
}
