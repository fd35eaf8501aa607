/* From what a client wrote (JSON body, query string, path) to the arguments of a command, by
 * its field table. */
#include "node/api/http/arguments.h"

#include <assert.h>
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/encoding.h"
#include "common/percent.h"
#include "common/value.h"
#include "node/api/http/outline.h"

#define LOAD_FLAGS     (JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL)
#define REAL_WHOLE_MAX 9007199254740992.0 /* 2^53: up to there a double holds every whole number */

static json_t *load_as(struct json_room *room, struct assent_bytes text, size_t flags, json_error_t *error)
{
    const char *base = (const char *)text.base;
    flags |= LOAD_FLAGS | JSON_DECODE_ANY;
    return room != NULL ? json_room_load(room, base, text.size, flags, error)
                        : json_loadb(base, text.size, flags, error);
}

/* `room` holds one document, that of the body; NULL: the value lies elsewhere.
 *
 * A payload may hold integers of any size, which is sent on as it was written.  The parser knows those of 64
 * bits; only where there are others does it take every integer for a floating-point number. */
static json_t *load(struct arguments *a, struct json_room *room, struct assent_bytes text,
                    json_error_t *error)
{
    json_t *v = load_as(room, text, 0, error);
    a->reals = v == NULL && json_error_code(error) == json_error_numeric_overflow;
    return a->reals ? load_as(room, text, JSON_DECODE_INT_AS_REAL, error) : v;
}

static bool parse_quoted_integer(const json_t *v, uint64_t *out)
{
    const char *text = json_string_value(v);
    const size_t size = json_string_length(v);
    if (size == 0 || strspn(text, "0123456789") != size)
        return false;
    *out = strtoull(text, NULL, 10); /* UINT64_MAX if it overflows */
    return *out <= INT64_MAX;
}

/* A whole number, 0 or more; also one that load() took for another. */
static bool whole_number(const struct arguments *a, const json_t *v, uint64_t *out)
{
    double real = a->reals ? json_real_value(v) : -1;
    if (json_is_integer(v) && json_integer_value(v) >= 0)
        *out = (uint64_t)json_integer_value(v);
    else if (a->reals && json_is_real(v) && real >= 0 && real <= REAL_WHOLE_MAX &&
             (double)(uint64_t)real == real)
        *out = (uint64_t)real;
    else
        return parse_quoted_integer(v, out);
    return true;
}

void arguments_init(struct arguments *a)
{
    *a = (struct arguments){0};
    text_init(&a->compact, ASSENT_BODY_BYTES_MAX);
}

static void forget_document(struct arguments *a)
{
    if (a->document != NULL)
        json_room_drop(&a->room, a->document);
    a->document = NULL;
}

void arguments_close(struct arguments *a)
{
    forget_document(a);
    text_close(&a->compact);
}

#define WHY(a, ...) snprintf((a)->why, sizeof(a)->why, __VA_ARGS__)

static bool name_is(const char *name, const char *bytes, size_t size)
{
    return strlen(name) == size && memcmp(name, bytes, size) == 0;
}

/* Position of the field a client may set by that name, or -1. */
static int field_by_name(const struct field *fields, const char *name, size_t size)
{
    for (int i = 0; fields[i].name != NULL; i++)
        if ((fields[i].flags & FIELD_INTERNAL) == 0 &&
            (name_is(fields[i].name, name, size) ||
             (fields[i].alias != NULL && name_is(fields[i].alias, name, size))))
            return i;
    return -1;
}

/* Does a value repeat what the path says? */
static bool repeats(const struct argument *said, const struct argument *value)
{
    struct assent_bytes text = value->raw;
    if (value->from == ARGUMENT_JSON && json_is_string((const json_t *)value->json))
        text = (struct assent_bytes){(const uint8_t *)json_string_value(value->json),
                                     json_string_length(value->json)};
    return text.size == said->raw.size && memcmp(text.base, said->raw.base, text.size) == 0;
}

