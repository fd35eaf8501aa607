/* Tells a repetition from other work with the same name. */
#include "statemachine/transactions/repetition.h"

#define LEVEL_KEY "exact_repetitions"

void repetition_record_level(struct apply *a)
{
    struct store_key row = {.size = 0};
    key_u64(&row, (uint64_t)a->now_us);
    store_put(a->txn, STORE_META, bytes_of(LEVEL_KEY), key_bytes(&row));
}

bool repetition_is_exact(const struct apply *a, const struct txn *first, bool is_row)
{
    struct assent_bytes row;
    uint64_t since_us = 0;
    if (a->level < LEVEL_EXACT_REPETITIONS)
        return false;
    if (!is_row && store_get(a->txn, STORE_META, bytes_of(LEVEL_KEY), &row))
        (void)key_take_u64(&row, &since_us);
    return first->created_us >= (int64_t)since_us;
}

/* Its work will not be done, so whoever asks for it again means a new attempt. */
static bool is_abandoned(const struct txn *t)
{
    return t->status == TXN_STOPPED || t->status == TXN_ROLLED_BACK || txn_stands(t) == TXN_ROLLING_BACK;
}

bool repetition_is_genuine(const struct apply *a, const struct txn *first, struct repetition r)
{
    const bool asks_anew = !r.reports_work && is_abandoned(first) && repetition_is_exact(a, first, r.is_row);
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
