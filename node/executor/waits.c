/* Why a planned call has not ended, by what the scheduler knows. */
#include "statemachine/waits.h"
#include "common/codec/bytes.h"
#include "node/databases/at_waits.h"
#include "node/executor/executor_private.h"

struct search {
    struct executor *ex;
    sm_wait_cb cb;
    void *data;
};

/* The call itself, or the action or try whose end it awaits; NULL: neither has started. */
static const struct call *find_started_call(struct executor *ex, const struct sm_work *work)
{
    const struct call *c = call_find(ex, work, work->op);
    if (c == NULL && (work->op == SM_OP_COMPENSATE || work->op == SM_OP_CANCEL || work->op == SM_OP_CONFIRM))
        c = call_find(ex, work, work->op == SM_OP_COMPENSATE ? SM_OP_ACTION : SM_OP_TRY);
    return c != NULL && c->state != CALL_QUEUED ? c : NULL;
}

/* A call that is due and held back by neither a pause nor a breaker. */
static void explain_queued_call(struct executor *ex, const struct place *place, struct sm_wait *wait)
{
    const struct call_limit *limit =
        call_limit_find(&ex->schedule, (struct assent_bytes){(const uint8_t *)place->text, place->size});
    limit = call_limit_find_reached(limit, uv_now(ex->config.loop));
    if (limit != NULL) {
        wait->reason = SM_WAIT_CALL_LIMIT;
        wait->target = (struct assent_bytes){(const uint8_t *)limit->prefix, limit->size};
    } else if (database_url(wait->call->url)) {
        wait->reason = SM_WAIT_CONNECTION;
    }
}

/* `place` and `name` hold the texts that `wait` gets. */
static void explain_call(struct executor *ex, struct sm_wait *wait, struct place *place, struct place *name)
{
    const struct sm_work *work = wait->call;
    const struct call *started = find_started_call(ex, work);
    place_of(work->url, place);
    wait->target = (struct assent_bytes){(const uint8_t *)place->text, place->size};
    if (started != NULL) {
        const bool connects = started->database != NULL && databases_lacks_connection(started->database);
        wait->reason = connects ? SM_WAIT_CONNECTION : SM_WAIT_RESPONSE;
        wait->until_us = 0;
    } else if (pauses_is_closed(ex, work)) {
        wait->reason = SM_WAIT_CLOSED;
        wait->target = (struct assent_bytes){NULL, 0};
        wait->until_us = 0;
    } else if (pauses_find(ex, place, work, &wait->target)) {
        wait->reason = SM_WAIT_PAUSE;
        wait->until_us = 0;
    } else if (host_find_open_breaker(ex, work, name)) {
        wait->reason = SM_WAIT_BREAKER;
        wait->until_us = 0;
        if (!database_url(work->url))
            wait->target = (struct assent_bytes){(const uint8_t *)name->text, name->size};
    } else if (wait->reason == SM_WAIT_CONCURRENCY) {
        explain_queued_call(ex, place, wait);
    } else if (database_url(work->url) && at_waits_names_holder(wait->error)) {
        wait->reason = SM_WAIT_LOCK;
    }
}

static void on_wait(void *data, const struct sm_wait *found)
{
    const struct search *s = data;
    struct sm_wait wait = *found;
    struct place place, name;
    if (wait.call != NULL)
        explain_call(s->ex, &wait, &place, &name);
    s->cb(s->data, &wait);
}

void executor_find_waits(struct executor *ex, struct assent_bytes xid, uint32_t *budget, sm_wait_cb cb,
                         void *data)
{
    struct search s = {ex, cb, data};
    sm_find_waits(ex->config.sm, xid, executor_now_us(ex), budget, on_wait, &s);
}
