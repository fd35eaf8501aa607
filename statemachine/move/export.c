/* Reads a leaving namespace page by page, without changing the state.
 *
 * While the source serves, the export scans the finished transactions, and then follows the stored
 * responses and the log of changes, which are both in the order of time.  What can change in other ways,
 * clocks included, is read once the namespace is sealed. */
#include <sys/param.h>

#include "statemachine/clocks/scope.h"
#include "statemachine/move/page.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/session.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/txn.h"

/* The size of a page bounds its work on the loops of both clusters.  Rows that are passed over count too. */
#define PAGE_BYTES_MIN  (128u << 10)
#define BYTES_PER_VISIT 64u
#define FRAGMENT_BYTES  (1u << 20)

static_assert((MOVE_EXPORT_BYTES_MAX + FRAGMENT_BYTES + (64u << 10)) / 3 * 4 < MOVE_PAGE_BYTES_MAX,
              "the largest page fits its field");

enum { PART_REMOVAL, PART_TXN_ROWS, PART_BRANCH_ROWS, PART_HEAD };
enum { CLOCK_PART_MEMBERS, CLOCK_PART_HISTORY, CLOCK_PART_HEAD, CLOCK_PART_MARGIN, CLOCK_PART_NR };

struct exporter {
    struct apply *a;
    struct assent_bytes ns;
    struct move move;
    struct page_cursor at;
    struct codec_writer records, value;
    uint64_t bytes_max;
    uint64_t margin; /* that the namespace's own counters skip at the target */
    uint32_t count, visits;
    bool caught_up; /* with a namespace that is not sealed yet */
};

/* Unless stated otherwise, the functions below return false when the page is full. */

static bool count_visit(struct exporter *e)
{
    return e->visits++ < e->bytes_max / BYTES_PER_VISIT && codec_written(&e->records).size < e->bytes_max;
}

static void set_key(struct store_key *k, struct assent_bytes key)
{
    key_init(k);
    key_tail(k, key);
}

static bool write_record(struct exporter *e, enum record_kind kind, struct assent_bytes key,
                         struct assent_bytes row)
{
    if (!count_visit(e))
        return false;
    page_convert_times(kind, key, row, e->a->wall, wall_of, &e->value);
    const struct assent_bytes value = codec_written(&e->value);
    const bool is_large = value.size > FRAGMENT_BYTES;
    e->count++;
    codec_list(&e->records, is_large ? RECORD_TOTAL + 1 : RECORD_VALUE + 1);
    codec_uint(&e->records, kind);
    codec_bin(&e->records, key);
    if (!is_large) {
        codec_bin(&e->records, value);
        return true;
    }
    const uint64_t hash = store_hash(value, store_hash(key, kind));
    const uint64_t offset = hash == e->at.row_hash && e->at.offset < value.size ? e->at.offset : 0;
    const size_t size = MIN(FRAGMENT_BYTES, value.size - offset);
    codec_bin(&e->records, (struct assent_bytes){value.base + offset, size});
    codec_uint(&e->records, offset);
    codec_uint(&e->records, value.size);
    e->at.row_hash = hash;
    e->at.offset = offset + size;
    return e->at.offset == value.size;
}

/* Position a cursor on the first key after `last`. */
static bool seek_after(struct store_cursor *cursor, const struct store_key *last, struct assent_bytes *key,
                       struct assent_bytes *value)
{
    struct store_key from = *last;
    key_u8(&from, 0);
    return store_cursor_seek(cursor, key_bytes(&from), key, value);
}

/* The rows with a prefix after `*last`, except heads of transactions. */
static bool export_rows(struct exporter *e, enum store_table table, struct assent_bytes prefix,
                        enum record_kind kind, struct store_key *last)
{
    struct store_cursor cursor;
    struct assent_bytes key, value;
    store_cursor_open_prefix(&cursor, e->a->txn, table, prefix);
    bool found = seek_after(&cursor, last, &key, &value);
    for (; found; found = store_cursor_next(&cursor, &key, &value)) {
        if (!(table == STORE_TXNS && txn_find_head(key).size > 0) && !write_record(e, kind, key, value))
            break;
        set_key(last, key);
    }
    store_cursor_close(&cursor);
    if (!found)
        key_init(last);
    return !found;
}

