/* The coordinator's own try: run the statements of a business type and prepare the branch.
 *
 *     first   BEGIN with guard row, statement, statement, ..., PREPARE   in one list -> done
 *                 | there is a guard row, or no table for it
 *                 v
 *     again   BEGIN -> what the guard row says -> statements, PREPARE -> done
 *
 * The guard row is a part of the branch.  It waits for another try of the same branch, and
 * shows a tombstone when the branch was cancelled before.  A refused try leaves nothing. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "assent/guard.h"
#include "node/databases/named.h"
#include "node/databases/payload.h"

/* ---- the ways out ---- */

static void on_reset(struct databases_request *r, const struct conn_answer *a)
{
    r->broken = a->class != CONN_DONE; /* then it is closed, which rolls back too */
    task_end(r, r->answer.outcome);
}

/* Roll back; then answer. */
void call_leave(struct databases_request *r, enum sm_outcome outcome)
{
    r->answer.outcome = outcome;
    if (r->call.ran_statements)
        call_roll_back_statements(r, on_reset);
    else
        task_reset(r, on_reset);
}

/* After so many conflicts in one call, the executor's back-off applies. */
#define CONFLICTS_MAX 8

/* A serialization failure, or max_prepared_transactions.  Both usually pass at once. */
static bool is_conflict(const struct databases_request *r, const struct conn_answer *a)
{
    return r->slot->kind == DIALECT_POSTGRESQL &&
           (strcmp(a->sqlstate, "40001") == 0 || strcmp(a->sqlstate, "53200") == 0);
}

static void restart_try(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE) {
        r->begin(r, NULL);
        return;
    }
    r->broken = true;
    task_fail(r, a);
}

/* An error of the session, not of the statements: ERROR. */
void call_again(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST) {
        task_fail(r, a);
    } else if (is_conflict(r, a) && r->call.conflicts++ < CONFLICTS_MAX) {
        task_reset(r, restart_try);
    } else {
        task_say(r, "%s", a->error);
        call_leave(r, SM_OUTCOME_ERROR);
    }
}

/* ---- preparing ---- */

static void on_prepare_found(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        task_fail(r, a);
    } else if (call_is_listed(r, a)) {
        task_end(r, SM_OUTCOME_SUCCESS);
    } else {
        task_say(r, "the branch was prepared, but another connection does not find it");
        task_end(r, SM_OUTCOME_ERROR);
    }
}

/* The session that holds the branch cannot write a barrier, and the next one may be at another server. */
static void find_prepare(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    task_sql(r, DIALECT_LISTED, on_prepare_found);
}

static void on_remains_confirmed(struct databases_request *r, const struct conn_answer *a)
{
    r->answer.may_leave_writes &= r->answer.leaves_writes;
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (r->replicated)
        task_end(r, SM_OUTCOME_SUCCESS);
    else
        find_prepare(r, NULL);
}

static void confirm_remains(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    call_confirm_remains(r, on_remains_confirmed);
}

static void on_prepared(struct databases_request *r, const struct conn_answer *a)
{
    /* a constraint that is checked at the end, the check of AT mode, or a statement that was not run again to find
     * its position (maria_run.c) */
    if (a->class == CONN_REFUSED || strcmp(a->sqlstate, "ZA004") == 0 ||
        (a->class == CONN_NO_TABLE && a->nontransactional)) {
        task_say(r, "%s", a->error);
        call_leave(r, SM_OUTCOME_FAILURE);
    } else if (a->class != CONN_DONE) {
        call_again(r, a);
    } else if (a->rolled_back) {
        task_say(r, "the database rolled back instead");
        call_leave(r, SM_OUTCOME_ERROR);
    } else {
        /* MariaDB: no other connection can finish a prepared branch as long as this one is
         * open. */
        r->slot->holds = !r->call.at && r->slot->kind != DIALECT_POSTGRESQL;
        r->slot->held = r->call.name;
        r->dirty = r->slot->kind != DIALECT_POSTGRESQL;
        r->replicated = r->call.at || !r->slot->conn->prepares_unreplicated;
        /* The check of AT mode has found such a write itself. */
        r->answer.leaves_writes = a->nontransactional && !r->call.at;
        /* A complete run shows what plain statements write, which the catalog only lets one suspect. */
        if (!r->call.at && !r->call.may_commit)
            r->answer.may_leave_writes = r->call.is_repeated && a->nontransactional;
        r->call.ran_statements = false;
        r->begin = r->answer.leaves_writes ? confirm_remains : find_prepare;
        if (r->replicated && !r->answer.leaves_writes)
            task_end(r, SM_OUTCOME_SUCCESS);
        else
            pool_exchange(r);
    }
}

