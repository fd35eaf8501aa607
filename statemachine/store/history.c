/* How the rows of history become keys of RocksDB.
 *
 * RocksDB's cost is per key, so all rows of one transaction or event in a table are one record.  Their group
 * is the key up to and including its first zero byte, or the whole key if it has none.  A group that outgrows
 * a record is spilled: each row gets its own key.
 *
 *   HISTORY  key     the value, in tables that are not grouped
 *   HISTORY  group   a packed record (record.h), or SPILLED, u64 number of rows
 *   SPILLED  key     u32 size, then the value, or STORE_PREFIX_BYTES of a large one
 *   LARGE    key     the whole of a large value
 *
 * The dense layout takes fewer keys.  It adds two forms, and leaves older rows in theirs until they expire:
 *
 *   HISTORY  group   in TXNS: JOINED, then the group's records of TXNS and of BRANCHES, as two rows without a
 *                    suffix.  BRANCHES then has no key for the group.
 *   PAGES    bound   small rows of a queue (pages.h) */
#include "statemachine/store/history.h"

#include "statemachine/store/pages.h"

#define PACKED_BYTES_MAX 8192
#define SMALL_BYTES_MAX  4096
/* The rows of a group of this size are read in runs. */
#define MANY_ROWS 32
/* Counted for each row besides its key and value. */
#define ROW_OVERHEAD_BYTES 16
#define ABSENT             SIZE_MAX /* in place of the size of a row */

static const struct assent_bytes nothing = {NULL, 0};

/* A row, and the record of its group. */
struct location {
    enum store_table table;
    struct assent_bytes key, group, suffix;
    struct assent_bytes record; /* empty: the group has no rows */
    struct value *holder;       /* of `record`; borrowed from the cache */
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
    return (struct location){table,   key, group, {key.base + group.size, key.size - group.size},
                             nothing, NULL};
}

static struct assent_bytes join_key(struct store_key *key, struct assent_bytes group,
                                    const struct packed_row *row)
{
    key_init(key);
    key_tail(key, group);
    key_tail(key, row->suffix);
    return key_bytes(key);
}

static bool has_kind(struct assent_bytes record, uint8_t kind)
{
    return record.size > 0 && record.base[0] == kind;
}

/* ---- the record of a group, alone or joined ---- */

static bool may_join(const struct history *h, enum store_table table)
{
    return h->dense && (table == STORE_TXNS || table == STORE_BRANCHES);
}

/* The record of `table` that a value of TXNS holds, if any. */
static struct assent_bytes select_record(struct assent_bytes stored, enum store_table table)
{
    if (!has_kind(stored, RECORD_JOINED))
        return table == STORE_TXNS ? stored : nothing;
    struct packed_row part = {.end = 1};
    for (int i = 0; i <= (table == STORE_BRANCHES); i++)
        (void)record_read_next_row(stored, &part);
    return part.value;
}

static struct assent_bytes view_value(const struct value *value)
{
    return value != NULL ? value_bytes(value) : nothing;
}

static struct location locate_row(struct history *h, enum store_table table, struct assent_bytes key)
{
    struct location at = split_key(table, key);
    if (may_join(h, table)) {
        at.holder = cache_get(h->cache, KEYSPACE_HISTORY + STORE_TXNS, at.group);
        at.record = select_record(view_value(at.holder), table);
        if (table == STORE_TXNS || has_kind(view_value(at.holder), RECORD_JOINED))
            return at;
    }
    at.holder = cache_get(h->cache, KEYSPACE_HISTORY + table, at.group);
    at.record = view_value(at.holder);
    return at;
}

/* NULL: both are empty. */
static struct value *join_records(struct history *h, struct assent_bytes txn, struct assent_bytes branches)
{
    if (txn.size + branches.size == 0)
        return NULL;
    struct value *joined = value_create(&h->values, 1 + 2 * RECORD_ROW_HEAD_BYTES + txn.size + branches.size);
    struct row_writer w = {joined->bytes, 0, joined->size};
    row_put_u8(&w, RECORD_JOINED);
    record_put_row(&w, nothing, txn);
    record_put_row(&w, nothing, branches);
    return joined;
}

