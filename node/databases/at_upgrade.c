/* The upgrade of AT mode in one database:
 *
 *     present? -> short waits -> installed? -no-> install, statement by statement
 *                                    |               |
 *                                    '----> renew <--'    until it names no more tables
 *                                            |  ^
 *                                            plan of one table
 *
 * Every statement may be repeated and leaves AT mode working, so an upgrade that fails just begins again. */
#include "node/databases/at_upgrade.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/databases/at/at.h"
#include "node/databases/databases_private.h"

#define PLAN_ROWS_MAX 32
#define TABLES_MAX    1000 /* in one upgrade; the next one goes on */

#define WAIT_STEP_MS    20000
#define WAIT_FACTOR_MAX 16

static const struct at_sql *get_texts(const struct databases_request *r)
{
    return at_sql(bytes_of(dialects[r->slot->kind].name));
}

static void run_statement(struct databases_request *r, const char *sql, task_step next)
{
    const struct conn_statement statement = {.sql = bytes_of(sql), .rows_max = PLAN_ROWS_MAX};
    task_run(r, &statement, 1, next);
}

static void finish(struct databases_request *r, enum at_upgrade_result result)
{
    at_upgrade_cb cb = r->upgrade.cb;
    r->upgrade.cb = NULL;
    cb(r, result);
}

/* True: the statement has failed, and the upgrade has ended. */
static bool finish_on_error(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        return false;
    task_say(r, "AT mode is out of date in this database; if this persists, run assentctl at enrol: %s",
             a->error);
    r->answer.unreachable = a->class == CONN_LOST;
    finish(r, AT_UPGRADE_FAILED);
    return true;
}

/* Two upgrades that replace the same routines would make each other fail.  True: this one has ended. */
static bool yield_to_other(struct databases_request *r)
{
    const struct databases_request *other;
    TAILQ_FOREACH (other, &r->db->requests, all)
        if (other != r && other->pool == r->pool && other->upgrade.cb != NULL &&
            (other->upgrade.installed || other->upgrade.tables > 0)) {
            finish(r, AT_UPGRADE_UNDER_WAY);
            return true;
        }
    return false;
}

/* ---- the triggers of tables ---- */

static void on_plan(struct databases_request *r, const struct conn_answer *a);

static void on_plan_step(struct databases_request *r, const struct conn_answer *a)
{
    if (finish_on_error(r, a))
        return;
    if (r->upgrade.step < r->out.n)
        run_statement(r, rows_text(&r->out, r->upgrade.step++, 0), on_plan_step);
    else
        run_statement(r, get_texts(r)->renew, on_plan);
}

static void on_plan(struct databases_request *r, const struct conn_answer *a)
{
    if (finish_on_error(r, a))
        return;
    if (a->rows->n == 0 || r->upgrade.tables == TABLES_MAX) {
        finish(r, r->upgrade.installed || r->upgrade.tables > 0 ? AT_UPGRADE_DONE : AT_UPGRADE_NOT_NEEDED);
        return;
    }
    if (yield_to_other(r))
        return;
    rows_reset(&r->out, 1, PLAN_ROWS_MAX); /* the next statement ends the loan of these rows */
    for (uint32_t i = 0; i < a->rows->n && rows_add(&r->out); i++)
        rows_put(&r->out, rows_text(a->rows, i, 0), strlen(rows_text(a->rows, i, 0)));
    r->upgrade.tables++;
    r->upgrade.step = 0;
    on_plan_step(r, a);
}

/* ---- the routines ---- */

static void on_install_step(struct databases_request *r, const struct conn_answer *a)
{
    const struct at_sql *texts = get_texts(r);
    if (finish_on_error(r, a))
        return;
    if (r->upgrade.step < texts->install_count)
        run_statement(r, texts->install[r->upgrade.step++], on_install_step);
    else
        run_statement(r, texts->renew, on_plan);
}

/* On MariaDB the question fails where the routines are missing. */
static void on_installed(struct databases_request *r, const struct conn_answer *a)
{
    const struct at_sql *texts = get_texts(r);
    if (a->class == CONN_DONE && a->rows->n > 0) {
        run_statement(r, texts->renew, on_plan);
    } else if ((a->class == CONN_NO_TABLE || !finish_on_error(r, a)) && !yield_to_other(r)) {
        r->upgrade.installed = true;
        run_statement(r, texts->install[r->upgrade.step++], on_install_step);
    }
}

static void on_ready(struct databases_request *r, const struct conn_answer *a)
{
    if (!finish_on_error(r, a))
        run_statement(r, get_texts(r)->installed, on_installed);
}

/* Replacing a trigger waits for open transactions and blocks new ones meanwhile, so the wait is short.
 * But rollbacks that fail for want of that trigger are among those transactions, and could keep each other
 * from replacing it for ever.  Their wait therefore grows with their timeout, which each attempt doubles. */
static void limit_lock_waits(struct databases_request *r, const char *short_waits)
{
    char sql[64];
    const uint32_t factor = r->call.op == SM_OP_CANCEL ? r->timeout_ms / WAIT_STEP_MS : 1;
    snprintf(sql, sizeof sql, "%s * %u", short_waits,
             factor < 1                 ? 1
             : factor > WAIT_FACTOR_MAX ? WAIT_FACTOR_MAX
                                        : factor);
    r->dirty = true;
    run_statement(r, sql, on_ready);
}

static void on_present(struct databases_request *r, const struct conn_answer *a)
{
    const char *short_waits = get_texts(r)->short_waits;
    if (a->class == CONN_NO_TABLE)
        finish(r, AT_UPGRADE_ABSENT);
    else if (a->class == CONN_FAULT)
        finish(r, AT_UPGRADE_FORBIDDEN);
    else if (a->class == CONN_DONE && a->rows->n == 0 && !r->call.at)
        finish(r, AT_UPGRADE_NOT_NEEDED); /* the first enrolment may be installing just now */
    else if (a->class != CONN_DONE || short_waits == NULL)
        on_ready(r, a);
    else
        limit_lock_waits(r, short_waits);
}

void at_upgrade_run(struct databases_request *r, at_upgrade_cb cb)
{
    r->upgrade = (struct at_upgrade){.cb = cb};
    run_statement(r, get_texts(r)->present, on_present);
}

/* ---- as a request of its own ---- */

static void on_reads_granted(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        task_end(r, SM_OUTCOME_SUCCESS);
    else
        task_fail(r, a);
}

static void on_upgraded(struct databases_request *r, enum at_upgrade_result result)
{
    if (result == AT_UPGRADE_FAILED)
        task_end(r, SM_OUTCOME_ERROR);
    else if (get_texts(r)->grant_reads != NULL)
        run_statement(r, get_texts(r)->grant_reads, on_reads_granted);
    else
        task_end(r, SM_OUTCOME_SUCCESS);
}

static void begin_upgrade(struct databases_request *r, const struct conn_answer *a)
{
    assert(a == NULL);
    if (get_texts(r) != NULL) /* the resource may have been given another kind meanwhile */
        at_upgrade_run(r, on_upgraded);
    else
        task_end(r, SM_OUTCOME_SUCCESS);
}

struct databases_request *at_upgrade_resource(struct databases *db, struct assent_bytes resource,
                                              uint32_t timeout_ms, databases_cb cb, void *data)
{
    struct databases_request *r = task_new(db, resource, timeout_ms, cb, data);
    if (r == NULL)
        return NULL;
    r->repeatable = true;
    task_start(r, begin_upgrade);
    return r;
}
