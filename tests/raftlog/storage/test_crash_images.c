/* Every place where a crash, or an error of the disk, can hit the real bindings of LMDB.
 *
 * A scripted workload runs once while every write and sync is recorded.  For each of these
 * moments the files are built as a crash there could leave them: all writes, only synced ones,
 * and by seed any subset of the rest, torn at sectors.  Production code opens each image; what
 * was acknowledged must be there and nothing that was never written.  Then the same with errors
 * instead: the k-th write or sync fails, for every k.  Source: Pillai et al., "All File Systems
 * Are Not Created Equal", 2014; Rebello et al., "Can Applications Recover from fsync
 * Failures?", 2020.
 *
 * Bugs planted in the same code must be found by the same images. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <xxhash.h>

#include "common/planted.h"
#include "crash_images.h"
#include "disk_trace.h"
#include "raftlog/storage/disk.h"
#include "raftlog/storage/snapshot.h"
#include "sm_harness.h"
#include "statemachine/statemachine.h"

#define SEEDS 6

static char found[1024];  /* the first finding */
static uint64_t distinct; /* images that were opened */

/* Many crashes leave the same files.  False: this one was checked before, with the same expectation. */
static bool is_new(const struct image_judge *j, uint64_t point, uint64_t digest)
{
    static uint64_t seen[1 << 18]; /* a collision of places only costs another check */
    const uint64_t parts[] = {digest, (uintptr_t)j, assent_planted,
                              j->expectation != NULL ? j->expectation(point) : 0};
    const uint64_t key = XXH3_64bits(parts, sizeof parts);
    uint64_t *place = &seen[key % (sizeof seen / sizeof seen[0])];
    const bool fresh = *place != key;
    *place = key;
    distinct += fresh;
    return fresh;
}

/* Judge one image.  True: nothing is wrong with it. */
static bool image_good(const struct image_judge *j, uint64_t point, enum trace_variant variant, uint64_t seed)
{
    static const char *const names[] = {"every write kept", "only synced writes", "some unsynced writes"};
    char dir[256];
    if (!is_new(j, point, trace_image_build(point, variant, seed)))
        return true;
    temp_dir_make(dir, sizeof dir);
    trace_image_write(dir);
    const char *why = j->judge(dir, point);
    temp_dir_remove(dir);
    if (why == NULL)
        return true;
    snprintf(found, sizeof found, "%s, crash before event %llu of %zu, %s, seed %llu: %s", j->name,
             (unsigned long long)point, trace_count(), names[variant], (unsigned long long)seed, why);
    return false;
}

/* All images.  False: one is wrong. */
static bool images_good(const struct image_judge *j, uint64_t *images)
{
    for (uint64_t point = 0; point <= trace_count(); point++) {
        if (point < trace_count() && trace_at(point)->type == TRACE_NOTE)
            continue; /* the disk is as at the next event */
        if (!image_good(j, point, TRACE_ALL, 0) || !image_good(j, point, TRACE_SYNCED, 0))
            return false;
        *images += 2;
        for (uint64_t seed = 1; seed <= SEEDS; seed++, ++*images)
            if (!image_good(j, point, TRACE_ANY, seed * 1000003 + point))
                return false;
    }
    return true;
}

/* Run the workload under the recorder. */
static bool record(const struct image_judge *j, char *dir, size_t size)
{
    temp_dir_make(dir, size);
    trace_begin(dir);
    bool ended_well = j->run(dir);
    trace_end();
    return ended_well;
}

static void forget(const char *dir)
{
    trace_free();
    temp_dir_remove(dir);
}

static void crash_everywhere(const struct image_judge *j)
{
    char dir[256], why[256] = "";
    uint64_t images = distinct = 0;
    assert_true(record(j, dir, sizeof dir));
    if (!trace_complete(why, sizeof why))
        fail_msg("the recorder missed something: %s", why);
    trace_quick(true);
    if (!images_good(j, &images))
        fail_msg("%s", found);
    trace_quick(false);
    print_message("%s: %zu events, %llu images, %llu distinct\n", j->name, trace_count(),
                  (unsigned long long)images, (unsigned long long)distinct);
    assert_true(images > 400 && distinct > 100);
    forget(dir);
}

static void an_acknowledged_entry_vote_or_snapshot_survives_every_crash(void **state)
{
    (void)state;
    crash_everywhere(&log_judge);
}

static void journal_keeps_what_was_acknowledged_through_every_crash(void **state)
{
    (void)state;
    crash_everywhere(&journal_judge);
}

static void a_log_without_preallocated_space_survives_every_crash(void **state)
{
    (void)state;
    crash_everywhere(&growing_judge);
}

/* Cut the file at a place within what `write` wrote, or change a bit there. */
static void damage_write(const char *dir, const struct trace_event *write, bool cut, uint64_t seed)
{
    char path[400];
    const uint64_t place =
        seed == 0 ? 0 : XXH3_64bits(&seed, sizeof seed) % (seed % 2 == 0 ? write->size : 48);
    const uint8_t changed = write->bytes[place] ^ (uint8_t)(1u << seed % 8);
    snprintf(path, sizeof path, "%s/%s", dir, trace_name(write));
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (cut)
        assert_int_equal(ftruncate(fd, (off_t)(write->offset + place)), 0);
    else
        assert_int_equal(pwrite(fd, &changed, 1, (off_t)(write->offset + place)), 1);
    close(fd);
}

