/* The archive's rows: appending to the queue, and what must stay. */
#include "statemachine/shared/archive_queue.h"

#include "statemachine/shared/timer.h"
#include "statemachine/store/row.h"

#define STATE_FORMAT 1
/* The timer has one row: it is always due, and precedes all other removals. */
#define RELEASE_DUE_US 1

static const char state_key[] = "archive", tail_key[] = "archive_tail";

struct tail {
    int64_t epoch_us;
    uint64_t next;
};

static bool load_tail(struct store_txn *store, struct tail *tail)
{
    struct assent_bytes row;
    if (!store_get(store, STORE_META, bytes_of(tail_key), &row))
        return false;
    tail->epoch_us = (int64_t)row_take_u64(&row);
    tail->next = row_take_u64(&row);
    return true;
}

static void save_tail(struct store_txn *store, struct tail tail)
{
    uint8_t bytes[16];
    struct row_writer w = {bytes, 0, sizeof bytes};
    row_put_u64(&w, (uint64_t)tail.epoch_us);
    row_put_u64(&w, tail.next);
    store_put(store, STORE_META, bytes_of(tail_key), row_written(&w));
}

static bool read_state(struct store_txn *store, struct archive_state *s, bool copy)
{
    struct assent_bytes row;
    struct tail tail;
    memset(s, 0, offsetof(struct archive_state, raw));
    if (!load_tail(store, &tail) || !store_get(store, STORE_META, bytes_of(state_key), &row))
        return false;
    assert(row.size <= sizeof s->raw);
    if (copy)
        row.base = memcpy(s->raw, row.base, row.size);
    const uint8_t format = row_take_u8(&row);
    assert(format == STATE_FORMAT);
    s->shown.resource = row_take_bytes(&row);
    s->shown.schema = row_take_bytes(&row);
    s->shown.error = row_take_bytes(&row);
    s->shown.retention_days = row_take_u64(&row);
    s->shown.keep_ms = row_take_u64(&row);
    s->shown.previous_stream = row_take_u64(&row);
    s->shown.settled = row_take_u64(&row);
    s->shown.written = row_take_u64(&row);
    s->shown.missing = row_take_u64(&row);
    s->epoch_position = row_take_u64(&row);
    s->backfill = (enum archive_kind)row_take_u8(&row);
    s->backfill_from = row_take_bytes(&row);
    s->backfill_end = row_take_u64(&row);
    if (row.size > 0)
        s->shown.retention_error = row_take_bytes(&row);
    s->shown.backfilling = s->backfill != ARCHIVE_NONE;
    s->shown.next = tail.next;
    s->epoch_us = tail.epoch_us;
    return true;
}

bool archive_load_state(struct store_txn *store, struct archive_state *s)
{
    return read_state(store, s, true);
}

bool archive_borrow_state(struct store_txn *store, struct archive_state *s)
{
    return read_state(store, s, false);
}

void archive_save_state(struct store_txn *store, const struct archive_state *s)
{
    uint8_t bytes[sizeof s->raw];
    struct row_writer w = {bytes, 0, sizeof bytes};
    row_put_u8(&w, STATE_FORMAT);
    row_put_bytes(&w, s->shown.resource);
    row_put_bytes(&w, s->shown.schema);
    row_put_bytes(&w, s->shown.error);
    row_put_u64(&w, s->shown.retention_days);
    row_put_u64(&w, s->shown.keep_ms);
    row_put_u64(&w, s->shown.previous_stream);
    row_put_u64(&w, s->shown.settled);
    row_put_u64(&w, s->shown.written);
    row_put_u64(&w, s->shown.missing);
    row_put_u64(&w, s->epoch_position);
    row_put_u8(&w, (uint8_t)s->backfill);
    row_put_bytes(&w, s->backfill_from);
    row_put_u64(&w, s->backfill_end);
    if (s->shown.retention_error.size > 0)
        row_put_bytes(&w, s->shown.retention_error);
    store_put(store, STORE_META, bytes_of(state_key), row_written(&w));
}

uint64_t archive_compute_stream(struct store_txn *store, const struct archive_state *s)
{
    struct store_key epoch;
    key_init(&epoch);
    key_u64(&epoch, (uint64_t)s->epoch_us);
    return store_hash(key_bytes(&epoch), names_load(store).draw) >> 1 | 1;
}

bool archive_uses_resource(struct store_txn *store, struct assent_bytes resource)
{
    struct archive_state s;
    return archive_load_state(store, &s) && bytes_equal(s.shown.resource, resource);
}

void archive_reset_queue(struct apply *a, int64_t epoch_us)
{
    if (epoch_us != 0) {
        save_tail(a->txn, (struct tail){epoch_us, 0});
        return;
    }
    store_del(a->txn, STORE_META, bytes_of(tail_key));
    store_del(a->txn, STORE_META, bytes_of(state_key));
    archive_start_release(a);
}

/* ---- entries ---- */

