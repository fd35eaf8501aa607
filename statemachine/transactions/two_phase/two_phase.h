/* Tries that the coordinator calls, before the decision.  Private to statemachine/. */
#ifndef STATEMACHINE_TWO_PHASE_H
#define STATEMACHINE_TWO_PHASE_H

#include "statemachine/transactions/report.h"

/* Take the report of a try. */
void try_report(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal,
                const struct branch_plan *plan, struct branch_progress *p, const struct report *r);
/* The begin has been written: the first tries are due, or it is done with them.  Does
 * not save. */
void try_begin(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The try of a branch has just succeeded, or counts as done.  Does not save. */
void try_done(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t ordinal);
/* All tries are done and no child is undecided: vote.  Does not save. */
void try_settle(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The decision ends the tries: their work and rows go; on the way `back` those that were not
 * due stay alone.  The head still has the status before it. */
void try_end(struct apply *a, struct assent_bytes xid, struct txn *t, bool back);
/* Derive the progress of a branch of which nothing was reported, while the tries are made. */
void try_progress(const struct txn *t, const struct branch_plan *plan, uint32_t ordinal,
                  struct branch_progress *p);

#endif /* STATEMACHINE_TWO_PHASE_H */