/* After each acknowledgement the power fails, and the disk also damages the last record that it has synced. */
static void journal_loses_nothing_in_silence_when_it_is_damaged(void **state)
{
    char dir[256], image[256];
    const struct trace_event *last = NULL;
    uint32_t noticed_n = 0;
    (void)state;
    assert_true(record(&journal_judge, dir, sizeof dir));
    trace_quick(true);
    for (uint64_t i = 0; i < trace_count(); i++) {
        const struct trace_event *e = trace_at(i);
        if (e->type == TRACE_WRITE && !e->zeros && strncmp(trace_name(e), "log/journal", 11) == 0)
            last = e;
        if (e->type != TRACE_NOTE || e->note != NOTE_ACKED || last == NULL)
            continue;
        for (uint64_t k = 0; k < 8; k++) {
            bool noticed;
            temp_dir_make(image, sizeof image);
            trace_image(image, i + 1, TRACE_SYNCED, 0);
            damage_write(image, last, k < 2, k == 0 ? 0 : i * 8 + k);
            const char *why = log_check_damaged(image, i + 1, &noticed);
            temp_dir_remove(image);
            if (why != NULL)
                fail_msg("journal %s after event %llu: %s", k < 2 ? "cut" : "changed", (unsigned long long)i,
                         why);
            noticed_n += noticed;
        }
        last = NULL;
    }
    trace_quick(false);
    print_message("journal: %u damaged images noticed\n", noticed_n);
    assert_true(noticed_n > 10);
    forget(dir);
}

/* Bytes that were synced come back from before their last write, as a lying disk or a restored
 * copy gives them; the witness remembers.  Such a node must not vote again. */
static void an_older_state_of_the_log_is_refused_by_name(void **state)
{
    char dir[256], image[256];
    uint32_t refused = 0;
    uint64_t newest = 0;
    (void)state;
    assert_true(record(&log_judge, dir, sizeof dir));
    for (uint64_t i = 0; i < trace_count(); i++)
        if (trace_at(i)->type == TRACE_WRITE && trace_at(i)->durable)
            newest = i; /* the head that ends the last commit */
    trace_quick(true);
    for (uint64_t point = 0; point <= newest; point++) {
        if (trace_at(point)->type != TRACE_WRITE || !trace_at(point)->durable)
            continue;
        temp_dir_make(image, sizeof image);
        trace_image_remembered(image, point);
        const char *why = log_judge.judge(image, trace_count());
        temp_dir_remove(image);
        if (why == NULL)
            why = "taken for the newest";
        if (strncmp(why, "refused, CORRUPT", 16) != 0)
            fail_msg("the log as it was before event %llu: %s", (unsigned long long)point, why);
        assert_non_null(strstr(why, "Nothing was changed"));
        refused++;
    }
    trace_quick(false);
    print_message("log: %u older states\n", refused);
    assert_true(refused > 10);
    forget(dir);
}

/* The k-th write or sync fails, for every k.  `half`: a write was cut short. */
static void fail_everywhere(const struct image_judge *j, int error, bool half)
{
    char dir[256];
    uint64_t calls = UINT64_MAX, images = 0;
    trace_quick(true);
    for (uint64_t k = 1; k <= calls; k++) {
        temp_dir_make(dir, sizeof dir);
        trace_begin(dir);
        trace_fail(k, error, half);
        bool well = j->run(dir);
        trace_end();
        if (trace_calls() < k) { /* the workload has fewer */
            calls = trace_calls();
            assert_true(well);
        }
        if (log_told_after_failure() != 0)
            fail_msg("call %llu failed and something was acknowledged after that", (unsigned long long)k);
        if (log_failures_told() > 1)
            fail_msg("call %llu failed and that was told %u times", (unsigned long long)k,
                     log_failures_told());
        if (!image_good(j, trace_count(), TRACE_ALL, 0) || !image_good(j, trace_count(), TRACE_SYNCED, 0) ||
            !image_good(j, trace_count(), TRACE_ANY, k) || !image_good(j, trace_count(), TRACE_ANY, k + 7777))
            fail_msg("call %llu returned %s: %s", (unsigned long long)k, strerror(error), found);
        images += 4;
        forget(dir);
    }
    trace_quick(false);
    print_message("%s: %llu calls failed one by one, %llu images\n", strerror(error),
                  (unsigned long long)calls, (unsigned long long)images);
    assert_true(calls > 50);
}

static void an_error_of_the_disk_ends_writing_and_loses_nothing(void **state)
{
    (void)state;
    fail_everywhere(&log_judge, EIO, false);
}

static void journal_ends_with_the_first_error_and_loses_nothing(void **state)
{
    (void)state;
    fail_everywhere(&journal_judge, EIO, false);
    fail_everywhere(&journal_judge, ENOSPC, true);
}

