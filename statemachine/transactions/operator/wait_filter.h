/* Selects transactions by what they wait for.  For queries only: nothing here may decide a command.
 * Private to statemachine/. */
#ifndef STATEMACHINE_WAIT_FILTER_H
#define STATEMACHINE_WAIT_FILTER_H

#include "statemachine/transactions/txn.h"
#include "statemachine/waits.h"

/* As sm_find_waits(), for up to `found_max` waits. */
void waits_find(struct sm *sm, struct assent_bytes xid, int64_t now_us, uint32_t found_max, uint32_t *budget,
                sm_wait_cb cb, void *data);

struct wait_filter {
    struct sm *sm;
    int64_t now_us;
    uint32_t reasons;           /* a bit for each enum sm_wait_reason; 0: any */
    struct assent_bytes step;   /* empty: any */
    struct assent_bytes signal; /* empty: any */
    int64_t overdue_us;         /* 0: any */
};

/* Take the filter from a QUERY_TXN_LIST.  INVALID. */
int wait_filter_parse(struct apply *a, struct wait_filter *f);
static inline bool wait_filter_is_set(const struct wait_filter *f)
{
    return f->reasons != 0 || f->step.size > 0 || f->signal.size > 0 || f->overdue_us != 0;
}
/* Adds the number of rows that it has read to `*rows`. */
bool wait_filter_matches(const struct wait_filter *f, struct assent_bytes xid, const struct txn *t,
                         uint32_t *rows);

#endif /* STATEMACHINE_WAIT_FILTER_H */
