/* Where transactions are found: by status and by business key in order of their begin, and
 * counted by mode and status.
 *
 * The place of a transaction, (created, xid), never changes, so a page that goes on after a
 * place neither skips nor repeats anything, whatever began, moved or was removed meanwhile.
 * One row per status keeps the cost of a move at one delete and one put; a listing of several
 * statuses merges their rows while it reads. */
#include <stdio.h>

#include "statemachine/shared/restores.h"
#include "statemachine/store/shortcuts.h"
#include "statemachine/transactions/txn_index.h"

static void status_key(struct store_key *k, struct assent_bytes ns, enum txn_status status)
{
    key_init(k);
    key_u8(k, TXN_INDEX_STATUS);
    key_text(k, ns);
    key_u8(k, (uint8_t)status);
}

static void business_key(struct store_key *k, struct assent_bytes ns, struct assent_bytes business)
{
    key_init(k);
    key_u8(k, TXN_INDEX_BUSINESS);
    key_text(k, ns);
    key_text(k, business);
}

static void outcome_key(struct store_key *k, struct assent_bytes ns, enum txn_outcome outcome)
{
    key_init(k);
    key_u8(k, TXN_INDEX_OUTCOME);
    key_text(k, ns);
    key_u8(k, (uint8_t)outcome);
}

static void key_place(struct store_key *k, int64_t created_us, struct assent_bytes xid)
{
    assert(created_us >= 0);
    key_u64(k, (uint64_t)created_us);
    key_tail(k, xid);
}

uint32_t txn_unfinished(void)
{
    uint32_t bits = 0;
    for (unsigned s = 1; s < TXN_STATUS_NR; s++)
        if (!txn_ended((enum txn_status)s))
            bits |= 1u << s;
    return bits;
}

/* ---- counts */

static void count_key(struct store_key *k, struct assent_bytes ns, enum txn_mode mode, enum txn_status status)
{
    key_init(k);
    key_u8(k, TXN_INDEX_COUNT);
    key_text(k, ns);
    key_u8(k, (uint8_t)mode);
    key_u8(k, (uint8_t)status);
}

static uint64_t count_get(struct store_txn *store, const struct store_key *k)
{
    struct assent_bytes value;
    return store_get(store, STORE_TXN_INDEX, key_bytes(k), &value) ? row_take_u64(&value) : 0;
}

uint64_t txn_count(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode,
                   enum txn_status status)
{
    struct store_key k;
    count_key(&k, ns, mode, status);
    return count_get(store, &k);
}

uint64_t txn_count_blocked_keys(struct store_txn *store)
{
    struct store_key k;
    key_init(&k);
    key_u8(&k, TXN_INDEX_BLOCKED_COUNT);
    return count_get(store, &k);
}

static void count_change(struct store_txn *store, const struct store_key *k, int64_t delta)
{
    uint64_t count = count_get(store, k);
    assert(delta > 0 || count > 0);
    count += (uint64_t)delta;
    uint8_t room[8];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u64(&w, count);
    if (count > 0)
        store_put(store, STORE_TXN_INDEX, key_bytes(k), row_written(&w));
    else /* a namespace nobody uses any more leaves nothing */
        store_del(store, STORE_TXN_INDEX, key_bytes(k));
}

static void count_add(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode,
                      enum txn_status status, int64_t delta)
{
    struct store_key k;
    count_key(&k, ns, mode, status);
    count_change(store, &k, delta);
}

static void outcome_count_key(struct store_key *k, const struct assent_bytes *ns, enum txn_outcome outcome)
{
    key_init(k);
    key_u8(k, TXN_INDEX_OUTCOME_COUNT);
    key_u8(k, (uint8_t)outcome);
    if (ns != NULL)
        key_tail(k, *ns);
}