/* ---- statements ---- */

void call_refuse(struct databases_request *r)
{
    call_leave(r, SM_OUTCOME_FAILURE);
}

/* The same next time. */
static void say_why(struct databases_request *r, const char *why)
{
    char line[DATABASES_ERROR_BYTES_MAX];
    conn_line(line, sizeof line, why);
    task_say(r, "statement %u: %s", r->call.number, line);
}

#define ENDS_TRANSACTION "a procedure may not begin or end a transaction, because it is a part of the branch"

/* A procedure may catch the server's refusal to end the transaction, and return without having done its work.  The
 * session's counters show the attempt all the same.  MySQL has them only in SHOW STATUS. */
#define ADD_ENDINGS(sign)                                                                                    \
    "show session status where if(variable_name in ('Com_begin', 'Com_commit', 'Com_rollback'), "            \
    "@assent_endings := @assent_endings " sign " value, null) = 0.5"
#define ENDINGS_BEFORE "set @assent_endings = 0; " ADD_ENDINGS("-")
#define ENDINGS_AFTER  ADD_ENDINGS("+") "; select 1 from dual where @assent_endings = 0"

/* Triggers and functions cannot end a transaction. */
static bool is_plain_statement(struct assent_bytes sql)
{
    static const char *const verbs[] = {"select", "insert", "update", "delete", "replace", "with", "set @"};
    while (sql.size > 0 && *sql.base <= ' ') {
        sql.base++;
        sql.size--;
    }
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++)
        if (sql.size > strlen(verbs[i]) &&
            strncasecmp((const char *)sql.base, verbs[i], strlen(verbs[i])) == 0)
            return true;
    return false;
}

bool call_may_commit(const struct databases_request *r)
{
    struct assent_bytes left = r->call.statements, sql;
    bool any;
    while (r->slot->kind != DIALECT_POSTGRESQL && sm_work_statement(&left, &sql, &any))
        if (!is_plain_statement(sql))
            return true;
    return false;
}

static void on_statement(struct databases_request *r, const struct conn_answer *a)
{
    r->call.number = r->call.numbers[a->at];
    if (strcmp(a->sqlstate, "2D000") == 0 || strcmp(a->sqlstate, "XAE07") == 0) {
        say_why(r, "it would end the transaction; " ENDS_TRANSACTION);
        call_refuse(r);
        return;
    }
    if (r->call.at && a->class == CONN_AGAIN && call_at_report_deadlock(r, a)) {
        call_refuse(r);
        return;
    }
    if (a->class == CONN_LOST || a->class == CONN_AGAIN || a->class == CONN_FAULT) {
        call_again(r, a);
        return;
    }
    say_why(r, a->class != CONN_DONE ? a->error : "it changes no row");
    call_refuse(r);
}

static void on_endings_counted(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        call_again(r, a);
        return;
    }
    task_say(r, "a statement has tried to end the transaction; " ENDS_TRANSACTION);
    call_refuse(r);
}

static void on_list(struct databases_request *r, const struct conn_answer *a)
{
    struct task_call *c = &r->call;
    /* Where a list was sent as one text, the position of a timeout, a deadlock or a loss is not known. */
    c->ran_statements =
        r->slot->kind != DIALECT_POSTGRESQL &&
        (a->at >= c->opening || a->class == CONN_AGAIN || (a->class == CONN_LOST && !a->read_only));
    if (a->at < c->opening)
        c->opened(r, a);
    else if (c->may_commit && (a->at == c->opening || a->at == c->closing))
        on_endings_counted(r, a);
    else if (a->at < c->closing)
        on_statement(r, a);
    else if (a->at + 1 < r->script.n)
        call_at_reject(r, a);
    else
        on_prepared(r, a);
}

