/* Sagas: saga_plan.c checks and keeps the order of steps, saga.c walks it (the drawing is
 * there), and acknowledge.c waits for asynchronous steps.  Private to statemachine/. */
#ifndef STATEMACHINE_SAGA_H
#define STATEMACHINE_SAGA_H

#include "statemachine/transactions/accepted.h"

/* ---- the plan: saga_plan.c ---- */

/* The steps of a submission; close it also after a refusal. */
struct saga_plan {
    uint32_t n;
    struct branch_plan *steps;
    char (*names)[12];
    uint32_t edges;
    uint32_t *behind_at, *behind; /* steps after step i: behind[behind_at[i]..behind_at[i + 1]] */
};
int saga_plan_parse(struct apply *a, struct txn *t, struct saga_plan *p);
/* Refuse a new saga whose compensation a guard would skip, for want of an action or a wait. */
int saga_plan_check_actions(struct apply *a, const struct txn *t, const struct saga_plan *p);
/* Does a step wait for an acknowledgement? */
bool saga_plan_asynchronous(const struct saga_plan *p);
void saga_plan_close(struct saga_plan *p);
/* Steps before step `i`, as the command names them. */
const struct codec_node *saga_plan_before(const struct apply *a, uint32_t i);
void saga_edges_put(struct apply *a, struct assent_bytes xid, const struct saga_plan *p);
bool saga_edges_same(struct apply *a, struct assent_bytes xid, const struct saga_plan *p);
/* The steps before a step of a saga with edges, or those after it (`behind`).  Gives memory
 * to free(). */
uint32_t *saga_edges(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal, bool behind,
                     uint32_t *n);

/* ---- on the way: saga.c ---- */

/* Take the report of a step's call, which is the one that is due.  `t` has the new failures and
 * error.  The caller saves it when status or pending changed; who changes more saves
 * it himself. */
void saga_report(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                 const struct branch_plan *plan, struct branch_progress *p, const struct report *r);

/* A prepared saga, ACTIVE, starts as it was prepared.  Saves. */
void saga_start_held(struct apply *a, struct assent_bytes xid, struct txn *t);
/* A running saga cannot go on: turn back or wait for an operator, as its submission
 * says.  Saves. */
void saga_failed(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason);
/* Turn a running or suspended saga back, for a reason.  Saves. */
void saga_back(struct apply *a, struct assent_bytes xid, struct txn *t, struct assent_bytes reason);
/* Has its rollback begun?  It may also be complete, suspended or stopped. */
bool saga_has_turned_back(const struct txn *t);
/* The first compensations begin.  Does not save. */
void saga_back_begin(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Operation `op` of step `i` has just been done: on with those that waited for it.  Does
 * not save. */
void saga_go_on(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i, enum sm_op op);
/* A step under way has succeeded, or failed for good with p->error: both write its progress, go
 * on with what follows from it, and save.  Its work is cleared. */
void saga_step_succeeded(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                         struct assent_bytes name, struct branch_progress *p, enum sm_op op);
void saga_step_failed(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                      struct assent_bytes name, struct branch_progress *p, bool acknowledged);
/* The call of a step failed, or it was accepted and is not done: once more, later.  Saves what
 * it changes. */
void saga_step_again(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t i,
                     const struct branch_plan *plan, struct assent_bytes name, struct branch_progress *p,
                     enum sm_op op, bool ongoing);
/* A running saga is done when nothing of it is pending.  Does not save. */
void saga_settle(struct apply *a, struct assent_bytes xid, struct txn *t);

/* ---- acknowledgements that are refused: contradiction.c ---- */

/* Borrows from the command. */
struct acknowledgement {
    struct assent_bytes xid, branch, error, result;
    enum sm_outcome outcome; /* ERROR: a delivery has failed, and the broker may repeat it */
    bool compensates;
    uint64_t token; /* of the call that it responds to; 0: unknown */
};
/* Store the result of a successful action, if its step keeps one. */
void acknowledgement_store_result(struct apply *a, const struct acknowledgement *ack);
/* Record what an acknowledgement reveals although it is refused, and flag the saga if it contradicts the
 * outcome.  Saves what it changes. */
void contradiction_record(struct apply *a, struct txn *t, const struct acknowledgement *ack, uint32_t i,
                          const struct branch_plan *plan, struct branch_progress *p);
/* The same for a saga whose steps are no longer stored. */
void contradiction_record_shrunk(struct apply *a, struct txn *t, const struct acknowledgement *ack);

/* ---- the rollback of steps that only wait: wait_step.c ---- */

/* Has a success of such a step been acknowledged? */
bool wait_step_has_success(struct store_txn *store, struct assent_bytes xid, uint32_t i);
/* Its first success comes after the saga has turned back: have it compensated.  Saves. */
void wait_step_take_late_success(struct apply *a, struct txn *t, const struct acknowledgement *ack,
                                 uint32_t i, struct branch_progress *p);
/* Can such a success still make this ended transaction ROLLING_BACK again? */
bool wait_step_may_reopen(const struct apply *a, struct assent_bytes xid, const struct txn *t);
/* A rollback begins: flag it if a step that only waits has succeeded and has no compensation.  Saves it then. */
void wait_step_flag_uncompensated(struct apply *a, struct assent_bytes xid, struct txn *t);

#endif /* STATEMACHINE_SAGA_H */
