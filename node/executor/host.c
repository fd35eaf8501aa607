/* Hosts, routes and flows (schedule.h), and their circuit breakers.
 *
 *   CLOSED ----- `breaker_failures` calls in a row without an answer -----> OPEN
 *      ^                                                                    |  ^
 *      |                                                    breaker_open_ms |  | no answer
 *      |                                                                    v  |
 *      '--------------------------- any answer --------------------------- HALF_OPEN
 *
 * CLOSED: calls are made.  OPEN: none are.  HALF_OPEN: one at a time.
 *
 * Behind a gateway one service may be down while its neighbours work, so a failure counts for the route,
 * unless the host did not take the request at all. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "common/mark.h"
#include "common/share.h"
#include "node/executor/executor_private.h"

/* Routes of a host.  As many again are told apart by their first segment; the rest share one route in each
 * namespace.  The whole table has the reserve of common/share.h. */
#define ROUTES_MAX       64u
#define IDLE_MAX         1024u  /* routes without work, kept for their breaker and window */
#define IDLE_MS          60000u /* after which the window of such a route is out of date */
#define SHEDDING_OPEN_MS 100u   /* longest pause of a route whose host is overloaded, but answers */
#define ALIVE_MS         1000u  /* a host counts as answering for so long, plus twice its latency */
#define CALM_ANSWERS     128u   /* or four for each slot: a route has stopped shedding */
#define MANAGER_OPEN_MS  1000u  /* longest pause for a resource manager of Seata's */
/* A call to a database waits for a pooled connection within its time limit, so more would only time out. */
#define DATABASE_CALLS  32u
#define FLOWS_PER_ROUTE 2u /* on average, at `hosts_max` routes */

/* ---- the hash table ---- */

static uint32_t hash_key(const struct entry *owner, struct assent_bytes key)
{
    return hash_bytes(owner != NULL ? owner->hash : 2166136261u, key.base, key.size);
}

static void *entry_find(struct schedule *s, const struct entry *owner, struct assent_bytes key)
{
    const uint32_t hash = hash_key(owner, key);
    struct entry *e = s->entries[hash % ENTRY_TABLE_SIZE];
    while (e != NULL && (e->hash != hash || e->owner != owner || !bytes_equal(e->key, key)))
        e = e->next;
    return e;
}

/* A zeroed object of `size` bytes that begins with its entry. */
static void *entry_add(struct schedule *s, struct entry *owner, struct assent_bytes key, size_t size)
{
    struct entry *e = calloc(1, size + key.size);
    assert(e != NULL);
    e->owner = owner;
    e->key = (struct assent_bytes){memcpy((uint8_t *)e + size, key.base, key.size), key.size};
    e->hash = hash_key(owner, key);
    e->next = s->entries[e->hash % ENTRY_TABLE_SIZE];
    s->entries[e->hash % ENTRY_TABLE_SIZE] = e;
    if (owner != NULL)
        owner->users++;
    return e;
}

static void entry_free(struct schedule *s, struct entry *e)
{
    struct entry **at = &s->entries[e->hash % ENTRY_TABLE_SIZE];
    assert(e->users == 0);
    while (*at != e)
        at = &(*at)->next;
    *at = e->next;
    if (e->owner != NULL)
        e->owner->users--;
    free(e);
}

/* ---- hosts and routes ---- */

#define TENANT_KEY_BYTES (1 + ASSENT_NAME_BYTES_MAX)

static struct assent_bytes make_tenant_key(uint8_t text[TENANT_KEY_BYTES], struct assent_bytes ns)
{
    text[0] = 1; /* no host or route begins with this byte */
    memcpy(text + 1, ns.base, ns.size);
    return (struct assent_bytes){text, 1 + ns.size};
}

/* May the namespace add to a table, by the flows that it has? */
static bool tenant_may_add(struct schedule *s, struct assent_bytes ns, uint64_t limit, uint32_t used)
{
    uint8_t text[TENANT_KEY_BYTES];
    if (used < limit)
        return true;
    const struct tenant *t = entry_find(s, NULL, make_tenant_key(text, ns));
    return share_admits(limit, used, t != NULL ? t->entry.users : 0);
}

