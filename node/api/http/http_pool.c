/* The threads that serve HTTP connections, and their start and stop.
 *
 * Without a pool there is one `struct http_thread`, which runs on the node's loop and whose channels are not
 * open.  A pool stops by becoming that case: its threads are joined and its channels drained and closed, and
 * then the node's thread sends the last responses and stops the daemons. */
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>

#include "node/api/http/http_private.h"
#include "node/base/busy_time.h"
#include "node/replica/context.h"
#include "node/telemetry/process.h"

/* With fewer cores the loop, the log, the store and the calls already use them all, and the hand-overs would
 * only add work. */
#define POOL_CORES_MIN 4
/* More threads would not feed one loop faster, and would make its batches smaller. */
#define POOL_THREADS_MAX 4

uint32_t http_choose_threads(double cores)
{
    return cores < POOL_CORES_MIN ? 0 : (uint32_t)MIN(cores / 2, POOL_THREADS_MAX);
}

static double count_cores(void)
{
    cpu_set_t allowed;
    const double cores = sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : 1;
    const double quota = process_read_cpu("").quota;
    return quota > 0 ? MIN(quota, cores) : cores;
}

/* ---- on a thread ---- */

/* An active idle handle keeps the loop from waiting. */
static void on_awake(uv_idle_t *idle)
{
    (void)idle;
}

void http_wake_thread(struct http_thread *t)
{
    t->dirty = true;
    if (t->pooled)
        uv_idle_start(&t->awake, on_awake);
    else
        node_wake(t->http->node);
}

/* Flushing comes last, because MHD uses a connection that it has suspended until MHD_run() returns. */
static void on_turn(uv_check_t *check)
{
    struct http_thread *t = check->data;
    uv_idle_stop(&t->awake);
    http_run_daemons(t);
    channel_flush(&t->to_node);
}

static void stop_loop(void *data)
{
    uv_stop(data);
}

static void *run_thread(void *data)
{
    struct http_thread *t = data;
    pthread_setname_np(pthread_self(), "assent-http");
    uv_run(t->loop, UV_RUN_DEFAULT);
    return NULL;
}

/* ---- on the node's loop ---- */

static bool open_loop(struct http_thread *t)
{
    if (uv_loop_init(&t->own_loop) != 0)
        return false;
    t->loop = &t->own_loop;
    (void)uv_loop_configure(t->loop, UV_METRICS_IDLE_TIME);
    uv_idle_init(t->loop, &t->awake);
    uv_check_init(t->loop, &t->turn);
    t->turn.data = t;
    uv_check_start(&t->turn, on_turn);
    return channel_open(&t->to_thread, t->loop) && channel_open(&t->to_node, t->http->node->loop);
}

/* Signals go to other threads. */
static bool start_thread(struct http_thread *t)
{
    sigset_t all, before;
    sigfillset(&all);
    t->busy_ns = busy_time_read_ns(t->loop);
    t->pooled = true;
    pthread_sigmask(SIG_BLOCK, &all, &before);
    const bool started = pthread_create(&t->id, NULL, run_thread, t) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!started)
        t->pooled = false;
    return started;
}

bool http_start_pool(struct http *http)
{
    const uint64_t option = http->node->config->http_threads;
    const uint32_t size = option == CONFIG_AUTOMATIC ? http_choose_threads(count_cores()) : (uint32_t)option;
    http->thread = calloc(MAX(size, 1), sizeof *http->thread);
    if (http->thread == NULL)
        abort();
    while (http->threads < MAX(size, 1)) {
        struct http_thread *t = &http->thread[http->threads++];
        t->http = http;
        request_init_decoder(&t->decoder);
        t->loop = http->node->loop;
        if ((size > 0 && !open_loop(t)) || !http_start_daemons(t) || (size > 0 && !start_thread(t)))
            return false;
    }
    return true;
}

static bool drain_channels(struct http *http)
{
    bool any = false;
    for (struct http_thread *t = http->thread; t < http->thread + http->threads; t++) {
        any |= channel_drain(&t->to_node);
        any |= channel_drain(&t->to_thread);
    }
    return any;
}

void http_join_pool(struct http *http)
{
    for (uint32_t i = 0; i < http->threads; i++) {
        struct http_thread *t = &http->thread[i];
        struct channel_message stop = {.data = t->loop};
        if (!t->pooled)
            continue;
        channel_send(&t->to_thread, &stop, stop_loop);
        channel_flush(&t->to_thread);
        pthread_join(t->id, NULL);
        t->pooled = false;
    }
    while (http->threads > 0 && drain_channels(http)) {
    }
    for (uint32_t i = 0; i < http->threads; i++) {
        channel_close(&http->thread[i].to_node);
        channel_close(&http->thread[i].to_thread);
    }
}

void http_close_pool(struct http *http)
{
    for (uint32_t i = 0; i < http->threads; i++) {
        struct http_thread *t = &http->thread[i];
        http_stop_daemons(t);
        http_close_handle(http, &t->to_node.wake);
        http_close_handle(http, &t->to_thread.wake);
        http_close_handle(http, &t->turn);
        http_close_handle(http, &t->awake);
        if (t->loop != &t->own_loop)
            continue;
        uv_run(t->loop, UV_RUN_DEFAULT);
        const int status = uv_loop_close(t->loop);
        assert(status == 0);
    }
}

uint64_t http_read_busy_ns(struct http *http)
{
    uint64_t busiest_ns = 0;
    for (uint32_t i = 0; i < http->threads && http->thread[i].pooled; i++) {
        struct http_thread *t = &http->thread[i];
        const uint64_t now_ns = MAX(busy_time_read_ns(t->loop), t->busy_ns);
        busiest_ns = MAX(busiest_ns, now_ns - t->busy_ns);
        t->busy_ns = now_ns;
    }
    http->busy_ns += busiest_ns;
    return http->busy_ns;
}