uint64_t txn_count_outcome(struct store_txn *store, const struct assent_bytes *ns, enum txn_outcome outcome)
{
    struct store_key k;
    struct store_cursor c;
    struct assent_bytes key, value;
    uint64_t count = 0;
    outcome_count_key(&k, ns, outcome);
    if (ns != NULL)
        return count_get(store, &k);
    store_cursor_open(&c, store, STORE_TXN_INDEX);
    for (bool there = store_cursor_seek(&c, key_bytes(&k), &key, &value);
         there && key.size >= k.size && memcmp(key.base, k.bytes, k.size) == 0;
         there = store_cursor_next(&c, &key, &value))
        count += row_take_u64(&value);
    store_cursor_close(&c);
    return count;
}

void txn_counts_all(struct store_txn *store, uint64_t counts[TXN_MODE_NR][TXN_STATUS_NR])
{
    struct store_key from;
    struct store_cursor c;
    struct assent_bytes key, value;
    memset(counts, 0, sizeof(counts[0]) * TXN_MODE_NR);
    key_init(&from);
    key_u8(&from, TXN_INDEX_COUNT);
    store_cursor_open(&c, store, STORE_TXN_INDEX);
    for (bool there = store_cursor_seek(&c, key_bytes(&from), &key, &value);
         there && key.base[0] == TXN_INDEX_COUNT; there = store_cursor_next(&c, &key, &value)) {
        uint8_t mode = key.base[key.size - 2], status = key.base[key.size - 1];
        assert(mode < TXN_MODE_NR && status < TXN_STATUS_NR);
        counts[mode][status] += row_take_u64(&value);
    }
    store_cursor_close(&c);
}

/* The first row of a namespace's status: its oldest transaction.  0: all are unlisted. */
static int64_t oldest_us(struct store_txn *store, struct assent_bytes ns, enum txn_status status)
{
    struct txn_range range = {.ns = ns, .statuses = 1u << status, .to_us = INT64_MAX};
    struct txn_walk walk;
    struct txn_place place;
    struct store_key xid;
    txn_walk_open(&walk, store, &range);
    bool there = txn_walk_next(&walk, &place, &xid);
    txn_walk_close(&walk);
    return there ? place.created_us : 0;
}

/* It passes over the rows of those that renew, without reading their heads. */
static int64_t find_need_us(struct store_txn *store, struct assent_bytes ns, enum txn_status status)
{
    struct store_key prefix;
    struct store_cursor c;
    struct assent_bytes key, value;
    int64_t oldest = 0;
    status_key(&prefix, ns, status);
    store_cursor_open_prefix(&c, store, STORE_TXN_INDEX, key_bytes(&prefix));
    for (bool there = store_cursor_seek(&c, key_bytes(&prefix), &key, &value); there;) {
        const bool renews = value.size > 0;
        (void)row_take(&key, prefix.size);
        const int64_t us = (int64_t)row_take_u64(renews ? &value : &key);
        oldest = oldest == 0 || (us != 0 && us < oldest) ? us : oldest;
        there = renews && store_cursor_next(&c, &key, &value);
    }
    store_cursor_close(&c);
    return oldest;
}

static int64_t find_oldest_us(struct store_txn *store, uint32_t statuses, typeof(oldest_us) *find)
{
    struct store_key from;
    struct store_cursor c;
    struct assent_bytes key, value;
    int64_t oldest = 0;
    key_init(&from);
    key_u8(&from, TXN_INDEX_COUNT);
    store_cursor_open(&c, store, STORE_TXN_INDEX);
    for (bool there = store_cursor_seek(&c, key_bytes(&from), &key, &value);
         there && key.base[0] == TXN_INDEX_COUNT; there = store_cursor_next(&c, &key, &value)) {
        enum txn_status status = (enum txn_status)key.base[key.size - 1];
        if ((statuses & 1u << status) == 0)
            continue;
        struct assent_bytes ns = {key.base + 1, key.size - 4};
        int64_t us = find(store, ns, status);
        oldest = oldest == 0 || (us != 0 && us < oldest) ? us : oldest;
    }
    store_cursor_close(&c);
    return oldest;
}

int64_t txn_oldest_unfinished_us(struct store_txn *store)
{
    return find_oldest_us(store, txn_unfinished(), oldest_us);
}

