/* Nested transactions: which transaction is inside which, and what one's end means to its
 * relatives.  Private to statemachine/.
 *
 * A transaction begun with `parent` is a child.  It goes its own way until it has nothing more
 * to decide alone:
 *
 *   TCC, XA,  commit is a vote: PREPARING until the transaction around it decides, then COMMITTING
 *   AT
 *   saga      runs at once and is COMMITTED when its steps are done, but while a transaction around
 *             it is undecided it may still turn: COMMITTED -> ROLLING_BACK
 *   either    rolls back whenever it must; the parent is not bound by that and may commit without it,
 *             unless the child has run declared steps (step.h)
 *
 * and a parent heeds its children:
 *
 *   forward   it votes or commits only when no child is undecided (ACTIVE, RUNNING, or suspended
 *             there).  A saga or tries whose last call is done stay RUNNING until then; a commit is
 *             refused
 *   back      it turns its children back first.  Its own calls begin when all of them are
 *             ROLLED_BACK or STOPPED, so the leaves are undone first, level by level.  Only its
 *             prepared branches are rolled back at once, and its AT branches if a restore below fails
 *   decided   when nobody around it can turn it back any more, its waiting children become
 *             COMMITTING, and so on down.  Its status does not wait for their ends, but the confirms of
 *             its steps do, and the locks of all that have committed
 *   stopped   by an operator: its children are left alone.  One that waits for it may from then on
 *             be committed or rolled back by itself
 *
 * The parent of a process's call is no part of its tree, and decides it by other rules (process/process.h).
 *
 * No deadlock is possible.  A child that waits (PREPARING) waits only for its parent's decision, and a
 * parent never waits for a child that waits: going forward it waits for undecided children alone, which
 * wait for nobody above them; going back nobody waits upward at all, and what waits after the decision
 * waits only for calls.  The parent must exist before its child begins and never changes, so the graph of
 * who waits for whom is a tree walked in one direction at a time.
 *
 * Freezes are another graph; freeze_wait.c searches both together, so a child that would wait
 * for what an ancestor has frozen, or a sibling that votes, is refused.
 *
 * What follows for relatives is done when the command's own work is done, in the order in which
 * transactions moved (struct nest_queue), on heads read afresh: a function that has loaded a
 * head never sees it change under its hands. */
#ifndef STATEMACHINE_NEST_H
#define STATEMACHINE_NEST_H

#include "statemachine/transactions/txn.h"

/* Levels below the outermost transaction: what one walk upward reads. */
#define NEST_DEPTH_MAX 16
/* Transactions nested in one, at any depth: what one decision may move. */
#define NEST_CHILDREN_MAX 1000

/* Transactions that moved and have relatives; statemachine.c owns it, empty
 * between commands. */
struct nest_queue {
    uint32_t n, at, room;
    struct store_key *xids;
};
void nest_queue_close(struct nest_queue *q);

/* May a transaction with this head begin inside its parent?  INVALID, TXN_NOT_FOUND,
 * TXN_DECIDED, CONFLICT or LIMIT; ASSENT_OK also when it has no parent. */
int nest_check(struct apply *a, const struct txn *t);
/* Is it the call of a process, or nested in one?  There XA and AT get the refusal that follows. */
bool nest_is_in_process(struct store_txn *store, const struct txn *t);
int nest_refuse_database(struct apply *a);
/* The transaction begins: its parent gets a row for it, those above count it.  Nothing without
 * a parent. */
void nest_join(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* The status or outcome of a transaction changed; its relatives follow at the end of the command. */
void nest_moved(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* Everything that follows from what moved. */
void nest_settle(struct apply *a);

/* The xids of children whose work a commit does not cover; empty: there is none. */
struct nest_losses {
    struct store_key undecided; /* it has been rolled back now */
    struct store_key undone;    /* it ran steps and has rolled back, now or earlier */
};
/* Roll back its undecided children before a commit that cannot be refused. */
struct nest_losses nest_roll_back_undecided(struct apply *a, struct assent_bytes xid, const struct txn *t);

/* Its children, up to `max`, in order of xid. */
uint32_t nest_children(struct store_txn *store, struct assent_bytes xid, struct store_key *out, uint32_t max);
/* All of them, in memory to free(). */
struct store_key *nest_list_children(struct store_txn *store, struct assent_bytes parent, const struct txn *t,
                                     uint32_t *n);
/* The outermost transaction that it reaches without passing a stopped one. */
struct store_key nest_find_top(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* Is the transaction inside another one whose decision counts? */
bool nest_inside(struct store_txn *store, const struct txn *t);
/* Has it ended, and can nobody around it turn it back?  A COMMITTED saga tells again when this
 * becomes so. */
bool nest_final(struct store_txn *store, const struct txn *t);
/* Has a transaction around it not ended?  Then its rows stay, to be turned back or
 * looked at. */
bool nest_kept(struct store_txn *store, const struct txn *t);
/* Has a transaction inside it, at any depth, not ended? */
bool nest_has_unfinished(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* Must the retention keep it for a relative that has not ended? */
bool nest_is_retained(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* As nest_has_unfinished(), but those within a stopped transaction are on their own.  `found` gets the xid of
 * one, and may be NULL. */
bool nest_find_unfinished(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                          struct store_key *found);
/* Do its locks outlast its end, until nest_settle() finds that its whole tree has ended, or after a
 * rollback the owner of its steps? */
bool nest_keeps_locks(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* Has an XA transaction with branches inside it not ended? */
bool nest_has_open_xa(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
/* The transaction is removed: so are the rows that name its children, and the one that
 * names it. */
void nest_forget(struct apply *a, struct assent_bytes xid, const struct txn *t);

#endif /* STATEMACHINE_NEST_H */
