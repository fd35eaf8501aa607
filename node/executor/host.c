/* Hosts: each has its share of slots and of memory, and those that can start a call take turns.
 *
 * A host that does not answer is left alone for a while.  So is a path of it, when the host answers and what
 * lies behind that path does not (host_path.c):
 *
 *   CLOSED ----- `breaker_failures` calls in a row without an answer -----> OPEN
 *      ^                                                                    |  ^
 *      |                                                    breaker_open_ms |  | no answer
 *      |                                                                    v  |
 *      '--------------------------- any answer --------------------------- HALF_OPEN
 *
 * CLOSED: calls are made.  OPEN: none are.  HALF_OPEN: one at a time.
 *
 * Work that is due beyond a host's share of the table (all of it while OPEN) is passed over; of it only the
 * time of the first piece is remembered, and a walk goes back there when there is room (executor.c).  So a
 * host with any amount of due work costs the memory of its share, and one that is OPEN its name. */
#include <stdlib.h>
#include <string.h>

#include "common/mark.h"
#include "node/executor/executor_private.h"

#define HOSTS_IDLE_MAX  1024u /* hosts only remembered for their failures */
#define SHARE           1024u /* pieces of one host in the table */
#define SHARE_CROWDED   64u   /* when the table is half full */
#define MANAGER_OPEN_MS 1000u /* a resource manager of Seata's is left alone so long at most */
static_assert(SHARE + SHARE_CROWDED < KNOWN_MAX / 2, "a host leaves room for others");

/* ---- lists: a host is in one at most ---- */

void list_move(struct executor *ex, struct host *h, enum host_list to)
{
    if (h->list == to)
        return;
    struct host_ends *from = &ex->lists[h->list], *ends = &ex->lists[to];
    if (h->list != HOSTS_NOWHERE) {
        *(h->list_prev != NULL ? &h->list_prev->list_next : &from->first) = h->list_next;
        *(h->list_next != NULL ? &h->list_next->list_prev : &from->last) = h->list_prev;
        from->n--;
    }
    h->list = to;
    h->list_prev = h->list_next = NULL;
    if (to == HOSTS_NOWHERE)
        return;
    h->list_prev = ends->last;
    *(ends->last != NULL ? &ends->last->list_next : &ends->first) = h;
    ends->last = h;
    ends->n++;
}

/* ---- finding ---- */

/* Size of the "user:password@" at `at`: no part of the host's name, and places are shown to people. */
static size_t user_size(struct assent_bytes url, size_t at)
{
    size_t size = 0;
    for (size_t i = at; i < url.size && strchr("/?#", url.base[i]) == NULL; i++)
        if (url.base[i] == '@')
            size = i + 1 - at;
    return size;
}

void place_of(struct assent_bytes url, struct place *place)
{
    const uint8_t *p = memmem(url.base, url.size, "://", 3);
    size_t at = p != NULL ? (size_t)(p - url.base) + 3 : 0;
    bool keeps = database_url(url);
    size_t user = keeps ? 0 : user_size(url, at);
    assert(url.size <= sizeof(place->text));
    place->size = place->host_size = 0;
    for (size_t i = 0; i < url.size && url.base[i] != '?' && url.base[i] != '#'; i++) {
        char b = (char)url.base[i];
        if (i >= at && i < at + user)
            continue;
        if (i >= at && b == '/' && place->host_size == 0)
            place->host_size = place->size;
        place->text[place->size++] =
            place->host_size == 0 && !keeps && b >= 'A' && b <= 'Z' ? (char)(b - 'A' + 'a') : b;
    }
    if (place->host_size == 0) /* there is no path */
        place->host_size = place->size;
}

static struct host **host_slot(struct executor *ex, const char *name, size_t size)
{
    struct host **slot = &ex->hosts[hash_bytes(2166136261u, name, size) & (HOST_TABLE_SIZE - 1)];
    while (*slot != NULL && ((*slot)->name_size != size || memcmp((*slot)->name, name, size) != 0))
        slot = &(*slot)->next;
    return slot;
}

