/* Gives a resource to a namespace. */
#include <stdio.h>

#include "common/codec/text.h"
#include "statemachine/resources/owner.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/audit.h"
#include "statemachine/transactions/delivery/outbox_table.h"

static void audit_assignment(struct apply *a, struct assent_bytes name, const struct owner *owner)
{
    char text[AUDIT_SUBJECT_BYTES_MAX];
    const struct assent_bytes ns = owner->ns.size > 0 ? owner->ns : bytes_of("the default namespace");
    const struct assent_bytes others =
        owner->shared_with.size > 0 ? text_cut(owner->shared_with, sizeof text / 2) : bytes_of("no other");
    (void)snprintf(text, sizeof text, "%.*s: of %.*s, shared with %.*s", (int)name.size,
                   (const char *)name.base, (int)ns.size, (const char *)ns.base, (int)others.size,
                   (const char *)others.base);
    audit_act(a, "resource_assign", (struct assent_bytes){NULL, 0}, bytes_of(text), RESOURCE_ASSIGN_BY);
}

int resource_assign(struct apply *a)
{
    const struct assent_bytes name = arg_bytes(a->command, RESOURCE_ASSIGN_RESOURCE);
    const struct owner owner = {a->command->session.ns, arg_bytes(a->command, RESOURCE_ASSIGN_SHARED_WITH)};
    struct sm_resource resource;
    if (!resource_load(a->txn, name, &resource))
        return resource_refuse_unknown(a, name);
    int rv = owner_check_sharing(a, owner.shared_with);
    if (rv == ASSENT_OK)
        rv = outbox_check_owner(a, name, &owner);
    if (rv != ASSENT_OK)
        return rv;
    owner_save(a->txn, name, &owner);
    audit_assignment(a, name, &owner);
    codec_map(a->out, 3);
    codec_pair_text(a->out, "resource", name);
    codec_pair_text(a->out, "namespace", owner.ns);
    codec_pair_text(a->out, "sharedWith", owner.shared_with);
    return ASSENT_OK;
}