static void a_full_disk_ends_writing_and_loses_nothing(void **state)
{
    (void)state;
    fail_everywhere(&log_judge, ENOSPC, true);
}

/* The program makes the data directory, the log the folders in it.  One that is lost with its name
 * would be a damaged node, or one that forgot its vote. */
static void the_folders_survive_a_crash(void **state)
{
    static const char *const names[] = {"data", "data/log", "data/snapshots"};
    char root[256], image[256], data[300], path[330], err[256] = "";
    struct snapshot_dir folder;
    struct disk *disk = NULL;
    bool there[3];
    (void)state;
    temp_dir_make(root, sizeof root);
    temp_dir_make(image, sizeof image);
    snprintf(data, sizeof data, "%s/data", root);
    const struct disk_config config = {.dir = data};
    trace_begin(root);
    int rv = mkdir(data, 0750);
    if (rv == 0)
        rv = disk_open(&disk, &config, err, sizeof err);
    if (rv == 0) {
        rv = snapshot_dir_open(&folder, data, err, sizeof err);
        disk_close(disk, NULL, NULL);
    }
    trace_end();
    trace_image(image, trace_count(), TRACE_SYNCED, 0);
    for (size_t i = 0; i < 3; i++) {
        snprintf(path, sizeof path, "%s/%s", image, names[i]);
        there[i] = access(path, F_OK) == 0;
    }
    forget(root);
    temp_dir_remove(image);
    if (rv != 0)
        fail_msg("%s", err);
    for (size_t i = 0; i < 3; i++)
        if (!there[i])
            fail_msg("%s is gone after a crash", names[i]);
}

/* ---- planted bugs: the same must be found ---- */

/* In a process of its own: what the images or the failures say. */
enum by { BY_CRASH, BY_ERROR };
static void planted(enum planted bug, const struct image_judge *j, enum by by)
{
    int ends[2];
    char text[1024] = "";
    assert_int_equal(pipe(ends), 0);
    fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        char dir[256];
        uint64_t images = 0;
        assent_planted = bug;
        alarm(15); /* what an image made of any bytes does to production code need not end */
        bool good = true;
        if (by == BY_ERROR) {
            for (uint64_t k = 1; good && k < 200; k++) {
                temp_dir_make(dir, sizeof dir);
                trace_begin(dir);
                trace_fail(k, EIO, false);
                j->run(dir);
                trace_end();
                good = image_good(j, trace_count(), TRACE_SYNCED, 0);
                forget(dir);
            }
        } else {
            record(j, dir, sizeof dir);
            trace_quick(true);
            good = images_good(j, &images);
            forget(dir);
        }
        dprintf(ends[1], "%s", found);
        _exit(good ? 0 : 1);
    }
    close(ends[1]);
    ssize_t got = read(ends[0], text, sizeof text - 1);
    close(ends[0]);
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    bool stopped = WIFSIGNALED(status);
    print_message("%s\n", got > 0   ? text
                          : stopped ? "production code met what cannot be, and stopped"
                                    : "nothing");
    assert_true(stopped || WEXITSTATUS(status) == 1);
}

static void a_reply_before_the_sync_is_found(void **state)
{
    (void)state;
    planted(PLANTED_REPLY_BEFORE_SYNC, &log_judge, BY_CRASH);
}

static void an_ignored_error_is_found(void **state)
{
    (void)state;
    planted(PLANTED_ERROR_IGNORED, &log_judge, BY_ERROR);
}

static void journal_without_its_syncs_or_errors_is_found(void **state)
{
    (void)state;
    planted(PLANTED_REPLY_BEFORE_SYNC, &journal_judge, BY_CRASH);
    planted(PLANTED_ERROR_IGNORED, &journal_judge, BY_ERROR);
}

/* A pattern as argument: only the tests whose names fit it; else all but the journal's, which have a
 * run of their own. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_acknowledged_entry_vote_or_snapshot_survives_every_crash),
        cmocka_unit_test(a_log_without_preallocated_space_survives_every_crash),
        cmocka_unit_test(an_older_state_of_the_log_is_refused_by_name),
        cmocka_unit_test(the_folders_survive_a_crash),
        cmocka_unit_test(an_error_of_the_disk_ends_writing_and_loses_nothing),
        cmocka_unit_test(a_full_disk_ends_writing_and_loses_nothing),
        cmocka_unit_test(a_reply_before_the_sync_is_found),
        cmocka_unit_test(an_ignored_error_is_found),
        cmocka_unit_test(journal_keeps_what_was_acknowledged_through_every_crash),
        cmocka_unit_test(journal_loses_nothing_in_silence_when_it_is_damaged),
        cmocka_unit_test(journal_ends_with_the_first_error_and_loses_nothing),
        cmocka_unit_test(journal_without_its_syncs_or_errors_is_found),
    };
    if (getenv("TMPDIR") == NULL && access("/dev/shm", W_OK) == 0)
        setenv("TMPDIR", "/dev/shm", 1); /* what is durable the model says, so memory will do */
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    else
        cmocka_set_skip_filter("journal_*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
