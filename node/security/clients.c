/* What each client takes of a node: requests a second, connections, bytes under way. */
#include "node/security/clients.h"

#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "node/base/range.h"

#define BUCKETS    4096 /* of the hash table */
#define SECOND_US  1000000ull
#define MIB        (1024ull * 1024)
#define SITE_BYTES 8 /* of an address of IPv6 */
#define NEWS_MS    10000

/* The bytes of a place, or a name. */
struct key {
    uint8_t size;
    char byte[ASSENT_NAME_BYTES_MAX];
};

struct limits {
    uint64_t requests_per_s, uses, body_bytes; /* 0: none */
};

/*   busy ----> idle ----> forgotten     busy: it has connections or holds bytes; idle: its requests of
 *    ^__________/                       the last second count still */
struct client {
    struct client *next;          /* of its bucket */
    struct client *older, *newer; /* idle ones */
    const struct limits *limits;
    struct key key;
    uint32_t uses; /* connections, or requests of a name */
    uint64_t bytes;
    uint64_t free_us; /* when all its requests will be paid for, each with its part of a second */
};

struct clients {
    struct limits address, name; /* of each */
    bool counts;                 /* addresses: there is a limit */
    bool counts_names;
    struct range exempt[CONFIG_LIST_MAX];
    uint32_t exempt_n, idle_n;
    struct client *oldest, *newest;
    struct clients_metrics metrics;
    struct {
        uint64_t count, told_ms;
        bool told, name; /* ever; the last one is a name */
        struct key key;
        const char *option;
    } refused; /* since the last news */
    struct client *bucket[BUCKETS];
};

/* `option` keeps somebody from something. */
static void refuse(struct clients *cs, const struct key *key, const struct limits *limits, const char *option,
                   uint64_t *counter)
{
    *counter += 1;
    cs->refused.count++;
    cs->refused.key = *key;
    cs->refused.name = limits == &cs->name;
    cs->refused.option = option;
}

/* ---- the table ---- */

/* All of a site are one. */
static struct range_place site_of(struct range_place p)
{
    if (!range_is_ipv4(&p))
        memset(p.byte + SITE_BYTES, 0, sizeof p.byte - SITE_BYTES);
    return p;
}

/* FNV-1a; whoever makes addresses meet in one bucket slows down a search through those that have
 * connections, whose number is bounded. */
static uint32_t bucket_of(const struct key *key)
{
    uint32_t hash = 2166136261u;
    for (size_t i = 0; i < key->size; i++)
        hash = (hash ^ (uint8_t)key->byte[i]) * 16777619u;
    return (hash ^ hash >> 16) % BUCKETS;
}

static struct key key_of(const void *bytes, size_t size)
{
    struct key key = {.size = (uint8_t)size};
    assert(size <= sizeof key.byte);
    memcpy(key.byte, bytes, size);
    return key;
}

/* NULL: it is not known. */
static struct client *find(const struct clients *cs, const struct key *key, const struct limits *limits)
{
    struct client *c = cs->bucket[bucket_of(key)];
    while (c != NULL && (c->limits != limits || c->key.size != key->size ||
                         memcmp(c->key.byte, key->byte, key->size) != 0))
        c = c->next;
    return c;
}

/* False: it is not counted. */
static bool address_key(const struct clients *cs, const struct sockaddr *from, struct key *out)
{
    struct range_place place;
    if (!cs->counts || !range_place_of(from, &place))
        return false;
    for (uint32_t i = 0; i < cs->exempt_n; i++)
        if (range_holds(&cs->exempt[i], &place))
            return false;
    place = site_of(place);
    *out = key_of(place.byte, sizeof place.byte);
    return true;
}

static void not_idle(struct clients *cs, struct client *c)
{
    *(c->older ? &c->older->newer : &cs->oldest) = c->newer;
    *(c->newer ? &c->newer->older : &cs->newest) = c->older;
    c->older = c->newer = NULL;
    cs->idle_n--;
}

