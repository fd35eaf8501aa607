/* A branch in PostgreSQL: the connection's transaction, prepared under the name that the
 * cluster looks for.
 *
 * A statement that ends a transaction may succeed without doing it: PREPARE TRANSACTION and
 * COMMIT of a failed transaction roll back and answer with the tag ROLLBACK.  So every tag is
 * compared.
 *
 * The setting assent.branch shows whether the program has ended the transaction.  Within it, the value is 1,
 * or empty after RESET ALL.  Only a rollback leaves the branch's name there.  Unlike a cursor or a
 * savepoint, a setting lets the program choose the isolation level. */
#include <libpq-fe.h>

#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#include "assent/xa.h"
#include "client/guard/encoding.h"
#include "client/guard/late_writes.h"
#include "client/xa/coordinator.h"
#include "client/xa/driver.h"
#include "common/guard_sql.h"

/* How often, and with what pause, a transaction that still runs in a session without a client
 * is looked at: together 2 s. */
#define LOOKS   100
#define LOOK_NS (20 * 1000 * 1000)
/* How long the guard row of such a transaction is waited for. */
#define OUTCOME_WAIT_MS 2000
#define MARK            "pg_catalog.current_setting('assent.branch', true)"
#define IS_INTACT       MARK " in ('1', '')"
#define ENDED_EARLY     "the program has ended the branch's transaction by itself"

static const struct {
    const char *sql, *tag;
    bool named;
} acts[XA_ACT_NR] = {
    [XA_ACT_READ] = {"commit", "COMMIT", false},
    [XA_ACT_ONE_PHASE] = {"commit", "COMMIT", false},
    [XA_ACT_PREPARE] = {"prepare transaction", "PREPARE TRANSACTION", true},
    [XA_ACT_COMMIT] = {"commit prepared", "COMMIT PREPARED", true},
    [XA_ACT_ROLLBACK_PREPARED] = {"rollback prepared", "ROLLBACK PREPARED", true},
};

/* Run one statement with `n` values.  `*answer` is the caller's to clear. */
static int run(struct xa_branch *b, const char *sql, int n, const char *const *values, PGresult **answer)
{
    memset(&b->said, 0, sizeof b->said);
    *answer = n > 0 ? PQexecParams(b->conn, sql, n, NULL, values, NULL, NULL, 0) : PQexec(b->conn, sql);
    ExecStatusType status = PQresultStatus(*answer);
    if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK)
        return ASSENT_OK;
    return assent_guard_pq_error(b->conn, *answer, &b->said);
}

static int pq_start(struct xa_branch *b)
{
    PGresult *answer;
    char sql[PREPARED_BYTES_MAX + 128];
    PGTransactionStatusType status = PQtransactionStatus(b->conn);
    if (status != PQTRANS_IDLE && status != PQTRANS_UNKNOWN)
        return refused(b, ASSENT_INVALID, "the connection has a transaction already");
    b->backend = PQbackendPID(b->conn);
    snprintf(
        sql, sizeof sql,
        "begin; set assent.branch = '%s'; commit; begin; set assent.branch = 0; set local assent.branch = 1",
        b->name.gid);
    if (!late_writes_watch_connection(b->conn))
        return refused(b, ASSENT_NOMEM, "");
    int rc = run(b, sql, 0, NULL, &answer);
    PQclear(answer);
    return rc;
}

/* A serializable transaction may fail when it commits, also if it only read: so it commits now.
 * Others keep their locks until the writers have committed. */
static int ended_if_serializable(struct xa_branch *b, const char *isolation, enum xa_vote *vote)
{
    *vote = XA_READ;
    if (strcmp(isolation, "serializable") != 0)
        return ASSENT_OK;
    *vote = XA_ENDED;
    int rc = assent_xa_pq_driver.send(b, XA_ACT_READ);
    return rc == ASSENT_OK ? assent_xa_pq_driver.result(b, XA_ACT_READ) : rc;
}

/* Columns: number of the transaction, null without writes; level of isolation; whether a guard row can be
 * written (a refused insert would cost the branch, so the rights are asked for before); what tells the
 * first one without a statement; the start of the server and of the transaction; whether it is intact;
 * the role. */
