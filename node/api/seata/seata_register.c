/* Registration and authentication of Seata's clients.
 *
 * A transaction manager signs its registration (seata_login.h).  The protocol has no challenge and no TLS, so
 * the cluster records each signature with the connection that first showed it, and refuses it from others.
 *
 * A resource manager sends no credentials.  It gets the identity of a transaction manager of the same
 * application and host, which clients connect first; each of those admits one resource manager.
 *
 * The secret key is never transmitted.  Recording a signature needs a leader, so a login does too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/api/seata/seata_login.h"
#include "node/api/seata/seata_private.h"

/* From this version on clients sign again for each connection.  Older ones may repeat their first signature
 * when they reconnect, so theirs is tied to the host only. */
#define VERSION_SIGNS_AGAIN 20000

/* A registration that waits until the cluster has recorded its signature. */
struct registration {
    struct request request;
    struct seata_connection *connection;
    struct principal principal;
    int32_t id;
    uint32_t type;
    size_t resources_size;
    uint8_t resources[];
};

static void send_verdict(struct seata_connection *c, int32_t id, uint32_t type, const char *why)
{
    struct log *logger = &c->seata->node->logger;
    const struct seata_message answer = {
        .type = type + 1, .identified = why == NULL, .version = bytes_of(SEATA_SERVER_VERSION)};
    if (why != NULL) {
        c->seata->metrics.refused++;
        log_write(logger, LOG_WARNING, "seata_refused", "peer=%s reason=\"%s\"", c->link.peer, why);
    } else if (!c->registered) {
        log_write(logger, LOG_DEBUG, "seata_registered", "peer=%s application=%s version=%u", c->link.peer,
                  c->application, c->version);
    }
    c->registered = c->registered || why == NULL;
    seata_send(c, SEATA_RESPONSE, id, &answer);
}

/* One attempt for each connection, so that the limits on connections bound guessing. */
static void refuse_login(struct seata_connection *c, int32_t id, uint32_t type, const char *why)
{
    send_verdict(c, id, type, why);
    tcp_connection_end(&c->link);
}

static void count_and_refuse_login(struct seata_connection *c, int32_t id, uint32_t type, const char *why)
{
    access_count_refused(c->seata->node->access, c->link.peer, why);
    refuse_login(c, id, type, why);
}

const char *seata_add_manager(struct seata_connection *c, struct assent_bytes resources)
{
    static const char no_role[] = "a resource manager needs the role client";
    if (!seata_may_manage(c)) {
        access_forbidden(c->seata->node->access, &c->principal, bytes_of(no_role));
        return no_role;
    }
    if (!managers_add(c, resources))
        return "there are too many resources";
    c->seata->metrics.managers += !c->manager;
    c->manager = true;
    return NULL;
}

/* `c` is authenticated. */
static void complete_registration(struct seata_connection *c, int32_t id, uint32_t type,
                                  struct assent_bytes resources)
{
    send_verdict(c, id, type, type == SEATA_REGISTER_RM ? seata_add_manager(c, resources) : NULL);
}

/* ---- resource managers ---- */

static bool is_partner(const struct seata_connection *c, const struct seata_connection *other)
{
    return other->principal.known && !other->link.ending && strcmp(other->application, c->application) == 0 &&
           bytes_equal(seata_strip_port(bytes_of(other->link.peer)),
                       seata_strip_port(bytes_of(c->link.peer)));
}

/* Has this identity more logins than resource managers among the partners of `c`? */
static bool lacks_manager(const struct seata_connection *c, const char *name)
{
    int lacking = 0;
    for (const struct tcp_connection *link = c->link.door->connections; link != NULL; link = link->next) {
        const struct seata_connection *other = (const struct seata_connection *)link;
        if (is_partner(c, other) && strcmp(other->principal.name, name) == 0)
            lacking += other->has_login ? !other->manager : -1;
    }
    return lacking > 0;
}

/* NULL: `c` has the identity of its transaction manager. */
static const char *adopt_identity(struct seata_connection *c)
{
    const struct principal *found = NULL;
    const char *checked = "";
    for (struct tcp_connection *link = c->link.door->connections; link != NULL; link = link->next) {
        struct seata_connection *other = (struct seata_connection *)link;
        if (!other->has_login || !is_partner(c, other) || strcmp(other->principal.name, checked) == 0)
            continue;
        access_renew(c->seata->node->access, &other->principal);
        if (!other->principal.known)
            continue;
        checked = other->principal.name;
        if (!lacks_manager(c, checked))
            continue;
        if (found != NULL && strcmp(found->name, checked) != 0)
            return "transaction managers of its application and host have different identities";
        found = &other->principal;
    }
    if (found == NULL)
        return "no transaction manager of its application and host is logged in and without a resource "
               "manager";
    c->principal = *found;
    memcpy(c->principal.from, c->link.peer, sizeof c->principal.from);
    return NULL;
}

/* ---- signatures ---- */

