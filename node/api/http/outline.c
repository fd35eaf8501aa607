/* Walks the raw text of a body along its field table; see outline.h. */
#include "node/api/http/outline.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/base/json.h"

struct outline {
    char *text;
    size_t flags;
    bool checks_payloads;
    char *why;
    size_t why_size;
};

/* `key` has its quotes.  NULL also for a key with escapes, whose value then stays as it is. */
static const struct field *find_field(const struct field *fields, struct assent_bytes key)
{
    if (key.size < 2)
        return NULL;
    const struct assent_bytes name = {key.base + 1, key.size - 2};
    for (const struct field *f = fields; f->name != NULL; f++)
        if (bytes_equal(name, bytes_of(f->name)) ||
            (f->alias != NULL && bytes_equal(name, bytes_of(f->alias))))
            return f;
    return NULL;
}

static int check_payload(const struct outline *o, const struct field *f, struct assent_bytes raw)
{
    const uint64_t max = f->max > 0 ? f->max : ASSENT_COMMAND_BYTES_MAX;
    const size_t bytes = json_take_census(raw).compact_bytes;
    if (bytes > max) {
        snprintf(o->why, o->why_size, "field '%s' takes %llu bytes at most", f->name,
                 (unsigned long long)max);
        return bytes > ASSENT_COMMAND_BYTES_MAX ? ASSENT_TOO_LARGE : ASSENT_INVALID;
    }
    json_error_t error;
    errno = 0;
    json_t *tree = json_loadb((const char *)raw.base, raw.size, o->flags, &error);
    if (tree == NULL && json_error_code(&error) == json_error_numeric_overflow)
        tree = json_loadb((const char *)raw.base, raw.size, o->flags | JSON_DECODE_INT_AS_REAL, &error);
    if (tree != NULL) {
        json_decref(tree);
        return ASSENT_OK;
    }
    if (errno == ENOMEM)
        return ASSENT_NOMEM;
    snprintf(o->why, o->why_size, "field '%s' is not JSON: line %d column %d: %.120s", f->name, error.line,
             error.column, error.text);
    return ASSENT_MALFORMED;
}

static int blank_payload(const struct outline *o, const struct field *f, struct assent_bytes raw)
{
    const bool is_opaque = (f->flags & FIELD_OPAQUE) != 0;
    if (is_opaque && !text_is_deep_json(raw)) {
        snprintf(o->why, o->why_size, "field '%s' is not JSON", f->name);
        return ASSENT_MALFORMED;
    }
    const int status = o->checks_payloads && !is_opaque ? check_payload(o, f, raw) : ASSENT_OK;
    if (status != ASSENT_OK)
        return status;
    char *at = o->text + ((const char *)raw.base - o->text);
    at[0] = '0';
    for (size_t i = 1; i < raw.size; i++)
        at[i] = at[i] == '\n' ? '\n' : ' ';
    return ASSENT_OK;
}

static struct json_cursor enter_container(struct assent_bytes raw)
{
    struct json_cursor c = {(const char *)raw.base, (const char *)raw.base + raw.size};
    json_enter(&c);
    return c;
}

static int walk_object(const struct outline *o, const struct field *fields, struct assent_bytes raw);

/* The recursion is as deep as the field tables, not as the input. */
static int walk_list(const struct outline *o, const struct field *f, struct assent_bytes raw)
{
    struct json_cursor c = enter_container(raw);
    struct assent_bytes member;
    int status = ASSENT_OK;
    for (uint64_t n = 1; status == ASSENT_OK && json_next(&c, false, NULL, &member) && member.size > 0; n++) {
        if (f->max > 0 && n > f->max) {
            snprintf(o->why, o->why_size, "field '%s' takes %llu objects at most", f->name,
                     (unsigned long long)f->max);
            return ASSENT_INVALID;
        }
        if (member.base[0] == '{')
            status = walk_object(o, f->fields, member);
    }
    return status;
}

static int walk_object(const struct outline *o, const struct field *fields, struct assent_bytes raw)
{
    struct json_cursor c = enter_container(raw);
    struct assent_bytes key, value;
    int status = ASSENT_OK;
    while (status == ASSENT_OK && json_next(&c, true, &key, &value) && value.size > 0) {
        const struct field *f = find_field(fields, key);
        if (f != NULL && f->kind == FIELD_JSON &&
            ((f->flags & FIELD_OPAQUE) != 0 || value.base[0] == '{' || value.base[0] == '['))
            status = blank_payload(o, f, value);
        else if (f != NULL && f->kind == FIELD_OBJECTS && value.base[0] == '[')
            status = walk_list(o, f, value);
        else if (f != NULL && (f->flags & FIELD_SINGLE) != 0 && value.base[0] == '{')
            status = walk_object(o, f->fields, value);
    }
    return status;
}

int outline_body(char *text, size_t size, const struct field *fields, size_t flags, bool checks_payloads,
                 char *why, size_t why_size)
{
    const struct outline o = {text, flags, checks_payloads, why, why_size};
    return walk_object(&o, fields, (struct assent_bytes){(const uint8_t *)text, size});
}
