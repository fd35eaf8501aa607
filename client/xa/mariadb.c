/* A branch in MariaDB or MySQL: XA START to XA COMMIT on the caller's connection.
 *
 * While the connection that prepared a branch is open, nobody else can finish it: others are
 * told that the xid is unknown.  So the branch ends here as soon as there is a decision.  It
 * also has to: a session with a prepared branch takes no other statement. */
#include <mysql.h>

#include <errmsg.h>
#include <mysqld_error.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/xa.h"
#include "client/guard/ignored_error.h"
#include "client/guard/kept_writes.h"
#include "client/xa/driver.h"
#include "common/guard_sql.h"

/* How long the answer to "did it commit?" may wait for a session that still holds the row. */
#define OUTCOME_WAIT_MS 2000

static const struct {
    const char *sql, *after;
    bool end; /* XA END comes first, and may fail */
} acts[XA_ACT_NR] = {
    [XA_ACT_READ] = {"xa commit", " one phase", false},
    [XA_ACT_ONE_PHASE] = {"xa commit", " one phase", false},
    [XA_ACT_PREPARE] = {"xa prepare", "", false},
    [XA_ACT_COMMIT] = {"xa commit", "", false},
    [XA_ACT_ROLLBACK_PREPARED] = {"xa rollback", "", false},
    [XA_ACT_ROLLBACK] = {"xa rollback", "", true},
};

#define SQL_BYTES (4 * PREPARED_PART_BYTES_MAX + 96)

/* `X'..'`: no quoting rules, and the only form that is not a plain text. */
static size_t put_hex(char *to, const char *bytes, size_t n)
{
    size_t at = (size_t)sprintf(to, "X'");
    for (size_t i = 0; i < n; i++)
        at += (size_t)sprintf(to + at, "%02x", (unsigned char)bytes[i]);
    return at + (size_t)sprintf(to + at, "'");
}

static unsigned long statement(char sql[SQL_BYTES], const char *verb, const struct prepared_name *name,
                               const char *after)
{
    size_t n = (size_t)sprintf(sql, "%s ", verb);
    n += put_hex(sql + n, name->gid, name->gtrid_size);
    sql[n++] = ',';
    n += put_hex(sql + n, prepared_bqual(name), name->size - name->gtrid_size - 1);
    n += (size_t)sprintf(sql + n, ",%d%s", PREPARED_FORMAT_ID, after);
    return (unsigned long)n;
}

static int run(struct xa_branch *b, const char *sql, unsigned long size)
{
    memset(&b->said, 0, sizeof b->said);
    return mysql_real_query(b->conn, sql, size) == 0 ? ASSENT_OK
                                                     : assent_guard_mariadb_error(b->conn, &b->said);
}

static int run_named(struct xa_branch *b, const char *verb)
{
    char sql[SQL_BYTES];
    return run(b, sql, statement(sql, verb, &b->name, ""));
}

/* How many rows the session has written so far.  MariaDB tells no better whether a transaction
 * wrote: its list of transactions needs a privilege and lags behind. */
static int written(struct xa_branch *b, uint64_t *rows)
{
    static const char sql[] = "show session status where variable_name in "
                              "('Handler_write', 'Handler_update', 'Handler_delete')";
    int rc = run(b, sql, sizeof sql - 1);
    if (rc != ASSENT_OK)
        return rc;
    MYSQL_RES *answer = mysql_store_result(b->conn);
    if (answer == NULL)
        return assent_guard_mariadb_error(b->conn, &b->said);
    *rows = 0;
    for (MYSQL_ROW row = mysql_fetch_row(answer); row != NULL; row = mysql_fetch_row(answer))
        *rows += strtoull(row[1], NULL, 10);
    mysql_free_result(answer);
    return ASSENT_OK;
}

/* Did the last statement of the program change rows?  The library has the server's answer to it, if the
 * program has not gone on to a next result or closed a prepared statement. */
static int last_wrote(struct xa_branch *b, bool *wrote)
{
    static const char sql[] = "select row_count()";
    my_ulonglong rows = mysql_affected_rows(b->conn);
    *wrote = mysql_field_count(b->conn) == 0 && rows != 0;
    if (!*wrote || rows != (my_ulonglong)-1)
        return ASSENT_OK;
    int rc = run(b, sql, sizeof sql - 1);
    MYSQL_RES *answer = rc == ASSENT_OK ? mysql_store_result(b->conn) : NULL;
    if (rc == ASSENT_OK && answer == NULL)
        return assent_guard_mariadb_error(b->conn, &b->said);
    MYSQL_ROW row = answer != NULL ? mysql_fetch_row(answer) : NULL;
    *wrote = row != NULL && strtoll(row[0], NULL, 10) > 0;
    mysql_free_result(answer);
    return rc;
}

