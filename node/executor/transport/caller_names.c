/* Which addresses the connections to an origin, or to the proxy, go to.
 *
 * A name is resolved apart from connecting, so a slow name server does not use up the connect timeout, and a
 * lookup outlives the calls that wait for it.  An old address may belong to another service by now, so new
 * connections wait for the lookup.  The last good answer serves only while the resolver is slow or failing;
 * "no such name" ends it.
 *
 * A name is resolved before a new connection if its addresses are older than 5 s, or if they have failed.
 * While the name server is slow or down, the last addresses serve after a wait of at most 1.5 s. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/executor/transport/caller_private.h"

#define FRESH_MS     5000u  /* how long an answer serves new connections */
#define PATIENCE_MS  500u   /* for a lookup, if there is an older answer; up to one sweep more */
#define IMPATIENT_MS 60000u /* after a slow or failed lookup, nobody waits for the next ones */
/* For the first lookup of a name that the proxy can resolve instead. */
#define PROXY_PATIENCE_MS 3000u

/* libcurl asks no resolver for these (RFC 6761, 6.3). */
static bool is_localhost(const char *host)
{
    const char *dot = strrchr(host, '.');
    return strcasecmp(dot != NULL ? dot + 1 : host, "localhost") == 0;
}

static bool needs_lookup(const char *host)
{
    struct in_addr ignored;
    return host[0] != '[' && inet_pton(AF_INET, host, &ignored) != 1 && !is_localhost(host);
}

static void record_answer(struct origin_name *name, const struct networks_addresses *found, bool missing)
{
    const uint64_t now_ms = uv_now(&name->router->loop);
    const bool answered = found->n > 0 || missing;
    name->lookup = NULL;
    name->impatient_until_ms =
        !answered || now_ms >= name->started_ms + PATIENCE_MS ? now_ms + IMPATIENT_MS : 0;
    if (answered)
        name->addresses = *found;
}

/* An answer serves for `limit_ms`, and no longer than a connection. */
static void set_expiry(struct origin_name *name, uint64_t limit_ms)
{
    const uint64_t connection_ms = (uint64_t)name->router->config.connection_s * 1000;
    name->expires_ms = uv_now(&name->router->loop) + (connection_ms < limit_ms ? connection_ms : limit_ms);
}

/* False: a lookup is due but cannot start, and the transfers that wait at `o` have failed. */
static bool refresh_name(struct origin *o, struct origin_name *name, const char *host, lookup_cb cb,
                         void *data)
{
    const uint64_t now_ms = uv_now(&name->router->loop);
    if (name->lookup != NULL || now_ms < name->expires_ms)
        return true;
    name->started_ms = now_ms;
    name->lookup = lookup_start(&name->router->loop, host, cb, data);
    if (name->lookup == NULL)
        origin_fail_waiting(o, false, "this node cannot start a thread to resolve the host name");
    return name->lookup != NULL;
}

static bool has_usable_addresses(const struct origin_name *name)
{
    const uint64_t now_ms = uv_now(&name->router->loop);
    return name->addresses.n > 0 && (name->lookup == NULL || now_ms >= name->started_ms + PATIENCE_MS ||
                                     now_ms < name->impatient_until_ms);
}

static struct curl_slist *list_addresses(const char *host, const char *port,
                                         const struct networks_addresses *addresses)
{
    char list[NETWORKS_ADDRESSES_MAX * (INET6_ADDRSTRLEN + 3)] = "", *entry;
    for (size_t i = 0, size = 0; i < addresses->n; i++) {
        const struct sockaddr *address = &addresses->item[i].any;
        char ip[INET6_ADDRSTRLEN] = "";
        uv_ip_name(address, ip, sizeof(ip));
        size += (size_t)snprintf(list + size, sizeof(list) - size,
                                 address->sa_family == AF_INET6 ? "%s[%s]" : "%s%s", i > 0 ? "," : "", ip);
    }
    if (asprintf(&entry, "%s:%s:%s", host, port, list) < 0)
        return NULL;
    struct curl_slist *entries = curl_slist_append(NULL, entry);
    free(entry);
    return entries;
}

/* ---- the proxy ---- */

bool names_open_proxy(struct router *r)
{
    const char *text = r->networks != NULL ? networks_proxy(r->networks) : NULL;
    if (text == NULL)
        return true;
    CURLU *url = curl_url();
    const bool ok = url != NULL && curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
                    curl_url_get(url, CURLUPART_HOST, &r->proxy.host, CURLU_PUNYCODE) == CURLUE_OK &&
                    curl_url_get(url, CURLUPART_PORT, &r->proxy.port, 0) == CURLUE_OK;
    curl_url_cleanup(url);
    r->proxy.name.router = r;
    if (!ok || !needs_lookup(r->proxy.host))
        names_close_proxy(r);
    return ok;
}

