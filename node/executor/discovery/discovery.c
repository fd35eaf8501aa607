/* gRPC calls to service URLs.
 *
 *   discovery_start() -> waits for a lookup, if the list is empty or old -> call_instance() -> the callback
 *                                                                           ^___| not received */
#include "node/executor/discovery/discovery.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "node/executor/discovery/etcd.h"
#include "node/executor/discovery/etcd_wire.h"

#define REFRESH_MS   1000u /* age of a list at which a call renews it */
#define EXPIRED_MS   5000u /* and at which the call waits for that: the addresses may have new owners */
#define AVOID_MS     5000u
#define SERVICES_MAX 1024u /* beyond it, the least recently used idle service is forgotten */
#define ORIGIN_BYTES (sizeof "https://" + SERVICE_ADDRESS_BYTES_MAX)

struct instance {
    char origin[ORIGIN_BYTES];
    uint64_t avoid_until_ms;
};

struct instances {
    struct instance *item;
    uint32_t n;
};

struct service {
    TAILQ_ENTRY(service) link; /* the most recently used first */
    struct discovery *discovery;
    struct instances instances;
    uint32_t turn;
    uint32_t calls;
    TAILQ_HEAD(, discovery_call) waiting;
    struct etcd_lookup lookup;
    uint64_t looked_up_ms;
    bool lookup_failed;
    struct service_url url; /* without its method */
    size_t target_size;
    uint8_t target[]; /* the URL up to the method */
};

struct discovery {
    uv_loop_t *loop;
    struct etcd etcd;
    TAILQ_HEAD(service_queue, service) services;
    uint32_t services_n;
};

struct discovery_call {
    TAILQ_ENTRY(discovery_call) link;
    bool is_waiting;
    struct service *service;
    discovery_cb cb;
    void *data;
    struct caller_call http;
    uint64_t deadline_ms;
    uint32_t attempts;
    char origin[ORIGIN_BYTES];     /* of the last attempt */
    struct caller_request request; /* its URL is the method */
    struct caller_header headers[];
};

static uint64_t now_ms(const struct service *s)
{
    return uv_now(s->discovery->loop);
}

/* ---- instances ---- */

static struct instance *find_instance(const struct instances *list, const char *origin)
{
    for (uint32_t i = 0; i < list->n; i++)
        if (strcmp(list->item[i].origin, origin) == 0)
            return &list->item[i];
    return NULL;
}

/* An instance that has restarted is listed twice until its old lease ends. */
static void add_instance(void *data, struct assent_bytes address, bool tls)
{
    struct instances *list = data;
    struct instance added = {.avoid_until_ms = 0};
    snprintf(added.origin, sizeof added.origin, "%s://%.*s", tls ? "https" : "http", (int)address.size,
             (const char *)address.base);
    if (find_instance(list, added.origin) != NULL)
        return;
    struct instance *grown = realloc(list->item, (list->n + 1) * sizeof *grown);
    assert(grown != NULL);
    list->item = grown;
    list->item[list->n++] = added;
}

/* The next one that is not avoided; if all are, the one that failed longest ago. */
static const struct instance *pick_instance(struct service *s)
{
    const struct instance *best = NULL;
    for (uint32_t i = 0; i < s->instances.n; i++) {
        const struct instance *next = &s->instances.item[s->turn++ % s->instances.n];
        if (next->avoid_until_ms <= now_ms(s))
            return next;
        if (best == NULL || next->avoid_until_ms < best->avoid_until_ms)
            best = next;
    }
    return best;
}

/* ---- calls ---- */

static struct assent_bytes copy_bytes(uint8_t **at, struct assent_bytes bytes)
{
    const struct assent_bytes copy = {*at, bytes.size};
    if (bytes.size > 0)
        *at = mempcpy(*at, bytes.base, bytes.size);
    return copy;
}

