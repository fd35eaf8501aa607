/* Participants' guard: repeated, late, empty and stale calls change nothing in your database.
 *
 * A coordinator calls every branch "at least once", and messages overtake each other.  The
 * guard keeps rows in the participant's own database, written in the same local transaction as
 * the effect, and tells for each call whether the business code is to run.  There are
 * two layouts:
 *   barrier    DTM's table dtm_barrier.barrier.  Participants that use a DTM client can
 *              share it.
 *   guard row  The table assent_branch, with one row for each (xid, branch).  The row holds the
 *              state of the branch and the largest fencing token seen.  So it also refuses
 *              stale calls and a confirm without a try, and it answers "did it commit?"
 *              for good.  It keeps transactions apart that have the same xid: in other
 *              namespaces or clusters, or at another time (spec/branch-identity.md).
 *
 * New services should use assent_guard_*_run(), which manages the local transaction and notices
 * business code that ends it.  The other functions work in a transaction of yours, as shown below.
 *
 * The library assent-guard holds this logic and needs libc only.  assent-guard-pq, -mariadb and
 * -redis are built where the client library of the database was found.  None of them needs
 * libassent.  A connection belongs to the caller and is used by one thread.
 *
 *     struct assent_guard_call call;
 *     struct assent_guard_result result;
 *     if (assent_guard_call_query(&call, query_string) != ASSENT_OK) ...400
 *     PQexec(conn, "BEGIN");
 *     int rc = assent_guard_pq_enter(conn, &call, &result);
 *     if (rc == ASSENT_OK && result.verdict == ASSENT_GUARD_RUN)
 *         rc = ...the effect, which stops at its first error, and may set ASSENT_GUARD_REFUSED
 *     bool keeps = rc == ASSENT_OK && result.verdict != ASSENT_GUARD_REFUSED;
 *     PGresult *end = PQexec(conn, keeps ? "COMMIT" : "ROLLBACK");
 *     if (keeps && strcmp(PQresultStatus(end) == PGRES_COMMAND_OK ? PQcmdStatus(end) : "", "COMMIT") != 0)
 *         rc = ASSENT_UNKNOWN_OUTCOME;
 *     PQclear(end);
 *     ...answer assent_guard_http(rc, &result)
 *
 * The effect must use the same connection.  COMMIT whatever the guard's verdict is, because the
 * rows of an empty cancel must stay.  ROLLBACK after any error, and when the effect refuses: the
 * guard then remembers nothing, and the call runs when it is repeated.  A handler that begins
 * again by itself after a rollback fills its `call` anew, or sets `uses` to 0.
 *
 * Errors (assent/error.h) are the same for every database.  `result` keeps the database's own
 * error number and SQLSTATE.
 *   ASSENT_INVALID          No transaction is open, or one is open where there must be none; or
 *                           a name or an operation is not allowed.
 *   ASSENT_BUSY             A lock was not granted, there was a deadlock or a serialization
 *                           failure, or the server has too many connections.  Call again.
 *   ASSENT_UNREACHABLE      The connection is lost.  The server rolls the open
 *                           transaction back.
 *   ASSENT_UNKNOWN_OUTCOME  The connection was lost when the change may have been made already.
 *                           Call again: the guard recognises a repetition.
 *   ASSENT_NOT_FOUND        The table does not exist.  Make it with assent_guard_*_create().
 *                           Or, with the verdict ASSENT_GUARD_MISSING, the action's row is gone.
 *   ASSENT_NOT_LEADER       A read-only replica answered.
 *   ASSENT_FOREIGN          The database refuses this user.
 *   ASSENT_IO               The database reports a fault that this version does not know, or
 *                           one of its files failed.
 *   ASSENT_CORRUPT          The work of this branch ended its transaction early, so part of it
 *                           may be committed (docs/modes/participants.md); or stored data is damaged.
 *   ASSENT_NO_SPACE, NOMEM, TIMEOUT, MALFORMED, EXISTS, UNSUPPORTED
 *                           These mean what their sentences in assent/error.h say.
 */
