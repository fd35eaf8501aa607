/* A transaction's rows in the store: the head, rewritten at each step, and the rows beside it,
 * written once.  The keys are in txn.h. */
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/txn.h"

enum {
    TXN_FORMAT = 3,
    TXN_FORMAT_INCARNATION = 4 /* the same after an incarnation */,
    TXN_FORMAT_SHRUNK = 5
};
enum {
    TXN_HAS_CUSTOM = 1,
    TXN_HAS_HEADERS = 2,
    TXN_HAS_CALLBACK = 4,
    TXN_IS_EXECUTED = 8,
    TXN_HAS_RESULT = 16,
    TXN_IS_HELD = 32,
    TXN_WAITS = 64,
    TXN_IS_ASKED = 128
};
enum { TXN_IS_RESTORED = 1, TXN_IS_PRESUMED = 2, TXN_KEEPS_RESULTS = 4 };
enum {
    SHRUNK_HAS_INCARNATION = 8,
    SHRUNK_IS_ASKED = 16,
    SHRUNK_HAS_DEADLINE = 32,
    SHRUNK_IS_EXECUTED = 64,
    SHRUNK_HAS_NO_TOPICS = 128
};                                                     /* with those above */
enum { TXN_HAS_ORDERING_KEY = 8, TXN_IS_OUTBOX = 16 }; /* in their place, in a head that has not shrunk */
enum { TXN_HAS_STEPS = 32, TXN_RELEASES = 64, TXN_HAS_DEFAULT_OWNER = 128 }; /* likewise */
enum { TXN_ORDERS_CONFIRMS = TXN_IS_OUTBOX }; /* with TXN_HAS_STEPS, which no message has */
/* In a last byte, which is left out if it is zero. */
enum { TXN_RELEASES_AT = 1, TXN_HAS_NO_TOPICS = 2, TXN_IS_DELAYED = 4, TXN_MUST_COMMIT = 32 };
enum { TXN_WANTS_ROLLBACK = 8, TXN_IS_CONCLUDED = 16 };    /* likewise */
enum { TXN_LEAVES_WRITES = 64, TXN_HAS_SENDER_KEY = 128 }; /* likewise */
/* In a byte after that one, likewise. */
enum { TXN_IS_PROCESS = 1, TXN_IS_CALL = 2, TXN_HAS_VOTED = 4, TXN_IS_PINNED = 8 };
enum { TXN_IS_ONE_STEP = 16, TXN_HAS_PASSED_CANCEL = 32, TXN_RENEWS = 64 }; /* likewise */
enum { SAGA_IS_CONCURRENT = 1, SAGA_HAS_EDGES = 2 };

static void txn_key(struct store_key *k, struct assent_bytes xid, enum txn_row_kind kind)
{
    key_init(k);
    key_text(k, xid);
    key_u8(k, (uint8_t)kind);
}

/* ---- four stored values, each of which belongs to one of several members ---- */

struct overlaid {
    bool callback, waits;
    uint64_t delay_ms;
    uint32_t cursor;
};

static uint64_t encode_delay(const struct txn *t)
{
    return t->mode == TXN_MODE_MESSAGE ? t->message.delay_ms : t->two_phase.finish_ms;
}

static uint32_t encode_cursor(const struct txn *t)
{
    if (t->mode == TXN_MODE_SAGA)
        return t->saga.acknowledged_end;
    if (t->mode == TXN_MODE_WORKFLOW)
        return t->workflow.recorded_bytes;
    return t->waits_for == TXN_WAIT_TREE ? t->two_phase.held_confirms : t->cursor;
}

static enum txn_wait decode_wait(const struct txn *t)
{
    const enum txn_status stands = txn_stands(t);
    if (stands != TXN_COMMITTING && stands != TXN_COMMITTED)
        return TXN_WAIT_CHILDREN;
    if (t->mode == TXN_MODE_MESSAGE)
        return TXN_WAIT_ORDERING_KEY;
    return t->steps ? TXN_WAIT_TREE : TXN_WAIT_CHILDREN; /* the latter after txn_turn() */
}

