/* The restores and recoveries in this cluster's history.  Private to statemachine/.
 *
 * Elapsed time continues from the backup, so the lost cluster has used the same times, and the archive may
 * hold its transactions.  Listings are therefore ordered by `place`: elapsed time plus the periods that
 * restores have skipped.  The lost transactions have their places in those periods.
 *
 *   META  "restores"  -> a struct restore for each, oldest first */
#ifndef STATEMACHINE_RESTORES_H
#define STATEMACHINE_RESTORES_H

#include "statemachine/shared/apply.h"

/* Call it after the first command of a restored cluster.  `backup_us` is the time of the command before, and
 * `incarnation` that of the cluster from which the backup was taken. */
void restores_record(struct apply *a, int64_t backup_us, uint64_t incarnation);

int64_t restores_find_place(struct store_txn *store, int64_t elapsed_us);
/* A place in a skipped period gives the time of the restore, at which no transaction began. */
int64_t restores_find_elapsed(struct store_txn *store, int64_t place);

/* Extend the places [first, end) of `lookup` to the lost transactions that began in [from_us, to_us), by the
 * wall clock. */
void restores_widen_lookup(const struct apply *a, int64_t from_us, int64_t to_us, struct sm_lookup *lookup);
/* Fill in `lost` and `forks_from_us`. */
void restores_list_losses(const struct apply *a, struct sm_lookup *lookup);
/* When it was last restored, by the wall clock of that moment, which may have been wrong; 0: never. */
int64_t restores_find_latest_wall_us(struct store_txn *store);
/* The same in elapsed time. */
int64_t restores_find_latest_us(struct store_txn *store);
/* The same by the present wall clock.  It is later by the time for which all nodes have been down since. */
int64_t restores_estimate_latest_wall_us(const struct apply *a);
/* The microseconds by which the clock has been set forward since the latest restore, outages included. */
uint64_t restores_measure_clock_gain(const struct apply *a);
/* Was the cluster restored at LEVEL_RESTORES or later? */
bool restores_has_any(struct store_txn *store);

#endif /* STATEMACHINE_RESTORES_H */
