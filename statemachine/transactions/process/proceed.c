/* Moves a process as far as it can go without its service, and plans the next run or undo.
 *
 * Every event only changes the state and calls process_proceed(), which may be repeated at any time. */
#include <stdio.h>
#include <sys/param.h>

#include "statemachine/shared/move_state.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/whole.h"

/* After a run for which the instance had no connection. */
static constexpr int64_t BUSY_PAUSE_US = 1'000'000;

/* ---- runs and undos ---- */

void process_plan_callback(struct apply *a, struct process *p, int64_t due_us)
{
    struct txn *t = &p->txn;
    txn_whole_due(a, p->xid, t, txn_get_whole_op(t), 0);
    t->whole_attempts++;
    p->state.has_progress = false;
    txn_whole_due(a, p->xid, t, txn_get_whole_op(t), due_us);
}

void process_count_failure(struct apply *a, struct process *p, struct assent_bytes error)
{
    p->txn.failures += p->txn.failures < UINT32_MAX;
    p->txn.error = txn_cut_error(a, error);
}

void process_emit_failure(struct apply *a, const struct process *p)
{
    apply_event(a, &(struct sm_event){.kind = SM_EVENT_CALL,
                                      .xid = p->xid,
                                      .business_type = p->txn.business_type,
                                      .mode = txn_mode_name(p->txn.mode),
                                      .branch = bytes_of(SM_WHOLE),
                                      .op = sm_op_name(SM_OP_CALLBACK),
                                      .outcome = SM_OUTCOME_ERROR,
                                      .attempts = p->txn.failures,
                                      .failures = p->txn.failures,
                                      .detail = p->txn.error});
}

void process_back_off(struct apply *a, struct process *p, struct assent_bytes error)
{
    const int64_t wait_us = branch_back_off_us(&p->txn, NULL, 0, p->txn.failures);
    process_count_failure(a, p, error);
    process_plan_callback(a, p, a->now_us + wait_us);
}

/* The error of an outcome stays until an operator has reviewed it. */
void process_forget_failures(struct process *p)
{
    struct txn *t = &p->txn;
    t->failures = 0;
    if (t->outcome == TXN_OUTCOME_NONE)
        t->error.size = 0;
}

/* ---- the open position ---- */

/* A message may grow that much as JSON. */
static size_t measure_message(struct assent_bytes message)
{
    return message.size * (text_has_control(message) ? 6 : 2);
}

static size_t measure_entry(const struct process *p, const struct process_entry *entry)
{
    struct process_signal signal;
    if (entry->outcome != ENTRY_SIGNAL)
        return entry->outcome == ENTRY_FAILURE ? measure_message(entry->data)
                                               : process_measure_value(entry->data);
    process_load_signal(p, entry->signal, &signal);
    return process_measure_value(signal.value);
}

/* A run that goes on keeps its name, so the executor makes no second one beside it. */
void process_append_entry(struct apply *a, struct process *p, struct process_entry *entry,
                          enum process_mover mover)
{
    struct process_state *s = &p->state;
    entry->at_ms = (uint64_t)a->wall_us / 1000;
    s->value_bytes += (uint32_t)measure_entry(p, entry);
    process_put_entry(p, entry);
    s->length++;
    s->ready_us = a->now_us;
    s->attempts = s->costly_attempts = s->round = 0;
    s->has_step_call = s->must_stop = s->must_fail = false;
    s->phase = PROCESS_RUNNING;
    if (p->txn.status != TXN_ACTIVE)
        return;
    process_forget_failures(p);
    if (mover == MOVED_BY_OTHER) {
        process_plan_callback(a, p, a->now_us);
        return;
    }
    s->has_progress = true;
    txn_whole_due(a, p->xid, &p->txn, SM_OP_CALLBACK, a->now_us);
}

void process_remove_entry(struct apply *a, struct process *p, const struct process_entry *last)
{
    struct process_state *s = &p->state;
    s->value_bytes -= (uint32_t)MIN(measure_entry(p, last), s->value_bytes);
    s->length--;
    s->discards++;
    s->ready_us = a->now_us;
    process_forget_failures(p);
    process_plan_callback(a, p, 0);
}

static void end_wait(struct process *p)
{
    process_clear_deadline(p);
    p->state.deadline_us = 0;
    p->state.phase = PROCESS_RUNNING;
}

/* The outcome is recorded when it happens, so an outage of the service does not change it. */
static void follow_wait(struct apply *a, struct process *p, enum process_mover mover)
{
    struct process_entry entry;
    process_load_entry(p, p->state.length, &entry);
    if (entry.kind == ENTRY_WAIT && process_use_signal(p, &entry)) {
        entry.outcome = ENTRY_SIGNAL;
    } else if (process_is_overdue(a, p)) {
        entry.outcome = ENTRY_TIMEOUT;
    } else {
        process_set_deadline(a, p);
        return;
    }
    entry.data = bytes_of("");
    end_wait(p);
    process_append_entry(a, p, &entry, mover);
}

/* ---- after the decision ---- */

static void begin_undo(struct process *p, enum process_undo undo, uint32_t signal)
{
    p->state.undo = undo;
    p->state.undone_signal = signal;
}

