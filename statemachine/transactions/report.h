/* The reports of calls, which the executor proposes.  Private to statemachine/.
 *
 * A report names the attempt it is about.  Only the report of the attempt that is due counts;
 * every other one is past (the call was made twice, or by a deposed leader) and is refused
 * without effect. */
#ifndef STATEMACHINE_REPORT_H
#define STATEMACHINE_REPORT_H

#include "statemachine/transactions/branch.h"

/* The result of a call; borrows from the command. */
struct report {
    struct assent_bytes xid, branch, error;
    enum sm_op op;
    uint32_t attempt;
    enum sm_outcome outcome;
    int64_t asked_for_us; /* the participant asked to be left alone so long; 0: it did not */
    enum sm_turn turn;
    enum sm_certainty certainty;
    enum reported_work work;
    struct assent_bytes result;
};

/* The report of the call of a branch that was due, as its kind gets it. */
struct reported_call {
    const struct report *report;
    uint32_t ordinal;
    struct branch_plan plan;
    struct branch_progress progress;
    bool has_changed;       /* the report has changed the failures, the error or the outcome of the head */
    enum txn_status status; /* these two: of the head before the kind got the report */
    uint32_t pending;
};

/* Take one report, or refuse it. */
int report_apply(struct apply *a, const struct report *r);
/* Save the head if the report has changed it. */
void report_save(struct apply *a, struct txn *t, const struct reported_call *call);
/* Count the report of a query or a callback in the head, and refuse it if it is stale.  Does not save. */
int report_accept_whole(struct apply *a, struct txn *t, const struct report *r);
/* The refusal of a report of another phase. */
int report_refuse_phase(struct apply *a);
/* The event of a call that has failed, or has found another outcome. */
void report_emit_call(struct apply *a, const struct txn *t, const struct report *r, struct assent_bytes url);

#endif /* STATEMACHINE_REPORT_H */