static const char vote_sql[] =
    "select pg_current_xact_id_if_assigned()::text, current_setting('transaction_isolation'), "
    "coalesce(has_table_privilege(to_regclass($1), 'select') and has_table_privilege(to_regclass($1), "
    "'insert') and has_table_privilege(to_regclass($1), 'update'), false), "
    "'pg_catalog.pg_current_xact_id_if_assigned()'::regprocedure::oid, "
    "concat(extract(epoch from pg_postmaster_start_time()), ' ', extract(epoch from now())), " IS_INTACT
    ", current_user";

static int vote_ask(struct xa_branch *b, enum xa_vote *vote)
{
    PGresult *answer;
    const char *table = b->call.table[0] != '\0' ? b->call.table : NULL;
    int rc = run(b, vote_sql, 1, &table, &answer);
    if (rc == ASSENT_OK && PQgetvalue(answer, 0, 5)[0] != 't') {
        rc = refused(b, ASSENT_INVALID, ENDED_EARLY);
    } else if (rc == ASSENT_OK && PQgetisnull(answer, 0, 0)) {
        rc = ended_if_serializable(b, PQgetvalue(answer, 0, 1), vote);
    } else if (rc == ASSENT_OK) {
        snprintf(b->number, sizeof b->number, "%s", PQgetvalue(answer, 0, 0));
        snprintf(b->began, sizeof b->began, "%s", PQgetvalue(answer, 0, 4));
        b->guarded = PQgetvalue(answer, 0, 2)[0] == 't';
        b->kept.function = (uint32_t)strtoul(PQgetvalue(answer, 0, 3), NULL, 10);
        if (b->kept.role[0] != '\0' && strcmp(b->kept.role, PQgetvalue(answer, 0, 6)) != 0)
            b->kept.checked[0] = '\0';
    }
    PQclear(answer);
    return rc;
}

/* A call of a function costs the server a fraction of what a statement does.  0: the branch wrote nothing, or
 * there is no answer. */
static uint64_t number_ask(struct xa_branch *b)
{
    uint64_t number = 0; /* as it is sent: the highest byte first */
    int size = 0;
    PGresult *answer = PQfn(b->conn, (int)b->kept.function, (int *)(void *)&number, &size, 0, NULL, 0);
    if (PQresultStatus(answer) != PGRES_COMMAND_OK || size != (int)sizeof number)
        number = 0; /* null has the size -1 */
    PQclear(answer);
    return be64toh(number);
}

static int pq_vote(struct xa_branch *b, enum xa_vote *vote)
{
    if (PQtransactionStatus(b->conn) == PQTRANS_IDLE)
        return refused(b, ASSENT_INVALID, ENDED_EARLY);
    *vote = XA_WROTE;
    b->kept.table &= !encoding_alters_text(b->conn, b->call.branch); /* see pq_ready() */
    bool known = b->kept.table && b->call.table[0] != '\0' && PQtransactionStatus(b->conn) == PQTRANS_INTRANS;
    uint64_t number = known ? number_ask(b) : 0;
    if (number == 0)
        return vote_ask(b, vote);
    snprintf(b->number, sizeof b->number, "%llu", (unsigned long long)number);
    b->guarded = true;
    return ASSENT_OK;
}

/* Only the role that has prepared a transaction, or a superuser, can finish it, and only in its database. */
static const char obstacle_sql[] =
    "select case when current_database() <> $2::text then format('the connection is to the database %I, but "
    "the "
    "resource is %I', current_database(), $2::text) when current_user <> $1::text and not exists (select "
    "from "
    "pg_roles where rolname = $1::text and rolsuper) then format('the cluster logs in as %I and cannot "
    "finish a "
    "branch of the role %I: connect as the former, or use SET ROLE', $1::text, current_user) end, "
    "has_function_privilege('pg_catalog.pg_control_system()', 'execute'), "
    "(select rolname from pg_roles where rolname = $1::text and not rolsuper)";

static int check_location(struct xa_branch *b, const char *location)
{
    PGresult *answer;
    int rc = run(b, XA_PQ_LOCATION_SQL, 0, NULL, &answer);
    if (rc == ASSENT_OK && strcmp(PQgetvalue(answer, 0, 0), location) != 0)
        rc = refused(b, ASSENT_INVALID, "the connection is to another server than the resource");
    PQclear(answer);
    return rc;
}

