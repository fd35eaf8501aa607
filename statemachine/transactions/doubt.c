/* Puts transactions in doubt after a restore, and settles them. */
#include "statemachine/transactions/doubt.h"

#include "statemachine/transactions/fate.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/unverified.h"

void doubt_raise(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    doubt_raise_because(a, xid, t,
                        "in doubt: the cluster was restored or recovered and may have lost the decision");
}

void doubt_raise_because(struct apply *a, struct assent_bytes xid, struct txn *t, const char *why)
{
    const struct assent_bytes reason = bytes_of(why);
    t->outcome = TXN_OUTCOME_IN_DOUBT;
    t->restored = true;
    if (t->status == TXN_ACTIVE || t->status == TXN_RUNNING) {
        txn_suspend(a, xid, t, reason);
        return;
    }
    txn_because(a, t, reason);
    txn_save(a, xid, t);
}

void doubt_clear(struct txn *t)
{
    if (t->outcome == TXN_OUTCOME_IN_DOUBT)
        t->outcome = TXN_OUTCOME_NONE;
}

/* ---- restore ---- */

static const char cursor_key[] = "doubt_cursor";

static bool is_undecided(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    const enum txn_status stands = txn_stands(t);
    return stands != TXN_COMMITTING && stands != TXN_ROLLING_BACK &&
           txn_get_kind(t)->storage->find_fate(store, xid, t) == SM_FATE_OPEN;
}

static bool is_marked_mode(enum txn_mode mode, bool all)
{
    return all || txn_find_databases(mode) != DATABASES_NONE;
}

static void mark_restored(struct apply *a, struct assent_bytes xid, struct txn *t, bool all)
{
    t->restored = true;
    if (all && !txn_awaits_caller(t) && !(t->status == TXN_PREPARING && nest_inside(a->txn, t)))
        doubt_raise(a, xid, t);
    else
        txn_save(a, xid, t);
}

/* Suspending moves a transaction in the index, so it may be visited again; that changes nothing. */
static void mark_part(struct apply *a, bool all, struct store_key *from)
{
    const uint32_t statuses = txn_unfinished() & ~(1u << TXN_COMMITTING | 1u << TXN_ROLLING_BACK);
    struct store_key xid;
    struct txn t;
    for (uint32_t rows = 0; rows < DOUBT_PART_ROWS; rows += 1 + t.branches) {
        if (!txn_find_next(a->txn, statuses, from, &xid)) {
            store_del(a->txn, STORE_META, bytes_of(cursor_key));
            return;
        }
        const bool there = txn_load(a->txn, key_bytes(&xid), &t);
        assert(there);
        if (is_marked_mode(t.mode, all) && is_undecided(a->txn, key_bytes(&xid), &t))
            mark_restored(a, key_bytes(&xid), &t, all);
    }
    struct store_key row = {.size = 0};
    key_u8(&row, all);
    key_tail(&row, key_bytes(from));
    store_put(a->txn, STORE_META, bytes_of(cursor_key), key_bytes(&row));
}

bool doubt_is_marking(struct store_txn *store)
{
    struct assent_bytes row;
    return store_get(store, STORE_META, bytes_of(cursor_key), &row);
}

void doubt_continue_marking(struct apply *a)
{
    struct assent_bytes row;
    struct store_key from = {.size = 0};
    if (!store_get(a->txn, STORE_META, bytes_of(cursor_key), &row))
        return;
    const bool all = row_take_u8(&row) != 0;
    key_tail(&from, row);
    mark_part(a, all, &from);
}

/* Append the xid of an undecided transaction to the writer `data`, after one byte of length. */
static bool collect_undecided(void *data, struct store_txn *store, struct assent_bytes xid,
                              const struct txn *t)
{
    static_assert(STORED_XID_BYTES_MAX <= UINT8_MAX, "the length fits a byte");
    const uint8_t size = (uint8_t)xid.size;
    if (is_undecided(store, xid, t)) {
        codec_raw(data, (struct assent_bytes){&size, 1});
        codec_raw(data, xid);
    }
    return false;
}

