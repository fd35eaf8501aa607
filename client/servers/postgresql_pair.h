/* Two private PostgreSQL servers, a primary and its streaming standby, with failover.
 *
 *     start --> follow --> [cut] --> fail_over --> follow --> ...
 *
 * Every function waits until it has taken effect, and ends the program if it cannot. */
#ifndef SERVERS_POSTGRESQL_PAIR_H
#define SERVERS_POSTGRESQL_PAIR_H

#include "guard_server.h"

struct postgresql_pair {
    struct guard_server server[2];
    int primary; /* index of the writable server */
    /* A link to the folder of the primary's socket.  Like a DNS name it moves with the role. */
    char socket[128];
    const char *const *options; /* private */
};

/* Start the primary.  `options`, which NULL ends, are further options of both command lines and are borrowed
 * until the stop; NULL: none. */
void postgresql_pair_start(struct postgresql_pair *pair, const char *const *options);
/* Run statements as the superuser "guard" in the database "postgres" of one server. */
void postgresql_pair_execute(struct postgresql_pair *pair, int server, const char *sql);
/* Make the other server a standby of the running primary, from a new base backup.  `synchronous`: until the
 * next failover the primary acknowledges only what the standby has. */
void postgresql_pair_follow(struct postgresql_pair *pair, bool synchronous);
/* Let the standby catch up, then stop replication: the failover loses whatever the primary writes later. */
void postgresql_pair_cut(struct postgresql_pair *pair);
/* Kill the primary, promote the standby and move `socket`. */
void postgresql_pair_fail_over(struct postgresql_pair *pair);
void postgresql_pair_stop(struct postgresql_pair *pair);

#endif /* SERVERS_POSTGRESQL_PAIR_H */
