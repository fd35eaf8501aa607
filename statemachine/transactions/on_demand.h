/* Transactions that begin on demand.  Private to statemachine/.
 *
 * A caller cannot know whether a request to another service will run a step.  So it does not begin its
 * transaction, but draws an xid of the form "tx-", the time in 8 hexadecimal digits, and 24 random ones.  The
 * first step with such an xid begins a TCC transaction, and so does the first transaction that is nested in
 * it.
 *
 * No xid may begin twice, or the second rollback would compensate the steps of the first commit:
 *   - A step that names an incarnation never begins a transaction.  The caller passes the incarnation on as
 *     soon as it knows it, and names it when it delegates.
 *   - A replayed request names none.  An xid is therefore refused if it was drawn so long ago that the
 *     retention or a restore may have removed its transaction.  That compares wall clocks, but a wrong clock
 *     has an effect only until it is corrected. */
#ifndef STATEMACHINE_ON_DEMAND_H
#define STATEMACHINE_ON_DEMAND_H

#include "statemachine/transactions/txn.h"

/* The xid, as stored, of the transaction that the command would begin on demand; empty: there is none. */
struct assent_bytes on_demand_find_xid(const struct apply *a);
/* ASSENT_OK, or the refusal of an xid that may have been used before. */
int on_demand_check(struct apply *a, struct assent_bytes xid);
/* Begin it after that check.  A prepared id tells incarnations apart by the command that has chosen them, so
 * it gets none if the command gives one to `child`, which may be NULL. */
void on_demand_begin(struct apply *a, struct assent_bytes xid, const struct txn *child);
/* May a restore have lost this transaction, which does not exist and whose caller reports that end? */
bool on_demand_may_be_lost(const struct apply *a, struct assent_bytes xid, enum txn_status decision);
/* Respond to a caller that reports the end, COMMITTING or ROLLING_BACK, of a transaction that does not exist.
 * If a restore may have lost it, an UNVERIFIED record without steps takes its place. */
int on_demand_record_loss(struct apply *a, struct assent_bytes xid, enum txn_status decision);

#endif /* STATEMACHINE_ON_DEMAND_H */
