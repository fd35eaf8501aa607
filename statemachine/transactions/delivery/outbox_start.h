/* Transactions that an outbox row starts.  Private to statemachine/.
 *
 * The row stays in its table until the transaction has ended, and may be submitted any number of times.
 *
 *   the state has                     the row
 *   the transaction of this row       is a repetition, whatever the status, the outcome or the content
 *   another transaction of its xid    is refused, unless repetition.h accepts its content
 *   nothing                           starts the transaction, which is in doubt if the row may have run
 *
 * The transaction records its row in `row_id` of its struct txn_callback.  That is kept when it shrinks, is
 * copied when its namespace moves, and is removed with it when its retention ends.  A restore loses it with
 * every transaction that is newer than the backup.
 *
 * Whether a row may have run is therefore recorded in the row, where none of these reaches it: see
 * sm_outbox_make_mark().
 *
 * `at` is the position of the fields of common/codec/commands/outbox_row.h in the command. */
#ifndef STATEMACHINE_OUTBOX_START_H
#define STATEMACHINE_OUTBOX_START_H

#include "statemachine/transactions/txn.h"

/* Do these rules apply to the command? */
bool outbox_names_row(const struct apply *a, uint32_t at);
/* Call it for each new transaction, once it has begun.  Saves. */
void outbox_record_start(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t at);
/* Has the command's row started the transaction that has its xid?  `has_same_content` counts only if that has
 * recorded no row. */
bool outbox_is_same_row(const struct apply *a, struct assent_bytes xid, const struct txn *there, uint32_t at,
                        bool has_same_content);
/* That of a saga from this row.  A restored cluster may submit it again, and must make the same calls. */
struct incarnation outbox_derive_incarnation(const struct apply *a, uint32_t at);

#endif /* STATEMACHINE_OUTBOX_START_H */
