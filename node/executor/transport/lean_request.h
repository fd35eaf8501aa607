/* An HTTP/1.1 request as one text, the same bytes that libcurl sends. */
#ifndef NODE_LEAN_REQUEST_H
#define NODE_LEAN_REQUEST_H

#include "node/executor/transport/caller.h"

/* A URL's parts; borrowed from its text. */
struct lean_url {
    struct assent_bytes authority; /* host and port as they stand */
    struct assent_bytes host;      /* without brackets */
    struct assent_bytes target;    /* path and query */
    uint16_t port;
};

/* Zero it first. */
struct lean_request {
    char *text;
    size_t size;
};

/* False: not http:// or https://, or something libcurl would write in another way than it stands. */
bool lean_url_split(struct assent_bytes url, struct lean_url *out);
/* False: a header that changes what is sent beyond its own line, a bad one, or no memory. */
bool lean_request_make(struct lean_request *r, const struct lean_url *url,
                       const struct caller_request *request);
void lean_request_close(struct lean_request *r);

#endif /* NODE_LEAN_REQUEST_H */
