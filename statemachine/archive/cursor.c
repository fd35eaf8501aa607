/* The leader's reports: they move the cursor, settle records, and drive the backfill. */
#include "statemachine/archive/cursor.h"

#include <inttypes.h>
#include <stdio.h>

#include "statemachine/resources/resource.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn.h"

/* One report scans so many rows for the backfill, unless the backlog is that long already. */
#define BACKFILL_ROWS 1000u

static void complete_state(struct store_txn *store, struct archive_state *s)
{
    struct archive_entry e;
    s->shown.stream = archive_compute_stream(store, s);
    s->shown.owner = resources_tag(store);
    s->shown.oldest_us = archive_load_entry(store, s, s->shown.written, &e) ? e.queued_us : 0;
}

bool archive_load_cursor(struct store_txn *store, struct archive_state *s)
{
    if (!archive_load_state(store, s))
        return false;
    complete_state(store, s);
    return true;
}

bool sm_archive_load(struct sm *sm, struct sm_archive *out)
{
    struct archive_state s;
    const bool enabled = archive_borrow_state(sm_read(sm), &s);
    if (enabled)
        complete_state(sm_read(sm), &s);
    *out = s.shown;
    return enabled;
}

/* ---- when records were written ---- */

struct write {
    struct store_key key;
    int64_t time_us;
    uint64_t written;
};

static void make_write_key(struct store_key *k, int64_t time_us)
{
    key_init(k);
    key_u8(k, ARCHIVE_KEY_WRITE);
    key_u64(k, (uint64_t)time_us);
}

static bool load_write(struct store_txn *store, bool newest, struct write *w)
{
    struct store_cursor cursor;
    struct assent_bytes key, row;
    make_write_key(&w->key, newest ? INT64_MAX : 0);
    store_cursor_open(&cursor, store, STORE_AUDIT);
    const bool found = (newest ? store_cursor_before(&cursor, key_bytes(&w->key), &key, &row)
                               : store_cursor_seek(&cursor, key_bytes(&w->key), &key, &row)) &&
                       row_take_u8(&key) == ARCHIVE_KEY_WRITE;
    if (found) {
        w->time_us = (int64_t)row_take_u64(&key);
        w->written = row_take_u64(&row);
        make_write_key(&w->key, w->time_us);
    }
    store_cursor_close(&cursor);
    return found;
}

static void save_write(struct apply *a, uint64_t written)
{
    struct store_key k, row;
    make_write_key(&k, a->now_us);
    key_init(&row);
    key_u64(&row, written);
    store_put(a->txn, STORE_AUDIT, key_bytes(&k), key_bytes(&row));
}

void archive_forget_writes(struct store_txn *store, uint64_t number)
{
    struct write w;
    while (load_write(store, true, &w) && w.written > number)
        store_del(store, STORE_AUDIT, key_bytes(&w.key));
}

/* The archive has just confirmed everything below `written`. */
static void settle_records(struct apply *a, struct sm_archive *archive)
{
    struct write w;
    const uint64_t before = archive->settled;
    while (load_write(a->txn, false, &w) && w.time_us + (int64_t)archive->keep_ms * 1000 <= a->now_us) {
        archive->settled = w.written;
        store_del(a->txn, STORE_AUDIT, key_bytes(&w.key));
    }
    assert(before <= archive->settled && archive->settled <= archive->written);
    if (archive->settled > before)
        archive_start_release(a);
}

/* ---- backfill ---- */

/* Queue a row that is older than the archive. */
static void backfill_row(struct apply *a, const struct archive_state *s, struct assent_bytes key,
                         struct assent_bytes value)
{
    struct txn t;
    if (s->backfill == ARCHIVE_TXN) {
        const struct assent_bytes xid = txn_find_head(key);
        if (xid.size > 0 && txn_load(a->txn, xid, &t) && txn_ended(t.status) && !t.shrunk &&
            t.finished_us <= s->epoch_us)
            archive_queue_txn(a, xid, t.finished_us, txn_count_archived_branches(&t));
        return;
    }
    const struct assent_bytes id = s->backfill == ARCHIVE_AUDIT
                                       ? audit_find_record(key, s->epoch_position)
                                       : timestamp_find_record(key, value, s->epoch_position);
    if (id.size > 0)
        archive_queue_row(a, s->backfill, id);
}

