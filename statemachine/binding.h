/* Which database a resource leads to.  An address does not say that: it changes in a failover, and the same
 * one may lead elsewhere later.  The leader reads these facts on its connections and reports them with
 * COMMAND_RESOURCE_BIND.  While an unfinished transaction uses the resource, the binding cannot change to
 * another database, and the leader calls no branch there.
 *
 * META  "binding/" name -> struct sm_binding
 *
 * The facts are a random identity in the table assent_database and, on PostgreSQL, the location: a
 * database with the same system identifier and OID also counts as the same one.  The identity is stored
 * with the first branch or by `resource test`, or when the leader first connects to a PostgreSQL database
 * with open branches.  GET /api/v1/resource/{resource}/kind returns `identity` and `location`, with which
 * a library can compare its own connection.
 *
 * A resource without open branches may move freely.  With open branches:
 *   - `resource add` gets 409 CONFLICT for another `database`, for a change between PostgreSQL and
 *     another kind, and for another `address` before the database has been identified;
 *   - if the address leads to the same database, as after a failover, the branches continue;
 *   - if it leads to another one, calls and `resource test` fail until the address is corrected. */
#ifndef STATEMACHINE_BINDING_H
#define STATEMACHINE_BINDING_H

#include "common/codec/commands/admin.h"
#include "statemachine/statemachine.h"

/* An empty text is not known. */
struct sm_binding {
    /* A random number in a table of the database.  It survives replication and upgrades. */
    char identity[BINDING_TEXT_BYTES_MAX + 1];
    /* What the server calls the database.  It survives the loss of that table. */
    char location[BINDING_TEXT_BYTES_MAX + 1];
    /* The names that the server uses, which a pooler may have translated. */
    char role[BINDING_TEXT_BYTES_MAX + 1], database[BINDING_TEXT_BYTES_MAX + 1];
    bool synchronous; /* commits wait for a standby */
    /* The server process, which is another one after a restart or failover (failover.h). */
    char instance[BINDING_TEXT_BYTES_MAX + 1];
    bool tracks_instance; /* the feature level allows for that */
};

/* All empty if the resource has none. */
void sm_binding_load(struct sm *sm, struct assent_bytes resource, struct sm_binding *out);
/* Is `found` the bound database?  Any database is, until one has been identified. */
bool sm_binding_matches(const struct sm_binding *bound, const struct sm_binding *found);
/* Does an unfinished transaction have a branch at the resource?  It may take some milliseconds. */
bool sm_resource_has_branches(struct sm *sm, struct assent_bytes resource);

#endif /* STATEMACHINE_BINDING_H */
