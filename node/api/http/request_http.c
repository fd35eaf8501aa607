/* The two ends of an HTTP request: decoding, and the JSON envelope of its response.
 *
 * A large body is decoded on the worker thread, because that may take longer than the leader's
 * followers wait for a heartbeat.  Meanwhile the request belongs to the worker alone: its time
 * runs on, and a body whose time is over is not decoded.  A node that stops waits for the
 * current body and refuses the others. */
#include "node/api/http/request_http.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "node/api/http/backup_audit.h"
#include "node/api/http/http_metrics.h"
#include "node/api/http/request_batch.h"
#include "node/api/http/request_decode.h"
#include "node/replica/cluster.h"
#include "node/replica/context.h"

/* ---- responses ---- */

void response_error(struct response *response, int code, struct assent_bytes detail)
{
    response->http_status = assent_error_http(code);
    response->content_type = "application/json";
    enum assent_retry retry = assent_error_retry(code);
    response->retry_later = response->http_status == 503 || code == ASSENT_QUOTA_EXCEEDED;
    struct text *t = &response->body;
    text_reset(t);
    if (response->plain) {
        detail = detail.size > 0 ? detail : bytes_of(assent_error_sentence(code));
        text_put(t, (const char *)detail.base, detail.size);
        return;
    }
    text_cstr(t, "{\"success\":false,\"error\":{\"code\":\"");
    text_cstr(t, assent_error_name(code));
    text_cstr(t, "\",\"message\":");
    json_quote(t, detail.size > 0 ? detail : bytes_of(assent_error_sentence(code)));
    text_cstr(t, retry == ASSENT_RETRY_NEVER ? ",\"retryable\":false}}" : ",\"retryable\":true}}");
}

void response_begin_data(struct response *response)
{
    response->http_status = 200;
    response->content_type = "application/json";
    text_reset(&response->body);
    text_cstr(&response->body, "{\"success\":true,\"data\":");
}

void response_end_data(struct response *response)
{
    text_cstr(&response->body, ",\"timestamp\":");
    text_int(&response->body, node_now_us() / 1000);
    text_char(&response->body, '}');
}

void request_answer(struct request *r, const struct codec_node *data)
{
    struct text *t = &r->response.body;
    response_begin_data(&r->response);
    if (data == NULL)
        text_cstr(t, "{}");
    else
        json_value(t, data);
    response_end_data(&r->response);
    if (t->overflow)
        response_error(&r->response, ASSENT_TOO_LARGE,
                       bytes_of("the response exceeds the size limit; ask for fewer rows"));
}

static void write_redirect(struct request *r, const char *address)
{
    if (asprintf(&r->response.location, "%s://%s%.*s",
                 r->node->config->tls_cert_file != NULL ? "https" : "http", address, (int)r->uri.size,
                 (const char *)r->uri.base) < 0)
        abort();
    r->response.http_status = 307;
    r->response.retry_later = false;
}

static void count_request(struct request *r)
{
    metrics_http(&r->node->metrics, r->route, r->response.http_status, uv_hrtime() / 1000 - r->started_us);
}

/* ---- decoding ---- */

static void set_loop_tools(struct request *r)
{
    struct requests *rs = r->node->requests;
    struct arguments *a = &r->node->http_requests->arguments;
    r->tools = (struct request_tools){a, a->why, &rs->writer, &rs->arena};
}

/* What comes after request_decode(), which gave `status` and `why`. */
static void request_decoded(struct request *r, int status, const char *why)
{
    if (status != ASSENT_OK || r->answered) {
        /* the response is an error, or complete */
    } else if (route_is_batch(r->route)) {
        request_batch_begin(r);
        return;
    } else if (r->face == NULL && r->route->kind == ROUTE_LOCAL && r->route->type == SPECIAL_NEW_BACKUP) {
        backup_take_begin(r);
        return;
    } else if (r->face == NULL && (r->route->kind == ROUTE_LOCAL || r->route->kind == ROUTE_PLAIN)) {
        local_answer(r->node, &r->node->http_requests->pages, r->route, r->captured, &r->principal,
                     &r->response);
        if (r->response.file != NULL) {
            backup_audit_begin(r);
            return;
        }
    } else if (r->response.stream != NULL) {
        r->response.http_status = 200;
        r->response.content_type = "text/event-stream";
    } else {
        request_begin(r);
        return;
    }
    request_end(r, status, bytes_of(why));
}

