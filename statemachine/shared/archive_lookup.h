/* What queries add to a lookup (statemachine/lookup.h).  Private to statemachine/. */
#ifndef STATEMACHINE_ARCHIVE_LOOKUP_H
#define STATEMACHINE_ARCHIVE_LOOKUP_H

#include "statemachine/lookup.h"
#include "statemachine/shared/apply.h"

/* The result may be incomplete.  `field` is the query's argument `archive`, which can forbid the lookup.
 * Returns the lookup, or NULL if there will be none. */
struct sm_lookup *lookup_request(const struct apply *a, uint32_t field);
/* The page gets one more row. */
void lookup_add_row(const struct apply *a, int64_t place, uint32_t number);
/* Does the archive hold an unbroken run of the audit log, and is it known what restores have undone? */
bool lookup_has_whole_audit(struct store_txn *store);

#endif /* STATEMACHINE_ARCHIVE_LOOKUP_H */