/* The rest of the head must be decoded already. */
static void decode_overlaid(struct txn *t, const struct overlaid *stored)
{
    t->waits_for = stored->waits ? decode_wait(t) : TXN_WAIT_NONE;
    if (t->mode == TXN_MODE_SAGA) {
        t->saga.acknowledged_end = stored->cursor;
    } else if (t->mode == TXN_MODE_WORKFLOW) {
        t->workflow.has_callback = stored->callback;
        t->workflow.recorded_bytes = stored->cursor;
    } else if (t->mode == TXN_MODE_MESSAGE) {
        t->message.has_query = stored->callback;
        t->message.delay_ms = stored->delay_ms;
        t->cursor = stored->cursor;
    } else {
        t->two_phase.delegated = stored->callback;
        t->two_phase.finish_ms = stored->delay_ms;
        if (t->waits_for == TXN_WAIT_TREE)
            t->two_phase.held_confirms = stored->cursor;
        else
            t->cursor = stored->cursor;
    }
}

/* ---- parts of the head ---- */

bool txn_has_whole_call(const struct txn *t)
{
    return t->two_phase.delegated || t->message.has_query || t->workflow.has_callback;
}

void txn_check_flags(const struct txn *t)
{
    const struct assent_bytes key = t->message.ordering_key;
    row_require(t->process.is_process ? t->mode == TXN_MODE_WORKFLOW : !t->renews);
    row_require(t->process.is_call ? t->mode == TXN_MODE_TCC : !t->process.has_voted);
    row_require(t->process.is_call || !(t->process.is_one_step || t->process.has_passed_cancel));
    row_require(key.size == 0 || (t->mode == TXN_MODE_MESSAGE && key.size <= ASSENT_NAME_BYTES_MAX &&
                                  memchr(key.base, 0, key.size) == NULL));
}

uint64_t txn_hash_options(const struct txn *t)
{
    const uint64_t numbers[] = {t->mode,          t->timeout_ms,      t->order,      t->execute,
                                t->protocol,      t->call_timeout_ms, t->saga.concurrent, t->saga.edges,
                                t->saga.on_failure, t->saga.retry_limit};
    uint64_t hash = 0;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        const uint64_t bytes = htobe64(numbers[i]);
        hash = store_hash((struct assent_bytes){(const uint8_t *)&bytes, sizeof bytes}, hash);
    }
    return hash;
}

static uint8_t head_flags(const struct txn *t)
{
    return (uint8_t)((t->custom ? TXN_HAS_CUSTOM : 0) | (t->headers ? TXN_HAS_HEADERS : 0) |
                     (txn_has_whole_call(t) ? TXN_HAS_CALLBACK : 0) |
                     (t->execute ? TXN_IS_EXECUTED : 0) |
                     (t->workflow.has_result ? TXN_HAS_RESULT : 0) | (t->saga.held ? TXN_IS_HELD : 0) |
                     (txn_is_waiting(t) ? TXN_WAITS : 0) | (t->asked ? TXN_IS_ASKED : 0));
}

static void options_encode(struct row_writer *w, const struct txn *t)
{
    row_put_u8(w, (uint8_t)t->style);
    row_put_u8(w, (uint8_t)t->protocol);
    row_put_u8(w, (uint8_t)t->order);
    row_put_u8(w, (uint8_t)t->suspended_from);
    retry_put(w, &t->retry, RETRY_PERCENTS);
    row_put_u32(w, t->call_timeout_ms);
    row_put_u32(w, t->failures);
    row_put_u32(w, t->open_children);
    row_put_u32(w, t->children);
    row_put_u64(w, encode_delay(t));
    row_put_u64(w, (uint64_t)t->whole_due_us);
    row_put_u32(w, t->whole_attempts);
    row_put_u32(w, encode_cursor(t));
    row_put_bytes(w, t->error);
    row_put_bytes(w, t->parent);
}

