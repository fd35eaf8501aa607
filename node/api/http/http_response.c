/* Responses that are not in memory: a back-up read from the disk, and events that go on until
 * the client or the node ends.  MHD asks for the next piece when the last one left. */
#include <microhttpd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "node/api/http/http_private.h"
#include "node/api/http/stream.h"
#include "node/replica/context.h"

/* Memory of a back-up being streamed; one piece is read from the disk per turn. */
#define STREAM_BLOCK_BYTES (256u * 1024)
/* Piece of a stream of events handed to MHD at a time. */
#define FEED_BLOCK_BYTES 16384u

/* ---- back-ups: the one response that is not in memory */

/* A stream of cover and file on its way; MHD frees it when it has let go of the response. */
struct stream {
    struct http *http;
    struct connection *connection; /* outlives the stream: MHD asks only while it is open */
    struct response_file *file;
};

static ssize_t stream_read(void *cls, uint64_t at, char *out, size_t room)
{
    struct stream *s = cls;
    uint64_t left = BACKUP_COVER_BYTES + s->file->snapshot.size - at;
    size_t size = left < room ? (size_t)left : room;
    /* each piece that left gives the next one as long as an idle connection has */
    http_connection_phase(s->connection, s->http->node->config->http_idle_s * 1000);
    if (at < BACKUP_COVER_BYTES) {
        size = size < BACKUP_COVER_BYTES - at ? size : BACKUP_COVER_BYTES - (size_t)at;
        memcpy(out, s->file->cover + at, size);
        return (ssize_t)size;
    }
    ssize_t n = pread(s->file->fd, out, size, (off_t)(at - BACKUP_COVER_BYTES));
    return n > 0 ? n : MHD_CONTENT_READER_END_WITH_ERROR;
}

static void stream_free(void *cls)
{
    struct stream *s = cls;
    close(s->file->fd);
    free(s->file);
    free(s);
}

struct MHD_Response *http_backup_response(struct exchange *ex)
{
    struct stream *s = malloc(sizeof *s);
    if (s == NULL)
        abort();
    *s = (struct stream){ex->http, ex->connection, ex->request.response.file};
    const struct raftlog_snapshot *about = &s->file->snapshot;
    char crc[16], digest[24];
    snprintf(crc, sizeof crc, "%08x", about->crc);
    snprintf(digest, sizeof digest, "%016llx", (unsigned long long)about->digest);
    ex->request.response.file = NULL;
    struct MHD_Response *response = MHD_create_response_from_callback(
        BACKUP_COVER_BYTES + about->size, STREAM_BLOCK_BYTES, stream_read, s, stream_free);
    if (response == NULL) {
        stream_free(s);
        return NULL;
    }
    http_header_uint(response, "X-Assent-Snapshot-Index", about->index);
    http_header_uint(response, "X-Assent-Snapshot-Term", about->term);
    http_header_uint(response, "X-Assent-Snapshot-Size", about->size);
    MHD_add_response_header(response, "X-Assent-Snapshot-Digest", digest);
    MHD_add_response_header(response, "X-Assent-Snapshot-Crc32c", crc);
    return response;
}

/* ---- events: responses that end when the client or the node does ---- */

/* A stream of events on its way; MHD frees it when it has let go of the response.  The stream itself stays
 * with the exchange, and only the node's loop touches it. */
struct feed {
    struct exchange *exchange; /* in use while MHD asks */
    uv_poll_t hangup;          /* MHD does not watch a suspended connection */
    bool half_closed;
    /* Filled by a step on the node's loop. */
    bool ended;
    size_t sent, size;
    char block[FEED_BLOCK_BYTES];
};

static void feed_ready(void *data)
{
    http_resume(data);
}

static bool fill_feed(struct exchange *ex)
{
    struct feed *f = ex->feed;
    stream_attach(ex->request.response.stream, feed_ready, ex);
    const ssize_t n = stream_take(ex->request.response.stream, f->block, sizeof f->block);
    f->ended = n < 0;
    f->sent = 0;
    f->size = n > 0 ? (size_t)n : 0;
    return n != 0;
}

/* It arrives before the release of its exchange, which closes the stream. */
struct heartbeat {
    struct channel_message message;
    struct stream *stream;
};

static void send_heartbeat(void *data)
{
    struct heartbeat *heartbeat = data;
    stream_send_heartbeat(heartbeat->stream);
    free(heartbeat);
}

/* A client that has closed only its own direction may still read.  A write tells it from one that is gone,
 * which resets the connection; the write after that fails and frees the stream. */
static void on_hangup(uv_poll_t *poll, int status, int events)
{
    struct feed *f = poll->data;
    (void)events;
    if (status == 0 && !f->half_closed)
        uv_poll_start(poll, UV_PRIORITIZED, on_hangup); /* in effect only errors */
    else
        uv_poll_stop(poll);
    f->half_closed = true;
    struct heartbeat *heartbeat = malloc(sizeof *heartbeat);
    if (heartbeat == NULL)
        abort();
    *heartbeat = (struct heartbeat){{.data = heartbeat}, f->exchange->request.response.stream};
    channel_send(&f->exchange->thread->to_node, &heartbeat->message, send_heartbeat);
}

static void on_feed_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static ssize_t feed_read(void *cls, uint64_t at, char *out, size_t room)
{
    (void)at;
    struct feed *f = cls;
    struct exchange *ex = f->exchange;
    http_connection_phase(ex->connection, STREAM_STALL_MS + 2 * ex->http->node->config->event_heartbeat_ms);
    if (ex->suspended || (f->sent == f->size && !f->ended && !http_call_step(ex, fill_feed)))
        return 0;
    const size_t size = MIN(f->size - f->sent, room);
    memcpy(out, f->block + f->sent, size);
    f->sent += size;
    return f->ended ? MHD_CONTENT_READER_END_OF_STREAM : (ssize_t)size;
}

static void feed_free(void *cls)
{
    struct feed *f = cls;
    uv_close((uv_handle_t *)&f->hangup, on_feed_closed);
}

struct MHD_Response *http_feed_response(struct exchange *ex)
{
    struct feed *f = malloc(sizeof *f);
    if (f == NULL)
        abort();
    *f = (struct feed){.exchange = ex};
    if (uv_poll_init(ex->thread->loop, &f->hangup, ex->connection->fd) != 0) {
        free(f);
        return NULL;
    }
    f->hangup.data = f;
    uv_poll_start(&f->hangup, UV_DISCONNECT, on_hangup);
    ex->feed = f;
    struct MHD_Response *response =
        MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, FEED_BLOCK_BYTES, feed_read, f, feed_free);
    if (response == NULL) {
        feed_free(f);
        return NULL;
    }
    MHD_add_response_header(response, "Cache-Control", "no-cache");
    MHD_add_response_header(response, "X-Accel-Buffering", "no");
    return response;
}
