/* The steps of an exchange that need the node's state, and therefore run on its loop. */
#include <stdlib.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "node/api/http/http_metrics.h"
#include "node/api/http/http_private.h"
#include "node/api/http/integers.h"
#include "node/api/http/stream.h"
#include "node/api/request/request_limits.h"
#include "node/replica/cluster.h"
#include "node/replica/context.h"

/* ---- what an exchange holds ---- */

static void release_limits(struct exchange *ex)
{
    if (ex->body.capacity > HTTP_KEPT_BYTES_MAX)
        text_close(&ex->body);
    http_hold(ex, 0);
    request_release_identity(ex->http->node, ex->identity);
    ex->identity = NULL;
    ex->holds = false;
}

/* Once neither MHD nor request.c refers to it. */
static void release_if_unused(struct exchange *ex)
{
    struct response *r = &ex->request.response;
    if (!ex->completed || ex->busy)
        return;
    if (r->file != NULL) /* the client was gone before it was sent */
        close(r->file->fd);
    free(r->file);
    r->file = NULL;
    stream_close(r->stream);
    r->stream = NULL;
    release_limits(ex);
    channel_send(&ex->thread->to_thread, &ex->message, http_recycle_exchange);
    node_wake(ex->http->node);
}

void http_release_exchange(void *exchange)
{
    struct exchange *ex = exchange;
    ex->completed = true;
    release_if_unused(ex);
}

/* ---- requests that a thread has decoded ---- */

static void drop_decoded(struct exchange *ex)
{
    if (ex->decoded)
        request_drop_decoded(&ex->request);
    ex->decoded = false;
}

/* Drop what was decoded for another principal, and record what to assume for the next request. */
static void verify_assumption(struct exchange *ex)
{
    struct connection *c = ex->connection;
    const struct principal *p = &ex->request.principal;
    c->level = upgrade_level(&ex->http->node->upgrade);
    if (c->previous != NULL && principal_acts_alike(c->previous, p))
        return;
    drop_decoded(ex);
    free(c->previous);
    c->previous = ex->thread->pooled && (p->anonymous || p->known) ? malloc(sizeof *p) : NULL;
    if (c->previous != NULL)
        *c->previous = *p;
}

/* ---- responses ---- */

/* A small response holds nothing while it is sent.  That saves a message, and the client's next request
 * cannot overtake the release on another thread. */
static bool finish_response(struct exchange *ex)
{
    const struct response *r = &ex->request.response;
    ex->phase = PHASE_ANSWERED;
    ex->cluster = cluster_get_identity(ex->http->node);
    ex->closes = ex->closes || node_stops(ex->http->node);
    if (!ex->busy && r->file == NULL && r->stream == NULL && r->body.size <= HTTP_KEPT_BYTES_MAX)
        release_limits(ex);
    return true;
}

/* Refuse without asking request.c.  `why` NULL: the sentence of the code is enough. */
static bool refuse_with_status(struct exchange *ex, int code, int http_status, const char *why)
{
    struct response *r = &ex->request.response;
    struct node *node = ex->http->node;
    drop_decoded(ex);
    r->aged = false;
    r->allow[0] = 0;
    r->index = node->applied_index;
    r->term = node->term;
    response_error(r, code, why != NULL ? bytes_of(why) : (struct assent_bytes){NULL, 0});
    r->http_status = http_status;
    metrics_http(&node->metrics, NULL, r->http_status, 0);
    return finish_response(ex);
}

static bool refuse(struct exchange *ex, int code, const char *why)
{
    return refuse_with_status(ex, code, assent_error_http(code), why);
}

/* There is no room, for this client or in all. */
static bool refuse_at_limit(struct exchange *ex, const char *why)
{
    if (ex->quota != NULL)
        return refuse_with_status(ex, ASSENT_BUSY, HTTP_TOO_MANY, ex->quota);
    ex->http->metrics.crowded_out++;
    return refuse(ex, ASSENT_BUSY, why);
}

