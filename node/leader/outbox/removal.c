/* Retires the tables of a resource one after the other, before its removal is proposed.  If that is refused,
 * the relay claims them again. */
#include "node/leader/outbox/removal.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/codec/commands/admin.h"
#include "node/leader/outbox/relay_private.h"
#include "node/replica/context.h"

struct removal {
    struct relay_job job; /* the first member */
    struct proposal *proposal;
    struct outbox_table table;
};

static void end_wait(struct removal *removal, int status, const char *why)
{
    proposal_resume(removal->proposal, status, why);
    free(removal);
}

static void cancel_removal(struct relay_job *job)
{
    end_wait((struct removal *)job, ASSENT_SHUTDOWN, NULL);
}

static void on_released(void *data, const struct databases_answer *answer);
static void retry_release(struct relay_job *job);

static int release_table(struct removal *removal, const struct sm_outbox *stored)
{
    struct relay *relay = removal->proposal->node->relay;
    outbox_table_init(&removal->table, stored);
    if (!relay_defer_release(relay, stored->resource, &removal->job, retry_release)) {
        removal->job.request = outbox_table_run(relay->node->databases, &removal->table, OUTBOX_RELEASE, NULL,
                                                0, on_released, removal);
        if (removal->job.request == NULL)
            return ASSENT_NOMEM;
    }
    LIST_INSERT_HEAD(&relay->jobs, &removal->job, link);
    relay_schedule(relay);
    return PROPOSAL_WAITS;
}

static void retry_release(struct relay_job *job)
{
    struct removal *removal = (struct removal *)job;
    const struct sm_outbox stored = removal->table.stored;
    LIST_REMOVE(job, link);
    const int status = release_table(removal, &stored);
    if (status != PROPOSAL_WAITS)
        end_wait(removal, status, NULL);
}

static int release_next_table(struct removal *removal)
{
    struct proposal *p = removal->proposal;
    struct sm_outbox next = removal->table.stored;
    if (!p->node->ready)
        return ASSENT_NO_LEADER;
    return sm_outbox_next_removed(p->node->sm, proposal_decode(p), &next) ? release_table(removal, &next)
                                                                          : ASSENT_OK;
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
        status = release_next_table(removal);
    if (status != PROPOSAL_WAITS)
        end_wait(removal, status, status == ASSENT_CONFLICT ? message : NULL);
}

int outbox_retire_tables(struct proposal *p)
{
    struct removal *removal = malloc(sizeof *removal);
    if (removal == NULL)
        return ASSENT_NOMEM;
    *removal = (struct removal){.job.cancel = cancel_removal, .proposal = p};
    const int status = release_next_table(removal);
    if (status != PROPOSAL_WAITS) {
        free(removal);
        return status;
    }
    p->node->relay->removals++;
    proposal_watch_end(p);
    return status;
}

bool outbox_end_removal(struct proposal *p, int, struct assent_bytes)
{
    relay_end_removal(p->node->relay, arg_bytes(proposal_decode(p), RESOURCE_REMOVE_RESOURCE));
    return false;
}
