/* Which connection a call uses, and when it ends.
 *
 * The happy path: router_add() queues the transfer at its origin -> router_run() gives it an available link
 * or opens one -> transfer_complete() -> `finished`.  A redirect, or a stream that the server has refused,
 * queues it again.  Its deadline ends it wherever it is.
 *
 * The first connection to an https origin offers HTTP/2 and HTTP/1.1.  If the server chooses the latter, that
 * connection is closed and the origin's calls use HTTP/1.1 from then on. */
#include <assert.h>
#include <nettle/base64.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/call/url.h"
#include "node/executor/transport/caller_private.h"
#include "node/executor/transport/redirect.h"

/* Connections being established to one origin.  It bounds the handshakes that compete for
 * the connect timeout, and the burst that the server must accept. */
#define CONNECTING_MAX 128u
/* New TLS connections to one origin per loop iteration.  When the thread is short of CPU, it thus finishes
 * handshakes as fast as it begins them, and serves other calls in between. */
#define HANDSHAKES_MAX     4u
#define RETRIES_MAX        5u
#define REDIRECTS_SAME_MAX 5u
#define REDIRECTS_ANY_MAX  10u
#define SWEEP_MS           1000u
#define ORIGIN_KEPT_MS     (10u * 60 * 1000) /* after its last call, to remember its protocol and addresses */

static uint64_t connection_ms(const struct router *r)
{
    return (uint64_t)r->config.connection_s * 1000;
}

/* ---- origins ---- */

static void free_origin(struct origin *o)
{
    curl_free(o->host);
    free(o->authority);
    free(o->authorization);
    free(o->proxy);
    names_close(o);
    free(o);
}

/* HTTP Basic authentication (RFC 7617); from malloc. */
static char *encode_credentials(const char *user, const char *password)
{
    static const char scheme[] = "Basic ";
    char *pair;
    const int size = asprintf(&pair, "%s:%s", user, password != NULL ? password : "");
    if (size < 0)
        return NULL;
    char *value = calloc(1, sizeof(scheme) + BASE64_ENCODE_RAW_LENGTH((size_t)size));
    if (value != NULL)
        base64_encode_raw(stpcpy(value, scheme), (size_t)size, (const uint8_t *)pair);
    free(pair);
    return value;
}

/* NULL, or why the origin cannot be called. */
static const char *parse_origin(struct origin *o)
{
    char *port = NULL, *user = NULL, *password = NULL;
    o->tls = strncasecmp(o->url, "https:", 6) == 0;
    if (!o->tls && strncasecmp(o->url, "http:", 5) != 0)
        return "the URL's scheme is not http or https";
    CURLU *url = curl_url();
    CURLUcode rv = url != NULL ? curl_url_set(url, CURLUPART_URL, o->url, 0) : CURLUE_OUT_OF_MEMORY;
    if (rv == CURLUE_OK)
        rv = curl_url_get(url, CURLUPART_HOST, &o->host, CURLU_PUNYCODE);
    if (rv == CURLUE_OK) {
        curl_url_get(url, CURLUPART_PORT, &port, CURLU_NO_DEFAULT_PORT);
        curl_url_get(url, CURLUPART_USER, &user, CURLU_URLDECODE);
        curl_url_get(url, CURLUPART_PASSWORD, &password, CURLU_URLDECODE);
        if (asprintf(&o->authority, "%s%s%s", o->host, port != NULL ? ":" : "", port != NULL ? port : "") < 0)
            o->authority = NULL;
        if (o->authority == NULL ||
            (user != NULL && (o->authorization = encode_credentials(user, password)) == NULL))
            rv = CURLUE_OUT_OF_MEMORY;
    }
    curl_free(port);
    curl_free(user);
    curl_free(password);
    curl_url_cleanup(url);
    return rv == CURLUE_OK ? NULL : curl_url_strerror(rv);
}

