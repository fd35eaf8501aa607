/* The short way of a call: one write, one read.
 *
 * The happy path: lean_start() takes an idle connection of the host -> the request is written at once ->
 * on_read() -> lean_answer_take() -> the connection is idle again -> caller_finish().
 * Connections are read all the time, so that one which its host closes is gone before the next call, and no
 * call changes what the loop watches.
 *
 * Every other end is a verdict; settle() holds what follows from each. */
#include "node/executor/lean.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "node/executor/caller_private.h"
#include "node/executor/lean_answer.h"
#include "node/executor/lean_request.h"
#include "node/executor/networks.h"

#define HOSTS_MAX  1024 /* more are libcurl's */
#define BUCKETS    256
#define IDLE_MAX   512 /* connections kept, all hosts together */
#define READ_BYTES 16384
#define CONNECT_MS 1000 /* after which libcurl tries, with all addresses of the name */
#define REST_MS    1000 /* hosts keep a connection at least so long after an answer */

struct host {
    struct host *next;
    struct conn *idle;
    uint32_t conns;
    bool odd;
    bool lost;           /* could not be reached: libcurl's until it has */
    bool named;          /* the address was learnt, and counts for a while */
    uint64_t address_ms; /* when */
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address;
    size_t size;
    char authority[];
};

struct conn {
    struct lean *lean;
    struct host *host;
    struct conn *next, **back; /* in `host->idle` or `lean->busy` */
    struct caller_call *call;  /* NULL: idle, or closing */
    uv_tcp_t tcp;
    uv_timer_t timer; /* the call's limit; of an idle one the end of its life */
    uv_connect_t connect;
    uv_write_t write;
    uint32_t handles;
    bool connected, used, writing, closing;
    uint64_t end_ms;  /* of its life */
    uint64_t rest_ms; /* when it had its last answer */
    uint64_t due_ms;  /* when on_timer() is wanted, by the loop's time; `timer` may fire earlier */
    struct lean_request request;
    uint64_t start_ms, timeout_ms;
    struct lean_answer answer;
};

struct lean {
    uv_loop_t *loop;
    const struct networks *networks;
    uint64_t life_ms;
    struct host *hosts[BUCKETS];
    uint32_t n_hosts, n_idle, n_conns;
    struct conn *busy;
    struct lean_request next; /* written before there is a connection for it */
    void (*closed)(void *data);
    void *closed_data;
    char buffer[READ_BYTES]; /* what was read last */
};

/* Not the loop's time, which stands still during a turn. */
static uint64_t now_ms(void)
{
    return uv_hrtime() / 1000000;
}

/* ---- hosts ---- */

static struct host **bucket(struct lean *l, struct assent_bytes authority)
{
    uint32_t hash = 2166136261u;
    for (size_t i = 0; i < authority.size; i++)
        hash = (hash ^ authority.base[i]) * 16777619u;
    return &l->hosts[hash % BUCKETS];
}

static void hosts_free(struct lean *l, bool all)
{
    for (int i = 0; i < BUCKETS; i++) {
        struct host **at = &l->hosts[i];
        while (*at != NULL) {
            struct host *h = *at;
            if (!all && h->conns > 0) {
                at = &h->next;
                continue;
            }
            *at = h->next;
            free(h);
            l->n_hosts--;
        }
    }
}

static bool address_read(struct host *h, const char *text, uint16_t port)
{
    return uv_ip4_addr(text, port, &h->address.v4) == 0 || uv_ip6_addr(text, port, &h->address.v6) == 0;
}

/* NULL: there is no room. */
static struct host *host_of(struct lean *l, const struct lean_url *url)
{
    struct host **at = bucket(l, url->authority);
    char text[INET6_ADDRSTRLEN];
    for (struct host *h = *at; h != NULL; h = h->next)
        if (h->size == url->authority.size && memcmp(h->authority, url->authority.base, h->size) == 0)
            return h;
    if (l->n_hosts >= HOSTS_MAX)
        hosts_free(l, false);
    if (l->n_hosts >= HOSTS_MAX)
        return NULL;
    struct host *h = calloc(1, sizeof(*h) + url->authority.size);
    if (h == NULL)
        return NULL;
    h->size = url->authority.size;
    memcpy(h->authority, url->authority.base, h->size);
    h->named = true;
    if (url->host.size < sizeof(text)) {
        memcpy(text, url->host.base, url->host.size);
        text[url->host.size] = 0;
        h->named = !address_read(h, text, url->port);
    }
    h->lost = h->named;
    at = bucket(l, url->authority); /* hosts_free() may have emptied it */
    h->next = *at;
    *at = h;
    l->n_hosts++;
    return h;
}

