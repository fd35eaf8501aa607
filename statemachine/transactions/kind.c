/* Passes on to the kinds what concerns no single transaction. */
#include "statemachine/transactions/kind.h"

const struct txn_own_state *txn_find_row_owner(uint8_t row_tag)
{
    for (size_t i = 0; i < TXN_KIND_NR; i++)
        if (row_tag != 0 && txn_kinds[i].own_state->row_tag == row_tag)
            return txn_kinds[i].own_state;
    return nullptr;
}

void txn_resume_namespace(struct apply *a)
{
    for (size_t i = 0; i < TXN_KIND_NR; i++)
        txn_kinds[i].own_state->resume_namespace(a);
}

void txn_plan_dates(struct apply *a)
{
    for (size_t i = 0; i < TXN_KIND_NR; i++)
        txn_kinds[i].own_state->plan_dates(a);
}
