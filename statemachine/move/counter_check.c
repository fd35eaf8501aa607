/* Requires of imported rows all that the readers in statemachine/clocks/ assert.  domain.h and object.h list
 * the rows. */
#include "statemachine/move/counter_check.h"

#include <sys/param.h>

#include "common/codec/commands/clocks.h"
#include "common/codec/text.h"
#include "statemachine/clocks/counters.h"
#include "statemachine/clocks/domain.h"
#include "statemachine/clocks/object.h"
#include "statemachine/clocks/scope.h"

/* ---- the layout of one row ---- */

static void require_name(struct assent_bytes name)
{
    row_require(name.size > 0 && name.size <= ASSENT_NAME_BYTES_MAX && text_is_utf8(name) &&
                !text_has_control(name));
}

static uint64_t take_number(struct assent_bytes *row, uint64_t max)
{
    const uint64_t number = row_take_u64(row);
    row_require(number <= max);
    return number;
}

static uint32_t take_count(struct assent_bytes *row, uint32_t max)
{
    const uint32_t count = row_take_u32(row);
    row_require(count <= max);
    return count;
}

static void take_dot(struct assent_bytes *row)
{
    require_name(row_take_bytes(row));
    (void)take_number(row, COUNTER_MAX);
}

static void take_vector(struct assent_bytes *row)
{
    struct assent_bytes previous = bytes_of("");
    for (uint32_t n = take_count(row, ASSENT_VECTOR_MEMBERS_MAX); n > 0; n--) {
        const struct assent_bytes member = row_take_bytes(row);
        require_name(member);
        row_require(bytes_compare(previous, member) < 0);
        (void)take_number(row, COUNTER_MAX);
        previous = member;
    }
}

static void take_registry(struct assent_bytes *row)
{
    const uint64_t epoch = take_number(row, COUNTER_MAX);
    (void)take_number(row, epoch);
    const uint64_t next_number = take_number(row, COUNTER_MAX);
    uint64_t previous = 0;
    for (uint32_t n = take_count(row, ASSENT_VECTOR_MEMBERS_MAX); n > 0; n--) {
        const uint64_t number = row_take_u64(row);
        row_require(previous < number && number < next_number);
        (void)row_take_u8(row);
        (void)take_number(row, COUNTER_MAX);
        (void)row_take_u32(row);
        require_name(row_take_bytes(row));
        previous = number;
    }
    if (row->size > 0) {
        (void)take_number(row, CLOCKS_MARGIN_MAX);
        (void)take_number(row, epoch);
    }
}

static void take_vector_row(struct assent_bytes *key, struct assent_bytes *row)
{
    const uint8_t kind = row_take_u8(key);
    row_require(kind <= DOMAIN_BASE);
    if (kind == DOMAIN_SEEN || kind == DOMAIN_SHOWN)
        (void)row_take_u64(key);
    if (kind < DOMAIN_SEEN)
        take_registry(row);
    for (uint64_t previous = 0; kind >= DOMAIN_SEEN && row->size > 0;) {
        const uint64_t number = row_take_u64(row);
        row_require(previous < number);
        (void)take_number(row, COUNTER_MAX);
        previous = number;
    }
}

static void take_epoch_row(struct assent_bytes *key, struct assent_bytes *row)
{
    const uint8_t kind = row_take_u8(key);
    row_require(kind == DOMAIN_BY_EPOCH || kind == DOMAIN_BY_NAME);
    (void)take_number(row, COUNTER_MAX);
    if (kind == DOMAIN_BY_EPOCH)
        (void)row_take_u64(key);
    require_name(kind == DOMAIN_BY_EPOCH ? row_take_bytes(row) : row_take(key, key->size));
}

static void take_object(struct assent_bytes *row)
{
    const uint8_t resolution = row_take_u8(row);
    (void)take_count(row, ASSENT_PAGE_ROWS_MAX);
    (void)take_count(row, ASSENT_PAGE_ROWS_MAX);
    take_vector(row);
    for (uint32_t n = take_count(row, OBJECT_APART_MAX); n > 0; n--)
        take_dot(row);
    const uint8_t siblings = row_take_u8(row);
    row_require(resolution < OBJECT_RESOLUTION_NR && siblings <= OBJECT_SIBLINGS_MAX);
    for (uint8_t i = 0; i < siblings; i++) {
        take_dot(row);
        (void)row_take_u64(row);
        (void)row_take_u32(row);
    }
}

