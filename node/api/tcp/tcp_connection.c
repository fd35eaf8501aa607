/* The bytes of a connection: in and out, plain or over TLS.
 *
 * The happy path: on_read() has what came, as plain text, in the connection's buffer or the door's; the door
 * takes what is whole.  At the end of the turn what gathered for the other side is written in one piece.  The
 * failures: who speaks something else is refused by the door, which says why; a connection without room for
 * more, or that is broken, is closed. */
#include <stdlib.h>
#include <string.h>

#include "common/tls/tls_identity.h"
#include "node/api/tcp/tcp_door.h"
#include "node/replica/context.h"
#include "node/security/access/principal.h"
#include "node/security/clients.h"

/* Buffers up to this size are not counted: the number of requests in progress bounds them. */
#define UNCOUNTED_BYTES 4096u
/* A connection may always hold this much, so that large requests of others do not stop small ones. */
#define GUARANTEED_BYTES (64u * 1024)

/* ---- limits ---- */

static const char *check_growth(struct tcp_connection *c, const struct request_buffer *b, uint64_t size)
{
    if (c->held - b->held + size <= GUARANTEED_BYTES)
        return NULL;
    if (!request_fits_listener(c->door->node, c->door->held, b, size))
        return "the requests and responses of all clients take http-body-mb already";
    return request_check_buffer(c->door->node, b, size);
}

const char *tcp_connection_reserve(struct tcp_connection *c, const struct principal *p,
                                   struct request_buffer *b, uint64_t size)
{
    struct node *node = c->door->node;
    size = size > UNCOUNTED_BYTES ? size : 0;
    if (size == b->held)
        return NULL;
    if (size > b->held && c->closing)
        return "the connection is closed";
    const bool begins = b->held == 0; /* afterwards its bytes keep the clients alive */
    if (begins) {
        b->address = c->client;
        b->identity = p != NULL && p->known ? clients_enter_name(node->clients, p->name) : NULL;
    }
    const char *why = size > b->held ? check_growth(c, b, size) : NULL;
    if (why == NULL) {
        c->held += size - b->held;
        request_hold_buffer(node, &c->door->held, b, size);
    }
    if (begins)
        request_release_identity(node, b->identity);
    return why;
}

bool tcp_connection_is_late(const struct tcp_connection *c, uint64_t now_ms)
{
    return c->partial_ms != 0 && now_ms - c->partial_ms >= c->door->node->config->http_read_s * 1000;
}

/* ---- what came and is not taken yet ---- */

static uint64_t counted(const struct tcp_door *door, size_t capacity)
{
    return capacity > door->kind->in.kept ? capacity : 0;
}

/* Another capacity; 0 frees it.  False, and nothing has changed: no memory, or too much of it is in the
 * buffers of all connections, or of this client's. */
static bool resize(struct tcp_connection *c, size_t capacity)
{
    if (tcp_connection_reserve(c, c->principal, &c->in_buffer, counted(c->door, capacity)) != NULL)
        return false;
    uint8_t *in = capacity > 0 ? realloc(c->in, capacity) : NULL;
    if (capacity > 0 && in == NULL) {
        (void)tcp_connection_reserve(c, c->principal, &c->in_buffer, counted(c->door, c->in_capacity));
        return false;
    }
    if (capacity == 0)
        free(c->in);
    c->in = in;
    c->in_capacity = capacity;
    return true;
}

/* Where the next plain text goes; its size is 0 when there is no room.  It grows with what came, not with
 * what a length promises. */
static uv_buf_t room(struct tcp_connection *c)
{
    struct tcp_door *door = c->door;
    const size_t read = door->kind->in.read, max = door->kind->in.max;
    if (max == 0)
        return uv_buf_init((char *)door->plain, sizeof door->plain);
    if (c->in_capacity - c->in_size < read / 4 && c->in_capacity < max) {
        const size_t capacity = c->in_capacity > 0 ? c->in_capacity * 2 : read;
        if (!resize(c, capacity < max ? capacity : max) && c->in_size == c->in_capacity)
            door->metrics.crowded_out++;
    }
    return uv_buf_init((char *)c->in + c->in_size, (unsigned int)(c->in_capacity - c->in_size));
}

static void take(struct tcp_connection *c)
{
    const size_t done = c->door->kind->take(c, (struct assent_bytes){c->in, c->in_size});
    memmove(c->in, c->in + done, c->in_size - done);
    c->in_size -= done;
    if (c->in_size == 0 || c->paused)
        c->partial_ms = 0;
    else if (done > 0 || c->partial_ms == 0)
        c->partial_ms = uv_now(c->door->node->loop);
    if (c->in_size == 0 && c->in_capacity > c->door->kind->in.kept)
        (void)resize(c, 0);
}

/* So much plain text is in what room() gave. */
static void came(struct tcp_connection *c, size_t size)
{
    if (c->door->kind->in.max == 0) {
        (void)c->door->kind->take(c, (struct assent_bytes){c->door->plain, size});
        return;
    }
    c->in_size += size;
    take(c);
}

/* ---- reading ---- */

