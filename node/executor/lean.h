/* Plain HTTP calls without libcurl: the short way of a caller.
 *
 * It takes calls to http:// hosts whose address is known: an address, or a name that libcurl has resolved
 * and reached within the life of a connection.  Whatever is rare goes on by libcurl: a host that cannot be
 * reached, redirects, unknown encodings, answers the parser does not take.  So does, on a new connection, a
 * request whose kept connection ended before an answer began.  What a caller's user sees is the same both
 * ways.  All on the loop thread. */
#ifndef NODE_LEAN_H
#define NODE_LEAN_H

#include "node/executor/caller.h"

struct lean;

/* `connection_s`: life of a connection.  What `networks` (borrowed; may be NULL) refuse is libcurl's, and
 * refused there.  Returns ASSENT_NOMEM. */
int lean_open(struct lean **lean, uv_loop_t *loop, uint32_t connection_s, const struct networks *networks);
/* Calls under way are dropped.  `cb` fires when no handle is left, perhaps at once; then `lean` is gone. */
void lean_close(struct lean *lean, void (*cb)(void *data), void *data);
/* Take the call; false: it is one for libcurl.  Copies `request`. */
bool lean_start(struct lean *lean, struct caller_call *call, const struct caller_request *request);
/* Forget a call that lean_start() took: `call->lean` is NULL then. */
void lean_drop(struct caller_call *call);
/* libcurl has just connected to this address for this URL, and got an answer. */
void lean_learn(struct lean *lean, const char *url, const char *address);

#endif /* NODE_LEAN_H */
