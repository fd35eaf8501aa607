/* Prepared messages whose outcome is read from a registered database.  Private to statemachine/.
 *
 * The sender prepares the message, then inserts a guard row in its open transaction.  The query goes to
 * xa://RESOURCE, where the leader finds that row or writes a tombstone in its place.  Only the query and an
 * operator decide such a message: a submit merely makes the query due.  The query's payload is the identity
 * of the sender's database, so that no other database can respond.
 *
 * Only the libraries of 0.5 and earlier have sent such messages, and no listener accepts new ones.  What
 * remains replays old logs and ends the messages that are stored.  The guard row has the key that the prepare
 * has returned and the branch 00.  `waitFor` and `waitForBranch` act as a row's `parent` and `parent_branch`.
 *
 * The query is also due after `timeoutMs` (10,000), and while the row is locked again after `retryBaseMs`.
 *
 *   TXN_INDEX  OUTBOX resource 0 xid   -> nothing; while the message is undecided */
#ifndef STATEMACHINE_OUTBOX_H
#define STATEMACHINE_OUTBOX_H

#include "statemachine/outbox.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/delivery/outbox_table.h"
#include "statemachine/transactions/report.h"

#define OUTBOX_URL_BYTES (sizeof("xa://") + RESOURCE_NAME_BYTES_MAX)

/* A field from MESSAGE_RESOURCE on; empty in a submit, whose positions there mean something else. */
struct assent_bytes outbox_get_argument(const struct apply *a, uint32_t field);
/* The query URL of the command, which may be written to `buffer`; empty: it has none. */
struct assent_bytes outbox_find_query_url(const struct apply *a, char buffer[OUTBOX_URL_BYTES]);
/* Check these fields, and set `message.outbox`.  Of a submit: the fields of a row (statemachine/outbox.h). */
int outbox_parse(struct apply *a, struct txn *t);
/* Is the sender's connection to the database of the command's resource? */
int outbox_check_database(struct apply *a);
/* Write the struct txn_callback of any new message that needs one, and record that it uses a resource. */
void outbox_add(struct apply *a, struct assent_bytes xid, const struct txn *t);

/* The query has found that the sender committed.  False: the message is to be delivered.  Otherwise its
 * global transaction has not committed, and it is saved as waiting, rolled back or suspended. */
bool outbox_await_parent(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r);
/* For txn_save(), when the status of such a message has changed. */
void outbox_follow(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* The response to its prepare, with the key of the guard row.  ASSENT_OK. */
int outbox_respond(struct apply *a, struct assent_bytes xid, const struct txn *t, bool created);
/* Does an undecided message use the resource?  Then `who` names it. */
bool outbox_uses_resource(struct store_txn *store, struct assent_bytes resource, char *who, size_t size);

#endif /* STATEMACHINE_OUTBOX_H */
