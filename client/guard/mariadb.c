/* The guard on MariaDB and MySQL by libmariadb: its statements, and what its errors mean.
 *
 * Texts go as `_utf8mb4 X'..'`: no quoting rules, no sql_mode, no character set of the
 * connection.  The barrier is inserted plainly and 1062 means "there already": `insert ignore`
 * would hide every other fault. */
#include <mysql.h>

#include <errmsg.h>
#include <inttypes.h>
#include <mysqld_error.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "assent/guard.h"
#include "client/guard/ignored_error.h"
#include "client/guard/kept_writes.h"
#include "client/guard/warning.h"
#include "common/guard_sql.h"

/* One connection; `wait_s` other than 0 limits the lock waits of the statements that may
 * meet one. */
struct guard_mariadb {
    MYSQL *conn;
    const struct assent_guard_call *call; /* of assent_guard_mariadb_run() */
    uint32_t wait_s;
    unsigned long session_wait_s; /* MySQL: the session's own limit, to be put back; 0: it is unchanged */
    bool suspends_autocommit;
    bool has_kept_writes; /* of work that has failed or refused */
};

#define MYSQL_QUERY_TIMEOUT   3024 /* max_execution_time */
#define MYSQL_SESSION_TIMEOUT 4031 /* wait_timeout has closed the connection */
#define KEYED_TABLES          251
#define ONLY                  " and no chain no release" /* whatever completion_type says */

static const struct {
    unsigned number;
    int code;
} numbers[] = {
    {ER_DUP_ENTRY, ASSENT_EXISTS},
    {ER_LOCK_WAIT_TIMEOUT, ASSENT_BUSY},
    {ER_LOCK_DEADLOCK, ASSENT_BUSY},
    {ER_CHECKREAD, ASSENT_BUSY},      /* innodb_snapshot_isolation */
    {ER_NEED_REPREPARE, ASSENT_BUSY}, /* concurrent DDL */
    {ER_TABLE_DEF_CHANGED, ASSENT_BUSY},
    {ER_XA_RBDEADLOCK, ASSENT_BUSY},
    {ER_XA_RBTIMEOUT, ASSENT_BUSY},
    {ER_CON_COUNT_ERROR, ASSENT_BUSY},
    {ER_TOO_MANY_USER_CONNECTIONS, ASSENT_BUSY},
    {ER_USER_LIMIT_REACHED, ASSENT_BUSY},
    {ER_STATEMENT_TIMEOUT, ASSENT_TIMEOUT},
    {ER_QUERY_INTERRUPTED, ASSENT_TIMEOUT},
    {MYSQL_QUERY_TIMEOUT, ASSENT_TIMEOUT},
    {MYSQL_SESSION_TIMEOUT, ASSENT_UNREACHABLE},
    {CR_CONNECTION_ERROR, ASSENT_UNREACHABLE},
    {CR_CONN_HOST_ERROR, ASSENT_UNREACHABLE},
    {CR_UNKNOWN_HOST, ASSENT_UNREACHABLE},
    {CR_SERVER_GONE_ERROR, ASSENT_UNREACHABLE},
    {CR_SERVER_LOST, ASSENT_UNREACHABLE},
    {CR_SERVER_LOST_EXTENDED, ASSENT_UNREACHABLE},
    {ER_SERVER_SHUTDOWN, ASSENT_UNREACHABLE},
    {ER_CONNECTION_KILLED, ASSENT_UNREACHABLE},
    {ER_NEW_ABORTING_CONNECTION, ASSENT_UNREACHABLE},
    {CR_COMMANDS_OUT_OF_SYNC, ASSENT_INVALID},
    {ER_PARSE_ERROR, ASSENT_INVALID},
    {ER_BAD_FIELD_ERROR, ASSENT_INVALID},
    {ER_XAER_RMFAIL, ASSENT_INVALID},
    {CR_OUT_OF_MEMORY, ASSENT_NOMEM},
    {ER_OUTOFMEMORY, ASSENT_NOMEM},
    {ER_OUT_OF_RESOURCES, ASSENT_NOMEM},
    {ER_RECORD_FILE_FULL, ASSENT_NO_SPACE},
    {ER_DISK_FULL, ASSENT_NO_SPACE},
    {ER_NO_SUCH_TABLE, ASSENT_NOT_FOUND},
    {ER_BAD_DB_ERROR, ASSENT_NOT_FOUND},
    {ER_NO_DB_ERROR, ASSENT_NOT_FOUND},
    {ER_DBACCESS_DENIED_ERROR, ASSENT_FOREIGN},
    {ER_ACCESS_DENIED_ERROR, ASSENT_FOREIGN},
    {ER_TABLEACCESS_DENIED_ERROR, ASSENT_FOREIGN},
    {ER_COLUMNACCESS_DENIED_ERROR, ASSENT_FOREIGN},
    {ER_SPECIFIC_ACCESS_DENIED_ERROR, ASSENT_FOREIGN},
    {ER_OPTION_PREVENTS_STATEMENT, ASSENT_NOT_LEADER}, /* --read-only */
    {ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ASSENT_NOT_LEADER},
    {ER_TRUNCATED_WRONG_VALUE_FOR_FIELD, ASSENT_MALFORMED},
    {ER_INVALID_CHARACTER_STRING, ASSENT_MALFORMED},
    {ER_DATA_TOO_LONG, ASSENT_TOO_LARGE},
    {CR_NET_PACKET_TOO_LARGE, ASSENT_TOO_LARGE},
    {CR_MALFORMED_PACKET, ASSENT_PROTOCOL},
    {ER_NOT_SUPPORTED_YET, ASSENT_UNSUPPORTED},
    {ER_NOT_KEYFILE, ASSENT_CORRUPT},
    {ER_CRASHED_ON_USAGE, ASSENT_CORRUPT},
};