static void begin_shedding(struct host *h, struct route *r)
{
    if (h->shedding.routes++ == 0)
        h->shedding.window = r->window;
    else
        window_resize(&h->shedding.window, h->shedding.window.size + r->calling);
    h->shedding.calling += r->calling;
    r->sheds = true;
}

static void end_shedding(struct host *h, struct route *r)
{
    struct window *shared = &h->shedding.window;
    if (!r->sheds)
        return;
    window_resize(shared, shared->size - MIN(shared->size, r->calling));
    window_resize(&r->window, r->calling);
    h->shedding.routes--;
    h->shedding.calling -= r->calling;
    r->sheds = false;
}

static void reset_route(struct host *h, struct route *r)
{
    end_shedding(h, r);
    window_init(&r->window);
}

static void route_free(struct schedule *s, struct route *r)
{
    struct host *h = (struct host *)r->entry.owner;
    end_shedding(h, r);
    TAILQ_REMOVE(&s->idle, r, idle_link);
    TAILQ_REMOVE(&h->routes, r, link);
    s->idle_n--;
    s->routes_n--;
    h->routes_n--;
    entry_free(s, &r->entry);
    if (h->entry.users == 0) {
        TAILQ_REMOVE(&s->hosts, h, link);
        entry_free(s, &h->entry);
    }
}

void hosts_forget_idle(struct executor *ex)
{
    while (!TAILQ_EMPTY(&ex->schedule.idle))
        route_free(&ex->schedule, TAILQ_FIRST(&ex->schedule.idle));
}

static struct host *host_add(struct executor *ex, struct assent_bytes name)
{
    struct host *h = entry_add(&ex->schedule, NULL, name, sizeof(*h));
    TAILQ_INIT(&h->routes);
    TAILQ_INSERT_TAIL(&ex->schedule.hosts, h, link);
    h->calls_max = ex->config.per_host_max;
    h->has_reserve = h->calls_max == 0 && database_url(name);
    if (h->has_reserve)
        h->calls_max = DATABASE_CALLS;
    return h;
}

/* A new route is idle.  `h` NULL: the host is new too.  NULL: there are too many routes. */
static struct route *route_add(struct executor *ex, struct host *h, struct assent_bytes host_name,
                               struct assent_bytes key, struct assent_bytes ns)
{
    struct schedule *s = &ex->schedule;
    if (!tenant_may_add(s, ns, ex->config.hosts_max, s->routes_n - s->idle_n))
        return NULL;
    h = h != NULL ? h : host_add(ex, host_name);
    struct route *r = entry_add(s, &h->entry, key, sizeof(*r));
    window_init(&r->window);
    TAILQ_INSERT_TAIL(&h->routes, r, link);
    TAILQ_INSERT_TAIL(&s->idle, r, idle_link);
    h->routes_n++;
    s->idle_n++;
    if (++s->routes_n > ex->config.hosts_max && s->idle_n > 1)
        route_free(s, TAILQ_FIRST(&s->idle));
    return r;
}

/* Forget an idle route of the host that has nothing worth remembering. */
static bool route_evict(struct executor *ex, struct host *h)
{
    const uint64_t now_ms = uv_now(ex->config.loop);
    struct route *r;
    TAILQ_FOREACH (r, &h->routes, link) {
        const bool healthy = r->breaker.failures == 0 && !r->window.overloaded && !r->sheds;
        if (r->entry.users == 0 && (healthy || now_ms - r->idle_since_ms > IDLE_MS)) {
            route_free(&ex->schedule, r);
            return true;
        }
    }
    return false;
}

static const struct {
    uint32_t segments, routes_max;
} levels[] = {{UINT32_MAX, ROUTES_MAX}, {1, 2 * ROUTES_MAX}, {0, UINT32_MAX}};
#define LEVEL_NR        (sizeof(levels) / sizeof(levels[0]))
#define ROUTE_KEY_BYTES (PLACE_PATTERN_BYTES_MAX + 2 + ASSENT_NAME_BYTES_MAX)

/* The key of a route is its pattern and a zero byte.  For short time limits their binary order of magnitude
 * and the namespace follow; so they do for the route that takes what has no other. */
