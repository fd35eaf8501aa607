/* Paths of a host that are judged apart.  Behind a gateway one service may be dead while its neighbours are
 * well, so a failure is that of the path, unless the host did not take the request at all.
 *
 * A path that fails gets a struct host of its own, with its queue and its breaker, and shares the slots of
 * its host.  It covers what lies below it.  A host has PATHS_MAX of them: when there would be more, the two
 * that have most in common become one, so that /orders/1/pay, /orders/2/pay and so on soon are /orders.
 * A path that answers again is forgotten as soon as it has nothing to do. */
#include <string.h>

#include "node/executor/executor_private.h"

#define PATHS_MAX 8u

/* ---- names ---- */

/* Is it `path`, or below? */
static bool covers(const struct host *path, struct assent_bytes place)
{
    return place.size >= path->name_size && memcmp(place.base, path->name, path->name_size) == 0 &&
           (place.size == path->name_size || place.base[path->name_size] == '/');
}

/* Bytes of the longest path that covers both; not above the size of the host's name when there is none. */
static size_t in_common(struct assent_bytes a, struct assent_bytes b)
{
    size_t n = 0, end = a.size < b.size ? a.size : b.size;
    while (n < end && a.base[n] == b.base[n])
        n++;
    bool a_ends = n == a.size || a.base[n] == '/', b_ends = n == b.size || b.base[n] == '/';
    if (!a_ends || !b_ends)
        while (n > 0 && a.base[--n] != '/')
            continue;
    return n;
}

static struct assent_bytes name_of(const struct host *path)
{
    return (struct assent_bytes){(const uint8_t *)path->name, path->name_size};
}

struct host *path_find(const struct host *whole, struct assent_bytes place)
{
    struct host *best = NULL;
    if (whole->breaker != BREAKER_CLOSED)
        return NULL;
    for (struct host *path = whole->paths; path != NULL; path = path->path_next)
        if (covers(path, place) && (best == NULL || path->name_size > best->name_size))
            best = path;
    return best;
}

/* ---- apart, and one again ---- */

/* Its entry in the host's list goes; what it had due is that of `into`. */
static void path_merge(struct executor *ex, struct host *path, struct host *into)
{
    struct host **at = &path->whole->paths;
    while (*at != path)
        at = &(*at)->path_next;
    *at = path->path_next;
    path->whole->paths_n--;
    path->merged = true;
    path->failures = 0;
    queue_return(ex, path);
    breaker_move(ex, path, BREAKER_CLOSED);
    list_move(ex, path, HOSTS_NOWHERE);
    int64_t skipped_us = path->skipped_us;
    path->skipped_us = INT64_MAX;
    host_update(ex, path); /* it may be gone */
    if (skipped_us < into->skipped_us)
        into->skipped_us = skipped_us;
}

void paths_join(struct executor *ex, struct host *whole)
{
    while (whole->paths != NULL)
        path_merge(ex, whole->paths, whole);
}

void path_forget(struct host *h)
{
    struct host *whole = h->whole;
    assert(whole->kin > 0);
    whole->kin--;
    if (h->merged)
        return;
    struct host **at = &whole->paths;
    while (*at != h)
        at = &(*at)->path_next;
    *at = h->path_next;
    whole->paths_n--;
}

/* Calls that wait in the queue of `from` and belong to `path` go over. */
static void queue_split(struct executor *ex, struct host *from, struct host *path)
{
    for (struct call *next, *c = from->first; c != NULL; c = next) {
        next = c->queue_next;
        if (!covers(path, call_place(c)))
            continue;
        queue_remove(ex, from, c);
        host_push(ex, path, c);
    }
    host_update(ex, from);
}

/* NULL: there are too many hosts. */
static struct host *path_new(struct executor *ex, struct host *whole, struct assent_bytes name)
{
    struct host *path = host_named(ex, (const char *)name.base, name.size);
    assert(path == NULL || path->merged); /* and still has calls under way */
    if (path == NULL) {
        whole->kin++; /* it stays, whoever is forgotten to make room */
        path = host_new(ex, (const char *)name.base, name.size);
    }
    if (path == NULL) {
        whole->kin--;
        return NULL;
    }
    path->merged = false;
    path->whole = whole;
    path->path_next = whole->paths;
    whole->paths = path;
    whole->paths_n++;
    return path;
}

/* Two names of paths that fail, as a merged path would have them. */
struct pair {
    struct host *a, *b; /* b NULL: the place that has failed now */
    size_t common;
};

static struct pair nearest(const struct host *whole, struct assent_bytes place)
{
    struct pair best = {.common = whole->name_size};
    for (struct host *a = whole->paths; a != NULL; a = a->path_next) {
        size_t common = in_common(name_of(a), place);
        if (common > best.common)
            best = (struct pair){a, NULL, common};
        for (struct host *b = a->path_next; b != NULL; b = b->path_next) {
            common = in_common(name_of(a), name_of(b));
            if (common > best.common)
                best = (struct pair){a, b, common};
        }
    }
    return best;
}

/* Room for one more path: two become one, with the failures of both.  False: none have anything in common. */
static bool paths_gather(struct executor *ex, struct host *whole, struct assent_bytes place)
{
    char name[ASSENT_URL_BYTES_MAX];
    struct pair p = nearest(whole, place);
    if (p.common == whole->name_size)
        return false;
    memcpy(name, p.a->name, p.common);
    struct host *from[] = {p.a, p.b}, *into = host_named(ex, name, p.common);
    for (size_t i = 0; i < 2; i++) /* to make room, others are forgotten */
        if (from[i] != NULL && from[i]->list == HOSTS_IDLE)
            list_move(ex, from[i], HOSTS_NOWHERE);
    if (into == NULL || into->merged)
        into = path_new(ex, whole, (struct assent_bytes){(const uint8_t *)name, p.common});
    if (into == NULL) {
        for (size_t i = 0; i < 2; i++)
            if (from[i] != NULL)
                host_update(ex, from[i]);
        return false;
    }
    uint32_t failures = 0;
    for (size_t i = 0; i < 2; i++) {
        if (from[i] == NULL || from[i] == into)
            continue;
        failures += from[i]->failures;
        path_merge(ex, from[i], into);
    }
    queue_split(ex, whole, into);
    if (failures > 0)
        host_failed(ex, into, failures);
    host_update(ex, into);
    return true;
}

/* ---- judging ---- */

void path_answered(struct executor *ex, struct host *whole, struct assent_bytes place)
{
    for (struct host *next, *path = whole->paths; path != NULL; path = next) {
        next = path->path_next;
        if (covers(path, place))
            host_answered(ex, path);
    }
}

void path_failed(struct executor *ex, struct host *whole, struct assent_bytes place)
{
    struct host *path = path_find(whole, place);
    if (path == NULL && whole->paths_n >= PATHS_MAX && paths_gather(ex, whole, place))
        path = path_find(whole, place);
    if (path == NULL && whole->paths_n < PATHS_MAX) {
        path = path_new(ex, whole, place);
        if (path != NULL)
            queue_split(ex, whole, path);
    }
    if (path == NULL) { /* it fails everywhere, or there is no room to tell */
        host_failed(ex, whole, 1);
        return;
    }
    host_failed(ex, path, 1);
    host_update(ex, path);
}
