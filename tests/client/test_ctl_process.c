/* Processes that assentctl starts. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
/* after the headers it needs */
#include <cmocka.h>

#include "client/ctl/local/process.h"

/* Even when exec has to read the program from disk. */
static void a_program_is_recognised_as_soon_as_it_is_started(void **state)
{
    (void)state;
    char *const argv[] = {(char[]){"/bin/sleep"}, (char[]){"60.125"}, NULL};
    char err[256];
    for (int i = 0; i < 200; i++) {
        int fd = open(argv[0], O_RDONLY | O_CLOEXEC);
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        close(fd);
        pid_t pid = process_start(argv, "/dev/null", err, sizeof err);
        assert_true(pid > 0);
        const bool known = process_is(pid, "sleep", argv[1]);
        kill(pid, SIGKILL);
        assert_true(known);
    }
}

/* Nodes run by "assentd-0.9" too, and their data must not be removed under them. */
static void a_name_may_go_on(void **state)
{
    (void)state;
    char *const argv[] = {(char[]){"/bin/sleep"}, (char[]){"60.25"}, NULL};
    char err[256];
    pid_t pid = process_start(argv, "/dev/null", err, sizeof err);
    assert_true(pid > 0);
    const bool longer = process_is(pid, "sle", argv[1]), other = process_is(pid, "leep", argv[1]);
    kill(pid, SIGKILL);
    assert_true(longer);
    assert_false(other);
}

static void *exit_at_end_of_file(void *descriptor)
{
    char byte;
    _exit((int)read((int)(intptr_t)descriptor, &byte, 1));
}

/* A killed node loses its arguments with its first thread, and its ports with its last. */
static void a_process_has_not_ended_while_one_thread_is_left(void **state)
{
    (void)state;
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    const pid_t pid = fork();
    if (pid == 0) {
        pthread_t thread;
        close(ends[1]);
        if (pthread_create(&thread, NULL, exit_at_end_of_file, (void *)(intptr_t)ends[0]) != 0)
            _exit(1);
        syscall(SYS_exit, 0);
    }
    assert_true(pid > 0);
    const char *const name = program_invocation_short_name, *const mark = program_invocation_name;
    for (const time_t end = time(NULL) + 60; process_is(pid, name, mark) && time(NULL) < end;)
        sched_yield();
    assert_false(process_is(pid, name, mark));
    assert_false(process_wait(pid, name, mark, 1));
    assert_true(process_wait(pid, "stranger", mark, 1));
    close(ends[1]);
    assert_true(process_wait(pid, name, mark, 60000));
    assert_int_equal(waitpid(pid, NULL, WNOHANG), pid);
    close(ends[0]);
}

static void a_program_that_is_not_there_is_an_error(void **state)
{
    (void)state;
    char *const argv[] = {(char[]){"/nowhere/program"}, NULL};
    char err[256] = "";
    assert_int_equal(process_start(argv, "/dev/null", err, sizeof err), -1);
    assert_string_equal(err, "cannot start /nowhere/program: No such file or directory");
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_program_is_recognised_as_soon_as_it_is_started),
        cmocka_unit_test(a_name_may_go_on),
        cmocka_unit_test(a_process_has_not_ended_while_one_thread_is_left),
        cmocka_unit_test(a_program_that_is_not_there_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
