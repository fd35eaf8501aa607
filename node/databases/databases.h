/* Branches that are databases: what the executor does over HTTP for services, this wing does
 * over libpq and libmariadb for registered resources (`xa://RESOURCE`, `at://RESOURCE`).
 *
 *     executor ---- databases_call() ----.
 *     orphans ----- databases_scan() -----+--> pool of a resource --> libpq on the loop,
 *     HTTP -------- databases_run() -----'                            libmariadb in threads
 *
 * A resource is opened when it is first used and again when its revision changes.  All on
 * the loop thread; nothing here blocks it, name lookup included. */
#ifndef NODE_DATABASES_H
#define NODE_DATABASES_H

#include <stdbool.h>
#include <stdint.h>
#include <strings.h>
#include <uv.h>

#include "common/codec/commands/all.h"
#include "statemachine/statemachine.h"

#define DATABASES_ERROR_BYTES_MAX CALL_ERROR_BYTES_MAX

/* The table that holds the identity of a database (statemachine/binding.h). */
#define DATABASES_IDENTITY_TABLE "assent_database"

struct sm_binding;
struct databases;
struct databases_request; /* one request under way */

/* How a branch stands that could not be finished as decided: it ended otherwise before. */
enum databases_heuristic {
    DATABASES_AS_DECIDED = 0,
    DATABASES_COMMITTED_BEFORE,   /* the decision was rollback */
    DATABASES_ROLLED_BACK_BEFORE, /* the decision was commit */
    /* The decision was commit, the database does not know the branch any more, and nothing
     * in it proves what became of it (no guard row, no usable transaction number). */
    DATABASES_WITHOUT_TRACE
};

/* What a database knows of a branch. */
enum databases_evidence {
    DATABASES_UNKNOWN = 0, /* its transaction still runs, or MariaDB hides it; `error` says which */
    DATABASES_PREPARED,    /* it can follow either decision; in AT mode it has committed its undo rows */
    DATABASES_COMMITTED,
    DATABASES_ROLLED_BACK, /* a trace shows that it has not committed; it may never have run */
    DATABASES_ABSENT,      /* no trace.  An xa:// branch may have ended in either way */
    DATABASES_UNFINISHABLE /* prepared, but by another role or in another database; `error` says which */
};

/* Can a decision to commit be carried out? */
static inline bool databases_can_commit(enum databases_evidence evidence)
{
    return evidence == DATABASES_PREPARED || evidence == DATABASES_COMMITTED;
}

/* Is it xa://... or at://...? */
static inline bool database_url(struct assent_bytes url)
{
    const char *text = (const char *)url.base;
    return url.size >= 5 && (strncasecmp(text, "xa://", 5) == 0 || strncasecmp(text, "at://", 5) == 0);
}

/* What came of a request; borrowed until the callback returns. */
struct databases_answer {
    /* Of a call: SUCCESS also when the branch had ended in another way than decided;
     * `heuristic` then says how, and `error` says it in a sentence.  FAILURE: a try was
     * refused and nothing is left of it. ERROR: call again. */
    enum sm_outcome outcome;
    enum databases_heuristic heuristic;
    enum databases_evidence evidence; /* of databases_inspect(), with SUCCESS */
    bool leaves_writes; /* of a try, with any outcome: it has written a table without transactions */
    bool may_leave_writes; /* of a try or cancel: an interrupted try may have written such a table */
    bool unreachable;   /* nobody answered, or not in time */
    bool unproven;      /* with ERROR: the database responded, but what it shows cannot count */
    const char *error;  /* printable, one line, without the password; "" on success */
    /* Of databases_run() and databases_scan(): rows of the last statement, as texts; NULL is
     * {NULL, 0}.  At most `rows_max`; `more`: there were others. */
    uint32_t rows, columns;
    const struct assent_bytes *cells;
    bool more;
    uint32_t done; /* of databases_run(): so many statements have succeeded, also when it failed */
    bool no_table; /* of databases_read(): it failed because a table does not exist */
    bool is_other_database; /* of outbox_table_run(): the table's database has been replaced */
    bool bad_text; /* of outbox_table_run(): it failed because a value cannot be converted to UTF-8 */
};
typedef void (*databases_cb)(void *data, const struct databases_answer *answer);

struct databases_config {
    uv_loop_t *loop;
    uint32_t connect_ms; /* until a connection stands; 0: 5,000 */
    uint32_t idle_ms;    /* an idle connection is closed after so long; 0: 60,000 */
    /* A connection is not reused after so long, since its address may lead elsewhere by now; 0: 60,000. */
    uint32_t lifetime_ms;
    /* PEM; trusted in place of the system's certificates where the TLS of a resource is
     * `verify`.  NULL: the system's.  Borrowed. */
    const char *ca_file;
    bool redacts; /* payloads are secret: errors of branches quote no values (redact.h) */
    void *data;   /* of `resource` */
    /* The definition of a resource, as sm_resource() gives it. */
    bool (*resource)(void *data, struct assent_bytes name, struct sm_resource *out);
    uint64_t (*tag)(void *data); /* sm_resources_tag() */
    /* sm_resource_statements(); NULL: databases_test() checks no statements. */
    void (*statements)(void *data, struct assent_bytes resource, sm_statement_cb cb, void *cb_data);
    /* sm_binding_load().  NULL, or false: databases are not identified. */
    bool (*load_binding)(void *data, struct assent_bytes resource, struct sm_binding *out);
    /* Report a database that differs from the binding.  False: it is another one, and branches are open. */
    bool (*bind)(void *data, struct assent_bytes resource, uint64_t revision, const struct sm_binding *found);
    bool (*has_branches)(void *data, struct assent_bytes resource); /* sm_resource_has_branches() */
    /* If so, databases_test() requires two-phase commit only for business types.  May be NULL. */
    bool (*has_outbox_or_archive)(void *data, struct assent_bytes resource);
    bool (*is_isolated)(void *data); /* then every request fails; may be NULL */
};

