/* Writes what GET /process/{xid} shows, and the bodies of runs and undos. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/whole.h"

/* Of the values in one response.  The signals alone may have 64 MiB. */
static constexpr size_t SHOWN_BYTES_MAX = 4 * 1024 * 1024;
/* What an entry has beside its value. */
static constexpr size_t ENTRY_BYTES_MAX = 256;

static const char *const kind_names[] = {"call", "wait", "sleep", "commit"};

/* An absent value is null, and one beyond the budget is left out. */
static void write_value(struct codec_writer *out, struct assent_bytes value, size_t *budget)
{
    if (value.size > *budget) {
        codec_pair_bool(out, "valueOmitted", true);
        return;
    }
    *budget -= value.size;
    codec_pair_json(out, "value", value);
}

static void write_entry(const struct process *p, uint32_t position, bool shows_xid, size_t *budget,
                        struct codec_writer *out)
{
    static const char *const outcomes[] = {"", "result", "failure", "signal", "timeout", "done"};
    static const uint32_t outcome_pairs[] = {0, 1, 2, 1, 0, 0};
    struct process_entry entry;
    struct process_signal signal;
    const uint32_t mark = store_mark_values(p->store);
    process_load_entry(p, position, &entry);
    shows_xid = shows_xid && entry.kind == ENTRY_CALL;
    codec_map(out, 4 + outcome_pairs[entry.outcome] + shows_xid);
    codec_pair_cstr(out, "kind", kind_names[entry.kind]);
    codec_pair_text(out, "name", key_bytes(&entry.name));
    codec_pair_cstr(out, "outcome", outcomes[entry.outcome]);
    codec_pair_uint(out, "atMs", entry.at_ms);
    if (shows_xid)
        codec_pair_text(out, "xid", scoped_name(key_bytes(&entry.call), NULL));
    if (entry.outcome == ENTRY_FAILURE) {
        codec_pair_text(out, "message", entry.data);
        codec_pair_bool(out, "refused", entry.is_refused);
    } else if (entry.outcome == ENTRY_RESULT) {
        write_value(out, entry.data, budget);
    } else if (entry.outcome == ENTRY_SIGNAL) {
        process_load_signal(p, entry.signal, &signal);
        write_value(out, signal.value, budget);
    }
    store_release_values(p->store, mark);
}

void process_write_entry(const struct process *p, uint32_t position, struct codec_writer *out)
{
    write_entry(p, position, false, &(size_t){SIZE_MAX}, out);
}

/* Five pairs. */
static void write_start(const struct process *p, struct codec_writer *out)
{
    const struct txn_callback callback = txn_callback_load(p->store, p->xid);
    const struct process_start start = process_load_start(p);
    const struct process_restart last = process_load_restart(p);
    codec_pair_text(out, "name", callback.name);
    codec_pair_uint(out, "version", start.version);
    codec_pair_json(out, "input", last.input);
    codec_pair_json(out, "context", start.context);
    codec_pair_uint(out, "startedMs", last.at_ms);
}

/* Two pairs, from which a run derives the id of a call of one step. */
static void write_round(const struct process *p, struct codec_writer *out)
{
    const struct process_start_id start = process_make_start_id(p);
    codec_pair_cstr(out, "startId", start.text);
    codec_pair_uint(out, "round", p->state.round);
}

/* ---- callbacks ---- */

/* The branch names its guard row.  It has the incarnation, because a later process may take the id. */
static void write_undo(const struct process *p, struct codec_writer *out, struct store_key *branch)
{
    char incarnation[INCARNATION_DIGITS + 1], name[INCARNATION_DIGITS + 32];
    struct process_signal signal = {.identity = 0};
    const bool is_signal = p->state.undo == PROCESS_UNDO_SIGNAL;
    codec_map(out, is_signal ? 7 : 5);
    write_start(p, out);
    if (is_signal) {
        process_load_signal(p, p->state.undone_signal, &signal);
        codec_pair_text(out, "signal", key_bytes(&signal.name));
        codec_pair_json(out, "value", signal.value);
    }
    (void)snprintf(name, sizeof name, "undo-%s-%016" PRIx64,
                   incarnation_write(incarnation, p->txn.incarnation), signal.identity);
    *branch = process_copy_text(bytes_of(name));
}

