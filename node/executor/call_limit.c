/* The operator's limits on concurrency and rate for URL prefixes, as the scheduler applies them.  The state
 * machine stores them (statemachine/admin/call_limits.c). */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "node/executor/executor_private.h"

#define NS_PER_MS UINT64_C(1000000)
/* Calls may start this much before their time, so that late timers do not lower the rate. */
#define BURST_MS 20u

static struct call_limit *find_from(const struct schedule *s, uint32_t from, struct assent_bytes place)
{
    for (uint32_t i = from; i < s->limits_n; i++) {
        struct call_limit *l = &s->limits[i];
        if (place_has_prefix(place, (struct assent_bytes){(const uint8_t *)l->prefix, l->size},
                             l->whole_host))
            return l;
    }
    return NULL;
}

struct call_limit *call_limit_find(const struct schedule *s, struct assent_bytes place)
{
    return find_from(s, 0, place);
}

static void load_limits(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    struct sm_call_limit stored[SM_CALL_LIMITS_MAX];
    const uint32_t n = sm_call_limits(ex->config.sm, stored);
    free(s->limits);
    s->limits = calloc(n + 1, sizeof(*s->limits));
    assert(s->limits != NULL);
    s->limits_n = n;
    for (uint32_t i = 0; i < n; i++) {
        const struct sm_call_limit *from = &stored[n - 1 - i]; /* a prefix sorts before its extensions */
        struct call_limit *l = &s->limits[i];
        struct place place;
        place_of(from->prefix, &place);
        assert(place.size <= sizeof(l->prefix));
        memcpy(l->prefix, place.text, place.size);
        l->size = place.size;
        l->whole_host = place.size == place.host_size;
        l->calls_max = from->concurrency;
        l->interval_ns = from->rate > 0 ? 1000 * NS_PER_MS / from->rate : 0;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct call_limit *l = &s->limits[i];
        l->outer = find_from(s, i + 1, (struct assent_bytes){(const uint8_t *)l->prefix, l->size});
    }
}

void call_limits_refresh(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    const uint64_t revision = sm_call_limits_revision(ex->config.sm);
    if (revision == s->limits_revision)
        return;
    s->limits_revision = revision;
    load_limits(ex);
    for (int i = 0; i < FLOW_LIST_NR; i++) { /* queued calls may belong to other flows now */
        struct flow *f;
        TAILQ_FOREACH (f, &s->flows[i], link) {
            flow_return_calls(ex, f);
            f->limit = NULL;
        }
    }
    for (uint32_t i = 0; i < TABLE_SIZE; i++) {
        for (struct call *c = ex->table[i]; c != NULL; c = c->next) {
            if (c->state != CALL_CALLING)
                continue;
            c->slot.limit = call_limit_find(s, call_place(c));
            for (struct call_limit *l = c->slot.limit; l != NULL; l = l->outer)
                l->calling++;
        }
    }
}

bool call_limit_allows(const struct call_limit *limit, uint64_t now_ms, uint64_t *wake_ms)
{
    for (; limit != NULL; limit = limit->outer) {
        const uint64_t next_ms = limit->next_ns / NS_PER_MS;
        if (limit->calls_max != 0 && limit->calling >= limit->calls_max)
            return false;
        if (next_ms > now_ms + BURST_MS) {
            *wake_ms = MIN(*wake_ms, next_ms - BURST_MS);
            return false;
        }
    }
    return true;
}

const struct call_limit *call_limit_find_reached(const struct call_limit *limit, uint64_t now_ms)
{
    while (limit != NULL && (limit->calls_max == 0 || limit->calling < limit->calls_max) &&
           limit->next_ns / NS_PER_MS <= now_ms)
        limit = limit->outer;
    return limit;
}

void call_limit_take(struct call_limit *limit, uint64_t now_ms)
{
    for (; limit != NULL; limit = limit->outer) {
        limit->calling++;
        limit->next_ns = MAX(limit->next_ns, now_ms * NS_PER_MS) + limit->interval_ns;
    }
}

void call_limit_release(struct call_limit *limit)
{
    for (; limit != NULL; limit = limit->outer)
        limit->calling--;
}
