/* A guarded call in a transaction of the guard's own, which notices work that ends that transaction.
 *
 * While the work runs, the row holds the negated state, so a commit in mid-work cannot leave a row that
 * counts as done.  A savepoint shows afterwards whether the transaction is still the same. */
#include "assent/guard.h"

#include <stdio.h>

#include "client/guard/scope.h"
#include "common/guard_sql.h"

struct run {
    struct scope_rows rows;
    assent_guard_execute_cb execute;
    enum assent_guard_class class;
};

static int set_state(const struct run *run, int state, struct assent_guard_result *result)
{
    const struct scope_rows *rows = &run->rows;
    const uint64_t token = rows->call->token > rows->row.token ? rows->call->token : rows->row.token;
    return rows->store->set(rows->db, rows->shared ? rows->call : &rows->own, (enum assent_guard_state)state,
                            rows->shared ? ASSENT_GUARD_CLAIMED : token, result);
}

static int get_final_state(const struct run *run)
{
    return run->class == ASSENT_GUARD_CLASS_TRY       ? ASSENT_GUARD_TRIED
           : run->class == ASSENT_GUARD_CLASS_CONFIRM ? ASSENT_GUARD_CONFIRMED
                                                      : ASSENT_GUARD_CANCELLED;
}

/* Commits unless `rc` is an error. */
static int end_transaction(const struct run *run, int rc, struct assent_guard_result *result)
{
    if (rc == ASSENT_OK)
        return run->rows.store->commit(run->rows.db, result);
    run->rows.store->rollback(run->rows.db);
    return rc;
}

/* Begins a transaction and sets the verdict; on RUN the row is marked as unfinished.  After an error no
 * transaction of ours is open. */
static int begin_call(struct run *run, struct assent_guard_result *result)
{
    run->rows = (struct scope_rows){.store = run->rows.store, .db = run->rows.db, .call = run->rows.call};
    int rc = run->execute(run->rows.db, GUARD_SQL_BEGIN, result);
    if (rc != ASSENT_OK)
        return rc;
    rc = assent_guard_rows_enter(&run->rows, result);
    if (rc == ASSENT_OK && result->verdict == ASSENT_GUARD_RUN)
        rc = set_state(run, -get_final_state(run), result);
    return rc == ASSENT_OK ? rc : end_transaction(run, rc, result);
}

/* A delayed copy of a refused call must not succeed.  Only a token tells a retry from such a copy.
 * A message must succeed, and its retry has the same token. */
static int record_refusal(const struct run *run, struct assent_guard_result *result)
{
    scope_check_refusal(run->rows.call);
    if (run->class != ASSENT_GUARD_CLASS_TRY || scope_is_message(run->rows.call)) {
        run->rows.store->rollback(run->rows.db);
        return ASSENT_OK;
    }
    const int refused = run->rows.call->token != 0 ? ASSENT_GUARD_RETRIABLE : ASSENT_GUARD_TOMBSTONE;
    return end_transaction(run, set_state(run, refused, result), result);
}

/* The transaction ended during the work, whose own result is `rc`.  If that was a commit, begin_call() finds
 * the unfinished row.  Work that failed or refused may have rolled back.  Work that went on after a rollback
 * may have committed more, so the row is marked now, or each retry would repeat those statements. */
static int handle_ended_transaction(struct run *run, bool went_on, int rc, struct assent_guard_result *result)
{
    struct assent_guard_result again = {0};
    int again_rc = begin_call(run, &again);
    if (again_rc == ASSENT_OK && !went_on && rc != ASSENT_OK)
        return end_transaction(run, rc, result);
    if (again_rc == ASSENT_OK && !went_on && again.verdict == ASSENT_GUARD_RUN)
        return record_refusal(run, result);
    /* If a copy of the call has overtaken a refusal, its verdict counts. */
    if (again_rc == ASSENT_OK && (again_rc = end_transaction(run, ASSENT_OK, &again)) == ASSENT_OK &&
        went_on) {
        again_rc = ASSENT_CORRUPT;
        snprintf(again.detail, sizeof again.detail,
                 "the local transaction was rolled back before the work of %s had finished; its later "
                 "statements may have been committed",
                 run->rows.call->op);
    }
    *result = again;
    return again_rc;
}

static int perform_work(struct run *run, assent_guard_work_cb work, void *data,
                        struct assent_guard_result *result)
{
    void *db = run->rows.db;
    int rc = run->execute(db, GUARD_SQL_SAVEPOINT, result);
    if (rc != ASSENT_OK)
        return end_transaction(run, rc, result);
    rc = work(data, result);
    const bool done = rc == ASSENT_OK && result->verdict <= ASSENT_GUARD_EMPTY;
    if (done && (rc = run->execute(db, GUARD_SQL_SAVEPOINT_RELEASE, result)) == ASSENT_OK)
        return end_transaction(run, set_state(run, get_final_state(run), result), result);

    struct assent_guard_result ignored = {0};
    if (run->execute(db, GUARD_SQL_SAVEPOINT_ROLLBACK, &ignored) == ASSENT_OK)
        return rc == ASSENT_OK ? record_refusal(run, result) : end_transaction(run, rc, result);
    run->rows.store->rollback(db);
    return handle_ended_transaction(run, done, rc, result);
}

int assent_guard_run(const struct assent_guard_store *store, assent_guard_execute_cb execute, void *db,
                     const struct assent_guard_call *call, assent_guard_work_cb work, void *data,
                     struct assent_guard_result *result)
{
    struct run run = {
        {.store = store, .db = db, .call = call}, execute, assent_guard_class_of(scope_get_op(call))};
    *result = (struct assent_guard_result){0};
    if (store->open(db)) {
        snprintf(result->detail, sizeof result->detail, "a transaction is open");
        return ASSENT_INVALID;
    }
    int rc = begin_call(&run, result);
    if (rc == ASSENT_OK)
        rc = result->verdict == ASSENT_GUARD_RUN ? perform_work(&run, work, data, result)
                                                 : end_transaction(&run, ASSENT_OK, result);
    if (rc != ASSENT_OK && result->verdict != ASSENT_GUARD_MISSING)
        result->verdict = 0;
    return rc;
}