/* ---- transactions ---- */

/* The one that the cursor names, if any.  It begins again if it has changed since the previous page.  One
 * that is unfinished or flagged will be in the log of changes. */
static bool export_transaction(struct exporter *e)
{
    struct page_cursor *at = &e->at;
    const struct assent_bytes xid = key_bytes(&at->xid);
    struct store_key prefix = {.size = 0};
    struct txn t;
    if (xid.size == 0)
        return true;
    const struct assent_bytes head = txn_row_get(e->a->txn, xid, TXN_ROW_HEAD);
    const uint64_t hash = store_hash(head, 0);
    if (head.size > 0)
        txn_decode(&t, head);
    if (at->part == PART_REMOVAL || hash != at->head_hash) {
        if (!write_record(e, RECORD_REMOVE_TXN, xid, bytes_of("")))
            return false;
        at->part = PART_TXN_ROWS;
        at->head_hash = hash;
        key_init(&at->row);
    }
    key_text(&prefix, xid);
    if (head.size > 0 && (txn_ended(t.status) || txn_is_resting(&t)) && t.outcome == TXN_OUTCOME_NONE) {
        if (at->part == PART_TXN_ROWS &&
            export_rows(e, STORE_TXNS, key_bytes(&prefix), RECORD_TXN_ROW, &at->row))
            at->part = PART_BRANCH_ROWS;
        if (at->part == PART_BRANCH_ROWS &&
            export_rows(e, STORE_BRANCHES, key_bytes(&prefix), RECORD_BRANCH_ROW, &at->row))
            at->part = PART_HEAD;
        key_u8(&prefix, TXN_ROW_HEAD);
        if (at->part != PART_HEAD || !write_record(e, RECORD_TXN_ROW, key_bytes(&prefix), head))
            return false;
    }
    at->part = PART_REMOVAL;
    key_init(&at->xid);
    return true;
}

/* The xids of the default namespace have no prefix, so the scan steps over those of the others. */
static bool scan_transactions(struct exporter *e)
{
    struct store_key prefix = {.size = 0};
    struct store_cursor cursor;
    struct assent_bytes key, xid, ns;
    bool done = false;
    if (e->ns.size > 0) {
        key_tail(&prefix, e->ns);
        key_u8(&prefix, NAMESPACE_MARK);
    }
    store_cursor_open_prefix(&cursor, e->a->txn, STORE_TXNS, key_bytes(&prefix));
    while (export_transaction(e) && count_visit(e)) {
        done = !seek_after(&cursor, &e->at.key, &key, NULL) || !key_take_text(&key, &xid);
        if (done)
            break;
        (void)scoped_name(xid, &ns);
        const bool is_own = bytes_equal(ns, e->ns);
        set_key(&e->at.key, is_own ? xid : ns);
        key_u8(&e->at.key, is_own ? 0 : NAMESPACE_MARK);
        key_u8(&e->at.key, UINT8_MAX); /* above every kind of row, and every text */
        if (is_own)
            set_key(&e->at.xid, xid);
    }
    store_cursor_close(&cursor);
    return done;
}

static bool follow_responses(struct exporter *e)
{
    struct store_key name;
    struct assent_bytes ns;
    int64_t time_us = (int64_t)MIN(e->at.response_us, INT64_MAX - 1);
    while (session_find_next_key(e->a->txn, &time_us, &name)) {
        (void)scoped_name(key_bytes(&name), &ns);
        if (bytes_equal(ns, e->ns) ? !write_record(e, RECORD_RESPONSE, key_bytes(&name),
                                                   session_load_key(e->a->txn, key_bytes(&name)))
                                   : !count_visit(e))
            return false;
        e->at.response_us = (uint64_t)time_us;
    }
    return true;
}

