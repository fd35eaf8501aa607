/* A request of any protocol, from its encoded command to its result: find the node that performs it,
 * wait, retry, and time out.
 *
 * The happy path
 *   on the leader    the request is encoded already; START proposes it (CALLING), and its
 *                    result is rendered when the callback comes
 *   on a follower    the same bytes travel to the leader (FORWARDED)
 *   a query          waits for a confirmed read index (READING) and runs on this node; it may
 *                    have to wait for an outbox table or the archive (QUERYING)
 *
 * The failures
 *   nobody leads     HELD until the hold time is over, then 503
 *   the leader was   504 UNKNOWN_OUTCOME, or another try when an Idempotency-Key makes it safe
 *   lost meanwhile
 *   time ran out     504; the call below is abandoned, not stopped */
#include "node/api/request/request.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/mask.h"
#include "common/codec/text.h"
#include "node/api/request/request_access.h"
#include "node/api/request/request_private.h"
#include "node/replica/context.h"
#include "node/security/access/access.h"

#define REMOVED "this node was removed from the cluster: ask another one"

#define BIT(n) (1u << (n))
/* A new leader refuses requests until its first entry is committed, and does not announce that moment.  For
 * the first EAGER_MS of a request, a follower therefore asks again after EAGER_RETRY_MS. */
#define EAGER_MS       200
#define EAGER_RETRY_MS 2

#define AFTER (BIT(REQUEST_START) | BIT(REQUEST_WATCHING) | BIT(REQUEST_DONE)) /* after a call of any kind */
static const uint8_t request_next[REQUEST_STATE_NR] = {
    [REQUEST_START] = BIT(REQUEST_CALLING) | BIT(REQUEST_FORWARDED) | BIT(REQUEST_READING) |
                      BIT(REQUEST_QUERYING) | BIT(REQUEST_HELD) | BIT(REQUEST_DONE),
    [REQUEST_CALLING] = BIT(REQUEST_HELD) | AFTER,
    [REQUEST_FORWARDED] = BIT(REQUEST_HELD) | AFTER,
    [REQUEST_READING] = BIT(REQUEST_QUERYING) | BIT(REQUEST_HELD) | AFTER,
    [REQUEST_QUERYING] = AFTER,
    [REQUEST_HELD] = BIT(REQUEST_START) | BIT(REQUEST_DONE),
    [REQUEST_WATCHING] = AFTER,
    [REQUEST_DONE] = 0,
};
static_assert(REQUEST_STATE_NR <= 8, "request_next holds one bit per state");

static void request_move(struct request *r, enum request_state to)
{
    assert(request_next[r->state] & BIT(to));
    struct requests *rs = r->node->requests;
    rs->held += to == REQUEST_HELD;
    rs->held -= r->state == REQUEST_HELD;
    rs->watching += to == REQUEST_WATCHING;
    rs->watching -= r->state == REQUEST_WATCHING;
    r->state = to;
}

/* ---- answers ---- */

static void start(struct request *r);

/* Begin the next step.  It may need the state, so it waits until advance_query() has left that. */
static void start_again(struct request *r)
{
    request_move(r, REQUEST_START);
    if (!r->holds_state)
        start(r);
}

void request_render(struct request *r, const struct codec_node *data)
{
    if (r->face != NULL)
        r->face->render(r, data);
    else
        r->format->write_result(r, data);
}

/* A large answer is the worker's: until it is written, the request is in no list and nobody ends it. */
static bool render_later(struct request *r)
{
    if (r->result.size <= REQUEST_RESULT_BYTES_LARGE || !request_render_later(r))
        return false;
    requests_remove(r->node->requests, r);
    return true;
}

static void render(struct request *r, const struct codec_node *data)
{
    request_render(r, data);
    request_move(r, REQUEST_DONE);
}

/* The face says how it goes on. */
static void face_ended(struct request *r, int code, const struct codec_node *data, struct assent_bytes detail)
{
    assert(r->face != NULL && "only a face watches");
    switch (r->face->ended(r, code, data, detail)) {
    case REQUEST_ANSWERED:
        request_move(r, REQUEST_DONE);
        break;
    case REQUEST_AGAIN:
        r->uncertain = false;
        start_again(r);
        break;
    case REQUEST_WATCH:
        request_move(r, REQUEST_WATCHING);
        break;
    case REQUEST_RENDER:
        if (!render_later(r))
            render(r, data);
        break;
    }
}