static int pq_check(struct xa_branch *b, const struct xa_resource *resource)
{
    const char *const values[] = {resource->role, resource->database};
    PGresult *answer;
    b->kept.role[0] = '\0';
    if (resource->role[0] == '\0')
        return ASSENT_OK;
    int rc = run(b, obstacle_sql, 2, values, &answer);
    if (rc == ASSENT_OK && !PQgetisnull(answer, 0, 0))
        rc = refused(b, ASSENT_INVALID, PQgetvalue(answer, 0, 0));
    else if (rc == ASSENT_OK && resource->location[0] != '\0' && PQgetvalue(answer, 0, 1)[0] == 't')
        rc = check_location(b, resource->location);
    if (rc == ASSENT_OK)
        snprintf(b->kept.role, sizeof b->kept.role, "%s", PQgetvalue(answer, 0, 2));
    PQclear(answer);
    return rc;
}

static unsigned long pq_get_session(const struct xa_branch *b)
{
    return (unsigned long)PQbackendPID(b->conn);
}

static const char *pq_get_database(const struct xa_branch *b)
{
    return PQdb(b->conn);
}

/* In one phase the number of the transaction replaces a missing row, though not after a crash. */
static int pq_ready(struct xa_branch *b, enum xa_act next)
{
    if (next == XA_ACT_PREPARE && !b->guarded && b->table_required)
        return refused(b, ASSENT_NOT_FOUND,
                       "the table of guard rows does not exist, or the role may not write to it");
    b->late = b->guarded && !encoding_alters_text(b->conn, b->call.branch);
    if (b->late || !b->guarded)
        return ASSENT_OK;
    const int rc = assent_guard_pq_branch(b->conn, &b->call, &b->said);
    return rc == ASSENT_OK && b->said.verdict != ASSENT_GUARD_RUN
               ? refused(b, ASSENT_TXN_DECIDED, XA_GIVEN_UP)
               : rc;
}

static bool writes_row(const struct xa_branch *b, enum xa_act act)
{
    return b->late && (act == XA_ACT_PREPARE || act == XA_ACT_ONE_PHASE);
}

/* The insert fails in any other transaction, because its state is no number, and under the wrong role,
 * because it is too large. */
#define CHECKED_STATE                                                                                        \
    "(case when " IS_INTACT " is not true then 'x' "                                                         \
    "when current_user = %s then '%d' else '99999' end)::smallint"

/* The xid is new, so only a tombstone can be there before.  The text ends where the statement of the act
 * begins. */
static int row_write(struct xa_branch *b, enum xa_act act, char *sql, size_t size)
{
    const bool needs_role = act == XA_ACT_PREPARE && b->kept.role[0] != '\0';
    char *role = PQescapeLiteral(b->conn, b->kept.role, strlen(b->kept.role));
    char *branch = PQescapeLiteral(b->conn, b->call.branch, strlen(b->call.branch));
    int n = role == NULL || branch == NULL
                ? -1
                : snprintf(sql, size, GUARD_SQL_INSERT("%s", "'%s'", "%s", CHECKED_STATE, "%llu") "; ",
                           b->call.table, b->call.gid, branch, needs_role ? role : "current_user",
                           ASSENT_GUARD_TRIED, (unsigned long long)b->call.token);
    PQfreemem(role);
    PQfreemem(branch);
    return n;
}

static int row_failed(struct xa_branch *b, int rc)
{
    b->kept.table = false;                      /* the next branch looks again */
    if (strcmp(b->said.sqlstate, "22P02") == 0) /* not a number */
        return refused(b, ASSENT_INVALID, ENDED_EARLY);
    if (strcmp(b->said.sqlstate, "22003") == 0) /* out of range */
        return refused(b, ASSENT_INVALID,
                       "the role has changed, so the cluster cannot finish a branch of it");
    if (rc == ASSENT_EXISTS)
        return refused(b, ASSENT_TXN_DECIDED, XA_GIVEN_UP);
    return (rc == ASSENT_NOT_FOUND || rc == ASSENT_FOREIGN) && !b->table_required ? ASSENT_BUSY : rc;
}

