/* The participant of every load: one thread, epoll, and a timer wheel for its answers.
 * Answers are small, so a socket that does not take one is closed. */
#include "assent_bench_loop.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "certs.h"
#include "common/tls/tls_identity.h"

#define IN_BYTES_MAX (BENCH_PAYLOAD_MAX + 4096)
#define WHEEL_MS     8192
#define SLOW_MS_MIN  2000
#define SLOW_MS_MAX  5000
#define EVENTS_MAX   256

enum behaviour { INSTANT, STEADY, SLOW, LIMITED };

struct link {
    int fd; /* -1: closed, and freed with its last answer */
    bool listens, handshakes;
    enum participant_protocol protocol;
    uint32_t pending;
    gnutls_session_t tls;
    nghttp2_session *h2;
    size_t have;
    char in[IN_BYTES_MAX + 1];
};

struct answer {
    struct answer *next;
    struct link *link;
    int32_t stream;
    enum behaviour behaviour;
};

static struct certs certs;
/* of the participant's process */
static struct {
    int epoll;
    struct participant *shared;
    struct tls_identity *identity;
    struct answer *wheel[WHEEL_MS];
    uint64_t wheel_ms; /* answers up to this time have left */
    uint32_t limited, random;
} server;

static uint64_t now_ms(void)
{
    return bench_now() / 1000000;
}

static enum behaviour parse_behaviour(const char *path)
{
    if (strncmp(path, "/bench.Steady/", 14) == 0)
        return STEADY;
    if (strncmp(path, "/bench.Slow/", 12) == 0)
        return SLOW;
    return strncmp(path, "/bench.Limited/", 15) == 0 ? LIMITED : INSTANT;
}

/* ---- answers ---- */

static void send_bytes(struct link *l, const void *bytes, size_t size)
{
    ssize_t sent = l->tls != NULL ? gnutls_record_send(l->tls, bytes, size) : send(l->fd, bytes, size, 0);
    if (sent != (ssize_t)size)
        shutdown(l->fd, SHUT_RDWR);
}

static void flush_frames(struct link *l)
{
    static uint8_t out[65536];
    const uint8_t *frame;
    size_t size = 0;
    for (ssize_t n; (n = nghttp2_session_mem_send(l->h2, &frame)) > 0; size += (size_t)n) {
        if (size + (size_t)n > sizeof(out)) {
            send_bytes(l, out, size);
            size = 0;
        }
        memcpy(out + size, frame, (size_t)n);
    }
    if (size > 0)
        send_bytes(l, out, size);
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name), strlen(value),
                        0};
}

/* An empty message, then the status. */
static ssize_t read_reply(nghttp2_session *h2, int32_t stream, uint8_t *out, size_t room, uint32_t *flags,
                          nghttp2_data_source *source, void *data)
{
    const nghttp2_nv status = header("grpc-status", "0");
    const size_t size = 5;
    (void)source, (void)data;
    if (room < size)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    memset(out, 0, size);
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    nghttp2_submit_trailer(h2, stream, &status, 1);
    return (ssize_t)size;
}

static void send_answer(struct link *l, int32_t stream, bool shed)
{
    *(shed ? &server.shared->shed : &server.shared->answered) += 1;
    if (l->h2 != NULL) {
        const nghttp2_nv head[] = {header(":status", shed ? "503" : "200"),
                                   header("content-type", "application/grpc")};
        const nghttp2_data_provider reply = {.read_callback = read_reply};
        nghttp2_submit_response(l->h2, stream, head, 2, shed ? NULL : &reply);
        return;
    }
    const char *text = shed ? "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n"
                            : "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    send_bytes(l, text, strlen(text));
}

