/* One thing only the leader does: a command of the log, timestamps, a change of the cluster. */
#include "node/leader/leader_call.h"
#include "node/leader/commit_check.h"

#include <stdlib.h>
#include <string.h>

#include "assent/clock.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "node/base/address.h"
#include "node/executor/executor.h"
#include "node/leader/business_check.h"
#include "node/leader/evidence.h"
#include "node/leader/fault_call.h"
#include "node/leader/manager_call.h"
#include "node/leader/orphans.h"
#include "node/leader/repeat_check.h"
#include "node/replica/context.h"

/* ---- answers as encoded results ---- */

static void result_open(struct codec_writer *w, uint32_t pairs)
{
    codec_list(w, 3);
    codec_uint(w, ASSENT_OK);
    codec_map(w, pairs);
}

static void end(struct leader_call *call, int status, struct assent_bytes result, const char *detail)
{
    struct call_bytes answer = call->answer; /* `result` may lie in it */
    free(call->record.base);
    call->record = call->answer = (struct call_bytes){NULL, 0};
    call->cb(call, status, result, detail);
    free(answer.base);
}

static void fail(struct leader_call *call, int status, const char *detail)
{
    end(call, status, (struct assent_bytes){NULL, 0}, detail);
}

static struct call_bytes copy_of(struct assent_bytes bytes)
{
    struct call_bytes copy = {malloc(bytes.size), bytes.size};
    if (copy.base == NULL)
        abort();
    memcpy(copy.base, bytes.base, bytes.size);
    return copy;
}

/* ---- the record of what was done ---- */

static int propose_record(struct leader_call *call, raftlog_propose_cb cb)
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

static void on_recorded(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct leader_call *call = req->data;
    (void)result;
    if (status != ASSENT_OK) {
        fail(call, ASSENT_UNKNOWN_OUTCOME, "it was done, but may be missing in the audit log");
        return;
    }
    call->index = req->index;
    call->term = req->term;
    end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
}

static void finish(struct leader_call *call, struct codec_writer *w)
{
    codec_nil(w); /* no detail */
    if (call->record.base == NULL) {
        end(call, ASSENT_OK, codec_written(w), NULL);
    } else {
        call->answer = copy_of(codec_written(w));
        if (propose_record(call, on_recorded) != ASSENT_OK)
            fail(call, ASSENT_UNKNOWN_OUTCOME, "it was done, but is missing in the audit log");
    }
    codec_writer_close(w);
}

static void put_text(struct codec_writer *w, struct assent_bytes text)
{
    if (text.size > 0)
        codec_text(w, text);
    else
        codec_nil(w);
}

/* What will be proposed; INVALID when it could not be applied.  `by`: place of the field, the
 * reason follows. */
static int record_make(struct leader_call *call, const char *act, const struct codec_node *args, uint32_t by)
{
    static const struct command_session session = {.kind = SESSION_NONE};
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
    codec_cstr(&w, act);
    put_text(&w, bytes_of(subject));
    put_text(&w, codec_as_bytes(codec_at(args, by)));
    put_text(&w, codec_as_bytes(codec_at(args, by + 1)));
    int status = command_decode(&arena, codec_written(&w), false, false, &command, why, sizeof why);
    if (status == ASSENT_OK)
        call->record = copy_of(codec_written(&w));
    codec_arena_close(&arena);
    codec_writer_close(&w);
    return status;
}

static void on_propose(struct raftlog_propose *req, int status, struct assent_bytes result)
{
    struct leader_call *call = req->data;
    call->index = req->index;
    call->term = req->term;
    if (status == ASSENT_OK)
        call->cb(call, status, result, NULL);
    else
        fail(call, status, result.size > 0 ? (const char *)result.base : NULL);
}

/* ---- executing a business type ---- */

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
        status = repeat_check_propose(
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
        on_propose(req, status, result);
    } else if ((status = propose_execution(call)) != ASSENT_OK) {
        fail(call, status, call->why);
    }
}

