/* Which namespaces may use a registered database or broker.  Private to statemachine/.
 *
 *   META  "owner/" resource  -> its namespace, and those with which it is shared
 *
 * A resource without such a row is unassigned, and every namespace may use it.  That is one from before
 * LEVEL_RELEASE_0_6, or one that was registered without a login, either in the default namespace or in
 * several: a cluster without authentication has no tenants, and test suites use a namespace for each test.
 *
 * Repeating a registration changes no owner, and a name that another namespace owns is refused.
 * `resource assign` is refused while a namespace that would lose the resource has an outbox table there. */
#ifndef STATEMACHINE_RESOURCES_OWNER_H
#define STATEMACHINE_RESOURCES_OWNER_H

#include "statemachine/shared/apply.h"

struct owner {
    struct assent_bytes ns;
    struct assent_bytes shared_with; /* namespaces with commas between them, "*" for all, or empty */
};

/* `out` borrows from the store until the next write.  False: the resource is unassigned. */
bool owner_load(struct store_txn *txn, struct assent_bytes resource, struct owner *out);
void owner_save(struct store_txn *txn, struct assent_bytes resource, const struct owner *owner);
void owner_delete(struct store_txn *txn, struct assent_bytes resource);

bool owner_admits_namespace(const struct owner *owner, struct assent_bytes ns);
/* Refuse with INVALID unless it has the form of `shared_with`. */
int owner_check_sharing(struct apply *a, struct assent_bytes shared_with);
/* Refuse with FORBIDDEN unless the request's namespace may use the resource. */
int owner_check_use(struct apply *a, struct assent_bytes resource);

#endif /* STATEMACHINE_RESOURCES_OWNER_H */
