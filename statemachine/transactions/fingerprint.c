/* Hashes how far a transaction, its branches and its descendants have come. */
#include "statemachine/transactions/fingerprint.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/result.h"

uint64_t fingerprint_hash_numbers(uint64_t hash, const uint64_t *numbers, size_t n)
{
    struct store_key bytes;
    key_init(&bytes);
    for (size_t i = 0; i < n; i++)
        key_u64(&bytes, numbers[i]);
    return store_hash(key_bytes(&bytes), hash);
}

/* NEST_DEPTH_MAX bounds the recursion. */
uint64_t fingerprint_hash_heads(uint64_t hash, struct store_txn *store, struct assent_bytes xid,
                                const struct txn *t)
{
    const uint64_t head[] = {(uint64_t)t->created_us,
                             t->status,
                             txn_stands(t),
                             t->outcome,
                             t->branches,
                             t->cancellable,
                             t->pending,
                             txn_get_traits(t)->has_two_phases && txn_has_whole_call(t),
                             txn_find_decider(t) == DECIDER_CALLER_COMMITTED};
    hash = fingerprint_hash_numbers(hash, head, sizeof head / sizeof head[0]);
    if (t->children == 0)
        return hash;
    struct store_key *xids = calloc(t->children, sizeof *xids);
    assert(xids != NULL);
    const uint32_t n = nest_children(store, xid, xids, t->children);
    for (uint32_t i = 0; i < n; i++) {
        struct txn child;
        if (txn_load(store, key_bytes(&xids[i]), &child))
            hash = fingerprint_hash_heads(hash, store, key_bytes(&xids[i]), &child);
    }
    free(xids);
    return hash;
}

uint64_t fingerprint_hash_branches(uint64_t hash, const struct apply *a, struct assent_bytes xid,
                                   const struct txn *t)
{
    struct store_txn *store = a->txn;
    struct branch_plan plan;
    struct branch_progress p;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++) {
        hash = store_hash(plan.url[plan.forward + 1], store_hash(plan.url[plan.forward], hash));
        branch_progress_load(store, xid, i, t, &plan, &p);
        /* A result records an acknowledgement that has come before its step's turn. */
        const uint64_t progress[] = {p.status, p.action, p.outcome, result_exists(store, xid, i)};
        hash = fingerprint_hash_numbers(hash, progress, sizeof progress / sizeof progress[0]);
    }
    return hash;
}

struct fingerprint fingerprint_make(const struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct fingerprint out;
    uint64_t hash = fingerprint_hash_heads(0, a->txn, xid, t);
    hash = txn_get_kind(t)->actions->hash_state(hash, a, xid, t);
    (void)snprintf(out.text, sizeof out.text, "%016" PRIx64, hash);
    return out;
}

int fingerprint_check(struct apply *a, struct assent_bytes xid, const struct txn *t,
                      struct assent_bytes state)
{
    if (state.size == 0)
        return ASSENT_OK;
    const struct fingerprint present = fingerprint_make(a, xid, t);
    if (bytes_equal(state, bytes_of(present.text)))
        return ASSENT_OK;
    return refuse(a, ASSENT_CONFLICT, "the transaction has changed since the preview");
}
