/* The limits on clients that all protocols share: requests a second, requests in progress, and buffered
 * bytes.  Refusals are static messages that name the option.  Loop thread only.
 *
 * A request beyond a limit gets 429 over HTTP, BUSY in the native protocol, RESOURCE_EXHAUSTED over gRPC,
 * or a failure for a Seata client, whose commits and rollbacks are never refused.  The same holds for a
 * body beyond a limit, except that a native or Seata connection is closed.  client-requests-per-s allows
 * a burst of one second's requests, sets `Retry-After: 1`, and exempts /livez, /readyz and /metrics.
 *
 * Some limits apply without any option.  A slow client does not delay others, but responses that it has
 * not read count towards http-body-mb, beyond which requests with large bodies get 503.  When
 * http-connections are open or file descriptors run out, the node still accepts a few connections for
 * those three paths.  Other requests on these connections get 503. */
#ifndef NODE_REQUEST_LIMITS_H
#define NODE_REQUEST_LIMITS_H

#include <stdbool.h>
#include <stdint.h>

struct client;
struct node;
struct principal;

/* Count a request of an address (NULL: one that is exempt).  NULL: it is within the limit. */
const char *request_admit_address(struct node *node, struct client *address);
/* The same for the identity of `p`, if it has one.  The request is in progress until `*identity`, which may
 * be NULL, is passed to request_release_identity(). */
const char *request_admit_identity(struct node *node, const struct principal *p, struct client **identity);
void request_release_identity(struct node *node, struct client *identity);

/* Bytes of a request or response in memory.  They count for their listener, address and identity. */
struct request_buffer {
    struct client *address, *identity; /* NULL: not counted */
    uint64_t held;
};
/* May `b` hold `size` bytes, while all buffers of its listener hold `total`? */
bool request_fits_listener(const struct node *node, uint64_t total, const struct request_buffer *b,
                           uint64_t size);
/* May its address and its identity hold that much?  NULL: yes. */
const char *request_check_buffer(struct node *node, const struct request_buffer *b, uint64_t size);
/* It holds `size` bytes from now on. */
void request_hold_buffer(struct node *node, uint64_t *total, struct request_buffer *b, uint64_t size);

#endif /* NODE_REQUEST_LIMITS_H */
