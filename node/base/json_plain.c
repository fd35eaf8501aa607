/* A reader of plain JSON by recursive descent.  It may refuse what it likes, but what it takes jansson takes
 * too and reads in the same way: the fuzzer fuzz_json_plain compares them. */
#include "node/base/json_plain.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "assent/limits.h"
#include "common/codec/text.h"
#include "common/words.h"

#define FLAGS            (JSON_DECODE_ANY | JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL)
#define WHOLE_DIGITS_MAX 18 /* they fit into 64 bits */
#define REAL_DIGITS_MAX  15 /* digits and power of ten are exact, so their quotient is the nearest number */

struct reader {
    const char *at, *end;
    size_t flags;
    uint32_t depth;
    char unescaped[8192]; /* the newest string that had escapes */
};

static json_t *read_value(struct reader *r);

static void skip_space(struct reader *r)
{
    while (r->at < r->end && (*r->at == ' ' || *r->at == '\t' || *r->at == '\n' || *r->at == '\r'))
        r->at++;
}

static bool take(struct reader *r, char c)
{
    if (r->at == r->end || *r->at != c)
        return false;
    r->at++;
    return true;
}

/* The character that a backslash and `c` stand for; 0: it needs more than them. */
static char unescape(char c)
{
    static const char pairs[] = "\"\"\\\\n\nt\tr\r//b\bf\f";
    for (const char *pair = pairs; *pair != 0; pair += 2)
        if (*pair == c)
            return pair[1];
    return 0;
}

/* The characters of a string up to a quote, an escape or what may not be there. */
static struct assent_bytes read_run(struct reader *r)
{
    const uint8_t *from = (const uint8_t *)r->at, *at = from, *end = (const uint8_t *)r->end;
    uint8_t all = 0;
    while ((at = word_skip_plain(at, end)) < end && *at >= 0x20 && *at != '"' && *at != '\\')
        all |= *at++;
    const struct assent_bytes run = {from, (size_t)(at - from)};
    r->at = all < 0x80 || text_is_utf8(run) ? (const char *)at : r->end;
    return run;
}

/* After the first quote; `base` NULL: refused.  Borrowed from the text, or until the next string is read. */
static struct assent_bytes read_string(struct reader *r)
{
    struct assent_bytes run = read_run(r);
    size_t size = 0;
    if (take(r, '"'))
        return run;
    while (run.size < sizeof r->unescaped - size) {
        memcpy(r->unescaped + size, run.base, run.size);
        size += run.size;
        if (take(r, '"'))
            return (struct assent_bytes){(const uint8_t *)r->unescaped, size};
        const char c = take(r, '\\') && r->at < r->end ? unescape(*r->at++) : 0;
        if (c == 0)
            break;
        r->unescaped[size++] = c;
        run = read_run(r);
    }
    return (struct assent_bytes){NULL, 0};
}

static bool read_member(struct reader *r, json_t *object)
{
    skip_space(r);
    if (!take(r, '"'))
        return false;
    const struct assent_bytes key = read_string(r);
    skip_space(r);
    if (key.base == NULL || (const char *)key.base == r->unescaped || !take(r, ':'))
        return false;
    const size_t before = json_object_size(object);
    json_t *value = read_value(r);
    return value != NULL &&
           json_object_setn_new_nocheck(object, (const char *)key.base, key.size, value) == 0 &&
           (json_object_size(object) > before || (r->flags & JSON_REJECT_DUPLICATES) == 0);
}

static bool read_element(struct reader *r, json_t *list)
{
    json_t *value = read_value(r);
    return value != NULL && json_array_append_new(list, value) == 0;
}

/* What follows the first bracket of `whole`, which is taken. */
static json_t *read_inside(struct reader *r, json_t *whole, bool (*read_one)(struct reader *, json_t *),
                           char closes)
{
    bool good = whole != NULL;
    skip_space(r);
    if (good && take(r, closes))
        return whole;
    while (good) {
        good = read_one(r, whole);
        skip_space(r);
        if (good && take(r, closes))
            return whole;
        good = good && take(r, ',');
    }
    json_decref(whole);
    return NULL;
}

static uint64_t read_digits(struct reader *r, uint64_t before, int *n)
{
    for (; r->at < r->end && *r->at >= '0' && *r->at <= '9' && *n < WHOLE_DIGITS_MAX; (*n)++)
        before = before * 10 + (uint64_t)(*r->at++ - '0');
    return before;
}

/* What follows it is no part of a number, or refused by who comes next. */
static json_t *read_number(struct reader *r)
{
    static const double powers[REAL_DIGITS_MAX] = {1,   1e1, 1e2,  1e3,  1e4,  1e5,  1e6, 1e7,
                                                   1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14};
    const bool minus = take(r, '-'), zero = r->at < r->end && *r->at == '0';
    int whole = 0;
    uint64_t digits = read_digits(r, 0, &whole);
    if (whole == 0 || (zero && whole > 1))
        return NULL;
    if (!take(r, '.'))
        return json_integer(minus ? -(json_int_t)digits : (json_int_t)digits);
    int all = whole;
    digits = read_digits(r, digits, &all);
    if (all == whole || all > REAL_DIGITS_MAX)
        return NULL;
    const double real = (double)digits / powers[all - whole];
    return json_real(minus ? -real : real);
}

static json_t *read_word(struct reader *r, const char *word, json_t *value)
{
    while (*word != 0 && take(r, *word))
        word++;
    return *word == 0 ? value : NULL;
}

static json_t *read_value(struct reader *r)
{
    struct assent_bytes text;
    json_t *value;
    skip_space(r);
    if (r->at == r->end)
        return NULL;
    switch (*r->at) {
    case '{':
    case '[':
        if (r->depth == ASSENT_NESTING_MAX)
            return NULL;
        r->depth++;
        value = *r->at++ == '{' ? read_inside(r, json_object(), read_member, '}')
                                : read_inside(r, json_array(), read_element, ']');
        r->depth--;
        return value;
    case '"':
        r->at++;
        text = read_string(r);
        return text.base != NULL ? json_stringn_nocheck((const char *)text.base, text.size) : NULL;
    case 't':
        return read_word(r, "true", json_true());
    case 'f':
        return read_word(r, "false", json_false());
    case 'n':
        return read_word(r, "null", json_null());
    default:
        return read_number(r);
    }
}

json_t *json_plain_load(const char *text, size_t size, size_t flags)
{
    struct reader r;
    r.at = text;
    r.end = text + size;
    r.flags = flags;
    r.depth = 0;
    skip_space(&r);
    if ((flags & ~(size_t)FLAGS) != 0 || r.at == r.end || (*r.at != '{' && *r.at != '['))
        return NULL;
    json_t *value = read_value(&r);
    skip_space(&r);
    if (r.at == r.end)
        return value;
    json_decref(value);
    return NULL;
}