static void take_call(struct link *l, int32_t stream, enum behaviour behaviour)
{
    if (behaviour == INSTANT || (behaviour == LIMITED && server.limited == PARTICIPANT_LIMITED_CALLS)) {
        send_answer(l, stream, behaviour == LIMITED);
        return;
    }
    server.random = server.random * 1664525 + 1013904223;
    const uint32_t ms = behaviour == SLOW ? SLOW_MS_MIN + (server.random >> 8) % (SLOW_MS_MAX - SLOW_MS_MIN)
                                          : PARTICIPANT_STEADY_MS;
    struct answer *a = malloc(sizeof(*a)), **slot = &server.wheel[(now_ms() + ms) % WHEEL_MS];
    if (a == NULL)
        bench_die("out of memory");
    *a = (struct answer){*slot, l, stream, behaviour};
    *slot = a;
    l->pending++;
    server.limited += behaviour == LIMITED;
    if (++server.shared->pending > server.shared->pending_max)
        server.shared->pending_max = server.shared->pending;
}

static void send_due_answers(void)
{
    for (const uint64_t now = now_ms(); server.wheel_ms < now;) {
        struct answer **slot = &server.wheel[++server.wheel_ms % WHEEL_MS];
        for (struct answer *a; (a = *slot) != NULL; free(a)) {
            struct link *l = a->link;
            *slot = a->next;
            server.limited -= a->behaviour == LIMITED;
            server.shared->pending--;
            l->pending--;
            if (l->fd >= 0)
                send_answer(l, a->stream, false);
            if (l->fd >= 0 && l->h2 != NULL)
                flush_frames(l);
            if (l->fd < 0 && l->pending == 0)
                free(l);
        }
    }
}

/* ---- requests ---- */

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name, size_t name_size,
                     const uint8_t *value, size_t value_size, uint8_t flags, void *data)
{
    static enum behaviour all[] = {INSTANT, STEADY, SLOW, LIMITED};
    (void)name_size, (void)value_size, (void)flags, (void)data;
    if (strcmp((const char *)name, ":path") == 0)
        nghttp2_session_set_stream_user_data(h2, frame->hd.stream_id,
                                             &all[parse_behaviour((const char *)value)]);
    return 0;
}

static int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *data)
{
    const enum behaviour *behaviour = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
    if (behaviour != NULL && (frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS) &&
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
        take_call(data, frame->hd.stream_id, *behaviour);
    return 0;
}

static void take_requests(struct link *l)
{
    for (size_t size; (size = bench_parse_message(l->in, l->have).size) > 0;) {
        take_call(l, 0, parse_behaviour(l->in + strcspn(l->in, "/")));
        l->have -= size;
        memmove(l->in, l->in + size, l->have + 1);
    }
}

/* False: the connection has ended. */
static bool read_link(struct link *l)
{
    if (l->handshakes) {
        const int rv = gnutls_handshake(l->tls);
        if (rv < 0)
            return !gnutls_error_is_fatal(rv);
        l->handshakes = false;
    }
    char *to = l->in + l->have;
    const size_t room = IN_BYTES_MAX - l->have;
    const ssize_t got = l->tls != NULL ? gnutls_record_recv(l->tls, to, room) : recv(l->fd, to, room, 0);
    if (got <= 0)
        return got < 0 && (l->tls != NULL ? !gnutls_error_is_fatal((int)got) : errno == EAGAIN);
    if (l->h2 != NULL) {
        const bool good = nghttp2_session_mem_recv(l->h2, (const uint8_t *)to, (size_t)got) == got;
        flush_frames(l);
        return good;
    }
    l->have += (size_t)got;
    l->in[l->have] = 0;
    take_requests(l);
    return l->have < IN_BYTES_MAX;
}

/* ---- connections ---- */

static struct link *add_link(int fd, enum participant_protocol protocol)
{
    struct link *l = calloc(1, sizeof(*l));
    if (l == NULL)
        bench_die("out of memory");
    l->fd = fd;
    l->protocol = protocol;
    struct epoll_event event = {.events = EPOLLIN};
    event.data.ptr = l;
    if (epoll_ctl(server.epoll, EPOLL_CTL_ADD, fd, &event) != 0)
        bench_die("a connection cannot be watched");
    return l;
}

static void close_link(struct link *l)
{
    if (l->tls != NULL)
        gnutls_deinit(l->tls);
    nghttp2_session_del(l->h2);
    close(l->fd);
    l->fd = -1;
    if (l->pending == 0)
        free(l);
}

static void begin_tls(struct link *l)
{
    if (gnutls_init(&l->tls, GNUTLS_SERVER | GNUTLS_NONBLOCK) < 0 ||
        gnutls_set_default_priority(l->tls) < 0 ||
        gnutls_credentials_set(l->tls, GNUTLS_CRD_CERTIFICATE, tls_identity_credentials(server.identity)) < 0)
        bench_die("GnuTLS: no session");
    gnutls_transport_set_int(l->tls, l->fd);
    l->handshakes = true;
}

static void begin_http2(struct link *l)
{
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0)
        bench_die("out of memory");
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    if (nghttp2_session_server_new(&l->h2, callbacks, l) != 0)
        bench_die("out of memory");
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_submit_settings(l->h2, 0, NULL, 0); /* no limit on streams, as in grpc-go */
    flush_frames(l);
}

