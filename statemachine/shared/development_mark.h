/* The mark of statemachine/development.h.  Private to statemachine/. */
#ifndef STATEMACHINE_DEVELOPMENT_MARK_H
#define STATEMACHINE_DEVELOPMENT_MARK_H

#include "common/codec/bytes.h"
#include "statemachine/development.h"
#include "statemachine/store/store.h"

static inline bool development_is_marked(struct store_txn *store)
{
    struct assent_bytes row;
    return store_get(store, STORE_META, bytes_of(SM_DEVELOPMENT_KEY), &row);
}

#endif /* STATEMACHINE_DEVELOPMENT_MARK_H */
