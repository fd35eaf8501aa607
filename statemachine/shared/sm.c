/* Reading the state machine between commands. */
#include "statemachine/shared/sm.h"

#include <assert.h>

#include "statemachine/backlog.h"
#include "statemachine/disk_space.h"
#include "statemachine/fault.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/store/failure.h"

bool sm_polls(const struct sm *sm)
{
    return sm->polls;
}

bool sm_named(const struct sm *sm, uint64_t cluster_id, uint64_t incarnation)
{
    const struct names *n = &sm->names;
    return n->draw != 0 && n->cluster == (cluster_id & INT64_MAX) && n->incarnation == incarnation &&
           !sm->marking;
}

uint32_t sm_level(const struct sm *sm)
{
    return sm->level;
}

uint64_t sm_applied_index(const struct sm *sm)
{
    return sm->place.index;
}

uint64_t sm_event_end(const struct sm *sm)
{
    uint64_t position = assent_position(sm->place.index + 1, 0) - 1;
    return names_token(&sm->names, position, sm->place.time_us);
}

struct sm_event_range sm_get_foreign_events(const struct sm *sm)
{
    return sm->foreign_events;
}

int64_t sm_time_us(const struct sm *sm)
{
    return sm->place.time_us;
}

int64_t sm_wall_us(const struct sm *sm)
{
    return wall_of(&sm->wall, sm->place.time_us);
}

uint64_t sm_digest(const struct sm *sm)
{
    return sm->digest;
}

int64_t sm_next_due_us(const struct sm *sm)
{
    const struct timers *t = &sm->timers;
    return t->next_due_us < t->next_removal_us ? t->next_due_us : t->next_removal_us;
}

struct store *sm_store(const struct sm *sm)
{
    return sm->store;
}

struct store_txn *sm_read(const struct sm *sm)
{
    return store_newest(sm->store);
}

uint64_t sm_tso_bound(const struct sm *sm)
{
    struct assent_bytes row, key = {(const uint8_t *)"tso_bound", sizeof "tso_bound" - 1};
    uint64_t bound;
    if (!store_get(sm_read(sm), STORE_META, key, &row))
        return 0;
    bool whole = key_take_u64(&row, &bound);
    assert(whole);
    return bound;
}

void sm_metrics(const struct sm *sm, struct sm_metrics *out)
{
    *out = sm->metrics;
    out->store_bytes = store_bytes(sm->store);
}

const char *sm_explain_fault(void)
{
    return store_explain_fault();
}

void sm_remove_predecessor(struct sm *sm)
{
    store_remove_predecessor(sm->store);
}

void sm_maintain(struct sm *sm)
{
    store_maintain(sm->store);
}

bool sm_is_behind(struct sm *sm)
{
    return store_is_behind(sm->store);
}

struct store_backlog sm_read_backlog(const struct sm *sm)
{
    return store_read_backlog(sm->store);
}

uint64_t sm_reserve_space(struct sm *sm, uint64_t other_bytes)
{
    return store_reserve_space(sm->store, other_bytes);
}

uint64_t sm_measure_files(const struct sm *sm)
{
    return store_bytes(sm->store);
}

struct sm_space sm_space(const struct sm *sm)
{
    struct store_space space = store_space(sm_read(sm));
    return (struct sm_space){space.used, space.limit};
}

void sm_begin_query(struct sm *sm, struct apply *a)
{
    *a = (struct apply){.txn = sm_read(sm),
                        .now_us = sm->place.time_us,
                        .wall_us = sm_wall_us(sm),
                        .wall = &sm->wall,
                        .cluster_tag = sm->cluster_tag,
                        .level = sm->level,
                        .out = &sm->answer,
                        .sm = sm,
                        .heard = true};
}
