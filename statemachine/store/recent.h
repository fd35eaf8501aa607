/* The newest live state: LMDB, and in front of it the rows that were put since the last batch.
 *
 * Most live rows are counters, or last only as long as a step of a transaction.  A row therefore reaches LMDB
 * and the cache only if it still exists when the batch is written.  Deletions reach both at once, so that no
 * search has to step over them.  Keys and values are borrowed as in live.h. */
#ifndef STATEMACHINE_RECENT_H
#define STATEMACHINE_RECENT_H

#include "statemachine/store/cache.h"
#include "statemachine/store/live.h"

struct recent;

/* Borrows both. */
struct recent *recent_open(struct live *live, struct cache *cache);
/* Discards the rows. */
void recent_close(struct recent *recent);
/* Move the rows to LMDB, which commits, and to the cache. */
void recent_write_back(struct recent *recent, const struct values *values);
/* The memory that the rows take. */
uint64_t recent_measure_rows(const struct recent *recent);

/* As their namesakes in live.h. */
bool recent_get(struct recent *recent, enum store_table table, struct assent_bytes key,
                struct assent_bytes *value);
bool recent_seek(struct recent *recent, enum store_table table, struct assent_bytes from, bool forward,
                 struct assent_bytes *key, struct assent_bytes *value);
/* The arguments of these two may be borrowed from this module. */
void recent_put(struct recent *recent, enum store_table table, struct assent_bytes key,
                struct assent_bytes value, struct row_sum *sum);
bool recent_delete(struct recent *recent, enum store_table table, struct assent_bytes key,
                   struct row_sum *sum);

#endif /* STATEMACHINE_RECENT_H */
