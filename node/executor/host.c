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
    if (h->calls_max == 0 && database_url(name))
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

/* The key of a route is its pattern and a zero byte.  For short time limits their binary order of magnitude
 * and the namespace follow; so they do for the route that takes what has no other. */
static struct route *route_get(struct executor *ex, const struct place *place, struct assent_bytes ns,
                               uint32_t timeout_ms)
{
    static const struct {
        uint32_t segments, routes_max;
    } levels[] = {{UINT32_MAX, ROUTES_MAX}, {1, 2 * ROUTES_MAX}, {0, UINT32_MAX}};
    const struct assent_bytes name = {(const uint8_t *)place->text, place->host_size};
    const bool impatient = timeout_ms < ex->config.timeout_ms;
    struct host *h = entry_find(&ex->schedule, NULL, name);
    char text[PLACE_PATTERN_BYTES_MAX + 2 + ASSENT_NAME_BYTES_MAX];
    struct route *r = NULL;
    for (size_t i = 0; i < sizeof(levels) / sizeof(levels[0]); i++) {
        size_t size = place_write_pattern(place, levels[i].segments, text);
        text[size++] = 0;
        if (impatient || levels[i].segments == 0) {
            text[size++] = (char)(impatient ? __builtin_clz(timeout_ms) : 32);
            memcpy(text + size, ns.base, ns.size);
            size += ns.size;
        }
        const struct assent_bytes key = {(const uint8_t *)text, size};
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

static void breaker_count_failure(struct executor *ex, struct breaker *b, uint32_t open_ms_max)
{
    const enum breaker_state state = breaker_state(ex, b);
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
        breaker_count_failure(ex, &r->breaker, open_ms_max);
    } else if (answer == HOST_IS_GONE) {
        breaker_count_failure(ex, &h->breaker, open_ms_max);
    } else {
        if (h->breaker.until_ms != 0)
            breaker_close(ex, &h->breaker);
        breaker_count_failure(ex, &r->breaker, overloaded && !timed_out ? SHEDDING_OPEN_MS : open_ms_max);
    }
}

/* ---- for metrics and operators ---- */

#define UNPROBED_MS (10ull * 60 * 1000)

static void count_breaker(const struct executor *ex, const struct breaker *b, struct executor_metrics *out)
{
    if (b->until_ms != 0 && uv_now(ex->config.loop) > b->until_ms + UNPROBED_MS)
        return; /* no call goes there any more, for example after its URL was corrected */
    out->hosts++;
    out->hosts_open += breaker_state(ex, b) == BREAKER_OPEN;
    out->hosts_half_open += breaker_state(ex, b) == BREAKER_HALF_OPEN;
}

void hosts_count(const struct executor *ex, struct executor_metrics *out)
{
    const struct host *h;
    const struct route *r;
    TAILQ_FOREACH (h, &ex->schedule.hosts, link) {
        const uint32_t before = out->hosts;
        TAILQ_FOREACH (r, &h->routes, link) {
            if (r->breaker.failures > 0)
                count_breaker(ex, &r->breaker, out);
            out->routes_overloaded +=
                h->calls_max == 0 && r->entry.users > 0 && (r->window.overloaded || r->sheds);
        }
        if (out->hosts > before || h->calling + h->queued > 0 || h->breaker.failures > 0)
            count_breaker(ex, &h->breaker, out);
    }
}

void host_describe(struct executor *ex, struct executor_participant *out)
{
    static const char *const names[] = {
        [BREAKER_CLOSED] = "CLOSED", [BREAKER_OPEN] = "OPEN", [BREAKER_HALF_OPEN] = "HALF_OPEN"};
    const struct host *h = entry_find(&ex->schedule, NULL, out->name);
    enum breaker_state worst = BREAKER_CLOSED;
    if (h != NULL) {
        const struct route *r;
        worst = breaker_state(ex, &h->breaker);
        TAILQ_FOREACH (r, &h->routes, link)
            if (breaker_state(ex, &r->breaker) > worst)
                worst = breaker_state(ex, &r->breaker);
        out->in_flight = h->calling;
        out->queued = h->queued;
    }
    out->breaker = names[worst];
}
