/* Waits until a development node is idle, and skips its time.
 *
 *     nothing is due or in flight --> scan the outbox tables --> idle --> skip to the next deadline
 *            ^-------- a table had work, or a command was applied --'                |
 *            '-----------------------------------------------------------------------' */
#include "node/leader/development/private.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/commands/all.h"
#include "common/codec/text.h"
#include "node/executor/executor.h"
#include "node/leader/outbox/testing.h"
#include "node/replica/node_time.h"
#include "statemachine/development.h"

/* A library queues the conclusion of a transaction for 20 ms, after the application has gone on.  But the
 * test may also keep that transaction open. */
static constexpr uint64_t CONCLUSION_MS = 250;
/* A call keeps failing if so many repetitions fail too, or if they do not come within so much time. */
static constexpr uint32_t REPETITIONS_MAX = 4;
static constexpr uint64_t REPEATED_US_MAX = 60'000'000;
/* Tokens follow the elapsed time, and JSON readers keep no larger number. */
static constexpr int64_t ELAPSED_US_MAX = INT64_C(1) << 53;

static int propose_tick(struct development *dev)
{
    static const struct command_session none = {.kind = SESSION_NONE};
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, COMMAND_TICK, &none, 0);
    return jobs_propose(dev, &w);
}

/* A call stays due until its outcome is applied. */
static bool is_quiet(struct node *node)
{
    struct raftlog_status status;
    raftlog_status(node->log, &status);
    return status.applied_index == status.last_index && executor_drained(node->executor) &&
           MIN(sm_next_due_us(node->sm), sm_next_work_us(node->sm)) > node_elapsed_us(node);
}

static bool is_idle(struct development *dev, struct job *job)
{
    struct node *node = dev->node;
    struct idle *idle = &job->idle;
    if (idle->grace_ms == 0)
        idle->grace_ms = MIN(uv_now(node->loop) + CONCLUSION_MS, job->until_ms);
    if (!is_quiet(node)) {
        (void)snprintf(job->why, sizeof job->why, "commands or calls keep coming");
        idle->is_scanning = false;
        return false;
    }
    if (uv_now(node->loop) < idle->grace_ms && sm_awaits_conclusion(node->sm)) {
        jobs_wake_at(dev, idle->grace_ms);
        return false;
    }
    for (;;) { /* at most twice, since a new scan is running or clean */
        if (!idle->is_scanning)
            relay_begin_scan(node->relay);
        idle->index = idle->is_scanning ? idle->index : node->applied_index;
        const enum relay_scan scan = relay_check_scan(node->relay, job->why, sizeof job->why);
        idle->is_scanning = scan == RELAY_SCAN_RUNNING;
        if (idle->is_scanning || (scan == RELAY_SCAN_CLEAN && idle->index == node->applied_index))
            return !idle->is_scanning;
    }
}

static void describe_wait(void *data, const struct sm_wait *wait)
{
    struct job *job = data;
    if (wait->call == nullptr || wait->reason == SM_WAIT_DELAY)
        return;
    const struct assent_bytes xid = sm_work_xid(wait->call, nullptr);
    const struct assent_bytes target = text_cut(wait->target, TARGET_BYTES_MAX);
    const struct assent_bytes error = text_cut(wait->error, TARGET_BYTES_MAX);
    (void)snprintf(job->why, sizeof job->why, "the %s of %.*s %s %.*s%s%.*s", sm_op_name(wait->call->op),
                   (int)xid.size, (const char *)xid.base,
                   wait->reason == SM_WAIT_RESPONSE ? "waits for the response of"
                   : wait->reason == SM_WAIT_PAUSE  ? "is paused at"
                                                    : "waits to call",
                   (int)target.size, (const char *)target.base, error.size > 0 ? "; its last error: " : "",
                   (int)error.size, error.size > 0 ? (const char *)error.base : "");
}

/* Name the oldest call that is due, if there is one. */
static int fail_overdue(struct node *node, struct job *job)
{
    struct sm_work_cursor cursor = {.size = 0};
    struct sm_work work;
    uint8_t xid[STORED_XID_BYTES_MAX];
    size_t size = 0;
    uint32_t budget = 1000;
    char cause[sizeof job->why];
    sm_work_begin(node->sm, &cursor);
    if (sm_work_next(node->sm, &cursor, node_elapsed_us(node), &work))
        memcpy(xid, work.xid.base, size = work.xid.size);
    sm_work_end(node->sm, &cursor);
    if (size > 0)
        executor_find_waits(node->executor, (struct assent_bytes){xid, size}, &budget, describe_wait, job);
    memcpy(cause, job->why, sizeof cause);
    (void)snprintf(job->why, sizeof job->why, "the node is not idle after %llu ms: %.*s",
                   (unsigned long long)job->timeout_ms, (int)sizeof cause - 64, cause);
    return ASSENT_CONFLICT;
}

static int skip_to_deadline(struct development *dev, struct job *job)
{
    struct node *node = dev->node;
    const int64_t now_us = node_elapsed_us(node), skipped_us = raftlog_get_wall_lead_us(node->log);
    if ((uint64_t)skipped_us + job->left_us > DEVELOPMENT_SKIP_MS_MAX * 1000) {
        (void)snprintf(job->why, sizeof job->why, "at most 40 years can be skipped between two resets");
        return ASSENT_LIMIT;
    }
    if (now_us + (int64_t)job->left_us > ELAPSED_US_MAX) {
        (void)snprintf(job->why, sizeof job->why, "this node has skipped two centuries; start a new one");
        return ASSENT_LIMIT;
    }
    const int64_t step_us = MIN((int64_t)job->left_us, MAX(sm_find_deadline_us(node->sm) - now_us, 0));
    job->left_us -= (uint64_t)step_us;
    job->until_ms = uv_now(node->loop) + job->timeout_ms;
    raftlog_time_from(node->log, node_elapsed_us(node) + step_us);
    raftlog_set_wall_lead(node->log, skipped_us + step_us);
    node_rearm_due(node);
    return propose_tick(dev); /* it records the time, and wakes the executor */
}

/* Refuse to go on if a call keeps failing.  Otherwise extend a job that would end until the next attempt. */
static int check_failures(struct node *node, struct job *job)
{
    struct idle *idle = &job->idle;
    const struct failure failure = failures_find_worst(node, job->why, sizeof job->why);
    if (idle->least_failures == 0 || failure.count < idle->least_failures)
        idle->least_failures = failure.count;
    if (failure.count == 0)
        return ASSENT_OK;
    if (failure.count - idle->least_failures >= REPETITIONS_MAX)
        return ASSENT_CONFLICT;
    if (job->left_us == 0) {
        job->left_us = (uint64_t)MAX(failure.due_us - node_elapsed_us(node), 1);
        idle->repeated_us += job->left_us;
    }
    return idle->repeated_us <= REPEATED_US_MAX ? ASSENT_OK : ASSENT_CONFLICT;
}

int idle_continue(struct development *dev, struct job *job)
{
    if (is_idle(dev, job)) {
        const int status = job->idle.reports_failures ? check_failures(dev->node, job) : ASSENT_OK;
        return status != ASSENT_OK || job->left_us == 0 ? status : skip_to_deadline(dev, job);
    }
    if (uv_now(dev->node->loop) >= job->until_ms)
        return fail_overdue(dev->node, job);
    jobs_wake_at(dev, job->until_ms);
    return JOB_WAITS;
}