static void host_forget(struct executor *ex, struct host *h)
{
    assert(h->calling == 0 && h->queued == 0 && h->skipped_us == INT64_MAX && !h->ready && h->kin == 0);
    struct host **slot = host_slot(ex, h->name, h->name_size);
    assert(*slot == h);
    *slot = h->next;
    list_move(ex, h, HOSTS_NOWHERE);
    ex->metrics.hosts--;
    ex->metrics.hosts_half_open -= h->breaker == BREAKER_HALF_OPEN;
    struct host *whole = h->whole;
    if (whole != NULL)
        path_forget(h);
    free(h);
    if (whole != NULL)
        host_update(ex, whole);
}

struct host *host_named(struct executor *ex, const char *name, size_t size)
{
    return *host_slot(ex, name, size);
}

struct host *host_new(struct executor *ex, const char *name, size_t size)
{
    if (ex->metrics.hosts >= ex->config.hosts_max) {
        if (ex->lists[HOSTS_IDLE].first == NULL)
            return NULL;
        host_forget(ex, ex->lists[HOSTS_IDLE].first);
    }
    struct host **slot = host_slot(ex, name, size);
    assert(*slot == NULL);
    struct host *h = calloc(1, sizeof(*h) + size);
    assert(h != NULL);
    h->skipped_us = INT64_MAX;
    h->name_size = (uint32_t)size;
    memcpy(h->name, name, size);
    *slot = h;
    ex->metrics.hosts++;
    return h;
}

struct host *host_get(struct executor *ex, const struct place *place)
{
    struct host *whole = *host_slot(ex, place->text, place->host_size);
    if (whole == NULL)
        return host_new(ex, place->text, place->host_size);
    struct host *path = path_find(whole, (struct assent_bytes){(const uint8_t *)place->text, place->size});
    return path != NULL ? path : whole;
}

bool hosts_full(const struct executor *ex)
{
    return ex->metrics.hosts >= ex->config.hosts_max && ex->lists[HOSTS_IDLE].first == NULL;
}

/* ---- shares ---- */

static uint32_t host_share(const struct executor *ex, const struct host *h)
{
    uint32_t share = ex->known < KNOWN_MAX / 2 ? SHARE : SHARE_CROWDED;
    if (h->breaker == BREAKER_OPEN)
        return 0;
    if (h->breaker == BREAKER_HALF_OPEN)
        return 1;
    return share > ex->config.per_host_max ? share : ex->config.per_host_max;
}

bool host_has_room(const struct executor *ex, const struct host *h)
{
    return h->calling + h->queued < host_share(ex, h);
}

/* The call that tries a host or a path again is one beyond the others: it waits for none of them. */
bool host_has_slot(const struct executor *ex, const struct host *h)
{
    const struct host *whole = h->whole != NULL ? h->whole : h;
    if (h->breaker == BREAKER_CLOSED)
        return whole->all_calling < ex->config.per_host_max;
    return h->breaker == BREAKER_HALF_OPEN && h->calling == 0;
}

void host_take_slot(struct host *h)
{
    h->calling++;
    (h->whole != NULL ? h->whole : h)->all_calling++;
}

void host_give_slot(struct host *h)
{
    struct host *whole = h->whole != NULL ? h->whole : h;
    assert(h->calling > 0 && whole->all_calling > 0);
    h->calling--;
    whole->all_calling--;
}

static void ready_update(struct executor *ex, struct host *h)
{
    bool ready = h->first != NULL && host_has_slot(ex, h);
    if (ready && !h->ready) {
        if (ex->ready == NULL) {
            ex->ready = h->ready_prev = h->ready_next = h;
        } else { /* behind all others */
            h->ready_next = ex->ready;
            h->ready_prev = ex->ready->ready_prev;
            h->ready_prev->ready_next = h;
            ex->ready->ready_prev = h;
        }
    } else if (!ready && h->ready) {
        if (ex->ready == h)
            ex->ready = h->ready_next == h ? NULL : h->ready_next;
        h->ready_prev->ready_next = h->ready_next;
        h->ready_next->ready_prev = h->ready_prev;
    }
    h->ready = ready;
}

