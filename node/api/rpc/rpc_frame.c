/* What clients ask through the native door: each frame starts a pooled call, the call's
 * callback appends the answer to its connection's writer. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/conceal.h"
#include "common/codec/mask.h"
#include "common/tls/tls_channel.h"
#include "node/api/request/prepare.h"
#include "node/api/rpc/rpc_private.h"
#include "node/config/serves.h"
#include "node/leader/checks/proposal.h"
#include "node/replica/cluster.h"
#include "node/seal/seal_command.h"

/* What a RESULT frame holds before the result: list, kind, id, index, term. */
#define RESULT_HEAD_BYTES 64
/* A result up to this size is sent even when the buffers are at a limit. */
#define RESULT_SMALL_BYTES 4096

static struct rpc_call *call_new(struct rpc_connection *c, uint64_t id)
{
    struct rpc *rpc = c->rpc;
    struct rpc_call *call = rpc->spare;
    if (call != NULL)
        rpc->spare = call->next;
    else if ((call = malloc(sizeof *call)) == NULL)
        abort();
    call->connection = c;
    call->id = id;
    call->query = NULL;
    call->query_wait = NULL;
    call->buffer.held = 0;
    call->identity = c->admitted;
    c->admitted = NULL;
    c->link.in_flight++;
    rpc->metrics.in_flight++;
    return call;
}

static void call_delete(struct rpc_call *call)
{
    struct rpc_connection *c = call->connection;
    struct rpc *rpc = c->rpc;
    rpc_close_wait(call);
    if (call->query != NULL && call->query != call->small)
        free(call->query);
    (void)tcp_connection_reserve(&c->link, NULL, &call->buffer, 0);
    request_release_identity(rpc->node, call->identity);
    call->next = rpc->spare;
    rpc->spare = call;
    rpc->metrics.in_flight--;
    tcp_connection_landed(&c->link);
}

/* ---- answers ---- */

/* The writer of a connection that still listens, NULL otherwise. */
static struct codec_writer *writer(struct rpc_connection *c)
{
    if (c->link.closing)
        return NULL;
    tcp_connection_mark(&c->link);
    return &c->out[c->gathering];
}

static void put_leader(struct node *node, struct codec_writer *w)
{
    char address[256];
    if (node_leader_address(node, "rpc", address, sizeof address))
        codec_cstr(w, address);
    else
        codec_nil(w);
}

static void put_failed(struct rpc_connection *c, uint64_t id, int code, const char *detail)
{
    struct codec_writer *w = writer(c);
    c->rpc->metrics.failed++;
    if (code == ASSENT_FORBIDDEN)
        access_forbidden(c->rpc->node->access, &c->principal, bytes_of(detail != NULL ? detail : ""));
    if (w == NULL)
        return;
    size_t mark = frame_open(w, FRAME_FAILED, id, 3);
    codec_uint(w, (uint64_t)code);
    if (detail != NULL && *detail != 0)
        codec_cstr(w, detail);
    else
        codec_nil(w);
    put_leader(c->rpc->node, w);
    frame_close(w, mark);
}

static void put_result(struct rpc_connection *c, uint64_t id, uint64_t index, uint64_t term,
                       struct assent_bytes result, const struct request_reader *reader)
{
    if (result.size > ASSENT_FRAME_BYTES_MAX - RESULT_HEAD_BYTES) {
        put_failed(c, id, ASSENT_TOO_LARGE, "the response exceeds a frame; ask for fewer rows");
        return;
    }
    struct codec_writer *masked = &c->rpc->masked, *opened = &c->rpc->opened;
    codec_writer_reset(masked);
    codec_writer_reset(opened);
    if (mask_result(result, masked))
        result = codec_written(masked);
    uint32_t lacking = 0;
    struct codec_writer *concealed = opened; /* whichever of the two does not hold the result */
    if (seal_open_value(reader->keys, bytes_of(reader->ns), result, opened, &lacking)) {
        result = codec_written(opened);
        concealed = masked;
    }
    if (reader->conceals) {
        codec_writer_reset(concealed);
        if (!conceal_result(result, concealed)) {
            put_failed(c, id, ASSENT_TOO_LARGE, "the response has too many values; ask for fewer rows");
            return;
        }
        result = codec_written(concealed);
    }
    char why[160];
    const int status = request_check_keys(reader, lacking, why, sizeof why);
    if (status != ASSENT_OK) {
        put_failed(c, id, status, why);
        return;
    }
    struct codec_writer *w = writer(c);
    if (w == NULL)
        return;
    size_t mark = frame_open(w, FRAME_RESULT, id, 3);
    codec_uint(w, index);
    codec_uint(w, term);
    codec_raw(w, result);
    frame_close(w, mark);
}

