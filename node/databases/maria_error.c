/* What errors of MariaDB and MySQL mean. */
#include "node/databases/maria.h"

#include <errmsg.h>
#include <mysqld_error.h>
#include <stdio.h>
#include <string.h>

static const struct {
    unsigned number;
    enum conn_class class;
} numbers[] = {
    {ER_XAER_NOTA, CONN_UNKNOWN},
    {ER_XAER_DUPID, CONN_EXISTS},
    {ER_XA_RBROLLBACK, CONN_NOTHING},
    {ER_NO_SUCH_TABLE, CONN_NO_TABLE},
    {ER_SP_DOES_NOT_EXIST, CONN_NO_TABLE},
    {ER_LOCK_WAIT_TIMEOUT, CONN_AGAIN},
    {ER_LOCK_DEADLOCK, CONN_AGAIN},
    {ER_CHECKREAD, CONN_AGAIN},      /* innodb_snapshot_isolation */
    {ER_NEED_REPREPARE, CONN_AGAIN}, /* concurrent DDL */
    {ER_TABLE_DEF_CHANGED, CONN_AGAIN},
    {ER_XA_RBDEADLOCK, CONN_AGAIN},
    {ER_XA_RBTIMEOUT, CONN_AGAIN},
    {ER_CON_COUNT_ERROR, CONN_AGAIN},
    {ER_TOO_MANY_USER_CONNECTIONS, CONN_AGAIN},
    {ER_USER_LIMIT_REACHED, CONN_AGAIN},
    {ER_STATEMENT_TIMEOUT, CONN_AGAIN},
    {ER_QUERY_INTERRUPTED, CONN_AGAIN},
    {ER_OUTOFMEMORY, CONN_AGAIN},
    {ER_OUT_OF_RESOURCES, CONN_AGAIN},
    {ER_RECORD_FILE_FULL, CONN_AGAIN},
    {ER_DISK_FULL, CONN_AGAIN},
    {ER_SERVER_SHUTDOWN, CONN_LOST},
    {ER_CONNECTION_KILLED, CONN_LOST},
    {ER_NEW_ABORTING_CONNECTION, CONN_LOST},
    {ER_ACCESS_DENIED_ERROR, CONN_FAULT},
    {ER_DBACCESS_DENIED_ERROR, CONN_FAULT},
    {ER_TABLEACCESS_DENIED_ERROR, CONN_FAULT},
    {ER_COLUMNACCESS_DENIED_ERROR, CONN_FAULT},
    {ER_SPECIFIC_ACCESS_DENIED_ERROR, CONN_FAULT},
    {ER_PROCACCESS_DENIED_ERROR, CONN_FAULT},
    {ER_OPTION_PREVENTS_STATEMENT, CONN_FAULT},
    {ER_BAD_DB_ERROR, CONN_FAULT},
    {ER_NO_DB_ERROR, CONN_FAULT},
    {ER_XAER_RMFAIL, CONN_FAULT},
    {ER_XAER_RMERR, CONN_FAULT},
    {ER_NOT_KEYFILE, CONN_FAULT},
    {ER_CRASHED_ON_USAGE, CONN_FAULT},
    {ER_GET_ERRNO, CONN_FAULT},
    {ER_ERROR_ON_WRITE, CONN_FAULT},
};

/* The client's own numbers mean that the connection is gone; all other errors of a server
 * are about the statement. */
static enum conn_class class_of(unsigned number)
{
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        if (numbers[i].number == number)
            return numbers[i].class;
    if (number == CR_SSL_CONNECTION_ERROR || number == CR_AUTH_PLUGIN_CANNOT_LOAD)
        return CONN_FAULT;
    return number >= CR_MIN_ERROR && number <= CR_MYSQL_LAST_ERROR ? CONN_LOST : CONN_REFUSED;
}

bool maria_fail(struct mariadb *m, enum conn_class class, const char *text)
{
    m->answer.class = class;
    conn_line(m->error, sizeof m->error, text);
    return false;
}

/* Messages are translated, but not the names in them.  The wrong value is that of MARIADB_SET (dialect.c). */
static bool is_read_only(unsigned number, const char *text)
{
    return number == ER_READ_ONLY_MODE || number == ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION ||
           ((number == ER_OPTION_PREVENTS_STATEMENT || number == ER_WRONG_VALUE_FOR_VAR) &&
            strstr(text, "-read-only") != NULL);
}

#define MYSQL_CHECK_CONSTRAINT_VIOLATED 3819 /* not in MariaDB's headers */

/* Does the server's message for this error name objects and no value? */
static bool has_names_only(unsigned number)
{
    static const unsigned safe[] = {
        ER_BAD_FIELD_ERROR,     ER_BAD_NULL_ERROR,    ER_COLUMNACCESS_DENIED_ERROR, ER_CONSTRAINT_FAILED,
        ER_DATA_TOO_LONG,       ER_LOCK_DEADLOCK,     ER_LOCK_WAIT_TIMEOUT,         ER_NO_DEFAULT_FOR_FIELD,
        ER_NO_REFERENCED_ROW_2, ER_NO_SUCH_TABLE,     ER_PROCACCESS_DENIED_ERROR,   ER_ROW_IS_REFERENCED_2,
        ER_SP_DOES_NOT_EXIST,   ER_STATEMENT_TIMEOUT, ER_TABLEACCESS_DENIED_ERROR,  ER_WARN_DATA_OUT_OF_RANGE,
    };
    for (size_t i = 0; i < sizeof safe / sizeof safe[0]; i++)
        if (safe[i] == number)
            return true;
    return number == MYSQL_CHECK_CONSTRAINT_VIOLATED;
}

static bool fail_number(struct mariadb *m, unsigned number, const char *sqlstate, const char *text)
{
    char line[2 * CONN_ERROR_BYTES_MAX];
    m->deadlocked |= number == ER_LOCK_DEADLOCK || number == ER_XA_RBDEADLOCK;
    snprintf(m->answer.sqlstate, sizeof m->answer.sqlstate, "%s", sqlstate);
    m->answer.number = number;
    m->answer.names_only = has_names_only(number);
    m->answer.read_only = is_read_only(number, text);
    if (m->answer.read_only)
        return maria_fail(m, CONN_LOST, CONN_READ_ONLY_ERROR);
    snprintf(line, sizeof line, "%s (%u)", text, number);
    return maria_fail(m, class_of(number), line);
}

/* MySQL says in these words that the account may not ask. */
#define RECOVER "xa recover"
static bool is_recover(const struct mariadb *m)
{
    return m->statement != NULL && m->statement->sql.size >= sizeof RECOVER - 1 &&
           memcmp(m->statement->sql.base, RECOVER, sizeof RECOVER - 1) == 0;
}

bool maria_fail_conn(struct mariadb *m)
{
    if (mysql_errno(m->handle) == ER_XAER_RMERR && is_recover(m))
        return maria_fail(
            m, CONN_FAULT,
            "the account may not see prepared branches: grant xa_recover_admin on *.* to it (1401)");
    return fail_number(m, mysql_errno(m->handle), mysql_sqlstate(m->handle), mysql_error(m->handle));
}

/* While rows are fetched the library keeps the error with the connection. */
bool maria_fail_stmt(struct mariadb *m, MYSQL_STMT *stmt)
{
    if (mysql_stmt_errno(stmt) == 0)
        return maria_fail_conn(m);
    return fail_number(m, mysql_stmt_errno(stmt), mysql_stmt_sqlstate(stmt), mysql_stmt_error(stmt));
}
