/* `resource test`: logs in on a new connection and checks the server and the account.
 *
 *     two-phase commit, writable -> table of guard rows -> unsafe settings -> enrolled tables
 *         -> statements of the catalogue
 *
 * Only the first step can fail the test.  Apart from creating the table, nothing is changed.
 *
 * The test fails if the login fails, the server is read-only, two-phase commit is off, or the open
 * branches are in another database (identify.c).  A database that has an outbox or the archive passes
 * without two-phase commit, unless a business type prepares branches there.  It then gets no guard table.
 *
 * It warns of settings that can corrupt the database or delay branches, unlogged tables, missing or
 * excess privileges, and statements of business types that commit or write to a table that is not
 * enrolled. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"
#include "node/databases/at/at.h"
#include "node/databases/hazard.h"
#include "node/databases/named.h"

#define WARNINGS_MAX       20
#define STATEMENTS_CHECKED 100 /* each takes a round trip */

static const char postgresql_warnings[] =
    "select warning from (values "
    "(current_setting('fsync') = 'off', 'fsync is off: a power failure can corrupt the database'), "
    "(current_setting('full_page_writes') = 'off', "
    "'full_page_writes is off: a power failure can corrupt the database'), "
    "(current_setting('max_prepared_transactions') = '0', "
    "'two-phase commit is switched off: an outbox or the archive can use this database, but XA branches "
    "cannot'), "
    "(nullif(current_setting('max_prepared_transactions')::int, 0) - "
    "(select count(*) from pg_prepared_xacts) < 16, "
    "'fewer than 16 of max_prepared_transactions are free: concurrent transactions wait for each other'), "
    "(current_setting('synchronous_standby_names') <> '' and "
    "not exists (select from pg_stat_replication), "
    "'synchronous_standby_names is set, but no standby is connected: branches wait for one'), "
    "(current_setting('synchronous_standby_names') <> '' and current_setting('client_min_messages') = "
    "'error', "
    "'client_min_messages is error: an interrupted wait for the standby passes for an acknowledgement'), "
    "(current_setting('synchronous_standby_names') <> '' and not (select "
    "bool_and(has_function_privilege(oid, "
    "'execute')) from pg_proc where proname = 'pg_logical_emit_message'), "
    "'the role lacks EXECUTE on pg_logical_emit_message: it cannot verify that branches are replicated')"
    ") w (applies, warning) where applies "
    "union select format('%s tables, such as %s, are unlogged: a crash or failover loses their committed "
    "rows', "
    "count(*), min(oid::regclass::text)) from pg_class where relkind = 'r' and relpersistence = 'u' and "
    "relnamespace::regnamespace::text <> 'assent_at' having count(*) > 0 "
    "union select format('the role %I cannot finish the branches that %I has prepared', current_user, owner) "
    "from pg_prepared_xacts where database = current_database() and gid like 'assent:%' and "
    "owner <> current_user and current_setting('is_superuser') = 'off' order by 1";

static const char mariadb_warnings[] =
    "select warning from ("
    "select @@log_bin and @@binlog_format <> 'ROW' applies, concat('binlog_format is ', @@binlog_format, "
    "': XA branches replicate safely only with ROW') warning "
    "union all select concat(@@innodb_doublewrite) in ('0', 'OFF'), "
    "'innodb_doublewrite is off: a power failure can corrupt the database' "
    "union all select count(*) > 0, concat('the account has ', group_concat(privilege_type separator ', '), "
    "': after a switch-over it can finish branches on the read-only former primary') "
    "from information_schema.user_privileges where privilege_type in ('SUPER', 'READ_ONLY ADMIN') and "
    "replace(grantee, '''', '') = current_user() "
    "/*M! union all select @@rpl_semi_sync_master_enabled and @@rpl_semi_sync_master_wait_point = "
    "'AFTER_COMMIT', "
    "'rpl_semi_sync_master_wait_point is AFTER_COMMIT: XA PREPARE does not wait for the replica, so each "
    "branch needs a second write. Set AFTER_SYNC' */ "
    "union all select count(*) > 0, concat(count(*), ' routines or triggers, such as ', min(name), "
    "', were created without a strict sql_mode: they store wrong values instead of failing') from ("
    "select routine_name name, sql_mode from information_schema.routines where routine_schema = database() "
    "union all select trigger_name, sql_mode from information_schema.triggers where trigger_schema = "
    "database()"
    ") stored_programs where sql_mode not like '%STRICT%' and name not like 'assent%') w where applies";

