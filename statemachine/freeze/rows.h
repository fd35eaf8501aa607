/* Row locks: freezes of the rows that a client of Seata has changed and committed in its database.
 *
 * A branch names them in one text, `locks` (seata_locks.h), when it is registered.  It gets all of them
 * or none.  From LEVEL_MANY_ROWS on it may be registered again with further rows.
 *
 * The frozen resource is RESOURCE^^^TABLE^^^KEY, as Seata itself names a row, so everybody else can
 * freeze it too, and finds it taken.  A name that is too long, or has control characters, ends in
 * "#" and a hash of all of it.  From LEVEL_MASKED on, the credentials in RESOURCE are masked (mask.h).
 *
 * A row belongs to the branch that locked it first; further branches of its transaction may lock it
 * again.  It is free when the transaction decides to commit, because then the databases have it for
 * good; when this branch has been taken back; or at the end of the transaction.  A transaction
 * with more than FREEZE_DROP_MAX rows keeps all of them to the end of its rollback. */
#ifndef STATEMACHINE_ROWS_H
#define STATEMACHINE_ROWS_H

#include "common/codec/seata_url.h"
#include "statemachine/shared/apply.h"

/* Rows that one transaction may lock: its end may have to walk them. */
#define ROWS_PER_TXN_MAX 1000000
/* New rows that one command may lock: the event loop waits for it. */
#define ROWS_PER_REQUEST_MAX 8192

/* What a branch wants locked. */
struct rows {
    struct assent_bytes ns, resource; /* as its resource manager has registered it */
    struct assent_bytes locks;
};

/* The rows that a branch at this address names; borrows, and `url` stays where it is.  Only branches of type
 * AT lock any.  False: no such address. */
bool rows_of(struct rows *rows, struct seata_url *url, struct assent_bytes ns, struct assent_bytes address,
             struct assent_bytes locks);

/* May `xid` (as stored) have all of them?  Writes nothing.  ASSENT_OK; FROZEN, and the sentence names
 * the row and who has it; DEADLOCK when `fail_fast` and that transaction is rolled back: it needs what
 * the asker keeps locked in the database; LIMIT. */
int rows_check(struct apply *a, struct assent_bytes xid, const struct rows *rows, bool fail_fast);
/* After that, in the same command: lock them for branch `ordinal`. */
void rows_take(struct apply *a, struct assent_bytes xid, const struct rows *rows, uint32_t ordinal);
/* Branch `ordinal` has been taken back. */
void rows_drop(struct apply *a, struct assent_bytes xid, uint32_t ordinal);

#endif /* STATEMACHINE_ROWS_H */
