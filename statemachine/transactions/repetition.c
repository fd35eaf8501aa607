/* Tells a repetition from other work with the same name. */
#include "statemachine/transactions/repetition.h"

/* Its work will not be done, so whoever asks for it again means a new attempt. */
static bool is_abandoned(const struct txn *t)
{
    return t->status == TXN_STOPPED || t->status == TXN_ROLLED_BACK || txn_stands(t) == TXN_ROLLING_BACK;
}

bool repetition_is_genuine(const struct apply *a, const struct txn *first, struct repetition r)
{
    const bool asks_anew = a->level >= LEVEL_EXACT_REPETITIONS && !r.reports_work && is_abandoned(first);
    return r.has_same_row || (r.has_same_content && !asks_anew);
}

int repetition_refuse_reuse(struct apply *a, struct assent_bytes xid, const struct txn *first)
{
    const struct assent_bytes name = scoped_name(xid, NULL);
    return refuse(a, ASSENT_EXISTS, "%.*s is the xid of an earlier transaction, which is %s", (int)name.size,
                  (const char *)name.base, txn_status_name(first->status));
}

int repetition_check(struct apply *a, struct assent_bytes xid, const struct txn *first, struct repetition r)
{
    if (repetition_is_genuine(a, first, r))
        return ASSENT_OK;
    return r.has_same_content ? repetition_refuse_reuse(a, xid, first) : txn_exists(a, xid, first);
}
