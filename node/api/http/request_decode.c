/* From the bytes of a request to the bytes of its command or query: everything that needs no
 * state to refuse. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "common/codec/trace.h"
#include "common/encoding.h"
#include "node/api/http/integers.h"
#include "node/api/http/request_batch.h"
#include "node/api/http/request_decode.h"
#include "node/api/http/stream.h"
#include "node/api/http/wait.h"
#include "node/api/request/query_wait.h"
#include "node/api/request/request_access.h"
#include "node/config/serves.h"
#include "node/replica/context.h"

static const struct assent_bytes nothing = {NULL, 0};

/* Limits of a special's arguments; those of commands are checked by command_decode(). */
static int check_special(struct arguments *a, uint32_t special, const struct codec_node *list)
{
    const bool takes_zero = special == SPECIAL_DEV_IDLE || special == SPECIAL_DEV_SKIP; /* as a duration */
    for (uint32_t i = 0; a->fields[i].name != NULL; i++) {
        const struct field *f = &a->fields[i];
        const struct codec_node *v = codec_at(list, i);
        if (codec_kind(v) == CODEC_NIL && (f->flags & FIELD_REQUIRED) != 0) {
            snprintf(a->why, sizeof a->why, "field '%s' is required", f->name);
            return ASSENT_INVALID;
        }
        if (codec_kind(v) == CODEC_NIL)
            continue;
        if (f->max > 0 && (f->kind == FIELD_UINT ? codec_as_uint(v) : codec_as_bytes(v).size) > f->max) {
            snprintf(a->why, sizeof a->why, "field '%s' is above its limit of %llu", f->name,
                     (unsigned long long)f->max);
            return ASSENT_INVALID;
        }
        if (f->kind == FIELD_UINT && codec_as_uint(v) == 0 && !takes_zero) {
            snprintf(a->why, sizeof a->why, "field '%s' must be 1 or more", f->name);
            return ASSENT_INVALID;
        }
    }
    return ASSENT_OK;
}

/* `application`: the header Assent-Application, or NULL. */
static int encode(struct request *r, const struct command_session *session, const char *application)
{
    struct arguments *a = r->tools.arguments;
    struct codec_writer *writer = r->tools.writer;
    bool special = r->route->kind == ROUTE_LEADER;
    bool scoped = special && (leader_call_get_type(r->route->type)->flags & LEADER_CALL_SCOPED) != 0;
    codec_writer_reset(writer);
    while (scoped && a->fields[a->n].name != NULL) /* so that the namespace is no field's value */
        a->n++;
    if (special)
        codec_list(writer, a->n + scoped);
    else
        command_begin(writer, r->route->type, session, a->n);
    int status = arguments_write(a, writer);
    if (status != ASSENT_OK)
        return status;
    if (scoped)
        codec_text(writer, session->ns);
    struct assent_bytes bytes = codec_written(writer);
    struct command command;
    const struct codec_node *list = special ? codec_parse(r->tools.arena, bytes) : NULL;
    status = special ? check_special(a, r->route->type, list)
                     : command_decode(r->tools.arena, bytes, r->route->kind == ROUTE_QUERY, true, &command,
                                      a->why, sizeof a->why);
    if (status != ASSENT_OK)
        return status;
    if (r->route->kind == ROUTE_QUERY)
        a->wait_ms = query_wait_read_ms(&command);
    r->special = special ? r->route->type : 0;
    r->member = leader_call_find_member(r->special, list);
    if (r->route->kind == ROUTE_COMMAND)
        return request_step_command(r, bytes, &command, application);
    void *respelled = special ? NULL : query_respell(&command, &bytes);
    status = request_step(r, r->route->kind, bytes);
    free(respelled);
    return status;
}

static int read_key(struct arguments *a, const char *key, struct command_session *session)
{
    size_t size = strlen(key);
    bool plain = size > 0 && size <= ASSENT_KEY_BYTES_MAX;
    for (size_t i = 0; plain && i < size; i++)
        plain = (uint8_t)key[i] > 0x20 && (uint8_t)key[i] < 0x7f;
    if (!plain) {
        snprintf(a->why, sizeof a->why, "header Idempotency-Key takes 1 to %d visible ASCII characters",
                 ASSENT_KEY_BYTES_MAX);
        return ASSENT_INVALID;
    }
    session->kind = SESSION_KEY;
    session->key = (struct assent_bytes){(const uint8_t *)key, size};
    return ASSENT_OK;
}

