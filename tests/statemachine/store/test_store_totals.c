/* Rows that are missing, extra or outdated without any error from RocksDB or LMDB. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "noise.h"
#include "statemachine/store/store_private.h"
#include "store_case.h"

#define KEY(text) ((struct assent_bytes){(const uint8_t *)(text), sizeof(text) - 1})
#define PAGE      ((size_t)sysconf(_SC_PAGESIZE))

/* Borrowed until the next call. */
static const char *join_path(const char *name)
{
    static char path[400];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    return path;
}

static void reopen(enum store_found expected)
{
    bool clean;
    store_close(store, true);
    store = open_at("a", &clean);
    assert_int_equal(store_found(store), expected);
}

/* One row of each form that history.c knows, and live ones. */
static void store_every_form(uint64_t index)
{
    static const uint8_t large[5000];
    struct store_txn *txn = store_begin(store);
    store_put(txn, STORE_SEQUENCES, KEY("live"), KEY("1"));
    store_put(txn, STORE_AUDIT, KEY("plain"), KEY("1"));
    store_put(txn, STORE_TXNS, KEY("packed\0a"), KEY("1"));
    store_put(txn, STORE_TXNS, KEY("packed\0b"), KEY("2"));
    store_put(txn, STORE_TXNS, KEY("spilled\0large"), (struct assent_bytes){large, sizeof large});
    store_put(txn, STORE_TXNS, KEY("spilled\0small"), KEY("1"));
    store_set_place(txn, &(struct store_place){.index = index, .time_us = 99});
    store_commit(txn);
    store_settle(store);
}

static void store_dense_forms(void)
{
    struct store_txn *txn = store_begin(store);
    store_make_dense(txn);
    store_put(txn, STORE_TXNS, KEY("joined\0a"), KEY("1"));
    store_put(txn, STORE_BRANCHES, KEY("joined\0a"), KEY("2"));
    store_put(txn, STORE_TIMERS, KEY("\200a"), KEY(""));
    store_put(txn, STORE_TIMERS, KEY("\200b"), KEY(""));
    store_commit(txn);
    store_settle(store);
}

/* Change a key of RocksDB without the store's knowledge.  An empty value deletes it. */
static void change_key(unsigned keyspace, struct assent_bytes key, struct assent_bytes bytes)
{
    struct store_key full;
    struct value *value = bytes.size > 0 ? value_copy(&store->history.values, bytes) : NULL;
    key_init(&full);
    key_u8(&full, (uint8_t)keyspace);
    key_tail(&full, key);
    rocks_stage(store->rocks, key_bytes(&full), value);
    rocks_write(store->rocks);
    value_drop(value);
}

static void write_image(const void *data)
{
    (void)data;
    (void)image_of(store);
}

static void every_complete_scan_notices_a_wrong_row(void **state)
{
    const struct {
        unsigned keyspace;
        struct assent_bytes key, value;
    } changes[] = {
        {KEYSPACE_LIVE + STORE_SEQUENCES, KEY("live"), KEY("")},
        {KEYSPACE_LIVE + STORE_SEQUENCES, KEY("live"), KEY("0")},
        {KEYSPACE_LIVE + STORE_FREEZES, KEY("released"), KEY("1")},
        {KEYSPACE_HISTORY + STORE_AUDIT, KEY("plain"), KEY("")},
        {KEYSPACE_HISTORY + STORE_AUDIT, KEY("plain"), KEY("0")},
        {KEYSPACE_HISTORY + STORE_TXNS, KEY("packed\0"), KEY("")},
        {KEYSPACE_HISTORY + STORE_TXNS, KEY("packed\0"), KEY("\1\0\1\0\1a2\0\1\0\1b1")}, /* exchanged */
        {KEYSPACE_HISTORY + STORE_TXNS, KEY("spilled\0"), KEY("")},
        {KEYSPACE_SPILLED + STORE_TXNS, KEY("spilled\0small"), KEY("")},
        {KEYSPACE_LARGE + STORE_TXNS, KEY("spilled\0large"), KEY("")},
        {KEYSPACE_HISTORY + STORE_TXNS, KEY("joined\0"), KEY("")},
        {KEYSPACE_HISTORY + STORE_TXNS, KEY("joined\0"), KEY("\1\0\1\0\1a1")}, /* without its branch */
        {KEYSPACE_PAGES + STORE_TIMERS, KEY("\201"), KEY("")},
        {KEYSPACE_PAGES + STORE_TIMERS, KEY("\201"), KEY("\1\0\2\0\0\200a")},
    };
    (void)state;
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        char checkpoint[400];
        snprintf(checkpoint, sizeof checkpoint, "%s/%zu", dir, i);
        store_every_form(5);
        store_dense_forms();
        reopen(STORE_FOUND_WHOLE);
        change_key(changes[i].keyspace, changes[i].key, changes[i].value);
        expect_broken("the state is damaged", write_image, NULL);
        assert_int_equal(unlink(join_path("a/rocksdb/damaged")), 0);
        store_hold(store);
        assert_int_equal(store_write_checkpoint(store, checkpoint), ASSENT_OK);
        reopen(STORE_FOUND_DAMAGED);
        assert_int_equal(store_restore_checkpoint(store, checkpoint, err, sizeof err), ASSENT_CORRUPT);
        assert_non_null(strstr(err, "row"));
    }
}