static int start_execution(struct leader_call *call, struct assent_bytes bytes)
{
    call->execution = (struct assent_bytes){copy_of(bytes).base, bytes.size};
    call->checks = 0;
    return propose_execution(call);
}

/* ---- other calls ---- */

static void on_tso(struct tso_wait *wait, int status, uint64_t first)
{
    struct leader_call *call = wait->data;
    call->term = wait->term;
    if (status != ASSENT_OK) {
        fail(call, status, NULL);
        return;
    }
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, 5);
    codec_pair_uint(&w, "timestamp", first);
    codec_pair_uint(&w, "first", first);
    codec_pair_uint(&w, "count", wait->count);
    codec_pair_uint(&w, "physicalMs", assent_tso_physical_ms(first));
    codec_pair_uint(&w, "logical", assent_tso_logical(first));
    finish(call, &w);
}

static void put_place(struct leader_call *call)
{
    struct raftlog_status status;
    raftlog_status(call->node->log, &status);
    call->index = status.commit_index;
    call->term = status.term;
}

static void on_member(struct raftlog_member *req, int status, const char *detail)
{
    struct leader_call *call = req->data;
    if (status != ASSENT_OK) {
        fail(call, status, detail);
        return;
    }
    put_place(call);
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, 1);
    codec_pair_cstr(&w, "detail", detail != NULL ? detail : "");
    finish(call, &w);
}

static void on_take(struct raftlog_take *req, int status, const struct raftlog_snapshot *snapshot)
{
    struct leader_call *call = req->data;
    if (status != ASSENT_OK) {
        fail(call, status, NULL);
        return;
    }
    if (call->at_least != 0 && !req->began) { /* it is on record for whom it was taken */
        free(call->record.base);
        call->record = (struct call_bytes){NULL, 0};
    }
    put_place(call);
    char digest[20], crc[12];
    snprintf(crc, sizeof crc, "%08x", snapshot->crc);
    snprintf(digest, sizeof digest, "%016llx", (unsigned long long)snapshot->digest);
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, 8);
    codec_pair_uint(&w, "nodeId", call->node->config->id);
    struct assent_bytes advert = bytes_of(call->node->advert);
    codec_pair_text(&w, "httpAddress", node_advert_get(advert, "http"));
    codec_pair_cstr(&w, "crc", crc);
    codec_pair_uint(&w, "index", snapshot->index);
    codec_pair_uint(&w, "term", snapshot->term);
    codec_pair_uint(&w, "size", snapshot->size);
    codec_pair_cstr(&w, "digest", digest);
    codec_pair_cstr(&w, "path", snapshot->path);
    finish(call, &w);
}

static void on_resource(struct resource_call *resource, int status, struct codec_writer *result,
                        const char *detail)
{
    struct leader_call *call = resource->data;
    if (status != ASSENT_OK) {
        fail(call, status, detail);
        return;
    }
    put_place(call);
    finish(call, result);
}

static void on_manager(void *data, int status, uint8_t branch_status, const char *error)
{
    struct leader_call *call = data;
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, 3);
    codec_pair_uint(&w, "status", (uint64_t)status);
    codec_pair_uint(&w, "branchStatus", branch_status);
    codec_pair_cstr(&w, "error", error != NULL ? error : "");
    finish(call, &w);
}

/* `cb` fires before this returns. */
static int take_manager_answer(struct leader_call *call, const struct codec_node *args)
{
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, 1);
    codec_pair_bool(&w, "taken", manager_call_answer(call->node, args));
    finish(call, &w);
    return ASSENT_OK;
}

static void count_participant(void *data, const struct executor_participant *p)
{
    (void)p;
    *(uint32_t *)data += 1;
}

