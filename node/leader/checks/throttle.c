/* The queue of new transactions, and its limit; see throttle.h. */
#include "node/leader/checks/throttle.h"

#include <sys/param.h>

#include "node/base/busy_time.h"
#include "node/replica/context.h"
#include "statemachine/backlog.h"
#include "statemachine/expansion.h"
#include "statemachine/quota.h"

#define ADJUST_MS 50
/* A busy loop lowers the limit no further, because smaller log entries cost more for each command. */
#define BUSY_LIMIT   64u
#define BUSY_PERCENT 85u
/* Nothing more is admitted while the admitted commands expand to this much. */
#define EXPANSION_BYTES_MAX (UINT64_C(4) << 20)

/* ---- the limit ---- */

uint32_t throttle_choose_limit(uint32_t limit, uint32_t busy_percent, uint64_t level0_files)
{
    const uint64_t excess = level0_files - MIN(level0_files, LEVEL0_FILES_FREE);
    const uint32_t most = excess == 0 ? THROTTLE_LIFTED : MAX(1u, (4 * BUSY_LIMIT) >> MIN(excess, 16u));
    const uint32_t next =
        busy_percent >= BUSY_PERCENT ? MAX(BUSY_LIMIT, limit - limit / 4) : limit + limit / 8 + 1;
    return MIN(next, most);
}

static void adjust_limit(struct throttle *t)
{
    const uint64_t now_ns = uv_hrtime(), passed_ns = now_ns - t->adjusted_ns;
    if (passed_ns < ADJUST_MS * UINT64_C(1000000))
        return;
    const uint64_t total_ns = busy_time_read_ns(t->node->loop);
    const uint64_t busy_ns = MIN(passed_ns, total_ns - MIN(total_ns, t->busy_ns));
    /* Without commands the limit is not adjusted, and what was measured before a pause is out of date. */
    const uint32_t limit = passed_ns > UINT64_C(1000000000) && t->waiting == 0 ? THROTTLE_LIFTED : t->limit;
    t->limit = throttle_choose_limit(limit, (uint32_t)(100 * busy_ns / passed_ns),
                                     sm_read_backlog(t->node->sm).level0_files);
    t->adjusted_ns = now_ns;
    t->busy_ns = total_ns;
}

static bool has_capacity(const struct throttle *t)
{
    return t->admitted < t->limit && t->expansion_bytes < EXPANSION_BYTES_MAX && !sm_is_behind(t->node->sm);
}

/* ---- the queue ---- */

static void on_timer(uv_timer_t *timer);

/* The queue advances from the timer, so that one log entry takes the place of all that were just applied. */
bool throttle_release(struct proposal *p, int, struct assent_bytes)
{
    struct throttle *t = p->node->throttle;
    t->admitted--;
    t->expansion_bytes -= p->ticket.expansion_bytes;
    if (t->waiting > 0)
        uv_timer_start(&t->timer, on_timer, 0, ADJUST_MS);
    return false;
}

static void count_admission(struct throttle *t, struct proposal *p)
{
    t->admitted++;
    t->expansion_bytes += p->ticket.expansion_bytes;
    proposal_watch_end(p);
}

static struct proposal *take_first(struct throttle *t)
{
    struct proposal *p = STAILQ_FIRST(&t->queue);
    STAILQ_REMOVE_HEAD(&t->queue, ticket.link);
    t->waiting--;
    t->queue_bytes -= p->bytes.size;
    t->waited_ms += uv_now(t->node->loop) - p->ticket.arrived_ms;
    return p;
}

/* Has the first command waited for this part of request-timeout-ms? */
static bool has_waited(const struct throttle *t, uint64_t divisor)
{
    return t->waiting > 0 && uv_now(t->node->loop) - STAILQ_FIRST(&t->queue)->ticket.arrived_ms >=
                                 t->node->config->request_timeout_ms / divisor;
}

static const char *count_refusal(struct throttle *t)
{
    t->refused++;
    return sm_is_behind(t->node->sm)
               ? "the state store is behind with its writes to the disk"
               : "the leader is overloaded, and finishes the transactions that it has accepted first";
}

static void on_timer(uv_timer_t *timer)
{
    struct throttle *t = timer->data;
    struct node *node = t->node;
    if (node->ready)
        adjust_limit(t);
    while (t->waiting > 0) {
        if (!node->ready) {
            proposal_resume(take_first(t), ASSENT_NOT_LEADER, NULL);
        } else if (has_waited(t, 2)) { /* refuse it before its request ends with an unknown outcome */
            proposal_resume(take_first(t), ASSENT_BUSY, count_refusal(t));
        } else if (has_capacity(t)) {
            struct proposal *p = take_first(t);
            count_admission(t, p);
            proposal_resume(p, ASSENT_OK, NULL);
        } else {
            break;
        }
    }
    if (t->waiting == 0)
        uv_timer_stop(timer);
    node_wake(node);
}

int throttle_check_overload(struct proposal *p)
{
    struct node *node = p->node;
    struct throttle *t = node->throttle;
    const bool full = has_waited(t, 4) || t->queue_bytes >= node->config->queue_mb << 20;
    if (!full || !sm_may_begin_transaction(p->bytes) || !sm_begins_transaction(node->sm, p->bytes))
        return ASSENT_OK;
    p->why = count_refusal(t);
    return ASSENT_BUSY;
}

int throttle_admit(struct proposal *p)
{
    struct node *node = p->node;
    struct throttle *t = node->throttle;
    if (!sm_may_begin_transaction(p->bytes))
        return ASSENT_OK;
    adjust_limit(t);
    const bool waits = t->waiting > 0 || !has_capacity(t);
    p->ticket.expansion_bytes = sm_estimate_expansion(node->sm, p->bytes);
    if (waits ? !sm_begins_transaction(node->sm, p->bytes)
              : t->limit == THROTTLE_LIFTED && p->ticket.expansion_bytes == 0)
        return ASSENT_OK;
    if (!waits) {
        count_admission(t, p);
        return ASSENT_OK;
    }
    p->ticket.arrived_ms = uv_now(node->loop);
    STAILQ_INSERT_TAIL(&t->queue, p, ticket.link);
    t->queue_bytes += p->bytes.size;
    if (t->waiting++ == 0)
        uv_timer_start(&t->timer, on_timer, ADJUST_MS, ADJUST_MS);
    return PROPOSAL_WAITS;
}

/* ---- begin and end ---- */

void throttle_init(struct throttle *t, struct node *node)
{
    *t = (struct throttle){.limit = THROTTLE_LIFTED, .node = node};
    STAILQ_INIT(&t->queue);
    uv_timer_init(node->loop, &t->timer);
    t->timer.data = t;
}

void throttle_close(struct throttle *t)
{
    while (t->waiting > 0)
        proposal_resume(take_first(t), ASSENT_SHUTDOWN, NULL);
    uv_close((uv_handle_t *)&t->timer, NULL);
}
