/* One connection to a node: resolve, connect, frames out, frames in.  It knows nothing
 * of calls.
 *
 * The happy path: an address that is a number connects at once, a name goes through the loop's
 * resolver first, and its addresses are tried one after the other; then bytes are read into one
 * buffer and given up frame by frame.  Every failure ends in one `lost`, and the owner closes.
 * Memory is free when every handle is closed and no resolver request is in progress.
 *
 * The socket is our own, under a uv_poll_t: libuv's streams write without MSG_NOSIGNAL, so a
 * connection that a node has closed would kill a program that does not ignore SIGPIPE. */
#include "client/lib/transport.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/lib/retry.h"
#include "common/codec/fallible.h"
#include "common/tls/tls_channel.h"
#include "common/tls/tls_identity.h"

#define READ_BYTES_MIN (64 * 1024)
#define SEALED_BYTES   (64 * 1024)

/* One socket; each address that is tried gets a new one. */
struct polled {
    uv_poll_t poll;
    struct transport *t;
};

struct transport {
    struct transport_events events;
    uv_loop_t *loop;
    struct polled *polled; /* NULL: there is no socket now */
    int fd;
    uv_check_t life;  /* never started; its closing makes `gone` come later than transport_close() */
    uint32_t handles; /* `life`, and polled ones that are not closed yet */
    uv_getaddrinfo_t resolve;
    struct addrinfo *found, *next; /* `next` is tried when the one before it fails */
    struct tls_identity *identity; /* NULL: plain text */
    struct tls_channel *tls;       /* made when the socket is connected */
    char host[RETRY_ADDRESS_BYTES];
    uint8_t *sealed; /* of one read, before it is plain text */
    struct codec_writer out;
    struct codec_arena arena;
    uint8_t *in;
    size_t in_size, in_capacity;
    uint8_t *rest; /* what the socket did not take at once */
    size_t rest_size, rest_done, rest_capacity;
    bool resolving, connected, closing, lost, unheld;
};

static void release(struct transport *t)
{
    if (!t->closing || t->handles > 0 || t->resolving)
        return;
    struct transport_events events = t->events;
    codec_writer_close(&t->out);
    codec_arena_close(&t->arena);
    if (t->found != NULL)
        uv_freeaddrinfo(t->found);
    tls_channel_free(t->tls);
    tls_identity_unref(t->identity);
    free(t->sealed);
    free(t->rest);
    free(t->in);
    free(t);
    events.gone(events.data);
}

static void report_lost(struct transport *t, bool garbage)
{
    if (!t->closing && !t->lost) {
        t->lost = true;
        t->events.lost(t->events.data, garbage);
    }
}

/* ---- the socket ---- */

static void polled_closed(uv_handle_t *handle)
{
    struct polled *p = (struct polled *)handle;
    struct transport *t = p->t;
    free(p);
    t->handles--;
    release(t);
}

static void life_closed(uv_handle_t *handle)
{
    struct transport *t = handle->data;
    t->handles--;
    release(t);
}

static void drop_socket(struct transport *t)
{
    if (t->polled == NULL)
        return;
    uv_close((uv_handle_t *)&t->polled->poll, polled_closed);
    close(t->fd); /* allowed as soon as uv_close() has been called */
    t->polled = NULL;
}

static void on_ready(uv_poll_t *poll, int status, int events);

static int watch(struct transport *t)
{
    int events = t->connected ? UV_READABLE : UV_WRITABLE;
    if (t->rest_done < t->rest_size)
        events |= UV_WRITABLE;
    return uv_poll_start(&t->polled->poll, events, on_ready);
}