/* A new session in the middle of the branch would not be in the branch: no reconnection
 * until leave(). */
static void set_reconnect(struct xa_branch *b, my_bool on, int *was)
{
    my_bool before = 0;
    (void)mysql_get_optionv(b->conn, MYSQL_OPT_RECONNECT, &before);
    (void)mysql_optionsv(b->conn, MYSQL_OPT_RECONNECT, &on);
    if (was != NULL)
        *was = before != 0;
}

static bool has_status(const struct xa_branch *b, unsigned flag)
{
    unsigned status = 0;
    return mariadb_get_infov(b->conn, MARIADB_CONNECTION_SERVER_STATUS, &status) == 0 && (status & flag) != 0;
}

/* Until XA START has run, MYSQL_OPT_RECONNECT may replace a lost session. */
static int mariadb_start(struct xa_branch *b)
{
    /* An error carries no status. */
    if (has_status(b, SERVER_STATUS_IN_TRANS) && mysql_errno(b->conn) != 0 &&
        run(b, "do 0", 4) == ASSENT_UNREACHABLE && has_status(b, SERVER_STATUS_IN_TRANS))
        return ASSENT_UNREACHABLE;
    if (has_status(b, SERVER_STATUS_IN_TRANS))
        return refused(b, ASSENT_INVALID, "the connection has a transaction already");
    /* Counting costs the server more than the branch does, so it is left out where it was not needed
     * the last time. */
    b->counted = !b->kept.wrote;
    int rc = b->counted ? written(b, &b->written) : ASSENT_OK;
    const unsigned long session = mysql_thread_id(b->conn);
    if (rc == ASSENT_OK)
        rc = run_named(b, "xa start");
    b->counted &= mysql_thread_id(b->conn) == session;
    if (rc == ASSENT_OK)
        set_reconnect(b, 0, &b->reconnect);
    return rc;
}

/* Locks without writes are kept: the branch ends after the writers have committed.  A branch of which
 * nothing is known counts as a writer, which is never wrong, only dearer.  A reader's XA END fails if a
 * deadlock or a reset of the session has ended the branch, which the counters do not show. */
static int mariadb_vote(struct xa_branch *b, enum xa_vote *vote)
{
    uint64_t now = 0;
    ignored_error_check(b->conn, &b->call);
    int rc = last_wrote(b, &b->kept.wrote);
    *vote = XA_WROTE;
    if (rc != ASSENT_OK)
        return rc;
    if (!has_status(b, SERVER_STATUS_IN_TRANS_READONLY) &&
        (b->kept.wrote || !b->counted || (rc = written(b, &now)) != ASSENT_OK || now != b->written))
        return rc;
    *vote = XA_READ;
    return run_named(b, "xa end");
}

/* The xid is new, so only a tombstone can be there before. */
static int row_send(struct xa_branch *b)
{
    char sql[ASSENT_GUARD_TABLE_MAX + 4 * ASSENT_GUARD_ID_BYTES_MAX + 160];
    size_t n = (size_t)sprintf(sql, GUARD_SQL_INTO("%s") "values (_utf8mb4 ", b->call.table);
    n += put_hex(sql + n, b->call.gid, strlen(b->call.gid));
    n += (size_t)sprintf(sql + n, ",_utf8mb4 ");
    n += put_hex(sql + n, b->call.branch, strlen(b->call.branch));
    n += (size_t)sprintf(sql + n, ",%d,%llu)", ASSENT_GUARD_TRIED, (unsigned long long)b->call.token);
    return mysql_send_query(b->conn, sql, (unsigned long)n);
}

static int row_result(struct xa_branch *b)
{
    if (mysql_read_query_result(b->conn) == 0)
        return ASSENT_OK;
    int rc = assent_guard_mariadb_error(b->conn, &b->said);
    b->kept.table = false;
    if (rc == ASSENT_EXISTS)
        return refused(b, ASSENT_TXN_DECIDED, XA_GIVEN_UP);
    return rc == ASSENT_NOT_FOUND && !b->table_required ? ASSENT_BUSY : rc; /* the next one looks again */
}

static int mariadb_ready(struct xa_branch *b, enum xa_act next)
{
    const MYSQL *conn = b->conn; /* packets of compressed answers are numbered through */
    b->late = next == XA_ACT_PREPARE && b->kept.table && b->call.table[0] != '\0' && !conn->net.compress;
    b->guarded = b->late;
    if (b->late)
        return ASSENT_OK;
    /* the row is MariaDB's only memory of an outcome, in one phase too */
    if (b->call.table[0] != '\0') {
        int rc = assent_guard_mariadb_branch(b->conn, &b->call, &b->said);
        b->guarded = rc == ASSENT_OK;
        if (b->guarded && b->said.verdict != ASSENT_GUARD_RUN)
            return refused(b, ASSENT_TXN_DECIDED, XA_GIVEN_UP);
        if (rc != ASSENT_OK && (rc != ASSENT_NOT_FOUND || b->table_required))
            return rc;
    }
    b->kept.table = b->guarded;
    return run_named(b, "xa end");
}

