/* From a row of an outbox table to the command that submits it.  The row passes the same checks as an HTTP
 * request, and its secrets are encrypted likewise. */
#ifndef NODE_OUTBOX_MESSAGE_H
#define NODE_OUTBOX_MESSAGE_H

#include "node/leader/outbox/relay.h"

/* A relay_encode_fn. */
int outbox_message_encode(struct node *node, const struct sm_outbox *outbox, const struct assent_bytes *cells,
                          struct assent_bytes after, bool may_have_run, struct codec_writer *out,
                          char why[OUTBOX_ERROR_BYTES]);

#endif /* NODE_OUTBOX_MESSAGE_H */
