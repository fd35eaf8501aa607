/* One thing only the leader does: a command of the log, timestamps, a change of the cluster. */
#include "node/leader/leader_call.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "assent/clock.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/codec/text.h"
#include "node/base/address.h"
#include "node/databases/prune.h"
#include "node/executor/executor.h"
#include "node/executor/simulate.h"
#include "node/leader/admission.h"
#include "node/leader/checks/business_check.h"
#include "node/leader/checks/throttle.h"
#include "node/leader/fault_call.h"
#include "node/leader/manager_call.h"
#include "node/leader/orphans.h"
#include "node/leader/outbox/call.h"
#include "node/leader/outbox/order.h"
#include "node/leader/preflight.h"
#include "node/leader/resources/evidence.h"
#include "node/leader/wait_call.h"
#include "node/replica/context.h"
#include "node/security/access/principal.h"
#include "node/telemetry/utilization.h"
#include "statemachine/move.h"

#define NO_FIELD    UINT32_MAX
#define NO_RESOURCE "no such resource is registered"

enum { FAULTS_NODE, FAULTS_RULES };

/* The position of an argument, or NO_FIELD. */
static uint32_t find_field(const struct leader_call_type *type, const char *name)
{
    for (uint32_t i = 0; type->fields != NULL && type->fields[i].name != NULL; i++)
        if (strcmp(type->fields[i].name, name) == 0)
            return i;
    return NO_FIELD;
}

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
        upgrade_record_members(&call->node->upgrade);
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

/* What will be proposed; INVALID when it could not be applied.  The reason follows the field `by`. */
static int record_make(struct leader_call *call, const struct codec_node *args)
{
    static const struct command_session session = {.kind = SESSION_NONE};
    const struct leader_call_type *type = leader_call_get_type(call->special);
    const uint32_t by = find_field(type, "by");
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
    codec_map(w, 10);
    codec_pair_text(w, "participant", p->name);
    codec_pair_cstr(w, "breaker", p->breaker);
    codec_pair_uint(w, "calls", p->calls);
    codec_pair_uint(w, "failures", p->failures);
    codec_pair_uint(w, "recentUs", p->recent_us);
    codec_pair_uint(w, "longestUs", p->longest_us);
    codec_pair_uint(w, "idleMs", p->idle_ms);
    codec_pair_uint(w, "inFlight", p->in_flight);
    codec_pair_uint(w, "queued", p->queued);
    codec_cstr(w, "openPaths");
    codec_list(w, p->open_paths_n);
    for (uint32_t i = 0; i < p->open_paths_n; i++)
        codec_text(w, p->open_paths[i]);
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

static void on_capacity(struct raftlog_read *req, int status)
{
    struct leader_call *call = req->data;
    if (status != ASSENT_OK) {
        fail(call, status, NULL);
        return;
    }
    put_place(call);
    struct codec_writer w;
    codec_writer_init(&w);
    result_open(&w, UTILIZATION_RESULT_PAIRS);
    utilization_write_result(call->node->utilization, &w);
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
    int status = record_make(call, args);
    if (status != ASSENT_OK)
        return status;
    return call->special == SPECIAL_TRANSFER ? propose_record(call, on_recorded_before) : change_member(call);
}

static struct assent_bytes get_text(const struct codec_node *args, uint32_t i)
{
    return codec_as_bytes(codec_at(args, i));
}

static struct resource_call *init_resource_call(struct leader_call *call)
{
    call->wait.resource.data = call;
    return &call->wait.resource;
}

static int start_prepared(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_prepared(init_resource_call(call), call->node, get_text(args, 0), on_resource);
}

static int start_outbox(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_set_up_outbox(init_resource_call(call), call->node, get_text(args, 0), on_resource);
}

/* The audit log's subject is "RESOURCE XID in NAMESPACE", with the parts that the call has. */
static int start_outbox_table(struct leader_call *call, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(call->special);
    if (type->audit != NULL) {
        const struct assent_bytes xid = get_text(args, find_field(type, "xid"));
        const struct assent_bytes ns = get_text(args, codec_size(args) - 1);
        char buffer[AUDIT_SUBJECT_BYTES_MAX];
        struct text subject = TEXT_IN(buffer);
        const struct assent_bytes parts[] = {get_text(args, OUTBOX_ARG_RESOURCE),
                                             bytes_of(xid.size > 0 ? " " : ""), xid,
                                             bytes_of(ns.size > 0 ? " in " : ""), ns};
        for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
            if (parts[i].size > 0)
                text_put(&subject, (const char *)parts[i].base, parts[i].size);
        text_clean(call->address, sizeof call->address,
                   (struct assent_bytes){(uint8_t *)buffer, subject.size});
        const int status = record_make(call, args);
        if (status != ASSENT_OK)
            return status;
    }
    return outbox_call_start(init_resource_call(call), call->node,
                             (enum outbox_call)(call->special - SPECIAL_OUTBOX_CREATE), args, on_resource,
                             &call->why);
}

static int start_verify(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_verify(init_resource_call(call), call->node, get_text(args, 0), on_resource);
}

static int start_tables(struct leader_call *call, const struct codec_node *args)
{
    return resource_call_list_tables(init_resource_call(call), call->node, get_text(args, 0),
                                     get_text(args, 1), on_resource);
}

/* Enrol or drop a table, or release the rows of a prepared id. */
static int start_at_change(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = get_text(args, 0), object = get_text(args, 1);
    struct resource_call *resource = init_resource_call(call);
    snprintf(call->address, sizeof call->address, "%.*s %.*s", (int)name.size, (const char *)name.base,
             (int)object.size, (const char *)object.base);
    const int status = record_make(call, args);
    if (status != ASSENT_OK)
        return status;
    if (call->special == SPECIAL_AT_RELEASE)
        return resource_call_release(resource, call->node, name, object, on_resource, &call->why);
    return call->special == SPECIAL_AT_ENROL
               ? resource_call_enrol(resource, call->node, name, object, on_resource)
               : resource_call_drop(resource, call->node, name, object, on_resource);
}

static int test_resource(struct leader_call *call, struct assent_bytes name)
{
    return resource_call_test(init_resource_call(call), call->node, name, on_resource, &call->why);
}

/* A follower may not have applied the registration yet.  Without a leader it tests what it has. */
static void on_test_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    if (status != ASSENT_SHUTDOWN) {
        memset(&call->wait, 0, sizeof call->wait);
        status = test_resource(call, bytes_of(call->address));
    }
    if (status != ASSENT_OK)
        fail(call, status, status == ASSENT_NOT_FOUND ? NO_RESOURCE : call->why);
}

