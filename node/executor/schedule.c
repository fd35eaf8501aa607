/* Queues of due calls, and the choice of the next one.
 *
 * A call needs a slot of the executor, of its host or route, and of the operator's limits.  Among the flows
 * that can have one, the flow with the fewest calls in progress goes first.  Taking turns would not be fair,
 * because slow calls keep their slots longer.  Where namespaces compete for slots, a flow's calls count as
 * many times as its namespace has flows, so that more paths do not earn more slots.
 *
 * Started transactions go before new ones: strictly within a flow, and by NEW_WEIGHT between flows, so that
 * a backlog of one service does not stop the new transactions of another. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/share.h"
#include "node/executor/executor_private.h"

#define QUEUE_SHARE         8192u /* calls of one queue in memory */
#define QUEUE_SHARE_CROWDED 64u
#define QUEUED_CROWDED      (KNOWN_MAX / 4)
#define NEW_WEIGHT          4u
/* This part of the executor's capacity is kept for flows with few calls, unless the limit was configured. */
#define RESERVE_DIVISOR 8u
/* A namespace may have this many calls in progress for each slot that is still free. */
#define CALLS_PER_FREE_SLOT 32u
/* Work of one round, about: calls started, flows compared, bytes of payloads copied or decrypted. */
#define ROUND_STARTS      256u
#define ROUND_COMPARISONS 65536u
#define ROUND_BYTES       (512u * 1024)

void schedule_init(struct schedule *s)
{
    TAILQ_INIT(&s->hosts);
    s->paused_us = INT64_MAX;
    TAILQ_INIT(&s->idle);
    for (int i = 0; i < FLOW_LIST_NR; i++)
        TAILQ_INIT(&s->flows[i]);
}

void schedule_clear(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    for (int i = 0; i < FLOW_LIST_NR; i++) {
        struct flow *f;
        while ((f = TAILQ_FIRST(&s->flows[i])) != NULL) {
            TAILQ_REMOVE(&s->flows[i], f, link);
            flow_free(ex, f);
        }
    }
    hosts_forget_idle(ex);
    free(s->limits);
    s->limits = NULL;
    s->limits_n = s->seeking = s->load = s->slow_calls = 0;
    s->limits_revision = 0;
    free(s->pauses);
    s->pauses = NULL;
    s->pauses_n = 0;
    s->pauses_revision = 0;
    s->paused_us = INT64_MAX;
}

static void flow_move(struct schedule *s, struct flow *f, enum flow_list to)
{
    if (f->list == to)
        return;
    TAILQ_REMOVE(&s->flows[f->list], f, link);
    TAILQ_INSERT_TAIL(&s->flows[to], f, link);
    f->list = to;
}

void flow_activate(struct executor *ex, struct flow *f)
{
    flow_move(&ex->schedule, f, FLOWS_ACTIVE);
}

/* ---- queues ---- */

static uint32_t count_queued(const struct flow *f)
{
    return f->queues[PRIORITY_STARTED].n + f->queues[PRIORITY_NEW].n;
}

static uint32_t queue_share(const struct executor *ex, const struct flow *f)
{
    switch (flow_breaker(ex, f)) {
    case BREAKER_OPEN:
        return 0;
    case BREAKER_HALF_OPEN:
        return f->calling + count_queued(f) == 0;
    default:
        return ex->metrics.queued < QUEUED_CROWDED       ? QUEUE_SHARE
               : ex->metrics.queued < 2 * QUEUED_CROWDED ? QUEUE_SHARE_CROWDED
                                                         : 1;
    }
}

static bool wants_refill(const struct executor *ex, const struct flow *f, const struct queue *q)
{
    return q->skipped_us != INT64_MAX && q->n * 4 < queue_share(ex, f);
}

static void stop_seeking(struct schedule *s, struct queue *q)
{
    s->seeking -= q->seeking;
    q->seeking = false;
}

