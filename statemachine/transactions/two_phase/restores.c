/* Lets the AT branches of ancestors be restored while a restore below them keeps failing. */
#include <stdlib.h>

#include "statemachine/transactions/database.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/two_phase/phase_two.h"

static bool has_failing_restore(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress p;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++) {
        branch_progress_load(store, xid, i, t, &plan, &p);
        if (database_has(&plan) && p.status != BRANCH_CANCELLED && p.errors > 0)
            return true;
    }
    return false;
}

static bool has_service_to_cancel(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress p;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++) {
        if (database_has(&plan) || plan.url[SM_OP_CANCEL].size == 0)
            continue;
        branch_progress_load(store, xid, i, t, &plan, &p);
        const bool was_never_tried =
            t->execute && p.status == BRANCH_REGISTERED && branch_progress_kept(store, xid, i);
        if (p.status != BRANCH_CANCELLED && !was_never_tried)
            return true;
    }
    return false;
}

static bool has_services_below(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    uint32_t n;
    bool found = false;
    struct store_key *list = nest_list_children(store, xid, t, &n);
    for (uint32_t i = 0; i < n && !found; i++) {
        const struct assent_bytes at = key_bytes(&list[i]);
        struct txn child;
        found = txn_load(store, at, &child) && !txn_ended(child.status) &&
                (child.mode == TXN_MODE_SAGA || has_service_to_cancel(store, at, &child) ||
                 has_services_below(store, at, &child));
    }
    free(list);
    return found;
}

/* A row of an ancestor can keep a restore from succeeding, for example by a foreign key.  The ancestor's rows
 * stay for the services below it, which may rely on them. */
void phase_two_release_ancestors(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct txn up;
    struct store_key at = {.size = 0};
    if (a->level < LEVEL_BLOCKED_RESTORES || t->mode != TXN_MODE_AT || txn_stands(t) != TXN_ROLLING_BACK ||
        t->status == TXN_STOPPED || !has_failing_restore(a->txn, xid, t))
        return;
    key_tail(&at, t->parent);
    while (at.size > 0 && txn_load(a->txn, key_bytes(&at), &up) && up.status == TXN_ROLLING_BACK) {
        const struct assent_bytes own = key_bytes(&at);
        if (up.mode == TXN_MODE_AT && !up.two_phase.releases_at && !has_services_below(a->txn, own, &up) &&
            phase_two_release_at(a, own, &up))
            txn_save(a, own, &up);
        key_init(&at);
        key_tail(&at, up.parent);
    }
}
