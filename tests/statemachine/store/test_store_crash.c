/* The state machine under crashes and disk errors: what is kept agrees with the applied index that it names,
 * and the log makes the rest.
 *
 * A child process runs the workload, and its k-th write or sync ends it or fails.  A power cut also loses
 * some of what was not synced.  RocksDB only appends to its files, so those are cut shorter. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "assent/error.h"
#include "common/planted.h"
#include "sm_harness.h"

#define COMMANDS  60
#define BASE_US   INT64_C(1700000000000000)
#define FILES_MAX 1024
#define CALLS_MAX 2000

enum fault { FAULT_KILL, FAULT_POWER_CUT, FAULT_ERROR, FAULT_NO_SPACE };
enum { EXIT_FINISHED = 10, EXIT_STOPPED, EXIT_RIGHT, EXIT_WRONG };

/* Shared with the children. */
static struct shared {
    uint64_t digests[COMMANDS + 1], content; /* of a run that nothing happens to */
    atomic_uint calls, syncs;
    struct {
        ino_t inode;
        off_t size;
    } synced[FILES_MAX];
    unsigned kept; /* states that were found above index 0 */
} *shared;

static char dir[256], err[512];
static unsigned fault_at; /* 0: none */
static enum fault fault;

/* ---- in place of the C library's ---- */

/* Debian 12's RocksDB aborts if a write to it fails, before it has touched anything else. */
static bool is_info_log(int fd)
{
    char link[40], path[400] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/LOG") != NULL;
}

static bool is_call_allowed(int fd)
{
    if (fault_at == 0 || fd <= STDERR_FILENO || is_info_log(fd) || ++shared->calls != fault_at)
        return true;
    if (fault < FAULT_ERROR)
        _exit(EXIT_STOPPED);
    errno = fault == FAULT_ERROR ? EIO : ENOSPC;
    return false;
}

ssize_t write(int fd, const void *bytes, size_t size)
{
    return is_call_allowed(fd) ? syscall(SYS_write, fd, bytes, size) : -1;
}

int fdatasync(int fd)
{
    struct stat info;
    if (!is_call_allowed(fd))
        return -1;
    const unsigned i = fault_at != 0 && fstat(fd, &info) == 0 ? shared->syncs++ : FILES_MAX;
    if (i < FILES_MAX) {
        shared->synced[i].size = info.st_size;
        shared->synced[i].inode = info.st_ino;
    }
    return 0;
}

int fsync(int fd)
{
    return fdatasync(fd);
}

/* ---- the children ---- */

static void apply_command(struct sm *sm, uint64_t index)
{
    static const uint32_t types[] = {COMMAND_SEQUENCE_NEXT, COMMAND_LAMPORT_TICK, COMMAND_TXN_BEGIN,
                                     COMMAND_TXN_COMMIT};
    char args[1200];
    struct codec_writer w;
    const uint32_t type = types[index % 4];
    if (type == COMMAND_SEQUENCE_NEXT)
        snprintf(args, sizeof args, "{'name':'n'}");
    else if (type == COMMAND_LAMPORT_TICK)
        snprintf(args, sizeof args, "{'clock':'c%d'}", (int)index % 3);
    else if (type == COMMAND_TXN_BEGIN)
        snprintf(args, sizeof args,
                 "{'xid':'t%d','branches':[{'branch':'b','confirmUrl':'http://u','cancelUrl':'http://v',"
                 "'payload':'%0900d'}]}",
                 (int)index, 1);
    else
        snprintf(args, sizeof args, "{'xid':'t%d'}", (int)index - 1);
    codec_writer_init(&w);
    struct sm_command command = {
        .index = index,
        .time_us = BASE_US + (int64_t)index * 1000,
        .command = sm_encode(&w, false, type, &(struct command_session){.kind = SESSION_NONE}, args)};
    sm_apply(sm, &command, 1, index);
    codec_writer_close(&w);
}

static const char *format_path(char path[300], const char *name)
{
    snprintf(path, 300, "%s/%s", dir, name);
    return path;
}

static struct sm *open_state(int exit_code)
{
    char path[300];
    struct sm *sm;
    const struct sm_config config = {format_path(path, "state"), UINT64_C(1) << 28, 7, 1 << 20};
    if (sm_open(&sm, &config, err, sizeof err) != ASSENT_OK)
        _exit(exit_code);
    return sm;
}

static int dump_state(struct sm *sm, uint64_t *content)
{
    char path[300];
    uint64_t size;
    return sm_dump(sm, sm_pin(sm), format_path(path, "image"), &size, content);
}

static void stop_child(void *data, const char *sentence)
{
    (void)data;
    _exit(sentence[0] != '\0' ? EXIT_STOPPED : EXIT_WRONG);
}

/* It has a restart, both kinds of snapshot and their restores.  A restore that fails ends a node. */
static int run_workload(void)
{
    char path[300];
    uint64_t content;
    int imaged = ASSENT_OK, saved = ASSENT_OK;
    sm_on_broken(stop_child, NULL);
    struct sm *sm = open_state(EXIT_STOPPED);
    for (uint64_t step = 1; step <= COMMANDS; step++) {
        apply_command(sm, sm_applied_index(sm) + 1);
        if (step == 10) {
            sm_close(sm, true);
            sm = open_state(EXIT_STOPPED);
        } else if (step == 20) {
            imaged = dump_state(sm, &content);
        } else if (step == 30 && imaged == ASSENT_OK) {
            if (sm_restore(sm, format_path(path, "image"), err, sizeof err) != ASSENT_OK)
                return EXIT_STOPPED;
        } else if (step == 40) {
            sm_hold(sm);
            saved = sm_write_checkpoint(sm, format_path(path, "checkpoint"));
        } else if (step == 50 && saved == ASSENT_OK) {
            if (sm_restore_checkpoint(sm, format_path(path, "checkpoint"), err, sizeof err) != ASSENT_OK)
                return EXIT_STOPPED;
        }
    }
    sm_close(sm, true);
    return shared->calls < fault_at ? EXIT_FINISHED : EXIT_STOPPED;
}