/* Zero, or an error of libuv's. */
static int connect_to(struct transport *t, const struct sockaddr *address)
{
    socklen_t size =
        address->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    struct polled *p = malloc(sizeof *p);
    int on = 1;
    if (p == NULL)
        return UV_ENOMEM;
    t->fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int rc = t->fd < 0 ? -errno : uv_poll_init(t->loop, &p->poll, t->fd);
    if (rc != 0) {
        if (t->fd >= 0)
            close(t->fd);
        free(p);
        return rc;
    }
    p->t = t;
    t->polled = p;
    t->handles++;
    if (t->unheld)
        uv_unref((uv_handle_t *)&p->poll);
    (void)setsockopt(t->fd, IPPROTO_TCP, TCP_NODELAY, &on,
                     sizeof on); /* without it requests are only slower */
    if (connect(t->fd, address, size) != 0 && errno != EINPROGRESS)
        rc = -errno;
    if (rc == 0)
        rc = watch(t);
    if (rc != 0)
        drop_socket(t);
    return rc;
}

/* The next address of the name that can be tried at all.  False: there is none. */
static bool connect_next(struct transport *t)
{
    while (t->next != NULL) {
        const struct addrinfo *at = t->next;
        t->next = at->ai_next;
        if (connect_to(t, at->ai_addr) == 0)
            return true;
    }
    return false;
}

static bool begin_tls(struct transport *t);

