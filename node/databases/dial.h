/* Connects to the writable server among the addresses of a resource.
 *
 * Attempts overlap as in RFC 8305 (Happy Eyeballs): the next address is tried when the previous one fails,
 * is read-only, or has been silent for DIAL_STAGGER_MS.  The first writable connection wins and the others
 * are closed.  The caller limits the total time.
 *
 * The addresses are tried for each new connection, and when a call finds its server read-only. */
#ifndef NODE_DIAL_H
#define NODE_DIAL_H

#include "node/databases/conn.h"

#define DIAL_STAGGER_MS 250

struct dial;

/* Fires once, later, unless the dial is closed first.  `conn`: a writable connection, or a read-only one if
 * no address gave better; it belongs to the dial.  NULL: `answer` says why there is none. */
typedef void (*dial_cb)(void *owner, struct conn *conn, const struct conn_answer *answer);

/* Is `servers` a comma-separated list of host:port, [v6]:port or absolute paths? */
bool dial_validate(const char *servers);
/* Start to connect to `target->servers`, which must be valid.  Copies `target`, whose `server` is the one to
 * try first, if it is still among them; the winner is written there, so `target` must outlive the dial.
 * `gone` fires once after dial_close(), when no handle is left.  NULL: no memory. */
struct dial *dial_start(uv_loop_t *loop, const struct conn_driver *driver, struct conn_target *target,
                        dial_cb cb, void (*gone)(void *owner), void *owner);
/* The most informative error of the addresses that have answered so far; "": none. */
const char *dial_error(const struct dial *dial);
/* Close the connection, or give up connecting.  `leaving`: as in struct conn. */
void dial_close(struct dial *dial, bool leaving);

#endif /* NODE_DIAL_H */
