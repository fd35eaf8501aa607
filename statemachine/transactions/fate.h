/* The decisions of libassent-tx, as the recovery rule of fate.c sees them.  Private to statemachine/.
 *
 * That library begins no transaction.  It logs a decision as a workflow of the business type
 * "assent-tx" whose xid is the gtrid and whose name is "commit" or "rollback". */
#ifndef STATEMACHINE_FATE_H
#define STATEMACHINE_FATE_H

#include "statemachine/transactions/txn.h"

/* SM_FATE_COMMIT or SM_FATE_ROLLBACK if the workflow is such a decision, else SM_FATE_OPEN. */
enum sm_fate fate_of_tx_decision(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* Does the WORKFLOW_PREPARE at hand ask for such a decision? */
bool fate_is_tx_decision(const struct apply *a);
/* Refuse it if it contradicts the recovery rule.  `there`: the transaction with its xid, or NULL. */
int fate_check_tx_decision(struct apply *a, struct assent_bytes xid, const struct txn *there);
/* As sm_owns_prepared() of statemachine/move.h. */
struct prepared_branch;
bool fate_owns_prepared(struct store_txn *store, uint32_t level, const struct prepared_branch *id);
/* Has a former cluster of its namespace issued the id, and has that cluster an archive? */
bool fate_is_archived_elsewhere(struct store_txn *store, const struct prepared_branch *id);

#endif /* STATEMACHINE_FATE_H */
