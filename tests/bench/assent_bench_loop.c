/* The load shares its cores with the nodes, so the loop reads no more of a response than it must. */
#include "assent_bench_loop.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#define RESPONSE_BYTES_MAX (BENCH_PAYLOAD_MAX + 2048) /* an event comes back with its data */
#define EVENTS_MAX         256
#define NS_PER_MS          UINT64_C(1000000)
#define FAILURE_PAUSE_NS   (20 * NS_PER_MS) /* so that a dead node is not flooded */

enum state { IDLE, ASKING, SLEEPING, FAILED };

struct client {
    int fd; /* -1: not connected */
    enum state state;
    struct bench_address address;
    uint64_t due_ns; /* when SLEEPING ends, or FAILED is reported */
    size_t have;
    char response[RESPONSE_BYTES_MAX + 1];
};

struct bench_loop {
    struct bench_loop_calls calls;
    void *load;
    int epoll;
    uint32_t n, busy;
    uint64_t due_ns; /* no client is due before it */
    struct client clients[];
};

/* ---- messages ---- */

size_t bench_format_request(char *out, size_t room, const char *method, const char *path, const char *headers,
                            const char *body)
{
    const int size =
        snprintf(out, room, "%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s%s%sContent-Length: %zu\r\n\r\n%s",
                 method, path, bench_login_header(), headers,
                 body[0] != '\0' ? "Content-Type: application/json\r\n" : "", strlen(body), body);
    if (size < 0 || (size_t)size >= room)
        bench_die("a request is too long");
    return (size_t)size;
}

/* The rest of the line after `start`; NULL: it begins otherwise. */
static const char *match_header(const char *line, const char *start)
{
    return strncasecmp(line, start, strlen(start)) == 0 ? line + strlen(start) : NULL;
}

struct bench_message bench_parse_message(const char *text, size_t have)
{
    struct bench_message message = {};
    size_t body_size = 0;
    for (const char *line = text; (line = strchr(line, '\n')) != NULL;) {
        line++;
        if (line[0] == '\r' && line[1] == '\n') {
            message.body = line + 2;
            const size_t head_size = (size_t)(message.body - text);
            message.size = body_size <= have - head_size ? head_size + body_size : 0;
            break;
        }
        const char *length = match_header(line, "content-length:");
        if (length != NULL)
            body_size = strtoul(length, NULL, 10);
        else if (match_header(line, "connection: close") != NULL)
            message.closes = true;
    }
    return message;
}

/* ---- clients ---- */

static void set_state(struct bench_loop *loop, struct client *c, enum state state)
{
    loop->busy -= c->state != IDLE;
    loop->busy += state != IDLE;
    c->state = state;
}

static void set_timer(struct bench_loop *loop, struct client *c, enum state state, uint64_t due_ns)
{
    set_state(loop, c, state);
    c->due_ns = due_ns;
    loop->due_ns = MIN(loop->due_ns, due_ns);
}

static void connect_client(struct bench_loop *loop, struct client *c)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
    c->fd = bench_connect(c->address.text);
    if (c->fd >= 0 &&
        (fcntl(c->fd, F_SETFL, O_NONBLOCK) != 0 || epoll_ctl(loop->epoll, EPOLL_CTL_ADD, c->fd, &event) != 0))
        bench_die("a connection cannot be watched: %s", strerror(errno));
}

static void disconnect_client(struct bench_loop *loop, struct client *c)
{
    if (c->fd < 0)
        return;
    epoll_ctl(loop->epoll, EPOLL_CTL_DEL, c->fd, NULL); /* a forked process may share the socket */
    close(c->fd);
    c->fd = -1;
}

static void fail_request(struct bench_loop *loop, struct client *c)
{
    disconnect_client(loop, c);
    set_timer(loop, c, FAILED, bench_now() + FAILURE_PAUSE_NS);
}

