/* The gRPC door: HTTP/2 on the node's loop, by nghttp2, in clear text or over TLS.
 *
 *   socket --> grpc.c --> nghttp2 --> grpc_stream.c --> grpc_call.c --> request.c, and back
 *
 * The door knows calls, messages and statuses, and no service but two: health and reflection.  What any other
 * path means is the business of a `struct request_door`, as on HTTP. */
#ifndef NODE_GRPC_H
#define NODE_GRPC_H

#include <stddef.h>
#include <stdint.h>

struct grpc;
struct node;
struct request_door;

struct grpc_metrics {
    uint64_t accepted, refused, slow_closed; /* connections */
    uint64_t malformed;                      /* connections closed because they did not speak HTTP/2 */
    uint64_t calls, failed;                  /* that ended; of these, not with OK */
    uint32_t connections, in_flight;         /* now */
};

/* Bind every --dtm-grpc.  `doors` end with NULL and are static. */
int grpc_open(struct grpc **grpc, struct node *node, const struct request_door *const *doors, char *err,
              size_t err_size);
/* Of listener `i`, with its real port; NULL: there are fewer. */
const char *grpc_address_at(const struct grpc *grpc, uint32_t i);
/* Accept connections from now on. */
void grpc_serve(struct grpc *grpc);

/* End of the turn: write what gathered. */
void grpc_turn(struct grpc *grpc);

/* Accept neither connections nor calls any more; clients are told to go elsewhere. */
void grpc_quiesce(struct grpc *grpc);
/* Calls under way, and connections with something to write. */
uint32_t grpc_busy(const struct grpc *grpc);
/* Write what can be written, close every connection; `grpc` is gone when the loop has run empty. */
void grpc_close(struct grpc *grpc);

void grpc_metrics(const struct grpc *grpc, struct grpc_metrics *out);

#endif /* NODE_GRPC_H */
