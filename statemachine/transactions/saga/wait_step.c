/* What a rollback does with the success of a step that only waits, such as a payment.
 *
 * Nobody has called such a step, so only an acknowledged success gives its compensation something to undo.  A
 * step with a compensation always keeps its result, and that row is the record of the acknowledgement.
 *
 *   the success comes                           with a compensation           without one
 *   before the rollback, early or in time       it runs in its turn           the rollback is flagged
 *   in the rollback, before the step's turn     the same                      contradiction.c flags it
 *   later, or for a step that was not reached   it runs at once, out of turn  the same
 *
 * A success in or after the rollback gets 200 if the step has a compensation, and TXN_DECIDED if not.
 *
 * A saga that is ROLLED_BACK is ROLLING_BACK again for that call, so it does not shrink while one may
 * come. */
#include <stdio.h>

#include "statemachine/transactions/history.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/saga/saga.h"

bool wait_step_has_success(struct store_txn *store, struct assent_bytes xid, uint32_t i)
{
    return result_exists(store, xid, i);
}

static void flag_step(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                      struct assent_bytes name, struct branch_progress *p)
{
    char error[ASSENT_NAME_BYTES_MAX + 96];
    (void)snprintf(error, sizeof error, "step %.*s was acknowledged as done, and nothing compensates it",
                   (int)name.size, (const char *)name.base);
    p->outcome = TXN_OUTCOME_HEURISTIC;
    branch_progress_put(a->txn, xid, i, t, p);
    txn_flag(a, xid, t, TXN_OUTCOME_HEURISTIC, bytes_of(error));
}

void wait_step_flag_uncompensated(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress p;
    if (a->level < LEVEL_WAITS_COMPENSATED)
        return;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(a->txn, xid, i, &plan); i++) {
        if (plan.url[SM_OP_ACTION].size > 0 || plan.url[SM_OP_COMPENSATE].size > 0 ||
            !branch_plan_load_wait(a->txn, xid, i, &plan) || plan.acknowledge_ms == 0)
            continue;
        branch_progress_load(a->txn, xid, i, t, &plan, &p);
        if (p.action == SM_OUTCOME_SUCCESS)
            flag_step(a, xid, t, i, plan.name, &p);
    }
}

void wait_step_take_late_success(struct apply *a, struct txn *t, const struct acknowledgement *ack,
                                 uint32_t i, struct branch_progress *p)
{
    const bool has_no_turn = p->status == BRANCH_REGISTERED || p->status == BRANCH_COMPENSATED;
    if (t->status == TXN_ROLLED_BACK) {
        assert(has_no_turn);
        txn_move(t, TXN_ROLLING_BACK);
        t->finished_us = 0;
    }
    if (has_no_turn) {
        *p = (struct branch_progress){
            .status = BRANCH_COMPENSATING, .outcome = p->outcome, .token = p->token, .is_out_of_turn = true};
        t->pending++;
    }
    p->action = SM_OUTCOME_SUCCESS;
    history_note_late_success(a, p);
    if (has_no_turn && t->status != TXN_SUSPENDED)
        branch_call_again(a, ack->xid, t, i, ack->branch, p, SM_OP_COMPENSATE, a->now_us);
    else
        branch_progress_put(a->txn, ack->xid, i, t, p);
    txn_save(a, ack->xid, t);
    acknowledgement_store_result(a, ack);
}

bool wait_step_may_reopen(const struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    if (t->status != TXN_ROLLED_BACK || !t->keeps_results)
        return false;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(a->txn, xid, i, &plan); i++)
        if (plan.url[SM_OP_ACTION].size == 0 && branch_plan_load_wait(a->txn, xid, i, &plan) &&
            wait_step_is_compensated(a->level, &plan) && !wait_step_has_success(a->txn, xid, i))
            return true;
    return false;
}
