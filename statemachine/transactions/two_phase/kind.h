/* The columns of TCC, XA and AT in txn_kinds.  Private to statemachine/. */
#ifndef STATEMACHINE_TWO_PHASE_KIND_H
#define STATEMACHINE_TWO_PHASE_KIND_H

#include "statemachine/transactions/kind.h"

extern const struct txn_traits two_phase_traits;
extern const struct txn_decisions two_phase_decisions;
extern const struct txn_relatives two_phase_relatives;
extern const struct txn_branches two_phase_branches;
extern const struct txn_actions two_phase_actions;
extern const struct txn_views two_phase_views;
extern const struct txn_storage two_phase_storage;

/* For the kinds that build on it. */
int two_phase_commit(struct apply *a, struct assent_bytes xid, struct txn *t);
bool two_phase_follow_children(struct apply *a, struct assent_bytes xid, struct txn *t);
void two_phase_resume(struct apply *a, struct assent_bytes xid, struct txn *t, uint32_t skipped);
const char *two_phase_name(const struct txn *t);
const char *two_phase_find_label(const struct txn *t);
enum sm_fate two_phase_find_fate(struct store_txn *store, struct assent_bytes xid, const struct txn *t);

#endif /* STATEMACHINE_TWO_PHASE_KIND_H */
