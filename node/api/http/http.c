/* The HTTP door: libmicrohttpd on the node's loop, no thread of its own.
 *
 * The happy path: on_uri() takes an exchange from the free list, on_request() gathers the body,
 * hands it to request.c and suspends the connection; on_done() puts the exchange on the list of
 * those to resume; http_turn() resumes them together and lets MHD send.  A suspended connection
 * has no timeout and notices nothing, so the deadline belongs to request.c.  The failures: too
 * large (413, early when the length is announced), too slow (the sweep shuts the socket), too
 * much in all bodies together (503), too many connections (http_accept.c).
 *
 * With TLS (tls.h) a connection begins with a handshake, which MHD drives by the same loop; the
 * time limit of the first request includes it. */
#include "node/api/http/http.h"

#include <assert.h>
#include <errno.h>
#include <gnutls/abstract.h>
#include <limits.h>
#include <microhttpd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/tls/tls_identity.h"
#include "node/api/http/http_private.h"
#include "node/api/http/origin.h"
#include "node/api/http/stream.h"
#include "node/base/address.h"
#include "node/config/serves.h"
#include "node/replica/context.h"
#include "node/security/certificates.h"

/* How often slow connections are looked for. */
#define SWEEP_MS 1000
/* How long MHD waits when nothing moves but handshakes are under way. */
#define HANDSHAKE_PAUSE_MS 50
#define STILL_RUNS_MAX     10
/* Memory of one connection inside MHD: headers may take most of it. */
#define CONNECTION_BYTES_MAX (32u * 1024)
/* A body of unknown length that passes the limit is read and dropped up to this, then cut. */
#define DROPPED_BYTES_MAX (4u * ASSENT_BODY_BYTES_MAX)
/* How long a connection that is reserved for health checks may stay. */
#define RESERVED_MS 500
/* Without this flag, newer versions queue an added connection, and it would be counted too late. */
#if MHD_VERSION >= 0x00097707
#define SINGLE_THREAD MHD_USE_NO_THREAD_SAFETY
#else
#define SINGLE_THREAD 0
#endif

/* ---- exchanges ---- */

static struct exchange *exchange_new(struct http *http)
{
    struct exchange *ex = http->spare;
    if (ex != NULL) {
        http->spare = ex->next;
    } else {
        ex = calloc(1, sizeof *ex);
        if (ex == NULL)
            abort();
        ex->http = http;
        ex->request.data = ex;
        text_init(&ex->body, ASSENT_BODY_BYTES_MAX);
        text_init(&ex->request.response.body, (size_t)ASSENT_BODY_BYTES_MAX * 4);
    }
    ex->phase = PHASE_HEAD;
    ex->busy = ex->crowded_out = false;
    ex->quota = NULL;
    ex->client = ex->identity = NULL;
    ex->request.principal.anonymous = ex->request.principal.known = false; /* of who was here before */
    ex->request.principal.refusal = NULL;
    ex->body_held = ex->dropped = 0;
    http->metrics.exchanges++;
    return ex;
}

static void exchange_delete(struct exchange *ex)
{
    text_close(&ex->body);
    text_close(&ex->request.response.body);
    free(ex);
}

/* Back to the free list, once neither MHD nor request.c refers to it. */
static void exchange_release(struct exchange *ex)
{
    if (ex->mhd != NULL || ex->busy)
        return;
    struct http *http = ex->http;
    free(ex->request.response.location);
    ex->request.response.location = NULL;
    if (ex->request.response.file != NULL) { /* the client was gone before it was sent */
        close(ex->request.response.file->fd);
        free(ex->request.response.file);
        ex->request.response.file = NULL;
    }
    stream_close(ex->request.response.stream);
    ex->request.response.stream = NULL;
    if (ex->uri != ex->uri_small)
        free(ex->uri);
    http_hold(ex, 0);
    clients_leave(http->node->clients, ex->identity, uv_now(http->node->loop));
    if (ex->body.capacity > HTTP_KEPT_BYTES_MAX)
        text_close(&ex->body);
    if (ex->request.response.body.capacity > HTTP_KEPT_BYTES_MAX)
        text_close(&ex->request.response.body);
    text_reset(&ex->body);
    ex->next = http->spare;
    http->spare = ex;
    http->metrics.exchanges--;
}

