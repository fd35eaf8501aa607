/* Builds and proposes the audit log's record of a leader call. */
#include <assert.h>
#include <stdio.h>

#include "common/codec/bytes.h"
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

int call_propose_audit(struct leader_call *call, raftlog_propose_cb cb)
{
    struct call_bytes record = call->record;
    call->record = (struct call_bytes){NULL, 0};
    memset(&call->wait, 0, sizeof call->wait);
    call->wait.propose.data = call;
    struct assent_bytes bytes = {record.base, record.size};
    int status = upgrade_check(&call->node->upgrade, bytes);
    if (status == ASSENT_OK)
        status = raftlog_propose(call->node->log, &call->wait.propose, bytes, cb);
    free(record.base);
    return status;
}

int call_prepare_audit(struct leader_call *call, const struct codec_node *args)
{
    static const struct command_session session = {.kind = SESSION_NONE};
    const struct leader_call_type *type = leader_call_get_type(call->special);
    const uint32_t by = call_find_field(type, "by");
    assert(type->audit != NULL);
    assert(by != NO_FIELD);
    char subject[sizeof call->address + 24] = "", why[128];
    struct codec_writer w;
    struct codec_arena arena;
    struct command command;
    if (call->member != 0)
        snprintf(subject, sizeof subject, "%llu%s%s", (unsigned long long)call->member,
                 call->address[0] != 0 ? " " : "", call->address);
    else
        snprintf(subject, sizeof subject, "%s", call->address);
    codec_writer_init(&w);
    codec_arena_init(&arena);
    command_begin(&w, COMMAND_AUDIT, &session, 4);
    codec_cstr(&w, type->audit);
    call_put_text(&w, bytes_of(subject));
    call_put_text(&w, codec_as_bytes(codec_at(args, by)));
    call_put_text(&w, codec_as_bytes(codec_at(args, by + 1)));
    int status = command_decode(&arena, codec_written(&w), false, false, &command, why, sizeof why);
    if (status == ASSENT_OK)
        call->record = call_copy_bytes(codec_written(&w));
    codec_arena_close(&arena);
    codec_writer_close(&w);
    return status;
}
