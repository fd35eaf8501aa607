/* The functions behind the commands and queries of clocks.  Private to statemachine/. */
#ifndef STATEMACHINE_APPLY_CLOCKS_H
#define STATEMACHINE_APPLY_CLOCKS_H

#include "common/codec/commands/clocks.h"
#include "statemachine/shared/apply.h"

CLOCK_COMMANDS(DECLARE_APPLY_FUNCTION)
CLOCK_QUERIES(DECLARE_QUERY_FUNCTION)

/* The clock, object or node that a call without a name means. */
#define CLOCK_DEFAULT_NAME "default"
struct assent_bytes read_clock_name(struct apply *a, uint32_t field);
/* The clock that "default" means in the default namespace, which stamps timestamp events: its stored name,
 * and its value. */
struct assent_bytes lamport_name_default(const struct apply *a, struct store_key *k);
uint64_t lamport_default(struct apply *a);
void lamport_default_set(struct apply *a, uint64_t value);

#endif /* STATEMACHINE_APPLY_CLOCKS_H */
