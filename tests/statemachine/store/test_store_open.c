/* Opening a store: what is kept, what is discarded, and checkpoints. */
#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "noise.h"
#include "patience.h"
#include "statemachine/store/store_private.h"
#include "store_case.h"

static void reopen(bool clean, enum store_found expected)
{
    store_close(store, clean);
    store = open_at("a", &clean);
    assert_int_equal(store_found(store), expected);
    if (!clean)
        assert_string_equal(content(store, STORE_LAMPORT), "");
}

static uint64_t applied_index(void)
{
    return store_place(store_newest(store)).index;
}

/* Flip a bit in the middle of the largest file that matches, or `offset` bytes from its start. */
static void damage_file(const char *pattern, long offset)
{
    glob_t files;
    struct stat info;
    size_t largest = 0;
    off_t size = 0;
    assert_int_equal(glob(in_dir(pattern), 0, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++)
        if (stat(files.gl_pathv[i], &info) == 0 && info.st_size > size) {
            size = info.st_size;
            largest = i;
        }
    flip(files.gl_pathv[largest], offset > 0 ? offset : size / 2, 3);
    globfree(&files);
}

static void a_clean_stop_keeps_everything_and_a_crash_what_was_flushed(void **state)
{
    (void)state;
    fill(store, 5, 10, 10);
    const uint64_t expected = image_of(store);
    reopen(true, STORE_FOUND_WHOLE);
    assert_true(image_of(store) == expected);
    fill(store, 6, 20, 30);
    store_settle(store);
    reopen(false, STORE_FOUND_WHOLE);
    assert_int_equal(applied_index(), 5);
    assert_true(image_of(store) == expected);
}

/* Such changes fill no memtable, so only their number bounds what a start after a crash replays. */
static void many_changes_to_the_same_rows_are_flushed(void **state)
{
    (void)state;
    const uint64_t flushed_bytes = rocks_measure_files(store->rocks);
    for (uint64_t index = 1; index <= 6000; index++)
        fill(store, index, 100, 8);
    wait_until(rocks_measure_files(store->rocks) > flushed_bytes);
    reopen(false, STORE_FOUND_WHOLE);
    assert_in_range(applied_index(), 4000, 6000);
}

/* With the default memory, a batch is due at 256 KiB and may grow to 4 MiB. */
static void a_batch_spans_many_commits_unless_they_are_very_large(void **state)
{
    (void)state;
    for (uint64_t index = 1; index <= 32; index++) {
        fill(store, index, 1000, 1000);
        assert_int_equal(store->unsettled, index < 32);
    }
    fill(store, 33, 5000, 1000);
    assert_false(store->unsettled);
}

static void a_flipped_bit_costs_the_kept_state(void **state)
{
    (void)state;
    static const char *const patterns[] = {"a/rocksdb/*.sst", "a/rocksdb/*.blob", "a/rocksdb/MANIFEST-*"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        bool clean;
        fill(store, 5, 100, 1000);
        store_close(store, true);
        damage_file(patterns[i], 100);
        store = open_at("a", &clean);
        assert_int_equal(store_found(store), STORE_FOUND_DAMAGED);
        assert_int_equal(applied_index(), 0);
        assert_int_equal(store_count(store_newest(store), STORE_EVENTS), 0);
    }
}

/* Open reads only the live rows of such a state. */
static void a_missing_or_truncated_blob_file_of_a_large_state_is_found_at_the_start(void **state)
{
    static char text[100001];
    uint64_t seed = 1;
    (void)state;
    for (int missing = 0; missing <= 1; missing++) {
        for (uint8_t i = 1; i <= 120; i++) {
            struct store_txn *txn = store_begin(store);
            noise_fill(text, sizeof text - 1, &seed);
            store_put(txn, STORE_EVENTS, (struct assent_bytes){&i, 1}, bytes_of(text));
            store_commit(txn);
        }
        reopen(true, STORE_FOUND_WHOLE);
        assert_true(rocks_measure_files(store->rocks) > 8 << 20);
        glob_t blobs;
        assert_int_equal(glob(in_dir("a/rocksdb/*.blob"), 0, NULL, &blobs), 0);
        assert_int_equal(missing ? unlink(blobs.gl_pathv[0]) : truncate(blobs.gl_pathv[0], 1000), 0);
        globfree(&blobs);
        reopen(false, STORE_FOUND_DAMAGED);
    }
}

/* The rebuild may find that its snapshot is gone, any number of times. */
static void an_unusable_state_stays_until_it_is_given_up(void **state)
{
    (void)state;
    fill(store, 5, 10, 10);
    close(creat(in_dir("a/data.mdb"), 0600));
    reopen(true, STORE_FOUND_OLDER);
    reopen(true, STORE_FOUND_OLDER);
    assert_int_equal(store_restore_checkpoint(store, in_dir("a/rocksdb.discarded"), err, sizeof err), 0);
    assert_int_equal(applied_index(), 5);
    store_remove_predecessor(store);
    assert_int_equal(access(in_dir("a/rocksdb.discarded"), F_OK), -1);
}

static void read_all_events(const void *data)
{
    (void)data;
    (void)content(store, STORE_EVENTS);
}

static void damage_that_a_read_finds_ends_the_process_and_the_next_start_has_none(void **state)
{
    (void)state;
    fill(store, 5, 4, 900);
    reopen(true, STORE_FOUND_WHOLE);
    struct store_txn *txn = store_begin(store);
    store_put(txn, STORE_EVENTS, bytes_of("z"), (struct assent_bytes){(const uint8_t[1000]){0}, 1000});
    store_del(txn, STORE_EVENTS, bytes_of("key 00000001"));
    store_commit(txn);
    store_settle(store);
    assert_int_equal(store_sync(store), ASSENT_OK);
    glob_t blobs;
    assert_int_equal(glob(in_dir("a/rocksdb/*.blob"), 0, NULL, &blobs), 0);
    flip(blobs.gl_pathv[blobs.gl_pathc - 1], 70, 0); /* in its only record */
    globfree(&blobs);
    expect_broken("the state is damaged", read_all_events, NULL);
    assert_int_equal(access(in_dir("a/rocksdb/damaged"), F_OK), 0);
    reopen(false, STORE_FOUND_DAMAGED);
    reopen(false, STORE_FOUND_NOTHING);
}

static void read_live_row(const void *data)
{
    struct assent_bytes value;
    (void)store_get(store_newest(store), STORE_LAMPORT, bytes_of(data), &value);
}

static void a_live_row_that_changed_by_itself_is_never_read(void **state)
{
    (void)state;
    static char file[1 << 16];
    struct store_txn *txn = store_begin(store);
    put(txn, "k", "a needle");
    store_commit(txn);
    store_settle(store);
    const int fd = open(in_dir("a/live.mdb"), O_RDONLY);
    const ssize_t size = read(fd, file, sizeof file);
    close(fd);
    assert_true(size > 0);
    const char *needle = memmem(file, (size_t)size, "a needle", 8);
    assert_non_null(needle);
    flip(in_dir("a/live.mdb"), needle - file, 0);
    expect_broken("does not match its checksum", read_live_row, "k");
    reopen(true, STORE_FOUND_WHOLE);
    assert_string_equal(content(store, STORE_LAMPORT), "k=a needle ");
}

/* A later version may keep more of a state than this one can read. */
static void a_state_in_an_unknown_form_is_built_anew(void **state)
{
    (void)state;
    fill(store, 5, 10, 10);
    struct store_txn *txn = store_begin(store);
    store_put_noted(txn, STORE_META, bytes_of("place"), bytes_of("in another form"));
    store_commit(txn);
    store_write_batch(store, true);
    reopen(true, STORE_FOUND_OLDER);
}

/* An earlier release has run in between, and may run again until this one has restored its state. */
static void the_files_of_an_earlier_release_stay_until_they_are_given_up(void **state)
{
    (void)state;
    fill(store, 5, 10, 10);
    close(creat(in_dir("a/data.mdb"), 0600));
    reopen(true, STORE_FOUND_OLDER);
    assert_int_equal(access(in_dir("a/data.mdb"), F_OK), 0);
    store_remove_predecessor(store);
    fill(store, 6, 10, 10);
    reopen(true, STORE_FOUND_WHOLE);
}

static void half_a_restore_is_never_used(void **state)
{
    (void)state;
    for (uint8_t i = 1; i <= 20; i++)
        store_append_row(store, STORE_LAMPORT, bytes_of(""), (struct assent_bytes){&i, 1},
                         (struct assent_bytes){(const uint8_t[100000]){0}, 100000});
    store_write_partial_batch(store);
    assert_int_equal(store_sync(store), ASSENT_OK);
    reopen(false, STORE_FOUND_UNCLOSED);
}

static void a_directory_that_cannot_be_is_an_error(void **state)
{
    (void)state;
    struct store *s;
    assert_int_equal(store_open(&s, &(struct store_config){in_dir("no/such"), MAP_BYTES, 0}, err, sizeof err),
                     ASSENT_IO);
    assert_non_null(strstr(err, "No such file"));
    assert_null(s);
    store_close(s, true);
}

/* Such an error says nothing about the files. */
static void a_store_that_cannot_be_opened_is_not_discarded(void **state)
{
    (void)state;
    struct store *s;
    fill(store, 5, 10, 10);
    reopen(true, STORE_FOUND_WHOLE);
    assert_int_equal(store_open(&s, &(struct store_config){in_dir("a"), MAP_BYTES, 0}, err, sizeof err),
                     ASSENT_IO);
    assert_non_null(strstr(err, "lock"));
    reopen(true, STORE_FOUND_WHOLE);
    assert_int_equal(applied_index(), 5);
}

/* ---- checkpoints ---- */

static void a_checkpoint_has_the_state_that_was_held_and_outlives_its_restores(void **state)
{
    (void)state;
    fill(store, 5, 300, 1000);
    const uint64_t expected = image_of(store);
    store_hold(store);
    assert_false(store_is_behind(store));
    fill(store, 6, 9000, 2000); /* many batches */
    assert_true(store_is_behind(store));
    assert_int_equal(store_write_checkpoint(store, in_dir("checkpoint")), ASSENT_OK);
    assert_false(store_is_behind(store));
    for (int i = 0; i < 2; i++) {
        churn(store, 7, 10);
        reopen(true, STORE_FOUND_WHOLE);
        assert_int_equal(store_restore_checkpoint(store, in_dir("checkpoint"), err, sizeof err), ASSENT_OK);
        assert_int_equal(applied_index(), 5);
        assert_true(image_of(store) == expected);
    }
}

static void a_damaged_or_missing_checkpoint_is_refused(void **state)
{
    (void)state;
    fill(store, 5, 300, 1000);
    store_hold(store);
    assert_int_equal(store_write_checkpoint(store, in_dir("checkpoint")), ASSENT_OK);
    damage_file("checkpoint/*.blob", 0);
    assert_int_equal(store_restore_checkpoint(store, in_dir("checkpoint"), err, sizeof err), ASSENT_CORRUPT);
    assert_non_null(strstr(err, "Corruption"));
    assert_int_equal(applied_index(), 0);
    assert_int_equal(store_restore_checkpoint(store, in_dir("none"), err, sizeof err), ASSENT_IO);
    assert_non_null(strstr(err, "No such file"));
    store_hold(store);
    assert_int_equal(store_write_checkpoint(store, in_dir("no/such")), ASSENT_IO);
    fill(store, 6, 10, 10);
    reopen(true, STORE_FOUND_WHOLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_CASE(a_clean_stop_keeps_everything_and_a_crash_what_was_flushed),
        STORE_CASE(many_changes_to_the_same_rows_are_flushed),
        STORE_CASE(a_batch_spans_many_commits_unless_they_are_very_large),
        STORE_CASE(a_flipped_bit_costs_the_kept_state),
        STORE_CASE(a_missing_or_truncated_blob_file_of_a_large_state_is_found_at_the_start),
        STORE_CASE(an_unusable_state_stays_until_it_is_given_up),
        STORE_CASE(damage_that_a_read_finds_ends_the_process_and_the_next_start_has_none),
        STORE_CASE(a_live_row_that_changed_by_itself_is_never_read),
        STORE_CASE(a_state_in_an_unknown_form_is_built_anew),
        STORE_CASE(the_files_of_an_earlier_release_stay_until_they_are_given_up),
        STORE_CASE(half_a_restore_is_never_used),
        STORE_CASE(a_directory_that_cannot_be_is_an_error),
        STORE_CASE(a_store_that_cannot_be_opened_is_not_discarded),
        STORE_CASE(a_checkpoint_has_the_state_that_was_held_and_outlives_its_restores),
        STORE_CASE(a_damaged_or_missing_checkpoint_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