static void take_history_row(struct assent_bytes *key, struct assent_bytes *row)
{
    (void)take_number(key, COUNTER_MAX);
    const uint8_t part = row_take_u8(key);
    if (part != 0) {
        const struct assent_bytes value = row_take(row, row->size);
        row_require(part == 1 && value.size <= ASSENT_PAYLOAD_BYTES_MAX && text_is_json(value));
        return;
    }
    const uint8_t op = row_take_u8(row);
    row_require(op >= OBJECT_INCREMENT && op <= OBJECT_RESOLVE);
    (void)take_number(row, PAGE_TIME_MAX);
    take_dot(row);
    take_vector(row);
}

void counter_check_record(enum record_kind kind, struct assent_bytes ns, struct assent_bytes key,
                          struct assent_bytes value)
{
    struct store_key prefix;
    const bool has_suffix = key.size > 0 && memchr(key.base, 0, key.size) != NULL;
    struct assent_bytes name = bytes_take_to(&key, 0);
    row_require(bytes_have_prefix(name, scope_make_name(&prefix, ns, bytes_of(""))));
    (void)row_take(&name, prefix.size);
    require_name(name);
    row_require(has_suffix ==
                (kind == RECORD_VECTOR || kind == RECORD_VECTOR_EPOCH || kind == RECORD_VERSION_HISTORY));
    if (kind == RECORD_SEQUENCE) {
        (void)take_number(&value, COUNTER_MAX);
    } else if (kind == RECORD_VECTOR) {
        take_vector_row(&key, &value);
    } else if (kind == RECORD_VECTOR_EPOCH) {
        take_epoch_row(&key, &value);
    } else if (kind == RECORD_VERSION) {
        take_object(&value);
    } else if (kind == RECORD_VERSION_HISTORY) {
        take_history_row(&key, &value);
    } else {
        const uint8_t table = row_take_u8(&value);
        row_require(table == STORE_SEQUENCES || table == STORE_LAMPORT || table == STORE_VECTORS);
        (void)take_number(&value, CLOCKS_MARGIN_MAX);
    }
    row_require(key.size == 0 && value.size == 0);
}

/* ---- the rows of a vector clock ---- */

/* No row may belong to a member that has yet to join, or know an event of it. */
static bool has_known_numbers(struct store_txn *store, const struct domain *d)
{
    struct store_key prefix = {.size = 0};
    struct store_cursor cursor;
    struct assent_bytes key, row;
    uint64_t largest = 0;
    key_text(&prefix, d->clock);
    store_cursor_open_prefix(&cursor, store, STORE_VECTORS, key_bytes(&prefix));
    (void)store_cursor_seek(&cursor, key_bytes(&prefix), &key, NULL); /* the registry */
    while (store_cursor_next(&cursor, &key, &row)) {
        (void)row_take(&key, prefix.size + 1);
        const uint64_t owner = key.size > 0 ? row_take_u64(&key) : 0;
        largest = MAX(largest, owner);
        for (; row.size > 0; (void)row_take_u64(&row)) {
            const uint64_t number = row_take_u64(&row);
            largest = MAX(largest, number);
        }
    }
    store_cursor_close(&cursor);
    return largest < d->next_number;
}

static bool has_distinct_members(const struct domain *d)
{
    struct counters names;
    names.vector = (struct assent_vector){names.room, d->n, ASSENT_VECTOR_MEMBERS_MAX};
    for (uint32_t i = 0; i < d->n; i++)
        names.room[i] = (struct assent_counter){d->members[i].name, 1};
    return assent_vector_sort(&names.vector);
}

static bool is_covered(const struct domain *d, const struct domain_counts *counts,
                       const struct domain_counts *largest)
{
    for (uint32_t i = 0; i < d->n; i++)
        if (counts->at[i] > largest->at[i])
            return false;
    return true;
}

