/* Ordering keys.  Private to statemachine/.
 *
 * The unfinished messages of a key form a queue.  A message joins at the end with its first command, moves to
 * the end with a requeue while it is undecided, and leaves when it ends.  Only the first one has deliveries
 * due; a later one that is COMMITTING waits.  Each of these steps reads and writes a fixed number of rows.
 *
 * A key is blocked while its first message has failed, is suspended, or has been queried without a result.
 *
 *   TXN_INDEX  QUEUE ns 0 key 0 position   -> xid
 *   TXN_INDEX  KEY ns 0 key 0              -> the length of the queue
 *   TXN_INDEX  BLOCKED ns 0 key 0          -> nothing
 *   TXN_INDEX  BLOCKED_COUNT               -> the number of such rows; absent: none */
#ifndef STATEMACHINE_ORDERING_H
#define STATEMACHINE_ORDERING_H

#include "statemachine/transactions/txn.h"

/* Append a message with a key to its queue, or move it to the end.  Does not save it. */
void ordering_append(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Is an earlier message of its key unfinished?  False for a transaction without a key. */
bool ordering_is_behind(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* Begin the deliveries of a message that waits, if it is COMMITTING and first.  Does not save it. */
bool ordering_start(struct apply *a, struct assent_bytes xid, struct txn *t);
/* For txn_save(), after the head of a message with a key is written. */
void ordering_follow(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* After a successful report: flag a message that was not delivered because its outbox row is gone
 * (node/executor/executor_restored.c), and in old logs any other message of the backup.  Saves it then. */
void ordering_flag_restored(struct apply *a, struct assent_bytes xid, struct txn *t, bool is_row_gone);

/* Copy the stored xid of the first message of its key, if that is another one. */
bool ordering_find_blocker(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                           struct store_key *first);
/* The members `orderingKey` and `waitsFor` of a message's view, where they apply. */
uint32_t ordering_count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
void ordering_show(struct apply *a, struct assent_bytes xid, const struct txn *t);

#endif /* STATEMACHINE_ORDERING_H */
