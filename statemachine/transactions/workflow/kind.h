/* The columns of workflows in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_WORKFLOW_KIND_H
#define STATEMACHINE_WORKFLOW_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_traits workflow_traits;
extern const struct txn_decisions workflow_decisions;
extern const struct txn_own_call workflow_callback;
extern const struct txn_actions workflow_actions;
extern const struct txn_views workflow_views;
extern const struct txn_storage workflow_storage;

#endif /* STATEMACHINE_WORKFLOW_KIND_H */
