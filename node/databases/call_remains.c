/* Finds the writes of a try on MariaDB or MySQL that no rollback undoes, those to MyISAM and similar engines.
 *
 *     the try has failed ---> warnings of its error -> roll back -> warnings of that --.
 *     it is prepared, and the session has reported such a write -----------------------+--> ask the catalog
 *
 * Only the session that has written knows of it, so it cannot be left to the cancel.  The server reports
 * temporary tables and sequences in the same way, which the catalog rules out unless a real table is of
 * that kind.
 *
 * If that session is lost, or its leader, the catalog is all that is left.  The next try or the cancel then
 * asks it whether the statements can reach such a table.  A write is suspected, and the transaction is
 * UNVERIFIED, in these cases:
 *
 *     the try is repeated       the repetition writes to such a table
 *                               the branch calls a procedure
 *     the try is rolled back    the statements name such a table
 *                               a trigger, routine or view of the database names such a table, and the
 *                               account may read its definition */
#include "node/databases/databases_private.h"

#include <string.h>

#include "common/codec/bytes.h"

#define WARNINGS_MAX        1024
#define INCOMPLETE_ROLLBACK "1196"

#define TABLES_WITHOUT_TRANSACTIONS                                                                          \
    "select 1 from information_schema.tables where table_type = 'BASE TABLE' "                               \
    "and table_schema not in ('information_schema', 'performance_schema', 'mysql', 'sys') "                  \
    "and engine not in (select engine from information_schema.engines where transactions = 'YES') "          \
    "and table_comment not like '%assent:no-rollback%' "

static const char tables_without_transactions[] = TABLES_WITHOUT_TRANSACTIONS "limit 1";

/* The words of a text in small letters, each between two spaces. */
#define WORDS(text)                                                                                          \
    "cast(concat(' ', lower(regexp_replace(convert(" text " using utf8mb4), '[^[:alnum:]_]+', ' ')), ' ') "  \
    "as binary)"
#define DEFINITIONS(column, view, prefix, name)                                                              \
    "(select group_concat(convert(" column " using utf8mb4)) from information_schema." view " where " prefix \
    "_schema = database() and " name " not like 'assent%'), "

/* The statements go between these two, in hexadecimal.  The server tests a table's name before it opens the
 * table for its engine. */
/* clang-format off */
static const char reachable_tables_start[] =
    "set group_concat_max_len = 1073741824; set @assent_text = concat_ws(' ', "
    DEFINITIONS("action_statement", "triggers", "trigger", "trigger_name")
    DEFINITIONS("routine_definition", "routines", "routine", "routine_name")
    DEFINITIONS("view_definition", "views", "table", "table_name") "convert(X'";
static const char reachable_tables_end[] =
    "' using utf8mb4)); set @assent_text = " WORDS("@assent_text") "; "
    TABLES_WITHOUT_TRANSACTIONS "and locate(" WORDS("table_name") ", @assent_text) limit 1";
/* clang-format on */

static void run_text(struct databases_request *r, const char *sql, task_step next)
{
    task_run(r, &(struct conn_statement){.sql = bytes_of(sql), .rows_max = WARNINGS_MAX}, 1, next);
}

/* ---- the catalog ---- */

static void on_catalog_read(struct databases_request *r, const struct conn_answer *a)
{
    r->answer.leaves_writes = a->class != CONN_DONE || a->rows->n > 0;
    r->call.remains(r, a);
}

void call_confirm_remains(struct databases_request *r, task_step next)
{
    r->call.remains = next;
    run_text(r, tables_without_transactions, on_catalog_read);
}

/* ---- a try that has failed ---- */

static void on_reset(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE && r->answer.leaves_writes)
        call_confirm_remains(r, r->call.remains);
    else
        r->call.remains(r, a);
}

/* False: the connection is lost, and the request has gone on. */
static bool read_warnings(struct databases_request *r, const struct conn_answer *a)
{
    for (uint32_t i = 0; a->class == CONN_DONE && i < a->rows->n; i++)
        r->answer.leaves_writes |= strcmp(rows_text(a->rows, i, 1), INCOMPLETE_ROLLBACK) == 0;
    if (a->class == CONN_LOST)
        r->call.remains(r, a);
    return a->class != CONN_LOST;
}

/* An error means that the server had rolled back already. */
static void on_rolled_back(struct databases_request *r, const struct conn_answer *a)
{
    if (!read_warnings(r, a))
        return;
    r->call.ran_statements = false;
    task_reset(r, on_reset);
}

/* After a deadlock the server has rolled back by itself, and has added its warning to the error. */
static void on_error_read(struct databases_request *r, const struct conn_answer *a)
{
    if (!read_warnings(r, a))
        return;
    if (r->call.at && !r->call.may_commit)
        run_text(r, "rollback; show warnings", on_rolled_back);
    else
        task_sql(r, DIALECT_ABANDON, on_rolled_back);
}

void call_roll_back_statements(struct databases_request *r, task_step next)
{
    r->call.remains = next;
    run_text(r, "show warnings", on_error_read);
}

/* ---- a try that was interrupted ---- */

static void on_reset_after_check(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE) {
        r->begin = r->call.remains;
        r->begin(r, NULL);
    } else {
        r->broken = true;
        task_fail(r, a);
    }
}

static void on_reachable_tables_read(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST) {
        task_fail(r, a);
        return;
    }
    r->answer.may_leave_writes = a->class != CONN_DONE || a->rows->n > 0;
    task_reset(r, on_reset_after_check);
}

static void write_reachable_tables(struct databases_request *r)
{
    struct text *out = &r->script.text;
    struct assent_bytes left = r->call.statements, sql;
    bool any;
    text_cstr(out, reachable_tables_start);
    while (sm_work_statement(&left, &sql, &any)) {
        text_hex(out, sql.base, sql.size);
        text_cstr(out, "20");
    }
    text_cstr(out, reachable_tables_end);
}

void call_check_earlier_tries(struct databases_request *r, task_step next)
{
    struct task_call *c = &r->call;
    /* A session that holds the branch has prepared it, and that try has been checked. */
    c->is_repeated = r->slot->kind != DIALECT_POSTGRESQL && c->statements.size > 0 &&
                     c->op != SM_OP_CONFIRM && !r->slot->holds &&
                     interrupted_has_branch(&r->db->interrupted, c->key);
    if (!c->is_repeated) {
        r->begin = next;
        next(r, NULL);
        return;
    }
    c->remains = next;
    r->dirty = true;
    script_reset(&r->script);
    write_reachable_tables(r);
    script_add(&r->script, &(struct conn_statement){.rows_max = 1});
    /* The account may not see the text of a procedure. */
    if (call_may_commit(r) || script_list(&r->script) == NULL)
        run_text(r, tables_without_transactions, on_reachable_tables_read);
    else
        task_script(r, on_reachable_tables_read);
}