static int start_test(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, 0));
    if (call->node->role == RAFTLOG_LEADER || name.size == 0)
        return test_resource(call, name);
    snprintf(call->address, sizeof call->address, "%.*s", (int)name.size, (const char *)name.base);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_test_current);
    return ASSENT_OK;
}

static int start_prune(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes name = codec_as_bytes(codec_at(args, 0));
    snprintf(call->address, sizeof call->address, "%.*s", (int)name.size, (const char *)name.base);
    int status = record_make(call, args);
    if (status == ASSENT_OK)
        status = resource_call_prune(init_resource_call(call), call->node, args, on_resource, &call->why);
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

static void on_waits_current(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    struct codec_arena arena;
    struct codec_writer w;
    if (status != ASSENT_OK || !wait->local || !node_sm_enter(call->node)) {
        fail(call, status == ASSENT_SHUTDOWN ? status : ASSENT_NOT_LEADER, NULL);
        return;
    }
    put_place(call);
    codec_arena_init(&arena);
    codec_writer_init(&w);
    result_open(&w, 1);
    wait_call_write(call->node,
                    codec_parse(&arena, (struct assent_bytes){call->answer.base, call->answer.size}), &w);
    node_sm_leave(call->node);
    codec_arena_close(&arena);
    finish(call, &w);
}

/* Until the state is known to be current, `answer` holds the arguments. */
static int start_waits(struct leader_call *call, const struct codec_node *args)
{
    struct codec_writer w;
    if (!wait_call_validate(args)) {
        call->why = "field 'xids' must be a list of at most 1000 xids";
        return ASSENT_INVALID;
    }
    codec_writer_init(&w);
    codec_value(&w, args);
    call->answer = copy_of(codec_written(&w));
    codec_writer_close(&w);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_waits_current);
    return ASSENT_OK;
}

