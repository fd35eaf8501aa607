/* What AT mode promises on every server, over a small table of what differs between them. */
#ifndef AT_CLAIMS_H
#define AT_CLAIMS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/databases/at/at.h"

/* What a statement gave. */
struct at_reply {
    char state[6];   /* SQLSTATE; "" without an error.  Error 1205 of MariaDB counts as 55P03 */
    char error[640]; /* what the server said */
    unsigned rows, columns;
    char **cells; /* row by row; NULL is "(null)" */
};
void at_reply_free(struct at_reply *reply);

struct at_db {
    const char *kind;
    void *(*connect)(void); /* never NULL */
    void *(*connect_to)(const char *database);
    void (*disconnect)(void *conn);
    /* Dump the database and restore it as a new one, in way 0 or 1.  A connection to the copy. */
    void *(*copy)(unsigned way, bool *has_routines);
    /* Run one statement with `n` texts for its placeholders. */
    void (*ask)(void *conn, const char *sql, const char *const *args, unsigned n, struct at_reply *reply);
    const char *begin;      /* as applications call it: (xid, branch, token) */
    const char *waiting;    /* how many transactions wait for a lock */
    const char *intrude;    /* lets the session change held rows of 'assent:dirty', as nothing should */
    const char *repeatable; /* begin a transaction that reads from one snapshot */
    const char *seata;      /* the session is one of a service with Seata's client */
    const char *older; /* gives table acc, the first one enrolled, a trigger that knows no such sessions */
    const char *const *anew; /* statements that remove all that claims have made; NULL ends them */
};

/* Set by the test program before anything else. */
extern const struct at_db *at_db;
extern const struct at_sql *at_texts;

static inline bool at_is_postgresql(void)
{
    return at_db->kind[0] == 'p';
}
static inline bool at_is_mysql(void)
{
    return at_db->kind[1] == 'y';
}
#define AT_PG(postgresql, mariadb) (at_is_postgresql() ? (postgresql) : (mariadb))

/* As printf(); valid until the 4,096th next call. */
const char *at_format(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Run a statement that must succeed.  The answer's cells with `|` between them and a newline after each row;
 * valid until the 1,024th next call. */
const char *at_do(void *conn, const char *sql);
/* The same for a call of at.h with up to three arguments (NULL: none). */
const char *at_call(void *conn, const char *sql, const char *a, const char *b, const char *c);
/* Run a statement that must fail with this SQLSTATE.  What the server said; static. */
const char *at_fails(void *conn, const char *sql, const char *state);
const char *at_call_fails(void *conn, const char *sql, const char *a, const char *b, const char *c,
                          const char *state);

void at_install(void *conn);
/* What the node does by itself: install unless that is done, and renew the tables that need it. */
void at_upgrade(void *conn);
void at_enrol(void *conn, const char *table);
void at_drop(void *conn, const char *table);
/* `begin transaction` and the begin of branch "b" of `xid`. */
void at_begin(void *conn, const char *xid);
/* Commit a branch that has run these statements, after the check that MariaDB needs. */
void at_commit(void *conn, const char *statements);
/* A whole branch that commits and waits for its decision; NULL ends the statements. */
void at_branch(void *conn, const char *xid, const char *name, const char *const *work);
#define AT_BRANCH(conn, xid, name, ...)                                                                      \
    at_branch((conn), (xid), (name), (const char *const[]){__VA_ARGS__, NULL})
/* Roll back a transaction that has a branch "b"; it must succeed. */
void at_restore(void *conn, const char *xid);
/* A row trigger of the user.  `event`: "after update on acc".  A body that assigns begins with AT_SET. */
void at_trigger(void *conn, const char *name, const char *event, const char *body);
#define AT_SET "set "
/* All rows of a table in the order of its first column. */
const char *at_table(void *conn, const char *table);
/* Make and enrol acc(id, v, name) with ids 1 to 10 and v 100, and whatever else tests have left. */
void at_accounts(void *conn);

/* Run tests whose state is one connection for all of them.  cmocka's count of failures, as below. */
#define at_run(name, tests) at_run_group(name, tests, sizeof(tests) / sizeof(tests)[0])
int at_run_group(const char *name, const struct CMUnitTest *tests, size_t n);
/* Run all claims, and then `own`; or only the seeds that at_claims_property.c is asked for; or, with
 * ASSENT_AT_MIGRATIONS in the environment, only the basic claims and those of at_claims_migration.c and
 * at_claims_surprises.c; or, with
 * ASSENT_AT_WRITES, only those of at_claims_unrecorded.c. */
int at_claims_all(int (*own)(void));
int at_claims_released_run(void);
int at_claims_run(void);
int at_claims_writers_run(void);
int at_claims_random_run(void);
int at_claims_seata_run(void);
int at_claims_exact_run(void);
int at_claims_schema_run(void);
int at_claims_migration_run(void);
int at_claims_unrecorded_run(void);
int at_claims_surprises_run(void);
int at_claims_dump_run(void);
int at_claims_property_run(void);
int at_claims_postgresql_run(void);
int at_mariadb_check_run(void);

#endif /* AT_CLAIMS_H */
