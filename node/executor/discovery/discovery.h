/* gRPC calls to service URLs (common/codec/service_url.h): finds the service's instances and calls them in
 * turn.
 *
 * A call that no instance has received yet moves on to the next one, within its timeout.  Instances that
 * did not respond are passed over for a few seconds.  The list from etcd is renewed in the background while
 * the service is in use, and stays valid while etcd fails.  Every connection is the caller's, so its network
 * rules apply to etcd and to each instance. */
#ifndef NODE_DISCOVERY_H
#define NODE_DISCOVERY_H

#include "node/executor/discovery/discovery_config.h"
#include "node/executor/transport/caller.h"

struct discovery;
struct discovery_call;

/* As caller_cb.  `http` is NULL if no instance was called; `error` says why.  The call is freed on return. */
typedef void (*discovery_cb)(void *data, struct caller_call *http, int status, const char *error);

/* Borrows the caller and the strings of `config`. */
struct discovery *discovery_open(uv_loop_t *loop, struct caller *caller,
                                 const struct discovery_config *config);
/* After all calls have ended or were dropped, and before the caller is closed. */
void discovery_close(struct discovery *d);

/* Copies `request`, whose URL is a service URL.  Returns NULL, and `cb` fires exactly once, later, unless the
 * call is dropped; or else the reason, which is borrowed until the next start. */
const char *discovery_start(struct discovery *d, struct discovery_call **call,
                            const struct caller_request *request, discovery_cb cb, void *data);
void discovery_drop(struct discovery_call *call);

#endif /* NODE_DISCOVERY_H */
