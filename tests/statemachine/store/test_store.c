/* Rows and transactions: what is read back, by whom, and the digest over all changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "assent/error.h"
#include "store_case.h"

static void rows_come_back_in_key_order(void **state)
{
    (void)state;
    struct assent_bytes v, key;
    struct store_txn *txn = store_begin(store);
    put(txn, "b", "2");
    put(txn, "a", "1");
    put(txn, "c", "3");
    put(txn, "b", "22");
    assert_true(store_get(txn, STORE_LAMPORT, bytes_of("b"), &v));
    assert_memory_equal(v.base, "22", 2);
    assert_false(store_get(txn, STORE_NODES, bytes_of("b"), &v));
    assert_int_equal(v.size, 0);
    assert_true(store_del(txn, STORE_LAMPORT, bytes_of("a")));
    assert_false(store_del(txn, STORE_LAMPORT, bytes_of("a")));
    assert_int_equal(store_count(txn, STORE_LAMPORT), 2);
    assert_true(store_first(txn, STORE_LAMPORT, &key, &v));
    assert_memory_equal(key.base, "b", 1);
    assert_false(store_first(txn, STORE_NODES, &key, &v));
    store_commit(txn);
    assert_string_equal(content(store, STORE_LAMPORT), "b=22 c=3 ");
    assert_int_equal(store_writes(store, STORE_LAMPORT), 6);
    assert_true(store_bytes(store) > 0);
}

static void readers_keep_what_they_saw(void **state)
{
    (void)state;
    struct assent_bytes v;
    struct store_txn *txn = store_begin(store);
    put(txn, "k", "old");
    store_commit(txn);
    struct store_txn *read = store_begin_read(store);
    txn = store_begin(store);
    put(txn, "k", "new");
    store_commit(txn);
    assert_true(store_get(read, STORE_LAMPORT, bytes_of("k"), &v));
    assert_memory_equal(v.base, "old", 3);
    store_end_read(read);
    read = store_begin_read(store);
    assert_true(store_get(read, STORE_LAMPORT, bytes_of("k"), &v));
    assert_memory_equal(v.base, "new", 3);
    store_end_read(read);
}

static void digest_sees_every_change_and_no_gathering(void **state)
{
    (void)state;
    bool clean;
    struct store *other = open_at("b", &clean);
    struct store_txn *txn = store_begin(store);
    put(txn, "a", "1");
    put(txn, "b", "2");
    store_note(txn, STORE_SESSIONS, bytes_of("x"), bytes_of(""));
    store_put_noted(txn, STORE_SESSIONS, bytes_of("s"), bytes_of("v"));
    store_del(txn, STORE_LAMPORT, bytes_of("a"));
    store_del(txn, STORE_LAMPORT, bytes_of("not there"));
    store_commit(txn);
    txn = store_begin(other);
    put(txn, "a", "1");
    store_commit(txn);
    txn = store_begin(other);
    put(txn, "b", "2");
    store_commit(txn);
    assert_true(digest_now(store) != digest_now(other));
    txn = store_begin(other);
    store_note(txn, STORE_SESSIONS, bytes_of("x"), bytes_of(""));
    store_commit(txn);
    txn = store_begin(other);
    store_put_noted(txn, STORE_SESSIONS, bytes_of("s"), bytes_of("w"));
    store_put_noted(txn, STORE_SESSIONS, bytes_of("s"), bytes_of("v"));
    store_put_noted(txn, STORE_SESSIONS, bytes_of("t"), bytes_of("v"));
    store_del_noted(txn, STORE_SESSIONS, bytes_of("t"));
    store_del_noted(txn, STORE_SESSIONS, bytes_of("t"));
    store_del(txn, STORE_LAMPORT, bytes_of("a"));
    store_commit(txn);
    assert_true(digest_now(store) == digest_now(other));
    store_close(other, false);
}

static void table_key_and_value_all_count_in_the_digest(void **state)
{
    (void)state;
    static const struct {
        enum store_table table;
        const char *key, *value;
    } rows[] = {{STORE_LAMPORT, "k", "v"},
                {STORE_NODES, "k", "v"},
                {STORE_LAMPORT, "kv", ""},
                {STORE_LAMPORT, "k", "w"},
                {STORE_LAMPORT, "l", "v"}};
    uint64_t digests[5];
    for (int i = 0; i < 5; i++) {
        bool clean;
        char name[16];
        snprintf(name, sizeof name, "d%d", i);
        struct store *s = open_at(name, &clean);
        struct store_txn *txn = store_begin(s);
        store_put(txn, rows[i].table, bytes_of(rows[i].key), bytes_of(rows[i].value));
        store_commit(txn);
        digests[i] = digest_now(s);
        for (int j = 0; j < i; j++)
            assert_true(digests[i] != digests[j]);
        store_close(s, false);
    }
}

/* ---- large values ---- */

enum { LARGE = 1 << 20 };

/* Value `i` of `size` bytes; borrowed until the next call. */
static struct assent_bytes make_value(int i, size_t size)
{
    static uint8_t value[LARGE];
    memset(value, 'a' + i % 26, size);
    memcpy(value, &i, sizeof i);
    return (struct assent_bytes){value, size};
}

static struct assent_bytes make_key(int i)
{
    static char key[16];
    snprintf(key, sizeof key, "%04d", i);
    return bytes_of(key);
}

static void put_values(struct store *s, int n, size_t size)
{
    struct store_txn *txn = store_begin(s);
    for (int i = 0; i < n; i++)
        store_put(txn, STORE_BRANCHES, make_key(i), make_value(i, size));
    store_commit(txn);
    store_settle(s);
}

static unsigned count_temporary_files(void)
{
    char line[1024];
    unsigned n = 0;
    FILE *maps = fopen("/proc/self/maps", "r");
    assert_non_null(maps);
    while (fgets(line, sizeof line, maps) != NULL)
        n += strstr(line, "/a/value-") != NULL && strstr(line, "(deleted)") != NULL;
    fclose(maps);
    return n;
}

static void large_values_outlive_writes_with_a_bounded_heap(void **state)
{
    (void)state;
    enum { N = 70 };
    struct assent_bytes values[N], key;
    struct store_cursor c;
    put_values(store, N, LARGE);
    store_close(store, true); /* nothing stays in the cache */
    store = open_at("a", &(bool){false});
    struct store_txn *txn = store_begin(store);
    store_cursor_open(&c, txn, STORE_BRANCHES);
    assert_true(store_cursor_last(&c, &key, NULL));
    store_cursor_close(&c);
    for (int i = 0; i < N; i++) {
        assert_true(store_get(txn, STORE_BRANCHES, make_key(i), &values[i]));
        assert_true(store_del(txn, STORE_BRANCHES, make_key(i)));
    }
    assert_in_range(count_temporary_files(), N - 64, N - 60); /* the others fit into 64 MiB */
    for (int i = 0; i < N; i++)
        assert_true(bytes_equal(values[i], make_value(i, LARGE)));
    store_commit(txn);
    txn = store_begin(store);
    assert_int_equal(store_mark_values(txn), 0);
    assert_int_equal(count_temporary_files(), 0);
    store_commit(txn);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_CASE(rows_come_back_in_key_order),
        STORE_CASE(readers_keep_what_they_saw),
        STORE_CASE(digest_sees_every_change_and_no_gathering),
        STORE_CASE(table_key_and_value_all_count_in_the_digest),
        STORE_CASE(large_values_outlive_writes_with_a_bounded_heap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
