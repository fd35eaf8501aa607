/* Which networks calls out may go to. */
#include "node/executor/transport/networks.h"

#include <arpa/inet.h>
#include <assert.h>
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "node/base/range.h"

#define TEXT_MAX (INET6_ADDRSTRLEN + 4) /* with "/128" */

struct network {
    struct range range;
    bool allow, own; /* own: no option says it */
    char text[TEXT_MAX];
};

/* Hosts that are called without the proxy. */
struct bypass {
    char *domain; /* NULL: it is a network */
    struct network network;
};

struct networks {
    uint32_t references;
    char *proxy; /* NULL: none */
    struct bypass *bypass;
    uint32_t bypass_n;
    bool denies; /* there is a call-deny rule */
    uint32_t n;
    struct network row[];
};

/* Where clouds serve a machine's credentials: the link-local networks, and the addresses of Alibaba Cloud and
 * of AWS with IPv6. */
static const struct network metadata[] = {
    {{{{[10] = 0xff, 0xff, 169, 254}}, RANGE_IPV4_BITS + 16}, false, true, "169.254.0.0/16"},
    {{{{0xfe, 0x80}}, 10}, false, true, "fe80::/10"},
    {{{{[10] = 0xff, 0xff, 100, 100, 100, 200}}, 128}, false, true, "100.100.100.200"},
    {{{{0xfd, 0x00, 0x0e, 0xc2, [14] = 0x02, 0x54}}, 128}, false, true, "fd00:ec2::254"},
};
#define METADATA_NR (sizeof(metadata) / sizeof(metadata[0]))

/* Whom it reaches: who connects to 0.0.0.0 or :: gets this machine. */
static struct range_place reached(struct range_place at)
{
    static const struct range_place nobody[] = {{{[10] = 0xff, 0xff}}, {{0}}},
                                    here[] = {{{[10] = 0xff, 0xff, 127, 0, 0, 1}}, {{[15] = 1}}};
    for (int i = 0; i < 2; i++)
        if (memcmp(&at, &nobody[i], sizeof(at)) == 0)
            return here[i];
    return at;
}

/* ---- reading ---- */

static bool network_read(const char *text, struct network *out)
{
    if (strlen(text) >= sizeof(out->text) || !range_read(text, &out->range))
        return false;
    memcpy(out->text, text, strlen(text) + 1);
    return range_is_exact(&out->range);
}

static bool add(struct networks *n, const char *text, bool allow, char *err, size_t err_size)
{
    struct network *row = &n->row[n->n];
    if (strcmp(text, "all") == 0) {
        row[0] = (struct network){{{{[10] = 0xff, 0xff}}, RANGE_IPV4_BITS}, .allow = allow, .text = "all"};
        row[1] = (struct network){.allow = allow, .text = "all"};
        n->n += 2;
        return true;
    }
    row->allow = allow;
    if (network_read(text, row)) {
        n->n++;
        return true;
    }
    snprintf(
        err, err_size,
        "--call-%s takes a network as 10.0.0.0/8 or fd00::/8 (nothing set behind the prefix), an address, "
        "or all, not '%.80s'",
        allow ? "allow" : "deny", text);
    return false;
}

bool networks_open(struct networks **out, char *const *allow, uint32_t allow_n, char *const *deny,
                   uint32_t deny_n, char *err, size_t err_size)
{
    size_t room = METADATA_NR + 2 * ((size_t)allow_n + deny_n);
    struct networks *n = calloc(1, sizeof(*n) + room * sizeof(n->row[0]));
    assert(n != NULL);
    n->references = 1;
    n->denies = deny_n > 0;
    bool ok = true;
    for (uint32_t i = 0; ok && i < deny_n; i++)
        ok = add(n, deny[i], false, err, err_size);
    for (uint32_t i = 0; ok && i < allow_n; i++)
        ok = add(n, allow[i], true, err, err_size);
    memcpy(&n->row[n->n], metadata, sizeof(metadata)); /* last: of equal ones the first decides */
    n->n += METADATA_NR;
    *out = n;
    if (!ok) {
        networks_close(n);
        *out = NULL;
    }
    return ok;
}

struct networks *networks_retain(const struct networks *networks)
{
    struct networks *n = (struct networks *)(uintptr_t)networks;
    if (n != NULL)
        n->references++;
    return n;
}

void networks_close(struct networks *networks)
{
    if (networks == NULL || --networks->references > 0)
        return;
    for (uint32_t i = 0; i < networks->bypass_n; i++)
        free(networks->bypass[i].domain);
    free(networks->bypass);
    free(networks->proxy);
    free(networks);
}

/* ---- deciding ---- */

/* Networks of IPv6, however wide, say nothing about IPv4. */
static bool holds(const struct network *n, const struct range_place *at)
{
    return range_is_ipv4(&n->range.place) == range_is_ipv4(at) && range_holds(&n->range, at);
}

static const struct network *narrowest(const struct network *row, uint32_t n, const struct range_place *at)
{
    const struct network *best = NULL;
    for (uint32_t i = 0; i < n; i++)
        if (holds(&row[i], at) && (best == NULL || row[i].range.bits > best->range.bits))
            best = &row[i];
    return best;
}

