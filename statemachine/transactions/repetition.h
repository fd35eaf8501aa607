/* What a repetition is.  Private to statemachine/.
 *
 * A message, a saga, the start of a process and an acknowledgement may each come under a name that is in use.
 * Each finds out how it compares with the first, and repetition_is_genuine() decides.  A repetition changes
 * nothing.  Anything else must be refused, because accepting it would drop its work. */
#ifndef STATEMACHINE_REPETITION_H
#define STATEMACHINE_REPETITION_H

#include "statemachine/transactions/txn.h"

struct repetition {
    bool has_same_row;     /* both come from one outbox row */
    bool has_same_content; /* as bytes, or as the leader has found (statemachine/repeat.h) */
    bool reports_work;     /* it tells of work that is done, instead of asking for some */
};

/* `first` is the transaction that has the name. */
bool repetition_is_genuine(const struct apply *a, const struct txn *first, struct repetition r);
/* ASSENT_OK for a repetition, and otherwise ASSENT_EXISTS with the cause. */
[[nodiscard]] int repetition_check(struct apply *a, struct assent_bytes xid, const struct txn *first,
                                   struct repetition r);
/* The refusal of other work that may look the same. */
int repetition_refuse_reuse(struct apply *a, struct assent_bytes xid, const struct txn *first);

#endif /* STATEMACHINE_REPETITION_H */
