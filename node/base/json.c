/* JSON text: written directly into a bounded buffer, and cut into raw pieces without
 * being changed. */
#include "node/base/json.h"

#include <assert.h>
#include <jansson.h>
#include <nettle/base16.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/utf8.h"

/* ---- a bounded buffer ---- */

void text_init(struct text *t, size_t max)
{
    *t = (struct text){.max = max};
}

void text_close(struct text *t)
{
    free(t->base);
    *t = (struct text){.max = t->max};
}

void text_reset(struct text *t)
{
    t->size = 0;
    t->overflow = false;
}

static bool grow_text(struct text *t, size_t size)
{
    if (size > t->max - t->size) {
        t->overflow = true;
        return false;
    }
    size_t capacity = t->capacity ? t->capacity : 256;
    while (capacity < t->size + size)
        capacity *= 2;
    if (capacity > t->max)
        capacity = t->max;
    char *base = realloc(t->base, capacity);
    if (base == NULL) {
        t->overflow = true;
        return false;
    }
    t->base = base;
    t->capacity = capacity;
    return true;
}

/* Room for `size` more bytes, or overflow. */
static inline bool text_reserve(struct text *t, size_t size)
{
    return !t->overflow && (size <= t->capacity - t->size || grow_text(t, size));
}

void text_put(struct text *t, const char *bytes, size_t size)
{
    if (size == 0 || !text_reserve(t, size))
        return;
    memcpy(t->base + t->size, bytes, size);
    t->size += size;
}

void text_cstr(struct text *t, const char *s)
{
    text_put(t, s, strlen(s));
}

void text_char(struct text *t, char c)
{
    if (text_reserve(t, 1))
        t->base[t->size++] = c;
}

void text_uint(struct text *t, uint64_t v)
{
    char digits[20];
    size_t at = sizeof digits;
    do {
        digits[--at] = (char)('0' + v % 10);
        v /= 10;
    } while (v > 0);
    text_put(t, digits + at, sizeof digits - at);
}

void text_int(struct text *t, int64_t v)
{
    if (v < 0) {
        text_char(t, '-');
        text_uint(t, 0 - (uint64_t)v);
    } else {
        text_uint(t, (uint64_t)v);
    }
}

void text_printf(struct text *t, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char small[256];
    va_list again;
    va_copy(again, args);
    int n = vsnprintf(small, sizeof small, format, args);
    va_end(args);
    assert(n >= 0);
    if ((size_t)n < sizeof small) {
        text_put(t, small, (size_t)n);
    } else if (text_reserve(t, (size_t)n + 1)) { /* vsnprintf wants room for its terminator too */
        vsnprintf(t->base + t->size, (size_t)n + 1, format, again);
        t->size += (size_t)n;
    }
    va_end(again);
}

void text_hex(struct text *t, const void *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        char digits[2];
        base16_encode_single(digits, ((const uint8_t *)bytes)[i]);
        text_put(t, digits, sizeof digits);
    }
}

/* ---- writing ---- */

static void json_escape(struct text *t, uint8_t c)
{
    switch (c) {
    case '"':
        text_put(t, "\\\"", 2);
        break;
    case '\\':
        text_put(t, "\\\\", 2);
        break;
    case '\n':
        text_put(t, "\\n", 2);
        break;
    case '\r':
        text_put(t, "\\r", 2);
        break;
    case '\t':
        text_put(t, "\\t", 2);
        break;
    default:
        text_printf(t, "\\u%04x", c);
    }
}

static void quote(struct text *t, struct assent_bytes s, bool visible)
{
    if (s.size > 0 && word_skip_plain(s.base, s.base + s.size) == s.base + s.size &&
        t->capacity - t->size >= s.size + 2 && !t->overflow) { /* as most are */
        t->base[t->size] = t->base[t->size + 1 + s.size] = '"';
        memcpy(t->base + t->size + 1, s.base, s.size);
        t->size += s.size + 2;
        return;
    }
    text_char(t, '"');
    size_t plain = 0, at = 0; /* [plain, at) waits to be copied as it is */
    while (at < s.size && (at = (size_t)(word_skip_plain(s.base + at, s.base + s.size) - s.base)) < s.size) {
        uint8_t c = s.base[at];
        size_t length = utf8_measure_character(s.base + at, s.size - at);
        const uint32_t hidden = visible ? utf8_decode_invisible(s.base + at, length) : 0;
        if (length > 0 && c >= 0x20 && c != '"' && c != '\\' && c != 0x7f && hidden == 0) {
            at += length;
            continue;
        }
        text_put(t, (const char *)s.base + plain, at - plain);
        if (length == 0)
            text_put(t, "\xef\xbf\xbd", 3);
        else if (hidden != 0)
            text_printf(t, "\\u%04x", hidden);
        else
            json_escape(t, c);
        at += length > 0 ? length : 1;
        plain = at;
    }
    if (at > plain)
        text_put(t, (const char *)s.base + plain, at - plain);
    text_char(t, '"');
}

void json_quote(struct text *t, struct assent_bytes s)
{
    quote(t, s, false);
}

void json_quote_visible(struct text *t, struct assent_bytes s)
{
    quote(t, s, true);
}

