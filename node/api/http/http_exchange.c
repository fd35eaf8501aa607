/* One request and its response, as the thread of its connection sees them.
 *
 * The happy path: http_on_uri() takes an exchange from the free list, http_on_request() gathers the body and
 * has the node's loop run the request, and MHD calls it once more for the response.  A suspended connection
 * has no timeout and notices nothing, so the deadline belongs to request.c.  The failures: too large (413,
 * early when the length is announced), too much in all bodies together (503).
 *
 * A thread of the pool reads a small body before the loop has seen the head, so that most requests cross over
 * only once.  A body that is large or of unknown size waits for the loop's consent, and so does each further
 * part of it. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "node/api/http/http_private.h"
#include "node/api/http/integers.h"
#include "node/api/http/origin.h"
#include "node/replica/context.h"

/* A body of unknown length that passes the limit is read and dropped up to this, then cut. */
#define DROPPED_BYTES_MAX (4u * ASSENT_BODY_BYTES_MAX)
/* A thread of the pool asks about a large body in steps of at least this size, however small its chunks. */
#define BODY_STEP_BYTES 8192u

/* ---- the free list ---- */

static struct exchange *take_exchange(struct http_thread *t)
{
    struct exchange *ex = t->spare;
    if (ex != NULL) {
        t->spare = ex->next;
    } else {
        ex = calloc(1, sizeof *ex);
        if (ex == NULL)
            abort();
        ex->http = t->http;
        ex->thread = t;
        ex->request.data = ex->message.data = ex;
        text_init(&ex->body, ASSENT_BODY_BYTES_MAX);
        text_init(&ex->request.response.body, (size_t)ASSENT_BODY_BYTES_MAX * 4);
    }
    ex->phase = PHASE_HEAD;
    ex->completed = ex->judged = ex->crowded_out = ex->closes = false;
    ex->quota = NULL;
    ex->request.principal.anonymous = ex->request.principal.known = false; /* of who was here before */
    ex->request.principal.refusal = NULL;
    ex->counted = ex->dropped = 0;
    t->exchanges++;
    return ex;
}

void http_recycle_exchange(void *exchange)
{
    struct exchange *ex = exchange;
    struct response *r = &ex->request.response;
    assert(!ex->holds);
    assert(!ex->decoded);
    free(r->location);
    r->location = NULL;
    if (ex->console != NULL) /* the client was gone before it was sent */
        MHD_destroy_response(ex->console);
    ex->console = NULL;
    if (ex->uri != ex->uri_small)
        free(ex->uri);
    if (r->body.capacity > HTTP_KEPT_BYTES_MAX)
        text_close(&r->body);
    if (ex->body.capacity > HTTP_KEPT_BYTES_MAX)
        text_close(&ex->body);
    text_reset(&r->body);
    text_reset(&ex->body);
    ex->next = ex->thread->spare;
    ex->thread->spare = ex;
    ex->thread->exchanges--;
}

void http_free_exchanges(struct http_thread *t)
{
    while (t->spare != NULL) {
        struct exchange *ex = t->spare;
        t->spare = ex->next;
        text_close(&ex->body);
        text_close(&ex->request.response.body);
        free(ex);
    }
}

/* ---- to the node's loop and back ---- */

bool http_call_step(struct exchange *ex, http_step_fn step)
{
    const bool pooled = ex->thread->pooled;
    if (!pooled && step(ex))
        return true;
    ex->suspended = true;
    MHD_suspend_connection(ex->mhd);
    ex->step = step;
    if (pooled)
        channel_send(&ex->thread->to_node, &ex->message, http_run_step);
    return false;
}

void http_continue_exchange(void *exchange)
{
    struct exchange *ex = exchange;
    assert(ex->suspended);
    ex->suspended = false;
    MHD_resume_connection(ex->mhd);
    ex->thread->steps++;
    ex->thread->dirty = true;
}

/* ---- the request ---- */

static const char *find_header(const void *exchange, const char *name)
{
    const struct exchange *ex = exchange;
    return MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, name);
}

/* True: the node's loop has to judge the head before the body is read. */
static bool read_head(struct exchange *ex, const struct framing_line *line)
{
    const char *length = find_header(ex, "Content-Length");
    ex->malformed = framing_refusal(ex->mhd, line);
    if (ex->malformed == NULL && !framing_target(ex->uri, &ex->path, &ex->host))
        ex->malformed = "the target of the request is no path";
    ex->announced = length != NULL ? strtoull(length, NULL, 10) : 0;
    ex->chunked = find_header(ex, "Transfer-Encoding") != NULL;
    return !ex->thread->pooled || ex->malformed != NULL || ex->chunked ||
           ex->announced > HTTP_KEPT_BYTES_MAX || find_header(ex, "Expect") != NULL;
}

/* Keep the next piece of a body, or drop it.  False: the connection is suspended, and the piece is not taken.
 * MHD would parse on behind a piece that is, and might end the request while the loop has it. */
static bool take_piece(struct exchange *ex, const char *data, size_t size)
{
    const uint64_t total = ex->body.size + size;
    const bool keeps = !ex->crowded_out && ex->quota == NULL && !ex->body.overflow;
    /* http_run_request() counts what remains. */
    const bool can_wait =
        ex->thread->pooled && (total < ex->counted + BODY_STEP_BYTES || total == ex->announced);
    if (keeps && total > HTTP_KEPT_BYTES_MAX && !can_wait) {
        ex->counted = total;
        if (!http_call_step(ex, http_admit_body))
            return false;
    }
    const bool drops = ex->crowded_out || ex->quota != NULL;
    if (!drops)
        text_put(&ex->body, data, size);
    ex->dropped += drops || ex->body.overflow ? size : 0;
    return true;
}

