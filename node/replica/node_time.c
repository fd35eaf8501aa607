/* Time: what is due without anybody asking. */
#include "node/replica/node_time.h"
#include "raftlog/raftlog.h"
#include "statemachine/dates.h"

#define TICK_RETRY_MS 100
/* How often an idle leader looks whether the time should be written down, and after what part of the wait for
 * the next limit it is. */
#define KEEP_TIME_MS   5000
#define KEEP_TIME_PART 64
#define WALL_LEAD_US   1000000

static void on_tick(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    (void)status; /* what is still due is armed again */
    (void)result;
    struct node *node = req->data;
    node->tick_pending = false;
    node_arm_due(node);
}

static void propose_tick(struct node *node)
{
    struct codec_writer w;
    struct command_session none = {.kind = SESSION_NONE};
    codec_writer_init(&w);
    command_begin(&w, COMMAND_TICK, &none, 0);
    node->tick.data = node;
    node->tick_pending = raftlog_propose(node->log, &node->tick, codec_written(&w), on_tick) == ASSENT_OK;
    codec_writer_close(&w);
}

/* A tick is due at once if the wall clock has got ahead of what the state expects, and a date depends on it. */
static int64_t find_due_us(struct node *node)
{
    const int64_t due_us = sm_next_due_us(node->sm);
    const int64_t expected_us = sm_wall_us(node->sm) + node_elapsed_us(node) - sm_time_us(node->sm);
    if (due_us == INT64_MAX || node_wall_us(node) - expected_us < WALL_LEAD_US || !node_sm_enter(node))
        return due_us;
    const bool awaits_date = sm_awaits_date(node->sm);
    node_sm_leave(node);
    return awaits_date ? 0 : due_us;
}

static bool may_tick(const struct node *node)
{
    return node->role == RAFTLOG_LEADER && node->ready && node->state <= NODE_DRAINING &&
           !node->tick_pending && !upgrade_holds_commands(&node->upgrade);
}

/* A node that starts again goes on from the newest entry and loses the time since.  While something waits for
 * its time, an entry now and then keeps that loss small. */
static void on_keep_time(uv_timer_t *timer)
{
    struct node *node = timer->data;
    if (node_sm_enter(node)) {
        sm_maintain(node->sm);
        node_sm_leave(node);
    }
    if (!may_tick(node))
        return;
    node_arm_due(node);
    int64_t timer_us = sm_next_due_us(node->sm), work_us = sm_next_work_us(node->sm);
    int64_t next_us = timer_us < work_us ? timer_us : work_us, last_us = sm_time_us(node->sm);
    int64_t since_us = node_elapsed_us(node) - last_us;
    if (next_us != INT64_MAX && since_us >= KEEP_TIME_MS * 900 &&
        since_us >= (next_us - last_us) / KEEP_TIME_PART)
        propose_tick(node);
}

void node_keep_time(struct node *node)
{
    uv_timer_start(&node->keep_timer, on_keep_time, KEEP_TIME_MS, KEEP_TIME_MS);
}

static void on_due(uv_timer_t *timer)
{
    struct node *node = timer->data;
    if (!may_tick(node))
        return;
    int64_t due_us = find_due_us(node);
    if (due_us <= node_elapsed_us(node))
        propose_tick(node);
    node->due_us = INT64_MAX;
    if (due_us <= node_elapsed_us(node) && !node->tick_pending)
        uv_timer_start(&node->due_timer, on_due, TICK_RETRY_MS, 0);
    else
        node_arm_due(node);
}

void node_arm_due(struct node *node)
{
    if (!may_tick(node)) {
        node->due_us = INT64_MAX;
        return;
    }
    int64_t due_us = find_due_us(node), wait_us = due_us - node_elapsed_us(node);
    if (due_us == node->due_us)
        return;
    node->due_us = due_us;
    if (due_us == INT64_MAX)
        uv_timer_stop(&node->due_timer);
    else
        uv_timer_start(&node->due_timer, on_due, wait_us > 0 ? (uint64_t)wait_us / 1000 + 1 : 0, 0);
}

void node_rearm_due(struct node *node)
{
    node->due_us = 0;
    node_arm_due(node);
}
