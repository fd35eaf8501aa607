/* The wing of databases on the test's own loop, over a private server.  Every request waits
 * for its answer. */
#ifndef DATABASES_WORLD_H
#define DATABASES_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/servers/guard_server.h"
#include "common/codec/prepared.h"
#include "node/databases/databases.h"
#include "patience.h"

#define WORLD_TAG 0x1f3a9c04b2d7

/* An answer that stays. */
struct got {
    bool done;
    enum sm_outcome outcome;
    enum databases_heuristic heuristic;
    bool unreachable, more;
    char error[DATABASES_ERROR_BYTES_MAX];
    uint32_t rows, columns, ran; /* `ran`: the answer's `done` */
    char cell[16][256];          /* "(null)" is NULL */
};

/* What the resource "bank" is defined as; a change needs another revision. */
extern struct sm_resource world_resource;
extern struct databases *world_db;
extern uv_loop_t world_loop;
extern char world_ca[128]; /* path of the certificates that are trusted; a test that needs them writes it */
extern struct guard_server world_server;
extern bool world_postgresql, world_mysql;
extern bool world_redacts, world_identifies; /* of the next world_reopen() */
#define PG(postgresql, mariadb) (world_postgresql ? (postgresql) : (mariadb))

/* Start the server with an empty database, open the wing.  Ends the program as skipped where
 * this kind is not built or not installed. */
void world_open(const char *kind);
void world_close(void);
/* The same, for cmocka. */
int world_teardown(void **state);
/* Close the wing, with all that is under way in it, and open another one. */
void world_reopen(void);
/* Wait until the server answers. */
void world_ready(void);
void world_crash(void);
/* With further options, which NULL ends; NULL: none. */
void world_restart(const char *const *options);

/* Wait for an answer. */
const struct got *world_wait(struct got *got);
void world_turn(void);
void on_got(void *data, const struct databases_answer *answer);

/* Run statements of which each may hold several; the first must not fail. */
const struct got *world_run(const char *sql);
void world_exec(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* One number. */
long world_number(const char *sql);

/* The statement sleeps until world_interrupt(), and must be the last one of its text. */
#define WORLD_SLEEP(name) PG("select pg_sleep(60) as " name, "select sleep(60) as " name)
/* Wait until a session runs WORLD_SLEEP(name); gives its id. */
long world_await_sleep(const char *name);
void world_interrupt(long session);

/* MariaDB: the number of transactions that belong to a session.  The server refreshes this table only
 * when it has not been read for 100 ms. */
#define WORLD_ATTACHED                                                                                       \
    "do sleep(0.11); select count(*) from information_schema.innodb_trx where trx_mysql_thread_id <> 0"
/* Wait until any session can finish the prepared branches (common/mariadb_detach.h). */
void world_await_detach(void);

/* One branch of the transaction `xid`. */
struct branch {
    const char *xid, *branch;
    const char *payload; /* JSON; NULL: none */
    const char
        *statements; /* with ';' between them; one that begins with '?' may change nothing; NULL: none */
    bool at;         /* at://, else xa:// */
    struct incarnation incarnation;
    uint32_t attempt;
    const char *found; /* the name that a scan has listed; NULL: none */
};
struct databases_request *world_start(enum sm_op op, const struct branch *b, uint32_t timeout_ms,
                                      struct got *got);
const struct got *world_call(enum sm_op op, const struct branch *b);
/* The same, repeated while the session that prepared the branch has not ended. */
const struct got *world_finish(enum sm_op op, const struct branch *b);
/* How the server calls the branch in statements. */
const char *world_name(const struct branch *b);
/* As an application does: work in a transaction of the database, and prepare it under the
 * branch's name.  Returns when its session has let go of it. */
void world_prepare(const struct branch *b, const char *work);

#endif /* DATABASES_WORLD_H */