static void options_decode(struct assent_bytes *r, struct txn *t, struct overlaid *overlaid)
{
    t->style = (enum sm_style)row_take_u8(r);
    t->protocol = (enum sm_protocol)row_take_u8(r);
    t->order = (enum txn_order)row_take_u8(r);
    t->suspended_from = (enum txn_status)row_take_u8(r);
    retry_take(r, &t->retry, RETRY_PERCENTS);
    t->call_timeout_ms = row_take_u32(r);
    t->failures = row_take_u32(r);
    t->open_children = row_take_u32(r);
    t->children = row_take_u32(r);
    overlaid->delay_ms = row_take_u64(r);
    t->whole_due_us = (int64_t)row_take_u64(r);
    t->whole_attempts = row_take_u32(r);
    overlaid->cursor = row_take_u32(r);
    t->error = row_take_bytes(r);
    t->parent = row_take_bytes(r);
}

static uint8_t encode_tail_flags(const struct txn *t)
{
    return (uint8_t)((t->restored ? TXN_IS_RESTORED : 0) | (t->presumed ? TXN_IS_PRESUMED : 0) |
                     (t->keeps_results ? TXN_KEEPS_RESULTS : 0));
}

static void decode_tail_flags(struct txn *t, uint8_t flags)
{
    t->restored = (flags & TXN_IS_RESTORED) != 0;
    t->presumed = (flags & TXN_IS_PRESUMED) != 0;
    t->keeps_results = (flags & TXN_KEEPS_RESULTS) != 0;
}

/* ---- the outcome row: times and tokens are stored as their distance from the begin ---- */

/* Seven bits a byte, the lowest first. */
static void put_short_number(struct row_writer *w, uint64_t number)
{
    for (; number >= 0x80; number >>= 7)
        row_put_u8(w, (uint8_t)(number | 0x80));
    row_put_u8(w, (uint8_t)number);
}

static uint64_t take_short_number(struct assent_bytes *r)
{
    uint64_t number = 0;
    for (uint8_t shift = 0, byte = 0x80; byte >= 0x80 && shift < 64; shift += 7) {
        byte = row_take_u8(r);
        number |= (uint64_t)(byte & 0x7f) << shift;
    }
    return number;
}

static void encode_shrunk(struct row_writer *w, const struct txn *t)
{
    const uint64_t created = (uint64_t)t->created_us;
    const struct assent_bytes texts[] = {t->reason, t->business_type, t->business_key, t->parent};
    row_put_u8(w, TXN_FORMAT_SHRUNK);
    row_put_u8(w, (uint8_t)t->status);
    row_put_u8(w, (uint8_t)t->mode);
    row_put_u8(w, (uint8_t)t->style);
    row_put_u8(w,
               (uint8_t)(encode_tail_flags(t) | (t->incarnation.token != 0 ? SHRUNK_HAS_INCARNATION : 0) |
                         (t->asked ? SHRUNK_IS_ASKED : 0) | (t->execute ? SHRUNK_IS_EXECUTED : 0) |
                         (t->deadline_us != 0 ? SHRUNK_HAS_DEADLINE : 0) |
                         (t->message.no_topics ? SHRUNK_HAS_NO_TOPICS : 0)));
    row_put_u32(w, t->head_digest);
    row_put_u32(w, t->plans_digest);
    put_short_number(w, created);
    put_short_number(w, (uint64_t)t->decided_us - created);
    put_short_number(w, (uint64_t)t->finished_us - created);
    put_short_number(w, t->token - created);
    if (t->deadline_us != 0)
        put_short_number(w, (uint64_t)t->deadline_us - created);
    if (t->incarnation.token != 0) {
        row_put_u32(w, t->incarnation.cluster);
        put_short_number(w, t->incarnation.token - created);
    }
    put_short_number(w, t->branches);
    put_short_number(w, t->children);
    put_short_number(w, t->open_children);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        put_short_number(w, texts[i].size);
        row_put(w, texts[i].base, texts[i].size);
    }
    if (t->outcome != TXN_OUTCOME_NONE) { /* reported after it had shrunk */
        row_put_u8(w, (uint8_t)t->outcome);
        row_put_bytes(w, t->error);
    }
}

