/* Notices writes that a rollback on MariaDB or MySQL has not undone. */
#ifndef GUARD_KEPT_WRITES_H
#define GUARD_KEPT_WRITES_H

#include <mysql.h>

#include <mysqld_error.h>
#include <stdbool.h>
#include <stdlib.h>

#define KEPT_WRITES_MESSAGE "the rollback has left changes in a table without transactions, such as MyISAM"

/* Call it directly after the rollback.  It runs a statement only if that had a warning. */
static inline bool kept_writes_are_reported(MYSQL *conn)
{
    if (mysql_warning_count(conn) == 0 || mysql_query(conn, "show warnings") != 0)
        return false;
    MYSQL_RES *warnings = mysql_store_result(conn);
    bool are_reported = false;
    for (MYSQL_ROW row; warnings != NULL && (row = mysql_fetch_row(warnings)) != NULL;)
        are_reported |= strtol(row[1], NULL, 10) == ER_WARNING_NOT_COMPLETE_ROLLBACK;
    mysql_free_result(warnings);
    return are_reported;
}

#endif /* GUARD_KEPT_WRITES_H */
