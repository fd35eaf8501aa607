/* Branches at a registered database.  Private to statemachine/.
 *
 *   xa://RESOURCE   two-phase commit of the database
 *   at://RESOURCE   commits at once; undo rows take it back
 *
 * A command names the resource, or writes such a URL in place of a service's; the store has URLs
 * only.  From feature level 3 on, in TCC, XA and AT.  Confirm and cancel of a branch go to one
 * database, because only there it is prepared.  Its try is of two kinds: the statements of a
 * business type, or what a service does over a connection of its own (tryUrl, or no try at all). */
#ifndef STATEMACHINE_DATABASE_H
#define STATEMACHINE_DATABASE_H

#include "common/codec/prepared.h"
#include "statemachine/transactions/branch.h"

/* The resource that a URL names; empty: it is no URL of a database. */
struct assent_bytes database_of(struct assent_bytes url);
static inline bool database_has(const struct branch_plan *p)
{
    return database_of(p->url[SM_OP_CONFIRM]).size > 0;
}

/* Take resource and statements of a branch from a command (`args` and `skip` as in branch_parse())
 * and make its URLs.  The plan must not be copied elsewhere before it is written: URLs
 * point into it. */
int database_parse(struct apply *a, const struct codec_node *args, uint32_t skip, enum txn_mode mode,
                   struct branch_plan *p);
/* No spaces, no control characters, and not longer than a name. */
bool database_url_ok(struct assent_bytes url);
/* What of the URLs needs no state: after database_parse(), when each URL is a URL. */
int database_urls_check(struct apply *a, const struct branch_plan *p);
/* Is its resource registered, and does its name fit a database?  Without an xid (it is not known
 * yet): would the shortest one fit?  ASSENT_OK also if the branch is at no database. */
int database_check(struct apply *a, struct assent_bytes xid, const struct txn *t,
                   const struct branch_plan *p);
int database_check_all(struct apply *a, struct assent_bytes xid, const struct txn *t,
                       const struct branch_plan *plans, uint32_t n);

/* In which order the branches of a begin (`list`, as the command has them) take their locks.
 *
 * A database finds transactions that wait for each other in a circle, but not if the circle goes
 * through a second database: there each holds what is prepared and waits until its time is over.
 * No circle can close if all take their locks in one order.  So tries with statements go one after
 * the other, by the names of their resources; branches elsewhere come first.
 *
 * Gives the positions in the list, the caller's to free; NULL: none has statements. */
uint32_t *database_order(const struct codec_node *list);
/* Set the options (try_options.h) that keep the branches, in that order, from waiting for each other. */
void database_arrange(struct apply *a, const struct txn *t, struct branch_plan *plans, uint32_t n);

/* Does a business type name this resource, or a branch of a transaction that has not ended?  `who` says
 * which.  Where there are too many transactions to look at, nobody can tell, and that counts as use. */
bool database_used(struct store_txn *store, struct assent_bytes resource, char *who, size_t size);
/* The same for transactions only. */
bool database_has_branches(struct store_txn *store, struct assent_bytes resource, char *who, size_t size);
/* business.c's part: the first type that does, borrowed from the store. */
bool business_uses(struct store_txn *store, struct assent_bytes resource, struct assent_bytes *type);

/* ---- statements: rows of sm_work_statement() ---- */

size_t statements_size(const struct codec_node *list);
void statements_put(struct row_writer *w, const struct codec_node *list);
/* Are statements as stored the same as those of a command? */
bool statements_same(struct assent_bytes stored, const struct codec_node *list);

/* ---- answers ---- */

/* The name to prepare the branch under, in `id`. */
struct assent_bytes database_id(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                                struct assent_bytes branch, struct prepared_name *id);
/* The same as a value of an answer. */
void database_put_id(struct apply *a, struct assent_bytes xid, const struct txn *t,
                     struct assent_bytes branch);
/* What database_show() writes besides the statements, at most. */
#define DATABASE_VIEW_BYTES 512
/* How many pairs database_show() writes. */
uint32_t database_pairs(const struct branch_plan *p);
/* The members of a branch's view that only a branch at a database has. */
void database_show(struct apply *a, struct assent_bytes xid, const struct txn *t,
                   const struct branch_plan *p);

/* The database whose try comes after the one under way, while the transaction is undecided.  False: the next
 * try is a service's, or there is none. */
bool try_ahead(struct store_txn *store, struct assent_bytes xid, const struct txn *t, uint32_t *ordinal);

#endif /* STATEMACHINE_DATABASE_H */
