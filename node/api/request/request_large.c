/* Requests with a large body or a large answer: the worker takes the one apart and writes the
 * other, since either may take longer than the leader's followers wait for a heartbeat.
 *
 * Meanwhile the request belongs to the worker alone.  It is in no list and nobody ends it: its
 * time runs on, and when it is over the body is not decoded any more.  A node that stops waits
 * for the body at hand and answers the others. */
#include <stdlib.h>

#include "node/api/request/request_private.h"
#include "node/replica/context.h"
#include "node/seal/seal_command.h"

struct decoding {
    struct worker_job job;
    struct request *request;
    struct request_input input;
    uint64_t limit_us; /* of uv_hrtime() */
    int status;
    struct arguments arguments;
    struct codec_writer writer;
    struct codec_arena arena;
};

bool request_is_large(const struct request *r, const struct request_input *input)
{
    if (input->body.size <= REQUEST_LARGE_BYTES)
        return false;
    struct assent_bytes path, query;
    request_split(r, &path, &query);
    const struct request_door *door = request_door_of(r, input, path);
    if (door != NULL)
        return door->takes_body(input->method, path);
    struct route_match match;
    return route_find(input->method, path, &match) == ASSENT_OK && route_has_body(match.route) &&
           (match.route->kind == ROUTE_COMMAND || match.route->kind == ROUTE_QUERY ||
            match.route->kind == ROUTE_LEADER);
}

static void decode(struct worker_job *job)
{
    struct decoding *d = (struct decoding *)job;
    struct request *r = d->request;
    if (uv_hrtime() / 1000 >= d->limit_us) {
        d->status = ASSENT_TIMEOUT;
        return;
    }
    arguments_init(&d->arguments);
    codec_writer_init(&d->writer);
    codec_arena_init(&d->arena);
    r->tools = (struct request_tools){&d->arguments, &d->writer, &d->arena};
    d->status = request_decode(r, &d->input);
    arguments_close(&d->arguments); /* `why` stays */
    codec_writer_close(&d->writer);
    codec_arena_close(&d->arena);
}

static void on_decoded(struct worker_job *job)
{
    struct decoding *d = (struct decoding *)job;
    struct request *r = d->request;
    struct requests *rs = r->node->requests;
    r->tools = (struct request_tools){&rs->arguments, &rs->writer, &rs->arena};
    request_decoded(r, job->ran ? d->status : ASSENT_SHUTDOWN, d->arguments.why);
    free(d);
}

int request_decode_later(struct request *r, const struct request_input *input)
{
    struct worker *worker = &r->node->requests->worker;
    if (worker->size + input->body.size > REQUEST_WAITING_BYTES_MAX)
        return ASSENT_BUSY;
    struct decoding *d = calloc(1, sizeof *d);
    if (d == NULL)
        return ASSENT_NOMEM;
    d->job = (struct worker_job){.run = decode, .done = on_decoded, .size = input->body.size};
    d->request = r;
    d->input = *input;
    d->limit_us = r->started_us + r->node->config->request_timeout_ms * 1000;
    r->large = true;
    if (worker_start(worker, &d->job))
        return ASSENT_OK;
    free(d);
    return r->node->state == NODE_RUNNING ? ASSENT_NOMEM : ASSENT_SHUTDOWN;
}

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
    seal_open_tree(request_keys(d->request), &arena, result.data);
    request_render(d->request, result.data);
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
