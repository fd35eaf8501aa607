/* One request: a connection, statements one after the other, an answer. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/limits.h"
#include "node/databases/redact.h"

/* All statements of a try. */
#define SQL_BYTES_MAX (2 * STATEMENTS_MAX * STATEMENT_BYTES_MAX)
/* Longest wait for a lock outside a try: nobody holds one for long. */
#define WAIT_MS_MAX 2000
/* The query of a message is repeated while the sender's transaction is open, so it need not wait for it. */
#define QUERY_WAIT_MS 100

static uint64_t now_ms(const struct databases_request *r)
{
    return uv_now(r->db->config.loop);
}

static uint32_t left_ms(const struct databases_request *r)
{
    uint64_t now = now_ms(r);
    return r->ends_ms > now ? (uint32_t)(r->ends_ms - now) : 0;
}

/* ---- the end ---- */

static void on_closed(uv_handle_t *handle)
{
    struct databases_request *r = handle->data;
    struct databases *db = r->db;
    rows_close(&r->out);
    rows_close(&r->catalogue);
    script_close(&r->script);
    free(r->copies);
    free(r);
    databases_unref(db);
}

/* After the callback: it may have closed everything. */
static void leave(struct databases_request *r)
{
    if (r->pool != NULL)
        pool_leave(r, r->broken);
    r->state = TASK_ENDED;
    r->db->admitted_ended += r->call.admitted;
    clear_left(r);
    uv_close((uv_handle_t *)&r->timer, on_closed);
}

static void on_replicated(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        task_end(r, SM_OUTCOME_SUCCESS);
    else
        barrier_fail(r, a);
}

static void on_refused(uv_timer_t *timer)
{
    struct databases_request *r = timer->data;
    task_end(r, r->answer.outcome);
}

static void end_later(struct databases_request *r, enum sm_outcome outcome)
{
    r->answer.outcome = outcome;
    uv_timer_start(&r->timer, on_refused, 0, 0);
}

void task_end(struct databases_request *r, enum sm_outcome outcome)
{
    assert(r->state != TASK_ENDED);
    if (r->starting) { /* the caller does not have the request yet, and would keep it beyond its callback */
        end_later(r, outcome);
        return;
    }
    if (outcome == SM_OUTCOME_SUCCESS && r->call.is_branch && r->slot != NULL && !r->replicated) {
        barrier_await(r, on_replicated);
        return;
    }
    if (outcome != SM_OUTCOME_SUCCESS)
        r->answer.heuristic = DATABASES_AS_DECIDED;
    if (r->call.ran_statements)
        interrupted_add_branch(&r->db->interrupted, r->call.key);
    TAILQ_REMOVE(&r->db->requests, r, all);
    uv_timer_stop(&r->timer);
    clear_leave(r);
    r->answer.outcome = outcome;
    r->answer.error = r->error;
    r->db->metrics.calls++;
    r->db->metrics.failures += outcome != SM_OUTCOME_SUCCESS;
    r->db->metrics.heuristics += r->answer.heuristic != DATABASES_AS_DECIDED;
    r->cb(r->data, &r->answer);
    leave(r);
}

void task_end_with_rows(struct databases_request *r, struct rows *rows)
{
    r->answer.rows = rows->n;
    r->answer.columns = rows->columns;
    r->answer.cells = rows_cells(rows);
    r->answer.more = rows->more;
    task_end(r, SM_OUTCOME_SUCCESS);
}

void task_drop(struct databases_request *r)
{
    assert(r->state != TASK_ENDED);
    TAILQ_REMOVE(&r->db->requests, r, all);
    uv_timer_stop(&r->timer);
    clear_leave(r);
    r->broken = r->state != TASK_WAITING;
    leave(r);
}

void databases_drop(struct databases_request *request)
{
    task_drop(request);
}

bool databases_lacks_connection(const struct databases_request *request)
{
    return request->state == TASK_WAITING || request->state == TASK_CONNECTING;
}