static int start_backup_audit(struct leader_call *call, const struct codec_node *args)
{
    const struct assent_bytes subject = codec_as_bytes(codec_at(args, 0));
    if (subject.size == 0 || subject.size >= sizeof call->address)
        return ASSENT_INVALID;
    snprintf(call->address, sizeof call->address, "%.*s", (int)subject.size, (const char *)subject.base);
    const int status = record_make(call, args);
    return status == ASSENT_OK ? propose_record(call, on_propose) : status;
}

/* The read only defers the callback: rules and keys are this node's own, with or without a leader. */
static void on_own_state_served(struct read_wait *wait, int status)
{
    struct leader_call *call = wait->data;
    (void)status;
    end(call, ASSENT_OK, (struct assent_bytes){call->answer.base, call->answer.size}, NULL);
}

static int serve_own_state(struct leader_call *call, const struct codec_node *args)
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
    if (call->special == SPECIAL_PREFLIGHT)
        preflight_describe(call->node, &w);
    else if (status == ASSENT_OK)
        fault_call_describe(call->node, &w);
    else
        codec_nil(&w);
    put_text(&w, bytes_of(why));
    call->answer = copy_of(codec_written(&w));
    codec_writer_close(&w);
    call->wait.gate.data = call;
    read_gate_wait(call->node->reads, &call->wait.gate, on_own_state_served);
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

static int start_snapshot(struct leader_call *call, const struct codec_node *args)
{
    const int status = record_make(call, args);
    if (status != ASSENT_OK)
        return status;
    call->at_least = codec_as_uint(codec_at(args, 2));
    call->wait.read.data = call;
    return raftlog_read(call->node->log, &call->wait.read, on_still_leader);
}

static int start_tso(struct leader_call *call, const struct codec_node *args)
{
    const struct codec_node *count = codec_at(args, 0);
    const uint64_t n = codec_kind(count) == CODEC_NIL ? 1 : codec_as_uint(count);
    if (n > ASSENT_COUNT_MAX)
        return ASSENT_INVALID;
    call->wait.tso.data = call;
    return tso_service_wait(call->node->tso, &call->wait.tso, (uint32_t)n, true, on_tso);
}

static int start_participants(struct leader_call *call, const struct codec_node *args)
{
    (void)args;
    call->wait.read.data = call;
    return raftlog_read(call->node->log, &call->wait.read, on_participants);
}

static int start_capacity(struct leader_call *call, const struct codec_node *args)
{
    (void)args;
    call->wait.read.data = call;
    return raftlog_read(call->node->log, &call->wait.read, on_capacity);
}

static int start_manager(struct leader_call *call, const struct codec_node *args)
{
    return manager_call_serve(call->node, args, on_manager, call);
}

/* ---- the table of calls ---- */

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

/* clang-format off */
#define NAME(name, max) {name, FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, max}
#define RESOURCE        NAME("resource", RESOURCE_NAME_BYTES_MAX)
#define NODE            {"node", FIELD_UINT}
#define BY              {"by", FIELD_TEXT, 0, ASSENT_NAME_BYTES_MAX}
#define WHO_AND_WHY     BY, {"reason", FIELD_TEXT, 0, 1024}

static const struct field tso_fields[] = {{"count", FIELD_UINT, 0, ASSENT_COUNT_MAX}, {0}};
static const struct field add_fields[] = {
    {"id", FIELD_UINT, FIELD_REQUIRED}, NAME("address", 127), WHO_AND_WHY, {0}};
static const struct field member_fields[] = {{"id", FIELD_UINT, FIELD_REQUIRED}, WHO_AND_WHY, {0}};
static const struct field transfer_fields[] = {{"id", FIELD_UINT}, WHO_AND_WHY, {0}};
static const struct field snapshot_fields[] = {WHO_AND_WHY, {"atLeast", FIELD_UINT}, {0}};
static const struct field download_fields[] = {{"subject", FIELD_TEXT, FIELD_REQUIRED, 127}, BY, {0}};
static const struct field evidence_fields[] = {NAME("xid", ASSENT_XID_BYTES_MAX), {0}};
static const struct field waits_fields[] = {
    {"xids", FIELD_LIST, FIELD_REQUIRED | FIELD_NAME, ASSENT_PAGE_ROWS_MAX}, {0}};
