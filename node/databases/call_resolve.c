/* Confirm and cancel of a prepared branch, which may be repeated for ever.
 *
 *     COMMIT/ROLLBACK ---- ok ----------------------------------> done (a rollback leaves a tombstone)
 *          | the name is unknown
 *          v
 *     still listed? (MariaDB: its session lives) ---------------> later
 *     pg_xact_status of the recorded transaction --- known -----> as decided, or a heuristic outcome
 *     guard row ------------------------------------ known -----> the same
 *     nothing ---- decision rollback: done.  Decision commit: done, but without a trace
 *
 * A database tells "never heard of it" and "finished before" by the same error, therefore
 * the traces.  Where the application has left none, the coordinator writes a guard row before it
 * commits: the next leader may have to ask.  It makes the table for it where that is missing. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"

/* Where no guard row can be written, that is tried again after so long. */
#define BARE_MS 60000

static bool wants_commit(const struct databases_request *r)
{
    return r->call.op == SM_OP_CONFIRM;
}

/* The branch is known to have ended in this way. */
static void ended(struct databases_request *r, bool committed)
{
    if (committed != wants_commit(r)) {
        r->answer.heuristic = committed ? DATABASES_COMMITTED_BEFORE : DATABASES_ROLLED_BACK_BEFORE;
        task_say(r, "somebody %s the branch in the database, against the decision",
                 committed ? "committed" : "rolled back");
    }
    task_end(r, SM_OUTCOME_SUCCESS);
}

/* ---- the guard row ---- */

/* TRIED is written inside the branch: it is visible because that has committed. */
static bool row_committed(const struct conn_answer *a)
{
    long state = strtol(rows_text(a->rows, 0, 0), NULL, 10);
    return state == ASSENT_GUARD_TRIED || state == ASSENT_GUARD_CONFIRMED;
}

static void without_row(struct databases_request *r)
{
    if (r->call.guarded) { /* the row would be there if the branch had committed */
        ended(r, false);
        return;
    }
    r->answer.heuristic = DATABASES_WITHOUT_TRACE;
    task_say(r, "the database does not know the branch, and nothing tells whether it committed");
    task_end(r, SM_OUTCOME_SUCCESS);
}

static void on_row_read(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE && a->class != CONN_NO_TABLE)
        task_fail(r, a);
    else if (a->class == CONN_DONE && a->rows->n > 0)
        ended(r, row_committed(a));
    else
        without_row(r);
}

/* A tombstone bars a late try.  Where nobody keeps guard rows it is not missed. */
static void on_barred(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_NO_TABLE)
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (a->class != CONN_DONE || a->rolled_back)
        task_fail(r, a);
    else
        ended(r, row_committed(a));
}

static void look_at_row(struct databases_request *r)
{
    r->dirty |= !wants_commit(r);
    if (wants_commit(r))
        task_sql(r, DIALECT_GUARD_READ, on_row_read);
    else
        task_sql(r, DIALECT_GUARD_BAR, on_barred);
}

/* ---- the recorded transaction ---- */

/* No row, an empty one (too long ago) or an error (a number that never was): no answer. */
static void on_status(struct databases_request *r, const struct conn_answer *a)
{
    const char *status = a->class == CONN_DONE ? rows_text(a->rows, 0, 0) : "";
    if (a->class == CONN_LOST) {
        task_fail(r, a);
    } else if (strcmp(status, "in progress") == 0) {
        task_say(r, "the transaction of the branch still runs in the database and is not prepared");
        task_end(r, SM_OUTCOME_ERROR);
    } else if (strcmp(status, "committed") == 0) {
        ended(r, true);
    } else if (strcmp(status, "aborted") == 0 && wants_commit(r)) {
        ended(r, false);
    } else {
        look_at_row(r);
    }
}

/* ---- the prepared branch ---- */

bool call_is_listed(struct databases_request *r, const struct conn_answer *a)
{
    char name[2 * PREPARED_BYTES_MAX];
    for (uint32_t i = 0; i < a->rows->n; i++) {
        size_t size = dialect_listed(r->slot->kind, a->rows, i, name, sizeof name);
        if (size == r->call.name.size && memcmp(name, r->call.name.gid, size) == 0)
            return true;
    }
    return false;
}

