/* Checks businessData in one pass.  Undeclared and repeated members are refused, because participants' JSON
 * parsers differ in which of "amount", a second "amount" and "Amount" they take. */
#include "node/leader/checks/business_check.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/codec/parameters.h"
#include "common/codec/text.h"
#include "node/base/json.h"
#include "node/databases/payload.h"
#include "node/replica/context.h"
#include "node/seal/seal.h"
#include "statemachine/statemachine.h"

static_assert(PARAMETERS_MAX <= 64, "one bit for each parameter that was seen");

struct check {
    struct parameter parameter; /* that is being checked */
    char *why;
    size_t why_size;
};

__attribute__((format(printf, 2, 3))) static bool refuse_value(const struct check *c, const char *format, ...)
{
    char rule[PARAMETER_BOUND_BYTES_MAX + 40];
    va_list args;
    va_start(args, format);
    vsnprintf(rule, sizeof rule, format, args);
    va_end(args);
    snprintf(c->why, c->why_size, "businessData.%.*s %s", (int)c->parameter.name.size,
             (const char *)c->parameter.name.base, rule);
    return false;
}

/* ---- one value ---- */

static enum parameter_type type_of(struct assent_bytes raw)
{
    switch (raw.base[0]) {
    case '"':
        return PARAMETER_STRING;
    case '{':
        return PARAMETER_OBJECT;
    case '[':
        return PARAMETER_ARRAY;
    case 't':
    case 'f':
        return PARAMETER_BOOLEAN;
    case 'n':
        return PARAMETER_TYPE_NR;
    default:
        for (size_t i = 0; i < raw.size; i++)
            if (raw.base[i] == '.' || raw.base[i] == 'e' || raw.base[i] == 'E')
                return PARAMETER_NUMBER;
        return PARAMETER_INTEGER;
    }
}

/* `number` has no exponent. */
static bool check_number(const struct check *c, struct assent_bytes number)
{
    const struct parameter *p = &c->parameter;
    const uint8_t *point = memchr(number.base, '.', number.size);
    size_t scale = point != NULL ? (size_t)(number.base + number.size - point - 1) : 0;
    while (scale > 0 && point[scale] == '0')
        scale--;
    if (p->minimum.size > 0 && parameter_compare_numbers(number, p->minimum) < 0)
        return refuse_value(c, "must be at least %.*s", (int)p->minimum.size, (const char *)p->minimum.base);
    if (p->maximum.size > 0 && parameter_compare_numbers(number, p->maximum) > 0)
        return refuse_value(c, "must be at most %.*s", (int)p->maximum.size, (const char *)p->maximum.base);
    return scale <= p->scale ||
           refuse_value(c, "must have at most %llu decimal places", (unsigned long long)p->scale);
}

static bool check_length(const struct check *c, uint64_t length)
{
    const struct parameter *p = &c->parameter;
    if (length < p->min_length)
        return refuse_value(c, "must have a length of at least %llu", (unsigned long long)p->min_length);
    return length <= p->max_length ||
           refuse_value(c, "must have a length of at most %llu", (unsigned long long)p->max_length);
}

static uint64_t count_characters(struct assent_bytes utf8)
{
    uint64_t n = 0;
    for (size_t i = 0; i < utf8.size; i++)
        n += (utf8.base[i] & 0xc0) != 0x80;
    return n;
}

static uint64_t count_elements(struct assent_bytes array)
{
    struct json_cursor cursor = {(const char *)array.base, (const char *)array.base + array.size};
    struct assent_bytes element;
    uint64_t n = 0;
    json_enter(&cursor);
    while (json_next(&cursor, false, NULL, &element))
        n++;
    return n;
}

static bool check_value(const struct check *c, struct assent_bytes raw)
{
    static const char *const names[PARAMETER_TYPE_NR] = {"an integer", "a number",  "a string",
                                                         "a boolean",  "an object", "an array"};
    const enum parameter_type declared = c->parameter.type, type = type_of(raw);
    struct conn_value value;
    if (type == PARAMETER_TYPE_NR && c->parameter.optional)
        return true;
    if (type != declared && (type != PARAMETER_INTEGER || declared != PARAMETER_NUMBER))
        return refuse_value(c, "must be %s", names[declared]);
    if (type == PARAMETER_ARRAY)
        return check_length(c, count_elements(raw));
    if (type == PARAMETER_BOOLEAN || type == PARAMETER_OBJECT)
        return true;
    if (!payload_decode(raw, &value))
        return refuse_value(c, "%s",
                            type == PARAMETER_STRING ? "must be Unicode text without NUL"
                                                     : "has too large an exponent");
    bool valid = type == PARAMETER_STRING ? check_length(c, count_characters(value.text))
                                          : check_number(c, value.text);
    payload_free(&value);
    return valid;
}

/* ---- the object ---- */

/* The position of the parameter that the raw `key` names; the size of the list if there is none. */
static uint32_t find_parameter(const struct codec_node *parameters, struct assent_bytes key)
{
    uint32_t i = 0;
    while (i < codec_size(parameters) &&
           (key.size > 6 * ASSENT_NAME_BYTES_MAX + 2 || /* longer than a name with every byte escaped */
            !payload_key_is(key, codec_as_bytes(codec_at(codec_at(parameters, i), PARAMETER_NAME)))))
        i++;
    return i;
}

