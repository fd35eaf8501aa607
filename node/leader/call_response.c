/* Ends a leader call, after its audit record is in the log if it has one. */
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

void call_open_result(struct codec_writer *w, uint32_t pairs)
{
    codec_list(w, 3);
    codec_uint(w, ASSENT_OK);
    codec_map(w, pairs);
}

void call_end(struct leader_call *call, int status, struct assent_bytes result, const char *detail)
{
    struct call_bytes answer = call->answer; /* `result` may lie in it */
    free(call->record.base);
    call->record = call->answer = (struct call_bytes){NULL, 0};
    call->cb(call, status, result, detail);
    free(answer.base);
}

void call_fail(struct leader_call *call, int status, const char *detail)
{
    call_end(call, status, (struct assent_bytes){NULL, 0}, detail);
}

void call_set_position(struct leader_call *call)
{
    struct raftlog_status status;
    raftlog_status(call->node->log, &status);
    call->index = status.commit_index;
    call->term = status.term;
}

static void on_recorded(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct leader_call *call = req->data;
    (void)result;
    if (status != ASSENT_OK) {
        call_fail(call, ASSENT_UNKNOWN_OUTCOME, "it was done, but may be missing in the audit log");
        return;
    }
    call->index = req->index;
    call->term = req->term;
    call_end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
}

void call_finish(struct leader_call *call, struct codec_writer *w)
{
    codec_nil(w); /* no detail */
    if (call->record.base == NULL) {
        call_end(call, ASSENT_OK, codec_written(w), NULL);
    } else {
        call->answer = call_copy_bytes(codec_written(w));
        upgrade_record_members(&call->node->upgrade);
        if (call_propose_audit(call, on_recorded) != ASSENT_OK)
            call_fail(call, ASSENT_UNKNOWN_OUTCOME, "it was done, but is missing in the audit log");
    }
    codec_writer_close(w);
}

void call_on_proposed(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct leader_call *call = req->data;
    call->index = req->index;
    call->term = req->term;
    if (status == ASSENT_OK)
        call->cb(call, status, result, NULL);
    else
        call_fail(call, status, NULL);
}
