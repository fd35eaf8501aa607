/* Reads members of a JSON object without turning numbers into doubles. */
#include "node/databases/payload.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "node/base/json.h"

/* Zeros that an exponent may stand for. */
#define EXPONENT_MAX 400

/* Decode a JSON string.  NULL: it has a zero byte, which no database takes, or there is no
 * memory. */
static char *string_decode(struct assent_bytes raw, size_t *size)
{
    json_error_t error;
    json_t *value = json_loadb((const char *)raw.base, raw.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    char *text = NULL;
    if (json_is_string(value) && strlen(json_string_value(value)) == json_string_length(value)) {
        *size = json_string_length(value);
        text = strdup(json_string_value(value));
    }
    json_decref(value);
    return text;
}

bool payload_key_is(struct assent_bytes key, struct assent_bytes name)
{
    if (key.size < 2)
        return false;
    if (memchr(key.base, '\\', key.size) == NULL)
        return bytes_equal((struct assent_bytes){key.base + 1, key.size - 2}, name);
    size_t size = 0;
    char *text = string_decode(key, &size);
    bool same = text != NULL && bytes_equal((struct assent_bytes){(const uint8_t *)text, size}, name);
    free(text);
    return same;
}

/* The raw value of the last member of this name, as JSON's readers take it.  False: there is
 * none. */
static bool member(struct assent_bytes payload, struct assent_bytes name, struct assent_bytes *value)
{
    struct json_cursor c = {(const char *)payload.base, (const char *)payload.base + payload.size};
    struct assent_bytes key, next;
    bool found = false;
    while (c.at < c.end && strchr(" \t\r\n", *c.at) != NULL)
        c.at++;
    if (c.at == c.end || *c.at != '{')
        return false;
    json_enter(&c);
    while (json_next(&c, true, &key, &next))
        if (payload_key_is(key, name)) {
            *value = next;
            found = true;
        }
    return found;
}

/* ---- numbers ---- */

/* `digits` with the point behind the first `point` of them, which may lie outside. */
static void digits_put(struct text *out, const char *digits, long n, long point)
{
    long from = 0;
    while (from < n - 1 && from < point - 1 && digits[from] == '0') /* 0.5e1 is 5, not 05 */
        from++;
    if (point <= 0)
        text_char(out, '0');
    for (long i = from; i < point; i++)
        text_char(out, i < n ? digits[i] : '0');
    if (point >= n)
        return;
    text_char(out, '.');
    for (long i = point; i < n; i++)
        text_char(out, i >= 0 ? digits[i] : '0');
}

/* Write a JSON number without exponent.  False: that would be too long. */
static bool number_put(struct text *out, struct assent_bytes raw)
{
    const char *s = (const char *)raw.base, *end = s + raw.size;
    const char *e = s;
    while (e < end && *e != 'e' && *e != 'E')
        e++;
    if (e == end) {
        text_put(out, s, raw.size);
        return true;
    }
    char exponent_text[8], *digits = malloc(raw.size);
    size_t exponent_size = (size_t)(end - e - 1);
    if (digits == NULL || exponent_size >= sizeof exponent_text) {
        free(digits);
        return false;
    }
    memcpy(exponent_text, e + 1, exponent_size);
    exponent_text[exponent_size] = 0;
    long exponent = strtol(exponent_text, NULL, 10), n = 0, point = -1;
    if (*s == '-')
        text_char(out, *s++);
    for (; s < e; s++)
        if (*s == '.')
            point = n;
        else
            digits[n++] = *s;
    bool fits = exponent >= -EXPONENT_MAX && exponent <= EXPONENT_MAX;
    if (fits)
        digits_put(out, digits, n, (point < 0 ? n : point) + exponent);
    free(digits);
    return fits;
}

/* ---- values ---- */

static bool is_number(struct assent_bytes raw)
{
    return raw.size > 0 && (raw.base[0] == '-' || (raw.base[0] >= '0' && raw.base[0] <= '9'));
}

bool payload_decode(struct assent_bytes raw, struct conn_value *out)
{
    struct text text;
    size_t size = raw.size;
    char *base = NULL;
    if (raw.base[0] == '"') {
        out->type = CONN_TEXT;
        base = string_decode(raw, &size);
    } else if (is_number(raw)) {
        out->type = CONN_NUMBER;
        text_init(&text, raw.size + EXPONENT_MAX + 8);
        if (number_put(&text, raw) && !text.overflow) {
            size = text.size;
            base = strndup(text.base, size);
        }
        text_close(&text);
    } else {
        out->type = raw.base[0] == 't' || raw.base[0] == 'f' ? CONN_BOOLEAN : CONN_TEXT;
        base = strndup((const char *)raw.base, size);
    }
    out->text = (struct assent_bytes){(const uint8_t *)base, size};
    return base != NULL;
}

bool payload_value(struct assent_bytes payload, struct assent_bytes name, struct conn_value *out,
                   char error[CONN_ERROR_BYTES_MAX])
{
    struct assent_bytes raw;
    *out = (struct conn_value){.type = CONN_NULL};
    bool found = member(payload, name, &raw);
    if (found && !text_is_json(raw)) { /* a payload may be any text, and joined.c puts numbers into SQL */
        snprintf(error, CONN_ERROR_BYTES_MAX, "the payload's member \"%.*s\" is not valid JSON",
                 (int)name.size, (const char *)name.base);
        return false;
    }
    if (!found) {
        snprintf(error, CONN_ERROR_BYTES_MAX, "the payload has no member \"%.*s\"", (int)name.size,
                 (const char *)name.base);
        return false;
    }
    if (raw.base[0] == 'n' || payload_decode(raw, out))
        return true;
    snprintf(error, CONN_ERROR_BYTES_MAX, "the payload's member \"%.*s\" %s", (int)name.size,
             (const char *)name.base,
             out->type == CONN_NUMBER ? "is too large a number" : "is no text that a database takes");
    return false;
}

void payload_free(struct conn_value *value)
{
    free((void *)value->text.base);
    value->text = (struct assent_bytes){NULL, 0};
}

void payload_text(struct assent_bytes payload, const char *name, char *out, size_t size)
{
    char error[CONN_ERROR_BYTES_MAX];
    struct conn_value value;
    *out = 0;
    if (!payload_value(payload, bytes_of(name), &value, error))
        return;
    if (value.text.size < size && value.text.base != NULL)
        snprintf(out, size, "%s", (const char *)value.text.base);
    payload_free(&value);
}
