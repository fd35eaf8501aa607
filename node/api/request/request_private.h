/* What request.c and request_decode.c share. */
#ifndef NODE_REQUEST_PRIVATE_H
#define NODE_REQUEST_PRIVATE_H

#include <string.h>

#include "node/api/request/request.h"

static const struct assent_bytes nothing = {NULL, 0};

/* Move, asserted against the table; keeps the count of held ones. */
void request_move(struct request *r, enum request_state to);
/* Find the route, read the arguments, encode.  ASSENT_OK, or an operating error with a sentence
 * in the arguments' `why`. */
int request_decode(struct request *r, const struct request_input *input);
/* The command with the key before (seal_command.h), once.  False: there is nothing to try. */
bool request_reseal(struct request *r);
/* The keys that open what the answer shows; NULL: there are none, or not for who asks. */
const struct seal *request_keys(const struct request *r);
/* The door whose path it is; NULL: it is a native one. */
const struct request_door *request_door_of(const struct request *r, const struct request_input *input,
                                           struct assent_bytes path);
/* Path and query of r->uri. */
void request_split(const struct request *r, struct assent_bytes *path, struct assent_bytes *query);

/* ---- request_page.c ---- */

/* The result is an empty page that has a next one: the step is now to look at that.  False: it is an
 * answer. */
bool request_look_on(struct request *r, const struct codec_node *data);

/* ---- request_large.c ---- */

/* Is that work for the worker? */
bool request_is_large(const struct request *r, const struct request_input *input);
/* Let the worker decode it; request_decoded() follows.  An operating error: it does not. */
int request_decode_later(struct request *r, const struct request_input *input);

/* Let the worker write the answer from r->result; request_rendered() follows.  False: it does not. */
bool request_render_later(struct request *r);
/* Write the answer from the data of a result. */
void request_render(struct request *r, const struct codec_node *data);
void request_rendered(struct request *r);

/* What comes after request_decode(), which gave `status` and `why`. */
void request_decoded(struct request *r, int status, const char *why);

#endif /* NODE_REQUEST_PRIVATE_H */