static void accept_links(const struct link *listener)
{
    for (int fd; (fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK)) >= 0;) {
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        struct link *l = add_link(fd, listener->protocol);
        server.shared->connections++;
        if (l->protocol == PARTICIPANT_HTTPS)
            begin_tls(l);
        else if (l->protocol == PARTICIPANT_GRPC)
            begin_http2(l);
    }
}

static void serve(const int listeners[PARTICIPANT_PROTOCOL_NR])
{
    server.epoll = epoll_create1(0);
    server.identity = certs_identity(&certs, "service", NULL);
    server.wheel_ms = now_ms();
    for (int i = 0; i < PARTICIPANT_PROTOCOL_NR; i++)
        add_link(listeners[i], (enum participant_protocol)i)->listens = true;
    while (!bench_stopped()) {
        struct epoll_event events[EVENTS_MAX];
        const int n = epoll_wait(server.epoll, events, EVENTS_MAX, server.shared->pending > 0 ? 1 : -1);
        send_due_answers();
        for (int i = 0; i < n; i++) {
            struct link *l = events[i].data.ptr;
            if (l->listens)
                accept_links(l);
            else if (!read_link(l))
                close_link(l);
        }
    }
}

/* ---- in the bench's process ---- */

static void remove_certs(void)
{
    certs_remove(&certs);
}

const char *participant_ca_file(void)
{
    static char path[sizeof(certs.dir) + 16];
    if (path[0] == 0) {
        certs_make(&certs);
        atexit(remove_certs);
        certs_issue(&certs, "service", "localhost,127.0.0.1", "ca", 24);
        snprintf(path, sizeof(path), "%s", certs_cert(&certs, "ca"));
    }
    return path;
}

static int listen_on_loopback(const char *scheme, char *url, size_t url_size)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(a);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&a, size) != 0 || listen(fd, SOMAXCONN) != 0 ||
        getsockname(fd, (struct sockaddr *)&a, &size) != 0)
        bench_die("the participant cannot listen: %s", strerror(errno));
    snprintf(url, url_size, "%s://127.0.0.1:%u", scheme, ntohs(a.sin_port));
    return fd;
}

struct participant *participant_start(void)
{
    static const char *const schemes[PARTICIPANT_PROTOCOL_NR] = {"http", "https", "grpc"};
    int listeners[PARTICIPANT_PROTOCOL_NR];
    participant_ca_file();
    struct participant *p = mmap(NULL, sizeof(*p), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (p == MAP_FAILED)
        bench_die("out of memory");
    for (int i = 0; i < PARTICIPANT_PROTOCOL_NR; i++)
        listeners[i] = listen_on_loopback(schemes[i], p->urls[i], sizeof(p->urls[i]));
    p->address = p->urls[PARTICIPANT_HTTP] + strlen("http://");
    const pid_t pid = fork();
    if (pid < 0)
        bench_die("the participant cannot start: %s", strerror(errno));
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        server.shared = p;
        serve(listeners);
        _exit(0);
    }
    for (int i = 0; i < PARTICIPANT_PROTOCOL_NR; i++)
        close(listeners[i]);
    p->pid = pid;
    return p;
}

void participant_stop(struct participant *p)
{
    kill(p->pid, SIGKILL);
    waitpid(p->pid, NULL, 0);
    munmap(p, sizeof(*p));
}