/* Set a value once.  What the path says may be said again, with the same value. */
static int take(struct arguments *a, const char *name, size_t size, struct argument value)
{
    int i = field_by_name(a->fields, name, size);
    if (i < 0) {
        WHY(a, "there is no field '%.*s'", (int)(size < 64 ? size : 64), name);
        return ASSENT_INVALID;
    }
    assert(i < ARGUMENTS_MAX);
    if (a->value[i].of_path) {
        a->value[i].of_path = false;
        if (repeats(&a->value[i], &value))
            return ASSENT_OK;
        WHY(a, "field '%s' is given twice: the path says another value", a->fields[i].name);
        return ASSENT_INVALID;
    }
    if (a->value[i].from != ARGUMENT_ABSENT) {
        WHY(a, "field '%s' is given twice", a->fields[i].name);
        return ASSENT_INVALID;
    }
    a->value[i] = value;
    if (a->n < (uint32_t)i + 1)
        a->n = (uint32_t)i + 1;
    return ASSENT_OK;
}

/* ---- where values are found ---- */

static int parse_body(struct arguments *a, struct assent_bytes body)
{
    json_error_t error;
    if (json_is_too_complex(body)) {
        WHY(a, "the body " JSON_TOO_COMPLEX);
        return ASSENT_INVALID;
    }
    errno = 0;
    a->document = load(a, &a->room, body, &error);
    if (a->document != NULL)
        return ASSENT_OK;
    if (errno == ENOMEM) {
        WHY(a, "this node has no memory to parse the body");
        return ASSENT_NOMEM;
    }
    if (encoding_has_utf16_mark(body))
        WHY(a, "the body is not JSON: it is UTF-16; send UTF-8");
    else
        WHY(a, "the body is not JSON: line %d column %d: %.120s", error.line, error.column, error.text);
    return ASSENT_MALFORMED;
}

static int parse_outline(struct arguments *a, struct assent_bytes body)
{
    char *text = malloc(body.size);
    if (text == NULL)
        return ASSENT_NOMEM;
    memcpy(text, body.base, body.size);
    int status = outline_body(text, body.size, a->fields, LOAD_FLAGS, !a->verbatim, a->why, sizeof a->why);
    if (status == ASSENT_OK)
        status = parse_body(a, (struct assent_bytes){(const uint8_t *)text, body.size});
    free(text);
    return status;
}

static bool has_opaque_field(const struct field *fields)
{
    for (const struct field *f = fields; f->name != NULL; f++)
        if ((f->flags & FIELD_OPAQUE) != 0 || (f->kind == FIELD_OBJECTS && has_opaque_field(f->fields)))
            return true;
    return false;
}

static int read_body(struct arguments *a, struct assent_bytes body)
{
    if (body.size == 0)
        return ASSENT_OK;
    const bool outlines = a->verbatim || json_is_too_complex(body);
    int parsed = outlines ? parse_outline(a, body) : parse_body(a, body);
    if (parsed == ASSENT_MALFORMED && !outlines && has_opaque_field(a->fields))
        parsed = parse_outline(a, body); /* the parser refuses some JSON, such as half a surrogate pair */
    if (parsed != ASSENT_OK)
        return parsed;
    json_t *document = a->document;
    if (!json_is_object(document)) {
        WHY(a, "the body must be a JSON object");
        return ASSENT_MALFORMED;
    }
    /* The parsed members and the raw ones have the same order: duplicates were refused. */
    struct json_cursor cursor = {(const char *)body.base, (const char *)body.base + body.size};
    json_enter(&cursor);
    struct assent_bytes key, raw;
    for (void *it = json_object_iter(document); it != NULL; it = json_object_iter_next(document, it)) {
        if (!json_next(&cursor, true, &key, &raw)) {
            WHY(a, "the body could not be read");
            return ASSENT_MALFORMED;
        }
        struct argument value = {ARGUMENT_JSON, json_object_iter_value(it), raw, false};
        int status = take(a, json_object_iter_key(it), json_object_iter_key_len(it), value);
        if (status != ASSENT_OK)
            return status;
    }
    return ASSENT_OK;
}

