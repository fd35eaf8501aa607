/* Transactions that clients of Seata begin, and branches at their resource managers.  Private to
 * statemachine/.
 *
 * A transaction with the style SM_STYLE_SEATA moves as any other of mode AT does (txn.c), and may hold
 * branches of all kinds.  What is its own:
 *
 *   order      confirms in the order of registration, cancels against it (phase_two.h)
 *   retries    once a second, for ever
 *   status     its answers have `globalStatus`, the number that Seata gives the state
 *
 * Sagas are run by an engine of Seata's in the application.  Each step is a branch, and only the first one
 * has something to call: the engine, to go on or to turn back.  When the engine reports the end (`over`),
 * nobody is called.  Steps that it registers after the decision are taken and forgotten.
 *
 * The engine also has the last word, because only it knows what was done: asked to turn back it may go on
 * (RecoverStrategy Forward, when its time was over), and asked to go on it may turn back.  From
 * LEVEL_SAGA_TURNS on the transaction follows it.
 *
 * Branches at a resource manager (seata_url.h) may stand in any transaction of TCC, XA or AT.  Their names
 * are numbers, because the resource managers know them by these.  They may lock rows (rows.h).  A resource
 * manager may refuse a confirm or cancel for good: then the transaction waits for an operator. */
#ifndef STATEMACHINE_SEATA_H
#define STATEMACHINE_SEATA_H

#include "statemachine/freeze/rows.h"
#include "statemachine/transactions/branch.h"

/* Of transactions of this style that name none. */
extern const struct retry_policy seata_retry;

static inline bool seata_has(const struct branch_plan *p)
{
    return seata_url_is(p->url[SM_OP_CONFIRM]) || seata_url_is(p->url[SM_OP_CANCEL]);
}
/* The branch of a command (`args` and `skip` as in branch_parse()): its name, its URLs, and whether it may
 * lock rows. */
int seata_parse(struct apply *a, const struct codec_node *args, uint32_t skip, const struct branch_plan *p);
/* The rows that a checked branch wants locked.  False: none. */
bool seata_rows(const struct apply *a, const struct branch_plan *p, struct seata_url *url, struct rows *out);

/* An XA branch that its database does not know may still be prepared there until then: the time limit, and
 * as long again, a minute at least. */
int64_t seata_forgotten_us(const struct txn *t);

/* A branch of a saga of Seata's, from a command: has it nothing to call, because an earlier one stands for
 * all?  It changes `p` then. */
void seata_step(struct store_txn *store, struct assent_bytes xid, const struct txn *t, struct branch_plan *p);
/* Is it such a step that comes after the decision? */
bool seata_step_late(const struct txn *t, const struct branch_plan *p);
/* The engine has carried the saga out.  Does not save. */
void seata_over(struct apply *a, struct assent_bytes xid, struct txn *t);

/* Its engine refuses what was decided, and goes the other way: to the end already, or it wants to be called
 * for that.  Does not save.  False: it cannot, because others have branches there too. */
bool seata_follow(struct apply *a, struct assent_bytes xid, struct txn *t, bool ended);
/* Its engine reports after the decision that the saga has ended one `way`.  Does not save.  False: nothing
 * was changed. */
bool seata_ended(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status way);

/* Is it rolled back, or was it, because its time was over? */
bool seata_late(const struct txn *t);
/* What Seata calls the state of the transaction (GlobalStatus). */
uint32_t seata_status(struct store_txn *store, struct assent_bytes xid, const struct txn *t);

#endif /* STATEMACHINE_SEATA_H */