static void decode_shrunk(struct assent_bytes r, struct txn *t)
{
    struct assent_bytes *const texts[] = {&t->reason, &t->business_type, &t->business_key, &t->parent};
    t->shrunk = true;
    t->retry = retry_default;
    t->status = t->stored = t->was = (enum txn_status)row_take_u8(&r);
    t->mode = (enum txn_mode)row_take_u8(&r);
    t->style = (enum sm_style)row_take_u8(&r);
    const uint8_t flags = row_take_u8(&r);
    decode_tail_flags(t, flags);
    t->asked = (flags & SHRUNK_IS_ASKED) != 0;
    t->execute = (flags & SHRUNK_IS_EXECUTED) != 0;
    t->message.no_topics = (flags & SHRUNK_HAS_NO_TOPICS) != 0;
    t->head_digest = row_take_u32(&r);
    t->plans_digest = row_take_u32(&r);
    const uint64_t created = take_short_number(&r);
    t->created_us = (int64_t)created;
    t->decided_us = (int64_t)(created + take_short_number(&r));
    t->finished_us = (int64_t)(created + take_short_number(&r));
    t->token = created + take_short_number(&r);
    if ((flags & SHRUNK_HAS_DEADLINE) != 0)
        t->deadline_us = (int64_t)(created + take_short_number(&r));
    if ((flags & SHRUNK_HAS_INCARNATION) != 0) {
        t->incarnation.cluster = row_take_u32(&r);
        t->incarnation.token = created + take_short_number(&r);
    }
    t->branches = (uint32_t)take_short_number(&r);
    t->children = (uint32_t)take_short_number(&r);
    t->open_children = (uint32_t)take_short_number(&r);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const size_t size = take_short_number(&r);
        *texts[i] = row_take(&r, size);
    }
    if (r.size > 0) {
        t->outcome = t->stored_outcome = (enum txn_outcome)row_take_u8(&r);
        t->error = row_take_bytes(&r);
    }
    row_require(r.size == 0 && txn_ended(t->status));
}

/* ---- the whole head ---- */

