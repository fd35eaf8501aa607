/* The state machine and the codec call nothing that could differ between replicas: `nm` lists
 * what the built archives ask of the world, and neither clock nor random, environment, network,
 * thread nor locale is there. */
#include <fnmatch.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const char *const banned[] = {
    /* time */
    "clock",
    "clock_*",
    "gettimeofday",
    "time",
    "ftime",
    "localtime*",
    "gmtime*",
    "mktime",
    "strftime",
    "nanosleep",
    "sleep",
    "usleep",
    "timer_create",
    "timer_settime",
    "timerfd_*",
    "setitimer",
    /* chance */
    "rand",
    "rand_r",
    "srand*",
    "random*",
    "srandom*",
    "drand48*",
    "*rand48",
    "arc4random*",
    "getrandom",
    "getentropy",
    "uuid_*",
    /* surroundings */
    "getenv",
    "secure_getenv",
    "setenv",
    "setlocale",
    "newlocale",
    "uselocale",
    "getpid",
    "getppid",
    "gettid",
    "gethostname",
    "uname",
    "getuid",
    "sysconf",
    "getcwd",
    /* network, threads, processes */
    "socket",
    "connect",
    "bind",
    "listen",
    "accept*",
    "send",
    "sendfile*",
    "sendm*",
    "sendto",
    "recv*",
    "getaddrinfo",
    "pthread_*",
    "thrd_*",
    "fork",
    "system",
    "popen",
    "exec*",
    "signal",
    "sigaction",
    /* siblings and floors above */
    "uv_*",
    "raft_*",
    "raftlog_*",
    "curl_*",
    "MHD_*",
    "json_*",
    "node_main",
    /* floating point in text, order by hash or address */
    "strtod",
    "strtof",
    "atof",
    "qsort_r",
    "hcreate*",
    "hsearch*",
};

/* The first banned name that the archive asks for; "" none.  Fails the test when nm cannot read it. */
static void scan(const char *archive, char found[512])
{
    char command[1024], line[512];
    int symbols = 0;
    snprintf(command, sizeof command, "nm -u '%s' 2>&1", archive);
    found[0] = '\0';
    FILE *nm = popen(command, "r");
    assert_non_null(nm);
    while (fgets(line, sizeof line, nm) != NULL) {
        char name[512];
        if (sscanf(line, " U %511s", name) != 1)
            continue;
        symbols++;
        char *version = strchr(name, '@');
        if (version != NULL)
            *version = '\0';
        for (size_t i = 0; i < sizeof banned / sizeof banned[0]; i++)
            if (fnmatch(banned[i], name, 0) == 0 && found[0] == '\0')
                memcpy(found, name, sizeof name);
    }
    if (pclose(nm) != 0 || symbols == 0) /* not even memcpy: it was no archive of ours */
        fail_msg("nm cannot read %s", archive);
}

static void assert_pure(const char *archive)
{
    char found[512];
    scan(archive, found);
    if (found[0] != '\0')
        fail_msg("%s asks for %s", archive, found);
}

static void nothing_that_could_differ_is_called(void **state)
{
    (void)state;
    assert_pure(STATEMACHINE_ARCHIVE);
    assert_pure(CODEC_ARCHIVE);
    assert_pure(PURE_ARCHIVE);
}

/* In an archive that is built for it, which asks the clock once. */
static void a_banned_symbol_is_found(void **state)
{
    char found[512];
    (void)state;
    scan(IMPURE_ARCHIVE, found);
    assert_string_equal(found, "clock_gettime");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(nothing_that_could_differ_is_called),
                                       cmocka_unit_test(a_banned_symbol_is_found)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