bool flow_admit(struct executor *ex, struct flow *f, const struct sm_work *work, bool refill)
{
    struct queue *q = &f->queues[work->first ? PRIORITY_NEW : PRIORITY_STARTED];
    if (work->due_us < q->skipped_us && q->n < queue_share(ex, f))
        return true;
    q->skipped_us = MIN(q->skipped_us, work->due_us);
    if (refill)
        stop_seeking(&ex->schedule, q);
    flow_activate(ex, f);
    return false;
}

void flow_push(struct executor *ex, struct flow *f, struct call *c, const struct sm_work *work)
{
    c->priority = work->first ? PRIORITY_NEW : PRIORITY_STARTED;
    struct queue *q = &f->queues[c->priority];
    c->flow = f;
    c->queue_next = NULL;
    c->queue_prev = q->last;
    *(q->last != NULL ? &q->last->queue_next : &q->first) = c;
    q->last = c;
    q->n++;
    f->host->queued++;
    ex->metrics.queued++;
    flow_activate(ex, f);
}

static void queue_remove(struct executor *ex, struct call *c)
{
    struct queue *q = &c->flow->queues[c->priority];
    assert(c->state == CALL_QUEUED && q->n > 0);
    *(c->queue_prev != NULL ? &c->queue_prev->queue_next : &q->first) = c->queue_next;
    *(c->queue_next != NULL ? &c->queue_next->queue_prev : &q->last) = c->queue_prev;
    q->n--;
    c->flow->host->queued--;
    ex->metrics.queued--;
    c->queue_next = c->queue_prev = NULL;
    c->flow = NULL;
}

void flow_drop(struct executor *ex, struct call *c)
{
    queue_remove(ex, c);
    call_free(c);
}

void flow_return_calls(struct executor *ex, struct flow *f)
{
    for (struct queue *q = f->queues; q < f->queues + PRIORITY_NR; q++) {
        if (q->seeking)
            q->skipped_us = MIN(q->skipped_us, ex->refill_us);
        stop_seeking(&ex->schedule, q);
        for (struct call *next, *c = q->first; c != NULL; c = next) {
            next = c->queue_next;
            q->skipped_us = MIN(q->skipped_us, c->due_us);
            flow_drop(ex, c);
        }
    }
}

int64_t schedule_begin_refill(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    int64_t from_us = INT64_MAX;
    struct flow *f;
    TAILQ_FOREACH (f, &s->flows[FLOWS_ACTIVE], link) {
        for (struct queue *q = f->queues; q < f->queues + PRIORITY_NR; q++) {
            if (!wants_refill(ex, f, q))
                continue;
            from_us = MIN(from_us, q->skipped_us);
            q->skipped_us = INT64_MAX;
            q->seeking = true;
            s->seeking++;
        }
    }
    return from_us;
}

void schedule_end_refill(struct executor *ex)
{
    struct flow *f;
    TAILQ_FOREACH (f, &ex->schedule.flows[FLOWS_ACTIVE], link)
        for (int i = 0; i < PRIORITY_NR; i++)
            stop_seeking(&ex->schedule, &f->queues[i]);
    assert(ex->schedule.seeking == 0);
}

/* ---- slots ---- */

static uint32_t slots_max(const struct executor *ex)
{
    return ex->config.in_flight_max != 0 ? ex->config.in_flight_max : ex->config.capacity;
}

static uint32_t count_free_slots(const struct executor *ex)
{
    return slots_max(ex) - MIN(ex->schedule.load, slots_max(ex));
}

static bool slots_are_scarce(const struct executor *ex)
{
    return count_free_slots(ex) <= MAX(slots_max(ex) / RESERVE_DIVISOR, 1);
}

static bool executor_allows(const struct executor *ex, const struct flow *f)
{
    if (ex->config.in_flight_max != 0 || !slots_are_scarce(ex))
        return count_free_slots(ex) > 0;
    return (uint64_t)f->calling * f->tenant->entry.users < count_free_slots(ex) &&
           f->tenant->calling < (uint64_t)CALLS_PER_FREE_SLOT * count_free_slots(ex);
}

