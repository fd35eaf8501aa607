/* What an operator's action would do.  Private to statemachine/.
 *
 * No rule is repeated here.  The action runs on a draft of the store (store/draft.h), through the function
 * that applies it.  Each call that it plans is then reported as a success, which plans the following ones. */
#ifndef STATEMACHINE_OPERATOR_PREVIEW_H
#define STATEMACHINE_OPERATOR_PREVIEW_H

#include "statemachine/transactions/operator/action.h"

#define PREVIEW_CALLS_MAX 100u

struct preview {
    struct codec_writer calls; /* encoded maps, in the order in which they become due */
    uint32_t n_calls;
    bool is_complete;     /* no call is left out */
    bool asks;            /* one of them is a query or callback, whose response decides what follows */
    bool checks_evidence; /* the leader would ask databases first; they are assumed to agree */
    struct txn after;     /* once those calls have succeeded */
};

/* Of a query.  Fills `out`, whose `calls` the caller closes, and takes the cost from `*budget`.  The
 * action itself runs whatever is left of that.  Returns what applying it would return. */
int preview_action(const struct apply *query, struct assent_bytes xid, const struct order *order,
                   int64_t *budget, struct preview *out);
/* Would a bulk action perform it?  That is stricter than the action on one transaction. */
bool preview_allows_in_bulk(const struct apply *query, struct assent_bytes xid, const struct order *order,
                            int64_t *budget);

/* The pairs that name a call: `branch`, `step`, `op` and `url`.  A query or callback has no `ordinal`. */
#define PREVIEW_CALL_PAIRS 6
void preview_write_call(struct store_txn *store, struct codec_writer *out, struct assent_bytes xid,
                        uint32_t ordinal, enum sm_op op);

#endif /* STATEMACHINE_OPERATOR_PREVIEW_H */
