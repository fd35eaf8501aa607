/* The leader checks businessData against the parameters of its business type; codec/parameters.h says why. */
#ifndef NODE_BUSINESS_CHECK_H
#define NODE_BUSINESS_CHECK_H

#include <stddef.h>

#include "common/codec/codec.h"

struct seal;
struct sm;

/* Does `data` match the declared `parameters`?  False: `why` names the member and the rule, never a value.
 * `secret`: nor the name of a member that is not declared. */
bool business_check_data(const struct codec_node *parameters, struct assent_bytes data, bool secret,
                         char *why, size_t why_size);

/* Write the BUSINESS_EXECUTE in `bytes` to `out` with the verdict added, or nothing if its type declares no
 * parameters.  `seal` may be NULL.  BUSY: this node lacks the key of the data; TOO_LARGE; NOMEM.
 * Then `*why` is a static error message or NULL. */
int business_check_command(struct sm *sm, const struct seal *seal, struct assent_bytes bytes,
                           struct codec_writer *out, const char **why);

#endif /* NODE_BUSINESS_CHECK_H */
