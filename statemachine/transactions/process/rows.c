/* Reads and writes the rows of a process. */
#include "statemachine/transactions/process/rows.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "statemachine/shared/usage.h"
#include "statemachine/transactions/process/move.h"
#include "statemachine/transactions/whole.h"

enum { FORMAT = 1 };
/* What a row has beside its one large value. */
static constexpr size_t FIXED_BYTES_MAX = 64 + 2 * STORE_KEY_MAX;

static const struct assent_bytes nothing = {NULL, 0};

struct assent_bytes process_make_key(struct store_key *k, const struct process *p, enum process_row kind,
                                     struct assent_bytes name)
{
    key_init(k);
    key_text(k, p->xid);
    key_u8(k, BRANCH_KEY_PROCESS);
    key_u8(k, (uint8_t)kind);
    if (name.size > 0)
        key_text(k, name);
    return key_bytes(k);
}

static struct assent_bytes make_numbered_key(struct store_key *k, const struct process *p,
                                             enum process_row kind, uint32_t number)
{
    (void)process_make_key(k, p, kind, nothing);
    key_u64(k, number);
    return key_bytes(k);
}

/* Empty: there is no such row. */
static struct assent_bytes get_row(const struct process *p, enum process_row kind, uint32_t number)
{
    struct store_key k;
    struct assent_bytes row;
    return store_get(p->store, STORE_BRANCHES, make_numbered_key(&k, p, kind, number), &row) ? row : nothing;
}

bool process_has_row(const struct process *p, enum process_row kind, uint32_t number)
{
    return get_row(p, kind, number).size > 0;
}

void process_remove_row(const struct process *p, enum process_row kind, uint32_t number)
{
    struct store_key k;
    (void)usage_del(p->store, STORE_BRANCHES, make_numbered_key(&k, p, kind, number));
}

uint32_t process_find_signal(const struct process *p, uint32_t from)
{
    struct store_key prefix, k;
    struct store_cursor cursor;
    struct assent_bytes key;
    uint32_t ordinal = p->state.signals;
    if (p->state.forgotten_signals == 0)
        return from;
    store_cursor_open_prefix(&cursor, p->store, STORE_BRANCHES,
                             process_make_key(&prefix, p, PROCESS_ROW_SIGNAL, nothing));
    if (store_cursor_seek(&cursor, make_numbered_key(&k, p, PROCESS_ROW_SIGNAL, from), &key, nullptr)) {
        (void)row_take(&key, prefix.size);
        ordinal = (uint32_t)row_take_u64(&key);
    }
    store_cursor_close(&cursor);
    return ordinal;
}

static struct row_writer begin_row(struct assent_bytes value)
{
    struct row_writer w = {malloc(FIXED_BYTES_MAX + value.size), 0, FIXED_BYTES_MAX + value.size};
    assert(w.base != NULL);
    row_put_u8(&w, FORMAT);
    return w;
}

static void finish_row(const struct process *p, enum process_row kind, uint32_t number, struct row_writer *w)
{
    struct store_key k;
    usage_put(p->store, STORE_BRANCHES, make_numbered_key(&k, p, kind, number), row_written(w));
    free(w->base);
}

static uint8_t take_enum(struct assent_bytes *row, int last)
{
    const uint8_t value = row_take_u8(row);
    row_require(value <= last);
    return value;
}

/* No sum of two times overflows. */
static int64_t take_time(struct assent_bytes *row)
{
    const uint64_t time_us = row_take_u64(row);
    row_require(time_us <= UINT64_C(1) << 61);
    return (int64_t)time_us;
}

static void take_format(struct assent_bytes *row)
{
    const uint8_t format = row_take_u8(row);
    row_require(format == FORMAT);
}

static struct store_key take_name(struct assent_bytes *row, size_t bytes_max)
{
    const struct assent_bytes name = row_take_bytes(row);
    row_require(name.size <= bytes_max && (name.size == 0 || memchr(name.base, 0, name.size) == NULL));
    return process_copy_text(name);
}

/* ---- the state ---- */

