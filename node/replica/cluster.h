/* The cluster identity that this node reports, and the check of the one that a request expects. */
#ifndef NODE_REPLICA_CLUSTER_H
#define NODE_REPLICA_CLUSTER_H

#include <stddef.h>

#include "common/cluster_identity.h"

struct node;

/* Once it is known, it never changes in this process, so one check at a request's arrival is enough. */
struct cluster_identity cluster_get_identity(struct node *node);

/* `identity` and `generation` come from the client; NULL or empty: it accepts any.  Returns ASSENT_OK,
 * or with a message in `why` ASSENT_INVALID, ASSENT_FOREIGN, or ASSENT_NO_LEADER if this node cannot tell
 * yet. */
int cluster_check_request(struct node *node, const char *identity, const char *generation, char *why,
                          size_t why_size);

#endif /* NODE_REPLICA_CLUSTER_H */
