/* Leader calls that the library of a service makes in the background. */
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/executor/executor.h"
#include "node/leader/leader_call_private.h"
#include "node/leader/resources/pruning.h"
#include "node/replica/context.h"

static void on_state_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    struct prune_order order;
    struct codec_writer w;
    const char *why = NULL;
    if (status == ASSENT_OK)
        status = pruning_plan_order(call->node, PRUNING_AGE_S_DEFAULT, &order, &why);
    if (status != ASSENT_OK) {
        call_fail(call, status, why);
        return;
    }
    call_set_position(call);
    codec_writer_init(&w);
    call_open_result(&w, 1);
    codec_pair_uint(&w, "olderThanMs", order.age_s * 1000);
    call_finish(call, &w);
}

int call_start_prune_age(struct leader_call *call, const struct codec_node *args)
{
    (void)args;
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_state_current);
    return ASSENT_OK;
}

static void on_probed(void *data, struct assent_bytes service, const char *error)
{
    struct leader_call *call = data;
    struct codec_writer w;
    char text[ASSENT_NAME_BYTES_MAX + 1];
    text_clean(text, sizeof text, service);
    call_set_position(call);
    codec_writer_init(&w);
    call_open_result(&w, 2);
    codec_pair_cstr(&w, "service", text);
    codec_pair_cstr(&w, "error", error != NULL ? error : "");
    call_finish(call, &w);
}

int call_start_probe(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes url = codec_as_bytes(codec_at(args, 0));
    if (node_is_isolated(call->node)) {
        call->why = "this cluster is an isolated copy and calls no service";
        return ASSENT_CONFLICT;
    }
    const int status = executor_probe_service(call->node->executor, url, on_probed, call);
    if (status == ASSENT_INVALID)
        call->why = "url: it must begin with http:// or https://, and have no query";
    return status;
}
