/* The door for Seata's clients: what frames mean.
 *
 * A client registers as a transaction manager, which begins and ends transactions, as a resource manager,
 * which has branches, or as both; then it asks.  Several requests in one frame are answered together, so none
 * of them may wait for another.
 *
 * What nobody can use (another serializer, an unknown message) is passed over, as Seata's own server does:
 * the client learns nothing from a closed connection, and its other requests go on. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/codec/bytes.h"
#include "node/api/seata/managers.h"
#include "node/api/seata/seata_pack.h"
#include "node/api/seata/seata_private.h"

void seata_send(struct seata_connection *c, enum seata_kind kind, int32_t id, const struct seata_message *m)
{
    struct text *out = seata_writer(c);
    if (out == NULL)
        return;
    const size_t mark = seata_frame_begin(out, kind, id);
    if (m != NULL)
        seata_body_write(out, m, c->version);
    if (kind == SEATA_RESPONSE)
        seata_frame_pack(out, mark, c->packing);
    seata_frame_end(out, mark);
}

/* Once for each connection: whoever sends one such frame sends more. */
static void pass_over(struct seata_connection *c, const char *what, uint32_t number, const char *why)
{
    c->seata->metrics.ignored++;
    if (!c->told)
        log_write(&c->seata->node->logger, LOG_WARNING, "seata_ignored", "peer=%s %s=%u reason=\"%s\"",
                  c->link.peer, what, number, why);
    c->told = true;
}

void seata_unreadable(struct seata_connection *c, int32_t id, const char *what, uint32_t number,
                      const char *why)
{
    pass_over(c, what, number, why);
    if (c->registered)
        return;
    const struct seata_message no = {.type = SEATA_REGISTER_TM + 1,
                                     .version = bytes_of(SEATA_SERVER_VERSION)};
    seata_send(c, SEATA_RESPONSE, id, &no);
    tcp_connection_end(&c->link);
}

static void on_unregister(struct seata_connection *c, int32_t id)
{
    managers_remove(c);
    seata_send(c, SEATA_RESPONSE, id,
               &(struct seata_message){.type = SEATA_UNREGISTER_RM + 1,
                                       .identified = 1,
                                       .version = bytes_of(SEATA_SERVER_VERSION)});
}

/* ---- requests ---- */

void seata_connection_hold(struct seata_connection *c)
{
    c->link.in_flight++;
    c->seata->metrics.in_flight++;
}

void seata_connection_release(struct seata_connection *c)
{
    c->seata->metrics.in_flight--;
    tcp_connection_landed(&c->link);
}

static struct seata_exchange *exchange_new(struct seata_connection *c, int32_t id, uint32_t members,
                                           bool merged)
{
    struct seata_exchange *x = calloc(1, sizeof *x);
    if (x == NULL)
        abort();
    *x = (struct seata_exchange){.connection = c,
                                 .id = id,
                                 .packing = c->packing,
                                 .merged = merged,
                                 .members = members,
                                 .left = members};
    x->last = &x->first;
    seata_connection_hold(c);
    c->members += members;
    c->seata->members += members;
    return x;
}

static void put_answers(struct text *out, const struct seata_exchange *x, uint32_t version)
{
    const size_t frame = seata_frame_begin(out, SEATA_RESPONSE, x->id);
    const size_t merge = x->merged ? seata_merge_begin(out, SEATA_MERGED + 1, x->members) : 0;
    for (const struct seata_call *call = x->first; call != NULL; call = call->next)
        seata_body_write(out, &call->answer, version);
    if (x->merged)
        seata_merge_end(out, merge);
    seata_frame_pack(out, frame, x->packing);
    seata_frame_end(out, frame);
}

void seata_exchange_answered(struct seata_exchange *x)
{
    struct seata_connection *c = x->connection;
    struct seata *s = c->seata;
    if (--x->left > 0)
        return;
    struct text *out = x->silent ? NULL : seata_writer(c);
    s->metrics.unanswered += x->silent;
    if (out != NULL)
        put_answers(out, x, c->version);
    for (struct seata_call *call = x->first, *next; call != NULL; call = next) {
        next = call->next;
        seata_call_release(call);
    }
    c->members -= x->members;
    s->members -= x->members;
    free(x);
    seata_connection_release(c);
}

static void on_request(struct seata_connection *c, int32_t id, const struct seata_message *m)
{
    seata_call_start(exchange_new(c, id, 1, false), m);
}

/* The last one may free `x`. */
static void begin_members(struct seata_exchange *x, uint32_t n)
{
    struct seata_message m;
    x->rest.count -= n;
    for (; n > 0; n--) {
        (void)seata_merge_take(&x->rest, &m);
        seata_call_start(x, &m);
    }
}