struct assent_bytes txn_encode(const struct txn *t, uint8_t *room, size_t size)
{
    struct row_writer w = {room, 0, size};
    if (t->shrunk) {
        encode_shrunk(&w, t);
        return row_written(&w);
    }
    row_put_u8(&w, t->incarnation.token != 0 ? TXN_FORMAT_INCARNATION : TXN_FORMAT);
    if (t->incarnation.token != 0) {
        row_put_u32(&w, t->incarnation.cluster);
        row_put_u64(&w, t->incarnation.token);
    }
    row_put_u8(&w, (uint8_t)t->status);
    row_put_u8(&w, (uint8_t)t->mode);
    row_put_u8(&w, head_flags(t));
    row_put_u32(&w, t->branches);
    row_put_u32(&w, t->begun);
    row_put_u32(&w, t->confirmable);
    row_put_u32(&w, t->cancellable);
    row_put_u32(&w, t->pending);
    row_put_u64(&w, (uint64_t)t->created_us);
    row_put_u64(&w, (uint64_t)t->deadline_us);
    row_put_u64(&w, (uint64_t)t->decided_us);
    row_put_u64(&w, (uint64_t)t->finished_us);
    row_put_u64(&w, t->token);
    row_put_u64(&w, t->timeout_ms);
    retry_put(&w, &t->retry, RETRY_TIMES);
    row_put_bytes(&w, t->business_type);
    row_put_bytes(&w, t->business_key);
    row_put_bytes(&w, t->owner);
    row_put_bytes(&w, t->traceparent);
    row_put_bytes(&w, t->reason);
    if (t->mode == TXN_MODE_SAGA) {
        row_put_u8(&w, (uint8_t)((t->saga.concurrent ? SAGA_IS_CONCURRENT : 0) |
                                 (t->saga.edges ? SAGA_HAS_EDGES : 0)));
        row_put_u8(&w, (uint8_t)t->saga.on_failure);
        row_put_u32(&w, t->saga.retry_limit);
        row_put_u32(&w, t->saga.retries);
        row_put_u32(&w, t->saga.cursor);
    }
    options_encode(&w, t);
    const uint8_t flags =
        (uint8_t)(encode_tail_flags(t) | (t->message.ordering_key.size > 0 ? TXN_HAS_ORDERING_KEY : 0) |
                  (t->message.outbox ? TXN_IS_OUTBOX : 0) | (t->steps ? TXN_HAS_STEPS : 0) |
                  (t->orders_confirms ? TXN_ORDERS_CONFIRMS : 0) |
                  (t->two_phase.releases ? TXN_RELEASES : 0) |
                  (t->default_owner ? TXN_HAS_DEFAULT_OWNER : 0));
    const uint8_t last =
        (uint8_t)((t->two_phase.releases_at ? TXN_RELEASES_AT : 0) |
                  (t->message.no_topics ? TXN_HAS_NO_TOPICS : 0) | (t->message.delayed ? TXN_IS_DELAYED : 0) |
                  (t->leaves_writes ? TXN_LEAVES_WRITES : 0) | (t->saga.must_commit ? TXN_MUST_COMMIT : 0) |
                  (t->has_sender_key ? TXN_HAS_SENDER_KEY : 0) |
                  (t->two_phase.wants_rollback ? TXN_WANTS_ROLLBACK : 0) |
                  (t->two_phase.concluded ? TXN_IS_CONCLUDED : 0));
    const uint8_t process =
        (uint8_t)((t->process.is_process ? TXN_IS_PROCESS : 0) | (t->process.is_call ? TXN_IS_CALL : 0) |
                  (t->process.has_voted ? TXN_HAS_VOTED : 0) | (t->process.is_pinned ? TXN_IS_PINNED : 0) |
                  (t->process.is_one_step ? TXN_IS_ONE_STEP : 0) |
                  (t->process.has_passed_cancel ? TXN_HAS_PASSED_CANCEL : 0) | (t->renews ? TXN_RENEWS : 0));
    const bool tail = t->outcome != TXN_OUTCOME_NONE || flags != 0 || last != 0 || process != 0;
    if (t->tracestate.size > 0 || tail)
        row_put_bytes(&w, t->tracestate);
    if (tail) {
        row_put_u8(&w, (uint8_t)t->outcome);
        row_put_u8(&w, flags);
    }
    if (t->message.ordering_key.size > 0) {
        row_put_bytes(&w, t->message.ordering_key);
        row_put_u64(&w, t->message.ordering_position);
    }
    if (last != 0 || process != 0)
        row_put_u8(&w, last);
    if (process != 0)
        row_put_u8(&w, process);
    return row_written(&w);
}

static void saga_decode(struct txn *t, struct assent_bytes *r)
{
    uint8_t flags = row_take_u8(r);
    t->saga.concurrent = (flags & SAGA_IS_CONCURRENT) != 0;
    t->saga.edges = (flags & SAGA_HAS_EDGES) != 0;
    t->saga.on_failure = (enum saga_on_failure)row_take_u8(r);
    t->saga.retry_limit = row_take_u32(r);
    t->saga.retries = row_take_u32(r);
    t->saga.cursor = row_take_u32(r);
}

