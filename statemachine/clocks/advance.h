/* Advancing all sequences and clocks after a restore (statemachine/restore_state.h).  Private to
 * statemachine/.
 *
 * The default margin grows with each second, so a second restore of the same backup does not repeat the
 * numbers of the first.
 *
 * In a versioned object, and in the vectors of timestamp events, a node's counter skips the margin at its
 * next write, unless the counter is already larger than the margin.
 *
 * A vector clock's next retirement skips the margin in its epochs, so stamps from after a lost retirement get
 * EPOCH_FORGOTTEN.  The margin raises the counter of a member even if it never ticks again.  If such a member
 * retires, no stamp has its last counter, so the other members must `observe` the `final` counter from the
 * response to the retirement. */
#ifndef STATEMACHINE_ADVANCE_H
#define STATEMACHINE_ADVANCE_H

#include "statemachine/shared/apply.h"

/* Call it after the first command of a restored cluster.  `backup_us` is the time of the command before. */
void advance_note_restore(struct apply *a, int64_t backup_us);
/* CONFLICT if the command would hand out a number while the counters are held. */
int advance_check_hold(struct apply *a);
/* Where a counter continues that CLOCKS_ADVANCE may not have reached.  One without a row is 0. */
uint64_t advance_lift_counter(struct store_txn *store, uint64_t counter);
/* Add a margin to one sequence, Lamport clock or vector clock that has moved to a restored cluster, on top
 * of the margins of that cluster's own restores. */
void advance_arrived_counter(struct apply *a, enum store_table table, struct assent_bytes stored,
                             uint64_t margin);
/* The default margin for a lost period of this length. */
uint64_t advance_choose_margin(const struct apply *a, uint64_t lost_us);

#endif /* STATEMACHINE_ADVANCE_H */
