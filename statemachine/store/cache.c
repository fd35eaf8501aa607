/* The entries of the cache, in a hash table.  Clean ones are evicted oldest first. */
#include <stdlib.h>

#include "statemachine/store/cache_private.h"
#include "statemachine/store/failure.h"

#define BUCKETS_MIN 256
/* One of so many lookups that miss finds a new vacancy.  Among random keys, that search is wasted. */
#define MISSES_PER_SEARCH 256
/* Numbered rows are read in aligned runs of so many.  It divides 256. */
#define RUN_ROWS 64

/* RocksDB has no key between `lower` and `upper`, neither of which is included.  New timers and generated ids
 * increase, so they fall into this range and need no lookup.  Writing them raises `lower`. */
struct vacancy {
    uint32_t misses;
    struct full_key lower, upper;
};

static inline int compare_entries(const struct cache_entry *a, const struct cache_entry *b)
{
    return bytes_compare(a->key, b->key);
}

RB_GENERATE_INTERNAL(cache_tree, cache_entry, tree, compare_entries, __attribute__((unused)) static)

/* ---- the hash table ---- */

static struct cache_entry **select_bucket(const struct cache *cache, uint64_t hash)
{
    return &cache->buckets[hash & (cache->buckets_n - 1)];
}

static void add_to_bucket(struct cache *cache, struct cache_entry *e)
{
    struct cache_entry **bucket = select_bucket(cache, e->hash);
    e->next = *bucket;
    *bucket = e;
}

static void grow_buckets(struct cache *cache)
{
    struct cache_entry **old = cache->buckets;
    const size_t old_n = cache->buckets_n;
    cache->buckets_n = old_n > 0 ? 2 * old_n : BUCKETS_MIN;
    cache->buckets = store_require_memory(calloc(cache->buckets_n, sizeof(void *)));
    for (size_t i = 0; i < old_n; i++) {
        for (struct cache_entry *e = old[i], *next; e != NULL; e = next) {
            next = e->next;
            add_to_bucket(cache, e);
        }
    }
    free(old);
}

struct cache *cache_open(struct rocks *rocks, const struct rocks_snapshot *snapshot, struct values *values,
                         uint64_t clean_bytes_max)
{
    struct cache *cache = store_require_memory(calloc(1, sizeof *cache));
    cache->rocks = rocks;
    cache->snapshot = snapshot;
    cache->values = values;
    cache->clean_bytes_max = clean_bytes_max;
    grow_buckets(cache);
    TAILQ_INIT(&cache->clean);
    for (int i = 0; i < KEYSPACE_NR; i++)
        TAILQ_INIT(&cache->keyspaces[i].dirty);
    return cache;
}

void cache_close(struct cache *cache)
{
    if (cache == NULL)
        return;
    cache_close_iterators(cache);
    for (size_t i = 0; i < cache->buckets_n; i++) {
        for (struct cache_entry *e = cache->buckets[i], *next; e != NULL; e = next) {
            next = e->next;
            value_drop(e->value);
            free(e);
        }
    }
    for (int i = 0; i < KEYSPACE_NR; i++) {
        free(cache->keyspaces[i].seeks);
        free(cache->keyspaces[i].vacancy);
    }
    free(cache->buckets);
    free(cache);
}

/* ---- entries ---- */

static uint64_t measure_entry(const struct cache_entry *e)
{
    return sizeof *e + e->key.size + (e->value != NULL ? sizeof *e->value + e->value->size : 0);
}

static struct cache_list *select_list(struct cache *cache, const struct cache_entry *e)
{
    return e->dirty ? &cache->keyspaces[e->key.base[0]].dirty : &cache->clean;
}

static void link_entry(struct cache *cache, struct cache_entry *e)
{
    struct cache_list *list = select_list(cache, e);
    TAILQ_INSERT_TAIL(list, e, list);
    *(e->dirty ? &cache->dirty_bytes : &cache->clean_bytes) += measure_entry(e);
}

static void unlink_entry(struct cache *cache, struct cache_entry *e)
{
    struct cache_list *list = select_list(cache, e);
    TAILQ_REMOVE(list, e, list);
    *(e->dirty ? &cache->dirty_bytes : &cache->clean_bytes) -= measure_entry(e);
}