#ifndef ASSENT_GUARD_H
#define ASSENT_GUARD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#include "assent/error.h"

struct pg_conn;      /* libpq's PGconn */
struct pg_result;    /* libpq's PGresult */
struct st_mysql;     /* libmariadb's MYSQL */
struct redisContext; /* hiredis */

/* ---- the call that is guarded ---- */

#define ASSENT_GUARD_ID_BYTES_MAX   128 /* gid and branch: the widths of DTM's columns */
#define ASSENT_GUARD_WORD_BYTES_MAX 45  /* trans_type, op, barrier id, reason */
#define ASSENT_GUARD_TABLE_MAX      127 /* "schema.table", of A-Z a-z 0-9 _ and one dot */
#define ASSENT_GUARD_BARRIER_TABLE  "dtm_barrier.barrier"
#define ASSENT_GUARD_BRANCH_TABLE   "assent_branch"

/* One incoming call: which operation of which branch.  Fill it by one of the functions below,
 * anew for every call. */
struct assent_guard_call {
    char trans_type[ASSENT_GUARD_WORD_BYTES_MAX + 1]; /* saga tcc xa msg workflow */
    char gid[ASSENT_GUARD_ID_BYTES_MAX + 1];          /* id of the transaction: DTM's gid, assent's xid */
    char branch[ASSENT_GUARD_ID_BYTES_MAX + 1];
    /* try confirm cancel action compensate commit rollback msg */
    char op[ASSENT_GUARD_WORD_BYTES_MAX + 1];
    bool only_waited;  /* private: the header Assent-Acknowledged says true */
    uint64_t token;    /* fencing token; 0: the caller has none */
    const char *table; /* NULL: the layout's default; borrowed */
    uint32_t uses;     /* how often this call has entered the barrier so far */
    /* Private from here on. */
    char scope[18];        /* tells transactions with the same xid apart; "": unknown */
    bool action_succeeded; /* the header Assent-Action says SUCCESS */
    bool is_message;       /* the header Assent-Mode says MESSAGE */
    uint32_t attempt;      /* the header Assent-Attempt; 0: unknown */
    uint32_t refused_use;  /* the last use of Redis's barrier, if it was refused; else 0 */
    uint32_t refused_hash; /* of its effect, and of the number of uses afterwards */
};

/* Fill `call` from four texts, which are copied.  ASSENT_INVALID if one of them is NULL, empty
 * or has a control character; ASSENT_TOO_LARGE if one is longer than its column. */
int assent_guard_call_init(struct assent_guard_call *call, const char *trans_type, const char *gid,
                           const char *branch, const char *op);
/* Fill `call` from the query string of a DTM call,
 * "gid=..&branch_id=01&op=action&trans_type=saga", with or without '?'.  Other parameters are
 * ignored.  If one is repeated the last counts, because the coordinator appends its own.
 * ASSENT_MALFORMED if a percent escape is broken; other errors are those
 * of assent_guard_call_init(). */
int assent_guard_call_query(struct assent_guard_call *call, const char *query);
/* Fill `call` from the headers Assent-Xid, Assent-Branch, Assent-Op, Assent-Token, Assent-Namespace,
 * Assent-Incarnation, Assent-Attempt, Assent-Action, Assent-Acknowledged, Assent-Mode and Assent-Encoding; all
 * but the first three may be absent.  `get` returns the value of a header, or NULL.  The operation determines
 * `trans_type`. */
int assent_guard_call_headers(struct assent_guard_call *call,
                              const char *(*get)(void *data, const char *header), void *data);
/* Tell a filled `call` the incarnation of its transaction, as the response to the begin has it.  An
 * application's own try needs this if its xid may also be used in another namespace or cluster, or
 * again later.  NULL or "" changes nothing: the transaction has none.  ASSENT_INVALID if it is no
 * incarnation.  The barrier ignores it. */
