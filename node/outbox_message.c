/* Merges the columns of a row with the fields in its JSON columns. */
#include "node/outbox_message.h"

#include <jansson.h>
#include <nettle/base64.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/outbox_row.h"
#include "common/codec/text.h"
#include "common/codec/trace.h"
#include "node/api/http/arguments.h"
#include "node/api/http/request_http.h"
#include "node/api/request/request_services.h"
#include "node/replica/context.h"
#include "node/seal/seal_command.h"

/* The values of a command or of a step, by position. */
struct fields {
    const struct field *schema;
    const char *column;
    struct codec_writer values; /* encoded, one after the other */
    struct {
        size_t at, size;
    } value[ARGUMENTS_MAX];
    uint32_t n;
    char *why;
};

static void close_value(struct fields *f, uint32_t field, size_t at)
{
    f->value[field].at = at;
    f->value[field].size = codec_written(&f->values).size - at;
    f->n = field < f->n ? f->n : field + 1;
}

/* The value that the caller writes next belongs to `field`; pass the result to close_value(). */
static size_t open_value(struct fields *f, uint32_t field)
{
    if (f->value[field].size > 0 && f->why[0] == 0)
        (void)snprintf(f->why, OUTBOX_ERROR_BYTES, "%s: it may not have the field '%s'", f->column,
                       f->schema[field].name);
    return codec_written(&f->values).size;
}

static void set_text(struct fields *f, uint32_t field, struct assent_bytes text)
{
    if (text.base == NULL)
        return;
    const size_t at = open_value(f, field);
    codec_text(&f->values, text);
    close_value(f, field, at);
}

static void set_true(struct fields *f, uint32_t field)
{
    const size_t at = open_value(f, field);
    codec_bool(&f->values, true);
    close_value(f, field, at);
}

/* Take the fields of a JSON object, and `headers` if they are not NULL. */
static void read_options(struct fields *f, struct arguments *a, struct assent_bytes json,
                         struct assent_bytes headers)
{
    const struct argument_source source = {.body = json, .use_body = true};
    if (f->why[0] != 0 || (json.size == 0 && headers.size == 0))
        return;
    int status = arguments_read(a, f->schema, &source);
    if (status == ASSENT_OK && headers.size > 0 && !arguments_default(a, "headers", headers)) {
        (void)snprintf(f->why, OUTBOX_ERROR_BYTES, "%s: it may not have the field 'headers'", f->column);
        return;
    }
    if (status == ASSENT_OK)
        status = arguments_write(a, &f->values);
    if (status != ASSENT_OK) {
        (void)snprintf(f->why, OUTBOX_ERROR_BYTES, "%s: %.250s", json.size > 0 ? f->column : "headers",
                       a->why);
        return;
    }
    const struct assent_bytes all = codec_written(&f->values);
    for (size_t at = 0, size; f->n < a->n; f->n++, at += size) {
        size = codec_skip((struct assent_bytes){all.base + at, all.size - at});
        f->value[f->n].at = at;
        f->value[f->n].size = a->value[f->n].from != ARGUMENT_ABSENT ? size : 0;
    }
}

static void write_values(const struct fields *f, struct codec_writer *out)
{
    for (uint32_t i = 0; i < f->n; i++)
        if (f->value[i].size > 0)
            codec_raw(out, (struct assent_bytes){codec_written(&f->values).base + f->value[i].at,
                                                 f->value[i].size});
        else
            codec_nil(out);
}

/* A command's text cannot hold a NUL, or anything that looks encrypted. */
static void set_payload(struct fields *step, struct assent_bytes text)
{
    if (text_is_utf8(text) && memmem(text.base, text.size, SEALED_MARK, sizeof SEALED_MARK - 1) == NULL) {
        set_text(step, SAGA_STEP_PAYLOAD, text);
        return;
    }
    const size_t size = BASE64_ENCODE_RAW_LENGTH(text.size);
    char *encoded = malloc(size);
    if (encoded == NULL)
        abort();
    base64_encode_raw(encoded, text.size, text.base);
    set_text(step, SAGA_STEP_PAYLOAD_BASE64, (struct assent_bytes){(const uint8_t *)encoded, size});
    free(encoded);
}

