/* The CAs that outbound connections trust, parsed once and again when their file changes.
 *
 * libcurl caches CAs only when it is given no directory of them, and Debian's builds (7.88 and 8.14) name
 * both a file and a directory.  They parse the whole file for each connection, which takes about 30 ms.  So
 * libcurl is given none, and each connection receives the OpenSSL store that is kept here. */
#ifndef NODE_CALLER_TRUST_H
#define NODE_CALLER_TRUST_H

#include <stdbool.h>

struct trust;

/* Trust the CAs of this PEM file or, with NULL, those that libcurl would.  Reads nothing yet.  NULL: out of
 * memory. */
struct trust *trust_new(const char *file);
void trust_free(struct trust *t); /* NULL: nothing */
/* Make an SSL_CTX verify against them.  False: trust_file() cannot be read, or holds no certificate. */
bool trust_apply(struct trust *t, void *ssl_ctx);
const char *trust_file(const struct trust *t);

#endif /* NODE_CALLER_TRUST_H */
