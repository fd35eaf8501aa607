/* Large results are rendered, and large trees freed, on the worker thread: either may take longer
 * than the leader's followers wait for a heartbeat.
 *
 * Meanwhile the request belongs to the worker alone.  It is in no list and does not time out. */
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "node/api/request/request_private.h"
#include "node/replica/context.h"

/* ---- answers ---- */

struct rendering {
    struct worker_job job;
    struct request *request;
    size_t size;
    uint8_t result[];
};

static void render(struct worker_job *job)
{
    struct rendering *d = (struct rendering *)job;
    struct codec_arena arena;
    struct result result;
    codec_arena_init(&arena);
    bool good = result_decode(&arena, (struct assent_bytes){d->result, d->size}, &result);
    assert(good); /* it was, on the loop */
    struct request *r = d->request;
    char why[ARGUMENT_WHY_MAX];
    const int status =
        request_open_result(r, (struct assent_bytes){d->result, d->size}, &arena, result.data, why);
    if (status == ASSENT_OK || r->face != NULL) /* an adapter's result was checked on the loop */
        request_render(r, result.data);
    else
        r->format->write_error(&r->response, status, bytes_of(why));
    codec_arena_close(&arena);
}

static void on_rendered(struct worker_job *job)
{
    if (!job->ran)
        render(job);
    request_rendered(((struct rendering *)job)->request);
    free(job);
}

bool request_render_later(struct request *r)
{
    struct rendering *d = malloc(sizeof *d + r->result.size);
    if (d == NULL)
        return false;
    d->job = (struct worker_job){.run = render, .done = on_rendered};
    d->request = r;
    d->size = r->result.size;
    memcpy(d->result, r->result.base, d->size);
    if (worker_start(&r->node->requests->worker, &d->job))
        return true;
    free(d);
    return false;
}

/* ---- what is left ---- */

struct discarding {
    struct worker_job job;
    void *data;
    void (*discard)(void *data);
};

static void discard(struct worker_job *job)
{
    struct discarding *d = (struct discarding *)job;
    d->discard(d->data);
}

static void on_discarded(struct worker_job *job)
{
    if (!job->ran)
        discard(job);
    free(job);
}

void request_discard(struct request *r, void *data, void (*free_it)(void *data))
{
    struct discarding *d = r->large ? malloc(sizeof *d) : NULL;
    if (d != NULL) {
        *d = (struct discarding){{.run = discard, .done = on_discarded}, data, free_it};
        if (worker_start(&r->node->requests->worker, &d->job))
            return;
        free(d);
    }
    free_it(data);
}
