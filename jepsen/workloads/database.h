/* Databases of the judge's own, with prepared transactions: PostgreSQL and MariaDB.
 *
 * Each runs in a private folder on a unix socket and ends with the judge.  It holds accounts,
 * and a marker for every transaction.  The marker is a row written with the effect (the
 * transaction committed), or in its place by a rollback that found nothing to roll back, so
 * that a late prepare fails (docs/modes/participants.md, XA).  Thread-safe. */
#ifndef JEPSEN_DATABASE_H
#define JEPSEN_DATABASE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DATABASE_ACCOUNTS 24
#define DATABASE_INITIAL  100
#define DATABASE_NAME     "judge"
#define DATABASE_LOGIN    "judge" /* owns the database, is no superuser and has no password */

enum database_kind { DATABASE_POSTGRESQL, DATABASE_MARIADB };
enum database_setup {
    DATABASE_SINGLE,
    DATABASE_POOLED,    /* PostgreSQL behind PgBouncer in transaction mode */
    DATABASE_STANDBY,   /* PostgreSQL with a synchronous standby */
    DATABASE_LAGGING,   /* PostgreSQL with an asynchronous one */
    DATABASE_REPLICA,   /* MariaDB with a replica */
    DATABASE_SEMI_SYNC, /* MariaDB with a semi-synchronous one, for a single failover */
    DATABASE_UNUSUAL    /* a single server whose defaults are changed */
};
enum database_answer {
    DATABASE_DONE,
    DATABASE_REFUSED, /* for good, nothing stays */
    DATABASE_UNKNOWN  /* ask again */
};
struct database;

/* NULL: `why` names the package that is missing.  A server that fails ends the judge. */
struct database *database_open(enum database_kind kind, enum database_setup setup, char *why,
                               size_t why_size);
void database_close(struct database *d);
enum database_kind database_kind(const struct database *d);
/* The unix socket (of PostgreSQL the folder) of the pooler, or of the server that is the primary. */
const char *database_address(const struct database *d);

/* Kill a single server, or the pooler, and start it again; it answers when this returns. */
void database_crash(struct database *d);
void database_pause(struct database *d, bool paused); /* of MariaDB, which is one process */
/* The standby receives nothing more; PostgreSQL's catches up first. */
void database_cut_standby(struct database *d);
/* The primary is killed, or with DATABASE_REPLICA becomes read-only; the other server takes over its address. */
void database_change_primary(struct database *d);
void database_add_standby(struct database *d); /* of PostgreSQL, after a change of the primary */

/* An idle connection or a new one; NULL: the server does not answer. */
void *database_acquire(struct database *d);
/* `connection` may be NULL.  Unless it is reusable it is closed, which rolls back what is not prepared. */
void database_release(struct database *d, void *connection, bool reusable);
/* As `run` of struct database_kind_of. */
int database_run(const struct database *d, void *connection, json_t *rows, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
enum database_xa_step { DATABASE_XA_BEGIN, DATABASE_XA_PREPARE, DATABASE_XA_COMMIT, DATABASE_XA_ROLLBACK };
int database_xa(const struct database *d, void *connection, enum database_xa_step step, const char *name);

/* Prepare a branch under `name`, with the marker `xid`: `account` changes by `amount`, and does not
 * fall below zero.  A name that the cluster gave ("assent:TAG:XID:BRANCH") has two parts in MariaDB.
 * `kept` (may be NULL) gets the connection if the branch is prepared, for database_release(): as
 * long as it is open, MariaDB leaves the branch to nobody else. */
enum database_answer database_prepare(struct database *d, const char *name, const char *xid, int account,
                                      int64_t amount, void **kept);
/* A plain transaction with the marker `name`, at repeatable read: `amount` goes from one account to
 * another one. */
enum database_answer database_write(struct database *d, const char *name, int from, int to, int64_t amount);
/* The second phase. */
enum database_answer database_finish(struct database *d, const char *xid, bool commit);
/* {"balances": [...], "stand": [xid, ...], "prepared": [xid, ...], "undo": number, "free": bool}, a new
 * reference; NULL: it does not answer.  undo: what mode AT has not finished, where `at` says that it
 * is installed.  free: somebody else may write to every account. */
json_t *database_state(struct database *d, bool at);

/* What differs.  A connection is a void pointer; `sql` may hold several statements where it
 * says so. */
struct database_kind_of {
    const char *package;
    const char *admin, *admin_database;
    const char *create[5]; /* the login and its database; NULL at the end */
    const char *unusual;   /* changes the defaults for DATABASE_UNUSUAL */
    void *(*connect)(const char *socket, const char *user,
                     const char *database); /* NULL: it does not answer */
    void (*disconnect)(void *connection);
    /* One statement.  0: done; else one of DATABASE_E...; rows (may be NULL) get one
     * text each. */
    int (*run)(void *connection, const char *sql, json_t *rows);
    const char *settings;                            /* of each connection */
    const char *begin, *prepare, *commit, *rollback; /* with %s for the quoted name */
    const char *prepared;                            /* lists what is prepared */
    const char *plain;                               /* begins a transaction at repeatable read */
    const char *undo;                                /* counts what mode AT has not finished */
};
enum {
    DATABASE_EOTHER = 1, /* broken connection, lock wait, deadlock, ...: nothing is known */
    DATABASE_EREFUSED,   /* an error of the statement: the transaction cannot go on */
    DATABASE_EXISTS,     /* the key is there */
    DATABASE_ENOTHERE    /* no such prepared transaction */
};
extern const struct database_kind_of database_pq, database_mariadb;

#endif
