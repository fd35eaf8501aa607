/* The HTTP/1.1 fast path: plain http:// calls on a connection that libcurl has opened, with one write and one
 * read each.  libcurl alone costs a cluster about 40 % more CPU time per saga.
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

#include "node/executor/caller_private.h"
#include "node/executor/lean_answer.h"

#define READ_BYTES 16384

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

/* A broken connection becomes readable, and is handled there: a response may have come first. */
static void write_request(struct lean *c, struct caller_transfer *t)
{
    const struct lean_request *r = &t->lean;
    const ssize_t n = c->sent < r->size ? send(c->fd, r->text + c->sent, r->size - c->sent, MSG_NOSIGNAL) : 0;
    const bool broken = n < 0 && errno != EAGAIN && errno != EINTR;
    c->sent += n > 0 ? (size_t)n : 0;
    t->response.sent = t->response.sent || n > 0;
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

/* `error`: an errno, or 0 when the server has closed the connection. */
static void end_connection(struct link *l, struct caller_transfer *t, int error)
{
    struct lean *c = l->lean;
    char text[100], why[64];
    link_retire(l);
    if (!c->answer.begun && c->reused && t->retries == 0) {
        /* The server was closing it while we wrote, and the idle ones are older still. */
        while (!TAILQ_EMPTY(&l->origin->available))
            link_retire(TAILQ_FIRST(&l->origin->available));
        transfer_retry(t, "");
    } else if (error != 0) {
        snprintf(text, sizeof(text), "Recv failure: %s", strerror_r(error, why, sizeof(why)));
        transfer_fail(t, true, text);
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
    if (t == NULL) { /* the server closes an idle connection, or is out of step */
        link_retire(l);
        return;
    }
    if (status != 0) /* uv has stopped the handle */
        c->events = 0;
    const ssize_t n = recv(c->fd, bytes, sizeof(bytes), 0);
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) {
        end_connection(l, t, n < 0 ? errno : 0);
        return;
    }
    const size_t used = n > 0 ? lean_answer_take(&c->answer, bytes, (size_t)n) : 0;
    if (c->answer.verdict != LEAN_GOING)
        end_transfer(l, t, used == (size_t)n);
    else
        write_request(c, t);
}

bool lean_open(struct link *l, int fd)
{
    struct lean *c = calloc(1, sizeof(*c));
    if (c == NULL || uv_poll_init(&l->router->loop, &c->poll, fd) != 0) {
        free(c);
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
    close(c->fd);
    l->lean = NULL;
}

void lean_start(struct link *l, struct caller_transfer *t)
{
    l->lean->sent = 0;
    lean_answer_begin(&l->lean->answer, &t->response);
    write_request(l->lean, t);
}

void lean_detach(struct link *l)
{
    lean_answer_close(&l->lean->answer);
}