/* The new entry is in no list. */
static struct cache_entry *create_entry(struct cache *cache, struct assent_bytes key)
{
    struct cache_entry *e = store_require_memory(malloc(sizeof *e + key.size));
    *e = (struct cache_entry){.hash = store_hash(key, 0), .key.size = key.size};
    e->key.base = memcpy(e + 1, key.base, key.size);
    if (2 * ++cache->entries_n > cache->buckets_n)
        grow_buckets(cache);
    add_to_bucket(cache, e);
    cache->keyspaces[key.base[0]].last = e;
    return e;
}

/* The entry must be in no list. */
static void destroy_entry(struct cache *cache, struct cache_entry *e)
{
    struct keyspace *keyspace = &cache->keyspaces[e->key.base[0]];
    struct cache_entry **link = select_bucket(cache, e->hash);
    while (*link != e)
        link = &(*link)->next;
    *link = e->next;
    cache->entries_n--;
    if (e->ordered)
        RB_REMOVE(cache_tree, &keyspace->tree, e);
    if (keyspace->last == e)
        keyspace->last = NULL;
    value_drop(e->value);
    free(e);
}

static void evict_entries(struct cache *cache)
{
    struct cache_entry *e = TAILQ_FIRST(&cache->clean);
    while (e != NULL && cache->clean_bytes > cache->clean_bytes_max) {
        struct cache_entry *next = TAILQ_NEXT(e, list);
        unlink_entry(cache, e);
        destroy_entry(cache, e);
        e = next;
    }
}

struct cache_entry *cache_add_entry(struct cache *cache, struct assent_bytes key, struct value *value)
{
    evict_entries(cache);
    struct cache_entry *e = create_entry(cache, key);
    e->value = value;
    e->stored = value != NULL;
    link_entry(cache, e);
    return e;
}

static struct cache_entry *look_up_entry(struct cache *cache, struct assent_bytes key)
{
    const uint64_t hash = store_hash(key, 0);
    struct cache_entry *e = *select_bucket(cache, hash);
    while (e != NULL && (e->hash != hash || !bytes_equal(e->key, key)))
        e = e->next;
    if (e != NULL)
        cache->keyspaces[key.base[0]].last = e;
    return e;
}

struct cache_entry *cache_find_entry(struct cache *cache, struct assent_bytes key)
{
    struct cache_entry *last = cache->keyspaces[key.base[0]].last;
    return last != NULL && bytes_equal(last->key, key) ? last : look_up_entry(cache, key);
}

struct cache_entry *cache_step_entry(struct cache_entry *e, bool forward)
{
    return forward ? RB_NEXT(cache_tree, NULL, e) : RB_PREV(cache_tree, NULL, e);
}

struct cache_entry *cache_seek_entry(struct keyspace *keyspace, struct assent_bytes from, bool forward)
{
    struct cache_entry probe = {.key = from}, *e = TAILQ_LAST(&keyspace->dirty, cache_list);
    for (; e != NULL && !e->ordered; e = TAILQ_PREV(e, cache_list, list)) {
        e->ordered = true;
        RB_INSERT(cache_tree, &keyspace->tree, e);
    }
    e = RB_NFIND(cache_tree, &keyspace->tree, &probe);
    if (forward)
        return e;
    return e != NULL ? cache_step_entry(e, false) : RB_MAX(cache_tree, &keyspace->tree);
}

/* ---- vacancies ---- */

static bool is_vacant(const struct vacancy *v, struct assent_bytes key)
{
    return v != NULL && bytes_compare(key, view_key(&v->lower)) > 0 &&
           bytes_compare(key, view_key(&v->upper)) < 0;
}

