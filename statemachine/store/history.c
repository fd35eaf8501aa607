/* How the rows of history become keys of RocksDB.
 *
 * RocksDB's cost is per key, so all rows of one transaction or event in a table are one record.  Their group
 * is the key up to and including its first zero byte, or the whole key if it has none.  A group that outgrows
 * a record is spilled: each row gets its own key.
 *
 *   HISTORY  key     the value, in tables that are not grouped
 *   HISTORY  group   PACKED, then in key order: u16 suffix size, u16 value size, suffix, value
 *                    or SPILLED, u64 number of rows
 *   SPILLED  key     u32 size, then the value, or STORE_PREFIX_BYTES of a large one
 *   LARGE    key     the whole of a large value */
#include "statemachine/store/history.h"

#include "common/codec/bytes.h"
#include "statemachine/store/row.h"

#define PACKED_BYTES_MAX 8192
#define SMALL_BYTES_MAX  4096
#define ROW_HEAD_BYTES   4
/* Counted for each row besides its key and value. */
#define ROW_OVERHEAD_BYTES 16
#define ABSENT             SIZE_MAX /* in place of the size of a row */

enum { RECORD_PACKED = 1, RECORD_SPILLED = 2 };

static const struct assent_bytes nothing = {NULL, 0};

/* A row, and the record of its group. */
struct location {
    enum store_table table;
    struct assent_bytes key, group, suffix;
    struct value *record; /* borrowed from the cache; NULL: the group has no rows */
};

/* A row of a packed record, or the offset at which it would be. */
struct packed_row {
    struct assent_bytes suffix, value;
    size_t start, end;
};

/* What a row adds to the totals. */
struct measure {
    size_t size; /* of the value */
    uint64_t hash;
};

static const struct measure absent = {ABSENT, 0};

/* A large row of a group counts by its size and prefix, so that deleting it reads no more than that. */
static struct measure measure_row(enum store_table table, struct assent_bytes key, struct assent_bytes value,
                                  size_t size)
{
    if (size > SMALL_BYTES_MAX && partition_classify_table(table) == PARTITION_GROUPED)
        value.size = STORE_PREFIX_BYTES;
    return (struct measure){size, totals_hash_row(totals_hash_key(table, key), value, size)};
}

static struct measure measure_value(enum store_table table, struct assent_bytes key,
                                    const struct assent_bytes *value)
{
    return value != NULL ? measure_row(table, key, *value, value->size) : absent;
}

static struct measure measure_spilled_row(enum store_table table, struct assent_bytes key,
                                          struct assent_bytes row)
{
    const size_t size = row_take_u32(&row);
    return measure_row(table, key, row, size);
}

static struct assent_bytes cut_group(struct assent_bytes key)
{
    const uint8_t *end = key.size > 0 ? memchr(key.base, 0, key.size) : NULL;
    return (struct assent_bytes){key.base, end != NULL ? (size_t)(end - key.base) + 1 : key.size};
}

static struct location split_key(enum store_table table, struct assent_bytes key)
{
    const struct assent_bytes group = cut_group(key);
    return (struct location){table, key, group, {key.base + group.size, key.size - group.size}, NULL};
}

static struct location locate_row(struct history *h, enum store_table table, struct assent_bytes key)
{
    struct location at = split_key(table, key);
    at.record = cache_get(h->cache, KEYSPACE_HISTORY + table, at.group);
    return at;
}

static bool is_spilled(const struct value *record)
{
    return record != NULL && record->bytes[0] == RECORD_SPILLED;
}

/* ---- packed records ---- */

/* Move to the row at row->end.  False: the record ends there. */
static bool read_next_row(struct assent_bytes record, struct packed_row *row)
{
    row->start = row->end;
    if (row->start == record.size)
        return false;
    struct assent_bytes rest = {record.base + row->start, record.size - row->start};
    const uint32_t sizes = row_take_u32(&rest);
    row->suffix = row_take(&rest, sizes >> 16);
    row->value = row_take(&rest, sizes & UINT16_MAX);
    row->end = record.size - rest.size;
    return true;
}

static struct assent_bytes view_record(const struct location *at)
{
    static const uint8_t empty[] = {RECORD_PACKED};
    return at->record != NULL ? value_bytes(at->record) : (struct assent_bytes){empty, sizeof empty};
}

static struct assent_bytes join_key(struct store_key *key, struct assent_bytes group,
                                    const struct packed_row *row)
{
    key_init(key);
    key_tail(key, group);
    key_tail(key, row->suffix);
    return key_bytes(key);
}

