/* POST /batch: several requests in one.  Each member is a request of its own, which is decoded, limited,
 * proposed or forwarded, retried and timed out like any other.  All begin in the same iteration of the loop,
 * so they share a message to the leader and an entry of the log. */
#ifndef NODE_API_HTTP_REQUEST_BATCH_H
#define NODE_API_HTTP_REQUEST_BATCH_H

#include "node/api/http/request_http.h"

extern const struct field request_batch_fields[];

/* On any thread: decode the members from the arguments in `r->tools`, which have been read but not written.
 * Fails with a message in `tools.why` if the batch itself is invalid; an invalid member keeps its error for
 * its own response.  After success, one of the next two functions must follow. */
[[nodiscard]] int request_batch_decode(struct request *r, const struct request_input *input);
/* On the loop: begin the members in their order.  `r` ends when the last one has ended. */
void request_batch_begin(struct request *r);
void request_batch_drop(struct request *r);

#endif /* NODE_API_HTTP_REQUEST_BATCH_H */