void names_close_proxy(struct router *r)
{
    if (r->proxy.name.lookup != NULL)
        lookup_cancel(r->proxy.name.lookup);
    curl_free(r->proxy.host);
    curl_free(r->proxy.port);
    memset(&r->proxy, 0, sizeof(r->proxy));
}

static bool is_proxied(const struct origin *o)
{
    return o->proxy != NULL && (o->proxy->route.way == NETWORKS_PROXY_BY_NAME ||
                                o->proxy->route.way == NETWORKS_PROXY_BY_ADDRESS);
}

static void on_proxy_found(void *data, const struct networks_addresses *found, bool missing)
{
    struct router *r = data;
    char error[RESPONSE_FAILURE_BYTES];
    record_answer(&r->proxy.name, found, missing);
    const bool resolved = r->proxy.name.addresses.n > 0;
    if (resolved)
        set_expiry(&r->proxy.name, FRESH_MS);
    snprintf(error, sizeof(error), "Could not resolve proxy: %.200s", r->proxy.host);
    for (size_t i = 0; i < ORIGIN_BUCKETS; i++) {
        struct origin *o;
        LIST_FOREACH (o, &r->origins[i], bucket)
            if (is_proxied(o) && resolved)
                origin_mark(r, o);
            else if (is_proxied(o))
                origin_fail_waiting(o, true, error);
    }
}

bool names_check_proxy(struct origin *o)
{
    struct router *r = is_proxied(o) ? o->name->router : NULL;
    if (r == NULL || r->proxy.host == NULL)
        return true;
    return refresh_name(o, &r->proxy.name, r->proxy.host, on_proxy_found, r) &&
           has_usable_addresses(&r->proxy.name);
}

struct curl_slist *names_list_proxy_addresses(const struct router *r)
{
    return list_addresses(r->proxy.host, r->proxy.port, &r->proxy.name.addresses);
}

/* ---- origins ---- */

bool names_open(struct router *r, struct origin *o)
{
    if (o->proxy == NULL && !needs_lookup(o->host))
        return true;
    o->name = calloc(1, sizeof(*o->name));
    if (o->name != NULL)
        o->name->router = r;
    return o->name != NULL;
}

void names_close(struct origin *o)
{
    if (o->name != NULL && o->name->lookup != NULL)
        lookup_cancel(o->name->lookup);
    free(o->name);
}

/* A name that no longer resolves keeps its route, as open connections keep their address. */
static bool update_route(struct origin *o, const struct networks_addresses *found)
{
    struct networks_route route;
    networks_find_route(o->name->router->networks, o->host, found, &route);
    if (route.way != NETWORKS_UNRESOLVED)
        o->proxy->route = route;
    return o->proxy->route.way != NETWORKS_UNRESOLVED;
}

static void on_found(void *data, const struct networks_addresses *found, bool missing)
{
    struct origin *o = data;
    struct origin_name *name = o->name;
    record_answer(name, found, missing);
    if (o->proxy != NULL ? update_route(o, found) : name->addresses.n > 0) {
        set_expiry(name, o->proxy != NULL ? UINT64_MAX : FRESH_MS);
        origin_mark(name->router, o);
        return;
    }
    char error[RESPONSE_FAILURE_BYTES];
    snprintf(error, sizeof(error), "Could not resolve host: %.200s", o->host);
    origin_fail_waiting(o, true, error);
}

bool names_check(struct origin *o)
{
    static const struct networks_addresses none;
    struct origin_name *name = o->name;
    if (name == NULL)
        return true;
    const uint64_t now_ms = uv_now(&name->router->loop);
    if (!refresh_name(o, name, is_localhost(o->host) ? "localhost" : o->host, on_found, o))
        return false;
    if (o->proxy == NULL)
        return has_usable_addresses(name);
    if (o->proxy->route.way == NETWORKS_REFUSED)
        origin_fail_waiting(o, false, o->proxy->route.why);
    return o->proxy->route.way != NETWORKS_UNRESOLVED ||
           (now_ms >= name->started_ms + PROXY_PATIENCE_MS && update_route(o, &none));
}

bool names_is_resolving(const struct origin *o)
{
    return o->name != NULL &&
           (o->name->lookup != NULL || (is_proxied(o) && o->name->router->proxy.name.lookup != NULL));
}

void names_expire(struct origin *o)
{
    if (o->name == NULL)
        return;
    o->name->expires_ms = 0;
    if (is_proxied(o))
        o->name->router->proxy.name.expires_ms = 0;
}

struct curl_slist *names_list_addresses(const struct origin *o)
{
    const char *port = o->authority + strlen(o->host); /* with its colon; empty for the default */
    return list_addresses(o->host, port[0] != 0 ? port + 1 : o->tls ? "443" : "80", &o->name->addresses);
}