/* Decode a piece of the query string into `decoded`. */
static bool decode(struct arguments *a, struct assent_bytes piece, struct assent_bytes *out)
{
    char *at = a->decoded + a->decoded_size;
    size_t size;
    if (percent_decode(piece, true, at, sizeof a->decoded - a->decoded_size, &size) != ASSENT_OK)
        return false;
    a->decoded_size += size;
    *out = (struct assent_bytes){(const uint8_t *)at, size};
    return true;
}

#define SCALAR_BYTES 64

/* A scalar of the path or the query string as a C string; empty if it cannot be one. */
static const char *copy_scalar(struct assent_bytes text, char out[SCALAR_BYTES])
{
    const bool fits = text.size > 0 && text.size < SCALAR_BYTES && memchr(text.base, 0, text.size) == NULL;
    snprintf(out, SCALAR_BYTES, "%.*s", fits ? (int)text.size : 0, fits ? (const char *)text.base : "");
    return out;
}

/* NULL, or what the field must be. */
static const char *parse_number(const char *name, struct assent_bytes text, uint64_t *out)
{
    char scalar[SCALAR_BYTES];
    const char *wanted = value_parse_field(name, copy_scalar(text, scalar), out);
    return wanted == NULL && *out > INT64_MAX ? "a whole number below 2^63" : wanted;
}

static bool parse_bool(struct assent_bytes text, bool *out)
{
    char scalar[SCALAR_BYTES];
    return value_parse_bool(copy_scalar(text, scalar), out);
}

static int take_parameter(struct arguments *a, struct assent_bytes name, struct assent_bytes value,
                          bool use_body)
{
    if (use_body && name_is("waitMs", (const char *)name.base, name.size)) {
        if (parse_number("waitMs", value, &a->wait_ms) == NULL)
            return ASSENT_OK;
        WHY(a, "parameter 'waitMs' takes a whole number of milliseconds");
        return ASSENT_INVALID;
    }
    if (name_is("stale", (const char *)name.base, name.size)) {
        a->stale = value.size == 0;
        if (a->stale || parse_bool(value, &a->stale))
            return ASSENT_OK;
        WHY(a, "parameter 'stale' takes true or false");
        return ASSENT_INVALID;
    }
    if (use_body) {
        WHY(a, "parameter '%.*s': this call takes its fields in the body",
            (int)(name.size < 64 ? name.size : 64), (const char *)name.base);
        return ASSENT_INVALID;
    }
    return take(a, (const char *)name.base, name.size,
                (struct argument){.from = ARGUMENT_TEXT, .raw = value});
}

static int read_query(struct arguments *a, struct assent_bytes query, bool use_body)
{
    if (query.size == 0)
        return ASSENT_OK;
    const uint8_t *at = query.base, *end = query.base + query.size;
    while (at < end) {
        const uint8_t *stop = memchr(at, '&', (size_t)(end - at));
        if (stop == NULL)
            stop = end;
        const uint8_t *equals = memchr(at, '=', (size_t)(stop - at));
        struct assent_bytes name = {at, (size_t)((equals ? equals : stop) - at)}, value = {NULL, 0};
        if (equals != NULL)
            value = (struct assent_bytes){equals + 1, (size_t)(stop - equals - 1)};
        at = stop < end ? stop + 1 : end;
        if (name.size == 0 && value.size == 0)
            continue;
        if (!decode(a, name, &name) || !decode(a, value, &value)) {
            WHY(a, "the query string is too long or its percent-encoding is broken");
            return ASSENT_MALFORMED;
        }
        int status = take_parameter(a, name, value, use_body);
        if (status != ASSENT_OK)
            return status;
    }
    return ASSENT_OK;
}

/* A trace context comes from outside of the application, and must not fail its work. */
static void drop_long_traces(struct arguments *a)
{
    for (uint32_t i = 0; i < a->n; i++) {
        const struct field *f = &a->fields[i];
        if ((f->flags & FIELD_VOLATILE) != 0 && a->value[i].from == ARGUMENT_JSON &&
            json_string_length(a->value[i].json) > f->max &&
            (strcmp(f->name, "traceparent") == 0 || strcmp(f->name, "tracestate") == 0))
            a->value[i] = (struct argument){.from = ARGUMENT_ABSENT};
    }
}

