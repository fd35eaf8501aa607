/* Condenses the waits of a transaction into their reasons and the time since which it is overdue. */
#include "statemachine/transactions/operator/wait_filter.h"

#include <stdlib.h>

#include "common/codec/values.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"

#define ROWS_PER_TXN     (2u * ASSENT_BRANCHES_MAX)
#define ROWS_PER_MEASURE 4000u /* a few milliseconds */

struct wait_summary {
    struct sm *sm;
    struct assent_bytes xid;
    const struct txn *t;
    uint32_t reasons, rows;
    int64_t due_us; /* of the work that has been due for longest; INT64_MAX: none is */
};

/* A suspended transaction has an alert of its own, and a blocker is overdue by itself if at all. */
static bool is_planned(const struct txn *t, const struct sm_wait *wait)
{
    if (wait->reason == SM_WAIT_ACKNOWLEDGEMENT)
        return t->status == TXN_RUNNING && wait->error.size == 0;
    return wait->reason == SM_WAIT_DELAY || wait->reason == SM_WAIT_OPERATOR ||
           wait->reason == SM_WAIT_CHILD || wait->reason == SM_WAIT_PARENT ||
           wait->reason == SM_WAIT_ORDERING_KEY || wait->reason == SM_WAIT_SIGNAL ||
           wait->reason == SM_WAIT_SLEEP;
}

static void add_to_summary(void *data, const struct sm_wait *wait)
{
    struct wait_summary *s = data;
    const struct txn *t = s->t;
    s->reasons |= 1u << wait->reason;
    if (is_planned(t, wait))
        return;
    const int64_t due_us = txn_get_kind(t)->views->find_ready_us(s->sm, s->xid, t, wait->branch, &s->rows);
    s->due_us = due_us < s->due_us ? due_us : s->due_us;
}

static struct wait_summary summarize_waits(struct sm *sm, struct assent_bytes xid, const struct txn *t,
                                           int64_t now_us)
{
    struct wait_summary s = {.sm = sm, .xid = xid, .t = t, .due_us = INT64_MAX};
    uint32_t budget = ROWS_PER_TXN;
    waits_find(sm, xid, now_us, UINT32_MAX, &budget, add_to_summary, &s);
    s.rows += 2 + ROWS_PER_TXN - budget;
    return s;
}

/* ---- the filter ---- */

int wait_filter_parse(struct apply *a, struct wait_filter *f)
{
    static_assert(SM_WAIT_APPLICATION + 10 == SM_WAIT_RETRY, "the last word is CALL");
    const struct assent_bytes reason = arg_bytes(a->command, QUERY_TXN_LIST_WAITING_FOR);
    uint32_t position;
    *f = (struct wait_filter){
        .sm = a->sm,
        .now_us = a->now_us,
        .step = arg_bytes(a->command, QUERY_TXN_LIST_STEP),
        .signal = arg_bytes(a->command, QUERY_TXN_LIST_SIGNAL),
        .overdue_us = (int64_t)arg_uint(a->command, QUERY_TXN_LIST_OVERDUE_MS, 0) * 1000,
    };
    if (!values_find_word(WORDS_WAITING_FOR, reason, &position))
        return refuse(a, ASSENT_INVALID, "waitingFor: one of %s", WORDS_WAITING_FOR);
    if (reason.size > 0)
        f->reasons = 1u << (SM_WAIT_APPLICATION + position);
    if (f->reasons == 1u << SM_WAIT_RETRY)
        f->reasons |= 1u << SM_WAIT_CONCURRENCY;
    return ASSENT_OK;
}

static bool is_at_step(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                       struct assent_bytes name)
{
    struct branch_plan plan;
    struct branch_progress progress;
    uint32_t ordinal;
    if (!branch_find(store, xid, name, &ordinal) || !branch_plan_load_head(store, xid, ordinal, &plan))
        return false;
    branch_progress_load(store, xid, ordinal, t, &plan, &progress);
    return txn_to_repeat(t, &plan, progress.status) != 0;
}

bool wait_filter_matches(const struct wait_filter *f, struct assent_bytes xid, const struct txn *t,
                         uint32_t *rows)
{
    if (f->step.size > 0 && !is_at_step(sm_read(f->sm), xid, t, f->step))
        return false;
    if (f->signal.size > 0 && !txn_get_kind(t)->views->awaits_signal(sm_read(f->sm), xid, f->signal))
        return false;
    if (f->reasons == 0 && f->overdue_us == 0)
        return true;
    const struct wait_summary s = summarize_waits(f->sm, xid, t, f->now_us);
    *rows += s.rows;
    return (f->reasons == 0 || (f->reasons & s.reasons) != 0) &&
           (f->overdue_us == 0 || s.due_us <= f->now_us - f->overdue_us);
}

/* ---- the metric ---- */

/* INT64_MAX if the transaction has begun after `limit_us`, as if nothing of it were due. */
static int64_t find_due_us(struct sm *sm, struct assent_bytes xid, int64_t now_us, int64_t limit_us,
                           uint32_t *rows)
{
    struct txn t;
    ++*rows;
    if (xid.size == 0 || !txn_load(sm_read(sm), xid, &t) || t.created_us >= limit_us)
        return INT64_MAX;
    const struct wait_summary s = summarize_waits(sm, xid, &t, now_us);
    *rows += s.rows;
    return s.due_us;
}

int64_t sm_measure_overdue_us(struct sm *sm, int64_t now_us)
{
    const uint32_t statuses = txn_unfinished() & ~(1u << TXN_SUSPENDED);
    struct store_key xid;
    uint32_t rows = 0;
    int64_t oldest_us = find_due_us(sm, key_bytes(&sm->overdue.xid), now_us, INT64_MAX, &rows);
    for (rows = 0; rows < ROWS_PER_MEASURE;) {
        if (!txn_find_next(sm_read(sm), statuses, &sm->overdue.from, &xid)) {
            key_init(&sm->overdue.from);
            break;
        }
        const int64_t due_us = find_due_us(sm, key_bytes(&xid), now_us, oldest_us, &rows);
        if (due_us < oldest_us) {
            oldest_us = due_us;
            sm->overdue.xid = xid;
        }
    }
    return oldest_us < now_us ? now_us - oldest_us : 0;
}