int64_t txn_find_oldest_need_us(struct store_txn *store)
{
    return find_oldest_us(store, UINT32_MAX, find_need_us);
}

/* Among the transactions of a namespace that have this status. */
static bool status_find(struct store_txn *store, struct assent_bytes ns, enum txn_status status,
                        enum txn_mode mode, txn_look_fn look, void *data)
{
    const struct txn_range range = {.ns = ns, .statuses = 1u << status, .to_us = INT64_MAX};
    struct txn_walk walk;
    struct txn_place place;
    struct store_key xid;
    struct txn t;
    bool found = false;
    txn_walk_open(&walk, store, &range);
    while (!found && txn_walk_next(&walk, &place, &xid)) {
        bool there = txn_load(store, key_bytes(&xid), &t);
        assert(there);
        found = t.mode == mode && look(data, store, key_bytes(&xid), &t);
    }
    txn_walk_close(&walk);
    return found;
}

bool txn_unfinished_find(struct store_txn *store, enum txn_mode mode, txn_look_fn look, void *data)
{
    struct store_key from;
    struct store_cursor c;
    struct assent_bytes key, value;
    bool found = false;
    key_init(&from);
    key_u8(&from, TXN_INDEX_COUNT);
    store_cursor_open(&c, store, STORE_TXN_INDEX);
    for (bool there = store_cursor_seek(&c, key_bytes(&from), &key, &value);
         !found && there && key.base[0] == TXN_INDEX_COUNT; there = store_cursor_next(&c, &key, &value)) {
        enum txn_status status = (enum txn_status)key.base[key.size - 1];
        struct assent_bytes ns = {key.base + 1, key.size - 4};
        if (key.base[key.size - 2] == mode && !txn_ended(status))
            found = status_find(store, ns, status, mode, look, data);
    }
    store_cursor_close(&c);
    return found;
}

bool txn_find_next(struct store_txn *store, uint32_t statuses, struct store_key *from, struct store_key *xid)
{
    struct store_cursor c;
    struct assent_bytes key, rest, ns;
    bool found = false;
    if (from->size == 0)
        key_u8(from, TXN_INDEX_STATUS);
    store_cursor_open(&c, store, STORE_TXN_INDEX);
    while (!found && store_cursor_seek(&c, key_bytes(from), &key, NULL) && key.base[0] == TXN_INDEX_STATUS) {
        rest = (struct assent_bytes){key.base + 1, key.size - 1};
        const bool valid = key_take_text(&rest, &ns);
        assert(valid);
        const uint8_t status = row_take_u8(&rest);
        found = (statuses & 1u << status) != 0;
        if (!found)
            status_key(from, ns, (enum txn_status)(status + 1));
    }
    if (found) {
        (void)row_take_u64(&rest);
        key_init(xid);
        if (ns.size > 0) {
            key_tail(xid, ns);
            key_u8(xid, NAMESPACE_MARK);
        }
        key_tail(xid, rest);
        key_init(from);
        key_tail(from, key);
        key_u8(from, 0); /* the next possible key */
    }
    store_cursor_close(&c);
    return found;
}

/* ---- writing */

void txn_index_move(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                    enum txn_status from, enum txn_status to)
{
    static const struct assent_bytes nothing = {NULL, 0};
    struct assent_bytes ns, name = scoped_name(xid, &ns);
    struct store_key k;
    if (t->shrunk) { /* it is only counted, and can only be imported or removed */
        assert(from == 0 || to == 0);
        count_add(store, ns, t->mode, from != 0 ? from : to, from != 0 ? -1 : 1);
        return;
    }
    if (from != 0) {
        status_key(&k, ns, from);
        key_place(&k, t->created_us, name);
        if (t->renews)
            (void)store_del(store, STORE_TXN_INDEX, key_bytes(&k));
        else
            store_remove_key(store, STORE_TXN_INDEX, key_bytes(&k));
        count_add(store, ns, t->mode, from, -1);
    }
    if (to != 0) {
        struct store_key decided;
        key_init(&decided);
        if (t->renews)
            key_u64(&decided, (uint64_t)t->decided_us);
        status_key(&k, ns, to);
        key_place(&k, t->created_us, name);
        store_insert(store, STORE_TXN_INDEX, key_bytes(&k), key_bytes(&decided));
        count_add(store, ns, t->mode, to, 1);
    }
    if (t->business_key.size == 0 || (from != 0 && to != 0))
        return;
    business_key(&k, ns, t->business_key);
    key_place(&k, t->created_us, name);
    if (to != 0)
        store_insert(store, STORE_TXN_INDEX, key_bytes(&k), nothing);
    else
        store_remove_key(store, STORE_TXN_INDEX, key_bytes(&k));
}