void http_connection_phase(struct connection *c, uint64_t now_ms, uint64_t limit_ms)
{
    if (c == NULL)
        return;
    if (c->reserved) /* it is given its time once */
        return;
    c->since_ms = now_ms;
    c->limit_ms = limit_ms;
}

static void on_sweep(uv_timer_t *timer);

/* Look for slow connections in `ms` at the latest. */
static void sweep_within(struct http *http, uint64_t ms)
{
    if (uv_timer_get_due_in(&http->sweep) > ms)
        uv_timer_start(&http->sweep, on_sweep, ms, SWEEP_MS);
}

/* ---- what MHD calls ---- */

static void on_connection(void *cls, struct MHD_Connection *mhd, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    const struct listener *listener = cls;
    struct http *http = listener->http;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        struct connection *c = calloc(1, sizeof *c);
        if (c == NULL)
            abort();
        c->listener = listener;
        c->fd = MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        const struct sockaddr *peer =
            MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
        c->client = clients_enter(http->node->clients, peer);
        address_text((const struct sockaddr_storage *)(const void *)peer, c->peer, sizeof c->peer);
        if (http->node->certificates != NULL)
            c->tls = tls_admit(&http->tls, http->node,
                               MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session,
                               c->fd, c->peer);
        http_connection_phase(c, uv_now(http->node->loop), http->node->config->http_read_s * 1000);
        if (http->next_is_reserved) {
            http->reserved_n++;
            c->reserved = true;
            c->limit_ms = RESERVED_MS;
            sweep_within(http, RESERVED_MS);
        }
        c->next = http->connections;
        if (c->next != NULL)
            c->next->prev = c;
        http->connections = c;
        http->metrics.connections++;
        http->metrics.accepted++;
        *context = c;
        return;
    }
    struct connection *c = *context;
    if (c == NULL)
        return;
    *(c->prev ? &c->prev->next : &http->connections) = c->next;
    if (c->next != NULL)
        c->next->prev = c->prev;
    http->metrics.connections--;
    http->reserved_n -= c->reserved;
    clients_leave(http->node->clients, c->client, uv_now(http->node->loop));
    tls_leave(c->tls);
    free(c->shown);
    free(c);
    *context = NULL;
}

static struct connection *connection_of(struct MHD_Connection *mhd)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    return info != NULL ? info->socket_context : NULL;
}

/* The request line is complete: what it returns is `*context` of the calls below. */
static void *on_uri(void *cls, const char *uri, struct MHD_Connection *mhd)
{
    struct http *http = cls;
    struct exchange *ex = exchange_new(http);
    http->steps++;
    ex->mhd = mhd;
    ex->connection = connection_of(mhd);
    ex->client = ex->connection != NULL ? ex->connection->client : NULL;
    ex->uri_size = strlen(uri);
    ex->uri = ex->uri_size < sizeof ex->uri_small ? ex->uri_small : malloc(ex->uri_size + 1);
    if (ex->uri == NULL)
        abort();
    memcpy(ex->uri, uri, ex->uri_size + 1);
    ex->path = ex->uri;
    http_connection_phase(ex->connection, uv_now(http->node->loop), http->node->config->http_read_s * 1000);
    http->metrics.requests++;
    return ex;
}

static void on_completed(void *cls, struct MHD_Connection *mhd, void **context,
                         enum MHD_RequestTerminationCode code)
{
    (void)mhd;
    (void)code;
    struct http *http = cls;
    struct exchange *ex = *context;
    if (ex == NULL)
        return;
    http_connection_phase(ex->connection, uv_now(http->node->loop), http->node->config->http_idle_s * 1000);
    ex->mhd = NULL;
    *context = NULL;
    exchange_release(ex);
}

