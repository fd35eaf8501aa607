/* Confirm and cancel of a prepared branch, which may be repeated for ever.
 *
 *     MariaDB, in another session than the branch's: wait until no session is closing
 *     COMMIT/ROLLBACK ---- ok ----------------------------------> done (a rollback leaves a tombstone)
 *          | the name is unknown, or the OK is from another session of MariaDB
 *          v
 *     listed in a driver's spelling? ---------------------------> again, under that name
 *     still listed? (MariaDB: its session lives) ---------------> later
 *     pg_xact_status of the recorded transaction --- known -----> as decided, or a heuristic outcome
 *     guard row ------------------------------------ known -----> the same
 *                                                    locked ----> later
 *     nothing ---- decision rollback: done.  Decision commit: done, but unverified
 *
 * A database tells "never heard of it", "finished before" and "lost in a failover" by the same error, and
 * MariaDB may answer OK without committing (common/mariadb_detach.h), therefore the traces.  The guard row
 * decides where there is one, because it is replicated with the branch.  Where the application has left none,
 * the coordinator writes one before it commits: the next leader may have to ask.  It makes the table for it
 * where that is missing.  An inspection writes its marker row (databases_mark) in the same way. */
#include "node/databases/databases_private.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "assent/guard.h"
#include "common/codec/bytes.h"
#include "common/mariadb_detach.h"

/* Where no guard row can be written, that is tried again after so long. */
#define BARE_MS 60000
/* Quiet polls before the second attempt at a branch whose session was alive. */
#define RETRY_QUIET_POLLS 20

static bool wants_commit(const struct databases_request *r)
{
    return r->call.op == SM_OP_CONFIRM;
}

/* The branch is known to have ended in this way. */
static void ended(struct databases_request *r, bool committed)
{
    if (r->call.inspects) {
        call_end_inspection(r, committed ? DATABASES_COMMITTED : DATABASES_ROLLED_BACK);
        return;
    }
    if (committed != wants_commit(r)) {
        r->answer.heuristic = committed ? DATABASES_COMMITTED_BEFORE : DATABASES_ROLLED_BACK_BEFORE;
        task_say(r, "another session %s the branch in the database, against the decision",
                 committed ? "committed" : "rolled back");
    }
    task_end(r, SM_OUTCOME_SUCCESS);
}

static void end_unverified(struct databases_request *r, const char *why)
{
    if (r->call.inspects) {
        call_end_inspection(r, DATABASES_ABSENT);
        return;
    }
    r->answer.heuristic = DATABASES_WITHOUT_TRACE;
    task_say(r, "%s", why);
    task_end(r, SM_OUTCOME_SUCCESS);
}

/* The transaction of the branch is open, and cannot be finished now. */
static void end_unfinished(struct databases_request *r, const char *why)
{
    task_say(r, "%s", why);
    if (r->call.inspects)
        call_end_inspection(r, DATABASES_UNKNOWN);
    else
        task_end(r, SM_OUTCOME_ERROR);
}

/* ---- MariaDB's OK for a branch without a guard row ---- */

#define UNVERIFIABLE "the commit cannot be verified: the branch has no guard row, and "

static void on_sessions_counted(struct databases_request *r, const struct conn_answer *a)
{
    const bool done = a->class == CONN_DONE;
    if (done && strcmp(rows_text(a->rows, 0, 0), "1") != 0)
        end_unverified(r, UNVERIFIABLE "MySQL needs xa_detach_on_prepare = ON for that");
    else if (done && r->call.attached.is_known && strcmp(rows_text(a->rows, 0, 1), "1") == 0)
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (!r->call.guarded && r->call.attached.readings == 0)
        end_unverified(r, UNVERIFIABLE "the account of the resource needs the PROCESS privilege to see "
                                       "whether the branch's session had ended");
    else
        end_unverified(r, UNVERIFIABLE "its session may have been closing");
}

/* It counts only if the branch's session cannot have been closing (attached.h). */
static void verify_acknowledgement(struct databases_request *r)
{
    char sql[ATTACHED_SQL_BYTES];
    if (r->call.detaches) {
        task_end(r, SM_OUTCOME_SUCCESS);
        return;
    }
    attached_write_query(&r->call.attached, sql);
    task_run(r, &(struct conn_statement){.sql = bytes_of(sql), .rows_max = 1}, 1, on_sessions_counted);
}

/* ---- the guard row ---- */

/* TRIED is written inside the branch: it is visible because that has committed. */
static bool row_committed(const struct conn_answer *a)
{
    long state = strtol(rows_text(a->rows, 0, 0), NULL, 10);
    return state == ASSENT_GUARD_TRIED || state == ASSENT_GUARD_CONFIRMED;
}