void lean_learn(struct lean *l, const char *text, const char *address)
{
    struct lean_url url;
    if (!lean_url_split((struct assent_bytes){(const uint8_t *)text, strlen(text)}, &url))
        return;
    struct host *h = host_of(l, &url);
    if (h == NULL || (h->named && !address_read(h, address, url.port)))
        return;
    h->lost = false;
    h->address_ms = now_ms();
}

/* ---- connections ---- */

static void conn_unlink(struct conn *c)
{
    if (c->next != NULL)
        c->next->back = c->back;
    *c->back = c->next;
}

static void conn_link(struct conn *c, struct conn **list)
{
    c->next = *list;
    c->back = list;
    if (c->next != NULL)
        c->next->back = &c->next;
    *list = c;
}

static void lean_free(struct lean *l)
{
    void (*cb)(void *) = l->closed;
    void *data = l->closed_data;
    lean_request_close(&l->next);
    free(l);
    cb(data);
}

static void on_closed(uv_handle_t *handle)
{
    struct conn *c = handle->data;
    struct lean *l = c->lean;
    if (--c->handles > 0)
        return;
    lean_request_close(&c->request);
    lean_answer_close(&c->answer);
    free(c);
    if (--l->n_conns == 0 && l->closed != NULL)
        lean_free(l);
}

static void conn_close(struct conn *c)
{
    assert(!c->closing);
    c->closing = true;
    if (c->call == NULL)
        c->lean->n_idle--;
    else
        c->call->lean = NULL;
    c->call = NULL;
    conn_unlink(c);
    c->host->conns--;
    uv_close((uv_handle_t *)&c->tcp, on_closed);
    uv_close((uv_handle_t *)&c->timer, on_closed);
}

static void on_timer(uv_timer_t *timer);

/* A limit mostly moves away, so the timer is left alone until it fires too early. */
static void wake_at(struct conn *c, uint64_t at_ms)
{
    const uint64_t loop_ms = uv_now(c->lean->loop), in_ms = at_ms > loop_ms ? at_ms - loop_ms : 0;
    c->due_ms = loop_ms + in_ms;
    if (!uv_is_active((uv_handle_t *)&c->timer) || uv_timer_get_due_in(&c->timer) > in_ms)
        uv_timer_start(&c->timer, on_timer, in_ms, 0);
}

/* The call has its answer; the connection waits for another, or goes. */
static void conn_release(struct conn *c, bool keep)
{
    struct lean *l = c->lean;
    c->rest_ms = now_ms();
    if (!keep || c->writing || l->n_idle >= IDLE_MAX || c->rest_ms >= c->end_ms) {
        conn_close(c);
        return;
    }
    c->call->lean = NULL;
    c->call = NULL;
    c->used = true;
    lean_request_rest(&c->request);
    lean_answer_close(&c->answer);
    conn_unlink(c);
    conn_link(c, &c->host->idle);
    l->n_idle++;
    wake_at(c, c->end_ms);
}

/* ---- the ends of a call ---- */

static void fail(struct conn *c, const char *text, bool of_request)
{
    struct caller_call *call = c->call;
    call->retry_after_s = lean_answer_retry_after_s(&c->answer);
    conn_close(c);
    caller_finish(call, 0, text, of_request);
}

/* The time is up. */
static void fail_late(struct conn *c)
{
    char text[120];
    const struct lean_answer *a = &c->answer;
    unsigned long long spent_ms = now_ms() - c->start_ms, read = a->read, whole = a->whole;
    if (!c->connected) {
        c->host->lost = true;
        snprintf(text, sizeof(text), "Connection timed out after %llu milliseconds", spent_ms);
    } else if (a->whole != UINT64_MAX) {
        snprintf(text, sizeof(text),
                 "Operation timed out after %llu milliseconds with %llu out of %llu bytes received", spent_ms,
                 read, whole);
    } else {
        snprintf(text, sizeof(text), "Operation timed out after %llu milliseconds with %llu bytes received",
                 spent_ms, read);
    }
    fail(c, text, false);
}