/* PostgreSQL's error names the table but not the privilege.  $1: the error; $2: the statement. */
static const char postgresql_missing[] =
    "select string_agg(p, ', ') || ' on ' || c.oid::regclass from pg_class c, "
    "unnest(array['SELECT', 'INSERT', 'UPDATE', 'DELETE']) p "
    "where c.relname = any (regexp_split_to_array($1, '[ \"]')) and c.relkind in ('r', 'p', 'v', 'f') and "
    "pg_table_is_visible(c.oid) and not has_table_privilege(c.oid, p) and "
    "$2 ~* ('\\m' || case p when 'SELECT' then '(select|where|returning)' else p end || '\\M') "
    "group by c.oid limit 1";

/* What the coordinator does with guard rows.  Each statement needs only its own privilege. */
static const struct {
    const char *privilege, *sql; /* NULL: DIALECT_GUARD_PROBE */
} guard_probes[] = {
    {"SELECT", "select calls from " ASSENT_GUARD_BRANCH_TABLE " where false"},
    {"INSERT", NULL},
    {"UPDATE", "update " ASSENT_GUARD_BRANCH_TABLE " set calls = 1 where false"},
    {"DELETE", "delete from " ASSENT_GUARD_BRANCH_TABLE " where false"},
};
#define GUARD_PROBES (sizeof guard_probes / sizeof guard_probes[0])

static bool is_postgresql(const struct databases_request *r)
{
    return r->slot->kind == DIALECT_POSTGRESQL;
}

static void run_text(struct databases_request *r, const char *sql, task_step next)
{
    task_run(r, &(struct conn_statement){.sql = bytes_of(sql), .rows_max = WARNINGS_MAX}, 1, next);
}

/* NULL is SQL's NULL. */
static void add_line(struct databases_request *r, const char *text)
{
    if (rows_add(&r->out))
        rows_put(&r->out, text, text != NULL ? strlen(text) : 0);
}

/* ---- the statements of business types ---- */

static void check_next_statement(struct databases_request *r);

static void warn_of_statement(struct databases_request *r, const char *missing)
{
    char line[3 * DATABASES_ERROR_BYTES_MAX];
    snprintf(line, sizeof line, "%s: %s%s%s", rows_text(&r->catalogue, r->run_at - 1, 0), r->error,
             *missing != 0 ? "; the account lacks " : "", missing);
    r->error[0] = 0;
    add_line(r, line);
    check_next_statement(r);
}

static void on_privileges_named(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else
        warn_of_statement(r, a->class == CONN_DONE ? rows_text(a->rows, 0, 0) : "");
}

static void on_hazard_examined(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST) {
        task_fail(r, a);
    } else if (a->class != CONN_DONE) {
        task_say(r, "the statement could not be examined: %s", a->error);
        warn_of_statement(r, "");
    } else if (a->rows->n > 0) {
        task_say(r, "%s", rows_text(a->rows, 0, 0));
        warn_of_statement(r, "");
    } else {
        check_next_statement(r);
    }
}

/* Of the statement that was checked last.  False: there is nothing to examine. */
static bool examine_hazard(struct databases_request *r)
{
    struct hazard_query query;
    const bool at = *rows_text(&r->catalogue, r->run_at - 1, 2) != 0;
    if (!hazard_find_query(rows_text(&r->catalogue, r->run_at - 1, 1), at, is_postgresql(r), &query))
        return false;
    call_at_run(r, query.sql, &(struct conn_value){CONN_TEXT, query.name}, 1, 1, on_hazard_examined);
    return true;
}

