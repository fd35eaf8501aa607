/* Between nghttp2's streams and calls.
 *
 * nghttp2 checks frames and headers, keeps the windows, and limits floods of frames that want an answer.  Its
 * callbacks may submit frames, which grpc_turn() sends. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/api/grpc/grpc_private.h"

/* What a client may send before it hears from us: of one call, and of all. */
#define STREAM_WINDOW     (1024 * 1024)
#define CONNECTION_WINDOW (4 * 1024 * 1024)

static struct grpc_call *call_of(nghttp2_session *session, int32_t stream)
{
    return nghttp2_session_get_stream_user_data(session, stream);
}

/* ---- what comes ---- */

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct grpc_connection *c = data;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    /* a client that resets its calls leaves their requests to end by themselves */
    if (c->link.in_flight >= 2 * GRPC_STREAMS_MAX)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    struct grpc_call *call = grpc_call_new(c, frame->hd.stream_id);
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, call);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags, void *data)
{
    struct grpc_call *call = call_of(session, frame->hd.stream_id);
    (void)flags;
    (void)data;
    if (call != NULL)
        grpc_call_header(call, (struct assent_bytes){name, name_size},
                         (struct assent_bytes){value, value_size});
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    struct grpc_connection *c = data;
    c->greeted = true;
    struct grpc_call *call = frame->hd.stream_id != 0 ? call_of(session, frame->hd.stream_id) : NULL;
    const bool headers = frame->hd.type == NGHTTP2_HEADERS;
    if (call == NULL || (!headers && frame->hd.type != NGHTTP2_DATA))
        return 0;
    if (headers && frame->headers.cat == NGHTTP2_HCAT_REQUEST)
        grpc_call_begin(call);
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
        grpc_call_said(call);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t size,
                   void *data)
{
    struct grpc_call *call = call_of(session, stream);
    (void)flags;
    (void)data;
    if (call != NULL)
        grpc_call_data(call, (struct assent_bytes){bytes, size});
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream, uint32_t code, void *data)
{
    struct grpc_call *call = call_of(session, stream);
    (void)code;
    (void)data;
    if (call != NULL)
        grpc_call_gone(call);
    return 0;
}

/* ---- what goes ---- */

static nghttp2_nv pair(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NONE};
}

static size_t put_status(const struct grpc_call *call, char number[12], nghttp2_nv out[2])
{
    (void)snprintf(number, 12, "%d", call->status);
    out[0] = pair("grpc-status", number);
    out[1] = pair("grpc-message", call->message);
    return call->message[0] != 0 ? 2 : 1;
}

/* The next piece of what the call sends, and its status behind the last. */
static ssize_t read_out(nghttp2_session *session, int32_t stream, uint8_t *to, size_t room, uint32_t *flags,
                        nghttp2_data_source *source, void *data)
{
    struct grpc_call *call = source->ptr;
    const size_t rest = call->out.size - call->out_at, size = rest < room ? rest : room;
    (void)data;
    if (size > 0)
        memcpy(to, call->out.base + call->out_at, size);
    call->out_at += size;
    call->since_ms = uv_now(call->connection->grpc->node->loop);
    if (call->out_at < call->out.size)
        return (ssize_t)size;
    text_reset(&call->out);
    call->out_at = 0;
    if (call->phase == GRPC_ENDED) {
        char number[12];
        nghttp2_nv trailers[2];
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        const size_t n = put_status(call, number, trailers);
        if (nghttp2_submit_trailer(session, stream, trailers, n) != 0)
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    } else if (size == 0) {
        return NGHTTP2_ERR_DEFERRED;
    }
    return (ssize_t)size;
}

/* The answer is complete: what the client still wants to say is not heard any more.  Who speaks no gRPC may
 * end in peace: libcurl forgets an answer when its stream is reset while it sends. */
static int on_sent(nghttp2_session *session, const nghttp2_frame *frame, void *data)
{
    (void)data;
    if (frame->hd.type != NGHTTP2_HEADERS || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
        return 0;
    const struct grpc_call *call = call_of(session, frame->hd.stream_id);
    if (call != NULL && call->typed && !call->half_closed)
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    return 0;
}

void grpc_stream_go_on(struct grpc_call *call)
{
    nghttp2_session *session = call->connection->session;
    char number[12];
    nghttp2_nv headers[4] = {pair(":status", call->typed ? "200" : "415"),
                             pair("content-type", "application/grpc")};
    if (call->stream == 0)
        return;
    tcp_connection_mark(&call->connection->link);
    if (call->responding) {
        (void)nghttp2_session_resume_data(session, call->stream); /* an error: it was not waiting */
        return;
    }
    call->responding = true;
    const bool alone = call->phase == GRPC_ENDED && call->out.size == 0;
    const nghttp2_data_provider out = {.source.ptr = call, .read_callback = read_out};
    const size_t n = 2 + (alone ? put_status(call, number, headers + 2) : 0);
    if (nghttp2_submit_response(session, call->stream, headers, n, alone ? NULL : &out) != 0)
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, call->stream, NGHTTP2_INTERNAL_ERROR);
}

/* ---- sessions ---- */

nghttp2_session_callbacks *grpc_stream_callbacks(void)
{
    nghttp2_session_callbacks *made;
    if (nghttp2_session_callbacks_new(&made) != 0)
        abort();
    nghttp2_session_callbacks_set_on_begin_headers_callback(made, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(made, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(made, on_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(made, on_close);
    nghttp2_session_callbacks_set_on_frame_send_callback(made, on_sent);
    return made;
}

nghttp2_session *grpc_stream_session(struct grpc_connection *c)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPC_STREAMS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, GRPC_HEADERS_MAX},
    };
    nghttp2_session *session;
    if (nghttp2_session_server_new(&session, c->grpc->callbacks, c) != 0 ||
        nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, settings, sizeof settings / sizeof settings[0]) !=
            0 ||
        nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, CONNECTION_WINDOW) != 0)
        abort();
    return session;
}