static enum request_next on_recorded(struct request *r, int code, const struct codec_node *data,
                                     struct assent_bytes detail)
{
    const struct registration *g = r->door;
    struct seata_connection *c = g->connection;
    (void)data;
    (void)detail;
    c->registering = false;
    if (c->link.closing)
        return REQUEST_ANSWERED;
    if (code == ASSENT_KEY_REUSED) {
        count_and_refuse_login(c, g->id, g->type, "another connection has logged in with this signature");
    } else if (code == ASSENT_OK || code == ASSENT_LIMIT || code == ASSENT_NO_SPACE) {
        /* a full cluster needs its clients to finish their transactions */
        c->principal = g->principal;
        c->has_login = true;
        complete_registration(c, g->id, g->type, (struct assent_bytes){g->resources, g->resources_size});
    } else {
        refuse_login(c, g->id, g->type, assent_error_sentence(code));
    }
    return REQUEST_ANSWERED;
}

static void ignore_request(struct request *r)
{
    (void)r;
}

static void free_registration(struct request *r)
{
    struct registration *g = r->door;
    seata_connection_release(g->connection);
    free(g);
}

/* The record is the idempotency key of a session that expires at once.  The key is the signature, and the
 * session's owner names the connection, so the same key from another one is KEY_REUSED, on every node and for
 * longer than a signature is valid. */
static void write_record(struct codec_writer *w, const struct seata_connection *c, struct assent_bytes digest)
{
    char key[ASSENT_KEY_BYTES_MAX + 1], owner[ASSENT_NAME_BYTES_MAX + 1];
    snprintf(key, sizeof key, "seata login %.*s", (int)digest.size, (const char *)digest.base);
    if (c->version >= VERSION_SIGNS_AGAIN)
        snprintf(owner, sizeof owner, "%.60s to %.60s", c->link.peer, c->own);
    else
        snprintf(owner, sizeof owner, "%.*s", (int)seata_strip_port(bytes_of(c->link.peer)).size,
                 c->link.peer);
    const struct command_session session = {.kind = SESSION_KEY, .key = bytes_of(key)};
    struct command_fields f = {w, 0, SESSION_OPEN_BY + 1};
    codec_writer_reset(w);
    command_begin(w, COMMAND_SESSION_OPEN, &session, f.n);
    command_field_uint(&f, SESSION_OPEN_TTL_MS, 1);
    command_field_text(&f, SESSION_OPEN_BY, bytes_of(owner));
}

static void record_signature(struct seata_connection *c, int32_t id, const struct seata_message *m,
                             const struct principal *principal)
{
    static const struct request_face face = {
        .ended = on_recorded, .closed = ignore_request, .repeatable = true};
    struct registration *g = calloc(1, sizeof *g + m->resources.size);
    if (g == NULL)
        abort();
    g->connection = c;
    g->principal = *principal;
    g->id = id;
    g->type = m->type;
    g->resources_size = m->resources.size;
    if (m->resources.size > 0)
        memcpy(g->resources, m->resources.base, m->resources.size);
    struct request *r = &g->request;
    request_prepare(r, c->seata->node, &face, g, ignore_request, free_registration);
    r->principal.anonymous = true; /* the node's own command */
    c->registering = true;
    seata_connection_hold(c);
    write_record(r->tools.writer, c, seata_login_get_digest(m->extra));
    const int status = request_step(r, ROUTE_COMMAND, codec_written(r->tools.writer));
    if (status == ASSENT_OK)
        request_begin(r);
    else
        request_end(r, status, bytes_of(""));
}

static void keep_name(char out[ASSENT_NAME_BYTES_MAX + 1], struct assent_bytes name)
{
    if (name.size == 0 || name.size > ASSENT_NAME_BYTES_MAX || !text_is_utf8(name) || text_has_control(name))
        return;
    memcpy(out, name.base, name.size);
    out[name.size] = 0;
}

void seata_register(struct seata_connection *c, int32_t id, const struct seata_message *m)
{
    struct access *access = c->seata->node->access;
    const char *why = NULL;
    c->version = seata_version(m->version);
    keep_name(c->application, m->application);
    keep_name(c->group, m->group);
    if (c->application[0] == 0) {
        send_verdict(c, id, m->type, "its application id is empty, too long or no text");
        return;
    }
    access_renew(access, &c->principal);
    if (c->principal.anonymous || c->principal.known) { /* a further resource or role */
        complete_registration(c, id, m->type, m->resources);
        return;
    }
    const struct assent_bytes token =
        seata_logins_find(c->seata->logins, m->extra, node_now_us() / 1000000, &why);
    if (token.size > 0) {
        struct principal principal;
        access_login(access, &(struct access_proof){.token = token, .from = c->link.peer}, &principal);
        if (principal.known)
            record_signature(c, id, m, &principal);
        else /* access_login() has counted it */
            refuse_login(c, id, m->type, principal.refusal);
        return;
    }
    if (m->type == SEATA_REGISTER_RM && !c->registered)
        why = adopt_identity(c);
    if (why == NULL)
        complete_registration(c, id, m->type, m->resources);
    else
        count_and_refuse_login(c, id, m->type, why);
    c->principal.known = c->principal.known && c->registered; /* a refused one keeps no adopted identity */
}