static void set_step(struct fields *step, const struct assent_bytes *cells)
{
    const struct assent_bytes text = cells[OUTBOX_PAYLOAD], base64 = cells[OUTBOX_PAYLOAD_BASE64];
    const bool has_own = step->value[SAGA_STEP_PAYLOAD].size + step->value[SAGA_STEP_PAYLOAD_BASE64].size +
                             step->value[SAGA_STEP_TOMBSTONE].size >
                         0;
    set_text(step, SAGA_STEP_ACTION_URL, cells[OUTBOX_URL]);
    if (cells[OUTBOX_URL].size == 0)
        (void)snprintf(step->why, OUTBOX_ERROR_BYTES, "url: the message would have no recipient");
    else if (base64.base == NULL && cells[OUTBOX_PAYLOAD_SIZE].base != NULL) /* to_base64() only warns */
        (void)snprintf(step->why, OUTBOX_ERROR_BYTES, "payload_bytes: raise the server's max_allowed_packet");
    else if (text.base != NULL && base64.base != NULL)
        (void)snprintf(step->why, OUTBOX_ERROR_BYTES, "payload, payload_bytes: one of them must be NULL");
    else if (text.base != NULL && text.size > 0)
        set_payload(step, text);
    else if (base64.size > 0)
        set_text(step, SAGA_STEP_PAYLOAD_BASE64, base64);
    else if (text.base == NULL && base64.base == NULL && cells[OUTBOX_KEY].base != NULL && !has_own)
        set_true(step, SAGA_STEP_TOMBSTONE);
}

/* ---- the trace ---- */

/* The column `headers`, from which a tracing library's two headers are split off. */
struct row_headers {
    struct assent_bytes others; /* a JSON object */
    json_t *traceparent, *tracestate;
    char *rewritten;
};

/* Gives the header's value, or NULL if it is no text. */
static json_t *take_header(json_t *headers, const char *wanted)
{
    const char *name;
    json_t *value;
    json_object_foreach(headers, name, value)
    {
        if (strcasecmp(name, wanted) != 0 || !json_is_string(value))
            continue;
        json_incref(value);
        (void)json_object_del(headers, name);
        return value;
    }
    return NULL;
}

/* What is not an object stays as it is, for read_options() to name the fault. */
static struct row_headers split_headers(struct assent_bytes column)
{
    struct row_headers h = {.others = column};
    json_t *all = column.size > 0 ? json_loadb((const char *)column.base, column.size, 0, NULL) : NULL;
    h.traceparent = take_header(all, "traceparent");
    if (h.traceparent != NULL) {
        h.tracestate = take_header(all, "tracestate");
        h.rewritten = json_dumps(all, JSON_COMPACT);
        if (h.rewritten == NULL)
            abort();
        h.others = bytes_of(h.rewritten);
    }
    json_decref(all);
    return h;
}

static void close_headers(struct row_headers *h)
{
    json_decref(h->traceparent);
    json_decref(h->tracestate);
    free(h->rewritten);
}

/* The headers replace the trace of the row's other fields.  Invalid ones are ignored, as those of a
 * request. */
static void set_trace(struct fields *f, uint32_t options, const struct row_headers *h)
{
    if (h->traceparent == NULL || json_string_length(h->traceparent) > f->schema[TXN_BEGIN_TRACEPARENT].max ||
        !trace_parent_valid(bytes_of(json_string_value(h->traceparent))))
        return;
    f->value[TXN_BEGIN_TRACEPARENT].size = f->value[TRACESTATE_AT(options)].size = 0;
    set_text(f, TXN_BEGIN_TRACEPARENT, bytes_of(json_string_value(h->traceparent)));
    if (h->tracestate != NULL && json_string_length(h->tracestate) <= TRACESTATE_BYTES_MAX)
        set_text(f, TRACESTATE_AT(options), bytes_of(json_string_value(h->tracestate)));
}

/* ---- the command ---- */

static void set_message(struct fields *message, struct arguments *arguments, const struct assent_bytes *cells,
                        const struct row_headers *headers, struct assent_bytes after)
{
    static const struct assent_bytes none = {NULL, 0};
    struct fields step = {
        .schema = message->schema[MESSAGE_STEPS].fields, .column = "step_options", .why = message->why};
    codec_writer_init(&step.values);
    read_options(&step, arguments, cells[OUTBOX_STEP_OPTIONS], headers->others);
    read_options(message, arguments, cells[OUTBOX_OPTIONS], none);
    set_step(&step, cells);
    const size_t at = open_value(message, MESSAGE_STEPS);
    codec_list(&message->values, 1);
    codec_list(&message->values, step.n);
    write_values(&step, &message->values);
    close_value(message, MESSAGE_STEPS, at);
    (void)open_value(message, MESSAGE_ORDERING_KEY);
    set_text(message, MESSAGE_ORDERING_KEY, cells[OUTBOX_KEY]);
    set_text(message, MESSAGE_AFTER, after.size > 0 ? after : none);
    set_trace(message, MESSAGE_OPTIONS, headers);
    codec_writer_close(&step.values);
}