bool business_check_data(const struct codec_node *parameters, struct assent_bytes data, bool secret,
                         char *why, size_t why_size)
{
    struct check c = {.why = why, .why_size = why_size};
    struct assent_bytes key, raw;
    uint64_t seen = 0;
    data = data.size > 0 ? bytes_trimmed(data) : bytes_of("{}");
    if (!text_is_json(data) || data.base[0] != '{') {
        snprintf(why, why_size, "businessData must be a JSON object");
        return false;
    }
    struct json_cursor cursor = {(const char *)data.base, (const char *)data.base + data.size};
    json_enter(&cursor);
    while (json_next(&cursor, true, &key, &raw)) {
        const uint32_t i = find_parameter(parameters, key);
        if (i == codec_size(parameters)) {
            bool shown = !secret && key.size <= ASSENT_NAME_BYTES_MAX && json_is_visible(key);
            snprintf(why, why_size, "businessData has a member that the business type does not declare%s%.*s",
                     shown ? ": " : "", shown ? (int)key.size : 0, (const char *)key.base);
            return false;
        }
        c.parameter = parameter_read(codec_at(parameters, i));
        if ((seen >> i & 1) != 0)
            return refuse_value(&c, "is given twice");
        seen |= UINT64_C(1) << i;
        if (!check_value(&c, raw))
            return false;
    }
    for (uint32_t i = 0; i < codec_size(parameters); i++) {
        c.parameter = parameter_read(codec_at(parameters, i));
        if ((seen >> i & 1) == 0 && !c.parameter.optional)
            return refuse_value(&c, "is missing");
    }
    return true;
}

/* ---- the command ---- */

/* Copy the encoded fields, because decoding has put the namespace in front of names. */
static void write_verdict(struct codec_writer *out, struct assent_bytes bytes, const struct command *command,
                          uint64_t digest, const char *violation)
{
    struct codec_arena arena;
    codec_arena_init(&arena);
    const struct codec_node *args = codec_parse(&arena, command->args_bytes);
    codec_raw(out, (struct assent_bytes){bytes.base, (size_t)(command->args_bytes.base - bytes.base)});
    codec_list(out, BUSINESS_EXECUTE_VIOLATION + 1);
    for (uint32_t i = 0; i < BUSINESS_EXECUTE_CHECKED; i++)
        codec_value(out, codec_at(args, i));
    codec_uint(out, digest);
    codec_cstr(out, violation);
    codec_arena_close(&arena);
}

static int check_execution(const struct codec_node *parameters, const struct seal *seal,
                           struct assent_bytes ns, struct assent_bytes data,
                           char violation[BUSINESS_VIOLATION_BYTES_MAX])
{
    uint8_t *plain = malloc(data.size + 1);
    size_t size = 0;
    uint32_t key;
    if (plain == NULL)
        return ASSENT_NOMEM;
    const enum seal_answer sealed = seal_untext(seal, ns, data, plain, &size, &key);
    const bool readable = sealed == SEAL_IS_NONE || sealed == SEAL_OPENED;
    if (sealed == SEAL_OPENED)
        data = (struct assent_bytes){plain, size};
    if (readable)
        (void)business_check_data(parameters, data, sealed == SEAL_OPENED, violation,
                                  BUSINESS_VIOLATION_BYTES_MAX);
    free(plain);
    return readable ? ASSENT_OK : ASSENT_BUSY;
}

static int add_verdict(struct proposal *p, struct assent_bytes declared, uint64_t digest)
{
    char violation[BUSINESS_VIOLATION_BYTES_MAX] = "";
    const struct command *command = proposal_decode(p);
    struct codec_arena arena;
    struct codec_writer checked;
    codec_arena_init(&arena);
    codec_writer_init(&checked);
    int status = check_execution(codec_parse(&arena, declared), p->node->seal, command->session.ns,
                                 arg_bytes(command, BUSINESS_EXECUTE_DATA), violation);
    if (status == ASSENT_OK) {
        write_verdict(&checked, p->bytes, command, digest, violation);
        status = proposal_replace(p, codec_written(&checked));
    } else if (status == ASSENT_BUSY) {
        p->why = "the leader cannot check businessData: it lacks its key (seal-key-file)";
    }
    codec_writer_close(&checked);
    codec_arena_close(&arena);
    return status;
}

int business_check_run(struct proposal *p)
{
    uint64_t digest = 0;
    proposal_keep(p);
    proposal_watch_end(p);
    const struct assent_bytes type = arg_bytes(proposal_decode(p), BUSINESS_EXECUTE_TYPE);
    const struct assent_bytes declared = sm_business_parameters(p->node->sm, type, &digest);
    return declared.size > 0 ? add_verdict(p, declared, digest) : ASSENT_OK;
}

/* Apply responds BUSY if the verdict is outdated. */
bool business_check_end(struct proposal *p, int status, struct assent_bytes result)
{
    constexpr uint32_t repetitions_max = 2;
    struct codec_arena arena;
    struct result decoded;
    if (status != ASSENT_OK || p->repetitions == repetitions_max)
        return false;
    codec_arena_init(&arena);
    const bool is_outdated = result_decode(&arena, result, &decoded) && decoded.code == ASSENT_BUSY;
    codec_arena_close(&arena);
    return is_outdated;
}
