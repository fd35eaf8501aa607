/* What a repetition is.  Private to statemachine/.
 *
 * A message, a saga, the start of a process and an acknowledgement may each come under a name that is in use.
 * Each finds out how it compares with the first, and repetition_is_genuine() decides.  A repetition changes
 * nothing.  Anything else must be refused, because accepting it would drop its work.
 *
 * A transaction from before LEVEL_EXACT_REPETITIONS responds to requests as it did then, which shows them its
 * status.  Nobody reads the response to an outbox row, so the rule holds for all rows.
 *
 *   META  "exact_repetitions"  -> u64 the time at which the cluster reached that level */
#ifndef STATEMACHINE_REPETITION_H
#define STATEMACHINE_REPETITION_H

#include "statemachine/transactions/txn.h"

struct repetition {
    bool is_row;           /* it comes from an outbox row */
    bool has_same_row;     /* both come from one outbox row */
    bool has_same_content; /* as bytes, or as the leader has found (statemachine/repeat.h) */
    bool reports_work;     /* it tells of work that is done, instead of asking for some */
};

/* The command raises the feature level to LEVEL_EXACT_REPETITIONS or beyond. */
void repetition_record_level(struct apply *a);
/* Do the rules of that level hold for the command?  `first` is the transaction that has the name. */
bool repetition_is_exact(const struct apply *a, const struct txn *first, bool is_row);
bool repetition_is_genuine(const struct apply *a, const struct txn *first, struct repetition r);
/* ASSENT_OK for a repetition, and otherwise ASSENT_EXISTS with the cause. */
[[nodiscard]] int repetition_check(struct apply *a, struct assent_bytes xid, const struct txn *first,
                                   struct repetition r);
/* The refusal of other work that may look the same. */
int repetition_refuse_reuse(struct apply *a, struct assent_bytes xid, const struct txn *first);

#endif /* STATEMACHINE_REPETITION_H */