static void note_miss(struct cache *cache, struct assent_bytes key)
{
    struct keyspace *keyspace = &cache->keyspaces[key.base[0]];
    if (keyspace->vacancy == NULL)
        keyspace->vacancy = store_require_memory(calloc(1, sizeof *keyspace->vacancy));
    if (keyspace->vacancy->misses++ % MISSES_PER_SEARCH != 0)
        return;
    const uint8_t end = (uint8_t)(key.base[0] + 1);
    struct value *next =
        rocks_find_next_key(cache->rocks, key, (struct assent_bytes){&end, 1}, cache->values);
    if (next == NULL)
        return;
    copy_key(&keyspace->vacancy->lower, key);
    copy_key(&keyspace->vacancy->upper, value_bytes(next));
    value_drop(next);
}

/* ---- reads and writes ---- */

/* A command uses the same record many times in a row.  Recognizing it needs no copy of the key. */
static struct cache_entry *match_last_entry(const struct cache *cache, unsigned keyspace,
                                            struct assent_bytes key)
{
    assert(keyspace < KEYSPACE_NR);
    struct cache_entry *e = cache->keyspaces[keyspace].last;
    return e != NULL && bytes_equal((struct assent_bytes){e->key.base + 1, e->key.size - 1}, key) ? e : NULL;
}

struct value *cache_get(struct cache *cache, unsigned keyspace, struct assent_bytes key)
{
    struct full_key full;
    const struct cache_entry *e = match_last_entry(cache, keyspace, key);
    if (e != NULL)
        return e->value;
    key = full_key_make(&full, keyspace, key);
    e = look_up_entry(cache, key);
    if (e != NULL)
        return e->value;
    if (is_vacant(cache->keyspaces[keyspace].vacancy, key))
        return cache_add_entry(cache, key, NULL)->value;
    struct value *value = rocks_get(cache->rocks, cache->snapshot, key, cache->values);
    if (value == NULL && cache->snapshot == NULL)
        note_miss(cache, key);
    return cache_add_entry(cache, key, value)->value;
}

/* Stops at a value in a blob file, for which a step saves nothing. */
static void read_run(struct cache *cache, struct assent_bytes key)
{
    struct full_key lower, upper;
    copy_key(&lower, key);
    lower.bytes[key.size - 1] &= (uint8_t)~(RUN_ROWS - 1);
    copy_key(&upper, key);
    upper.bytes[key.size - 1] |= RUN_ROWS - 1;
    upper.bytes[upper.size++] = 0;
    struct rocks_iterator *it =
        rocks_open_iterator(cache->rocks, cache->snapshot, view_key(&lower), view_key(&upper));
    for (bool found = rocks_seek(it, view_key(&lower), true);
         found && rocks_read_value(it).size < ROCKS_BLOB_BYTES_MIN; found = rocks_step(it, true))
        if (cache_find_entry(cache, rocks_read_key(it)) == NULL)
            (void)cache_add_entry(cache, rocks_read_key(it), value_copy(cache->values, rocks_read_value(it)));
    rocks_close_iterator(it);
}

/* Was the row with the previous or the next number used lately? */
static bool has_neighbour(struct cache *cache, struct assent_bytes key)
{
    struct full_key other;
    copy_key(&other, key);
    other.bytes[key.size - 1] ^= 1;
    return cache_find_entry(cache, view_key(&other)) != NULL;
}

struct value *cache_get_numbered(struct cache *cache, unsigned keyspace, struct assent_bytes key)
{
    struct full_key full;
    const struct cache_entry *e = cache_find_entry(cache, full_key_make(&full, keyspace, key));
    if (e != NULL)
        return e->value;
    struct value *value = cache_get(cache, keyspace, key);
    if (value == NULL || value->size >= ROCKS_BLOB_BYTES_MIN || !has_neighbour(cache, view_key(&full)))
        return value;
    read_run(cache, view_key(&full));
    return cache_get(cache, keyspace, key); /* the run may have evicted it */
}

void cache_assume_absent(struct cache *cache, unsigned keyspace, struct assent_bytes key)
{
    struct full_key full;
    key = full_key_make(&full, keyspace, key);
    const struct cache_entry *e = cache_find_entry(cache, key);
    assert(e == NULL || e->value == NULL);
    if (e == NULL)
        (void)cache_add_entry(cache, key, NULL);
}

