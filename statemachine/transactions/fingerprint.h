/* The `state` of a transaction, by which an operator's action names what its preview showed.  Private to
 * statemachine/.
 *
 * It changes with everything that decides which calls an action causes, and not with a failed attempt, so
 * a transaction that is stuck keeps it.  Apply compares it, so its inputs are a format.  It is not stored,
 * and need not survive a restore or a move. */
#ifndef STATEMACHINE_FINGERPRINT_H
#define STATEMACHINE_FINGERPRINT_H

#include "statemachine/transactions/txn.h"

struct fingerprint {
    char text[16 + 1];
};

/* Reads the transaction's branches, and the heads of those nested in it or of its open call. */
struct fingerprint fingerprint_make(const struct apply *a, struct assent_bytes xid, const struct txn *t);
/* Refuse an action whose `state` is neither empty nor the present one. */
[[nodiscard]] int fingerprint_check(struct apply *a, struct assent_bytes xid, const struct txn *t,
                                    struct assent_bytes state);

/* For the kinds: each adds to `hash`. */
uint64_t fingerprint_hash_numbers(uint64_t hash, const uint64_t *numbers, size_t n);
uint64_t fingerprint_hash_heads(uint64_t hash, struct store_txn *store, struct assent_bytes xid,
                                const struct txn *t);
uint64_t fingerprint_hash_branches(uint64_t hash, const struct apply *a, struct assent_bytes xid,
                                   const struct txn *t);

#endif /* STATEMACHINE_FINGERPRINT_H */
