/* Begins and ends the wait of a branch for its acknowledgement. */
#include "statemachine/transactions/accepted.h"

#include "common/codec/broker_url.h"
#include "statemachine/shared/timer.h"

static struct store_key timer_id(struct assent_bytes xid, uint32_t ordinal)
{
    struct store_key k;
    key_init(&k);
    key_text(&k, xid);
    key_u64(&k, ordinal);
    return k;
}

bool wait_step_is_compensated(uint32_t level, const struct branch_plan *plan)
{
    /* One without a result was submitted below LEVEL_RELEASE_0_6, and does not wait. */
    return level >= LEVEL_WAITS_COMPENSATED && plan->acknowledge_ms > 0 &&
           plan->url[SM_OP_ACTION].size == 0 && plan->url[SM_OP_COMPENSATE].size > 0 && plan->keep_result;
}

bool branch_accepts(const struct branch_plan *plan, const struct report *r)
{
    return r->outcome == SM_OUTCOME_ONGOING && plan->acknowledge_ms > 0 &&
           (r->op == SM_OP_ACTION || broker_url_is(plan->url[r->op]));
}

bool branch_awaits_consumer(const struct branch_plan *plan, const struct branch_progress *p)
{
    return p->status == BRANCH_ACCEPTED ? p->action == 0 && broker_url_is(plan->url[SM_OP_ACTION])
                                        : p->acknowledge_us != 0;
}

bool branch_only_waits(const struct apply *a, const struct branch_plan *plan)
{
    return a->level >= LEVEL_RELEASE_0_6 && plan->acknowledge_ms > 0 && plan->url[SM_OP_ACTION].size == 0 &&
           (plan->url[SM_OP_COMPENSATE].size == 0 || wait_step_is_compensated(a->level, plan));
}

void branch_begin_attempt(const struct apply *a, const struct branch_plan *plan, struct branch_progress *p)
{
    if (a->level >= LEVEL_RELEASE_0_6 && plan->acknowledge_ms > 0)
        p->token = a->token;
}

void branch_accept(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                   struct assent_bytes name, uint64_t acknowledge_ms, struct branch_progress *p)
{
    struct store_key id = timer_id(xid, i);
    assert(acknowledge_ms > 0 && p->acknowledge_us == 0);
    if (p->status == BRANCH_EXECUTING) {
        branch_move(p, BRANCH_ACCEPTED);
        branch_event(a, xid, t, name, p->status);
    }
    p->next_due_us = 0;
    if (p->status == BRANCH_ACCEPTED && p->action == SM_OUTCOME_FAILURE)
        acknowledge_ms = 0;
    if (t->status != TXN_SUSPENDED)
        p->acknowledge_us = a->now_us + (int64_t)acknowledge_ms * 1000;
    branch_progress_put(a->txn, xid, i, t, p);
    if (p->acknowledge_us != 0)
        timer_set(a->txn, p->acknowledge_us, TIMER_ACKNOWLEDGE, key_bytes(&id));
}

void branch_accept_end(struct apply *a, struct assent_bytes xid, uint32_t i, struct branch_progress *p)
{
    struct store_key id = timer_id(xid, i);
    if (p->acknowledge_us != 0)
        timer_clear(a->txn, p->acknowledge_us, TIMER_ACKNOWLEDGE, key_bytes(&id));
    p->acknowledge_us = 0;
}

void branch_publish_again(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t i,
                          struct assent_bytes name, struct branch_progress *p)
{
    const enum sm_op op = p->status == BRANCH_ACCEPTED ? SM_OP_ACTION : SM_OP_COMPENSATE;
    branch_accept_end(a, xid, i, p);
    branch_move(p, branch_doing(op));
    branch_call_again(a, xid, t, i, name, p, op, a->now_us);
}
