/* The unanswered requests of a node, oldest first, and the timer that retries them and times them out. */
#include <assert.h>

#include "node/api/request/request_private.h"
#include "node/replica/context.h"

/* How often held requests are tried again without any news, and deadlines are looked at. */
#define REQUEST_TIMER_MS 20

/* Whose patience is over looks by itself. */
static void watches_end(struct requests *rs, uint64_t now_ms)
{
    for (struct request *r = rs->first, *next; r != NULL && rs->watching > 0; r = next) {
        next = r->next; /* a tick may end `r`, never another request */
        if (r->state == REQUEST_WATCHING && now_ms >= r->watch_until_ms)
            request_tick(r);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct requests *rs = timer->data;
    uint64_t now_ms = uv_now(rs->node->loop), limit_ms = rs->node->config->request_timeout_ms;
    while (rs->first != NULL && now_ms - rs->first->started_ms >= limit_ms)
        request_abandon(rs->first, ASSENT_TIMEOUT);
    if (rs->held > 0)
        requests_wake(rs);
    if (rs->watching > 0)
        watches_end(rs, now_ms);
    if (rs->active == 0)
        uv_timer_stop(&rs->timer);
}

void requests_advance_timer(struct requests *rs, uint64_t due_in_ms)
{
    if (uv_timer_get_due_in(&rs->timer) > due_in_ms)
        uv_timer_start(&rs->timer, on_timer, due_in_ms, REQUEST_TIMER_MS);
}

/* By age: younger ones may have overtaken it while it was decoded. */
void requests_add(struct requests *rs, struct request *r)
{
    struct request *before = rs->last;
    while (before != NULL && before->started_ms > r->started_ms)
        before = before->prev;
    r->listed = true;
    r->prev = before;
    r->next = before != NULL ? before->next : rs->first;
    *(r->prev ? &r->prev->next : &rs->first) = r;
    *(r->next ? &r->next->prev : &rs->last) = r;
    rs->active++;
    if (!uv_is_active((uv_handle_t *)&rs->timer))
        uv_timer_start(&rs->timer, on_timer, REQUEST_TIMER_MS, REQUEST_TIMER_MS);
}

void requests_remove(struct requests *rs, struct request *r)
{
    if (!r->listed)
        return;
    r->listed = false;
    *(r->prev ? &r->prev->next : &rs->first) = r->next;
    *(r->next ? &r->next->prev : &rs->last) = r->prev;
    rs->active--;
}

void requests_init(struct requests *rs, struct node *node)
{
    *rs = (struct requests){.node = node};
    codec_writer_init(&rs->writer);
    codec_arena_init(&rs->arena);
    uv_timer_init(node->loop, &rs->timer);
    rs->timer.data = rs;
    worker_init(&rs->worker, node->loop);
    archive_reader_init(&rs->archive, node);
}

void requests_close(struct requests *rs)
{
    archive_reader_close(&rs->archive);
    worker_close(&rs->worker);
    assert(rs->active == 0);
    codec_writer_close(&rs->writer);
    codec_arena_close(&rs->arena);
    uv_close((uv_handle_t *)&rs->timer, NULL);
}

void requests_wake(struct requests *rs)
{
    for (struct request *r = rs->first, *next; r != NULL && rs->held > 0; r = next) {
        next = r->next; /* a tick may end `r`, never another request */
        if (r->state == REQUEST_HELD)
            request_tick(r);
    }
}

void requests_shutdown(struct requests *rs)
{
    worker_stop(&rs->worker); /* what it had joins the list, or is answered */
    while (rs->first != NULL)
        request_abandon(rs->first, ASSENT_SHUTDOWN);
}