bool process_write_callback(struct store_txn *store, struct assent_bytes xid, size_t bytes_max,
                            struct codec_writer *out, struct store_key *branch,
                            struct incarnation *incarnation)
{
    struct process p;
    const bool exists = process_load(store, xid, &p);
    assert(exists);
    key_init(branch);
    if (p.txn.status != TXN_ACTIVE) {
        write_undo(&p, out, branch);
        return true;
    }
    if (p.state.value_bytes + p.state.length * ENTRY_BYTES_MAX > bytes_max)
        return false;
    *incarnation = process_get_run_incarnation(&p);
    codec_map(out, 8);
    write_start(&p, out);
    write_round(&p, out);
    codec_cstr(out, "journal");
    codec_list(out, p.state.length);
    for (uint32_t i = 0; i < p.state.length; i++)
        process_write_entry(&p, i, out);
    return true;
}

/* ---- the status ---- */

static void write_signal(const struct process *p, uint32_t ordinal, size_t *budget, struct codec_writer *out)
{
    static const char *const states[] = {"UNUSED", "USED", "UNDOING", "UNDONE", "FLAGGED", "DISCARDED"};
    struct process_signal signal;
    const uint32_t mark = store_mark_values(p->store);
    process_load_signal(p, ordinal, &signal);
    const bool was_used = signal.position != UINT32_MAX;
    const bool is_undone = signal.state == SIGNAL_UNDONE;
    codec_map(out, 5u + was_used + is_undone);
    codec_pair_text(out, "name", key_bytes(&signal.name));
    codec_pair_text(out, "id", key_bytes(&signal.id));
    write_value(out, signal.value, budget);
    codec_pair_uint(out, "atMs", signal.at_ms);
    codec_pair_cstr(out, "state", states[signal.state]);
    if (was_used)
        codec_pair_uint(out, "position", signal.position);
    if (is_undone)
        codec_pair_uint(out, "undoneMs", signal.undone_ms);
    store_release_values(p->store, mark);
}

static bool has_current(const struct process *p)
{
    return p->state.phase == PROCESS_CALLING || process_is_committing(p) ||
           (process_is_undecided(p) && (p->state.phase == PROCESS_WAITING || p->state.attempts > 0));
}

static void write_awaited_names(struct assent_bytes names, struct codec_writer *out)
{
    uint32_t n = 1;
    for (size_t i = 0; i < names.size; i++)
        n += names.base[i] == '\n';
    codec_cstr(out, "names");
    codec_list(out, n);
    while (n-- > 0)
        codec_text(out, bytes_take_to(&names, '\n'));
}

/* Between two attempts of a call, it shows the last one. */
static void write_current(struct apply *a, const struct process *p)
{
    const struct process_state *s = &p->state;
    struct process_entry entry;
    codec_cstr(a->out, "current");
    if (process_is_committing(p)) {
        codec_map(a->out, 2);
        codec_pair_cstr(a->out, "kind",
                        s->must_restart || s->phase == PROCESS_RESTARTING ? "restart" : "commit");
        codec_pair_cstr(a->out, "name", "");
        return;
    }
    process_load_entry(p, s->length, &entry);
    const bool is_call = entry.kind == ENTRY_CALL, has_names = !is_call && entry.data.size > 0;
    const int64_t next_us = is_call ? p->txn.whole_due_us : s->deadline_us;
    codec_map(a->out, (is_call ? 4u : 2u) + (next_us != 0) + has_names);
    codec_pair_cstr(a->out, "kind", kind_names[entry.kind]);
    codec_pair_text(a->out, "name", key_bytes(&entry.name));
    if (has_names)
        write_awaited_names(entry.data, a->out);
    if (is_call) {
        codec_pair_text(a->out, "xid", scoped_name(key_bytes(&entry.call), NULL));
        codec_pair_uint(a->out, "attempts", s->attempts);
    }
    if (next_us != 0)
        codec_pair_uint(a->out, is_call ? "nextAttemptMs" : "untilMs",
                        (uint64_t)(!is_call && s->is_date ? next_us : wall_of(a->wall, next_us)) / 1000);
}