static bool find_packed_row(const struct location *at, struct packed_row *row)
{
    *row = (struct packed_row){.end = 1};
    while (read_next_row(view_record(at), row)) {
        const int order = bytes_compare(row->suffix, at->suffix);
        if (order == 0)
            return true;
        if (order > 0)
            break;
    }
    row->end = row->start;
    return false;
}

static size_t measure_record(const struct location *at, const struct packed_row *row,
                             const struct assent_bytes *value)
{
    const size_t others = view_record(at).size - (row->end - row->start);
    return value != NULL ? others + ROW_HEAD_BYTES + at->suffix.size + value->size : others;
}

/* Replace `row` by `value`, or by nothing. */
static void rewrite_record(struct history *h, const struct location *at, const struct packed_row *row,
                           const struct assent_bytes *value)
{
    const struct assent_bytes old = view_record(at);
    const size_t size = measure_record(at, row, value);
    struct value *record = size > 1 ? value_create(&h->values, size) : NULL;
    if (record != NULL) {
        struct row_writer w = {record->bytes, 0, size};
        row_put(&w, old.base, row->start);
        if (value != NULL) {
            row_put_u32(&w, (uint32_t)(at->suffix.size << 16 | value->size));
            row_put(&w, at->suffix.base, at->suffix.size);
            row_put(&w, value->base, value->size);
        }
        row_put(&w, old.base + row->end, old.size - row->end);
    }
    cache_set(h->cache, KEYSPACE_HISTORY + at->table, at->group, record, at->record != NULL);
}

/* ---- spilled groups ---- */

static void write_row_count(struct history *h, const struct location *at, uint64_t rows)
{
    struct value *record = rows > 0 ? value_create(&h->values, 1 + sizeof rows) : NULL;
    if (record != NULL) {
        struct row_writer w = {record->bytes, 0, record->size};
        row_put_u8(&w, RECORD_SPILLED);
        row_put_u64(&w, rows);
    }
    cache_set(h->cache, KEYSPACE_HISTORY + at->table, at->group, record, true);
}

static uint64_t read_row_count(struct assent_bytes record)
{
    (void)row_take_u8(&record);
    return row_take_u64(&record);
}

/* `value` NULL deletes the row. */
static void write_spilled_row(struct history *h, enum store_table table, struct assent_bytes key,
                              const struct assent_bytes *value, size_t old_size)
{
    struct value *row = NULL;
    const bool large = value != NULL && value->size > SMALL_BYTES_MAX;
    const bool was_large = old_size != ABSENT && old_size > SMALL_BYTES_MAX;
    if (value != NULL) {
        const size_t kept = large ? STORE_PREFIX_BYTES : value->size;
        row = value_create(&h->values, sizeof(uint32_t) + kept);
        struct row_writer w = {row->bytes, 0, row->size};
        row_put_u32(&w, (uint32_t)value->size);
        row_put(&w, value->base, kept);
    }
    if (large || was_large)
        cache_set(h->cache, KEYSPACE_LARGE + table, key, large ? value_copy(&h->values, *value) : NULL,
                  was_large);
    cache_set(h->cache, KEYSPACE_SPILLED + table, key, row, old_size != ABSENT);
}

static struct assent_bytes read_spilled_row(struct history *h, enum store_table table,
                                            struct assent_bytes key, struct value *row, size_t *size)
{
    struct assent_bytes value = values_hold(&h->values, row);
    const size_t whole = row_take_u32(&value);
    if (size != NULL)
        *size = whole;
    if (size != NULL || value.size == whole)
        return value;
    struct value *large = cache_get(h->cache, KEYSPACE_LARGE + table, key);
    if (large == NULL || large->size != whole)
        cache_report_damage(h->cache, "the value of a large row is missing");
    return values_hold(&h->values, large);
}

/* Give each row of a packed record its own key.  Returns their number. */
static uint64_t spill_record(struct history *h, const struct location *at)
{
    uint64_t rows = 0;
    struct store_key key;
    for (struct packed_row row = {.end = 1}; read_next_row(view_record(at), &row); rows++)
        write_spilled_row(h, at->table, join_key(&key, at->group, &row), &row.value, ABSENT);
    return rows;
}

/* ---- changes ---- */