static void answer_error(struct request *r, int code, struct assent_bytes detail)
{
    uint8_t masked[CALL_ERROR_BYTES_MAX];
    if (mask_finds_secret(detail))
        detail = mask_credentials(text_cut(detail, sizeof masked), masked);
    if (code == ASSENT_FORBIDDEN)
        access_forbidden(r->node->access, &r->principal, detail);
    if (r->face != NULL) {
        face_ended(r, code, NULL, detail);
        return;
    }
    r->format->write_error(&r->response, code, detail);
    request_move(r, REQUEST_DONE);
}

static void answer_result(struct request *r, struct assent_bytes bytes)
{
    struct result result;
    r->result = bytes;
    if (!result_decode(&r->node->requests->arena, bytes, &result)) {
        answer_error(r, ASSENT_PROTOCOL, nothing);
        return;
    }
    const bool differs = r->keyed ? result.code == ASSENT_KEY_REUSED
                                  : result.code == ASSENT_EXISTS || result.code == ASSENT_BRANCH_EXISTS;
    const bool is_same = result.code == ASSENT_BRANCH_EXISTS && bytes_contain(result.detail, SM_SAME_RESULT);
    if (differs && !is_same && request_reseal(r)) { /* it may be the same request, sealed in another form */
        start_again(r);
        return;
    }
    if (result.code != ASSENT_OK) {
        answer_error(r, result.code, result.detail);
        return;
    }
    if (r->face == NULL && request_look_on(r, result.data)) {
        start_again(r);
        return;
    }
    if (r->face == NULL && render_later(r))
        return;
    char why[ARGUMENT_WHY_MAX];
    const int status = request_open_result(r, bytes, &r->node->requests->arena, result.data, why);
    if (status != ASSENT_OK)
        answer_error(r, status, bytes_of(why));
    else if (r->face != NULL)
        face_ended(r, ASSENT_OK, result.data, nothing);
    else
        render(r, result.data);
}

/* The leader performs it: say where that is. */
static void answer_redirect(struct request *r)
{
    char address[256];
    if (!node_leader_address(r->node, "http", address, sizeof address)) {
        answer_error(r, ASSENT_NO_LEADER, nothing);
        return;
    }
    answer_error(r, ASSENT_NOT_LEADER, nothing);
    r->format->write_redirect(r, address);
}

static void on_query(struct query *q)
{
    request_tick(q->data);
}

static void advance_query(struct request *r)
{
    struct query *q = &r->wait.query;
    char why[ARGUMENT_WHY_MAX];
    r->pending = !query_advance(q, why, sizeof why);
    if (r->pending) {
        if (r->state != REQUEST_QUERYING)
            request_move(r, REQUEST_QUERYING);
        return;
    }
    r->holds_state = true;
    if (q->status == ASSENT_OK)
        answer_result(r, q->result);
    else
        answer_error(r, q->status, q->result);
    r->holds_state = false;
    query_release(q);
    if (r->state == REQUEST_START)
        start(r);
}

/* The steps that a protocol adapter takes for itself never depend on the archive. */
static void answer_query(struct request *r, bool is_current)
{
    r->wait.query = (struct query){.data = r,
                                   .node = r->node,
                                   .principal = &r->principal,
                                   .bytes = {r->bytes, r->bytes_size},
                                   .reads_outbox = is_current,
                                   .reads_archive = r->face == NULL || r->reads_archive,
                                   .cb = on_query};
    advance_query(r);
}

/* How old the local state may be: since the newest entry's stamp, or since a read
 * was confirmed. */
static void answer_stale(struct request *r)
{
    struct node *node = r->node;
    if (!node_sm_enter(node)) {
        answer_error(r, ASSENT_BUSY, bytes_of("a snapshot is being restored on this node"));
        return;
    }
    int64_t stamp_age = (node_now_us() - sm_wall_us(node->sm)) / 1000;
    node_sm_leave(node);
    uint64_t age = stamp_age > 0 ? (uint64_t)stamp_age : 0;
    if (node->reads->fresh_ms > 0 && uv_now(node->loop) - node->reads->fresh_ms < age)
        age = uv_now(node->loop) - node->reads->fresh_ms;
    r->response.aged = true;
    r->response.age_ms = age;
    answer_query(r, false);
}

/* ---- roads ---- */

