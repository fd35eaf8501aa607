/* The key with which the sender of a message or a saga has its HTTP calls signed.  Private to statemachine/.
 *
 * It is the row TXN_ROW_SENDER_KEY, and may be encrypted.  No query shows it.  The first request's key stays.
 * A repetition may have another, because the sender's own key may have been rotated in between.  Backups and
 * moves carry the row, and shrinking removes it. */
#ifndef STATEMACHINE_SENDER_KEY_H
#define STATEMACHINE_SENDER_KEY_H

#include "statemachine/transactions/txn.h"

/* The key of the command; empty if it has none, or cannot have one. */
struct assent_bytes sender_key_get_argument(const struct apply *a);
/* Check that key, and note in the head that there is one. */
[[nodiscard]] int sender_key_parse(struct apply *a, struct txn *t);

#endif /* STATEMACHINE_SENDER_KEY_H */
