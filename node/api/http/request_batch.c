/* The members of a batch, from its body to its response; see request_batch.h. */
#include "node/api/http/request_batch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "node/api/http/integers.h"
#include "node/api/http/request_decode.h"
#include "node/api/request/request_limits.h"
#include "node/replica/context.h"

#define STEP     "/transaction/step"
#define CONCLUDE "/transaction/conclude"
#define ROLLBACK "/transaction/rollback"
#define START    "/process/start"
#define ADVANCE  "/process/advance"

static constexpr uint32_t MEMBERS_MAX = 64;
/* The responses of all members then fit the response of the batch. */
static constexpr size_t MEMBER_RESPONSE_BYTES_MAX = ASSENT_BODY_BYTES_MAX / MEMBERS_MAX;

enum { MEMBER_PATH, MEMBER_BODY, MEMBER_KEY, MEMBER_TRACEPARENT, MEMBER_TRACESTATE, MEMBER_FIELDS };

static const struct field member_fields[MEMBER_FIELDS + 1] = {
    [MEMBER_PATH] = {.name = "path",
                     .kind = FIELD_TEXT,
                     .flags = FIELD_REQUIRED,
                     .words = STEP " " CONCLUDE " " ROLLBACK " " START " " ADVANCE},
    [MEMBER_BODY] = {.name = "body", .kind = FIELD_JSON},
    [MEMBER_KEY] = {.name = "idempotencyKey", .kind = FIELD_TEXT, .max = ASSENT_KEY_BYTES_MAX},
    [MEMBER_TRACEPARENT] = {.name = "traceparent", .kind = FIELD_TEXT, .max = ASSENT_BODY_BYTES_MAX},
    [MEMBER_TRACESTATE] = {.name = "tracestate", .kind = FIELD_TEXT, .max = ASSENT_BODY_BYTES_MAX},
};

const struct field request_batch_fields[] = {
    {.name = "requests",
     .kind = FIELD_OBJECTS,
     .flags = FIELD_REQUIRED,
     .max = MEMBERS_MAX,
     .fields = member_fields},
    {},
};

struct member {
    struct request request;
    struct client *identity; /* for which it counts as in progress; NULL: none */
    int status;              /* of decoding */
    char why[ARGUMENT_WHY_MAX];
};

/* It outlives its request while the log still has the command of a member that has timed out. */
struct request_batch {
    struct request *request;
    struct client *address;
    bool quotes_integers;
    uint32_t unanswered, busy; /* members, and one more until all have begun */
    uint32_t count;
    struct member members[];
};

/* ---- decoding ---- */

/* The fields of a member that take the place of headers. */
struct member_headers {
    char *text[MEMBER_FIELDS];
    const struct request_input *batch;
};

static const char *find_header(const void *data, const char *name)
{
    const struct member_headers *headers = data;
    const struct request_input *batch = headers->batch;
    for (int i = MEMBER_TRACEPARENT; i <= MEMBER_TRACESTATE; i++)
        if (strcmp(name, member_fields[i].name) == 0)
            return headers->text[i];
    return batch->header != NULL ? batch->header(batch->headers, name) : NULL;
}

/* NULL: a batch cannot carry that path. */
static const char *find_uri(const struct codec_node *fields)
{
    static const char *const uris[] = {ROUTES_BASE STEP, ROUTES_BASE CONCLUDE, ROUTES_BASE ROLLBACK,
                                       ROUTES_BASE START, ROUTES_BASE ADVANCE};
    const struct assent_bytes path = codec_as_bytes(codec_at(fields, MEMBER_PATH));
    for (size_t i = 0; i < sizeof uris / sizeof uris[0]; i++)
        if (bytes_equal(path, bytes_of(uris[i] + strlen(ROUTES_BASE))))
            return uris[i];
    return NULL;
}

