/* The outcomes of transactions that another coordinator has finished.
 *
 * Each becomes a finished transaction without branches.  A client that submits its xid again then gets the
 * outcome.  Otherwise the steps would be called again, and the participants' barrier rows would report
 * success for a saga that was rolled back.  A transaction that exists already is never changed. */
#include <stdio.h>

#include "statemachine/shared/audit.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn.h"

static struct assent_bytes read_field(const struct codec_node *row, uint32_t field)
{
    return codec_as_bytes(codec_at(row, field));
}

static struct store_key make_stored_xid(const struct apply *a, const struct codec_node *row)
{
    struct store_key key;
    key_init(&key);
    if (a->command->session.ns.size > 0) {
        key_tail(&key, a->command->session.ns);
        key_u8(&key, NAMESPACE_MARK);
    }
    key_tail(&key, read_field(row, IMPORTED_XID));
    return key;
}

static enum txn_mode read_mode(const struct codec_node *row)
{
    return txn_mode_by_name(read_field(row, IMPORTED_MODE));
}

static enum txn_status read_status(const struct codec_node *row)
{
    return txn_status_by_name(read_field(row, IMPORTED_STATUS));
}

static int check_rows(struct apply *a, const struct codec_node *rows)
{
    for (uint32_t i = 0; i < codec_size(rows); i++) {
        const struct codec_node *row = codec_at(rows, i);
        if (read_mode(row) == 0 || txn_find_databases(read_mode(row)) == DATABASES_UNDO_LOG)
            return refuse(a, ASSENT_INVALID, "mode: SAGA, TCC, XA, MESSAGE or WORKFLOW");
        if (read_status(row) != TXN_COMMITTED && read_status(row) != TXN_ROLLED_BACK)
            return refuse(a, ASSENT_INVALID, "status: COMMITTED or ROLLED_BACK");
    }
    return ASSENT_OK;
}

static void store_outcome(struct apply *a, struct assent_bytes xid, const struct codec_node *row)
{
    struct txn t;
    memset(&t, 0, offsetof(struct txn, raw));
    t.status = TXN_ACTIVE;
    t.mode = read_mode(row);
    t.created_us = a->now_us;
    t.retry = retry_default;
    t.owner = arg_bytes(a->command, TXN_IMPORT_SOURCE);
    t.asked = read_status(row) == TXN_ROLLED_BACK; /* so that it raises no alert */
    txn_get_kind(&t)->storage->import(a, xid, &t, read_field(row, IMPORTED_RESULT));
    txn_because(a, &t, read_field(row, IMPORTED_REASON));
    txn_decide(a, xid, &t, t.asked ? TXN_ROLLING_BACK : TXN_COMMITTING);
    txn_save(a, xid, &t);
}

static bool has_outcome(const struct txn *t, const struct codec_node *row)
{
    return (t->status == TXN_STOPPED ? TXN_ROLLED_BACK : t->status) == read_status(row);
}

int txn_import(struct apply *a)
{
    const struct codec_node *rows = codec_at(a->command->args, TXN_IMPORT_TRANSACTIONS);
    const struct assent_bytes source = arg_bytes(a->command, TXN_IMPORT_SOURCE);
    uint32_t imported = 0, conflicting = 0;
    struct codec_writer conflicts;
    struct txn t;
    const int rv = check_rows(a, rows);
    if (rv != ASSENT_OK)
        return rv;
    codec_writer_init(&conflicts);
    for (uint32_t i = 0; i < codec_size(rows); i++) {
        const struct codec_node *row = codec_at(rows, i);
        const struct store_key xid = make_stored_xid(a, row);
        if (!txn_load(a->txn, key_bytes(&xid), &t)) {
            store_outcome(a, key_bytes(&xid), row);
            imported++;
        } else if (!has_outcome(&t, row)) {
            codec_map(&conflicts, 2);
            codec_pair_text(&conflicts, "xid", read_field(row, IMPORTED_XID));
            codec_pair_cstr(&conflicts, "status", txn_status_name(t.status));
            conflicting++;
        }
    }
    if (imported > 0) {
        char subject[ASSENT_NAME_BYTES_MAX + 32];
        snprintf(subject, sizeof subject, "%u from %.*s", imported, (int)source.size,
                 (const char *)source.base);
        audit_act(a, "txn_import", (struct assent_bytes){NULL, 0}, bytes_of(subject), TXN_IMPORT_BY);
    }
    codec_map(a->out, 3);
    codec_pair_uint(a->out, "imported", imported);
    codec_pair_uint(a->out, "existing", codec_size(rows) - imported - conflicting);
    codec_cstr(a->out, "conflicts");
    codec_list(a->out, conflicting);
    if (conflicting > 0)
        codec_raw(a->out, codec_written(&conflicts));
    codec_writer_close(&conflicts);
    return ASSENT_OK;
}