/* A refused PREPARE or COMMIT has rolled back already.  If the transaction stayed open, the program's next
 * commit would include the branch. */
static int roll_back(struct xa_branch *b)
{
    PGresult *answer;
    const unsigned committed = late_writes_get_committed(b->conn);
    const bool is_idle = PQtransactionStatus(b->conn) == PQTRANS_IDLE;
    const bool is_same_session = PQbackendPID(b->conn) == b->backend; /* a lost one has rolled back */
    if (is_idle && b->is_ending)
        return ASSENT_OK;
    int rc = run(b, is_idle ? "select " MARK : "rollback; select " MARK, 0, NULL, &answer);
    if (rc == ASSENT_OK && strcmp(PQgetvalue(answer, 0, 0), b->name.gid) != 0 && is_same_session)
        rc = refused(b, ASSENT_CORRUPT,
                     "the program has committed the branch by itself, or has ended it and left no proof of a "
                     "rollback");
    else if (rc != ASSENT_OK && PQstatus(b->conn) == CONNECTION_OK &&
             PQtransactionStatus(b->conn) != PQTRANS_IDLE)
        (void)shutdown(PQsocket(b->conn), SHUT_RDWR);
    if ((committed & LATE_WRITES_WRITE) != 0 && rc != ASSENT_CORRUPT)
        rc = refused(b, ASSENT_CORRUPT, ENDED_EARLY ", and its later writes have been committed");
    else if (committed != 0 && rc != ASSENT_CORRUPT)
        late_writes_warn_of_query(b->name.gid, prepared_bqual(&b->name));
    PQclear(answer);
    return rc;
}

static int pq_send(struct xa_branch *b, enum xa_act act)
{
    char sql[ASSENT_GUARD_TABLE_MAX + 4 * ASSENT_GUARD_ID_BYTES_MAX + PREPARED_BYTES_MAX + 384];
    int row = 0;
    memset(&b->said, 0, sizeof b->said);
    if (act == XA_ACT_ROLLBACK)
        return roll_back(b);
    b->is_ending = true;
    if (writes_row(b, act) && (row = row_write(b, act, sql, sizeof sql)) < 0)
        return assent_guard_pq_error(b->conn, NULL, &b->said);
    if (acts[act].named)
        snprintf(sql + row, sizeof sql - (size_t)row, "%s '%s'", acts[act].sql, b->name.gid);
    else
        snprintf(sql + row, sizeof sql - (size_t)row, "%s", acts[act].sql);
    return PQsendQuery(b->conn, sql) == 1 ? ASSENT_OK : assent_guard_pq_error(b->conn, NULL, &b->said);
}

/* The leader of the cluster may finish a prepared branch at the same time.  A failover that has lost the
 * branch gives the same error, so it is the leader that tells how it ended. */
static int finished_elsewhere(int rc, const char *sqlstate)
{
    if (strcmp(sqlstate, "42704") == 0) /* no such prepared transaction */
        return ASSENT_NOT_FOUND;
    return strcmp(sqlstate, "55000") == 0 ? ASSENT_BUSY : rc; /* it is being finished */
}

static int pq_result(struct xa_branch *b, enum xa_act act)
{
    if (act == XA_ACT_ROLLBACK)
        return ASSENT_OK;
    PGresult *answer = PQgetResult(b->conn), *more;
    int rc = ASSENT_OK;
    bool row = writes_row(b, act); /* it has an answer of its own, the first */
    if (row && PQresultStatus(answer) == PGRES_COMMAND_OK) {
        PQclear(answer);
        answer = PQgetResult(b->conn);
        row = false;
        b->kept.table = true;
    }
    if (PQresultStatus(answer) != PGRES_COMMAND_OK) {
        rc = assent_guard_pq_error(b->conn, answer, &b->said);
        if (row)
            rc = row_failed(b, rc);
        if (act == XA_ACT_COMMIT || act == XA_ACT_ROLLBACK_PREPARED)
            rc = finished_elsewhere(rc, b->said.sqlstate);
    } else if (strcmp(PQcmdStatus(answer), acts[act].tag) != 0) {
        rc = refused(b, ASSENT_BUSY, "the server rolled the branch back");
    }
    PQclear(answer);
    while ((more = PQgetResult(b->conn)) != NULL)
        PQclear(more);
    return rc != ASSENT_OK && act == XA_ACT_READ && PQstatus(b->conn) == CONNECTION_BAD ? ASSENT_UNREACHABLE
                                                                                        : rc;
}

