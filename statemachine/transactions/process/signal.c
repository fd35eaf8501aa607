/* Signals.  Each one that is accepted ends as used, undone or flagged, unless it is harmless:
 *
 *   UNUSED --a wait takes it--> USED --the process rolls back, and it has an undo--> UNDOING --> UNDONE
 *      |-----the process is decided, and it has an undo---------------------------------^
 *      '-----it has none, or an operator has ended the process--> FLAGGED, or DISCARDED if it is harmless
 *
 * An operator can also take a used signal back from the journal, which flags or discards it likewise. */
#include <stdio.h>

#include "statemachine/shared/audit.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/process/rows.h"

enum declaration { UNDECLARED, DECLARED, DECLARED_HARMLESS, DECLARED_WITH_UNDO };
/* The row of a name.  Numbers are stored and never reused. */
enum { NAME_PLAIN, NAME_WITH_UNDO, NAME_HARMLESS };

static enum declaration find_declaration(const struct process *p, struct assent_bytes name)
{
    struct store_key k;
    struct assent_bytes row;
    if (!store_get(p->store, STORE_BRANCHES, process_make_key(&k, p, PROCESS_ROW_NAME, name), &row))
        return UNDECLARED;
    const uint8_t stored = row_take_u8(&row);
    if (stored == NAME_HARMLESS)
        return DECLARED_HARMLESS;
    return stored == NAME_PLAIN ? DECLARED : DECLARED_WITH_UNDO;
}

void process_declare_signal(const struct process *p, struct assent_bytes name, bool has_undo,
                            bool is_harmless)
{
    const enum declaration without_undo = is_harmless ? DECLARED_HARMLESS : DECLARED;
    const uint8_t row = is_harmless && !has_undo ? NAME_HARMLESS : has_undo;
    struct store_key k;
    if (find_declaration(p, name) < (has_undo ? DECLARED_WITH_UNDO : without_undo))
        usage_put(p->store, STORE_BRANCHES, process_make_key(&k, p, PROCESS_ROW_NAME, name),
                  (struct assent_bytes){&row, 1});
}

static struct assent_bytes make_unused_key(struct store_key *k, const struct process *p,
                                           struct assent_bytes name, uint32_t ordinal)
{
    (void)process_make_key(k, p, PROCESS_ROW_UNUSED, name);
    key_u64(k, ordinal);
    return key_bytes(k);
}

/* Load an unused signal, which is about to get another state.  Its undo may have been declared since. */
static void take_unused(const struct process *p, uint32_t ordinal, struct process_signal *signal)
{
    struct store_key k;
    process_load_signal(p, ordinal, signal);
    const bool is_declared = find_declaration(p, key_bytes(&signal->name)) == DECLARED_WITH_UNDO;
    (void)usage_del(p->store, STORE_BRANCHES, make_unused_key(&k, p, key_bytes(&signal->name), ordinal));
    process_load_signal(p, ordinal, signal); /* its value was borrowed */
    signal->has_undo = signal->has_undo || is_declared;
}

/* UINT32_MAX: there is none. */
static uint32_t find_oldest_unused(const struct process *p, struct assent_bytes name)
{
    struct store_key prefix;
    struct store_cursor cursor;
    struct assent_bytes key;
    uint32_t ordinal = UINT32_MAX;
    store_cursor_open_prefix(&cursor, p->store, STORE_BRANCHES,
                             process_make_key(&prefix, p, PROCESS_ROW_UNUSED, name));
    if (store_cursor_seek(&cursor, key_bytes(&prefix), &key, NULL)) {
        (void)row_take(&key, prefix.size);
        ordinal = (uint32_t)row_take_u64(&key);
    }
    store_cursor_close(&cursor);
    return ordinal;
}

bool process_use_signal(struct process *p, struct process_entry *wait)
{
    struct process_signal signal;
    uint32_t oldest = UINT32_MAX;
    for (struct assent_bytes names = process_get_awaited_names(wait);
         names.size > 0 && p->state.signals > 0;) {
        const uint32_t ordinal = find_oldest_unused(p, bytes_take_to(&names, '\n'));
        oldest = ordinal < oldest ? ordinal : oldest;
    }
    if (oldest == UINT32_MAX)
        return false;
    take_unused(p, oldest, &signal);
    signal.state = SIGNAL_USED;
    signal.position = p->state.length;
    process_put_signal(p, oldest, &signal);
    wait->signal = oldest;
    wait->name = signal.name;
    return true;
}

bool process_has_awaited_name(const struct process_entry *wait, struct assent_bytes name)
{
    bool has = bytes_equal(key_bytes(&wait->name), name);
    for (struct assent_bytes names = wait->data; names.size > 0 && !has;)
        has = bytes_equal(bytes_take_to(&names, '\n'), name);
    return has;
}

void process_drop_signal(struct apply *a, struct process *p, uint32_t ordinal)
{
    char error[ASSENT_NAME_BYTES_MAX + 96];
    struct process_signal signal;
    process_load_signal(p, ordinal, &signal);
    const bool is_harmless =
        !signal.has_undo && find_declaration(p, key_bytes(&signal.name)) == DECLARED_HARMLESS;
    signal.position = signal.state == SIGNAL_USED ? UINT32_MAX : signal.position;
    signal.state = is_harmless ? SIGNAL_DISCARDED : SIGNAL_FLAGGED;
    process_put_signal(p, ordinal, &signal);
    if (is_harmless)
        return;
    (void)snprintf(error, sizeof error, "the process has neither used nor undone the signal %.*s",
                   (int)signal.name.size, (const char *)signal.name.bytes);
    txn_flag(a, p->xid, &p->txn, TXN_OUTCOME_HEURISTIC, bytes_of(error));
}

