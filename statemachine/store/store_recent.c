/* A hash table of bounded size.  Its rows lie one behind the other in the order of their first change, so
 * that those of a transaction are neighbours; their memory is given back as a whole. */
#include "statemachine/store/store_recent.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SLOTS    8192u
#define ROWS_MAX (SLOTS / 2)
/* Rows are known by their places in units of so many bytes; place 0 is nobody's. */
#define UNIT   32u
#define PLACES 65536u
/* A larger value gains nothing here: it is written once. */
#define VALUE_MAX 4096u
static_assert((SLOTS & (SLOTS - 1)) == 0 && PLACES - 1 == UINT16_MAX, "a mask, and places of 16 bits");
static_assert(UNIT % _Alignof(struct recent_row) == 0, "places are aligned");

struct recent {
    uint32_t rows_n;
    uint32_t used;                                        /* units */
    uint16_t first[STORE_TABLE_NR], last[STORE_TABLE_NR]; /* changed ones; 0: none */
    uint16_t slots[SLOTS];
    _Alignas(64) uint8_t room[PLACES * UNIT];
};

struct recent *recent_open(void)
{
    struct recent *r = aligned_alloc(64, sizeof(struct recent)); /* untouched pages take no memory */
    if (r != NULL)
        memset(r, 0, offsetof(struct recent, room));
    if (r != NULL)
        r->used = 1;
    return r;
}

void recent_close(struct recent *r)
{
    free(r);
}

bool recent_keeps(enum store_table table)
{
    return table == STORE_TXNS || table == STORE_BRANCHES || table == STORE_TXN_INDEX ||
           table == STORE_WORK || table == STORE_STATISTICS;
}

static struct recent_row *row_at(const struct recent *r, uint16_t place)
{
    return (struct recent_row *)(uintptr_t)(r->room + (size_t)place * UNIT);
}

/* The row's slot, or the free one where it would be. */
static uint32_t slot_of(const struct recent *r, enum store_table table, struct assent_bytes key,
                        uint64_t hash)
{
    uint32_t at = (uint32_t)hash & (SLOTS - 1);
    for (; r->slots[at] != 0; at = (at + 1) & (SLOTS - 1)) {
        const struct recent_row *row = row_at(r, r->slots[at]);
        if (row->hash == hash && row->table == table && row->key_size == key.size &&
            memcmp(row->key, key.base, key.size) == 0)
            break;
    }
    return at;
}

static uint64_t hash_of(enum store_table table, struct assent_bytes key)
{
    return store_hash(key, (uint64_t)table + 1);
}

/* NULL: it is not here. */
static struct recent_row *find(const struct recent *r, enum store_table table, struct assent_bytes key)
{
    if (r->rows_n == 0)
        return NULL;
    uint16_t place = r->slots[slot_of(r, table, key, hash_of(table, key))];
    return place != 0 ? row_at(r, place) : NULL;
}

enum recent_state recent_get(const struct recent *r, enum store_table table, struct assent_bytes key,
                             struct assent_bytes *value)
{
    const struct recent_row *row = find(r, table, key);
    if (row == NULL)
        return RECENT_UNKNOWN;
    *value = (struct assent_bytes){row->value, row->value_size};
    return (enum recent_state)row->state;
}

/* Room for `size` bytes; NULL: there is none. */
static uint8_t *take(struct recent *r, size_t size)
{
    const size_t units = (size + UNIT - 1) / UNIT;
    if (units > PLACES - r->used)
        return NULL;
    uint8_t *at = r->room + (size_t)r->used * UNIT;
    r->used += (uint32_t)units;
    return at;
}

/* A new row with the first version of its value behind its key; NULL: there is no room. */
static struct recent_row *row_new(struct recent *r, enum store_table table, struct assent_bytes key,
                                  size_t size, uint64_t hash, uint32_t slot)
{
    const uint32_t place = r->used;
    if (r->rows_n == ROWS_MAX)
        return NULL;
    struct recent_row *row = (void *)take(r, sizeof *row + key.size + size);
    if (row == NULL)
        return NULL;
    *row = (struct recent_row){.hash = hash, .key_size = (uint16_t)key.size, .table = (uint8_t)table};
    memcpy(row->key, key.base, key.size);
    r->slots[slot] = (uint16_t)place;
    r->rows_n++;
    return row;
}

static void change(struct recent *r, struct recent_row *row, enum recent_state state)
{
    row->state = (uint8_t)state;
    if (row->listed)
        return;
    const uint16_t place = (uint16_t)((size_t)((uint8_t *)row - r->room) / UNIT);
    row->listed = true;
    row->next = 0;
    *(r->first[row->table] != 0 ? &row_at(r, r->last[row->table])->next : &r->first[row->table]) = place;
    r->last[row->table] = place;
}

bool recent_put(struct recent *r, enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    const uint64_t hash = hash_of(table, key);
    const uint32_t slot = slot_of(r, table, key, hash);
    const bool here = r->slots[slot] != 0;
    if (value.size > VALUE_MAX)
        return false;
    struct recent_row *row =
        here ? row_at(r, r->slots[slot]) : row_new(r, table, key, value.size, hash, slot);
    if (row == NULL)
        return false;
    uint8_t *to = !here ? row->key + key.size : (uint8_t *)(uintptr_t)row->value;
    if (here && value.size > row->value_size) /* else the last version's room does */
        to = take(r, value.size);
    if (to == NULL && value.size > 0)
        return false;
    if (value.size > 0)
        memmove(to, value.base, value.size);
    row->value = to;
    row->value_size = (uint32_t)value.size;
    change(r, row, RECENT_PUT);
    return true;
}

bool recent_del(struct recent *r, enum store_table table, struct assent_bytes key)
{
    struct recent_row *row = find(r, table, key);
    if (row == NULL)
        return false;
    row->value = NULL;
    row->value_size = 0;
    change(r, row, RECENT_GONE);
    return true;
}

void recent_forget(struct recent *r, enum store_table table, struct assent_bytes key)
{
    struct recent_row *row = find(r, table, key);
    if (row != NULL)
        row->state = RECENT_UNKNOWN;
}

const struct recent_row *recent_take(struct recent *r, enum store_table table, enum recent_state *state)
{
    while (r->first[table] != 0) {
        struct recent_row *row = row_at(r, r->first[table]);
        r->first[table] = row->next;
        row->listed = false;
        *state = (enum recent_state)row->state;
        if (*state == RECENT_UNKNOWN)
            continue;
        row->state = *state == RECENT_PUT ? RECENT_SAME : RECENT_UNKNOWN;
        return row;
    }
    return NULL;
}

uint32_t recent_rows(const struct recent *r)
{
    return r->rows_n;
}

void recent_clear(struct recent *r)
{
    if (r->rows_n == 0)
        return;
    r->rows_n = 0;
    r->used = 1;
    memset(r->first, 0, sizeof r->first);
    memset(r->slots, 0, sizeof r->slots);
}