static bool follow_transactions(struct exporter *e)
{
    struct store_key prefix;
    struct store_cursor cursor;
    struct assent_bytes key;
    bool done = false;
    (void)move_make_prefix(&prefix, MOVE_KEY_CHANGE, e->ns);
    if (e->at.change.size == 0) { /* an abandoned move may have left earlier ones */
        e->at.change = prefix;
        key_u64(&e->at.change, (uint64_t)e->move.began_us);
    }
    store_cursor_open_prefix(&cursor, e->a->txn, STORE_AUDIT, key_bytes(&prefix));
    while (export_transaction(e)) {
        done = !seek_after(&cursor, &e->at.change, &key, NULL);
        if (done)
            break;
        set_key(&e->at.change, key);
        (void)row_take(&key, prefix.size + sizeof(uint64_t));
        set_key(&e->at.xid, key);
    }
    store_cursor_close(&cursor);
    return done;
}

static bool follow_changes(struct exporter *e)
{
    e->caught_up = export_transaction(e) && follow_responses(e) && follow_transactions(e);
    return e->caught_up && e->move.status == MOVE_SEALED;
}

/* ---- what a sealed namespace has besides ---- */

/* The cluster that has a sequence or clock of this one. */
static uint64_t find_holder(const struct exporter *e, enum store_table table, struct assent_bytes name)
{
    struct store_key owner;
    struct move m;
    if (table == STORE_SEQUENCES && move_find_sequence_owner(e->a->txn, name, &owner) &&
        move_load(e->a->txn, key_bytes(&owner), 0, &m) && m.status == MOVE_MOVED)
        return m.peer;
    return names_load_identity(e->a->txn);
}

/* Nobody knows which shared ones the namespace has used, so the target must refuse all. */
static bool export_shared_name(struct exporter *e, enum store_table table, struct assent_bytes name)
{
    struct store_key k, holder = {.size = 0};
    struct assent_bytes row;
    key_u64(&holder, find_holder(e, table, name));
    return store_get(e->a->txn, STORE_AUDIT, move_make_elsewhere_key(&k, e->ns, table, name), &row) ||
           write_record(e, RECORD_ELSEWHERE, key_bytes(&k), key_bytes(&holder));
}

/* One of its parts, in the order of the CLOCK_PART constants.  A part may be empty. */
static bool export_clock_part(struct exporter *e, enum store_table table, struct assent_bytes stored)
{
    const enum record_kind kind = table == STORE_SEQUENCES ? RECORD_SEQUENCE
                                  : table == STORE_LAMPORT ? RECORD_LAMPORT
                                  : table == STORE_VECTORS ? RECORD_VECTOR
                                                           : RECORD_VERSION;
    struct store_key head, prefix = {.size = 0}, advance = {.size = 0}, *last = &e->at.row;
    struct assent_bytes row;
    (void)scope_make_head_key(&head, table, stored);
    key_text(&prefix, stored);
    switch (e->at.part) {
    case CLOCK_PART_MEMBERS:
        if (table == STORE_VECTORS && last->size == 0)
            *last = head; /* which precedes them */
        return table != STORE_VECTORS || export_rows(e, table, key_bytes(&prefix), RECORD_VECTOR, last);
    case CLOCK_PART_HISTORY:
        if (table == STORE_VECTORS)
            return export_rows(e, STORE_VECTOR_EPOCHS, key_bytes(&prefix), RECORD_VECTOR_EPOCH, last);
        return table != STORE_VERSIONS ||
               export_rows(e, STORE_VERSION_HISTORY, key_bytes(&prefix), RECORD_VERSION_HISTORY, last);
    case CLOCK_PART_HEAD:
        return !store_get(e->a->txn, table, key_bytes(&head), &row) ||
               write_record(e, kind, key_bytes(&head), row);
    default: /* the counters of an object skip the target's margin when they are next used */
        key_u8(&advance, (uint8_t)table);
        key_u64(&advance, e->margin);
        return e->margin == 0 || table == STORE_VERSIONS ||
               write_record(e, RECORD_ADVANCE, stored, key_bytes(&advance));
    }
}

