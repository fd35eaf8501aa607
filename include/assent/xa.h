/* One transaction over several databases, for programs that use libpq or libmariadb themselves.
 *
 * The program keeps its connections and its SQL.  The library starts a transaction on each of
 * them, and at the end all of them commit or none does, whatever dies in between: the decision
 * is in the log of the cluster, and the leader ends what a dead program has left prepared.
 *
 *     struct assent_xa *xa;
 *     assent_xa_open(&xa, client);                             once for each thread
 *     ...
 *     assent_xa_begin(xa);
 *     assent_xa_pq_join(xa, "bank-a", NULL, pg);               BEGIN
 *     assent_xa_mariadb_join(xa, "bank-b", NULL, my);          XA START
 *     PQexec(pg, "update account set ...");
 *     mysql_query(my, "update account set ...");               if it fails, roll back
 *     int rc = assent_xa_commit(xa);                           or assent_xa_rollback(xa)
 *
 * "bank-a" and "bank-b" are resources: databases that an operator has registered with the
 * cluster (assentctl resource add).  The connection must lead to that database.
 *
 * What a commit costs depends on what the branches did:
 *   no branch wrote    Each ends by itself.
 *   one branch wrote   It commits in one phase, and the cluster is not asked.
 *   several wrote      The cluster learns the branches, every branch is prepared, the cluster
 *                      records the decision, and the branches follow it.
 *
 * What the functions return (assent/error.h): every call tells one thing for certain.
 *   ASSENT_OK               It is done.
 *   ASSENT_UNKNOWN_OUTCOME  Only assent_xa_commit() returns this: see there.
 *   ASSENT_CORRUPT          A part may be committed: the program has committed a branch by itself
 *                           or written after its own ROLLBACK, a rollback has left writes to a table
 *                           such as MyISAM, the commit of a branch that counted as a reader has
 *                           failed, or a database has lost its prepared branch.
 *   any other code          After assent_xa_commit(): everything is rolled back.  After another
 *                           function: it changed nothing, and the transaction goes on.  If the
 *                           database refused, the codes are those of assent/guard.h.
 * assent_xa_detail() has the sentence for people.
 *
 * The libraries: assent-xa holds the logic; assent-xa-pq (PostgreSQL 13 and later) and
 * assent-xa-mariadb (MariaDB 10.5 and later, InnoDB) are built where the client library of the
 * database was found. */
#ifndef ASSENT_XA_H
#define ASSENT_XA_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#include "assent/error.h"

struct assent_client; /* assent/client.h */
struct pg_conn;       /* libpq's PGconn */
struct st_mysql;      /* libmariadb's MYSQL */

/* Most branches of one transaction. */
#define ASSENT_XA_BRANCHES_MAX 32

/* ---- the handle ---- */

/* Runs one transaction at a time, and any number one after the other.  One thread uses it at a
 * time; several handles may share a client. */
struct assent_xa;

/* Create a handle.  `client` is borrowed until assent_xa_close().  Nothing is sent yet.
 * ASSENT_NOMEM if memory is missing. */
int assent_xa_open(struct assent_xa **xa, struct assent_client *client);
/* Free a handle.  A transaction that is open is rolled back first.  One whose outcome is not
 * known is left to the cluster; close its connections to MariaDB then, so that the cluster gets
 * at the branches.  NULL is allowed and does nothing. */
void assent_xa_close(struct assent_xa *xa);

/* When assent_xa_commit() returns.  It makes a difference if several branches wrote. */
enum assent_xa_wait {
    /* When every branch has committed: the next query anywhere sees the effects.  The default. */
    ASSENT_XA_APPLIED,
    /* When the decision is durable.  The cluster commits the branches in PostgreSQL a moment
     * later; the connections are free at once. */
    ASSENT_XA_DECIDED
};
void assent_xa_set_wait(struct assent_xa *xa, enum assent_xa_wait wait);
/* The cluster rolls a transaction back if it is not decided within this time after the first
 * branch was to be prepared.  Default 60000; 0 sets the default. */