int assent_guard_mariadb_error(struct st_mysql *conn, struct assent_guard_result *result)
{
    unsigned number = mysql_errno(conn);
    result->native = (int)number;
    snprintf(result->sqlstate, sizeof result->sqlstate, "%s", mysql_sqlstate(conn));
    snprintf(result->detail, sizeof result->detail, "%s", mysql_error(conn));
    if (number == MYSQL_SESSION_TIMEOUT && mariadb_connection(conn))
        return ASSENT_IO; /* MariaDB has this number for another error */
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        if (numbers[i].number == number)
            return numbers[i].code;
    return ASSENT_IO; /* the number itself is in the result */
}

/* Run one statement.  With `answer`: its rows, to be freed. */
static int run(MYSQL *conn, const char *sql, MYSQL_RES **answer, struct assent_guard_result *result)
{
    if (mysql_real_query(conn, sql, (unsigned long)strlen(sql)) != 0)
        return assent_guard_mariadb_error(conn, result);
    if (answer == NULL)
        return ASSENT_OK;
    *answer = mysql_store_result(conn);
    return *answer != NULL ? ASSENT_OK : assent_guard_mariadb_error(conn, result);
}

#define LITERAL_BYTES (2 * ASSENT_GUARD_ID_BYTES_MAX + 16)
static const char *literal(char to[LITERAL_BYTES], const char *text)
{
    static const char digits[] = "0123456789abcdef";
    size_t n = (size_t)snprintf(to, LITERAL_BYTES, "_utf8mb4 X'");
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0' && n + 4 < LITERAL_BYTES; c++) {
        to[n++] = digits[*c >> 4];
        to[n++] = digits[*c & 15];
    }
    snprintf(to + n, LITERAL_BYTES - n, "'");
    return to;
}

static const char *wait_limit(const struct guard_mariadb *m, char to[64])
{
    *to = '\0';
    if (m->wait_s != 0 && mariadb_connection(m->conn))
        snprintf(to, 64, "set statement innodb_lock_wait_timeout=%" PRIu32 " for ", m->wait_s);
    return to;
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
    for (; text != NULL && *text != '\0'; text++)
        hash = (hash ^ (uint8_t)*text) * UINT64_C(0x100000001b3);
    return hash * UINT64_C(0x100000001b3);
}

