/* What one transaction of LMDB does to the log: operations, and a piece of the compaction that is due. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "raftlog/storage/writer.h"

static void follow_append(struct extent *x, const struct op *op)
{
    /* A gap, or entries below a snapshot, would make a log that the next start refuses: our own
     * bug, not the world's. */
    assert(op->index >= x->first && op->index <= x->last + 1);
    x->last = op->index + op->n - 1;
    x->last_term = op->entries[op->n - 1]->term;
    x->last_crc = op->entries[op->n - 1]->crc;
}

static int write_append(struct disk *d, struct MDB_txn *txn, const struct op *op, struct outcome *out)
{
    int rc = 0;
    if (op->index <= out->extent.last)
        rc = logdb_truncate(&d->db, txn, op->index);
    follow_append(&out->extent, op);
    if (rc == 0)
        rc = logdb_append(&d->db, txn, op->entries, op->n);
    out->appended = true;
    out->entries += op->n;
    out->bytes += op->bytes;
    return rc;
}

static int write_manifest(struct disk *d, struct MDB_txn *txn, const struct op *op, struct outcome *out)
{
    struct extent *x = &out->extent;
    int rc = logdb_put_manifest(&d->db, txn, op->manifest);
    if (op->manifest->index >= x->snapshot_index) {
        x->snapshot_index = op->manifest->index;
        out->newest = op->manifest;
    }
    if (op->type == OP_RECORD) {
        out->recorded++;
        return rc;
    }
    if (rc == 0)
        rc = logdb_clear(&d->db, txn);
    x->first = op->manifest->index + 1;
    x->last = op->manifest->index;
    x->last_term = op->manifest->term;
    x->last_crc = 0;
    x->compact = 0;
    out->installed++;
    out->appended = false; /* those entries are gone; saying they are durable would be wrong */
    return rc;
}

int transact_op(struct disk *d, struct MDB_txn *txn, const struct op *op, struct outcome *out)
{
    switch (op->type) {
    case OP_APPEND:
        return write_append(d, txn, op, out);
    case OP_INSTALL:
    case OP_RECORD:
        return write_manifest(d, txn, op, out);
    case OP_COMPACT:
        /* What no snapshot holds may not be dropped. */
        assert(op->index <= out->extent.snapshot_index);
        if (op->index > out->extent.compact && op->index >= out->extent.first)
            out->extent.compact = op->index;
        return 0;
    case OP_PUT:
        if (strcmp(op->record, RECORD_VOTE) == 0) {
            out->extent.term = op->fields[0];
            out->extent.vote = op->fields[1];
        } else if (strcmp(op->record, RECORD_FORMAT) == 0) {
            d->plain_format = op->fields[0];
            return 0; /* write_formats() */
        }
        return logdb_put_record(&d->db, txn, op->record, op->fields, op->n);
    }
    abort(); /* our own enum: there is no other kind */
}

int transact_trim(struct disk *d, struct MDB_txn *txn, uint64_t last, struct outcome *out)
{
    struct extent *x = &out->extent;
    uint32_t entries = 2 * out->entries > WRITER_TRIM_ENTRIES ? 2 * out->entries : WRITER_TRIM_ENTRIES;
    uint64_t bytes = 2 * out->bytes > WRITER_TRIM_BYTES ? 2 * out->bytes : WRITER_TRIM_BYTES;
    uint64_t oldest;
    int rc = logdb_trim(&d->db, txn, last, entries, bytes, &oldest);
    if (rc == 0 && oldest != x->first && (oldest < x->first || oldest > last + 1))
        return EUCLEAN; /* a key has changed since the log was loaded */
    if (rc == 0) {
        x->first = oldest;
        if (oldest > x->compact)
            x->compact = 0;
        if (x->first > x->last)
            x->last_crc = 0; /* everything is in the snapshot */
    }
    return rc;
}

void extent_follow(struct extent *x, const struct op *list)
{
    for (const struct op *op = list; op != NULL; op = op->next) {
        if (op->type == OP_APPEND) {
            follow_append(x, op);
            x->bytes += op->bytes;
        } else {
            x->term = op->fields[0];
            x->vote = op->fields[1];
        }
    }
}
