/* Confirm of at://: forget the undo rows of branches, and free their rows.  One statement does it for all
 * that come while the last one runs, because that costs little more than for one.
 *
 *     nobody clears ----> lead: wait for a connection, take along who has gathered, run, tell all
 *     somebody does ----> gather; after CLEAR_GATHER_MS lead all the same: the other one waits for a lock
 *
 * If the database refuses them together, each goes on alone, so that one that waits for a lock fails by
 * itself. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/at/at.h"

#define TOGETHER_MAX 64 /* branches in one statement */

/* ---- who leads ---- */

/* `r` is in no list, and gets a connection or has one. */
static void lead(struct databases_request *r)
{
    if (r->pool != NULL && !r->alone)
        r->pool->clears = r;
    task_start(r, call_clear);
}

void clear_start(struct databases_request *r)
{
    if (r->pool == NULL || r->pool->clears == NULL) {
        lead(r);
        return;
    }
    r->state = TASK_GATHERED;
    TAILQ_INSERT_TAIL(&r->pool->gathered, r, waits);
    task_limit(r);
}

/* Take it out of the list that it waits in. */
static void detach(struct databases_request *r)
{
    if (r->state == TASK_GATHERED)
        TAILQ_REMOVE(&r->pool->gathered, r, waits);
    else
        TAILQ_REMOVE(&r->carrier->carried, r, waits);
    r->state = TASK_RUNNING; /* in no list */
}

static void take_along(struct databases_request *r)
{
    struct databases_request *next;
    uint32_t n = 1;
    TAILQ_FOREACH (next, &r->carried, waits) /* taken along before it had this connection */
        n++;
    for (; n < TOGETHER_MAX && (next = TAILQ_FIRST(&r->pool->gathered)) != NULL; n++) {
        detach(next);
        next->state = TASK_CARRIED;
        next->carrier = r;
        TAILQ_INSERT_TAIL(&r->carried, next, waits);
        task_limit(next);
    }
}

/* It takes the others along at once.  Their timers expire together with its own, and while it waits for a
 * connection each of them would lead too. */
void clear_lead(struct databases_request *r)
{
    detach(r);
    take_along(r);
    lead(r);
}

/* ---- the end of one of them ---- */

void clear_leave(struct databases_request *r)
{
    if (r->state == TASK_GATHERED || r->state == TASK_CARRIED)
        detach(r);
}

void clear_left(struct databases_request *r)
{
    struct databases_request *next;
    while ((next = TAILQ_LAST(&r->carried, requests)) != NULL) { /* nobody has told them anything */
        detach(next);
        next->state = TASK_GATHERED;
        TAILQ_INSERT_HEAD(&r->pool->gathered, next, waits);
        task_limit(next);
    }
    if (r->pool == NULL || r->pool->clears != r)
        return;
    r->pool->clears = NULL;
    next = TAILQ_FIRST(&r->pool->gathered);
    if (next != NULL && !r->db->closing)
        clear_lead(next);
}

/* ---- the statement ---- */

static bool text_is(const struct assent_bytes *cell, const char *text, size_t size)
{
    return cell->size == size && memcmp(cell->base, text, size) == 0;
}

/* Rows (xid, branch, result), mostly in the order of the list: look from `*at` on.  "": there is none. */
static const char *result_for(const struct databases_request *r, struct rows *rows, uint32_t *at)
{
    const struct assent_bytes *cells = rows_cells(rows);
    const struct prepared_name *name = &r->call.name;
    for (uint32_t i = 0; rows->columns == 3 && i < rows->n; i++) {
        uint32_t row = (*at + i) % rows->n;
        if (!text_is(&cells[3 * row], name->gid, name->gtrid_size) ||
            !text_is(&cells[3 * row + 1], prepared_bqual(name), name->size - name->gtrid_size - 1))
            continue;
        *at = row + 1;
        return (const char *)cells[3 * row + 2].base;
    }
    return "";
}

/* Those that it has carried first: the answer is gone with the connection. */
static void tell(struct databases_request *r, const struct conn_answer *a)
{
    struct databases_request *next;
    bool done = a->class == CONN_DONE;
    uint32_t at = 0;
    while ((next = TAILQ_FIRST(&r->carried)) != NULL) {
        detach(next);
        call_at_ended(next, a, done ? result_for(next, a->rows, &at) : "");
    }
    if (r->state != TASK_ENDED) /* else somebody who was told has closed all */
        call_at_ended(r, a, done ? result_for(r, a->rows, &at) : "");
}

static void apart(struct databases_request *r)
{
    struct databases_request *next;
    while ((next = TAILQ_FIRST(&r->carried)) != NULL) {
        detach(next);
        next->alone = true;
        lead(next);
    }
    r->alone = true;
    call_clear(r, NULL);
}

static void on_replicated(struct databases_request *r, const struct conn_answer *a)
{
    struct conn_answer results = *a;
    results.rows = &r->out;
    if (a->class == CONN_DONE)
        tell(r, &results);
    else
        barrier_fail(r, a); /* those that it has carried go on by themselves */
}

/* A repeated clear may write nothing.  One barrier serves all its branches. */
static void await_replication(struct databases_request *r, struct rows *results)
{
    const struct assent_bytes *cells = rows_cells(results);
    rows_reset(&r->out, results->columns, results->n);
    for (uint32_t i = 0; i < results->n && rows_add(&r->out); i++)
        for (uint32_t k = 0; k < results->columns; k++, cells++)
            rows_put(&r->out, cells->base, cells->size);
    barrier_await(r, on_replicated);
}

static void on_cleared(struct databases_request *r, const struct conn_answer *a)
{
    bool together = !TAILQ_EMPTY(&r->carried);
    if (together && a->class != CONN_DONE && a->class != CONN_LOST && a->class != CONN_NO_TABLE)
        apart(r);
    else if (a->class == CONN_DONE)
        await_replication(r, a->rows);
    else
        tell(r, a);
}

/* Names need no escapes. */
static int pair_write(char *out, size_t size, char before, const struct databases_request *r)
{
    const struct prepared_name *name = &r->call.name;
    int n = snprintf(out, size, "%c[\"%.*s\",\"%s\"]", before, (int)name->gtrid_size, name->gid,
                     prepared_bqual(name));
    assert(n > 0 && (size_t)n < size);
    return n;
}

void call_clear(struct databases_request *r, const struct conn_answer *a)
{
    char list[TOGETHER_MAX * (PREPARED_BYTES_MAX + 8) + 2];
    const struct databases_request *next;
    uint32_t n = 1;
    assert(a == NULL);
    if (!r->alone)
        take_along(r);
    int size = pair_write(list, sizeof list, '[', r);
    TAILQ_FOREACH (next, &r->carried, waits) {
        size += pair_write(list + size, sizeof list - (size_t)size, ',', next);
        n++;
    }
    snprintf(list + size, sizeof list - (size_t)size, "]");
    const struct conn_value value = {CONN_TEXT, bytes_of(list)};
    call_at_finish(r, at_sql(bytes_of(dialects[r->slot->kind].name))->clear, &value, 1, n, on_cleared);
}