#define LACKS_KEY  "lacks its unique key, as after a copy or partitioning by time: add it"
#define CONFUSES   "takes different ids for one: give it a binary collation, and no further unique key"
#define DELIMITERS "`\"(), \n"
/* Compares bytes, whatever the column's character set and collation are. */
#define IS_SAME(column) "convert(" column " using utf8mb4) = cast(%s as binary)"
#define ROW_COLUMNS     GUARD_SQL_PUT_COLUMNS ", " IS_SAME("xid") " and " IS_SAME("branch")

/* `columns` is the rest of a line that defines a key.  `name` ends at a delimiter. */
static bool has_column(const char *columns, const char *name)
{
    for (const char *c = columns; *c != '\0' && *c != '\n'; c++) {
        const size_t size = strcspn(c, DELIMITERS);
        if (size > 0 && size == strcspn(name, DELIMITERS) && strncasecmp(c, name, size) == 0)
            return true;
        c += size > 0 ? size - 1 : 0;
    }
    return false;
}

/* A column that differs between repetitions, as partitioning by time demands, makes a key useless. */
static bool has_varying_column(const char *definition, const char *columns)
{
    regex_t varying;
    regmatch_t line;
    bool has_one = false;
    if (regcomp(&varying, "^.* (auto_increment|default (cur|[a-z_]*\\())",
                REG_EXTENDED | REG_ICASE | REG_NEWLINE) != 0)
        return true;
    for (const char *rest = definition; !has_one && regexec(&varying, rest, 1, &line, REG_NOTBOL) == 0;
         rest += line.rm_eo)
        has_one = has_column(columns, rest + line.rm_so + strspn(rest + line.rm_so, DELIMITERS));
    regfree(&varying);
    return has_one;
}

static bool has_key(const char *definition, const char *column)
{
    for (const char *line = strchr(definition, '\n'); line != NULL; line = strchr(line + 1, '\n')) {
        const char *start = line + strspn(line, "\n\t ");
        const bool is_key = strncmp(start, "PRIMARY KEY ", 12) == 0 || strncmp(start, "UNIQUE KEY ", 11) == 0;
        const char *columns = is_key ? strchr(start, '(') : NULL;
        if (columns != NULL && has_column(columns, column) && !has_varying_column(definition, columns))
            return true;
    }
    return false;
}

/* Without a unique key every insert succeeds, so that each repetition would count as the first call.  So
 * would the repetition of a failed call if no rollback removed its row. */
static const char *find_defect(const char *definition, const char *column)
{
    static const char *const engines[] = {"\n) ENGINE=MyISAM", "\n) ENGINE=MRG_", "\n) ENGINE=Aria",
                                          "\n) ENGINE=MEMORY", "\n) ENGINE=BLACKHOLE"};
    for (size_t i = 0; i < sizeof engines / sizeof engines[0]; i++)
        if (strstr(definition, engines[i]) != NULL)
            return "has an engine without transactions: convert it to InnoDB";
    return has_key(definition, column) ? NULL : LACKS_KEY;
}

/* `*rows` stays NULL without the privilege.  MySQL's mode ANSI hides the engine, and cannot be changed for
 * one statement. */
static int show_table(MYSQL *conn, const char *table, MYSQL_RES **rows, struct assent_guard_result *result)
{
    char sql[ASSENT_GUARD_TABLE_MAX + 64];
    struct assent_guard_result trial = *result;
    snprintf(sql, sizeof sql, "/*M! set statement sql_mode = 0 for */ show create table %s", table);
    int rc = run(conn, sql, rows, &trial);
    MYSQL_ROW row = rc == ASSENT_OK && mysql_num_fields(*rows) == 2 ? mysql_fetch_row(*rows) : NULL;
    if (row != NULL && strstr(row[1], "\n) ENGINE=") == NULL &&
        (rc = run(conn, "set @assent_mode = @@sql_mode, sql_mode = ''", NULL, &trial)) == ASSENT_OK) {
        mysql_free_result(*rows);
        *rows = NULL;
        rc = run(conn, sql, rows, &trial);
        if (mysql_query(conn, "set sql_mode = @assent_mode") != 0)
            rc = assent_guard_mariadb_error(conn, &trial);
    } else if (row != NULL) {
        mysql_data_seek(*rows, 0);
    }
    if (rc == ASSENT_OK || trial.native == ER_TABLEACCESS_DENIED_ERROR)
        return ASSENT_OK;
    *result = trial;
    return rc;
}

