/* Registered databases, which branches name.  They are the whole cluster's and belong to no
 * namespace.  Private to statemachine/.
 *
 * RESOURCES  name            -> where the database is, and how a node logs in
 * META       "resources_tag" -> what names of prepared branches begin with (codec/prepared.h)
 *
 * The tag comes with the first resource and never changes.  A cluster that is restored or
 * recovered draws a new number for its own names, but the databases still hold what was
 * prepared before: that must be found again. */
#ifndef STATEMACHINE_RESOURCE_H
#define STATEMACHINE_RESOURCE_H

#include "statemachine/apply.h"

/* `out` borrows from the store, until the next write or the end of `txn`.  False: there is none. */
bool resource_load(struct store_txn *txn, struct assent_bytes name, struct sm_resource *out);
void resource_delete(struct store_txn *txn, struct assent_bytes name);
/* The refusal NOT_FOUND. */
int resource_refuse_unknown(struct apply *a, struct assent_bytes name);
/* 0 before the first resource. */
uint64_t resources_tag(struct store_txn *txn);

#endif /* STATEMACHINE_RESOURCE_H */
