/* Counts resting transactions, and stops their copies after a move. */
#include "statemachine/transactions/resting.h"

#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

static constexpr uint32_t STOPPED_PER_COMMAND = 200;

bool txn_is_resting(const struct txn *t)
{
    return t->outcome == TXN_OUTCOME_NONE && txn_get_kind(t)->storage->is_resting(t);
}

static struct assent_bytes make_count_key(struct store_key *k, struct assent_bytes ns, enum txn_mode mode)
{
    key_init(k);
    key_u8(k, TXN_INDEX_RESTING);
    key_u8(k, (uint8_t)mode);
    key_tail(k, ns);
    return key_bytes(k);
}

uint64_t txn_count_resting(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode)
{
    struct store_key k;
    struct assent_bytes row;
    return store_get(store, STORE_TXN_INDEX, make_count_key(&k, ns, mode), &row) ? row_take_u64(&row) : 0;
}

uint64_t txn_count_all_resting(struct store_txn *store, struct assent_bytes ns)
{
    uint64_t n = 0;
    for (enum txn_mode mode = 1; mode < TXN_MODE_NR; mode++)
        n += txn_count_resting(store, ns, mode);
    return n;
}

void txn_index_resting(struct store_txn *store, struct assent_bytes xid, const struct txn *t, bool is_resting)
{
    struct store_key k, row = {.size = 0};
    struct assent_bytes ns;
    if (is_resting == t->was_resting)
        return;
    (void)scoped_name(xid, &ns);
    const uint64_t before = txn_count_resting(store, ns, t->mode);
    assert(is_resting || before > 0);
    key_u64(&row, is_resting ? before + 1 : before - 1);
    if (is_resting || before > 1)
        store_put(store, STORE_TXN_INDEX, make_count_key(&k, ns, t->mode), key_bytes(&row));
    else
        (void)store_del(store, STORE_TXN_INDEX, make_count_key(&k, ns, t->mode));
}

void txn_stop_copy(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    txn_get_kind(t)->storage->stop_copy(a, xid, t);
    txn_whole_due(a, xid, t, txn_get_whole_op(t), 0);
    txn_index_resting(a->txn, xid, t, false);
    txn_index_move(a->txn, xid, t, t->status, TXN_STOPPED);
    t->suspended_from = t->status;
    txn_move(t, TXN_STOPPED);
    t->token = a->token;
    t->finished_us = a->now_us;
    txn_because(a, t, bytes_of("its namespace has moved to another cluster"));
    txn_head_put(a->txn, xid, t);
    timer_set_removal(a, a->now_us + retention_us(a->txn), TIMER_RETENTION, xid);
}

bool txn_stop_copies(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct store_key from = {.size = 0}, xid;
    struct txn t;
    uint64_t left = txn_count_all_resting(a->txn, ns);
    key_u8(&from, TXN_INDEX_STATUS);
    key_text(&from, ns);
    for (uint32_t stopped = 0; left > 0 && stopped < STOPPED_PER_COMMAND &&
                               txn_find_next(a->txn, 1u << TXN_ACTIVE | 1u << TXN_PREPARING, &from, &xid);) {
        if (!txn_load(a->txn, key_bytes(&xid), &t) || !txn_is_resting(&t))
            continue;
        txn_stop_copy(a, key_bytes(&xid), &t);
        stopped++;
        left--;
    }
    return left == 0;
}
