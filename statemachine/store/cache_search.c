/* Ordered searches in the cache, merged with RocksDB.
 *
 * Timers and other queues are deleted from the front, and RocksDB steps over each deleted key until a
 * compaction drops it.  So a seek remembers the range that it found empty, as a gap.  The next seek into that
 * range starts at its far edge, and needs RocksDB only if the row there has gone. */
#include <stdlib.h>

#include "statemachine/store/cache_private.h"
#include "statemachine/store/failure.h"

/* Of one keyspace.  Gaps that were never used again replace each other, so that lookups of random keys do
 * not displace the gaps of queues. */
#define GAPS_MAX   16
#define UNUSED_MAX 4

/* No key has a value between `from` and `edge`.  A forward gap includes `from`; none includes `edge`.
 *
 * A key that is put into a gap splits it.  A search asks RocksDB only for the keys before the next gap, and
 * joins the two if there are none.  So keys that come and go among deleted ones do not lose the gap. */
struct gap {
    bool forward, reused;
    uint64_t used_at;
    struct full_key from, edge;
};

struct cache_scan {
    struct rocks_iterator *iterator; /* NULL: closed */
    uint64_t generation;
    bool forward, valid;
    struct full_key lower, upper;
    struct full_key target; /* the iterator is at the nearest key from here */
};

struct seeks {
    uint64_t clock;
    uint32_t gaps_n;
    struct gap gaps[GAPS_MAX];
    struct cache_scan scans[2]; /* backward, forward */
};

/* A search with whole keys. */
struct range {
    struct full_key lower, upper, from;
    bool forward;
};

/* Positive if a search in this direction reaches `a` after `b`. */
static int compare_along(struct assent_bytes a, struct assent_bytes b, bool forward)
{
    return forward ? bytes_compare(a, b) : bytes_compare(b, a);
}

/* Would a search from `from` consider `key`? */
static bool is_ahead(struct assent_bytes key, struct assent_bytes from, bool forward)
{
    return (bytes_compare(key, from) >= 0) == forward;
}

/* Make `from` the start of a search that begins with `key`, or just after it. */
static void start_at(struct full_key *from, struct assent_bytes key, bool forward, bool included)
{
    copy_key(from, key);
    if (forward != included)
        from->bytes[from->size++] = 0;
}

static bool is_in_range(const struct range *r, struct assent_bytes key)
{
    return bytes_compare(key, view_key(&r->lower)) >= 0 && bytes_compare(key, view_key(&r->upper)) < 0;
}

/* ---- RocksDB ---- */

static void close_iterator(struct cache_scan *scan)
{
    if (scan->iterator != NULL)
        rocks_close_iterator(scan->iterator);
    scan->iterator = NULL;
}

void cache_close_scan(struct cache_scan *scan)
{
    if (scan != NULL)
        close_iterator(scan);
    free(scan);
}

void cache_close_iterators(struct cache *cache)
{
    for (int i = 0; i < KEYSPACE_NR; i++)
        for (int k = 0; k < 2 && cache->keyspaces[i].seeks != NULL; k++)
            close_iterator(&cache->keyspaces[i].seeks->scans[k]);
}

/* Returns whether the iterator was open already. */
static bool prepare_scan(const struct cache *cache, struct cache_scan *scan, const struct range *r)
{
    if (scan->iterator != NULL && scan->generation == cache->generation && scan->forward == r->forward &&
        bytes_equal(view_key(&scan->lower), view_key(&r->lower)) &&
        bytes_equal(view_key(&scan->upper), view_key(&r->upper)))
        return true;
    close_iterator(scan);
    scan->generation = cache->generation;
    scan->forward = r->forward;
    copy_key(&scan->lower, view_key(&r->lower));
    copy_key(&scan->upper, view_key(&r->upper));
    scan->iterator =
        rocks_open_iterator(cache->rocks, cache->snapshot, view_key(&scan->lower), view_key(&scan->upper));
    return false;
}

