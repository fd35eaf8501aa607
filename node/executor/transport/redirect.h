/* A request after a redirect.
 *
 * Another origin (scheme, host and port) gets Content-Type and the headers that identify the call.  It gets
 * no other header of the user's, since any may hold a secret, and no signature. */
#ifndef NODE_REDIRECT_H
#define NODE_REDIRECT_H

#include "node/executor/transport/caller.h"

#define REDIRECT_URL_ROOM  (16 * 1024) /* longer targets are no URLs */
#define REDIRECT_WHY_BYTES 120

struct redirect {
    char url[REDIRECT_URL_ROOM];
    struct caller_header headers[CALLER_HEADERS_MAX];
    char why[REDIRECT_WHY_BYTES];
    bool elsewhere; /* it leads to another host, port or scheme */
};

/* Change `request`, which a `status` sent on to `location`: its URL and headers are `r`'s then.  False: the
 * location is no URL, and `r->why` says so. */
bool redirect_follow(struct redirect *r, struct caller_request *request, int status, const char *location);

#endif /* NODE_REDIRECT_H */