static const struct field resource_fields[] = {RESOURCE, {0}};
static const struct field test_fields[] = {RESOURCE, NODE, {0}};
static const struct field schema_fields[] = {
    RESOURCE, {"schema", FIELD_TEXT, 0, RESOURCE_TABLE_BYTES_MAX}, {0}};
static const struct field table_fields[] = {
    RESOURCE, NAME("table", RESOURCE_TABLE_BYTES_MAX), WHO_AND_WHY, {0}};
static const struct field release_fields[] = {
    RESOURCE, NAME("preparedId", PREPARED_BYTES_MAX), BY, {"reason", FIELD_TEXT, FIELD_REQUIRED, 1024}, {0}};
static const struct field prune_fields[] = {
    RESOURCE,
    [RESOURCE_PRUNE_OLDER_THAN_MS] = {"olderThanMs", FIELD_UINT},
    [RESOURCE_PRUNE_EXCLUSIVE] = {"exclusive", FIELD_BOOL},
    [RESOURCE_PRUNE_AFTER] = {"after", FIELD_TEXT, 0, PRUNE_CURSOR_BYTES_MAX},
    [RESOURCE_PRUNE_BY] = WHO_AND_WHY,
    {0}};
static const struct field outbox_admin_fields[] = {RESOURCE, WHO_AND_WHY, {0}};
static const struct field outbox_rows_fields[] = {
    RESOURCE,
    [OUTBOX_ARG_AFTER] = {"after", FIELD_TEXT, 0, 18},
    [OUTBOX_ARG_LIMIT] = {"limit", FIELD_UINT, 0, ASSENT_PAGE_ROWS_MAX},
    {0}};
static const struct field outbox_correct_fields[] = {
    RESOURCE,
    [OUTBOX_ARG_XID] = {"xid", FIELD_TEXT, 0, 4 * ASSENT_XID_BYTES_MAX},
    [OUTBOX_ARG_FIRST_COLUMN] = {"url", FIELD_TEXT, 0, ASSENT_URL_BYTES_MAX},
    {"orderingKey", FIELD_TEXT, 0, ASSENT_NAME_BYTES_MAX},
    {"payload", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"headers", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"options", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"stepOptions", FIELD_JSON, 0, ASSENT_PAYLOAD_BYTES_MAX},
    {"parent", FIELD_TEXT, 0, ASSENT_XID_BYTES_MAX},
    [OUTBOX_ARG_FIRST_COLUMN + OUTBOX_CORRECTED_COLUMNS] = WHO_AND_WHY,
    {0}};
static const struct field outbox_skip_fields[] = {
    RESOURCE, [OUTBOX_ARG_XID] = NAME("xid", 4 * ASSENT_XID_BYTES_MAX), BY,
    {"reason", FIELD_TEXT, FIELD_REQUIRED, 1024}, {0}};
static const struct field faults_fields[] = {[FAULTS_NODE] = NODE, {0}};
static const struct field rules_fields[] = {
    [FAULTS_NODE] = NODE,
    [FAULTS_RULES] = {"rules", FIELD_LIST, FIELD_REQUIRED | FIELD_NAME, SIMULATE_RULES_MAX},
    {0}};

#define FOR(role)     {ROLE_##role, REACH_NAMESPACE}
#define FOR_ALL(role) {ROLE_##role, REACH_CLUSTER}
#define FOR_ANY(role) {ROLE_##role, REACH_ANY}
#define INTERNAL      {ROLE_UNSET, REACH_CLUSTER}
#define REPEATABLE    LEADER_CALL_REPEATABLE
#define ANY_NODE      LEADER_CALL_ANY_NODE
#define SCOPED        LEADER_CALL_SCOPED