void request_init_decoder(struct request_decoder *d)
{
    arguments_init(&d->arguments);
    codec_writer_init(&d->writer);
    codec_arena_init(&d->arena);
}

void request_close_decoder(struct request_decoder *d)
{
    arguments_close(&d->arguments); /* `why` stays */
    codec_writer_close(&d->writer);
    codec_arena_close(&d->arena);
}

static int decode_with(struct request_decoder *d, struct request *r, const struct request_input *input)
{
    r->tools = (struct request_tools){&d->arguments, d->arguments.why, &d->writer, &d->arena};
    return request_decode(r, input);
}

struct decoding {
    struct worker_job job;
    struct request *request;
    struct request_input input;
    uint64_t limit_us; /* of uv_hrtime() */
    int status;
    struct request_decoder decoder;
};

static bool request_is_large(const struct request *r, const struct request_input *input)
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
            match.route->kind == ROUTE_LEADER || route_is_batch(match.route));
}

static void decode(struct worker_job *job)
{
    struct decoding *d = (struct decoding *)job;
    struct request *r = d->request;
    if (uv_hrtime() / 1000 >= d->limit_us) {
        d->status = ASSENT_TIMEOUT;
        return;
    }
    request_init_decoder(&d->decoder);
    d->status = decode_with(&d->decoder, r, &d->input);
    request_close_decoder(&d->decoder);
}

static void on_decoded(struct worker_job *job)
{
    struct decoding *d = (struct decoding *)job;
    struct request *r = d->request;
    set_loop_tools(r);
    request_decoded(r, job->ran ? d->status : ASSENT_SHUTDOWN, d->decoder.arguments.why);
    free(d);
}

static int request_decode_later(struct request *r, const struct request_input *input)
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

static void attach_input(struct request *r, const struct request_input *input)
{
    static const struct request_format format = {request_answer, response_error, write_redirect,
                                                 count_request};
    r->format = &format;
    r->never_forward = input->never_forward;
    r->uri = input->uri;
}

void request_start(struct request *r, struct node *node, const struct request_input *input,
                   request_done_cb done, request_idle_cb idle)
{
    request_prepare(r, node, NULL, NULL, done, idle);
    set_loop_tools(r);
    attach_input(r, input);
    int status =
        cluster_check_request(node, input->cluster, input->generation, r->tools.why, ARGUMENT_WHY_MAX);
    if (status != ASSENT_OK || !request_is_large(r, input)) {
        request_decoded(r, status == ASSENT_OK ? request_decode(r, input) : status, r->tools.why);
        return;
    }
    status = request_decode_later(r, input);
    if (status != ASSENT_OK)
        request_decoded(r, status, "");
}

/* ---- decoding ahead of the loop ---- */

bool request_decode_ahead(struct request *r, struct node *node, const struct request_input *input,
                          uint32_t level, struct request_decoder *d)
{
    struct assent_bytes path, query;
    struct route_match match;
    request_reset(r, node, NULL, NULL);
    attach_input(r, input);
    r->level = level;
    r->started_ms = uv_hrtime() / 1000000;
    request_split(r, &path, &query);
    if (input->body.size > REQUEST_LARGE_BYTES || request_door_of(r, input, path) != NULL ||
        route_find(input->method, path, &match) != ASSENT_OK ||
        (match.route->kind != ROUTE_COMMAND && match.route->kind != ROUTE_QUERY &&
         !route_is_batch(match.route)))
        return false;
    if (decode_with(d, r, input) == ASSENT_OK)
        return true;
    request_drop_decoded(r);
    return false;
}

void request_drop_decoded(struct request *r)
{
    if (r->bytes != r->small)
        free(r->bytes);
    r->bytes = NULL;
    if (route_is_batch(r->route) && r->door != NULL)
        request_batch_drop(r);
    free(r->door); /* of wait_begin() */
    r->door = NULL;
}

void request_start_decoded(struct request *r, const struct request_input *input, request_done_cb done,
                           request_idle_cb idle)
{
    struct node *node = r->node;
    set_loop_tools(r);
    if (r->level != upgrade_level(&node->upgrade) ||
        cluster_check_request(node, input->cluster, input->generation, r->tools.why, ARGUMENT_WHY_MAX) !=
            ASSENT_OK) {
        request_drop_decoded(r);
        request_start(r, node, input, done, idle);
        return;
    }
    r->done = done;
    r->idle = idle;
    r->started_ms = uv_now(node->loop);
    r->started_us = uv_hrtime() / 1000;
    request_decoded(r, ASSENT_OK, "");
}
