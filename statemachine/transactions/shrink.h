/* An archived transaction shrinks to an outcome row.  Private to statemachine/.
 *
 * The row is a head in a short format (txn_head.c).  It holds what the status, the recovery rule and
 * repeated submissions need until the retention ends.  Beside it stay only
 *   - step results and a workflow's result, which the status shows;
 *   - a workflow's name, which is the decision of libassent-tx, and from LEVEL_REPEATS_KEPT on all else that
 *     a repeated prepare returns;
 *   - the branch names of a committed transaction, unless they are "01", "02" and so on;
 *   - from that level on, the steps of a rolled-back saga that has asynchronous ones, and from
 *     LEVEL_RELEASE_0_6 on those of a committed saga that has repeated, skipped or flagged such a step;
 *   - the rows that name its children.
 * It leaves the listings, and stays in the counts.  An outcome that is reported afterwards is stored in the
 * row, and listed, until it is reviewed; the archive gets both changes. */
#ifndef STATEMACHINE_SHRINK_H
#define STATEMACHINE_SHRINK_H

#include "statemachine/transactions/branch.h"

/* Shrink an ended transaction, unless an operator, an enclosing transaction or a late compensation may still
 * need its rows.  False: rows are left; call again. */
bool txn_shrink(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Was such a branch registered?  Of a shrunk transaction this is known only if it is committed. */
bool txn_has_branch(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                    struct assent_bytes name);

/* ---- recognising a repeated submission ----
 *
 * A digest covers the submission except its retry options, its `after` edges and the headers for all calls.
 * Digests are stored, so their input never changes. */
struct digest_maker {
    uint64_t head;  /* the head, and the payloads without consecutive repetitions */
    uint64_t plans; /* the branches */
    uint64_t payload;
};
struct digest_maker txn_start_digest(const struct txn *t, struct assent_bytes custom_data);
/* Of a message and a workflow. */
void txn_digest_callback(struct digest_maker *d, struct assent_bytes url, struct assent_bytes name,
                         struct assent_bytes data);
void txn_digest_branch(struct digest_maker *d, const struct branch_plan *plan);
/* `topics`: a step goes to a topic.  Its subscribers may have changed, so only the payloads are compared,
 * unless txn_store_topic_digest() has kept the steps as they were submitted. */
bool txn_match_digest(struct store_txn *store, struct assent_bytes xid, const struct txn *there,
                      const struct digest_maker *d, bool topics);
void txn_store_topic_digest(struct store_txn *store, struct assent_bytes xid, const struct digest_maker *d);
/* branch_plan_change() that keeps the digest, so that the submission is still recognised.  Only a transaction
 * that has shrunk, or whose digest is stored, matches any digest. */
void txn_change_submitted(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal,
                          const struct branch_plan *plan);
/* Remove the row TXN_ROW_CALLBACK, for a kind that does not need it afterwards. */
void txn_shrink_callback(struct apply *a, struct assent_bytes xid, struct txn *t);

#endif /* STATEMACHINE_SHRINK_H */
