/* Requests that are about no branch: list what is prepared, run statements, test the server. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"

static void rows_answer(struct databases_request *r, struct rows *rows)
{
    r->answer.rows = rows->n;
    r->answer.columns = rows->columns;
    r->answer.cells = rows_cells(rows);
    r->answer.more = rows->more;
    task_end(r, SM_OUTCOME_SUCCESS);
}

/* ---- scan ---- */

#define SCAN_COLUMNS 4 /* name, age, owner, database */

/* MariaDB knows names only. */
static void on_scanned(struct databases_request *r, const struct conn_answer *a)
{
    char name[1024];
    if (a->class != CONN_DONE) {
        task_fail(r, a);
        return;
    }
    rows_reset(&r->out, SCAN_COLUMNS, r->rows_max);
    for (uint32_t i = 0; i < a->rows->n; i++) {
        size_t size = dialect_listed(r->slot->kind, a->rows, i, name, sizeof name);
        if (size == 0 || !rows_add(&r->out))
            continue;
        rows_put(&r->out, name, size);
        for (uint32_t column = 1; column < SCAN_COLUMNS; column++) {
            const char *text = r->slot->kind == DIALECT_POSTGRESQL ? rows_text(a->rows, i, column) : NULL;
            rows_put(&r->out, text, text != NULL ? strlen(text) : 0);
        }
    }
    rows_answer(r, &r->out);
}

static void scan_begin(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    task_sql(r, DIALECT_SCAN, on_scanned);
}

struct databases_request *databases_scan(struct databases *db, struct assent_bytes resource,
                                         uint32_t rows_max, uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->repeatable = true;
    r->rows_max = rows_max;
    task_start(r, scan_begin);
    return r;
}

/* ---- test ---- */

/* The row has its version already. */
static void test_answer(struct databases_request *r, const char *advice, size_t size)
{
    rows_put(&r->out, advice, size);
    rows_answer(r, &r->out);
}

/* Commits do without guard rows, so it is no failure. */
static void advise(struct databases_request *r)
{
    struct text advice;
    text_init(&advice, 2048);
    text_cstr(&advice, "after a failover commits may be reported as heuristic, because the account cannot "
                       "write to the table assent_branch. Run as an administrator: ");
    script_reset(&r->script);
    task_write(r, DIALECT_GUARD_TABLE);
    text_put(&advice, r->script.text.base, r->script.text.size);
    text_cstr(&advice, "; grant select, insert, update, delete on assent_branch to ");
    text_cstr(&advice, r->pool->target.user);
    test_answer(r, advice.base, advice.size);
    text_close(&advice);
}

static void on_table_made(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (a->class != CONN_DONE)
        advise(r);
    else
        test_answer(r, NULL, 0);
}

static void on_probed(struct databases_request *r, const struct conn_answer *a)
{
    r->dirty |= a->class != CONN_DONE;
    if (a->class == CONN_NO_TABLE)
        task_sql(r, DIALECT_GUARD_CREATE, on_table_made);
    else
        on_table_made(r, a);
}

static void on_tested(struct databases_request *r, const struct conn_answer *a)
{
    bool postgresql = r->slot->kind == DIALECT_POSTGRESQL;
    if (a->class != CONN_DONE) {
        task_fail(r, a);
        return;
    }
    const char *version = rows_text(a->rows, 0, 0);
    if (strcmp(rows_text(a->rows, 0, 1), "0") == 0) {
        task_say(r,
                 "two-phase commit is switched off: set max_prepared_transactions to the number of branches "
                 "that are open at a time (for example 200) and restart PostgreSQL");
        task_end(r, SM_OUTCOME_FAILURE);
    } else if (strcmp(rows_text(a->rows, 0, 2), "0") != 0) {
        task_say(r, "the server is read-only%s", postgresql ? ": it is a standby" : " (read_only)");
        task_end(r, SM_OUTCOME_FAILURE);
    } else {
        rows_reset(&r->out, 2, 1);
        if (rows_add(&r->out))
            rows_put(&r->out, version, strlen(version));
        task_sql(r, DIALECT_GUARD_PROBE, on_probed);
    }
}

static void test_begin(struct databases_request *r, const struct conn_answer *a)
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
    r->repeatable = true;
    snprintf(r->call.table, sizeof r->call.table, "%s", ASSENT_GUARD_BRANCH_TABLE);
    task_start(r, test_begin);
    return r;
}

/* ---- run ---- */

static void run_next(struct databases_request *r, const struct conn_answer *a)
{
    bool failed = a != NULL && (a->class != CONN_DONE || a->rolled_back);
    r->broken |= r->slot->kind != DIALECT_POSTGRESQL; /* perhaps something was prepared, see conn.h */
    r->answer.done = r->run_at - failed;
    if (failed) {
        task_say(r, "%s", a->rolled_back ? "the database rolled back" : a->error);
        r->answer.unreachable = a->class == CONN_LOST;
        task_end(r, a->class == CONN_REFUSED ? SM_OUTCOME_FAILURE : SM_OUTCOME_ERROR);
    } else if (a != NULL && r->run_at == r->run_n) {
        rows_answer(r, a->rows);
    } else {
        task_run(r, &r->run[r->run_at++], 1, run_next);
    }
}

static void run_begin(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    r->dirty = true;
    run_next(r, NULL);
}

/* One block: statements, values, texts. */
static bool run_copy(struct databases_request *r, const struct assent_bytes *statements, uint32_t n,
                     const struct assent_bytes *args, uint32_t n_args)
{
    size_t size = 0;
    for (uint32_t i = 0; i < n; i++)
        size += statements[i].size;
    for (uint32_t i = 0; i < n_args; i++)
        size += args[i].size;
    r->copies = calloc(1, n * sizeof *r->run + n_args * sizeof(struct conn_value) + size);
    if (r->copies == NULL)
        return false;
    r->run = (struct conn_statement *)r->copies;
    struct conn_value *values = (struct conn_value *)(r->run + n);
    char *at = (char *)(values + n_args);
    for (uint32_t i = 0; i < n; i++)
        r->run[i] = (struct conn_statement){.sql = task_copy(&at, statements[i]), .rows_max = r->rows_max};
    for (uint32_t i = 0; i < n_args; i++)
        values[i] =
            (struct conn_value){args[i].base != NULL ? CONN_TEXT : CONN_NULL, task_copy(&at, args[i])};
    r->run[n - 1].prepared = n_args > 0;
    r->run[n - 1].values = values;
    r->run[n - 1].n = n_args;
    r->run_n = n;
    return true;
}

struct databases_request *databases_run(struct databases *db, struct assent_bytes resource,
                                        const struct assent_bytes *statements, uint32_t n,
                                        const struct assent_bytes *args, uint32_t n_args, uint32_t rows_max,
                                        uint32_t timeout_ms, databases_cb cb, void *data)
{
    assert(n > 0);
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->rows_max = rows_max;
    if (run_copy(r, statements, n, args, n_args))
        task_start(r, run_begin);
    else
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
    return r;
}
