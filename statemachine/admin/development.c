/* What a development node asks its state. */
#include "statemachine/development.h"

#include <sys/param.h>

#include "statemachine/shared/development_mark.h"
#include "statemachine/shared/sm.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn_index.h"

bool sm_is_development(struct sm *sm)
{
    return development_is_marked(sm_read(sm));
}

static bool is_removal(enum timer_kind kind)
{
    return kind == TIMER_SESSION || kind == TIMER_REPLY || kind == TIMER_RETENTION ||
           kind == TIMER_DISCARDS || kind == TIMER_AUDIT || kind == TIMER_ARCHIVE;
}

int64_t sm_find_deadline_us(struct sm *sm)
{
    const int64_t work_us = sm_next_work_us(sm);
    struct store_key from = {.size = 0};
    for (struct timer_row timer; timer_find_next(sm_read(sm), &from, &timer);)
        if (!is_removal(timer.kind))
            return MIN(timer.due_us, work_us);
    return work_us;
}

static bool awaits_conclusion(void *, struct store_txn *, struct assent_bytes, const struct txn *t)
{
    return t->status == TXN_ACTIVE && txn_awaits_caller(t);
}

bool sm_awaits_conclusion(struct sm *sm)
{
    return txn_unfinished_find(sm_read(sm), TXN_MODE_TCC, awaits_conclusion, nullptr);
}