void cache_set(struct cache *cache, unsigned keyspace, struct assent_bytes key, struct value *value,
               bool may_exist)
{
    struct full_key full;
    assert(cache->snapshot == NULL);
    struct cache_entry *e = match_last_entry(cache, keyspace, key);
    struct keyspace *k = &cache->keyspaces[keyspace];
    if (e == NULL)
        e = look_up_entry(cache, full_key_make(&full, keyspace, key));
    if (e == NULL) {
        e = create_entry(cache, view_key(&full));
        e->stored = may_exist;
        e->dirty = true;
        link_entry(cache, e);
    } else if (!e->dirty) {
        unlink_entry(cache, e);
        e->dirty = true;
        link_entry(cache, e);
    } else if (e->staged) {
        e->staged = false;
        cache->staged_bytes -= measure_entry(e);
    }
    if (value != NULL && e->value == NULL && k->seeks != NULL)
        seeks_note_key(k->seeks, e->key);
    cache->dirty_bytes -= measure_entry(e);
    value_drop(e->value);
    e->value = value;
    cache->dirty_bytes += measure_entry(e);
    if (value == NULL && !e->stored) {
        unlink_entry(cache, e);
        destroy_entry(cache, e);
    }
}

void cache_report_damage(const struct cache *cache, const char *why)
{
    rocks_report_damage(cache->rocks, why);
}

uint64_t cache_measure_changes(const struct cache *cache)
{
    return cache->dirty_bytes - cache->staged_bytes;
}

/* In the order of the keys, because RocksDB inserts neighbouring keys faster. */
static void stage_keyspace(struct cache *cache, struct keyspace *keyspace)
{
    struct cache_entry *e = cache_seek_entry(keyspace, (struct assent_bytes){NULL, 0}, true);
    for (keyspace->staged_n = 0; e != NULL; e = cache_step_entry(e, true), keyspace->staged_n++) {
        rocks_stage(cache->rocks, e->key, e->value);
        e->staged = e->stored = true;
    }
}

/* RocksDB has the batch now.  An entry that has changed since stays dirty, but is not vacant either. */
static void clean_keyspace(struct cache *cache, struct keyspace *keyspace)
{
    /* A large batch may displace only half of the clean entries.  Its newest ones are those of open
     * transactions, in every keyspace. */
    uint64_t left = keyspace->staged_n;
    const uint64_t kept = left * (cache->clean_bytes_max / 2) / (cache->staged_bytes + 1);
    RB_INIT(&keyspace->tree);
    for (struct cache_entry *e = TAILQ_FIRST(&keyspace->dirty), *next; e != NULL;
         e = next, left -= left > 0) {
        next = TAILQ_NEXT(e, list);
        e->ordered = false;
        if (e->stored && is_vacant(keyspace->vacancy, e->key))
            copy_key(&keyspace->vacancy->lower, e->key);
        if (!e->staged)
            continue;
        unlink_entry(cache, e);
        e->dirty = e->staged = false;
        /* LMDB serves the live state, and nobody looks up the keys of indexes. */
        if (left <= kept && e->key.base[0] >= KEYSPACE_HISTORY && e->value != NULL && e->value->size > 0)
            link_entry(cache, e);
        else
            destroy_entry(cache, e);
    }
}

static void clean_entries(struct cache *cache)
{
    for (int i = 0; i < KEYSPACE_NR; i++)
        clean_keyspace(cache, &cache->keyspaces[i]);
    cache->staged_bytes = 0;
    cache->writes = false;
    cache->generation++;
    cache_close_iterators(cache);
    evict_entries(cache);
}

void cache_finish_write_back(struct cache *cache, bool wait)
{
    if (cache->writes && rocks_finish_write(cache->rocks, wait))
        clean_entries(cache);
}

void cache_write_back(struct cache *cache, bool wait)
{
    cache_finish_write_back(cache, true);
    for (int i = 0; i < KEYSPACE_NR; i++)
        stage_keyspace(cache, &cache->keyspaces[i]);
    cache->staged_bytes = cache->dirty_bytes;
    cache->writes = true;
    if (!wait) {
        rocks_start_write(cache->rocks);
        return;
    }
    rocks_write(cache->rocks);
    clean_entries(cache);
}
