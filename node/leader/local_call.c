/* Leader calls that any node serves from its own state: simulated faults, and the check before a move. */
#include "common/codec/bytes.h"
#include "node/leader/fault_call.h"
#include "node/leader/leader_call_private.h"
#include "node/leader/preflight.h"
#include "node/replica/context.h"

typedef void (*describe_fn)(struct node *node, struct codec_writer *w);

static void on_deferred(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    (void)status;
    call_end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
}

/* The read only defers the callback: rules and keys are this node's own, with or without a leader. */
static int respond(struct leader_call *call, describe_fn describe, int status, const char *why)
{
    struct codec_writer w;
    call_set_position(call);
    codec_writer_init(&w);
    codec_list(&w, 3);
    codec_uint(&w, (uint64_t)status);
    if (status == ASSENT_OK)
        describe(call->node, &w);
    else
        codec_nil(&w);
    call_put_text(&w, bytes_of(why));
    call->answer = call_copy_bytes(codec_written(&w));
    codec_writer_close(&w);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_deferred);
    return ASSENT_OK;
}

/* A call that names no node is for the leader. */
static bool is_addressed(const struct leader_call *call, const struct codec_node *args)
{
    return codec_as_uint(codec_at(args, FAULTS_NODE)) != 0 || call->node->role == RAFTLOG_LEADER;
}

int call_list_faults(struct leader_call *call, const struct codec_node *args)
{
    return is_addressed(call, args) ? respond(call, fault_call_describe, ASSENT_OK, "") : ASSENT_NOT_LEADER;
}

int call_replace_faults(struct leader_call *call, const struct codec_node *args)
{
    char why[256] = "";
    if (!is_addressed(call, args))
        return ASSENT_NOT_LEADER;
    const int status = fault_call_replace(call->node, codec_at(args, FAULTS_RULES), why, sizeof why);
    return respond(call, fault_call_describe, status, why);
}

int call_start_preflight(struct leader_call *call, const struct codec_node *args)
{
    return is_addressed(call, args) ? respond(call, preflight_describe, ASSENT_OK, "") : ASSENT_NOT_LEADER;
}
