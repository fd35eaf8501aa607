/* Verifies the branches of a commit one after the other, so that those registered meanwhile are included. */
#include "node/leader/checks/commit_check.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "node/databases/databases.h"
#include "node/executor/format/executor_form.h"
#include "node/replica/context.h"
#include "statemachine/binding.h"

/* For one branch; below what an HTTP request may take. */
#define TIMEOUT_MS 5000u

struct commit_check {
    struct node *node;
    struct proposal *proposal;
    struct databases_request *request;
    struct raftlog_propose rollback;
    bool required;    /* an unreachable database fails the commit */
    bool vouched;     /* the client has seen each prepare succeed */
    bool finishes;    /* the client commits the branches itself */
    bool verifies;    /* the inspection under way can refuse the commit */
    uint32_t next;    /* ordinal of the next branch */
    char branch[256]; /* the one that is inspected, for messages */
};

static void end_check(struct commit_check *check, int status, const char *why)
{
    proposal_resume(check->proposal, status, why);
    free(check);
}

/* As stored. */
static struct assent_bytes get_xid(const struct commit_check *check)
{
    return arg_bytes(proposal_decode(check->proposal), TXN_COMMIT_XID);
}

/* ---- a branch is not prepared ---- */

static void on_rolled_back(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct commit_check *check = req->data;
    (void)result;
    /* The commit itself was not proposed, and may be repeated. */
    end_check(check, status == ASSENT_UNKNOWN_OUTCOME ? ASSENT_NOT_LEADER : status, NULL);
}

/* `why` may be empty. */
static void propose_rollback(struct commit_check *check, const char *why)
{
    struct command_session session = {.kind = SESSION_NONE};
    const struct assent_bytes xid = scoped_name(get_xid(check), &session.ns);
    char reason[sizeof SM_REASON_UNPREPARED + sizeof check->branch + 256];
    struct codec_writer w;
    snprintf(reason, sizeof reason, SM_REASON_UNPREPARED "%s%s%.250s", check->branch, *why != 0 ? ": " : "",
             why);
    codec_writer_init(&w);
    command_begin(&w, COMMAND_TXN_ROLLBACK, &session, TXN_ROLLBACK_REASON + 1);
    codec_text(&w, xid);
    codec_cstr(&w, reason);
    check->rollback.data = check;
    const int status = raftlog_propose(check->node->log, &check->rollback, codec_written(&w), on_rolled_back);
    codec_writer_close(&w);
    node_wake(check->node);
    if (status != ASSENT_OK)
        end_check(check, status, NULL);
}

/* ---- branch by branch ---- */

static void on_inspected(void *data, const struct databases_answer *answer);

/* A client cannot vouch for replication: a prepare also succeeds when its wait for the standby is
 * interrupted, and MariaDB's may not wait at all. */
static bool needs_verification(const struct commit_check *check, const struct sm_work *work)
{
    const size_t scheme = sizeof "xa://" - 1;
    struct sm_binding binding;
    if (!check->vouched)
        return true;
    sm_binding_load(check->node->sm, (struct assent_bytes){work->url.base + scheme, work->url.size - scheme},
                    &binding);
    return binding.synchronous;
}

/* The payload is unsealed.  ASSENT_OK: the branch needs no inspection. */
static int send_inspection(struct commit_check *check, const struct sm_work *work)
{
    struct node *node = check->node;
    check->verifies = needs_verification(check, work);
    if (check->finishes && databases_needs_marker(work))
        check->request = databases_mark(node->databases, work, TIMEOUT_MS, on_inspected, check);
    else if (check->verifies)
        check->request = databases_inspect(node->databases, work, TIMEOUT_MS, on_inspected, check);
    else
        return ASSENT_OK;
    if (check->request == NULL)
        return ASSENT_NOMEM;
    snprintf(check->branch, sizeof check->branch, "branch %.*s at %.*s", (int)work->branch.size,
             (const char *)work->branch.base, (int)work->url.size, (const char *)work->url.base);
    return PROPOSAL_WAITS;
}

static int inspect_branch(struct commit_check *check, struct sm_work *work)
{
    uint8_t *payload = malloc(work->payload.size + 1);
    if (payload == NULL)
        return ASSENT_NOMEM;
    struct assent_bytes ns;
    (void)sm_work_xid(work, &ns);
    /* Without its key, the inspection fails like one of an unreachable database. */
    (void)call_unseal(check->node->seal, ns, &work->payload, payload, NULL, 0);
    const int status = send_inspection(check, work);
    free(payload);
    return status;
}

/* Begin with the next branch at a database.  ASSENT_OK: nothing is left to verify. */
static int inspect_next(struct commit_check *check)
{
    struct node *node = check->node;
    struct sm_work_cursor cursor = {.size = 0};
    struct sm_work work;
    const struct assent_bytes xid = get_xid(check);
    int status = ASSENT_OK;
    if (node->databases == NULL)
        return ASSENT_SHUTDOWN;
    if (!node->ready) /* else it leads, so no snapshot replaces the state while it is read */
        return ASSENT_NOT_LEADER;
    if (sm_awaits_commit(node->sm, xid)) {
        sm_work_begin(node->sm, &cursor);
        while (status == ASSENT_OK && sm_work_of_branch(node->sm, &cursor, xid, check->next++, &work))
            if (database_url(work.url))
                status = inspect_branch(check, &work);
        sm_work_end(node->sm, &cursor);
    }
    return status;
}

static void on_inspected(void *data, const struct databases_answer *answer)
{
    struct commit_check *check = data;
    check->request = NULL;
    const bool answered = answer->outcome == SM_OUTCOME_SUCCESS;
    if (check->verifies && !answered && (check->required || answer->unproven)) {
        char detail[sizeof check->branch + DATABASES_ERROR_BYTES_MAX + 64];
        snprintf(detail, sizeof detail, "cannot verify that %s is prepared: %s", check->branch,
                 answer->error);
        end_check(check, ASSENT_BUSY, detail);
    } else if (check->verifies && answered && !databases_can_commit(answer->evidence)) {
        propose_rollback(check, answer->evidence == DATABASES_UNFINISHABLE ? answer->error : "");
    } else {
        const int status = inspect_next(check);
        if (status != PROPOSAL_WAITS)
            end_check(check, status, NULL);
    }
}

int commit_check_run(struct proposal *p)
{
    if (sm_resources_tag(p->node->sm) == 0)
        return ASSENT_OK;
    const struct command *command = proposal_decode(p);
    struct commit_check *check = p->state = malloc(sizeof *check);
    if (check == NULL)
        return ASSENT_NOMEM;
    *check = (struct commit_check){.node = p->node,
                                   .proposal = p,
                                   .required = !arg_bool(command, TXN_COMMIT_PREPARED, true),
                                   .vouched = arg_bool(command, TXN_COMMIT_PREPARED, false),
                                   .finishes = arg_uint(command, TXN_COMMIT_FINISH_MS, 0) > 0};
    const int status = inspect_next(check);
    if (status != PROPOSAL_WAITS)
        free(check);
    return status;
}

void commit_check_cancel(struct proposal *p)
{
    struct commit_check *check = p->state;
    databases_drop(check->request);
    free(check);
}