/* `from` holds the key at which the next report continues. */
static void backfill_rows(struct apply *a, struct archive_state *s, struct store_key *from)
{
    static const enum store_table tables[] = {
        [ARCHIVE_AUDIT] = STORE_AUDIT, [ARCHIVE_EVENT] = STORE_EVENTS, [ARCHIVE_TXN] = STORE_TXNS};
    key_init(from);
    key_tail(from, s->backfill_from);
    for (uint32_t i = 0; i < BACKFILL_ROWS && s->backfill != ARCHIVE_NONE; i++) {
        struct store_cursor cursor;
        struct assent_bytes key, value;
        store_cursor_open(&cursor, a->txn, tables[s->backfill]);
        const bool found = store_cursor_seek(&cursor, key_bytes(from), &key, &value) &&
                           (s->backfill != ARCHIVE_AUDIT || key.base[0] < ARCHIVE_KEY_ENTRY);
        store_cursor_close(&cursor);
        key_init(from);
        if (found) {
            key_tail(from, key);
            backfill_row(a, s, key_bytes(from), value);
            key_u8(from, 0); /* the next possible key */
        } else {
            s->backfill = s->backfill == ARCHIVE_TXN ? ARCHIVE_NONE : s->backfill + 1;
        }
    }
    struct archive_state now;
    (void)archive_borrow_state(a->txn, &now);
    s->backfill_from = key_bytes(from);
    s->backfill_end = now.shown.next;
}

/* ---- the report ---- */

static void audit_gap(struct apply *a, uint64_t records)
{
    char text[80];
    snprintf(text, sizeof text, "the archive has lost %" PRIu64 " records", records);
    audit_put(a, &(struct audit){.by = bytes_of(AUDIT_BY_CLUSTER),
                                 .act = bytes_of("archive_gap"),
                                 .reason = bytes_of(text)});
}

/* `position` is the first record that the archive lacked before the batch [first, end).  The batch was
 * written unless the archive lacked records that are still queued. */
int archive_advance(struct apply *a)
{
    const struct command *c = a->command;
    const uint64_t first = arg_uint(c, ARCHIVE_ADVANCE_FIRST, 0), end = arg_uint(c, ARCHIVE_ADVANCE_END, 0);
    const uint64_t position = arg_uint(c, ARCHIVE_ADVANCE_POSITION, 0);
    const uint64_t missing = arg_uint(c, ARCHIVE_ADVANCE_MISSING, 0);
    struct archive_state s;
    struct sm_archive *archive = &s.shown;
    struct store_key from;
    if (!archive_load_cursor(a->txn, &s))
        return refuse(a, ASSENT_CONFLICT, "no archive is configured");
    if (arg_present(c, ARCHIVE_ADVANCE_RETENTION_ERROR)) {
        if (archive->retention_days > 0) /* otherwise no later attempt would clear it */
            archive->retention_error = arg_bytes(c, ARCHIVE_ADVANCE_RETENTION_ERROR);
        archive_save_state(a->txn, &s);
        return ASSENT_OK;
    }
    archive->error = arg_bytes(c, ARCHIVE_ADVANCE_ERROR);
    if (archive->error.size > 0) {
        archive_save_state(a->txn, &s);
        return ASSENT_OK;
    }
    if (arg_uint(c, ARCHIVE_ADVANCE_STREAM, 0) != archive->stream || first != archive->written ||
        end < first || end > archive->next)
        return refuse(a, ASSENT_CONFLICT, "the batch does not begin at the archive's cursor");
    if (position < first && first > archive->settled) {
        archive->written = position > archive->settled ? position : archive->settled;
        archive_forget_writes(a->txn, archive->written);
    } else {
        archive->written = end;
        if (end > first)
            save_write(a, end);
        if (!arg_bool(c, ARCHIVE_ADVANCE_HOLD, false))
            settle_records(a, archive);
    }
    if (missing > archive->missing)
        audit_gap(a, missing - archive->missing);
    archive->missing = missing;
    archive->previous_stream = archive->stream;
    if (archive->backfilling && archive->next - archive->written < BACKFILL_ROWS)
        backfill_rows(a, &s, &from);
    archive_save_state(a->txn, &s);
    return ASSENT_OK;
}
