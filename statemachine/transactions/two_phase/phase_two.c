/* The second phase: confirms or cancels of TCC, XA and AT, deliveries of a message.  The decision
 * is made; every branch with something to call is called until it succeeds.
 *
 *   parallel            all at once
 *   forward, reverse    strictly one after the other, in the order of registration or against it:
 *                       the branch under way is the head's `cursor`, those that follow are still
 *                       REGISTERED
 *   as registered       of Seata's clients: forward to commit, with branches of type AT all at once;
 *                       reverse to roll back.  The cursor is behind the last branch when none is left
 *                       that others could wait for
 *   declared steps      are cancelled as in reverse, and may be confirmed as in forward, beside the other
 *                       branches (step.h).  Their confirms follow the prepared branches and the descendants
 *
 * A branch with nothing to call counts as done from the decision on.  A decision writes work
 * and no branch rows: until its first report a branch's progress follows from the head
 * (branch_progress_load()), save those whose turn came later. */
#include "common/mark.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/two_phase/phase_two.h"
#include "statemachine/transactions/work.h"

enum sm_op phase_two_op(const struct txn *t)
{
    enum txn_status status = txn_stands(t);
    if (txn_get_traits(t)->delivers)
        return SM_OP_ACTION;
    return status == TXN_COMMITTING || status == TXN_COMMITTED ? SM_OP_CONFIRM : SM_OP_CANCEL;
}

static void txn_call_succeeded(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->pending > 0);
    t->pending--;
    if (t->pending == 0 && !(txn_is_waiting(t) && (t->two_phase.releases || t->two_phase.releases_at)))
        txn_finish(a, xid, t);
}

/* Its try was never due: two_phase.c. */
static bool left_alone(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i)
{
    return t->execute && branch_progress_kept(a->txn, xid, i);
}

/* The first call of a branch is due.  A row says so where that does not follow from the head:
 * its turn came later, or the transaction waited for those nested in it. */
static void due_put(struct apply *a, struct assent_bytes xid, const struct txn *t, enum sm_op op, uint32_t i,
                    struct assent_bytes name, int64_t due_us)
{
    assert(due_us >= a->now_us); /* the executor does not look back */
    work_put(a, due_us, xid, name, op, 0, t->token, i);
    if (txn_holds_calls(t))
        work_hold(a->txn, due_us, xid, name);
    if (due_us == txn_find_due_us(t))
        return;
    struct branch_progress before;
    (void)branch_progress_read(a->txn, xid, i, &before);
    const struct branch_progress turn = {
        .status = branch_doing(op), .next_due_us = due_us, .history = before.history};
    branch_progress_put(a->txn, xid, i, t, &turn);
}

static bool is_at(const struct branch_plan *plan)
{
    return database_has(plan) && memcmp(plan->url[SM_OP_CONFIRM].base, "xa:", 3) != 0;
}

bool phase_two_is_released(const struct txn *t, const struct branch_plan *plan)
{
    return database_has(plan) && (is_at(plan) ? t->two_phase.releases_at : t->two_phase.releases);
}

bool phase_two_aside(const struct txn *t, const struct branch_plan *plan)
{
    struct seata_url url;
    if (phase_two_is_released(t, plan) || (t->steps && t->order == TXN_PARALLEL && !plan->is_step))
        return true;
    return t->order == TXN_REGISTERED && phase_two_op(t) == SM_OP_CONFIRM &&
           seata_url_read(&url, plan->url[SM_OP_CONFIRM]) && url.type == SEATA_URL_AT;
}

/* Do the calls go in the order of registration, and not against it? */
static bool goes_up(const struct txn *t)
{
    return t->order == TXN_FORWARD ||
           ((t->order == TXN_REGISTERED || t->orders_confirms) && phase_two_op(t) == SM_OP_CONFIRM);
}