int assent_guard_call_identify(struct assent_guard_call *call, const char *incarnation);

/* ---- what the guard answers ---- */

enum assent_guard_verdict {
    ASSENT_GUARD_RUN = 1,   /* first time: run the business code */
    ASSENT_GUARD_DUPLICATE, /* done before: skip it, answer success */
    ASSENT_GUARD_EMPTY,     /* undo of what never was: skip, answer success; a later try will be LATE */
    ASSENT_GUARD_LATE,      /* try or action after its own undo or refusal: skip, refuse */
    ASSENT_GUARD_STALE,     /* the token is older than one seen: skip, refuse (guard row) */
    ASSENT_GUARD_NO_TRY,    /* confirm without a try: skip, refuse (guard row) */
    ASSENT_GUARD_CONFLICT,  /* confirm after cancel, or cancel after confirm: skip, refuse, alarm somebody */
    ASSENT_GUARD_REFUSED,   /* the effect itself refused: balance too low */
    /* With ASSENT_NOT_FOUND: a compensation finds no row, although its action has succeeded.  Roll back. */
    ASSENT_GUARD_MISSING,
};
enum assent_guard_outcome {
    ASSENT_GUARD_UNDECIDED = 1, /* a running or prepared transaction holds the row: ask again */
    ASSENT_GUARD_COMMITTED,
    ASSENT_GUARD_ABORTED, /* it did not commit and never will: a tombstone is in its place */
};
/* State of a guard row.  The numbers are stored; -1 to -3 mean that the work which leads to
 * state 1 to 3 has not finished. */
enum assent_guard_state {
    ASSENT_GUARD_TRIED = 1,
    ASSENT_GUARD_CONFIRMED = 2,
    ASSENT_GUARD_CANCELLED = 3,
    ASSENT_GUARD_TOMBSTONE = 4, /* cancelled or barred before any try */
    /* Only in a transaction's scoped row (spec/branch-identity.md): */
    ASSENT_GUARD_SHARED = 5,  /* the state is in the plain row */
    ASSENT_GUARD_UNBOUND = 6, /* only a confirm without a try has come */
    /* In either row: the try was refused.  It is a tombstone, except for a try with a larger token. */
    ASSENT_GUARD_RETRIABLE = 7,
};
/* The token of a plain row that a scoped row refers to. */
#define ASSENT_GUARD_CLAIMED 1

struct assent_guard_result {
    enum assent_guard_verdict verdict; /* set by enter, branch, adjust, eval; after an error 0 or MISSING */
    enum assent_guard_outcome outcome; /* set by outcome and prepared; 0 after an error */
    int native;                        /* the database's own error number; 0: none */
    char sqlstate[6];                  /* "" without one */
    char detail[256];                  /* what the database said, cut at the end; "" without an error */
};

/* Name of a verdict: "RUN", "DUPLICATE", ...; "UNKNOWN" for another number.  The text
 * is static. */
const char *assent_guard_verdict_name(enum assent_guard_verdict verdict);
/* The HTTP status with which to answer the coordinator:
 *   200            done, or done before
 *   409            refused, or the outcome is ABORTED.  DTM also needs the word FAILURE in
 *                  the body
 *   410            the verdict is MISSING: the saga goes on, and ends with the outcome HEURISTIC
 *   425            the outcome is UNDECIDED.  DTM also needs the word ONGOING in the body
 *   400, 500, 503  an error: the coordinator calls again */
int assent_guard_http(int rc, const struct assent_guard_result *result);

/* The business code of a call.  It uses the guard's connection, and must not commit or roll back.
 * It returns ASSENT_OK, or an error, which it may describe in `result`.  To refuse the call, it
 * sets `result->verdict` to ASSENT_GUARD_REFUSED, or another verdict of status 409, and returns
 * ASSENT_OK.  On MariaDB and MySQL it must check every statement, and must not turn autocommit on. */