static int read_application(const struct request *r, const struct request_input *input, const char **name)
{
    struct arguments *a = r->tools.arguments;
    if (r->route->kind != ROUTE_COMMAND || command_find_application(r->route->type) == 0 ||
        input->header == NULL)
        return ASSENT_OK;
    *name = input->header(input->headers, "Assent-Application");
    if (*name == NULL || text_is_name(bytes_of(*name)))
        return ASSENT_OK;
    snprintf(a->why, sizeof a->why, "header Assent-Application takes 1 to %d bytes of UTF-8 text",
             ASSENT_NAME_BYTES_MAX);
    return ASSENT_INVALID;
}

/* A field that the cluster does not understand yet would have the request refused. */
static bool default_at_level(struct request *r, const char *name, const char *value)
{
    struct arguments *a = r->tools.arguments;
    for (const struct field *f = a->fields; f->name != NULL; f++)
        if (strcmp(f->name, name) == 0 && field_get_level(f) > r->level)
            return false;
    return arguments_default(a, name, bytes_of(value));
}

/* The trace of the request goes on in the calls of the transaction it begins; what the body
 * says counts more.  A header that is none is passed over (W3C Trace Context, 3.2.2). */
static void trace_default(struct request *r, const struct request_input *input)
{
    const char *parent = input->header != NULL ? input->header(input->headers, "traceparent") : NULL;
    if (parent == NULL || !trace_parent_valid(bytes_of(parent)) ||
        !default_at_level(r, "traceparent", parent))
        return;
    const char *state = input->header(input->headers, "tracestate");
    if (state != NULL && trace_state_valid(bytes_of(state)))
        (void)default_at_level(r, "tracestate", state);
}

/* The number in the path of a local route; 0 where its pattern has none. */
static bool capture_number(const struct route_match *m, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; m->captures > 0 && i < m->capture[0].value_size; i++) {
        unsigned digit = (unsigned)(m->capture[0].value[i] - '0');
        if (digit > 9 || *out > (UINT64_MAX - digit) / 10)
            return false;
        *out = *out * 10 + digit;
    }
    return true;
}

/* HTTP promises that these change nothing (RFC 9110, 9.2.1). */
static bool is_safe(const char *method)
{
    return strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0 || strcmp(method, "OPTIONS") == 0;
}

static int forbid(struct arguments *a, const char *why)
{
    snprintf(a->why, sizeof a->why, "%s", why);
    return ASSENT_FORBIDDEN;
}

void request_split(const struct request *r, struct assent_bytes *path, struct assent_bytes *query)
{
    const uint8_t *mark = memchr(r->uri.base, '?', r->uri.size);
    *path = (struct assent_bytes){r->uri.base, mark ? (size_t)(mark - r->uri.base) : r->uri.size};
    *query = mark ? (struct assent_bytes){mark + 1, r->uri.size - path->size - 1} : nothing;
}

const struct request_door *request_door_of(const struct request *r, const struct request_input *input,
                                           struct assent_bytes path)
{
    const struct request_door *const *door =
        input->doors != NULL ? input->doors : r->node->http_requests->doors;
    while (*door != NULL && !(*door)->owns(path))
        door++;
    return *door;
}

static int read_by_door(struct request *r, const struct request_input *input, const struct request_door *door,
                        struct assent_bytes path, struct assent_bytes query)
{
    struct arguments *a = r->tools.arguments;
    if (!serves_it(input->serves, SERVES_DTM, a->why, sizeof a->why))
        return ASSENT_NO_ROUTE;
    if (input->foreign != NULL &&
        (!is_safe(input->method) || door->changes(path) || r->node->config->development))
        return forbid(a, input->foreign);
    const struct need login = {door->open(path) ? ROLE_PUBLIC : ROLE_VIEWER, REACH_ANY};
    int denied = principal_may(&r->principal, login, nothing, a->why, sizeof a->why);
    if (denied != ASSENT_OK)
        return denied;
    r->never_forward = false;
    r->answered = door->read(r, input, path, query) == REQUEST_ANSWERED;
    return ASSENT_OK;
}

/* What goes on record says who asked by the login, whatever the request claims.  An application lets
 * its own freeze go without a record, unless the request names somebody.  So it signals and cancels processes. */
