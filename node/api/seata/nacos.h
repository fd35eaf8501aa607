/* Registration with Nacos, where Seata's clients with `registry.type=nacos` look for their coordinator.
 *
 * Each node registers itself as an ephemeral instance, and sends heartbeats while it is serving
 * (seata_members.h).  Nacos would take 15 seconds to notice a dead node, so every survivor removes it as soon
 * as their link breaks.  A node that was removed wrongly registers again with its next heartbeat.  A node
 * that is asked to stop removes itself.
 *
 * Two coordinators under one name have two lock tables, so a node does not register while the list has a
 * usable instance of another.  If one appears later, the node reports it but stays: leaving would strand its
 * open transactions.
 *
 * A node registers about a second after the other coordinator's last server has left.  It uses the HTTP
 * API of Nacos 1 and 2, or that of Nacos 3; call-allow, call-deny and call-proxy apply. */
#ifndef NODE_SEATA_NACOS_H
#define NODE_SEATA_NACOS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct caller_config;
struct config;
struct nacos;
struct seata;

/* `*out` is NULL without --seata-nacos; the other functions accept that.  INVALID: `err` has a message. */
int nacos_open(struct nacos **out, struct seata *seata, const struct caller_config *caller, char *err,
               size_t err_size);
/* Would nacos_open() accept the options, with `listener` as the address of --seata?  False: see `err`. */
bool nacos_check_config(const struct config *config, const char *listener, char *err, size_t err_size);
/* It is gone when the loop has run empty. */
void nacos_close(struct nacos *nacos);

/* May Nacos list this node, and has the node not given up removing itself? */
bool nacos_is_listed(const struct nacos *nacos);
/* The loop time at which that was last true; 0: never. */
uint64_t nacos_get_listed_ms(const struct nacos *nacos);

#endif /* NODE_SEATA_NACOS_H */