void txn_decode(struct txn *t, struct assent_bytes value)
{
    row_require(value.size <= sizeof(t->raw));
    memcpy(t->raw, value.base, value.size);
    memset(t, 0, offsetof(struct txn, raw));
    struct assent_bytes r = {t->raw, value.size};
    uint64_t format = row_take_u8(&r);
    if (format == TXN_FORMAT_SHRUNK) {
        decode_shrunk(r, t);
        return;
    }
    row_require(format == TXN_FORMAT || format == TXN_FORMAT_INCARNATION);
    if (format == TXN_FORMAT_INCARNATION) {
        t->incarnation.cluster = row_take_u32(&r);
        t->incarnation.token = row_take_u64(&r);
    }
    t->status = t->stored = t->was = (enum txn_status)row_take_u8(&r);
    t->mode = (enum txn_mode)row_take_u8(&r);
    uint8_t flags = row_take_u8(&r);
    struct overlaid overlaid = {.callback = (flags & TXN_HAS_CALLBACK) != 0,
                                .waits = (flags & TXN_WAITS) != 0};
    t->custom = (flags & TXN_HAS_CUSTOM) != 0;
    t->headers = (flags & TXN_HAS_HEADERS) != 0;
    t->execute = (flags & TXN_IS_EXECUTED) != 0;
    t->workflow.has_result = (flags & TXN_HAS_RESULT) != 0;
    t->saga.held = (flags & TXN_IS_HELD) != 0;
    t->asked = (flags & TXN_IS_ASKED) != 0;
    t->branches = row_take_u32(&r);
    t->begun = row_take_u32(&r);
    t->confirmable = row_take_u32(&r);
    t->cancellable = row_take_u32(&r);
    t->pending = row_take_u32(&r);
    t->created_us = (int64_t)row_take_u64(&r);
    t->deadline_us = (int64_t)row_take_u64(&r);
    t->decided_us = (int64_t)row_take_u64(&r);
    t->finished_us = (int64_t)row_take_u64(&r);
    t->token = row_take_u64(&r);
    t->timeout_ms = row_take_u64(&r);
    retry_take(&r, &t->retry, RETRY_TIMES);
    t->business_type = row_take_bytes(&r);
    t->business_key = row_take_bytes(&r);
    t->owner = row_take_bytes(&r);
    t->traceparent = row_take_bytes(&r);
    t->reason = row_take_bytes(&r);
    if (t->mode == TXN_MODE_SAGA)
        saga_decode(t, &r);
    options_decode(&r, t, &overlaid);
    if (r.size > 0)
        t->tracestate = row_take_bytes(&r);
    if (r.size > 0) {
        t->outcome = t->stored_outcome = (enum txn_outcome)row_take_u8(&r);
        flags = row_take_u8(&r);
        decode_tail_flags(t, flags);
        t->steps = (flags & TXN_HAS_STEPS) != 0;
        t->message.outbox = !t->steps && (flags & TXN_IS_OUTBOX) != 0;
        t->orders_confirms = t->steps && (flags & TXN_ORDERS_CONFIRMS) != 0;
        t->two_phase.releases = (flags & TXN_RELEASES) != 0;
        t->default_owner = (flags & TXN_HAS_DEFAULT_OWNER) != 0;
        if ((flags & TXN_HAS_ORDERING_KEY) != 0) {
            t->message.ordering_key = row_take_bytes(&r);
            t->message.ordering_position = row_take_u64(&r);
        }
        flags = r.size > 0 ? row_take_u8(&r) : 0;
        t->two_phase.releases_at = (flags & TXN_RELEASES_AT) != 0;
        t->message.no_topics = (flags & TXN_HAS_NO_TOPICS) != 0;
        t->saga.must_commit = (flags & TXN_MUST_COMMIT) != 0;
        t->message.delayed = (flags & TXN_IS_DELAYED) != 0;
        t->two_phase.wants_rollback = (flags & TXN_WANTS_ROLLBACK) != 0;
        t->two_phase.concluded = (flags & TXN_IS_CONCLUDED) != 0;
        t->leaves_writes = (flags & TXN_LEAVES_WRITES) != 0;
        t->has_sender_key = (flags & TXN_HAS_SENDER_KEY) != 0;
        flags = r.size > 0 ? row_take_u8(&r) : 0;
        t->process.is_process = (flags & TXN_IS_PROCESS) != 0;
        t->process.is_call = (flags & TXN_IS_CALL) != 0;
        t->process.has_voted = (flags & TXN_HAS_VOTED) != 0;
        t->process.is_pinned = (flags & TXN_IS_PINNED) != 0;
        t->process.is_one_step = (flags & TXN_IS_ONE_STEP) != 0;
        t->process.has_passed_cancel = (flags & TXN_HAS_PASSED_CANCEL) != 0;
        t->renews = (flags & TXN_RENEWS) != 0;
        t->was_resting = txn_is_resting(t);
    }
    row_require(r.size == 0);
    row_require(t->status > 0 && t->status < TXN_STATUS_NR);
    row_require(t->mode > 0 && t->mode < TXN_MODE_NR);
    decode_overlaid(t, &overlaid);
}