/* Takes `record`; NULL deletes.  A group is joined if it was new to both tables. */
static void write_record(struct history *h, const struct location *at, struct value *record)
{
    struct assent_bytes old = nothing;
    bool joined = false;
    if (may_join(h, at->table)) {
        old = view_value(cache_get(h->cache, KEYSPACE_HISTORY + STORE_TXNS, at->group));
        joined = old.size > 0 ? has_kind(old, RECORD_JOINED)
                              : cache_get(h->cache, KEYSPACE_HISTORY + STORE_BRANCHES, at->group) == NULL;
    }
    if (!joined) {
        cache_set(h->cache, KEYSPACE_HISTORY + at->table, at->group, record, at->record.size > 0);
        return;
    }
    struct value *both = at->table == STORE_TXNS
                             ? join_records(h, view_value(record), select_record(old, STORE_BRANCHES))
                             : join_records(h, select_record(old, STORE_TXNS), view_value(record));
    value_drop(record);
    cache_set(h->cache, KEYSPACE_HISTORY + STORE_TXNS, at->group, both, old.size > 0);
}

/* Most changes are to a joined group that keeps some rows.  Its new value is written in one pass. */
static void write_change(struct history *h, const struct location *at, const struct record_change *change)
{
    const struct assent_bytes old = view_value(at->holder);
    const size_t size = record_measure_change(change);
    if (!has_kind(old, RECORD_JOINED) || size == 1) {
        write_record(h, at, record_apply_change(&h->values, change));
        return;
    }
    struct value *both = value_create(&h->values, old.size - at->record.size + size);
    struct row_writer w = {both->bytes, 0, both->size};
    row_put_u8(&w, RECORD_JOINED);
    if (at->table == STORE_BRANCHES)
        record_put_row(&w, nothing, select_record(old, STORE_TXNS));
    row_put_u32(&w, (uint32_t)size); /* the head of a row without a suffix */
    record_write_change(&w, change);
    if (at->table == STORE_TXNS)
        record_put_row(&w, nothing, select_record(old, STORE_BRANCHES));
    cache_set(h->cache, KEYSPACE_HISTORY + STORE_TXNS, at->group, both, true);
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
    write_record(h, at, record);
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
    for (struct packed_row row = {.end = 1}; record_read_next_row(at->record, &row); rows++)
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
    if (has_kind(at->record, RECORD_SPILLED)) {
        rows = read_row_count(at->record);
        const struct value *row = cache_get(h->cache, KEYSPACE_SPILLED + at->table, at->key);
        if (row != NULL)
            old = measure_spilled_row(at->table, at->key, value_bytes(row));
        else if (value == NULL)
            return absent;
    } else {
        struct record_change change = {.record = at->record, .suffix = at->suffix, .value = value};
        if (record_find_row(at->record, at->suffix, &change.row))
            old = measure_value(at->table, at->key, &change.row.value);
        else if (value == NULL)
            return absent;
        if (value == NULL ||
            (value->size <= SMALL_BYTES_MAX && record_measure_change(&change) <= PACKED_BYTES_MAX)) {
            write_change(h, at, &change);
            return old;
        }
        rows = spill_record(h, at);
    }
    write_spilled_row(h, at->table, at->key, value, old.size);
    write_row_count(h, at, rows + (value != NULL) - (old.size != ABSENT));
    return old;
}

static bool is_queued(const struct history *h, enum store_table table, struct assent_bytes key)
{
    const uint8_t queue = partition_find_queue(table);
    return h->dense && queue != 0 && key.base[0] == queue;
}

