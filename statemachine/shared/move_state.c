/* The stored rows of a namespace's move. */
#include "statemachine/shared/move_state.h"

#include "statemachine/shared/sm_private.h"
#include "statemachine/store/row.h"

#define MOVE_PREFIX "move/"
#define MOVE_FORMAT 1

struct assent_bytes move_make_meta_key(struct store_key *k, const char *prefix, struct assent_bytes name)
{
    key_init(k);
    key_tail(k, bytes_of(prefix));
    key_tail(k, name);
    return key_bytes(k);
}

struct assent_bytes move_make_prefix(struct store_key *k, enum move_key_kind kind, struct assent_bytes ns)
{
    key_init(k);
    key_u8(k, (uint8_t)kind);
    key_text(k, ns);
    return key_bytes(k);
}

struct assent_bytes move_make_elsewhere_key(struct store_key *k, struct assent_bytes ns,
                                            enum store_table table, struct assent_bytes name)
{
    (void)move_make_prefix(k, MOVE_KEY_ELSEWHERE, ns);
    key_u8(k, (uint8_t)table);
    key_tail(k, name);
    return key_bytes(k);
}

static void take_endpoints(struct assent_bytes *row, char out[MOVE_ENDPOINTS_BYTES_MAX + 1])
{
    const struct assent_bytes text = row_take_bytes(row);
    assert(text.size <= MOVE_ENDPOINTS_BYTES_MAX);
    memcpy(out, text.base, text.size);
    out[text.size] = 0;
}

bool move_load(struct store_txn *store, struct assent_bytes ns, int64_t now_us, struct move *m)
{
    struct store_key k;
    struct assent_bytes row;
    *m = (struct move){.status = MOVE_SERVED};
    if (!store_get(store, STORE_META, move_make_meta_key(&k, MOVE_PREFIX, ns), &row))
        return false;
    const uint8_t format = row_take_u8(&row);
    assert(format == MOVE_FORMAT);
    m->status = (enum move_status)row_take_u8(&row);
    m->deadline_us = (int64_t)row_take_u64(&row);
    m->began_us = (int64_t)row_take_u64(&row);
    m->id = row_take_u64(&row);
    m->origin = row_take_u64(&row);
    m->peer = row_take_u64(&row);
    m->arrival_id = row_take_u64(&row);
    m->token = row_take_u64(&row);
    m->follow = row_take_u8(&row) != 0;
    m->complete = row_take_u8(&row) != 0;
    m->has_leftovers = row_take_u8(&row) != 0;
    take_endpoints(&row, m->endpoints);
    take_endpoints(&row, m->native_endpoints);
    m->former_count = row_take_u32(&row);
    assert(m->former_count <= MOVE_FORMER_MAX);
    for (uint32_t i = 0; i < m->former_count; i++) {
        m->former[i].identity = row_take_u64(&row);
        m->former[i].tag = row_take_u64(&row);
    }
    if (m->status == MOVE_CLOSED && now_us >= m->deadline_us)
        m->status = MOVE_LEAVING;
    return true;
}

void move_save(struct apply *a, struct assent_bytes ns, const struct move *m)
{
    const uint64_t numbers[] = {
        (uint64_t)m->deadline_us, (uint64_t)m->began_us, m->id, m->origin, m->peer, m->arrival_id, m->token};
    struct store_key k;
    uint8_t buffer[sizeof *m + 16];
    struct row_writer w = {buffer, 0, sizeof buffer};
    row_put_u8(&w, MOVE_FORMAT);
    row_put_u8(&w, (uint8_t)m->status);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        row_put_u64(&w, numbers[i]);
    row_put_u8(&w, m->follow);
    row_put_u8(&w, m->complete);
    row_put_u8(&w, m->has_leftovers);
    row_put_bytes(&w, bytes_of(m->endpoints));
    row_put_bytes(&w, bytes_of(m->native_endpoints));
    row_put_u32(&w, m->former_count);
    for (uint32_t i = 0; i < m->former_count; i++) {
        row_put_u64(&w, m->former[i].identity);
        row_put_u64(&w, m->former[i].tag);
    }
    store_put(a->txn, STORE_META, move_make_meta_key(&k, MOVE_PREFIX, ns), row_written(&w));
    a->sm->has_moves = true;
}

bool move_has_any(struct store_txn *store, uint32_t statuses)
{
    struct store_cursor cursor;
    struct assent_bytes key, row;
    store_cursor_open_prefix(&cursor, store, STORE_META, bytes_of(MOVE_PREFIX));
    bool found = store_cursor_seek(&cursor, bytes_of(MOVE_PREFIX), &key, &row);
    while (found && (statuses & 1u << row.base[1]) == 0) /* the status follows the format */
        found = store_cursor_next(&cursor, &key, &row);
    store_cursor_close(&cursor);
    return found;
}

bool move_serves_namespace(struct store_txn *store, struct assent_bytes ns)
{
    struct move m;
    (void)move_load(store, ns, 0, &m);
    return move_is_served(&m);
}

bool move_has_hold(struct store_txn *store)
{
    struct assent_bytes row;
    return store_get(store, STORE_META, bytes_of(MOVE_HOLD_KEY), &row);
}

bool move_is_held(struct store_txn *store, struct assent_bytes ns)
{
    struct store_key k;
    struct assent_bytes row;
    return move_has_hold(store) &&
           !store_get(store, STORE_META, move_make_meta_key(&k, MOVE_HOLD_KEY "/", ns), &row);
}

void move_log_change(struct apply *a, struct assent_bytes xid)
{
    struct assent_bytes ns;
    struct store_key k;
    struct move m;
    if (!a->sm->has_moves)
        return;
    (void)scoped_name(xid, &ns);
    if (!move_load(a->txn, ns, 0, &m) || m.status < MOVE_LEAVING || m.status > MOVE_SEALED)
        return;
    (void)move_make_prefix(&k, MOVE_KEY_CHANGE, ns);
    key_u64(&k, (uint64_t)a->now_us);
    key_tail(&k, xid);
    store_put(a->txn, STORE_AUDIT, key_bytes(&k), bytes_of(""));
}

bool move_find_sequence_owner(struct store_txn *store, struct assent_bytes name, struct store_key *ns)
{
    struct store_key k;
    struct assent_bytes row;
    if (!store_get(store, STORE_META, move_make_meta_key(&k, MOVE_SEQUENCE_PREFIX, name), &row))
        return false;
    (void)row_take_u64(&row);
    key_init(ns);
    key_tail(ns, row);
    return true;
}
