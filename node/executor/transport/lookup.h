/* One call of the system's resolver, on a thread of its own.
 *
 * It cannot be interrupted and may take half a minute.  libuv's pool is not used: a few silent lookups would
 * occupy it, and a loop cannot close before they end. */
#ifndef NODE_LOOKUP_H
#define NODE_LOOKUP_H

#include <uv.h>

#include "node/executor/transport/networks.h"

struct lookup;

/* `found` is borrowed until return.  If it is empty, `missing` tells a name that does not exist from a
 * resolver that has failed.  The lookup is gone afterwards. */
typedef void (*lookup_cb)(void *data, const struct networks_addresses *found, bool missing);

/* Copies `host`, which may be an IPv6 address in brackets.  `cb` fires later, on the loop.  NULL: there is no
 * memory or no thread. */
struct lookup *lookup_start(uv_loop_t *loop, const char *host, lookup_cb cb, void *data);
/* `cb` never fires.  The thread frees what it holds when the resolver returns. */
void lookup_cancel(struct lookup *lookup);

#endif /* NODE_LOOKUP_H */
