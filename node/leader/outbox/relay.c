/* Which tables the leader drains, and when each has its next round. */
#include "node/leader/outbox/relay_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/replica/context.h"

/* A table is polled often for ACTIVE_MS after a row or a notification, so libraries need not send each.
 * Then the pause doubles.  Most messages end within ACTIVE_PAUSE_MS, which saves marking their rows. */
#define ACTIVE_MS        250u
#define ACTIVE_PAUSE_MS  20u
#define IDLE_PAUSE_MS    1000u
#define FAILURE_PAUSE_MS 100u
#define REPORT_MS        60000u
/* A backlog stays in its table while the executor has so many calls to make. */
#define DUE_CALLS_MAX    5000u
#define BACKLOG_PAUSE_MS 500u

static uint64_t get_now_ms(const struct relay *relay)
{
    return uv_now(relay->node->loop);
}

/* ---- the timer ---- */

static void on_timer(uv_timer_t *timer)
{
    struct relay *relay = timer->data;
    const uint64_t now_ms = get_now_ms(relay);
    for (struct relay_table *t = LIST_FIRST(&relay->tables), *next; t != NULL; t = next) {
        next = LIST_NEXT(t, link);
        if (!t->running && !relay->paused && t->due_ms <= now_ms) {
            t->rounds++;
            t->running = t->idle = true;
            t->more = t->woken = false;
            (t->found ? search_adopt_table : round_start)(t);
        }
    }
    for (struct relay_job *job = LIST_FIRST(&relay->jobs), *next; job != NULL; job = next) {
        next = LIST_NEXT(job, link);
        if (job->resume_ms != 0 && job->resume_ms <= now_ms) {
            job->resume_ms = 0;
            job->resume(job);
        }
    }
    if (relay->search.due_ms != 0 && relay->search.due_ms <= now_ms)
        search_continue(relay);
    relay_schedule(relay);
}

void relay_schedule(struct relay *relay)
{
    const uint64_t now_ms = get_now_ms(relay);
    uint64_t due_ms = relay->search.due_ms != 0 ? relay->search.due_ms : UINT64_MAX;
    const struct relay_table *t;
    const struct relay_job *job;
    LIST_FOREACH (t, &relay->tables, link)
        due_ms = t->running || relay->paused ? due_ms : MIN(due_ms, t->due_ms);
    LIST_FOREACH (job, &relay->jobs, link)
        due_ms = job->resume_ms == 0 ? due_ms : MIN(due_ms, job->resume_ms);
    if (due_ms != UINT64_MAX)
        (void)uv_timer_start(&relay->timer, on_timer, due_ms > now_ms ? due_ms - now_ms : 0, 0);
}

void relay_wake(struct relay_table *t)
{
    const uint64_t now_ms = get_now_ms(t->relay);
    const bool was_active = t->active_until_ms > now_ms;
    t->active_until_ms = now_ms + ACTIVE_MS;
    if (was_active || t->error[0] != 0)
        return;
    t->woken = true;
    t->due_ms = now_ms;
    relay_schedule(t->relay);
}

/* ---- the end of a round ---- */

static bool is_executor_behind(struct node *node)
{
    if (!node_sm_enter(node))
        return true;
    const bool behind = sm_work_count_due(node->sm, node_elapsed_us(node)) > DUE_CALLS_MAX;
    node_sm_leave(node);
    return behind;
}

static uint32_t choose_pause_ms(const struct relay_table *t, uint64_t now_ms)
{
    if (t->error[0] != 0)
        return MIN(MAX(2 * t->pause_ms, FAILURE_PAUSE_MS), IDLE_PAUSE_MS);
    if (t->more)
        return is_executor_behind(t->relay->node) ? BACKLOG_PAUSE_MS : 0;
    if (t->idle && t->woken)
        return 0;
    if (t->active_until_ms > now_ms)
        return ACTIVE_PAUSE_MS;
    const uint32_t pause_ms = MIN(2 * MAX(t->pause_ms, ACTIVE_PAUSE_MS), IDLE_PAUSE_MS);
    if (t->swept[0] == 0)
        return pause_ms;
    return (uint32_t)MIN(pause_ms, MAX(t->sweep_ms, now_ms + ACTIVE_PAUSE_MS) - now_ms); /* the next page */
}

void relay_end_round(struct relay_table *t, const char *error)
{
    struct node *node = t->relay->node;
    const struct sm_outbox *stored = &t->table.stored;
    const uint64_t now_ms = get_now_ms(t->relay);
    if (error != NULL && (t->reported_ms == 0 || now_ms >= t->reported_ms + REPORT_MS)) {
        t->reported_ms = now_ms;
        log_write(&node->logger, LOG_WARNING, "outbox_failed", "resource=%s ?namespace=%s error=%s",
                  stored->resource, stored->ns, error);
    }
    text_clean(t->error, sizeof t->error, bytes_of(error != NULL ? error : ""));
    if (!t->idle)
        t->active_until_ms = now_ms + ACTIVE_MS;
    t->running = false;
    if (!t->unmarks)
        t->pause_ms = choose_pause_ms(t, now_ms);
    t->due_ms = t->unmarks ? now_ms : now_ms + t->pause_ms;
    relay_schedule(t->relay);
}