/* Move the scan to the key of RocksDB that is nearest to r->from.  False: there is none. */
static bool move_scan(const struct cache *cache, struct cache_scan *scan, const struct range *r)
{
    struct full_key next = {.size = 0};
    const struct assent_bytes from = view_key(&r->from);
    if (prepare_scan(cache, scan, r) && compare_along(from, view_key(&scan->target), r->forward) >= 0) {
        if (!scan->valid || is_ahead(rocks_read_key(scan->iterator), from, r->forward))
            return scan->valid;
        start_at(&next, rocks_read_key(scan->iterator), r->forward, false);
    }
    copy_key(&scan->target, from);
    scan->valid = bytes_equal(view_key(&next), from) ? rocks_step(scan->iterator, r->forward)
                                                     : rocks_seek(scan->iterator, from, r->forward);
    return scan->valid;
}

/* The nearest key that has a value, in the cache or in RocksDB.  Advances r->from past deleted keys. */
static struct cache_entry *merge_sources(struct cache *cache, struct cache_scan *scan, struct range *r)
{
    struct keyspace *keyspace = &cache->keyspaces[r->lower.bytes[0]];
    struct cache_entry *e = cache_seek_entry(keyspace, view_key(&r->from), r->forward);
    bool stored = move_scan(cache, scan, r);
    for (; e != NULL && is_in_range(r, e->key); e = cache_step_entry(e, r->forward)) {
        const int order = stored ? compare_along(e->key, rocks_read_key(scan->iterator), r->forward) : -1;
        if (order > 0)
            break;
        if (e->value != NULL)
            return e;
        if (order == 0) {
            start_at(&r->from, e->key, r->forward, false);
            stored = move_scan(cache, scan, r);
        }
    }
    if (!stored)
        return NULL;
    e = cache_find_entry(cache, rocks_read_key(scan->iterator));
    if (e != NULL)
        return e;
    struct value *value = value_copy(cache->values, rocks_read_value(scan->iterator));
    return cache_add_entry(cache, rocks_read_key(scan->iterator), value);
}

/* ---- gaps ---- */

/* The gap that covers the start of the search and reaches farthest; NULL: none does. */
static struct gap *find_gap(struct seeks *seeks, const struct range *r)
{
    struct gap *best = NULL;
    const struct assent_bytes from = view_key(&r->from);
    for (struct gap *g = seeks->gaps; g < seeks->gaps + seeks->gaps_n; g++)
        if (g->forward == r->forward && is_ahead(view_key(&g->edge), from, r->forward) &&
            compare_along(from, view_key(&g->from), r->forward) >= 0 &&
            (best == NULL || compare_along(view_key(&g->edge), view_key(&best->edge), r->forward) > 0))
            best = g;
    if (best != NULL) {
        best->reused = true;
        best->used_at = ++seeks->clock;
    }
    return best;
}

/* The nearest one that begins within the rest of the search.  One that was never used again is not worth a
 * new iterator. */
static struct gap *find_next_gap(struct seeks *seeks, const struct range *r)
{
    struct gap *next = NULL;
    struct assent_bytes end = view_key(r->forward ? &r->upper : &r->lower);
    for (struct gap *g = seeks->gaps; g < seeks->gaps + seeks->gaps_n; g++) {
        const struct assent_bytes from = view_key(&g->from);
        if (g->reused && g->forward == r->forward &&
            compare_along(from, view_key(&r->from), r->forward) > 0 &&
            compare_along(from, end, r->forward) < 0) {
            next = g;
            end = from;
        }
    }
    return next;
}

static void add_gap(struct seeks *seeks, struct assent_bytes from, struct assent_bytes edge, bool forward)
{
    struct gap *oldest = seeks->gaps, *oldest_unused = NULL;
    uint32_t unused = 0;
    for (struct gap *g = seeks->gaps; g < seeks->gaps + seeks->gaps_n; g++) {
        unused += !g->reused;
        if (g->used_at < oldest->used_at)
            oldest = g;
        if (!g->reused && (oldest_unused == NULL || g->used_at < oldest_unused->used_at))
            oldest_unused = g;
    }
    struct gap *g = oldest;
    if (oldest_unused != NULL && unused >= UNUSED_MAX)
        g = oldest_unused;
    else if (seeks->gaps_n < GAPS_MAX)
        g = &seeks->gaps[seeks->gaps_n++];
    g->forward = forward;
    g->reused = false;
    g->used_at = ++seeks->clock;
    copy_key(&g->from, from);
    copy_key(&g->edge, edge);
}

