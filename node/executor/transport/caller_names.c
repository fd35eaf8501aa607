/* Which addresses the connections to an origin go to.
 *
 * A name is resolved apart from connecting, so a slow name server does not use up the connect timeout, and a
 * lookup outlives the calls that wait for it.  An old address may belong to another service by now, so new
 * connections wait for the lookup.  The last good answer serves only while the resolver is slow or failing;
 * "no such name" ends it. */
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

bool names_open(struct router *r, struct origin *o)
{
    struct in_addr ignored;
    if (o->proxy == NULL &&
        (o->host[0] == '[' || inet_pton(AF_INET, o->host, &ignored) == 1 || is_localhost(o->host)))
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
    struct router *r = name->router;
    const uint64_t now_ms = uv_now(&r->loop);
    const bool answered = found->n > 0 || missing;
    name->lookup = NULL;
    name->impatient_until_ms =
        !answered || now_ms >= name->started_ms + PATIENCE_MS ? now_ms + IMPATIENT_MS : 0;
    if (answered)
        name->addresses = *found;
    if (o->proxy != NULL ? update_route(o, found) : name->addresses.n > 0) {
        const uint64_t connection_ms = (uint64_t)r->config.connection_s * 1000;
        name->expires_ms = now_ms + (o->proxy != NULL || connection_ms < FRESH_MS ? connection_ms : FRESH_MS);
        origin_mark(r, o);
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
    if (name->lookup == NULL && now_ms >= name->expires_ms) {
        name->started_ms = now_ms;
        name->lookup =
            lookup_start(&name->router->loop, is_localhost(o->host) ? "localhost" : o->host, on_found, o);
        if (name->lookup == NULL) {
            origin_fail_waiting(o, false, "this node cannot start a thread to resolve the host name");
            return false;
        }
    }
    if (o->proxy == NULL)
        return name->addresses.n > 0 && (name->lookup == NULL || now_ms >= name->started_ms + PATIENCE_MS ||
                                         now_ms < name->impatient_until_ms);
    if (o->proxy->route.way == NETWORKS_REFUSED)
        origin_fail_waiting(o, false, o->proxy->route.why);
    return o->proxy->route.way != NETWORKS_UNRESOLVED ||
           (now_ms >= name->started_ms + PROXY_PATIENCE_MS && update_route(o, &none));
}

void names_expire(struct origin *o)
{
    if (o->name != NULL)
        o->name->expires_ms = 0;
}

struct curl_slist *names_list_addresses(const struct origin *o)
{
    const struct networks_addresses *addresses = &o->name->addresses;
    char list[NETWORKS_ADDRESSES_MAX * (INET6_ADDRSTRLEN + 3)] = "", *entry;
    for (size_t i = 0, size = 0; i < addresses->n; i++) {
        const struct sockaddr *address = &addresses->item[i].any;
        char ip[INET6_ADDRSTRLEN] = "";
        uv_ip_name(address, ip, sizeof(ip));
        size += (size_t)snprintf(list + size, sizeof(list) - size,
                                 address->sa_family == AF_INET6 ? "%s[%s]" : "%s%s", i > 0 ? "," : "", ip);
    }
    const char *port = o->authority + strlen(o->host); /* with its colon; empty for the default */
    if (asprintf(&entry, "%s%s:%s", o->host, port[0] != 0 ? port : o->tls ? ":443" : ":80", list) < 0)
        return NULL;
    struct curl_slist *entries = curl_slist_append(NULL, entry);
    free(entry);
    return entries;
}