static void encode_state(struct row_writer *w, const struct process_state *s)
{
    row_put_u8(w, (uint8_t)s->phase);
    row_put_u32(w, s->length);
    row_put_u32(w, s->value_bytes);
    row_put_u32(w, s->signals);
    row_put_u64(w, s->awaited);
    row_put_u8(w, s->has_progress);
    row_put_u64(w, (uint64_t)s->ready_us);
    row_put_u32(w, s->attempts);
    row_put_u64(w, (uint64_t)s->give_up_us);
    row_put_u64(w, (uint64_t)s->deadline_us);
    row_put_u8(w, s->is_date);
    row_put_u32(w, s->passed_positions);
    row_put_u32(w, s->passed_signals);
    row_put_u8(w, s->must_undo_start);
    row_put_u8(w, (uint8_t)s->undo);
    row_put_u32(w, s->undone_signal);
    const bool flags[] = {
        s->repeats_without_limit, s->has_step_call,           s->must_stop,        s->must_fail,
        s->has_lingering_calls,   s->is_finished_by_operator, s->has_handed_steps, s->must_restart,
        s->is_irrevocable};
    const uint32_t counts[] = {s->final_positions, s->restarts,     s->forgotten_signals,
                               s->discards,        s->round,        s->costly_attempts,
                               s->ended_positions, s->kept_signals, s->past_attempts};
    if (memcmp(flags, (const bool[sizeof flags]){}, sizeof flags) == 0 &&
        memcmp(counts, (const uint8_t[sizeof counts]){}, sizeof counts) == 0)
        return;
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        row_put_u8(w, flags[i]);
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++)
        row_put_u32(w, counts[i]);
}

static void decode_newer_state(struct assent_bytes row, struct process_state *s)
{
    s->repeats_without_limit = row_take_u8(&row) != 0;
    s->has_step_call = row_take_u8(&row) != 0;
    s->must_stop = row_take_u8(&row) != 0;
    s->must_fail = row_take_u8(&row) != 0;
    s->has_lingering_calls = row_take_u8(&row) != 0;
    s->is_finished_by_operator = row_take_u8(&row) != 0;
    s->has_handed_steps = row_take_u8(&row) != 0;
    s->must_restart = row_take_u8(&row) != 0;
    s->is_irrevocable = row_take_u8(&row) != 0;
    s->final_positions = row_take_u32(&row);
    s->restarts = row_take_u32(&row);
    s->forgotten_signals = row_take_u32(&row);
    s->discards = row_take_u32(&row);
    s->round = row_take_u32(&row);
    s->costly_attempts = row_take_u32(&row);
    s->ended_positions = row_take_u32(&row);
    s->kept_signals = row_take_u32(&row);
    s->past_attempts = row_take_u32(&row);
    row_require(s->ended_positions <= s->length && (!s->has_step_call || s->attempts > 0));
}

static void decode_state(struct assent_bytes row, struct process_state *s)
{
    *s = (struct process_state){};
    take_format(&row);
    s->phase = (enum process_phase)take_enum(&row, PROCESS_RESTARTING);
    s->length = row_take_u32(&row);
    s->value_bytes = row_take_u32(&row);
    s->signals = row_take_u32(&row);
    s->awaited = row_take_u64(&row);
    s->has_progress = row_take_u8(&row) != 0;
    s->ready_us = take_time(&row);
    s->attempts = row_take_u32(&row);
    s->give_up_us = take_time(&row);
    s->deadline_us = take_time(&row);
    s->is_date = row_take_u8(&row) != 0;
    s->passed_positions = row_take_u32(&row);
    s->passed_signals = row_take_u32(&row);
    s->must_undo_start = row_take_u8(&row) != 0;
    s->undo = (enum process_undo)take_enum(&row, PROCESS_UNDO_START);
    s->undone_signal = row_take_u32(&row);
    if (row.size > 0)
        decode_newer_state(row, s);
    row_require(s->length <= PROCESS_POSITIONS_MAX && s->final_positions <= s->length);
    row_require(s->forgotten_signals <= s->signals &&
                s->signals - s->forgotten_signals <= PROCESS_SIGNALS_MAX);
    row_require(s->passed_positions <= s->length && s->passed_signals <= s->signals);
    row_require(s->undo != PROCESS_UNDO_SIGNAL || s->undone_signal < s->signals);
}

bool process_load(struct store_txn *store, struct assent_bytes xid, struct process *p)
{
    p->store = store;
    p->xid = xid;
    if (!txn_load(store, xid, &p->txn) || !p->txn.process.is_process)
        return false;
    const struct assent_bytes row = get_row(p, PROCESS_ROW_STATE, 0);
    if (row.size > 0)
        decode_state(row, &p->state);
    return row.size > 0;
}

