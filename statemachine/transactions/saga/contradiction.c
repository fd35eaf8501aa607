/* Acknowledgements that come too late or contradict an earlier one.  Their sender gets a refusal,
 * but what they say about the work is evidence, so unlike other refused commands they change the
 * state.
 *
 *   acknowledged              while                                            outcome
 *   a compensation is done    the saga runs, or has committed                  HEURISTIC
 *   an action has failed      it counts as done, and the saga has not          HEURISTIC; UNVERIFIED if it
 *                             turned back                                      may be an earlier attempt's
 *   an action is done         it counts as failed                              HEURISTIC
 *                             the saga has turned back, and no compensation    HEURISTIC
 *                             undoes the step
 *                             its compensation has succeeded                   UNVERIFIED: which came first?
 *                             its compensation is still due                    none; that gets the result
 *
 * The step keeps the outcome too, so that a repetition does not flag a reviewed saga again. */
#include <stdio.h>

#include "common/mark.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/saga/saga.h"
#include "statemachine/transactions/shrink.h"

static const char compensated_anyway[] = "was compensated, although the saga has not turned back";
static const char failed_after_success[] = "was acknowledged as failed after it had succeeded";

struct finding {
    enum txn_outcome outcome;
    const char *what; /* of the step */
};

static struct finding classify_late_success(const struct txn *t, const struct branch_plan *plan,
                                            const struct branch_progress *p)
{
    if (t->status == TXN_STOPPED) /* that status claims nothing */
        return (struct finding){TXN_OUTCOME_NONE, NULL};
    if (plan->url[SM_OP_COMPENSATE].size == 0 || p->status == BRANCH_REGISTERED)
        return (struct finding){TXN_OUTCOME_HEURISTIC,
                                "succeeded after the saga had turned back, and nothing compensates it"};
    if (p->status == BRANCH_COMPENSATED)
        return (struct finding){TXN_OUTCOME_UNVERIFIED, "was acknowledged as done after its compensation"};
    return (struct finding){TXN_OUTCOME_NONE, NULL};
}

static struct finding classify_contradiction(const struct txn *t, const struct acknowledgement *ack,
                                             const struct branch_progress *p)
{
    const bool succeeded = ack->outcome == SM_OUTCOME_SUCCESS;
    if (p->outcome == TXN_OUTCOME_HEURISTIC)
        return (struct finding){TXN_OUTCOME_NONE, NULL};
    if (succeeded && ack->compensates && !saga_has_turned_back(t))
        return (struct finding){TXN_OUTCOME_HEURISTIC, compensated_anyway};
    if (succeeded && !ack->compensates && p->action == SM_OUTCOME_FAILURE)
        return (struct finding){TXN_OUTCOME_HEURISTIC, "was acknowledged as done after it had failed"};
    /* A step with an outcome was flagged before, or skipped by an operator who knew of its failure. */
    if (!succeeded && !ack->compensates && p->action == SM_OUTCOME_SUCCESS && !saga_has_turned_back(t) &&
        p->outcome == TXN_OUTCOME_NONE)
        return (struct finding){ack->token == 0 && p->token != 0 ? TXN_OUTCOME_UNVERIFIED
                                                                 : TXN_OUTCOME_HEURISTIC,
                                failed_after_success};
    return (struct finding){TXN_OUTCOME_NONE, NULL};
}

static void flag_saga(struct apply *a, struct txn *t, const struct acknowledgement *ack, struct finding found)
{
    char error[ASSENT_NAME_BYTES_MAX + 96];
    MARK(ACKNOWLEDGEMENT_FLAGS);
    (void)snprintf(error, sizeof error, "step %.*s %s", (int)ack->branch.size, (const char *)ack->branch.base,
                   found.what);
    txn_flag(a, ack->xid, t, found.outcome, bytes_of(error));
}

void contradiction_record(struct apply *a, struct txn *t, const struct acknowledgement *ack, uint32_t i,
                          const struct branch_plan *plan, struct branch_progress *p)
{
    if (a->level < LEVEL_RELEASE_0_6)
        return;
    const bool is_late = ack->outcome == SM_OUTCOME_SUCCESS && !ack->compensates && p->action == 0;
    const struct finding found =
        is_late ? classify_late_success(t, plan, p) : classify_contradiction(t, ack, p);
    if (!is_late && found.outcome == TXN_OUTCOME_NONE)
        return;
    if (is_late) {
        p->action = SM_OUTCOME_SUCCESS;
        p->is_late = true;
        history_note_late_success(a, p);
    }
    p->outcome = found.outcome > p->outcome ? found.outcome : p->outcome;
    branch_progress_put(a->txn, ack->xid, i, t, p);
    if (is_late)
        acknowledgement_store_result(a, ack);
    txn_save(a, ack->xid, t);
    if (found.outcome != TXN_OUTCOME_NONE)
        flag_saga(a, t, ack, found);
}

/* A saga keeps its steps if one of them was called again, so this failure is not that of an earlier
 * attempt. */
void contradiction_record_shrunk(struct apply *a, struct txn *t, const struct acknowledgement *ack)
{
    if (a->level < LEVEL_RELEASE_0_6 || t->mode != TXN_MODE_SAGA || t->status != TXN_COMMITTED ||
        ack->outcome != (ack->compensates ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE) ||
        !txn_has_branch(a->txn, ack->xid, t, ack->branch))
        return;
    flag_saga(a, t, ack,
              (struct finding){TXN_OUTCOME_HEURISTIC,
                               ack->compensates ? compensated_anyway : failed_after_success});
}
