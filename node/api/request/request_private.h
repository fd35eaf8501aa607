/* What the files of this folder share. */
#ifndef NODE_REQUEST_PRIVATE_H
#define NODE_REQUEST_PRIVATE_H

#include <string.h>

#include "node/api/request/request.h"

static const struct assent_bytes nothing = {NULL, 0};

/* ---- request.c ---- */

void request_tick(struct request *r);
void request_abandon(struct request *r, int code);

/* ---- request_list.c ---- */

void requests_add(struct requests *rs, struct request *r);
/* Does nothing if the request is not in the list. */
void requests_remove(struct requests *rs, struct request *r);
/* Retry the held requests after so long at the latest. */
void requests_advance_timer(struct requests *rs, uint64_t due_in_ms);

/* ---- request_step.c ---- */

/* Seal the command in the next form that an earlier attempt may have had: with the previous key, or with
 * the other binding to its namespace.  False: no form is left. */
bool request_reseal(struct request *r);
/* Decrypt the secret fields of the result, if the caller may read them.  Fails as request_check_keys(). */
int request_open_result(const struct request *r, struct assent_bytes bytes, struct codec_arena *arena,
                        const struct codec_node *data, char why[ARGUMENT_WHY_MAX]);

/* ---- request_page.c ---- */

/* The result is an empty page that has a next one: the step is now to look at that.  False: it is an
 * answer. */
bool request_look_on(struct request *r, const struct codec_node *data);

/* ---- request_large.c ---- */

/* Let the worker write the answer from r->result; request_rendered() follows.  False: it does not. */
bool request_render_later(struct request *r);
/* Write the answer from the data of a result. */
void request_render(struct request *r, const struct codec_node *data);
void request_rendered(struct request *r);

#endif /* NODE_REQUEST_PRIVATE_H */