typedef int (*assent_guard_work_cb)(void *data, struct assent_guard_result *result);

/* ---- PostgreSQL (assent-guard-pq) ---- */

/* Create the table of the barrier and the table of guard rows where they are absent.  Call it
 * outside a transaction.  NULL means the default name.  A schema in a name is created too. */
int assent_guard_pq_create(struct pg_conn *conn, const char *barrier, const char *branch,
                           struct assent_guard_result *result);
/* Barrier: call it first in your open transaction.  A handler may enter several times; each
 * time has rows of its own, told apart by DTM's barrier id ("01", "02", ...).  For DTM's XA
 * enter with op `action` or `prepare` inside the branch before its PREPARE, and with op `rollback`
 * after the database's rollback. */
int assent_guard_pq_enter(struct pg_conn *conn, struct assent_guard_call *call,
                          struct assent_guard_result *result);
/* Guard row: call it first in your open transaction.  Three groups of operations mean the same
 * to it: try, action, prepare; confirm, commit; and cancel, compensate, rollback. */
int assent_guard_pq_branch(struct pg_conn *conn, const struct assent_guard_call *call,
                           struct assent_guard_result *result);
/* Guard row: begin a transaction, run `work` if the verdict is RUN, and commit.  Call it without an
 * open transaction.  If `work` fails or refuses, its changes are rolled back; a refused try or action
 * runs again only with a larger token, which the coordinator's retries of a refusal have.
 * If `work` commits, or rolls back and then reports success or makes a write that stays, this and all later
 * calls of the branch return ASSENT_CORRUPT until an operator has repaired it. */
int assent_guard_pq_run(struct pg_conn *conn, const struct assent_guard_call *call, assent_guard_work_cb work,
                        void *data, struct assent_guard_result *result);
/* Ask whether the first phase of (gid, branch) committed and was not cancelled since; a
 * cancelled one is ABORTED.  Call it without an open transaction.  If there is no row, a
 * tombstone is written first, so that the answer stays true.  The function waits at most
 * `wait_ms` (1 or more) for a transaction that holds the row.  `call->op` is not used. */
int assent_guard_pq_outcome(struct pg_conn *conn, const struct assent_guard_call *call, uint32_t wait_ms,
                            struct assent_guard_result *result);
/* Answer the back-query of a message (DTM's query_prepared): did the local transaction commit
 * that entered with branch `00` and op `msg`, or with trans_type `msg` and op `action`?  The rules
 * are those of assent_guard_pq_outcome(). */
int assent_guard_pq_prepared(struct pg_conn *conn, const struct assent_guard_call *call, uint32_t wait_ms,
                             struct assent_guard_result *result);
/* Tell what the error of a statement of your own means: one of the codes above.  `answer` is
 * what libpq returned for it, NULL included.  Fills sqlstate and detail of `result`. */
int assent_guard_pq_error(struct pg_conn *conn, const struct pg_result *answer,
                          struct assent_guard_result *result);

/* ---- MariaDB 10.5 and later, InnoDB (assent-guard-mariadb) ---- */

/* These functions do what those for PostgreSQL do.  `wait_ms` is rounded up to seconds.  With
 * autocommit off a transaction is always open, so run, outcome and prepared need autocommit on. */
int assent_guard_mariadb_create(struct st_mysql *conn, const char *barrier, const char *branch,
                                struct assent_guard_result *result);
int assent_guard_mariadb_enter(struct st_mysql *conn, struct assent_guard_call *call,
                               struct assent_guard_result *result);
int assent_guard_mariadb_branch(struct st_mysql *conn, const struct assent_guard_call *call,
                                struct assent_guard_result *result);
int assent_guard_mariadb_run(struct st_mysql *conn, const struct assent_guard_call *call,
                             assent_guard_work_cb work, void *data, struct assent_guard_result *result);
int assent_guard_mariadb_outcome(struct st_mysql *conn, const struct assent_guard_call *call,
                                 uint32_t wait_ms, struct assent_guard_result *result);
