/* Finds the procedure or table that a statement names, and the query that examines it. */
#include "node/databases/hazard.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

#define SPACES " \t\r\n"

#define COMMITS    "' commits or rolls back, which fails the try: remove that from it'"
#define EXEMPT     "'%assent:no-rollback%'"
#define UNRECORDED "' is not enrolled, so a rollback would not restore it: run assentctl at enrol'"

static const char postgresql_procedure[] =
    "select 'the procedure ' || proname || " COMMITS " from pg_proc where prokind = 'p' "
    "and proname = (select n[cardinality(n)] from parse_ident($1) n) "
    "and prosrc ~* '\\m(commit|rollback)(\\s+and(\\s+no)?\\s+chain)?\\s*;'";
static const char mariadb_procedure[] =
    "select concat('the procedure ', routine_name, " COMMITS ") from information_schema.routines "
    "where routine_schema = database() and routine_type = 'PROCEDURE' and routine_name = replace(?, '`', '') "
    "and lower(routine_definition) regexp '(start[[:space:]]+transaction|[[:space:];](commit|rollback)( "
    "work)?"
    "[[:space:]]*;)'";

static const char postgresql_table[] =
    "select 'the table ' || c.oid::regclass || " UNRECORDED " from pg_class c where c.oid = to_regclass($1) "
    "and relpersistence <> 't' and coalesce(obj_description(c.oid, 'pg_class'), '') not like " EXEMPT " "
    "and relkind in ('r', 'p') and not exists (select from pg_trigger where tgrelid = c.oid "
    "and tgname = 'RI_assent_at_capture' and tgenabled in ('O', 'A'))";
static const char mariadb_table[] =
    "select concat('the table ', table_name, " UNRECORDED ") from information_schema.tables t "
    "where table_schema = database() and table_type = 'BASE TABLE' and table_name = replace(?, '`', '') "
    "and table_comment not like " EXEMPT " "
    "and not exists (select 1 from information_schema.triggers where event_object_schema = database() "
    "and event_object_table = t.table_name and action_timing = 'AFTER' and left(trigger_name, 10) = "
    "'assent_at_')";

/* Step over the next word if it is one of `words`, which NULL ends. */
static bool take_word(const char **at, const char *const *words)
{
    const char *word = *at + strspn(*at, SPACES);
    const size_t size = strcspn(word, SPACES);
    for (; *words != NULL; words++)
        if (strlen(*words) == size && strncasecmp(word, *words, size) == 0) {
            *at = word + size;
            return true;
        }
    return false;
}

bool hazard_find_query(const char *statement, bool at, bool postgresql, struct hazard_query *out)
{
    static const char *const calls[] = {"call", NULL};
    static const char *const writes[] = {"insert", "update", "delete", "replace", "merge", NULL};
    static const char *const fillers[] = {"into", "from", "only", "ignore", "low_priority", "quick", NULL};
    if (take_word(&statement, calls))
        out->sql = postgresql ? postgresql_procedure : mariadb_procedure;
    else if (at && take_word(&statement, writes))
        out->sql = postgresql ? postgresql_table : mariadb_table;
    else
        return false;
    while (take_word(&statement, fillers))
        continue;
    statement += strspn(statement, SPACES);
    size_t size = 0;
    for (bool quoted = false;
         statement[size] != 0 && (quoted || strchr(SPACES "(,", statement[size]) == NULL); size++)
        quoted ^= statement[size] == (postgresql ? '"' : '`');
    out->name = (struct assent_bytes){(const uint8_t *)statement, size};
    return out->name.size > 0;
}