static void on_command(struct proposal *propose, int status, struct assent_bytes result)
{
    struct rpc_call *call = propose->data;
    if (status == ASSENT_OK)
        put_result(call->connection, call->id, propose->index, propose->term, result, &call->reader);
    else
        put_failed(call->connection, call->id, status, propose->why);
    call_delete(call);
}

static void put_query_result(struct rpc_call *call, struct assent_bytes result)
{
    struct rpc_connection *c = call->connection;
    const char *full =
        tcp_connection_reserve(&c->link, &c->principal, &c->unsent, c->unsent.held + result.size);
    if (full != NULL && result.size > RESULT_SMALL_BYTES)
        put_failed(c, call->id, ASSENT_BUSY, full);
    else
        put_result(c, call->id, call->index, call->term, result, &call->reader);
}

/* Takes the call. */
static void advance_query(struct query *q)
{
    struct rpc_call *call = q->data;
    struct rpc_connection *c = call->connection;
    char why[WHY_BYTES_MAX];
    if (!query_advance(q, why, sizeof why))
        return;
    const bool is_parked = q->status == ASSENT_OK && q->holds_state && rpc_park_call(call, q->result);
    if (q->status != ASSENT_OK) {
        put_failed(c, call->id, q->status, (const char *)q->result.base);
    } else if (!is_parked && !c->link.closing) {
        call->reader = request_make_reader(c->rpc->node, &c->principal, q->bytes, true);
        put_query_result(call, q->result);
    }
    query_release(q);
    if (!is_parked)
        call_delete(call);
}

static void run_query(struct rpc_call *call, bool is_current)
{
    call->wait.query = (struct query){.data = call,
                                      .node = call->connection->rpc->node,
                                      .principal = &call->connection->principal,
                                      .bytes = {call->query, call->query_size},
                                      .reads_outbox = is_current,
                                      .reads_archive = true,
                                      .cb = advance_query};
    advance_query(&call->wait.query);
}

void rpc_run_local_query(struct rpc_call *call)
{
    call->index = call->connection->rpc->node->applied_index;
    call->term = call->connection->rpc->node->term;
    run_query(call, false);
}

static void on_query(struct read_wait *wait, int status)
{
    struct rpc_call *call = wait->data;
    if (status == ASSENT_OK && !call->connection->link.closing) {
        call->index = wait->index;
        call->term = wait->term;
        if (call->stale)
            rpc_run_local_query(call);
        else
            run_query(call, true);
        return;
    }
    if (status != ASSENT_OK)
        put_failed(call->connection, call->id, status, NULL);
    call_delete(call);
}

static void on_tso(struct tso_wait *wait, int status, uint64_t first)
{
    struct rpc_call *call = wait->data;
    struct codec_writer *w = writer(call->connection);
    if (status != ASSENT_OK) {
        put_failed(call->connection, call->id, status, NULL);
    } else if (w != NULL) {
        size_t mark = frame_open(w, FRAME_TSO_OK, call->id, 3);
        codec_uint(w, first);
        codec_uint(w, wait->count);
        codec_uint(w, wait->term);
        frame_close(w, mark);
    }
    call_delete(call);
}

/* ---- frames ---- */

/* May the client ask for it?  What goes on record names the login: `*signed_copy` is then what `*bytes`
 * are now, free() it. */