void http_resume(struct exchange *ex)
{
    ex->next = NULL;
    *ex->http->resume_last = ex;
    ex->http->resume_last = &ex->next;
    node_wake(ex->http->node);
}

static void on_done(struct request *request)
{
    struct exchange *ex = request->data;
    bool suspended = ex->phase == PHASE_SUSPENDED;
    ex->phase = PHASE_ANSWERED;
    if (!suspended)
        return; /* inside request_start() */
    http_resume(ex);
}

static void on_idle(struct request *request)
{
    struct exchange *ex = request->data;
    ex->busy = false;
    exchange_release(ex);
}

static const char *header(const void *headers, const char *name)
{
    const struct exchange *ex = headers;
    return MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, name);
}

static enum MHD_Result run(struct exchange *ex, const char *method)
{
    enum MHD_Result result;
    if (http_console(ex, method, &result))
        return result;
    const char *forward = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "X-Assent-Forward");
    const struct listener *listener = ex->connection->listener;
    const struct config *config = ex->http->node->config;
    struct origin_request origin = {
        .host = ex->host != NULL ? ex->host : MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "Host"),
        .origin = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "Origin"),
        .site = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "Sec-Fetch-Site"),
        .loopback = listener->loopback,
        .listed = (const char *const *)config->http_origin.item,
        .listed_n = config->http_origin.n,
        .advertised = config->http_advertise,
    };
    struct request_input input = {
        .method = method,
        .uri = bytes_of(ex->path),
        .body = {(const uint8_t *)ex->body.base, ex->body.size},
        .key = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "Idempotency-Key"),
        .ns = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "X-Assent-Namespace"),
        .last_event = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, "Last-Event-ID"),
        .cluster = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, CLUSTER_HEADER),
        .generation = MHD_lookup_connection_value(ex->mhd, MHD_HEADER_KIND, CLUSTER_GENERATION_HEADER),
        .never_forward = forward != NULL && strcasecmp(forward, "never") == 0,
        .foreign = origin_refusal(&origin),
        .doors_only = listener->dtm,
        .serves = listener->serves,
        .header = header,
        .headers = ex,
    };
    ex->phase = PHASE_RUNNING;
    ex->busy = true;
    ex->reads = strcmp(method, "GET") == 0;
    http_connection_phase(ex->connection, 0, 0);
    request_start(&ex->request, ex->http->node, &input, on_done, on_idle);
    if (ex->phase == PHASE_ANSWERED)
        return http_send_answer(ex);
    ex->phase = PHASE_SUSPENDED;
    MHD_suspend_connection(ex->mhd);
    return MHD_YES;
}

static enum MHD_Result on_request(void *cls, struct MHD_Connection *mhd, const char *url, const char *method,
                                  const char *version, const char *data, size_t *data_size, void **context)
{
    (void)cls;
    struct exchange *ex = *context;
    assert(ex != NULL && ex->mhd == mhd);
    ex->http->steps++;
    switch (ex->phase) {
    case PHASE_HEAD: {
        const struct framing_line line = {method, url, version, ex->uri_size};
        const char *why = NULL;
        const int code = http_judge(ex, &line, &why);
        if (code != ASSENT_OK)
            return http_send_error(ex, code, why);
        ex->phase = PHASE_BODY;
        return ex->quota != NULL && http_announced(ex) > HTTP_KEPT_BYTES_MAX ? http_send_quota(ex) : MHD_YES;
    }
    case PHASE_BODY:
        if (*data_size == 0 && ex->quota != NULL)
            return http_send_quota(ex);
        if (*data_size == 0 && ex->crowded_out) {
            ex->http->metrics.crowded_out++;
            return http_send_error(ex, ASSENT_BUSY, NULL);
        }
        if (*data_size == 0)
            return ex->body.overflow ? http_send_error(ex, ASSENT_TOO_LARGE, NULL) : run(ex, method);
        http_take_piece(ex, data, *data_size);
        *data_size = 0;
        return ex->dropped > DROPPED_BYTES_MAX ? MHD_NO : MHD_YES;
    case PHASE_ANSWERED:
        return http_send_answer(ex);
    case PHASE_RUNNING:
    case PHASE_SUSPENDED:
        break;
    }
    return MHD_YES; /* called while suspended: nothing to do */
}

