/* The locks of nested sagas.  Private to statemachine/freeze.
 *
 * A nested saga that has committed can still be compensated, so it keeps its locks until its tree has ended.
 * Its work is visible and the tree cannot end without its relatives, so they may take these locks beside it,
 * and do not queue behind outsiders.  An exclusive lock can thus have several holders, all of one tree, of
 * which at most one still works.  Source: the retained locks of Moss, Nested Transactions (1981).
 *
 * A saga with an XA descendant does not yield its locks to relatives, because that work is not yet visible.
 * A deadlock ends only after `waitMs` if it arises when that descendant begins, or when a nested saga is
 * granted a lock for which outsiders wait. */
#ifndef STATEMACHINE_FREEZE_NESTED_H
#define STATEMACHINE_FREEZE_NESTED_H

#include "statemachine/freeze/freeze.h"

/* What a holder is to a transaction that wants its lock. */
enum holder_kind {
    HOLDER_PLAIN,    /* no nested saga, or one that releases its locks without a further decision */
    HOLDER_FOREIGN,  /* a nested saga of another tree, whose end the lock awaits */
    HOLDER_RELATIVE, /* a nested saga of the same tree that is still in the way */
    HOLDER_YIELDING  /* such a saga that has committed */
};

struct lock_access {
    bool fits;        /* no holder is in the way */
    bool skips_queue; /* a nested saga of its tree holds the lock */
};

bool nested_is_saga(const struct apply *a, struct assent_bytes xid);
/* The outermost transaction around `xid`, or `xid` itself.  Empty: it has no relatives. */
struct store_key nested_find_tree(struct store_txn *store, struct assent_bytes xid);
/* `tree` is that of the transaction that wants the lock.  `holder_tree` is set for a foreign holder. */
enum holder_kind nested_classify_holder(struct store_txn *store, struct assent_bytes holder,
                                        struct assent_bytes tree, struct store_key *holder_tree);
/* Could `xid`, which `holds` the resource already or does not, be granted `mode`? */
struct lock_access nested_check_access(struct store_txn *store, struct assent_bytes xid,
                                       struct assent_bytes resource, const struct freeze_head *head,
                                       enum freeze_mode mode, bool holds);
bool nested_has_exclusive_holder(struct store_txn *store, struct assent_bytes resource);

#endif /* STATEMACHINE_FREEZE_NESTED_H */