/* Without room the loop reads nothing, and on_read() closes the connection. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct tcp_connection *c = handle->data;
    (void)suggested;
    *buf = c->identity != NULL ? uv_buf_init((char *)c->door->came, sizeof c->door->came) : room(c);
}

/* Take plain text out of what TLS has sealed; all of it, also when the connection pauses. */
static void unseal(struct tcp_connection *c, size_t size)
{
    ssize_t n = 1;
    tls_channel_input(c->tls, c->door->came, size);
    while (n > 0 && !c->ending && !c->closing) {
        const uv_buf_t to = room(c);
        if (to.len == 0) {
            tcp_connection_close(c);
            return;
        }
        n = tls_channel_read(c->tls, to.base, to.len);
        if (n > 0)
            came(c, (size_t)n);
    }
    if (n < 0 && tls_channel_over(c->tls))
        tcp_connection_close(c);
    else if (n < 0)
        c->door->kind->refuse(c, tls_channel_error(c->tls));
    else
        tcp_connection_mark(c); /* an answer of the handshake */
}

/* The first bytes of a connection where TLS is possible tell whether it speaks that. */
static void find_out(struct tcp_connection *c, size_t size)
{
    struct tcp_door *door = c->door;
    if (tls_channel_begins(door->came[0])) {
        c->tls = tls_channel_new(c->identity, door->kind->tls, NULL);
        if (c->tls == NULL)
            abort();
        uv_os_fd_t fd = -1;
        uv_fileno((uv_handle_t *)&c->tcp, &fd);
        tls_sessions_add(door->node, &c->tls_entry, c->identity, tls_channel_session(c->tls), fd, c->peer);
        unseal(c, size);
        return;
    }
    tls_identity_unref(c->identity);
    c->identity = NULL;
    if (door->refuses_plain != NULL) {
        door->kind->refuse(c, door->refuses_plain);
        return;
    }
    const uv_buf_t to = room(c);
    if (to.len < size) {
        tcp_connection_close(c);
        return;
    }
    memcpy(to.base, door->came, size);
    came(c, size);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct tcp_connection *c = stream->data;
    (void)buf;
    if (n < 0) {
        tcp_connection_close(c);
        return;
    }
    if (n == 0 || c->ending)
        return;
    c->door->metrics.bytes_in += (uint64_t)n;
    if (c->tls != NULL)
        unseal(c, (size_t)n);
    else if (c->identity != NULL)
        find_out(c, (size_t)n);
    else
        came(c, (size_t)n);
}

void tcp_connection_begin(struct tcp_connection *c)
{
    uv_read_start((uv_stream_t *)&c->tcp, on_alloc, on_read);
}

void tcp_connection_pause(struct tcp_connection *c)
{
    c->paused = true;
    uv_read_stop((uv_stream_t *)&c->tcp);
}

void tcp_connection_end(struct tcp_connection *c)
{
    c->ending = true;
    uv_read_stop((uv_stream_t *)&c->tcp);
    tcp_connection_mark(c);
}

static void read_on(struct tcp_connection *c)
{
    if (!c->paused || c->ending || c->door->closing || !c->door->kind->has_drained(c))
        return;
    c->paused = false;
    take(c);
    if (!c->paused && !c->ending && !c->closing)
        tcp_connection_begin(c);
}

/* ---- writing ---- */

static void on_written(uv_write_t *write, int status)
{
    struct tcp_connection *c = write->data;
    c->writing = false;
    if (status != 0) {
        tcp_connection_close(c);
        return;
    }
    if (c->tls != NULL)
        tls_channel_sent(c->tls);
    tcp_connection_mark(c);
}

/* Write at once as far as the socket takes it, the rest by the loop: then `writing` is set, and the bytes
 * must stay.  A broken connection is closed. */
static void put(struct tcp_connection *c, struct assent_bytes bytes)
{
    uv_buf_t buf = uv_buf_init((char *)(uintptr_t)bytes.base, (unsigned int)bytes.size);
    const int n = uv_try_write((uv_stream_t *)&c->tcp, &buf, 1);
    if (n < 0 && n != UV_EAGAIN) {
        tcp_connection_close(c);
        return;
    }
    const size_t sent = n > 0 ? (size_t)n : 0;
    c->door->metrics.bytes_out += bytes.size;
    if (sent == bytes.size)
        return;
    buf = uv_buf_init(buf.base + sent, (unsigned int)(bytes.size - sent));
    c->write.data = c;
    c->writing = true;
    c->since_ms = uv_now(c->door->node->loop);
    if (uv_write(&c->write, (uv_stream_t *)&c->tcp, &buf, 1, on_written) != 0) {
        c->writing = false;
        tcp_connection_close(c);
    }
}

/* What TLS has sealed goes first.  False: there is none. */
static bool put_sealed(struct tcp_connection *c)
{
    const struct assent_bytes sealed = tls_channel_output(c->tls);
    if (sealed.size == 0)
        return false;
    put(c, sealed);
    if (!c->writing)
        tls_channel_sent(c->tls);
    return true;
}

static void flush(struct tcp_connection *c)
{
    const struct tcp_door_kind *kind = c->door->kind;
    while (!c->writing && !c->closing) {
        if (c->tls != NULL && put_sealed(c))
            continue;
        if (c->tls != NULL && !tls_channel_ready(c->tls))
            return;
        const struct assent_bytes bytes = kind->gathered(c);
        if (bytes.size == 0)
            return;
        if (c->tls == NULL) {
            put(c, bytes);
        } else { /* which copies it */
            const struct iovec piece = {(void *)(uintptr_t)bytes.base, bytes.size};
            if (!tls_channel_write(c->tls, &piece, 1) && !c->ending)
                tcp_connection_close(c);
        }
        kind->passed_on(c, c->writing);
    }
}

void tcp_connection_turn(struct tcp_connection *c)
{
    read_on(c);
    flush(c);
}

void tcp_connection_free(struct tcp_connection *c)
{
    (void)resize(c, 0);
    tls_channel_free(c->tls);
    tls_identity_unref(c->identity);
    free(c);
}