/* A large answer is in memory until its reader has taken it, so it is counted like a body.  What has
 * changed something is answered in any case. */
static bool admit_response(struct exchange *ex)
{
    struct response *r = &ex->request.response;
    const bool in_memory = r->file == NULL && r->stream == NULL;
    if (in_memory && ex->request.route != NULL)
        integers_quote_response(&r->body, ex->request.route, ex->quotes);
    const uint64_t size = in_memory ? r->body.size : 0;
    if (!ex->reads)
        return finish_response(ex);
    if (http_fits(ex, size) && http_grants(ex, size)) {
        http_hold(ex, size);
        return finish_response(ex);
    }
    text_close(&r->body);
    return refuse_at_limit(ex, "other requests and responses fill http-body-mb");
}

/* ---- steps ---- */

bool http_admit_head(struct exchange *ex)
{
    const char *why = NULL;
    ex->judged = ex->holds = true;
    const int code = http_judge(ex, &why);
    ex->closes = code != ASSENT_OK;
    if (code != ASSENT_OK)
        return refuse(ex, code, why);
    return ex->quota != NULL && ex->announced > HTTP_KEPT_BYTES_MAX ? refuse_at_limit(ex, NULL) : true;
}

/* Make room for `counted` bytes of the body, or drop what has come of it. */
bool http_admit_body(struct exchange *ex)
{
    ex->crowded_out = !http_fits(ex, ex->counted);
    const bool fits = !ex->crowded_out && http_grants(ex, ex->counted);
    http_hold(ex, fits ? ex->counted : 0);
    if (!fits)
        text_close(&ex->body);
    return true;
}

static void on_done(struct request *request)
{
    struct exchange *ex = request->data;
    const bool waits = ex->phase == PHASE_WAITING;
    ex->phase = PHASE_ANSWERED;
    if (!waits)
        return; /* inside request_start() */
    ex->next = NULL;
    *ex->http->done_last = ex;
    ex->http->done_last = &ex->next;
    node_wake(ex->http->node);
}

static void on_idle(struct request *request)
{
    struct exchange *ex = request->data;
    ex->busy = false;
    release_if_unused(ex);
}

bool http_run_request(struct exchange *ex)
{
    if (!ex->judged)
        (void)http_admit_head(ex);
    if (ex->phase == PHASE_ANSWERED)
        return true;
    if (ex->body.size > HTTP_KEPT_BYTES_MAX && ex->body.size > ex->counted) {
        ex->counted = ex->body.size;
        (void)http_admit_body(ex);
    }
    if (ex->quota != NULL || ex->crowded_out)
        return refuse_at_limit(ex, NULL);
    if (ex->body.overflow)
        return refuse(ex, ASSENT_TOO_LARGE, NULL);
    verify_assumption(ex);
    if (!ex->decoded && http_console(ex))
        return finish_response(ex);
    ex->phase = PHASE_RUNNING;
    ex->busy = true;
    if (ex->decoded)
        request_start_decoded(&ex->request, &ex->input, on_done, on_idle);
    else
        request_start(&ex->request, ex->http->node, &ex->input, on_done, on_idle);
    ex->decoded = false;
    if (ex->phase == PHASE_ANSWERED)
        return admit_response(ex);
    ex->phase = PHASE_WAITING;
    return false;
}

/* ---- back to the thread ---- */

void http_resume(struct exchange *ex)
{
    channel_send(&ex->thread->to_thread, &ex->message, http_continue_exchange);
    node_wake(ex->http->node);
}

void http_run_step(void *exchange)
{
    struct exchange *ex = exchange;
    node_wake(ex->http->node);
    if (ex->step(ex))
        http_resume(ex);
}

void http_resume_done(struct http *http)
{
    while (http->done != NULL) {
        struct exchange *ex = http->done;
        http->done = ex->next;
        (void)admit_response(ex);
        channel_send(&ex->thread->to_thread, &ex->message, http_continue_exchange);
    }
    http->done_last = &http->done;
}