/* The next branch with something to call, from `i` on in the transaction's order, is due. */
static void turn_put(struct apply *a, struct assent_bytes xid, struct txn *t, enum sm_op op, uint32_t i,
                     int64_t due_us)
{
    struct branch_plan plan;
    for (;; i = goes_up(t) ? i + 1 : i - 1) {
        if (i >= t->branches) { /* what is pending was called at once */
            assert(t->order == TXN_REGISTERED || t->steps || t->two_phase.releases ||
                   t->two_phase.releases_at);
            t->cursor = t->branches;
            return;
        }
        bool there = branch_plan_load_head(a->txn, xid, i, &plan);
        assert(there);
        if (plan.url[op].size > 0 && !left_alone(a, xid, t, i) && !phase_two_aside(t, &plan))
            break;
    }
    t->cursor = i;
    due_put(a, xid, t, op, i, plan.name, due_us);
}

enum selection { SELECT_RELEASED, SELECT_AT, SELECT_ASIDE, SELECT_ALL };

static bool is_selected(const struct txn *t, const struct branch_plan *plan, enum selection selection)
{
    if (selection == SELECT_AT)
        return is_at(plan);
    if (phase_two_is_released(t, plan))
        return selection == SELECT_RELEASED;
    return selection == SELECT_ALL || (selection == SELECT_ASIDE && phase_two_aside(t, plan));
}

/* The selected branches are due. */
static uint32_t all_put(struct apply *a, struct assent_bytes xid, const struct txn *t, enum sm_op op,
                        int64_t due_us, enum selection selection)
{
    uint32_t planned = 0;
    for (uint32_t i = 0; i < t->branches; i++) {
        struct branch_plan plan;
        bool there = branch_plan_load_head(a->txn, xid, i, &plan);
        assert(there);
        if (plan.url[op].size == 0 || left_alone(a, xid, t, i) || !is_selected(t, &plan, selection))
            continue;
        due_put(a, xid, t, op, i, plan.name, due_us);
        planned++;
    }
    return planned;
}

/* It is decided for rollback and has children: make only the released branches due. */
static void phase_two_await_children(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    t->waits_for = TXN_WAIT_CHILDREN;
    t->two_phase.releases = a->level >= LEVEL_STEPS;
    if (t->two_phase.releases)
        t->two_phase.releases = all_put(a, xid, t, SM_OP_CANCEL, a->now_us, SELECT_RELEASED) > 0;
}

/* Does its order put the cancel of a service before the restore of an AT branch? */
static bool has_service_before_at(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    bool has_service = false;
    for (uint32_t n = 0; t->order != TXN_PARALLEL && n < t->branches; n++) {
        const uint32_t i = goes_up(t) ? n : t->branches - 1 - n;
        if (!branch_plan_load_head(a->txn, xid, i, &plan) || left_alone(a, xid, t, i))
            continue;
        if (has_service && is_at(&plan))
            return true;
        has_service |= !database_has(&plan) && plan.url[SM_OP_CANCEL].size > 0;
    }
    return false;
}

bool phase_two_release_at(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status != TXN_ROLLING_BACK || t->waits_for != TXN_WAIT_CHILDREN || t->two_phase.releases_at ||
        has_service_before_at(a, xid, t))
        return false;
    t->two_phase.releases_at = all_put(a, xid, t, SM_OP_CANCEL, a->now_us, SELECT_AT) > 0;
    return t->two_phase.releases_at;
}

bool phase_two_may_hold_confirms(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    if (a->level < LEVEL_WHOLE_TREES || t->order != TXN_PARALLEL)
        return false;
    for (uint32_t i = 0; t->steps && i < t->branches; i++)
        if (branch_plan_load_head(a->txn, xid, i, &plan) && plan.is_step && plan.url[SM_OP_CONFIRM].size > 0)
            return true;
    return false;
}

