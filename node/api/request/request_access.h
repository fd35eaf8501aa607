/* Authorization of commands and queries, and what their results may show: the rules that all protocols
 * share.  Requests of request.h pass through them; the native protocol calls them itself. */
#ifndef NODE_REQUEST_ACCESS_H
#define NODE_REQUEST_ACCESS_H

#include "node/security/access/principal.h"

struct node;
struct seal;

/* Check that the credentials of `p` still hold, and that it has the role for an encoded command or query.
 * Otherwise UNAUTHENTICATED or FORBIDDEN, with a message in `why`.  Loop thread only. */
int request_authorize(struct node *node, struct principal *p, struct assent_bytes bytes, bool query,
                      char *why, size_t why_size);

/* Add what a command records of a caller that has logged in: a transaction its application, a
 * registration that it has a tenant, and a clock's command that the role is not for all namespaces.  `*bytes`
 * may become a copy; gives its memory to free(), else NULL. */
void *request_add_caller(const struct principal *p, struct assent_bytes *bytes);

/* The namespace that holds the idempotency key of a request that names none and needs none: the default one
 * if `p` is a client there, or else one of its own.  Borrowed from `p`. */
struct assent_bytes request_find_key_namespace(const struct principal *p);

/* Must the result of an encoded command or query be concealed (codec/conceal.h) for this caller? */
bool request_conceals_result(const struct principal *p, struct assent_bytes bytes, bool query);

/* What decrypts the result of a command or query for its caller. */
struct request_reader {
    const struct seal *keys; /* NULL: there are none, or not for this caller */
    bool acts;               /* a program acts on the values, so it must not get a placeholder */
    bool conceals;           /* request_conceals_result() */
    char ns[NAMESPACE_BYTES_MAX + 1];
};
struct request_reader request_make_reader(const struct node *node, const struct principal *p,
                                          struct assent_bytes bytes, bool query);
/* UNKNOWN_OUTCOME, with a sentence in `why`, if the reader would act on a placeholder.  `lacking` is the
 * result of seal_open_tree().  The command has run, and another node can give its result. */
int request_check_keys(const struct request_reader *reader, uint32_t lacking, char *why, size_t why_size);

#endif /* NODE_REQUEST_ACCESS_H */