static void the_start_of_a_large_state_checks_the_live_rows(void **state)
{
    static char text[100001];
    uint64_t seed = 1;
    (void)state;
    for (uint8_t i = 1; i <= 120; i++) {
        struct store_txn *txn = store_begin(store);
        noise_fill(text, sizeof text - 1, &seed);
        store_put(txn, STORE_EVENTS, (struct assent_bytes){&i, 1}, bytes_of(text));
        store_commit(txn);
    }
    store_every_form(5);
    reopen(STORE_FOUND_WHOLE);
    assert_true(rocks_measure_files(store->rocks) > 8 << 20);
    assert_int_equal(store_count(store_newest(store), STORE_EVENTS), 120);
    change_key(KEYSPACE_LIVE + STORE_SEQUENCES, KEY("live"), KEY(""));
    reopen(STORE_FOUND_DAMAGED);
}

/* Version 0.3 writes no sums, and leaves those of this version as they are. */
static void a_state_that_the_previous_version_wrote_gets_its_sums_once(void **state)
{
    uint8_t outdated[TOTALS_SUMS_BYTES];
    (void)state;
    churn(store, 1, 3);
    totals_encode_sums(&store->history.totals, 3, store_digest(store_newest(store)), outdated);
    store_every_form(5);
    const struct totals expected = store->history.totals;
    for (size_t size = 0; size <= sizeof outdated; size += sizeof outdated) {
        change_key(KEYSPACE_SUMS, KEY("totals"), (struct assent_bytes){outdated, size});
        reopen(STORE_FOUND_WHOLE);
        assert_memory_equal(&store->history.totals, &expected, sizeof expected);
    }
    change_key(KEYSPACE_HISTORY + STORE_AUDIT, KEY("plain"), KEY(""));
    reopen(STORE_FOUND_DAMAGED);
    /* That version counted the rows of transactions. */
    store_every_form(5);
    change_key(KEYSPACE_SUMS, KEY("totals"), KEY(""));
    change_key(KEYSPACE_HISTORY + STORE_TXNS, KEY("packed\0"), KEY(""));
    reopen(STORE_FOUND_DAMAGED);
}

/* Nodes compare this number, and stores keep its parts. */
static void the_hash_of_the_content_never_changes(void **state)
{
    (void)state;
    store_every_form(5);
    store_every_form(6);
    assert_int_equal(store_hash_content(store_newest(store)), UINT64_C(0x637cc34b4110d50e));
}

/* ---- LMDB's working copy ---- */

#define ROWS 400 /* several pages */

static char file[1 << 20];

static const char *name_row(int i)
{
    static char name[32];
    snprintf(name, sizeof name, "row-%04d", i);
    return name;
}

static void store_rows(enum store_table table, int from, int to, const char *value)
{
    struct store_txn *txn = store_begin(store);
    for (int i = from; i < to; i++)
        store_put(txn, table, bytes_of(name_row(i)), bytes_of(value));
    store_commit(txn);
    store_settle(store);
}

static size_t read_live_file(void)
{
    const int fd = open(join_path("a/live.mdb"), O_RDONLY);
    const ssize_t size = read(fd, file, sizeof file);
    close(fd);
    assert_in_range(size, 1, sizeof file - 1);
    return (size_t)size;
}

static size_t find_in_live_file(const char *text)
{
    const char *found = memmem(file, read_live_file(), text, strlen(text));
    assert_non_null(found);
    return (size_t)(found - file);
}

static void write_live_file(const void *bytes, size_t size, size_t offset)
{
    const int fd = open(join_path("a/live.mdb"), O_WRONLY);
    assert_int_equal(pwrite(fd, bytes, size, (off_t)offset), size);
    close(fd);
}

static jmp_buf damage_found;

static void on_damage(void *data, const char *sentence)
{
    (void)data;
    assert_non_null(strstr(sentence, "does not match its checksum"));
    longjmp(damage_found, 1);
}

/* False: the store reported damage instead. */
static bool check_row(int i, bool by_seek)
{
    struct assent_bytes key = bytes_of(name_row(i)), value;
    if (setjmp(damage_found) != 0)
        return false;
    assert_true(by_seek ? live_seek(store->live, STORE_FREEZES, key, true, &key, &value)
                        : live_get(store->live, STORE_FREEZES, key, &value));
    assert_true(bytes_equal(key, bytes_of(name_row(i))) && bytes_equal(value, bytes_of("held")));
    return true;
}

