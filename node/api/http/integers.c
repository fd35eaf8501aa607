/* Integers as JSON strings. */
#include "node/api/http/integers.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "node/api/http/answers.h"

enum integers_form integers_parse_header(const char *value)
{
    if (value == NULL || strcasecmp(value, "number") == 0)
        return INTEGERS_NUMBER;
    return strcasecmp(value, "string") == 0 ? INTEGERS_STRING : INTEGERS_INVALID;
}

/* A copy of the response, which is complete up to `copied`. */
struct quoting {
    struct text out;
    const char *copied;
    bool quotes_all;
};

static void copy_until(struct quoting *quoting, const char *end)
{
    text_put(&quoting->out, quoting->copied, (size_t)(end - quoting->copied));
    quoting->copied = end;
}

/* `key` has its quotes.  NULL: the table has no such field. */
static const struct answer_field *find_field(const struct answer *shape, struct assent_bytes key)
{
    for (const struct answer_field *field = shape->fields; field->name != NULL; field++)
        if (bytes_equal(bytes_of(field->name), (struct assent_bytes){key.base + 1, key.size - 2}))
            return field;
    return NULL;
}

static void quote_value(struct quoting *quoting, const struct answer_field *field, struct assent_bytes value)
{
    /* The members of a batch have their quotes already. */
    if (field == NULL || value.size == 0 || value.base[0] == '"' || bytes_equal(value, bytes_of("null")))
        return;
    struct json_cursor cursor = {(const char *)value.base, (const char *)value.base + value.size};
    const enum answer_kind kind = field->kind;
    const bool is_integer = kind == ANSWER_UINT || kind == ANSWER_INT || kind == ANSWER_TIME;
    if (kind == ANSWER_LARGE || (is_integer && quoting->quotes_all)) {
        copy_until(quoting, cursor.at);
        text_char(&quoting->out, '"');
        copy_until(quoting, cursor.end);
        text_char(&quoting->out, '"');
    } else if (kind == ANSWER_OBJECT || kind == ANSWER_OBJECTS || kind == ANSWER_COUNTS) {
        const struct answer_field element = {.kind = kind == ANSWER_COUNTS ? ANSWER_UINT : ANSWER_OBJECT,
                                             .object = field->object};
        struct assent_bytes key, member;
        json_enter(&cursor);
        while (json_next(&cursor, kind != ANSWER_OBJECTS, &key, &member))
            quote_value(quoting, kind == ANSWER_OBJECT ? find_field(field->object, key) : &element, member);
    }
}

static bool has_large_field(const struct answer *shape)
{
    for (const struct answer_field *field = shape->fields; field->name != NULL; field++)
        if (field->kind == ANSWER_LARGE)
            return true;
    return false;
}

void integers_quote_response(struct text *body, const struct route *route, bool quotes_all)
{
    const struct answer_field data[] = {
        {.name = "data", .kind = ANSWER_OBJECT, .object = route_answer(route)},
        {.name = "timestamp", .kind = ANSWER_INT},
        {.name = NULL}};
    const struct answer envelope = {.fields = data};
    const struct answer_field enveloped = {.kind = ANSWER_OBJECT, .object = &envelope};
    if (route_answer(route) == NULL || body->size == 0 ||
        (!quotes_all && !has_large_field(route_answer(route))))
        return;
    /* The command has taken effect, so the quotes may exceed the limit of a response.  They cannot double
     * its size. */
    struct quoting quoting = {.copied = body->base, .quotes_all = quotes_all};
    text_init(&quoting.out, 2 * body->size);
    quote_value(&quoting, route->kind == ROUTE_PLAIN ? data : &enveloped,
                (struct assent_bytes){(const uint8_t *)body->base, body->size});
    copy_until(&quoting, body->base + body->size);
    assert(!quoting.out.overflow);
    quoting.out.max = body->max;
    text_close(body);
    *body = quoting.out;
}
