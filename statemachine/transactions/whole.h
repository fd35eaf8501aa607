/* The call of a transaction as a whole: the query of a message, the callback of a workflow.
 * Private to statemachine/. */
#ifndef STATEMACHINE_WHOLE_H
#define STATEMACHINE_WHOLE_H

#include "statemachine/transactions/report.h"

/* The row TXN_ROW_CALLBACK.  The first three fields say whom the call goes to.  The others are stored only if
 * one of them is set, and belong to the outbox (message/outbox.h) or to a delegation (delegate.h). */
struct txn_callback {
    struct assent_bytes url, name, payload;
    struct assent_bytes parent, parent_branch; /* the global transaction that a prepared message waits for */
    struct assent_bytes row_resource;          /* the database that has the message's row, if it has a key */
    struct assent_bytes signing_key;           /* of a delegation, whose `name` is the branch of the row */
    struct assent_bytes row_id;                /* the outbox row that started it: delivery/outbox_start.h */
};

void txn_callback_put(struct store_txn *store, struct assent_bytes xid, const struct txn_callback *callback);
/* Borrowed from the store; all empty if there is no such row. */
struct txn_callback txn_callback_load(struct store_txn *store, struct assent_bytes xid);
/* Only its URL, without decompressing the payload. */
struct assent_bytes txn_callback_load_url(struct store_txn *store, struct assent_bytes xid);
enum sm_op txn_get_whole_op(const struct txn *t);
/* Is a call with this operation that of the whole, and not that of a branch? */
bool txn_is_whole_op(const struct txn *t, enum sm_op op);
/* Load it from the row TXN_ROW_CALLBACK, as sm_work_load_if_small() does. */
struct work_load;
bool txn_load_whole_call(const struct work_load *load, struct sm_work *out);
/* Its branch name, which may be written to `k`. */
struct assent_bytes txn_name_whole_call(const struct txn *t, struct store_key *k);
/* Make it due, or (0) take it away; does not save. */
void txn_whole_due(struct apply *a, struct assent_bytes xid, struct txn *t, enum sm_op op, int64_t due_us);
/* The call was made and settled nothing: again after a wait of at least so long, which grows
 * with each failure.  Does not save. */
void txn_whole_again(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r,
                     int64_t least_us);

#endif /* STATEMACHINE_WHOLE_H */