uint32_t process_count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct process p;
    return t->process.is_process && process_load(store, xid, &p) && has_current(&p);
}

void process_show_current(struct apply *a, struct assent_bytes xid)
{
    struct process p;
    if (process_load(a->txn, xid, &p) && has_current(&p))
        write_current(a, &p);
}

void process_show_undo(struct store_txn *store, struct assent_bytes xid, struct codec_writer *out)
{
    struct process p;
    struct process_signal signal = {};
    const bool undoes = process_load(store, xid, &p) && p.state.undo != PROCESS_UNDO_NONE;
    if (undoes && p.state.undo == PROCESS_UNDO_SIGNAL)
        process_load_signal(&p, p.state.undone_signal, &signal);
    codec_pair_text(out, "signal", key_bytes(&signal.name));
    codec_pair_text(out, "undoName",
                    undoes ? process_load_label(&p, key_bytes(&signal.name)).undo_name : bytes_of(""));
}

/* Only counts them without `out`. */
static uint32_t write_declared_signals(const struct process *p, struct codec_writer *out)
{
    struct store_key prefix;
    struct store_cursor cursor;
    struct assent_bytes key;
    uint32_t n = 0;
    store_cursor_open_prefix(&cursor, p->store, STORE_BRANCHES,
                             process_make_key(&prefix, p, PROCESS_ROW_NAME, bytes_of("")));
    for (bool found = store_cursor_seek(&cursor, key_bytes(&prefix), &key, nullptr); found;
         found = store_cursor_next(&cursor, &key, nullptr), n++) {
        if (out == nullptr)
            continue;
        (void)row_take(&key, prefix.size);
        const struct assent_bytes name = bytes_take_to(&key, 0);
        const struct process_label label = process_load_label(p, name);
        codec_map(out, 4);
        codec_pair_text(out, "name", name);
        codec_pair_text(out, "type", label.type);
        codec_pair_text(out, "shape", label.shape);
        codec_pair_text(out, "undoName", label.undo_name);
    }
    store_cursor_close(&cursor);
    return n;
}

static struct store_key find_awaited_call(const struct process *p)
{
    const struct process_state *s = &p->state;
    const struct store_key handed = s->has_handed_steps ? process_load_handed(p) : (struct store_key){};
    struct process_entry entry;
    uint32_t position = process_has_positions(p) ? process_find_next_position(p) : s->ended_positions;
    if (s->phase == PROCESS_CALLING)
        position = s->length;
    else if (handed.size > 0 && s->awaited == process_hash_xid(key_bytes(&handed)))
        return handed;
    else if (s->phase == PROCESS_COMMITTING)
        position = s->final_positions;
    process_load_entry(p, position, &entry);
    return entry.call;
}

bool process_awaits_signal(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name)
{
    struct process p;
    struct process_entry entry;
    if (!process_load(store, xid, &p) || p.state.phase != PROCESS_WAITING)
        return false;
    process_load_entry(&p, p.state.length, &entry);
    return process_has_awaited_name(&entry, name);
}

struct process_wait process_find_wait(struct store_txn *store, const struct wall *wall, int64_t now_us,
                                      struct assent_bytes xid)
{
    struct process p;
    struct process_entry entry;
    const struct process_state *s = &p.state;
    if (!process_load(store, xid, &p))
        return (struct process_wait){.kind = PROCESS_AWAITS_NOTHING};
    struct process_wait wait = {
        .ready_us = s->ready_us, .positions = s->length, .signals = s->signals, .restarts = s->restarts};
    if (s->phase == PROCESS_WAITING) {
        process_load_entry(&p, s->length, &entry);
        wait.kind = entry.kind == ENTRY_WAIT ? PROCESS_AWAITS_SIGNAL : PROCESS_AWAITS_TIME;
        wait.name = entry.name;
        wait.until_us = s->is_date ? MAX(now_us + s->deadline_us - wall_of(wall, now_us), 1) : s->deadline_us;
    } else if (s->phase == PROCESS_CALLING || (s->awaited != 0 && !s->has_step_call)) {
        wait.kind = PROCESS_AWAITS_CALL;
        wait.name = find_awaited_call(&p);
    }
    return wait;
}