/* A member's own rows have its largest counter, and the registry agrees with them. */
static bool has_consistent_counters(struct store_txn *store, const struct domain *d)
{
    struct domain_counts largest, base, seen, shown, pending = {{0}};
    for (uint32_t i = 0; i < d->n; i++) {
        (void)domain_counts_load(d, store, DOMAIN_SEEN, i, &seen);
        (void)domain_counts_load(d, store, DOMAIN_SHOWN, i, &shown);
        largest.at[i] = MAX(seen.at[i], d->members[i].shown ? shown.at[i] : 0);
    }
    (void)domain_counts_load(d, store, DOMAIN_BASE, 0, &base);
    bool is_consistent = is_covered(d, &base, &largest);
    for (uint32_t i = 0; is_consistent && i < d->n; i++) {
        domain_seen(d, store, i, &seen);
        (void)domain_counts_load(d, store, DOMAIN_SHOWN, i, &shown);
        is_consistent = is_covered(d, &seen, &largest) && is_covered(d, &shown, &largest);
        for (uint32_t k = 0; k < d->n && !d->members[i].leaving; k++)
            pending.at[k] += d->members[k].leaving && seen.at[k] < d->members[k].final;
    }
    for (uint32_t i = 0; is_consistent && i < d->n; i++) {
        const struct domain_member *m = &d->members[i];
        is_consistent = m->pending == pending.at[i] && (!m->counted || m->counter == largest.at[i]) &&
                        (!m->leaving || (!m->counted && m->final == base.at[i] && m->final == largest.at[i]));
    }
    return is_consistent;
}

/* The name in the record of an epoch; empty: there is no such record. */
static struct assent_bytes load_dropped_name(struct store_txn *store, const struct domain *d, uint64_t epoch)
{
    struct store_key k = {.size = 0};
    struct assent_bytes row;
    key_text(&k, d->clock);
    key_u8(&k, DOMAIN_BY_EPOCH);
    key_u64(&k, epoch);
    if (!store_get(store, STORE_VECTOR_EPOCHS, key_bytes(&k), &row))
        return bytes_of("");
    (void)row_take_u64(&row);
    return row_take_bytes(&row);
}

/* The newest epoch that has dropped a name; 0: none. */
static uint64_t load_dropping_epoch(struct store_txn *store, const struct domain *d, struct assent_bytes name)
{
    struct store_key k = {.size = 0};
    struct assent_bytes row;
    key_text(&k, d->clock);
    key_u8(&k, DOMAIN_BY_NAME);
    key_tail(&k, name);
    return store_get(store, STORE_VECTOR_EPOCHS, key_bytes(&k), &row) ? row_take_u64(&row) : 0;
}

/* Every epoch after the oldest that was not skipped has a record, and records and names lead to each
 * other. */
static bool has_all_epochs(struct store_txn *store, const struct domain *d)
{
    struct store_key prefix = {.size = 0};
    struct store_cursor cursor;
    struct assent_bytes key, row;
    uint64_t count = 0, last = d->oldest;
    bool is_sound = true;
    key_text(&prefix, d->clock);
    store_cursor_open_prefix(&cursor, store, STORE_VECTOR_EPOCHS, key_bytes(&prefix));
    for (bool found = store_cursor_seek(&cursor, key_bytes(&prefix), &key, &row); found && is_sound;
         found = store_cursor_next(&cursor, &key, &row)) {
        (void)row_take(&key, prefix.size);
        const uint64_t number = row_take_u64(&row);
        if (row_take_u8(&key) == DOMAIN_BY_NAME) {
            is_sound = bytes_equal(load_dropped_name(store, d, number), key);
            continue;
        }
        last = row_take_u64(&key);
        count++;
        is_sound = last > d->oldest && load_dropping_epoch(store, d, row_take_bytes(&row)) >= last;
    }
    store_cursor_close(&cursor);
    return is_sound && last == d->epoch && count + d->skipped == d->epoch - d->oldest;
}

static bool is_sound_vector(struct store_txn *store, struct assent_bytes stored)
{
    struct domain d;
    domain_load(&d, store, stored);
    return has_distinct_members(&d) && has_known_numbers(store, &d) && has_consistent_counters(store, &d) &&
           has_all_epochs(store, &d);
}

/* ---- the rows of an object ---- */

static bool is_sound_object(struct store_txn *store, struct assent_bytes stored)
{
    struct object o;
    uint64_t positions[ASSENT_PAGE_ROWS_MAX + 1];
    object_load(&o, store, stored);
    const uint32_t recorded = object_positions(&o, store, 0, positions, ASSENT_PAGE_ROWS_MAX + 1);
    uint32_t siblings = 0;
    for (uint32_t i = 0; i < recorded; i++)
        siblings += object_has_sibling(&o, positions[i]);
    return recorded == o.recorded && siblings == o.siblings_n;
}

bool counter_check_rows(struct store_txn *store, enum store_table table, struct assent_bytes stored)
{
    return table == STORE_VECTORS ? is_sound_vector(store, stored) : is_sound_object(store, stored);
}