/* ---- the tables ---- */

static void free_table(struct relay_table *t)
{
    free(t->batch);
    free(t->changes);
    free(t);
}

bool relay_take_callback(struct relay_table *t)
{
    t->callbacks--;
    if (!t->stopped)
        return true;
    if (t->callbacks == 0)
        free_table(t);
    return false;
}

void relay_stop_table(struct relay_table *t)
{
    LIST_REMOVE(t, link);
    if (t->request != NULL)
        databases_drop(t->request);
    t->stopped = true;
    if (t->callbacks == 0)
        free_table(t);
}

bool relay_defer_release(struct relay *relay, const char *resource, struct relay_job *job,
                         void (*retry)(struct relay_job *job))
{
    enum { RETRY_MS = 10 };
    const struct relay_table *t;
    const struct relay_job *other;
    bool has_claim = false;
    LIST_FOREACH (t, &relay->tables, link)
        has_claim |= t->claiming && t->request != NULL && strcmp(t->table.stored.resource, resource) == 0;
    LIST_FOREACH (other, &relay->jobs, link)
        has_claim |= other->claimed_resource != NULL && strcmp(other->claimed_resource, resource) == 0;
    if (has_claim) {
        job->resume = retry;
        job->resume_ms = uv_now(relay->node->loop) + RETRY_MS;
    }
    return has_claim;
}

void relay_end_removal(struct relay *relay, struct assent_bytes resource)
{
    struct relay_table *t;
    relay->removals--;
    LIST_FOREACH (t, &relay->tables, link)
        if (bytes_equal(bytes_of(t->table.stored.resource), resource)) {
            t->claimed = false;
            relay_wake(t);
        }
}

struct relay_table *relay_find_table(const struct relay *relay, const struct sm_outbox *stored)
{
    struct relay_table *t;
    LIST_FOREACH (t, &relay->tables, link)
        if (strcmp(t->table.stored.owner, stored->owner) == 0)
            return t;
    return NULL;
}

struct relay_table *relay_start_table(struct relay *relay, const struct sm_outbox *stored)
{
    struct relay_table *t = calloc(1, sizeof *t);
    if (t == NULL)
        abort();
    t->relay = relay;
    t->marked = true;
    t->released_max = RELAY_SWEEP_ROWS;
    t->peek_rows = t->fetch_rows = RELAY_BATCH_ROWS;
    outbox_table_init(&t->table, stored);
    LIST_INSERT_HEAD(&relay->tables, t, link);
    return t;
}

/* A found table gives way to its registration. */
static bool is_current(struct sm *sm, const struct relay_table *t)
{
    const struct sm_outbox *known = &t->table.stored;
    struct sm_outbox stored;
    if (!sm_outbox_load(sm, bytes_of(known->ns), bytes_of(known->resource), &stored))
        return t->found;
    return strcmp(stored.owner, known->owner) == 0;
}

void relay_reload(struct relay *relay)
{
    struct node *node = relay->node;
    const bool reads = relay->leads && node_sm_enter(node);
    for (struct relay_table *t = LIST_FIRST(&relay->tables), *next; t != NULL; t = next) {
        next = LIST_NEXT(t, link);
        if (!reads || !is_current(node->sm, t))
            relay_stop_table(t);
    }
    if (!reads)
        return;
    for (struct sm_outbox stored = {.cluster = 0}; sm_outbox_next(node->sm, &stored);)
        if (relay_find_table(relay, &stored) == NULL)
            (void)relay_start_table(relay, &stored);
    node_sm_leave(node);
    relay_schedule(relay);
}

void relay_init(struct relay *relay, struct node *node, relay_encode_fn encode)
{
    *relay = (struct relay){.node = node, .encode = encode};
    (void)uv_timer_init(node->loop, &relay->timer);
    relay->timer.data = relay;
}

/* Rows that were read in one term are not submitted in another. */
void relay_set_role(struct relay *relay, bool leads)
{
    if (relay->closed || (relay->leads == leads && relay->term == relay->node->term))
        return;
    relay->leads = false;
    relay_reload(relay);
    relay->leads = leads;
    relay->term = relay->node->term;
    search_restart(relay);
    relay_reload(relay);
}

void relay_close(struct relay *relay)
{
    if (relay->closed || relay->node == NULL)
        return;
    relay_set_role(relay, false);
    relay->closed = true;
    for (struct relay_job *job; (job = LIST_FIRST(&relay->jobs)) != NULL;) {
        LIST_REMOVE(job, link);
        if (job->request != NULL)
            databases_drop(job->request);
        job->request = NULL;
        job->cancel(job);
    }
    uv_close((uv_handle_t *)&relay->timer, NULL);
}

struct relay_metrics relay_get_metrics(const struct relay *relay)
{
    struct relay_metrics m = {.submitted = relay->submitted};
    const struct relay_table *t;
    LIST_FOREACH (t, &relay->tables, link) {
        for (enum outbox_state state = OUTBOX_READY; state < OUTBOX_SUBMITTED; state++)
            m.rows[state] += t->rows[state];
        m.oldest_ms = MAX(m.oldest_ms, t->oldest_ms);
        m.failing += t->error[0] != 0;
    }
    return m;
}
