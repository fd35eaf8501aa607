/* The rows of a table's queue, which are added at its end and removed from its front, about nine to a key.
 *
 *   PAGES  bound   a packed record with whole keys: the rows above the previous page's bound, up to this one
 *
 * All keys of a queue begin with the same byte, and its last page has the next byte as its bound.  A page
 * stays too small for a blob file, which it would keep long after the payloads beside it have gone. */
#ifndef STATEMACHINE_PAGES_H
#define STATEMACHINE_PAGES_H

#include "statemachine/store/cache.h"
#include "statemachine/store/record.h"

/* Of a row's key and value together. */
#define PAGE_ROW_BYTES_MAX 200

/* A row and its page, which is borrowed from the cache. */
struct page_position {
    enum store_table table;
    struct store_key bound;
    struct value *page; /* NULL: it would be a new last page */
    struct packed_row row;
};

/* False: `at` is where the row would be. */
bool pages_find_row(struct cache *cache, enum store_table table, struct assent_bytes key,
                    struct page_position *at);
/* Put that row, or delete it if `value` is NULL.  The cache must not have been used in between. */
void pages_change_row(struct cache *cache, const struct values *values, const struct page_position *at,
                      struct assent_bytes key, const struct assent_bytes *value);
/* As cache_find(), except that the prefix is ignored.  `queue` is the first byte of the queue's keys. */
bool pages_search(struct cache *cache, enum store_table table, uint8_t queue, struct cache_search search,
                  struct page_position *at);

#endif /* STATEMACHINE_PAGES_H */
