/* Starts and ends a private database server. */
#include "client/servers/guard_server.h"

#include <assert.h>
#include <errno.h>
#include <ftw.h>
#include <glob.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/temp_folder.h"

static const struct {
    const char *server, *init, *package, *user;
} programs[] = {
    [GUARD_SERVER_POSTGRESQL] = {"postgres", "initdb", "postgresql", "postgres"},
    [GUARD_SERVER_MARIADB] = {"mariadbd", "mariadb-install-db", "mariadb-server-core", "mysql"},
    [GUARD_SERVER_REDIS] = {"redis-server", NULL, "redis-tools", "redis"},
    [GUARD_SERVER_MYSQL] = {"mysqld", "mysqld", NULL, "mysql"},
    [GUARD_SERVER_PGBOUNCER] = {"pgbouncer", NULL, "pgbouncer", "postgres"},
};

/* Its options, and how it tells its socket. */
static bool like_mysql(enum guard_server_kind kind)
{
    return kind == GUARD_SERVER_MARIADB || kind == GUARD_SERVER_MYSQL;
}

static bool find(const char *name, char path[256])
{
    const char *patterns[] = {"/opt/assent-mariadb/%s", /* see deploy/setup.sh */
                              "/usr/lib/postgresql/*/bin/%s", "/usr/bin/%s", "/usr/sbin/%s",
                              "/usr/local/bin/%s"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        char pattern[128];
        const char *percent = strstr(patterns[i], "%s");
        snprintf(pattern, sizeof pattern, "%.*s%s", (int)(percent - patterns[i]), patterns[i], name);
        glob_t found = {.gl_pathc = 0};
        bool yes = glob(pattern, 0, NULL, &found) == 0 && found.gl_pathc > 0;
        if (yes)
            snprintf(path, 256, "%s", found.gl_pathv[found.gl_pathc - 1]);
        globfree(&found);
        if (yes)
            return true;
    }
    return false;
}

/* MariaDB's package has a link of that name. */
static bool is_mysqld(const char *path)
{
    char real[PATH_MAX];
    const char *name;
    return realpath(path, real) != NULL && (name = strrchr(real, '/')) != NULL &&
           strncmp(name, "/mysqld", 7) == 0;
}

/* Debian has no package of it; the last place is that of deploy/setup.sh. */
static bool find_mysql(char path[256])
{
    const char *named = getenv("ASSENT_MYSQLD");
    if (named == NULL && find("mysqld", path) && is_mysqld(path))
        return true;
    snprintf(path, 256, "%s", named != NULL ? named : "/opt/assent-test/bin/mysqld");
    return is_mysqld(path);
}

static void find_or_skip(const char *name, const char *package, char path[256])
{
    if (package != NULL ? find(name, path) : find_mysql(path))
        return;
    if (package != NULL)
        fprintf(stderr, "SKIPPED: %s is not installed; to run this: apt-get install %s\n", name, package);
    else
        fprintf(stderr,
                "SKIPPED: no MySQL server is found; to run this: name its program %s in "
                "ASSENT_MYSQLD\n",
                name);
    exit(77);
}

bool guard_server_installed(enum guard_server_kind kind)
{
    char path[256];
    if (kind == GUARD_SERVER_MYSQL)
        return find_mysql(path);
    return find(programs[kind].server, path) &&
           (programs[kind].init == NULL || find(programs[kind].init, path)) &&
           (kind != GUARD_SERVER_MARIADB || find("my_print_defaults", path));
}

/* Servers refuse to run as root: become the user their package made, or nobody. */
static const struct passwd *who(enum guard_server_kind kind)
{
    if (geteuid() != 0)
        return NULL;
    const struct passwd *user = getpwnam(programs[kind].user);
    return user != NULL ? user : getpwnam("nobody");
}

static pid_t spawn(struct guard_server *s, enum guard_server_kind kind, const char *path, char *const argv[])
{
    const struct passwd *user = who(kind);
    fflush(NULL);
    pid_t pid = fork();
    if (pid != 0)
        return pid;
    char log[96];
    snprintf(log, sizeof log, "%s/log", s->dir);
    if (user != NULL && (setgroups(0, NULL) != 0 || setgid(user->pw_gid) != 0 || setuid(user->pw_uid) != 0))
        _exit(127);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* MariaDB deletes the temporary tables of others when it starts in the same folder */
    if (setenv("TMPDIR", s->dir, 1) != 0)
        _exit(127);
    if (kind == GUARD_SERVER_MARIADB && setenv("MYSQLD_BOOTSTRAP", s->program, 1) != 0)
        _exit(127);
    if (freopen(log, "a", stdout) == NULL || freopen(log, "a", stderr) == NULL || chdir(s->dir) != 0)
        _exit(127);
    execv(path, argv);
    _exit(127);
}

