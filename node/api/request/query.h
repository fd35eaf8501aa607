/* Runs a query on this node, for every protocol.  Its caller has waited for a read index if it needs one.
 *
 *     authorize --> an outbox table --> authorize --> the state --> the archive
 *                   for a row's xid                                 if the result may be incomplete
 *
 * It authorizes after each wait, which may have applied a revocation.  Loop thread only. */
#ifndef NODE_API_REQUEST_QUERY_H
#define NODE_API_REQUEST_QUERY_H

#include "node/security/access/principal.h"

struct archive_read;
struct node;
struct outbox_lookup;
struct query;

/* Call query_advance() again before returning. */
typedef void (*query_cb)(struct query *q);

/* Embed it.  All that it points to is borrowed until it has ended. */
struct query {
    void *data;
    struct node *node;
    struct principal *principal;
    struct assent_bytes bytes;
    bool reads_outbox, reads_archive;
    query_cb cb;
    /* Once it has ended, and until query_release(): with ASSENT_OK the encoded result, else a message. */
    int status;
    struct assent_bytes result;
    bool holds_state; /* the result comes from the state */
    /* private; zero at first */
    struct outbox_lookup *lookup;
    struct archive_read *archive;
};

/* True: it has ended; use its result and call query_release().  `why` is space for a message.  False: it
 * waits for a database, and `cb` fires later. */
[[nodiscard]] bool query_advance(struct query *q, char *why, size_t why_size);
/* Until then the result may be borrowed from the state, so nothing else may call node_sm_enter(). */
void query_release(struct query *q);
/* End a wait; `cb` does not fire.  Returns the error of a query that has waited too long. */
int query_cancel(struct query *q);

#endif /* NODE_API_REQUEST_QUERY_H */