static void put_participant(void *data, const struct executor_participant *p)
{
    struct codec_writer *w = data;
    codec_map(w, 9);
    codec_pair_text(w, "participant", p->name);
    codec_pair_cstr(w, "breaker", p->breaker);
    codec_pair_uint(w, "calls", p->calls);
    codec_pair_uint(w, "failures", p->failures);
    codec_pair_uint(w, "recentUs", p->recent_us);
    codec_pair_uint(w, "longestUs", p->longest_us);
    codec_pair_uint(w, "idleMs", p->idle_ms);
    codec_pair_uint(w, "inFlight", p->in_flight);
    codec_pair_uint(w, "queued", p->queued);
}

/* Only the leader that still is one makes calls. */
static void on_participants(struct raftlog_read *req, int status)
{
    struct leader_call *call = req->data;
    if (status != ASSENT_OK) {
        fail(call, status, NULL);
        return;
    }
    put_place(call);
    uint32_t n = 0;
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, 3);
    codec_pair_uint(&w, "nodeId", call->node->config->id);
    codec_pair_uint(&w, "orphans", call->node->orphans->metrics.orphans);
    codec_cstr(&w, "participants");
    executor_participants(call->node->executor, count_participant, &n);
    codec_list(&w, n);
    executor_participants(call->node->executor, put_participant, &w);
    finish(call, &w);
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
        fail(call, status, NULL);
}

/* ---- starting ---- */

static const struct member_act {
    enum raftlog_change change;
    const char *act;
} member_acts[] = {
    [SPECIAL_MEMBER_ADD] = {RAFTLOG_ADD, "member_add"},
    [SPECIAL_MEMBER_PROMOTE] = {RAFTLOG_PROMOTE, "member_promote"},
    [SPECIAL_MEMBER_DEMOTE] = {RAFTLOG_DEMOTE, "member_demote"},
    [SPECIAL_MEMBER_REMOVE] = {RAFTLOG_REMOVE, "member_remove"},
    [SPECIAL_TRANSFER] = {RAFTLOG_TRANSFER, "transfer"},
};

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
    int status = raftlog_member(call->node->log, &call->wait.member, member_acts[call->special].change,
                                call->member, call->address, on_member);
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
        fail(call, ASSENT_NOT_LEADER, NULL);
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
        fail(call, status, call->why);
}

static int start_member(struct leader_call *call, const struct codec_node *args)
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
    int status = record_make(call, member_acts[call->special].act, args, add ? 2 : 1);
    if (status != ASSENT_OK)
        return status;
    return call->special == SPECIAL_TRANSFER ? propose_record(call, on_recorded_before) : change_member(call);
}

static int ask_resource(struct leader_call *call, struct assent_bytes name, struct assent_bytes table)
{
    struct resource_call *resource = &call->wait.resource;
    resource->data = call;
    switch (call->special) {
    case SPECIAL_RESOURCE_TEST:
        return resource_call_test(resource, call->node, name, on_resource, &call->why);
    case SPECIAL_RESOURCE_PREPARED:
        return resource_call_prepared(resource, call->node, name, on_resource);
    case SPECIAL_OUTBOX:
        return resource_call_set_up_outbox(resource, call->node, name, on_resource);
    case SPECIAL_AT_ENROL:
        return resource_call_enrol(resource, call->node, name, table, on_resource);
    case SPECIAL_AT_DROP:
        return resource_call_drop(resource, call->node, name, table, on_resource);
    case SPECIAL_AT_RELEASE:
        return resource_call_release(resource, call->node, name, table, on_resource, &call->why);
    case SPECIAL_AT_TABLES:
        return resource_call_list_tables(resource, call->node, name, table, on_resource);
    default:
        return resource_call_verify(resource, call->node, name, on_resource);
    }
}