void bench_loop_send(struct bench_loop *loop, uint32_t client, const char *request, size_t size)
{
    struct client *c = &loop->clients[client];
    c->have = 0;
    set_state(loop, c, ASKING);
    if (c->fd < 0)
        connect_client(loop, c);
    /* A request is smaller than an empty socket buffer, so a short send means that the peer is gone. */
    if (c->fd < 0 || bench_send(c->fd, request, size) != (ssize_t)size)
        fail_request(loop, c);
}

void bench_loop_wake_at(struct bench_loop *loop, uint32_t client, uint64_t due_ns)
{
    set_timer(loop, &loop->clients[client], SLEEPING, due_ns);
}

static void read_response(struct bench_loop *loop, struct client *c)
{
    if (c->state != ASKING) { /* the server has closed an idle connection */
        disconnect_client(loop, c);
        return;
    }
    const ssize_t got = bench_recv(c->fd, c->response + c->have, RESPONSE_BYTES_MAX - c->have);
    if (got <= 0) {
        if (got == 0 || (errno != EAGAIN && errno != EINTR))
            fail_request(loop, c);
        return;
    }
    c->have += (size_t)got;
    c->response[c->have] = '\0';
    const struct bench_message message = bench_parse_message(c->response, c->have);
    if (message.size == 0 && c->have == RESPONSE_BYTES_MAX)
        bench_die("a response is longer than %d bytes", RESPONSE_BYTES_MAX);
    if (message.size == 0)
        return;
    if (message.closes)
        disconnect_client(loop, c);
    set_state(loop, c, IDLE);
    const int status = (int)strtol(c->response + strcspn(c->response, " "), NULL, 10);
    loop->calls.take_response(loop->load, (uint32_t)(c - loop->clients), status, message.body);
}

static void wake_due_clients(struct bench_loop *loop, uint64_t now)
{
    loop->due_ns = UINT64_MAX;
    for (uint32_t i = 0; i < loop->n; i++) {
        struct client *c = &loop->clients[i];
        const enum state state = c->state;
        if (state != SLEEPING && state != FAILED)
            continue;
        if (c->due_ns > now) {
            loop->due_ns = MIN(loop->due_ns, c->due_ns);
            continue;
        }
        set_state(loop, c, IDLE);
        if (state == FAILED)
            loop->calls.take_response(loop->load, i, 0, "");
        else
            loop->calls.wake(loop->load, i);
    }
}

/* ---- the loop ---- */

struct bench_loop *bench_loop_open(const struct bench_address *addresses, uint32_t addresses_n,
                                   uint32_t clients, struct bench_loop_calls calls, void *load)
{
    struct bench_loop *loop = calloc(1, sizeof(*loop) + clients * sizeof(loop->clients[0]));
    if (loop == NULL || (loop->epoll = epoll_create1(EPOLL_CLOEXEC)) < 0)
        bench_die("the load cannot start: %s", strerror(errno));
    loop->calls = calls;
    loop->load = load;
    loop->n = clients;
    for (uint32_t i = 0; i < clients; i++) {
        loop->clients[i].fd = -1;
        loop->clients[i].address = addresses[i % addresses_n];
    }
    return loop;
}

void bench_loop_close(struct bench_loop *loop)
{
    for (uint32_t i = 0; i < loop->n; i++)
        disconnect_client(loop, &loop->clients[i]);
    close(loop->epoll);
    free(loop);
}

void bench_loop_turn(struct bench_loop *loop, int wait_ms)
{
    struct epoll_event events[EVENTS_MAX];
    const uint64_t now = bench_now();
    if (now >= loop->due_ns)
        wake_due_clients(loop, now);
    const uint64_t due_ms = loop->due_ns > now ? (loop->due_ns - now - 1) / NS_PER_MS + 1 : 0;
    const int n = epoll_wait(loop->epoll, events, EVENTS_MAX, (int)MIN(due_ms, (uint64_t)wait_ms));
    for (int i = 0; i < n; i++)
        read_response(loop, events[i].data.ptr);
}

uint32_t bench_loop_count_busy(const struct bench_loop *loop)
{
    return loop->busy;
}
