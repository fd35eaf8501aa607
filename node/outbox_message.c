/* Merges the columns of a row with the fields in its JSON columns. */
#include "node/outbox_message.h"

#include <jansson.h>
#include <nettle/base64.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/process.h"
#include "common/codec/commands/sender_key.h"
#include "common/codec/text.h"
#include "common/codec/trace.h"
#include "node/api/http/arguments.h"
#include "node/api/http/request_http.h"
#include "node/api/request/prepare.h"
#include "node/replica/context.h"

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
static void set_trace(struct fields *f, uint32_t tracestate, const struct row_headers *h)
{
    if (h->traceparent == NULL || json_string_length(h->traceparent) > f->schema[TXN_BEGIN_TRACEPARENT].max ||
        !trace_parent_valid(bytes_of(json_string_value(h->traceparent))))
        return;
    f->value[TXN_BEGIN_TRACEPARENT].size = f->value[tracestate].size = 0;
    set_text(f, TXN_BEGIN_TRACEPARENT, bytes_of(json_string_value(h->traceparent)));
    if (h->tracestate != NULL && json_string_length(h->tracestate) <= TRACESTATE_BYTES_MAX)
        set_text(f, tracestate, bytes_of(json_string_value(h->tracestate)));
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
    set_trace(message, TRACESTATE_AT(MESSAGE_OPTIONS), headers);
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
    set_trace(saga, TRACESTATE_AT(SAGA_SUBMIT_OPTIONS), headers);
}

static void set_creation_time(struct fields *f, uint32_t field, const struct assent_bytes *cells)
{
    const char *created = (const char *)cells[OUTBOX_CREATED_US].base;
    const long long created_us = created != NULL ? strtoll(created, NULL, 10) : 0;
    const size_t begin = open_value(f, field);
    codec_uint(&f->values, created_us > 0 ? (uint64_t)created_us : 0);
    close_value(f, field, begin);
}

static bool is_empty_object(struct assent_bytes column)
{
    return column.size == 0 || bytes_equal(column, bytes_of("{}"));
}

/* The row's own xid only tells a signal from its repetition. */
static void set_process(struct fields *f, uint32_t type, struct arguments *arguments,
                        const struct assent_bytes *cells, const struct row_headers *headers)
{
    const bool is_signal = type == COMMAND_PROCESS_SIGNAL;
    struct row_headers options = split_headers(cells[OUTBOX_OPTIONS]);
    if (!is_empty_object(options.others) || !is_empty_object(cells[OUTBOX_STEP_OPTIONS]))
        (void)snprintf(f->why, OUTBOX_ERROR_BYTES,
                       "options, step_options: the row of a process has none but its trace");
    read_options(f, arguments, cells[OUTBOX_PAYLOAD], (struct assent_bytes){NULL, 0});
    if (type == COMMAND_PROCESS_START) {
        set_trace(f, PROCESS_START_TRACESTATE, &options);
        set_trace(f, PROCESS_START_TRACESTATE, headers);
    } else {
        (void)open_value(f, is_signal ? PROCESS_SIGNAL_BY : PROCESS_CANCEL_BY); /* nobody has logged in */
        set_text(f, is_signal ? PROCESS_SIGNAL_OF_ROW : PROCESS_CANCEL_OF_ROW, cells[OUTBOX_XID]);
    }
    close_headers(&options);
}

static uint32_t choose_command(struct assent_bytes url)
{
    static const struct {
        const char *url;
        uint32_t type;
    } rows[] = {{OUTBOX_SAGA_URL, COMMAND_SAGA_SUBMIT},
                {OUTBOX_START_URL, COMMAND_PROCESS_START},
                {OUTBOX_PROCESS_PREFIX "signal", COMMAND_PROCESS_SIGNAL},
                {OUTBOX_PROCESS_PREFIX "cancel", COMMAND_PROCESS_CANCEL}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (bytes_equal(url, bytes_of(rows[i].url)))
            return rows[i].type;
    return COMMAND_MESSAGE_SUBMIT;
}

/* The relay knows the process of a row only by its key. */
static int check_process_key(const struct command *command, struct assent_bytes key, char *why)
{
    const struct assent_bytes prefix = bytes_of(OUTBOX_PROCESS_PREFIX);
    const struct assent_bytes id = scoped_name(arg_bytes(command, TXN_BEGIN_XID), NULL);
    if (command->type == COMMAND_MESSAGE_SUBMIT || command->type == COMMAND_SAGA_SUBMIT ||
        (bytes_have_prefix(key, prefix) &&
         bytes_equal((struct assent_bytes){key.base + prefix.size, key.size - prefix.size}, id)))
        return ASSENT_OK;
    (void)snprintf(why, OUTBOX_ERROR_BYTES, "ordering_key: it must be '%s' followed by the payload's xid",
                   OUTBOX_PROCESS_PREFIX);
    return ASSENT_INVALID;
}

static void write_command(struct node *node, const struct sm_outbox *outbox, const struct assent_bytes *cells,
                          struct assent_bytes after, bool may_have_run, struct codec_writer *out, char *why)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = bytes_of(outbox->ns)};
    const uint32_t type = choose_command(cells[OUTBOX_URL]), level = upgrade_level(&node->upgrade);
    const bool is_saga = type == COMMAND_SAGA_SUBMIT, is_message = type == COMMAND_MESSAGE_SUBMIT;
    struct arguments *arguments = &node->http_requests->arguments;
    struct row_headers headers = split_headers(cells[OUTBOX_HEADERS]);
    struct fields f = {.schema = command_schema(type)->fields, .column = is_message ? "options" : "payload"};
    f.why = why;
    codec_writer_init(&f.values);
    if (is_saga)
        set_saga(&f, arguments, cells, &headers);
    else if (is_message)
        set_message(&f, arguments, cells, &headers, after);
    else
        set_process(&f, type, arguments, cells, &headers);
    if (is_saga || is_message)
        set_text(&f, TXN_BEGIN_XID, cells[OUTBOX_XID]);
    if (is_message)
        set_text(&f, MESSAGE_OF_ROW, bytes_of(outbox->resource));
    if (is_message && level >= LEVEL_EXACT_REPETITIONS)
        set_creation_time(&f, MESSAGE_SUBMIT_ROW_CREATED_US, cells);
    if (is_saga || type == COMMAND_PROCESS_START) {
        const uint32_t at = is_saga ? SAGA_SUBMIT_OF_ROW : PROCESS_START_OF_ROW;
        set_text(&f, at + OF_ROW_RESOURCE, bytes_of(outbox->resource));
        set_creation_time(&f, at + OF_ROW_CREATED_US, cells);
        if (may_have_run)
            set_true(&f, at + OF_ROW_MAY_HAVE_RUN);
    }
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
    struct prepared_command prepared = {};
    why[0] = 0;
    write_command(node, outbox, cells, after, may_have_run, out, why);
    if (why[0] != 0)
        return ASSENT_INVALID;
    const struct prepare_input input = {.bytes = codec_written(out), .decoded = &command};
    int status = command_decode_forwarded(&node->answers, input.bytes, &command, why, OUTBOX_ERROR_BYTES);
    if (status == ASSENT_OK)
        status = check_process_key(&command, cells[OUTBOX_KEY], why);
    if (status == ASSENT_OK)
        status = prepare_command(node, &input, &prepared, why, OUTBOX_ERROR_BYTES);
    if (status == ASSENT_OK && prepared.memory != NULL) {
        codec_writer_reset(out);
        codec_raw(out, prepared.bytes);
    }
    free(prepared.memory);
    return status;
}
