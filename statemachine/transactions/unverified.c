/* Flags the transactions of a backup when they end, and records what the archive knows of them. */
#include "statemachine/transactions/unverified.h"

#include <stdio.h>

#include "statemachine/archived_ends.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn_index.h"

#define END_PREFIX     "archived_end/"
#define PENDING_PREFIX "pending_outcome/"

static bool predates_restore(const struct apply *a, const struct txn *t)
{
    return t->restored || (a->names.incarnation > 1 && t->created_us <= restores_find_latest_us(a->txn));
}

static struct assent_bytes make_key(struct store_key *k, const char *prefix, struct assent_bytes xid)
{
    key_init(k);
    key_tail(k, bytes_of(prefix));
    key_tail(k, xid);
    return key_bytes(k);
}

/* Removes the record.  One from an earlier restore has come with the backup, and proves nothing. */
static bool take_archived_end(struct apply *a, struct assent_bytes xid, enum txn_status status)
{
    struct store_key k;
    struct assent_bytes row;
    if (!store_get(a->txn, STORE_META, make_key(&k, END_PREFIX, xid), &row))
        return false;
    const enum txn_status archived = (enum txn_status)row_take_u8(&row);
    const int64_t restored_us = (int64_t)row_take_u64(&row);
    store_del(a->txn, STORE_META, key_bytes(&k));
    return archived == status && restored_us == restores_find_latest_us(a->txn);
}

static enum txn_outcome load_pending(struct store_txn *store, struct assent_bytes xid,
                                     struct assent_bytes *error)
{
    struct store_key k;
    if (store_get(store, STORE_META, make_key(&k, PENDING_PREFIX, xid), error))
        return (enum txn_outcome)row_take_u8(error);
    *error = bytes_of("");
    return TXN_OUTCOME_NONE;
}

static void raise_pending(struct apply *a, struct assent_bytes xid, enum txn_outcome outcome,
                          struct assent_bytes error)
{
    uint8_t buffer[1 + TXN_ERROR_BYTES_MAX];
    struct row_writer row = {buffer, 0, sizeof buffer};
    struct assent_bytes stored_error;
    struct store_key k;
    const enum txn_outcome stored = load_pending(a->txn, xid, &stored_error);
    if (outcome < stored || (outcome == stored && error.size == 0))
        return;
    row_put_u8(&row, (uint8_t)outcome);
    if (error.size > 0)
        row_put(&row, error.base, error.size);
    store_put(a->txn, STORE_META, make_key(&k, PENDING_PREFIX, xid), row_written(&row));
}

/* Removes the record.  Its error must outlive that, so it is copied behind the transaction's reason. */
static enum txn_outcome take_pending(struct apply *a, struct assent_bytes xid, struct txn *t,
                                     struct assent_bytes *error)
{
    struct store_key k;
    const enum txn_outcome outcome = load_pending(a->txn, xid, error);
    if (outcome == TXN_OUTCOME_NONE)
        return outcome;
    const size_t used = t->reason.base == t->why ? t->reason.size : 0;
    *error = text_cut(*error, sizeof t->why - used);
    error->base = memcpy(t->why + used, error->base, error->size);
    store_del(a->txn, STORE_META, make_key(&k, PENDING_PREFIX, xid));
    return outcome;
}

bool unverified_flag_end(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct assent_bytes error;
    if (a->level < LEVEL_RELEASE_0_6 || !predates_restore(a, t))
        return false;
    enum txn_outcome outcome = take_pending(a, xid, t, &error);
    if (!take_archived_end(a, xid, t->status) && outcome == TXN_OUTCOME_NONE)
        outcome = TXN_OUTCOME_UNVERIFIED;
    if (outcome <= t->outcome)
        return false;
    if (error.size == 0)
        error =
            bytes_of("unfinished at a restore: the lost cluster may have done more, or ended it otherwise");
    t->outcome = outcome;
    t->error = error;
    txn_emit_outcome(a, xid, t, t->error);
    return true;
}

/* A participant's guard ignores a compensation that the lost cluster has already called, so nothing undoes
 * work that is reported during the rollback either. */
void unverified_note_acknowledgement(struct apply *a, struct assent_bytes xid, const struct txn *t,
                                     bool reports_work)
{
    const bool is_news =
        t->outcome == TXN_OUTCOME_IN_DOUBT || (reports_work && txn_stands(t) == TXN_ROLLING_BACK);
    if (a->level >= LEVEL_ARCHIVED_OUTCOMES && is_news && !txn_ended(t->status) && predates_restore(a, t))
        raise_pending(a, xid, TXN_OUTCOME_UNVERIFIED, bytes_of(""));
}

void unverified_note_continuation(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (a->level >= LEVEL_SETTLED_PROCESSES && txn_get_traits(t)->has_calls && predates_restore(a, t))
        raise_pending(a, xid, TXN_OUTCOME_UNVERIFIED, bytes_of(""));
}

/* ---- the archive ---- */

/* A message with an ordering key is delivered again, perhaps behind later ones, whatever the archive has. */
static bool awaits_archived_end(const struct apply *a, const struct txn *t)
{
    return !txn_ended(t->status) && !t->presumed &&
           txn_get_kind(t)->branches->get_ordering_key(t).size == 0 && predates_restore(a, t);
}