/* Go on by libcurl, within what is left of the time. */
static void pass_on(struct conn *c, const struct caller_past *past)
{
    struct caller_header headers[CALLER_HEADERS_MAX];
    struct caller_call *call = c->call;
    struct caller_request request = {.redirects = call->redirects, .keep_max = call->keep_max};
    uint64_t spent_ms = now_ms() - c->start_ms;
    if (spent_ms >= c->timeout_ms) {
        fail_late(c);
        return;
    }
    lean_request_read(&c->request, &request, headers);
    request.timeout_ms = (uint32_t)(c->timeout_ms - spent_ms);
    int rv = caller_transfer(call, &request, past);
    conn_close(c);
    if (rv != ASSENT_OK)
        caller_finish(call, 0, call->message[0] != 0 ? call->message : "out of memory", true);
}

/* What follows from how the answer ended; `rest`: more has come behind it. */
static void settle(struct conn *c, bool rest)
{
    struct caller_call *call = c->call;
    const struct lean_answer *a = &c->answer;
    int status = a->status;
    switch (a->verdict) {
    case LEAN_GOING:
        return;
    case LEAN_COMPLETE:
        call->retry_after_s = lean_answer_retry_after_s(a);
        conn_release(c, a->keep && !rest);
        caller_finish(call, status, NULL, false);
        return;
    case LEAN_ENOUGH:
        call->retry_after_s = lean_answer_retry_after_s(a);
        conn_close(c);
        caller_finish(call, status, call->total > CALLER_BODY_MAX ? NULL : "out of memory", true);
        return;
    case LEAN_HEAD_LARGE:
        fail(c, NULL, true);
        return;
    case LEAN_NO_HTTP:
        fail(c, "Received HTTP/0.9 when not allowed", true);
        return;
    case LEAN_BROKEN:
        fail(c, a->error, false);
        return;
    case LEAN_REDIRECTED:
        pass_on(c, &(struct caller_past){.redirect = status, .location = a->location});
        return;
    case LEAN_ODD:
        c->host->odd = true;
        pass_on(c, &(struct caller_past){0});
        return;
    }
}

/* ---- the socket ---- */

