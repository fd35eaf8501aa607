/* The attempts that a later one has replaced at their position.  Only operators need them. */
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/process/rows.h"

/* Beyond these, attempts without an effect are folded although their messages differ. */
static constexpr uint32_t DISTINCT_ATTEMPTS_MAX = 20;

static bool may_fold(const struct process *p, const struct process_attempt *last,
                     const struct process_attempt *next)
{
    return last->position == next->position && !last->has_effect && !next->has_effect &&
           last->count < UINT32_MAX &&
           bytes_equal(key_bytes(&last->entry.name), key_bytes(&next->entry.name)) &&
           (bytes_equal(last->entry.data, next->entry.data) || p->state.attempts > DISTINCT_ATTEMPTS_MAX);
}

void process_keep_attempt(struct apply *a, struct process *p)
{
    struct process_state *s = &p->state;
    struct process_attempt last, next = {.position = s->length, .count = 1};
    struct txn call;
    if (a->level < LEVEL_PROCESS_STORIES || s->attempts == 0)
        return;
    process_load_entry(p, s->length, &next.entry);
    const struct assent_bytes xid = key_bytes(&next.entry.call);
    next.has_effect = txn_load(a->txn, xid, &call) && process_has_effect(a->txn, xid, &call);
    if (next.entry.at_ms == 0)
        next.entry.at_ms = (uint64_t)a->wall_us / 1000;
    if (next.entry.data.size == 0)
        next.entry.data = bytes_of("timeout");
    if (s->past_attempts > 0)
        process_load_attempt(p, s->past_attempts - 1, &last);
    if (s->past_attempts > 0 && may_fold(p, &last, &next))
        next.count += last.count;
    else
        s->past_attempts++;
    process_put_attempt(p, s->past_attempts - 1, &next);
}

static void review_call(struct apply *a, const struct process *p, const struct process_entry *entry)
{
    struct txn call;
    const struct assent_bytes xid = key_bytes(&entry->call);
    if (xid.size > 0 && txn_load(a->txn, xid, &call) && bytes_equal(call.parent, p->xid) &&
        (doubt_outcomes(DOUBT_REVIEWED) & 1u << call.outcome) != 0)
        (void)doubt_settle(a, xid, &call, DOUBT_REVIEWED, bytes_of(""));
}

void process_review_calls(struct apply *a, struct assent_bytes xid, const struct txn *)
{
    struct process p;
    struct process_attempt attempt;
    if (a->level < LEVEL_PROCESS_STORIES || !process_load(a->txn, xid, &p))
        return;
    review_call(a, &p, &(struct process_entry){.call = process_load_handed(&p)});
    for (uint32_t i = 0; i < p.state.past_attempts; i++) {
        process_load_attempt(&p, i, &attempt);
        review_call(a, &p, &attempt.entry);
    }
    for (uint32_t i = 0; i < p.state.length + (p.state.attempts > 0); i++) {
        const uint32_t mark = store_mark_values(a->txn);
        process_load_entry(&p, i, &attempt.entry);
        review_call(a, &p, &attempt.entry);
        store_release_values(a->txn, mark);
    }
}