bool process_reject_signal(struct apply *a, struct process *p, uint32_t ordinal)
{
    struct process_signal signal;
    take_unused(p, ordinal, &signal);
    if (!signal.has_undo || p->txn.status == TXN_STOPPED || ordinal < p->state.kept_signals) {
        process_drop_signal(a, p, ordinal);
        return false;
    }
    signal.state = SIGNAL_UNDOING;
    process_put_signal(p, ordinal, &signal);
    return true;
}

/* ---- the command ---- */

/* A row that is submitted again is the same signal. */
static struct assent_bytes get_id(const struct command *c)
{
    return arg_bytes(c, arg_present(c, PROCESS_SIGNAL_ID) ? PROCESS_SIGNAL_ID : PROCESS_SIGNAL_OF_ROW);
}

static struct assent_bytes make_id_key(struct store_key *k, const struct apply *a, const struct process *p)
{
    (void)process_make_key(k, p, PROCESS_ROW_ID, arg_bytes(a->command, PROCESS_SIGNAL_NAME));
    key_tail(k, get_id(a->command));
    return key_bytes(k);
}

static uint32_t store_signal(struct apply *a, struct process *p)
{
    const struct assent_bytes name = arg_bytes(a->command, PROCESS_SIGNAL_NAME), id = get_id(a->command);
    const struct process_signal signal = {
        .has_undo = arg_bool(a->command, PROCESS_SIGNAL_HAS_UNDO, false),
        .position = UINT32_MAX,
        .at_ms = (uint64_t)a->wall_us / 1000,
        .identity = id.size > 0 ? store_hash(id, store_hash(name, 0)) : a->token,
        .name = process_copy_text(name),
        .id = process_copy_text(id),
        .value = arg_bytes(a->command, PROCESS_SIGNAL_VALUE),
    };
    const uint32_t ordinal = p->state.signals++;
    struct store_key k;
    process_put_signal(p, ordinal, &signal);
    usage_put(a->txn, STORE_BRANCHES, make_unused_key(&k, p, name, ordinal), bytes_of(""));
    if (id.size > 0)
        usage_put(a->txn, STORE_BRANCHES, make_id_key(&k, a, p), bytes_of(""));
    return ordinal;
}

/* Returns its fate. */
static const char *accept_signal(struct apply *a, struct process *p)
{
    struct txn *t = &p->txn;
    struct process_signal signal;
    const uint32_t ordinal = store_signal(a, p);
    if (arg_bool(a->command, PROCESS_SIGNAL_HARMLESS, false))
        process_declare_signal(p, arg_bytes(a->command, PROCESS_SIGNAL_NAME), false, true);
    if (process_is_undecided(p))
        return "STORED";
    if (!process_reject_signal(a, p, ordinal)) {
        process_load_signal(p, ordinal, &signal);
        return signal.state == SIGNAL_DISCARDED ? "DISCARDED" : "FLAGGED";
    }
    if (txn_ended(t->status)) {
        txn_move(t, t->status == TXN_COMMITTED ? TXN_COMMITTING : TXN_ROLLING_BACK);
        t->finished_us = 0;
    }
    return "UNDONE";
}

static int write_fate(struct apply *a, const struct process *p, const char *fate)
{
    codec_map(a->out, 3);
    codec_pair_text(a->out, "xid", scoped_name(p->xid, NULL));
    codec_pair_cstr(a->out, "status", txn_status_name(p->txn.status));
    codec_pair_cstr(a->out, "fate", fate);
    return ASSENT_OK;
}

int process_signal(struct apply *a)
{
    const struct command *c = a->command;
    const struct assent_bytes name = arg_bytes(c, PROCESS_SIGNAL_NAME);
    struct process p;
    struct store_key k;
    struct assent_bytes row;
    int rv = process_check_value(a, "value", arg_bytes(c, PROCESS_SIGNAL_VALUE), PROCESS_VALUE_BYTES_MAX,
                                 ASSENT_TOO_LARGE);
    if (rv != ASSENT_OK || (rv = process_find(a, arg_bytes(c, PROCESS_SIGNAL_XID), &p)) != ASSENT_OK)
        return rv;
    if (get_id(c).size > 0 && store_get(a->txn, STORE_BRANCHES, make_id_key(&k, a, &p), &row))
        return write_fate(a, &p, "REPEATED");
    if ((rv = fingerprint_check(a, p.xid, &p.txn, arg_bytes(c, PROCESS_SIGNAL_STATE))) != ASSENT_OK)
        return rv;
    if (!arg_present(c, PROCESS_SIGNAL_HAS_UNDO) && find_declaration(&p, name) == UNDECLARED)
        return refuse(a, ASSENT_INVALID, "name: the process has no signal %.*s", (int)name.size,
                      (const char *)name.base);
    if (process_count_signals(&p) >= PROCESS_SIGNALS_MAX || p.state.signals == UINT32_MAX - 1)
        return refuse(a, ASSENT_LIMIT, "a process has at most %d signals", PROCESS_SIGNALS_MAX);
    const char *fate = accept_signal(a, &p);
    process_proceed(a, &p, MOVED_BY_OTHER);
    process_save(a, &p);
    if (arg_present(c, PROCESS_SIGNAL_BY))
        audit_act(a, "signal", p.xid, name, PROCESS_SIGNAL_BY);
    return write_fate(a, &p, fate);
}