/* ---- the loop ---- */

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    struct listener *l = poll->data;
    l->http->dirty = true;
    node_wake(l->http->node);
}

static void on_sweep(uv_timer_t *timer)
{
    struct http *http = timer->data;
    uint64_t now_ms = uv_now(http->node->loop);
    bool reserved = false;
    for (struct connection *c = http->connections; c != NULL; c = c->next) {
        reserved = reserved || c->reserved;
        if (c->limit_ms == 0 || now_ms - c->since_ms < c->limit_ms)
            continue;
        shutdown(c->fd, SHUT_RDWR); /* MHD sees the end and cleans up */
        *(c->reserved ? &http->metrics.refused : &http->metrics.slow_closed) += 1;
        c->limit_ms = 0;
    }
    if (reserved)
        sweep_within(http, RESERVED_MS / 2);
    for (uint32_t i = 0; i < http->listeners; i++)
        http_accept_start(&http->listener[i]);
    http->dirty = true; /* MHD's own housekeeping */
    node_wake(http->node);
}

static void on_again(uv_timer_t *timer)
{
    struct http *http = timer->data;
    http->dirty = true;
    node_wake(http->node);
}

/* MHD wants to go on at once.  It also says so while a handshake waits for the client, because
 * it tries to read until the handshake is complete.  So when nothing has moved in its last runs
 * it has to wait a little; what arrives meanwhile wakes it by on_readable().  One run without a
 * move is no sign yet: some only bring a request into its next state. */
static void go_on(struct http *http, bool moved)
{
    const bool shaking = http->tls.handshakes > 0;
    http->still_runs = moved || !shaking ? 0 : http->still_runs + 1;
    if (http->still_runs < STILL_RUNS_MAX) {
        http->dirty = true;
        node_wake(http->node);
    } else if (!uv_is_active((uv_handle_t *)&http->again)) {
        uv_timer_start(&http->again, on_again, HANDSHAKE_PAUSE_MS, 0);
    }
}

static uint64_t moves(const struct http *http)
{
    return http->steps + http->tls.moves;
}

void http_turn(struct http *http)
{
    const bool resumed = http->resume != NULL;
    while (http->resume != NULL) {
        struct exchange *ex = http->resume;
        http->resume = ex->next;
        if (http->resume == NULL)
            http->resume_last = &http->resume;
        MHD_resume_connection(ex->mhd);
        http->dirty = true;
    }
    if (!http->dirty)
        return;
    http->dirty = false;
    for (uint32_t i = 0; i < http->listeners; i++) {
        struct MHD_Daemon *daemon = http->listener[i].daemon;
        if (daemon == NULL)
            continue;
        const uint64_t before = moves(http);
        MHD_run(daemon);
        MHD_UNSIGNED_LONG_LONG timeout;
        if (MHD_get_timeout(daemon, &timeout) == MHD_YES && timeout == 0)
            go_on(http, resumed || moves(http) != before);
    }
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
    http->resume_last = &http->resume;
    uv_timer_init(node->loop, &http->sweep);
    http->sweep.data = http;
    uv_timer_init(node->loop, &http->again);
    http->again.data = http;
    http->handles = 2;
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

/* MHD wants a certificate for its daemon, but on_connection() gives one to each session. */
static int no_certificate(gnutls_session_t session, const gnutls_datum_t *authorities, int authorities_n,
                          const gnutls_pk_algorithm_t *algorithms, int algorithms_n, gnutls_pcert_st **chain,
                          unsigned int *chain_n, gnutls_privkey_t *key)
{
    (void)session;
    (void)authorities;
    (void)authorities_n;
    (void)algorithms;
    (void)algorithms_n;
    (void)chain;
    (void)chain_n;
    (void)key;
    return -1;
}

static bool listener_serve(struct listener *l)
{
    const bool tls = l->http->node->certificates != NULL;
    const char *priority =
        tls ? tls_identity_priority(certificates_of_doors(l->http->node->certificates), true) : NULL;
    struct MHD_OptionItem more[] = {
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t)priority},
        {MHD_OPTION_HTTPS_CERT_CALLBACK, 0, (void *)(uintptr_t)no_certificate},
        {MHD_OPTION_END, 0, NULL},
    };
    l->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | SINGLE_THREAD | MHD_ALLOW_SUSPEND_RESUME |
            (tls ? MHD_USE_TLS : 0u),
        0, NULL, NULL, on_request, l->http, MHD_OPTION_CONNECTION_LIMIT, (unsigned int)INT_MAX,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES_MAX, MHD_OPTION_URI_LOG_CALLBACK, on_uri,
        l->http, MHD_OPTION_NOTIFY_COMPLETED, on_completed, l->http, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, l, MHD_OPTION_STRICT_FOR_CLIENT, framing_choose_strictness(), MHD_OPTION_ARRAY,
        tls ? more : &more[2], MHD_OPTION_END);
    if (l->daemon == NULL)
        return false;
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(l->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    if (info == NULL || uv_poll_init(l->http->node->loop, &l->poll, info->epoll_fd) != 0)
        return false;
    l->poll.data = l;
    l->http->handles++;
    uv_poll_start(&l->poll, UV_READABLE, on_readable);
    if (uv_poll_init(l->http->node->loop, &l->accept_poll, l->fd) != 0)
        return false;
    l->accept_poll.data = l;
    l->http->handles++;
    http_accept_start(l);
    return true;
}