int assent_guard_mariadb_prepared(struct st_mysql *conn, const struct assent_guard_call *call,
                                  uint32_t wait_ms, struct assent_guard_result *result);
/* Tell what the last error of the connection means: one of the codes above.  Fills native,
 * sqlstate and detail of `result`. */
int assent_guard_mariadb_error(struct st_mysql *conn, struct assent_guard_result *result);

/* ---- Redis (assent-guard-redis) ---- */

/* Guard and effect are one script, hence one atomic step.  The guard's keys are DTM's,
 * "<gid>-<branch>-<op>-<barrier id>".  They expire after `ttl_s` seconds (1 or more), which
 * must be longer than any transaction may take.  In a Redis Cluster the keys belong to several
 * slots, and the functions return ASSENT_UNSUPPORTED. */

/* Add `amount` to the integer at `key`.  If the key is missing or the result would be below
 * zero, the verdict is ASSENT_GUARD_REFUSED and nothing changes. */
int assent_guard_redis_adjust(struct redisContext *redis, struct assent_guard_call *call, const char *key,
                              int64_t amount, uint32_t ttl_s, struct assent_guard_result *result);
/* Run any effect.  `lua` is the body of a function effect(key, arg), which runs if the verdict
 * is RUN.  It refuses by `return 'FAILURE'`, before its first write.  An error that it raises or
 * returns leaves the guard as it was.  What it wrote before an error or a refusal is undone only in the
 * cases that docs/modes/participants.md lists.  KEYS and ARGV are the guard's.  `lua` must be a text of your
 * program, never one that a caller sent. */
int assent_guard_redis_eval(struct redisContext *redis, struct assent_guard_call *call, const char *lua,
                            const char *key, const char *arg, uint32_t ttl_s,
                            struct assent_guard_result *result);
/* Answer the back-query of a message whose effect ran by adjust or eval with op `msg` and
 * branch `00`. */
int assent_guard_redis_prepared(struct redisContext *redis, const struct assent_guard_call *call,
                                uint32_t ttl_s, struct assent_guard_result *result);

/* Guard row: run an effect as assent_guard_redis_eval() does, but let the row of (gid, branch)
 * and its token judge the call.  The row is the hash "<table>:<gid>:<branch>" with the fields
 * state and token; <table> is `call->table`, or assent_branch if that is NULL.  With `ttl_s` 0
 * the row is kept; otherwise it must outlive every call and every question about the branch.
 * A scoped row is a second hash of the same form, whose name begins with the same text.  So is the row
 * of a branch whose ids contain a colon and give the name of another branch's row.  After a try
 * with a token was refused, its delayed copies are LATE, and the coordinator's retries run. */
int assent_guard_redis_branch(struct redisContext *redis, const struct assent_guard_call *call,
                              const char *lua, const char *key, const char *arg, uint32_t ttl_s,
                              struct assent_guard_result *result);
/* Ask whether the first phase of (gid, branch) ran by assent_guard_redis_branch() and was not
 * cancelled since.  If there is no row, a tombstone is written first.  The outcome is never
 * UNDECIDED, because a script has no state in between. */
int assent_guard_redis_outcome(struct redisContext *redis, const struct assent_guard_call *call,
                               uint32_t ttl_s, struct assent_guard_result *result);

/* ---- another database: fill struct assent_guard_store and call the functions below it ---- */

/* What an operation is to a guard row. */
enum assent_guard_class {
    ASSENT_GUARD_CLASS_TRY,
    ASSENT_GUARD_CLASS_CONFIRM,
    ASSENT_GUARD_CLASS_CANCEL,
    ASSENT_GUARD_CLASS_NR /* an operation the guard row does not know */
};
enum assent_guard_class assent_guard_class_of(const char *op);
/* The verdict on a call of a class when the guard row is in a state. */
enum assent_guard_verdict assent_guard_verdict_of(enum assent_guard_state state,
                                                  enum assent_guard_class class_);