static bool flow_may_start(struct executor *ex, struct flow *f, uint64_t *wake_ms)
{
    const uint64_t now_ms = uv_now(ex->config.loop);
    const enum breaker_state breaker = flow_breaker(ex, f);
    if (breaker == BREAKER_OPEN || !executor_allows(ex, f) || !call_limit_allows(f->limit, now_ms, wake_ms))
        return false;
    if (f->route->sheds &&
        !window_allows(&f->host->shedding.window, f->host->shedding.calling, now_ms, wake_ms))
        return false;
    if (breaker == BREAKER_HALF_OPEN) /* the probe of a route does not wait for the calls of other routes */
        return (f->host->breaker.until_ms != 0 ? f->host->calling : f->route->calling) == 0;
    if (f->host->has_reserve)
        return share_admits(f->host->calls_max, f->host->calling, f->host_tenant->calling);
    if (f->host->calls_max != 0)
        return f->host->calling < f->host->calls_max;
    return window_allows(&f->route->window, f->route->calling, now_ms, wake_ms);
}

bool flow_is_free(struct executor *ex, struct flow *f)
{
    uint64_t wake_ms = UINT64_MAX; /* the next round finds it again */
    return f->limit == NULL && f->host->queued == 0 && (ex->metrics.queued == 0 || !slots_are_scarce(ex)) &&
           flow_may_start(ex, f, &wake_ms);
}

/* A window that has grown without any answer has waited long for one. */
static void count_slow_calls(struct schedule *s, struct route *r)
{
    const struct window *w = &r->window;
    const bool slow = w->average_us != 0 ? w->average_us > SLOW_CALL_US : w->size > WINDOW_INITIAL;
    s->slow_calls -= r->slow_calls;
    r->slow_calls = slow ? r->calling : 0;
    s->slow_calls += r->slow_calls;
}

void flow_take_slot(struct executor *ex, struct flow *f, struct call *c, const struct sm_work *work)
{
    const uint64_t now_ms = uv_now(ex->config.loop);
    const size_t extra = ex->config.in_flight_max == 0 ? work->payload.size / EXECUTOR_CALL_BYTES : 0;
    c->flow = f;
    c->slot = (struct slot){.limit = f->limit,
                            .weight = 1 + (uint32_t)extra,
                            .timeout_ms = call_timeout_ms(ex, work),
                            .answers = f->route->window.answers};
    f->turn = ++ex->schedule.starts;
    f->calling++;
    f->tenant->calling++;
    f->host_tenant->calling++;
    f->route->calling++;
    f->host->calling++;
    ex->schedule.load += c->slot.weight;
    ex->metrics.in_flight++;
    window_count_start(&f->route->window, now_ms);
    f->host->shedding.calling += f->route->sheds;
    if (f->route->sheds)
        window_count_start(&f->host->shedding.window, now_ms);
    count_slow_calls(&ex->schedule, f->route);
    call_limit_take(f->limit, now_ms);
}

void flow_release_slot(struct executor *ex, struct call *c)
{
    struct flow *f = c->flow;
    assert(f->calling > 0);
    f->calling--;
    f->tenant->calling--;
    f->host_tenant->calling--;
    f->route->calling--;
    f->host->calling--;
    f->host->shedding.calling -= f->route->sheds;
    ex->schedule.load -= c->slot.weight;
    ex->metrics.in_flight--;
    call_limit_release(c->slot.limit);
    count_slow_calls(&ex->schedule, f->route);
    c->flow = NULL;
    flow_activate(ex, f);
}

/* ---- a round ---- */

static struct call *next_call(const struct flow *f)
{
    struct call *started = f->queues[PRIORITY_STARTED].first;
    return started != NULL ? started : f->queues[PRIORITY_NEW].first;
}

/* The lowest goes first. */
static uint64_t rank_flow(const struct flow *f, bool scarce)
{
    const bool shares_host = f->host->calls_max != 0 || f->limit != NULL || f->route->sheds;
    const uint64_t flows = scarce ? f->tenant->entry.users : shares_host ? f->host_tenant->entry.users : 1;
    return f->calling * flows * (f->queues[PRIORITY_STARTED].n > 0 ? 1 : NEW_WEIGHT);
}

/* Between flows of equal rank.  A namespace with many paths must not win each scarce slot by its turn. */
static bool goes_before(const struct flow *f, const struct flow *other, bool scarce)
{
    if (scarce && f->tenant->calling != other->tenant->calling)
        return f->tenant->calling < other->tenant->calling;
    return f->turn < other->turn;
}

