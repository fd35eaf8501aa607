/* The rows that accumulate with time, in RocksDB behind the cache.  Results are held in `values`. */
#ifndef STATEMACHINE_HISTORY_H
#define STATEMACHINE_HISTORY_H

#include "statemachine/store/cache.h"

/* Stored with each batch. */
struct history_totals {
    uint64_t rows[STORE_TABLE_NR]; /* of grouped tables only */
    uint64_t bytes;                /* of all rows, uncompressed */
    uint64_t deleted_bytes;        /* since the last compaction that the store asked for */
};

struct history {
    struct cache *cache;
    struct values values;
    struct history_totals totals;
};

/* `size` NULL: read the whole value; else as store_get_prefix(). */
bool history_get(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes *value, size_t *size);
void history_put(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes value);
/* The same for a key above all others of its table, which saves a lookup.  `previous` is the largest of
 * them, or empty. */
void history_append(struct history *h, enum store_table table, struct assent_bytes previous,
                    struct assent_bytes key, struct assent_bytes value);
bool history_delete(struct history *h, enum store_table table, struct assent_bytes key);
/* The result may lack search->prefix, and then no row has it.  `value` may be NULL. */
bool history_find(struct history *h, enum store_table table, const struct cache_search *search,
                  struct store_key *key, struct assent_bytes *value);

/* ---- partition.c: which rows are history ---- */

enum partition {
    PARTITION_LIVE,
    PARTITION_MIXED, /* it depends on the key */
    PARTITION_HISTORY,
    PARTITION_GROUPED /* history, and rows whose keys begin with the same text are stored together */
};
enum partition partition_classify_table(enum store_table table);
bool partition_is_history(enum store_table table, struct assent_bytes key);

#endif /* STATEMACHINE_HISTORY_H */