int arguments_read(struct arguments *a, const struct field *fields, const struct argument_source *source)
{
    forget_document(a);
    memset(a->value, 0, sizeof a->value);
    a->fields = fields;
    a->n = 0;
    a->stale = false;
    a->verbatim = source->verbatim;
    a->wait_ms = 0;
    a->decoded_size = 0;
    a->why[0] = 0;
    for (uint32_t i = 0; i < source->captures_n; i++) {
        const struct route_capture *c = &source->captures[i];
        struct assent_bytes value = {(const uint8_t *)c->value, c->value_size};
        struct argument said = {.from = ARGUMENT_TEXT, .raw = value, .of_path = true};
        int status = take(a, c->name, c->name_size, said);
        if (status != ASSENT_OK)
            return status;
    }
    if (!source->use_body && source->body.size > 0) {
        WHY(a, "this call takes no body");
        return ASSENT_INVALID;
    }
    int status = read_query(a, source->query, source->use_body);
    if (status == ASSENT_OK && source->use_body)
        status = read_body(a, source->body);
    if (status == ASSENT_OK)
        drop_long_traces(a);
    return status;
}

/* ---- converting ---- */

/* Where a value is in the body.  Only an error needs it as text. */
struct path {
    const struct path *parent;
    const char *name; /* NULL: an element of a list */
    size_t index;
};

#define PATH_BYTES 128

static const char *format_path(const struct path *path, char out[PATH_BYTES])
{
    char parent[PATH_BYTES];
    if (path->parent == NULL)
        return path->name;
    if (path->name != NULL)
        snprintf(out, PATH_BYTES, "%.80s.%.40s", format_path(path->parent, parent), path->name);
    else
        snprintf(out, PATH_BYTES, "%.80s[%zu]", format_path(path->parent, parent), path->index);
    return out;
}

#define PATH_TEXT(path) format_path(path, (char[PATH_BYTES]){0})

static int write_json(struct arguments *a, struct codec_writer *w, const struct field *f,
                      const struct path *path, struct assent_bytes raw)
{
    const bool is_opaque = (f->flags & FIELD_OPAQUE) != 0;
    if (a->verbatim) {
        codec_json(w, raw);
        return ASSENT_OK;
    }
    text_reset(&a->compact);
    if (is_opaque)
        json_put_unmarked(&a->compact, raw);
    if ((!is_opaque && !json_compact(&a->compact, raw)) || a->compact.overflow) {
        WHY(a, "field '%s': nested too deep or too large", PATH_TEXT(path));
        return ASSENT_INVALID;
    }
    codec_json(w, (struct assent_bytes){(const uint8_t *)a->compact.base, a->compact.size});
    return ASSENT_OK;
}

static int wrong_type(struct arguments *a, const struct path *path, const char *want)
{
    WHY(a, "field '%s' must be %s", PATH_TEXT(path), want);
    return ASSENT_INVALID;
}

static int write_number(struct arguments *a, struct codec_writer *w, const char *name, uint64_t number)
{
    const char *unit = value_find_wrong_unit(name, number);
    if (unit != NULL) {
        WHY(a, "field '%s' must be in microseconds since 1970; %llu looks like %s", name,
            (unsigned long long)number, unit);
        return ASSENT_INVALID;
    }
    codec_uint(w, number);
    return ASSENT_OK;
}

static struct assent_bytes string_bytes(const json_t *v)
{
    return (struct assent_bytes){(const uint8_t *)json_string_value(v), json_string_length(v)};
}

static int write_map(struct arguments *a, struct codec_writer *w, const struct field *f,
                     const struct path *path, json_t *v)
{
    bool counters = f->kind == FIELD_COUNTERS;
    const char *want = counters ? "an object of whole numbers, 0 or more" : "an object of texts";
    if (!json_is_object(v))
        return wrong_type(a, path, want);
    codec_map(w, (uint32_t)json_object_size(v));
    for (void *it = json_object_iter(v); it != NULL; it = json_object_iter_next(v, it)) {
        const json_t *member = json_object_iter_value(it);
        uint64_t number = 0;
        if (counters ? !whole_number(a, member, &number) : !json_is_string(member))
            return wrong_type(a, path, want);
        codec_text(w, (struct assent_bytes){(const uint8_t *)json_object_iter_key(it),
                                            json_object_iter_key_len(it)});
        if (counters)
            codec_uint(w, number);
        else
            codec_text(w, string_bytes(member));
    }
    return ASSENT_OK;
}