/* The other side has closed the connection, or it broke. */
static void take_end(struct conn *c, int error)
{
    char text[100];
    if (!c->answer.begun && c->used) { /* it was closing when we wrote; libcurl does the same */
        pass_on(c, &(struct caller_past){.fresh = true});
    } else if (error != UV_EOF) {
        snprintf(text, sizeof(text), "Recv failure: %s", strerror(-error));
        fail(c, text, false);
    } else {
        lean_answer_end(&c->answer);
        settle(c, false);
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct conn *c = handle->data;
    (void)suggested;
    *buf = uv_buf_init(c->lean->buffer, sizeof(c->lean->buffer));
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct conn *c = stream->data;
    if (n == 0 || c->closing)
        return;
    if (c->call == NULL) /* nobody asked: it closes, or is out of step */
        conn_close(c);
    else if (n < 0)
        take_end(c, (int)n);
    else
        settle(c, lean_answer_take(&c->answer, buf->base, (size_t)n) < (size_t)n);
}

static void on_timer(uv_timer_t *timer)
{
    struct conn *c = timer->data;
    if (uv_now(c->lean->loop) < c->due_ms) {
        wake_at(c, c->due_ms);
    } else if (c->call == NULL) {
        conn_close(c);
    } else if (!c->connected && c->timeout_ms > CONNECT_MS) {
        c->host->lost = true;
        pass_on(c, &(struct caller_past){0});
    } else {
        fail_late(c);
    }
}

static void on_written(uv_write_t *write, int status)
{
    struct conn *c = write->data;
    (void)status;
    c->writing = false;
}

/* A connection that is broken tells on_read() too, and there it is looked at. */
static void send_request(struct conn *c)
{
    struct lean_request *r = &c->request;
    uv_buf_t buf = uv_buf_init(r->text + r->sent_at, (unsigned)(r->size - r->sent_at));
    int n = uv_try_write((uv_stream_t *)&c->tcp, &buf, 1);
    if (n < 0 && n != UV_EAGAIN)
        return;
    c->call->sent = c->call->sent || n > 0;
    if (n == (int)buf.len)
        return;
    buf.base += n > 0 ? n : 0;
    buf.len -= n > 0 ? (size_t)n : 0;
    c->writing = uv_write(&c->write, (uv_stream_t *)&c->tcp, &buf, 1, on_written) == 0;
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct conn *c = connect->data;
    if (c->closing)
        return;
    if (status == 0)
        status = uv_read_start((uv_stream_t *)&c->tcp, on_alloc, on_read);
    if (status != 0) { /* libcurl tries all addresses, and has the words */
        c->host->lost = true;
        pass_on(c, &(struct caller_past){0});
        return;
    }
    c->connected = true;
    wake_at(c, c->start_ms + c->timeout_ms);
    send_request(c);
}

/* ---- a call ---- */

static struct conn *conn_open(struct lean *l, struct host *h)
{
    char why[160];
    if (!networks_permit(l->networks, &h->address.any, why, sizeof(why)))
        return NULL;
    struct conn *c = calloc(1, sizeof(*c));
    if (c == NULL)
        return NULL;
    c->lean = l;
    c->host = h;
    c->tcp.data = c->timer.data = c->connect.data = c->write.data = c;
    int rv = uv_tcp_init(l->loop, &c->tcp);
    assert(rv == 0);
    rv = uv_timer_init(l->loop, &c->timer);
    assert(rv == 0);
    c->handles = 2;
    c->end_ms = (h->named ? h->address_ms : now_ms()) + l->life_ms;
    l->n_conns++;
    l->n_idle++;
    h->conns++;
    conn_link(c, &h->idle);
    if (uv_tcp_connect(&c->connect, &c->tcp, &h->address.any, on_connected) == 0) {
        uv_tcp_nodelay(&c->tcp, 1);
        return c;
    }
    conn_close(c);
    return NULL;
}

/* Its host may have closed it in this turn of the loop. */
static bool conn_alive(const struct conn *c, uint64_t now)
{
    uv_os_fd_t fd;
    char byte;
    if (now - c->rest_ms < REST_MS)
        return true;
    return uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0 &&
           recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && (errno == EAGAIN || errno == EINTR);
}

/* An idle one that is young enough, or a new one. */
static struct conn *conn_take(struct lean *l, struct host *h)
{
    uint64_t now = now_ms();
    while (h->idle != NULL && (h->idle->end_ms <= now || !conn_alive(h->idle, now)))
        conn_close(h->idle);
    if (h->idle != NULL)
        return h->idle;
    if (h->named && h->address_ms + l->life_ms <= now)
        return NULL;
    return conn_open(l, h);
}

bool lean_start(struct lean *l, struct caller_call *call, const struct caller_request *request)
{
    struct lean_url url;
    if (request->grpc || request->timeout_ms == 0 || !lean_url_split(request->url, &url))
        return false;
    struct host *h = host_of(l, &url);
    if (h == NULL || h->odd || h->lost || !lean_request_make(&l->next, &url, request))
        return false;
    struct conn *c = conn_take(l, h);
    if (c == NULL)
        return false;
    struct lean_request last = c->request;
    c->request = l->next;
    l->next = last; /* its room is used again */
    conn_unlink(c);
    conn_link(c, &l->busy);
    l->n_idle--;
    c->call = call;
    call->lean = c;
    c->start_ms = now_ms();
    c->timeout_ms = request->timeout_ms;
    lean_answer_begin(&c->answer, call);
    wake_at(c, c->start_ms + (!c->connected && c->timeout_ms > CONNECT_MS ? CONNECT_MS : c->timeout_ms));
    if (c->connected)
        send_request(c);
    return true;
}

void lean_drop(struct caller_call *call)
{
    conn_close(call->lean);
}

/* ---- open, close ---- */

int lean_open(struct lean **out, uv_loop_t *loop, uint32_t connection_s, const struct networks *networks)
{
    struct lean *l = calloc(1, sizeof(*l));
    if (l == NULL)
        return ASSENT_NOMEM;
    l->loop = loop;
    l->networks = networks;
    l->life_ms = (uint64_t)connection_s * 1000;
    *out = l;
    return ASSENT_OK;
}

void lean_close(struct lean *l, void (*cb)(void *data), void *data)
{
    while (l->busy != NULL)
        conn_close(l->busy);
    for (int i = 0; i < BUCKETS; i++)
        for (struct host *h = l->hosts[i]; h != NULL; h = h->next)
            while (h->idle != NULL)
                conn_close(h->idle);
    hosts_free(l, true);
    l->closed = cb;
    l->closed_data = data;
    if (l->n_conns == 0)
        lean_free(l);
}