static int start_resource(struct leader_call *call, const struct codec_node *args)
{
    const char *act = call->special == SPECIAL_AT_ENROL     ? "at_enrol"
                      : call->special == SPECIAL_AT_DROP    ? "at_drop"
                      : call->special == SPECIAL_AT_RELEASE ? "at_release"
                                                            : NULL;
    bool changes = act != NULL;
    struct assent_bytes name = codec_as_bytes(codec_at(args, 0)), table = {NULL, 0};
    int status = ASSENT_OK;
    if (changes || call->special == SPECIAL_AT_TABLES)
        table = codec_as_bytes(codec_at(args, 1));
    if (changes) {
        snprintf(call->address, sizeof call->address, "%.*s %.*s", (int)name.size, (const char *)name.base,
                 (int)table.size, (const char *)table.base);
        status = record_make(call, act, args, 2);
    }
    if (status == ASSENT_OK)
        status = ask_resource(call, name, table);
    if (status == ASSENT_NOT_FOUND)
        call->why = "no such resource is registered";
    return status;
}

/* A follower may not have applied the registration yet.  Without a leader it tests what it has. */
static void on_test_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    if (status != ASSENT_SHUTDOWN) {
        memset(&call->wait, 0, sizeof call->wait);
        status = ask_resource(call, bytes_of(call->address), (struct assent_bytes){NULL, 0});
    }
    if (status != ASSENT_OK)
        fail(call, status, status == ASSENT_NOT_FOUND ? "no such resource is registered" : call->why);
}

static int start_test(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, 0));
    if (call->node->role == RAFTLOG_LEADER || name.size == 0)
        return start_resource(call, args);
    snprintf(call->address, sizeof call->address, "%.*s", (int)name.size, (const char *)name.base);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_test_current);
    return ASSENT_OK;
}

static int start_prune(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, 0));
    snprintf(call->address, sizeof call->address, "%.*s", (int)name.size, (const char *)name.base);
    int status = record_make(call, "resource_prune", args, RESOURCE_PRUNE_BY);
    call->wait.resource.data = call;
    if (status == ASSENT_OK)
        status = resource_call_prune(&call->wait.resource, call->node, args, on_resource, &call->why);
    if (status == ASSENT_NOT_FOUND)
        call->why = "no such resource is registered";
    return status;
}

static void on_evidence_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    if (status != ASSENT_OK) {
        fail(call, status, NULL);
        return;
    }
    call->wait.resource = (struct resource_call){.data = call};
    evidence_collect(&call->wait.resource, call->node,
                     (struct assent_bytes){call->answer.base, call->answer.size}, on_resource);
}

/* Until the state is known to be current, `answer` holds the xid as stored. */
static int start_evidence(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes xid = codec_as_bytes(codec_at(args, 0)), ns = codec_as_bytes(codec_at(args, 1));
    uint8_t stored[STORED_XID_BYTES_MAX], *end = stored;
    if (xid.size == 0 || xid.size > ASSENT_XID_BYTES_MAX || ns.size > NAMESPACE_BYTES_MAX)
        return ASSENT_INVALID;
    if (ns.size > 0) {
        end = mempcpy(end, ns.base, ns.size);
        *end++ = NAMESPACE_MARK;
    }
    end = mempcpy(end, xid.base, xid.size);
    call->answer = copy_of((struct assent_bytes){stored, (size_t)(end - stored)});
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_evidence_current);
    return ASSENT_OK;
}

static int start_backup_audit(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes subject = codec_as_bytes(codec_at(args, 0));
    if (subject.size == 0 || subject.size >= sizeof call->address)
        return ASSENT_INVALID;
    snprintf(call->address, sizeof call->address, "%.*s", (int)subject.size, (const char *)subject.base);
    const int status = record_make(call, "backup_download", args, 1);
    return status == ASSENT_OK ? propose_record(call, on_propose) : status;
}

/* The read only defers the callback: the rules are this node's own, with or without a leader. */
static void on_faults_served(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    (void)status;
    end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
}