/* Other errors may come from the values that are missing here. */
static void on_statement_checked(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST) {
        task_fail(r, a);
        return;
    }
    if (a->class != CONN_FAULT && a->class != CONN_NO_TABLE) {
        if (!examine_hazard(r))
            check_next_statement(r);
        return;
    }
    task_say(r, "%s", a->error);
    if (!is_postgresql(r) || a->class != CONN_FAULT) {
        warn_of_statement(r, "");
        return;
    }
    const struct conn_value values[] = {{CONN_TEXT, bytes_of(r->error)},
                                        {CONN_TEXT, bytes_of(rows_text(&r->catalogue, r->run_at - 1, 1))}};
    const struct conn_statement statement = {
        .sql = bytes_of(postgresql_missing), .prepared = true, .values = values, .n = 2, .rows_max = 1};
    task_run(r, &statement, 1, on_privileges_named);
}

/* Others cannot be explained, or could turn EXPLAIN into EXPLAIN ANALYZE. */
static bool is_explainable(const char *sql)
{
    static const char *const verbs[] = {"select", "insert", "update", "delete", "merge", "with"};
    sql += strspn(sql, " \t\r\n");
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++)
        if (strncasecmp(sql, verbs[i], strlen(verbs[i])) == 0)
            return true;
    return false;
}

/* Write what makes the server check the privileges for `sql` without executing it: EXPLAIN on PostgreSQL,
 * PREPARE on MariaDB, whose EXPLAIN may call functions.  False: it cannot be checked. */
static bool write_check(struct databases_request *r, const char *sql)
{
    struct conn *conn = r->slot->conn;
    const struct named_rules rules = {.postgresql = is_postgresql(r),
                                      .backslashes = conn->driver->backslashes(conn)};
    struct script *out = &r->script;
    struct named named;
    struct text text;
    text_init(&text, 2 * (size_t)STATEMENT_BYTES_MAX);
    bool valid = named_parse(&text, &named, bytes_of(sql), &rules) == NULL && !text.overflow;
    script_reset(out);
    if (rules.postgresql) {
        text_cstr(&out->text, "explain ");
        text_put(&out->text, text.base, text.size);
        for (uint32_t i = 0; valid && i < named.n; i++)
            valid = script_value(out, (struct conn_value){.type = CONN_NULL});
    } else {
        text_cstr(&out->text, "set @assent_check = _utf8mb4 X'");
        text_hex(&out->text, text.base, text.size);
        text_cstr(&out->text, "'; prepare assent_check from @assent_check");
    }
    text_close(&text);
    script_add(out, &(struct conn_statement){.prepared = rules.postgresql});
    return valid && (!rules.postgresql || is_explainable(sql));
}

static void check_next_statement(struct databases_request *r)
{
    while (r->run_at < r->catalogue.n) {
        if (write_check(r, rows_text(&r->catalogue, r->run_at++, 1))) {
            task_script(r, on_statement_checked);
            return;
        }
        if (examine_hazard(r))
            return;
    }
    if (r->catalogue.more)
        add_line(r, "only the first 100 statements of the catalogue were checked");
    task_end_with_rows(r, &r->out);
}

static void collect_statement(void *data, const struct sm_statement *s)
{
    struct rows *rows = data;
    char label[2 * ASSENT_NAME_BYTES_MAX + NAMESPACE_BYTES_MAX + 64];
    snprintf(label, sizeof label, "business type %.*s%s%.*s, branch %.*s", (int)s->ns.size,
             (const char *)s->ns.base, s->ns.size > 0 ? "/" : "", (int)s->type.size,
             (const char *)s->type.base, (int)s->branch.size, (const char *)s->branch.base);
    if (!rows_add(rows))
        return;
    rows_put(rows, label, strlen(label));
    rows_put(rows, s->sql.base, s->sql.size);
    rows_put(rows, "AT", s->at ? 2 : 0);
}

