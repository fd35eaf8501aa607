/* The query of a stored message whose sender has written a guard row in a registered database
 * (statemachine/transactions/message/outbox.h).  One upsert decides it:
 *
 *     the sender's row is there       its transaction has committed            SUCCESS
 *     the row is locked               its transaction is still open            ONGOING
 *     no row                          the tombstone bars a later insert        FAILURE
 *
 * The upsert always writes, so its commit also makes a sender's asynchronous commit durable. */
#include "node/databases/outbox.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "node/databases/databases_private.h"

/* ---- the query ---- */

static void on_upserted(struct databases_request *r, const struct conn_answer *a)
{
    const bool done = a->class == CONN_DONE && !a->rolled_back;
    const long state = done ? strtol(rows_text(a->rows, 0, 0), NULL, 10) : 0;
    r->dirty |= !done;
    if (a->class == CONN_AGAIN) {
        task_say(r, "the sender's transaction is still open, or the database is busy: %s", a->error);
        task_end(r, SM_OUTCOME_ONGOING);
    } else if (!done) {
        task_fail(r, a);
    } else if (state == ASSENT_GUARD_TRIED) {
        task_end(r, SM_OUTCOME_SUCCESS);
    } else if (state == ASSENT_GUARD_TOMBSTONE) {
        task_say(r, "the sender's transaction did not commit");
        task_end(r, SM_OUTCOME_FAILURE);
    } else {
        task_say(r, "the guard row of the message has the unknown state %ld", state);
        task_end(r, SM_OUTCOME_ERROR);
    }
}

static void begin_query(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    if (!bytes_equal(r->call.payload, bytes_of(r->slot->found.identity))) {
        task_say(r, "the resource %s leads to another database than the sender's", r->pool->name);
        r->answer.unproven = true;
        task_end(r, SM_OUTCOME_ERROR);
        return;
    }
    r->dirty |= r->slot->kind != DIALECT_POSTGRESQL; /* it sets variables of the session */
    task_sql(r, DIALECT_GUARD_BAR, on_upserted);
}

void call_query_outbox(struct databases_request *r, const struct sm_work *work)
{
    struct task_call *c = &r->call;
    char scope[INCARNATION_SCOPE_BYTES];
    struct assent_bytes ns;
    const struct assent_bytes xid = scoped_name(work->xid, &ns);
    char *at = r->copies = malloc(work->payload.size + 1);
    if (at == NULL) {
        task_refuse(r, SM_OUTCOME_ERROR, "no memory");
        return;
    }
    incarnation_write_scope(scope, work->incarnation, ns, xid);
    incarnation_write_key(c->scoped, xid, scope);
    c->op = SM_OP_QUERY;
    c->xid = bytes_of(c->scoped);
    c->branch = bytes_of(SM_WHOLE);
    c->payload = task_copy(&at, work->payload);
    c->token = work->token;
    snprintf(c->table, sizeof c->table, "%s", ASSENT_GUARD_BRANCH_TABLE);
    r->patient = r->repeatable = true;
    r->identification = IDENTIFY_REQUIRE;
    task_start(r, begin_query);
}

/* ---- identifying a database ---- */

static void report_identity(struct databases_request *r, const struct conn_answer *a)
{
    const char *const cells[OUTBOX_COLUMNS] = {r->slot->found.location, r->slot->found.identity};
    assert(a == NULL);
    if (r->slot->found.identity[0] == 0) {
        task_say(r,
                 "the account of the resource %s cannot create or read the table " DATABASES_IDENTITY_TABLE,
                 r->pool->name);
        task_end(r, SM_OUTCOME_ERROR);
        return;
    }
    rows_reset(&r->out, OUTBOX_COLUMNS, 1);
    if (rows_add(&r->out))
        for (size_t i = 0; i < OUTBOX_COLUMNS; i++)
            rows_put(&r->out, cells[i], strlen(cells[i]));
    task_end_with_rows(r, &r->out);
}

struct databases_request *outbox_identify(struct databases *db, struct assent_bytes resource,
                                          uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->fresh = true;
    r->identification = IDENTIFY_REQUIRE;
    task_start(r, report_identity);
    return r;
}
