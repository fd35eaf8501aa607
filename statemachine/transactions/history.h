/* The history of a step or a TCC branch: when it ran, why it failed, and what its compensation found.
 * Private to statemachine/.
 *
 * A branch's progress describes one operation, and the next one overwrites it.  What would be lost then is
 * kept as `history` in the same row (branch.h).  All else is derived when it is shown, so a declared step or
 * a saga that commits stores nothing.  Backups, moves and the archive treat it as the rest of the row. */
#ifndef STATEMACHINE_HISTORY_H
#define STATEMACHINE_HISTORY_H

#include "statemachine/transactions/report.h"

/* These change only `p`, and nothing below LEVEL_STEP_HISTORY. */

/* The action or the try is about to give way to the next operation. */
void history_note_run(const struct apply *a, struct branch_progress *p);
/* The action's success is acknowledged after its saga has turned back. */
void history_note_late_success(const struct apply *a, struct branch_progress *p);
/* The wait for the action's acknowledgement has ended with the error in `p`. */
void history_note_timeout(const struct apply *a, struct branch_progress *p);
void history_note_undo(const struct apply *a, struct branch_progress *p, enum branch_undo undo);
void history_note_report(const struct apply *a, struct branch_progress *p, const struct report *r);
void history_note_skip(const struct apply *a, struct branch_progress *p, enum sm_op op);

/* Store why a step has failed, unless it is unknown or has a failure already. */
void history_store_failure(struct apply *a, struct assent_bytes xid, struct assent_bytes name,
                           struct assent_bytes failure);

/* What a query shows of it. */
struct history_view {
    bool is_shown; /* false: it is another kind of branch */
    bool is_run_by_cluster;
    struct branch_history facts;
};
struct history_view history_make_view(const struct txn *t, const struct branch_plan *plan,
                                      const struct branch_progress *p);
/* Is the failure a missing acknowledgement?  `ran_us` is then the end of that wait. */
bool history_has_timeout(const struct branch_history *history);
uint32_t history_count_pairs(const struct history_view *view);
void history_show(struct apply *a, const struct history_view *view);

#endif /* STATEMACHINE_HISTORY_H */
