/* The functions behind the commands and queries of transactions.  Private to statemachine/. */
#ifndef STATEMACHINE_APPLY_TRANSACTIONS_H
#define STATEMACHINE_APPLY_TRANSACTIONS_H

#include "common/codec/commands/transactions.h"
#include "statemachine/shared/apply.h"

TRANSACTION_COMMANDS(DECLARE_APPLY_FUNCTION)
TRANSACTION_QUERIES(DECLARE_QUERY_FUNCTION)

/* Of a TXN_BRANCH, without a write: FROZEN, DEADLOCK, or ASSENT_OK: apply it, and see. */
int branch_refusal(struct apply *a);

#endif /* STATEMACHINE_APPLY_TRANSACTIONS_H */