void txn_unlist(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct assent_bytes ns, name = scoped_name(xid, &ns);
    struct store_key k;
    status_key(&k, ns, t->status);
    key_place(&k, t->created_us, name);
    store_remove_key(store, STORE_TXN_INDEX, key_bytes(&k));
    if (t->business_key.size == 0)
        return;
    business_key(&k, ns, t->business_key);
    key_place(&k, t->created_us, name);
    store_remove_key(store, STORE_TXN_INDEX, key_bytes(&k));
}

static void outcome_add(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                        enum txn_outcome outcome, int64_t delta)
{
    struct assent_bytes ns, name = scoped_name(xid, &ns);
    struct store_key k;
    outcome_key(&k, ns, outcome);
    key_place(&k, t->created_us, name);
    if (delta > 0)
        store_put(store, STORE_TXN_INDEX, key_bytes(&k), (struct assent_bytes){NULL, 0});
    else
        store_del(store, STORE_TXN_INDEX, key_bytes(&k));
    outcome_count_key(&k, &ns, outcome);
    count_change(store, &k, delta);
}

void txn_index_outcome(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                       enum txn_outcome from, enum txn_outcome to)
{
    if (from != to && from != TXN_OUTCOME_NONE)
        outcome_add(store, xid, t, from, -1);
    if (from != to && to != TXN_OUTCOME_NONE)
        outcome_add(store, xid, t, to, 1);
}

/* ---- walking */

bool txn_place_read(struct assent_bytes text, struct txn_place *place)
{
    uint64_t us = 0;
    size_t i = 0;
    for (; i < text.size && text.base[i] >= '0' && text.base[i] <= '9'; i++) {
        if (us > INT64_MAX / 10 - 1)
            return false;
        us = us * 10 + (uint64_t)(text.base[i] - '0');
    }
    if (i == 0 || i + 1 >= text.size || text.base[i] != '.' || text.size - i - 1 > ASSENT_XID_BYTES_MAX)
        return false;
    place->created_us = (int64_t)us;
    key_init(&place->name);
    key_tail(&place->name, (struct assent_bytes){text.base + i + 1, text.size - i - 1});
    return true;
}

void txn_place_write(struct apply *a, const struct txn_place *place)
{
    char text[24 + ASSENT_XID_BYTES_MAX];
    int n =
        snprintf(text, sizeof(text), "%lld.%.*s", (long long)restores_find_place(a->txn, place->created_us),
                 (int)place->name.size, (const char *)place->name.bytes);
    assert(n > 0 && (size_t)n < sizeof(text));
    codec_text(a->out, (struct assent_bytes){(const uint8_t *)text, (size_t)n});
}

/* Take the row that a lane has reached, or close the lane: no row, another index's, or out of
 * the range. */
static void lane_take(struct txn_walk *w, struct txn_lane *lane, bool there, struct assent_bytes key)
{
    lane->there = there && key.size > lane->prefix.size;
    if (!lane->there)
        return;
    lane->place = (struct assent_bytes){key.base + lane->prefix.size, key.size - lane->prefix.size};
    struct assent_bytes rest = lane->place;
    uint64_t created_us;
    bool whole = key_take_u64(&rest, &created_us);
    assert(whole);
    lane->there =
        w->range.newest ? (int64_t)created_us >= w->range.from_us : (int64_t)created_us < w->range.to_us;
}

