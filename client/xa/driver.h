/* What a kind of database does for a branch.  xa.c decides when, postgresql.c and mariadb.c
 * know how.  Private to client/xa, but shared by its libraries.
 *
 *     start --- work --- vote --- ready --- act(ONE_PHASE)
 *                          |        '------ act(PREPARE) --- act(COMMIT) or act(ROLLBACK_PREPARED)
 *                          '-- act(READ)                     before PREPARE: act(ROLLBACK)
 *
 * Functions that return an int return an assent_error, those of assent/guard.h for errors of
 * the database, and fill `said`.  ASSENT_UNREACHABLE: the connection is lost, and whether the
 * statement ran is not known. */
#ifndef CLIENT_XA_DRIVER_H
#define CLIENT_XA_DRIVER_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "assent/guard.h"
#include "common/codec/prepared.h"

#define XA_GIVEN_UP "the branch has been given up by the cluster"
#define XA_PQ_LOCATION_SQL                                                                                   \
    "select system_identifier || ':' || oid from pg_control_system(), pg_database "                          \
    "where datname = current_database()"

enum xa_vote {
    XA_WROTE,
    XA_READ, /* it wrote nothing; end it with act(READ) */
    XA_ENDED /* it wrote nothing and has ended already */
};

enum xa_act {
    XA_ACT_READ,      /* end a branch that wrote nothing */
    XA_ACT_ONE_PHASE, /* commit without having prepared */
    XA_ACT_PREPARE,
    XA_ACT_COMMIT,            /* what is prepared.  ASSENT_NOT_FOUND: it has ended, in either way */
    XA_ACT_ROLLBACK_PREPARED, /* likewise */
    XA_ACT_ROLLBACK,          /* what is not prepared, also after an error.  ASSENT_CORRUPT: work may stay */
    XA_ACT_NR
};

/* What the next transaction on the same connection may go by. */
struct xa_kept {
    bool wrote;        /* MariaDB: the last statement told that the branch wrote */
    bool table;        /* a guard row could be written */
    uint32_t function; /* PostgreSQL's number of pg_current_xact_id_if_assigned(); 0: not known */
    /* The resource that check() has accepted for this connection, and the connection's session. */
    char checked[PREPARED_PART_BYTES_MAX + 1];
    unsigned long checked_session;
    char role[64]; /* PostgreSQL: the only role whose branches the cluster can finish; "": any */
};

struct xa_branch {
    void *conn;                    /* the caller's PGconn or MYSQL */
    struct prepared_name name;     /* what it is called while it is prepared */
    struct assent_guard_call call; /* xid and branch; `table` is that of guard rows, "" without */
    bool table_required;           /* fail if the table is missing */
    bool guarded;                  /* set by ready(): the guard row is written, or goes with the prepare */
    char number[24];               /* PostgreSQL's number of the transaction; "": none */
    char began[64];                /* PostgreSQL: when its server and the transaction began */
    int backend;                   /* PostgreSQL: the process id of the session */
    bool is_ending;                /* PostgreSQL: the library has sent a commit or prepare */
    uint64_t written;              /* MariaDB: what the session had written at the start */
    bool counted;                  /* `written` is known */
    struct xa_kept kept;
    bool late;     /* the guard row goes with the next act, on MariaDB also XA END */
    int reconnect; /* MariaDB: how the connection was set */
    struct assent_guard_result said;
};

static inline int refused(struct xa_branch *b, int code, const char *why)
{
    memset(&b->said, 0, sizeof b->said);
    snprintf(b->said.detail, sizeof b->said.detail, "%s", why);
    return code;
}

struct xa_resource;

struct xa_driver {
    /* While a branch is prepared, the session that prepared it takes no other work. */
    bool keeps_session;
    const char *kinds[2]; /* of the resources that it serves */
    /* Start the branch's transaction.  ASSENT_INVALID if one is open. */
    int (*start)(struct xa_branch *b);
    /* After the work: did it write?  An error: the branch can only be rolled back. */
    int (*vote)(struct xa_branch *b, enum xa_vote *vote);
    /* Could the cluster finish the branch once it is prepared?  ASSENT_INVALID if not.  NULL where any
     * account can finish any branch of the server. */
    int (*check)(struct xa_branch *b, const struct xa_resource *resource);
    unsigned long (*get_session)(const struct xa_branch *b);
    /* The name that a connection needs in order to learn the branch's outcome, or NULL. */
    const char *(*get_database)(const struct xa_branch *b);
    /* Write the guard row of a branch that wrote and get it ready for the act that follows. */
    int (*ready)(struct xa_branch *b, enum xa_act next);
    /* Send the statement of an act; then wait for its end.  In between others may be sent
     * to other connections. */
    int (*send)(struct xa_branch *b, enum xa_act act);
    int (*result)(struct xa_branch *b, enum xa_act act);
    /* Ask over a new connection whether a branch committed in one phase.
     * ASSENT_UNKNOWN_OUTCOME: not to be told, or not yet. */
    int (*outcome)(struct xa_branch *b, bool *committed);
    /* The transaction is over: set the connection as it was. */
    void (*leave)(struct xa_branch *b);
};

struct assent_xa;
/* What the functions that join and replace connections have in common. */
int assent_xa_join(struct assent_xa *xa, const char *resource, const char *branch,
                   const struct xa_driver *driver, void *conn);
int assent_xa_replace(struct assent_xa *xa, const struct xa_driver *driver, void *conn);

extern const struct xa_driver assent_xa_pq_driver;
extern const struct xa_driver assent_xa_mariadb_driver;

#endif /* CLIENT_XA_DRIVER_H */
