/* Registered outbox tables, and the transactions that their rows wait for.  statemachine/outbox.h has the
 * relay's side.  Private to statemachine/. */
#ifndef STATEMACHINE_OUTBOX_TABLE_H
#define STATEMACHINE_OUTBOX_TABLE_H

#include "statemachine/outbox.h"
#include "statemachine/transactions/txn.h"

/* The stored form of an xid of this namespace.  Empty: no transaction can have it. */
struct assent_bytes outbox_scope_xid(struct store_key *k, struct assent_bytes ns, struct assent_bytes xid);
/* As sm_outbox_check_parent(), for a stored xid and without the wait for its tree. */
enum sm_outbox_parent outbox_check_parent(struct store_txn *store, uint32_t level, struct assent_bytes xid,
                                          struct assent_bytes branch);
/* Must a message still wait for a branch in the tree of this stored xid? */
bool outbox_is_tree_committing(struct store_txn *store, struct assent_bytes xid, int64_t now_us,
                               struct sm_outbox_tree *last);
/* Remove the registrations of the tables in a resource, for all namespaces. */
void outbox_unregister_tables(struct store_txn *store, struct assent_bytes resource);
/* Refuse with CONFLICT if this owner would shut out a namespace that has an outbox table at the resource. */
struct owner;
int outbox_check_owner(struct apply *a, struct assent_bytes resource, const struct owner *owner);
/* The prefix of a namespace's registrations in STORE_META, and the list of their resources. */
struct assent_bytes outbox_make_prefix(struct store_key *k, struct assent_bytes ns);
void outbox_write_resources(struct store_txn *store, struct assent_bytes ns, struct codec_writer *out);
/* A message joins its key's queue, so the steps discarded before it are off the record (discards.c). */
void discards_end(struct store_txn *store, struct assent_bytes ns, struct assent_bytes key);

#endif /* STATEMACHINE_OUTBOX_TABLE_H */
