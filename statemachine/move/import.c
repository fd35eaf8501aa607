/* Stores the pages of an arriving namespace.  Its transactions get their indexes and retention, but cause no
 * event, count in no statistics and stay out of the archive: the source has done all that. */
#include <stdlib.h>

#include "statemachine/clocks/advance.h"
#include "statemachine/clocks/scope.h"
#include "statemachine/move/counter_check.h"
#include "statemachine/move/page.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/session.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/resting.h"
#include "statemachine/transactions/txn_incarnation.h"
#include "statemachine/transactions/txn_index.h"

/* Its timer finds that it is gone, or that it has ended at another time. */
static void remove_transaction(struct store_txn *store, struct assent_bytes xid)
{
    struct store_key prefix = {.size = 0};
    uint32_t budget = UINT32_MAX;
    struct txn t;
    if (txn_load(store, xid, &t)) {
        txn_unindex_incarnation(store, xid, &t);
        txn_index_resting(store, xid, &t, false);
        txn_index_move(store, xid, &t, t.status, (enum txn_status)0);
        txn_index_outcome(store, xid, &t, t.outcome, TXN_OUTCOME_NONE);
    }
    key_text(&prefix, xid);
    (void)move_remove_rows(store, STORE_TXNS, key_bytes(&prefix), &budget);
    (void)move_remove_rows(store, STORE_BRANCHES, key_bytes(&prefix), &budget);
}

/* The head is the last row of a transaction, and an export removes a transaction before it repeats it. */
static bool follows_head(struct store_txn *store, enum record_kind kind, struct assent_bytes key)
{
    struct assent_bytes xid;
    return (kind == RECORD_TXN_ROW || kind == RECORD_BRANCH_ROW) && key_take_text(&key, &xid) &&
           txn_row_get(store, xid, TXN_ROW_HEAD).size > 0;
}

static void index_transaction(struct apply *a, struct assent_bytes xid, struct assent_bytes head)
{
    struct txn t;
    txn_decode(&t, head);
    /* Its removal may have begun between two pages.  A process that has changed meanwhile comes again.
     * Readers allow for missing plans, because a removal takes those first.  They rely on the other rows. */
    const bool is_damaged =
        a->level >= LEVEL_FORGOTTEN && !txn_get_kind(&t)->storage->has_all_rows(a->txn, xid, &t);
    if (is_damaged)
        (void)branch_remove_below(a->txn, xid, BRANCH_KEY_NR, UINT32_MAX);
    txn_index_move(a->txn, xid, &t, (enum txn_status)0, t.status);
    txn_index_incarnation(a->txn, xid, &t);
    if (!txn_is_resting(&t)) {
        timer_set_removal(a, t.finished_us + retention_us(a->txn), TIMER_RETENTION, xid);
        return;
    }
    t.was_resting = false;
    txn_index_resting(a->txn, xid, &t, true);
    t.was_resting = true;
    if (is_damaged)
        txn_stop_copy(a, xid, &t);
}

static void raise_lamport(struct store_txn *store, struct assent_bytes name, struct assent_bytes value)
{
    struct assent_bytes own;
    if (!store_get(store, STORE_LAMPORT, name, &own) || bytes_compare(own, value) < 0)
        usage_put(store, STORE_LAMPORT, name, value);
}

/* The source's clock of events raises this cluster's, whichever of the two is shared. */
static void import_lamport(struct apply *a, struct assent_bytes name, struct assent_bytes value)
{
    struct assent_bytes ns;
    struct store_key k;
    const bool stamps_events = a->level >= LEVEL_NAMESPACE_CLOCKS &&
                               bytes_equal(scoped_name(name, &ns), bytes_of(CLOCK_DEFAULT_NAME)) &&
                               ns.size == 0;
    if (!stamps_events || scope_is_shared(name))
        raise_lamport(a->txn, name, value);
    if (stamps_events)
        raise_lamport(a->txn, lamport_name_default(a, &k), value);
}

/* Until the head has come, and fits the other rows, the name is refused like one that has stayed at the
 * source.  Nothing reads those rows meanwhile, and none is added afterwards. */