static void set_saga(struct fields *saga, struct arguments *arguments, const struct assent_bytes *cells,
                     const struct row_headers *headers)
{
    if (cells[OUTBOX_KEY].base != NULL || cells[OUTBOX_OPTIONS].size > 0 ||
        cells[OUTBOX_STEP_OPTIONS].size > 0)
        (void)snprintf(saga->why, OUTBOX_ERROR_BYTES,
                       "ordering_key, options, step_options: the row of a saga has none of them");
    read_options(saga, arguments, cells[OUTBOX_PAYLOAD], headers->others);
    if (saga->value[SAGA_SUBMIT_STEPS].size == 0 && saga->why[0] == 0)
        (void)snprintf(saga->why, OUTBOX_ERROR_BYTES,
                       "payload: the row of a saga needs a JSON object with steps");
    (void)open_value(saga, SAGA_SUBMIT_OPTIONS + OPTION_PARENT); /* the row waits for its own parent to end */
    set_trace(saga, SAGA_SUBMIT_OPTIONS, headers);
}

/* The fields of common/codec/commands/outbox_row.h, which begin at `at`. */
static void set_origin(struct fields *f, uint32_t at, uint32_t level, const struct assent_bytes *cells,
                       bool may_have_run)
{
    const char *created = (const char *)cells[OUTBOX_CREATED_US].base;
    const long long created_us = created != NULL ? strtoll(created, NULL, 10) : 0;
    if (level >= LEVEL_ROWS_NAME_SAGAS) {
        const size_t begin = open_value(f, at + OF_ROW_CREATED_US);
        codec_uint(&f->values, created_us > 0 ? (uint64_t)created_us : 0);
        close_value(f, at + OF_ROW_CREATED_US, begin);
    }
    if (may_have_run)
        set_true(f, at + OF_ROW_MAY_HAVE_RUN);
}

static void write_command(struct node *node, const struct sm_outbox *outbox, const struct assent_bytes *cells,
                          struct assent_bytes after, bool may_have_run, struct codec_writer *out, char *why)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of(outbox->ns)};
    const bool is_saga = bytes_equal(cells[OUTBOX_URL], bytes_of(OUTBOX_SAGA_URL));
    const uint32_t type = is_saga ? COMMAND_SAGA_SUBMIT : COMMAND_MESSAGE_SUBMIT;
    struct arguments *arguments = &node->http_requests->arguments;
    struct row_headers headers = split_headers(cells[OUTBOX_HEADERS]);
    struct fields f = {.schema = command_schema(type)->fields, .column = is_saga ? "payload" : "options"};
    f.why = why;
    codec_writer_init(&f.values);
    if (is_saga)
        set_saga(&f, arguments, cells, &headers);
    else
        set_message(&f, arguments, cells, &headers, after);
    set_text(&f, TXN_BEGIN_XID, cells[OUTBOX_XID]);
    set_text(&f, is_saga ? SAGA_SUBMIT_OF_ROW : MESSAGE_OF_ROW, bytes_of(outbox->resource));
    if (is_saga)
        set_origin(&f, SAGA_SUBMIT_OF_ROW, upgrade_level(&node->upgrade), cells, may_have_run);
    command_begin(out, type, &session, f.n);
    write_values(&f, out);
    codec_writer_close(&f.values);
    close_headers(&headers);
}

int outbox_message_encode(struct node *node, const struct sm_outbox *outbox, const struct assent_bytes *cells,
                          struct assent_bytes after, bool may_have_run, struct codec_writer *out,
                          char why[OUTBOX_ERROR_BYTES])
{
    struct command command;
    void *respelled = NULL, *sealed = NULL;
    why[0] = 0;
    write_command(node, outbox, cells, after, may_have_run, out, why);
    if (why[0] != 0)
        return ASSENT_INVALID;
    struct assent_bytes bytes = codec_written(out);
    int status = command_decode_forwarded(&node->answers, bytes, &command, why, OUTBOX_ERROR_BYTES);
    if (status == ASSENT_OK)
        status = request_check_services(node->config, &command, why, OUTBOX_ERROR_BYTES);
    if (status == ASSENT_OK) {
        respelled = command_respell(&command, &bytes);
        status = seal_command(node->seal, &bytes, &sealed, why, OUTBOX_ERROR_BYTES);
    }
    if (status == ASSENT_OK && (respelled != NULL || sealed != NULL)) {
        codec_writer_reset(out);
        codec_raw(out, bytes);
    }
    free(sealed);
    free(respelled);
    return status;
}
