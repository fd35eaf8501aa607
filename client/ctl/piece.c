/* JSON text cut into pieces. */
#include "client/ctl/piece.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

static void skip(struct piece *rest, size_t n)
{
    rest->at += n;
    rest->size -= n;
}

static void skip_space(struct piece *rest)
{
    while (rest->size > 0 && is_space(*rest->at))
        skip(rest, 1);
}

/* Bytes of the string at the beginning, with both quotes. */
static size_t string_size(struct piece rest)
{
    size_t n = 1;
    while (n < rest.size && rest.at[n] != '"')
        n += rest.at[n] == '\\' ? 2 : 1;
    return n < rest.size ? n + 1 : rest.size;
}

/* Bytes of the value at the beginning. */
static size_t value_size(struct piece rest)
{
    size_t depth = 0, n = 0;
    while (n < rest.size) {
        char c = rest.at[n];
        bool closes = c == '}' || c == ']';
        if (depth == 0 && (closes || c == ',' || c == ':' || is_space(c)))
            return n;
        if (c == '"')
            n += string_size((struct piece){rest.at + n, rest.size - n});
        else
            n++;
        if (c == '{' || c == '[')
            depth++;
        else if (closes)
            depth--;
        if (depth == 0 && (closes || c == '"'))
            return n;
    }
    return n;
}

static struct piece cut(struct piece *rest)
{
    skip_space(rest);
    struct piece v = {rest->at, value_size(*rest)};
    skip(rest, v.size);
    skip_space(rest);
    return v;
}

struct piece piece_of(const char *text, size_t size)
{
    struct piece rest = {text, size};
    return cut(&rest);
}

bool piece_is(struct piece v, char first)
{
    return v.size > 0 && *v.at == first;
}

struct piece piece_enter(struct piece v)
{
    return piece_is(v, '{') || piece_is(v, '[') ? (struct piece){v.at + 1, v.size - 1}
                                                : (struct piece){NULL, 0};
}

bool piece_next(struct piece *rest, struct piece *key, struct piece *value)
{
    skip_space(rest);
    if (piece_is(*rest, ','))
        skip(rest, 1);
    *key = (struct piece){NULL, 0};
    *value = cut(rest);
    if (piece_is(*rest, ':')) {
        skip(rest, 1);
        *key = *value;
        *value = cut(rest);
    }
    return value->size > 0;
}

struct piece piece_member(struct piece object, const char *name)
{
    struct piece rest = piece_enter(object), key, value;
    size_t size = strlen(name);
    while (piece_next(&rest, &key, &value))
        if (key.size == size + 2 && memcmp(key.at + 1, name, size) == 0)
            return value;
    return (struct piece){NULL, 0};
}

char *piece_text(struct piece v, size_t *size)
{
    json_t *string = NULL;
    const char *bytes = v.at;
    *size = v.size;
    if (piece_is(v, '"') && memchr(v.at, '\\', v.size) != NULL) {
        string = json_loadb(v.at, v.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
        if (string != NULL) { /* half of a surrogate pair is no text: it stays escaped */
            bytes = json_string_value(string);
            *size = json_string_length(string);
        }
    }
    if (string == NULL && piece_is(v, '"') && v.size > 1) {
        bytes++;
        *size -= 2;
    }
    char *text = malloc(*size + 1);
    if (text == NULL)
        abort();
    if (*size > 0)
        memcpy(text, bytes, *size);
    text[*size] = '\0';
    json_decref(string);
    return text;
}