void host_update(struct executor *ex, struct host *h)
{
    uint32_t has = h->calling + h->queued;
    ready_update(ex, h);
    if (h->whole != NULL || h->paths != NULL) { /* they share their slots */
        struct host *whole = h->whole != NULL ? h->whole : h;
        ready_update(ex, whole);
        for (struct host *path = whole->paths; path != NULL; path = path->path_next)
            ready_update(ex, path);
    }
    if (h->merged && has == 0) {
        host_forget(ex, h);
        return;
    }
    if (h->breaker == BREAKER_OPEN || h->list == HOSTS_SEEKING)
        return;
    if (h->skipped_us != INT64_MAX) {
        list_move(ex, h, has <= host_share(ex, h) / 4 ? HOSTS_HUNGRY : HOSTS_NOWHERE);
    } else if (has > 0 || h->kin > 0) {
        list_move(ex, h, HOSTS_NOWHERE);
    } else if (h->failures > 0) {
        list_move(ex, h, HOSTS_IDLE);
        if (ex->lists[HOSTS_IDLE].n > HOSTS_IDLE_MAX)
            host_forget(ex, ex->lists[HOSTS_IDLE].first);
    } else {
        host_forget(ex, h);
    }
}

void host_skip(struct executor *ex, struct host *h, int64_t due_us, bool refill)
{
    if (due_us < h->skipped_us)
        h->skipped_us = due_us;
    if (refill && h->list == HOSTS_SEEKING) /* it has what it sought */
        list_move(ex, h, HOSTS_NOWHERE);
    host_update(ex, h);
}

int64_t hosts_seek(struct executor *ex)
{
    struct host *h;
    int64_t from_us = INT64_MAX;
    while ((h = ex->lists[HOSTS_HUNGRY].first) != NULL) {
        if (h->skipped_us < from_us)
            from_us = h->skipped_us;
        h->skipped_us = INT64_MAX;
        list_move(ex, h, HOSTS_SEEKING);
    }
    return from_us;
}

void hosts_sought(struct executor *ex)
{
    struct host *h;
    while ((h = ex->lists[HOSTS_SEEKING].first) != NULL) {
        list_move(ex, h, HOSTS_NOWHERE);
        host_update(ex, h);
    }
}

/* ---- the queue ---- */

void host_push(struct executor *ex, struct host *h, struct call *c)
{
    c->host = h;
    c->queue_next = NULL;
    c->queue_prev = h->last;
    *(h->last != NULL ? &h->last->queue_next : &h->first) = c;
    h->last = c;
    h->queued++;
    ex->metrics.queued++;
    host_update(ex, h);
}

void queue_remove(struct executor *ex, struct host *h, struct call *c)
{
    assert(c->state == CALL_QUEUED && c->host == h && h->queued > 0);
    *(c->queue_prev != NULL ? &c->queue_prev->queue_next : &h->first) = c->queue_next;
    *(c->queue_next != NULL ? &c->queue_next->queue_prev : &h->last) = c->queue_prev;
    c->queue_next = c->queue_prev = NULL;
    c->host = NULL;
    h->queued--;
    ex->metrics.queued--;
}

struct call *host_pop(struct executor *ex, struct host *h)
{
    struct call *c = h->first;
    assert(c != NULL);
    queue_remove(ex, h, c);
    return c;
}

void host_drop(struct executor *ex, struct call *c)
{
    struct host *h = c->host;
    queue_remove(ex, h, c);
    host_update(ex, h);
    call_free(c);
}

/* ---- the breaker ---- */

void breaker_move(struct executor *ex, struct host *h, enum breaker to)
{
    ex->metrics.hosts_open -= h->breaker == BREAKER_OPEN;
    ex->metrics.hosts_half_open -= h->breaker == BREAKER_HALF_OPEN;
    h->breaker = to;
    ex->metrics.hosts_open += to == BREAKER_OPEN;
    ex->metrics.hosts_half_open += to == BREAKER_HALF_OPEN;
}