int process_find(struct apply *a, struct assent_bytes xid, struct process *p)
{
    if (process_load(a->txn, xid, p))
        return ASSENT_OK;
    if (txn_load(a->txn, xid, &p->txn) && !p->txn.process.is_process)
        return refuse(a, ASSENT_INVALID, "the transaction is a %s, and not a process",
                      txn_mode_name(p->txn.mode));
    return txn_not_found(a, xid);
}

void process_save(struct apply *a, struct process *p)
{
    struct row_writer w = begin_row(nothing);
    encode_state(&w, &p->state);
    txn_save(a, p->xid, &p->txn);
    finish_row(p, PROCESS_ROW_STATE, 0, &w);
}

/* ---- the start, the journal and the signals ---- */

static struct process_start decode_start(struct assent_bytes row)
{
    struct process_start start;
    take_format(&row);
    start.version = row_take_u32(&row);
    start.at_ms = row_take_u64(&row);
    start.undone_ms = row_take_u64(&row);
    start.context = row_take_bytes(&row);
    return start;
}

struct process_start process_load_start(const struct process *p)
{
    return decode_start(get_row(p, PROCESS_ROW_START, 0));
}

void process_put_start(const struct process *p, const struct process_start *start)
{
    struct row_writer w = begin_row(start->context);
    row_put_u32(&w, start->version);
    row_put_u64(&w, start->at_ms);
    row_put_u64(&w, start->undone_ms);
    row_put_bytes(&w, start->context);
    finish_row(p, PROCESS_ROW_START, 0, &w);
}

static struct process_restart decode_restart(struct assent_bytes row)
{
    struct process_restart restart;
    take_format(&row);
    restart.at_ms = row_take_u64(&row);
    restart.input = row_take_bytes(&row);
    return restart;
}

struct process_restart process_load_restart(const struct process *p)
{
    if (p->state.restarts > 0)
        return decode_restart(get_row(p, PROCESS_ROW_RESTART, 0));
    return (struct process_restart){process_load_start(p).at_ms, txn_callback_load(p->store, p->xid).payload};
}

void process_put_restart(const struct process *p, const struct process_restart *restart)
{
    struct row_writer w = begin_row(restart->input);
    row_put_u64(&w, restart->at_ms);
    row_put_bytes(&w, restart->input);
    finish_row(p, PROCESS_ROW_RESTART, 0, &w);
}

static struct store_key decode_handed(struct assent_bytes row)
{
    take_format(&row);
    return take_name(&row, STORED_XID_BYTES_MAX);
}

struct store_key process_load_handed(const struct process *p)
{
    const struct assent_bytes row = get_row(p, PROCESS_ROW_HANDED, 0);
    return row.size > 0 ? decode_handed(row) : process_copy_text(nothing);
}

void process_put_handed(const struct process *p, struct assent_bytes xid)
{
    struct row_writer w = begin_row(nothing);
    row_put_bytes(&w, xid);
    finish_row(p, PROCESS_ROW_HANDED, 0, &w);
}

/* A restored cluster that reads the row of a lost start again gives the process another incarnation. */
struct process_start_id process_make_start_id(const struct process *p)
{
    struct process_start_id id;
    const struct assent_bytes row = txn_callback_load(p->store, p->xid).row_id;
    if (row.size == 0)
        (void)incarnation_write(id.text, p->txn.incarnation);
    else
        (void)snprintf(id.text, sizeof id.text, "%016" PRIx64 "%016" PRIx64,
                       store_hash(p->xid, store_hash(row, 0)), store_hash(row, store_hash(p->xid, 1)));
    if (p->state.restarts > 0)
        (void)snprintf(id.text, sizeof id.text, "%016" PRIx64 "%016" PRIx64,
                       store_hash(bytes_of(id.text), p->state.restarts),
                       store_hash(bytes_of(id.text), ~(uint64_t)p->state.restarts));
    return id;
}

static void take_entry(struct assent_bytes row, struct process_entry *entry)
{
    entry->kind = (enum entry_kind)take_enum(&row, ENTRY_COMMIT);
    entry->outcome = (enum entry_outcome)take_enum(&row, ENTRY_DONE);
    entry->is_refused = row_take_u8(&row) != 0;
    entry->signal = row_take_u32(&row);
    entry->at_ms = row_take_u64(&row);
    entry->name = take_name(&row, ASSENT_NAME_BYTES_MAX);
    entry->call = take_name(&row, STORED_XID_BYTES_MAX);
    entry->data = row_take_bytes(&row);
}