static void import_clock_row(struct apply *a, const struct move *m, enum store_table heads,
                             enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    const struct assent_bytes ns = a->command->session.ns;
    const struct assent_bytes stored = bytes_take_to(&(struct assent_bytes){key.base, key.size}, 0);
    struct store_key head, elsewhere, holder = {.size = 0};
    struct assent_bytes row;
    if (scope_has_own(a->txn, heads, ns, scoped_name(stored, NULL)))
        return;
    (void)move_make_elsewhere_key(&elsewhere, ns, heads, scoped_name(stored, NULL));
    usage_put(a->txn, table, key, value);
    if (table == heads && bytes_equal(key, scope_make_head_key(&head, heads, stored))) {
        if (counter_check_rows(a->txn, heads, stored)) {
            (void)store_del(a->txn, STORE_AUDIT, key_bytes(&elsewhere));
            return;
        }
        (void)usage_del(a->txn, table, key);
    }
    key_u64(&holder, m->peer);
    if (!store_get(a->txn, STORE_AUDIT, key_bytes(&elsewhere), &row))
        store_put(a->txn, STORE_AUDIT, key_bytes(&elsewhere), key_bytes(&holder));
}

static void import_margin(struct apply *a, struct assent_bytes stored, struct assent_bytes value)
{
    const enum store_table table = (enum store_table)row_take_u8(&value);
    advance_arrived_counter(a, table, stored, row_take_u64(&value));
}

static void finish_import(struct apply *a, struct move *m, struct assent_bytes value)
{
    m->token = row_take_u64(&value);
    m->former_count = 0;
    while (value.size > 0 && m->former_count < MOVE_FORMER_MAX) {
        m->former[m->former_count].identity = row_take_u64(&value);
        m->former[m->former_count].tag = row_take_u64(&value);
        m->former_count += m->former[m->former_count].identity != names_load_identity(a->txn);
    }
    m->complete = true;
}

static void store_record(struct apply *a, struct move *m, enum record_kind kind, struct assent_bytes key,
                         struct assent_bytes value)
{
    static const enum store_table tables[RECORD_KIND_NR] = {
        [RECORD_TXN_ROW] = STORE_TXNS,          [RECORD_BRANCH_ROW] = STORE_BRANCHES,
        [RECORD_BUSINESS] = STORE_BUSINESS,     [RECORD_TOPIC] = STORE_TOPICS,
        [RECORD_STATISTICS] = STORE_STATISTICS, [RECORD_SEQUENCE] = STORE_SEQUENCES,
        [RECORD_VECTOR] = STORE_VECTORS,        [RECORD_VECTOR_EPOCH] = STORE_VECTOR_EPOCHS,
        [RECORD_VERSION] = STORE_VERSIONS,      [RECORD_VERSION_HISTORY] = STORE_VERSION_HISTORY,
    };
    if (a->level >= LEVEL_FORGOTTEN && follows_head(a->txn, kind, key))
        return;
    if (kind == RECORD_REMOVE_TXN)
        remove_transaction(a->txn, key);
    else if (kind == RECORD_RESPONSE)
        session_import_key(a, key, value);
    else if (kind == RECORD_LAMPORT)
        import_lamport(a, key, value);
    else if (kind == RECORD_VECTOR || kind == RECORD_VECTOR_EPOCH)
        import_clock_row(a, m, STORE_VECTORS, tables[kind], key, value);
    else if (kind == RECORD_VERSION || kind == RECORD_VERSION_HISTORY)
        import_clock_row(a, m, STORE_VERSIONS, tables[kind], key, value);
    else if (kind == RECORD_ADVANCE)
        import_margin(a, key, value);
    else if (kind == RECORD_END)
        finish_import(a, m, value);
    else if (kind != RECORD_ELSEWHERE)
        usage_put(a->txn, tables[kind], key, value);
    else if (row_take_u64(&(struct assent_bytes){value.base, value.size}) != names_load_identity(a->txn))
        store_put(a->txn, STORE_AUDIT, key, value);
    if (kind == RECORD_TXN_ROW && txn_find_head(key).size > 0)
        index_transaction(a, txn_find_head(key), value);
}

/* Write the row up to this fragment to `out`.  False: more of it will follow. */
static bool join_fragments(struct apply *a, const struct codec_node *record, struct codec_writer *out)
{
    struct store_key k;
    struct assent_bytes earlier;
    (void)move_make_prefix(&k, MOVE_KEY_FRAGMENTS, a->command->session.ns);
    codec_writer_reset(out);
    if (codec_as_uint(codec_at(record, RECORD_OFFSET)) > 0 &&
        store_get(a->txn, STORE_AUDIT, key_bytes(&k), &earlier))
        codec_raw(out, earlier);
    codec_raw(out, codec_as_bytes(codec_at(record, RECORD_VALUE)));
    const bool complete = codec_written(out).size == codec_as_uint(codec_at(record, RECORD_TOTAL));
    if (complete)
        store_del(a->txn, STORE_AUDIT, key_bytes(&k));
    else
        store_put(a->txn, STORE_AUDIT, key_bytes(&k), codec_written(out));
    return complete;
}

