/* The queue of a development node's requests.  Whatever they wait for is an event of the loop, so the first
 * one is continued before each poll. */
#include "node/leader/development/private.h"

#include <stdio.h>
#include <stdlib.h>

#include "node/leader/leader_call_private.h"
#include "statemachine/development.h"

static constexpr uint64_t TIMEOUT_MS_DEFAULT = 10'000;

/* The fields of a wait, which a skip has behind its own. */
enum { WAIT_TIMEOUT_MS, WAIT_ALLOW_FAILURES };
enum { SKIP_MS, SKIP_WAIT };

static void on_proposed(struct raftlog_propose *req, int status, struct assent_bytes bytes)
{
    struct development *dev = req->data;
    struct result result = {.code = status};
    if (status == ASSENT_OK && !result_decode(&dev->node->answers, bytes, &result))
        result.code = ASSENT_PROTOCOL;
    dev->is_proposing = false;
    dev->proposal_status = result.code;
    node_wake(dev->node);
}

int jobs_propose(struct development *dev, struct codec_writer *w)
{
    dev->propose = (struct raftlog_propose){.data = dev};
    dev->proposal_status = raftlog_propose(dev->node->log, &dev->propose, codec_written(w), on_proposed);
    dev->is_proposing = dev->proposal_status == ASSENT_OK;
    codec_writer_close(w);
    node_wake(dev->node);
    return JOB_WAITS;
}

static void on_timer(uv_timer_t *)
{
}

void jobs_wake_at(struct development *dev, uint64_t time_ms)
{
    const uint64_t now_ms = uv_now(dev->node->loop), wait_ms = time_ms > now_ms ? time_ms - now_ms : 0;
    if (!uv_is_active((uv_handle_t *)&dev->timer) || uv_timer_get_due_in(&dev->timer) > wait_ms)
        (void)uv_timer_start(&dev->timer, on_timer, wait_ms, 0);
}

static void finish_job(struct development *dev, int status)
{
    struct job *job = STAILQ_FIRST(&dev->jobs);
    struct leader_call *call = job->call;
    const bool lists = call->special == SPECIAL_DEV_MESSAGES;
    struct codec_writer w;
    STAILQ_REMOVE_HEAD(&dev->jobs, link);
    reset_end(dev, job);
    codec_writer_init(&w);
    call_open_result(&w, 1);
    if (status == ASSENT_OK && lists)
        status = messages_write(&dev->messages, &w, job->why, sizeof job->why);
    else if (status == ASSENT_OK)
        codec_pair_uint(&w, "nowMs", (uint64_t)(node_wall_us(dev->node) / 1000));
    if (status == ASSENT_OK) {
        call_set_position(call);
        call_finish(call, &w);
    } else {
        codec_writer_close(&w);
        call_fail(call, status, job->why[0] != 0 ? job->why : nullptr);
    }
    free(job);
}

static int continue_job(struct development *dev, struct job *job)
{
    if (job->until_ms == 0) {
        job->until_ms = uv_now(dev->node->loop) + job->timeout_ms;
        dev->proposal_status = ASSENT_OK;
    }
    if (node_stops(dev->node) || dev->proposal_status != ASSENT_OK) {
        job->why[0] = 0;
        return node_stops(dev->node) ? ASSENT_SHUTDOWN : dev->proposal_status;
    }
    switch (job->call->special) {
    case SPECIAL_DEV_MESSAGES:
        return ASSENT_OK;
    case SPECIAL_DEV_RESET:
        return reset_continue(dev, job);
    default:
        if (!job->is_superseded)
            return idle_continue(dev, job);
        (void)snprintf(job->why, sizeof job->why, "a reset has ended this wait");
        return ASSENT_CONFLICT;
    }
}

/* A new state gets its mark before the node is announced. */
static void continue_start(struct development *dev)
{
    struct node *node = dev->node;
    if (!node->ready || node->role_changed || upgrade_holds_calls(&node->upgrade) || node_stops(node))
        return;
    if (dev->proposal_status == ASSENT_OK && !sm_is_development(node->sm)) {
        (void)reset_propose_wipe(dev);
        return;
    }
    dev->has_started = true;
    if (dev->on_start != nullptr)
        dev->on_start(dev->on_start_data, dev->proposal_status);
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct development *dev = prepare->data;
    if (!dev->has_started && !dev->is_proposing)
        continue_start(dev);
    while (dev->has_started && !dev->is_proposing && !STAILQ_EMPTY(&dev->jobs)) {
        const int status = continue_job(dev, STAILQ_FIRST(&dev->jobs));
        if (status == JOB_WAITS)
            return;
        finish_job(dev, status);
        node_wake(dev->node);
    }
}

int development_start_job(struct leader_call *call, const struct codec_node *args)
{
    struct development *dev = call->node->development;
    if (dev == nullptr) {
        call->why = "this is not a development node; start one with `assentd dev`";
        return ASSENT_CONFLICT;
    }
    const bool skips = call->special == SPECIAL_DEV_SKIP;
    const uint64_t skip_ms = skips ? codec_as_uint(codec_at(args, SKIP_MS)) : 0;
    const uint32_t wait = skips ? SKIP_WAIT : 0;
    const struct codec_node *timeout = codec_at(args, wait + WAIT_TIMEOUT_MS);
    const struct codec_node *allows = codec_at(args, wait + WAIT_ALLOW_FAILURES);
    struct job *job;
    STAILQ_FOREACH(job, &dev->jobs, link) /* its client may have given up long ago */
    job->is_superseded |= call->special == SPECIAL_DEV_RESET;
    job = malloc(sizeof *job);
    if (job == nullptr)
        return ASSENT_NOMEM;
    *job = (struct job){.call = call,
                        .timeout_ms =
                            codec_kind(timeout) == CODEC_UINT ? codec_as_uint(timeout) : TIMEOUT_MS_DEFAULT,
                        .left_us = skip_ms * 1000,
                        .idle.reports_failures = codec_kind(allows) == CODEC_BOOL && !codec_as_bool(allows)};
    STAILQ_INSERT_TAIL(&dev->jobs, job, link);
    node_wake(call->node);
    return ASSENT_OK;
}

struct development *development_open(struct node *node)
{
    struct development *dev = malloc(sizeof *dev);
    if (dev == nullptr)
        abort();
    *dev = (struct development){.node = node, .handles = 2};
    STAILQ_INIT(&dev->jobs);
    codec_writer_init(&dev->messages.rows);
    (void)uv_prepare_init(node->loop, &dev->prepare);
    (void)uv_timer_init(node->loop, &dev->timer);
    dev->prepare.data = dev->timer.data = dev;
    (void)uv_prepare_start(&dev->prepare, on_prepare);
    return dev;
}

void development_await_start(struct development *dev, void (*cb)(void *data, int status), void *data)
{
    dev->on_start = cb;
    dev->on_start_data = data;
}

static void on_closed(uv_handle_t *handle)
{
    struct development *dev = handle->data;
    if (--dev->handles > 0)
        return;
    codec_writer_close(&dev->messages.rows);
    free(dev);
}

void development_close(struct development *dev)
{
    if (dev == nullptr)
        return;
    while (!STAILQ_EMPTY(&dev->jobs))
        finish_job(dev, ASSENT_SHUTDOWN);
    uv_close((uv_handle_t *)&dev->prepare, on_closed);
    uv_close((uv_handle_t *)&dev->timer, on_closed);
}