void task_say(struct databases_request *r, const char *format, ...)
{
    char text[2 * DATABASES_ERROR_BYTES_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    conn_line(r->error, sizeof r->error, text);
}

void task_fail(struct databases_request *r, const struct conn_answer *a)
{
    task_say(r, "%s", a->error);
    r->answer.unreachable = a->class == CONN_LOST;
    task_end(r, SM_OUTCOME_ERROR);
}

/* ---- time ---- */

static void on_timeout(uv_timer_t *timer)
{
    struct databases_request *r = timer->data;
    if (r->state == TASK_GATHERED && left_ms(r) > 0) {
        clear_lead(r);
        return;
    }
    if (r->state == TASK_WAITING)
        task_say(r, "all connections of the resource %s were in use for %u ms: enlarge its pool",
                 r->pool->name, r->timeout_ms);
    else if (r->state == TASK_CONNECTING)
        task_say(r, "%s does not answer%s%s", r->pool->target.servers,
                 *dial_error(r->slot->dial) != 0 ? " on all addresses; another one: " : "",
                 dial_error(r->slot->dial));
    else if (r->barrier.waits && !r->replicated)
        task_say(r, BARRIER_STALLED_ERROR " within %u ms", r->timeout_ms);
    else
        task_say(r, "the database did not finish within %u ms", r->timeout_ms);
    /* after a first answer it is a lock, or much work */
    bool answers = r->asked || (r->state == TASK_RUNNING && r->slot->conn->driver->answers(r->slot->conn));
    r->answer.unreachable = r->state == TASK_CONNECTING || (r->state == TASK_RUNNING && !answers);
    if (r->state == TASK_RUNNING && !answers) /* or each of them would cost a request its whole time */
        pool_close_unused(r->pool);
    r->broken = r->state != TASK_WAITING;
    task_end(r, SM_OUTCOME_ERROR);
}

void task_limit(struct databases_request *r)
{
    uint32_t left = left_ms(r), limit = r->state == TASK_CONNECTING ? r->db->config.connect_ms
                                        : r->state == TASK_GATHERED ? CLEAR_GATHER_MS
                                                                    : left;
    uv_timer_start(&r->timer, on_timeout, limit < left ? limit : left, 0);
}

/* ---- the beginning ---- */

struct assent_bytes task_copy(char **at, struct assent_bytes text)
{
    struct assent_bytes copy = {(const uint8_t *)*at, text.size};
    if (text.base != NULL)
        memcpy(*at, text.base, text.size);
    *at += text.size;
    return copy;
}

struct databases_request *task_new(struct databases *db, struct assent_bytes resource, uint32_t timeout_ms,
                                   databases_cb cb, void *data)
{
    struct databases_request *r = calloc(1, sizeof *r);
    if (r == NULL)
        return NULL;
    r->db = db;
    r->cb = cb;
    r->data = data;
    r->timeout_ms = timeout_ms;
    TAILQ_INIT(&r->carried);
    rows_init(&r->out);
    rows_init(&r->catalogue);
    script_init(&r->script, SQL_BYTES_MAX);
    uv_timer_init(db->config.loop, &r->timer);
    r->timer.data = r;
    db->handles++;
    r->ends_ms = now_ms(r) + timeout_ms;
    TAILQ_INSERT_TAIL(&db->requests, r, all);
    r->pool = pool_get(db, resource, r->error);
    return r;
}

void task_refuse(struct databases_request *r, enum sm_outcome outcome, const char *format, ...)
{
    char text[2 * DATABASES_ERROR_BYTES_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    conn_line(r->error, sizeof r->error, text);
    r->pool = NULL;
    end_later(r, outcome);
}

void task_start(struct databases_request *r, task_step begin)
{
    r->begin = begin;
    if (r->pool == NULL) {
        end_later(r, SM_OUTCOME_ERROR);
        return;
    }
    task_limit(r);
    r->starting = true;
    pool_enter(r);
    r->starting = false;
}

void task_connected(struct databases_request *r, const struct conn_answer *a)
{
    static const struct conn_answer read_only = {.class = CONN_LOST, .error = CONN_READ_ONLY_ERROR};
    if (a == NULL && r->slot->conn->read_only && !r->accepts_read_only)
        a = &read_only; /* what a replica knows of a branch may be out of date */
    if (a != NULL) {
        r->broken = true;
        task_fail(r, a);
        return;
    }
    r->state = TASK_RUNNING;
    r->asked = false;
    task_limit(r);
    identify_database(r);
}

/* ---- statements ---- */

/* A kept connection may have ended since it was last used: then nothing has happened yet.  In a list it may
 * as well have ended in the middle.  A server that has become read-only has written nothing. */
static void on_answer(void *data, const struct conn_answer *a)
{
    struct databases_request *r = data;
    bool first = !r->asked && (!r->several || a->read_only);
    r->asked = true;
    r->broken = a->class == CONN_LOST;
    if (r->broken && first && r->slot->used && r->repeatable) {
        r->broken = false;
        pool_renew(r);
        return;
    }
    if (a->read_only)
        pool_close_unused(r->pool);
    char redacted[CONN_ERROR_BYTES_MAX];
    struct conn_answer answer = *a;
    if (r->db->config.redacts && (r->call.at || (r->patient && r->call.statements.size > 0)))
        answer.error = redact_error(a, redacted);
    r->next(r, &answer);
}

void task_run(struct databases_request *r, const struct conn_statement *list, uint32_t n, task_step next)
{
    r->next = next;
    r->several = n > 1;
    r->slot->conn->driver->run(r->slot->conn, list, n, on_answer, r);
}

/* The higher of the level that the branch names and the session's default; NULL: it names none. */
static const char *choose_isolation(const struct databases_request *r)
{
    static const char *const levels[] = {[SM_READ_COMMITTED] = "read committed",
                                         [SM_REPEATABLE_READ] = "repeatable read",
                                         [SM_SERIALIZABLE] = "serializable"};
    const char *configured = r->slot->conn->isolation;
    const enum sm_isolation named = r->call.options.isolation;
    const enum sm_isolation lowest = strncasecmp(configured, "read", 4) == 0          ? SM_READ_COMMITTED
                                     : strncasecmp(configured, "repeatable", 10) == 0 ? SM_REPEATABLE_READ
                                                                                      : SM_SERIALIZABLE;
    return named == SM_ISOLATION_DEFAULT ? NULL : levels[named > lowest ? named : lowest];
}

void task_write(struct databases_request *r, enum dialect_text text)
{
    uint32_t limit = left_ms(r) + 1, wait = r->call.op == SM_OP_QUERY ? QUERY_WAIT_MS : limit / 2 + 1;
    const struct dialect_branch branch = {.name = &r->call.name,
                                          .alias = &r->call.alias,
                                          .spelling = r->call.spelling,
                                          .shared = r->call.shared,
                                          .xid = r->call.xid,
                                          .branch = r->call.branch,
                                          .token = r->call.token,
                                          .table = r->call.table,
                                          .isolation = choose_isolation(r),
                                          .may_commit = r->call.may_commit,
                                          .pooled = r->slot->conn->pooled,
                                          .transaction = r->call.transaction,
                                          .wait_ms = r->patient || wait < WAIT_MS_MAX ? wait : WAIT_MS_MAX,
                                          /* so that the server says it, and not the clock here */
                                          .limit_ms = limit - limit / 10,
                                          .rows_max = r->rows_max + 1};
    const struct conn_statement like = {
        .rows_max =
            text == DIALECT_LISTED || text == DIALECT_SCAN || text == DIALECT_ABANDON ? UINT32_MAX : 1};
    dialect_write(&r->script, r->slot->kind, text, &branch, &like);
}

void task_script(struct databases_request *r, task_step next)
{
    const struct conn_statement *list = script_list(&r->script);
    assert(list != NULL); /* our own texts are short; call_statements() has looked at those of others */
    task_run(r, list, r->script.n, next);
}

void task_sql(struct databases_request *r, enum dialect_text text, task_step next)
{
    script_reset(&r->script);
    task_write(r, text);
    task_script(r, next);
}

void task_reset(struct databases_request *r, task_step next)
{
    r->next = next;
    r->dirty = false;
    r->slot->conn->driver->reset(r->slot->conn, on_answer, r);
}
