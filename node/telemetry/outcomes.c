/* How transactions end, counted for the cluster. */
#include "node/telemetry/outcomes.h"

#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/command.h"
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
    if (outcome == OUTCOME_NR)
        return;
    struct breakdown_labels labels = {.business_type = e->business_type, .detail = bytes_of(e->counted_as)};
    (void)scoped_name(e->xid, &labels.ns);
    os->count[outcome]++;
    breakdown_count(&os->transactions, labels, outcome, e->elapsed_us - e->created_us,
                    uv_now(os->node->loop));
}

void outcomes_count_call(struct outcomes *os, struct breakdown_labels labels, enum sm_outcome outcome,
                         int64_t took_us)
{
    breakdown_count(&os->calls, labels, outcome - SM_OUTCOME_SUCCESS, took_us, uv_now(os->node->loop));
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
    breakdown_clear(&os->transactions);
    breakdown_clear(&os->calls);
}

static const struct breakdown_names transactions = {
    .counter = "assent_business_transactions_total",
    .counter_help = "Transactions that ended, by txn_namespace, business_type, mode and outcome.",
    .histogram = "assent_business_transaction_seconds",
    .histogram_help = "Time from begin to end, by txn_namespace, business_type and mode.",
    .detail = "mode",
    .outcomes = {[OUTCOME_COMMITTED] = "committed",
                 [OUTCOME_ROLLED_BACK] = "rolled_back",
                 [OUTCOME_GAVE_UP] = "gave_up",
                 [OUTCOME_STOPPED] = "stopped"}};

void outcomes_put_namespaces(const struct outcomes *os, struct text *out)
{
    static const struct breakdown_names calls = {
        .counter = "assent_participant_calls_total",
        .counter_help = "Completed calls, by txn_namespace, business_type, participant and outcome.",
        .histogram = "assent_participant_call_seconds",
        .histogram_help = "Duration of calls, by txn_namespace, business_type and participant.",
        .detail = "participant",
        .outcomes = {"success", "failure", "ongoing", "error"}}; /* in the order of enum sm_outcome */
    breakdown_write(&os->transactions, &transactions, out);
    breakdown_write(&os->calls, &calls, out);
}

void outcomes_put(const struct outcomes *os, struct text *out)
{
    text_cstr(out, "# HELP assent_transactions_ended_total Transactions that ended while this node led.\n"
                   "# TYPE assent_transactions_ended_total counter\n");
    for (int i = 0; i < OUTCOME_NR; i++)
        text_printf(out, "assent_transactions_ended_total{outcome=\"%s\"} %llu\n", transactions.outcomes[i],
                    (unsigned long long)os->count[i]);
}
