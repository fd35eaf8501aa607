/* The reset of a development node.  It keeps the cluster's identity, so clients and their connections go on.
 *
 *     DRAINING   no call and no round of the relay begins; those under way end
 *     EMPTYING   one outbox table after the other
 *     WIPING     the state, by one command */
#include "node/leader/development/private.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/all.h"
#include "common/codec/commands/test_wipe.h"
#include "node/executor/executor.h"
#include "node/leader/outbox/testing.h"

/* A callback that is cut off may still write to the database of the next test. */
static constexpr uint64_t DRAIN_MS = 1000;

int reset_propose_wipe(struct development *dev)
{
    static const struct command_session none = {.kind = SESSION_NONE};
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, COMMAND_TEST_WIPE, &none, TEST_WIPE_DEVELOPMENT + 1);
    codec_bool(&w, true);
    return jobs_propose(dev, &w);
}

/* A test suite may have dropped its database.  A sender registers the table again. */
static int propose_unregistration(struct development *dev, const struct sm_outbox *outbox)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of(outbox->ns)};
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, COMMAND_OUTBOX_REGISTER, &session, OUTBOX_REGISTER_IDENTITY + 1);
    codec_cstr(&w, outbox->resource);
    codec_cstr(&w, "");
    return jobs_propose(dev, &w);
}

static void on_emptied(void *data, const struct databases_answer *answer)
{
    struct job *job = data;
    struct reset *reset = &job->reset;
    reset->request = nullptr;
    reset->is_table_gone = answer->no_table || answer->is_other_database;
    reset->has_failed = answer->outcome != SM_OUTCOME_SUCCESS && !reset->is_table_gone;
    if (reset->has_failed)
        (void)snprintf(job->why, sizeof job->why, "the outbox table of %s cannot be emptied: %s",
                       reset->table.stored.resource, answer->error);
}

/* ASSENT_OK: none is left. */
static int empty_next_table(struct development *dev, struct job *job)
{
    struct node *node = dev->node;
    struct reset *reset = &job->reset;
    struct sm_outbox outbox = reset->table.stored;
    struct sm_resource resource;
    if (reset->request != nullptr)
        return JOB_WAITS;
    if (reset->has_failed)
        return ASSENT_CONFLICT;
    if (reset->is_table_gone) {
        reset->is_table_gone = false;
        return propose_unregistration(dev, &outbox);
    }
    if (!sm_outbox_next(node->sm, &outbox))
        return ASSENT_OK;
    outbox_table_init(&reset->table, &outbox);
    if (!sm_resource(node->sm, bytes_of(outbox.resource), &resource))
        return propose_unregistration(dev, &outbox);
    reset->request =
        outbox_table_run(node->databases, &reset->table, OUTBOX_EMPTY, nullptr, 0, on_emptied, job);
    return reset->request != nullptr ? JOB_WAITS : ASSENT_NOMEM;
}

static bool has_drained(struct development *dev, const struct reset *reset)
{
    struct node *node = dev->node;
    if (uv_now(node->loop) < reset->drain_ms && !executor_drained(node->executor)) {
        jobs_wake_at(dev, reset->drain_ms);
        return false;
    }
    return !relay_has_rounds(node->relay);
}

int reset_continue(struct development *dev, struct job *job)
{
    struct node *node = dev->node;
    struct reset *reset = &job->reset;
    if (reset->stage == RESET_NEW) {
        *reset = (struct reset){.stage = RESET_DRAINING, .drain_ms = uv_now(node->loop) + DRAIN_MS};
        relay_set_paused(node->relay, true);
        executor_drain(node->executor);
    }
    if (reset->stage == RESET_DRAINING) {
        if (!has_drained(dev, reset))
            return JOB_WAITS;
        reset->stage = RESET_EMPTYING;
    }
    if (reset->stage == RESET_EMPTYING) {
        const int status = empty_next_table(dev, job);
        if (status != ASSENT_OK)
            return status;
        reset->stage = RESET_WIPING;
        executor_stop(node->executor);
        raftlog_set_wall_lead(node->log, 0); /* the elapsed time goes on, because tokens must grow */
        return reset_propose_wipe(dev);
    }
    relay_forget_rows(node->relay);
    messages_clear(&dev->messages);
    databases_close_unused(node->databases); /* PostgreSQL drops no database that has a connection */
    return ASSENT_OK;
}

void reset_end(struct development *dev, struct job *job)
{
    struct node *node = dev->node;
    if (job->reset.request != nullptr)
        databases_drop(job->reset.request);
    if (job->reset.stage == RESET_NEW || node_stops(node))
        return;
    relay_set_paused(node->relay, false);
    executor_stop(node->executor);
    executor_start(node->executor);
}
