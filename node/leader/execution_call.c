/* Proposes the execution of a business type, with the leader's verdict on its data. */
#include "node/leader/checks/business_check.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

#define CHECKS_MAX 3

static void on_executed(struct raftlog_propose *req, int status, struct assent_bytes result);

/* Propose `call->execution` with the verdict on its data; frees it unless that succeeds. */
static int propose_execution(struct leader_call *call)
{
    struct node *node = call->node;
    struct codec_writer checked;
    int status = ASSENT_OK;
    codec_writer_init(&checked);
    call->checks++;
    if (node_sm_enter(node)) {
        status = business_check_command(node->sm, node->seal, call->execution, &checked, &call->why);
        node_sm_leave(node);
    }
    memset(&call->wait, 0, sizeof call->wait);
    call->wait.propose.data = call;
    if (status == ASSENT_OK)
        status = throttle_propose(
            node, &call->wait.propose,
            codec_written(&checked).size > 0 ? codec_written(&checked) : call->execution, on_executed);
    codec_writer_close(&checked);
    if (status != ASSENT_OK)
        free((void *)call->execution.base);
    return status;
}

/* BUSY: an entry before it has changed the type. */
static void on_executed(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct leader_call *call = req->data;
    struct codec_arena arena;
    struct result decoded;
    codec_arena_init(&arena);
    bool outdated =
        status == ASSENT_OK && result_decode(&arena, result, &decoded) && decoded.code == ASSENT_BUSY;
    codec_arena_close(&arena);
    if (!outdated || call->checks == CHECKS_MAX) {
        free((void *)call->execution.base);
        call_on_proposed(req, status, result);
    } else if ((status = propose_execution(call)) != ASSENT_OK) {
        call_fail(call, status, call->why);
    }
}

int call_start_execution(struct leader_call *call, struct assent_bytes bytes)
{
    call->execution = (struct assent_bytes){call_copy_bytes(bytes).base, bytes.size};
    call->checks = 0;
    return propose_execution(call);
}
