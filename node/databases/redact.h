/* Error messages of databases without the values that they quote.  With encryption at rest the parameters of
 * a branch are secret, while its errors are stored and logged in plain text. */
#ifndef NODE_REDACT_H
#define NODE_REDACT_H

#include "node/databases/conn.h"

/* The error of `a` itself if it cannot quote a value; otherwise a replacement, written to `out`. */
const char *redact_error(const struct conn_answer *a, char out[CONN_ERROR_BYTES_MAX]);

#endif /* NODE_REDACT_H */
