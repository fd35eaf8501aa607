/* Random reads, writes and walks, compared with sorted arrays.  The store has so little memory that rows keep
 * moving between the cache, memtables and files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "assent/error.h"
#include "store_case.h"

enum { ROWS_MAX = 2000, KEY_BYTES_MAX = 4, VALUE_BYTES_MAX = 9000, BATCHES = 400 };

/* One of each kind of partition.c, and both that share records. */
static const enum store_table tables[] = {STORE_WORK, STORE_TIMERS, STORE_AUDIT, STORE_BRANCHES, STORE_TXNS};
#define TABLES (sizeof tables / sizeof tables[0])

struct key {
    size_t size;
    uint8_t bytes[KEY_BYTES_MAX];
};

static struct model {
    uint32_t n;
    struct row {
        struct key key;
        uint32_t size;
        uint8_t seed;
    } rows[ROWS_MAX];
} models[TABLES];

static unsigned short random_state[3];

static uint32_t draw_below(uint32_t bound)
{
    return (uint32_t)nrand48(random_state) % bound;
}

static struct assent_bytes view_key(const struct key *key)
{
    return (struct assent_bytes){key->bytes, key->size};
}

/* From so few bytes that keys are often prefixes of each other, with the edge cases among them. */
static struct key draw_key(uint32_t least, uint32_t most)
{
    static const uint8_t alphabet[] = {0, 0, 1, 0x7f, 0x80, 0xff};
    struct key key = {.size = least + draw_below(most - least + 1)};
    for (size_t i = 0; i < key.size; i++)
        key.bytes[i] = alphabet[draw_below(sizeof alphabet)];
    return key;
}

static struct assent_bytes make_value(const struct row *row)
{
    static uint8_t value[VALUE_BYTES_MAX];
    memset(value, row->seed, row->size);
    if (row->size > 0)
        value[row->size - 1] = (uint8_t)~row->seed;
    return (struct assent_bytes){value, row->size};
}

static uint32_t find_position(const struct model *m, struct assent_bytes key)
{
    uint32_t i = 0;
    while (i < m->n && bytes_compare(view_key(&m->rows[i].key), key) < 0)
        i++;
    return i;
}

static bool has_key_at(const struct model *m, uint32_t i, struct assent_bytes key)
{
    return i < m->n && bytes_equal(view_key(&m->rows[i].key), key);
}

static void put_row(struct store_txn *txn, size_t t)
{
    const bool is_counter = draw_below(3) == 0; /* a few rows are overwritten often, mostly with one size */
    static const uint32_t sizes[] = {1, 20, 20, 20, 20, 220, 220, 700, 4200, VALUE_BYTES_MAX};
    struct model *m = &models[t];
    struct row row = {.key = draw_key(1, is_counter ? 1 : KEY_BYTES_MAX)};
    row.size =
        is_counter ? 8 + draw_below(8) / 7 : draw_below(sizes[draw_below(sizeof sizes / sizeof sizes[0])]);
    row.seed = (uint8_t)draw_below(256);
    if (tables[t] == STORE_TIMERS && draw_below(2) == 0) /* so that the queue has many pages */
        row.key.bytes[0] = 0x80;
    const uint32_t i = find_position(m, view_key(&row.key));
    if (!has_key_at(m, i, view_key(&row.key)))
        memmove(&m->rows[i + 1], &m->rows[i], (m->n++ - i) * sizeof row);
    m->rows[i] = row;
    store_put(txn, tables[t], view_key(&row.key), make_value(&row));
}

static void delete_row(struct store_txn *txn, size_t t, struct key key)
{
    struct model *m = &models[t];
    const uint32_t i = find_position(m, view_key(&key));
    const bool there = has_key_at(m, i, view_key(&key));
    assert_int_equal(store_del(txn, tables[t], view_key(&key)), there);
    if (there)
        memmove(&m->rows[i], &m->rows[i + 1], (--m->n - i) * sizeof m->rows[0]);
}

static void check_get(struct store_txn *txn, size_t t)
{
    const struct model *m = &models[t];
    const struct key key = draw_key(1, KEY_BYTES_MAX);
    const uint32_t i = find_position(m, view_key(&key));
    const bool there = has_key_at(m, i, view_key(&key));
    struct assent_bytes value, prefix;
    size_t size;
    assert_int_equal(store_get_prefix(txn, tables[t], view_key(&key), &prefix, &size), there);
    assert_int_equal(store_get(txn, tables[t], view_key(&key), &value), there);
    if (!there)
        return;
    assert_true(bytes_equal(value, make_value(&m->rows[i])));
    assert_int_equal(size, value.size);
    assert_true(bytes_have_prefix(value, prefix) &&
                (prefix.size == size || prefix.size == STORE_PREFIX_BYTES));
}