bool txn_load(struct store_txn *store, struct assent_bytes xid, struct txn *t)
{
    struct store_key k;
    txn_key(&k, xid, TXN_ROW_HEAD);
    struct assent_bytes value;
    if (!store_get(store, STORE_TXNS, key_bytes(&k), &value))
        return false;
    txn_decode(t, value);
    return true;
}

struct assent_bytes txn_row_get(struct store_txn *store, struct assent_bytes xid, enum txn_row_kind kind)
{
    struct store_key k;
    txn_key(&k, xid, kind);
    struct assent_bytes value = {NULL, 0};
    store_get(store, STORE_TXNS, key_bytes(&k), &value);
    return value;
}

void txn_row_put(struct store_txn *store, struct assent_bytes xid, enum txn_row_kind kind,
                 struct assent_bytes value)
{
    assert(kind != TXN_ROW_HEAD && kind != TXN_ROW_CHILD);
    struct store_key k;
    txn_key(&k, xid, kind);
    usage_put(store, STORE_TXNS, key_bytes(&k), value);
}

struct assent_bytes txn_custom(struct store_txn *store, struct assent_bytes xid)
{
    return txn_row_get(store, xid, TXN_ROW_CUSTOM);
}

void txn_head_put(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    uint8_t room[sizeof(t->raw)];
    struct store_key k;
    txn_key(&k, xid, TXN_ROW_HEAD);
    usage_put(store, STORE_TXNS, key_bytes(&k), txn_encode(t, room, sizeof(room)));
}

void txn_remove_row(struct store_txn *store, struct assent_bytes xid, enum txn_row_kind kind)
{
    struct store_key k;
    txn_key(&k, xid, kind);
    usage_del(store, STORE_TXNS, key_bytes(&k));
}

void txn_rows_remove(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    for (int kind = TXN_ROW_HEAD; kind < TXN_ROW_CHILD; kind++)
        txn_remove_row(store, xid, (enum txn_row_kind)kind);
    if (t->shrunk)
        txn_remove_row(store, xid, TXN_ROW_NAMES);
    else
        txn_remove_row(store, xid, TXN_ROW_SUBMITTED);
    if (t->has_sender_key)
        txn_remove_row(store, xid, TXN_ROW_SENDER_KEY);
}

struct assent_bytes txn_find_head(struct assent_bytes key)
{
    struct assent_bytes xid;
    return key_take_text(&key, &xid) && row_take_u8(&key) == TXN_ROW_HEAD ? xid
                                                                          : (struct assent_bytes){NULL, 0};
}