static struct assent_bytes make_route_key(const struct executor *ex, char text[ROUTE_KEY_BYTES], size_t level,
                                          const struct place *place, struct assent_bytes ns,
                                          uint32_t timeout_ms)
{
    const bool impatient = timeout_ms < ex->config.timeout_ms;
    size_t size = place_write_pattern(place, levels[level].segments, text);
    text[size++] = 0;
    if (impatient || levels[level].segments == 0) {
        text[size++] = (char)(impatient ? __builtin_clz(timeout_ms) : 32);
        if (ns.size > 0)
            memcpy(text + size, ns.base, ns.size);
        size += ns.size;
    }
    return (struct assent_bytes){(const uint8_t *)text, size};
}

static struct route *route_get(struct executor *ex, const struct place *place, struct assent_bytes ns,
                               uint32_t timeout_ms)
{
    const struct assent_bytes name = {(const uint8_t *)place->text, place->host_size};
    const bool impatient = timeout_ms < ex->config.timeout_ms;
    struct host *h = entry_find(&ex->schedule, NULL, name);
    char text[ROUTE_KEY_BYTES];
    struct route *r = NULL;
    for (size_t i = 0; i < LEVEL_NR; i++) {
        const struct assent_bytes key = make_route_key(ex, text, i, place, ns, timeout_ms);
        if (h != NULL && (r = entry_find(&ex->schedule, &h->entry, key)) != NULL)
            break;
        if (h == NULL || h->routes_n < levels[i].routes_max || route_evict(ex, h)) {
            r = route_add(ex, h, name, key, ns);
            break;
        }
    }
    if (r != NULL)
        r->impatient = impatient;
    return r;
}

/* ---- flows ---- */

static struct tenant *tenant_hold(struct schedule *s, struct entry *owner, struct assent_bytes ns)
{
    uint8_t text[TENANT_KEY_BYTES];
    const struct assent_bytes key = make_tenant_key(text, ns);
    struct tenant *t = entry_find(s, owner, key);
    t = t != NULL ? t : entry_add(s, owner, key, sizeof(*t));
    t->entry.users++;
    return t;
}

static void tenant_release(struct schedule *s, struct tenant *t)
{
    if (--t->entry.users == 0)
        entry_free(s, &t->entry);
}

static struct flow *flow_add(struct executor *ex, struct route *r, struct assent_bytes key,
                             struct assent_bytes ns)
{
    struct schedule *s = &ex->schedule;
    if (r->entry.users == 0) {
        TAILQ_REMOVE(&s->idle, r, idle_link);
        s->idle_n--;
        if (uv_now(ex->config.loop) - r->idle_since_ms > IDLE_MS)
            reset_route((struct host *)r->entry.owner, r);
    }
    struct flow *f = entry_add(s, &r->entry, key, sizeof(*f));
    f->route = r;
    f->host = (struct host *)r->entry.owner;
    f->tenant = tenant_hold(s, NULL, ns);
    f->host_tenant = tenant_hold(s, &f->host->entry, ns);
    f->turn = s->starts;
    for (int i = 0; i < PRIORITY_NR; i++)
        f->queues[i].skipped_us = INT64_MAX;
    f->list = FLOWS_ACTIVE;
    TAILQ_INSERT_TAIL(&s->flows[FLOWS_ACTIVE], f, link);
    s->flows_n++;
    return f;
}

struct flow *flow_get(struct executor *ex, const struct place *place, const struct sm_work *work)
{
    struct schedule *s = &ex->schedule;
    struct assent_bytes ns;
    sm_work_xid(work, &ns);
    ns = ns.size > 0 ? ns : bytes_of("");
    assert(ns.size <= ASSENT_NAME_BYTES_MAX);
    struct route *r = route_get(ex, place, ns, call_timeout_ms(ex, work));
    if (r == NULL)
        return NULL;
    struct call_limit *limit =
        call_limit_find(s, (struct assent_bytes){(const uint8_t *)place->text, place->size});
    const uint32_t number = limit != NULL ? (uint32_t)(limit - s->limits) + 1 : 0;
    uint8_t text[sizeof(number) + ASSENT_NAME_BYTES_MAX];
    memcpy(text, &number, sizeof(number));
    memcpy(text + sizeof(number), ns.base, ns.size);
    const struct assent_bytes key = {text, sizeof(number) + ns.size};
    struct flow *f = entry_find(s, &r->entry, key);
    if (f == NULL && tenant_may_add(s, ns, (uint64_t)FLOWS_PER_ROUTE * ex->config.hosts_max, s->flows_n))
        f = flow_add(ex, r, key, ns);
    if (f != NULL)
        f->limit = limit;
    return f;
}

