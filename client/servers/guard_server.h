/* A database server of a test's or demonstration's own: private folder, unix socket, no port, gone
 * with the program. */
#ifndef GUARD_SERVER_H
#define GUARD_SERVER_H

#include <stdbool.h>
#include <sys/types.h>

enum guard_server_kind {
    GUARD_SERVER_POSTGRESQL,
    GUARD_SERVER_MARIADB,
    GUARD_SERVER_REDIS,
    GUARD_SERVER_MYSQL,    /* the program that ASSENT_MYSQLD names, or mysqld in the usual folders */
    GUARD_SERVER_PGBOUNCER /* started by pooler.h */
};
#define GUARD_SERVER_KINDS (GUARD_SERVER_PGBOUNCER + 1)

struct guard_server {
    char dir[64];     /* everything of it, the socket included */
    char socket[128]; /* the socket's path (PostgreSQL: its folder) */
    pid_t pid;
    enum guard_server_kind kind;
    char program[256];
    int waits; /* since it was started */
};

/* Runs the program that initialises a server's data directory. */
typedef void (*guard_server_runner)(struct guard_server *s, char *const argv[]);
/* Defined only in test programs, which need neither durability nor a fresh installation. */
extern const struct guard_server_shortcuts {
    void (*initialise)(struct guard_server *s, char *const argv[], guard_server_runner run);
    const char *options[GUARD_SERVER_KINDS][3]; /* further ones of the server; NULL ends them */
} guard_server_shortcuts __attribute__((weak));

/* Is the server installed, with what it needs? */
bool guard_server_installed(enum guard_server_kind kind);
/* Start one; it may not answer yet.  Ends the test program as skipped (77), with the package's
 * name, when the server is not installed, and as failed when it does not start. */
void guard_server_start(struct guard_server *s, enum guard_server_kind kind);
/* The same without starting it; guard_server_restart() does that. */
void guard_server_create(struct guard_server *s, enum guard_server_kind kind);
/* Run the tool argv[0] as the server's user in its folder, with the output in its log.  False: the tool is
 * missing or has failed. */
bool guard_server_run(struct guard_server *s, char *const argv[]);
/* Print `what` and the end of the server's log, stop the server and end the program as failed. */
_Noreturn void guard_server_fail(struct guard_server *s, const char *what);
/* Kill it as a loss of power would, but for what the operating system holds.  Its folder
 * stays. */
void guard_server_crash(struct guard_server *s);
/* Start it again in its folder, with further options of its command line, of which the last
 * one wins; NULL ends them. */
void guard_server_restart(struct guard_server *s, const char *const *options);
/* Call between attempts to connect: waits 20 ms; ends the program when the server died or took
 * 120 s. */
void guard_server_wait(struct guard_server *s);
/* Kill it and remove its folder. */
void guard_server_stop(struct guard_server *s);

#endif /* GUARD_SERVER_H */
