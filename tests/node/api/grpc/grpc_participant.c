/* A scripted participant that is called by gRPC. */
#include "grpc_participant.h"

#include <arpa/inet.h>
#include <assert.h>
#include <nghttp2/nghttp2.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct grpc_peer {
    uv_tcp_t tcp;
    struct grpc_participant *p;
    struct grpc_peer *next;
    nghttp2_session *session;
    char in[65536];
    bool mute, pays;
    char status[4], message[32];
};

static nghttp2_nv pair(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NONE};
}

/* A message, then the status. */
static ssize_t read_out(nghttp2_session *session, int32_t stream, uint8_t *to, size_t room, uint32_t *flags,
                        nghttp2_data_source *source, void *data)
{
    struct grpc_peer *peer = data;
    nghttp2_nv trailers[2] = {pair("grpc-status", peer->status), pair("grpc-message", peer->message)};
    (void)source;
    static const uint8_t payment[] = {0, 0, 0, 0, 5, 0x0a, 3, 'p', '-', '1'}; /* in its frame */
    assert(room >= sizeof payment);
    memset(to, 0, 5);
    if (peer->pays)
        memcpy(to, payment, sizeof payment);
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (!peer->mute) {
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        int rv = nghttp2_submit_trailer(session, stream, trailers, 2);
        assert(rv == 0);
    }
    return peer->pays ? (ssize_t)sizeof payment : 5;
}

static void choose(struct grpc_peer *peer)
{
    static const struct {
        const char *method, *status, *message;
    } rows[] = {{"Ok", "0", ""},          {"Refuse", "10", "no%20stock"},
                {"Old", "10", "ONGOING"}, {"Later", "9", "soon"},
                {"Fail", "13", ""},       {"Down", "14", ""},
                {"Mute", "0", ""},        {"Once", "13", "again"},
                {"Pay", "0", ""},         {"Short", "10", "%E5%BA%93%E5%AD%98%0Aat%1B"}};
    struct grpc_participant *p = peer->p;
    const char *method = strrchr(p->path, '/') + 1;
    size_t i = 0;
    while (strcmp(rows[i].method, method) != 0) {
        i++;
        assert(i < sizeof rows / sizeof rows[0]);
    }
    if ((strcmp(method, "Later") == 0 || strcmp(method, "Once") == 0) && p->tries++ > 0)
        i = 0;
    peer->mute = strcmp(method, "Mute") == 0;
    peer->pays = strcmp(method, "Pay") == 0;
    snprintf(peer->status, sizeof peer->status, "%s", rows[i].status);
    snprintf(peer->message, sizeof peer->message, "%s", rows[i].message);
}

static int on_begin(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct grpc_peer *peer = data;
    (void)session;
    (void)frame;
    peer->p->path[0] = peer->p->headers[0] = 0;
    peer->p->body_size = 0;
    return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags, void *data)
{
    struct grpc_participant *p = ((struct grpc_peer *)data)->p;
    size_t n = strlen(p->headers);
    (void)session;
    (void)frame;
    (void)flags;
    if (name_size == 5 && memcmp(name, ":path", 5) == 0)
        snprintf(p->path, sizeof p->path, "%.*s", (int)value_size, (const char *)value);
    snprintf(p->headers + n, sizeof p->headers - n, "%.*s: %.*s\n", (int)name_size, (const char *)name,
             (int)value_size, (const char *)value);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t size,
                   void *data)
{
    struct grpc_participant *p = ((struct grpc_peer *)data)->p;
    (void)session;
    (void)flags;
    (void)stream;
    assert(p->body_size + size <= sizeof p->body);
    memcpy(p->body + p->body_size, bytes, size);
    p->body_size += size;
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct grpc_peer *peer = data;
    const bool carries = frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS;
    const nghttp2_nv headers[] = {pair(":status", "200"), pair("content-type", "application/grpc")};
    const nghttp2_data_provider out = {.read_callback = read_out};
    if (!carries || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
        return 0;
    peer->p->requests++;
    choose(peer);
    return nghttp2_submit_response(session, frame->hd.stream_id, headers, 2, &out);
}

static void on_closed(uv_handle_t *handle)
{
    struct grpc_peer *peer = handle->data;
    nghttp2_session_del(peer->session);
    free(peer);
}

static void peer_close(struct grpc_peer *peer)
{
    struct grpc_peer **at = &peer->p->peers;
    while (*at != peer)
        at = &(*at)->next;
    *at = peer->next;
    uv_close((uv_handle_t *)&peer->tcp, on_closed);
}

/* Answers are short: the socket takes them whole. */
static void flush(struct grpc_peer *peer)
{
    const uint8_t *bytes;
    for (ssize_t n; (n = nghttp2_session_mem_send(peer->session, &bytes)) > 0;) {
        uv_buf_t buf = uv_buf_init((char *)(uintptr_t)bytes, (unsigned)n);
        ssize_t sent = uv_try_write((uv_stream_t *)&peer->tcp, &buf, 1);
        assert(sent == n || sent < 0);
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct grpc_peer *peer = handle->data;
    (void)suggested;
    *buf = uv_buf_init(peer->in, sizeof peer->in);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct grpc_peer *peer = stream->data;
    if (n < 0 || nghttp2_session_mem_recv(peer->session, (const uint8_t *)buf->base, (size_t)n) < 0) {
        peer_close(peer);
        return;
    }
    flush(peer);
}

static void on_connection(uv_stream_t *server, int status)
{
    struct grpc_participant *p = server->data;
    struct grpc_peer *peer = calloc(1, sizeof *peer);
    nghttp2_session_callbacks *callbacks;
    assert(status == 0 && peer != NULL);
    peer->p = p;
    peer->next = p->peers;
    p->peers = peer;
    p->connections++;
    int rv = nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    rv |= nghttp2_session_server_new(&peer->session, callbacks, peer);
    nghttp2_session_callbacks_del(callbacks);
    rv |= nghttp2_submit_settings(peer->session, NGHTTP2_FLAG_NONE, NULL, 0);
    rv |= uv_tcp_init(p->loop, &peer->tcp);
    peer->tcp.data = peer;
    rv |= uv_accept(server, (uv_stream_t *)&peer->tcp);
    rv |= uv_tcp_nodelay(&peer->tcp, 1);
    rv |= uv_read_start((uv_stream_t *)&peer->tcp, on_alloc, on_read);
    assert(rv == 0);
    flush(peer);
}

void grpc_participant_open(struct grpc_participant *p, uv_loop_t *loop)
{
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int size = sizeof in;
    *p = (struct grpc_participant){.loop = loop};
    int rv = uv_tcp_init(loop, &p->server);
    p->server.data = p;
    rv |= uv_tcp_bind(&p->server, (struct sockaddr *)&in, 0);
    rv |= uv_listen((uv_stream_t *)&p->server, 64, on_connection);
    rv |= uv_tcp_getsockname(&p->server, (struct sockaddr *)&in, &size);
    assert(rv == 0);
    p->port = ntohs(in.sin_port);
}

void grpc_participant_drop(struct grpc_participant *p)
{
    while (p->peers != NULL)
        peer_close(p->peers);
}

void grpc_participant_close(struct grpc_participant *p)
{
    uv_close((uv_handle_t *)&p->server, NULL);
    grpc_participant_drop(p);
}