static void mark_at_once(struct apply *a, bool all)
{
    struct codec_writer xids;
    codec_writer_init(&xids);
    for (enum txn_mode mode = 1; mode < TXN_MODE_NR; mode++)
        if (is_marked_mode(mode, all))
            txn_unfinished_find(a->txn, mode, collect_undecided, &xids);
    const struct assent_bytes list = codec_written(&xids);
    for (size_t at = 0; at < list.size; at += 1u + list.base[at]) {
        const struct assent_bytes xid = {list.base + at + 1, list.base[at]};
        struct txn t;
        bool there = txn_load(a->txn, xid, &t);
        assert(there);
        mark_restored(a, xid, &t, all);
    }
    codec_writer_close(&xids);
}

/* For the replay of logs from below LEVEL_RELEASE_0_6. */
static void note_restore(struct apply *a)
{
    struct store_key row = {.size = 0};
    key_u64(&row, (uint64_t)a->now_us);
    store_put(a->txn, STORE_META, bytes_of(DOUBT_RESTORED_KEY), key_bytes(&row));
}

void doubt_after_restore(struct apply *a, uint32_t state_level)
{
    const bool all = state_level >= LEVEL_IN_DOUBT;
    if (state_level >= LEVEL_RESTORED_ORDER && a->level < LEVEL_RELEASE_0_6)
        note_restore(a);
    if (a->level >= LEVEL_DOUBT_IN_PARTS)
        mark_part(a, all, &(struct store_key){.size = 0});
    else
        mark_at_once(a, all);
}

/* ---- settle ---- */

enum doubt_decision doubt_find_decision(struct assent_bytes name)
{
    static const char *const names[] = {[DOUBT_COMMIT] = "commit",
                                        [DOUBT_ROLLBACK] = "rollback",
                                        [DOUBT_CONTINUE] = "continue",
                                        [DOUBT_REVIEWED] = "reviewed"};
    for (enum doubt_decision d = DOUBT_COMMIT; d <= DOUBT_REVIEWED; d++)
        if (bytes_equal(name, bytes_of(names[d])))
            return d;
    return (enum doubt_decision)0;
}

uint32_t doubt_outcomes(enum doubt_decision decision)
{
    return decision == DOUBT_REVIEWED ? 1u << TXN_OUTCOME_HEURISTIC | 1u << TXN_OUTCOME_UNVERIFIED
                                      : 1u << TXN_OUTCOME_IN_DOUBT;
}

int doubt_check_decision(struct apply *a, const struct txn *t, enum doubt_decision decision)
{
    if ((doubt_outcomes(decision) & 1u << t->outcome) == 0)
        return refuse(a, ASSENT_CONFLICT, "the transaction is %s and %s", txn_status_name(t->status),
                      decision == DOUBT_REVIEWED ? "has no heuristic or unverified outcome" : "not in doubt");
    const int rv = txn_get_kind(t)->actions->check_settlement(a, t, decision);
    if (rv != ASSENT_OK)
        return rv;
    if (t->presumed && decision == DOUBT_CONTINUE)
        return refuse(a, ASSENT_INVALID, "only its prepared branches are known: commit it or roll it back");
    if (decision == DOUBT_COMMIT && !txn_get_traits(t)->commits_early && t->open_children > 0)
        return refuse(a, ASSENT_CONFLICT, "%u nested transactions are undecided: settle them first",
                      t->open_children);
    return ASSENT_OK;
}

void doubt_commit(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_SUSPENDED)
        txn_move(t, t->suspended_from);
    t->suspended_from = (enum txn_status)0;
    txn_vote(a, xid, t);
    txn_save(a, xid, t);
}

int doubt_settle(struct apply *a, struct assent_bytes xid, struct txn *t, enum doubt_decision decision,
                 struct assent_bytes reason)
{
    int rv = doubt_check_decision(a, t, decision);
    if (rv != ASSENT_OK)
        return rv;
    t->outcome = TXN_OUTCOME_NONE;
    if (decision == DOUBT_COMMIT) {
        txn_get_kind(t)->actions->settle_commit(a, xid, t);
    } else if (decision == DOUBT_ROLLBACK) {
        t->asked = true;
        txn_back(a, xid, t, reason);
    } else if (decision == DOUBT_CONTINUE && t->status == TXN_SUSPENDED) {
        unverified_note_continuation(a, xid, t);
        txn_unsuspend(a, xid, t);
    } else {
        txn_save(a, xid, t);
    }
    if (decision == DOUBT_REVIEWED)
        txn_get_kind(t)->actions->follow_review(a, xid, t);
    return ASSENT_OK;
}