/* A negative state: the branch has committed a part of its work (spec/branch-identity.md).  True: the
 * request has ended. */
static bool end_if_unfinished(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE || *rows_text(a->rows, 0, 0) != '-')
        return false;
    end_unverified(r, "the local transaction was committed before the work of the branch had finished");
    return true;
}

static void look_at_row(struct databases_request *r);

static void on_lost_note_undone(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        look_at_row(r);
    else
        task_fail(r, a);
}

static bool is_note(const struct conn_answer *a)
{
    return strtol(rows_text(a->rows, 0, 0), NULL, 10) == ASSENT_GUARD_CONFIRMED;
}

static void on_row_read(struct databases_request *r, const struct conn_answer *a)
{
    const bool found = a->class == CONN_DONE && a->rows->n > 0;
    if (end_if_unfinished(r, a))
        return;
    if (a->class == CONN_AGAIN && r->slot->kind != DIALECT_POSTGRESQL) {
        end_unfinished(
            r, "the branch holds its locks, but XA RECOVER omits it. If its session has ended, it stays "
               "hidden until the database server is restarted");
    } else if (r->call.acknowledged && a->class != CONN_LOST && !(found && row_committed(a))) {
        verify_acknowledgement(r);
    } else if (a->class != CONN_DONE && a->class != CONN_NO_TABLE) {
        task_fail(r, a);
    } else if (found && r->call.noted &&
               is_note(a)) { /* another session has ended it since this call's note */
        r->call.noted = false;
        task_sql(r, DIALECT_NOTE_UNDO, on_lost_note_undone);
    } else if (found || r->call.guarded) { /* the row would be there if the branch had committed */
        ended(r, found && row_committed(a));
    } else {
        end_unverified(r, "the database does not know the branch, and nothing tells whether it committed");
    }
}

/* The database has just rolled the branch back, so a row that says CONFIRMED is the note of a lost cluster. */
static bool undo_lost_note(struct databases_request *r, const struct conn_answer *a)
{
    if (!r->call.acknowledged || r->call.guarded || !is_note(a))
        return false;
    r->call.acknowledged = false;
    task_sql(r, DIALECT_NOTE_UNDO, on_lost_note_undone);
    return true;
}

/* A tombstone bars a late try.  Where nobody keeps guard rows it is not missed. */
static void on_barred(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_NO_TABLE)
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (a->class != CONN_DONE || a->rolled_back)
        task_fail(r, a);
    else if (!end_if_unfinished(r, a) && !undo_lost_note(r, a))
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

/* No row (after a failover), an empty one (too long ago) or an error (a number that never was): no answer. */
static void on_status(struct databases_request *r, const struct conn_answer *a)
{
    const char *status = a->class == CONN_DONE ? rows_text(a->rows, 0, 0) : "";
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (strcmp(status, "in progress") == 0)
        end_unfinished(r, "the transaction of the branch still runs in the database and is not prepared");
    else if (strcmp(status, "committed") == 0 && !r->call.guarded)
        ended(r, true);
    else if (strcmp(status, "aborted") == 0 && wants_commit(r))
        ended(r, false);
    else
        look_at_row(r);
}

void call_read_traces(struct databases_request *r)
{
    if (r->slot->kind == DIALECT_POSTGRESQL && r->call.transaction[0] != 0)
        task_sql(r, DIALECT_STATUS, on_status);
    else
        look_at_row(r);
}

/* ---- the prepared branch ---- */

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

static void await_detach(struct databases_request *r);

/* Each attempt may meet the closing session, so there is only one more in this call. */
static void on_listed(struct databases_request *r, const struct conn_answer *a)
{
    const enum prepared_spelling tried = r->call.spelling;
    const uint32_t tried_size = r->call.name.size;
    if (a->class != CONN_DONE) {
        task_fail(r, a);
    } else if (!call_is_listed(r, a)) {
        call_read_traces(r);
    } else if (r->call.spelling != tried || r->call.name.size != tried_size) {
        call_resolve(r, NULL); /* under the name that its driver gave it */
    } else if (r->call.pauses++ == 0) {
        r->call.polls = r->call.quiet_polls = 0;
        r->call.attached = (struct attached){.is_known = false};
        await_detach(r);
    } else {
        task_say(r, "the branch is prepared, but its connection has to end before another one may finish it");
        stays_prepared(r);
    }
}

static void unknown(struct databases_request *r)
{
    task_sql(r, DIALECT_LISTED, on_listed);
}

/* Is it MariaDB or MySQL, and the branch of another session? */
static bool needs_detach(const struct databases_request *r)
{
    return r->slot->kind != DIALECT_POSTGRESQL && !r->slot->holds;
}

