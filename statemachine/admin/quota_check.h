/* How dispatch enforces quotas (statemachine/quota.h).  Private to statemachine/. */
#ifndef STATEMACHINE_QUOTA_CHECK_H
#define STATEMACHINE_QUOTA_CHECK_H

#include "statemachine/shared/apply.h"

bool quota_has_any(struct store_txn *store);
/* Run the command's function, unless a quota refuses the command. */
int quota_run_command(struct apply *a, apply_fn function);
/* Has the command's namespace reached its quota of stored bytes? */
bool quota_is_storage_full(const struct apply *a);
/* Would it create a transaction that is not nested in another one? */
bool quota_begins_transaction(const struct apply *a);

#endif /* STATEMACHINE_QUOTA_CHECK_H */