static struct discovery_call *copy_request(const struct caller_request *request, struct assent_bytes method)
{
    size_t size = request->n_headers * sizeof(struct caller_header) + method.size + request->body.size;
    for (uint32_t i = 0; i < request->n_headers; i++)
        size += request->headers[i].name.size + request->headers[i].value.size;
    struct discovery_call *call = calloc(1, sizeof *call + size);
    assert(call != NULL);
    uint8_t *at = (uint8_t *)(call->headers + request->n_headers);
    for (uint32_t i = 0; i < request->n_headers; i++) {
        call->headers[i].name = copy_bytes(&at, request->headers[i].name);
        call->headers[i].value = copy_bytes(&at, request->headers[i].value);
    }
    call->request = *request;
    call->request.headers = call->headers;
    call->request.url = copy_bytes(&at, method);
    call->request.body = copy_bytes(&at, request->body);
    return call;
}

void discovery_drop(struct discovery_call *call)
{
    if (call->is_waiting)
        TAILQ_REMOVE(&call->service->waiting, call, link);
    caller_drop(&call->http);
    call->service->calls--;
    free(call);
}

static void on_response(struct caller_call *http, int status, const char *error);

/* NULL, or why no instance is called. */
static const char *call_instance(struct discovery_call *call)
{
    struct service *s = call->service;
    if (now_ms(s) >= call->deadline_ms)
        return "the call timed out while its service was looked up in etcd";
    const struct instance *instance = pick_instance(s);
    if (instance == NULL)
        return "no instance of the service is registered in etcd";
    char url[ORIGIN_BYTES + ASSENT_URL_BYTES_MAX];
    struct caller_request request = call->request;
    memcpy(call->origin, instance->origin, sizeof call->origin);
    snprintf(url, sizeof url, "%s%.*s", call->origin, (int)request.url.size, (const char *)request.url.base);
    request.url = bytes_of(url);
    request.timeout_ms = (uint32_t)(call->deadline_ms - now_ms(s));
    call->attempts++;
    call->http.data = call;
    const int rv = caller_start(s->discovery->etcd.caller, &call->http, &request, on_response);
    return rv == ASSENT_OK ? NULL : rv == ASSENT_INVALID ? "bad URL or header" : "out of memory";
}

static void on_response(struct caller_call *http, int status, const char *error)
{
    struct discovery_call *call = http->data;
    struct service *s = call->service;
    struct caller_call ended = *http; /* another attempt resets it */
    char text[CALLER_ERROR_BYTES_MAX];
    if (status == 0) {
        struct instance *instance = find_instance(&s->instances, call->origin);
        if (instance != NULL)
            instance->avoid_until_ms = now_ms(s) + AVOID_MS;
        if (!caller_sent(http) && call->attempts < s->instances.n && call_instance(call) == NULL)
            return;
        snprintf(text, sizeof text, "%s: %.1000s", strrchr(call->origin, '/') + 1, error);
        error = text;
    }
    const discovery_cb cb = call->cb;
    void *data = call->data;
    discovery_drop(call);
    cb(data, &ended, status, error);
}

/* ---- services ---- */

/* False: the response is malformed. */
static bool replace_instances(struct service *s, struct assent_bytes response)
{
    struct instances found = {NULL, 0};
    if (!etcd_read_instances(response, &s->url, add_instance, &found)) {
        free(found.item);
        return false;
    }
    for (uint32_t i = 0; i < found.n; i++) {
        const struct instance *known = find_instance(&s->instances, found.item[i].origin);
        found.item[i].avoid_until_ms = known != NULL ? known->avoid_until_ms : 0;
    }
    free(s->instances.item);
    s->instances = found;
    return true;
}

static void on_looked_up(struct etcd_lookup *lookup, struct assent_bytes response, const char *error)
{
    struct service *s = lookup->data;
    char failure[ETCD_ERROR_BYTES];
    s->lookup_failed = error != NULL || !replace_instances(s, response);
    s->looked_up_ms = now_ms(s);
    snprintf(failure, sizeof failure, "%s", error != NULL ? error : "etcd's response is malformed");
    s->calls++; /* a callback may start other calls: keep the service, and leave those to their own lookup */
    for (struct discovery_call *call; !lookup->running && (call = TAILQ_FIRST(&s->waiting)) != NULL;) {
        TAILQ_REMOVE(&s->waiting, call, link);
        call->is_waiting = false;
        const char *why = s->lookup_failed && s->instances.n == 0 ? failure : call_instance(call);
        if (why == NULL)
            continue;
        const discovery_cb cb = call->cb;
        void *data = call->data;
        discovery_drop(call);
        cb(data, NULL, 0, why);
    }
    s->calls--;
}

