/* A plain HTTP request as one text, the same bytes that libcurl sends. */
#ifndef NODE_LEAN_REQUEST_H
#define NODE_LEAN_REQUEST_H

#include "node/executor/caller.h"

/* A URL's parts; borrowed from its text. */
struct lean_url {
    struct assent_bytes authority; /* host and port as they stand */
    struct assent_bytes host;      /* without brackets */
    struct assent_bytes target;    /* path and query */
    uint16_t port;
};

/* Zero it first.  The text is used again by the next request. */
struct lean_request {
    char *text; /* the URL and a zero byte, then what is sent */
    size_t room, sent_at, fields_at, body_at, size;
    uint32_t n_fields; /* headers that were asked for */
    bool get;
};

/* False: not http://, or something libcurl would write in another way than it stands. */
bool lean_url_split(struct assent_bytes url, struct lean_url *out);
/* False: a header that changes what is sent beyond its own line, a bad one, or no memory. */
bool lean_request_make(struct lean_request *r, const struct lean_url *url,
                       const struct caller_request *request);
/* The request again as it was asked for; its bytes are borrowed from `r`. */
void lean_request_read(const struct lean_request *r, struct caller_request *request,
                       struct caller_header headers[CALLER_HEADERS_MAX]);
/* It was answered: a large text is freed, others wait for the next request. */
void lean_request_rest(struct lean_request *r);
void lean_request_close(struct lean_request *r);

#endif /* NODE_LEAN_REQUEST_H */
