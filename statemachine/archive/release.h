/* The transactions of the queue's entries.  Private to statemachine/. */
#ifndef STATEMACHINE_ARCHIVE_RELEASE_H
#define STATEMACHINE_ARCHIVE_RELEASE_H

#include "statemachine/shared/archive_queue.h"
#include "statemachine/transactions/txn.h"

/* The transaction of an entry.  False: it is gone, or has moved on since. */
bool archive_load_txn(struct store_txn *store, const struct archive_entry *e, struct txn *t);

#endif /* STATEMACHINE_ARCHIVE_RELEASE_H */