static void store_records(struct apply *a, struct move *m, const struct codec_node *records)
{
    struct codec_writer joined, converted;
    codec_writer_init(&joined);
    codec_writer_init(&converted);
    for (uint32_t i = 0; i < codec_size(records); i++) {
        const struct codec_node *record = codec_at(records, i);
        const enum record_kind kind = (enum record_kind)codec_as_uint(codec_at(record, RECORD_KIND));
        const struct assent_bytes key = codec_as_bytes(codec_at(record, RECORD_KEY));
        const bool is_fragment = codec_size(record) > RECORD_TOTAL;
        if (is_fragment && !join_fragments(a, record, &joined))
            continue;
        page_convert_times(
            kind, key, is_fragment ? codec_written(&joined) : codec_as_bytes(codec_at(record, RECORD_VALUE)),
            a->wall, wall_find_elapsed, &converted);
        store_record(a, m, kind, key, codec_written(&converted));
    }
    codec_writer_close(&converted);
    codec_writer_close(&joined);
}

static struct assent_bytes load_cursor(const struct apply *a, struct store_key *k)
{
    struct assent_bytes cursor = {NULL, 0};
    (void)store_get(a->txn, STORE_META, move_make_meta_key(k, MOVE_CURSOR_PREFIX, a->command->session.ns),
                    &cursor);
    return cursor;
}

static bool can_store(const struct apply *a, const struct move *m, const struct codec_node *page)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct assent_bytes fragments = {NULL, 0};
    struct store_key k;
    (void)store_get(a->txn, STORE_AUDIT, move_make_prefix(&k, MOVE_KEY_FRAGMENTS, ns), &fragments);
    return page_is_sound(page, ns, m->id, &fragments);
}

/* A page that does not begin at the cursor is a repetition, and changes nothing. */
static int import_page(struct apply *a, struct move *m, const struct codec_node *page)
{
    struct store_key k;
    if (codec_kind(page) != CODEC_LIST || codec_size(page) != PAGE_RECORDS + 1 ||
        (a->level >= LEVEL_FORGOTTEN && !page_has_layout(page)))
        return refuse(a, ASSENT_INVALID, "page: it is damaged, or belongs to another move");
    if (codec_as_uint(codec_at(page, PAGE_FORMAT_AT)) != PAGE_FORMAT ||
        codec_as_uint(codec_at(page, PAGE_LEVEL)) > a->level)
        return refuse(a, ASSENT_CONFLICT, "the source works at a higher feature level than this cluster");
    if (!m->complete && bytes_equal(codec_as_bytes(codec_at(page, PAGE_FROM)), load_cursor(a, &k))) {
        if (a->level >= LEVEL_FORGOTTEN && !can_store(a, m, page))
            return refuse(a, ASSENT_INVALID, PAGE_UNSOUND_MESSAGE);
        store_records(a, m, codec_at(page, PAGE_RECORDS));
        store_put(a->txn, STORE_META, key_bytes(&k), codec_as_bytes(codec_at(page, PAGE_TO)));
        move_save(a, a->command->session.ns, m);
    }
    return move_respond(a, m);
}

int move_import(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct codec_arena arena;
    struct move m;
    void *memory = NULL;
    (void)move_load(a->txn, ns, a->now_us, &m);
    if (m.status != MOVE_ARRIVING || m.id != arg_uint(a->command, MOVE_IMPORT_ID, 0) || m.has_leftovers)
        return move_refuse_request(a, &m);
    codec_arena_init(&arena);
    const int rv =
        import_page(a, &m, page_decode(arg_bytes(a->command, MOVE_IMPORT_PAGE), ns, m.id, &arena, &memory));
    codec_arena_close(&arena);
    free(memory);
    return rv;
}

void move_reset_import(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct page_cursor cursor;
    struct store_key k;
    struct move m;
    (void)move_load(a->txn, ns, a->now_us, &m);
    if (page_read_cursor(load_cursor(a, &k), ns, m.id, &cursor) && cursor.xid.size > 0 &&
        txn_row_get(a->txn, key_bytes(&cursor.xid), TXN_ROW_HEAD).size == 0)
        remove_transaction(a->txn, key_bytes(&cursor.xid));
    store_del(a->txn, STORE_META, key_bytes(&k));
    store_del(a->txn, STORE_AUDIT, move_make_prefix(&k, MOVE_KEY_FRAGMENTS, ns));
}
