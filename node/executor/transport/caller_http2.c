/* HTTP/2 by nghttp2, on a connection that libcurl has opened.
 *
 * The happy path: http2_start() submits a stream -> http2_flush() writes its frames -> on_poll() reads ->
 * END_STREAM completes the transfer, even if its request has not been sent completely.
 *
 * The connection is read while it is idle too, so PING and GOAWAY are answered at once.  After a GOAWAY the
 * streams that the server has accepted run to their end; the others move to another connection. */
#include <nettle/base64.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "node/executor/transport/caller_private.h"

#define BUFFER_BYTES      16384 /* one TLS record */
#define READS_MAX         16    /* per loop iteration */
#define STREAM_WINDOW     (1 << 20)
#define CONNECTION_WINDOW (16 << 20)
#define SENT_HEAD_MAX     (1u << 20)
#define OWN_HEADERS_MAX   10

struct http2 {
    uv_poll_t poll;
    int events; /* that `poll` waits for */
    nghttp2_session *session;
    uint64_t reads;
    bool unread; /* reading has stopped before the connection was drained */
    bool broken;
    int32_t last_id; /* of the streams that the server accepts, by its GOAWAY; 0: none, or no GOAWAY */
    /* It was idle, and nothing has arrived since.  If it ends now, the server was already closing it. */
    bool quiet;
    char error[128]; /* what nghttp2 has objected to */
    size_t out_size, out_sent;
    uint8_t out[BUFFER_BYTES];
};

/* NULL: it has ended. */
static struct caller_transfer *find_transfer(nghttp2_session *session, int32_t id)
{
    return id != 0 ? nghttp2_session_get_stream_user_data(session, id) : NULL;
}

/* ---- what nghttp2 calls ---- */

static ssize_t on_send(nghttp2_session *session, const uint8_t *bytes, size_t size, int flags, void *data)
{
    struct http2 *h = ((struct link *)data)->http2;
    (void)session, (void)flags;
    if (size > sizeof(h->out) - h->out_size)
        size = sizeof(h->out) - h->out_size;
    if (size == 0)
        return NGHTTP2_ERR_WOULDBLOCK;
    memcpy(h->out + h->out_size, bytes, size);
    h->out_size += size;
    return (ssize_t)size;
}

static ssize_t on_read_body(nghttp2_session *session, int32_t id, uint8_t *to, size_t size, uint32_t *flags,
                            nghttp2_data_source *source, void *data)
{
    struct caller_transfer *t = find_transfer(session, id);
    (void)source, (void)data;
    if (t == NULL)
        return NGHTTP2_ERR_DEFERRED; /* its RST_STREAM is queued */
    const struct assent_bytes body = t->copy->request.body;
    if (size >= body.size - t->stream.body_sent) {
        size = body.size - t->stream.body_sent;
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    memcpy(to, body.base + t->stream.body_sent, size);
    t->stream.body_sent += size;
    return (ssize_t)size;
}

static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct caller_transfer *t = find_transfer(session, frame->hd.stream_id);
    (void)data;
    if (t != NULL)
        t->stream.sent = t->response.sent = true;
    return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags, void *data)
{
    struct caller_transfer *t = find_transfer(session, frame->hd.stream_id);
    const struct assent_bytes key = {name, name_size};
    (void)flags, (void)data;
    if (t == NULL)
        return 0;
    if (!response_count_head(&t->response, name_size + value_size + 4))
        transfer_complete(t);
    else if (header_is(key, ":status")) /* nghttp2 has checked and terminated it */
        response_begin(&t->response, (int)strtol((const char *)value, NULL, 10));
    else
        response_add_header(&t->response, key, (struct assent_bytes){value, value_size});
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t size,
                   void *data)
{
    struct caller_transfer *t = find_transfer(session, id);
    (void)flags, (void)data;
    if (t != NULL && !response_add_body(&t->response, bytes, size))
        transfer_complete(t);
    return 0;
}

/* RFC 9113, 7.  IIS says so where it asks for a client certificate after the handshake. */
static bool fall_back_to_http1(struct link *l, uint32_t code)
{
    struct origin *o = l->origin;
    if (code != NGHTTP2_HTTP_1_1_REQUIRED || o->grpc)
        return false;
    link_retire(l);
    if (!o->requires_http1)
        origin_retire_links(o, UINT64_MAX);
    o->requires_http1 = true;
    o->protocol = PROTOCOL_HTTP1;
    return true;
}

