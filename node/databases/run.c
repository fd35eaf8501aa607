/* Requests that are about no branch: list what is prepared, run statements, read. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/at/at.h"

/* ---- scan ---- */

#define SCAN_COLUMNS 4 /* name, age, owner, database; the mode follows */

/* An account that may not use AT mode has no branches there. */
static void on_at_scanned(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE && a->class != CONN_NO_TABLE && a->class != CONN_FAULT) {
        task_fail(r, a);
        return;
    }
    for (uint32_t i = 0; a->class == CONN_DONE && i < a->rows->n && rows_add(&r->out); i++) {
        for (uint32_t column = 0; column < SCAN_COLUMNS; column++)
            rows_put(&r->out, rows_text(a->rows, i, column), strlen(rows_text(a->rows, i, column)));
        rows_put(&r->out, "AT", 2);
    }
    task_end_with_rows(r, &r->out);
}

static void scan_at(struct databases_request *r)
{
    char limit[16];
    snprintf(limit, sizeof limit, "%u", r->rows_max + 1);
    const struct conn_value value = {CONN_NUMBER, bytes_of(limit)};
    call_at_run(r, at_sql(bytes_of(dialects[r->slot->kind].name))->scan, &value, 1, r->rows_max + 1,
                on_at_scanned);
}

/* MariaDB knows names only. */
static void on_scanned(struct databases_request *r, const struct conn_answer *a)
{
    char name[1024];
    if (a->class != CONN_DONE) {
        task_fail(r, a);
        return;
    }
    rows_reset(&r->out, SCAN_COLUMNS + r->call.at, r->rows_max);
    for (uint32_t i = 0; i < a->rows->n; i++) {
        size_t size = dialect_listed(r->slot->kind, a->rows, i, name, sizeof name);
        if (size == 0 || !rows_add(&r->out))
            continue;
        rows_put(&r->out, name, size);
        for (uint32_t column = 1; column < SCAN_COLUMNS; column++) {
            const char *text = r->slot->kind == DIALECT_POSTGRESQL ? rows_text(a->rows, i, column) : NULL;
            rows_put(&r->out, text, text != NULL ? strlen(text) : 0);
        }
        if (r->call.at)
            rows_put(&r->out, "XA", 2);
    }
    if (r->call.at)
        scan_at(r);
    else
        task_end_with_rows(r, &r->out);
}

static void scan_begin(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    task_sql(r, DIALECT_SCAN, on_scanned);
}

static struct databases_request *create_scan(struct databases *db, struct assent_bytes resource, bool with_at,
                                             uint32_t rows_max, uint32_t timeout_ms, databases_cb cb,
                                             void *data)
{
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->repeatable = true;
    r->rows_max = rows_max;
    r->call.at = with_at;
    r->identification = IDENTIFY_REPORT;
    task_start(r, scan_begin);
    return r;
}

struct databases_request *databases_scan(struct databases *db, struct assent_bytes resource,
                                         uint32_t rows_max, uint32_t timeout_ms, databases_cb cb, void *data)
{
    return create_scan(db, resource, false, rows_max, timeout_ms, cb, data);
}

struct databases_request *databases_scan_all(struct databases *db, struct assent_bytes resource,
                                             uint32_t rows_max, uint32_t timeout_ms, databases_cb cb,
                                             void *data)
{
    return create_scan(db, resource, true, rows_max, timeout_ms, cb, data);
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

/* ---- read ---- */

/* The plan depends on the values: they select indexes and partitions, and switch conditions off.
 * Pages are read in the order of an index, even while a new partition has no statistics. */
#define READ_SETTINGS                                                                                        \
    "select set_config('search_path', $1, true), set_config('statement_timeout', $2, true), "                \
    "set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true), "             \
    "set_config('max_parallel_workers_per_gather', '0', true), set_config('enable_sort', 'off', true)"

enum { READ_BEGIN, READ_SET, READ_QUERY, READ_COMMIT, READ_STATEMENTS };
enum { READ_SETTING_ARGS = 2 };

static void on_read(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE) {
        task_end_with_rows(r, a->rows);
        return;
    }
    r->dirty = true; /* its transaction is still open */
    r->answer.no_table = a->class == CONN_NO_TABLE;
    task_fail(r, a);
}

static void read_begin(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    task_run(r, r->run, r->run_n, on_read);
    r->several = false; /* a read may begin again wherever a dead connection has stopped it */
}

struct databases_request *databases_read(struct databases *db, const struct databases_query *query,
                                         databases_cb cb, void *data)
{
    struct databases_request *r = task_new(db, query->resource, query->timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    const struct assent_bytes statements[READ_STATEMENTS] = {
        bytes_of("begin read only"), bytes_of(READ_SETTINGS), query->sql, bytes_of("commit")};
    struct assent_bytes args[READ_SETTING_ARGS + DATABASES_QUERY_ARGS_MAX];
    char limit_ms[16];
    assert(query->n_args <= DATABASES_QUERY_ARGS_MAX);
    snprintf(limit_ms, sizeof limit_ms, "%u", query->timeout_ms - query->timeout_ms / 10);
    args[0] = query->schema;
    args[1] = bytes_of(limit_ms);
    for (uint32_t i = 0; i < query->n_args; i++)
        args[READ_SETTING_ARGS + i] = query->args[i];
    r->rows_max = query->rows_max;
    r->patient = r->repeatable = r->accepts_read_only = true;
    if (r->pool != NULL && r->pool->kind != DIALECT_POSTGRESQL) {
        task_refuse(r, SM_OUTCOME_ERROR, "the resource is not of kind postgresql");
    } else if (!run_copy(r, statements, READ_STATEMENTS, args, READ_SETTING_ARGS + query->n_args)) {
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
    } else {
        const struct conn_value *values = r->run[READ_COMMIT].values; /* the last statement got them all */
        r->run[READ_BEGIN].bytes_max = query->bytes_max;
        r->run[READ_SET].values = values;
        r->run[READ_SET].n = READ_SETTING_ARGS;
        r->run[READ_QUERY].values = values + READ_SETTING_ARGS;
        r->run[READ_QUERY].n = query->n_args;
        r->run[READ_COMMIT] = (struct conn_statement){.sql = r->run[READ_COMMIT].sql};
        task_start(r, read_begin);
    }
    return r;
}
