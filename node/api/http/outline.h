/* The outline of a request's body is the same text with `0` in place of each payload.
 *
 * Payloads are passed on as they were written, so the tree of the body needs none of their values.  Parsing
 * them one at a time, and refusing oversized ones and lists unparsed, bounds the memory of a request. */
#ifndef NODE_API_HTTP_OUTLINE_H
#define NODE_API_HTTP_OUTLINE_H

#include "common/codec/command.h"

/* Turn a copy of a body into its outline; `flags` are jansson's.  NOMEM; or, with a message, MALFORMED for a
 * payload that is not JSON, and INVALID or TOO_LARGE for a field that exceeds its limit. */
int outline_body(char *text, size_t size, const struct field *fields, size_t flags, bool checks_payloads,
                 char *why, size_t why_size);

#endif /* NODE_API_HTTP_OUTLINE_H */