static void decode_entry(struct assent_bytes row, struct process_entry *entry)
{
    take_format(&row);
    take_entry(row, entry);
}

void process_load_entry(const struct process *p, uint32_t position, struct process_entry *entry)
{
    decode_entry(get_row(p, PROCESS_ROW_ENTRY, position), entry);
}

static void encode_entry(struct row_writer *w, const struct process_entry *entry)
{
    row_put_u8(w, (uint8_t)entry->kind);
    row_put_u8(w, (uint8_t)entry->outcome);
    row_put_u8(w, entry->is_refused);
    row_put_u32(w, entry->signal);
    row_put_u64(w, entry->at_ms);
    row_put_bytes(w, key_bytes(&entry->name));
    row_put_bytes(w, key_bytes(&entry->call));
    row_put_bytes(w, entry->data);
}

void process_put_entry(const struct process *p, const struct process_entry *entry)
{
    struct row_writer w = begin_row(entry->data);
    encode_entry(&w, entry);
    finish_row(p, PROCESS_ROW_ENTRY, p->state.length, &w);
}

static void decode_attempt(struct assent_bytes row, struct process_attempt *attempt)
{
    take_format(&row);
    attempt->position = row_take_u32(&row);
    attempt->count = row_take_u32(&row);
    attempt->has_effect = row_take_u8(&row) != 0;
    take_entry(row, &attempt->entry);
}

void process_load_attempt(const struct process *p, uint32_t number, struct process_attempt *attempt)
{
    decode_attempt(get_row(p, PROCESS_ROW_ATTEMPT, number), attempt);
}

void process_put_attempt(const struct process *p, uint32_t number, const struct process_attempt *attempt)
{
    struct row_writer w = begin_row(attempt->entry.data);
    row_put_u32(&w, attempt->position);
    row_put_u32(&w, attempt->count);
    row_put_u8(&w, attempt->has_effect);
    encode_entry(&w, &attempt->entry);
    finish_row(p, PROCESS_ROW_ATTEMPT, number, &w);
}

static struct process_label decode_label(struct assent_bytes row)
{
    struct process_label label;
    take_format(&row);
    label.undo_name = row_take_bytes(&row);
    label.type = row_take_bytes(&row);
    label.shape = row_take_bytes(&row);
    row_require(label.undo_name.size <= ASSENT_NAME_BYTES_MAX);
    return label;
}

struct process_label process_load_label(const struct process *p, struct assent_bytes name)
{
    struct store_key k;
    struct assent_bytes row;
    const bool exists =
        store_get(p->store, STORE_BRANCHES, process_make_key(&k, p, PROCESS_ROW_LABEL, name), &row);
    return exists ? decode_label(row) : (struct process_label){};
}

void process_put_label(const struct process *p, struct assent_bytes name, const struct process_label *label)
{
    struct store_key k;
    if (label->undo_name.size + label->type.size + label->shape.size == 0)
        return;
    struct row_writer w = begin_row(nothing);
    row_put_bytes(&w, label->undo_name);
    row_put_bytes(&w, label->type);
    row_put_bytes(&w, label->shape);
    usage_put(p->store, STORE_BRANCHES, process_make_key(&k, p, PROCESS_ROW_LABEL, name), row_written(&w));
    free(w.base);
}

static void decode_signal(struct assent_bytes row, struct process_signal *signal)
{
    take_format(&row);
    signal->state = (enum signal_state)take_enum(&row, SIGNAL_DISCARDED);
    signal->has_undo = row_take_u8(&row) != 0;
    signal->position = row_take_u32(&row);
    signal->at_ms = row_take_u64(&row);
    signal->undone_ms = row_take_u64(&row);
    signal->identity = row_take_u64(&row);
    signal->name = take_name(&row, ASSENT_NAME_BYTES_MAX);
    signal->id = take_name(&row, ASSENT_NAME_BYTES_MAX);
    signal->value = row_take_bytes(&row);
}