static void on_call(struct leader_call *call, int status, struct assent_bytes result, const char *detail)
{
    struct request *r = call->data;
    r->pending = false;
    if (r->state == REQUEST_DONE) { /* abandoned */
        r->idle(r);
        return;
    }
    r->status = status;
    r->index = call->index;
    r->term = call->term;
    r->result = result;
    r->detail = detail != NULL ? bytes_of(detail) : nothing;
    request_tick(r);
}

static void on_forward(struct forward_wait *wait, int status, struct assent_bytes result,
                       struct assent_bytes detail)
{
    struct request *r = wait->data;
    r->pending = false;
    r->status = status;
    r->index = wait->index;
    r->term = wait->term;
    r->result = result;
    r->detail = detail;
    request_tick(r);
}

static void on_read(struct read_wait *wait, int status)
{
    struct request *r = wait->data;
    r->pending = false;
    if (r->state == REQUEST_DONE) { /* abandoned */
        r->idle(r);
        return;
    }
    r->status = status;
    r->index = wait->index;
    r->term = wait->term;
    request_tick(r);
}

/* May it be done again although an earlier try may have succeeded? */
static bool is_repeatable(const struct request *r)
{
    return r->keyed || r->kind == ROUTE_QUERY ||
           (leader_call_get_type(r->special)->flags & LEADER_CALL_REPEATABLE) != 0 ||
           (r->face != NULL && r->face->repeatable);
}

/* Nobody does it now: wait for news, or give up. */
static void hold(struct request *r)
{
    if (r->status == ASSENT_UNKNOWN_OUTCOME && r->kind == ROUTE_COMMAND)
        r->uncertain = true;
    uint64_t waited_ms = uv_now(r->node->loop) - r->started_ms;
    bool give_up =
        r->never_forward || r->node->state != NODE_RUNNING || waited_ms >= r->node->config->hold_ms;
    if (!give_up && r->state == REQUEST_FORWARDED && r->status == ASSENT_NO_LEADER && waited_ms < EAGER_MS)
        requests_advance_timer(r->node->requests, EAGER_RETRY_MS);
    if (!give_up)
        request_move(r, REQUEST_HELD);
    else if (r->uncertain)
        answer_error(r, ASSENT_UNKNOWN_OUTCOME, nothing);
    else if (r->status == ASSENT_UPGRADE_PENDING)
        answer_error(r, ASSENT_UPGRADE_PENDING, nothing);
    else
        answer_error(r, r->node->state != NODE_RUNNING ? ASSENT_SHUTDOWN : ASSENT_NO_LEADER, nothing);
}

/* May who asks do this step?  A path may lead to several, and by the time of one the login may be over. */
static int judge_principal(struct request *r, char *why, size_t why_size)
{
    const struct assent_bytes bytes = {r->bytes, r->bytes_size};
    if (r->kind != ROUTE_LEADER)
        return request_authorize(r->node, &r->principal, bytes, r->kind == ROUTE_QUERY, why, why_size);
    access_renew(r->node->access, &r->principal);
    return leader_call_authorize(&r->principal, r->special, bytes, why, why_size);
}

/* Forwarded requests end after the log has closed. */
static bool is_removed(const struct node *node)
{
    return node->log != NULL && raftlog_removed(node->log);
}

/* Was this node asked to leave the cluster, and has it?  The leader cannot say so to who is no member. */
static bool has_left(struct request *r)
{
    if (r->special != SPECIAL_MEMBER_REMOVE || !is_removed(r->node))
        return false;
    const struct codec_node *args =
        codec_parse(&r->node->requests->arena, (struct assent_bytes){r->bytes, r->bytes_size});
    return codec_as_uint(codec_at(args, 0)) == r->node->config->id;
}

static void answer_left(struct request *r)
{
    struct codec_writer w;
    codec_writer_init(&w);
    codec_map(&w, 1);
    codec_pair_cstr(&w, "detail", "done");
    render(r, codec_parse(&r->node->requests->arena, codec_written(&w)));
    codec_writer_close(&w);
}

