/* Requests that are about no branch: list what is prepared, run statements. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"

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
    task_end_with_rows(r, &r->out);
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
        task_end_with_rows(r, a->rows);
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
    r->accepts_read_only = true;
    if (run_copy(r, statements, n, args, n_args))
        task_start(r, run_begin);
    else
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
    return r;
}
