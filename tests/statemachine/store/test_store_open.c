/* Opening a store, and what a clean stop keeps. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "assent/error.h"
#include "statemachine/store/store_private.h"
#include "store_case.h"

/* How often the disk has no room for the lock file. */
static int full;

/* In place of the C library's. */
int posix_fallocate(int fd, off_t offset, off_t size)
{
    if (full > 0) {
        full--;
        return ENOSPC;
    }
    return fallocate(fd, 0, offset, size) == 0 ? 0 : errno;
}

static void a_clean_stop_keeps_the_state(void **state)
{
    (void)state;
    bool clean;
    char data[300];
    struct store *s = open_at("b", &clean);
    assert_false(clean);
    fill(s, 5, 10, 10);
    uint64_t digest = digest_now(s);
    store_close(s, true);
    s = open_at("b", &clean);
    assert_true(clean);
    assert_true(digest_now(s) == digest);
    store_close(s, true);
    /* the mark is there, the data is not LMDB's */
    snprintf(data, sizeof data, "%s/b/data.mdb", dir);
    FILE *f = fopen(data, "r+");
    for (int i = 0; i < 8192; i++)
        fputc('x', f);
    fclose(f);
    s = open_at("b", &clean);
    assert_false(clean);
    store_close(s, false);
}

/* Wherever the bit lies: in a value, a key, a page's head or a page that nobody uses. */
static void a_flipped_bit_costs_the_kept_state(void **state)
{
    (void)state;
    bool clean;
    struct stat info;
    store_close(open_at("b", &clean), true);
    char data[320];
    snprintf(data, sizeof data, "%s/b/data.mdb", dir);
    for (long i = 0; i < 60; i++) {
        struct store *s = open_at("b", &clean);
        fill(s, (uint64_t)i + 1, 40, 30);
        store_close(s, true);
        assert_int_equal(stat(data, &info), 0);
        flip(data, (i * 7919 + 13) % info.st_size, (int)i % 8);
        s = open_at("b", &clean);
        assert_false(clean);
        assert_string_equal(content(s, STORE_LAMPORT), "");
        store_close(s, true);
        store_close(open_at("b", &clean), true);
        assert_true(clean);
    }
}

/* A later version may keep more of a state than this one can read. */
static void a_state_in_an_unknown_form_is_built_anew(void **state)
{
    (void)state;
    bool clean;
    struct store *s = open_at("b", &clean);
    fill(s, 5, 10, 10);
    store_settle(s);
    struct store_txn *txn = store_begin(s);
    store_put_noted(txn, STORE_META, bytes_of("place"), bytes_of("in another form"));
    store_give_table(s, STORE_META);
    assert_int_equal(store_sum_put(s), 0);
    assert_int_equal(store_write_commit(s), 0);
    store_commit(txn);
    store_close(s, true);
    s = open_at("b", &clean);
    assert_false(clean);
    assert_int_equal(store_found(s), STORE_FOUND_OLDER);
    assert_string_equal(content(s, STORE_LAMPORT), "");
    store_close(s, false);
}

static void a_full_disk_costs_no_state(void **state)
{
    (void)state;
    bool clean;
    char path[300];
    struct store *s = open_at("b", &clean);
    fill(s, 5, 10, 10);
    uint64_t digest = digest_now(s);
    store_close(s, true);
    snprintf(path, sizeof path, "%s/b", dir);
    full = 2;
    assert_int_equal(store_open(&s, path, MAP_BYTES, &clean, err, sizeof err), ASSENT_NO_SPACE);
    full = 1;
    s = open_at("b", &clean);
    assert_true(clean);
    assert_true(digest_now(s) == digest);
    store_close(s, true);
}

static void a_directory_that_cannot_be_is_an_error(void **state)
{
    (void)state;
    bool clean;
    char path[300];
    struct store *s;
    snprintf(path, sizeof path, "%s/no/such", dir);
    assert_int_equal(store_open(&s, path, MAP_BYTES, &clean, err, sizeof err), ASSENT_IO);
    assert_non_null(strstr(err, "No such file"));
    assert_null(s);
    store_close(s, true);
}

/* LMDB writes to its lock file through a map: on a full disk a block that is missing would
 * be SIGBUS. */
static void the_lock_file_has_all_its_blocks(void **state)
{
    (void)state;
    struct stat info;
    char lock[320];
    snprintf(lock, sizeof lock, "%s/a/lock.mdb", dir);
    assert_int_equal(stat(lock, &info), 0);
    assert_true(info.st_size > 4096);
    assert_true(info.st_blocks * 512 >= info.st_size);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_CASE(a_clean_stop_keeps_the_state),
        STORE_CASE(a_flipped_bit_costs_the_kept_state),
        STORE_CASE(a_state_in_an_unknown_form_is_built_anew),
        STORE_CASE(a_full_disk_costs_no_state),
        STORE_CASE(a_directory_that_cannot_be_is_an_error),
        STORE_CASE(the_lock_file_has_all_its_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
