/* What an address serves: its part of all that a node can be asked for.
 *
 * Each path and command belongs to one of the sets in config.h.  /livez, /readyz and the health of
 * Spring's actuator belong to all, because whoever sends clients to an address has to ask there. */
#ifndef NODE_SERVES_H
#define NODE_SERVES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "node/config/config.h"

/* The set of a command or query. */
uint8_t serves_command(uint32_t type, bool query);

/* Does an address with `sets` (0: all) serve `set` (0: of all addresses)?  False: `why` says what it
 * serves. */
bool serves_it(uint8_t sets, uint8_t set, char *why, size_t why_size);

/* Of `n` addresses the first that serves applications, else the first. */
uint32_t serves_first(const struct config_list *list);

#endif /* NODE_SERVES_H */
