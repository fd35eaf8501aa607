/* Accepting HTTP connections.
 *
 * An orchestrator restarts a node that does not answer its health checks.  So when connections or
 * descriptors have run out, a few more connections are accepted for health checks only, if necessary in
 * place of spare descriptors.  The rest are closed at once, so that none waits behind them.
 * libmicrohttpd cannot do this: at its limit, or without a descriptor, it stops accepting. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/descriptors.h"
#include "common/tls/tls_identity.h"
#include "node/api/http/http_private.h"
#include "node/replica/context.h"

#define ACCEPTS_PER_TURN 16
#define ACCEPT_AGAIN_MS  250
#define WARNING_MS       10000

void http_refill_spare_fds(struct http *http)
{
    while (http->spare_fds_n < HTTP_SPARE_FDS) {
        const int fd = open("/", O_PATH | O_CLOEXEC);
        if (fd < 0)
            return;
        http->spare_fds[http->spare_fds_n++] = fd;
    }
}

void http_close_spare_fds(struct http *http)
{
    while (http->spare_fds_n > 0)
        close(http->spare_fds[--http->spare_fds_n]);
}

static void warn_of_descriptors(struct http *http)
{
    const uint64_t now_ms = uv_now(http->node->loop);
    if (http->warned_ms != 0 && now_ms - http->warned_ms < WARNING_MS)
        return;
    http->warned_ms = now_ms;
    log_write(&http->node->logger, LOG_WARNING, "descriptors_exhausted", "http_connections=%llu",
              (unsigned long long)http->metrics.connections);
}

/* Count a connection, and give it to the thread that has the fewest. */
static void assign_connection(struct listener *l, int fd, const struct sockaddr_storage *peer, socklen_t size,
                              bool reserved)
{
    struct http *http = l->http;
    struct http_thread *t = &http->thread[0];
    for (uint32_t i = 1; i < http->threads; i++)
        t = http->thread[i].assigned < t->assigned ? &http->thread[i] : t;
    struct connection *c = malloc(sizeof *c);
    if (c == NULL)
        abort();
    http_update_identity(http);
    *c = (struct connection){.listener = l,
                             .thread = t,
                             .message = {.data = c},
                             .fd = fd,
                             .address = *peer,
                             .address_size = size,
                             .identity = http->identity != NULL ? tls_identity_ref(http->identity) : NULL,
                             .client = clients_enter(http->node->clients, (const struct sockaddr *)peer),
                             .reserved = reserved};
    address_text(peer, c->peer, sizeof c->peer);
    t->assigned++;
    http->reserved_n += reserved;
    http->metrics.connections++;
    http->metrics.accepted++;
    channel_send(&t->to_thread, &c->message, http_add_connection);
}

void http_free_connection(void *connection)
{
    struct connection *c = connection;
    struct http *http = c->listener->http;
    c->thread->assigned--;
    http->reserved_n -= c->reserved;
    http->metrics.connections--;
    clients_leave(http->node->clients, c->client, uv_now(http->node->loop));
    if (c->thread->pooled)
        http_refill_spare_fds(http);
    tls_identity_unref(c->identity);
    free(c->shown);
    free(c->previous);
    free(c);
}

static void on_accept_again(uv_timer_t *timer)
{
    struct http *http = timer->data;
    for (uint32_t i = 0; i < http->listeners; i++)
        http_accept_start(&http->listener[i]);
}

/* False: no more can be accepted now. */
static bool accept_one(struct listener *l)
{
    struct http *http = l->http;
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    http_refill_spare_fds(http); /* or an ordinary connection would take the place of one */
    int fd = accept4(l->fd, (struct sockaddr *)&peer, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    const bool exhausted = fd < 0 && (errno == EMFILE || errno == ENFILE);
    if (exhausted && http->spare_fds_n > 0) {
        close(http->spare_fds[--http->spare_fds_n]);
        fd = accept4(l->fd, (struct sockaddr *)&peer, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    }
    if (fd < 0) {
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            uv_poll_stop(&l->accept_poll); /* or the loop would spin */
            uv_timer_start(&http->accept_again, on_accept_again, ACCEPT_AGAIN_MS, 0);
        }
        return false;
    }
    const bool scarce = exhausted || !descriptors_admit_client(fd);
    if (scarce)
        warn_of_descriptors(http);
    const bool reserved = scarce || http->metrics.connections >= http->node->config->http_connections;
    if (reserved && http->reserved_n == HTTP_RESERVED_CONNECTIONS) {
        http->metrics.refused++;
        close(fd);
    } else if (!clients_admit(http->node->clients, (struct sockaddr *)&peer)) {
        close(fd);
    } else {
        assign_connection(l, fd, &peer, size, reserved);
    }
    return true;
}

static void on_acceptable(uv_poll_t *poll, int status, int events)
{
    struct listener *l = poll->data;
    (void)status;
    (void)events;
    for (int i = 0; i < ACCEPTS_PER_TURN && accept_one(l); i++) {
    }
    http_refill_spare_fds(l->http);
    node_wake(l->http->node);
}

void http_accept_start(struct listener *l)
{
    if (l->fd >= 0 && l->accept_poll.data != NULL && !uv_is_active((uv_handle_t *)&l->accept_poll))
        uv_poll_start(&l->accept_poll, UV_READABLE, on_acceptable);
}

void http_accept_stop(struct listener *l)
{
    if (l->fd < 0)
        return;
    if (l->accept_poll.data != NULL)
        uv_poll_stop(&l->accept_poll);
    close(l->fd);
    l->fd = -1;
}
