/* Scans and pauses of the relay; see testing.h. */
#include "node/leader/outbox/testing.h"

#include <stdio.h>
#include <string.h>

#include "node/leader/outbox/relay_private.h"
#include "node/replica/context.h"

void relay_begin_scan(struct relay *relay)
{
    struct relay_table *t;
    relay_reload(relay);
    LIST_FOREACH (t, &relay->tables, link)
        t->scan = (struct relay_table_scan){.is_wanted = true};
}

/* The changes that an earlier round has planned may release rows, which only a further sweep finds. */
static void request_round(struct relay_table *t)
{
    t->scan = (struct relay_table_scan){.is_running = true, .had_changes = t->n_changes > 0};
    t->marked = true;
    t->sweep_ms = 0;
    t->floor.until_ms = 0;
    t->scan.rounds = t->rounds;
    if (t->error[0] == 0)
        t->due_ms = uv_now(t->relay->node->loop);
    relay_schedule(t->relay);
}

static bool has_found_work(const struct relay_table *t)
{
    bool is_sweeping = false;
    for (uint32_t i = 0; i < RELAY_SWEPT_STATES; i++)
        is_sweeping |= t->swept[i] != 0;
    return t->scan.had_changes || !t->idle || t->more || !t->claimed || is_sweeping;
}

static enum relay_scan check_table(struct relay_table *t)
{
    if (t->scan.is_running && !t->running && t->rounds != t->scan.rounds)
        t->scan = (struct relay_table_scan){.is_wanted = t->error[0] != 0, .was_busy = has_found_work(t)};
    if (t->scan.is_wanted && !t->running)
        request_round(t);
    if (t->scan.is_wanted || t->scan.is_running)
        return RELAY_SCAN_RUNNING;
    return t->scan.was_busy ? RELAY_SCAN_BUSY : RELAY_SCAN_CLEAN;
}

enum relay_scan relay_check_scan(struct relay *relay, char *why, size_t why_size)
{
    enum relay_scan all = RELAY_SCAN_CLEAN;
    struct relay_table *t;
    LIST_FOREACH (t, &relay->tables, link) {
        const enum relay_scan scan = check_table(t);
        if (scan == RELAY_SCAN_CLEAN || all == RELAY_SCAN_RUNNING)
            continue;
        all = scan;
        (void)snprintf(why, why_size, "the outbox table of %s %s%s", t->table.stored.resource,
                       t->error[0] != 0 ? "fails: " : "is being read", t->error);
    }
    return all;
}

void relay_set_paused(struct relay *relay, bool paused)
{
    relay->paused = paused;
    if (!relay->closed)
        relay_schedule(relay);
}

bool relay_has_rounds(const struct relay *relay)
{
    const struct relay_table *t;
    LIST_FOREACH (t, &relay->tables, link)
        if (t->running)
            return true;
    return false;
}

void relay_forget_rows(struct relay *relay)
{
    struct relay_table *t;
    relay_reload(relay);
    LIST_FOREACH (t, &relay->tables, link) {
        t->n_changes = 0;
        t->doubts = t->unmarks = t->counted = false;
        t->count_ms = 0;
        t->error[0] = 0;
        memset(t->swept, 0, sizeof t->swept);
    }
}