static int serve_faults(struct leader_call *call, const struct codec_node *args)
{
    char why[256] = "";
    struct codec_writer w;
    if (codec_as_uint(codec_at(args, FAULTS_NODE)) == 0 && call->node->role != RAFTLOG_LEADER)
        return ASSENT_NOT_LEADER;
    const int status = call->special == SPECIAL_FAULTS_PUT
                           ? fault_call_replace(call->node, codec_at(args, FAULTS_RULES), why, sizeof why)
                           : ASSENT_OK;
    put_place(call);
    codec_writer_init(&w);
    codec_list(&w, 3);
    codec_uint(&w, (uint64_t)status);
    if (status == ASSENT_OK)
        fault_call_describe(call->node, &w);
    else
        codec_nil(&w);
    put_text(&w, bytes_of(why));
    call->answer = copy_of(codec_written(&w));
    codec_writer_close(&w);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_faults_served);
    return ASSENT_OK;
}

static void on_current_for_snapshot(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    call->wait.read = (struct raftlog_read){.data = call};
    on_still_leader(&call->wait.read, status);
}

static int start_own_snapshot(struct leader_call *call, const struct codec_node *args)
{
    call->at_least = codec_as_uint(codec_at(args, 0));
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_current_for_snapshot);
    return ASSENT_OK;
}

static int start_special(struct leader_call *call, uint32_t special, const struct codec_node *args)
{
    if (special == SPECIAL_MANAGER)
        return manager_call_serve(call->node, args, on_manager, call);
    if (special == SPECIAL_MANAGER_ANSWER)
        return take_manager_answer(call, args);
    if (special == SPECIAL_FAULTS || special == SPECIAL_FAULTS_PUT)
        return serve_faults(call, args);
    if (special == SPECIAL_OWN_SNAPSHOT)
        return start_own_snapshot(call, args);
    if (call->node->role != RAFTLOG_LEADER && special != SPECIAL_RESOURCE_TEST)
        return ASSENT_NOT_LEADER;
    switch (special) {
    case SPECIAL_TSO: {
        const struct codec_node *count = codec_at(args, 0);
        uint64_t n = codec_kind(count) == CODEC_NIL ? 1 : codec_as_uint(count);
        if (n > ASSENT_COUNT_MAX)
            return ASSENT_INVALID;
        return tso_service_wait(call->node->tso, &call->wait.tso, (uint32_t)n, true, on_tso);
    }
    case SPECIAL_MEMBER_ADD:
    case SPECIAL_MEMBER_PROMOTE:
    case SPECIAL_MEMBER_DEMOTE:
    case SPECIAL_MEMBER_REMOVE:
    case SPECIAL_TRANSFER:
        return start_member(call, args);
    case SPECIAL_SNAPSHOT: {
        int status = record_make(call, "snapshot", args, 0);
        if (status != ASSENT_OK)
            return status;
        call->at_least = codec_as_uint(codec_at(args, 2));
        call->wait.read.data = call;
        return raftlog_read(call->node->log, &call->wait.read, on_still_leader);
    }
    case SPECIAL_RESOURCE_TEST:
        return start_test(call, args);
    case SPECIAL_RESOURCE_PREPARED:
    case SPECIAL_AT_ENROL:
    case SPECIAL_AT_DROP:
    case SPECIAL_AT_VERIFY:
    case SPECIAL_AT_TABLES:
    case SPECIAL_AT_RELEASE:
    case SPECIAL_OUTBOX:
        return start_resource(call, args);
    case SPECIAL_RESOURCE_PRUNE:
        return start_prune(call, args);
    case SPECIAL_BACKUP_AUDIT:
        return start_backup_audit(call, args);
    case SPECIAL_EVIDENCE:
        return start_evidence(call, args);
    case SPECIAL_PARTICIPANTS:
        call->wait.read.data = call;
        return raftlog_read(call->node->log, &call->wait.read, on_participants);
    default:
        return ASSENT_UNSUPPORTED; /* asked by a node of a later version */
    }
}

