/* The statements of the guard's table, as string literals.
 *
 * The arguments are literals too: a table's name, placeholders of a driver, or conversions of printf().
 * spec/guard-sql.md publishes these statements, and the test `test_guard_page` keeps it equal. */
#ifndef COMMON_GUARD_SQL_H
#define COMMON_GUARD_SQL_H

/* ---- all databases ---- */

#define GUARD_SQL_INTO(table) "insert into " table " (xid, branch, state, token) "
#define GUARD_SQL_INSERT(table, xid, branch, state, token)                                                   \
    GUARD_SQL_INTO(table) "values (" xid ", " branch ", " state ", " token ")"
#define GUARD_SQL_WHERE(xid, branch) " where xid = " xid " and branch = " branch
#define GUARD_SQL_SELECT(columns, table, xid, branch)                                                        \
    "select " columns " from " table GUARD_SQL_WHERE(xid, branch)
#define GUARD_SQL_LOCK(columns, table, xid, branch)                                                          \
    GUARD_SQL_SELECT(columns, table, xid, branch) " for update"
#define GUARD_SQL_UPDATE(table, state, token, now, xid, branch)                                              \
    "update " table " set state = " state ", token = " token ", update_time = " now GUARD_SQL_WHERE(xid,     \
                                                                                                    branch)

#define GUARD_SQL_BEGIN "start transaction"

/* The detail of an error, for printf() with the table's name. */
#define GUARD_SQL_NO_ROW                                                                                     \
    "the guard row is no longer in %s: let the work restore the search path or database, or name the "       \
    "table with its schema"

/* The savepoint is gone once anything has ended the transaction. */
#define GUARD_SQL_SAVEPOINT          "savepoint assent_guard"
#define GUARD_SQL_SAVEPOINT_RELEASE  "release " GUARD_SQL_SAVEPOINT
#define GUARD_SQL_SAVEPOINT_ROLLBACK "rollback to " GUARD_SQL_SAVEPOINT

/* A PUT inserts the row or locks it exclusively.  `calls` is 1 only if it has inserted the row. */
#define GUARD_SQL_PUT_COLUMNS "state, token, calls"
#define GUARD_SQL_RETURNING   " returning " GUARD_SQL_PUT_COLUMNS
/* For a table with the alias b. */
#define GUARD_SQL_ON_CONFLICT                                                                                \
    "on conflict (xid, branch) do update set calls = b.calls + 1" GUARD_SQL_RETURNING
#define GUARD_SQL_UPSERT(table, xid, branch, state, token)                                                   \
    GUARD_SQL_INSERT(table " as b", xid, branch, state, token) " " GUARD_SQL_ON_CONFLICT

/* ---- PostgreSQL; the parameters are xid, branch, state and token ---- */

#define GUARD_SQL_POSTGRESQL_CREATE(table)                                                                   \
    "create table if not exists " table " (xid varchar(128), branch varchar(128), "                          \
    "state smallint not null, token bigint not null, calls integer not null default 1, "                     \
    "create_time timestamp with time zone not null default now(), "                                          \
    "update_time timestamp with time zone not null default now(), result text, primary key (xid, branch))"
/* A further column.  With an asynchronous commit, a crash would lose work that was reported as done. */
#define GUARD_SQL_DURABLE                                                                                    \
    ", case current_setting('synchronous_commit') when 'off' "                                               \
    "then set_config('synchronous_commit', 'on', true) end"
#define GUARD_SQL_POSTGRESQL_PUT(table)  GUARD_SQL_UPSERT(table, "$1", "$2", "$3", "$4") GUARD_SQL_DURABLE
#define GUARD_SQL_POSTGRESQL_LOCK(table) GUARD_SQL_LOCK("state, token" GUARD_SQL_DURABLE, table, "$1", "$2")
#define GUARD_SQL_POSTGRESQL_SET(table)  GUARD_SQL_UPDATE(table, "$3", "$4", "now()", "$1", "$2")

/* ---- MariaDB and MySQL ---- */

/* Binary and without padding: "A" and "a", "x" and "x " are different ids. */
#define GUARD_SQL_MARIADB_COLLATION "utf8mb4_nopad_bin"
#define GUARD_SQL_MYSQL_COLLATION   "utf8mb4_0900_bin"
#define GUARD_SQL_MYSQL_CREATE(table, columns, collation)                                                    \
    "create table if not exists " table " (" columns                                                         \
    ") engine=InnoDB default charset=utf8mb4 collate=" collation
#define GUARD_SQL_MYSQL_COLUMNS                                                                              \
    "xid varchar(128) not null, branch varchar(128) not null, "                                              \
    "state smallint not null, token bigint not null, calls int not null default 1, "                         \
    "create_time datetime(6) not null default now(6), "                                                      \
    "update_time datetime(6) not null default now(6), result mediumtext, primary key (xid, branch)"
/* Only MariaDB accepts GUARD_SQL_RETURNING after it. */
#define GUARD_SQL_MYSQL_PUT(table, xid, branch, state, token)                                                \
    GUARD_SQL_INSERT(table, xid, branch, state, token) " on duplicate key update calls = calls + 1"
#define GUARD_SQL_MYSQL_SET(table, state, token, xid, branch)                                                \
    GUARD_SQL_UPDATE(table, state, token, "now(6)", xid, branch)

/* ---- SQLite 3.35 and later; the parameters are those of PostgreSQL ---- */

#define GUARD_SQL_SQLITE_CREATE(table)                                                                       \
    "create table if not exists " table " (xid text not null, branch text not null, "                        \
    "state integer not null, token integer not null, calls integer not null default 1, "                     \
    "create_time text not null default current_timestamp, "                                                  \
    "update_time text not null default current_timestamp, result text, primary key (xid, branch))"
#define GUARD_SQL_SQLITE_PUT(table) GUARD_SQL_UPSERT(table, "?1", "?2", "?3", "?4")
#define GUARD_SQL_SQLITE_SET(table) GUARD_SQL_UPDATE(table, "?3", "?4", "current_timestamp", "?1", "?2")

#endif /* COMMON_GUARD_SQL_H */
