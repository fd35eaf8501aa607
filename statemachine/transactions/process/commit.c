/* Commits and restarts, which make the work of a process final while it goes on.
 *
 *   RUNNING --commit or restart--> COMMITTING --the calls have ended--> RUNNING, with an entry for the commit
 *                                      '--then a restart--> RESTARTING --all is forgotten--> RUNNING
 *
 * Both are decided by the command, so a cancellation first waits for them.  The journal begins at 0 again
 * after a restart.  The runs get another incarnation and other step ids, so no earlier run can add to it. */
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/process/advance.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

/* ---- forgetting ---- */

/* Returns the key of its row ID, after the kind. */
static struct store_key join_name_and_id(const struct process_signal *signal)
{
    struct store_key k = {};
    key_text(&k, key_bytes(&signal->name));
    key_tail(&k, key_bytes(&signal->id));
    return k;
}

/* Its id stays for the retention, so that a repetition still counts once. */
static void forget_signal(const struct apply *a, struct process *p, uint32_t ordinal)
{
    struct process_signal signal;
    struct store_key k;
    process_load_signal(p, ordinal, &signal);
    process_remove_row(p, PROCESS_ROW_SIGNAL, ordinal);
    p->state.forgotten_signals++;
    if (signal.id.size == 0)
        return;
    const struct store_key id = join_name_and_id(&signal);
    (void)process_make_key(&k, p, PROCESS_ROW_FORMER_ID, bytes_of(""));
    key_u64(&k, (uint64_t)a->wall_us);
    key_u64(&k, ordinal);
    usage_put(p->store, STORE_BRANCHES, key_bytes(&k), key_bytes(&id));
}

static void forget_last_entry(const struct apply *a, struct process *p)
{
    struct process_entry entry;
    process_load_entry(p, --p->state.length, &entry);
    if (entry.outcome == ENTRY_SIGNAL)
        forget_signal(a, p, entry.signal);
    process_remove_row(p, PROCESS_ROW_ENTRY, p->state.length);
}

/* False: none has passed the retention. */
static bool forget_oldest_id(const struct apply *a, const struct process *p)
{
    struct store_key prefix, former, id;
    struct store_cursor cursor;
    struct assent_bytes key, value;
    store_cursor_open_prefix(&cursor, p->store, STORE_BRANCHES,
                             process_make_key(&prefix, p, PROCESS_ROW_FORMER_ID, bytes_of("")));
    bool is_old = store_cursor_seek(&cursor, key_bytes(&prefix), &key, &value);
    if (is_old) {
        former = process_copy_text(key);
        (void)process_make_key(&id, p, PROCESS_ROW_ID, bytes_of(""));
        key_tail(&id, value);
        (void)row_take(&key, prefix.size);
        is_old = (int64_t)row_take_u64(&key) < a->wall_us - retention_us(p->store);
    }
    store_cursor_close(&cursor);
    if (!is_old)
        return false;
    (void)usage_del(p->store, STORE_BRANCHES, key_bytes(&id));
    (void)usage_del(p->store, STORE_BRANCHES, key_bytes(&former));
    return true;
}

/* Failed calls that still compensate go on by themselves. */
static void begin_forgetting(struct process *p)
{
    struct process_state *s = &p->state;
    process_remove_row(p, PROCESS_ROW_ENTRY, s->length); /* of a call that changed code has replaced */
    process_remove_row(p, PROCESS_ROW_HANDED, 0);
    s->phase = PROCESS_RESTARTING;
    s->must_restart = s->has_lingering_calls = false;
    s->value_bytes = s->final_positions = s->ended_positions = 0;
}

static void forget_next_row(const struct apply *a, struct process *p)
{
    if (p->state.past_attempts > 0)
        process_remove_row(p, PROCESS_ROW_ATTEMPT, --p->state.past_attempts);
    else if (p->state.length > 0)
        forget_last_entry(a, p);
    else if (!forget_oldest_id(a, p))
        p->state.phase = PROCESS_RUNNING;
}

