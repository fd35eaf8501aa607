/* The live state in LMDB: small tables that change constantly.  The simulator replaces this module.
 *
 * DIR/live.mdb is a working copy.  It is never synced, and every open fills a new one from RocksDB.  There is
 * one write transaction and no reader.  Keys and values are borrowed until the next write to their table or
 * live_commit().  Errors end the process. */
#ifndef STATEMACHINE_LIVE_H
#define STATEMACHINE_LIVE_H

#include "statemachine/store/totals.h"

struct live;

/* `*limit_bytes` is lowered if the address space is too small for it.  NO_SPACE, IO. */
int live_open(struct live **out, const char *dir, uint64_t *limit_bytes, char *err, size_t err_size);
/* Removes the file. */
void live_close(struct live *live);
/* Move the changed pages from the heap to the file. */
void live_commit(struct live *live);

bool live_get(struct live *live, enum store_table table, struct assent_bytes key, struct assent_bytes *value);
/* These two update `sum`, and return whether the row existed.  Their arguments must not be borrowed from this
 * module. */
bool live_put(struct live *live, enum store_table table, struct assent_bytes key, struct assent_bytes value,
              struct row_sum *sum);
bool live_delete(struct live *live, enum store_table table, struct assent_bytes key, struct row_sum *sum);
/* The first row at or after `from`, or backwards the last one before it.  Empty: from the table's end. */
bool live_seek(struct live *live, enum store_table table, struct assent_bytes from, bool forward,
               struct assent_bytes *key, struct assent_bytes *value);

/* Bytes of the pages that hold rows, and of the file. */
uint64_t live_measure_rows(struct live *live);
uint64_t live_measure_file(const struct live *live);

#endif /* STATEMACHINE_LIVE_H */