static void forget(struct clients *cs, struct client *c)
{
    struct client **at = &cs->bucket[bucket_of(&c->key)];
    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    cs->metrics.known--;
    free(c);
}

static bool is_idle(const struct client *c)
{
    return c->uses == 0 && c->bytes == 0;
}

/* It has become idle. */
static void rest(struct clients *cs, struct client *c, uint64_t now_ms)
{
    c->older = cs->newest;
    *(c->older ? &c->older->newer : &cs->oldest) = c;
    cs->newest = c;
    cs->idle_n++;
    while (cs->oldest != NULL && (cs->oldest->free_us <= now_ms * 1000 || cs->idle_n > CLIENTS_IDLE_MAX)) {
        c = cs->oldest;
        assert(c->older == NULL);
        not_idle(cs, c);
        forget(cs, c);
    }
}

/* One more use; `c` is what find() gave. */
static struct client *use(struct clients *cs, struct client *c, const struct key *key,
                          const struct limits *limits)
{
    if (c == NULL) {
        c = calloc(1, sizeof *c);
        if (c == NULL)
            abort();
        c->limits = limits;
        c->key = *key;
        struct client **bucket = &cs->bucket[bucket_of(key)];
        c->next = *bucket;
        *bucket = c;
        cs->metrics.known++;
    } else if (is_idle(c)) {
        not_idle(cs, c);
    }
    c->uses++;
    return c;
}

static bool is_at_limit(const struct client *c, const struct limits *limits)
{
    return c != NULL && limits->uses > 0 && c->uses >= limits->uses;
}

/* A bucket of tokens, told by the time at which it will be full again: each request moves that time on
 * by its part of a second, and it may be a second ahead. */
static bool take_token(struct client *c, uint64_t now_ms)
{
    const uint64_t rate = c->limits->requests_per_s, now_us = now_ms * 1000;
    if (rate == 0)
        return true;
    const uint64_t next_us = (c->free_us > now_us ? c->free_us : now_us) + SECOND_US / rate;
    if (next_us > now_us + SECOND_US)
        return false;
    c->free_us = next_us;
    return true;
}

/* ---- what the doors call ---- */

static bool has_any(const struct limits *l)
{
    return l->requests_per_s > 0 || l->uses > 0 || l->body_bytes > 0;
}

int clients_open(struct clients **out, const struct config *config, char *err, size_t err_size)
{
    static const char *const loopback[] = {"127.0.0.0/8", "::1"};
    const char *const *text = (const char *const *)config->client_exempt.item;
    uint32_t n = config->client_exempt.n;
    if (n == 0) {
        text = loopback;
        n = 2;
    }
    struct clients *cs = calloc(1, sizeof *cs);
    if (cs == NULL)
        return ASSENT_NOMEM;
    cs->address = (struct limits){config->client_requests_per_s, config->client_connections,
                                  config->client_body_mb * MIB};
    cs->name = (struct limits){config->identity_requests_per_s, config->identity_inflight,
                               config->identity_body_mb * MIB};
    cs->counts = has_any(&cs->address);
    cs->counts_names = has_any(&cs->name);
    for (uint32_t i = 0; i < n; i++) {
        if (!range_read(text[i], &cs->exempt[cs->exempt_n++])) {
            snprintf(err, err_size,
                     "--client-exempt takes an address, or a range like 10.0.0.0/8, not '%.80s'", text[i]);
            free(cs);
            return ASSENT_INVALID;
        }
    }
    *out = cs;
    return ASSENT_OK;
}

void clients_close(struct clients *cs)
{
    if (cs == NULL)
        return;
    while (cs->oldest != NULL) {
        struct client *c = cs->oldest;
        not_idle(cs, c);
        forget(cs, c);
    }
    assert(cs->metrics.known == 0);
    free(cs);
}

