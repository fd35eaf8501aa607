/* Reading entries again while the writer goes on, for followers that are far behind. */
#include <assert.h>
#include <errno.h>

#include "raftlog/storage/writer.h"

struct reading {
    struct logdb *db;
    struct entry **entries;
    uint64_t next, bytes, bytes_max;
    uint32_t n, max;
};

/* 1: there is enough. */
static int take(void *data, uint64_t index, struct assent_bytes value)
{
    struct reading *r = data;
    if (r->n == r->max || r->bytes >= r->bytes_max)
        return 1;
    if (index != r->next)
        return r->n > 0 ? 1 : EUCLEAN;
    int rc = logdb_decode(index, value, &r->entries[r->n]);
    if (rc != 0)
        return rc;
    r->bytes += value.size;
    r->next++;
    r->n++;
    return 0;
}

static int read_entries(void *data)
{
    struct reading *r = data;
    struct logdb_bounds bounds;
    struct MDB_txn *txn;
    int rc = logdb_begin(r->db, false, &txn);
    if (rc != 0)
        return rc;
    rc = logdb_bounds(r->db, txn, &bounds);
    if (rc == 0 && r->next >= bounds.first && r->next <= bounds.last)
        rc = logdb_from(r->db, txn, r->next, take, r);
    logdb_abort(txn);
    return rc;
}

int disk_read(struct disk *disk, uint64_t first, struct entry **entries, uint32_t max, uint64_t bytes_max,
              uint32_t *n)
{
    struct reading r = {
        .db = &disk->db, .entries = entries, .next = first, .bytes_max = bytes_max, .max = max};
    *n = 0;
    const int rc = logdb_protect(&disk->db, read_entries, &r);
    if (rc != 0 && rc != 1) {
        while (r.n > 0)
            entry_unref(entries[--r.n]);
        return logdb_error(rc);
    }
    *n = r.n;
    return 0;
}