static void write_endings_count(struct databases_request *r, bool before)
{
    if (!r->call.may_commit)
        return;
    text_cstr(&r->script.text, before ? ENDINGS_BEFORE : ENDINGS_AFTER);
    script_add(&r->script, &(struct conn_statement){.must_change = !before});
}

/* PostgreSQL reports no count for CALL and DO, so its statistics have to show that a row has changed. */
#define CHANGED_ROWS                                                                                         \
    "(select coalesce(sum(pg_stat_get_xact_tuples_inserted(oid) + pg_stat_get_xact_tuples_updated(oid) + "   \
    "pg_stat_get_xact_tuples_deleted(oid)), 0)::text from pg_class where relkind = 'r')"
#define ROWS_BEFORE "select set_config('assent.changed_rows', " CHANGED_ROWS ", true)"
#define ROWS_AFTER                                                                                           \
    "select where current_setting('assent.changed_rows', true) is distinct from " CHANGED_ROWS               \
    " or not current_setting('track_counts')::boolean"

static void add_statement(struct databases_request *r, const char *sql, bool must_change)
{
    if (sql != NULL)
        text_cstr(&r->script.text, sql);
    r->call.numbers[r->script.n] = (uint8_t)r->call.number;
    script_add(&r->script, &(struct conn_statement){.prepared = true, .must_change = must_change});
}

static bool is_number(const void *data, struct assent_bytes name)
{
    const struct databases_request *r = data;
    char error[CONN_ERROR_BYTES_MAX];
    struct conn_value value;
    if (!payload_value(r->call.payload, name, &value, error))
        return false;
    payload_free(&value);
    return value.type == CONN_NUMBER;
}

/* Write one with its parameters.  NULL, or why not. */
static const char *statement_write(struct databases_request *r, struct assent_bytes sql, bool any)
{
    struct named named;
    struct conn *conn = r->slot->conn;
    const struct named_rules rules = {.postgresql = r->slot->kind == DIALECT_POSTGRESQL,
                                      .backslashes = conn->driver->backslashes(conn),
                                      .pooled = conn->pooled,
                                      .is_number = is_number,
                                      .data = r};
    const bool is_counted = !any && rules.postgresql && named_is_routine(sql, &rules);
    if (is_counted)
        add_statement(r, ROWS_BEFORE, false);
    const char *error = named_parse(&r->script.text, &named, sql, &rules);
    for (uint32_t i = 0; error == NULL && i < named.n; i++) {
        struct conn_value value;
        if (!payload_value(r->call.payload, named.name[i], &value, r->error))
            error = r->error;
        else if (!script_value(&r->script, value))
            error = "no memory";
    }
    add_statement(r, NULL, !any);
    if (is_counted)
        add_statement(r, ROWS_AFTER, true);
    return error;
}

/* Only a superuser, or the role that has prepared a branch, can finish it. */
#define RESTORE_ROLE                                                                                         \
    "select set_config('role', null, true) from pg_roles where rolname = session_user and not rolsuper"

static bool mentions_role(struct assent_bytes sql)
{
    for (size_t i = 0; i + 4 <= sql.size; i++)
        if (strncasecmp((const char *)sql.base + i, "role", 4) == 0)
            return true;
    return false;
}