/* It is decided.  If confirms of steps must wait, make only the released branches due, and return true. */
static bool phase_two_hold_confirms(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status != TXN_COMMITTING || !phase_two_may_hold_confirms(a, xid, t))
        return false;
    t->two_phase.releases = true;
    const uint32_t released = all_put(a, xid, t, SM_OP_CONFIRM, txn_find_due_us(t), SELECT_RELEASED);
    t->two_phase.releases = released > 0;
    if (released == 0 && !nest_find_unfinished(a->txn, xid, t, NULL)) {
        t->two_phase.finish_ms = 0;
        return false;
    }
    t->waits_for = TXN_WAIT_TREE;
    t->two_phase.held_confirms = t->pending - released;
    return true;
}

/* The cursor then counts the calls that are held. */
static bool phase_two_holds_confirms(const struct txn *t)
{
    return t->status == TXN_COMMITTING && t->waits_for == TXN_WAIT_TREE;
}

bool phase_two_resume_confirms(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (!phase_two_holds_confirms(t) || t->pending > t->two_phase.held_confirms ||
        nest_find_unfinished(a->txn, xid, t, NULL))
        return false;
    t->waits_for = TXN_WAIT_NONE;
    t->two_phase.held_confirms = 0;
    t->two_phase.finish_ms = 0; /* that was the application's time for the released ones */
    phase_two_begin(a, xid, t);
    return true;
}

void phase_two_begin(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    enum sm_op op = phase_two_op(t);
    int64_t due_us = txn_find_due_us(t) > a->now_us ? txn_find_due_us(t) : a->now_us;
    assert(t->pending > 0);
    if (!txn_in_order(t)) {
        uint32_t planned = all_put(a, xid, t, op, due_us, SELECT_ALL);
        assert(planned == t->pending ||
               ((t->two_phase.releases || t->two_phase.releases_at) && planned < t->pending));
        return;
    }
    if (t->steps || (t->order == TXN_REGISTERED && op == SM_OP_CONFIRM))
        all_put(a, xid, t, op, due_us, SELECT_ASIDE);
    turn_put(a, xid, t, op, goes_up(t) ? 0 : t->branches - 1, due_us);
}

void phase_two_carry_out(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_ROLLING_BACK && t->children > 0)
        phase_two_await_children(a, xid, t);
    else if (t->pending == 0)
        txn_finish(a, xid, t);
    else if (!phase_two_hold_confirms(a, xid, t))
        phase_two_begin(a, xid, t);
}

bool phase_two_is_turn(const struct txn *t, uint32_t ordinal, const struct branch_plan *plan)
{
    const bool is_passed = t->process.has_passed_cancel && (ordinal > t->cursor || t->cursor == t->branches);
    return !txn_in_order(t) || ordinal == t->cursor || is_passed || phase_two_aside(t, plan);
}

void phase_two_derive_progress(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                               struct branch_progress *p)
{
    if (txn_is_waiting(t) && !phase_two_is_released(t, plan))
        return;
    enum sm_op op = phase_two_op(t);
    if (plan->url[op].size == 0) {
        branch_move(p, branch_doing(op));
        branch_move(p, branch_done(op));
        p->finished_us = t->decided_us;
    } else if (phase_two_is_turn(t, ordinal, plan)) {
        branch_move(p, branch_doing(op));
        p->next_due_us = txn_stands(t) == t->status ? txn_find_due_us(t) : 0;
    }
}

void phase_two_done(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal)
{
    enum sm_op op = phase_two_op(t);
    txn_call_succeeded(a, xid, t);
    if (t->process.has_passed_cancel)
        nest_moved(a, xid, t);
    if (phase_two_resume_confirms(a, xid, t) || !txn_in_order(t) || t->pending == 0 || txn_is_waiting(t) ||
        ordinal != t->cursor)
        return;
    turn_put(a, xid, t, op, goes_up(t) ? ordinal + 1 : ordinal - 1, a->now_us);
}

