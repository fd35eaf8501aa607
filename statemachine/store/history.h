/* The rows that accumulate with time, in RocksDB behind the cache.  Results are held in `values`. */
#ifndef STATEMACHINE_HISTORY_H
#define STATEMACHINE_HISTORY_H

#include "statemachine/store/cache.h"
#include "statemachine/store/totals.h"

struct history {
    struct cache *cache;
    struct values values;
    struct totals totals; /* of the live rows too */
    bool dense;           /* see store_make_dense() */
};

/* `size` NULL: read the whole value; else as store_get_prefix(). */
bool history_get(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes *value, size_t *size);
/* `is_new`: as store_insert(). */
void history_put(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes value, bool is_new);
/* The same for a key above all others of its table, which saves a lookup.  `previous` is the largest of
 * them, or empty. */
void history_append(struct history *h, enum store_table table, struct assent_bytes previous,
                    struct assent_bytes key, struct assent_bytes value);
bool history_delete(struct history *h, enum store_table table, struct assent_bytes key);
/* These two: shortcuts.h. */
void history_remove_key(struct history *h, enum store_table table, struct assent_bytes key);
void history_assume_absent(struct history *h, enum store_table table, struct assent_bytes group);
void history_make_dense(struct history *h);
/* The result may lack search->prefix, and then no row has it.  `value` may be NULL.  search->scan, if any,
 * points to HISTORY_SCANS of them. */
#define HISTORY_SCANS 2
bool history_find(struct history *h, enum store_table table, const struct cache_search *search,
                  struct store_key *key, struct assent_bytes *value);

/* The hash that a row has in the totals, whether it is history or not. */
uint64_t history_hash_row(enum store_table table, struct assent_bytes key, struct assent_bytes value);
/* Add the rows that one key of RocksDB holds to the totals of a scan.  Some rows take several keys: the
 * results for all keys add up to 0 if each of these is there. */
uint64_t history_count_record(struct totals *t, unsigned keyspace, struct assent_bytes key,
                              struct assent_bytes record);

/* ---- partition.c: which rows are history ---- */

enum partition {
    PARTITION_LIVE,
    PARTITION_MIXED, /* it depends on the key */
    PARTITION_HISTORY,
    PARTITION_GROUPED /* history, and rows whose keys begin with the same text are stored together */
};
enum partition partition_classify_table(enum store_table table);
bool partition_is_history(enum store_table table, struct assent_bytes key);
/* The first byte of the keys that form the table's queue (pages.h); 0: it has none. */
uint8_t partition_find_queue(enum store_table table);

#endif /* STATEMACHINE_HISTORY_H */