void flow_free(struct executor *ex, struct flow *f)
{
    struct schedule *s = &ex->schedule;
    struct route *r = f->route;
    tenant_release(s, f->tenant);
    tenant_release(s, f->host_tenant);
    entry_free(s, &f->entry);
    s->flows_n--;
    if (r->entry.users > 0)
        return;
    r->idle_since_ms = uv_now(ex->config.loop);
    TAILQ_INSERT_TAIL(&s->idle, r, idle_link);
    if (++s->idle_n > IDLE_MAX)
        route_free(s, TAILQ_FIRST(&s->idle));
}

bool flows_full(const struct executor *ex)
{
    const struct schedule *s = &ex->schedule;
    return s->routes_n - s->idle_n >= ex->config.hosts_max ||
           s->flows_n >= FLOWS_PER_ROUTE * ex->config.hosts_max;
}

/* ---- circuit breakers ---- */

static enum breaker_state breaker_state(const struct executor *ex, const struct breaker *b)
{
    if (b->until_ms == 0)
        return BREAKER_CLOSED;
    return uv_now(ex->config.loop) < b->until_ms ? BREAKER_OPEN : BREAKER_HALF_OPEN;
}

enum breaker_state flow_breaker(const struct executor *ex, const struct flow *f)
{
    const enum breaker_state host = breaker_state(ex, &f->host->breaker);
    const enum breaker_state route = breaker_state(ex, &f->route->breaker);
    return MAX(host, route);
}

static void breaker_close(struct executor *ex, struct breaker *b)
{
    MARK_IF(BREAKER_CLOSES, b->until_ms != 0);
    if (b->until_ms != 0)
        ex->schedule.sleep_until_ms = 0;
    *b = (struct breaker){0};
}

static void breaker_count_failure(const struct call *c, struct breaker *b, uint32_t open_ms_max)
{
    struct executor *ex = c->ex;
    const enum breaker_state state = breaker_state(ex, b);
    assert(c->xid_size <= sizeof b->xid);
    memcpy(b->xid, call_xid(c).base, c->xid_size);
    b->xid_size = c->xid_size;
    if (ex->config.breaker_failures == 0 || state == BREAKER_OPEN)
        return;
    if (state == BREAKER_CLOSED && ++b->failures < ex->config.breaker_failures)
        return;
    MARK_IF(BREAKER_OPENS_AGAIN, state == BREAKER_HALF_OPEN);
    MARK(BREAKER_OPENS);
    b->until_ms = uv_now(ex->config.loop) + MIN(ex->config.breaker_open_ms, open_ms_max);
    ex->metrics.breaker_opened++;
}

static void count_answer(struct host *h, struct route *r, uint64_t took_us, uint32_t timeout_ms,
                         uint64_t now_ms)
{
    struct window *shared = &h->shedding.window;
    window_count_answer(&r->window, r->calling, took_us, timeout_ms, now_ms);
    r->shed_last = false;
    if (!r->sheds)
        return;
    window_count_answer(shared, h->shedding.calling, took_us, timeout_ms, now_ms);
    h->shedding.alive_until_ms = now_ms + ALIVE_MS + 2 * shared->average_us / 1000;
    if (++r->calm > MAX(CALM_ANSWERS, 4 * shared->size))
        end_shedding(h, r);
}

static void count_shed(struct host *h, struct route *r, uint64_t now_ms)
{
    if (r->shed_last && !r->sheds && h->calls_max == 0)
        begin_shedding(h, r);
    if (r->sheds)
        window_count_shed(&h->shedding.window, h->shedding.calling, now_ms);
    r->shed_last = true;
    r->calm = 0;
}

