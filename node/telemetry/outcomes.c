/* How transactions end, counted for the cluster. */
#include "node/telemetry/outcomes.h"

#include <string.h>

#include "node/replica/context.h"

/* Did a limit turn it back?  What a participant refused is business as usual. */
static bool gave_up(struct assent_bytes reason)
{
    static const char *const limits[] = {"timeout", "retry limit"};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++)
        if (reason.size >= strlen(limits[i]) && memcmp(reason.base, limits[i], strlen(limits[i])) == 0)
            return true;
    return false;
}

enum outcome outcome_of(const struct sm_event *e)
{
    if (e->kind != SM_EVENT_STATUS || !e->final || e->status == NULL)
        return OUTCOME_NR;
    if (strcmp(e->status, "COMMITTED") == 0)
        return OUTCOME_COMMITTED;
    if (strcmp(e->status, "STOPPED") == 0)
        return OUTCOME_STOPPED;
    if (strcmp(e->status, "ROLLED_BACK") == 0)
        return !e->asked && gave_up(e->detail) ? OUTCOME_GAVE_UP : OUTCOME_ROLLED_BACK;
    return OUTCOME_NR;
}

static void on_event(void *data, const struct sm_event *e)
{
    struct outcomes *os = data;
    if (e == NULL || os->node->role != RAFTLOG_LEADER || !os->node->ready)
        return;
    const enum outcome outcome = outcome_of(e);
    if (outcome != OUTCOME_NR)
        os->count[outcome]++;
}

void outcomes_open(struct outcomes *os, struct node *node)
{
    *os = (struct outcomes){.node = node};
    events_listen(&node->events, &os->listener, on_event, os);
}

void outcomes_close(struct outcomes *os)
{
    if (os->node != NULL)
        events_unlisten(&os->node->events, &os->listener);
}

void outcomes_put(const struct outcomes *os, struct text *out)
{
    static const char *const names[OUTCOME_NR] = {
        [OUTCOME_COMMITTED] = "committed",
        [OUTCOME_ROLLED_BACK] = "rolled_back",
        [OUTCOME_GAVE_UP] = "gave_up",
        [OUTCOME_STOPPED] = "stopped",
    };
    text_cstr(out, "# HELP assent_transactions_ended_total Transactions that ended while this node led.\n"
                   "# TYPE assent_transactions_ended_total counter\n");
    for (int i = 0; i < OUTCOME_NR; i++)
        text_printf(out, "assent_transactions_ended_total{outcome=\"%s\"} %llu\n", names[i],
                    (unsigned long long)os->count[i]);
}
