/* Accepting HTTP connections.
 *
 * An orchestrator restarts a node that does not answer its health checks.  So when connections or
 * descriptors have run out, a few more connections are accepted for health checks only, if necessary in
 * place of spare descriptors.  The rest are closed at once, so that none waits behind them.
 * libmicrohttpd cannot do this: at its limit, or without a descriptor, it stops accepting. */
#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/descriptors.h"
#include "node/api/http/http_private.h"
#include "node/replica/context.h"

#define ACCEPTS_PER_TURN 16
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
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
            uv_poll_stop(&l->accept_poll); /* or the loop would spin; the sweep resumes it */
        return false;
    }
    const bool scarce = exhausted || !descriptors_admit_client(fd);
    if (scarce)
        warn_of_descriptors(http);
    http->next_is_reserved = scarce || http->metrics.connections >= http->node->config->http_connections;
    if (http->next_is_reserved && http->reserved_n == HTTP_RESERVED_CONNECTIONS) {
        http->metrics.refused++;
        close(fd);
    } else if (!clients_admit(http->node->clients, (struct sockaddr *)&peer)) {
        close(fd);
    } else {
        (void)MHD_add_connection(l->daemon, fd, (struct sockaddr *)&peer, size); /* takes `fd` in any case */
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
    l->http->dirty = true;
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
