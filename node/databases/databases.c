/* Opens and closes the wing, and knows which resources are in use. */
#include "node/databases/databases_private.h"

#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/bytes.h"

#define CONNECT_MS  5000
#define IDLE_MS     60000
#define LIFETIME_MS 60000

bool databases_has(struct assent_bytes kind)
{
    for (size_t i = 0; i < DIALECT_NR; i++)
        if (bytes_equal(kind, bytes_of(dialects[i].name)))
            return *dialects[i].driver != NULL;
    return false;
}

/* Pools that nobody uses any more go too: their resource may have been removed. */
static void on_sweep(uv_timer_t *timer)
{
    struct databases *db = timer->data;
    struct pool *pool = TAILQ_FIRST(&db->pools), *next;
    bool soon = false;
    for (; pool != NULL; pool = next) {
        next = TAILQ_NEXT(pool, next);
        soon |= pool_sweep(pool, uv_now(db->config.loop));
    }
    if (!TAILQ_EMPTY(&db->pools))
        databases_sweep(db, soon);
}

void databases_sweep(struct databases *db, bool soon)
{
    uint64_t wait_ms = soon ? POOL_HOLD_MS : db->config.idle_ms / 2 + 1;
    if (!uv_is_active((uv_handle_t *)&db->sweep) || uv_timer_get_due_in(&db->sweep) > wait_ms)
        uv_timer_start(&db->sweep, on_sweep, wait_ms, 0);
}

void databases_close_unused(struct databases *db)
{
    struct pool *pool;
    TAILQ_FOREACH (pool, &db->pools, next)
        pool_close_unused(pool);
}

void databases_set_role(struct databases *db, bool leads, int64_t time_us)
{
    if (leads && !db->leads)
        interrupted_add_until(&db->interrupted, time_us);
    db->leads = leads;
}

int databases_open(struct databases **out, const struct databases_config *config)
{
    struct databases *db = calloc(1, sizeof *db);
    if (db == NULL)
        return ASSENT_NOMEM;
    db->config = *config;
    db->config.connect_ms = config->connect_ms != 0 ? config->connect_ms : CONNECT_MS;
    db->config.idle_ms = config->idle_ms != 0 ? config->idle_ms : IDLE_MS;
    db->config.lifetime_ms = config->lifetime_ms != 0 ? config->lifetime_ms : LIFETIME_MS;
    TAILQ_INIT(&db->pools);
    TAILQ_INIT(&db->requests);
    uv_timer_init(config->loop, &db->sweep);
    uv_unref((uv_handle_t *)&db->sweep);
    db->sweep.data = db;
    db->handles = 1;
    *out = db;
    return ASSENT_OK;
}

void databases_unref(struct databases *db)
{
    if (--db->handles > 0)
        return;
    void (*closed)(void *) = db->closed;
    void *data = db->closed_data;
    while (!TAILQ_EMPTY(&db->pools)) {
        struct pool *pool = TAILQ_FIRST(&db->pools);
        TAILQ_REMOVE(&db->pools, pool, next);
        free(pool);
    }
    free(db);
    if (closed != NULL)
        closed(data);
}

static void on_sweep_closed(uv_handle_t *handle)
{
    databases_unref(handle->data);
}

void databases_close(struct databases *db, void (*cb)(void *data), void *data)
{
    struct pool *pool;
    db->closing = true;
    db->closed = cb;
    db->closed_data = data;
    while (!TAILQ_EMPTY(&db->requests))
        task_drop(TAILQ_FIRST(&db->requests));
    TAILQ_FOREACH (pool, &db->pools, next)
        pool_close(pool);
    uv_close((uv_handle_t *)&db->sweep, on_sweep_closed);
}

void databases_metrics(const struct databases *db, struct databases_metrics *out)
{
    const struct pool *pool;
    const struct databases_request *r;
    *out = db->metrics;
    out->connections = out->waiting = 0;
    TAILQ_FOREACH (pool, &db->pools, next)
        out->connections += pool->open;
    TAILQ_FOREACH (r, &db->requests, all)
        out->waiting += r->state == TASK_WAITING;
}
