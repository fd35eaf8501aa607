/* Leader calls that report what only the leader knows: its calls to participants, and its used capacity. */
#include "node/executor/executor.h"
#include "node/leader/leader_call_private.h"
#include "node/leader/orphans.h"
#include "node/replica/context.h"
#include "node/telemetry/utilization.h"

static void count_participant(void *data, const struct executor_participant *p)
{
    (void)p;
    *(uint32_t *)data += 1;
}

static void put_participant(void *data, const struct executor_participant *p)
{
    struct codec_writer *w = data;
    codec_map(w, 10);
    codec_pair_text(w, "participant", p->name);
    codec_pair_cstr(w, "breaker", p->breaker);
    codec_pair_uint(w, "calls", p->calls);
    codec_pair_uint(w, "failures", p->failures);
    codec_pair_uint(w, "recentUs", p->recent_us);
    codec_pair_uint(w, "longestUs", p->longest_us);
    codec_pair_uint(w, "idleMs", p->idle_ms);
    codec_pair_uint(w, "inFlight", p->in_flight);
    codec_pair_uint(w, "queued", p->queued);
    codec_cstr(w, "openPaths");
    codec_list(w, p->open_paths_n);
    for (uint32_t i = 0; i < p->open_paths_n; i++)
        codec_text(w, p->open_paths[i]);
}

static void write_participants(struct node *node, struct codec_writer *w)
{
    uint32_t n = 0;
    call_open_result(w, 3);
    codec_pair_uint(w, "nodeId", node->config->id);
    codec_pair_uint(w, "orphans", node->orphans->metrics.orphans);
    codec_cstr(w, "participants");
    executor_participants(node->executor, count_participant, &n);
    codec_list(w, n);
    executor_participants(node->executor, put_participant, w);
}

static void write_capacity(struct node *node, struct codec_writer *w)
{
    call_open_result(w, UTILIZATION_RESULT_PAIRS);
    utilization_write_result(node->utilization, w);
}

static void (*const writers[])(struct node *node, struct codec_writer *w) = {
    [SPECIAL_PARTICIPANTS] = write_participants, [SPECIAL_CAPACITY] = write_capacity};

static void on_confirmed(struct raftlog_read *req, int status)
{
    struct leader_call *call = req->data;
    struct codec_writer w;
    if (status != ASSENT_OK) {
        call_fail(call, status, NULL);
        return;
    }
    call_set_position(call);
    codec_writer_init(&w);
    writers[call->special](call->node, &w);
    call_finish(call, &w);
}

/* A deposed leader would report an idle cluster, so leadership is confirmed first. */
int call_start_status(struct leader_call *call, const struct codec_node *args)
{
    (void)args;
    call->wait.read.data = call;
    return raftlog_read(call->node->log, &call->wait.read, on_confirmed);
}
