/* How transactions ended, counted.  Private to statemachine/. */
#ifndef STATEMACHINE_STATISTICS_H
#define STATEMACHINE_STATISTICS_H

#include "statemachine/transactions/txn.h"

/* Count a transaction that has ended, or take it back when a nested one goes back after
 * its end. */
void statistics_move(struct apply *a, struct assent_bytes xid, const struct txn *t, enum txn_status from);

#endif /* STATEMACHINE_STATISTICS_H */
