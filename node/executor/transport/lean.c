/* The HTTP/1.1 fast path: calls on a connection that libcurl has opened, with one write and one read each.
 * With TLS the bytes still pass through libcurl.  libcurl alone costs a cluster about 40 % more CPU time per
 * saga.
 *
 * It takes only requests that it writes exactly as libcurl does (lean_request.h).  A request is sent again
 * only if a reused connection ends before any byte of a response.  A response that the parser does not
 * understand fails its call, and libcurl makes the origin's later calls. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "node/executor/transport/caller_private.h"
#include "node/executor/transport/lean_answer.h"

#define READ_BYTES 16384
#define READS_MAX  8 /* of one connection per loop iteration */

struct lean {
    uv_poll_t poll;
    int fd;
    int events;  /* that `poll` waits for */
    bool reused; /* it has carried a call before */
    size_t sent; /* of the request */
    struct lean_answer answer;
};

static void on_poll(uv_poll_t *poll, int status, int events);

static void watch_socket(struct lean *c, int events)
{
    if (events != c->events)
        uv_poll_start(&c->poll, events, on_poll);
    c->events = events;
}

/* As send().  TLS may have sent a part of the bytes when it reports EAGAIN. */
static ssize_t send_bytes(struct link *l, const char *bytes, size_t size)
{
    if (l->easy == NULL)
        return send(l->lean->fd, bytes, size, MSG_NOSIGNAL);
    const CURLcode result = curl_easy_send(l->easy, bytes, size, &size);
    errno = result == CURLE_AGAIN ? EAGAIN : EIO;
    return result == CURLE_OK ? (ssize_t)size : -1;
}

/* As recv().  `l->error` describes an error other than EAGAIN. */
static ssize_t receive_bytes(struct link *l, char *bytes, size_t size)
{
    char why[64];
    l->error[0] = 0;
    if (l->easy == NULL) {
        const ssize_t n = recv(l->lean->fd, bytes, size, 0);
        if (n >= 0 || errno == EAGAIN)
            return n;
        snprintf(l->error, sizeof(l->error), "Recv failure: %s", strerror_r(errno, why, sizeof(why)));
    } else {
        const CURLcode result = curl_easy_recv(l->easy, bytes, size, &size);
        errno = EAGAIN;
        if (result == CURLE_OK || result == CURLE_AGAIN)
            return result == CURLE_OK ? (ssize_t)size : -1;
        if (l->error[0] == 0)
            snprintf(l->error, sizeof(l->error), "%s", curl_easy_strerror(result));
    }
    errno = EIO;
    return -1;
}

/* Is the connection open, with nothing to read?  TLS also receives records that hold no data. */
static bool is_quiet(struct link *l)
{
    char byte;
    return receive_bytes(l, &byte, 1) < 0 && errno == EAGAIN;
}

/* A broken connection becomes readable, and is handled there: a response may have come first. */
static void write_request(struct link *l, struct caller_transfer *t)
{
    struct lean *c = l->lean;
    const struct lean_request *r = &t->lean;
    const ssize_t n = c->sent < r->size ? send_bytes(l, r->text + c->sent, r->size - c->sent) : 0;
    const bool broken = n < 0 && errno != EAGAIN;
    c->sent += n > 0 ? (size_t)n : 0;
    t->response.sent = t->response.sent || n > 0 || l->easy != NULL;
    watch_socket(c, UV_READABLE | (c->sent < r->size && !broken ? UV_WRITABLE : 0));
}

/* `in_step`: the connection is open, and nothing has come after the response. */
static void end_transfer(struct link *l, struct caller_transfer *t, bool in_step)
{
    struct lean *c = l->lean;
    const enum lean_verdict verdict = c->answer.verdict;
    if (verdict != LEAN_COMPLETE || !in_step || !c->answer.keep || c->sent < t->lean.size)
        link_retire(l);
    c->reused = true;
    l->origin->unusual = l->origin->unusual || verdict == LEAN_ODD;
    if (verdict == LEAN_COMPLETE || verdict == LEAN_ENOUGH)
        transfer_complete(t);
    else if (verdict == LEAN_ODD)
        transfer_fail(t, false, "the response is not valid HTTP/1.1");
    else
        transfer_fail(t, true, c->answer.error);
}

/* `failed`: `l->error` says why; otherwise the server has closed the connection. */
static void end_connection(struct link *l, struct caller_transfer *t, bool failed)
{
    struct lean *c = l->lean;
    link_retire(l);
    if (!c->answer.begun && c->reused && t->retries == 0) {
        /* The server was closing it while we wrote, and the idle ones are older still. */
        origin_retire_links(l->origin, UINT64_MAX);
        transfer_retry(t, "");
    } else if (failed) {
        transfer_fail(t, true, l->error);
    } else {
        lean_answer_end(&c->answer);
        end_transfer(l, t, false);
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct link *l = poll->data;
    struct lean *c = l->lean;
    struct caller_transfer *t = TAILQ_FIRST(&l->transfers);
    char bytes[READ_BYTES];
    (void)events;
    if (t == NULL) {
        if (status != 0 || !is_quiet(l)) /* the server closes an idle connection, or is out of step */
            link_retire(l);
        else
            watch_socket(c, UV_READABLE);
        return;
    }
    if (status != 0) /* uv has stopped the handle */
        c->events = 0;
    /* TLS may hold unread bytes of which the socket knows nothing, so it is read until it has none. */
    for (int i = 0; i < READS_MAX; i++) {
        const ssize_t n = receive_bytes(l, bytes, sizeof(bytes));
        if (n < 0 && errno == EAGAIN) {
            write_request(l, t);
            return;
        }
        if (n <= 0) {
            end_connection(l, t, n < 0);
            return;
        }
        const size_t used = lean_answer_take(&c->answer, bytes, (size_t)n);
        if (c->answer.verdict != LEAN_GOING) {
            end_transfer(l, t, used == (size_t)n && (l->easy == NULL || is_quiet(l)));
            return;
        }
    }
    watch_socket(c, UV_READABLE | UV_WRITABLE); /* so that the loop comes back */
}

bool lean_open(struct link *l, int fd)
{
    struct lean *c = calloc(1, sizeof(*c));
    if (c == NULL || uv_poll_init(&l->router->loop, &c->poll, fd) != 0) {
        free(c);
        if (l->easy == NULL)
            close(fd);
        return false;
    }
    c->fd = fd;
    c->poll.data = l;
    l->lean = c;
    watch_socket(c, UV_READABLE);
    return true;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void lean_close(struct link *l)
{
    struct lean *c = l->lean;
    c->poll.data = c;
    uv_close((uv_handle_t *)&c->poll, on_closed);
    if (l->easy == NULL)
        close(c->fd);
    l->lean = NULL;
}

void lean_start(struct link *l, struct caller_transfer *t)
{
    l->lean->sent = 0;
    lean_answer_begin(&l->lean->answer, &t->response);
    write_request(l, t);
}

void lean_detach(struct link *l)
{
    lean_answer_close(&l->lean->answer);
}
