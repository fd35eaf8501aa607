/* The columns of messages in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_MESSAGE_KIND_H
#define STATEMACHINE_MESSAGE_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_traits message_traits;
extern const struct txn_decisions message_decisions;
extern const struct txn_branches message_branches;
extern const struct txn_own_call message_query;
extern const struct txn_actions message_actions;
extern const struct txn_views message_views;
extern const struct txn_storage message_storage;

#endif /* STATEMACHINE_MESSAGE_KIND_H */