static void connect_ended(struct transport *t, int status)
{
    int error = 0;
    socklen_t size = sizeof error;
    if (status == 0 && getsockopt(t->fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0) {
        t->connected = true;
        if (watch(t) != 0 || (t->identity != NULL && !begin_tls(t)))
            report_lost(t, false);
        else if (t->identity == NULL)
            t->events.connected(t->events.data);
        return;
    }
    drop_socket(t);
    if (!connect_next(t))
        report_lost(t, false);
}

/* ---- bytes ---- */

/* Give up whole frames.  Returns false when the bytes are not frames, or memory runs out. */
static bool take_frames(struct transport *t)
{
    size_t done = 0;
    bool good = true;
    while (good && !t->closing) {
        struct assent_bytes body, rest = {t->in + done, t->in_size - done};
        int64_t size = frame_next(rest, &body);
        if (size == 0)
            break;
        enum frame_kind kind;
        uint64_t id;
        const struct codec_node *list;
        good = size > 0 && frame_decode(&t->arena, body, &kind, &id, &list);
        if (good) {
            t->events.frame(t->events.data, kind, id, list, body);
            done += (size_t)size;
        }
    }
    if (done > 0) {
        memmove(t->in, t->in + done, t->in_size - done);
        t->in_size -= done;
    }
    return good;
}

/* Room for the next read. */
static void grow(struct transport *t)
{
    if (t->in_size < t->in_capacity || t->in_capacity >= ASSENT_FRAME_BYTES_MAX + FRAME_LENGTH_BYTES)
        return;
    uint8_t *grown = realloc(t->in, t->in_capacity * 2);
    if (grown != NULL) {
        t->in = grown;
        t->in_capacity *= 2;
    }
}

static bool send_sealed(struct transport *t);

/* Take plain text out of what TLS has sealed; the end of the handshake is the connection's
 * beginning. */
static void unseal(struct transport *t, size_t size)
{
    const bool begun = tls_channel_ready(t->tls);
    bool good = true;
    ssize_t n = 1;
    tls_channel_input(t->tls, t->sealed, size);
    while (n > 0 && good) {
        grow(t);
        if (t->in_size == t->in_capacity) { /* a frame found no memory */
            report_lost(t, false);
            return;
        }
        n = tls_channel_read(t->tls, t->in + t->in_size, t->in_capacity - t->in_size);
        t->in_size += n > 0 ? (size_t)n : 0;
        good = n <= 0 || take_frames(t);
        if (t->closing)
            return;
    }
    good = send_sealed(t) && good; /* also the alert that tells the node why */
    if (n < 0 || !good)
        report_lost(t, n >= 0 && !codec_arena_failed(&t->arena));
    else if (!begun && tls_channel_ready(t->tls))
        t->events.connected(t->events.data);
    else
        t->events.turn(t->events.data);
}

static void receive(struct transport *t)
{
    if (t->tls != NULL) {
        ssize_t got = recv(t->fd, t->sealed, SEALED_BYTES, 0);
        if (got > 0)
            unseal(t, (size_t)got);
        else if (got == 0 || (errno != EAGAIN && errno != EINTR))
            report_lost(t, false);
        return;
    }
    grow(t);
    ssize_t size = recv(t->fd, t->in + t->in_size, t->in_capacity - t->in_size, 0);
    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (size <= 0) { /* also when a frame found no memory */
        report_lost(t, false);
        return;
    }
    t->in_size += (size_t)size;
    bool good = take_frames(t);
    if (t->closing)
        return;
    if (!good)
        report_lost(t, !codec_arena_failed(&t->arena));
    else
        t->events.turn(t->events.data);
}

/* How many bytes the socket took, or -1 when it is broken. */
static ssize_t push(struct transport *t, const uint8_t *bytes, size_t size)
{
    ssize_t taken = send(t->fd, bytes, size, MSG_NOSIGNAL);
    if (taken < 0 && (errno == EAGAIN || errno == EINTR))
        return 0;
    return taken;
}

static void send_rest(struct transport *t)
{
    ssize_t taken = push(t, t->rest + t->rest_done, t->rest_size - t->rest_done);
    if (taken < 0) {
        report_lost(t, false);
        return;
    }
    t->rest_done += (size_t)taken;
    if (t->rest_done < t->rest_size)
        return;
    free(t->rest);
    t->rest = NULL;
    t->rest_size = t->rest_done = t->rest_capacity = 0;
    if (watch(t) == 0)
        t->events.drained(t->events.data);
    else
        report_lost(t, false);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    struct polled *p = (struct polled *)poll;
    struct transport *t = p->t;
    if (t->closing || t->polled != p)
        return;
    if (!t->connected) {
        connect_ended(t, status);
        return;
    }
    if (status != 0) {
        report_lost(t, false);
        return;
    }
    if ((events & UV_WRITABLE) != 0 && t->rest_done < t->rest_size)
        send_rest(t);
    if ((events & UV_READABLE) != 0 && !t->closing && !t->lost)
        receive(t);
}

/* ---- from the address to the socket ---- */

static void resolve_cb(uv_getaddrinfo_t *req, int status, struct addrinfo *found)
{
    struct transport *t = req->data;
    t->resolving = false;
    t->found = t->next = found;
    if (t->closing) {
        release(t);
        return;
    }
    if (status != 0 || !connect_next(t))
        report_lost(t, false);
}

static int start(struct transport *t, const char *address)
{
    char port[8], *host = t->host;
    if (!retry_split(address, host, port))
        return UV_EINVAL;
    struct sockaddr_storage number;
    int port_number = atoi(port);
    if (uv_ip4_addr(host, port_number, (struct sockaddr_in *)&number) == 0 ||
        uv_ip6_addr(host, port_number, (struct sockaddr_in6 *)&number) == 0)
        return connect_to(t, (struct sockaddr *)&number);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    t->resolve.data = t;
    int rc = uv_getaddrinfo(t->loop, &t->resolve, resolve_cb, host, port, &hints);
    t->resolving = rc == 0;
    return rc;
}

static void nobody(void *data)
{
    (void)data;
}

struct transport *transport_open(uv_loop_t *loop, const char *address, struct tls_identity *tls,
                                 const struct transport_events *events)
{
    struct transport *t = calloc(1, sizeof *t);
    uint8_t *in = malloc(READ_BYTES_MIN);
    if (t == NULL || in == NULL || uv_check_init(loop, &t->life) != 0) {
        free(in);
        free(t);
        return NULL;
    }
    t->events = *events;
    t->loop = loop;
    t->life.data = t;
    t->handles = 1;
    t->in = in;
    t->in_capacity = READ_BYTES_MIN;
    if (tls != NULL)
        t->identity = tls_identity_ref(tls);
    if (!codec_writer_open(&t->out) || !codec_arena_open(&t->arena) || start(t, address) != 0) {
        t->events.gone = nobody; /* the owner was never given it */
        transport_close(t);
        return NULL;
    }
    return t;
}

void transport_close(struct transport *t)
{
    assert(!t->closing);
    t->closing = true;
    if (t->resolving)
        (void)uv_cancel((uv_req_t *)&t->resolve); /* when it runs already, its callback releases */
    drop_socket(t);
    uv_close((uv_handle_t *)&t->life, life_closed);
}

struct codec_writer *transport_writer(struct transport *t)
{
    return &t->out;
}

/* Keep what the socket did not take, after what is kept already. */
static bool keep_rest(struct transport *t, const uint8_t *bytes, size_t size)
{
    if (t->rest_done > t->rest_size / 2) {
        memmove(t->rest, t->rest + t->rest_done, t->rest_size - t->rest_done);
        t->rest_size -= t->rest_done;
        t->rest_done = 0;
    }
    if (size > t->rest_capacity - t->rest_size) {
        size_t capacity =
            2 * t->rest_capacity > t->rest_size + size ? 2 * t->rest_capacity : t->rest_size + size;
        uint8_t *grown = realloc(t->rest, capacity);
        if (grown == NULL)
            return false;
        t->rest = grown;
        t->rest_capacity = capacity;
    }
    memcpy(t->rest + t->rest_size, bytes, size);
    t->rest_size += size;
    return !t->connected || watch(t) == 0; /* what is written early leaves with the connection */
}

/* ---- TLS ---- */

static bool send_sealed(struct transport *t)
{
    for (;;) {
        struct assent_bytes bytes = tls_channel_output(t->tls);
        if (bytes.size == 0)
            return true;
        ssize_t taken = t->rest_size > 0 ? 0 : push(t, bytes.base, bytes.size);
        if (taken < 0 ||
            ((size_t)taken < bytes.size && !keep_rest(t, bytes.base + taken, bytes.size - (size_t)taken)))
            return false;
        tls_channel_sent(t->tls);
    }
}

static bool begin_tls(struct transport *t)
{
    t->sealed = malloc(SEALED_BYTES);
    t->tls = t->sealed != NULL ? tls_channel_new(t->identity, TLS_CLIENT, t->host) : NULL;
    return t->tls != NULL && send_sealed(t);
}

static bool flush_sealed(struct transport *t, struct assent_bytes bytes)
{
    const struct iovec piece = {(void *)(uintptr_t)bytes.base, bytes.size};
    if (t->tls == NULL || !tls_channel_ready(t->tls))
        return true; /* it waits for the handshake */
    bool good = tls_channel_write(t->tls, &piece, 1);
    codec_writer_reset(&t->out);
    return good && send_sealed(t);
}

const char *transport_error(const struct transport *t)
{
    return t->tls != NULL ? tls_channel_error(t->tls) : "";
}

bool transport_flush(struct transport *t)
{
    struct assent_bytes bytes = codec_written(&t->out);
    if (codec_writer_failed(&t->out))
        return false; /* and stays so: no later frame may overtake the lost ones */
    if (bytes.size == 0)
        return true;
    if (t->identity != NULL)
        return flush_sealed(t, bytes);
    ssize_t taken = !t->connected || t->rest_size > 0 ? 0 : push(t, bytes.base, bytes.size);
    bool good = taken >= 0 &&
                ((size_t)taken == bytes.size || keep_rest(t, bytes.base + taken, bytes.size - (size_t)taken));
    codec_writer_reset(&t->out);
    return good;
}

size_t transport_backlog(const struct transport *t)
{
    return t->rest_size - t->rest_done;
}

void transport_hold(struct transport *t, bool hold)
{
    t->unheld = !hold;
    if (t->polled == NULL)
        return;
    if (hold)
        uv_ref((uv_handle_t *)&t->polled->poll);
    else
        uv_unref((uv_handle_t *)&t->polled->poll);
}