/* The flow that goes next; those that cannot leave the list.  NULL: it is empty. */
static struct flow *pick_flow(struct executor *ex, struct flow **ready, uint64_t *wake_ms, uint32_t *compared)
{
    const bool scarce = slots_are_scarce(ex);
    struct flow *best = NULL;
    uint64_t best_rank = 0;
    for (struct flow *f; (f = *ready) != NULL; ++*compared) {
        if (next_call(f) == NULL || !flow_may_start(ex, f, wake_ms)) {
            *ready = f->ready_next;
            continue;
        }
        const uint64_t rank = rank_flow(f, scarce);
        if (best == NULL || rank < best_rank || (rank == best_rank && goes_before(f, best, scarce))) {
            best = f;
            best_rank = rank;
        }
        ready = &f->ready_next;
    }
    return best;
}

/* Link the flows that have queued calls. */
static struct flow *gather_flows(struct schedule *s)
{
    struct flow *ready = NULL, **last = &ready, *f;
    TAILQ_FOREACH (f, &s->flows[FLOWS_ACTIVE], link) {
        if (count_queued(f) > 0) {
            *last = f;
            last = &f->ready_next;
        }
    }
    *last = NULL;
    return ready;
}

static bool has_waiting_work(const struct flow *f)
{
    for (const struct queue *q = f->queues; q < f->queues + PRIORITY_NR; q++)
        if (q->n > 0 || q->seeking || q->skipped_us != INT64_MAX)
            return true;
    return false;
}

/* Keep only those flows active that the next round has to examine.  True: a queue wants a refill. */
static bool sort_flows(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    bool refill = false;
    struct flow *f, *next;
    if (uv_now(ex->config.loop) >= s->sleep_until_ms) {
        s->sleep_until_ms = UINT64_MAX;
        while ((f = TAILQ_FIRST(&s->flows[FLOWS_SLEEPING])) != NULL)
            flow_move(s, f, FLOWS_ACTIVE);
    }
    for (f = TAILQ_FIRST(&s->flows[FLOWS_ACTIVE]); f != NULL; f = next) {
        next = TAILQ_NEXT(f, link);
        if (!has_waiting_work(f) && f->calling == 0) {
            TAILQ_REMOVE(&s->flows[FLOWS_ACTIVE], f, link);
            flow_free(ex, f);
        } else if (!has_waiting_work(f)) {
            flow_move(s, f, FLOWS_CALLING);
        } else if (flow_breaker(ex, f) == BREAKER_OPEN) {
            const uint64_t until_ms = MAX(f->host->breaker.until_ms, f->route->breaker.until_ms);
            flow_return_calls(ex, f);
            flow_move(s, f, FLOWS_SLEEPING);
            s->sleep_until_ms = MIN(s->sleep_until_ms, until_ms);
        } else {
            refill = refill || wants_refill(ex, f, &f->queues[PRIORITY_STARTED]) ||
                     wants_refill(ex, f, &f->queues[PRIORITY_NEW]);
        }
    }
    return refill;
}

bool schedule_start_calls(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    struct flow *ready = gather_flows(s), *f;
    uint64_t wake_ms = UINT64_MAX;
    uint32_t starts = 0, compared = 0;
    size_t bytes = 0;
    bool more = false;
    while (!more && (f = pick_flow(ex, &ready, &wake_ms, &compared)) != NULL) {
        struct call *c = next_call(f);
        queue_remove(ex, c);
        bytes += call_start_queued(c, f);
        more = ++starts == ROUND_STARTS || compared > ROUND_COMPARISONS || bytes > ROUND_BYTES;
    }
    const bool refill = sort_flows(ex);
    const uint64_t now_ms = uv_now(ex->config.loop);
    wake_ms = MIN(wake_ms, s->sleep_until_ms);
    if (wake_ms != UINT64_MAX)
        wake_in(ex, wake_ms - MIN(wake_ms, now_ms));
    return more || (refill && ex->known < KNOWN_MAX);
}