/* ---- making the calls final ---- */

static void commit_next_call(struct apply *a, struct process *p)
{
    struct process_entry entry;
    process_load_entry(p, p->state.final_positions, &entry);
    if (entry.outcome != ENTRY_RESULT || process_decide_call(a, p, key_bytes(&entry.call), TXN_COMMITTING))
        p->state.final_positions++;
}

static void take_step(struct apply *a, struct process *p, enum process_mover mover)
{
    struct process_state *s = &p->state;
    const bool is_stopped = p->txn.status == TXN_STOPPED;
    if (s->phase == PROCESS_RESTARTING)
        forget_next_row(a, p);
    else if (is_stopped)
        s->phase = PROCESS_RUNNING;
    else if (s->has_handed_steps)
        process_decide_handed(a, p, TXN_COMMITTING);
    else if (s->final_positions < s->length)
        commit_next_call(a, p);
    else if (s->must_restart)
        begin_forgetting(p);
    else
        process_append_entry(a, p, &(struct process_entry){.kind = ENTRY_COMMIT, .outcome = ENTRY_DONE},
                             mover);
}

void process_follow_commit(struct apply *a, struct process *p, enum process_mover mover)
{
    struct process_state *s = &p->state;
    if (p->txn.status == TXN_SUSPENDED)
        return;
    s->awaited = 0;
    for (uint32_t steps = 0; process_is_committing(p) && s->awaited == 0; steps++) {
        if (steps == PROCESS_STEPS_PER_COMMAND) {
            timer_set(a->txn, a->now_us + 1, TIMER_PROCESS, p->xid);
            return;
        }
        take_step(a, p, mover);
    }
    s->ready_us = a->now_us;
}

/* ---- the operations ---- */

static void decide_commit(struct apply *a, struct process *p)
{
    struct process_state *s = &p->state;
    process_keep_attempt(a, p);
    s->phase = PROCESS_COMMITTING;
    s->attempts = s->costly_attempts = s->round = 0;
    s->must_undo_start = s->must_stop = s->must_fail = false;
    process_forget_failures(p);
    txn_whole_due(a, p->xid, &p->txn, SM_OP_CALLBACK, 0);
}

int process_commit(struct apply *a, struct process *p)
{
    const struct command commit = process_get_object(a, PROCESS_ADVANCE_COMMIT);
    const int rv = process_check_position(a, p);
    if (rv != ASSENT_OK)
        return rv;
    p->state.is_irrevocable |= !arg_bool(&commit, PROCESS_COMMIT_CANCELLABLE, true);
    decide_commit(a, p);
    return process_proceed_and_respond(a, p);
}

int process_restart(struct apply *a, struct process *p)
{
    const struct command restart = process_get_object(a, PROCESS_ADVANCE_RESTART);
    const struct assent_bytes input = arg_bytes(&restart, PROCESS_RESTART_INPUT);
    int rv = process_check_no_wait(a, p);
    if (rv != ASSENT_OK ||
        (rv = process_check_value(a, "input", input, PROCESS_VALUE_BYTES_MAX, ASSENT_INVALID)) != ASSENT_OK)
        return rv;
    struct process_start start = process_load_start(p);
    start.version = (uint32_t)arg_uint(&restart, PROCESS_RESTART_VERSION, 0);
    process_put_start(p, &start);
    process_put_restart(p, &(struct process_restart){.at_ms = (uint64_t)a->wall_us / 1000, .input = input});
    if (!p->txn.renews) {
        p->txn.renews = true;
        txn_index_move(a->txn, p->xid, &p->txn, TXN_ACTIVE, TXN_ACTIVE);
    }
    p->state.restarts++;
    p->state.must_restart = true;
    p->state.is_irrevocable = false;
    decide_commit(a, p);
    process_proceed(a, p, MOVED_BY_OTHER);
    process_save(a, p);
    return process_write_response(a, p, 0);
}
