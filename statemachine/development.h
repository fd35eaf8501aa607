/* The state of a development node, which `assentd dev` runs.
 *
 * COMMAND_TEST_WIPE with TEST_WIPE_DEVELOPMENT removes all transactions and idempotency keys, restores the
 * default retention, and marks the state for good.  Three rules then differ: messages and sagas may name a
 * broker that is not registered, outbox tables belong to all development nodes alike, and the time in an xid
 * does not count, because both the node and the test may have moved their clocks.
 *
 *   META  "development" -> nothing
 *
 * A move does not take the mark along, and a backup that has it cannot be restored. */
#ifndef STATEMACHINE_DEVELOPMENT_H
#define STATEMACHINE_DEVELOPMENT_H

#include "statemachine/statemachine.h"

#define SM_DEVELOPMENT_KEY "development"

bool sm_is_development(struct sm *sm);
/* The elapsed time of the next call or timeout, INT64_MAX if there is none.  Timers that only remove what
 * has expired do not count. */
int64_t sm_find_deadline_us(struct sm *sm);
/* Does a transaction wait for the conclusion of its caller? */
bool sm_awaits_conclusion(struct sm *sm);

#endif /* STATEMACHINE_DEVELOPMENT_H */