static int read_command(struct rpc_connection *c, struct assent_bytes *bytes, struct command *out,
                        void **signed_copy, char *why, size_t why_size)
{
    struct codec_arena *arena = &c->rpc->command_arena;
    int status = request_authorize(c->rpc->node, &c->principal, *bytes, false, why, why_size);
    if (status == ASSENT_OK)
        status = command_decode(arena, *bytes, false, true, out, why, why_size);
    if (status == ASSENT_OK && c->principal.known)
        *signed_copy = command_sign(out, c->principal.name, bytes);
    return *signed_copy != NULL ? command_decode(arena, *bytes, false, true, out, why, why_size) : status;
}

/* A session belongs to the login that opened it. */
static int check_session(struct rpc_connection *c, const struct command *command, char *why, size_t why_size)
{
    struct node *node = c->rpc->node;
    const uint64_t client = command->session.client;
    if (!c->principal.known || command->session.kind != SESSION_SEQUENCE || client == c->session)
        return ASSENT_OK;
    if (!node_sm_enter(node))
        return ASSENT_BUSY;
    const bool own = sm_session_open_to(node->sm, client, bytes_of(c->principal.name));
    node_sm_leave(node);
    if (own) {
        c->session = client;
        return ASSENT_OK;
    }
    snprintf(why, why_size, "the session belongs to another login");
    return ASSENT_FORBIDDEN;
}

/* Count the bytes of a call while it waits. */
static int reserve_call(struct rpc_call *call, size_t size, char *why, size_t why_size)
{
    struct rpc_connection *c = call->connection;
    const char *full = tcp_connection_reserve(&c->link, &c->principal, &call->buffer, size);
    if (full == NULL)
        return ASSENT_OK;
    snprintf(why, why_size, "%s", full);
    return ASSENT_BUSY;
}

static void start_command(struct rpc_connection *c, uint64_t id, struct assent_bytes bytes)
{
    struct rpc *rpc = c->rpc;
    struct command command;
    char why[WHY_BYTES_MAX] = "";
    void *signed_copy = NULL;
    rpc->metrics.commands++;
    int status = read_command(c, &bytes, &command, &signed_copy, why, sizeof why);
    if (status == ASSENT_OK)
        status = check_session(c, &command, why, sizeof why);
    if (status == ASSENT_OK &&
        !serves_it(c->link.serves, serves_command(command.type, false), why, sizeof why))
        status = ASSENT_FORBIDDEN;
    const char *refusal = why;
    if (status == ASSENT_OK) {
        struct rpc_call *call = call_new(c, id);
        call->wait.proposal = (struct proposal){.data = call};
        call->reader = request_make_reader(rpc->node, &c->principal, bytes, false);
        const struct prepare_input input = {bytes, &command, &c->principal, NULL};
        struct prepared_command prepared;
        status = prepare_command(rpc->node, &input, &prepared, why, sizeof why);
        if (status == ASSENT_OK)
            status = reserve_call(call, prepared.bytes.size, why, sizeof why);
        if (status == ASSENT_OK)
            status = proposal_start(&call->wait.proposal, rpc->node, 0, prepared.bytes, on_command);
        if (call->wait.proposal.why != NULL)
            refusal = call->wait.proposal.why;
        free(prepared.memory);
        if (status != ASSENT_OK)
            call_delete(call);
    }
    free(signed_copy);
    if (status != ASSENT_OK)
        put_failed(c, id, status, refusal);
}