static struct assent_bytes make_key(struct store_key *k, int64_t epoch_us, uint64_t number)
{
    key_init(k);
    key_u8(k, ARCHIVE_KEY_ENTRY);
    key_u64(k, (uint64_t)epoch_us);
    key_u64(k, number);
    return key_bytes(k);
}

static void decode_entry(struct assent_bytes row, struct archive_entry *e)
{
    e->kind = (enum archive_kind)row_take_u8(&row);
    e->queued_us = (int64_t)row_take_u64(&row);
    e->position = row_take_u64(&row);
    e->finished_us = (int64_t)row_take_u64(&row);
    e->ordinal = row_take_u32(&row);
    key_init(&e->id);
    key_tail(&e->id, row);
}

bool archive_load_entry(struct store_txn *store, const struct archive_state *s, uint64_t number,
                        struct archive_entry *e)
{
    struct store_key k;
    struct assent_bytes row;
    if (!store_get(store, STORE_AUDIT, make_key(&k, s->epoch_us, number), &row))
        return false;
    decode_entry(row, e);
    return true;
}

bool archive_load_first_entry(struct store_txn *store, int64_t from_us, int64_t *epoch_us, uint64_t *number,
                              struct archive_entry *e)
{
    struct store_key from;
    struct store_cursor cursor;
    struct assent_bytes key, row;
    store_cursor_open(&cursor, store, STORE_AUDIT);
    const bool found = store_cursor_seek(&cursor, make_key(&from, from_us, 0), &key, &row) &&
                       row_take_u8(&key) == ARCHIVE_KEY_ENTRY;
    if (found) {
        *epoch_us = (int64_t)row_take_u64(&key);
        *number = row_take_u64(&key);
        decode_entry(row, e);
    }
    store_cursor_close(&cursor);
    return found;
}

void archive_remove_entry(struct store_txn *store, int64_t epoch_us, uint64_t number)
{
    struct store_key k;
    store_del(store, STORE_AUDIT, make_key(&k, epoch_us, number));
}

static void append_entry(struct apply *a, enum archive_kind kind, struct assent_bytes id, int64_t finished_us,
                         uint32_t ordinal)
{
    struct tail tail;
    struct store_key k;
    uint8_t bytes[32 + STORE_KEY_MAX];
    struct row_writer w = {bytes, 0, sizeof bytes};
    if (a->level < LEVEL_ARCHIVE || !load_tail(a->txn, &tail))
        return;
    row_put_u8(&w, (uint8_t)kind);
    row_put_u64(&w, (uint64_t)a->now_us);
    row_put_u64(&w, a->position);
    row_put_u64(&w, (uint64_t)finished_us);
    row_put_u32(&w, ordinal);
    row_put(&w, id.base, id.size);
    store_put(a->txn, STORE_AUDIT, make_key(&k, tail.epoch_us, tail.next++), row_written(&w));
    save_tail(a->txn, tail);
}

void archive_queue_row(struct apply *a, enum archive_kind kind, struct assent_bytes id)
{
    append_entry(a, kind, id, 0, 0);
}

static bool is_last_part(uint32_t branches, uint32_t ordinal)
{
    return ordinal + ARCHIVE_ENTRY_BRANCHES >= branches;
}

void archive_queue_txn(struct apply *a, struct assent_bytes xid, int64_t finished_us, uint32_t branches)
{
    for (uint32_t ordinal = 0;; ordinal += ARCHIVE_ENTRY_BRANCHES) {
        append_entry(a, ARCHIVE_TXN, xid, finished_us, ordinal);
        if (is_last_part(branches, ordinal))
            return;
    }
}

bool archive_is_last_entry(const struct archive_entry *e, uint32_t branches)
{
    return is_last_part(branches, e->ordinal);
}

/* ---- what must stay ---- */

/* The time and position from which rows may still be queued.  The backfill queues rows of any age.  False:
 * none is. */
static bool find_oldest_needed(struct store_txn *store, struct archive_entry *e)
{
    struct archive_state s;
    int64_t epoch_us;
    uint64_t number;
    if (!archive_load_state(store, &s))
        return false;
    const bool queued = archive_load_first_entry(store, s.epoch_us, &epoch_us, &number, e);
    if (s.shown.backfilling || (queued && number < s.backfill_end)) {
        e->queued_us = 0;
        e->position = 0;
        return true;
    }
    return queued;
}

bool archive_needs_time(struct store_txn *store, int64_t time_us)
{
    struct archive_entry e;
    return find_oldest_needed(store, &e) && time_us >= e.queued_us;
}

bool archive_needs_position(struct store_txn *store, uint64_t position)
{
    struct archive_entry e;
    return find_oldest_needed(store, &e) && position >= e.position;
}

/* ---- releasing ---- */

void archive_start_release(struct apply *a)
{
    timer_set_removal(a, RELEASE_DUE_US, TIMER_ARCHIVE, (struct assent_bytes){NULL, 0});
}
