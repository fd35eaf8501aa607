/* The columns of processes in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_PROCESS_KIND_H
#define STATEMACHINE_PROCESS_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_traits process_traits;
extern const struct txn_decisions process_decisions;
extern const struct txn_relatives process_relatives;
extern const struct txn_own_call process_callback;
extern const struct txn_actions process_actions;
extern const struct txn_views process_views;
extern const struct txn_storage process_storage;
extern const struct txn_own_state process_own_state;

#endif /* STATEMACHINE_PROCESS_KIND_H */
