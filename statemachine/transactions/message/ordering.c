/* The queues of ordering keys, and the query that lists them. */
#include "statemachine/transactions/message/ordering.h"

#include "statemachine/transactions/delivery/outbox_table.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/two_phase/phase_two.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

#define LIST_LIMIT_DEFAULT 100u

struct queue {
    struct assent_bytes ns, key;
};

static struct queue find_queue(struct assent_bytes xid, const struct txn *t)
{
    struct queue q = {.key = t->message.ordering_key};
    (void)scoped_name(xid, &q.ns);
    return q;
}

/* ---- rows ---- */

static struct assent_bytes make_key(struct store_key *k, enum txn_index_kind kind, struct queue q)
{
    key_init(k);
    key_u8(k, (uint8_t)kind);
    key_text(k, q.ns);
    key_text(k, q.key);
    return key_bytes(k);
}

static struct assent_bytes make_entry_key(struct store_key *k, struct queue q, uint64_t position)
{
    make_key(k, TXN_INDEX_QUEUE, q);
    key_u64(k, position);
    return key_bytes(k);
}

static struct assent_bytes make_blocked_count_key(struct store_key *k)
{
    key_init(k);
    key_u8(k, TXN_INDEX_BLOCKED_COUNT);
    return key_bytes(k);
}

static uint64_t load_count(struct store_txn *store, struct assent_bytes key)
{
    struct assent_bytes row;
    return store_get(store, STORE_TXN_INDEX, key, &row) ? row_take_u64(&row) : 0;
}

static void change_count(struct store_txn *store, struct assent_bytes key, bool adds)
{
    uint8_t buffer[8];
    struct row_writer w = {buffer, 0, sizeof buffer};
    const uint64_t count = load_count(store, key);
    assert(adds || count > 0);
    row_put_u64(&w, adds ? count + 1 : count - 1);
    if (adds || count > 1)
        store_put(store, STORE_TXN_INDEX, key, row_written(&w));
    else
        store_del(store, STORE_TXN_INDEX, key);
}

/* Copy the xid of the first message.  False: the queue is empty. */
static bool find_first(struct store_txn *store, struct queue q, struct store_key *xid)
{
    struct store_key k;
    struct store_cursor cursor;
    struct assent_bytes key, value;
    const struct assent_bytes prefix = make_key(&k, TXN_INDEX_QUEUE, q);
    store_cursor_open(&cursor, store, STORE_TXN_INDEX);
    const bool found = store_cursor_seek(&cursor, prefix, &key, &value) && bytes_have_prefix(key, prefix);
    key_init(xid);
    if (found)
        key_tail(xid, value);
    store_cursor_close(&cursor);
    return found;
}

static void set_blocked(struct store_txn *store, struct queue q, bool blocked)
{
    struct store_key k;
    struct assent_bytes row;
    const struct assent_bytes key = make_key(&k, TXN_INDEX_BLOCKED, q);
    if (store_get(store, STORE_TXN_INDEX, key, &row) == blocked)
        return;
    if (blocked)
        store_put(store, STORE_TXN_INDEX, key, (struct assent_bytes){NULL, 0});
    else
        store_del(store, STORE_TXN_INDEX, key);
    change_count(store, make_blocked_count_key(&k), blocked);
}

/* ---- moves ---- */

static bool is_blocking(const struct txn *t)
{
    return t->failures > 0 || t->status == TXN_SUSPENDED ||
           (t->status == TXN_ACTIVE && t->whole_attempts > 0);
}

bool ordering_is_behind(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct store_key first;
    return t->message.ordering_key.size > 0 && !txn_ended(t->status) &&
           find_first(store, find_queue(xid, t), &first) && !bytes_equal(key_bytes(&first), xid);
}

bool ordering_start(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status != TXN_COMMITTING || t->waits_for != TXN_WAIT_ORDERING_KEY ||
        ordering_is_behind(a->txn, xid, t))
        return false;
    t->waits_for = TXN_WAIT_NONE;
    phase_two_begin(a, xid, t);
    return true;
}