static void sign(const struct request *r, struct arguments *a, struct assent_bytes ns)
{
    const uint32_t type = r->route->kind == ROUTE_COMMAND ? r->route->type : 0;
    const bool is_of_process = type == COMMAND_PROCESS_SIGNAL || type == COMMAND_PROCESS_CANCEL;
    const bool always = is_of_process ? principal_role(&r->principal, REACH_NAMESPACE, ns) >= ROLE_OPERATOR
                                      : type != COMMAND_UNFREEZE;
    if (r->principal.known)
        arguments_replace(a, "by", bytes_of(r->principal.name), always);
}

/* Everything that needs no state to refuse. */
int request_decode(struct request *r, const struct request_input *input)
{
    struct arguments *a = r->tools.arguments;
    struct assent_bytes path, query;
    request_split(r, &path, &query);
    struct route_match match;
    a->why[0] = 0;
    const struct request_door *door = request_door_of(r, input, path);
    if (door != NULL)
        return read_by_door(r, input, door, path, query);
    if (input->doors_only) {
        snprintf(a->why, sizeof a->why, "this address (--dtm-http) serves the paths of DTM only");
        return ASSENT_NO_ROUTE;
    }
    if (input->foreign != NULL && (!is_safe(input->method) || r->node->config->development))
        return forbid(a, input->foreign);
    int status = route_find(input->method, path, &match);
    r->route = match.route;
    if (status == ASSENT_METHOD)
        memcpy(r->response.allow, match.allow, sizeof r->response.allow);
    if (status == ASSENT_INVALID)
        snprintf(a->why, sizeof a->why, "a part of the path is too long or its percent-encoding is broken");
    if (status != ASSENT_OK)
        return status;
    if (!serves_it(input->serves, route_serves(r->route), a->why, sizeof a->why))
        return ASSENT_NO_ROUTE;
    status = principal_may(&r->principal, route_needs(r->route),
                           input->ns != NULL ? bytes_of(input->ns) : nothing, a->why, sizeof a->why);
    if (status != ASSENT_OK)
        return status;
    const enum integers_form integers =
        integers_parse_header(input->header != NULL ? input->header(input->headers, INTEGERS_HEADER) : NULL);
    if (integers == INTEGERS_INVALID) {
        snprintf(a->why, sizeof a->why, "header " INTEGERS_HEADER " takes number or string");
        return ASSENT_INVALID;
    }
    const bool is_batch = route_is_batch(r->route);
    if ((r->route->kind == ROUTE_LOCAL && !is_batch) || r->route->kind == ROUTE_PLAIN)
        return capture_number(&match, &r->captured) ? ASSENT_OK : ASSENT_INVALID;
    const struct assent_bytes body = encoding_skip_utf8_mark(input->body); /* RFC 8259, 8.1 */
    route_choose(&match, body);
    r->route = match.route;
    struct argument_source source = {
        body, query, match.capture, match.captures, route_has_body(r->route), is_batch};
    status = arguments_read(a, route_fields(r->route), &source);
    if (status != ASSENT_OK)
        return status;
    sign(r, a, input->ns != NULL ? bytes_of(input->ns) : nothing);
    if (r->route->kind == ROUTE_STREAM)
        return stream_open(&r->response.stream, r->node->streams, a, input->ns, input->last_event,
                           &r->principal);
    if (a->stale && r->route->kind != ROUTE_QUERY) {
        snprintf(a->why, sizeof a->why, "parameter 'stale' belongs to queries");
        return ASSENT_INVALID;
    }
    if (a->wait_ms > 0 && !wait_takes(r->route)) {
        snprintf(a->why, sizeof a->why,
                 "parameter 'waitMs' belongs to commands that begin or decide a transaction");
        return ASSENT_INVALID;
    }
    if (is_batch)
        return request_batch_decode(r, input);
    r->stale = a->stale;
    if (r->route->kind == ROUTE_COMMAND)
        trace_default(r, input);
    struct command_session session = {.kind = SESSION_NONE};
    if (input->ns != NULL) /* checked when it is decoded */
        session.ns = bytes_of(input->ns);
    if (input->key != NULL && r->route->kind == ROUTE_COMMAND) {
        status = read_key(a, input->key, &session);
        r->keyed = true;
        if (session.ns.size == 0 && route_needs(r->route).reach == REACH_ANY)
            session.ns = request_find_key_namespace(&r->principal);
    }
    const char *application = NULL;
    if (status == ASSENT_OK)
        status = read_application(r, input, &application);
    if (status == ASSENT_OK)
        status = encode(r, &session, application);
    return status == ASSENT_OK && a->wait_ms > 0 ? wait_begin(r, a->wait_ms, input->ns) : status;
}
