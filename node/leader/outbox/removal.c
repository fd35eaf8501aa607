/* Retires the tables of a resource one after the other, then proposes its removal.  If that is refused, the
 * relay claims them again. */
#include "node/leader/outbox/removal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "node/leader/checks/commit_check.h"
#include "node/leader/checks/proposal.h"
#include "node/leader/outbox/relay_private.h"
#include "node/replica/context.h"

struct removal {
    struct relay_job job; /* the first member */
    struct node *node;
    struct wrapped_proposal proposal;
    struct outbox_table table;
    size_t size;
    uint8_t command[];
};

static void finish_removal(struct removal *removal, int status, struct assent_bytes result)
{
    relay_end_removal(removal->node->relay, removal->table.stored.resource);
    proposal_finish(&removal->proposal, status, result);
    free(removal);
}

static void cancel_removal(struct relay_job *job)
{
    finish_removal((struct removal *)job, ASSENT_SHUTDOWN, bytes_of(""));
}

static void on_applied(struct raftlog_propose *propose, int status, struct assent_bytes result)
{
    finish_removal(propose->data, status, result);
}

static void on_released(void *data, const struct databases_answer *answer);
static void retry_release(struct relay_job *job);

static int release_table(struct removal *removal, const struct sm_outbox *stored)
{
    struct relay *relay = removal->node->relay;
    outbox_table_init(&removal->table, stored);
    if (!relay_defer_release(relay, stored->resource, &removal->job, retry_release)) {
        removal->job.request = outbox_table_run(removal->node->databases, &removal->table, OUTBOX_RELEASE,
                                                NULL, 0, on_released, removal);
        if (removal->job.request == NULL)
            return ASSENT_NOMEM;
    }
    LIST_INSERT_HEAD(&relay->jobs, &removal->job, link);
    relay_schedule(relay);
    return ASSENT_OK;
}

static void retry_release(struct relay_job *job)
{
    struct removal *removal = (struct removal *)job;
    const struct sm_outbox stored = removal->table.stored;
    LIST_REMOVE(job, link);
    const int status = release_table(removal, &stored);
    if (status != ASSENT_OK)
        finish_removal(removal, status, bytes_of(""));
}

static int continue_removal(struct removal *removal)
{
    struct node *node = removal->node;
    const struct assent_bytes command = {removal->command, removal->size};
    struct sm_outbox next = removal->table.stored;
    if (!node->ready)
        return ASSENT_NO_LEADER;
    if (sm_outbox_next_removed(node->sm, command, &next))
        return release_table(removal, &next);
    const int status = commit_check_propose(node, &removal->proposal.inner, command, on_applied);
    node_wake(node);
    return status;
}

static void on_released(void *data, const struct databases_answer *answer)
{
    struct removal *removal = data;
    char message[2 * OUTBOX_ERROR_BYTES] = "";
    int status = ASSENT_CONFLICT;
    removal->job.request = NULL;
    LIST_REMOVE(&removal->job, link);
    if (answer->rows > 0 || (answer->outcome != SM_OUTCOME_SUCCESS && !answer->no_table))
        (void)snprintf(message, sizeof message, "its table %s %s%.400s; `force` removes it all the same",
                       removal->table.name, answer->rows > 0 ? "still has rows" : "cannot be retired: ",
                       answer->rows > 0 ? "" : relay_describe_release(answer));
    else
        status = continue_removal(removal);
    if (status != ASSENT_OK)
        finish_removal(removal, status, bytes_of(message));
}

int outbox_removal_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                           raftlog_propose_cb cb)
{
    if (command_type(command) != COMMAND_RESOURCE_REMOVE || node->role != RAFTLOG_LEADER ||
        node->relay->closed)
        return commit_check_propose(node, req, command, cb);
    if (!node->ready) /* its state may lack the outbox */
        return ASSENT_NO_LEADER;
    struct sm_outbox stored = {.cluster = 0};
    if (!sm_outbox_next_removed(node->sm, command, &stored))
        return commit_check_propose(node, req, command, cb);
    struct removal *removal = malloc(sizeof *removal + command.size);
    if (removal == NULL)
        return ASSENT_NOMEM;
    *removal = (struct removal){.job.cancel = cancel_removal,
                                .node = node,
                                .proposal = proposal_wrap(req, cb, removal),
                                .size = command.size};
    memcpy(removal->command, command.base, command.size);
    const int status = release_table(removal, &stored);
    if (status == ASSENT_OK)
        node->relay->removals++;
    else
        free(removal);
    return status;
}