static void start_query(struct rpc_connection *c, uint64_t id, struct assent_bytes bytes, bool stale)
{
    struct rpc *rpc = c->rpc;
    struct command command;
    char why[WHY_BYTES_MAX] = "";
    rpc->metrics.queries++;
    int status = request_authorize(rpc->node, &c->principal, bytes, true, why, sizeof why);
    if (status == ASSENT_OK)
        status = command_decode(&rpc->command_arena, bytes, true, true, &command, why, sizeof why);
    if (status == ASSENT_OK &&
        !serves_it(c->link.serves, serves_command(command.type, true), why, sizeof why))
        status = ASSENT_FORBIDDEN;
    if (status != ASSENT_OK) {
        put_failed(c, id, status, why);
        return;
    }
    void *respelled = query_respell(&command, &bytes);
    struct rpc_call *call = call_new(c, id);
    rpc_open_wait(call, &command);
    const bool waits = !stale || call->query_wait != NULL || read_gate_is_busy(rpc->node->reads);
    if (waits && reserve_call(call, bytes.size, why, sizeof why) != ASSENT_OK) {
        free(respelled);
        call_delete(call);
        put_failed(c, id, ASSENT_BUSY, why);
        return;
    }
    call->query = bytes.size <= sizeof call->small ? call->small : malloc(bytes.size);
    if (call->query == NULL)
        abort();
    memcpy(call->query, bytes.base, bytes.size);
    call->query_size = bytes.size;
    call->stale = stale;
    free(respelled);
    call->wait.read.data = call;
    if (!waits)
        rpc_run_local_query(call);
    else if (stale)
        read_gate_defer(rpc->node->reads, &call->wait.read, on_query);
    else
        read_gate_wait(rpc->node->reads, &call->wait.read, on_query);
}

static void start_tso(struct rpc_connection *c, uint64_t id, uint64_t count, bool strict)
{
    struct rpc *rpc = c->rpc;
    rpc->metrics.tso++;
    if (count == 0 || count > ASSENT_COUNT_MAX) {
        put_failed(c, id, ASSENT_INVALID, "the count of timestamps is out of range");
        return;
    }
    char why[WHY_BYTES_MAX];
    const struct assent_bytes no_namespace = {NULL, 0};
    access_renew(rpc->node->access, &c->principal);
    int denied = principal_may(&c->principal, leader_call_needs(SPECIAL_TSO), no_namespace, why, sizeof why);
    if (denied == ASSENT_OK && !serves_it(c->link.serves, SERVES_PUBLIC, why, sizeof why))
        denied = ASSENT_FORBIDDEN;
    if (denied != ASSENT_OK) {
        put_failed(c, id, denied, why);
        return;
    }
    struct rpc_call *call = call_new(c, id);
    call->wait.tso.data = call;
    int status = tso_service_wait(rpc->node->tso, &call->wait.tso, (uint32_t)count, strict, on_tso);
    if (status != ASSENT_OK) {
        call_delete(call);
        put_failed(c, id, status, NULL);
    }
}

void rpc_refuse(struct rpc_connection *c, uint64_t id, const char *why)
{
    c->rpc->metrics.malformed++;
    log_write(&c->rpc->node->logger, LOG_WARNING, "rpc_refused", "peer=%s reason=%s", c->link.peer, why);
    put_failed(c, id, ASSENT_PROTOCOL, why);
    tcp_connection_end(&c->link);
}

static void greet(struct rpc_connection *c, uint64_t id, const struct codec_node *list)
{
    struct node *node = c->rpc->node;
    struct assent_bytes magic = codec_as_bytes(codec_at(list, 2));
    if (magic.size != 6 || memcmp(magic.base, "assent", 6) != 0 ||
        codec_as_uint(codec_at(list, 3)) < FRAME_VERSION_OLDEST) {
        rpc_refuse(c, id, "this node speaks version 1 of the assent protocol");
        return;
    }
    c->greeted = true;
    if (c->link.tls != NULL) {
        const struct access_proof proof = {.certificate = tls_channel_certificate(c->link.tls),
                                           .from = c->link.peer};
        access_login(node->access, &proof, &c->principal);
    }
    struct raftlog_status status;
    raftlog_status(node->log, &status);
    struct codec_writer *w = writer(c);
    size_t mark = frame_open(w, FRAME_WELCOME, id, 5);
    codec_uint(w, MIN(codec_as_uint(codec_at(list, 3)), FRAME_VERSION));
    codec_uint(w, status.cluster_id);
    codec_uint(w, node->config->id);
    put_leader(node, w);
    codec_bool(w, node->role == RAFTLOG_LEADER);
    frame_close(w, mark);
}

