/* Decides who may take a lock that a nested saga holds; see nested.h. */
#include "statemachine/freeze/nested.h"

#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"

bool nested_is_saga(const struct apply *a, struct assent_bytes xid)
{
    struct txn t;
    return a->level >= LEVEL_RELEASE_0_6 && txn_load(a->txn, xid, &t) && txn_get_traits(&t)->commits_early &&
           t.parent.size > 0;
}

struct store_key nested_find_tree(struct store_txn *store, struct assent_bytes xid)
{
    struct txn t;
    if (!txn_load(store, xid, &t) || (t.parent.size == 0 && t.children == 0))
        return (struct store_key){.size = 0};
    return nest_find_top(store, xid, &t);
}

enum holder_kind nested_classify_holder(struct store_txn *store, struct assent_bytes holder,
                                        struct assent_bytes tree, struct store_key *holder_tree)
{
    struct txn t;
    if (!txn_load(store, holder, &t) || !txn_get_traits(&t)->commits_early || t.parent.size == 0)
        return HOLDER_PLAIN;
    *holder_tree = nest_find_top(store, holder, &t);
    if (!bytes_equal(key_bytes(holder_tree), tree))
        return txn_stands(&t) == TXN_ROLLING_BACK ? HOLDER_PLAIN : HOLDER_FOREIGN;
    /* The work of an XA descendant is not visible before the outermost decision. */
    return t.status == TXN_COMMITTED && !nest_has_open_xa(store, holder, &t) ? HOLDER_YIELDING
                                                                             : HOLDER_RELATIVE;
}

struct lock_access nested_check_access(struct store_txn *store, struct assent_bytes xid,
                                       struct assent_bytes resource, const struct freeze_head *head,
                                       enum freeze_mode mode, bool holds)
{
    struct lock_access access = {.fits = head->holders == (uint32_t)holds ||
                                         (!head->exclusive && mode == FREEZE_SHARED)};
    if (!head->nested)
        return access;
    const struct store_key tree = nested_find_tree(store, xid);
    if (tree.size == 0)
        return access;
    struct freeze_walk walk;
    struct assent_bytes holder, value;
    struct store_key holder_tree;
    access.fits = true;
    freeze_walk_open(&walk, store, FREEZE_KEY_HOLD, resource);
    while ((access.fits || !access.skips_queue) && freeze_walk_next(&walk, &holder, &value)) {
        if (bytes_equal(holder, xid))
            continue;
        const bool conflicts = freeze_conflict(mode, freeze_hold_decode(value).mode);
        const enum holder_kind kind = nested_classify_holder(store, holder, key_bytes(&tree), &holder_tree);
        access.skips_queue = access.skips_queue || kind == HOLDER_RELATIVE || kind == HOLDER_YIELDING;
        access.fits = access.fits && (!conflicts || kind == HOLDER_YIELDING);
    }
    freeze_walk_close(&walk);
    return access;
}

bool nested_has_exclusive_holder(struct store_txn *store, struct assent_bytes resource)
{
    struct freeze_walk walk;
    struct assent_bytes holder, value;
    bool found = false;
    freeze_walk_open(&walk, store, FREEZE_KEY_HOLD, resource);
    while (!found && freeze_walk_next(&walk, &holder, &value))
        found = freeze_hold_decode(value).mode == FREEZE_EXCLUSIVE;
    freeze_walk_close(&walk);
    return found;
}
