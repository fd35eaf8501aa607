/* Leader calls that take a snapshot, or record the download of a backup. */
#include <stdio.h>

#include "common/codec/bytes.h"
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

static void on_take(struct raftlog_take *req, int status, const struct raftlog_snapshot *snapshot)
{
    struct leader_call *call = req->data;
    if (status != ASSENT_OK) {
        call_fail(call, status, NULL);
        return;
    }
    if (call->at_least != 0 && !req->began) { /* it is on record for whom it was taken */
        free(call->record.base);
        call->record = (struct call_bytes){NULL, 0};
    }
    call_set_position(call);
    char digest[20], crc[12];
    snprintf(crc, sizeof crc, "%08x", snapshot->crc);
    snprintf(digest, sizeof digest, "%016llx", (unsigned long long)snapshot->digest);
    struct codec_writer w;
    codec_writer_init(&w);
    call_open_result(&w, 8);
    codec_pair_uint(&w, "nodeId", call->node->config->id);
    struct assent_bytes advert = bytes_of(call->node->advert);
    codec_pair_text(&w, "httpAddress", node_advert_get(advert, "http"));
    codec_pair_cstr(&w, "crc", crc);
    codec_pair_uint(&w, "index", snapshot->index);
    codec_pair_uint(&w, "term", snapshot->term);
    codec_pair_uint(&w, "size", snapshot->size);
    codec_pair_cstr(&w, "digest", digest);
    codec_pair_cstr(&w, "path", snapshot->path);
    call_finish(call, &w);
}

/* A leader that has been deposed without knowing it would leave out what its successor has
 * acknowledged, so the round of a linearizable read comes first. */
static void on_still_leader(struct raftlog_read *req, int status)
{
    struct leader_call *call = req->data;
    if (status == ASSENT_OK) {
        memset(&call->wait, 0, sizeof call->wait);
        call->wait.take.data = call;
        call->wait.take.at_least = call->at_least;
        status = raftlog_take_snapshot(call->node->log, &call->wait.take, on_take);
    }
    if (status != ASSENT_OK)
        call_fail(call, status, NULL);
}

static void on_current_for_snapshot(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    call->wait.read = (struct raftlog_read){.data = call};
    on_still_leader(&call->wait.read, status);
}

int call_start_own_snapshot(struct leader_call *call, const struct codec_node *args)
{
    call->at_least = codec_as_uint(codec_at(args, 0));
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_current_for_snapshot);
    return ASSENT_OK;
}

int call_start_snapshot(struct leader_call *call, const struct codec_node *args)
{
    const int status = call_prepare_audit(call, args);
    if (status != ASSENT_OK)
        return status;
    call->at_least = codec_as_uint(codec_at(args, 2));
    call->wait.read.data = call;
    return raftlog_read(call->node->log, &call->wait.read, on_still_leader);
}

int call_start_backup_audit(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes subject = codec_as_bytes(codec_at(args, 0));
    if (subject.size == 0 || subject.size >= sizeof call->address)
        return ASSENT_INVALID;
    snprintf(call->address, sizeof call->address, "%.*s", (int)subject.size, (const char *)subject.base);
    const int status = call_prepare_audit(call, args);
    return status == ASSENT_OK ? call_propose_audit(call, call_on_proposed) : status;
}