/* The tables that have passed are remembered by a hash, which includes the minute, because a migration may
 * drop the key.  One that is displaced is only checked again. */
static _Atomic uint64_t passed[KEYED_TABLES];

static int report_defect(const char *table, const char *defect, struct assent_guard_result *result)
{
    snprintf(result->detail, sizeof result->detail, "the table %s %s", table, defect);
    return ASSENT_CORRUPT;
}

/* On MySQL, SHOW INDEX and information_schema would take the snapshot before the row is locked.  If a view or
 * missing privileges hide the definition, `*unchecked` is set to the table's hash for probe_key(). */
static int check_table(MYSQL *conn, const char *table, const char *column, uint64_t *unchecked,
                       struct assent_guard_result *result)
{
    const uint64_t seed = (uint64_t)(time(NULL) / 60) << 16 | conn->port;
    const uint64_t hash =
        hash_text(hash_text(hash_text(hash_text(seed, conn->host), conn->unix_socket), conn->db), table);
    MYSQL_RES *rows = NULL;
    if (passed[hash % KEYED_TABLES] == hash)
        return ASSENT_OK;
    int rc = show_table(conn, table, &rows, result);
    MYSQL_ROW row =
        rc == ASSENT_OK && rows != NULL && mysql_num_fields(rows) == 2 ? mysql_fetch_row(rows) : NULL;
    const char *defect = row != NULL ? find_defect(row[1], column) : NULL;
    if (defect != NULL)
        rc = report_defect(table, defect, result);
    else if (row != NULL)
        passed[hash % KEYED_TABLES] = hash;
    else
        *unchecked = hash;
    mysql_free_result(rows);
    return rc;
}

/* `insert` repeats a row that exists, so it must fail. */
static int probe_key(MYSQL *conn, const char *table, uint64_t hash, const char *insert,
                     struct assent_guard_result *result)
{
    struct assent_guard_result trial = *result;
    const int rc = run(conn, insert, NULL, &trial);
    if (rc == ASSENT_EXISTS) {
        passed[hash % KEYED_TABLES] = hash;
        return ASSENT_OK;
    }
    *result = trial;
    return rc == ASSENT_OK ? report_defect(table, LACKS_KEY, result) : rc;
}

static int mariadb_insert(void *db, const struct assent_guard_barrier *row, bool *inserted,
                          struct assent_guard_result *result)
{
    const struct guard_mariadb *m = db;
    char sql[2048], limit[64], t[6][LITERAL_BYTES];
    snprintf(sql, sizeof sql,
             "%sinsert into %s (trans_type, gid, branch_id, op, barrier_id, reason) "
             "values (%s, %s, %s, %s, %s, %s)",
             wait_limit(m, limit), row->table, literal(t[0], row->trans_type), literal(t[1], row->gid),
             literal(t[2], row->branch), literal(t[3], row->op), literal(t[4], row->barrier_id),
             literal(t[5], row->reason));
    struct assent_guard_result trial = *result;
    uint64_t unchecked = 0;
    int rc = check_table(m->conn, row->table, "gid", &unchecked, &trial);
    if (rc == ASSENT_OK)
        rc = run(m->conn, sql, NULL, &trial);
    if (rc == ASSENT_OK && unchecked != 0)
        rc = probe_key(m->conn, row->table, unchecked, sql, &trial);
    *inserted = rc == ASSENT_OK;
    if (rc == ASSENT_EXISTS)
        return ASSENT_OK;
    *result = trial;
    return rc;
}