bool clients_admit(struct clients *cs, const struct sockaddr *from)
{
    struct key key;
    if (!address_key(cs, from, &key) || !is_at_limit(find(cs, &key, &cs->address), &cs->address))
        return true;
    refuse(cs, &key, &cs->address, "client-connections", &cs->metrics.connections_refused);
    return false;
}

struct client *clients_enter(struct clients *cs, const struct sockaddr *from)
{
    struct key key;
    if (!address_key(cs, from, &key))
        return NULL;
    return use(cs, find(cs, &key, &cs->address), &key, &cs->address);
}

struct client *clients_enter_name(struct clients *cs, const char *name)
{
    if (!cs->counts_names)
        return NULL;
    const struct key key = key_of(name, strlen(name));
    return use(cs, find(cs, &key, &cs->name), &key, &cs->name);
}

const char *clients_begin(struct clients *cs, const char *name, uint64_t now_ms, struct client **out)
{
    *out = NULL;
    if (!cs->counts_names)
        return NULL;
    const struct key key = key_of(name, strlen(name));
    struct client *c = find(cs, &key, &cs->name);
    if (is_at_limit(c, &cs->name)) {
        refuse(cs, &key, &cs->name, "identity-inflight", &cs->metrics.names_refused);
        return "this identity has more requests in progress than identity-inflight";
    }
    c = use(cs, c, &key, &cs->name);
    if (!take_token(c, now_ms)) {
        refuse(cs, &key, &cs->name, "identity-requests-per-s", &cs->metrics.names_refused);
        clients_leave(cs, c, now_ms);
        return "this identity makes more requests a second than identity-requests-per-s";
    }
    *out = c;
    return NULL;
}

void clients_leave(struct clients *cs, struct client *c, uint64_t now_ms)
{
    if (c == NULL)
        return;
    c->uses--;
    if (is_idle(c))
        rest(cs, c, now_ms);
}

bool clients_ask(struct clients *cs, struct client *c, uint64_t now_ms)
{
    if (c == NULL || take_token(c, now_ms))
        return true;
    refuse(cs, &c->key, c->limits, "client-requests-per-s", &cs->metrics.requests_refused);
    return false;
}

bool clients_fit(struct clients *cs, const struct client *c, uint64_t had, uint64_t size)
{
    if (c == NULL || c->limits->body_bytes == 0 || size <= had ||
        c->bytes - had + size <= c->limits->body_bytes)
        return true;
    if (c->limits == &cs->name)
        refuse(cs, &c->key, c->limits, "identity-body-mb", &cs->metrics.names_refused);
    else
        refuse(cs, &c->key, c->limits, "client-body-mb", &cs->metrics.bodies_refused);
    return false;
}

void clients_hold(struct clients *cs, struct client *c, uint64_t had, uint64_t size, uint64_t now_ms)
{
    if (c == NULL || had == size)
        return;
    assert(c->bytes >= had);
    c->bytes += size - had;
    if (is_idle(c))
        rest(cs, c, now_ms);
}

void clients_metrics(const struct clients *cs, struct clients_metrics *out)
{
    *out = cs->metrics;
}

bool clients_news(struct clients *cs, uint64_t now_ms, struct clients_news *out)
{
    if (cs->refused.count == 0 || (cs->refused.told && now_ms - cs->refused.told_ms < NEWS_MS))
        return false;
    const struct key *key = &cs->refused.key;
    struct range_place place;
    *out = (struct clients_news){.count = cs->refused.count, .option = cs->refused.option};
    if (cs->refused.name) {
        memcpy(out->client, key->byte, key->size);
    } else {
        memcpy(place.byte, key->byte, sizeof place.byte);
        const bool old = range_is_ipv4(&place);
        inet_ntop(old ? AF_INET : AF_INET6, old ? place.byte + 12 : place.byte, out->client,
                  sizeof out->client);
    }
    cs->refused.count = 0;
    cs->refused.told = true;
    cs->refused.told_ms = now_ms;
    return true;
}