static bool export_own_clock(struct exporter *e, enum store_table table, struct assent_bytes stored)
{
    for (; e->at.part < CLOCK_PART_NR; e->at.part++)
        if (!export_clock_part(e, table, stored))
            return false;
    e->at.part = 0;
    return true;
}

/* The target's Lamport clocks can simply be raised, so it also gets the shared ones and that of events. */
static bool export_foreign_clock(struct exporter *e, enum store_table table, struct assent_bytes stored,
                                 struct assent_bytes row)
{
    struct store_key k;
    if (table != STORE_LAMPORT)
        return !scope_is_shared(stored) || export_shared_name(e, table, stored);
    return (!scope_is_shared(stored) && !bytes_equal(stored, lamport_name_default(e->a, &k))) ||
           write_record(e, RECORD_LAMPORT, stored, row);
}

static bool export_clocks(struct exporter *e, enum store_table table)
{
    struct store_cursor cursor;
    struct assent_bytes key, row, ns;
    bool done = false;
    store_cursor_open(&cursor, e->a->txn, table);
    while (count_visit(e)) {
        struct store_key from = e->at.key;
        key_u8(&from, 1); /* above the rows of this name, below every longer one */
        done = !store_cursor_seek(&cursor, key_bytes(&from), &key, &row);
        if (done)
            break;
        const struct assent_bytes stored = bytes_take_to(&key, 0);
        (void)scoped_name(stored, &ns);
        const bool is_shared = scope_is_shared(stored), is_own = !is_shared && bytes_equal(ns, e->ns);
        if (!(is_own ? export_own_clock(e, table, stored) : export_foreign_clock(e, table, stored, row)))
            break;
        if (is_shared || is_own || (table == STORE_LAMPORT && ns.size == 0))
            set_key(&e->at.key, stored);
        else /* no text has this byte, so the search passes that whole namespace */
            (void)scope_make_name(&e->at.key, ns, bytes_of("\xff"));
    }
    store_cursor_close(&cursor);
    return done;
}

static bool export_end(struct exporter *e)
{
    struct store_key value = {.size = 0};
    struct archive_state archive;
    const bool has_archive =
        feature_level_load(e->a->txn) >= LEVEL_MOVED_DOUBTS && archive_borrow_state(e->a->txn, &archive);
    key_u64(&value, e->move.token);
    key_u64(&value, names_load_identity(e->a->txn));
    key_u64(&value, resources_tag(e->a->txn) | (has_archive ? MOVE_TAG_ARCHIVED : 0));
    for (uint32_t i = 0; i < e->move.former_count; i++) {
        key_u64(&value, e->move.former[i].identity);
        key_u64(&value, e->move.former[i].tag);
    }
    return write_record(e, RECORD_END, bytes_of(""), key_bytes(&value));
}

enum stage {
    STAGE_SCAN,
    STAGE_CHANGES,
    STAGE_BUSINESS,
    STAGE_TOPICS,
    STAGE_STATISTICS,
    STAGE_LAMPORT,
    STAGE_SEQUENCES,
    STAGE_VECTORS,
    STAGE_VERSIONS,
    STAGE_ELSEWHERE,
    STAGE_END,
    STAGE_NR
};