static void describe_request(struct exchange *ex, const char *method)
{
    const char *forward = find_header(ex, "X-Assent-Forward");
    const struct listener *listener = ex->connection->listener;
    const struct config *config = ex->http->node->config;
    struct origin_request origin = {
        .host = ex->host != NULL ? ex->host : find_header(ex, "Host"),
        .origin = find_header(ex, "Origin"),
        .site = find_header(ex, "Sec-Fetch-Site"),
        .loopback = listener->loopback,
        .listed = (const char *const *)config->http_origin.item,
        .listed_n = config->http_origin.n,
        .advertised = config->http_advertise,
    };
    ex->input = (struct request_input){
        .method = method,
        .uri = bytes_of(ex->path),
        .body = {(const uint8_t *)ex->body.base, ex->body.size},
        .key = find_header(ex, "Idempotency-Key"),
        .ns = find_header(ex, "X-Assent-Namespace"),
        .last_event = find_header(ex, "Last-Event-ID"),
        .cluster = find_header(ex, CLUSTER_HEADER),
        .generation = find_header(ex, CLUSTER_GENERATION_HEADER),
        .never_forward = forward != NULL && strcasecmp(forward, "never") == 0,
        .foreign = origin_refusal(&origin),
        .doors_only = listener->dtm,
        .serves = listener->serves,
        .address = ex->client,
        .header = find_header,
        .headers = ex,
    };
    ex->reads = strcmp(method, "GET") == 0;
    ex->quotes = integers_parse_header(find_header(ex, INTEGERS_HEADER)) == INTEGERS_STRING;
    ex->phase = PHASE_RECEIVED;
    ex->connection->receives = false;
    http_connection_phase(ex->connection, 0);
}

/* Only the loop can log a request in.  So assume the principal of the connection's last request;
 * http_run_request() verifies that.  No JSON is parsed here before a connection has logged in. */
static void decode_ahead(struct exchange *ex)
{
    const struct connection *c = ex->connection;
    struct principal *p = &ex->request.principal;
    if (c->previous == NULL)
        return;
    if (!ex->judged)
        *p = *c->previous;
    ex->decoded =
        request_decode_ahead(&ex->request, ex->http->node, &ex->input, c->level, &ex->thread->decoder);
    if (!ex->judged)
        p->anonymous = p->known = false;
}

/* ---- what MHD calls ---- */

/* The request line is complete: what it returns is `*context` of the calls below. */
void *http_on_uri(void *cls, const char *uri, struct MHD_Connection *mhd)
{
    struct http_thread *t = cls;
    struct exchange *ex = take_exchange(t);
    t->steps++;
    t->requests++;
    ex->mhd = mhd;
    ex->connection = MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    ex->client = ex->connection->client;
    ex->connection->receives = true;
    ex->uri_size = strlen(uri);
    ex->uri = ex->uri_size < sizeof ex->uri_small ? ex->uri_small : malloc(ex->uri_size + 1);
    if (ex->uri == NULL)
        abort();
    memcpy(ex->uri, uri, ex->uri_size + 1);
    ex->path = ex->uri;
    http_connection_phase(ex->connection, t->http->node->config->http_read_s * 1000);
    return ex;
}

enum MHD_Result http_on_request(void *cls, struct MHD_Connection *mhd, const char *url, const char *method,
                                const char *version, const char *data, size_t *data_size, void **context)
{
    struct http_thread *t = cls;
    struct exchange *ex = *context;
    assert(ex != NULL && ex->mhd == mhd);
    t->steps++;
    if (ex->suspended)
        return MHD_YES;
    if (ex->phase == PHASE_HEAD) {
        if (!ex->judged && read_head(ex, &(struct framing_line){method, url, version, ex->uri_size}) &&
            !http_call_step(ex, http_admit_head))
            return MHD_YES;
        if (ex->phase == PHASE_HEAD)
            ex->phase = PHASE_BODY;
    } else if (ex->phase == PHASE_BODY && *data_size > 0) {
        if (take_piece(ex, data, *data_size))
            *data_size = 0;
        return ex->dropped > DROPPED_BYTES_MAX ? MHD_NO : MHD_YES;
    } else if (ex->phase == PHASE_BODY) {
        describe_request(ex, method);
        /* MHD calls again at once, and no longer waits for input then.  Otherwise it would read after the
         * suspension, and drop the response of a client that has shut down its own direction. */
        if (t->pooled)
            return MHD_YES;
    }
    if (ex->phase == PHASE_RECEIVED) {
        decode_ahead(ex);
        if (!http_call_step(ex, http_run_request))
            return MHD_YES;
    }
    return ex->phase == PHASE_ANSWERED ? http_send_response(ex) : MHD_YES;
}

void http_on_completed(void *cls, struct MHD_Connection *mhd, void **context,
                       enum MHD_RequestTerminationCode code)
{
    (void)mhd;
    (void)code;
    struct http_thread *t = cls;
    struct exchange *ex = *context;
    if (ex == NULL)
        return;
    assert(!ex->suspended);
    *context = NULL;
    http_connection_phase(ex->connection, t->http->node->config->http_idle_s * 1000);
    if (ex->holds)
        channel_send(&t->to_node, &ex->message, http_release_exchange);
    else
        http_recycle_exchange(ex);
}
