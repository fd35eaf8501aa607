/* From the bytes of an HTTP request to its command or query.  Private to request_http.c. */
#ifndef NODE_REQUEST_DECODE_H
#define NODE_REQUEST_DECODE_H

#include "node/api/http/request_http.h"

/* Find the route, read the arguments, encode.  ASSENT_OK, or an operating error with a sentence
 * in the arguments' `why`. */
int request_decode(struct request *r, const struct request_input *input);
/* The door whose path it is; NULL: it is a native one. */
const struct request_door *request_door_of(const struct request *r, const struct request_input *input,
                                           struct assent_bytes path);
/* Path and query of r->uri. */
void request_split(const struct request *r, struct assent_bytes *path, struct assent_bytes *query);

#endif /* NODE_REQUEST_DECODE_H */