/* NULL: `*why` says why. */
static struct origin *find_origin(struct router *r, const struct caller_transfer *t, bool lean,
                                  const char **why)
{
    const struct caller_request *request = &t->copy->request;
    const size_t size = url_origin_size(request->url),
                 bucket = XXH3_64bits(request->url.base, size) % ORIGIN_BUCKETS;
    struct origin *o;
    LIST_FOREACH (o, &r->origins[bucket], bucket)
        if (o->url_size == size && o->grpc == request->grpc && o->anonymous == t->anonymous &&
            o->lean == lean && memcmp(o->url, request->url.base, size) == 0)
            return o;
    *why = "out of memory";
    if ((o = calloc(1, sizeof(*o) + size + 1)) == NULL)
        return NULL;
    memcpy(o->url, request->url.base, size);
    o->url_size = size;
    o->grpc = request->grpc;
    o->anonymous = t->anonymous;
    o->lean = lean;
    const char *error = parse_origin(o);
    if (error != NULL ||
        (networks_has_proxy_for(r->networks, o->host) && (o->proxy = calloc(1, sizeof(*o->proxy))) == NULL) ||
        !names_open(r, o)) {
        *why = error != NULL ? error : *why;
        free_origin(o);
        return NULL;
    }
    o->protocol = o->grpc ? PROTOCOL_HTTP2 : o->tls ? PROTOCOL_UNKNOWN : PROTOCOL_HTTP1;
    o->streams_max = HTTP2_STREAMS_MAX;
    TAILQ_INIT(&o->waiting);
    TAILQ_INIT(&o->available);
    LIST_INSERT_HEAD(&r->origins[bucket], o, bucket);
    return o;
}

void origin_mark(struct router *r, struct origin *o)
{
    if (o->is_changed || o->n_waiting == 0)
        return;
    o->is_changed = true;
    TAILQ_INSERT_TAIL(&r->changed_origins, o, changed);
}

/* ---- links ---- */

void link_update(struct link *l)
{
    struct router *r = l->router;
    const bool usable = !l->retired && !l->connecting;
    const bool available = usable && l->load < l->capacity, idle = usable && l->load == 0;
    if (available && !l->is_available)
        TAILQ_INSERT_HEAD(&l->origin->available, l, available);
    else if (!available && l->is_available)
        TAILQ_REMOVE(&l->origin->available, l, available);
    if (idle && !l->is_idle)
        TAILQ_INSERT_TAIL(&r->idle, l, idle);
    else if (!idle && l->is_idle)
        TAILQ_REMOVE(&r->idle, l, idle);
    l->is_available = available;
    l->is_idle = idle;
    if (!l->is_changed && (l->http2 != NULL || l->retired)) {
        l->is_changed = true;
        TAILQ_INSERT_TAIL(&r->changed_links, l, changed);
    }
    origin_mark(r, l->origin);
}

static void end_connecting(struct link *l)
{
    l->origin->n_connecting -= l->connecting;
    l->connecting = false;
}

void link_connected(struct link *l)
{
    l->heard_ms = uv_now(&l->router->loop);
    l->expires_ms = l->heard_ms + connection_ms(l->router);
    end_connecting(l);
    link_update(l);
}

void link_retire(struct link *l)
{
    end_connecting(l);
    l->router->n_links -= !l->retired;
    l->retired = true;
    link_update(l);
}

void origin_retire_links(struct origin *o, uint64_t since_ms)
{
    for (struct link *l = TAILQ_FIRST(&o->available), *next; l != NULL; l = next) {
        next = TAILQ_NEXT(l, available);
        if (l->heard_ms <= since_ms)
            link_retire(l);
    }
}

static void close_link(struct link *l)
{
    assert(l->retired && l->load == 0 && !l->is_changed);
    LIST_REMOVE(l, all);
    l->origin->n_links--;
    if (l->http2 != NULL)
        http2_close(l);
    if (l->lean != NULL)
        lean_close(l);
    link_close_handles(l);
    free(l);
}

/* NULL: `*why` says why. */
static struct link *open_link(struct router *r, struct origin *o, enum link_kind kind, const char **why)
{
    /* The oldest idle connection is closed before libcurl opens the new one. */
    if (r->n_links >= r->config.connections_max && !TAILQ_EMPTY(&r->idle))
        link_retire(TAILQ_FIRST(&r->idle));
    struct link *l = calloc(1, sizeof(*l));
    *why = "out of memory";
    if (l == NULL)
        return NULL;
    l->router = r;
    l->origin = o;
    l->kind = kind;
    l->capacity = kind == LINK_HTTP2 ? o->streams_max : 1;
    l->connecting = true;
    TAILQ_INIT(&l->transfers);
    LIST_INSERT_HEAD(&r->links, l, all);
    r->n_links++;
    o->n_links++;
    o->n_connecting++;
    if ((*why = link_open_handles(l)) == NULL)
        return l;
    link_retire(l);
    return NULL;
}

/* ---- transfers ---- */

static void detach_transfer(struct caller_transfer *t)
{
    struct link *l = t->link;
    if (t->origin != NULL) {
        TAILQ_REMOVE(&t->origin->waiting, t, queue);
        t->origin->n_waiting--;
        t->origin = NULL;
    } else if (l != NULL) {
        TAILQ_REMOVE(&l->transfers, t, queue);
        t->link = NULL;
        l->load--;
        if (l->kind == LINK_HTTP2)
            http2_detach(l, t);
        else if (l->kind == LINK_LEAN)
            lean_detach(l);
        else
            http1_detach(l);
        link_update(l);
    }
}

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