int http_serve(struct http *http, char *err, size_t err_size)
{
    for (uint32_t i = 0; i < http->listeners; i++) {
        if (!listener_serve(&http->listener[i])) {
            snprintf(err, err_size, "libmicrohttpd cannot start on %s; is the limit of open files too low?",
                     http->listener[i].address);
            return ASSENT_IO;
        }
        log_write(&http->node->logger, LOG_INFO, "http_listening", "address=%s ?tls=%s",
                  http->listener[i].address, http->node->certificates != NULL ? "true" : "");
    }
    http_refill_spare_fds(http);
    uv_timer_start(&http->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
    return ASSENT_OK;
}

void http_quiesce(struct http *http)
{
    for (uint32_t i = 0; i < http->listeners; i++)
        http_accept_stop(&http->listener[i]);
}

uint32_t http_busy(const struct http *http)
{
    return http->metrics.exchanges;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct http *http = handle->type == UV_TIMER ? handle->data : ((struct listener *)handle->data)->http;
    if (--http->handles > 0)
        return;
    while (http->spare != NULL) {
        struct exchange *ex = http->spare;
        http->spare = ex->next;
        exchange_delete(ex);
    }
    free(http);
}

void http_close(struct http *http)
{
    http_turn(http); /* answers that wait to be sent */
    http_turn(http);
    for (uint32_t i = 0; i < http->listeners; i++) {
        struct listener *l = &http->listener[i];
        http_accept_stop(l);
        if (l->accept_poll.data != NULL)
            uv_close((uv_handle_t *)&l->accept_poll, on_handle_closed);
        if (l->daemon == NULL)
            continue;
        if (l->poll.data != NULL)
            uv_poll_stop(&l->poll);
        MHD_stop_daemon(l->daemon);
        l->daemon = NULL;
        if (l->poll.data != NULL)
            uv_close((uv_handle_t *)&l->poll, on_handle_closed);
    }
    http_close_spare_fds(http);
    uv_close((uv_handle_t *)&http->sweep, on_handle_closed);
    uv_close((uv_handle_t *)&http->again, on_handle_closed);
}

void http_metrics(const struct http *http, struct http_metrics *out)
{
    *out = http->metrics;
    out->bodies_bytes = http->bodies_held;
    out->certificate_expires_s =
        http->node->certificates != NULL ? certificates_expires_s(http->node->certificates) : 0;
}