/* The keys of branch pages are among them. */
static void a_flipped_key_hides_no_row(void **state)
{
    uint32_t flips = 0, noticed = 0;
    (void)state;
    store_rows(STORE_FREEZES, 0, ROWS, "held");
    const char *end = file + read_live_file();
    store_on_broken(on_damage, NULL);
    for (const char *at = file; (at = memmem(at, (size_t)(end - at), "row-0", 5)) != NULL; at++, flips++) {
        const long offset = at - file + 5 + flips % 3;
        bool intact = true;
        flip(join_path("a/live.mdb"), offset, (int)(flips % 4));
        for (int i = 0; i < ROWS; i++)
            intact = check_row(i, flips % 2 == 0) && intact;
        noticed += !intact;
        flip(join_path("a/live.mdb"), offset, (int)(flips % 4));
    }
    store_on_broken(NULL, NULL);
    assert_true(flips > ROWS && noticed >= ROWS);
}

static void read_sequence(const void *name)
{
    struct assent_bytes value;
    (void)store_get(store_newest(store), STORE_SEQUENCES, bytes_of(name), &value);
}

static void an_earlier_version_of_a_page_is_never_read(void **state)
{
    (void)state;
    store_rows(STORE_SEQUENCES, 0, 16, "earlier"); /* so many that the first one is not read from memory */
    store_rows(STORE_SEQUENCES, 0, 16, "current");
    const size_t earlier = find_in_live_file("earlier"), current = find_in_live_file("current");
    write_live_file(file + earlier / PAGE * PAGE, PAGE, current / PAGE * PAGE);
    expect_broken("does not match its checksum", read_sequence, name_row(0));
}

static void commit_a_change(const void *data)
{
    (void)data;
    store_rows(STORE_WORK, 0, 1, "");
}

static void an_earlier_meta_page_is_never_used(void **state)
{
    const size_t id_offset = 144; /* mm_txnid, on 64-bit machines */
    uint64_t ids[2];
    (void)state;
    store_rows(STORE_SEQUENCES, 0, 1, "1");
    (void)read_live_file();
    memcpy(&ids[0], file + id_offset, sizeof ids[0]);
    memcpy(&ids[1], file + PAGE + id_offset, sizeof ids[1]);
    const size_t newer = ids[1] > ids[0];
    assert_int_equal(ids[newer], ids[!newer] + 1);
    flip(join_path("a/live.mdb"), (long)(newer * PAGE + id_offset + 1), 0);
    expect_broken("does not match its checksum", commit_a_change, NULL);
}

/* The number of rows in a page has no checksum. */
static void a_page_that_lost_its_last_row_is_noticed(void **state)
{
    const size_t lower_offset = 12; /* mp_lower, on 64-bit machines */
    uint16_t lower;
    (void)state;
    store_rows(STORE_SEQUENCES, 0, 3, "1");
    const size_t offset = find_in_live_file("row-0002") / PAGE * PAGE + lower_offset;
    memcpy(&lower, file + offset, sizeof lower);
    lower = (uint16_t)(lower - sizeof lower);
    write_live_file(&lower, sizeof lower, offset);
    read_sequence("row-0001");
    expect_broken("does not match its checksum", read_sequence, "row-0002");
}

/* The main tree has the record of each table, whose name is one letter. */
static void a_wrong_count_of_pages_is_noticed(void **state)
{
    const size_t leaf_pages_offset = 16;                  /* md_leaf_pages, on 64-bit machines */
    const char node[] = {2, 0, 1, 0, 'A' + STORE_TOPICS}; /* flags, size of the key, key */
    (void)state;
    store_rows(STORE_SEQUENCES, 0, 1, "1");
    const char *end = file + read_live_file();
    for (const char *at = file; (at = memmem(at, (size_t)(end - at), node, sizeof node)) != NULL; at++)
        flip(join_path("a/live.mdb"), (long)((size_t)(at - file) + sizeof node + leaf_pages_offset + 4), 0);
    expect_broken("does not match its checksum", commit_a_change, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_CASE(every_complete_scan_notices_a_wrong_row),
        STORE_CASE(the_start_of_a_large_state_checks_the_live_rows),
        STORE_CASE(a_state_that_the_previous_version_wrote_gets_its_sums_once),
        STORE_CASE(the_hash_of_the_content_never_changes),
        STORE_CASE(a_flipped_key_hides_no_row),
        STORE_CASE(an_earlier_version_of_a_page_is_never_read),
        STORE_CASE(a_wrong_count_of_pages_is_noticed),
        STORE_CASE(an_earlier_meta_page_is_never_used),
        STORE_CASE(a_page_that_lost_its_last_row_is_noticed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
