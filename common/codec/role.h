/* Who may do what: four roles, each of which may do all that those below it may, and what a
 * command, a query or a path asks for.
 *
 * A caller holds grants: a role in one namespace, or in all of them.  What a command touches says
 * which grants count (`enum reach`). */
#ifndef STATEMACHINE_ROLE_H
#define STATEMACHINE_ROLE_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

/* Numbers are stored and travel between nodes; never reused. */
enum role {
    ROLE_UNSET = 0,    /* nobody has said: nobody may */
    ROLE_PUBLIC = 1,   /* who has not logged in */
    ROLE_VIEWER = 2,   /* reads */
    ROLE_CLIENT = 3,   /* an application: begins and ends transactions, uses clocks and freezes */
    ROLE_OPERATOR = 4, /* mends transactions, keeps topics, takes back-ups */
    ROLE_ADMIN = 5     /* identities, members, registered databases and the catalogue with its SQL */
};

/* Which grants count. */
enum reach {
    REACH_NAMESPACE, /* it stays in the namespace of the request: a grant for that one, or for all */
    REACH_CLUSTER,   /* it touches what all namespaces share: a grant for all */
    REACH_ANY        /* it tells and changes nothing of a namespace: any grant */
};

/* What somebody must hold to do something. */
struct need {
    enum role role;
    enum reach reach;
};

/* Of one identity. */
#define SM_GRANTS_MAX       16
#define SM_TOKENS_MAX       8
#define SM_TOKEN_HASH_BYTES 32 /* SHA-256 */

/* "viewer", "client", "operator", "admin"; "public"; "none" for anything else. */
const char *role_name(enum role role);
/* The role of that name that can be granted; ROLE_UNSET: there is none. */
enum role role_by_name(struct assent_bytes name);

#endif /* STATEMACHINE_ROLE_H */