/* A row of the barrier.  (gid, branch, op, barrier_id) is its key; `reason` is the operation
 * that wrote it. */
struct assent_guard_barrier {
    const char *table, *trans_type, *gid, *branch, *op, *barrier_id, *reason;
};
struct assent_guard_row {
    enum assent_guard_state state;
    uint64_t token;
    bool found; /* the row existed before this call */
};
/* The functions that a database has to provide.  `db` is what you pass to the functions below.
 * Those that return an int return an assent_error; on an error they fill native, sqlstate and
 * detail of `result`.  The key of a guard row is `gid` and `branch` of the call that the function
 * is given; for a scoped row that `gid` holds the byte 0x1f. */
struct assent_guard_store {
    /* Insert a row of the barrier unless its key exists.  Wait for a transaction that holds
     * the key. */
    int (*insert)(void *db, const struct assent_guard_barrier *row, bool *inserted,
                  struct assent_guard_result *result);
    /* Read the `reason` of an existing row, as last committed or as this transaction
     * wrote it. */
    int (*reason)(void *db, const struct assent_guard_barrier *row,
                  char reason[ASSENT_GUARD_WORD_BYTES_MAX + 1], struct assent_guard_result *result);
    /* Insert the guard row with this state unless it exists.  Lock it and fill `row` with what
     * it holds now. */
    int (*put)(void *db, const struct assent_guard_call *call, enum assent_guard_state state,
               struct assent_guard_row *row, struct assent_guard_result *result);
    /* Lock the guard row if it exists, and fill `row`. */
    int (*lock)(void *db, const struct assent_guard_call *call, struct assent_guard_row *row,
                struct assent_guard_result *result);
    /* Change the locked row. */
    int (*set)(void *db, const struct assent_guard_call *call, enum assent_guard_state state, uint64_t token,
               struct assent_guard_result *result);
    /* Tell whether a transaction is open, which the caller's effect will share. */
    bool (*open)(void *db);
    /* Begin, commit and roll back a transaction of the guard's own.  In it a lock is waited for
     * at most `wait_ms`; then the function that wanted it returns ASSENT_BUSY. */
    int (*begin)(void *db, uint32_t wait_ms, struct assent_guard_result *result);
    int (*commit)(void *db, struct assent_guard_result *result);
    void (*rollback)(void *db);
};
/* The logic behind the functions of the same names above. */
int assent_guard_enter(const struct assent_guard_store *store, void *db, struct assent_guard_call *call,
                       struct assent_guard_result *result);
int assent_guard_branch(const struct assent_guard_store *store, void *db,
                        const struct assent_guard_call *call, struct assent_guard_result *result);
int assent_guard_outcome(const struct assent_guard_store *store, void *db,
                         const struct assent_guard_call *call, uint32_t wait_ms,
                         struct assent_guard_result *result);
int assent_guard_prepared(const struct assent_guard_store *store, void *db,
                          const struct assent_guard_call *call, uint32_t wait_ms,
                          struct assent_guard_result *result);
/* `execute` runs START TRANSACTION, SAVEPOINT, RELEASE SAVEPOINT and ROLLBACK TO SAVEPOINT. */
typedef int (*assent_guard_execute_cb)(void *db, const char *sql, struct assent_guard_result *result);
int assent_guard_run(const struct assent_guard_store *store, assent_guard_execute_cb execute, void *db,
                     const struct assent_guard_call *call, assent_guard_work_cb work, void *data,
                     struct assent_guard_result *result);
/* Whether `table` is a name that may be put into a statement.  See ASSENT_GUARD_TABLE_MAX. */
bool assent_guard_table_ok(const char *table);
/* The operation that `op` undoes, for example "try" for "cancel".  NULL if it undoes none. */
const char *assent_guard_origin(const char *op);

#ifdef __cplusplus
}
#endif

#endif /* ASSENT_GUARD_H */