static int write_list(struct arguments *a, struct codec_writer *w, const struct path *path, json_t *v)
{
    static const char want[] = "a list of texts or of whole numbers, 0 or more";
    if (!json_is_array(v))
        return wrong_type(a, path, want);
    codec_list(w, (uint32_t)json_array_size(v));
    for (size_t i = 0; i < json_array_size(v); i++) {
        const json_t *member = json_array_get(v, i);
        uint64_t number;
        if (json_is_string(member))
            codec_text(w, string_bytes(member));
        else if (whole_number(a, member, &number))
            codec_uint(w, number);
        else
            return wrong_type(a, path, want);
    }
    return ASSENT_OK;
}

static int write_value(struct arguments *a, struct codec_writer *w, const struct field *f,
                       const struct path *path, json_t *v, struct assent_bytes raw);

/* One object of a list: a list by position; the raw members run beside the parsed ones. */
static int write_object(struct arguments *a, struct codec_writer *w, const struct field *fields,
                        const struct path *path, json_t *v, struct assent_bytes text)
{
    struct argument value[ARGUMENTS_MAX] = {0};
    if (!json_is_object(v))
        return wrong_type(a, path, "an object");
    struct json_cursor cursor = {(const char *)text.base, (const char *)text.base + text.size};
    json_enter(&cursor);
    struct assent_bytes key, raw;
    uint32_t n = 0;
    for (void *it = json_object_iter(v); it != NULL && json_next(&cursor, true, &key, &raw);
         it = json_object_iter_next(v, it)) {
        int i = field_by_name(fields, json_object_iter_key(it), json_object_iter_key_len(it));
        if (i < 0) {
            WHY(a, "field '%s': there is no field '%.64s' in it", PATH_TEXT(path), json_object_iter_key(it));
            return ASSENT_INVALID;
        }
        value[i] = (struct argument){ARGUMENT_JSON, json_object_iter_value(it), raw, false};
        if (n < (uint32_t)i + 1)
            n = (uint32_t)i + 1;
    }
    codec_list(w, n);
    for (uint32_t i = 0; i < n; i++) {
        const struct path inner = {.parent = path, .name = fields[i].name};
        if (value[i].from == ARGUMENT_ABSENT) {
            codec_nil(w);
            continue;
        }
        int status = write_value(a, w, &fields[i], &inner, value[i].json, value[i].raw);
        if (status != ASSENT_OK)
            return status;
    }
    return ASSENT_OK;
}

static int write_objects(struct arguments *a, struct codec_writer *w, const struct field *f,
                         const struct path *path, json_t *v, struct assent_bytes text)
{
    if (!json_is_array(v))
        return wrong_type(a, path, "a list of objects");
    if (f->max > 0 && json_array_size(v) > f->max) {
        WHY(a, "field '%s' takes %llu objects at most", PATH_TEXT(path), (unsigned long long)f->max);
        return ASSENT_INVALID;
    }
    struct json_cursor cursor = {(const char *)text.base, (const char *)text.base + text.size};
    json_enter(&cursor);
    codec_list(w, (uint32_t)json_array_size(v));
    struct assent_bytes key, raw;
    for (size_t i = 0; i < json_array_size(v) && json_next(&cursor, false, &key, &raw); i++) {
        const struct path inner = {.parent = path, .index = i};
        int status = write_object(a, w, f->fields, &inner, json_array_get(v, i), raw);
        if (status != ASSENT_OK)
            return status;
    }
    return ASSENT_OK;
}