/* A locking read sees the newest committed row whatever the snapshot. */
static int mariadb_reason(void *db, const struct assent_guard_barrier *row,
                          char reason[ASSENT_GUARD_WORD_BYTES_MAX + 1], struct assent_guard_result *result)
{
    const struct guard_mariadb *m = db;
    char sql[2560], limit[64], t[4][LITERAL_BYTES];
    MYSQL_RES *answer = NULL;
    snprintf(sql, sizeof sql,
             "%sselect reason, " IS_SAME("gid") " and " IS_SAME(
                 "branch_id") " from %s "
                              "where gid = %s and branch_id = %s and op = %s and barrier_id = %s lock in "
                              "share mode",
             wait_limit(m, limit), literal(t[0], row->gid), literal(t[1], row->branch), row->table, t[0],
             t[1], literal(t[2], row->op), literal(t[3], row->barrier_id));
    int rc = run(m->conn, sql, &answer, result);
    if (rc != ASSENT_OK)
        return rc;
    MYSQL_ROW cells = mysql_fetch_row(answer);
    if (cells != NULL && *cells[1] != '1')
        rc = report_defect(row->table, CONFUSES, result);
    else if (cells != NULL && cells[0] != NULL)
        snprintf(reason, ASSENT_GUARD_WORD_BYTES_MAX + 1, "%s", cells[0]);
    else
        rc = ASSENT_BUSY; /* it went away between the two statements: ask again */
    mysql_free_result(answer);
    return rc;
}

static const char *branch_table(const struct assent_guard_call *call)
{
    return call->table != NULL ? call->table : ASSENT_GUARD_BRANCH_TABLE;
}

/* Run a statement that gives at most one row of ROW_COLUMNS. */
static int row_run(MYSQL *conn, const char *table, const char *sql, struct assent_guard_row *row, long *calls,
                   struct assent_guard_result *result)
{
    MYSQL_RES *answer = NULL;
    int rc = run(conn, sql, &answer, result);
    if (rc != ASSENT_OK)
        return rc;
    MYSQL_ROW cells = mysql_fetch_row(answer);
    row->found = cells != NULL;
    if (cells != NULL) {
        row->state = (enum assent_guard_state)strtol(cells[0], NULL, 10);
        row->token = strtoull(cells[1], NULL, 10);
        *calls = strtol(cells[2], NULL, 10);
        if (*cells[3] != '1')
            rc = report_defect(table, CONFUSES, result);
    }
    mysql_free_result(answer);
    return rc;
}

static int lock_row(MYSQL *conn, const struct assent_guard_call *call, struct assent_guard_row *row,
                    long *calls, struct assent_guard_result *result)
{
    char sql[2048], t[2][LITERAL_BYTES];
    snprintf(sql, sizeof sql, GUARD_SQL_LOCK(ROW_COLUMNS, "%s", "%s", "%s"), literal(t[0], call->gid),
             literal(t[1], call->branch), branch_table(call), t[0], t[1]);
    return row_run(conn, branch_table(call), sql, row, calls, result);
}

/* `calls` is 1 only for the statement that made the row; updating it takes the exclusive lock
 * at once (a plain insert would take a shared one, and two repetitions would deadlock when they
 * go on).  MySQL has no RETURNING, so there the locked row is read afterwards. */
static int mariadb_put(void *db, const struct assent_guard_call *call, enum assent_guard_state state,
                       struct assent_guard_row *row, struct assent_guard_result *result)
{
    const struct guard_mariadb *m = db;
    char sql[2048], limit[64], t[2][LITERAL_BYTES];
    long calls = 0;
    uint64_t unchecked = 0;
    int rc = check_table(m->conn, branch_table(call), "xid", &unchecked, result);
    if (rc != ASSENT_OK)
        return rc;
    const size_t size = (size_t)snprintf(
        sql, sizeof sql, "%s" GUARD_SQL_MYSQL_PUT("%s", "%s", "%s", "%d", "%" PRIu64), wait_limit(m, limit),
        branch_table(call), literal(t[0], call->gid), literal(t[1], call->branch), (int)state, call->token);
    if (mariadb_connection(m->conn)) {
        snprintf(sql + size, sizeof sql - size, " returning " ROW_COLUMNS, t[0], t[1]);
        rc = row_run(m->conn, branch_table(call), sql, row, &calls, result);
    } else if ((rc = run(m->conn, sql, NULL, result)) == ASSENT_OK) {
        rc = lock_row(m->conn, call, row, &calls, result);
    }
    if (rc == ASSENT_OK && !row->found) /* another key has matched */
        rc = report_defect(branch_table(call), CONFUSES, result);
    row->found = calls != 1;
    if (rc != ASSENT_OK || unchecked == 0)
        return rc;
    snprintf(sql, sizeof sql, GUARD_SQL_INSERT("%s", "%s", "%s", "%d", "0"), branch_table(call), t[0], t[1],
             (int)state);
    return probe_key(m->conn, branch_table(call), unchecked, sql, result);
}