/* False: the stage continues on the next page. */
static bool export_stage(struct exporter *e)
{
    struct store_key prefix = {.size = 0};
    key_text(&prefix, e->ns);
    switch ((enum stage)e->at.stage) {
    case STAGE_SCAN:
        return scan_transactions(e);
    case STAGE_CHANGES:
        return follow_changes(e);
    case STAGE_BUSINESS:
        return export_rows(e, STORE_BUSINESS, key_bytes(&prefix), RECORD_BUSINESS, &e->at.key);
    case STAGE_TOPICS:
        return export_rows(e, STORE_TOPICS, key_bytes(&prefix), RECORD_TOPIC, &e->at.key);
    case STAGE_STATISTICS:
        return export_rows(e, STORE_STATISTICS, key_bytes(&prefix), RECORD_STATISTICS, &e->at.key);
    case STAGE_LAMPORT:
        return export_clocks(e, STORE_LAMPORT);
    case STAGE_SEQUENCES:
        return export_clocks(e, STORE_SEQUENCES);
    case STAGE_VECTORS:
        return export_clocks(e, STORE_VECTORS);
    case STAGE_VERSIONS:
        return export_clocks(e, STORE_VERSIONS);
    case STAGE_ELSEWHERE:
        return export_rows(e, STORE_AUDIT, move_make_prefix(&prefix, MOVE_KEY_ELSEWHERE, e->ns),
                           RECORD_ELSEWHERE, &e->at.key);
    case STAGE_END:
    case STAGE_NR:
        break;
    }
    return export_end(e);
}

/* How far behind it is with the transactions that have ended since `leave`; 0 during the scan. */
static uint64_t measure_lag_ms(const struct exporter *e)
{
    struct store_key prefix;
    struct assent_bytes key = key_bytes(&e->at.change);
    uint64_t time_us = (uint64_t)e->move.began_us;
    if (e->at.stage != STAGE_CHANGES || e->caught_up)
        return 0;
    if (key.size >= move_make_prefix(&prefix, MOVE_KEY_CHANGE, e->ns).size + sizeof time_us) {
        (void)row_take(&key, prefix.size);
        time_us = row_take_u64(&key);
    }
    return ((uint64_t)e->a->now_us - MIN(time_us, (uint64_t)e->a->now_us)) / 1000;
}

int query_move_export(struct apply *a)
{
    const struct assent_bytes after = arg_bytes(a->command, QUERY_MOVE_EXPORT_AFTER);
    struct exporter e = {.a = a, .ns = a->command->session.ns};
    struct codec_writer page;
    e.bytes_max = MAX(arg_uint(a->command, QUERY_MOVE_EXPORT_BYTES, 0), PAGE_BYTES_MIN);
    (void)move_load(a->txn, e.ns, a->now_us, &e.move);
    if (e.move.id != arg_uint(a->command, QUERY_MOVE_EXPORT_ID, 0) || e.move.status < MOVE_LEAVING ||
        e.move.status > MOVE_SEALED)
        return move_refuse_request(a, &e.move);
    if (!page_read_cursor(after, e.ns, e.move.id, &e.at) ||
        (e.at.stage > STAGE_CHANGES && e.move.status != MOVE_SEALED))
        return refuse(a, ASSENT_INVALID, "after: the cursor that the target has for this move");
    e.margin = move_load_margin(a->txn, e.ns);
    codec_writer_init(&e.records);
    codec_writer_init(&e.value);
    for (; e.at.stage < STAGE_NR && export_stage(&e); e.at.stage++)
        key_init(&e.at.key);
    codec_writer_init(&page);
    codec_list(&page, PAGE_RECORDS + 1);
    codec_uint(&page, PAGE_FORMAT);
    codec_uint(&page, a->level);
    codec_text(&page, after);
    page_write_cursor(&e.at, e.ns, e.move.id, &page);
    codec_list(&page, e.count);
    codec_raw(&page, codec_written(&e.records));
    codec_map(a->out, 3);
    codec_pair_uint(a->out, "lagMs", measure_lag_ms(&e));
    codec_pair_bool(a->out, "caughtUp", e.caught_up);
    codec_cstr(a->out, "page");
    page_encode(codec_written(&page), e.ns, e.move.id, a->out);
    codec_writer_close(&page);
    codec_writer_close(&e.value);
    codec_writer_close(&e.records);
    return ASSENT_OK;
}
