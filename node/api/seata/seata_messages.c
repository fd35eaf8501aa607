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

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/api/seata/managers.h"
#include "node/api/seata/seata_login.h"
#include "node/api/seata/seata_pack.h"
#include "node/api/seata/seata_private.h"

/* What answers say of this server.  Clients from 2.6 on expect more of one that names a later version. */
#define SERVER_VERSION "2.2.0"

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
    const struct seata_message no = {.type = SEATA_REGISTER_TM + 1, .version = bytes_of(SERVER_VERSION)};
    seata_send(c, SEATA_RESPONSE, id, &no);
    tcp_connection_end(&c->link);
}

/* ---- registration ---- */

static void keep_name(char out[ASSENT_NAME_BYTES_MAX + 1], struct assent_bytes name)
{
    if (name.size == 0 || name.size > ASSENT_NAME_BYTES_MAX || !text_is_utf8(name) || text_has_control(name))
        return;
    memcpy(out, name.base, name.size);
    out[name.size] = 0;
}

/* Resource managers send nothing that proves who they are.  They are let in as the transaction manager of the
 * same application and machine, which clients connect first. */
static void login_as_partner(struct seata_connection *c)
{
    const size_t host = (size_t)(strrchr(c->link.peer, ':') - c->link.peer);
    for (const struct tcp_connection *link = c->link.door->connections; link != NULL; link = link->next) {
        const struct seata_connection *other = (const struct seata_connection *)link;
        if (!other->principal.known || strcmp(other->application, c->application) != 0 ||
            strncmp(link->peer, c->link.peer, host + 1) != 0)
            continue;
        c->principal = other->principal;
        access_renew(c->seata->node->access, &c->principal);
        return;
    }
}

/* NULL: somebody is logged in. */
static const char *login(struct seata_connection *c, const struct seata_message *m)
{
    struct seata *s = c->seata;
    const char *why = NULL;
    if (c->principal.anonymous)
        return NULL;
    const struct assent_bytes token = seata_logins_find(s->logins, m->extra, node_now_us() / 1000000, &why);
    if (token.size > 0)
        access_login(s->node->access, &(struct access_proof){.token = token, .from = c->link.peer},
                     &c->principal);
    else if (!c->principal.known && m->type == SEATA_REGISTER_RM)
        login_as_partner(c);
    return c->principal.known ? NULL : token.size > 0 ? c->principal.refusal : why;
}

/* NULL: let in. */
static const char *judge(struct seata_connection *c, const struct seata_message *m)
{
    keep_name(c->application, m->application);
    keep_name(c->group, m->group);
    if (c->application[0] == 0)
        return "its application id is empty, too long or no text";
    const char *why = login(c, m);
    if (why != NULL)
        return why;
    if (m->type == SEATA_REGISTER_RM && !managers_add(c, m->resources))
        return "there are too many resources";
    return NULL;
}

static void on_register(struct seata_connection *c, int32_t id, const struct seata_message *m)
{
    c->version = seata_version(m->version);
    const char *why = judge(c, m);
    const struct seata_message answer = {
        .type = m->type + 1, .identified = why == NULL, .version = bytes_of(SERVER_VERSION)};
    if (why != NULL) {
        c->seata->metrics.refused++;
        log_write(&c->seata->node->logger, LOG_WARNING, "seata_refused", "peer=%s reason=\"%s\"",
                  c->link.peer, why);
    } else if (!c->registered) {
        log_write(&c->seata->node->logger, LOG_DEBUG, "seata_registered", "peer=%s application=%s version=%u",
                  c->link.peer, c->application, c->version);
    }
    c->registered = c->registered || why == NULL;
    if (why == NULL && m->type == SEATA_REGISTER_RM && !c->manager) {
        c->manager = true;
        c->seata->metrics.managers++;
    }
    seata_send(c, SEATA_RESPONSE, id, &answer);
}

static void on_unregister(struct seata_connection *c, int32_t id)
{
    managers_remove(c);
    seata_send(c, SEATA_RESPONSE, id,
               &(struct seata_message){
                   .type = SEATA_UNREGISTER_RM + 1, .identified = 1, .version = bytes_of(SERVER_VERSION)});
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
            pass_over(c, "merged_type", m.type, "nobody may ask for it in a merged message");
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
        on_register(c, id, m);
        return;
    case SEATA_UNREGISTER_RM:
        on_unregister(c, id);
        return;
    case SEATA_BRANCH_COMMIT + 1:
    case SEATA_BRANCH_ROLLBACK + 1:
        managers_answered(c->seata, id, m);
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

void seata_on_frame(struct seata_connection *c, const struct seata_frame *frame)
{
    if (frame->kind == SEATA_PING)
        seata_send(c, SEATA_PONG, frame->id, NULL);
    if (frame->kind == SEATA_PING || frame->kind == SEATA_PONG)
        return;
    c->packing = seata_packing_of(frame->compressor, frame->body);
    if (frame->serializer != SEATA_SERIALIZER)
        seata_unreadable(c, frame->id, "serializer", frame->serializer,
                         "set transport.serialization to seata in the client");
    else if (c->packing != SEATA_PLAIN)
        seata_unpack_frame(c, frame);
    else
        seata_on_body(c, frame->id, frame->body);
}