static int send_named(struct xa_branch *b, const char *verb, const char *after)
{
    char sql[SQL_BYTES];
    return mysql_send_query(b->conn, sql, statement(sql, verb, &b->name, after));
}

/* Several statements may be under way: the server answers one after the other.  Whatever goes wrong with the
 * guard row, a branch that is prepared nevertheless is rolled back. */
static int mariadb_send(struct xa_branch *b, enum xa_act act)
{
    if (acts[act].end)
        (void)run_named(b, "xa end"); /* refused after a deadlock, and after itself */
    memset(&b->said, 0, sizeof b->said);
    bool late = b->late && act == XA_ACT_PREPARE;
    int rv = late ? row_send(b) : 0;
    if (rv == 0 && late)
        rv = send_named(b, "xa end", "");
    if (rv == 0)
        rv = send_named(b, acts[act].sql, acts[act].after);
    const int rc = rv == 0 ? ASSENT_OK : assent_guard_mariadb_error(b->conn, &b->said);
    /* Unread results prevent the rollback.  The program's later statements would be lost with the branch. */
    if (act == XA_ACT_ROLLBACK && b->said.native == CR_COMMANDS_OUT_OF_SYNC)
        (void)mariadb_cancel(b->conn);
    return rc;
}

static int mariadb_result(struct xa_branch *b, enum xa_act act)
{
    int row = ASSENT_OK;
    if (b->late && act == XA_ACT_PREPARE) {
        row = row_result(b);
        if (row != ASSENT_UNREACHABLE)
            (void)mysql_read_query_result(b->conn); /* if XA END was refused, XA PREPARE is */
    }
    if (row == ASSENT_UNREACHABLE)
        return row;
    bool done = mysql_read_query_result(b->conn) == 0;
    if (done && (act == XA_ACT_ROLLBACK || act == XA_ACT_ROLLBACK_PREPARED))
        return kept_writes_are_reported(b->conn) ? refused(b, ASSENT_CORRUPT, KEPT_WRITES_MESSAGE)
                                                 : ASSENT_OK;
    if (done || row != ASSENT_OK)
        return row;
    int rc = assent_guard_mariadb_error(b->conn, &b->said);
    /* MySQL lets others finish a branch while this session lives. */
    if (b->said.native == ER_XAER_NOTA && (act == XA_ACT_COMMIT || act == XA_ACT_ROLLBACK_PREPARED))
        return ASSENT_NOT_FOUND;
    return rc;
}

static int mariadb_outcome(struct xa_branch *b, bool *committed)
{
    if (!b->guarded)
        return refused(b, ASSENT_UNKNOWN_OUTCOME, "without a table of guard rows MariaDB cannot tell");
    int rc = assent_guard_mariadb_outcome(b->conn, &b->call, OUTCOME_WAIT_MS, &b->said);
    if (rc != ASSENT_OK || b->said.outcome == ASSENT_GUARD_UNDECIDED)
        return ASSENT_UNKNOWN_OUTCOME;
    *committed = b->said.outcome == ASSENT_GUARD_COMMITTED;
    return ASSENT_OK;
}

static unsigned long mariadb_get_session(const struct xa_branch *b)
{
    return mysql_thread_id(b->conn);
}

static const char *mariadb_get_database(const struct xa_branch *b)
{
    const MYSQL *conn = b->conn;
    return strchr(b->call.table, '.') == NULL ? conn->db : NULL; /* only the guard row matters */
}

static void mariadb_leave(struct xa_branch *b)
{
    set_reconnect(b, (my_bool)b->reconnect, NULL);
}

const struct xa_driver assent_xa_mariadb_driver = {
    .keeps_session = true,
    .kinds = {"mariadb", "mysql"},
    .start = mariadb_start,
    .vote = mariadb_vote,
    .get_session = mariadb_get_session,
    .get_database = mariadb_get_database,
    .ready = mariadb_ready,
    .send = mariadb_send,
    .result = mariadb_result,
    .outcome = mariadb_outcome,
    .leave = mariadb_leave,
};

int assent_xa_mariadb_join(struct assent_xa *xa, const char *resource, const char *branch,
                           struct st_mysql *conn)
{
    return assent_xa_join(xa, resource, branch, &assent_xa_mariadb_driver, conn);
}

int assent_xa_mariadb_replace(struct assent_xa *xa, struct st_mysql *conn)
{
    return assent_xa_replace(xa, &assent_xa_mariadb_driver, conn);
}