static const struct leader_call_type types[] = {
    [SPECIAL_TSO] = {start_tso, FOR_ANY(CLIENT), tso_fields, REPEATABLE | LEADER_CALL_TERM_BOUND},
    [SPECIAL_MEMBER_ADD] = {start_member, FOR_ALL(ADMIN), add_fields, 0, "member_add", RAFTLOG_ADD},
    [SPECIAL_MEMBER_PROMOTE] =
        {start_member, FOR_ALL(ADMIN), member_fields, 0, "member_promote", RAFTLOG_PROMOTE},
    [SPECIAL_MEMBER_DEMOTE] =
        {start_member, FOR_ALL(ADMIN), member_fields, 0, "member_demote", RAFTLOG_DEMOTE},
    [SPECIAL_MEMBER_REMOVE] =
        {start_member, FOR_ALL(ADMIN), member_fields, 0, "member_remove", RAFTLOG_REMOVE},
    [SPECIAL_TRANSFER] = {start_member, FOR_ALL(OPERATOR), transfer_fields, 0, "transfer", RAFTLOG_TRANSFER},
    [SPECIAL_SNAPSHOT] = {start_snapshot, FOR_ALL(OPERATOR), snapshot_fields, 0, "snapshot"},
    [SPECIAL_RESOURCE_TEST] = {start_test, FOR_ALL(OPERATOR), test_fields, REPEATABLE | ANY_NODE},
    [SPECIAL_RESOURCE_PREPARED] = {start_prepared, FOR_ALL(OPERATOR), resource_fields, REPEATABLE},
    [SPECIAL_AT_ENROL] = {start_at_change, FOR_ALL(ADMIN), table_fields, 0, "at_enrol"},
    [SPECIAL_AT_DROP] = {start_at_change, FOR_ALL(ADMIN), table_fields, 0, "at_drop"},
    [SPECIAL_AT_VERIFY] = {start_verify, FOR_ALL(OPERATOR), resource_fields, REPEATABLE},
    [SPECIAL_PARTICIPANTS] = {start_participants, FOR_ALL(VIEWER), NULL, REPEATABLE},
    [SPECIAL_CAPACITY] = {start_capacity, FOR_ALL(VIEWER), NULL, REPEATABLE},
    [SPECIAL_MANAGER] = {start_manager, INTERNAL, NULL, ANY_NODE},
    [SPECIAL_MANAGER_ANSWER] = {take_manager_answer, INTERNAL, NULL, ANY_NODE},
    [SPECIAL_EVIDENCE] =
        {start_evidence, FOR_ALL(OPERATOR), evidence_fields, REPEATABLE | LEADER_CALL_SCOPED},
    [SPECIAL_WAITS] = {start_waits, FOR(VIEWER), waits_fields, REPEATABLE | LEADER_CALL_SCOPED},
    [SPECIAL_BACKUP_AUDIT] =
        {start_backup_audit, FOR_ALL(OPERATOR), download_fields, REPEATABLE, "backup_download"},
    [SPECIAL_OWN_SNAPSHOT] = {start_own_snapshot, FOR_ALL(OPERATOR), NULL, REPEATABLE | ANY_NODE},
    [SPECIAL_FAULTS] = {serve_own_state, FOR_ALL(OPERATOR), faults_fields, REPEATABLE | ANY_NODE},
    [SPECIAL_FAULTS_PUT] = {serve_own_state, FOR_ALL(ADMIN), rules_fields, ANY_NODE},
    [SPECIAL_PREFLIGHT] = {serve_own_state, FOR_ALL(ADMIN), faults_fields, REPEATABLE | ANY_NODE},
    [SPECIAL_AT_TABLES] = {start_tables, FOR_ALL(OPERATOR), schema_fields, REPEATABLE},
    [SPECIAL_AT_RELEASE] = {start_at_change, FOR_ALL(OPERATOR), release_fields, 0, "at_release"},
    [SPECIAL_RESOURCE_PRUNE] = {start_prune, FOR_ALL(ADMIN), prune_fields, 0, "resource_prune"},
    [SPECIAL_OUTBOX] = {start_outbox, FOR_ANY(CLIENT), resource_fields, REPEATABLE},
    [SPECIAL_OUTBOX_CREATE] = {start_outbox_table, FOR(CLIENT), resource_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_CLAIM] =
        {start_outbox_table, FOR_ALL(ADMIN), outbox_admin_fields, SCOPED, "outbox_claim"},
    [SPECIAL_OUTBOX_REMOVE] =
        {start_outbox_table, FOR_ALL(ADMIN), outbox_admin_fields, SCOPED, "outbox_remove"},
    [SPECIAL_OUTBOX_NOTIFY] = {start_outbox_table, FOR(CLIENT), resource_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_LIST] = {start_outbox_table, FOR_ALL(VIEWER), NULL, REPEATABLE},
    [SPECIAL_OUTBOX_ROWS] = {start_outbox_table, FOR(VIEWER), outbox_rows_fields, REPEATABLE | SCOPED},
    [SPECIAL_OUTBOX_CORRECT] =
        {start_outbox_table, FOR(OPERATOR), outbox_correct_fields, SCOPED, "outbox_correct"},
    [SPECIAL_OUTBOX_SKIP] = {start_outbox_table, FOR(OPERATOR), outbox_skip_fields, SCOPED, "outbox_skip"},
};
/* clang-format on */
static_assert(sizeof types / sizeof types[0] <= SPECIAL_LIMIT, "local routes have the higher numbers");