void seata_exchanges_begin(struct seata *s, bool over)
{
    struct seata_exchange *x = s->beginning;
    while (x != NULL) {
        const uint32_t left = x->rest.count, n = left < SEATA_MEMBERS_TURN ? left : SEATA_MEMBERS_TURN;
        uint8_t *body = x->body;
        if (!over && left > n) {
            begin_members(x, n);
            node_wake(s->node);
            return;
        }
        s->beginning = x->next;
        if (s->beginning == NULL)
            s->last_beginning = &s->beginning;
        if (over) {
            x->silent = true;
            x->left -= left - 1;
            seata_exchange_answered(x);
        } else {
            begin_members(x, n);
        }
        free(body);
        if (!over) {
            node_wake(s->node); /* the next one has a turn of its own */
            return;
        }
        x = s->beginning;
    }
}

/* All members are read before the first begins: a frame is good or it is not. */
static void on_merged(struct seata_connection *c, int32_t id, struct assent_bytes body)
{
    struct seata_merge merge, again;
    struct seata_message m;
    if (!seata_merge_read(body, &merge) || merge.count == 0 || merge.count > SEATA_MEMBERS_MAX) {
        pass_over(c, "merged_messages", merge.count, "they are malformed, or too many");
        return;
    }
    again = merge;
    for (uint32_t i = 0; i < merge.count; i++) {
        if (!seata_merge_take(&again, &m) || !seata_call_takes(m.type)) {
            pass_over(c, "merged_type", m.type, "a merged message cannot contain this type");
            return;
        }
    }
    struct seata_exchange *x = exchange_new(c, id, merge.count, true);
    x->rest = merge;
    if (merge.count <= SEATA_MEMBERS_TURN) {
        begin_members(x, merge.count);
        return;
    }
    if ((x->body = malloc(merge.rest.size)) == NULL)
        abort();
    memcpy(x->body, merge.rest.base, merge.rest.size);
    x->rest.rest.base = x->body;
    *c->seata->last_beginning = x;
    c->seata->last_beginning = &x->next;
    node_wake(c->seata->node);
}

/* ---- frames ---- */

static void on_message(struct seata_connection *c, int32_t id, const struct seata_message *m)
{
    switch (m->type) {
    case SEATA_REGISTER_TM:
    case SEATA_REGISTER_RM:
        seata_register(c, id, m);
        return;
    case SEATA_UNREGISTER_RM:
        on_unregister(c, id);
        return;
    case SEATA_BRANCH_COMMIT + 1:
    case SEATA_BRANCH_ROLLBACK + 1:
        managers_answered(c, id, m);
        return;
    default:
        if (seata_call_takes(m->type))
            on_request(c, id, m);
        else
            pass_over(c, "type", m->type, "this node does not ask for it");
    }
}

void seata_on_body(struct seata_connection *c, int32_t id, struct assent_bytes body)
{
    struct seata_message m;
    const uint32_t type = seata_body_type(body);
    if (!c->registered && type != SEATA_REGISTER_TM && type != SEATA_REGISTER_RM)
        seata_refuse(c, "it asks before it registers");
    else if (type == SEATA_MERGED)
        on_merged(c, id, body);
    else if (seata_body_read(body, &m))
        on_message(c, id, &m);
    else if (seata_type_name(type) != NULL)
        pass_over(c, "malformed_type", type, "its fields are cut");
    else
        pass_over(c, "type", type, "there is no such message");
}

/* seata-go reconnects after a reset, but not after an orderly close.  The option also acts when this process
 * is killed. */
static void reset_at_close(struct seata_connection *c)
{
    const struct linger none = {.l_onoff = 1, .l_linger = 0};
    uv_os_fd_t fd;
    if (uv_fileno((const uv_handle_t *)&c->link.tcp, &fd) == 0)
        (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
}

void seata_on_frame(struct seata_connection *c, const struct seata_frame *frame)
{
    if (frame->kind == SEATA_PING)
        seata_send(c, SEATA_PONG, frame->id, NULL);
    if (frame->kind == SEATA_PING || frame->kind == SEATA_PONG)
        return;
    if (frame->kind == SEATA_ONE_WAY && !c->registered) /* only seata-go registers in this way */
        reset_at_close(c);
    c->packing = seata_packing_of(frame->compressor, frame->body);
    if (frame->serializer != SEATA_SERIALIZER)
        seata_unreadable(c, frame->id, "serializer", frame->serializer,
                         "set transport.serialization to seata in the client");
    else if (c->packing != SEATA_PLAIN)
        seata_unpack_frame(c, frame);
    else
        seata_on_body(c, frame->id, frame->body);
}