/* Gives a C string, or NULL for nil.  A text with a NUL becomes empty, which no header may be. */
static char *copy_header(const struct codec_node *value)
{
    if (codec_kind(value) == CODEC_NIL)
        return NULL;
    const struct assent_bytes bytes = codec_as_bytes(value);
    const bool is_text = bytes.size > 0 && memchr(bytes.base, 0, bytes.size) == NULL;
    char *text = is_text ? strndup((const char *)bytes.base, bytes.size) : strdup("");
    if (text == NULL)
        abort();
    return text;
}

static void on_member_done(struct request *r);
static void on_member_idle(struct request *r);

static void decode_member(struct request_batch *batch, struct member *member, const struct codec_node *fields,
                          const struct request_input *shared)
{
    struct member_headers headers = {.batch = shared};
    for (int i = MEMBER_KEY; i < MEMBER_FIELDS; i++)
        headers.text[i] = copy_header(codec_at(fields, (uint32_t)i));
    struct request_input input = *shared;
    input.uri = bytes_of(find_uri(fields));
    input.body = codec_as_bytes(codec_at(fields, MEMBER_BODY));
    input.key = headers.text[MEMBER_KEY];
    input.header = find_header;
    input.headers = &headers;

    const struct request *parent = batch->request;
    struct request *r = &member->request;
    request_reset(r, parent->node, on_member_done, on_member_idle);
    text_init(&r->response.body, parent->response.body.max);
    r->data = batch;
    r->principal = parent->principal;
    r->level = parent->level;
    r->format = parent->format;
    r->never_forward = parent->never_forward;
    r->tools = parent->tools;
    r->uri = input.uri;
    member->status = request_decode(r, &input);
    if (member->status != ASSENT_OK)
        (void)snprintf(member->why, sizeof member->why, "%s", r->tools.why);
    for (int i = MEMBER_KEY; i < MEMBER_FIELDS; i++)
        free(headers.text[i]);
}

static bool is_valid_member(const struct codec_node *fields, uint32_t index, char *why)
{
    if (find_uri(fields) != NULL)
        return true;
    (void)snprintf(why, ARGUMENT_WHY_MAX,
                   "field 'requests[%u].path' must be " STEP ", " CONCLUDE ", " ROLLBACK ", " START
                   " or " ADVANCE,
                   index);
    return false;
}

static int decode_members(struct request *r, const struct codec_node *members,
                          const struct request_input *input)
{
    if (codec_kind(members) == CODEC_NIL) {
        (void)snprintf(r->tools.why, ARGUMENT_WHY_MAX, "field 'requests' is required");
        return ASSENT_INVALID;
    }
    const uint32_t count = codec_size(members);
    for (uint32_t i = 0; i < count; i++)
        if (!is_valid_member(codec_at(members, i), i, r->tools.why))
            return ASSENT_INVALID;
    struct request_batch *batch = calloc(1, sizeof *batch + count * sizeof batch->members[0]);
    if (batch == NULL)
        return ASSENT_NOMEM;
    const char *integers = input->header != NULL ? input->header(input->headers, INTEGERS_HEADER) : NULL;
    batch->request = r;
    batch->address = input->address;
    batch->quotes_integers = integers_parse_header(integers) == INTEGERS_STRING;
    batch->count = count;
    for (uint32_t i = 0; i < count; i++)
        decode_member(batch, &batch->members[i], codec_at(members, i), input);
    r->door = batch;
    return ASSENT_OK;
}

int request_batch_decode(struct request *r, const struct request_input *input)
{
    struct codec_writer writer; /* the members need that of `r->tools` */
    struct codec_arena arena;
    codec_writer_init(&writer);
    codec_arena_init(&arena);
    codec_list(&writer, r->tools.arguments->n);
    int status = arguments_write(r->tools.arguments, &writer);
    if (status == ASSENT_OK) {
        const struct codec_node *arguments = codec_parse(&arena, codec_written(&writer));
        status = arguments != NULL ? decode_members(r, codec_at(arguments, 0), input) : ASSENT_TOO_LARGE;
    }
    codec_arena_close(&arena);
    codec_writer_close(&writer);
    return status;
}

