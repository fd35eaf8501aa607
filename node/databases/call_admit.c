/* Admission of a transaction that prepares several branches in one PostgreSQL server.  If first branches took
 * all of max_prepared_transactions, no second one could prepare, and none would ever end.  So a first branch
 * waits until a quarter of the limit is free besides what its own transaction needs.  Resources with the same
 * `address` count as one server. */
#include "node/databases/databases_private.h"

#include <stdlib.h>

static uint64_t read_number(const struct conn_answer *a, uint32_t column)
{
    return strtoull(rows_text(a->rows, 0, column), NULL, 10);
}

static void on_paused(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class == CONN_DONE)
        call_admit(r);
    else
        task_fail(r, a);
}

static void on_counted(struct databases_request *r, const struct conn_answer *a)
{
    if (a->class != CONN_DONE) {
        task_fail(r, a);
        return;
    }
    /* Tries that were admitted may have prepared since the server counted. */
    const uint64_t taken = read_number(a, 0) + (r->db->admitted - r->call.admitted_ended);
    const uint64_t limit = read_number(a, 1);
    if (taken == 0 || taken + r->call.options.slots + limit / 4 <= limit || read_number(a, 2) > 0) {
        r->call.admitted = true;
        r->db->admitted++;
        call_try(r, NULL);
    } else if (uv_now(r->db->config.loop) + r->timeout_ms / 2 < r->ends_ms) {
        task_sql(r, DIALECT_PAUSE, on_paused);
    } else {
        task_say(r, "%s of max_prepared_transactions (%s) are in use, and the transaction needs %u more",
                 rows_text(a->rows, 0, 0), rows_text(a->rows, 0, 1), r->call.options.slots);
        task_end(r, SM_OUTCOME_ERROR);
    }
}

void call_admit(struct databases_request *r)
{
    r->call.admitted_ended = r->db->admitted_ended;
    task_sql(r, DIALECT_SLOTS, on_counted);
}