static void pass_signal(struct apply *a, struct process *p)
{
    struct process_signal signal;
    const uint32_t ordinal = process_find_signal(p, p->state.passed_signals);
    p->state.passed_signals = MIN(ordinal + 1, p->state.signals);
    if (ordinal >= p->state.signals)
        return;
    process_load_signal(p, ordinal, &signal);
    if (signal.state == SIGNAL_UNDOING && p->txn.status == TXN_STOPPED)
        process_drop_signal(a, p, ordinal);
    else if (signal.state == SIGNAL_UNUSED ? process_reject_signal(a, p, ordinal)
                                           : signal.state == SIGNAL_UNDOING)
        begin_undo(p, PROCESS_UNDO_SIGNAL, ordinal);
}

/* One that was handed over may still wait with its vote, if it is suspended or was restored. */
bool process_decide_call(struct apply *a, struct process *p, struct assent_bytes xid,
                         enum txn_status decision)
{
    struct txn call;
    if (!txn_load(a->txn, xid, &call))
        return true;
    const bool has_voted = call.status == TXN_PREPARING && call.process.has_voted;
    if (has_voted && decision == TXN_COMMITTING) {
        txn_decide(a, xid, &call, TXN_COMMITTING);
        txn_save(a, xid, &call);
    } else if (has_voted) {
        call.asked = p->txn.asked;
        txn_back(a, xid, &call, bytes_of("its process rolled back"));
    }
    if (!txn_ended(call.status))
        p->state.awaited = process_hash_xid(xid);
    return txn_ended(call.status);
}

static void pass_position(struct apply *a, struct process *p)
{
    struct process_state *s = &p->state;
    struct process_entry entry;
    struct process_signal signal;
    const bool commits = p->txn.status == TXN_COMMITTING;
    process_load_entry(p, process_find_next_position(p), &entry);
    if (entry.outcome == ENTRY_RESULT && !process_decide_call(a, p, key_bytes(&entry.call), p->txn.status))
        return;
    s->passed_positions++;
    if (commits || entry.outcome != ENTRY_SIGNAL)
        return;
    process_load_signal(p, entry.signal, &signal);
    if (!signal.has_undo)
        return;
    signal.state = SIGNAL_UNDOING;
    process_put_signal(p, entry.signal, &signal);
    begin_undo(p, PROCESS_UNDO_SIGNAL, entry.signal);
}

static void await_lingering_call(struct apply *a, struct process *p)
{
    struct process_entry entry;
    struct txn call;
    process_load_entry(p, p->state.ended_positions, &entry);
    if (entry.outcome == ENTRY_FAILURE && txn_load(a->txn, key_bytes(&entry.call), &call) &&
        !txn_ended(call.status))
        p->state.awaited = process_hash_xid(key_bytes(&entry.call));
    else
        p->state.ended_positions++;
}

static void stop_next_call(struct apply *a, struct process *p)
{
    struct process_entry entry;
    process_load_entry(p, p->state.ended_positions++, &entry);
    if (entry.kind == ENTRY_CALL)
        process_stop_call(a, key_bytes(&entry.call));
}

/* False: nothing is left. */
static bool take_step(struct apply *a, struct process *p)
{
    const struct process_state *s = &p->state;
    const enum txn_status status = p->txn.status;
    const bool has_positions = status != TXN_STOPPED && process_has_positions(p);
    if (s->has_handed_steps && status != TXN_ROLLING_BACK)
        process_decide_handed(a, p, status);
    else if (s->passed_signals < s->signals && !(status == TXN_COMMITTING && has_positions))
        pass_signal(a, p);
    else if (has_positions)
        pass_position(a, p);
    else if (s->has_handed_steps)
        process_decide_handed(a, p, status);
    else if (status == TXN_ROLLING_BACK && s->must_undo_start)
        begin_undo(p, PROCESS_UNDO_START, 0);
    else if (status != TXN_STOPPED && s->has_lingering_calls && s->ended_positions < s->length)
        await_lingering_call(a, p);
    else if (status == TXN_STOPPED && a->level >= LEVEL_STOPPED_CALLS && s->ended_positions < s->length)
        stop_next_call(a, p);
    else
        return false;
    return true;
}

/* A stopped process only stops its calls, and flags the signals that it would have undone. */
static void carry_out_decision(struct apply *a, struct process *p)
{
    struct process_state *s = &p->state;
    const bool is_stopped = p->txn.status == TXN_STOPPED;
    s->awaited = 0;
    if (is_stopped && s->undo == PROCESS_UNDO_SIGNAL)
        process_drop_signal(a, p, s->undone_signal);
    if (is_stopped)
        s->undo = PROCESS_UNDO_NONE;
    for (uint32_t steps = 0; s->undo == PROCESS_UNDO_NONE && s->awaited == 0; steps++) {
        if (steps == PROCESS_STEPS_PER_COMMAND) {
            timer_set(a->txn, a->now_us + 1, TIMER_PROCESS, p->xid);
            return;
        }
        if (take_step(a, p))
            continue;
        if (!is_stopped)
            txn_finish(a, p->xid, &p->txn);
        return;
    }
    if (s->undo != PROCESS_UNDO_NONE && p->txn.whole_due_us == 0) {
        s->ready_us = a->now_us;
        process_plan_callback(a, p, a->now_us);
    }
}

