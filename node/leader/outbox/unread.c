/* Reads the tables one after the other until one has the row, and then watches the state. */
#include "node/leader/outbox/unread.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/process.h"
#include "node/leader/outbox/relay_private.h"
#include "node/replica/context.h"

/* The relay is woken, so a ready row takes a few milliseconds.  The wait stays below a request's timeout. */
static constexpr uint64_t PAUSE_MS = 5;
static constexpr uint64_t WAIT_MS = 2000;

static constexpr uint32_t XID_FIELD = 0;
static_assert(ACKNOWLEDGE_XID == XID_FIELD && MESSAGE_CANCEL_XID == XID_FIELD &&
                  TXN_ROLLBACK_XID == XID_FIELD && TXN_ACT_XID == XID_FIELD &&
                  PROCESS_SIGNAL_XID == XID_FIELD && PROCESS_CANCEL_XID == XID_FIELD,
              "the xid has one position in these commands");

struct row_wait {
    struct relay_job job; /* the first member */
    struct node *node;
    outbox_wait_cb cb;
    void *data;
    struct outbox_table table; /* the one that was read last */
    uint64_t until_ms;
    bool needs_leader;                /* it ends when this node no longer leads */
    bool is_process;                  /* `xid` is its id, and not that of a row */
    char why[2 * OUTBOX_ERROR_BYTES]; /* the reason for BUSY; empty: there is none so far */
    char xid[ASSENT_XID_BYTES_MAX + 1];
};

static void end_wait(struct row_wait *wait, int status)
{
    wait->cb(wait->data, status, status == ASSENT_BUSY && wait->why[0] != 0 ? wait->why : NULL);
    free(wait);
}

static void cancel_wait(struct relay_job *job)
{
    end_wait((struct row_wait *)job, ASSENT_SHUTDOWN);
}

static bool is_in_state(struct node *node, const struct sm_outbox *outbox, struct assent_bytes xid)
{
    if (!node_sm_enter(node))
        return false;
    const bool is_there = sm_outbox_check_message(node->sm, outbox, xid, 0) != SM_MESSAGE_ABSENT;
    node_sm_leave(node);
    return is_there;
}

/* ASSENT_NOT_FOUND: the namespace has no further table. */
static int find_next_table(struct node *node, struct sm_outbox *outbox)
{
    if (!node_sm_enter(node))
        return ASSENT_BUSY;
    const bool is_found = sm_outbox_next_of(node->sm, outbox);
    node_sm_leave(node);
    return is_found ? ASSENT_OK : ASSENT_NOT_FOUND;
}

/* End the wait if the state has the xid by now, or if `is_over`.  False: it goes on. */
static bool conclude_wait(struct row_wait *wait, bool is_over)
{
    struct node *node = wait->node;
    /* A node that no longer leads passes the command on too, and the next row refuses it. */
    const bool passes =
        (wait->needs_leader && !node->ready) || is_in_state(node, &wait->table.stored, bytes_of(wait->xid));
    if (!passes && !is_over)
        return false;
    LIST_REMOVE(&wait->job, link);
    end_wait(wait, passes || wait->why[0] == 0 ? ASSENT_OK : ASSENT_BUSY);
    return true;
}

static void poll_state(struct relay_job *job)
{
    struct row_wait *wait = (struct row_wait *)job;
    struct node *node = wait->node;
    if (conclude_wait(wait, uv_now(node->loop) >= wait->until_ms))
        return;
    struct relay_table *t = relay_find_table(node->relay, &wait->table.stored);
    if (t != NULL)
        relay_wake(t);
    job->resume_ms = uv_now(node->loop) + PAUSE_MS;
    relay_schedule(node->relay);
}

static void on_row_read(void *data, const struct databases_answer *answer);

static bool read_row(struct row_wait *wait, const struct sm_outbox *stored)
{
    char key[sizeof OUTBOX_PROCESS_PREFIX + sizeof wait->xid];
    (void)snprintf(key, sizeof key, "%s%s", wait->is_process ? OUTBOX_PROCESS_PREFIX : "", wait->xid);
    const struct assent_bytes arg = bytes_of(key);
    outbox_table_init(&wait->table, stored);
    wait->job.request =
        outbox_table_run(wait->node->databases, &wait->table,
                         wait->is_process ? OUTBOX_FIND_START : OUTBOX_LOOKUP, &arg, 1, on_row_read, wait);
    return wait->job.request != NULL;
}

static void note_reason(struct row_wait *wait, const char *reason, const char *detail)
{
    (void)snprintf(wait->why, sizeof wait->why, "%s (resource %s)%s%.400s", reason,
                   wait->table.stored.resource, *detail != 0 ? ": " : "", detail);
}