/* A server that limits the requests of a connection refuses most of a burst, again and again. */
static void repeat_stream(struct link *l, struct caller_transfer *t, int32_t id, const char *error)
{
    if (l->http2->last_id > 0 && id > l->http2->last_id)
        transfer_move(t);
    else
        transfer_retry(t, error);
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct link *l = data;
    struct caller_transfer *t = find_transfer(session, frame->hd.stream_id);
    const uint8_t type = frame->hd.type;
    if (type == NGHTTP2_GOAWAY) {
        l->http2->last_id = frame->goaway.last_stream_id;
        link_retire(l);
        (void)fall_back_to_http1(l, frame->goaway.error_code);
    } else if (type == NGHTTP2_SETTINGS && !(frame->hd.flags & NGHTTP2_FLAG_ACK)) {
        const uint32_t n =
            nghttp2_session_get_remote_settings(session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
        l->capacity = l->origin->streams_max = n == 0 ? 1 : n < HTTP2_STREAMS_MAX ? n : HTTP2_STREAMS_MAX;
    } else if (t != NULL && (type == NGHTTP2_HEADERS || type == NGHTTP2_DATA)) {
        t->response.head_ended = true;
        t->stream.ended = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
        if (t->stream.ended)
            transfer_complete(t);
    }
    return 0;
}

static int on_stream_closed(nghttp2_session *session, int32_t id, uint32_t code, void *data)
{
    struct caller_transfer *t = find_transfer(session, id);
    struct link *l = data;
    char error[80];
    if (t == NULL)
        return 0;
    t->stream.id = 0;
    snprintf(error, sizeof(error), "the HTTP/2 stream was reset: %s", nghttp2_http2_strerror(code));
    const bool unprocessed =
        code == NGHTTP2_REFUSED_STREAM || fall_back_to_http1(l, code); /* RFC 9113, 8.7 */
    if (unprocessed && t->response.status == 0)
        repeat_stream(l, t, id, error);
    else
        transfer_fail(t, true, error);
    return 0;
}

static int on_error(nghttp2_session *session, int code, const char *message, size_t size, void *data)
{
    struct http2 *h = ((struct link *)data)->http2;
    (void)session, (void)code;
    snprintf(h->error, sizeof(h->error), "%.*s", (int)size, message);
    return 0;
}

/* ---- the connection ---- */

static void fail_connection(struct link *l, const char *why)
{
    struct http2 *h = l->http2;
    const bool quiet = h->quiet;
    char error[RESPONSE_FAILURE_BYTES];
    snprintf(error, sizeof(error), "the HTTP/2 connection has ended: %.200s", why);
    h->broken = true;
    uv_poll_stop(&h->poll);
    link_retire(l);
    if (quiet && l->load > 0) /* the other idle connections may be as dead */
        origin_retire_links(l->origin, TAILQ_FIRST(&l->transfers)->linked_ms);
    for (struct caller_transfer *t; (t = TAILQ_FIRST(&l->transfers)) != NULL;)
        if (!t->stream.sent || (quiet && t->retries == 0))
            repeat_stream(l, t, t->stream.id, error);
        else
            transfer_fail(t, true, error);
}

static const char *explain_result(const struct link *l, CURLcode result)
{
    return l->error[0] != 0 ? l->error : curl_easy_strerror(result);
}

static void read_frames(struct link *l)
{
    struct http2 *h = l->http2;
    uint8_t bytes[BUFFER_BYTES];
    h->unread = true;
    for (int i = 0; i < READS_MAX && !h->broken; i++) {
        size_t size = 0;
        const CURLcode result = curl_easy_recv(l->easy, bytes, sizeof(bytes), &size);
        if (result == CURLE_AGAIN) {
            h->unread = false;
            return;
        }
        if (result != CURLE_OK || size == 0) {
            fail_connection(l, result != CURLE_OK ? explain_result(l, result)
                               : h->error[0] != 0 ? h->error
                                                  : "closed by the server");
            return;
        }
        h->reads++;
        h->quiet = false;
        const ssize_t rv = nghttp2_session_mem_recv(h->session, bytes, size);
        if (rv < 0)
            fail_connection(l, nghttp2_strerror((int)rv));
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct link *l = poll->data;
    (void)events;
    if (status != 0) /* uv has stopped the handle; reading finds the error, after what came before it */
        l->http2->events = 0;
    read_frames(l);
    link_update(l);
}

/* NULL, or why the connection is of no use.  After CURLE_AGAIN, TLS needs the same buffer again. */
static const char *write_frames(struct link *l)
{
    struct http2 *h = l->http2;
    for (;;) {
        if (h->out_sent == h->out_size) {
            h->out_sent = h->out_size = 0;
            const int rv = nghttp2_session_send(h->session);
            if (rv != 0 || h->out_size == 0)
                return rv != 0 ? nghttp2_strerror(rv) : NULL;
        }
        size_t size = 0;
        const CURLcode result =
            curl_easy_send(l->easy, h->out + h->out_sent, h->out_size - h->out_sent, &size);
        if (result != CURLE_OK)
            return result != CURLE_AGAIN ? explain_result(l, result) : NULL;
        h->out_sent += size;
    }
}

void http2_flush(struct link *l)
{
    struct http2 *h = l->http2;
    if (h->broken)
        return;
    const char *error = write_frames(l);
    if (error != NULL)
        read_frames(l); /* responses that came before the end */
    else if (!nghttp2_session_want_read(h->session) && !nghttp2_session_want_write(h->session))
        error = h->error[0] != 0 ? h->error : "protocol error";
    if (error != NULL && !h->broken)
        fail_connection(l, error);
    /* TLS may hold unread bytes of which the socket knows nothing; it is writable, so the loop comes back. */
    const int events = UV_READABLE | (h->out_sent < h->out_size || h->unread ? UV_WRITABLE : 0);
    if (!h->broken && events != h->events)
        uv_poll_start(&h->poll, events, on_poll);
    h->events = events;
}

static nghttp2_session *new_session(struct link *l)
{
    static const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
                                                      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW}};
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *options = NULL;
    nghttp2_session *session = NULL;
    if (nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&options) == 0) {
        nghttp2_session_callbacks_set_send_callback(callbacks, on_send);
        nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
        nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
        nghttp2_session_callbacks_set_error_callback2(callbacks, on_error);
        nghttp2_option_set_max_send_header_block_length(options, SENT_HEAD_MAX);
        /* gRPC servers send a grpc-message with its leading and trailing spaces. */
        nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(options, 1);
        if (nghttp2_session_client_new2(&session, callbacks, l, options) != 0)
            session = NULL;
    }
    nghttp2_option_del(options);
    nghttp2_session_callbacks_del(callbacks);
    if (session != NULL && nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, settings, 2) == 0 &&
        nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, CONNECTION_WINDOW) == 0)
        return session;
    nghttp2_session_del(session);
    return NULL;
}

