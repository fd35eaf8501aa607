/* Reads and validates declarations of parameters, and compares decimal numbers digit by digit. */
#include "common/codec/parameters.h"

#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"

/* ---- numbers ---- */

struct decimal {
    int sign;                            /* 0: the number is zero */
    struct assent_bytes whole, fraction; /* without leading and trailing zeros, respectively */
};

static struct decimal split_decimal(struct assent_bytes text)
{
    const bool negative = text.base[0] == '-';
    const uint8_t *at = text.base + negative, *end = text.base + text.size;
    const uint8_t *point = memchr(at, '.', (size_t)(end - at)), *fraction = point != NULL ? point + 1 : end;
    point = point != NULL ? point : end;
    while (at < point && *at == '0')
        at++;
    while (end > fraction && end[-1] == '0')
        end--;
    struct decimal d = {negative ? -1 : 1, {at, (size_t)(point - at)}, {fraction, (size_t)(end - fraction)}};
    if (d.whole.size == 0 && d.fraction.size == 0)
        d.sign = 0;
    return d;
}

static int compare_digits(struct assent_bytes a, struct assent_bytes b)
{
    int order = memcmp(a.base, b.base, a.size < b.size ? a.size : b.size);
    return order != 0 ? (order > 0) - (order < 0) : (a.size > b.size) - (a.size < b.size);
}

int parameter_compare_numbers(struct assent_bytes a, struct assent_bytes b)
{
    const struct decimal x = split_decimal(a), y = split_decimal(b);
    if (x.sign != y.sign)
        return x.sign - y.sign;
    if (x.whole.size != y.whole.size)
        return x.whole.size > y.whole.size ? x.sign : -x.sign;
    int order = compare_digits(x.whole, y.whole);
    return x.sign * (order != 0 ? order : compare_digits(x.fraction, y.fraction));
}

/* ---- declarations ---- */

static enum parameter_type read_type(struct assent_bytes word)
{
    const char *at = PARAMETER_TYPES;
    enum parameter_type type = PARAMETER_INTEGER;
    for (; type < PARAMETER_TYPE_NR; type++) {
        size_t size = strcspn(at, " ");
        if (bytes_equal(word, (struct assent_bytes){(const uint8_t *)at, size}))
            break;
        at += size + (at[size] == ' ');
    }
    return type;
}

static struct assent_bytes read_bound(const struct codec_node *node)
{
    struct assent_bytes text = bytes_trimmed(codec_as_bytes(node));
    return bytes_equal(text, bytes_of("null")) ? (struct assent_bytes){NULL, 0} : text;
}

static uint64_t read_count(const struct codec_node *node, uint64_t absent)
{
    return codec_kind(node) == CODEC_UINT ? codec_as_uint(node) : absent;
}

struct parameter parameter_read(const struct codec_node *node)
{
    return (struct parameter){.name = codec_as_bytes(codec_at(node, PARAMETER_NAME)),
                              .type = read_type(codec_as_bytes(codec_at(node, PARAMETER_TYPE))),
                              .minimum = read_bound(codec_at(node, PARAMETER_MINIMUM)),
                              .maximum = read_bound(codec_at(node, PARAMETER_MAXIMUM)),
                              .scale = read_count(codec_at(node, PARAMETER_SCALE), UINT64_MAX),
                              .min_length = read_count(codec_at(node, PARAMETER_MIN_LENGTH), 0),
                              .max_length = read_count(codec_at(node, PARAMETER_MAX_LENGTH), UINT64_MAX),
                              .optional = codec_as_bool(codec_at(node, PARAMETER_OPTIONAL))};
}

/* `json` is valid JSON, or empty. */
static bool is_plain_number(struct assent_bytes json)
{
    for (size_t i = 0; i < json.size; i++)
        if ((json.base[i] < '0' || json.base[i] > '9') && json.base[i] != '-' && json.base[i] != '.')
            return false;
    return true;
}

/* NULL: there is none. */
static const char *find_error(const struct parameter *p)
{
    if (p->type == PARAMETER_TYPE_NR)
        return "type must be integer, number, string, boolean, object or array";
    if (p->type != PARAMETER_INTEGER && p->type != PARAMETER_NUMBER && p->minimum.size + p->maximum.size > 0)
        return "minimum and maximum apply to the types integer and number";
    if (!is_plain_number(p->minimum) || !is_plain_number(p->maximum))
        return "minimum and maximum must be numbers without an exponent";
    if (p->minimum.size > 0 && p->maximum.size > 0 && parameter_compare_numbers(p->minimum, p->maximum) > 0)
        return "minimum is greater than maximum";
    if (p->type != PARAMETER_NUMBER && p->scale != UINT64_MAX)
        return "scale applies to the type number";
    if (p->type != PARAMETER_STRING && p->type != PARAMETER_ARRAY &&
        (p->min_length != 0 || p->max_length != UINT64_MAX))
        return "minLength and maxLength apply to the types string and array";
    return p->min_length > p->max_length ? "minLength is greater than maxLength" : NULL;
}

bool parameters_validate(const struct codec_node *list, char *why, size_t why_size)
{
    for (uint32_t i = 0; i < codec_size(list); i++) {
        const struct parameter p = parameter_read(codec_at(list, i));
        const char *error = find_error(&p);
        for (uint32_t k = 0; k < i && error == NULL; k++)
            if (bytes_equal(p.name, codec_as_bytes(codec_at(codec_at(list, k), PARAMETER_NAME))))
                error = "the name is declared twice";
        if (error != NULL) {
            snprintf(why, why_size, "parameters[%u]: %s", i, error);
            return false;
        }
    }
    return true;
}
