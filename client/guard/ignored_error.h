/* Notices work that ends with a failed statement, after which MariaDB and MySQL still commit the others. */
#ifndef GUARD_IGNORED_ERROR_H
#define GUARD_IGNORED_ERROR_H

#include <mysql.h>

#include <errmsg.h>
#include <mysqld_error.h>

#include "assent/guard.h"
#include "client/guard/warning.h"

/* Call it directly after work that is to commit.  A duplicate key is the usual way to find that a row exists.
 * After a deadlock or a lost connection, the commit fails. */
static inline void ignored_error_check(MYSQL *conn, const struct assent_guard_call *call)
{
    static atomic_flag has_warned = ATOMIC_FLAG_INIT;
    const unsigned number = mysql_errno(conn);
    if (number == 0 || number == ER_DUP_ENTRY || number == ER_LOCK_DEADLOCK ||
        number == CR_SERVER_GONE_ERROR || number == CR_SERVER_LOST)
        return;
    char message[160];
    (void)snprintf(
        message, sizeof message,
        "the last statement has failed with error %u, but the other work commits: check the result "
        "of each statement",
        number);
    warning_print_once(&has_warned, call->gid, call->branch, message);
}

#endif /* GUARD_IGNORED_ERROR_H */