static int mariadb_lock(void *db, const struct assent_guard_call *call, struct assent_guard_row *row,
                        struct assent_guard_result *result)
{
    const struct guard_mariadb *m = db;
    long calls;
    return lock_row(m->conn, call, row, &calls, result);
}

static int mariadb_set(void *db, const struct assent_guard_call *call, enum assent_guard_state state,
                       uint64_t token, struct assent_guard_result *result)
{
    const struct guard_mariadb *m = db;
    char sql[1024], t[2][LITERAL_BYTES];
    snprintf(sql, sizeof sql, GUARD_SQL_MYSQL_SET("%s", "%d", "%" PRIu64, "%s", "%s"), branch_table(call),
             (int)state, token, literal(t[0], call->gid), literal(t[1], call->branch));
    const int rc = run(m->conn, sql, NULL, result);
    /* "Rows matched: 0  Changed: 0  Warnings: 0", in the session's language */
    const char *info = rc == ASSENT_OK && mysql_affected_rows(m->conn) == 0 ? mysql_info(m->conn) : NULL;
    if (info == NULL || info[strcspn(info, "0123456789")] != '0')
        return rc;
    snprintf(result->detail, sizeof result->detail, GUARD_SQL_NO_ROW, branch_table(call));
    return ASSENT_CORRUPT;
}

/* With autocommit off every statement is in a transaction, also the first.  An error carries no status,
 * although a deadlock ends the transaction. */
static bool mariadb_open(void *db)
{
    const struct guard_mariadb *m = db;
    unsigned status = 0;
    if (mysql_errno(m->conn) != 0)
        (void)mysql_query(m->conn, "do 0");
    if (mariadb_get_infov(m->conn, MARIADB_CONNECTION_SERVER_STATUS, &status) != 0)
        return false;
    return (status & SERVER_STATUS_IN_TRANS) != 0 || (status & SERVER_STATUS_AUTOCOMMIT) == 0;
}

static int set_session_wait(MYSQL *conn, unsigned long seconds, struct assent_guard_result *result)
{
    char sql[64];
    snprintf(sql, sizeof sql, "set innodb_lock_wait_timeout = %lu", seconds);
    return run(conn, sql, NULL, result);
}

/* MySQL cannot limit the wait of one statement, so the session's limit changes for the transaction. */
static int limit_session_wait(struct guard_mariadb *m, struct assent_guard_result *result)
{
    MYSQL_RES *answer = NULL;
    int rc = run(m->conn, "select @@innodb_lock_wait_timeout", &answer, result);
    if (rc != ASSENT_OK)
        return rc;
    MYSQL_ROW cells = mysql_fetch_row(answer);
    m->session_wait_s = cells != NULL && cells[0] != NULL ? strtoul(cells[0], NULL, 10) : 0;
    mysql_free_result(answer);
    return set_session_wait(m->conn, m->wait_s, result);
}

/* If it fails, the connection is lost, and the end of the transaction reports that. */
static void restore_session_wait(struct guard_mariadb *m)
{
    struct assent_guard_result ignored;
    if (m->session_wait_s != 0)
        (void)set_session_wait(m->conn, m->session_wait_s, &ignored);
    m->session_wait_s = 0;
}

static int mariadb_commit(void *db, struct assent_guard_result *result)
{
    struct guard_mariadb *m = db;
    restore_session_wait(m);
    int rc = run(m->conn, "commit" ONLY, NULL, result);
    return rc == ASSENT_UNREACHABLE ? ASSENT_UNKNOWN_OUTCOME : rc;
}

static void mariadb_rollback(void *db)
{
    struct guard_mariadb *m = db;
    restore_session_wait(m);
    (void)mysql_query(m->conn, "rollback" ONLY); /* a lost connection rolls back by itself */
}