static void lane_open(struct txn_walk *w, struct store_txn *store, const struct store_key *prefix)
{
    const struct txn_range *r = &w->range;
    struct txn_lane *lane = &w->lane[w->lanes++];
    struct store_key from = lane->prefix = *prefix;
    struct assent_bytes key, value;
    const struct txn_place *after = r->after;
    store_cursor_open_prefix(&lane->cursor, store, STORE_TXN_INDEX, key_bytes(prefix));
    bool there;
    if (r->newest) {
        if (after != NULL && after->created_us < r->to_us)
            key_place(&from, after->created_us, key_bytes(&after->name));
        else
            key_u64(&from, (uint64_t)r->to_us);
        there = store_cursor_before(&lane->cursor, key_bytes(&from), &key, &value);
    } else {
        if (after != NULL && after->created_us >= r->from_us) {
            key_place(&from, after->created_us, key_bytes(&after->name));
            key_u8(&from, 0); /* the next possible key */
        } else {
            key_u64(&from, (uint64_t)r->from_us);
        }
        there = store_cursor_seek(&lane->cursor, key_bytes(&from), &key, &value);
    }
    lane_take(w, lane, there, key);
}

void txn_walk_open(struct txn_walk *w, struct store_txn *store, const struct txn_range *range)
{
    assert(range->from_us >= 0 && range->to_us >= 0);
    w->range = *range;
    w->lanes = 0;
    w->last = NULL;
    struct store_key k;
    if (range->business_key.size > 0) {
        business_key(&k, range->ns, range->business_key);
        lane_open(w, store, &k);
        return;
    }
    for (unsigned o = 1; o < TXN_OUTCOME_NR; o++)
        if ((range->outcomes & 1u << o) != 0) {
            outcome_key(&k, range->ns, (enum txn_outcome)o);
            lane_open(w, store, &k);
        }
    for (unsigned s = 1; s < TXN_STATUS_NR && range->outcomes == 0; s++)
        if ((range->statuses & 1u << s) != 0) {
            status_key(&k, range->ns, (enum txn_status)s);
            lane_open(w, store, &k);
        }
}

void txn_walk_close(struct txn_walk *w)
{
    for (uint32_t i = 0; i < w->lanes; i++)
        store_cursor_close(&w->lane[i].cursor);
    w->lanes = 0;
}

bool txn_walk_next(struct txn_walk *w, struct txn_place *place, struct store_key *xid)
{
    struct assent_bytes key = {NULL, 0}, value;
    struct txn_lane *first = NULL;
    if (w->last != NULL) {
        bool there = w->range.newest ? store_cursor_prev(&w->last->cursor, &key, &value)
                                     : store_cursor_next(&w->last->cursor, &key, &value);
        lane_take(w, w->last, there, key);
    }
    for (uint32_t i = 0; i < w->lanes; i++) {
        struct txn_lane *lane = &w->lane[i];
        if (!lane->there)
            continue;
        int order = first == NULL ? -1 : bytes_compare(lane->place, first->place);
        assert(order != 0); /* a transaction has one status */
        if (first == NULL || (w->range.newest ? order > 0 : order < 0))
            first = lane;
    }
    w->last = first;
    if (first == NULL)
        return false;
    struct assent_bytes rest = first->place;
    uint64_t created_us;
    bool whole = key_take_u64(&rest, &created_us);
    assert(whole);
    place->created_us = (int64_t)created_us;
    key_init(&place->name);
    key_tail(&place->name, rest);
    key_init(xid);
    if (w->range.ns.size > 0) {
        key_tail(xid, w->range.ns);
        key_u8(xid, NAMESPACE_MARK);
    }
    key_tail(xid, rest);
    return true;
}

uint64_t txn_count_flagged(struct store_txn *store, struct assent_bytes ns)
{
    uint64_t n = 0;
    for (enum txn_outcome outcome = TXN_OUTCOME_UNVERIFIED; outcome < TXN_OUTCOME_NR; outcome++)
        n += txn_count_outcome(store, &ns, outcome);
    return n;
}