void queue_return(struct executor *ex, struct host *h)
{
    if (h->list == HOSTS_SEEKING && ex->refill_us < h->skipped_us)
        h->skipped_us = ex->refill_us;
    while (h->first != NULL) {
        struct call *c = h->first;
        if (c->due_us < h->skipped_us)
            h->skipped_us = c->due_us;
        queue_remove(ex, h, c);
        call_free(c);
    }
}

/* A resource manager that comes back has connected by itself, and expects its calls within a second. */
static uint32_t open_ms(const struct executor *ex, const struct host *h)
{
    const uint32_t most = ex->config.breaker_open_ms;
    const bool manager = manager_url((struct assent_bytes){(const uint8_t *)h->name, h->name_size});
    return manager && most > MANAGER_OPEN_MS ? MANAGER_OPEN_MS : most;
}

static void breaker_open(struct executor *ex, struct host *h)
{
    MARK_IF(BREAKER_OPENS_AGAIN, h->breaker == BREAKER_HALF_OPEN);
    MARK(BREAKER_OPENS);
    breaker_move(ex, h, BREAKER_OPEN);
    ex->metrics.breaker_opened++;
    h->open_until_ms = uv_now(ex->config.loop) + open_ms(ex, h);
    paths_join(ex, h);
    queue_return(ex, h);
    list_move(ex, h, HOSTS_OPEN);
    ready_update(ex, h);
    wake_in(ex, open_ms(ex, h));
}

void host_answered(struct executor *ex, struct host *h)
{
    h->failures = 0;
    if (h->breaker == BREAKER_OPEN)
        list_move(ex, h, HOSTS_NOWHERE);
    MARK_IF(BREAKER_CLOSES, h->breaker != BREAKER_CLOSED);
    breaker_move(ex, h, BREAKER_CLOSED);
    host_update(ex, h);
}

void host_failed(struct executor *ex, struct host *h, uint32_t times)
{
    h->failures = times < UINT32_MAX - h->failures ? h->failures + times : UINT32_MAX;
    if (h->breaker == BREAKER_HALF_OPEN ||
        (h->breaker == BREAKER_CLOSED && h->failures >= ex->config.breaker_failures))
        breaker_open(ex, h);
}

void host_judge(struct executor *ex, struct call *c, enum host_answer answer)
{
    struct host *whole = c->host->whole != NULL ? c->host->whole : c->host;
    assert(c->host->calling > 0); /* else it might be forgotten here */
    if (ex->config.breaker_failures == 0)
        return;
    if (answer == HOST_IS_GONE) {
        host_failed(ex, whole, 1);
        return;
    }
    if (answer == HOST_ANSWERS || whole->breaker != BREAKER_CLOSED)
        host_answered(ex, whole);
    if (answer == HOST_ANSWERS)
        path_answered(ex, whole, call_place(c));
    else
        path_failed(ex, whole, call_place(c));
}

void hosts_turn(struct executor *ex)
{
    struct host *h; /* in the order in which they opened; a resource manager may wait for those before it */
    uint64_t now_ms = uv_now(ex->config.loop);
    while ((h = ex->lists[HOSTS_OPEN].first) != NULL && h->open_until_ms <= now_ms) {
        breaker_move(ex, h, BREAKER_HALF_OPEN);
        list_move(ex, h, HOSTS_NOWHERE);
        host_update(ex, h);
    }
    if (h != NULL)
        wake_in(ex, h->open_until_ms - now_ms);
}

void hosts_clear(struct executor *ex)
{
    for (uint32_t i = 0; i < HOST_TABLE_SIZE; i++) {
        struct host *next;
        for (struct host *h = ex->hosts[i]; h != NULL; h = next) {
            next = h->next;
            free(h);
        }
        ex->hosts[i] = NULL;
    }
    memset(ex->lists, 0, sizeof(ex->lists));
    ex->ready = NULL;
    ex->metrics.hosts = ex->metrics.hosts_open = ex->metrics.hosts_half_open = 0;
}