void host_judge(struct executor *ex, struct call *c, enum host_answer answer)
{
    struct host *h = c->flow->host;
    struct route *r = c->flow->route;
    const uint64_t now_ms = uv_now(ex->config.loop), took_us = call_elapsed_us(c);
    const bool answered = answer == HOST_ANSWERS || answer == HOST_IS_BUSY;
    /* Nine tenths of the limit count: timers are coarse, and a participant that was told it ends first. */
    const bool timed_out = !answered && took_us >= (uint64_t)c->slot.timeout_ms * 900;
    const bool overloaded = h->shedding.routes > 0 && now_ms < h->shedding.alive_until_ms;
    /* A resource manager that comes back has connected by itself, and expects its calls within a second. */
    const uint32_t open_ms_max = manager_url(h->entry.key) ? MANAGER_OPEN_MS : UINT32_MAX;

    if (answer == HOST_ANSWERS && !overloaded && breaker_state(ex, &r->breaker) == BREAKER_HALF_OPEN)
        reset_route(h, r); /* it was an outage */
    if (timed_out)
        window_count_timeout(&r->window, c->slot.answers);
    else if (answer == HOST_ANSWERS)
        count_answer(h, r, took_us, c->slot.timeout_ms, now_ms);
    else if (answer != HOST_IS_GONE)
        count_shed(h, r, now_ms);

    if (answered) {
        breaker_close(ex, &h->breaker);
        breaker_close(ex, &r->breaker);
    } else if (timed_out && r->impatient) {
        breaker_count_failure(c, &r->breaker, open_ms_max);
    } else if (answer == HOST_IS_GONE) {
        breaker_count_failure(c, &h->breaker, open_ms_max);
    } else {
        if (h->breaker.until_ms != 0)
            breaker_close(ex, &h->breaker);
        breaker_count_failure(c, &r->breaker, overloaded && !timed_out ? SHEDDING_OPEN_MS : open_ms_max);
    }
}

/* ---- for metrics and operators ---- */

/* Other transactions than the last one may wait for their next attempt. */
#define UNPROBED_MS   30000u
#define ROWS_READ_MAX 64u

/* The place as the scheduler names it. */
static void find_place(const struct sm_work *work, struct place *place)
{
    place_of(work->url, place);
    if (work->op == SM_OP_TRY && database_url(work->url))
        database_try_place(place);
}

/* The route that route_get() would give, if it exists. */
static const struct route *find_route(struct executor *ex, const struct host *h, const struct place *place,
                                      const struct sm_work *work)
{
    char text[ROUTE_KEY_BYTES];
    struct assent_bytes ns;
    const struct route *r = NULL;
    (void)sm_work_xid(work, &ns);
    for (size_t i = 0; r == NULL && i < LEVEL_NR && (i == 0 || h->routes_n >= levels[i - 1].routes_max); i++)
        r = entry_find(&ex->schedule, &h->entry,
                       make_route_key(ex, text, i, place, ns, call_timeout_ms(ex, work)));
    return r;
}

struct demand {
    const struct host *host;
    const struct route *route; /* NULL: any */
    bool found;
};

static void match_wait(void *data, const struct sm_wait *wait)
{
    struct demand *d = data;
    struct place place;
    char pattern[PLACE_PATTERN_BYTES_MAX];
    d->found |= wait->reason == SM_WAIT_UNKNOWN;
    if (wait->call == NULL)
        return;
    find_place(wait->call, &place);
    const struct assent_bytes path = {(const uint8_t *)pattern,
                                      place_write_pattern(&place, UINT32_MAX, pattern)};
    d->found |=
        bytes_equal(d->host->entry.key,
                    (struct assent_bytes){(const uint8_t *)place.text, place.host_size}) &&
        (d->route == NULL || bytes_have_prefix(path, bytes_of((const char *)d->route->entry.key.base)));
}

/* The state of the breaker of a route, or (NULL) of the host.  Only a call can close a breaker, so one that no
 * transaction waits for, for example after a URL was corrected, is reported as closed. */
