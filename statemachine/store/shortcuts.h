/* Operations that save a lookup in RocksDB, because the caller knows its result.  Like store_insert(), they
 * change neither rows nor digests compared with the ordinary ones.  If the caller is wrong, the totals become
 * wrong and the next complete scan reports damage. */
#ifndef STATEMACHINE_SHORTCUTS_H
#define STATEMACHINE_SHORTCUTS_H

#include "statemachine/store/store.h"

/* No key of this grouped table begins with `text` and a zero byte. */
void store_assume_absent(struct store_txn *txn, enum store_table table, struct assent_bytes text);
/* As store_del(), for a row of an index: it exists, and its value is empty. */
void store_remove_key(struct store_txn *txn, enum store_table table, struct assent_bytes key);

#endif /* STATEMACHINE_SHORTCUTS_H */
