/* The commands that decide which database a resource leads to.  Open branches keep it where it is. */
#include <stdio.h>

#include "statemachine/resources/owner.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/delivery/broker.h"
#include "statemachine/transactions/delivery/outbox_table.h"

#define USER_BYTES_MAX 200

static int register_resource(struct apply *a)
{
    const struct assent_bytes name = arg_bytes(a->command, RESOURCE_PUT_RESOURCE);
    struct sm_resource old;
    char user[USER_BYTES_MAX];
    const bool known = resource_load(a->txn, name, &old);
    const bool converted = known && !bytes_equal(old.kind, arg_bytes(a->command, RESOURCE_PUT_KIND));
    if (converted && !arg_bool(a->command, RESOURCE_PUT_FORCE, false)) {
        const int rv = broker_check_unused(a, name);
        if (rv != ASSENT_OK)
            return rv;
    }
    const bool used = a->level >= LEVEL_BINDINGS && !(known && sm_resource_is_broker(&old)) &&
                      database_has_branches(a->txn, name, user, sizeof user);
    return resource_register(a, used ? user : NULL);
}

/* A new resource belongs to the request's namespace.  One that is registered again keeps its namespace, and
 * changes its sharing only if the request says so.  owner.h has the exceptions without a login. */
int resource_put(struct apply *a)
{
    const struct command *c = a->command;
    const struct assent_bytes name = arg_bytes(c, RESOURCE_PUT_RESOURCE), ns = c->session.ns;
    struct sm_resource old;
    struct owner owner = {.ns = ns};
    uint8_t ns_copy[NAMESPACE_BYTES_MAX];
    const bool authenticated = arg_bool(c, RESOURCE_PUT_AUTHENTICATED, false);
    const bool is_foreign =
        owner_load(a->txn, name, &owner) && ns.size > 0 && !owner_admits_namespace(&owner, ns);
    if (is_foreign && authenticated)
        return refuse(a, ASSENT_CONFLICT, "another namespace has a resource %.*s; choose another name",
                      (int)name.size, (const char *)name.base);
    if (owner.ns.size > 0) /* the registration writes to the store */
        owner.ns.base = memcpy(ns_copy, owner.ns.base, owner.ns.size);
    owner.shared_with = arg_bytes(c, RESOURCE_PUT_SHARED_WITH);
    const bool shares = arg_present(c, RESOURCE_PUT_SHARED_WITH);
    const bool has_tenant = ns.size > 0 || authenticated;
    const bool assigns =
        shares || (a->level >= LEVEL_RELEASE_0_6 && has_tenant && !resource_load(a->txn, name, &old));
    int rv = owner_check_sharing(a, owner.shared_with);
    if (rv == ASSENT_OK && assigns)
        rv = outbox_check_owner(a, name, &owner);
    if (rv == ASSENT_OK)
        rv = register_resource(a);
    if (rv == ASSENT_OK && assigns)
        owner_save(a->txn, name, &owner);
    else if (rv == ASSENT_OK && is_foreign)
        owner_delete(a->txn, name);
    return rv;
}

static void copy_field(const struct apply *a, uint32_t field, char out[BINDING_TEXT_BYTES_MAX + 1])
{
    const struct assent_bytes text = arg_bytes(a->command, field);
    if (text.size > 0)
        snprintf(out, BINDING_TEXT_BYTES_MAX + 1, "%.*s", (int)text.size, (const char *)text.base);
}

int resource_bind(struct apply *a)
{
    const struct assent_bytes name = arg_bytes(a->command, RESOURCE_BIND_RESOURCE);
    struct sm_binding bound, found = {.synchronous = arg_bool(a->command, RESOURCE_BIND_SYNCHRONOUS, false)};
    struct sm_resource resource;
    char user[USER_BYTES_MAX];
    if (!resource_load(a->txn, name, &resource))
        return resource_refuse_unknown(a, name);
    if (resource.revision != arg_uint(a->command, RESOURCE_BIND_REVISION, 0))
        return refuse(a, ASSENT_CONFLICT, "the resource has changed");
    copy_field(a, RESOURCE_BIND_IDENTITY, found.identity);
    copy_field(a, RESOURCE_BIND_LOCATION, found.location);
    copy_field(a, RESOURCE_BIND_ROLE, found.role);
    copy_field(a, RESOURCE_BIND_DATABASE, found.database);
    copy_field(a, RESOURCE_BIND_INSTANCE, found.instance);
    binding_load(a->txn, name, &bound);
    if (!sm_binding_matches(&bound, &found) && database_has_branches(a->txn, name, user, sizeof user))
        return refuse(a, ASSENT_CONFLICT, "%s has a branch in another database", user);
    binding_save(a->txn, name, &found);
    if (found.instance[0] != 0)
        failover_note_server(a, name, resource.revision, &found);
    codec_map(a->out, 0);
    return ASSENT_OK;
}

bool sm_resource_has_branches(struct sm *sm, struct assent_bytes resource)
{
    char user[USER_BYTES_MAX];
    return database_has_branches(sm_read(sm), resource, user, sizeof user);
}