static enum breaker_state report_breaker(const struct executor *ex, const struct host *h,
                                         const struct route *r)
{
    const struct breaker *b = r != NULL ? &r->breaker : &h->breaker;
    struct demand demand = {h, r, r != NULL ? r->entry.users > 0 : h->entry.users > h->routes_n};
    uint32_t budget = ROWS_READ_MAX;
    if (b->until_ms == 0 || demand.found || uv_now(ex->config.loop) <= b->until_ms + UNPROBED_MS)
        return breaker_state(ex, b);
    sm_find_waits(ex->config.sm, (struct assent_bytes){b->xid, b->xid_size}, executor_now_us(ex), &budget,
                  match_wait, &demand);
    return demand.found ? BREAKER_HALF_OPEN : BREAKER_CLOSED;
}

static void count_breaker(const struct executor *ex, const struct host *h, const struct route *r,
                          struct executor_metrics *out)
{
    const enum breaker_state state = report_breaker(ex, h, r);
    if (state == BREAKER_CLOSED && (r != NULL ? r->breaker.until_ms : h->breaker.until_ms) != 0)
        return;
    out->hosts++;
    out->hosts_open += state == BREAKER_OPEN;
    out->hosts_half_open += state == BREAKER_HALF_OPEN;
    out->paths_open += r != NULL && state == BREAKER_OPEN;
    out->paths_half_open += r != NULL && state == BREAKER_HALF_OPEN;
}

void hosts_count(const struct executor *ex, struct executor_metrics *out)
{
    const struct host *h;
    const struct route *r;
    TAILQ_FOREACH (h, &ex->schedule.hosts, link) {
        const uint32_t before = out->hosts;
        TAILQ_FOREACH (r, &h->routes, link) {
            if (r->breaker.failures > 0)
                count_breaker(ex, h, r, out);
            out->routes_overloaded +=
                h->calls_max == 0 && r->entry.users > 0 && (r->window.overloaded || r->sheds);
        }
        if (out->hosts > before || h->calling + h->queued > 0 || h->breaker.failures > 0)
            count_breaker(ex, h, NULL, out);
    }
}

static struct assent_bytes get_path(const struct route *r)
{
    const char *pattern = (const char *)r->entry.key.base; /* a long one may end within a character */
    return text_cut(bytes_of(*pattern != 0 ? pattern : "/"), PLACE_PATTERN_BYTES_MAX - 1);
}

/* Routes for different time limits have the same path. */
static void add_open_path(struct executor_participant *out, struct assent_bytes path)
{
    for (uint32_t i = 0; i < out->open_paths_n; i++)
        if (bytes_equal(out->open_paths[i], path))
            return;
    if (out->open_paths_n < EXECUTOR_OPEN_PATHS_MAX)
        out->open_paths[out->open_paths_n++] = path;
}

void host_describe(struct executor *ex, struct executor_participant *out)
{
    static const char *const names[] = {
        [BREAKER_CLOSED] = "CLOSED", [BREAKER_OPEN] = "OPEN", [BREAKER_HALF_OPEN] = "HALF_OPEN"};
    const struct host *h = entry_find(&ex->schedule, NULL, out->name);
    const struct route *r;
    out->breaker = names[h != NULL ? report_breaker(ex, h, NULL) : BREAKER_CLOSED];
    if (h == NULL)
        return;
    TAILQ_FOREACH (r, &h->routes, link)
        if (report_breaker(ex, h, r) != BREAKER_CLOSED)
            add_open_path(out, get_path(r));
    out->in_flight = h->calling;
    out->queued = h->queued;
}

bool host_find_open_breaker(struct executor *ex, const struct sm_work *work, struct place *name)
{
    find_place(work, name);
    const struct host *h =
        entry_find(&ex->schedule, NULL, (struct assent_bytes){(const uint8_t *)name->text, name->host_size});
    const struct route *r = h != NULL ? find_route(ex, h, name, work) : NULL;
    name->size = name->host_size;
    if (h != NULL && h->breaker.until_ms != 0)
        return true;
    if (r == NULL || r->breaker.until_ms == 0)
        return false;
    const struct assent_bytes path = text_cut(get_path(r), sizeof name->text - name->size);
    memcpy(name->text + name->size, path.base, path.size);
    name->size += (uint32_t)path.size;
    return true;
}
