/* A private PgBouncer in transaction mode, with its default options otherwise. */
#ifndef SERVERS_POOLER_H
#define SERVERS_POOLER_H

#include "guard_server.h"

/* Start one for all databases of the PostgreSQL server whose socket is in the folder `server`.  Clients
 * connect to `pooler->socket` as they would to the server's; it may not answer yet.  `users`, which NULL
 * ends, log in without a password.  `database`: further parameters of its [databases] entry; `settings`:
 * further lines of [pgbouncer]; both may be "".
 *
 * Ends the program as guard_server_start() does.  The other functions of guard_server.h apply. */
void pooler_start(struct guard_server *pooler, const char *server, const char *const *users,
                  const char *database, const char *settings);

#endif /* SERVERS_POOLER_H */