static void read_next_table(struct row_wait *wait)
{
    struct sm_outbox next = wait->table.stored;
    if (conclude_wait(wait, false))
        return;
    const int status = find_next_table(wait->node, &next);
    if (status == ASSENT_NOT_FOUND) {
        (void)conclude_wait(wait, true);
    } else if (status != ASSENT_OK || !read_row(wait, &next)) {
        LIST_REMOVE(&wait->job, link);
        end_wait(wait, status != ASSENT_OK ? status : ASSENT_NOMEM);
    }
}

/* OUTBOX_FIND_START passes over submitted rows, which a restored cluster first has to take back. */
static bool may_miss_start(const struct row_wait *wait)
{
    const struct relay_table *t = relay_find_table(wait->node->relay, &wait->table.stored);
    return wait->is_process && wait->node->ready && wait->table.stored.restored_us != 0 &&
           (t == NULL || !t->has_counts);
}

static void on_row_read(void *data, const struct databases_answer *answer)
{
    struct row_wait *wait = data;
    const char *state = outbox_get_text(answer, 0, 0);
    const bool is_read = answer->outcome == SM_OUTCOME_SUCCESS;
    wait->job.request = NULL;
    if (strcmp(state, outbox_state_name(OUTBOX_PARKED)) == 0) {
        note_reason(wait, "its outbox row is parked until an operator corrects it", "");
        (void)conclude_wait(wait, true);
    } else if (*state != 0 || answer->outcome == SM_OUTCOME_ONGOING) {
        note_reason(wait, "its outbox row has not become a transaction yet", "");
        poll_state(&wait->job);
    } else {
        if (is_read ? answer->rows == 0 || may_miss_start(wait) : !answer->no_table)
            note_reason(wait, "it may be a row of an outbox table that cannot be read",
                        is_read ? "this cluster has not claimed the table" : answer->error);
        read_next_table(wait);
    }
}

/* A restored cluster registers such a table only when the operator has ended the restore. */
static bool has_forgotten_table(const struct relay *relay, struct assent_bytes ns)
{
    const struct relay_table *t;
    LIST_FOREACH (t, &relay->tables, link)
        if (t->found && bytes_equal(bytes_of(t->table.stored.ns), ns))
            return true;
    return false;
}

/* Returns as a check does.  `plan` has the fields that say who waits, and for what kind of row. */
static int start_wait(const struct row_wait *plan, struct assent_bytes ns, struct assent_bytes stored_xid,
                      const char **why)
{
    struct node *node = plan->node;
    const struct assent_bytes xid = scoped_name(stored_xid, NULL);
    struct sm_outbox first = {.cluster = 0};
    (void)snprintf(first.ns, sizeof first.ns, "%.*s", (int)ns.size, ns.size > 0 ? (const char *)ns.base : "");
    if (is_in_state(node, &first, xid))
        return ASSENT_OK;
    if (has_forgotten_table(node->relay, ns)) {
        *why = "it may be a row of an outbox table that the restored cluster does not read yet";
        return ASSENT_BUSY;
    }
    const int status = find_next_table(node, &first);
    if (status != ASSENT_OK)
        return status == ASSENT_NOT_FOUND ? ASSENT_OK : status;
    struct row_wait *wait = malloc(sizeof *wait);
    if (wait == NULL)
        return ASSENT_NOMEM;
    *wait = *plan;
    wait->job = (struct relay_job){.resume = poll_state, .cancel = cancel_wait};
    wait->until_ms = uv_now(node->loop) + WAIT_MS;
    (void)snprintf(wait->xid, sizeof wait->xid, "%.*s", (int)xid.size, (const char *)xid.base);
    if (!read_row(wait, &first)) {
        free(wait);
        return ASSENT_NOMEM;
    }
    LIST_INSERT_HEAD(&node->relay->jobs, &wait->job, link);
    return PROPOSAL_WAITS;
}

static void resume_proposal(void *data, int status, const char *why)
{
    proposal_resume(data, status, why);
}

int outbox_await_row(struct proposal *p)
{
    const struct command *command = proposal_decode(p);
    const struct row_wait plan = {.node = p->node,
                                  .cb = resume_proposal,
                                  .data = p,
                                  .needs_leader = true,
                                  .is_process = command->type == COMMAND_PROCESS_SIGNAL ||
                                                command->type == COMMAND_PROCESS_CANCEL};
    return start_wait(&plan, command->session.ns, arg_bytes(command, XID_FIELD), &p->why);
}

int outbox_await_start(struct node *node, const struct command *query, outbox_wait_cb cb, void *data,
                       const char **why)
{
    const struct row_wait plan = {.node = node, .cb = cb, .data = data, .is_process = true};
    return start_wait(&plan, query->session.ns, arg_bytes(query, QUERY_PROCESS_XID), why);
}