/* The message that this starts has a delivery to make, so it does not end and start another. */
static void remove_entry(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    const struct queue q = find_queue(xid, t);
    struct store_key k, first;
    struct txn next;
    const bool was_first = find_first(a->txn, q, &first) && bytes_equal(key_bytes(&first), xid);
    const bool removed =
        store_del(a->txn, STORE_TXN_INDEX, make_entry_key(&k, q, t->message.ordering_position));
    assert(removed);
    change_count(a->txn, make_key(&k, TXN_INDEX_KEY, q), false);
    if (!was_first)
        return;
    if (!find_first(a->txn, q, &first)) {
        set_blocked(a->txn, q, false);
        return;
    }
    const bool loaded = txn_load(a->txn, key_bytes(&first), &next);
    assert(loaded);
    if (ordering_start(a, key_bytes(&first), &next))
        txn_save(a, key_bytes(&first), &next);
    else
        set_blocked(a->txn, q, is_blocking(&next));
}

void ordering_append(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const struct queue q = find_queue(xid, t);
    struct store_key k;
    if (t->message.ordering_position != 0)
        remove_entry(a, xid, t);
    if (a->level >= LEVEL_PUBLISHED_STATES)
        discards_end(a->txn, q.ns, q.key);
    t->message.ordering_position = a->token;
    store_put(a->txn, STORE_TXN_INDEX, make_entry_key(&k, q, t->message.ordering_position), xid);
    change_count(a->txn, make_key(&k, TXN_INDEX_KEY, q), true);
}

void ordering_follow(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (txn_ended(t->stored))
        return;
    if (txn_ended(t->status))
        remove_entry(a, xid, t);
    else if (!ordering_is_behind(a->txn, xid, t))
        set_blocked(a->txn, find_queue(xid, t), is_blocking(t));
}

/* ---- restores ---- */

/* Below LEVEL_RELEASE_0_6, unverified.h did not apply. */
static bool was_flagged_by_old_rule(struct apply *a, const struct txn *t)
{
    struct assent_bytes row;
    return (t->message.ordering_key.size > 0 || a->level >= LEVEL_FORGOTTEN) &&
           t->outcome == TXN_OUTCOME_NONE &&
           store_get(a->txn, STORE_META, bytes_of(DOUBT_RESTORED_KEY), &row) &&
           t->created_us <= (int64_t)row_take_u64(&row);
}

void ordering_flag_restored(struct apply *a, struct assent_bytes xid, struct txn *t, bool is_row_gone)
{
    const bool has_key = t->message.ordering_key.size > 0;
    if (!(a->level >= LEVEL_RELEASE_0_6 ? is_row_gone : was_flagged_by_old_rule(a, t)))
        return;
    if (is_row_gone && a->level >= LEVEL_FORGOTTEN)
        txn_flag(a, xid, t, TXN_OUTCOME_UNVERIFIED,
                 bytes_of("not delivered after a restore, because its row is gone: the lost cluster has "
                          "delivered or stopped it"));
    else if (!has_key)
        txn_flag(
            a, xid, t, TXN_OUTCOME_UNVERIFIED,
            bytes_of(
                "delivered after a restore, although the lost cluster may have delivered or stopped it"));
    else if (txn_callback_load(a->txn, xid).row_resource.size == 0)
        txn_flag(a, xid, t, TXN_OUTCOME_UNVERIFIED,
                 bytes_of("delivered after a restore, perhaps again and behind later messages of its key"));
}

/* ---- views ---- */

bool ordering_find_blocker(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                           struct store_key *first)
{
    return ordering_is_behind(store, xid, t) && find_first(store, find_queue(xid, t), first);
}

uint32_t ordering_count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    return t->message.ordering_key.size == 0 ? 0 : ordering_is_behind(store, xid, t) ? 2 : 1;
}

void ordering_show(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct store_key first;
    if (t->message.ordering_key.size > 0)
        codec_pair_text(a->out, "orderingKey", t->message.ordering_key);
    if (ordering_find_blocker(a->txn, xid, t, &first))
        codec_pair_text(a->out, "waitsFor", scoped_name(key_bytes(&first), NULL));
}