const struct leader_call_type *leader_call_get_type(uint32_t special)
{
    return &types[special < sizeof types / sizeof types[0] ? special : 0];
}

uint64_t leader_call_find_member(uint32_t special, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(special);
    const uint32_t at = (type->flags & LEADER_CALL_ANY_NODE) != 0 ? find_field(type, "node") : NO_FIELD;
    return at != NO_FIELD ? codec_as_uint(codec_at(args, at)) : 0;
}

struct need leader_call_needs(uint32_t special)
{
    return leader_call_get_type(special)->needs;
}

/* Of a call with LEADER_CALL_SCOPED. */
static struct assent_bytes get_namespace(const struct leader_call_type *type, const struct codec_node *args)
{
    uint32_t at = 0;
    while (type->fields[at].name != NULL)
        at++;
    return codec_as_bytes(codec_at(args, at));
}

int leader_call_authorize(const struct principal *p, uint32_t special, struct assent_bytes bytes, char *why,
                          size_t why_size)
{
    const struct leader_call_type *type = leader_call_get_type(special);
    struct codec_arena arena;
    if ((type->flags & LEADER_CALL_SCOPED) == 0)
        return principal_may(p, type->needs, (struct assent_bytes){NULL, 0}, why, why_size);
    codec_arena_init(&arena);
    const struct assent_bytes ns = get_namespace(type, codec_parse(&arena, bytes));
    const int status = principal_may(p, type->needs, ns, why, why_size);
    codec_arena_close(&arena);
    return status;
}

static int start_special(struct leader_call *call, const struct codec_node *args)
{
    const struct leader_call_type *type = leader_call_get_type(call->special);
    if (call->node->role != RAFTLOG_LEADER && (type->flags & LEADER_CALL_ANY_NODE) == 0)
        return ASSENT_NOT_LEADER;
    if (type->start == NULL)
        return ASSENT_UNSUPPORTED; /* asked by a node of a later version */
    int status = ASSENT_OK;
    if ((type->flags & LEADER_CALL_SCOPED) != 0 && call->node->ready)
        status = sm_check_namespace(call->node->sm, get_namespace(type, args), &call->why);
    if (status == ASSENT_OK)
        status = type->start(call, args);
    if (status == ASSENT_NOT_FOUND && call->why == NULL && find_field(type, "resource") != NO_FIELD)
        call->why = NO_RESOURCE;
    return status;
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
            status = admission_check(node, bytes, &call->why);
        if (status != ASSENT_OK)
            return status;
        if (is_refused(call, bytes))
            return ASSENT_OK;
        if (command_type(bytes) == COMMAND_BUSINESS_EXECUTE)
            return start_execution(call, bytes);
        call->wait.propose.data = call;
        return outbox_order_propose(node, &call->wait.propose, bytes, on_propose);
    }
    struct codec_arena arena;
    codec_arena_init(&arena);
    const struct codec_node *args = codec_parse(&arena, bytes);
    int status = codec_kind(args) == CODEC_LIST ? start_special(call, args) : ASSENT_MALFORMED;
    codec_arena_close(&arena);
    if (status != ASSENT_OK) {
        free(call->record.base);
        call->record = (struct call_bytes){NULL, 0};
    }
    return status;
}
