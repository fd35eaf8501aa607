/* Values of named parameters out of a branch's payload, a JSON object. */
#ifndef NODE_PAYLOAD_H
#define NODE_PAYLOAD_H

#include <stdbool.h>

#include "node/databases/conn.h"

/* Find the member `name`.  Texts are decoded; numbers keep every digit and lose their
 * exponent; objects and lists stay JSON.  `out` holds memory for payload_free().  False:
 * `error` names the member and says what is wrong with it; there is nothing to free. */
bool payload_value(struct assent_bytes payload, struct assent_bytes name, struct conn_value *out,
                   char error[CONN_ERROR_BYTES_MAX]);
/* The same for one raw value of valid JSON, which is not null.  False: it cannot be represented. */
bool payload_decode(struct assent_bytes raw, struct conn_value *out);
/* Is the raw key, with its quotes, this name? */
bool payload_key_is(struct assent_bytes key, struct assent_bytes name);
void payload_free(struct conn_value *value);
/* The member as text, "" when there is none or it does not fit. */
void payload_text(struct assent_bytes payload, const char *name, char *out, size_t size);

#endif /* NODE_PAYLOAD_H */
