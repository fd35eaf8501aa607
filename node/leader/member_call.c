/* Leader calls that change the cluster's members or transfer leadership. */
#include <stdio.h>

#include "node/base/address.h"
#include "node/leader/leader_call_private.h"
#include "node/replica/context.h"

static void on_member(struct raftlog_member *req, int status, const char *detail)
{
    struct leader_call *call = req->data;
    if (status != ASSENT_OK) {
        call_fail(call, status, detail);
        return;
    }
    call_set_position(call);
    struct codec_writer w;
    codec_writer_init(&w);
    call_open_result(&w, 1);
    codec_pair_cstr(&w, "detail", detail != NULL ? detail : "");
    call_finish(call, &w);
}

/* What raftlog's refusal means for this change; NULL: its own sentence says it. */
static const char *member_why(const struct leader_call *call, int status)
{
    bool self = call->member == call->node->config->id;
    switch (call->special) {
    case SPECIAL_MEMBER_ADD:
        return status == ASSENT_EXISTS ? "the id or the address belongs to a member already" : NULL;
    case SPECIAL_MEMBER_PROMOTE:
        return status == ASSENT_EXISTS ? "the node is a voter already" : NULL;
    case SPECIAL_MEMBER_DEMOTE:
    case SPECIAL_MEMBER_REMOVE:
        if (status == ASSENT_EXISTS)
            return "the node is a non-voter already";
        if (status != ASSENT_INVALID)
            return NULL;
        return self ? "the node leads the cluster: hand leadership over first" : "two voters must remain";
    case SPECIAL_TRANSFER:
        if (status != ASSENT_INVALID)
            return NULL;
        return self ? "the node leads the cluster already" : "leadership can go to another voter only";
    default:
        return NULL;
    }
}

static int change_member(struct leader_call *call)
{
    memset(&call->wait, 0, sizeof call->wait);
    call->wait.member.data = call;
    const enum raftlog_change change = leader_call_get_type(call->special)->change;
    int status =
        raftlog_member(call->node->log, &call->wait.member, change, call->member, call->address, on_member);
    call->why = status != ASSENT_OK ? member_why(call, status) : NULL;
    return status;
}

/* Leadership was lost before the transfer began, as it is when this node's disk is stalled.  The new leader
 * may be the one that was asked for; otherwise the request is repeated there. */
static void finish_overtaken_transfer(struct leader_call *call)
{
    char detail[48];
    const uint64_t leader = call->node->leader;
    if (leader == 0 || leader == call->node->config->id || (call->member != 0 && call->member != leader)) {
        call_fail(call, ASSENT_NOT_LEADER, NULL);
        return;
    }
    snprintf(detail, sizeof detail, "node %llu leads", (unsigned long long)leader);
    call->wait.member = (struct raftlog_member){.data = call};
    on_member(&call->wait.member, ASSENT_OK, detail);
}

static void on_recorded_before(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct leader_call *call = req->data;
    (void)result;
    if (status == ASSENT_UNKNOWN_OUTCOME || (status == ASSENT_OK && call->node->role != RAFTLOG_LEADER)) {
        finish_overtaken_transfer(call);
        return;
    }
    if (status == ASSENT_OK)
        status = change_member(call);
    if (status != ASSENT_OK)
        call_fail(call, status, call->why);
}

int call_start_member(struct leader_call *call, const struct codec_node *args)
{
    bool add = call->special == SPECIAL_MEMBER_ADD;
    uint64_t id = codec_kind(codec_at(args, 0)) == CODEC_UINT ? codec_as_uint(codec_at(args, 0)) : 0;
    struct assent_bytes text = add ? codec_as_bytes(codec_at(args, 1)) : (struct assent_bytes){NULL, 0};
    char host[128];
    uint16_t port;
    if (text.size >= sizeof call->address || (id == 0 && call->special != SPECIAL_TRANSFER))
        return ASSENT_INVALID;
    if (text.size > 0)
        memcpy(call->address, text.base, text.size);
    call->member = id;
    if (add && (!address_split(call->address, host, sizeof host, &port) || port == 0)) {
        call->why = "'address' is host:port, where other nodes reach it: a name or an address, and a port "
                    "from 1 to 65535";
        return ASSENT_INVALID;
    }
    int status = call_prepare_audit(call, args);
    if (status != ASSENT_OK)
        return status;
    return call->special == SPECIAL_TRANSFER ? call_propose_audit(call, on_recorded_before)
                                             : change_member(call);
}