static void verify_commit(struct databases_request *r)
{
    r->call.acknowledged = true;
    r->replicated = !needs_detach(r); /* MariaDB's OK in another session may be for nothing */
    if (!needs_detach(r))
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (!r->call.noted) /* else the row is not the branch's own */
        look_at_row(r);
    else
        verify_acknowledgement(r);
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
        verify_commit(r);
    else {
        r->call.acknowledged = true;
        look_at_row(r);
    }
}

/* The same on the connection of the try, which has been reset afterwards. */
static void on_finished_there(struct databases_request *r, const struct conn_answer *a)
{
    if (a->at == 0) {
        on_finished(r, a);
        return;
    }
    r->slot->holds = false;
    r->replicated = true;
    r->broken = a->class != CONN_DONE;
    if (wants_commit(r))
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (r->broken)
        task_fail(r, a);
    else
        look_at_row(r);
}

static void send_decision(struct databases_request *r)
{
    script_reset(&r->script);
    task_write(r, wants_commit(r) ? DIALECT_COMMIT : DIALECT_ROLLBACK);
    if (r->slot->holds)
        script_add(&r->script, &(struct conn_statement){.reset = true});
    task_script(r, r->slot->holds ? on_finished_there : on_finished);
}

static void on_engine_status_read(struct databases_request *r, const struct conn_answer *a)
{
    struct attached *attached = &r->call.attached;
    if (a->class == CONN_DONE)
        attached_add_reading(attached, rows_text(a->rows, 0, 2));
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (a->class == CONN_DONE && attached->n > 0 && attached->readings < ATTACHED_READINGS_MAX)
        await_detach(r);
    else
        send_decision(r);
}

/* Where the process list cannot be read, the guard row has to tell. */
static void on_polled(struct databases_request *r, const struct conn_answer *a)
{
    struct task_call *c = &r->call;
    const uint32_t wanted = c->pauses == 0 ? MARIADB_DETACH_QUIET_POLLS : RETRY_QUIET_POLLS;
    const bool read = a->class == CONN_DONE;
    c->quiet_polls = read && strcmp(rows_text(a->rows, 0, 0), "0") == 0 ? c->quiet_polls + 1 : 0;
    c->detaches = read && c->pauses == 0 && strcmp(rows_text(a->rows, 0, 1), "1") == 0;
    if (a->class == CONN_LOST)
        task_fail(r, a);
    else if (read && !c->detaches && c->quiet_polls < wanted && ++c->polls < MARIADB_DETACH_POLLS_MAX)
        await_detach(r);
    else if (wants_commit(r) && !c->guarded && !c->detaches)
        task_sql(r, DIALECT_ENGINE_STATUS, on_engine_status_read);
    else
        send_decision(r);
}

static void await_detach(struct databases_request *r)
{
    task_sql(r, DIALECT_CLOSING, on_polled);
}

static void finish(struct databases_request *r)
{
    if (r->call.marks)
        task_end(r, SM_OUTCOME_SUCCESS);
    else if (needs_detach(r))
        await_detach(r);
    else
        send_decision(r);
}

/* ---- the coordinator's own guard row ---- */

static void on_noted(struct databases_request *r, const struct conn_answer *a);

static void write_row(struct databases_request *r)
{
    task_sql(r, r->call.marks ? DIALECT_MARKER : DIALECT_NOTE, on_noted);
}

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
        write_row(r);
    else if (a->class == CONN_LOST)
        task_fail(r, a);
    else
        task_reset(r, on_bare);
}

static void on_noted(struct databases_request *r, const struct conn_answer *a)
{
    r->call.noted = a->class == CONN_DONE && !r->call.marks;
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

/* A transaction number does not replace the row: it proves no commit after a failover. */
static bool needs_note(const struct databases_request *r)
{
    return wants_commit(r) && !r->call.guarded && uv_now(r->db->config.loop) >= r->pool->bare_until_ms;
}

void call_write_marker(struct databases_request *r)
{
    if (needs_note(r))
        write_row(r);
    else
        finish(r);
}

/* A row may only say that it commits while it is prepared. */
static void on_found(struct databases_request *r, const struct conn_answer *a)
{
    const bool listed = a->class == CONN_DONE && call_is_listed(r, a);
    if (a->class != CONN_DONE)
        task_fail(r, a);
    else if (!listed && needs_detach(r))
        look_at_row(r);
    else if (listed && needs_note(r))
        write_row(r);
    else
        finish(r);
}

void call_resolve(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    if (needs_note(r) || needs_detach(r))
        task_sql(r, DIALECT_LISTED, on_found);
    else
        finish(r);
}