void assent_xa_set_timeout(struct assent_xa *xa, uint32_t timeout_ms);
/* The table of guard rows (assent/guard.h).  A branch that wrote leaves a row there, which
 * tells for good that it has committed.  PostgreSQL knows that also without the table.  MariaDB
 * does not, so create the table there with assent_guard_mariadb_create().
 *   NULL    "assent_branch", in databases that have it: the default
 *   a name  this table; commits fail where it is missing
 *   ""      no guard rows
 * The text is copied.  ASSENT_INVALID if it is no name of a table. */
int assent_xa_set_guard(struct assent_xa *xa, const char *table);

/* ---- a transaction ---- */

/* Begin a transaction.  The first one asks the cluster what names of its branches begin with;
 * later ones send nothing.  ASSENT_INVALID if one is open; ASSENT_NOT_FOUND if the cluster has
 * no resources; or an error of the call (assent/client.h). */
int assent_xa_begin(struct assent_xa *xa);
/* The id of the transaction, under which the cluster knows it if several branches wrote.  The
 * text is valid until the next assent_xa_begin(), and "" before the first. */
const char *assent_xa_xid(const struct assent_xa *xa);

/* Let the work of a connection belong to the transaction, from now until its end.  The function
 * starts a transaction in the database.  Until the end the program must neither end that itself
 * nor use the connection in another thread.
 *   resource  the name of the database in the cluster
 *   branch    a name for the branch, unique in the transaction; NULL means its number, "01" for
 *             the first
 *   conn      is borrowed until the transaction has ended.  No transaction may be open there
 * ASSENT_INVALID if no transaction is begun, a name is empty, or the connection has a
 * transaction; ASSENT_EXISTS if the name or the connection is part of it already;
 * ASSENT_TOO_LARGE if a name is too long for a database; ASSENT_LIMIT after
 * ASSENT_XA_BRANCHES_MAX branches. */
int assent_xa_pq_join(struct assent_xa *xa, const char *resource, const char *branch, struct pg_conn *conn);
int assent_xa_mariadb_join(struct assent_xa *xa, const char *resource, const char *branch,
                           struct st_mysql *conn);

/* Commit the work of all branches, or roll all of it back.
 *   ASSENT_OK               It is committed.
 *   ASSENT_UNKNOWN_OUTCOME  The decision may have been taken, but no answer came.  Call
 *                           assent_xa_commit() again, as often as you like: it asks and changes
 *                           nothing.  If assent_xa_lost() names a branch, replace its connection
 *                           first.
 *   ASSENT_CORRUPT          A part may be committed: see above.
 *   any other code          Everything is rolled back.  assent_error_retry() tells whether the
 *                           same work may succeed later (deadlocks, a lost connection).
 * A connection to MariaDB that was lost, or whose branch is in doubt, has to be closed. */
int assent_xa_commit(struct assent_xa *xa);
/* Roll back the work of all branches.  ASSENT_OK also if a connection is lost, because the
 * database then does it by itself.  ASSENT_INVALID if no transaction is open, or the outcome of
 * its commit is not known.  ASSENT_CORRUPT if a part of the work may stay: see above.  A
 * connection to MariaDB with unread results is shut down, because it accepts no rollback. */
int assent_xa_rollback(struct assent_xa *xa);

/* The branch whose connection was lost while it committed in one phase, so that only its
 * database knows the outcome.  NULL if there is none. */
const char *assent_xa_lost(const struct assent_xa *xa);
/* Give that branch a new connection to the same database, which assent_xa_commit() then asks.
 * ASSENT_INVALID if no branch is lost, or the new connection is of another kind or database. */
int assent_xa_pq_replace(struct assent_xa *xa, struct pg_conn *conn);
int assent_xa_mariadb_replace(struct assent_xa *xa, struct st_mysql *conn);

/* What the last call that failed was about, for people: the branch, and what its database or
 * the cluster said.  The text is valid until the next call with the handle. */
const char *assent_xa_detail(const struct assent_xa *xa);

#ifdef __cplusplus
}
#endif

#endif /* ASSENT_XA_H */
