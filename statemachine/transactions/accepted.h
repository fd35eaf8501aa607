/* Branches that wait for an acknowledgement; saga/acknowledge.c has their drawing.  Private to
 * statemachine/. */
#ifndef STATEMACHINE_ACCEPTED_H
#define STATEMACHINE_ACCEPTED_H

#include "statemachine/transactions/report.h"

/* Does the step only wait, and have a compensation? */
bool wait_step_is_compensated(uint32_t level, const struct branch_plan *plan);
/* Does the report say that an asynchronous action, or a compensation at a broker, was accepted? */
bool branch_accepts(const struct branch_plan *plan, const struct report *r);
/* The step's action or compensation was accepted: wait for what it says later.  Writes
 * the progress. */
void branch_accept(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                   struct assent_bytes name, uint64_t acknowledge_ms, struct branch_progress *p);
/* Has the step nothing to call, and yet waits for an acknowledgement? */
bool branch_only_waits(const struct apply *a, const struct branch_plan *plan);
/* An operator repeats the branch.  An asynchronous step gets a new token, which outdates earlier calls. */
void branch_begin_attempt(const struct apply *a, const struct branch_plan *plan, struct branch_progress *p);
/* Is the step accepted by a broker?  Publishing it again is harmless, and may be all that it needs. */
bool branch_awaits_consumer(const struct branch_plan *plan, const struct branch_progress *p);
/* Stop waiting for its acknowledgement, and publish it now.  Writes the progress. */
void branch_publish_again(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                          struct assent_bytes name, struct branch_progress *p);
/* The wait for the acknowledgement ends, or pauses; the caller writes the progress. */
void branch_accept_end(struct apply *a, struct assent_bytes xid, uint32_t i, struct branch_progress *p);

#endif /* STATEMACHINE_ACCEPTED_H */