/* Put, or delete if `value` is NULL.  Returns the row's former measure. */
static struct measure change_grouped_row(struct history *h, const struct location *at,
                                         const struct assent_bytes *value)
{
    struct measure old = absent;
    uint64_t rows;
    if (is_spilled(at->record)) {
        rows = read_row_count(value_bytes(at->record));
        const struct value *row = cache_get(h->cache, KEYSPACE_SPILLED + at->table, at->key);
        if (row != NULL)
            old = measure_spilled_row(at->table, at->key, value_bytes(row));
        else if (value == NULL)
            return absent;
    } else {
        struct packed_row row;
        if (find_packed_row(at, &row))
            old = measure_value(at->table, at->key, &row.value);
        else if (value == NULL)
            return absent;
        if (value == NULL ||
            (value->size <= SMALL_BYTES_MAX && measure_record(at, &row, value) <= PACKED_BYTES_MAX)) {
            rewrite_record(h, at, &row, value);
            return old;
        }
        rows = spill_record(h, at);
    }
    write_spilled_row(h, at->table, at->key, value, old.size);
    write_row_count(h, at, rows + (value != NULL) - (old.size != ABSENT));
    return old;
}

static void count_change(struct totals *t, enum store_table table, struct assent_bytes key,
                         struct measure before, struct measure after)
{
    const uint64_t gone = before.size != ABSENT ? key.size + before.size + ROW_OVERHEAD_BYTES : 0;
    const uint64_t added = after.size != ABSENT ? key.size + after.size + ROW_OVERHEAD_BYTES : 0;
    t->bytes = t->bytes + added - gone;
    t->deleted_bytes += gone > added ? gone - added : 0;
    if (gone > 0)
        totals_remove_row(&t->history[table], before.hash);
    if (added > 0)
        totals_add_row(&t->history[table], after.hash);
}

/* Put, or delete if `value` is NULL.  `is_new`: neither the row nor its group exists, which saves a lookup.
 * Returns whether the row existed. */
static bool change_row(struct history *h, enum store_table table, struct assent_bytes key,
                       const struct assent_bytes *value, bool is_new)
{
    const struct measure after = measure_value(table, key, value);
    struct measure before = absent;
    if (partition_classify_table(table) == PARTITION_GROUPED) {
        const struct location at = is_new ? split_key(table, key) : locate_row(h, table, key);
        before = change_grouped_row(h, &at, value);
    } else {
        const struct value *old = is_new ? NULL : cache_get(h->cache, KEYSPACE_HISTORY + table, key);
        if (old != NULL)
            before = measure_row(table, key, value_bytes(old), old->size);
        if (old != NULL || value != NULL)
            cache_set(h->cache, KEYSPACE_HISTORY + table, key,
                      value != NULL ? value_copy(&h->values, *value) : NULL, old != NULL);
    }
    count_change(&h->totals, table, key, before, after);
    return before.size != ABSENT;
}

void history_put(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes value, bool is_new)
{
    (void)change_row(h, table, key, &value, is_new && partition_classify_table(table) != PARTITION_GROUPED);
}

void history_append(struct history *h, enum store_table table, struct assent_bytes previous,
                    struct assent_bytes key, struct assent_bytes value)
{
    const bool grouped = partition_classify_table(table) == PARTITION_GROUPED;
    (void)change_row(h, table, key, &value, !grouped || !bytes_equal(cut_group(previous), cut_group(key)));
}

bool history_delete(struct history *h, enum store_table table, struct assent_bytes key)
{
    return change_row(h, table, key, NULL, false);
}

void history_remove_key(struct history *h, enum store_table table, struct assent_bytes key)
{
    assert(partition_classify_table(table) != PARTITION_GROUPED);
    cache_set(h->cache, KEYSPACE_HISTORY + table, key, NULL, true);
    count_change(&h->totals, table, key, measure_value(table, key, &nothing), absent);
}

void history_assume_absent(struct history *h, enum store_table table, struct assent_bytes group)
{
    assert(partition_classify_table(table) == PARTITION_GROUPED && cut_group(group).size == group.size);
    cache_assume_absent(h->cache, KEYSPACE_HISTORY + table, group);
}

/* ---- scans ---- */

uint64_t history_hash_row(enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    return measure_value(table, key, &value).hash;
}

uint64_t history_count_record(struct totals *t, unsigned keyspace, struct assent_bytes key,
                              struct assent_bytes record)
{
    struct store_key joined;
    const enum store_table table = (enum store_table)(keyspace % (KEYSPACE_SPILLED - KEYSPACE_HISTORY));
    if (keyspace >= KEYSPACE_NR || table >= STORE_TABLE_NR)
        return 1;
    if (keyspace >= KEYSPACE_LARGE)
        return 0 - history_hash_row(table, key, record);
    if (keyspace >= KEYSPACE_SPILLED) {
        const struct measure row = measure_spilled_row(table, key, record);
        count_change(t, table, key, absent, row);
        return (row.size > SMALL_BYTES_MAX ? row.hash : 0) - 1;
    }
    if (partition_classify_table(table) != PARTITION_GROUPED) {
        count_change(t, table, key, absent, measure_value(table, key, &record));
        return 0;
    }
    if (record.base[0] == RECORD_SPILLED)
        return read_row_count(record);
    for (struct packed_row row = {.end = 1}; read_next_row(record, &row);) {
        const struct assent_bytes row_key = join_key(&joined, key, &row);
        count_change(t, table, row_key, absent, measure_value(table, row_key, &row.value));
    }
    return 0;
}

