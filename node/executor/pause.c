/* The operators' pauses, as the scheduler applies them.  Paused work takes no memory here: the walks pass
 * over it, and go back for it when the pauses change. */
#include "statemachine/pause.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "node/executor/executor_private.h"
#include "statemachine/move.h"

struct pause {
    bool is_prefix, whole_host;
    uint32_t size, ns_size;
    uint8_t target[CALL_LIMIT_PREFIX_BYTES_MAX], ns[NAMESPACE_BYTES_MAX];
};

static void copy_pause(struct pause *to, const struct sm_pause *from)
{
    struct place place;
    struct assent_bytes target = from->target;
    if (from->is_prefix) {
        place_of(from->target, &place);
        target = (struct assent_bytes){(const uint8_t *)place.text, place.size};
        to->whole_host = place.size == place.host_size;
    }
    assert(target.size <= sizeof to->target && from->ns.size <= sizeof to->ns);
    to->is_prefix = from->is_prefix;
    to->size = (uint32_t)target.size;
    to->ns_size = (uint32_t)from->ns.size;
    memcpy(to->target, target.base, target.size);
    memcpy(to->ns, from->ns.base, from->ns.size);
}

void pauses_refresh(struct executor *ex)
{
    struct schedule *s = &ex->schedule;
    struct sm_pause stored[SM_PAUSES_MAX];
    const uint64_t revision = sm_pauses_revision(ex->config.sm);
    if (revision == s->pauses_revision)
        return;
    s->pauses_revision = revision;
    s->pauses_n = sm_load_pauses(ex->config.sm, stored);
    free(s->pauses);
    s->pauses = calloc(s->pauses_n + 1, sizeof *s->pauses);
    assert(s->pauses != NULL);
    for (uint32_t i = 0; i < s->pauses_n; i++)
        copy_pause(&s->pauses[i], &stored[i]);
    for (int i = 0; i < FLOW_LIST_NR; i++) { /* queued calls may be paused now */
        struct flow *f;
        TAILQ_FOREACH (f, &s->flows[i], link)
            flow_return_calls(ex, f);
    }
    if (s->paused_us != INT64_MAX)
        pass_again(ex, s->paused_us);
    s->paused_us = INT64_MAX;
}

bool pauses_is_closed(const struct executor *ex, const struct sm_work *work)
{
    struct assent_bytes ns;
    (void)sm_work_xid(work, &ns);
    return sm_withholds_call(ex->config.sm, ns, bytes_equal(work->mode, bytes_of("MESSAGE")));
}

bool pauses_find(const struct executor *ex, const struct place *place, const struct sm_work *work,
                 struct assent_bytes *found)
{
    const struct schedule *s = &ex->schedule;
    struct assent_bytes ns;
    (void)sm_work_xid(work, &ns);
    for (uint32_t i = 0; i < s->pauses_n; i++) {
        const struct pause *p = &s->pauses[i];
        const struct assent_bytes target = {p->target, p->size};
        const struct assent_bytes url = {(const uint8_t *)place->text, place->size};
        if (p->is_prefix ? place_has_prefix(url, target, p->whole_host)
                         : bytes_equal(work->business_type, target) &&
                               bytes_equal(ns, (struct assent_bytes){p->ns, p->ns_size})) {
            *found = target;
            return true;
        }
    }
    return false;
}

bool pauses_hold(struct executor *ex, const struct place *place, const struct sm_work *work)
{
    struct schedule *s = &ex->schedule;
    struct assent_bytes target;
    if (!pauses_is_closed(ex, work) && !pauses_find(ex, place, work, &target))
        return false;
    s->paused_us = MIN(s->paused_us, work->due_us);
    return true;
}