/* Crash recovery and a promoted standby give the numbers of lost transactions to others.  So "committed"
 * counts only on the same server, and only if no recovery has reset its statistics since. */
static const char status_sql[] =
    "select case when status = 'committed' and "
    "(extract(epoch from pg_postmaster_start_time())::text <> split_part($2, ' ', 1) or "
    "(select extract(epoch from stats_reset) from pg_stat_archiver) > split_part($2, ' ', 2)::float8) "
    "then 'reused' else coalesce(status, 'forgotten') end from pg_xact_status($1::xid8) as status";

/* While the server has not noticed that the connection is gone, the transaction goes on. */
static int ask_by_number(struct xa_branch *b, bool *committed)
{
    for (int i = 0; i < LOOKS; i++) {
        PGresult *answer;
        char status[16];
        const char *const values[] = {b->number, b->began};
        int rc = run(b, status_sql, 2, values, &answer);
        snprintf(status, sizeof status, "%s", rc == ASSENT_OK ? PQgetvalue(answer, 0, 0) : "");
        PQclear(answer);
        if (rc != ASSENT_OK)
            return ASSENT_UNKNOWN_OUTCOME;
        *committed = strcmp(status, "committed") == 0;
        if (*committed || strcmp(status, "aborted") == 0)
            return ASSENT_OK;
        if (strcmp(status, "reused") == 0)
            return refused(b, ASSENT_UNKNOWN_OUTCOME,
                           "after a restart or failover only a table of guard rows could tell the outcome");
        if (strcmp(status, "in progress") != 0)
            return refused(b, ASSENT_UNKNOWN_OUTCOME, "the server has forgotten the transaction");
        nanosleep(&(struct timespec){.tv_nsec = LOOK_NS}, NULL);
    }
    return refused(b, ASSENT_UNKNOWN_OUTCOME, "the server is still at work on the commit");
}

/* A commit is visible as soon as its wait for a synchronous standby is interrupted.  It is replicated once a
 * later write is acknowledged.  The guard's own question is such a write. */
static int await_replication(struct xa_branch *b)
{
    PGresult *answer;
    const int rc = run(b,
                       "select pg_logical_emit_message(true, 'assent', ''::text) "
                       "where current_setting('synchronous_standby_names') <> ''",
                       0, NULL, &answer);
    PQclear(answer);
    return rc == ASSENT_OK ? rc : ASSENT_UNKNOWN_OUTCOME;
}

static int pq_outcome(struct xa_branch *b, bool *committed)
{
    if (!b->guarded) {
        const int rc = ask_by_number(b, committed);
        return rc == ASSENT_OK && *committed ? await_replication(b) : rc;
    }
    int rc = assent_guard_pq_outcome(b->conn, &b->call, OUTCOME_WAIT_MS, &b->said);
    if (rc != ASSENT_OK || b->said.outcome == ASSENT_GUARD_UNDECIDED)
        return ASSENT_UNKNOWN_OUTCOME;
    *committed = b->said.outcome == ASSENT_GUARD_COMMITTED;
    return ASSENT_OK;
}

static void pq_leave(struct xa_branch *b)
{
    (void)b; /* nothing of the connection was changed */
}

const struct xa_driver assent_xa_pq_driver = {
    .kinds = {"postgresql"},
    .start = pq_start,
    .vote = pq_vote,
    .check = pq_check,
    .get_session = pq_get_session,
    .get_database = pq_get_database,
    .ready = pq_ready,
    .send = pq_send,
    .result = pq_result,
    .outcome = pq_outcome,
    .leave = pq_leave,
};

int assent_xa_pq_join(struct assent_xa *xa, const char *resource, const char *branch, struct pg_conn *conn)
{
    return assent_xa_join(xa, resource, branch, &assent_xa_pq_driver, conn);
}

int assent_xa_pq_replace(struct assent_xa *xa, struct pg_conn *conn)
{
    return assent_xa_replace(xa, &assent_xa_pq_driver, conn);
}