bool http2_open(struct link *l, int fd)
{
    struct http2 *h = calloc(1, sizeof(*h));
    if (h == NULL)
        return false;
    h->session = new_session(l);
    if (h->session == NULL || uv_poll_init(&l->router->loop, &h->poll, fd) != 0) {
        nghttp2_session_del(h->session);
        free(h);
        return false;
    }
    h->poll.data = l;
    l->http2 = h;
    l->error[0] = 0; /* of addresses that were tried before */
    return true;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void http2_close(struct link *l)
{
    struct http2 *h = l->http2;
    if (!h->broken && nghttp2_session_terminate_session(h->session, NGHTTP2_NO_ERROR) == 0)
        (void)write_frames(l);
    nghttp2_session_del(h->session);
    h->poll.data = h;
    uv_close((uv_handle_t *)&h->poll, on_closed);
    l->http2 = NULL;
}

/* ---- requests ---- */

struct fields {
    size_t n;
    nghttp2_nv item[CALLER_HEADERS_MAX + OWN_HEADERS_MAX];
};

/* nghttp2 copies both, and writes the name in lower case. */
static void add_field(struct fields *f, struct assent_bytes name, struct assent_bytes value)
{
    f->item[f->n++] = (nghttp2_nv){(uint8_t *)(uintptr_t)name.base, (uint8_t *)(uintptr_t)value.base,
                                   name.size, value.size, NGHTTP2_NV_FLAG_NONE};
}

static const struct caller_header *find_header(const struct caller_request *request, const char *name)
{
    for (uint32_t i = 0; i < request->n_headers; i++)
        if (header_is(request->headers[i].name, name))
            return &request->headers[i];
    return NULL;
}

/* Unless the request has one of that name. */
static void add_default(struct fields *f, const struct caller_request *request, const char *name,
                        const char *value)
{
    if (value != NULL && find_header(request, name) == NULL)
        add_field(f, bytes_of(name), bytes_of(value));
}

/* Headers that HTTP/2 forbids (RFC 9113, 8.2.2), or that are derived from the request. */
static bool is_omitted(const struct caller_header *h)
{
    static const char *const names[] = {"Connection", "Keep-Alive", "Proxy-Connection", "Transfer-Encoding",
                                        "Upgrade",    "Host",       "Content-Length"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (header_is(h->name, names[i]))
            return true;
    return h->name.base[0] == ':' || (header_is(h->name, "TE") && !header_is(h->value, "trailers"));
}

/* Binary metadata goes to `scratch`, in base64 without padding ("gRPC over HTTP2"). */
static void add_headers(struct fields *f, const struct caller_request *request, char *scratch)
{
    for (uint32_t i = 0; i < request->n_headers; i++) {
        const struct caller_header *h = &request->headers[i];
        if (request_header_is_binary(request, h->name)) {
            base64_encode_raw(scratch, h->value.size, h->value.base);
            add_field(f, h->name,
                      (struct assent_bytes){(const uint8_t *)scratch, (h->value.size * 4 + 2) / 3});
            scratch += BASE64_ENCODE_RAW_LENGTH(h->value.size);
        } else if (!is_omitted(h)) {
            add_field(f, h->name, bytes_trimmed(h->value));
        }
    }
}

static int32_t submit_request(struct link *l, struct caller_transfer *t, const char *target, char *scratch)
{
    const struct caller_request *request = &t->copy->request;
    const struct caller_header *host = find_header(request, "Host");
    const nghttp2_data_provider body = {.read_callback = on_read_body};
    const struct origin *o = l->origin;
    struct fields f;
    char length[24];
    f.n = 0;
    const char *method = request->method != NULL ? request->method : "POST";
    add_field(&f, bytes_of(":method"), bytes_of(request->get ? "GET" : method));
    add_field(&f, bytes_of(":path"), bytes_of(target));
    add_field(&f, bytes_of(":scheme"), bytes_of(o->tls ? "https" : "http"));
    add_field(&f, bytes_of(":authority"), host != NULL ? bytes_trimmed(host->value) : bytes_of(o->authority));
    add_default(&f, request, "authorization", o->authorization);
    add_default(&f, request, "user-agent", "assent");
    add_default(&f, request, "accept", "*/*");
    add_default(&f, request, "accept-encoding", "gzip");
    add_headers(&f, request, scratch);
    if (!request->get) {
        snprintf(length, sizeof(length), "%zu", request->body.size);
        add_field(&f, bytes_of("content-length"), bytes_of(length));
    }
    return nghttp2_submit_request(l->http2->session, NULL, f.item, f.n,
                                  request->get || request->body.size == 0 ? NULL : &body, t);
}

bool http2_start(struct link *l, struct caller_transfer *t)
{
    const struct caller_request *request = &t->copy->request;
    size_t scratch_size = 1;
    for (uint32_t i = 0; i < request->n_headers; i++)
        if (request_header_is_binary(request, request->headers[i].name))
            scratch_size += BASE64_ENCODE_RAW_LENGTH(request->headers[i].value.size);
    char *target = url_target(request->url), *scratch = malloc(scratch_size);
    const int32_t id = target != NULL && scratch != NULL ? submit_request(l, t, target, scratch) : 0;
    free(target);
    free(scratch);
    memset(&t->stream, 0, sizeof(t->stream));
    t->stream.id = id > 0 ? id : 0;
    t->stream.reads = l->http2->reads;
    return id > 0;
}

void http2_detach(struct link *l, struct caller_transfer *t)
{
    struct http2 *h = l->http2;
    const int32_t id = t->stream.id;
    h->quiet = l->load == 0;
    if (id == 0)
        return;
    nghttp2_session_set_stream_user_data(h->session, id, NULL);
    if (nghttp2_session_get_stream_local_close(h->session, id) != 1 || !t->stream.ended)
        nghttp2_submit_rst_stream(h->session, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
}

bool http2_is_silent(const struct link *l, const struct caller_transfer *t)
{
    return l->http2->reads == t->stream.reads;
}
