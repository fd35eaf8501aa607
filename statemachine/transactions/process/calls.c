/* Follows the call at the open position: records its outcome, or plans its next attempt.
 *
 * Each attempt of an ordinary call has a transaction of its own.  The attempts of a call of one step share
 * one, which is *idle* between them (delegate.h), until it is cancelled.  The next attempt then begins
 * another *round*, with a new transaction and a new step id. */
#include <sys/param.h>

#include "statemachine/freeze/freeze.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/suspend.h"

static const struct retry_policy call_retry = {.base_ms = 1000, .cap_ms = 600'000, .factor = 200};
/* An attempt is *costly* if a step of it had committed.  The outside world sees each of those. */
static constexpr uint32_t COSTLY_ATTEMPTS_MAX = 3;
static constexpr int64_t COSTLY_PAUSE_US = INT64_C(3600) * 1'000'000;
static constexpr uint32_t COSTLY_DOUBLINGS_MAX = 9;

/* ---- what the transaction of an attempt shows ---- */

static bool has_committed(const struct txn *call)
{
    return call->process.has_voted || txn_stands(call) == TXN_COMMITTING || call->status == TXN_COMMITTED;
}

static bool is_flagged(const struct txn *call)
{
    return call->outcome != TXN_OUTCOME_NONE && call->outcome != TXN_OUTCOME_IN_DOUBT;
}

static bool is_costly(struct store_txn *store, struct assent_bytes xid, const struct txn *call)
{
    struct branch_progress progress;
    for (uint32_t i = 0; i < call->branches; i++)
        if (branch_progress_read(store, xid, i, &progress) && progress.history.undo == BRANCH_UNDO_DONE &&
            !progress.history.has_failed)
            return true;
    return false;
}

bool process_has_effect(struct store_txn *store, struct assent_bytes xid, const struct txn *call)
{
    struct branch_progress progress;
    for (uint32_t i = 0; i < call->branches; i++)
        if (branch_progress_read(store, xid, i, &progress) && progress.history.undo == BRANCH_UNDO_DONE)
            return true;
    return is_flagged(call);
}

/* Is nothing left of its rollback but the failing compensations of steps that have failed themselves? */
static bool is_lingering(struct store_txn *store, struct assent_bytes xid, const struct txn *call)
{
    struct branch_progress progress;
    uint32_t failing = 0;
    if (!call->process.has_passed_cancel || txn_stands(call) != TXN_ROLLING_BACK)
        return false;
    for (uint32_t i = 0; i < call->branches; i++)
        failing += branch_progress_read(store, xid, i, &progress) && progress.history.has_failed &&
                   progress.status == BRANCH_CANCELLING && progress.attempts > 0;
    return failing == call->pending;
}

/* Claims do not count, until they could fill the transaction. */
bool process_has_other_work(struct store_txn *store, struct assent_bytes xid, const struct txn *call)
{
    struct branch_plan plan;
    for (uint32_t i = 1; i < call->branches; i++)
        if (branch_plan_load_head(store, xid, i, &plan) &&
            plan.url[SM_OP_CONFIRM].size + plan.url[SM_OP_CANCEL].size > 0)
            return true;
    return call->branches > ASSENT_BRANCHES_MAX / 2 || call->children > 0 ||
           freeze_count_load(store, xid).rows > 0;
}

/* ---- a failed attempt ---- */

static bool has_limit(const struct process *p)
{
    return p->state.give_up_us != 0 && !p->state.must_stop;
}

static bool is_final(const struct apply *a, const struct process *p, const struct process_entry *entry)
{
    const struct process_state *s = &p->state;
    return entry->is_refused || s->must_fail ||
           (s->phase == PROCESS_CALLING && has_limit(p) && a->now_us >= s->give_up_us);
}

static void set_error(struct apply *a, struct process *p, struct assent_bytes error)
{
    error = text_cut(error, sizeof p->error);
    if (error.size > 0)
        memcpy(p->error, error.base, error.size);
    process_count_failure(a, p, (struct assent_bytes){p->error, error.size});
}

static void repeat_call(struct apply *a, struct process *p, struct assent_bytes error, bool was_costly)
{
    struct process_state *s = &p->state;
    s->phase = PROCESS_RUNNING;
    s->costly_attempts += was_costly;
    if (p->txn.status != TXN_ACTIVE)
        return;
    set_error(a, p, error);
    int64_t pause_us = retry_wait_us(&call_retry, s->attempts - 1, 0);
    if (was_costly && s->costly_attempts >= COSTLY_ATTEMPTS_MAX)
        pause_us = COSTLY_PAUSE_US << MIN(s->costly_attempts - COSTLY_ATTEMPTS_MAX, COSTLY_DOUBLINGS_MAX);
    process_plan_callback(a, p,
                          has_limit(p) ? MIN(a->now_us + pause_us, s->give_up_us) : a->now_us + pause_us);
    process_emit_failure(a, p);
}

/* Its committed steps are compensated.  After a crash, the reason of its rollback is its message. */
static void take_failed_attempt(struct apply *a, struct process *p, struct process_entry *entry,
                                const struct txn *call)
{
    struct process_state *s = &p->state;
    const bool has_new_rules = a->level >= LEVEL_FORWARD_PROCESSES, has_ended = txn_ended(call->status);
    const bool needs_operator =
        has_new_rules && is_flagged(call) && call->status != TXN_STOPPED && !s->must_fail;
    const bool was_costly = has_new_rules && is_costly(a->txn, key_bytes(&entry->call), call);
    s->awaited = 0;
    s->round += s->has_step_call;
    s->has_step_call = false;
    s->has_lingering_calls |= !has_ended;
    if (entry->data.size == 0)
        entry->data = text_cut(call->reason, PROCESS_MESSAGE_BYTES_MAX);
    if (is_final(a, p, entry) || call->status == TXN_STOPPED || !has_ended) {
        entry->outcome = ENTRY_FAILURE;
        process_append_entry(a, p, entry, MOVED_BY_OTHER);
    } else {
        repeat_call(a, p, entry->data, was_costly);
    }
    process_clear_deadline(p);
    s->deadline_us = 0;
    if (needs_operator && p->txn.status == TXN_ACTIVE)
        txn_suspend(a, p->xid, &p->txn,
                    bytes_of("an attempt of its call has a heuristic or unverified outcome"));
}

/* The next attempt must wait for the compensation, but the limit of the call must not. */
static void follow_lingering_attempt(struct apply *a, struct process *p, struct process_entry *entry,
                                     const struct txn *call)
{
    struct process_state *s = &p->state;
    if (is_final(a, p, entry) || txn_stands(&p->txn) == TXN_ROLLING_BACK) {
        take_failed_attempt(a, p, entry, call);
        return;
    }
    p->txn.failures = 0;
    set_error(a, p, call->error);
    s->is_date = false;
    s->deadline_us = has_limit(p) ? s->give_up_us : 0;
    process_set_deadline(a, p);
}

void process_reopen_call(struct apply *a, struct process *p, const struct process_entry *entry)
{
    p->state.phase = PROCESS_CALLING;
    p->state.awaited = process_hash_xid(key_bytes(&entry->call));
    txn_whole_due(a, p->xid, &p->txn, SM_OP_CALLBACK, 0);
}

static void follow_idle_call(struct apply *a, struct process *p, const struct process_entry *entry,
                             struct txn *call)
{
    const struct assent_bytes xid = key_bytes(&entry->call);
    const bool was_reported = entry->data.size > 0 || entry->is_refused;
    if (is_final(a, p, entry) || is_flagged(call) || process_has_other_work(a->txn, xid, call)) {
        const char *failure = entry->is_refused ? "the call was refused" : "the call has failed";
        process_reopen_call(a, p, entry);
        call->asked = was_reported;
        txn_back(a, xid, call, bytes_of(was_reported ? failure : "timeout"));
    } else if (p->state.phase == PROCESS_CALLING) {
        repeat_call(a, p, was_reported ? entry->data : bytes_of("timeout"), false);
    }
}

/* ---- events ---- */

/* A cancellation asks for the caller's row, which may still commit. */
void process_stop_call(struct apply *a, struct assent_bytes xid)
{
    struct txn call;
    if (!txn_load(a->txn, xid, &call) || txn_ended(call.status))
        return;
    const bool may_commit = delegate_is_open(&call);
    txn_because(a, &call, bytes_of("its process has ended without it"));
    txn_stop(a, xid, &call);
    if (may_commit)
        txn_flag(a, xid, &call, TXN_OUTCOME_UNVERIFIED,
                 bytes_of("an operator has decided without the caller's row"));
}

void process_follow_open_call(struct apply *a, struct process *p, enum process_mover mover)
{
    struct process_entry entry;
    struct txn call;
    process_load_entry(p, p->state.length, &entry);
    const struct assent_bytes xid = key_bytes(&entry.call);
    if ((p->txn.status == TXN_STOPPED && a->level >= LEVEL_STOPPED_CALLS) ||
        p->state.is_finished_by_operator) {
        process_stop_call(a, xid);
        process_load_entry(p, p->state.length, &entry); /* its data was borrowed */
    }
    if (!txn_load(a->txn, xid, &call)) /* a move has brought the process without it */
        call = (struct txn){.status = TXN_STOPPED};
    if (delegate_is_idle(&call) && p->txn.status != TXN_ROLLING_BACK) {
        follow_idle_call(a, p, &entry, &call);
        return;
    }
    if (p->state.phase != PROCESS_CALLING) {
        process_reopen_call(a, p, &entry);
        process_load_entry(p, p->state.length, &entry); /* its data was borrowed */
    }
    if (has_committed(&call)) {
        p->state.awaited = 0;
        entry.outcome = ENTRY_RESULT;
        process_append_entry(a, p, &entry, mover);
    } else if (txn_ended(call.status)) {
        take_failed_attempt(a, p, &entry, &call);
    } else if (p->txn.status == TXN_ROLLING_BACK && txn_stands(&call) == TXN_ACTIVE) {
        call.asked = p->txn.asked;
        txn_back(a, xid, &call, bytes_of("its process rolled back"));
    } else if (is_lingering(a->txn, xid, &call)) {
        follow_lingering_attempt(a, p, &entry, &call);
    }
}

/* Another process may have taken the id of its parent. */
static bool owns_call(const struct process *p, struct assent_bytes xid, const struct txn *call)
{
    if (call->created_us >= p->txn.created_us)
        return true;
    const struct store_key handed = process_load_handed(p);
    return bytes_equal(key_bytes(&handed), xid);
}

void process_follow_call(struct apply *a, struct assent_bytes xid, const struct txn *call)
{
    struct process p;
    const bool has_news = is_flagged(call) || txn_ended(call->status) || has_committed(call) ||
                          delegate_is_idle(call) || call->process.has_passed_cancel;
    if (!has_news || !process_load(a->txn, call->parent, &p) || !owns_call(&p, xid, call))
        return;
    if (is_flagged(call) && call->outcome > p.txn.outcome)
        txn_flag(a, p.xid, &p.txn, call->outcome,
                 bytes_of("the process has a call with a heuristic or unverified outcome"));
    if (p.state.awaited != process_hash_xid(xid))
        return;
    process_proceed(a, &p, MOVED_BY_OTHER);
    process_save(a, &p);
}

void process_store_result(struct apply *a, struct assent_bytes xid, const struct txn *call,
                          struct assent_bytes result)
{
    struct process p;
    struct process_entry entry;
    if (!process_load(a->txn, call->parent, &p) ||
        (p.state.phase != PROCESS_CALLING && !p.state.has_step_call) ||
        p.state.awaited != process_hash_xid(xid))
        return;
    process_load_entry(&p, p.state.length, &entry);
    entry.data = result;
    process_put_entry(&p, &entry);
}