bool networks_permit(const struct networks *networks, const struct sockaddr *address, char *why,
                     size_t why_size)
{
    struct range_place at;
    char text[INET6_ADDRSTRLEN] = "?";
    if (!range_place_of(address, &at)) {
        snprintf(why, why_size, "calls go to IPv4 and IPv6 addresses only");
        return false;
    }
    at = reached(at);
    const struct network *rule = networks != NULL ? narrowest(networks->row, networks->n, &at)
                                                  : narrowest(metadata, METADATA_NR, &at);
    if (rule == NULL || rule->allow)
        return true;
    const bool old = range_is_ipv4(&at);
    inet_ntop(old ? AF_INET : AF_INET6, old ? at.byte + 12 : at.byte, text, sizeof(text));
    if (rule->own)
        snprintf(why, why_size, "calls to %s are refused: %s is %s, and no call-allow opens it", text,
                 rule->text, rule->range.bits == 128 ? "a cloud's metadata service" : "link-local");
    else
        snprintf(why, why_size, "calls to %s are refused by call-deny %s", text, rule->text);
    return false;
}

/* ---- calls through a proxy ---- */

static bool is_proxy_url(const char *text)
{
    CURLU *url = curl_url();
    char *port = NULL;
    const bool ok = url != NULL && strncmp(text, "http://", 7) == 0 &&
                    curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
                    curl_url_get(url, CURLUPART_PORT, &port, 0) == CURLUE_OK;
    curl_free(port);
    curl_url_cleanup(url);
    return ok;
}

/* As in NO_PROXY, a domain may begin with "." or "*.". */
static bool read_bypass(const char *text, struct bypass *out)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    if (network_read(text, &out->network))
        return true;
    text += strncmp(text, "*.", 2) == 0 ? 2 : text[0] == '.';
    if (text[strspn(text, allowed)] != 0 || text[strspn(text, "0123456789.")] == 0)
        return false;
    out->domain = strdup(text);
    assert(out->domain != NULL);
    return true;
}

bool networks_set_proxy(struct networks *networks, const char *url, char *const *bypass, uint32_t bypass_n,
                        char *err, size_t err_size)
{
    if (url == NULL && bypass_n == 0)
        return true;
    if (url == NULL || !is_proxy_url(url)) { /* not quoted: it may hold a password */
        snprintf(err, err_size, "%s",
                 url == NULL
                     ? "--call-proxy-bypass needs --call-proxy"
                     : "--call-proxy takes a URL as http://HOST:PORT or http://USER:PASSWORD@HOST:PORT");
        return false;
    }
    networks->proxy = strdup(url);
    networks->bypass = calloc(bypass_n + 1, sizeof(*networks->bypass));
    assert(networks->proxy != NULL && networks->bypass != NULL);
    networks->bypass_n = bypass_n;
    for (uint32_t i = 0; i < bypass_n; i++) {
        if (read_bypass(bypass[i], &networks->bypass[i]))
            continue;
        snprintf(err, err_size,
                 "--call-proxy-bypass takes a domain, an address or a network as 10.0.0.0/8, not '%.80s'",
                 bypass[i]);
        return false;
    }
    return true;
}

const char *networks_proxy(const struct networks *networks)
{
    return networks->proxy;
}

static bool is_in_domain(const char *host, const char *domain)
{
    const size_t size = strlen(domain);
    size_t end = strlen(host);
    end -= end > 0 && host[end - 1] == '.';
    return end >= size && strncasecmp(host + end - size, domain, size) == 0 &&
           (end == size || host[end - size - 1] == '.');
}

bool networks_has_proxy_for(const struct networks *networks, const char *host)
{
    if (networks == NULL || networks->proxy == NULL)
        return false;
    for (uint32_t i = 0; i < networks->bypass_n; i++)
        if (networks->bypass[i].domain != NULL && is_in_domain(host, networks->bypass[i].domain))
            return false;
    return true;
}

void networks_add_address(struct networks_addresses *list, const struct sockaddr *address)
{
    if (list->n == NETWORKS_ADDRESSES_MAX ||
        (address->sa_family != AF_INET && address->sa_family != AF_INET6))
        list->incomplete = true;
    else
        memcpy(&list->item[list->n++], address,
               address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6));
}

static bool is_bypassed(const struct networks *networks, const struct sockaddr *address)
{
    struct range_place at;
    if (!range_place_of(address, &at))
        return false;
    at = reached(at);
    for (uint32_t i = 0; i < networks->bypass_n; i++)
        if (networks->bypass[i].domain == NULL && holds(&networks->bypass[i].network, &at))
            return true;
    return false;
}

void networks_find_route(const struct networks *networks, const char *host,
                         const struct networks_addresses *found, struct networks_route *route)
{
    static const sa_family_t families[] = {AF_INET, AF_INET6};
    struct in_addr ignored;
    const bool literal = host[0] == '[' || inet_pton(AF_INET, host, &ignored) == 1;
    bool bypassed = false;
    *route = (struct networks_route){0};
    for (size_t k = 0; k < 2; k++) {
        for (uint32_t i = 0; i < found->n; i++) {
            const struct sockaddr *address = &found->item[i].any;
            if (address->sa_family != families[k] ||
                !networks_permit(networks, address, route->why, sizeof(route->why)))
                continue;
            networks_add_address(&route->addresses, address);
            bypassed = bypassed || is_bypassed(networks, address);
        }
    }
    if (found->n == 0)
        route->way = networks->denies || literal ? NETWORKS_UNRESOLVED : NETWORKS_PROXY_BY_NAME;
    else if (route->addresses.n == 0)
        route->way = NETWORKS_REFUSED;
    else if (bypassed)
        route->way = NETWORKS_DIRECT;
    else if (!literal && (networks->denies || found->incomplete || route->addresses.n < found->n))
        route->way = NETWORKS_PROXY_BY_ADDRESS;
    else
        route->way = NETWORKS_PROXY_BY_NAME;
}
