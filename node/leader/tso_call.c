/* The leader call that issues timestamps. */
#include "assent/clock.h"
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

static void on_tso(struct tso_wait *wait, int status, uint64_t first)
{
    struct leader_call *call = wait->data;
    call->term = wait->term;
    if (status != ASSENT_OK) {
        call_fail(call, status, NULL);
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w);
    call_open_result(&w, 5);
    codec_pair_uint(&w, "timestamp", first);
    codec_pair_uint(&w, "first", first);
    codec_pair_uint(&w, "count", wait->count);
    codec_pair_uint(&w, "physicalMs", assent_tso_physical_ms(first));
    codec_pair_uint(&w, "logical", assent_tso_logical(first));
    call_finish(call, &w);
}

int call_start_tso(struct leader_call *call, const struct codec_node *args)
{
    const struct codec_node *count = codec_at(args, 0);
    const uint64_t n = codec_kind(count) == CODEC_NIL ? 1 : codec_as_uint(count);
    if (n > ASSENT_COUNT_MAX)
        return ASSENT_INVALID;
    call->wait.tso.data = call;
    return tso_service_wait(call->node->tso, &call->wait.tso, (uint32_t)n, true, on_tso);
}
