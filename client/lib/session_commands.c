/* How a client opens, replaces and closes the session of its commands. */
#include "client/lib/internal.h"

/* Leave the session.  Commands that were certainly not carried out under it may use the
 * next one. */
void session_drop(struct assent_async *c)
{
    c->session.state = SESSION_ABSENT;
    for (struct ring *m = c->commands.next; m != &c->commands; m = m->next) {
        struct call *call = call_of(m);
        if (call->sequence != 0 && !call->uncertain) {
            session_answered(&c->session, call->client, call->sequence);
            call->sequence = 0;
        }
    }
}

static void session_ask(struct assent_async *c, struct codec_writer *w)
{
    const struct command_session none = {.kind = SESSION_NONE};
    codec_writer_reset(&c->scratch);
    command_begin(&c->scratch, COMMAND_SESSION_OPEN, &none, 1);
    codec_uint(&c->scratch, c->options.session_ttl_ms);
    c->session.state = SESSION_OPENING;
    c->session.open_id = client_next_id(c, ID_SLOT_OPEN);
    size_t mark = frame_open(w, FRAME_COMMAND, c->session.open_id, 1);
    codec_bin_written(w, &c->scratch);
    frame_close(w, mark);
}

void session_refused(struct assent_async *c, int code)
{
    c->session.state = SESSION_ABSENT;
    struct ring waiting;
    ring_init(&waiting);
    while (!ring_empty(&c->commands)) { /* take them away first, because callbacks may call again */
        struct ring *member = c->commands.next;
        ring_remove(member);
        ring_append(&waiting, member);
    }
    while (!ring_empty(&waiting))
        client_fail(c, call_of(waiting.next), code);
}

void session_opened(struct assent_async *c, const struct assent_reply *reply)
{
    uint64_t client = assent_value_uint(assent_value_get(reply->data, "client"));
    if (reply->code != ASSENT_OK || client == 0) {
        session_refused(c, reply->code != ASSENT_OK ? reply->code : ASSENT_PROTOCOL);
        return;
    }
    session_begin(&c->session, client, client_now(c));
    c->stats.sessions_opened++;
}

/* Give the command its place.  False: it has to wait, for a session or for room in it. */
bool session_place(struct assent_async *c, struct call *call, struct codec_writer *w)
{
    struct session *s = &c->session;
    if (call->sequence != 0 || c->options.no_session)
        return true;
    if (s->state == SESSION_READY && client_now(c) - s->used_ms > c->options.session_ttl_ms / 2)
        session_drop(c); /* it may have expired meanwhile; nothing of this call is in it yet */
    if (s->state == SESSION_ABSENT)
        session_ask(c, w);
    if (s->state != SESSION_READY || !session_has_room(s))
        return false;
    call->client = s->client;
    call->sequence = session_take(s);
    return true;
}

/* Tell the cluster that the session is over; if the message is lost, the session expires. */
void client_close_session(struct assent_async *c)
{
    if (c->link.state != LINK_READY || c->session.state != SESSION_READY)
        return;
    struct codec_writer *w = transport_writer(c->link.transport);
    const struct command_session session = {.kind = SESSION_SEQUENCE,
                                            .client = c->session.client,
                                            .sequence = c->session.next,
                                            .acknowledged = c->session.acknowledged};
    codec_writer_reset(&c->scratch);
    command_begin(&c->scratch, COMMAND_SESSION_CLOSE, &session, 0);
    size_t mark = frame_open(w, FRAME_COMMAND, client_next_id(c, ID_SLOT_PLAIN), 1);
    codec_bin_written(w, &c->scratch);
    frame_close(w, mark);
    (void)transport_flush(c->link.transport);
}