/* A parsed value.  The recursion is as deep as the field tables, not as the input. */
static int write_value(struct arguments *a, struct codec_writer *w, const struct field *f,
                       const struct path *path, json_t *v, struct assent_bytes raw)
{
    uint64_t number;
    if (f->kind == FIELD_JSON)
        return write_json(a, w, f, path, raw);
    if (json_is_null(v)) {
        codec_nil(w);
        return ASSENT_OK;
    }
    switch (f->kind) {
    case FIELD_BOOL:
        if (!json_is_boolean(v))
            return wrong_type(a, path, "true or false");
        codec_bool(w, json_is_true(v));
        return ASSENT_OK;
    case FIELD_UINT:
        if (!whole_number(a, v, &number))
            return wrong_type(a, path, "a whole number, 0 or more");
        return write_number(a, w, f->name, number);
    case FIELD_TEXT:
        if (!json_is_string(v))
            return wrong_type(a, path, "a text");
        codec_text(w, string_bytes(v));
        return ASSENT_OK;
    case FIELD_COUNTERS:
    case FIELD_TEXTS:
        return write_map(a, w, f, path, v);
    case FIELD_LIST:
        return write_list(a, w, path, v);
    case FIELD_OBJECTS:
        if ((f->flags & FIELD_SINGLE) == 0)
            return write_objects(a, w, f, path, v, raw);
        codec_list(w, 1);
        return write_object(a, w, f->fields, path, v, raw);
    case FIELD_JSON:
        break;
    }
    return wrong_type(a, path, "something else");
}

/* A value of the path or the query string: a scalar as it is written, anything else as
 * JSON text. */
static int write_text(struct arguments *a, struct codec_writer *w, const struct field *f,
                      struct assent_bytes text)
{
    uint64_t number;
    bool yes;
    const struct path path = {.name = f->name};
    if (f->kind == FIELD_TEXT) {
        codec_text(w, text);
        return ASSENT_OK;
    }
    if (f->kind == FIELD_UINT) {
        const char *wanted = parse_number(f->name, text, &number);
        return wanted != NULL ? wrong_type(a, &path, wanted) : write_number(a, w, f->name, number);
    }
    if (f->kind == FIELD_BOOL) {
        if (!parse_bool(text, &yes))
            return wrong_type(a, &path, "true or false");
        codec_bool(w, yes);
        return ASSENT_OK;
    }
    json_error_t error;
    json_t *v = load(a, NULL, text, &error);
    if (v == NULL)
        return wrong_type(a, &path, "JSON");
    int status = write_value(a, w, f, &path, v, text);
    json_decref(v);
    return status;
}

bool arguments_default(struct arguments *a, const char *name, struct assent_bytes value)
{
    for (uint32_t i = 0; a->fields[i].name != NULL; i++) {
        if (strcmp(a->fields[i].name, name) != 0 || (i < a->n && a->value[i].from != ARGUMENT_ABSENT))
            continue;
        a->value[i] = (struct argument){.from = ARGUMENT_TEXT, .raw = value};
        if (i >= a->n)
            a->n = i + 1;
        return true;
    }
    return false;
}

void arguments_replace(struct arguments *a, const char *name, struct assent_bytes value, bool absent)
{
    for (uint32_t i = 0; a->fields[i].name != NULL; i++)
        if (i < a->n && strcmp(a->fields[i].name, name) == 0 && a->value[i].from != ARGUMENT_ABSENT)
            a->value[i] = (struct argument){.from = ARGUMENT_TEXT, .raw = value};
    if (absent)
        arguments_default(a, name, value);
}

int arguments_write(struct arguments *a, struct codec_writer *w)
{
    for (uint32_t i = 0; i < a->n; i++) {
        const struct field *f = &a->fields[i];
        struct argument *v = &a->value[i];
        int status = ASSENT_OK;
        if (v->from == ARGUMENT_ABSENT)
            codec_nil(w);
        else if (v->from == ARGUMENT_TEXT)
            status = write_text(a, w, f, v->raw);
        else
            status = write_value(a, w, f, &(struct path){.name = f->name}, v->json, v->raw);
        if (status != ASSENT_OK)
            return status;
    }
    return ASSENT_OK;
}
