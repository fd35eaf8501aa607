/* Unfinished transactions that can move to another cluster as they are.  Private to statemachine/.
 *
 * A move copies such a *resting* transaction like a finished one, and waits only for the others.
 *
 *   TXN_INDEX  RESTING mode namespace  -> how many are resting */
#ifndef STATEMACHINE_RESTING_H
#define STATEMACHINE_RESTING_H

#include "statemachine/transactions/txn.h"

bool txn_is_resting(const struct txn *t);
/* Processes are of the mode WORKFLOW, and calls of the mode TCC. */
uint64_t txn_count_resting(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode);
uint64_t txn_count_all_resting(struct store_txn *store, struct assent_bytes ns);
/* Keep that count when a head is written or removed. */
void txn_index_resting(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                       bool is_resting);

/* Stop a resting copy that will not run here.  That is no end of the transaction, so it has no event, counts
 * in no statistics and stays out of the archive. */
void txn_stop_copy(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The same for some of those of the command's namespace.  False: more are left. */
bool txn_stop_copies(struct apply *a);

#endif /* STATEMACHINE_RESTING_H */