/* It stays prepared, and somebody may roll it back by hand: the row would say otherwise. */
static void on_note_undone(struct databases_request *r, const struct conn_answer *a)
{
    (void)a; /* the error that is told is the first one */
    task_end(r, SM_OUTCOME_ERROR);
}

static void stays_prepared(struct databases_request *r)
{
    if (r->call.noted)
        task_sql(r, DIALECT_NOTE_UNDO, on_note_undone);
    else
        task_end(r, SM_OUTCOME_ERROR);
}

/* The connection of a try is closed with its answer, which the server notices a little
 * later. */
static void on_paused(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE)
        task_fail(r, a);
    else
        call_resolve(r, NULL);
}

static void on_listed(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        task_fail(r, a);
    } else if (!call_is_listed(r, a)) {
        look_at_row(r);
    } else if (r->call.pauses++ < PAUSES_MAX) {
        task_sql(r, DIALECT_PAUSE, on_paused);
    } else {
        task_say(r, "the branch is prepared, but its connection has to end before another one may finish it");
        stays_prepared(r);
    }
}

static void unknown(struct databases_request *r)
{
    if (r->slot->kind != DIALECT_POSTGRESQL)
        task_sql(r, DIALECT_LISTED, on_listed);
    else if (r->call.transaction[0] != 0)
        task_sql(r, DIALECT_STATUS, on_status);
    else
        look_at_row(r);
}

/* MariaDB forgets a rollback when it is killed, unless something was committed after it: the
 * tombstone. */
static void on_finished(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_UNKNOWN || (a->class == CONN_NOTHING && r->call.guarded))
        unknown(r);
    else if (a->class == CONN_NOTHING)
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (a->class != CONN_DONE) {
        task_say(r, "%s", a->error);
        stays_prepared(r);
    } else if (wants_commit(r))
        task_end(r, SM_OUTCOME_SUCCESS);
    else
        look_at_row(r);
}

/* The same on the connection of the try, which has been reset afterwards. */
static void on_finished_there(struct databases_request *r, const struct conn_answer *a)
{
    if (a->at == 0) {
        on_finished(r, a);
        return;
    }
    r->slot->holds = false;
    r->broken = a->class != CONN_DONE;
    if (wants_commit(r))
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (r->broken)
        task_fail(r, a);
    else
        look_at_row(r);
}

static void finish(struct databases_request *r)
{
    script_reset(&r->script);
    task_write(r, wants_commit(r) ? DIALECT_COMMIT : DIALECT_ROLLBACK);
    if (r->slot->holds)
        script_add(&r->script, &(struct conn_statement){.reset = true});
    task_script(r, r->slot->holds ? on_finished_there : on_finished);
}

static void on_noted(struct databases_request *r, const struct conn_answer *a);

/* Without a table, or without the right to write there, it has to do: `resource test` tells. */
static void on_bare(struct databases_request *r, const struct conn_answer *a)
{
    r->pool->bare_until_ms = uv_now(r->db->config.loop) + BARE_MS;
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else
        finish(r);
}

static void on_table_made(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        task_sql(r, DIALECT_NOTE, on_noted);
    else if (a->class == CONN_LOST)
        task_fail(r, a);
    else
        task_reset(r, on_bare);
}

static void on_noted(struct databases_request *r, const struct conn_answer *a)
{
    r->call.noted = a->class == CONN_DONE;
    if (a->class == CONN_NO_TABLE && !r->call.retried) {
        r->call.retried = true;
        task_sql(r, DIALECT_GUARD_CREATE, on_table_made);
    } else if (a->class == CONN_LOST) {
        task_fail(r, a);
    } else if (a->class == CONN_FAULT) {
        on_bare(r, a);
    } else {
        finish(r);
    }
}

/* A row may only say that it commits while it is prepared. */
static void on_found(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE)
        task_fail(r, a);
    else if (call_is_listed(r, a))
        task_sql(r, DIALECT_NOTE, on_noted);
    else
        finish(r);
}

void call_resolve(struct databases_request *r, const struct conn_answer *a)
{
    bool traces = r->call.guarded || r->call.transaction[0] != 0 || r->call.noted;
    bool bare = uv_now(r->db->config.loop) < r->pool->bare_until_ms;
    assert(a == NULL);
    if (wants_commit(r) && !traces && !bare)
        task_sql(r, DIALECT_LISTED, on_found);
    else
        finish(r);
}
