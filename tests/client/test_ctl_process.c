/* Processes that assentctl starts. */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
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
        cmocka_unit_test(a_program_that_is_not_there_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
