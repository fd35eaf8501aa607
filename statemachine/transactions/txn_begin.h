/* What the first commands of all modes share: taking a transaction from a command, telling
 * whether a stored one is the same, writing it.  Private to statemachine/. */
#ifndef STATEMACHINE_TXN_BEGIN_H
#define STATEMACHINE_TXN_BEGIN_H

#include "statemachine/transactions/branch.h"

/* The head that a begin or a submission asks for, checked; borrows from the command.  `mode`:
 * what it is when the command does not say; `options`: where enum txn_option begins in
 * its fields. */
int txn_parse(struct apply *a, struct txn *t, enum txn_mode mode, uint32_t options);

/* The xid in the command, or one made of its position in `made`; as stored, with
 * its namespace. */
#define TXN_MADE_BYTES (NAMESPACE_BYTES_MAX + 1 + 32 + 1)
struct assent_bytes txn_xid(struct apply *a, char made[TXN_MADE_BYTES]);
/* Is the transaction that has the xid what this command asks for?  Times and the trace may
 * differ: a retry has its own. */
bool txn_head_same(struct apply *a, struct assent_bytes xid, const struct txn *there, const struct txn *t,
                   uint32_t options);
bool txn_same(struct apply *a, struct assent_bytes xid, const struct txn *there, const struct txn *t,
              const struct branch_plan *plans, uint32_t n, uint32_t options);
/* Has the leader verified that the command repeats what `there` has stored (repeat.h)? */
static inline bool txn_is_original(const struct apply *a, const struct txn *there)
{
    return a->original != 0 && a->original == (uint64_t)there->created_us;
}
/* The comparison that each command makes when its xid exists, without any write.  An invalid command differs,
 * and a new branch does not. */
bool txn_begin_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool txn_branch_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool saga_submit_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool message_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool process_start_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool acknowledgement_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool workflow_prepare_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
bool workflow_end_differs(struct apply *a, struct assent_bytes xid, const struct txn *there);
/* Write the first branches of a new transaction, its custom data and its deadline.  Does not
 * save the head. */
void txn_write(struct apply *a, struct assent_bytes xid, struct txn *t, const struct branch_plan *plans,
               uint32_t n, uint32_t options);
/* No name twice. */
int txn_names_check(struct apply *a, const struct branch_plan *plans, uint32_t n);

/* Everything a begin or submission is refused for without asking the state. */
int txn_begin_check(struct apply *a);
int saga_submit_check(struct apply *a);
int message_submit_check(struct apply *a);

#endif /* STATEMACHINE_TXN_BEGIN_H */
