/* What was unfinished in the backup ends UNVERIFIED, unless the archive has its end.  Private to
 * statemachine/.
 *
 * The lost cluster may have given such a transaction further branches, or an operator may have skipped one
 * and done its work by hand.  Evidence can prove a decision, but never that the list of participants is
 * complete.  So the rule asks neither for the mode, nor for the status, nor for the evidence.
 *
 * The leader reads the archive after a restore, and records the ends that it finds
 * (statemachine/archived_ends.h).  A transaction that ends before that, or in another way, is flagged.
 *
 * It also reads the outcomes that the archive has beyond the backup (node/archive/outcomes.h).  A transaction
 * that has ended gets its outcome at once, and any other when it ends.
 *
 * A saga is flagged despite the archive's end if it has received an acknowledgement while in doubt, or a
 * success during its rollback.
 *
 *   META  "archived_end/" xid      -> u8 the status, u64 the time of the restore after which it was read
 *   META  "pending_outcome/" xid   -> u8 the outcome with which it will end; the error, which may be empty
 *
 * The end of the transaction removes both.  A move needs neither, because it waits for that end. */
#ifndef STATEMACHINE_UNVERIFIED_H
#define STATEMACHINE_UNVERIFIED_H

#include "statemachine/transactions/txn.h"

/* Apply the rule to a transaction that ends, or whose end becomes final.  True: it was flagged.  Does not
 * save it. */
bool unverified_flag_end(struct apply *a, struct assent_bytes xid, struct txn *t);
/* A saga has got an acknowledgement.  The lost cluster may have ended the saga without that
 * one, and then the archive's end proves nothing. */
void unverified_note_acknowledgement(struct apply *a, struct assent_bytes xid, const struct txn *t,
                                     bool reports_work);
/* An operator lets a transaction in doubt continue.  A process then makes new calls, so it may repeat the
 * lost cluster's work and still end as the archive says. */
void unverified_note_continuation(struct apply *a, struct assent_bytes xid, const struct txn *t);
/* All transactions have been wiped. */
void unverified_remove_all(struct store_txn *store);

#endif /* STATEMACHINE_UNVERIFIED_H */
