/* The columns of transactions that their caller decides in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_CALLER_KIND_H
#define STATEMACHINE_CALLER_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_decisions caller_decisions;
extern const struct txn_relatives caller_relatives;
extern const struct txn_own_call caller_query;
extern const struct txn_actions caller_actions;
extern const struct txn_views caller_views;

/* For calls. */
bool caller_is_query_pending(const struct txn *t);
uint32_t caller_count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t);

#endif /* STATEMACHINE_CALLER_KIND_H */