/* Copies `config`.  ASSENT_NOMEM. */
int databases_open(struct databases **db, const struct databases_config *config);
/* Requests under way end without their callback.  `cb` fires later, when no handle is left;
 * then it is gone. */
void databases_close(struct databases *db, void (*cb)(void *data), void *data);
/* Close the connections that no request has. */
void databases_close_unused(struct databases *db);
/* This node calls branches from now on, or does not any more.  `time_us` is sm_time_us(): transactions that
 * have begun by then may have had tries of another leader. */
void databases_set_role(struct databases *db, bool leads, int64_t time_us);
/* Was the client library of this kind ("postgresql", "mariadb", "mysql") there when assent
 * was built? */
bool databases_has(struct assent_bytes kind);

/* Call a branch: `work->url` is xa:// or at://.  What is needed of `work` is copied.
 *
 *         xa://                                            at:// (docs/operate/databases.md)
 *   try      run the statements, prepare                    run them with undo rows, commit
 *   confirm  COMMIT PREPARED, XA COMMIT                     drop the undo rows
 *   cancel   ROLLBACK PREPARED, XA ROLLBACK; a tombstone    take the rows back
 *            where the try has left no trace
 *
 * Every operation may be repeated, also by another node after this one died, and its cancel may
 * overtake a try.  `cb` fires exactly once, later, unless the request is dropped. */
struct databases_request *databases_call(struct databases *db, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data);

/* Does the request wait for a connection of the pool, or for a new one to be established? */
bool databases_lacks_connection(const struct databases_request *request);

/* Read what the database knows of a branch, without changing anything.  `work` as for its confirm. */
struct databases_request *databases_inspect(struct databases *db, const struct sm_work *work,
                                            uint32_t timeout_ms, databases_cb cb, void *data);

/* Would the branch leave no proof of its commit if the application finished it?  The payload is unsealed. */
bool databases_needs_marker(const struct sm_work *work);

/* Inspect such a branch, and write a marker row if it can commit.  The row follows the prepare in the
 * database's log, so a standby that has the row has the branch too. */
struct databases_request *databases_mark(struct databases *db, const struct sm_work *work,
                                         uint32_t timeout_ms, databases_cb cb, void *data);

/* Inspect a branch that was decided to commit, after a failover.  DATABASES_ROLLED_BACK: it is lost.
 * DATABASES_ABSENT: it had no guard row of its own, and the coordinator's row is missing.  An error is
 * `unproven` if the database was not asked. */
struct databases_request *databases_check_commit(struct databases *db, const struct sm_work *work,
                                                 uint32_t timeout_ms, databases_cb cb, void *data);

/* Read what is prepared at a resource: one row each, columns: name, age in milliseconds (or
 * NULL), owner, database. */
struct databases_request *databases_scan(struct databases *db, struct assent_bytes resource,
                                         uint32_t rows_max, uint32_t timeout_ms, databases_cb cb, void *data);

/* The same, followed by the AT branches that wait for their decision.  A fifth column is "XA" or "AT". */
struct databases_request *databases_scan_all(struct databases *db, struct assent_bytes resource,
                                             uint32_t rows_max, uint32_t timeout_ms, databases_cb cb,
                                             void *data);

/* Run statements one after the other on one connection, each in a transaction of its own,
 * until one fails.  `args`: texts of the placeholders of the last statement ($1 or ?).
 * Everything is copied. */
struct databases_request *databases_run(struct databases *db, struct assent_bytes resource,
                                        const struct assent_bytes *statements, uint32_t n,
                                        const struct assent_bytes *args, uint32_t n_args, uint32_t rows_max,
                                        uint32_t timeout_ms, databases_cb cb, void *data);

/* Run one query on PostgreSQL, in a read-only transaction whose search path is `schema`.  The server too ends
 * it at the timeout.  It leaves a quarter of the pool to other requests.  Everything is copied. */
#define DATABASES_QUERY_ARGS_MAX 21
struct databases_query {
    struct assent_bytes resource, schema, sql;
    const struct assent_bytes *args; /* texts of the placeholders; a `base` of NULL is SQL's NULL */
    uint32_t n_args;
    uint32_t rows_max, timeout_ms;
    size_t bytes_max; /* of the rows */
};
struct databases_request *databases_read(struct databases *db, const struct databases_query *query,
                                         databases_cb cb, void *data);

/* Log in on a new connection, and say whether two-phase commit is possible there; if not, `error` says what
 * to set.  On success rows of one column: the server's version; NULL, or what an administrator should do for
 * the table of guard rows; then warnings about unsafe settings and missing privileges. */
struct databases_request *databases_test(struct databases *db, struct assent_bytes resource,
                                         uint32_t timeout_ms, databases_cb cb, void *data);

/* End a request at once; its callback never fires.  What the database does with the last
 * statement is unknown. */
void databases_drop(struct databases_request *request);

struct databases_metrics {
    uint64_t calls, failures, heuristics;
    uint32_t connections, waiting; /* open now; requests that wait for one */
};
void databases_metrics(const struct databases *db, struct databases_metrics *out);

#endif /* NODE_DATABASES_H */