/* ---- enrolled tables ---- */

static void on_tables_verified(struct databases_request *r, const struct conn_answer *a)
{
    const struct databases_config *config = &r->db->config;
    if (a->class == CONN_LOST) {
        task_fail(r, a);
        return;
    }
    for (uint32_t i = 0; a->class == CONN_DONE && i < a->rows->n; i++) {
        char line[DATABASES_ERROR_BYTES_MAX];
        snprintf(line, sizeof line, "AT mode, table %s: %s", rows_text(a->rows, i, 0),
                 rows_text(a->rows, i, 1));
        add_line(r, line);
    }
    rows_reset(&r->catalogue, 3, STATEMENTS_CHECKED);
    r->run_at = 0;
    if (config->statements != NULL)
        config->statements(config->data, bytes_of(r->pool->name), collect_statement, &r->catalogue);
    check_next_statement(r);
}

/* Outdated routines are not called: those of assent 0.2 can crash MySQL 9.6. */
static void on_at_mode_found(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE && a->rows->n > 0)
        run_text(r, at_sql(bytes_of(dialects[r->slot->kind].name))->verify, on_tables_verified);
    else
        on_tables_verified(r, a);
}

/* ---- settings ---- */

/* The routines of AT mode and the table of guard rows differ between the two. */
static void warn_of_wrong_kind(struct databases_request *r)
{
    const bool is_mariadb = strstr(rows_text(&r->out, 0, 0), "MariaDB") != NULL;
    if (r->slot->kind == DIALECT_MARIADB && !is_mariadb)
        add_line(r, "the server does not call itself MariaDB: register MySQL with kind=mysql");
    else if (r->slot->kind == DIALECT_MYSQL && is_mariadb)
        add_line(r, "the server is MariaDB: register it with kind=mariadb");
}

static void on_settings_read(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST) {
        task_fail(r, a);
        return;
    }
    if (a->class != CONN_DONE) {
        char line[CONN_ERROR_BYTES_MAX + 48];
        snprintf(line, sizeof line, "the server's settings cannot be read: %s", a->error);
        add_line(r, line);
    }
    for (uint32_t i = 0; a->class == CONN_DONE && i < a->rows->n; i++)
        add_line(r, rows_text(a->rows, i, 0));
    warn_of_wrong_kind(r);
    if (r->hides_branches)
        add_line(
            r, "the account lacks XA_RECOVER_ADMIN: an outbox can use this database, but XA branches cannot");
    if (r->slot->identified && r->slot->found.identity[0] == 0)
        add_line(r, "the account cannot create or read the table " DATABASES_IDENTITY_TABLE
                    ": assent may not recognize this database after a move or an upgrade");
    run_text(r, at_sql(bytes_of(dialects[r->slot->kind].name))->installed, on_at_mode_found);
}

/* ---- the table of guard rows ---- */

/* `missing`: the privileges that the account lacks; "": none.  Commits do without guard rows, so it is no
 * failure. */
static void advise(struct databases_request *r, const char *missing, const char *object)
{
    struct text advice;
    text_init(&advice, 2048);
    text_printf(&advice,
                "the account lacks %s %s " ASSENT_GUARD_BRANCH_TABLE ", so business types cannot run and "
                "commits may be reported as heuristic after a failover. Run as an administrator: ",
                missing, object);
    script_reset(&r->script);
    task_write(r, DIALECT_GUARD_TABLE);
    text_put(&advice, r->script.text.base, r->script.text.size);
    text_printf(&advice, "; grant select, insert, update, delete on " ASSENT_GUARD_BRANCH_TABLE " to %s",
                r->pool->target.user);
    text_char(&advice, 0);
    add_line(r, *missing != 0 && !advice.overflow ? advice.base : NULL);
    text_close(&advice);
    r->error[0] = 0;
    run_text(r, is_postgresql(r) ? postgresql_warnings : mariadb_warnings, on_settings_read);
}