/* A road ended, or could not be taken: `status` says how. */
static void judge(struct request *r)
{
    switch (r->status) {
    case ASSENT_OK:
        if (r->state != REQUEST_READING)
            answer_result(r, r->result);
        else if (r->stale)
            answer_stale(r);
        else
            answer_query(r, true);
        return;
    case ASSENT_UNKNOWN_OUTCOME:
        if (has_left(r)) {
            answer_left(r);
            return;
        }
        if (!is_repeatable(r)) {
            answer_error(r, ASSENT_UNKNOWN_OUTCOME, is_removed(r->node) ? bytes_of(REMOVED) : r->detail);
            return;
        }
        hold(r);
        return;
    case ASSENT_NOT_LEADER:
    case ASSENT_NO_LEADER:
        hold(r);
        return;
    case ASSENT_UPGRADE_PENDING:
        /* A follower that has just started waits until it knows the level. */
        if (upgrade_level(&r->node->upgrade) < LEVEL_PREVIOUS_RELEASE) {
            hold(r);
            return;
        }
        break;
    case ASSENT_UNREACHABLE:
        if (r->detail.size == 0) { /* else the leader says which member it could not reach */
            hold(r);
            return;
        }
        break;
    case ASSENT_TIMEOUT:
        if (r->state == REQUEST_READING) {
            hold(r);
            return;
        }
        break;
    default:
        break;
    }
    answer_error(r, r->uncertain ? ASSENT_UNKNOWN_OUTCOME : r->status, r->detail);
}

/* This node leads: do it here. */
static void call(struct request *r)
{
    r->wait.call.data = r;
    r->status = leader_call_start(&r->wait.call, r->node, r->special,
                                  (struct assent_bytes){r->bytes, r->bytes_size}, on_call);
    if (r->status != ASSENT_OK) {
        r->detail = r->wait.call.why != NULL ? bytes_of(r->wait.call.why) : nothing;
        judge(r);
        return;
    }
    r->pending = true;
    request_move(r, REQUEST_CALLING);
}

static void forward(struct request *r, uint64_t to)
{
    r->wait.forward.data = r;
    r->status = forward_call(r->node->forward, &r->wait.forward, to, r->special,
                             (struct assent_bytes){r->bytes, r->bytes_size}, &r->principal, on_forward);
    if (r->status != ASSENT_OK) {
        judge(r);
        return;
    }
    r->pending = true;
    request_move(r, REQUEST_FORWARDED);
}

/* A certain member shall do it: nobody else can, so nobody waits until it is there. */
static void ask_member(struct request *r)
{
    struct raftlog_peer peer;
    char why[64];
    if (r->member == r->node->config->id) {
        call(r);
    } else if (r->never_forward || !raftlog_peer(r->node->log, r->member, &peer) || !peer.connected) {
        snprintf(why, sizeof why, "there is no connection to node %llu", (unsigned long long)r->member);
        answer_error(r, ASSENT_CONFLICT, bytes_of(why));
    } else {
        forward(r, r->member);
    }
}

static void start(struct request *r)
{
    struct node *node = r->node;
    char why[ARGUMENT_WHY_MAX];
    int denied = judge_principal(r, why, sizeof why);
    r->detail = nothing;
    if (denied != ASSENT_OK) {
        answer_error(r, denied, bytes_of(why));
    } else if (node->state >= NODE_DRAINING) {
        answer_error(r, r->uncertain ? ASSENT_UNKNOWN_OUTCOME : ASSENT_SHUTDOWN, nothing);
    } else if (is_removed(node)) {
        answer_error(r, r->uncertain ? ASSENT_UNKNOWN_OUTCOME : ASSENT_NO_LEADER, bytes_of(REMOVED));
    } else if (r->kind == ROUTE_QUERY) {
        if (r->stale && (r->here || !read_gate_is_busy(node->reads))) {
            request_move(r, REQUEST_READING);
            answer_stale(r);
            return;
        }
        if (r->here) {
            request_move(r, REQUEST_READING);
            answer_query(r, false);
            return;
        }
        r->wait.read.data = r;
        r->pending = true;
        request_move(r, REQUEST_READING);
        if (r->stale)
            read_gate_defer(node->reads, &r->wait.read, on_read);
        else
            read_gate_wait(node->reads, &r->wait.read, on_read);
    } else if (r->member != 0) {
        ask_member(r);
    } else if (node->role == RAFTLOG_LEADER) {
        call(r);
    } else if (node->leader != 0 && node->leader != node->config->id) {
        if (r->never_forward)
            answer_redirect(r);
        else
            forward(r, node->leader);
    } else {
        r->status = ASSENT_NO_LEADER;
        judge(r);
    }
}

static void finish(struct request *r);