/* The same for a row of a table that is not grouped.  It has either a key of its own or a place in a page. */
static struct measure change_single_row(struct history *h, enum store_table table, struct assent_bytes key,
                                        const struct assent_bytes *value, bool is_new)
{
    struct page_position at;
    const bool queued = is_queued(h, table, key);
    const bool fits = queued && value != NULL && key.size + value->size <= PAGE_ROW_BYTES_MAX;
    struct measure before = absent;
    if (queued && !is_new && pages_find_row(h->cache, table, key, &at)) {
        before = measure_value(table, key, &at.row.value);
        pages_change_row(h->cache, &h->values, &at, key, fits ? value : NULL);
        if (fits || value == NULL)
            return before;
        is_new = true;
    }
    const struct value *old = is_new ? NULL : cache_get(h->cache, KEYSPACE_HISTORY + table, key);
    if (old != NULL)
        before = measure_row(table, key, value_bytes(old), old->size);
    if (old == NULL && fits) {
        (void)pages_find_row(h->cache, table, key, &at);
        pages_change_row(h->cache, &h->values, &at, key, value);
    } else if (old != NULL || value != NULL) {
        cache_set(h->cache, KEYSPACE_HISTORY + table, key,
                  value != NULL ? value_copy(&h->values, *value) : NULL, old != NULL);
    }
    return before;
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
    struct measure before;
    if (partition_classify_table(table) == PARTITION_GROUPED) {
        const struct location at = is_new ? split_key(table, key) : locate_row(h, table, key);
        before = change_grouped_row(h, &at, value);
    } else {
        before = change_single_row(h, table, key, value, is_new);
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
    assert(partition_classify_table(table) != PARTITION_GROUPED && !is_queued(h, table, key));
    cache_set(h->cache, KEYSPACE_HISTORY + table, key, NULL, true);
    count_change(&h->totals, table, key, measure_value(table, key, &nothing), absent);
}

void history_assume_absent(struct history *h, enum store_table table, struct assent_bytes group)
{
    assert(partition_classify_table(table) == PARTITION_GROUPED && cut_group(group).size == group.size);
    cache_assume_absent(h->cache, KEYSPACE_HISTORY + table, group);
}

void history_make_dense(struct history *h)
{
    if (!h->dense)
        cache_set(h->cache, KEYSPACE_DENSE, bytes_of("dense"), value_copy(&h->values, nothing), false);
    h->dense = true;
}

/* ---- scans ---- */

uint64_t history_hash_row(enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    return measure_value(table, key, &value).hash;
}

static uint64_t count_rows(struct totals *t, enum store_table table, struct assent_bytes group,
                           struct assent_bytes record)
{
    struct store_key joined;
    if (has_kind(record, RECORD_SPILLED))
        return read_row_count(record);
    for (struct packed_row row = {.end = 1}; record_read_next_row(record, &row);) {
        const struct assent_bytes key = join_key(&joined, group, &row);
        count_change(t, table, key, absent, measure_value(table, key, &row.value));
    }
    return 0;
}

uint64_t history_count_record(struct totals *t, unsigned keyspace, struct assent_bytes key,
                              struct assent_bytes record)
{
    const enum store_table table = (enum store_table)(keyspace % (KEYSPACE_SPILLED - KEYSPACE_HISTORY));
    if (keyspace >= KEYSPACE_NR || table >= STORE_TABLE_NR)
        return 1;
    if (keyspace >= KEYSPACE_PAGES)
        return count_rows(t, table, nothing, record);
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
    if (table != STORE_TXNS)
        return count_rows(t, table, key, record);
    return count_rows(t, STORE_TXNS, key, select_record(record, STORE_TXNS)) +
           count_rows(t, STORE_BRANCHES, key, select_record(record, STORE_BRANCHES));
}

/* ---- reads ---- */

/* A listing reads thousands of heads, and must not hold the payloads beside them. */
static struct assent_bytes hold_row(struct history *h, const struct location *at, struct assent_bytes value)
{
    if (at->table == STORE_TXNS && at->holder->size > 2 * at->record.size)
        return values_hold_copy(&h->values, value);
    (void)values_hold(&h->values, at->holder);
    return value;
}

bool history_get(struct history *h, enum store_table table, struct assent_bytes key,
                 struct assent_bytes *value, size_t *size)
{
    struct page_position queued;
    if (is_queued(h, table, key) && pages_find_row(h->cache, table, key, &queued)) {
        (void)values_hold(&h->values, queued.page);
        *value = queued.row.value;
        return true;
    }
    if (partition_classify_table(table) != PARTITION_GROUPED) {
        struct value *row = cache_get(h->cache, KEYSPACE_HISTORY + table, key);
        if (row != NULL)
            *value = values_hold(&h->values, row);
        return row != NULL;
    }
    const struct location at = locate_row(h, table, key);
    if (has_kind(at.record, RECORD_SPILLED)) {
        struct value *row = read_row_count(at.record) >= MANY_ROWS
                                ? cache_get_numbered(h->cache, KEYSPACE_SPILLED + table, key)
                                : cache_get(h->cache, KEYSPACE_SPILLED + table, key);
        if (row != NULL)
            *value = read_spilled_row(h, table, key, row, size);
        return row != NULL;
    }
    struct packed_row row;
    if (!record_find_row(at.record, at.suffix, &row))
        return false;
    *value = hold_row(h, &at, row.value);
    return true;
}

static bool search_packed_record(struct history *h, const struct location *at, bool forward,
                                 struct store_key *key, struct assent_bytes *value)
{
    struct packed_row found;
    if (!record_search(at->record, at->key.size > 0 ? &at->suffix : NULL, forward, &found))
        return false;
    (void)join_key(key, at->group, &found);
    if (value != NULL)
        *value = hold_row(h, at, found.value);
    return true;
}

/* Search one group from at->key, or from its end if that is empty. */
static bool search_group(struct history *h, const struct location *at, bool forward, struct store_key *key,
                         struct assent_bytes *value)
{
    if (!has_kind(at->record, RECORD_SPILLED))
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

/* Where a search continues once it has passed `key`. */
static struct assent_bytes pass_key(struct assent_bytes key, bool forward, uint8_t buffer[STORE_KEY_MAX + 1])
{
    memcpy(buffer, key.base, key.size);
    buffer[key.size] = 0;
    return (struct assent_bytes){buffer, key.size + forward};
}

static bool is_nearer(const struct store_key *a, const struct store_key *b, bool forward)
{
    const int order = bytes_compare(key_bytes(a), key_bytes(b));
    return forward ? order < 0 : order > 0;
}

static struct cache_search use_second_scan(struct cache_search search)
{
    search.scan = search.scan != NULL ? search.scan + 1 : NULL;
    return search;
}

/* A search in BRANCHES without a prefix also passes the transactions that have no branches. */
static bool find_group(struct history *h, enum store_table table, struct cache_search search,
                       struct store_key *group)
{
    uint8_t buffer[STORE_KEY_MAX + 1];
    struct store_key next;
    const bool found = !(may_join(h, table) && table == STORE_TXNS) &&
                       cache_find(h->cache, KEYSPACE_HISTORY + table, &search, group) != NULL;
    for (search = use_second_scan(search); may_join(h, table);) {
        const struct value *stored = cache_find(h->cache, KEYSPACE_HISTORY + STORE_TXNS, &search, &next);
        if (stored == NULL || (found && !is_nearer(&next, group, search.forward)))
            break;
        if (select_record(value_bytes(stored), table).size > 0) {
            *group = next;
            return true;
        }
        search.from = pass_key(key_bytes(&next), search.forward, buffer);
    }
    return found;
}

static bool find_grouped_row(struct history *h, enum store_table table, const struct cache_search *search,
                             struct store_key *key, struct assent_bytes *value)
{
    uint8_t buffer[STORE_KEY_MAX + 1];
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
        groups.from = pass_key(at.group, search->forward, buffer);
    }
    if (!find_group(h, table, groups, &group))
        return false;
    struct location at = locate_row(h, table, key_bytes(&group));
    at.key = nothing;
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
    struct page_position at;
    const uint8_t queue = partition_find_queue(table);
    if (!h->dense || queue == 0 || !pages_search(h->cache, table, queue, use_second_scan(*search), &at) ||
        (row != NULL && (bytes_compare(at.row.suffix, key_bytes(key)) < 0) != search->forward))
        return row != NULL;
    (void)join_key(key, nothing, &at.row);
    if (value != NULL) {
        (void)values_hold(&h->values, at.page);
        *value = at.row.value;
    }
    return true;
}
