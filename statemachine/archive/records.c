/* The queue's entries as the rows that the leader writes to the archive. */
#include "statemachine/archive/release.h"
#include "statemachine/lookup.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/kind.h"

/* Entries of one batch at most, for those that have no row or a small one. */
#define BATCH_ENTRIES_MAX 4000u

struct batch {
    struct apply a;
    sm_record_cb cb;
    void *data;
    size_t bytes;
};

/* Hand over what was written to the output. */
static void emit_record(struct batch *b, struct sm_record *record)
{
    record->map = codec_written(b->a.out);
    b->bytes += record->map.size;
    b->cb(b->data, record);
    codec_writer_reset(b->a.out);
}

static void emit_outcome(struct batch *b, const struct txn *t, struct sm_record *record)
{
    const bool has_outcome = t->outcome != TXN_OUTCOME_NONE;
    record->kind = SM_RECORD_TRANSACTION;
    codec_map(b->a.out, 1u + has_outcome);
    codec_pair_cstr(b->a.out, "outcome", txn_outcome_name(t->outcome));
    if (has_outcome)
        codec_pair_text(b->a.out, "lastError", t->error);
    emit_record(b, record);
}

static void emit_txn(struct batch *b, const struct archive_entry *e, struct sm_record *record)
{
    const struct assent_bytes xid = key_bytes(&e->id);
    struct branch_plan plan;
    struct txn t;
    if (!archive_load_txn(b->a.txn, e, &t))
        return;
    record->kind = SM_RECORD_BRANCH;
    record->xid = scoped_name(xid, &record->ns);
    record->place_us = restores_find_place(b->a.txn, t.created_us);
    record->created_us = wall_of(b->a.wall, t.created_us);
    record->finished_us = wall_of(b->a.wall, t.finished_us);
    if (t.shrunk) {
        if (archive_is_last_entry(e, txn_count_archived_branches(&t)))
            emit_outcome(b, &t, record);
        return;
    }
    for (uint32_t i = e->ordinal;
         i < txn_count_archived_branches(&t) && i < e->ordinal + ARCHIVE_ENTRY_BRANCHES; i++) {
        if (!branch_plan_load_head(b->a.txn, xid, i, &plan))
            continue; /* its removal had begun before the archive was enabled */
        record->ordinal = i;
        txn_write_branch(&b->a, xid, &t, i);
        emit_record(b, record);
    }
    if (!archive_is_last_entry(e, txn_count_archived_branches(&t)))
        return;
    record->kind = SM_RECORD_TRANSACTION;
    record->ordinal = 0;
    txn_write_shown(&b->a, xid, &t, 0);
    emit_record(b, record);
}

static void emit_row(struct batch *b, const struct archive_entry *e, struct sm_record *record)
{
    const bool audit = e->kind == ARCHIVE_AUDIT;
    if (!(audit ? audit_write_record : timestamp_write_record)(&b->a, key_bytes(&e->id), record))
        return;
    record->kind = audit ? SM_RECORD_AUDIT : SM_RECORD_EVENT;
    record->finished_us = record->created_us;
    emit_record(b, record);
}

uint64_t sm_archive_read(struct sm *sm, size_t bytes_max, sm_record_cb cb, void *data)
{
    struct batch b = {.cb = cb, .data = data};
    struct archive_state s;
    struct archive_entry e;
    struct codec_writer out;
    sm_begin_query(sm, &b.a);
    (void)archive_load_state(b.a.txn, &s);
    codec_writer_init(&out);
    b.a.out = &out;
    b.a.reader = ROLE_ADMIN;
    uint64_t number = s.shown.written;
    for (; number < s.shown.next && number - s.shown.written < BATCH_ENTRIES_MAX && b.bytes < bytes_max;
         number++) {
        struct sm_record record = {.number = number};
        const bool queued = archive_load_entry(b.a.txn, &s, number, &e);
        assert(queued);
        (e.kind == ARCHIVE_TXN ? emit_txn : emit_row)(&b, &e, &record);
    }
    codec_writer_close(&out);
    return number;
}

bool sm_holds_txn(struct sm *sm, struct assent_bytes ns, struct assent_bytes xid, int64_t place_us)
{
    struct store_key stored;
    struct txn t;
    if (xid.size == 0 || xid.size > ASSENT_XID_BYTES_MAX || memchr(xid.base, 0, xid.size) != NULL)
        return false;
    key_init(&stored);
    if (ns.size > 0) {
        key_tail(&stored, ns);
        key_u8(&stored, NAMESPACE_MARK);
    }
    key_tail(&stored, xid);
    return txn_load(sm_read(sm), key_bytes(&stored), &t) &&
           restores_find_place(sm_read(sm), t.created_us) == place_us && !t.shrunk;
}