/* The member `xids`: the first `limit` messages in their order. */
static void write_xids(struct store_txn *store, struct codec_writer *out, struct queue q, uint64_t limit)
{
    struct store_key k;
    struct store_cursor cursor;
    struct assent_bytes key, xid;
    const uint64_t count = load_count(store, make_key(&k, TXN_INDEX_KEY, q));
    const uint32_t n = (uint32_t)(count < limit ? count : limit);
    codec_cstr(out, "xids");
    codec_list(out, n);
    store_cursor_open(&cursor, store, STORE_TXN_INDEX);
    for (uint32_t i = 0; i < n; i++) {
        const bool found = i == 0 ? store_cursor_seek(&cursor, make_key(&k, TXN_INDEX_QUEUE, q), &key, &xid)
                                  : store_cursor_next(&cursor, &key, &xid);
        assert(found);
        codec_text(out, scoped_name(xid, NULL));
    }
    store_cursor_close(&cursor);
}

/* With up to `xids` of its messages.  False: the key has no unfinished message. */
static bool write_queue(const struct apply *a, struct codec_writer *out, struct queue q, uint64_t xids)
{
    struct store_key k, first;
    struct txn t;
    if (!find_first(a->txn, q, &first) || !txn_load(a->txn, key_bytes(&first), &t))
        return false;
    codec_map(out, 8u + (xids > 0));
    codec_pair_text(out, "orderingKey", q.key);
    codec_pair_uint(out, "messageCount", load_count(a->txn, make_key(&k, TXN_INDEX_KEY, q)));
    codec_pair_bool(out, "blocked", is_blocking(&t));
    codec_pair_text(out, "xid", scoped_name(key_bytes(&first), NULL));
    codec_pair_cstr(out, "status", txn_status_name(t.status));
    wall_pair(a->wall, out, "createdUs", t.created_us);
    codec_pair_uint(out, "failures", t.failures);
    codec_pair_text(out, "lastError", text_cut(t.error, TXN_LISTED_BYTES_MAX));
    if (xids > 0)
        write_xids(a->txn, out, q, xids);
    return true;
}

static void write_page(struct apply *a, enum txn_index_kind kind, struct assent_bytes after, uint64_t limit)
{
    struct queue q = {a->command->session.ns, after};
    struct store_key from, last = {.size = 0};
    struct store_cursor cursor;
    struct codec_writer rows;
    struct assent_bytes key;
    uint32_t n = 0;
    make_key(&from, kind, q);
    const struct assent_bytes prefix = {from.bytes, from.size - after.size - 1};
    key_u8(&from, 0); /* past the row of `after` */
    codec_writer_init(&rows);
    store_cursor_open(&cursor, a->txn, STORE_TXN_INDEX);
    bool more = store_cursor_seek(&cursor, key_bytes(&from), &key, NULL) && bytes_have_prefix(key, prefix);
    for (; more && n < limit;
         more = store_cursor_next(&cursor, &key, NULL) && bytes_have_prefix(key, prefix)) {
        key_init(&last);
        key_tail(&last, (struct assent_bytes){key.base + prefix.size, key.size - prefix.size - 1});
        q.key = key_bytes(&last);
        n += write_queue(a, &rows, q, 0);
    }
    store_cursor_close(&cursor);
    codec_pair_page(a->out, "keys", n, &rows, more ? &q.key : NULL);
}

/* A page of the keys that have unfinished messages, or of the blocked ones, or only one of them. */
int query_ordering_keys(struct apply *a)
{
    const struct command *c = a->command;
    const struct queue only = {c->session.ns, arg_bytes(c, QUERY_ORDERING_KEYS_KEY)};
    const uint64_t limit = arg_uint(c, QUERY_ORDERING_KEYS_LIMIT, LIST_LIMIT_DEFAULT);
    const bool blocked = arg_bool(c, QUERY_ORDERING_KEYS_BLOCKED, false);
    struct codec_writer rows;
    struct store_key k;
    struct assent_bytes row;
    if (limit == 0)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    const enum txn_index_kind kind = blocked ? TXN_INDEX_BLOCKED : TXN_INDEX_KEY;
    codec_map(a->out, 2);
    if (only.key.size == 0) {
        write_page(a, kind, arg_bytes(c, QUERY_ORDERING_KEYS_AFTER), limit);
        return ASSENT_OK;
    }
    codec_writer_init(&rows);
    const bool found = store_get(a->txn, STORE_TXN_INDEX, make_key(&k, kind, only), &row) &&
                       write_queue(a, &rows, only, limit);
    codec_pair_page(a->out, "keys", found, &rows, NULL);
    return ASSENT_OK;
}
