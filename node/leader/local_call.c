/* Leader calls that any node serves from its own state: simulated faults, and the check before a move. */
#include "common/codec/bytes.h"
#include "node/leader/fault_call.h"
#include "node/leader/leader_call_private.h"
#include "node/leader/preflight.h"
#include "node/replica/context.h"

/* The read only defers the callback: rules and keys are this node's own, with or without a leader. */
static void on_own_state_served(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    (void)status;
    call_end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
}

int call_serve_own_state(struct leader_call *call, const struct codec_node *args)
{
    char why[256] = "";
    struct codec_writer w;
    if (codec_as_uint(codec_at(args, FAULTS_NODE)) == 0 && call->node->role != RAFTLOG_LEADER)
        return ASSENT_NOT_LEADER;
    const int status = call->special == SPECIAL_FAULTS_PUT
                           ? fault_call_replace(call->node, codec_at(args, FAULTS_RULES), why, sizeof why)
                           : ASSENT_OK;
    call_set_position(call);
    codec_writer_init(&w);
    codec_list(&w, 3);
    codec_uint(&w, (uint64_t)status);
    if (call->special == SPECIAL_PREFLIGHT)
        preflight_describe(call->node, &w);
    else if (status == ASSENT_OK)
        fault_call_describe(call->node, &w);
    else
        codec_nil(&w);
    call_put_text(&w, bytes_of(why));
    call->answer = call_copy_bytes(codec_written(&w));
    codec_writer_close(&w);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_own_state_served);
    return ASSENT_OK;
}