static int mariadb_begin(void *db, uint32_t wait_ms, struct assent_guard_result *result)
{
    struct guard_mariadb *m = db;
    m->wait_s = wait_ms / 1000 + (wait_ms % 1000 != 0);
    int rc = run(m->conn, "start transaction read write", NULL, result);
    if (rc != ASSENT_OK || m->wait_s == 0 || mariadb_connection(m->conn))
        return rc;
    rc = limit_session_wait(m, result);
    if (rc != ASSENT_OK)
        mariadb_rollback(m);
    return rc;
}

static const struct assent_guard_store store = {
    .insert = mariadb_insert,
    .reason = mariadb_reason,
    .put = mariadb_put,
    .lock = mariadb_lock,
    .set = mariadb_set,
    .open = mariadb_open,
    .begin = mariadb_begin,
    .commit = mariadb_commit,
    .rollback = mariadb_rollback,
};

static int schema_create(MYSQL *conn, const char *table, struct assent_guard_result *result)
{
    char sql[ASSENT_GUARD_TABLE_MAX + 64];
    const char *dot = strchr(table, '.');
    if (dot == NULL)
        return ASSENT_OK;
    snprintf(sql, sizeof sql, "create database if not exists %.*s", (int)(dot - table), table);
    return run(conn, sql, NULL, result);
}

/* Binary collation without padding: "A" and "a", "x" and "x " are different ids.  The servers have different
 * names for it, and a proxy may hide which server it is. */
static int create_table(MYSQL *conn, const char *table, const char *columns,
                        struct assent_guard_result *result)
{
    static const char *const collations[] = {GUARD_SQL_MARIADB_COLLATION, GUARD_SQL_MYSQL_COLLATION};
    char sql[1024];
    int rc = ASSENT_OK;
    for (size_t i = 0; i < sizeof collations / sizeof collations[0]; i++) {
        memset(result, 0, sizeof *result);
        snprintf(sql, sizeof sql, GUARD_SQL_MYSQL_CREATE("%s", "%s", "%s"), table, columns, collations[i]);
        rc = run(conn, sql, NULL, result);
        if (result->native != ER_UNKNOWN_COLLATION)
            break;
    }
    return rc;
}

int assent_guard_mariadb_create(struct st_mysql *conn, const char *barrier, const char *branch,
                                struct assent_guard_result *result)
{
    struct guard_mariadb m = {.conn = conn};
    memset(result, 0, sizeof *result);
    barrier = barrier != NULL ? barrier : ASSENT_GUARD_BARRIER_TABLE;
    branch = branch != NULL ? branch : ASSENT_GUARD_BRANCH_TABLE;
    if (!assent_guard_table_ok(barrier) || !assent_guard_table_ok(branch) || mariadb_open(&m)) {
        snprintf(result->detail, sizeof result->detail, "%s",
                 mariadb_open(&m) ? "a transaction is open" : "bad name of a table");
        return ASSENT_INVALID;
    }
    int rc = schema_create(conn, barrier, result);
    if (rc == ASSENT_OK)
        rc = schema_create(conn, branch, result);
    if (rc == ASSENT_OK)
        rc = create_table(conn, barrier,
                          "id bigint primary key auto_increment, "
                          "trans_type varchar(45) default '', gid varchar(128) default '', "
                          "branch_id varchar(128) default '', op varchar(45) default '', "
                          "barrier_id varchar(45) default '', reason varchar(45) default '', "
                          "create_time datetime default now(), update_time datetime default now(), "
                          "key (create_time), key (update_time), unique key (gid, branch_id, op, barrier_id)",
                          result);
    if (rc == ASSENT_OK)
        rc = create_table(conn, branch, GUARD_SQL_MYSQL_COLUMNS, result);
    return rc;
}

/* A connection with MYSQL_OPT_RECONNECT replaces a lost session by a new one in the middle of a
 * call.  The new session has neither the application's transaction nor its `autocommit=0`, so
 * the guard's row would be stored alone.  Returns what the option was. */
static my_bool set_reconnect(MYSQL *conn, my_bool on)
{
    my_bool was = 0;
    (void)mysql_get_optionv(conn, MYSQL_OPT_RECONNECT, &was);
    (void)mysql_optionsv(conn, MYSQL_OPT_RECONNECT, &on);
    return was;
}

