/* What the two ways of a call share: caller.c and lean.c, and both caller_answer.c. */
#ifndef NODE_CALLER_PRIVATE_H
#define NODE_CALLER_PRIVATE_H

#include "node/executor/caller.h"

/* A piece of the decoded answer.  False: it is more than CALLER_BODY_MAX (`call->total` says so), or there is
 * no memory. */
bool caller_piece(struct caller_call *call, const char *data, size_t size);
/* A header or trailer of the answer, with the end of its line: is it a word of gRPC? */
void caller_line(struct caller_call *call, const char *line, size_t size);
/* The call is over: its callback fires, and may free it.  `failure`: why there is no complete answer, NULL
 * when there is one; `of_request`: that says nothing of the host. */
void caller_finish(struct caller_call *call, int status, const char *failure, bool of_request);

/* What has happened to a call before libcurl gets it. */
struct caller_past {
    bool fresh;           /* its connection had ended: take a new one */
    int redirect;         /* status of the redirect that led to `location`; 0: none */
    const char *location; /* as the answer had it */
};
/* Make the call by libcurl; copies `request`.  ASSENT_INVALID (`call->message` may say why), ASSENT_NOMEM: it
 * was not begun. */
int caller_transfer(struct caller_call *call, const struct caller_request *request,
                    const struct caller_past *past);

#endif /* NODE_CALLER_PRIVATE_H */
