/* The number of rows of each table, and an order-independent hash of them.
 *
 * Every change updates these totals, and every batch stores them.  A complete scan adds up its rows in the
 * same way, so it notices a row that is missing, extra or outdated, even if RocksDB reports no error.  The
 * hashes are stored and compared between nodes: they are a format. */
#ifndef STATEMACHINE_TOTALS_H
#define STATEMACHINE_TOTALS_H

#include "statemachine/store/store.h"

struct row_sum {
    uint64_t rows, hash;
};

struct totals {
    struct row_sum live[STORE_TABLE_NR], history[STORE_TABLE_NR];
    uint64_t bytes;         /* of all rows of history, uncompressed */
    uint64_t deleted_bytes; /* since the last compaction that the store asked for */
};

uint64_t totals_hash_key(enum store_table table, struct assent_bytes key);
/* `size` is that of the complete value, of which `value` may be a prefix. */
uint64_t totals_hash_row(uint64_t key_hash, struct assent_bytes value, size_t size);

static inline void totals_add_row(struct row_sum *sum, uint64_t hash)
{
    sum->rows++;
    sum->hash += hash;
}

static inline void totals_remove_row(struct row_sum *sum, uint64_t hash)
{
    sum->rows--;
    sum->hash -= hash;
}

/* Compare what a scan of a table found with the totals.  False: they differ, and `err` says how. */
bool totals_check_scan(enum store_table table, struct row_sum found, struct row_sum expected, char *err,
                       size_t err_size);

/* ---- the two stored rows ----
 *
 * Version 0.3 reads and writes only the counters, and so it can open this version's files until the feature
 * level rises.  The sums name their position in the log, which shows whether it has changed the state. */

#define TOTALS_SUMS_NR        (STORE_TABLE_NR + 3) /* three tables have both live rows and history */
#define TOTALS_COUNTERS_BYTES (1 + sizeof(uint64_t) * (2 + STORE_TABLE_NR))
#define TOTALS_SUMS_BYTES     (sizeof(uint64_t) * (2 + 2 * TOTALS_SUMS_NR))

void totals_encode_counters(const struct totals *t, uint8_t *out);
void totals_encode_sums(struct totals *t, uint64_t index, uint64_t digest, uint8_t *out);
/* False: another format.  The counters have the number of rows of grouped tables only. */
bool totals_decode_counters(struct assent_bytes row, struct totals *t);
bool totals_decode_sums(struct assent_bytes row, struct totals *t, uint64_t *index, uint64_t *digest);

#endif /* STATEMACHINE_TOTALS_H */
