/* Validates the sequences, clocks and versioned objects of an import.  Private to statemachine/move/. */
#ifndef STATEMACHINE_MOVE_COUNTER_CHECK_H
#define STATEMACHINE_MOVE_COUNTER_CHECK_H

#include "statemachine/move/page.h"

/* Inside row_try(): require the layout of one record from RECORD_SEQUENCE on. */
void counter_check_record(enum record_kind kind, struct assent_bytes ns, struct assent_bytes key,
                          struct assent_bytes value);
/* Do the stored rows of a vector clock or a versioned object fit each other?  Each has the layout. */
[[nodiscard]] bool counter_check_rows(struct store_txn *store, enum store_table table,
                                      struct assent_bytes stored);

#endif /* STATEMACHINE_MOVE_COUNTER_CHECK_H */