static struct assent_bytes scope_xid(struct store_key *k, struct assent_bytes ns, struct assent_bytes name)
{
    key_init(k);
    if (ns.size > 0) {
        key_tail(k, ns);
        key_u8(k, NAMESPACE_MARK);
    }
    key_tail(k, name);
    return key_bytes(k);
}

static void record_ends(struct apply *a, uint32_t field, enum txn_status status)
{
    const struct codec_node *names = codec_at(a->command->args, field);
    const struct assent_bytes ns = a->command->session.ns;
    struct store_key row = {.size = 0};
    key_u8(&row, (uint8_t)status);
    key_u64(&row, (uint64_t)restores_find_latest_us(a->txn));
    for (uint32_t i = 0; i < codec_size(names); i++) {
        struct store_key stored, k;
        struct txn t;
        const struct assent_bytes xid = scope_xid(&stored, ns, codec_as_bytes(codec_at(names, i)));
        if (txn_load(a->txn, xid, &t) && awaits_archived_end(a, &t))
            store_put(a->txn, STORE_META, make_key(&k, END_PREFIX, xid), key_bytes(&row));
    }
}

/* The place tells the transaction from others that have had its xid. */
static void record_outcome(struct apply *a, const struct codec_node *row)
{
    struct store_key stored;
    struct txn t;
    const struct assent_bytes xid =
        scope_xid(&stored, codec_as_bytes(codec_at(row, ARCHIVED_OUTCOME_NAMESPACE)),
                  codec_as_bytes(codec_at(row, ARCHIVED_OUTCOME_XID)));
    const struct assent_bytes error = codec_as_bytes(codec_at(row, ARCHIVED_OUTCOME_ERROR));
    const enum txn_outcome outcome = codec_as_bool(codec_at(row, ARCHIVED_OUTCOME_HEURISTIC))
                                         ? TXN_OUTCOME_HEURISTIC
                                         : TXN_OUTCOME_UNVERIFIED;
    if (!txn_load(a->txn, xid, &t) || !predates_restore(a, &t) ||
        (uint64_t)restores_find_place(a->txn, t.created_us) !=
            codec_as_uint(codec_at(row, ARCHIVED_OUTCOME_PLACE)))
        return;
    if (!txn_ended(t.status))
        raise_pending(a, xid, outcome, error);
    else if (outcome > t.outcome)
        txn_flag(a, xid, &t, outcome,
                 error.size > 0 ? error : bytes_of("the lost cluster has archived this outcome"));
}

int txn_archived_ends(struct apply *a)
{
    const struct codec_node *outcomes = codec_at(a->command->args, TXN_ARCHIVED_ENDS_OUTCOMES);
    for (uint32_t i = 0; i < codec_size(outcomes); i++)
        record_outcome(a, codec_at(outcomes, i));
    record_ends(a, TXN_ARCHIVED_ENDS_COMMITTED, TXN_COMMITTED);
    record_ends(a, TXN_ARCHIVED_ENDS_ROLLED_BACK, TXN_ROLLED_BACK);
    return ASSENT_OK;
}

bool sm_list_restored(struct sm *sm, struct sm_restored_page *page)
{
    struct apply a;
    struct store_key from = {.size = 0}, xid;
    static_assert(sizeof from.bytes <= sizeof page->cursor, "the cursor holds a key");
    sm_begin_query(sm, &a);
    a.names = names_load(a.txn);
    key_tail(&from, (struct assent_bytes){page->cursor, page->cursor_size});
    page->count = 0;
    for (uint32_t visited = 0; visited < SM_RESTORED_PAGE_ROWS; visited++) {
        struct assent_bytes ns;
        struct txn t;
        if (!txn_find_next(a.txn, txn_unfinished(), &from, &xid))
            return false;
        const struct assent_bytes name = scoped_name(key_bytes(&xid), &ns);
        if (page->count > 0 && !bytes_equal(ns, bytes_of(page->ns)))
            break;
        page->cursor_size = (uint32_t)from.size;
        memcpy(page->cursor, from.bytes, from.size);
        if (!txn_load(a.txn, key_bytes(&xid), &t) || !awaits_archived_end(&a, &t))
            continue;
        (void)snprintf(page->ns, sizeof page->ns, "%.*s", (int)ns.size,
                       ns.size > 0 ? (const char *)ns.base : "");
        (void)snprintf(page->rows[page->count].xid, sizeof page->rows[0].xid, "%.*s", (int)name.size,
                       (const char *)name.base);
        page->rows[page->count++].created_us = wall_of(a.wall, t.created_us);
    }
    return true;
}

void unverified_remove_all(struct store_txn *store)
{
    struct store_cursor cursor;
    struct assent_bytes key;
    store_cursor_open_prefix(&cursor, store, STORE_META, bytes_of(PENDING_PREFIX));
    while (store_cursor_seek(&cursor, bytes_of(PENDING_PREFIX), &key, NULL)) {
        struct store_key gone = {.size = 0};
        key_tail(&gone, key);
        store_del(store, STORE_META, key_bytes(&gone));
    }
    store_cursor_close(&cursor);
}