static void probe_guard_table(struct databases_request *r);

static void on_creation_rolled_back(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE)
        task_fail(r, a);
    else
        advise(r, "CREATE", "for the missing table");
}

static void on_table_created(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (a->class != CONN_DONE)
        task_reset(r, on_creation_rolled_back);
    else
        probe_guard_table(r);
}

/* The names of the missing privileges are collected in r->error. */
static void on_probed(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST) {
        task_fail(r, a);
    } else if (a->class == CONN_NO_TABLE && !r->call.retried) {
        r->call.retried = true;
        task_sql(r, DIALECT_GUARD_CREATE, on_table_created);
    } else {
        if (a->class != CONN_DONE)
            task_say(r, "%s%s%s", r->error, r->error[0] != 0 ? ", " : "", guard_probes[r->run_at].privilege);
        r->run_at++;
        probe_guard_table(r);
    }
}

static void probe_guard_table(struct databases_request *r)
{
    if (r->run_at == GUARD_PROBES)
        advise(r, r->error, "on the table");
    else if (guard_probes[r->run_at].sql == NULL)
        task_sql(r, DIALECT_GUARD_PROBE, on_probed);
    else
        run_text(r, guard_probes[r->run_at].sql, on_probed);
}

/* ---- the server ---- */

static void find_xa_statement(void *data, const struct sm_statement *s)
{
    *(bool *)data |= !s->at;
}

/* Applications do not announce their XA branches, so only a database with another purpose can do without. */
static bool needs_two_phase_commit(const struct databases_request *r)
{
    const struct databases_config *config = &r->db->config;
    const struct assent_bytes resource = bytes_of(r->pool->name);
    bool is_needed =
        config->has_outbox_or_archive == NULL || !config->has_outbox_or_archive(config->data, resource);
    if (!is_needed && config->statements != NULL)
        config->statements(config->data, resource, find_xa_statement, &is_needed);
    return is_needed;
}

static void on_tested(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_FAULT && r->slot->kind == DIALECT_MYSQL && !r->hides_branches &&
        !needs_two_phase_commit(r)) {
        r->hides_branches = true;
        run_text(r, "select version(), 0", on_tested);
        return;
    }
    if (a->class != CONN_DONE) {
        task_fail(r, a);
        return;
    }
    const bool prepares = strcmp(rows_text(a->rows, 0, 1), "0") != 0;
    if (!prepares && is_postgresql(r) && needs_two_phase_commit(r)) {
        task_say(
            r,
            "two-phase commit is switched off: set max_prepared_transactions to the number of branches "
            "that are open at a time (for example 200) and restart PostgreSQL. If the database is only for "
            "an outbox or the archive, set that up first");
        task_end(r, SM_OUTCOME_FAILURE);
    } else if (r->slot->conn->read_only) {
        bool standby = strcmp(rows_text(a->rows, 0, 2), "1") == 0;
        task_say(r, "the server is read-only%s",
                 !is_postgresql(r) ? " (read_only)"
                 : standby         ? ": it is a standby"
                                   : " (default_transaction_read_only)");
        task_end(r, SM_OUTCOME_FAILURE);
    } else {
        rows_reset(&r->out, 1, 2 + WARNINGS_MAX);
        add_line(r, rows_text(a->rows, 0, 0));
        r->dirty = true;
        if (prepares)
            probe_guard_table(r);
        else
            advise(r, "", "");
    }
}

static void begin_test(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    task_sql(r, DIALECT_TEST, on_tested);
}

struct databases_request *databases_test(struct databases *db, struct assent_bytes resource,
                                         uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->fresh = r->accepts_read_only = true;
    r->identification = IDENTIFY_REQUIRE;
    snprintf(r->call.table, sizeof r->call.table, "%s", ASSENT_GUARD_BRANCH_TABLE);
    task_start(r, begin_test);
    return r;
}
