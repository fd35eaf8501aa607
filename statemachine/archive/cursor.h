/* The archive's cursor.  Private to statemachine/. */
#ifndef STATEMACHINE_ARCHIVE_CURSOR_H
#define STATEMACHINE_ARCHIVE_CURSOR_H

#include "statemachine/shared/archive_queue.h"

/* As archive_load_state(), with every field of `shown`. */
bool archive_load_cursor(struct store_txn *store, struct archive_state *s);
/* Forget when the records from `number` on were written. */
void archive_forget_writes(struct store_txn *store, uint64_t number);

#endif /* STATEMACHINE_ARCHIVE_CURSOR_H */
