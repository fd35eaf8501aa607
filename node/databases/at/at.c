/* The calls of AT mode, and the lists of statements that embed.cmake makes of the .sql files. */
#include "node/databases/at/at.h"

#include <stddef.h>
#include <string.h>

#include "assent/guard.h"
#include "at_install.h"
#include "node/databases/owner_access.h"

#define INSTALL(list) .install = (list), .install_count = sizeof(list) / sizeof *(list)

/* A table with the column rollback_info is Seata's undo_log. */
static const char postgresql_tables[] =
    "select c.oid::regclass from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = "
    "c.relnamespace where n.nspname = coalesce(nullif($1, ''), current_schema()) and n.nspname <> "
    "'assent_at' "
    "and c.relkind in ('r', 'p') and not c.relispartition and c.relname not in ('" ASSENT_GUARD_BRANCH_TABLE
    "', 'assent_database') "
    "and not exists (select from pg_catalog.pg_attribute where attrelid = c.oid and attname = "
    "'rollback_info') "
    "and not exists (select from pg_catalog.pg_depend where classid = 'pg_catalog.pg_class'::regclass "
    "and objid = c.oid and deptype = 'e') order by c.relname";
static const char mariadb_tables[] =
    "select table_name from information_schema.tables where table_schema = database() "
    "and cast(? as binary) in ('', database()) and table_type in ('BASE TABLE', 'SYSTEM VERSIONED') "
    "and left(table_name, 10) <> 'assent_at_' and table_name not in ('" ASSENT_GUARD_BRANCH_TABLE
    "', 'assent_database') "
    "and table_name not in (select table_name from information_schema.columns "
    "where table_schema = database() and column_name = 'rollback_info') order by 1";

static const struct at_sql postgresql = {
    INSTALL(at_install_postgresql),
    .grant_reads = OWNER_ACCESS_GRANT_ALL,
    .present = "select 1 from assent_at.enrolled limit 1",
    .installed = "select 1 from pg_catalog.pg_proc where pronamespace = to_regnamespace('assent_at') "
                 "and obj_description(to_regclass('assent_at.release'), 'pg_class') = '" AT_DIGEST_postgresql
                 "' having count(*) filter (where proname !~ '[0-9]$') >= " AT_ROUTINES_postgresql,
    .renew = "select * from assent_at.renew()",
    .begin = "select assent_at.begin($1, $2, $3::bigint)",
    .end = "select assent_at.end()",
    .release = "select assent_at.release_rows($1)",
    .clear = "select * from assent_at.clear($1)",
    .restore = "select * from assent_at.restore_exactly($1, $2)",
    .scan = "select * from assent_at.scan($1::integer)",
    .free = "select assent_at.free($1)",
    .enrol = "select * from assent_at.enrol($1)",
    .drop = "select * from assent_at.drop($1)",
    .verify = "select * from assent_at.verify()",
    .tables = postgresql_tables,
};

/* MySQL has the same routines as MariaDB.  `unlimited` lifts the account's time limit, which on MySQL applies to no
 * procedure. */
#define MARIADB_SQL(kind, unlimited)                                                                         \
    {                                                                                                        \
        INSTALL(at_install_##kind),                                                                          \
            .present = "select 1 from assent_at_enrolled limit 1",                                           \
            .short_waits = "set lock_wait_timeout = 1", .renew = "call assent_at_renew()",                   \
            .installed = "select 1 from information_schema.routines where routine_schema = database() "      \
                         "and routine_name like 'assent\\_at\\_%' and cast(assent_at_installed() as "        \
                         "binary) = '" AT_DIGEST_##kind "' having count(*) >= " AT_ROUTINES_##kind           \
            " and max(last_altered) = "                                                                      \
            "max(if(routine_name = 'assent_at_installed', last_altered, null))",                             \
            .begin = "call assent_at_enter(?, ?, ?)", .end = "call assent_at_end()",                         \
            .check_try = "call assent_at_check(?)", .release = "call assent_at_release_rows(?)",             \
            .clear = unlimited "call assent_at_clear(?)",                                                    \
            .restore = unlimited "call assent_at_restore_exactly(?, ?)", .scan = "call assent_at_scan(?)",   \
            .free = "call assent_at_free(?)", .enrol = "call assent_at_enrol(?)",                            \
            .drop = "call assent_at_drop(?)", .verify = "call assent_at_verify()", .tables = mariadb_tables, \
    }
static const struct at_sql mariadb = MARIADB_SQL(mariadb, "set statement max_statement_time = 0 for "),
                           mysql = MARIADB_SQL(mysql, "");

const struct at_sql *at_sql(struct assent_bytes kind)
{
    static const struct {
        const char *kind;
        const struct at_sql *sql;
    } rows[] = {{"postgresql", &postgresql}, {"mariadb", &mariadb}, {"mysql", &mysql}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (kind.size == strlen(rows[i].kind) && memcmp(kind.base, rows[i].kind, kind.size) == 0)
            return rows[i].sql;
    return NULL;
}
