/* The columns of a process's calls in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_CALL_KIND_H
#define STATEMACHINE_CALL_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_traits call_traits;
extern const struct txn_own_call call_query;
extern const struct txn_views call_views;
extern const struct txn_storage call_storage;

#endif /* STATEMACHINE_CALL_KIND_H */
