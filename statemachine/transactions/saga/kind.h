/* The columns of sagas in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_SAGA_KIND_H
#define STATEMACHINE_SAGA_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_traits saga_traits;
extern const struct txn_decisions saga_decisions;
extern const struct txn_relatives saga_relatives;
extern const struct txn_branches saga_branches;
extern const struct txn_actions saga_actions;
extern const struct txn_views saga_views;
extern const struct txn_storage saga_storage;

#endif /* STATEMACHINE_SAGA_KIND_H */
