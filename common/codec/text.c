/* Checks of text: UTF-8, control characters, and a JSON recogniser that neither recurses
 * nor allocates. */
#include "common/codec/text.h"

#include <string.h>

#include "assent/limits.h"
#include "common/hex.h"
#include "common/utf8.h"
#include "common/words.h"

/* ---- text */

bool text_is_utf8(struct assent_bytes v)
{
    size_t i = 0;
    while (i < v.size) {
        const uint64_t x = v.size - i >= 8 ? word_load(v.base + i) : 0;
        if (((x & WORD_OF(0x80)) | word_mark_below(x, 1)) == 0) {
            i += 8;
            continue;
        }
        size_t n = utf8_measure_character(v.base + i, v.size - i);
        if (n == 0 || v.base[i] == 0)
            return false;
        i += n;
    }
    return true;
}

bool text_has_below(struct assent_bytes v, uint8_t least)
{
    size_t i = 0;
    for (; v.size - i >= 8; i += 8) {
        uint64_t x = word_load(v.base + i);
        if ((word_mark_below(x, least) | word_mark_below(x ^ WORD_OF(0x7f), 1)) != 0)
            return true;
    }
    for (; i < v.size; i++)
        if (v.base[i] < least || v.base[i] == 0x7f)
            return true;
    return false;
}

bool text_has_control(struct assent_bytes v)
{
    return text_has_below(v, 0x20);
}

bool text_is_name(struct assent_bytes v)
{
    return v.size > 0 && v.size <= ASSENT_NAME_BYTES_MAX && text_is_utf8(v) && !text_has_control(v);
}

struct assent_bytes text_cut(struct assent_bytes v, size_t max)
{
    if (v.size <= max)
        return v;
    while (max > 0 && (v.base[max] & 0xc0) == 0x80)
        max--;
    return (struct assent_bytes){v.base, max};
}

/* Would the character of `size` bytes move a terminal's cursor or reorder the text around it? */
static bool is_unsafe(const uint8_t *p, size_t size)
{
    return (p[0] < 0x20 && p[0] != '\n' && p[0] != '\t') || p[0] == 0x7f ||
           utf8_decode_invisible(p, size) != 0;
}

/* Are the last `left` bytes of a text the beginning of a sequence? */
static bool is_cut_short(const uint8_t *p, size_t left)
{
    const size_t whole = p[0] < 0xc2 || p[0] > 0xf4 ? 0 : p[0] < 0xe0 ? 2 : p[0] < 0xf0 ? 3 : 4;
    for (size_t i = 1; i < left && left < whole; i++)
        if ((p[i] & 0xc0) != 0x80)
            return false;
    return left < whole;
}

size_t text_clean(char *out, size_t size, struct assent_bytes v)
{
    size_t used = 0;
    for (size_t at = 0; at < v.size && !is_cut_short(v.base + at, v.size - at);) {
        const uint8_t *p = v.base + at;
        const size_t n = utf8_measure_character(p, v.size - at);
        const bool replaced = n == 0 || is_unsafe(p, n);
        const size_t written = replaced ? 1 : n;
        at += n > 0 ? n : 1;
        if (p[0] == '\r' && (at == v.size || v.base[at] == '\n'))
            continue;
        if (used + written >= size)
            break;
        memcpy(out + used, replaced ? (const uint8_t *)"?" : p, written);
        used += written;
    }
    while (used > 0 && (out[used - 1] == ' ' || out[used - 1] == '\n' || out[used - 1] == '\t'))
        used--;
    out[used] = 0;
    return used;
}

/* ---- JSON */

struct scan {
    const uint8_t *p, *end;
};

static void skip_space(struct scan *s)
{
    while (s->p < s->end && (*s->p == ' ' || *s->p == '\t' || *s->p == '\n' || *s->p == '\r'))
        s->p++;
}

static bool take(struct scan *s, char c)
{
    if (s->p == s->end || *s->p != (uint8_t)c)
        return false;
    s->p++;
    return true;
}

static bool digits(struct scan *s)
{
    const uint8_t *start = s->p;
    while (s->p < s->end && *s->p >= '0' && *s->p <= '9')
        s->p++;
    return s->p > start;
}

static bool scan_number(struct scan *s)
{
    take(s, '-');
    if (!take(s, '0') && !digits(s))
        return false;
    if (take(s, '.') && !digits(s))
        return false;
    if (take(s, 'e') || take(s, 'E')) {
        if (!take(s, '+'))
            take(s, '-');
        return digits(s);
    }
    return true;
}

static bool scan_escape(struct scan *s)
{
    if (s->p == s->end)
        return false;
    uint8_t b = *s->p++;
    if (b != 'u')
        return b != 0 && strchr("\"\\/bfnrt", b) != NULL;
    if (s->end - s->p < 4)
        return false;
    for (int i = 0; i < 4; i++)
        if (hex_decode_digit(*s->p++) < 0)
            return false;
    return true;
}

static bool scan_string(struct scan *s)
{
    if (!take(s, '"'))
        return false;
    while ((s->p = word_skip_plain(s->p, s->end)) < s->end) {
        uint8_t b = *s->p;
        if (b < 0x20)
            return false;
        if (b < 0x80) {
            s->p++;
            if (b == '"')
                return true;
            if (b == '\\' && !scan_escape(s))
                return false;
            continue;
        }
        size_t n = utf8_measure_character(s->p, (size_t)(s->end - s->p));
        if (n == 0)
            return false;
        s->p += n;
    }
    return false;
}

static bool scan_word(struct scan *s, const char *word)
{
    size_t n = strlen(word);
    if ((size_t)(s->end - s->p) < n || memcmp(s->p, word, n) != 0)
        return false;
    s->p += n;
    return true;
}

static bool scan_scalar(struct scan *s)
{
    if (s->p == s->end)
        return false;
    switch (*s->p) {
    case '"':
        return scan_string(s);
    case 't':
        return scan_word(s, "true");
    case 'f':
        return scan_word(s, "false");
    case 'n':
        return scan_word(s, "null");
    default:
        return scan_number(s);
    }
}

/* `"key" :` before a value of an object. */
static bool scan_key(struct scan *s)
{
    skip_space(s);
    if (!scan_string(s))
        return false;
    skip_space(s);
    return take(s, ':');
}

/* `close` gets what ends each open container. */
static bool scan_json(struct assent_bytes v, char *close, uint32_t depth_max)
{
    struct scan s = {v.base, v.base + v.size};
    uint32_t depth = 0;
    if (v.size == 0)
        return false;
    for (;;) { /* one value per turn */
        skip_space(&s);
        char ends = take(&s, '{') ? '}' : take(&s, '[') ? ']' : 0;
        if (ends == 0) {
            if (!scan_scalar(&s))
                return false;
        } else {
            if (depth == depth_max)
                return false;
            skip_space(&s);
            if (!take(&s, ends)) {
                close[depth++] = ends;
                if (ends == '}' && !scan_key(&s))
                    return false;
                continue;
            }
        }
        for (skip_space(&s); depth > 0 && take(&s, close[depth - 1]); skip_space(&s))
            depth--;
        if (depth == 0)
            return s.p == s.end;
        if (!take(&s, ',') || (close[depth - 1] == '}' && !scan_key(&s)))
            return false;
    }
}

bool text_is_json(struct assent_bytes v)
{
    char close[ASSENT_NESTING_MAX];
    return scan_json(v, close, sizeof close);
}

bool text_is_deep_json(struct assent_bytes v)
{
    char close[32 * 1024];
    return scan_json(v, close, sizeof close);
}