void process_load_signal(const struct process *p, uint32_t ordinal, struct process_signal *signal)
{
    decode_signal(get_row(p, PROCESS_ROW_SIGNAL, ordinal), signal);
}

void process_put_signal(const struct process *p, uint32_t ordinal, const struct process_signal *signal)
{
    struct row_writer w = begin_row(signal->value);
    row_put_u8(&w, (uint8_t)signal->state);
    row_put_u8(&w, signal->has_undo);
    row_put_u32(&w, signal->position);
    row_put_u64(&w, signal->at_ms);
    row_put_u64(&w, signal->undone_ms);
    row_put_u64(&w, signal->identity);
    row_put_bytes(&w, key_bytes(&signal->name));
    row_put_bytes(&w, key_bytes(&signal->id));
    row_put_bytes(&w, signal->value);
    finish_row(p, PROCESS_ROW_SIGNAL, ordinal, &w);
}

/* ---- rows that move ---- */

void process_check_row(struct assent_bytes key, struct assent_bytes value)
{
    struct process_state state;
    struct process_entry entry;
    struct process_signal signal;
    struct process_attempt attempt;
    const uint8_t kind = take_enum(&key, PROCESS_ROW_LABEL);
    if (kind == PROCESS_ROW_STATE)
        decode_state(value, &state);
    else if (kind == PROCESS_ROW_START)
        (void)decode_start(value);
    else if (kind == PROCESS_ROW_RESTART)
        (void)decode_restart(value);
    else if (kind == PROCESS_ROW_HANDED)
        (void)decode_handed(value);
    else if (kind == PROCESS_ROW_FORMER_ID)
        row_require(key.size == 2 * sizeof(uint64_t) && value.size <= 2 * ASSENT_NAME_BYTES_MAX + 1);
    else if (kind == PROCESS_ROW_ENTRY)
        decode_entry(value, &entry);
    else if (kind == PROCESS_ROW_SIGNAL)
        decode_signal(value, &signal);
    else if (kind == PROCESS_ROW_ATTEMPT)
        decode_attempt(value, &attempt);
    else if (kind == PROCESS_ROW_LABEL)
        (void)decode_label(value);
    else
        row_require(kind == PROCESS_ROW_NAME ? value.size == 1
                                             : kind != PROCESS_ROW_UNUSED || key.size > sizeof(uint64_t));
}

void process_convert_times(struct assent_bytes key, struct assent_bytes value, const struct wall *wall,
                           wall_convert_fn convert, struct codec_writer *out)
{
    struct process_state s;
    if (row_take_u8(&key) != PROCESS_ROW_STATE) {
        codec_raw(out, value);
        return;
    }
    decode_state(value, &s);
    s.ready_us = convert(wall, s.ready_us);
    s.give_up_us = convert(wall, s.give_up_us);
    if (!s.is_date)
        s.deadline_us = convert(wall, s.deadline_us);
    struct row_writer w = begin_row(nothing);
    encode_state(&w, &s);
    codec_raw(out, row_written(&w));
    free(w.base);
}

/* ---- values ---- */

size_t process_measure_value(struct assent_bytes value)
{
    constexpr size_t seal_bytes_max = 80; /* beside the base64 of the value */
    const bool is_sealed = bytes_have_prefix(value, bytes_of("\"" SEALED_MARK));
    return is_sealed && value.size > seal_bytes_max ? (value.size - seal_bytes_max) / 4 * 3 : value.size;
}

/* What a node has added, so that no text in the value looks encrypted. */
static size_t measure_escapes(struct assent_bytes value)
{
    const struct assent_bytes escaped = bytes_of("assent\\u002dsealed:1:");
    size_t bytes = 0;
    for (const uint8_t *at;
         value.size > 0 && (at = memmem(value.base, value.size, escaped.base, escaped.size));) {
        bytes += escaped.size - strlen(SEALED_MARK);
        (void)row_take(&value, (size_t)(at - value.base) + escaped.size);
    }
    return bytes;
}

int process_check_value(struct apply *a, const char *field, struct assent_bytes value, size_t bytes_max,
                        int code)
{
    const size_t escapes = a->level >= LEVEL_FORWARD_PROCESSES ? measure_escapes(value) : 0;
    if (process_measure_value(value) - escapes > bytes_max)
        return refuse(a, code, "%s: it has more than %zu KiB of JSON", field, bytes_max / 1024);
    return ASSENT_OK;
}
