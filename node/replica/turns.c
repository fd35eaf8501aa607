/* How long the turns of the loop take. */
#include "node/replica/turns.h"

#include "node/base/log.h"
#include "node/replica/counters.h"

/* Before the loop waits: the turn is over.  What it waited before it is idle time. */
static void on_prepare(uv_prepare_t *prepare)
{
    struct turns *t = prepare->data;
    uint64_t now_ns = uv_hrtime(), idle_ns = uv_metrics_idle_time(prepare->loop);
    uint64_t took_us = (now_ns - t->began_ns - (idle_ns - t->idle_ns)) / 1000;
    const bool first = t->began_ns == 0; /* before it the node was opened: nobody waited */
    t->began_ns = now_ns;
    t->idle_ns = idle_ns;
    if (first)
        return;
    metrics_observe(&t->took, took_us);
    if (took_us > t->longest_us)
        t->longest_us = took_us;
    if (took_us >= TURN_LONG_MS * 1000)
        log_write(t->logger, LOG_WARNING, "long_turn", "ms=%llu", (unsigned long long)(took_us / 1000));
}

void turns_open(struct turns *t, uv_loop_t *loop, const struct log *logger)
{
    *t = (struct turns){.logger = logger};
    (void)uv_loop_configure(loop, UV_METRICS_IDLE_TIME); /* it cannot fail on Linux */
    uv_prepare_init(loop, &t->prepare);
    t->prepare.data = t;
    uv_prepare_start(&t->prepare, on_prepare);
    uv_unref((uv_handle_t *)&t->prepare);
}

void turns_close(struct turns *t)
{
    uv_close((uv_handle_t *)&t->prepare, NULL);
}