void guard_server_fail(struct guard_server *s, const char *what)
{
    char path[96], end[3000];
    snprintf(path, sizeof path, "%s/log", s->dir);
    FILE *log = fopen(path, "r");
    if (log != NULL && fseek(log, -(long)sizeof end, SEEK_END) != 0)
        rewind(log); /* it is shorter */
    const size_t size = log != NULL ? fread(end, 1, sizeof end, log) : 0;
    fprintf(stderr, "%s; the end of its log:\n%.*s\n", what, (int)size, end);
    if (log != NULL)
        fclose(log);
    guard_server_stop(s);
    exit(1);
}

bool guard_server_run(struct guard_server *s, char *const argv[])
{
    char path[256];
    int status;
    if (!find(argv[0], path))
        return false;
    pid_t pid = spawn(s, s->kind, path, argv);
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* The usual log of 96 MB takes most of the time of a start where the disk is busy. */
#define MARIADB_LOG "--innodb-log-file-size=16M"
#define MYSQL_LOG   "--innodb-redo-log-capacity=32M"

static void run_initialiser(struct guard_server *s, char *const argv[])
{
    int status;
    pid_t pid = spawn(s, s->kind, argv[0], argv);
    if (waitpid(pid, &status, 0) != pid || status != 0)
        guard_server_fail(s, "the server's folder could not be initialised");
}

static void initialise(struct guard_server *s, enum guard_server_kind kind)
{
    char init[256], data[96];
    if (programs[kind].init == NULL)
        return;
    find_or_skip(programs[kind].init, programs[kind].package, init);
    snprintf(data, sizeof data, like_mysql(kind) ? "--datadir=%s/data" : "%s/data", s->dir);
    char *mysql[] = {init,
                     "--no-defaults",
                     "--initialize-insecure",
                     data,
                     MYSQL_LOG,
                     "--innodb-flush-method=nosync",
                     "--innodb-doublewrite=OFF",
                     NULL};
    char *mariadb[] = {init,
                       "--no-defaults",
                       data,
                       "--auth-root-authentication-method=normal",
                       "--skip-test-db",
                       "--innodb-flush-method=nosync",
                       MARIADB_LOG,
                       NULL};
    char *postgresql[] = {init,    "-D", data,          "-A", "trust", "-U",
                          "guard", "-N", "--no-locale", "-E", "UTF8",  NULL};
    char *const *all[] = {[GUARD_SERVER_POSTGRESQL] = postgresql,
                          [GUARD_SERVER_MARIADB] = mariadb,
                          [GUARD_SERVER_MYSQL] = mysql};
    assert(all[kind] != NULL); /* who has a program for it, has its arguments */
    if (&guard_server_shortcuts != NULL)
        guard_server_shortcuts.initialise(s, all[kind], run_initialiser);
    else
        run_initialiser(s, all[kind]);
}

void guard_server_create(struct guard_server *s, enum guard_server_kind kind)
{
    char program[256], data[256];
    memset(s, 0, sizeof *s);
    /* Debian's redis-tools has the server under this name: one program, told what to be by
     * its name */
    if (kind != GUARD_SERVER_REDIS || !find("redis-check-rdb", program))
        find_or_skip(programs[kind].server, programs[kind].package, program);
    if (programs[kind].init != NULL) /* before there is a folder to clean up */
        find_or_skip(programs[kind].init, programs[kind].package, data);
    if (kind == GUARD_SERVER_MARIADB)
        find_or_skip("my_print_defaults", "mariadb-client-core", data);
    const char *tmp = temp_folder_get(); /* the path of a socket must be short */
    snprintf(s->dir, sizeof s->dir, "%s/guardXXXXXX", strlen(tmp) < 40 ? tmp : "/tmp");
    if (mkdtemp(s->dir) == NULL) {
        perror("mkdtemp");
        exit(1);
    }
    const struct passwd *user = who(kind);
    if (user != NULL && chown(s->dir, user->pw_uid, user->pw_gid) != 0)
        guard_server_fail(s, "chown");
    bool folder = kind == GUARD_SERVER_POSTGRESQL || kind == GUARD_SERVER_PGBOUNCER;
    snprintf(s->socket, sizeof s->socket, folder ? "%s" : "%s/socket", s->dir);
    snprintf(s->program, sizeof s->program, "%s", program);
    s->kind = kind;
    initialise(s, kind);
}

void guard_server_start(struct guard_server *s, enum guard_server_kind kind)
{
    guard_server_create(s, kind);
    guard_server_restart(s, NULL);
}

#define OPTIONS_MAX 18

/* Whoever waits 30 s for a lock gets an error: what was left behind by mistake must not hold up the
 * program. */
void guard_server_restart(struct guard_server *s, const char *const *options)
{
    char data[128], socket[160], tmp[96];
    snprintf(tmp, sizeof tmp, "--tmpdir=%s", s->dir); /* a server that starts deletes other ones' there */
    snprintf(data, sizeof data, like_mysql(s->kind) ? "--datadir=%s/data" : "%s/data", s->dir);
    snprintf(socket, sizeof socket, like_mysql(s->kind) ? "--socket=%s" : "%s", s->socket);
    char *postgresql[] = {s->program,
                          "-D",
                          data,
                          "-k",
                          socket,
                          "-h",
                          "",
                          "-c",
                          "max_prepared_transactions=10",
                          "-c",
                          "fsync=off",
                          "-c",
                          "shared_buffers=16MB",
                          "-c",
                          "lock_timeout=30s",
                          NULL};
    char *mariadb[] = {s->program,
                       "--no-defaults",
                       data,
                       socket,
                       "--skip-networking",
                       "--innodb-buffer-pool-size=16M",
                       MARIADB_LOG,
                       "--innodb-flush-log-at-trx-commit=0",
                       "--pid-file=pid",
                       "--lock-wait-timeout=30",
                       "--innodb-lock-wait-timeout=30",
                       tmp,
                       NULL};
    char *redis[] = {"redis-server", "--port", "0", "--unixsocket", socket, "--save", "",
                     "--appendonly", "no",     NULL};
    char *mysql[] = {s->program,
                     "--no-defaults",
                     data,
                     socket,
                     "--skip-networking",
                     "--mysqlx=OFF",
                     MYSQL_LOG,
                     "--pid-file=pid",
                     "--innodb-flush-log-at-trx-commit=0",
                     "--sync-binlog=0",
                     "--lock-wait-timeout=30",
                     "--innodb-lock-wait-timeout=30",
                     tmp,
                     NULL};
    char *pgbouncer[] = {s->program, "pgbouncer.ini", NULL};
    char *const *all[] = {postgresql, mariadb, redis, mysql, pgbouncer};
    char *argv[2 * OPTIONS_MAX + 1];
    size_t n = 0;
    for (char *const *option = all[s->kind]; *option != NULL; option++)
        argv[n++] = *option;
    for (size_t i = 0; &guard_server_shortcuts != NULL && guard_server_shortcuts.options[s->kind][i] != NULL;
         i++)
        argv[n++] = (char *)guard_server_shortcuts.options[s->kind][i];
    for (; options != NULL && *options != NULL && n < 2 * OPTIONS_MAX; options++)
        argv[n++] = (char *)*options;
    argv[n] = NULL;
    s->waits = 0;
    s->pid = spawn(s, s->kind, s->program, argv);
    if (s->pid < 0)
        guard_server_fail(s, "fork");
}

/* PostgreSQL ends its children itself, without a word to the disk. */
void guard_server_crash(struct guard_server *s)
{
    if (s->pid <= 0) /* it does not run; 0 would be this program's whole group */
        return;
    kill(s->pid, s->kind == GUARD_SERVER_POSTGRESQL ? SIGQUIT : SIGKILL);
    waitpid(s->pid, NULL, 0);
    s->pid = 0;
}

void guard_server_wait(struct guard_server *s)
{
    int status;
    if (waitpid(s->pid, &status, WNOHANG) == s->pid) {
        s->pid = 0;
        guard_server_fail(s, "the server ended");
    }
    if (++s->waits > 6000)
        guard_server_fail(s, "the server does not answer");
    nanosleep(&(struct timespec){.tv_nsec = 20 * 1000 * 1000}, NULL);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st, (void)type, (void)walk;
    return remove(path) == 0 || errno == ENOENT ? 0 : -1;
}

void guard_server_stop(struct guard_server *s)
{
    if (s->pid > 0) {
        kill(s->pid, SIGQUIT); /* PostgreSQL: at once, and its children too */
        for (int i = 0; i < 100 && s->pid > 0; i++)
            if (waitpid(s->pid, NULL, WNOHANG) == s->pid)
                s->pid = 0;
            else
                nanosleep(&(struct timespec){.tv_nsec = 20 * 1000 * 1000}, NULL);
        if (s->pid > 0) {
            kill(s->pid, SIGKILL);
            waitpid(s->pid, NULL, 0);
        }
    }
    if (s->dir[0] != '\0' && nftw(s->dir, remove_one, 16, FTW_DEPTH | FTW_PHYS) != 0)
        fprintf(stderr, "%s is left behind\n", s->dir);
    s->pid = 0;
    s->dir[0] = '\0';
}
