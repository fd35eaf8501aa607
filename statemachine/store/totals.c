/* Hashes of rows, and the stored form of the totals; see totals.h. */
#include "statemachine/store/totals.h"

#include <inttypes.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "statemachine/store/history.h"
#include "statemachine/store/row.h"

#define COUNTERS_FORMAT 1 /* of all of the database; what another format kept is built anew */

uint64_t totals_hash_key(enum store_table table, struct assent_bytes key)
{
    return XXH3_64bits_withSeed(key.base, key.size, (uint64_t)table + 1);
}

/* Not linear, so that two rows which exchange their values change the sum. */
uint64_t totals_hash_row(uint64_t key_hash, struct assent_bytes value, size_t size)
{
    const uint64_t mixed = htole64((key_hash + size) ^ XXH3_64bits(value.base, value.size));
    return XXH3_64bits(&mixed, sizeof mixed);
}

bool totals_check_scan(enum store_table table, struct row_sum found, struct row_sum expected, char *err,
                       size_t err_size)
{
    if (found.rows != expected.rows)
        snprintf(err, err_size, "a scan of table %d found %" PRIu64 " rows instead of %" PRIu64, (int)table,
                 found.rows, expected.rows);
    else if (found.hash != expected.hash)
        snprintf(err, err_size, "the rows of table %d do not match their hash", (int)table);
    return found.rows == expected.rows && found.hash == expected.hash;
}

void totals_encode_counters(const struct totals *t, uint8_t *out)
{
    struct row_writer w = {out, 0, TOTALS_COUNTERS_BYTES};
    row_put_u8(&w, COUNTERS_FORMAT);
    row_put_u64(&w, t->bytes);
    row_put_u64(&w, t->deleted_bytes);
    for (int i = 0; i < STORE_TABLE_NR; i++) {
        const bool grouped = partition_classify_table((enum store_table)i) == PARTITION_GROUPED;
        row_put_u64(&w, grouped ? t->history[i].rows : 0);
    }
}

bool totals_decode_counters(struct assent_bytes row, struct totals *t)
{
    if (row.size != TOTALS_COUNTERS_BYTES || row_take_u8(&row) != COUNTERS_FORMAT)
        return false;
    t->bytes = row_take_u64(&row);
    t->deleted_bytes = row_take_u64(&row);
    for (int i = 0; i < STORE_TABLE_NR; i++)
        t->history[i].rows = row_take_u64(&row);
    return true;
}

/* Only the sums that can have rows are stored, which keeps the row out of blob files. */
static void list_sums(struct totals *t, struct row_sum *sums[TOTALS_SUMS_NR])
{
    int n = 0;
    for (int i = 0; i < STORE_TABLE_NR; i++) {
        const enum partition partition = partition_classify_table((enum store_table)i);
        if (partition <= PARTITION_MIXED)
            sums[n++] = &t->live[i];
        if (partition >= PARTITION_MIXED)
            sums[n++] = &t->history[i];
    }
    assert(n == TOTALS_SUMS_NR);
}

void totals_encode_sums(struct totals *t, uint64_t index, uint64_t digest, uint8_t *out)
{
    struct row_sum *sums[TOTALS_SUMS_NR];
    struct row_writer w = {out, 0, TOTALS_SUMS_BYTES};
    list_sums(t, sums);
    row_put_u64(&w, index);
    row_put_u64(&w, digest);
    for (int i = 0; i < TOTALS_SUMS_NR; i++) {
        row_put_u64(&w, sums[i]->rows);
        row_put_u64(&w, sums[i]->hash);
    }
}

bool totals_decode_sums(struct assent_bytes row, struct totals *t, uint64_t *index, uint64_t *digest)
{
    struct row_sum *sums[TOTALS_SUMS_NR];
    if (row.size != TOTALS_SUMS_BYTES)
        return false;
    list_sums(t, sums);
    *index = row_take_u64(&row);
    *digest = row_take_u64(&row);
    for (int i = 0; i < TOTALS_SUMS_NR; i++) {
        sums[i]->rows = row_take_u64(&row);
        sums[i]->hash = row_take_u64(&row);
    }
    return true;
}