static void finish_transfer(struct caller_transfer *t)
{
    if (t->deadline != NULL)
        uv_close((uv_handle_t *)t->deadline, free_handle);
    t->deadline = NULL;
    lean_request_close(&t->lean);
    LIST_REMOVE(t, active);
    TAILQ_INSERT_TAIL(&t->router->finished, t, queue);
}

void transfer_fail(struct caller_transfer *t, bool unreachable, const char *error)
{
    snprintf(t->response.failure, sizeof(t->response.failure), "%s", error);
    t->response.unreachable = unreachable;
    if (t->link != NULL && t->link->kind != LINK_HTTP2)
        link_retire(t->link);
    detach_transfer(t);
    finish_transfer(t);
}

static void queue_transfer(struct caller_transfer *t)
{
    const char *why = NULL;
    struct router *r = t->router;
    const struct caller_request *request = &t->copy->request;
    struct lean_url url;
    const bool lean = !r->config.libcurl && !request->grpc && request->method == NULL &&
                      lean_url_split(request->url, &url) && lean_request_make(&t->lean, &url, request);
    struct origin *o = find_origin(r, t, lean, &why);
    if (o != NULL && lean && (o->unusual || o->proxy != NULL)) {
        o->used_ms = uv_now(&r->loop);
        o = find_origin(r, t, false, &why);
    }
    response_reset(&t->response);
    if (o == NULL) {
        char error[RESPONSE_FAILURE_BYTES];
        snprintf(error, sizeof(error), "the URL cannot be called: %s", why);
        transfer_fail(t, false, error);
        return;
    }
    t->origin = o;
    if (t->linked_ms > 0) /* it has waited before */
        TAILQ_INSERT_HEAD(&o->waiting, t, queue);
    else
        TAILQ_INSERT_TAIL(&o->waiting, t, queue);
    o->n_waiting++;
    o->used_ms = uv_now(&t->router->loop);
    origin_mark(t->router, o);
}

void transfer_move(struct caller_transfer *t)
{
    detach_transfer(t);
    queue_transfer(t);
}

void transfer_retry(struct caller_transfer *t, const char *error)
{
    if (t->retries++ == RETRIES_MAX)
        transfer_fail(t, true, error);
    else
        transfer_move(t);
}

static void follow_redirect(struct caller_transfer *t)
{
    struct caller_request next = t->copy->request;
    struct redirect redirect;
    if (t->redirects == (next.redirects == CALLER_REDIRECTS_ANY ? REDIRECTS_ANY_MAX : REDIRECTS_SAME_MAX)) {
        snprintf(redirect.why, sizeof(redirect.why), "Maximum (%u) redirects followed", t->redirects);
        transfer_fail(t, false, redirect.why);
        return;
    }
    if (!redirect_follow(&redirect, &next, t->response.status, t->response.location)) {
        transfer_fail(t, false, redirect.why);
        return;
    }
    struct request_copy *copy = request_copy_new(&next);
    if (copy == NULL) {
        transfer_fail(t, false, "the redirect cannot be followed: its URL is too long");
        return;
    }
    free(t->copy);
    t->copy = copy;
    t->redirects++;
    t->anonymous = t->anonymous || redirect.elsewhere;
    queue_transfer(t);
}

void transfer_complete(struct caller_transfer *t)
{
    const struct caller_response *response = &t->response;
    const int status = response->status;
    const bool any = t->copy->request.redirects == CALLER_REDIRECTS_ANY;
    t->link->heard_ms = uv_now(&t->router->loop);
    detach_transfer(t);
    response_end(&t->response);
    if (response->failure[0] == 0 && response->location != NULL &&
        (any ? status / 100 == 3 : status == 307 || status == 308))
        follow_redirect(t);
    else
        finish_transfer(t);
}

static void on_deadline(uv_timer_t *timer)
{
    struct caller_transfer *t = timer->data;
    struct link *l = t->link;
    const unsigned long long spent_ms = uv_now(timer->loop) - t->start_ms, size = t->response.size;
    char error[RESPONSE_FAILURE_BYTES];
    if (l == NULL && names_is_resolving(t->origin) && t->origin->n_links == 0)
        snprintf(error, sizeof(error), "Resolving timed out after %llu milliseconds", spent_ms);
    else if (l == NULL || l->connecting)
        snprintf(error, sizeof(error), "Connection timed out after %llu milliseconds", spent_ms);
    else
        snprintf(error, sizeof(error), "Operation timed out after %llu milliseconds with %llu bytes received",
                 spent_ms, size);
    /* A load balancer may have dropped its flows.  The next attempt must not take another dead one. */
    if (l != NULL && (l->kind == LINK_HTTP2 ? http2_is_silent(l, t) : t->response.head_size == 0)) {
        link_retire(l);
        origin_retire_links(l->origin, t->linked_ms);
        names_expire(l->origin);
    }
    transfer_fail(t, true, error);
}