void phase_two_turn(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status to, bool ended)
{
    struct branch_plan plan;
    struct branch_progress p;
    uint8_t room[ASSENT_NAME_BYTES_MAX]; /* the plan is the store's, and it is written to */
    bool there = branch_plan_load_head(a->txn, xid, 0, &plan);
    assert(there && t->pending == 1);
    branch_progress_load(a->txn, xid, 0, t, &plan, &p);
    memcpy(room, plan.name.base, plan.name.size);
    const struct assent_bytes name = {room, plan.name.size};
    work_clear(a->txn, p.next_due_us, xid, name);
    branch_progress_clear(a->txn, xid, 0);
    txn_turn(a, t, to);
    if (!ended) {
        turn_put(a, xid, t, phase_two_op(t), 0, a->now_us + (int64_t)t->retry.base_ms * 1000);
        return;
    }
    p = (struct branch_progress){
        .status = branch_done(phase_two_op(t)), .attempts = p.attempts + 1, .finished_us = a->now_us};
    branch_progress_put(a->txn, xid, 0, t, &p);
    branch_event(a, xid, t, name, p.status);
    txn_call_succeeded(a, xid, t);
}

/* In the call of a process, no other step waits for the failing cancel of a step that has failed itself. */
static void pass_failing_cancel(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal)
{
    if (!t->process.is_call || !t->steps || a->level < LEVEL_FORWARD_PROCESSES)
        return;
    t->process.has_passed_cancel = true;
    if (ordinal == t->cursor)
        turn_put(a, xid, t, SM_OP_CANCEL, ordinal - 1, a->now_us);
    nest_moved(a, xid, t);
}

void phase_two_report(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                      const struct branch_plan *plan, struct branch_progress *p, const struct report *r)
{
    int64_t was_due_us = p->next_due_us;
    p->attempts++;
    if (r->outcome == SM_OUTCOME_SUCCESS) {
        branch_move(p, branch_done(r->op));
        p->next_due_us = 0;
        p->finished_us = a->now_us;
        if (r->error.size > 0 && a->level >= 3)
            p->error = r->error; /* a heuristic outcome; else the last error stays to be read */
    } else {
        MARK_IF(PHASE_TWO_AGAIN, r->outcome == SM_OUTCOME_ERROR);
        branch_move(p, branch_doing(r->op));
        p->errors += r->outcome != SM_OUTCOME_ONGOING && p->errors < UINT32_MAX;
        p->next_due_us = a->now_us + branch_wait_us(t, plan, ordinal, p);
        p->error = r->error;
    }
    if (a->level >= LEVEL_BLOCKED_RESTORES && r->outcome != SM_OUTCOME_SUCCESS && r->op == SM_OP_CANCEL &&
        is_at(plan))
        nest_moved(a, xid, t);
    p->error = txn_cut_error(a, p->error);
    /* A database of Seata's says so when it cannot take back what others have changed since. */
    const bool refused = r->outcome == SM_OUTCOME_FAILURE && seata_url_is(plan->url[r->op]);
    if (p->next_due_us != 0 && (refused || branch_given_up(plan, p))) {
        work_clear(a->txn, was_due_us, xid, r->branch);
        branch_suspend(a, xid, t, ordinal, p, r->branch, r->op);
        return;
    }
    branch_progress_put(a->txn, xid, ordinal, t, p);
    work_clear(a->txn, was_due_us, xid, r->branch);
    if (p->next_due_us != 0) {
        work_put(a, p->next_due_us, xid, r->branch, r->op, p->attempts, t->token, ordinal);
        if (r->op == SM_OP_CANCEL && p->history.has_failed)
            pass_failing_cancel(a, xid, t, ordinal);
    } else {
        branch_event(a, xid, t, r->branch, p->status);
        if (r->op == SM_OP_CANCEL)
            rows_drop(a, xid, ordinal);
        phase_two_done(a, xid, t, ordinal);
    }
}