bool call_statements(struct databases_request *r, task_step opened)
{
    struct assent_bytes left = r->call.statements, sql;
    const char *error = NULL;
    bool any;
    r->call.opening = r->script.n;
    r->call.opened = opened;
    r->call.number = 0;
    r->call.may_commit = call_may_commit(r);
    write_endings_count(r, true);
    while (error == NULL && sm_work_statement(&left, &sql, &any)) {
        r->call.number++;
        error = statement_write(r, sql, any);
    }
    if (r->slot->kind == DIALECT_POSTGRESQL && !r->call.at && mentions_role(r->call.statements))
        add_statement(r, RESTORE_ROLE, false);
    r->call.closing = r->script.n;
    write_endings_count(r, false);
    if (r->call.at && !call_at_write_check(r) && error == NULL)
        error = "no memory";
    task_write(r, r->call.at ? DIALECT_AT_COMMIT : DIALECT_PREPARE);
    if (error == NULL && script_list(&r->script) == NULL)
        error = "it is too long";
    r->call.ran_statements = error == NULL && r->slot->kind != DIALECT_POSTGRESQL;
    if (error != NULL)
        say_why(r, error);
    else if (r->slot->kind == DIALECT_POSTGRESQL)
        typing_run_script(r, on_list);
    else
        task_script(r, on_list);
    return error == NULL;
}

/* ---- the guard row ---- */

static void again(struct databases_request *r, const struct conn_answer *a);

static void on_created(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        char why[DATABASES_ERROR_BYTES_MAX];
        conn_line(why, sizeof why, a->error);
        task_say(r, "the table %s is missing and cannot be made: %s", r->call.table, why);
        call_leave(r, SM_OUTCOME_ERROR);
        return;
    }
    again(r, NULL);
}

static void on_table_missing(struct databases_request *r, const struct conn_answer *a)
{
    r->call.retried = true;
    if (a->class != CONN_DONE)
        task_fail(r, a);
    else
        task_sql(r, DIALECT_GUARD_CREATE, on_created);
}

/* Whether it was there before tells whether this is the first try. */
static void row_judge(struct databases_request *r, struct rows *rows)
{
    long state = strtol(rows_text(rows, 0, 0), NULL, 10);
    if (strcmp(rows_text(rows, 0, 2), "1") == 0) {
        script_reset(&r->script);
        if (!call_statements(r, NULL))
            call_refuse(r);
    } else if (state == ASSENT_GUARD_TRIED || state == ASSENT_GUARD_CONFIRMED) {
        call_leave(r, SM_OUTCOME_SUCCESS); /* it has even committed */
    } else {
        task_say(r, "the branch was cancelled before this try");
        call_leave(r, SM_OUTCOME_FAILURE);
    }
}

/* ---- the beginning ---- */

/* The session of the try before may just be ending: it was cut, or in a deadlock. */
static void on_listed(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        call_again(r, a);
    } else if (call_is_listed(r, a)) {
        call_leave(r, SM_OUTCOME_SUCCESS);
    } else if (r->call.pauses++ < PAUSES_MAX) {
        task_sql(r, DIALECT_PAUSE, again);
    } else {
        task_say(r, "another try of this branch is still under way");
        call_leave(r, SM_OUTCOME_ERROR);
    }
}

static void on_begun(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_EXISTS)
        task_sql(r, DIALECT_LISTED, on_listed); /* MariaDB begins no second one of this name */
    else if (a->class == CONN_NO_TABLE && !r->call.retried)
        task_reset(r, on_table_missing);
    else if (a->class != CONN_DONE)
        call_again(r, a);
    else if (a->rows->n == 0)
        call_leave(r, SM_OUTCOME_SUCCESS);
    else
        row_judge(r, a->rows);
}

/* `a`: of a reset, or of a pause. */
static void again(struct databases_request *r, const struct conn_answer *a)
{
    r->dirty = true;
    if (a != NULL && a->class != CONN_DONE)
        task_fail(r, a);
    else
        task_sql(r, DIALECT_TRY, on_begun);
}

/* It is not the first time, or something is missing: look closely. */
static void on_first(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST || a->class == CONN_AGAIN)
        call_again(r, a);
    else
        task_reset(r, again);
}

void call_try(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    if (r->call.options.slots > 0 && !r->call.admitted) {
        call_admit(r);
        return;
    }
    r->dirty = true;
    script_reset(&r->script);
    task_write(r, DIALECT_TRY_FIRST);
    if (!call_statements(r, on_first)) /* the guard row may say that all is done */
        again(r, NULL);
}