void router_add(struct router *r, struct caller_transfer *t)
{
    const uint32_t timeout_ms = t->copy->request.timeout_ms;
    t->router = r;
    LIST_INSERT_HEAD(&r->active, t, active);
    if (atomic_load(&t->dropped)) {
        finish_transfer(t);
        return;
    }
    if (timeout_ms > 0 && (t->deadline = malloc(sizeof(*t->deadline))) == NULL) {
        transfer_fail(t, false, "out of memory");
        return;
    }
    if (timeout_ms > 0) {
        const uint64_t now_ms = uv_now(&r->loop), end_ms = t->start_ms + timeout_ms;
        uv_timer_init(&r->loop, t->deadline);
        t->deadline->data = t;
        uv_timer_start(t->deadline, on_deadline, end_ms > now_ms ? end_ms - now_ms : 0, 0);
    }
    queue_transfer(t);
}

static void cancel_transfers(struct router *r, bool all)
{
    for (struct caller_transfer *t = LIST_FIRST(&r->active), *next; t != NULL; t = next) {
        next = LIST_NEXT(t, active);
        if (all || atomic_load(&t->dropped))
            transfer_fail(t, false, "cancelled");
    }
}

void router_cancel_dropped(struct router *r)
{
    cancel_transfers(r, false);
}

/* ---- from the queue to a link ---- */

void origin_fail_waiting(struct origin *o, bool unreachable, const char *error)
{
    while (o->n_waiting > 0)
        transfer_fail(TAILQ_FIRST(&o->waiting), unreachable, error);
}

void link_failed(struct link *l, bool unreachable, const char *error)
{
    struct origin *o = l->origin;
    link_retire(l);
    for (uint32_t i = 0; i < l->capacity && o->n_waiting > 0; i++) /* those it was opened for */
        transfer_fail(TAILQ_FIRST(&o->waiting), unreachable, error);
}

static void start_transfer(struct link *l, struct caller_transfer *t)
{
    detach_transfer(t);
    t->link = l;
    t->linked_ms = uv_now(&l->router->loop);
    TAILQ_INSERT_TAIL(&l->transfers, t, queue);
    l->load++;
    link_update(l);
    if (l->kind == LINK_LEAN)
        lean_start(l, t);
    else if (!(l->kind == LINK_HTTP2 ? http2_start(l, t) : http1_start(l, t)))
        transfer_fail(t, false, "the request cannot be sent: bad URL, or out of memory");
}

static bool needs_link(const struct origin *o)
{
    const uint32_t connecting = o->n_connecting;
    if (o->protocol == PROTOCOL_UNKNOWN)
        return connecting == 0;
    if (o->lean && o->protocol == PROTOCOL_HTTP1)
        return connecting < CONNECTING_MAX && connecting < o->n_waiting;
    return connecting < CONNECTING_MAX &&
           (o->protocol == PROTOCOL_HTTP1 || connecting * o->streams_max < o->n_waiting);
}

/* False: it has more connections to open in the next iteration. */
static bool serve_origin(struct router *r, struct origin *o)
{
    uint32_t opened = 0;
    if (o->n_waiting == 0 || (o->proxy != NULL && !names_check(o)))
        return true;
    while (o->n_waiting > 0) {
        struct caller_transfer *t = TAILQ_FIRST(&o->waiting);
        struct link *l = TAILQ_FIRST(&o->available);
        const char *why;
        if (l != NULL) {
            if (uv_now(&r->loop) >= l->expires_ms)
                link_retire(l);
            else
                start_transfer(l, t);
            continue;
        }
        if (!needs_link(o) || !names_check(o) || o->n_waiting == 0 || !names_check_proxy(o))
            return true;
        if (o->tls && opened == HANDSHAKES_MAX)
            return false;
        const enum link_kind http1 = o->lean ? LINK_LEAN : LINK_HTTP1;
        l = open_link(r, o, o->protocol == PROTOCOL_HTTP1 ? http1 : LINK_HTTP2, &why);
        opened += l != NULL;
        if (l == NULL)
            transfer_fail(t, false, why);
        else if (l->kind == LINK_HTTP1)
            start_transfer(l, t);
    }
    return true;
}