void process_proceed(struct apply *a, struct process *p, enum process_mover mover)
{
    const struct process_state *s = &p->state;
    const enum txn_status status = p->txn.status;
    const bool is_decided = status == TXN_COMMITTING || status == TXN_ROLLING_BACK || status == TXN_STOPPED;
    if (s->phase == PROCESS_CALLING || s->has_step_call)
        process_follow_open_call(a, p, mover);
    else if (process_is_committing(p))
        process_follow_commit(a, p, mover);
    else if (s->phase == PROCESS_WAITING && status == TXN_ACTIVE)
        follow_wait(a, p, mover);
    else if (s->phase == PROCESS_WAITING && is_decided)
        end_wait(p);
    if (s->phase != PROCESS_RUNNING)
        return;
    if (is_decided)
        carry_out_decision(a, p);
    else if (p->txn.status == TXN_ACTIVE && p->txn.whole_due_us == 0)
        process_plan_callback(a, p, a->now_us);
}

/* ---- events ---- */

void process_settle(struct apply *a, struct assent_bytes xid)
{
    struct process p;
    struct assent_bytes ns;
    (void)scoped_name(xid, &ns);
    if (a->sm->has_moves && !move_serves_namespace(a->txn, ns))
        return;
    if (!process_load(a->txn, xid, &p) || p.txn.status == TXN_COMMITTED || p.txn.status == TXN_ROLLED_BACK)
        return;
    process_proceed(a, &p, MOVED_BY_OTHER);
    process_save(a, &p);
}

static void finish_undo(struct apply *a, struct process *p, enum signal_state state)
{
    struct process_state *s = &p->state;
    struct process_signal signal;
    const uint64_t undone_ms = state == SIGNAL_UNDONE ? (uint64_t)a->wall_us / 1000 : 0;
    if (s->undo == PROCESS_UNDO_SIGNAL) {
        process_load_signal(p, s->undone_signal, &signal);
        signal.state = state;
        signal.undone_ms = undone_ms;
        process_put_signal(p, s->undone_signal, &signal);
    } else if (s->undo == PROCESS_UNDO_START) {
        struct process_start start = process_load_start(p);
        start.undone_ms = undone_ms;
        process_put_start(p, &start);
    }
    s->must_undo_start = s->must_undo_start && s->undo != PROCESS_UNDO_START;
    s->undo = PROCESS_UNDO_NONE;
    process_forget_failures(p);
    process_plan_callback(a, p, 0);
    process_proceed(a, p, MOVED_BY_OTHER);
}

void process_save_and_reload(struct apply *a, struct process *p, struct txn *t)
{
    const enum txn_status was = t->was;
    process_save(a, p);
    const bool exists = txn_load(a->txn, p->xid, t);
    assert(exists);
    t->was = was;
}

void process_skip_undo(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct process p;
    const bool exists = process_load(a->txn, xid, &p);
    assert(exists);
    finish_undo(a, &p, SIGNAL_FLAGGED);
    process_save_and_reload(a, &p, t);
}

/* The result is in `p`. */
static struct assent_bytes name_failed_undo(struct process *p, struct assent_bytes error)
{
    struct process_signal signal = {};
    const bool is_signal = p->state.undo == PROCESS_UNDO_SIGNAL;
    if (is_signal)
        process_load_signal(p, p->state.undone_signal, &signal);
    error = text_cut(error, sizeof p->error - ASSENT_NAME_BYTES_MAX - 64);
    const int size = snprintf((char *)p->error, sizeof p->error, "the undo of the %s%.*s: %.*s",
                              is_signal ? "signal " : "start", (int)signal.name.size,
                              (const char *)signal.name.bytes, (int)error.size, (const char *)error.base);
    return (struct assent_bytes){p->error, (size_t)size};
}

/* The run is still due, so it has left the process able to move. */
void process_take_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r)
{
    struct process p;
    const bool exists = process_load(a->txn, xid, &p);
    assert(exists);
    const bool has_new_rules = a->level >= LEVEL_FORWARD_PROCESSES;
    if (r->op == SM_OP_COMPENSATE && r->outcome == SM_OUTCOME_SUCCESS) {
        finish_undo(a, &p, SIGNAL_UNDONE);
    } else if (r->op == SM_OP_CALLBACK && p.state.has_progress) {
        process_plan_callback(a, &p, a->now_us);
    } else if (r->op == SM_OP_CALLBACK && r->outcome == SM_OUTCOME_ONGOING && has_new_rules) {
        process_plan_callback(a, &p, a->now_us + BUSY_PAUSE_US);
    } else if (r->op == SM_OP_COMPENSATE && r->error.size > 0 && has_new_rules) {
        process_back_off(a, &p, name_failed_undo(&p, r->error));
    } else {
        process_back_off(
            a, &p, r->error.size > 0 ? r->error : bytes_of("the process has not moved in its last run"));
    }
    process_save_and_reload(a, &p, t);
}