static const struct row *find_row(const struct model *m, struct assent_bytes prefix, struct assent_bytes from,
                                  bool forward, bool step)
{
    for (uint32_t k = 0; k < m->n; k++) {
        const struct row *row = &m->rows[forward ? k : m->n - 1 - k];
        const int order = from.size > 0 ? bytes_compare(view_key(&row->key), from) : forward ? 1 : -1;
        if ((forward ? order >= (int)step : order < 0) && bytes_have_prefix(view_key(&row->key), prefix))
            return row;
    }
    return NULL;
}

/* With `writes`, rows come and go between the steps, and the walk may delete what it passes. */
static void check_walk(struct store_txn *txn, size_t t, bool writes)
{
    struct store_cursor c;
    struct assent_bytes key, value;
    const struct key prefix = draw_key(0, draw_below(3));
    const bool deletes = writes && draw_below(3) == 0;
    struct key from = draw_key(0, draw_below(KEY_BYTES_MAX + 1));
    bool forward = draw_below(2) == 0;
    store_cursor_open_prefix(&c, txn, tables[t], view_key(&prefix));
    bool found = forward         ? store_cursor_seek(&c, view_key(&from), &key, &value)
                 : from.size > 0 ? store_cursor_before(&c, view_key(&from), &key, &value)
                                 : store_cursor_last(&c, &key, &value);
    for (uint32_t i = 0, steps = draw_below(12);; i++) {
        const struct row *row = find_row(&models[t], view_key(&prefix), view_key(&from), forward, i > 0);
        assert_int_equal(found, row != NULL);
        if (row == NULL)
            break;
        assert_true(bytes_equal(key, view_key(&row->key)) && bytes_equal(value, make_value(row)));
        if (i == steps)
            break;
        from = row->key;
        if (deletes)
            delete_row(txn, t, from);
        if (writes && draw_below(4) == 0)
            put_row(txn, t);
        forward = forward != (draw_below(10) == 0);
        found = forward ? store_cursor_next(&c, &key, &value) : store_cursor_prev(&c, &key, &value);
    }
    store_cursor_close(&c);
}

static void check_reads(struct store_txn *txn)
{
    for (size_t t = 0; t < TABLES; t++) {
        assert_int_equal(store_count(txn, tables[t]), models[t].n);
        check_get(txn, t);
        check_walk(txn, t, false);
    }
}

static void write_batch(uint64_t index)
{
    struct store_txn *txn = store_begin(store);
    const uint32_t puts = index / 50 % 2 == 0 ? 6 : 1; /* tables grow and shrink in turn */
    if (draw_below(30) == 0)                           /* a restore ends that, so rows of both layouts meet */
        store_make_dense(txn);
    for (uint32_t n = draw_below(75); n > 0; n--) {
        const size_t t = draw_below(TABLES);
        const uint32_t choice = draw_below(puts + 5);
        if (choice < puts)
            put_row(txn, t);
        else if (choice == puts)
            delete_row(txn, t, draw_key(1, KEY_BYTES_MAX));
        else if (choice == puts + 1)
            check_get(txn, t);
        else
            check_walk(txn, t, true);
    }
    store_set_place(txn, &(struct store_place){.index = index});
    store_commit(txn);
}

static void reopen_store(void)
{
    bool clean;
    store_close(store, true);
    store = open_at("a", &clean);
    assert_true(clean);
}

static void run_model(unsigned short seed, uint64_t memory)
{
    print_message("seed %u\n", seed);
    memcpy(random_state, (unsigned short[3]){seed, 7, 11}, sizeof random_state);
    memset(models, 0, sizeof models);
    memory_bytes = memory;
    store_wipe(store);
    write_batch(1);
    reopen_store();
    for (uint64_t index = 2; index <= BATCHES; index++) {
        write_batch(index);
        const uint32_t choice = draw_below(100);
        if (choice < 5) {
            struct store_txn *read = store_begin_read(store);
            check_reads(read);
            store_end_read(read);
        } else if (choice < 10) {
            check_reads(store_newest(store));
        } else if (choice < 13) {
            assert_int_equal(store_sync(store), ASSENT_OK);
        } else if (choice == 13) {
            reopen_store();
        } else if (choice == 14) {
            const uint64_t expected = image_of(store);
            assert_int_equal(store_restore(store, image, err, sizeof err), ASSENT_OK);
            assert_true(image_of(store) == expected);
        }
    }
    struct store_txn *txn = store_begin(store);
    for (size_t t = 0; t < TABLES; t++)
        while (models[t].n > 0)
            delete_row(txn, t, models[t].rows[0].key);
    store_commit(txn);
    check_reads(store_newest(store));
}

static void the_rows_are_those_of_a_model(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    for (unsigned long seed = 1; seed <= (seeds != NULL ? strtoul(seeds, NULL, 10) : 3); seed++)
        run_model((unsigned short)seed, UINT64_C(1) << (20 + 3 * (seed % 3)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {STORE_CASE(the_rows_are_those_of_a_model)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
