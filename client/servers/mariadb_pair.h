/* Two private MariaDB servers, a primary and its read-only replica, that can exchange their roles.  Read-only
 * does not restrict root, so clients should use an account without global privileges. */
#ifndef SERVERS_MARIADB_PAIR_H
#define SERVERS_MARIADB_PAIR_H

#include <stdint.h>

#include "guard_server.h"

struct mariadb_pair {
    struct guard_server server[2];
    uint16_t port[2]; /* on 127.0.0.1 */
    int primary;      /* index of the writable server */
    /* A link to the primary's socket.  Like a DNS name it moves with the role, and existing connections stay
     * where they are. */
    char socket[128];
    bool replicates; /* private */
};

/* Start both on two free ports and wait until they answer.  `options`, which NULL ends, are further options
 * of both command lines; NULL: none.  Ends the program as guard_server_start() does. */
void mariadb_pair_start(struct mariadb_pair *pair, const uint16_t port[2], const char *const *options);
/* Run statements as root on one server, and end the program if they fail. */
void mariadb_pair_execute(struct mariadb_pair *pair, int server, const char *sql);
/* A planned switch-over without loss: the primary becomes read-only, the replica catches up and becomes
 * writable, and `socket` moves.  The old primary keeps the sessions that have written nothing; the next
 * switch-over ends them and makes it a replica first. */
void mariadb_pair_switch(struct mariadb_pair *pair);
/* From now on the primary acknowledges only what the replica has received. */
void mariadb_pair_synchronize(struct mariadb_pair *pair);
/* The replica receives nothing more. */
void mariadb_pair_cut(struct mariadb_pair *pair);
/* After the cut: kill the primary, and promote the replica once it has applied what it received.  It stays
 * without a replica of its own. */
void mariadb_pair_fail_over(struct mariadb_pair *pair);
void mariadb_pair_stop(struct mariadb_pair *pair);

#endif /* SERVERS_MARIADB_PAIR_H */