/* The loop does not block while origins are postponed: libcurl has set its timer for their new links. */
void router_run(struct router *r)
{
    struct origin_queue postponed = TAILQ_HEAD_INITIALIZER(postponed);
    for (;;) {
        struct origin *o = TAILQ_FIRST(&r->changed_origins);
        struct link *l = TAILQ_FIRST(&r->changed_links);
        if (o != NULL) {
            TAILQ_REMOVE(&r->changed_origins, o, changed);
            o->is_changed = !serve_origin(r, o);
            if (o->is_changed)
                TAILQ_INSERT_TAIL(&postponed, o, changed);
        } else if (l != NULL) {
            /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it misses that TAILQ_REMOVE changes the head */
            if (l->http2 != NULL)
                http2_flush(l);
            TAILQ_REMOVE(&r->changed_links, l, changed);
            l->is_changed = false;
            if (l->retired && l->load == 0)
                close_link(l);
        } else {
            break;
        }
    }
    TAILQ_CONCAT(&r->changed_origins, &postponed, changed);
}

/* ---- open, close ---- */

static void forget_origins(struct router *r, uint64_t now_ms)
{
    for (size_t i = 0; i < ORIGIN_BUCKETS; i++) {
        for (struct origin *o = LIST_FIRST(&r->origins[i]), *next; o != NULL; o = next) {
            next = LIST_NEXT(o, bucket);
            const bool resolving = names_is_resolving(o);
            const bool known = o->unusual || (o->tls && o->protocol != PROTOCOL_UNKNOWN) ||
                               (o->name != NULL && o->name->addresses.n > 0);
            const uint64_t kept_ms = known || resolving ? ORIGIN_KEPT_MS : 0;
            if (resolving) /* its transfers may have waited long enough */
                origin_mark(r, o);
            if (o->n_links > 0 || o->n_waiting > 0 || o->is_changed || now_ms < o->used_ms + kept_ms)
                continue;
            LIST_REMOVE(o, bucket);
            free_origin(o);
        }
    }
}

static void on_sweep(uv_timer_t *timer)
{
    struct router *r = timer->data;
    struct link *l;
    LIST_FOREACH (l, &r->links, all)
        if (!l->retired && !l->connecting && uv_now(&r->loop) >= l->expires_ms)
            link_retire(l);
    forget_origins(r, uv_now(&r->loop));
}

static bool copy_text(const char **text)
{
    return *text == NULL || (*text = strdup(*text)) != NULL;
}

static void free_config(struct router *r)
{
    free((void *)(uintptr_t)r->config.cert_file);
    free((void *)(uintptr_t)r->config.key_file);
    trust_free(r->trust);
    names_close_proxy(r);
    networks_close(r->networks);
    curl_global_cleanup();
}

bool router_open(struct router *r, const struct caller_config *config)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return false;
    r->config = *config;
    r->config.ca_file = NULL; /* `trust` has it */
    r->networks = networks_retain(config->networks);
    if (r->config.connection_s == 0)
        r->config.connection_s = CALLER_CONNECTION_S;
    if (r->config.connections_max == 0)
        r->config.connections_max = CALLER_CONNECTIONS;
    const bool has_cert = copy_text(&r->config.cert_file), has_key = copy_text(&r->config.key_file);
    r->trust = trust_new(config->ca_file);
    if (!has_cert || !has_key || r->trust == NULL || !names_open_proxy(r) || uv_loop_init(&r->loop) != 0) {
        free_config(r);
        return false;
    }
    if (!sockets_open(r)) {
        router_close(r);
        return false;
    }
    TAILQ_INIT(&r->finished);
    TAILQ_INIT(&r->changed_origins);
    TAILQ_INIT(&r->idle);
    TAILQ_INIT(&r->changed_links);
    uv_timer_init(&r->loop, &r->sweep);
    r->sweep.data = r;
    uv_timer_start(&r->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
    return true;
}

void router_stop(struct router *r)
{
    struct link *l;
    cancel_transfers(r, true);
    LIST_FOREACH (l, &r->links, all)
        link_retire(l);
    router_run(r);
    forget_origins(r, UINT64_MAX);
    names_close_proxy(r);
    uv_close((uv_handle_t *)&r->sweep, NULL);
    sockets_stop(r);
}

void router_close(struct router *r)
{
    uv_run(&r->loop, UV_RUN_NOWAIT); /* for handles that were closed without the thread */
    const int rv = uv_loop_close(&r->loop);
    assert(rv == 0);
    free_config(r);
}
