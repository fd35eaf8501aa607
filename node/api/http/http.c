/* The HTTP server on the node's loop: its listeners, turn and counters.  http_private.h shows how the
 * other files divide the work. */
#include "node/api/http/http.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/tls/tls_identity.h"
#include "node/api/http/http_private.h"
#include "node/base/address.h"
#include "node/config/serves.h"
#include "node/replica/context.h"
#include "node/security/certificates.h"
#include "node/security/tls_sessions.h"

/* MHD needs so many runs to send a response that is ready, and to complete its request. */
#define LAST_TURNS 4

/* ---- a new certificate ---- */

/* Only the node's loop counts references, so the former identity returns there when a thread has let go. */
struct identity_change {
    struct channel_message message;
    struct http_thread *thread;
    struct tls_identity *former, *newest;
};

static void end_identity_change(void *data)
{
    struct identity_change *change = data;
    tls_identity_unref(change->former);
    free(change);
}

static void apply_identity_change(void *data)
{
    struct identity_change *change = data;
    tls_sessions_set_identity(change->thread->tls.sessions, change->newest);
    channel_send(&change->thread->to_node, &change->message, end_identity_change);
}

void http_update_identity(struct http *http)
{
    struct tls_identity *former = http->identity;
    if (former == NULL || former == certificates_of_doors(http->node->certificates))
        return;
    http->identity = tls_identity_ref(certificates_of_doors(http->node->certificates));
    for (uint32_t i = 0; i < http->threads; i++) {
        struct identity_change *change = malloc(sizeof *change);
        if (change == NULL)
            abort();
        *change = (struct identity_change){
            {.data = change}, &http->thread[i], tls_identity_ref(former), http->identity};
        channel_send(&http->thread[i].to_thread, &change->message, apply_identity_change);
    }
    tls_identity_unref(former);
}

/* ---- the loop ---- */

void http_turn(struct http *http)
{
    http_update_identity(http);
    http_resume_done(http);
    for (uint32_t i = 0; i < http->threads; i++)
        if (http->thread[i].pooled)
            channel_flush(&http->thread[i].to_thread);
        else
            http_run_daemons(&http->thread[i]);
    http_refill_spare_fds(http); /* before anything else takes what MHD has closed */
}

/* ---- opening and closing ---- */

static bool listener_bind(struct listener *l, const char *where, char *err, size_t err_size)
{
    struct sockaddr_storage address;
    if (!address_resolve(where, &address, err, err_size))
        return false;
    l->fd = socket(address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int on = 1;
    socklen_t size = sizeof address;
    if (l->fd < 0 || setsockopt(l->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(l->fd, (struct sockaddr *)&address, size) != 0 || listen(l->fd, SOMAXCONN) != 0 ||
        getsockname(l->fd, (struct sockaddr *)&address, &size) != 0) {
        snprintf(err, err_size, "cannot serve HTTP on %.100s: %s", where, strerror(errno));
        return false;
    }
    address_text(&address, l->address, sizeof l->address);
    l->loopback = address_is_loopback(&address);
    return true;
}

int http_open(struct http **out, struct node *node, char *err, size_t err_size)
{
    struct http *http = calloc(1, sizeof *http);
    if (http == NULL)
        return ASSENT_NOMEM;
    http->node = node;
    http->done_last = &http->done;
    uv_timer_init(node->loop, &http->accept_again);
    http->accept_again.data = http;
    *out = http;
    const struct config_list *own = &node->config->http, *dtm = &node->config->dtm_http;
    for (uint32_t i = 0; i < own->n + dtm->n; i++) {
        struct listener *l = &http->listener[http->listeners++];
        l->http = http;
        l->fd = -1;
        l->dtm = i >= own->n;
        l->serves = l->dtm ? 0 : own->serves[i];
        const char *where = i < own->n ? own->item[i] : dtm->item[i - own->n];
        if (!listener_bind(l, where, err, err_size)) {
            http_close(http);
            *out = NULL;
            return ASSENT_IO;
        }
    }
    return ASSENT_OK;
}

const char *http_address(const struct http *http)
{
    return http->listener[serves_first(&http->node->config->http)].address;
}

const char *http_address_at(const struct http *http, uint32_t i)
{
    return i < http->listeners ? http->listener[i].address : NULL;
}

int http_serve(struct http *http, char *err, size_t err_size)
{
    struct node *node = http->node;
    if (node->certificates != NULL)
        http->identity = tls_identity_ref(certificates_of_doors(node->certificates));
    const bool started = http_start_pool(http);
    for (uint32_t i = 0; i < http->listeners; i++) {
        struct listener *l = &http->listener[i];
        if (!started || uv_poll_init(node->loop, &l->accept_poll, l->fd) != 0) {
            snprintf(err, err_size, "libmicrohttpd cannot start on %s; is the limit of open files %stoo low?",
                     l->address, http->thread[0].loop != node->loop ? "or of threads " : "");
            return ASSENT_IO;
        }
        l->accept_poll.data = l;
        http_accept_start(l);
        log_write(&node->logger, LOG_INFO, "http_listening", "address=%s ?tls=%s threads=%u", l->address,
                  node->certificates != NULL ? "true" : "", http->thread[0].pooled ? http->threads : 0);
    }
    http_refill_spare_fds(http);
    return ASSENT_OK;
}

void http_quiesce(struct http *http)
{
    for (uint32_t i = 0; i < http->listeners; i++)
        http_accept_stop(&http->listener[i]);
}

uint32_t http_busy(const struct http *http)
{
    uint64_t exchanges = 0;
    for (uint32_t i = 0; i < http->threads; i++)
        exchanges += http->thread[i].exchanges;
    return (uint32_t)exchanges;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct http *http = handle->data;
    if (--http->handles > 0)
        return;
    for (uint32_t i = 0; i < http->threads; i++)
        http_free_exchanges(&http->thread[i]);
    free(http->thread);
    free(http);
}

void http_close_handle(struct http *http, void *handle)
{
    uv_handle_t *h = handle;
    if (h->loop == NULL)
        return;
    h->data = http;
    http->handles++;
    uv_close(h, on_handle_closed);
}

void http_close(struct http *http)
{
    http_join_pool(http);
    for (int i = 0; i < LAST_TURNS; i++)
        http_turn(http);
    http_close_handle(http, &http->accept_again); /* first: it keeps `http` while the pool's loops end */
    for (uint32_t i = 0; i < http->listeners; i++) {
        http_accept_stop(&http->listener[i]);
        http_close_handle(http, &http->listener[i].accept_poll);
    }
    http_close_pool(http);
    http_close_spare_fds(http);
    tls_identity_unref(http->identity);
}

void http_metrics(const struct http *http, struct http_metrics *out)
{
    *out = http->metrics;
    for (uint32_t i = 0; i < http->threads; i++) {
        out->requests += http->thread[i].requests;
        out->slow_closed += http->thread[i].slow_closed;
        out->refused += http->thread[i].reserved_closed;
    }
    out->exchanges = http_busy(http);
    out->bodies_bytes = http->bodies_held;
    out->certificate_expires_s =
        http->node->certificates != NULL ? certificates_expires_s(http->node->certificates) : 0;
}