void seeks_note_key(struct seeks *seeks, struct assent_bytes key)
{
    struct full_key from;
    for (struct gap *g = seeks->gaps; g < seeks->gaps + seeks->gaps_n; g++) {
        if (compare_along(key, view_key(&g->edge), g->forward) >= 0 ||
            !is_ahead(key, view_key(&g->from), g->forward))
            continue;
        if (!g->reused) {
            copy_key(&g->edge, key);
            continue;
        }
        copy_key(&from, view_key(&g->from));
        start_at(&g->from, key, g->forward, false);
        g->used_at = ++seeks->clock;
        add_gap(seeks, view_key(&from), key, g->forward);
    }
}

/* ---- searches ---- */

/* False: the range has nothing left to search. */
static bool make_range(struct range *r, unsigned keyspace, const struct cache_search *search)
{
    r->forward = search->forward;
    copy_key(&r->upper, full_key_make(&r->lower, keyspace, search->prefix));
    r->upper.size = (uint32_t)key_increment(r->upper.bytes, r->upper.size);
    const struct assent_bytes from = full_key_make(&r->from, keyspace, search->from);
    const struct assent_bytes start = view_key(r->forward ? &r->lower : &r->upper);
    const struct assent_bytes end = view_key(r->forward ? &r->upper : &r->lower);
    if (search->from.size == 0 || compare_along(from, start, r->forward) < 0)
        copy_key(&r->from, start);
    return compare_along(view_key(&r->from), end, r->forward) < 0;
}

static struct cache_scan *select_scan(struct seeks *seeks, const struct cache_search *search)
{
    if (search->scan == NULL)
        return &seeks->scans[search->forward];
    if (*search->scan == NULL)
        *search->scan = store_require_memory(calloc(1, sizeof **search->scan));
    return *search->scan;
}

static struct cache_entry *search_before_gap(struct cache *cache, struct cache_scan *scan, struct range r,
                                             const struct gap *next)
{
    copy_key(r.forward ? &r.upper : &r.lower, view_key(&next->from));
    return merge_sources(cache, scan, &r);
}

static struct cache_entry *search_range(struct cache *cache, struct seeks *seeks, struct range *r,
                                        const struct cache_search *search)
{
    struct full_key from;
    struct cache_entry *e;
    struct gap *gap = find_gap(seeks, r);
    copy_key(&from, view_key(&r->from));
    for (struct gap *next;; gap = next) {
        if (gap != NULL) {
            if (!is_in_range(r, view_key(&gap->edge)))
                return NULL;
            if ((e = cache_find_entry(cache, view_key(&gap->edge))) != NULL && e->value != NULL)
                return e;
            start_at(&r->from, view_key(&gap->edge), r->forward, true);
        }
        struct cache_scan *scan = select_scan(seeks, search);
        next = find_next_gap(seeks, r);
        e = next != NULL ? search_before_gap(cache, scan, *r, next) : merge_sources(cache, scan, r);
        if (e != NULL || next == NULL)
            break;
        copy_key(&next->from, view_key(gap != NULL ? &gap->from : &from));
        next->used_at = ++seeks->clock;
        if (gap != NULL) /* it is now part of the next one */
            gap->reused = false;
    }
    const struct assent_bytes edge = e != NULL ? e->key : view_key(r->forward ? &r->upper : &r->lower);
    if (gap != NULL)
        copy_key(&gap->edge, edge);
    else if (search->scan == NULL || e == NULL)
        add_gap(seeks, view_key(&from), edge, r->forward);
    return e;
}

struct value *cache_find(struct cache *cache, unsigned keyspace, const struct cache_search *search,
                         struct store_key *key)
{
    struct range r;
    if (!make_range(&r, keyspace, search))
        return NULL;
    struct keyspace *k = &cache->keyspaces[keyspace];
    if (k->seeks == NULL)
        k->seeks = store_require_memory(calloc(1, sizeof *k->seeks));
    struct cache_entry *e = search_range(cache, k->seeks, &r, search);
    if (e == NULL)
        return NULL;
    k->last = e;
    key_init(key);
    key_tail(key, (struct assent_bytes){e->key.base + 1, e->key.size - 1});
    return e->value;
}
