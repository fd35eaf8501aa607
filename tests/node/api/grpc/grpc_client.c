/* A client of gRPC over the harness's connections. */
#include "grpc_client.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "node/base/grpc_wire.h"

static struct grpc_try *try_of(nghttp2_session *session, int32_t stream)
{
    return nghttp2_session_get_stream_user_data(session, stream);
}

static bool is(const uint8_t *text, size_t size, const char *what)
{
    return size == strlen(what) && memcmp(text, what, size) == 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags, void *data)
{
    struct grpc_try *t = try_of(session, frame->hd.stream_id);
    const struct assent_bytes text = {value, value_size};
    (void)flags;
    (void)data;
    if (is(name, name_size, ":status"))
        t->http = atoi((const char *)value);
    if (is(name, name_size, "grpc-status"))
        (void)grpc_status_read(text, &t->status);
    if (is(name, name_size, "grpc-message"))
        (void)grpc_message_read(text, t->message, sizeof t->message);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t size,
                   void *data)
{
    struct grpc_try *t = try_of(session, stream);
    (void)flags;
    (void)data;
    assert(t->in_size + size <= sizeof t->in);
    memcpy(t->in + t->in_size, bytes, size);
    t->in_size += size;
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t code, void *data)
{
    struct grpc_try *t = try_of(session, stream);
    (void)data;
    t->over = true;
    t->reset = code;
    return 0;
}

static ssize_t read_out(nghttp2_session *session, int32_t stream, uint8_t *to, size_t room, uint32_t *flags,
                        nghttp2_data_source *source, void *data)
{
    struct grpc_try *t = source->ptr;
    const size_t size = t->out_size < room ? t->out_size : room;
    (void)session;
    (void)stream;
    (void)data;
    if (size > 0)
        memcpy(to, t->out, size);
    t->out += size;
    t->out_size -= size;
    if (t->out_size == 0 && !t->open)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    else if (size == 0)
        return NGHTTP2_ERR_DEFERRED;
    return (ssize_t)size;
}

void grpc_client_open(struct grpc_client *g, struct harness *h, const char *address)
{
    nghttp2_session_callbacks *callbacks;
    memset(g, 0, sizeof *g);
    client_open_at(&g->c, h, address);
    int rv = nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    rv |= nghttp2_session_client_new(&g->session, callbacks, g);
    nghttp2_session_callbacks_del(callbacks);
    rv |= nghttp2_submit_settings(g->session, NGHTTP2_FLAG_NONE, NULL, 0);
    assert(rv == 0);
}

void grpc_client_close(struct grpc_client *g)
{
    nghttp2_session_del(g->session);
    client_close(&g->c);
}

static nghttp2_nv pair(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NONE};
}

void grpc_client_start(struct grpc_client *g, struct grpc_try *t, const char *path, const void *frames,
                       size_t size, bool open)
{
    nghttp2_nv headers[16] = {pair(":method", "POST"), pair(":scheme", "http"),
                              pair(":path", path),     pair(":authority", "localhost"),
                              pair("te", "trailers"),  pair("content-type", "application/grpc")};
    size_t n = 6;
    for (size_t i = 0; g->headers[i] != NULL; i += 2)
        headers[n++] = pair(g->headers[i], g->headers[i + 1]);
    *t = (struct grpc_try){.client = g, .out = frames, .out_size = size, .open = open, .status = -1};
    const nghttp2_data_provider out = {.source.ptr = t, .read_callback = read_out};
    t->stream = nghttp2_submit_request(g->session, NULL, headers, n, &out, t);
    assert(t->stream > 0);
}

static void flush(struct grpc_client *g)
{
    const uint8_t *bytes;
    for (ssize_t n; (n = nghttp2_session_mem_send(g->session, &bytes)) > 0;)
        client_send(&g->c, bytes, (size_t)n);
}

bool grpc_client_turn(struct grpc_client *g)
{
    flush(g);
    const bool more = g->c.size > 0 || client_more(&g->c);
    ssize_t n = nghttp2_session_mem_recv(g->session, (const uint8_t *)g->c.in, g->c.size);
    assert(n == (ssize_t)g->c.size);
    g->c.size = 0;
    flush(g);
    return more;
}

void grpc_client_wait(struct grpc_try *t)
{
    while (!t->over && grpc_client_turn(t->client))
        ;
    assert(t->over);
}

void grpc_client_call(struct grpc_client *g, struct grpc_try *t, const char *path, const void *message,
                      size_t size)
{
    uint8_t *frame = malloc(GRPC_FRAME_BYTES + size);
    assert(frame != NULL);
    grpc_frame_write(frame, (uint32_t)size);
    if (size > 0)
        memcpy(frame + GRPC_FRAME_BYTES, message, size);
    grpc_client_start(g, t, path, frame, GRPC_FRAME_BYTES + size, false);
    grpc_client_wait(t);
    free(frame);
}

void grpc_client_ask(struct grpc_client *g, struct grpc_try *t, const char *path,
                     const ProtobufCMessage *message)
{
    const size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = malloc(size + 1);
    assert(bytes != NULL);
    (void)protobuf_c_message_pack(message, bytes);
    grpc_client_call(g, t, path, bytes, size);
    free(bytes);
}

struct assent_bytes grpc_try_message(const struct grpc_try *t)
{
    struct assent_bytes message;
    enum grpc_frame kind = grpc_frame_read((struct assent_bytes){t->in, t->in_size}, &message);
    assert(kind == GRPC_FRAME_WHOLE);
    return message;
}