void request_batch_drop(struct request *r)
{
    struct request_batch *batch = r->door;
    for (uint32_t i = 0; i < batch->count; i++)
        request_drop_decoded(&batch->members[i].request);
    free(batch);
    r->door = NULL;
}

/* ---- the response ---- */

/* Write the member's response with its status, and free it. */
static void move_response(struct text *out, struct request *r, bool quotes_integers)
{
    struct response *response = &r->response;
    integers_quote_response(&response->body, r->route, quotes_integers);
    if (response->body.size > MEMBER_RESPONSE_BYTES_MAX || response->body.overflow)
        response_error(response, ASSENT_UNKNOWN_OUTCOME,
                       bytes_of("the response is too large for a batch; repeat this request alone"));
    text_cstr(out, "{\"status\":");
    text_int(out, response->http_status);
    text_char(out, ',');
    text_put(out, response->body.base + 1, response->body.size - 1);
    text_close(&response->body);
    free(response->location);
}

static void count_response(struct request_batch *batch)
{
    if (--batch->unanswered > 0)
        return;
    struct request *r = batch->request;
    struct text *out = &r->response.body;
    response_begin_data(&r->response);
    text_cstr(out, "{\"responses\":[");
    for (uint32_t i = 0; i < batch->count; i++) {
        struct request *member = &batch->members[i].request;
        text_cstr(out, i > 0 ? "," : "");
        move_response(out, member, batch->quotes_integers);
        r->index = MAX(r->index, member->response.index);
        r->term = MAX(r->term, member->response.term);
    }
    text_cstr(out, "]}");
    response_end_data(&r->response);
    if (out->overflow)
        response_error(&r->response, ASSENT_UNKNOWN_OUTCOME, bytes_of("there is no memory for the response"));
    request_end(r, ASSENT_OK, bytes_of(""));
}

static void release_batch(struct request_batch *batch)
{
    if (--batch->busy == 0)
        free(batch);
}

static void on_member_done(struct request *r)
{
    request_release_identity(r->node, ((struct member *)r)->identity);
    count_response(r->data);
}

static void on_member_idle(struct request *r)
{
    release_batch(r->data);
}

/* ---- the beginning ---- */

/* NULL, or the limit that its client has reached.  The batch itself has counted for the first member. */
static const char *admit_member(const struct request_batch *batch, struct member *member)
{
    struct request *r = &member->request;
    if (member == batch->members)
        return NULL;
    const char *limit = request_admit_address(r->node, batch->address);
    return limit != NULL ? limit : request_admit_identity(r->node, &r->principal, &member->identity);
}

static void begin_member(const struct request_batch *batch, struct member *member)
{
    const struct request *parent = batch->request;
    struct request *r = &member->request;
    r->principal = parent->principal; /* decoding may have assumed it */
    r->tools = parent->tools;
    r->started_ms = parent->started_ms;
    r->started_us = parent->started_us;
    const char *limit = admit_member(batch, member);
    if (limit != NULL) {
        response_error(&r->response, ASSENT_BUSY, bytes_of(limit));
        r->response.http_status = HTTP_TOO_MANY;
        request_end(r, ASSENT_OK, bytes_of(""));
    } else if (member->status != ASSENT_OK) {
        request_end(r, member->status, bytes_of(member->why));
    } else {
        request_begin(r);
    }
}

void request_batch_begin(struct request *r)
{
    struct request_batch *batch = r->door;
    r->door = NULL;
    batch->unanswered = batch->busy = batch->count + 1;
    for (uint32_t i = 0; i < batch->count; i++)
        begin_member(batch, &batch->members[i]);
    count_response(batch);
    release_batch(batch);
}
