/* Unregistering a resource that neither the archive nor a transaction uses. */
#include "statemachine/resources/resource.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/audit.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/delivery/broker.h"
#include "statemachine/transactions/delivery/outbox_table.h"

int resource_remove(struct apply *a)
{
    struct assent_bytes name = arg_bytes(a->command, RESOURCE_REMOVE_RESOURCE);
    struct sm_resource there;
    char who[200];
    if (!resource_load(a->txn, name, &there))
        return resource_refuse_unknown(a, name);
    if (archive_uses_resource(a->txn, name))
        return refuse(a, ASSENT_CONFLICT, "the archive uses it; disable the archive first");
    const bool force = arg_bool(a->command, RESOURCE_REMOVE_FORCE, false);
    const int rv = force ? ASSENT_OK : broker_check_unused(a, name);
    if (rv != ASSENT_OK)
        return rv;
    if (a->level >= 4 && !force && !sm_resource_is_broker(&there) &&
        database_used(a->txn, name, who, sizeof(who)))
        return refuse(a, ASSENT_CONFLICT, "%s uses it; `force` removes it all the same", who);
    if (!force) /* the leader has found them empty; else it reports them until an operator removes them */
        outbox_unregister_tables(a->txn, name);
    resource_delete(a->txn, name);
    failover_delete(a->txn, name);
    if (a->level >= LEVEL_BINDINGS && !database_has_branches(a->txn, name, who, sizeof(who)))
        binding_delete(a->txn, name);
    audit_act(a, "resource_remove", (struct assent_bytes){NULL, 0}, name, RESOURCE_REMOVE_BY);
    codec_map(a->out, 1);
    codec_pair_text(a->out, "resource", name);
    return ASSENT_OK;
}
