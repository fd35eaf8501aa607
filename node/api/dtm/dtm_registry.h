/* Registration in etcd, where go-zero's and Kratos's clients look for DTM (option dtm-register).
 *
 * Each node keeps one key under a lease, which it renews while it knows a leader and revokes when it stops.
 * The key names the cluster.  Clients spread their requests over all entries, so a node does not register
 * while another coordinator has one.  If one appears later, the node reports it but stays: leaving would
 * strand its open transactions.
 *
 * The lease lasts 10 seconds.  The key is NAME/assent-CLUSTER-NODE, for Kratos below /microservices/. */
#ifndef NODE_DTM_REGISTRY_H
#define NODE_DTM_REGISTRY_H

#include <stdbool.h>
#include <stddef.h>

struct caller_config;
struct config;
struct dtm_registry;
struct node;

/* `listener` is the bound address of dtm-grpc.  `*out` is NULL without dtm-register; the other functions
 * accept that.  INVALID: `err` has a message. */
int dtm_registry_open(struct dtm_registry **out, struct node *node, const char *listener,
                      const struct caller_config *caller, char *err, size_t err_size);
/* Would dtm_registry_open() accept the options?  False: `err` has a message. */
bool dtm_registry_check_config(const struct config *config, const char *listener, char *err, size_t err_size);
/* Has a stopping node yet to revoke its lease? */
bool dtm_registry_is_busy(const struct dtm_registry *registry);
/* It is gone when the loop has run empty. */
void dtm_registry_close(struct dtm_registry *registry);

#endif /* NODE_DTM_REGISTRY_H */
