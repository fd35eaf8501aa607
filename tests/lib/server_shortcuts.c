/* Makes the database servers of C tests cheaper.  Initialising a data directory takes up to four seconds of
 * processor time, so it is done once per build directory and then copied.  Syncs are turned off, because
 * tests kill processes and not the machine. */
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/servers/guard_server.h"

static void run_or_exit(char *const argv[])
{
    pid_t pid;
    int status;
    if (posix_spawnp(&pid, argv[0], NULL, NULL, argv, environ) != 0 || waitpid(pid, &status, 0) != pid ||
        status != 0) {
        (void)fprintf(stderr, "%s %s %s failed\n", argv[0], argv[1], argv[2]);
        exit(1);
    }
}

/* Another release of the server, other arguments or another user get another template. */
static uint64_t hash_origin(const struct guard_server *s, char *const argv[])
{
    struct stat program = {0};
    (void)stat(s->program, &program);
    uint64_t hash = (uint64_t)program.st_mtime ^ (uint64_t)geteuid() << 32;
    for (; *argv != NULL; argv++)
        if (strstr(*argv, s->dir) == NULL)
            for (const char *c = *argv; *c != '\0'; c++)
                hash = (hash ^ (uint8_t)*c) * 0x100000001b3;
    return hash;
}

/* Copies share the server's identifiers, so only a program's first server of each kind is one. */
static void initialise(struct guard_server *s, char *const argv[], guard_server_runner run)
{
    static bool copied[GUARD_SERVER_KINDS];
    const char *build = getenv("ASSENT_BUILD_DIR");
    char template[PATH_MAX], other[PATH_MAX + 8], data[sizeof s->dir + 8];
    if (build == NULL || copied[s->kind]) {
        run(s, argv);
        return;
    }
    copied[s->kind] = true;
    (void)snprintf(data, sizeof data, "%s/data", s->dir);
    (void)snprintf(template, sizeof template, "%s/tests/template-%016" PRIx64, build, hash_origin(s, argv));
    (void)snprintf(other, sizeof other, "%s.lock", template);
    const int lock = open(other, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
    if (lock < 0 || flock(lock, LOCK_EX) != 0) {
        perror(other);
        exit(1);
    }
    const bool exists = access(template, F_OK) == 0;
    if (!exists) {
        run(s, argv);
        (void)snprintf(other, sizeof other, "%s.new", template);
        run_or_exit((char *[]){"rm", "-rf", other, NULL});
        run_or_exit((char *[]){"cp", "-a", data, other, NULL});
        run_or_exit((char *[]){"mv", other, template, NULL});
    }
    close(lock);
    if (exists)
        run_or_exit((char *[]){"cp", "-a", template, data, NULL});
}

const struct guard_server_shortcuts guard_server_shortcuts = {
    .initialise = initialise,
    .options = {[GUARD_SERVER_MARIADB] = {"--innodb-flush-method=nosync", "--debug-no-sync"},
                [GUARD_SERVER_MYSQL] = {"--innodb-flush-method=nosync"}}};
