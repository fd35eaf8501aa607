/* Finding and dividing the pages of a queue; see pages.h. */
#include "statemachine/store/pages.h"

#define PAGE_BYTES_MAX (ROCKS_BLOB_BYTES_MIN - 1)
/* A page that overflows is cut after this offset.  Rows that come slightly out of order still fit. */
#define CUT_BYTES (PAGE_BYTES_MAX - RECORD_ROW_HEAD_BYTES - PAGE_ROW_BYTES_MAX)

static bool find_page(struct cache *cache, struct cache_search search, struct page_position *at)
{
    search.prefix.size = 0;
    at->page = cache_find(cache, KEYSPACE_PAGES + at->table, &search, &at->bound);
    return at->page != NULL;
}

static struct assent_bytes view_page(const struct page_position *at)
{
    return at->page != NULL ? value_bytes(at->page) : (struct assent_bytes){NULL, 0};
}

bool pages_find_row(struct cache *cache, enum store_table table, struct assent_bytes key,
                    struct page_position *at)
{
    at->table = table;
    if (!find_page(cache, (struct cache_search){.from = key, .forward = true}, at)) {
        key_init(&at->bound);
        key_u8(&at->bound, (uint8_t)(key.base[0] + 1));
    }
    return record_find_row(view_page(at), key, &at->row);
}

/* The front becomes a new page.  Takes `page`, and gives the rest of it. */
static struct value *cut_page(struct cache *cache, const struct values *values, enum store_table table,
                              struct value *page)
{
    struct record_change front = {.record = value_bytes(page), .row.end = 1};
    while (front.row.end < CUT_BYTES)
        (void)record_read_next_row(front.record, &front.row);
    cache_set(cache, KEYSPACE_PAGES + table, front.row.suffix,
              value_copy(values, (struct assent_bytes){page->bytes, front.row.end}), false);
    front.row.start = 1;
    struct value *rest = record_apply_change(values, &front);
    value_drop(page);
    return rest;
}

void pages_change_row(struct cache *cache, const struct values *values, const struct page_position *at,
                      struct assent_bytes key, const struct assent_bytes *value)
{
    assert(value == NULL || key.size + value->size <= PAGE_ROW_BYTES_MAX);
    struct value *page =
        record_apply_change(values, &(struct record_change){view_page(at), key, at->row, value});
    if (page != NULL && page->size > PAGE_BYTES_MAX)
        page = cut_page(cache, values, at->table, page);
    cache_set(cache, KEYSPACE_PAGES + at->table, key_bytes(&at->bound), page, at->page != NULL);
}

bool pages_search(struct cache *cache, enum store_table table, uint8_t queue, struct cache_search search,
                  struct page_position *at)
{
    at->table = table;
    /* All searches from before the queue then skip its deleted pages through the same gap. */
    if (search.forward && (search.from.size == 0 || search.from.base[0] < queue))
        search.from = (struct assent_bytes){&queue, 1};
    const struct cache_search first = {
        .from = search.from, .forward = true, .scan = search.forward ? search.scan : NULL};
    struct store_key next;
    if (search.from.size > 0 && find_page(cache, first, at)) {
        if (record_search(view_page(at), &search.from, search.forward, &at->row))
            return true;
        if (search.forward) {
            next = at->bound;
            key_u8(&next, 0);
            search.from = key_bytes(&next);
        }
    } else if (search.forward) {
        return false;
    }
    return find_page(cache, search, at) && record_search(view_page(at), NULL, search.forward, &at->row);
}
