/* What follows from each frame with which a node responds to a call. */
#include <string.h>

#include "client/lib/internal.h"

static void be_patient(struct assent_async *c)
{
    if (client_now(c) >= c->hold_until_ms) /* one step for all answers of a burst */
        c->hold_until_ms = client_now(c) + retry_backoff_next(&c->patience);
}

/* Decide what follows from FAILED for one call, or for SESSION_OPEN, and tell the link. */
static enum retry_action judge(struct assent_async *c, int code, bool again, struct assent_bytes leader)
{
    enum retry_action action = retry_decide(code, again);
    if (action == RETRY_ELSEWHERE && code == ASSENT_NO_LEADER && leader.size > 0 &&
        leader.size == strlen(c->link.address) && memcmp(leader.base, c->link.address, leader.size) == 0)
        action = RETRY_HERE; /* it leads, but has no committed entry of its term yet */
    if (action == RETRY_HERE)
        be_patient(c);
    else if (action == RETRY_ELSEWHERE)
        link_redirect(c, leader);
    return action;
}

/* Handle the refusals of a namespace that moves.  False: the call is still to be finished with `code`. */
static bool handle_move(struct assent_async *c, struct call *call, int code)
{
    if (code != ASSENT_NAMESPACE_CLOSED && code != ASSENT_NAMESPACE_MOVED)
        return false;
    if (call->uncertain) { /* the refusal may have preceded the lookup of a stored reply */
        c->body = (struct assent_bytes){NULL, 0};
        client_fail(c, call, ASSENT_UNKNOWN_OUTCOME);
        return true;
    }
    if (code == ASSENT_NAMESPACE_MOVED) {
        move_follow(c, call);
        return false;
    }
    if (call->sequence != 0) /* the session has stored the refusal */
        session_answered(&c->session, call->client, call->sequence);
    call->sequence = 0;
    client_requeue(c, call, code);
    ring_remove(&call->ring);
    ring_append(client_get_queue(c, call),
                &call->ring); /* behind the calls that hold places in the session */
    be_patient(c);
    return true;
}

static void call_failed(struct assent_async *c, struct call *call, int code, struct assent_bytes leader)
{
    if (handle_move(c, call, code))
        return;
    enum retry_action action = judge(c, code, client_can_repeat(call), leader);
    if (action == RETRY_SURFACE) {
        client_fail(c, call, code);
        return;
    }
    bool may_have_run = assent_error_retry(code) == ASSENT_RETRY_SAME_ID;
    client_requeue(c, call, code);
    call->uncertain |= may_have_run && call->kind == CALL_COMMAND;
}

static void call_answered(struct assent_async *c, struct call *call, struct assent_reply *reply)
{
    if (handle_move(c, call, reply->code))
        return;
    link_proved(c);
    if (call->sequence != 0 && call->client == c->session.client) {
        if (reply->code == ASSENT_SESSION_EXPIRED) {
            c->stats.sessions_expired += c->session.state == SESSION_READY;
            session_drop(c);
        } else {
            c->session.used_ms = client_now(c);
        }
    }
    if (reply->code == ASSENT_TXN_NOT_FOUND && call->xid_hash != 0 && history_has_forgotten(&c->history) &&
        !history_is_current(&c->history, call->xid_hash))
        client_refuse_earlier_work(c, call);
    else
        client_finish(c, call, reply);
}

static void frame_result(struct assent_async *c, uint32_t slot, uint64_t id, const struct codec_node *list)
{
    struct assent_reply reply;
    bool good = reply_from_result(&reply, list, c->detail, sizeof c->detail);
    if (!good) {
        c->stats.frames_refused++;
        reply_from_code(&reply, ASSENT_PROTOCOL);
    }
    if (slot == ID_SLOT_OPEN) {
        if (c->session.state == SESSION_OPENING && c->session.open_id == id)
            session_opened(c, &reply);
    } else if (slot < c->options.inflight_max && c->slots[slot] != NULL) {
        struct call *call = c->slots[slot];
        if (!call->on_wire || call->id != id || call->kind == CALL_TSO)
            return;
        if (!good && call->kind == CALL_COMMAND)
            reply_from_code(&reply, ASSENT_UNKNOWN_OUTCOME);
        call_answered(c, call, &reply);
    }
}

static void frame_failed(struct assent_async *c, uint32_t slot, uint64_t id, const struct codec_node *list)
{
    uint64_t number = codec_as_uint(codec_at(list, 2));
    int code = number == 0 || number > 0xffff ? ASSENT_PROTOCOL : (int)number;
    struct assent_bytes leader = codec_as_bytes(codec_at(list, 4));
    link_trouble(c, code, codec_as_bytes(codec_at(list, 3)));
    if (slot == ID_SLOT_OPEN) {
        if (c->session.state == SESSION_OPENING && c->session.open_id == id) {
            c->session.state = SESSION_ABSENT;
            if (judge(c, code, true, leader) == RETRY_SURFACE)
                session_refused(c, code);
        }
    } else if (slot >= ID_SLOT_TSO && slot < ID_SLOT_TSO + TSO_FRAMES_MAX) {
        (void)judge(c, code, true, leader);
        tso_failed(c, slot - ID_SLOT_TSO, id, code);
    } else if (slot < c->options.inflight_max && c->slots[slot] != NULL) {
        struct call *call = c->slots[slot];
        if (call->on_wire && call->id == id && call->kind != CALL_TSO)
            call_failed(c, call, code, leader);
    }
}

static void frame_tso(struct assent_async *c, uint32_t slot, uint64_t id, const struct codec_node *list)
{
    uint64_t first = codec_as_uint(codec_at(list, 2)), count = codec_as_uint(codec_at(list, 3));
    if (slot < ID_SLOT_TSO || slot >= ID_SLOT_TSO + TSO_FRAMES_MAX)
        return;
    if (first == 0 || count == 0 || count > ASSENT_COUNT_MAX) {
        c->stats.frames_refused++;
        tso_failed(c, slot - ID_SLOT_TSO, id, ASSENT_PROTOCOL);
        return;
    }
    link_proved(c);
    tso_answer(c, slot - ID_SLOT_TSO, id, first, (uint32_t)count);
}

void client_frame(struct assent_async *c, enum frame_kind kind, uint64_t id, const struct codec_node *list,
                  struct assent_bytes body)
{
    uint32_t slot = (uint32_t)(id & ((1u << ID_SLOT_BITS) - 1));
    c->body = body;
    if (kind == FRAME_RESULT)
        frame_result(c, slot, id, list);
    else if (kind == FRAME_FAILED)
        frame_failed(c, slot, id, list);
    else
        frame_tso(c, slot, id, list);
    c->body = (struct assent_bytes){NULL, 0};
}