static void pong(struct rpc_connection *c, uint64_t id)
{
    struct codec_writer *w = writer(c);
    size_t mark = frame_open(w, FRAME_PONG, id, 2);
    put_leader(c->rpc->node, w);
    codec_bool(w, c->rpc->node->role == RAFTLOG_LEADER);
    frame_close(w, mark);
}

/* Who asks from now on.  Whoever was logged in before is not any more, also when this fails. */
static void login(struct rpc_connection *c, uint64_t id, struct assent_bytes token)
{
    c->session = 0;
    access_login(c->rpc->node->access, &(struct access_proof){.token = token, .from = c->link.peer},
                 &c->principal);
    if (c->principal.anonymous || c->principal.known)
        pong(c, id);
    else
        put_failed(c, id, ASSENT_UNAUTHENTICATED, c->principal.refusal);
}

static void exchange_identities(struct rpc_connection *c, uint64_t id, const struct codec_node *list)
{
    if (!frame_read_cluster(list, &c->expected)) {
        rpc_refuse(c, id, "the cluster identity is malformed");
        return;
    }
    const struct cluster_identity own = cluster_get_identity(c->rpc->node);
    frame_write_cluster(writer(c), id, &own);
}

static void dispatch_frame(struct rpc_connection *c, enum frame_kind kind, uint64_t id,
                           const struct codec_node *list)
{
    switch (kind) {
    case FRAME_HELLO:
        greet(c, id, list);
        return;
    case FRAME_COMMAND:
        start_command(c, id, codec_as_bytes(codec_at(list, 2)));
        return;
    case FRAME_QUERY:
        start_query(c, id, codec_as_bytes(codec_at(list, 2)), codec_as_bool(codec_at(list, 3)));
        return;
    case FRAME_TSO:
        start_tso(c, id, codec_as_uint(codec_at(list, 2)), codec_as_bool(codec_at(list, 3)));
        return;
    case FRAME_PING:
        pong(c, id);
        return;
    case FRAME_LOGIN:
        login(c, id, codec_as_bytes(codec_at(list, 2)));
        return;
    case FRAME_CLUSTER:
        exchange_identities(c, id, list);
        return;
    case FRAME_WELCOME:
    case FRAME_RESULT:
    case FRAME_FAILED:
    case FRAME_TSO_OK:
    case FRAME_PONG:
        break;
    }
    rpc_refuse(c, id, "a client does not send this frame");
}

void rpc_on_frame(struct rpc_connection *c, enum frame_kind kind, uint64_t id, const struct codec_node *list)
{
    struct node *node = c->rpc->node;
    if (c->greeted == (kind == FRAME_HELLO)) {
        rpc_refuse(c, id, "the first frame, and only that, is HELLO");
        return;
    }
    if (kind != FRAME_HELLO && kind != FRAME_PING && kind != FRAME_CLUSTER && node->state != NODE_RUNNING) {
        put_failed(c, id, ASSENT_SHUTDOWN, NULL);
        return;
    }
    const bool asks = kind == FRAME_COMMAND || kind == FRAME_QUERY || kind == FRAME_TSO;
    char why[WHY_BYTES_MAX];
    const int refusal =
        asks ? cluster_check_request(node, c->expected.identity, c->expected.generation, why, sizeof why)
             : ASSENT_OK;
    if (refusal != ASSENT_OK) {
        put_failed(c, id, refusal, why);
        return;
    }
    const char *quota = asks ? request_admit_address(node, c->link.client) : NULL;
    if (asks && quota == NULL)
        quota = request_admit_identity(node, &c->principal, &c->admitted);
    if (quota != NULL) {
        put_failed(c, id, ASSENT_BUSY, quota);
        return;
    }
    dispatch_frame(c, kind, id, list);
    request_release_identity(node, c->admitted);
    c->admitted = NULL;
}