bool json_is_visible(struct assent_bytes s)
{
    for (size_t at = 0, length; at < s.size; at += length) {
        length = utf8_measure_character(s.base + at, s.size - at);
        if (length == 0 || s.base[at] < 0x20 || s.base[at] == 0x7f ||
            utf8_decode_invisible(s.base + at, length) != 0)
            return false;
    }
    return true;
}

void json_quote_cstr(struct text *t, const char *s)
{
    json_quote(t, bytes_of(s));
}

static void json_hex(struct text *t, struct assent_bytes bytes)
{
    text_char(t, '"');
    text_hex(t, bytes.base, bytes.size);
    text_char(t, '"');
}

/* The depth is bounded by the decoder: codec_parse() refuses more than ASSENT_NESTING_MAX. */
void json_value(struct text *t, const struct codec_node *n)
{
    switch (codec_kind(n)) {
    case CODEC_BOOL:
        text_cstr(t, codec_as_bool(n) ? "true" : "false");
        return;
    case CODEC_UINT:
        text_uint(t, codec_as_uint(n));
        return;
    case CODEC_INT:
        text_int(t, codec_as_int(n));
        return;
    case CODEC_TEXT:
        json_quote(t, codec_as_bytes(n));
        return;
    case CODEC_JSON:
        text_put(t, (const char *)codec_as_bytes(n).base, codec_as_bytes(n).size);
        return;
    case CODEC_BIN:
        json_hex(t, codec_as_bytes(n));
        return;
    case CODEC_LIST:
        text_char(t, '[');
        for (uint32_t i = 0; i < codec_size(n); i++) {
            if (i > 0)
                text_char(t, ',');
            json_value(t, codec_at(n, i));
        }
        text_char(t, ']');
        return;
    case CODEC_MAP:
        text_char(t, '{');
        for (uint32_t i = 0; i < codec_size(n); i++) {
            if (i > 0)
                text_char(t, ',');
            json_quote(t, codec_as_bytes(codec_key_at(n, i)));
            text_char(t, ':');
            json_value(t, codec_value_at(n, i));
        }
        text_char(t, '}');
        return;
    case CODEC_NIL:
    case CODEC_OTHER:
        break;
    }
    text_cstr(t, "null");
}

/* ---- raw pieces ---- */

static bool compact(struct text *out, struct assent_bytes raw, uint32_t depth_max)
{
    struct json_cursor c = {(const char *)raw.base, (const char *)raw.base + raw.size};
    uint32_t depth = 0;
    const char *start = c.at; /* of what waits to be copied */
    while (c.at < c.end) {
        const char ch = *c.at;
        if (ch == '"') {
            json_skip_string(&c);
        } else if (json_is_space(ch)) {
            text_put(out, start, (size_t)(c.at - start));
            start = ++c.at;
        } else {
            if ((ch == '{' || ch == '[') && ++depth > depth_max)
                return false;
            depth -= ch == '}' || ch == ']';
            c.at++;
        }
    }
    text_put(out, start, (size_t)(c.at - start));
    return true;
}

bool json_compact(struct text *out, struct assent_bytes raw)
{
    return compact(out, raw, ASSENT_NESTING_MAX);
}

void json_put_unmarked(struct text *out, struct assent_bytes raw)
{
    struct text value;
    text_init(&value, out->max);
    (void)compact(&value, raw, UINT32_MAX);
    /* The mark can stand only inside a string, where an escaped hyphen means the same. */
    for (size_t at = 0; at < value.size;) {
        const char *from = value.base + at;
        const char *mark = memmem(from, value.size - at, SEALED_MARK, sizeof(SEALED_MARK) - 1);
        const size_t plain =
            mark != NULL ? (size_t)(mark - from) + strcspn(SEALED_MARK, "-") : value.size - at;
        text_put(out, from, plain);
        if (mark != NULL)
            text_cstr(out, "\\u002d");
        at += plain + 1;
    }
    out->overflow |= value.overflow;
    text_close(&value);
}

bool json_valid(struct assent_bytes raw)
{
    json_error_t error;
    json_t *value = json_loadb((const char *)raw.base, raw.size,
                               JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    if (value == NULL)
        return false;
    json_decref(value);
    struct text scratch;
    text_init(&scratch, raw.size + 1);
    bool shallow = json_compact(&scratch, raw);
    text_close(&scratch);
    return shallow;
}

struct json_census json_take_census(struct assent_bytes raw)
{
    struct json_census census = {.values = 1, .compact_bytes = raw.size};
    struct json_cursor c = {(const char *)raw.base, (const char *)raw.base + raw.size};
    while (c.at < c.end) {
        if (*c.at == '"') {
            json_skip_string(&c);
            continue;
        }
        const char ch = *c.at++;
        census.containers += ch == '{' || ch == '[';
        census.values += ch == '{' || ch == '[' || ch == ',';
        census.compact_bytes -= json_is_space(ch);
    }
    return census;
}

bool json_is_too_complex(struct assent_bytes raw)
{
    enum { CONTAINERS_MAX = 10 * ASSENT_BRANCHES_MAX, VALUES_MAX = 100 * ASSENT_BRANCHES_MAX };
    if (raw.size <= CONTAINERS_MAX)
        return false;
    const struct json_census census = json_take_census(raw);
    return census.containers > CONTAINERS_MAX || census.values > VALUES_MAX;
}