/* All control flow after decoding.  Callbacks store what they got and come here. */
void request_tick(struct request *r)
{
    switch (r->state) {
    case REQUEST_HELD:
        request_move(r, REQUEST_START);
        start(r);
        break;
    case REQUEST_START:
        start(r);
        break;
    case REQUEST_CALLING:
    case REQUEST_FORWARDED:
    case REQUEST_READING:
        judge(r);
        break;
    case REQUEST_QUERYING:
        advance_query(r);
        break;
    case REQUEST_WATCHING:
        face_ended(r, ASSENT_OK, NULL, nothing);
        break;
    case REQUEST_DONE:
    case REQUEST_STATE_NR:
        assert(0 && "a finished request is not ticked");
    }
    if (r->state == REQUEST_DONE)
        finish(r);
}

/* ---- the beginning and the end ---- */

static void finish(struct request *r)
{
    requests_remove(r->node->requests, r);
    if (!r->response.placed) {
        r->response.placed = true;
        r->response.index = r->index > 0 ? r->index : r->node->applied_index;
        r->response.term = r->term > 0 ? r->term : r->node->term;
    }
    if (r->bytes != r->small)
        free(r->bytes);
    r->bytes = NULL;
    if (r->face != NULL)
        r->face->closed(r);
    else
        r->format->count(r);
    bool idle = !r->pending;
    r->done(r);
    if (idle)
        r->idle(r);
}

void request_rendered(struct request *r)
{
    request_move(r, REQUEST_DONE);
    finish(r);
}

/* Its time is over, whatever it waits for. */
void request_abandon(struct request *r, int code)
{
    bool under_way = r->state == REQUEST_CALLING || r->state == REQUEST_FORWARDED;
    if (r->state == REQUEST_FORWARDED) {
        forward_cancel(r->node->forward, &r->wait.forward);
        r->pending = false;
    }
    if (r->state == REQUEST_QUERYING) {
        const int overdue = query_cancel(&r->wait.query);
        r->pending = false;
        code = code == ASSENT_TIMEOUT ? overdue : code;
    }
    if (r->uncertain || (under_way && !is_repeatable(r)) || (under_way && r->keyed))
        code = ASSENT_UNKNOWN_OUTCOME;
    answer_error(r, code, nothing);
    finish(r);
}

void request_resume(struct request *r)
{
    if (r->state == REQUEST_WATCHING)
        request_tick(r);
}

void request_seen(struct event_watch *w, bool lost)
{
    struct request *r = w->data;
    if (lost)
        r->watch_until_ms = 0;
    else
        request_resume(r);
}

void request_begin(struct request *r)
{
    requests_add(r->node->requests, r);
    if (r->face != NULL && r->face->begun != NULL)
        r->face->begun(r);
    request_tick(r);
}

void request_end(struct request *r, int code, struct assent_bytes detail)
{
    if (code != ASSENT_OK)
        answer_error(r, code, detail);
    else
        request_move(r, REQUEST_DONE);
    finish(r);
}

void request_reset(struct request *r, struct node *node, request_done_cb done, request_idle_cb idle)
{
    struct requests *rs = node->requests;
    r->node = node;
    r->state = REQUEST_START;
    r->done = done;
    r->idle = idle;
    r->keyed = r->stale = r->pending = r->uncertain = r->listed = r->answered = r->large = false;
    r->never_forward = r->reads_archive = r->holds_state = false;
    r->tools = (struct request_tools){NULL, rs->why, &rs->writer, &rs->arena};
    r->uri = nothing;
    r->bytes = NULL;
    r->index = r->term = 0;
    r->result = r->detail = nothing;
    r->route = NULL;
    r->format = NULL;
    r->face = NULL;
    r->door = NULL;
    r->special = 0;
    r->member = 0;
    r->response.placed = r->response.aged = r->response.retry_later = false;
    r->response.allow[0] = 0;
    r->response.location = NULL;
    r->response.file = NULL;
    r->response.stream = NULL;
}

void request_prepare(struct request *r, struct node *node, const struct request_face *face, void *door,
                     request_done_cb done, request_idle_cb idle)
{
    request_reset(r, node, done, idle);
    r->face = face;
    r->door = door;
    r->level = upgrade_level(&node->upgrade);
    r->started_ms = uv_now(node->loop);
    r->started_us = uv_hrtime() / 1000;
}
