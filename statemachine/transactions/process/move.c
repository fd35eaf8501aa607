/* Checks imported processes and calls, and resumes processes after a move. */
#include "statemachine/transactions/process/move.h"

#include "common/codec/values.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

static constexpr uint32_t RESUMED_PER_TIMER = 4;

/* ---- imported rows ---- */

/* Unlike those of a finished transaction, these fields will be acted on. */
void process_check_head(const struct txn *t)
{
    const bool is_process = t->process.is_process;
    row_require(!is_process || (t->branches == 0 && t->parent.size == 0 && t->children == 0 &&
                                t->pending == 0 && !t->workflow.has_callback));
    if (txn_ended(t->status))
        return;
    row_require(t->deadline_us == 0 && t->whole_due_us == 0 && t->children == 0 && t->open_children == 0);
    row_require(t->pending == 0 && t->confirmable <= t->branches && t->cancellable <= t->branches);
    row_require(t->style == SM_STYLE_NATIVE && t->order == TXN_PARALLEL && !txn_is_waiting(t));
    row_require(!t->execute && !t->two_phase.concluded && !t->two_phase.releases &&
                !t->two_phase.releases_at && !t->message.outbox && !t->message.delayed);
    row_require((t->status == TXN_ACTIVE || t->token != 0) && t->retry.base_ms <= RETRY_MS_MAX &&
                t->retry.cap_ms <= RETRY_MS_MAX && t->two_phase.finish_ms == 0);
}

static bool has_all_steps(struct store_txn *store, struct assent_bytes xid, const struct txn *call)
{
    struct branch_plan plan;
    uint32_t confirmable = 0, cancellable = 0;
    for (uint32_t i = 0; i < call->branches; i++) {
        uint32_t ordinal;
        if (!branch_plan_load(store, xid, i, &plan) || plan.forward != SM_OP_CONFIRM || database_has(&plan) ||
            plan.signing_key.size > STEP_KEY_BYTES_MAX || !branch_find(store, xid, plan.name, &ordinal) ||
            ordinal != i || branch_progress_kept(store, xid, i))
            return false;
        confirmable += plan.url[SM_OP_CONFIRM].size > 0;
        cancellable += plan.url[SM_OP_CANCEL].size > 0;
    }
    return confirmable == call->confirmable && cancellable == call->cancellable;
}

static bool has_unused_signals(const struct process *p)
{
    struct store_key prefix;
    struct store_cursor cursor;
    struct assent_bytes key;
    bool has_all = true;
    store_cursor_open_prefix(&cursor, p->store, STORE_BRANCHES,
                             process_make_key(&prefix, p, PROCESS_ROW_UNUSED, bytes_of("")));
    for (bool found = store_cursor_seek(&cursor, key_bytes(&prefix), &key, NULL); found && has_all;
         found = store_cursor_next(&cursor, &key, NULL)) {
        (void)row_take(&key, key.size - sizeof(uint64_t));
        has_all = process_has_row(p, PROCESS_ROW_SIGNAL, (uint32_t)row_take_u64(&key));
    }
    store_cursor_close(&cursor);
    return has_all;
}

static bool has_signals(const struct process *p)
{
    uint32_t n = 0;
    for (uint32_t i = process_find_signal(p, 0); i < p->state.signals; i = process_find_signal(p, i + 1), n++)
        if (!process_has_row(p, PROCESS_ROW_SIGNAL, i))
            return false;
    return n == process_count_signals(p);
}

static bool has_journal(const struct process *p)
{
    const struct process_state *s = &p->state;
    const bool has_open = s->phase == PROCESS_CALLING || s->phase == PROCESS_WAITING || s->attempts > 0;
    struct process_entry entry;
    for (uint32_t i = 0; i < s->length + has_open; i++) {
        if (!process_has_row(p, PROCESS_ROW_ENTRY, i))
            return false;
        process_load_entry(p, i, &entry);
        if (entry.outcome == ENTRY_SIGNAL && !process_has_row(p, PROCESS_ROW_SIGNAL, entry.signal))
            return false;
    }
    return true;
}

bool process_has_all_rows(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct process p;
    if (!t->process.is_process)
        return !txn_is_resting(t) || has_all_steps(store, xid, t);
    const struct txn_callback callback = txn_callback_load(store, xid);
    if (callback.url.size > ASSENT_URL_BYTES_MAX || callback.signing_key.size > STEP_KEY_BYTES_MAX ||
        !process_load(store, xid, &p) || !process_has_row(&p, PROCESS_ROW_START, 0))
        return false;
    if ((p.state.restarts > 0 && !process_has_row(&p, PROCESS_ROW_RESTART, 0)) ||
        (p.state.has_handed_steps && process_load_handed(&p).size == 0) || !has_signals(&p))
        return false;
    for (uint32_t i = 0; i < p.state.past_attempts; i++)
        if (!process_has_row(&p, PROCESS_ROW_ATTEMPT, i))
            return false;
    return has_journal(&p) && has_unused_signals(&p);
}

/* ---- after the move ---- */

/* The id of the timer is a place in the index of statuses, as txn_find_next() takes it. */
void process_resume_namespace(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct store_key from = {.size = 0};
    if (txn_count_resting(a->txn, ns, TXN_MODE_WORKFLOW) == 0)
        return;
    key_u8(&from, TXN_INDEX_STATUS);
    key_text(&from, ns);
    timer_set(a->txn, a->now_us + 1, TIMER_RESUME, key_bytes(&from));
}

void process_resume_some(struct apply *a, struct assent_bytes id)
{
    struct store_key from = process_copy_text(id), xid;
    (void)row_take_u8(&id);
    const struct store_key own = process_copy_text(bytes_take_to(&id, 0));
    for (uint32_t i = 0; i < RESUMED_PER_TIMER; i++) {
        struct assent_bytes ns;
        if (!txn_find_next(a->txn, 1u << TXN_ACTIVE, &from, &xid))
            return;
        (void)scoped_name(key_bytes(&xid), &ns);
        if (!bytes_equal(ns, key_bytes(&own)))
            return;
        process_settle(a, key_bytes(&xid));
    }
    timer_set(a->txn, a->now_us, TIMER_RESUME, key_bytes(&from));
}
