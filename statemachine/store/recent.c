/* The live rows that were put since the last batch, in a tree for each table; see recent.h. */
#include "statemachine/store/recent.h"

#include <bsd/sys/tree.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "statemachine/store/failure.h"

/* Its key and value follow it. */
struct recent_row {
    RB_ENTRY(recent_row) tree;
    struct assent_bytes key, value;
    uint64_t key_hash, hash;
    bool stored; /* LMDB has an earlier version */
};
RB_HEAD(recent_tree, recent_row);

struct recent {
    struct live *live;
    struct cache *cache;
    uint64_t bytes;
    struct recent_tree tables[STORE_TABLE_NR];
    struct recent_row *last[STORE_TABLE_NR]; /* found by the last search; a row is often read, then put */
};

/* No key is empty, and the first byte often decides. */
static inline int compare_rows(const struct recent_row *a, const struct recent_row *b)
{
    return a->key.base[0] != b->key.base[0] ? a->key.base[0] - b->key.base[0] : bytes_compare(a->key, b->key);
}

RB_GENERATE_INTERNAL(recent_tree, recent_row, tree, compare_rows, __attribute__((unused)) static)

static struct recent_row *find_row(struct recent *recent, enum store_table table, struct assent_bytes key)
{
    struct recent_row **last = &recent->last[table];
    if (*last == NULL || !bytes_equal((*last)->key, key)) {
        struct recent_row probe;
        probe.key = key;
        *last = RB_FIND(recent_tree, &recent->tables[table], &probe);
    }
    return *last;
}

static const struct recent_row *seek_row(struct recent_tree *tree, struct assent_bytes from, bool forward)
{
    struct recent_row probe = {.key = from};
    if (from.size == 0)
        return forward ? RB_MIN(recent_tree, tree) : RB_MAX(recent_tree, tree);
    struct recent_row *next = RB_NFIND(recent_tree, tree, &probe);
    if (forward)
        return next;
    return next != NULL ? RB_PREV(recent_tree, tree, next) : RB_MAX(recent_tree, tree);
}

/* The copy is in no tree. */
static struct recent_row *copy_row(struct recent *recent, const struct recent_row *model)
{
    const size_t size = sizeof *model + model->key.size + model->value.size;
    struct recent_row *row = store_require_memory(malloc(size));
    uint8_t *bytes = (uint8_t *)(row + 1);
    *row = *model;
    row->key.base = memcpy(bytes, model->key.base, model->key.size);
    row->value.base = bytes + model->key.size;
    if (model->value.size > 0)
        memcpy(bytes + model->key.size, model->value.base, model->value.size);
    recent->bytes += size;
    return row;
}

static void drop_row(struct recent *recent, enum store_table table, struct recent_row *row)
{
    recent->bytes -= sizeof *row + row->key.size + row->value.size;
    recent->last[table] = NULL;
    RB_REMOVE(recent_tree, &recent->tables[table], row);
    free(row);
}

struct recent *recent_open(struct live *live, struct cache *cache)
{
    struct recent *recent = store_require_memory(calloc(1, sizeof *recent));
    recent->live = live;
    recent->cache = cache;
    return recent;
}

void recent_close(struct recent *recent)
{
    for (enum store_table table = 0; recent != NULL && table < STORE_TABLE_NR; table++)
        while (!RB_EMPTY(&recent->tables[table]))
            drop_row(recent, table, RB_MIN(recent_tree, &recent->tables[table]));
    free(recent);
}

void recent_write_back(struct recent *recent, const struct values *values)
{
    struct row_sum unused = {0};
    for (enum store_table table = 0; table < STORE_TABLE_NR; table++) {
        for (struct recent_row *row; (row = RB_MIN(recent_tree, &recent->tables[table])) != NULL;) {
            const bool existed = live_put(recent->live, table, row->key, row->value, &unused);
            cache_set(recent->cache, KEYSPACE_LIVE + table, row->key, value_copy(values, row->value),
                      existed);
            drop_row(recent, table, row);
        }
    }
    live_commit(recent->live);
}

uint64_t recent_measure_rows(const struct recent *recent)
{
    return recent->bytes;
}

bool recent_get(struct recent *recent, enum store_table table, struct assent_bytes key,
                struct assent_bytes *value)
{
    const struct recent_row *row = find_row(recent, table, key);
    if (row == NULL)
        return live_get(recent->live, table, key, value);
    *value = row->value;
    return true;
}

bool recent_seek(struct recent *recent, enum store_table table, struct assent_bytes from, bool forward,
                 struct assent_bytes *key, struct assent_bytes *value)
{
    const struct recent_row *row = seek_row(&recent->tables[table], from, forward);
    const bool stored = live_seek(recent->live, table, from, forward, key, value);
    if (row == NULL ||
        (stored && (forward ? bytes_compare(*key, row->key) : bytes_compare(row->key, *key)) < 0))
        return stored;
    *key = row->key;
    *value = row->value;
    return true;
}

void recent_put(struct recent *recent, enum store_table table, struct assent_bytes key,
                struct assent_bytes value, struct row_sum *sum)
{
    struct assent_bytes stored;
    struct recent_row *old = find_row(recent, table, key);
    struct recent_row row = {.key = key, .value = value};
    row.key_hash = old != NULL ? old->key_hash : totals_hash_key(table, key);
    row.hash = totals_hash_row(row.key_hash, value, value.size);
    row.stored = old != NULL ? old->stored : live_get(recent->live, table, key, &stored);
    if (old != NULL || row.stored)
        totals_remove_row(sum, old != NULL ? old->hash : totals_hash_row(row.key_hash, stored, stored.size));
    totals_add_row(sum, row.hash);
    if (old != NULL && old->value.size == value.size) {
        old->hash = row.hash;
        if (value.size > 0)
            memmove((uint8_t *)(old + 1) + key.size, value.base, value.size);
        return;
    }
    struct recent_row *copy = copy_row(recent, &row);
    if (old != NULL)
        drop_row(recent, table, old);
    RB_INSERT(recent_tree, &recent->tables[table], copy);
}

bool recent_delete(struct recent *recent, enum store_table table, struct assent_bytes key,
                   struct row_sum *sum)
{
    struct store_key copy; /* the key may lie in a page of LMDB that the deletion moves */
    struct row_sum unused = {0};
    struct recent_row *row = find_row(recent, table, key);
    bool stored = row == NULL || row->stored;
    if (stored) {
        key_init(&copy);
        key_tail(&copy, key);
        stored = live_delete(recent->live, table, key_bytes(&copy), row == NULL ? sum : &unused);
    }
    if (stored)
        cache_set(recent->cache, KEYSPACE_LIVE + table, key_bytes(&copy), NULL, true);
    if (row == NULL)
        return stored;
    totals_remove_row(sum, row->hash);
    drop_row(recent, table, row);
    return true;
}
