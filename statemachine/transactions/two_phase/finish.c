/* An application reports the branches that it has ended itself. */
#include "statemachine/resources/resource.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/two_phase/phase_two.h"

/* An application has ended one branch at an application resource, after either decision. */
static int finish_branch(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const struct assent_bytes name = arg_bytes(a->command, TXN_FINISHED_BRANCH),
                              outcome = arg_bytes(a->command, TXN_FINISHED_OUTCOME);
    struct report done = {.xid = xid,
                          .branch = name,
                          .op = phase_two_op(t),
                          .outcome = SM_OUTCOME_SUCCESS,
                          .error = arg_bytes(a->command, TXN_FINISHED_ERROR)};
    struct branch_plan plan;
    struct branch_progress p;
    struct sm_resource resource;
    uint32_t ordinal;
    if (bytes_equal(outcome, bytes_of("HEURISTIC")))
        done.certainty = SM_HEURISTIC;
    else if (bytes_equal(outcome, bytes_of("UNVERIFIED")))
        done.certainty = SM_UNVERIFIED;
    else if (outcome.size > 0 || done.error.size > 0)
        return refuse(a, ASSENT_INVALID, "outcome: HEURISTIC or UNVERIFIED");
    if (t->shrunk) /* every branch has been reported */
        return txn_answer(a, xid, t);
    if (!branch_load(a->txn, xid, name, &ordinal, &plan))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)name.size, (const char *)name.base);
    if (!resource_load(a->txn, database_of(plan.url[SM_OP_CONFIRM]), &resource) ||
        !sm_resource_is_application(&resource))
        return refuse(a, ASSENT_CONFLICT, "the branch is not at an application resource");
    if (t->status != TXN_COMMITTING && t->status != TXN_ROLLING_BACK && !txn_ended(t->status))
        return refuse(a, ASSENT_CONFLICT, "the transaction is %s", txn_status_name(t->status));
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    done.attempt = p.attempts;
    (void)report_apply(a, &done); /* stale: it has been reported, or its turn has not come */
    bool there = txn_load(a->txn, xid, t);
    assert(there);
    return txn_answer(a, xid, t);
}

/* The application has committed its branches at databases itself: as if each had been called. */
int txn_finished(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_FINISHED_XID);
    struct txn t;
    struct branch_plan plan;
    struct branch_progress p;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (arg_present(a->command, TXN_FINISHED_BRANCH))
        return finish_branch(a, xid, &t);
    if (arg_present(a->command, TXN_FINISHED_OUTCOME) || arg_present(a->command, TXN_FINISHED_ERROR))
        return refuse(a, ASSENT_INVALID, "branch: outcome and error are those of one branch");
    if (t.mode != TXN_MODE_XA || (t.status != TXN_COMMITTING && t.status != TXN_COMMITTED))
        return refuse(a, ASSENT_CONFLICT, "the transaction is %s %s", txn_mode_name(t.mode),
                      txn_status_name(t.status));
    for (uint32_t i = 0; i < t.branches && t.status == TXN_COMMITTING; i++) {
        if (!branch_plan_load_head(a->txn, xid, i, &plan) || !database_has(&plan))
            continue;
        branch_progress_load(a->txn, xid, i, &t, &plan, &p);
        uint8_t name[ASSENT_NAME_BYTES_MAX]; /* the plan is the store's, and it is written to */
        memcpy(name, plan.name.base, plan.name.size);
        const struct report done = {.xid = xid,
                                    .branch = {name, plan.name.size},
                                    .op = SM_OP_CONFIRM,
                                    .attempt = p.attempts,
                                    .outcome = SM_OUTCOME_SUCCESS};
        (void)report_apply(a, &done); /* one that was called meanwhile has answered */
        bool there = txn_load(a->txn, xid, &t);
        assert(there);
    }
    return txn_answer(a, xid, &t);
}