int assent_guard_mariadb_enter(struct st_mysql *conn, struct assent_guard_call *call,
                               struct assent_guard_result *result)
{
    struct guard_mariadb m = {.conn = conn};
    my_bool was = set_reconnect(conn, 0);
    int rc = assent_guard_enter(&store, &m, call, result);
    (void)set_reconnect(conn, was);
    return rc;
}

int assent_guard_mariadb_branch(struct st_mysql *conn, const struct assent_guard_call *call,
                                struct assent_guard_result *result)
{
    struct guard_mariadb m = {.conn = conn};
    my_bool was = set_reconnect(conn, 0);
    int rc = assent_guard_branch(&store, &m, call, result);
    (void)set_reconnect(conn, was);
    return rc;
}

/* Those that the work has left unread, as of a CALL, would prevent the commit and the rollback. */
static int skip_results(MYSQL *conn, struct assent_guard_result *result)
{
    for (bool has_read = true; has_read;) {
        if (conn->status == MYSQL_STATUS_GET_RESULT) {
            MYSQL_RES *rows = mysql_store_result(conn);
            has_read = rows != NULL;
            mysql_free_result(rows);
        } else if (mysql_more_results(conn)) {
            has_read = mysql_next_result(conn) == 0;
        } else {
            return ASSENT_OK;
        }
    }
    if (mysql_errno(conn) != 0)
        return assent_guard_mariadb_error(conn, result);
    snprintf(result->detail, sizeof result->detail,
             "the work has left results of a prepared statement unread");
    return ASSENT_INVALID;
}

/* Autocommit is off during the transaction.  If a deadlock ends that and the work goes on, those statements
 * do not commit by themselves. */
static int execute_statement(void *db, const char *sql, struct assent_guard_result *result)
{
    struct guard_mariadb *m = db;
    const bool begins = strcmp(sql, GUARD_SQL_BEGIN) == 0;
    if (strcmp(sql, GUARD_SQL_SAVEPOINT_RELEASE) == 0)
        ignored_error_check(m->conn, m->call);
    int rc = begins ? run(m->conn, "set autocommit = 0", NULL, result) : skip_results(m->conn, result);
    m->suspends_autocommit |= begins && rc == ASSENT_OK;
    if (rc == ASSENT_OK)
        rc = run(m->conn, sql, NULL, result);
    if (rc == ASSENT_OK && strcmp(sql, GUARD_SQL_SAVEPOINT_ROLLBACK) == 0)
        m->has_kept_writes = kept_writes_are_reported(m->conn);
    return rc;
}

/* This commits what is still open.  If it fails, the application's later statements would never commit. */
static void restore_autocommit(MYSQL *conn, bool has_committed)
{
    if ((!has_committed && mysql_query(conn, "rollback" ONLY) != 0) ||
        mysql_query(conn, "set autocommit = 1") != 0)
        (void)mariadb_cancel(conn);
}

int assent_guard_mariadb_run(struct st_mysql *conn, const struct assent_guard_call *call,
                             assent_guard_work_cb work, void *data, struct assent_guard_result *result)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;
    struct guard_mariadb m = {.conn = conn, .call = call};
    my_bool was = set_reconnect(conn, 0);
    int rc = assent_guard_run(&store, execute_statement, &m, call, work, data, result);
    if (m.has_kept_writes) /* they may be a log that is meant to stay */
        warning_print_once(&has_warned, call->gid, call->branch, KEPT_WRITES_MESSAGE);
    if (m.suspends_autocommit)
        restore_autocommit(conn, rc == ASSENT_OK && result->verdict <= ASSENT_GUARD_EMPTY);
    (void)set_reconnect(conn, was);
    return rc;
}

int assent_guard_mariadb_outcome(struct st_mysql *conn, const struct assent_guard_call *call,
                                 uint32_t wait_ms, struct assent_guard_result *result)
{
    struct guard_mariadb m = {.conn = conn};
    return assent_guard_outcome(&store, &m, call, wait_ms, result);
}

int assent_guard_mariadb_prepared(struct st_mysql *conn, const struct assent_guard_call *call,
                                  uint32_t wait_ms, struct assent_guard_result *result)
{
    struct guard_mariadb m = {.conn = conn};
    return assent_guard_prepared(&store, &m, call, wait_ms, result);
}
