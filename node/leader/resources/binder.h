/* Reports to the log which database a resource leads to (statemachine/binding.h).  These are the callbacks
 * `load_binding`, `bind` and `has_branches` of struct databases_config; `data` is the node. */
#ifndef NODE_BINDER_H
#define NODE_BINDER_H

#include "statemachine/binding.h"

bool binder_load(void *data, struct assent_bytes resource, struct sm_binding *out);
/* Only a leader proposes.  A report that is lost is repeated by the next request that sees the difference. */
bool binder_report(void *data, struct assent_bytes resource, uint64_t revision,
                   const struct sm_binding *found);
bool binder_has_branches(void *data, struct assent_bytes resource);

#endif /* NODE_BINDER_H */