/* ---- reads ---- */

bool history_get(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes *value, size_t *size)
{
    if (partition_classify_table(table) != PARTITION_GROUPED) {
        struct value *row = cache_get(h->cache, KEYSPACE_HISTORY + table, key);
        if (row != NULL)
            *value = values_hold(&h->values, row);
        return row != NULL;
    }
    const struct location at = locate_row(h, table, key);
    if (is_spilled(at.record)) {
        struct value *row = cache_get(h->cache, KEYSPACE_SPILLED + table, key);
        if (row != NULL)
            *value = read_spilled_row(h, table, key, row, size);
        return row != NULL;
    }
    struct packed_row row;
    if (!find_packed_row(&at, &row))
        return false;
    (void)values_hold(&h->values, at.record);
    *value = row.value;
    return true;
}

static bool search_packed_record(struct history *h, const struct location *at, bool forward,
                                 struct store_key *key, struct assent_bytes *value)
{
    struct packed_row found = {.end = 0};
    for (struct packed_row row = {.end = 1}; read_next_row(view_record(at), &row);) {
        if (at->key.size > 0 && (bytes_compare(row.suffix, at->suffix) >= 0) != forward)
            continue;
        found = row;
        if (forward)
            break;
    }
    if (found.end == 0)
        return false;
    (void)join_key(key, at->group, &found);
    if (value != NULL) {
        (void)values_hold(&h->values, at->record);
        *value = found.value;
    }
    return true;
}

/* Search one group from at->key, or from its end if that is empty. */
static bool search_group(struct history *h, const struct location *at, bool forward, struct store_key *key,
                         struct assent_bytes *value)
{
    if (!is_spilled(at->record))
        return search_packed_record(h, at, forward, key, value);
    struct value *row = NULL;
    if (at->group.base[at->group.size - 1] == 0) {
        const struct cache_search search = {at->group, at->key, forward, NULL};
        row = cache_find(h->cache, KEYSPACE_SPILLED + at->table, &search, key);
    } else if (forward || at->key.size == 0) { /* the group is the whole key of its only row */
        row = cache_get(h->cache, KEYSPACE_SPILLED + at->table, at->group);
        key_init(key);
        key_tail(key, at->group);
    }
    if (row != NULL && value != NULL)
        *value = read_spilled_row(h, at->table, key_bytes(key), row, NULL);
    return row != NULL;
}

static bool find_grouped_row(struct history *h, enum store_table table, const struct cache_search *search,
                             struct store_key *key, struct assent_bytes *value)
{
    uint8_t after[STORE_KEY_MAX + 2];
    struct store_key group;
    struct cache_search groups = *search;
    groups.prefix = cut_group(search->prefix);
    groups.from = cut_group(search->from);
    if (groups.from.size > 0 && groups.from.size <= STORE_KEY_MAX) {
        const struct location at = locate_row(h, table, search->from);
        if (search_group(h, &at, search->forward, key, value))
            return true;
        if (groups.prefix.size > 0 && groups.prefix.base[groups.prefix.size - 1] == 0 &&
            bytes_equal(groups.prefix, at.group))
            return false; /* no other group has this prefix */
        if (search->forward) {
            memcpy(after, at.group.base, at.group.size);
            after[at.group.size] = 0;
            groups.from = (struct assent_bytes){after, at.group.size + 1};
        }
    }
    struct value *record = cache_find(h->cache, KEYSPACE_HISTORY + table, &groups, &group);
    if (record == NULL)
        return false;
    const struct location at = {table, nothing, key_bytes(&group), nothing, record};
    if (!search_group(h, &at, search->forward, key, value))
        cache_report_damage(h->cache, "the rows of a large group are missing");
    return true;
}

bool history_find(struct history *h, enum store_table table, const struct cache_search *search,
                  struct store_key *key, struct assent_bytes *value)
{
    if (partition_classify_table(table) == PARTITION_GROUPED)
        return find_grouped_row(h, table, search, key, value);
    struct value *row = cache_find(h->cache, KEYSPACE_HISTORY + table, search, key);
    if (row != NULL && value != NULL)
        *value = values_hold(&h->values, row);
    return row != NULL;
}