static int record_reference(void)
{
    struct sm *sm = open_state(EXIT_WRONG);
    for (uint64_t index = 1; index <= COMMANDS; index++) {
        apply_command(sm, index);
        shared->digests[index] = sm_digest(sm);
    }
    return dump_state(sm, &shared->content) == ASSENT_OK ? EXIT_RIGHT : EXIT_WRONG;
}

static int check_state(void)
{
    uint64_t content = 0;
    struct sm *sm = open_state(EXIT_WRONG);
    const uint64_t kept = sm_applied_index(sm);
    if (kept > COMMANDS || sm_digest(sm) != shared->digests[kept])
        return EXIT_WRONG;
    shared->kept += kept > 0;
    for (uint64_t index = kept + 1; index <= COMMANDS; index++)
        apply_command(sm, index);
    return dump_state(sm, &content) == ASSENT_OK && content == shared->content ? EXIT_RIGHT : EXIT_WRONG;
}

/* ---- the parent, which never opens a store: RocksDB's threads would be missing in its children ---- */

static int run_child(int (*function)(void), unsigned at)
{
    int status = 0;
    const pid_t child = fork();
    if (child == 0) {
        alarm(120);
        fault_at = at;
        _exit(function());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_WRONG;
}

static void cut_unsynced_bytes(unsigned seed)
{
    char path[300];
    struct stat info;
    DIR *files = opendir(format_path(path, "state/rocksdb"));
    for (const struct dirent *d; files != NULL && (d = readdir(files)) != NULL;) {
        const int fd = openat(dirfd(files), d->d_name, O_WRONLY);
        if (fd < 0)
            continue;
        assert_int_equal(fstat(fd, &info), 0);
        off_t size = 0;
        for (unsigned i = 0; i < shared->syncs && i < FILES_MAX; i++)
            size = shared->synced[i].inode == info.st_ino ? shared->synced[i].size : size;
        if (size < info.st_size)
            assert_int_equal(ftruncate(fd, size + (info.st_size - size) * (seed % 4) / 4), 0);
        close(fd);
    }
    if (files != NULL)
        closedir(files);
}

/* Returns the first call after whose fault the state was wrong; 0: none. */
static unsigned inject_faults(enum fault kind)
{
    const unsigned step = getenv("EVERY_CALL") != NULL ? 1 : 3;
    fault = kind;
    shared->kept = 0;
    for (unsigned at = 1 + (unsigned)kind % step; at < CALLS_MAX; at += step) {
        temp_dir_make(dir, sizeof dir);
        shared->calls = shared->syncs = 0;
        const int ended = run_child(run_workload, at);
        if (kind == FAULT_POWER_CUT)
            cut_unsynced_bytes(at);
        const int verdict = run_child(check_state, 0);
        temp_dir_remove(dir);
        if (verdict != EXIT_RIGHT || (ended != EXIT_STOPPED && ended != EXIT_FINISHED))
            return at;
        if (ended == EXIT_FINISHED) {
            print_message("%u calls, %u kept states\n", at, shared->kept);
            assert_true(shared->kept >= 10);
            return 0;
        }
    }
    fail_msg("the workload does not end");
    return 0;
}

static void a_killed_process_leaves_the_state_of_one_index(void **state)
{
    (void)state;
    assert_int_equal(inject_faults(FAULT_KILL), 0);
}

static void a_power_cut_leaves_the_state_of_one_index(void **state)
{
    (void)state;
    assert_int_equal(inject_faults(FAULT_POWER_CUT), 0);
}

static void an_error_of_the_disk_corrupts_nothing(void **state)
{
    (void)state;
    assert_int_equal(inject_faults(FAULT_ERROR), 0);
}

static void a_full_disk_corrupts_nothing(void **state)
{
    (void)state;
    assert_int_equal(inject_faults(FAULT_NO_SPACE), 0);
}

static void an_applied_index_of_its_own_is_found(void **state)
{
    (void)state;
    assent_planted = PLANTED_INDEX_APART;
    assert_int_not_equal(inject_faults(FAULT_KILL), 0);
    assent_planted = PLANTED_NONE;
}

static int set_up(void **state)
{
    (void)state;
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(shared != MAP_FAILED);
    temp_dir_make(dir, sizeof dir);
    assert_int_equal(run_child(record_reference, 0), EXIT_RIGHT);
    temp_dir_remove(dir);
    return 0;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_killed_process_leaves_the_state_of_one_index),
        cmocka_unit_test(a_power_cut_leaves_the_state_of_one_index),
        cmocka_unit_test(an_error_of_the_disk_corrupts_nothing),
        cmocka_unit_test(a_full_disk_corrupts_nothing),
        cmocka_unit_test(an_applied_index_of_its_own_is_found),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, set_up, NULL);
}