struct need leader_call_needs(uint32_t special)
{
    static const struct need needs[] = {
        [SPECIAL_TSO] = {ROLE_CLIENT, REACH_ANY},
        [SPECIAL_MEMBER_ADD] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_MEMBER_PROMOTE] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_MEMBER_DEMOTE] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_MEMBER_REMOVE] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_TRANSFER] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_SNAPSHOT] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_RESOURCE_TEST] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_RESOURCE_PREPARED] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_AT_ENROL] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_AT_DROP] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_AT_VERIFY] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_AT_TABLES] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_AT_RELEASE] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_RESOURCE_PRUNE] = {ROLE_ADMIN, REACH_CLUSTER},
        [SPECIAL_OUTBOX] = {ROLE_CLIENT, REACH_ANY},
        [SPECIAL_BACKUP_AUDIT] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_OWN_SNAPSHOT] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_EVIDENCE] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_PARTICIPANTS] = {ROLE_VIEWER, REACH_CLUSTER},
        [SPECIAL_FAULTS] = {ROLE_OPERATOR, REACH_CLUSTER},
        [SPECIAL_FAULTS_PUT] = {ROLE_ADMIN, REACH_CLUSTER},
    };
    return special < sizeof needs / sizeof needs[0] ? needs[special]
                                                    : (struct need){ROLE_UNSET, REACH_CLUSTER};
}

static void on_refused(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    call->index = wait->index;
    call->term = wait->term;
    if (status == ASSENT_OK && wait->local)
        end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
    else /* nothing was done: whoever leads now is asked */
        fail(call, status == ASSENT_SHUTDOWN ? status : ASSENT_NOT_LEADER, NULL);
}

/* Is it a branch whose rows somebody else holds?  Who wants them asks again every few milliseconds: that is
 * answered without an entry, once this node is known to lead still. */
static bool is_refused(struct leader_call *call, struct assent_bytes bytes)
{
    struct node *node = call->node;
    if (!node->ready || command_type(bytes) != COMMAND_TXN_BRANCH || !node_sm_enter(node))
        return false;
    struct assent_bytes refusal = sm_refusal(node->sm, bytes);
    if (refusal.size > 0)
        call->answer = copy_of(refusal);
    node_sm_leave(node);
    if (call->answer.base == NULL)
        return false;
    call->wait.gate.data = call;
    read_gate_wait(node->reads, &call->wait.gate, on_refused);
    return true;
}

int leader_call_start(struct leader_call *call, struct node *node, uint32_t special,
                      struct assent_bytes bytes, leader_call_cb cb)
{
    call->node = node;
    call->cb = cb;
    call->index = call->term = 0;
    call->why = NULL;
    call->special = special;
    call->member = call->at_least = 0;
    memset(call->address, 0, sizeof call->address);
    call->record = call->answer = (struct call_bytes){NULL, 0};
    memset(&call->wait, 0, sizeof call->wait);
    if (special == 0) {
        int status = upgrade_check(&node->upgrade, bytes);
        if (status == ASSENT_OK)
            status = room_check(node, bytes, &call->why);
        if (status != ASSENT_OK)
            return status;
        if (is_refused(call, bytes))
            return ASSENT_OK;
        if (command_type(bytes) == COMMAND_BUSINESS_EXECUTE)
            return start_execution(call, bytes);
        call->wait.propose.data = call;
        return commit_check_propose(node, &call->wait.propose, bytes, on_propose);
    }
    if (special == SPECIAL_TSO)
        call->wait.tso.data = call;
    struct codec_arena arena;
    codec_arena_init(&arena);
    const struct codec_node *args = codec_parse(&arena, bytes);
    int status = codec_kind(args) == CODEC_LIST ? start_special(call, special, args) : ASSENT_MALFORMED;
    codec_arena_close(&arena);
    if (status != ASSENT_OK) {
        free(call->record.base);
        call->record = (struct call_bytes){NULL, 0};
    }
    return status;
}
