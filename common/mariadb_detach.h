/* When another session may finish a prepared branch of MariaDB or MySQL.
 *
 * A closing session detaches its branch in two steps: first in the server's table of XA names, later in
 * InnoDB.  An XA COMMIT or XA ROLLBACK in between is answered with OK and removes the name, but leaves the
 * transaction prepared.  It keeps its locks, and XA RECOVER omits it until the server restarts.
 *
 * No statement tells whether both steps are done.  So before it finishes the branch of another session, a
 * caller repeats MARIADB_DETACH_PAUSE and MARIADB_DETACH_POLL until MARIADB_DETACH_QUIET_POLLS polls in a row
 * found no closing session.  Without the PROCESS privilege a poll sees only the account's own sessions. */
#ifndef COMMON_MARIADB_DETACH_H
#define COMMON_MARIADB_DETACH_H

/* 1 where XA PREPARE itself detaches the branch, which makes waiting unnecessary: the default from MySQL
 * 8.0.29 on.  MariaDB and older versions of MySQL skip the comment. */
#define MARIADB_DETACH_AT_PREPARE "(0 /*!80029 + @@global.xa_detach_on_prepare */)"

#define MARIADB_DETACH_PAUSE "do sleep(0.005 * (1 - " MARIADB_DETACH_AT_PREPARE "))"
/* One row: the number of closing sessions, and MARIADB_DETACH_AT_PREPARE. */
#define MARIADB_DETACH_POLL                                                                                  \
    "select count(*), " MARIADB_DETACH_AT_PREPARE " from information_schema.processlist "                    \
    "where command in ('Killed', 'Quit') and info is null"

/* A session leaves the process list shortly before its second step, so one poll is not enough. */
#define MARIADB_DETACH_QUIET_POLLS 2
/* A session that rolls back a large transaction is closing for minutes, and must not hold up all commits. */
#define MARIADB_DETACH_POLLS_MAX 100

#endif /* COMMON_MARIADB_DETACH_H */