static void free_service(struct discovery *d, struct service *s)
{
    assert(s->calls == 0);
    TAILQ_REMOVE(&d->services, s, link);
    d->services_n--;
    etcd_drop_lookup(&s->lookup);
    free(s->instances.item);
    free(s);
}

static bool is_in_etcd(const struct service *s)
{
    return s->url.kind == SERVICE_GO_ZERO || s->url.kind == SERVICE_KRATOS;
}

static struct service *add_service(struct discovery *d, struct assent_bytes target,
                                   const struct service_url *url)
{
    struct service *s = calloc(1, sizeof *s + target.size);
    assert(s != NULL);
    s->discovery = d;
    s->target_size = target.size;
    memcpy(s->target, target.base, target.size);
    s->url =
        (struct service_url){.kind = url->kind,
                             .key_in_query = url->key_in_query,
                             .registry = {s->target + (url->registry.base - target.base), url->registry.size},
                             .name = {s->target + (url->name.base - target.base), url->name.size}};
    s->lookup = (struct etcd_lookup){.etcd = &d->etcd, .service = &s->url, .cb = on_looked_up, .data = s};
    TAILQ_INIT(&s->waiting);
    for (struct assent_bytes list = url->name, address;
         !is_in_etcd(s) && service_take_address(&list, &address);)
        add_instance(&s->instances, address, false);
    TAILQ_INSERT_HEAD(&d->services, s, link);
    d->services_n++;
    return s;
}

static struct service *find_service(struct discovery *d, struct assent_bytes target,
                                    const struct service_url *url)
{
    struct service *s, *idle = NULL;
    TAILQ_FOREACH (s, &d->services, link) {
        if (bytes_equal(target, (struct assent_bytes){s->target, s->target_size})) {
            TAILQ_REMOVE(&d->services, s, link);
            TAILQ_INSERT_HEAD(&d->services, s, link);
            return s;
        }
        idle = s->calls == 0 ? s : idle;
    }
    if (d->services_n >= SERVICES_MAX && idle != NULL)
        free_service(d, idle);
    return add_service(d, target, url);
}

/* Start a lookup if one is due, and queue the call if it must wait for it.  NULL, or why the call fails. */
static const char *refresh_instances(struct service *s, struct discovery_call *call)
{
    const uint64_t age_ms = now_ms(s) - s->looked_up_ms;
    const bool empty = s->instances.n == 0;
    const char *why =
        !s->lookup.running && (empty || age_ms >= REFRESH_MS) ? etcd_start_lookup(&s->lookup) : NULL;
    call->is_waiting = s->lookup.running && (empty || (age_ms >= EXPIRED_MS && !s->lookup_failed));
    if (call->is_waiting)
        TAILQ_INSERT_TAIL(&s->waiting, call, link);
    return empty ? why : NULL;
}

const char *discovery_start(struct discovery *d, struct discovery_call **out,
                            const struct caller_request *request, discovery_cb cb, void *data)
{
    struct service_url url;
    if (!service_url_parse(request->url, &url))
        return "bad URL";
    struct service *s =
        find_service(d, (struct assent_bytes){request->url.base, request->url.size - url.method.size}, &url);
    struct discovery_call *call = copy_request(request, url.method);
    call->service = s;
    call->cb = cb;
    call->data = data;
    call->deadline_ms = now_ms(s) + request->timeout_ms;
    s->calls++;
    const char *why = is_in_etcd(s) ? refresh_instances(s, call) : NULL;
    if (why == NULL && !call->is_waiting)
        why = call_instance(call);
    if (why != NULL)
        discovery_drop(call);
    else
        *out = call;
    return why;
}

struct discovery *discovery_open(uv_loop_t *loop, struct caller *caller,
                                 const struct discovery_config *config)
{
    struct discovery *d = calloc(1, sizeof *d);
    assert(d != NULL);
    d->loop = loop;
    d->etcd = (struct etcd){.caller = caller, .config = *config};
    TAILQ_INIT(&d->services);
    return d;
}

void discovery_close(struct discovery *d)
{
    for (struct service *s = TAILQ_FIRST(&d->services), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, link);
        free_service(d, s);
    }
    explicit_bzero(d, sizeof *d);
    free(d);
}
