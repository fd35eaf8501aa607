/* What only a workflow has.  Private to statemachine/. */
#ifndef STATEMACHINE_WORKFLOW_H
#define STATEMACHINE_WORKFLOW_H

#include "statemachine/transactions/report.h"

/* The pairs of its name, its steps, its result, and when it is called. */
#define WORKFLOW_PAIRS 7
void workflow_write(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* Take the report of its callback.  Saves. */
void workflow_callback_report(struct apply *a, struct assent_bytes xid, struct txn *t,
                              const struct report *r);

#endif /* STATEMACHINE_WORKFLOW_H */