/* The reason is usually the application's text, so viewers do not see it. */
static void write_reason(const struct txn *t, struct codec_writer *out)
{
    struct assent_bytes reason = t->reason;
    const bool has_failed = bytes_have_prefix(reason, bytes_of(PROCESS_REASON_FAILED));
    if (has_failed)
        (void)row_take(&reason, strlen(PROCESS_REASON_FAILED));
    else if (bytes_have_prefix(reason, bytes_of(PROCESS_REASON_CANCELLED)))
        (void)row_take(&reason, strlen(PROCESS_REASON_CANCELLED));
    codec_pair_text(out, "reason", reason);
    codec_pair_bool(out, "failed", has_failed);
}

/* Three pairs, and one more if it has taken over steps. */
static void write_final_work(const struct process *p, struct assent_bytes handed, struct codec_writer *out)
{
    const struct process_state *s = &p->state;
    codec_pair_uint(out, "restarts", s->restarts);
    codec_pair_uint(out, "finalPositions", s->phase == PROCESS_COMMITTING ? s->length : s->final_positions);
    codec_pair_bool(out, "cancellable", process_is_undecided(p) && !s->is_irrevocable);
    if (handed.size > 0)
        codec_pair_text(out, "takenXid", scoped_name(handed, nullptr));
}

int query_process(struct apply *a)
{
    struct process p;
    struct codec_writer *out = a->out;
    const struct txn *t = &p.txn;
    size_t budget = SHOWN_BYTES_MAX;
    const int rv = process_find(a, arg_bytes(a->command, QUERY_PROCESS_XID), &p);
    if (rv != ASSENT_OK)
        return rv;
    const bool has_outcome = t->outcome != TXN_OUTCOME_NONE, has_error = t->error.size > 0;
    const bool has_reason = t->reason.size > 0 && t->status != TXN_ACTIVE;
    const bool has_result =
        (txn_stands(t) == TXN_COMMITTING || t->status == TXN_COMMITTED) && !p.state.is_finished_by_operator;
    const uint64_t undone_ms = process_load_start(&p).undone_ms;
    const struct store_key handed = process_load_handed(&p);
    codec_map(out, 16 + txn_incarnation_pairs(t) + has_outcome + has_error + (has_reason ? 2 : 0) +
                       has_result + has_current(&p) + (undone_ms > 0) + (handed.size > 0));
    codec_pair_text(out, "xid", scoped_name(p.xid, NULL));
    txn_show_incarnation(out, t);
    write_start(&p, out);
    write_round(&p, out);
    write_final_work(&p, key_bytes(&handed), out);
    codec_pair_cstr(out, "status", txn_status_name(t->status));
    codec_pair_uint(out, "failures", t->failures);
    if (has_outcome)
        codec_pair_cstr(out, "outcome", txn_outcome_name(t->outcome));
    if (has_result)
        codec_pair_json(out, "result", txn_row_get(a->txn, p.xid, TXN_ROW_RESULT));
    if (has_reason)
        write_reason(t, out);
    if (has_error)
        codec_pair_text(out, "error", t->error);
    if (undone_ms > 0)
        codec_pair_uint(out, "undoneMs", undone_ms);
    if (has_current(&p))
        write_current(a, &p);
    codec_cstr(out, "journal");
    codec_list(out, p.state.length);
    for (uint32_t i = 0; i < p.state.length; i++)
        write_entry(&p, i, true, &budget, out);
    codec_cstr(out, "signals");
    codec_list(out, process_count_signals(&p));
    for (uint32_t i = process_find_signal(&p, 0); i < p.state.signals; i = process_find_signal(&p, i + 1))
        write_signal(&p, i, &budget, out);
    codec_cstr(out, "declaredSignals");
    codec_list(out, write_declared_signals(&p, nullptr));
    (void)write_declared_signals(&p, out);
    return ASSENT_OK;
}
