/* A command, query or result as a whole: written, taken apart, held against its schema. */
#include "common/codec/command.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/codec/broker_url.h"
#include "common/codec/bytes.h"
#include "common/codec/commands/admin.h"
#include "common/codec/commands/clocks.h"
#include "common/codec/commands/transactions.h"
#include "common/codec/text.h"

/* Value of one header of a branch call; signed tokens reach several kilobytes. */
#define HEADER_VALUE_BYTES_MAX 8192
/* The list [type, session, arguments] in one byte; longer encodings of the same list are refused, so that a
 * command has one beginning. */
#define COMMAND_LIST        0x93
#define COMMAND_LIST_SCOPED 0x94 /* with a namespace */

void command_begin(struct codec_writer *w, uint32_t type, const struct command_session *session, uint32_t n)
{
    bool scoped = session != NULL && session->ns.size > 0;
    codec_byte(w, CODEC_FORMAT);
    codec_list(w, scoped ? 4 : 3);
    codec_uint(w, type);
    if (session == NULL || session->kind == SESSION_NONE) {
        codec_nil(w);
    } else if (session->kind == SESSION_KEY) {
        codec_text(w, session->key);
    } else {
        codec_list(w, 3);
        codec_uint(w, session->client);
        codec_uint(w, session->sequence);
        codec_uint(w, session->acknowledged);
    }
    if (scoped)
        codec_text(w, session->ns);
    codec_list(w, n);
}

void command_field(struct command_fields *f, uint32_t field)
{
    assert(field >= f->at && field < f->n);
    for (; f->at < field; f->at++)
        codec_nil(f->w);
    f->at++;
}

void command_field_text(struct command_fields *f, uint32_t field, struct assent_bytes v)
{
    command_field(f, field);
    codec_text(f->w, v);
}

void command_field_uint(struct command_fields *f, uint32_t field, uint64_t v)
{
    command_field(f, field);
    codec_uint(f->w, v);
}

void command_field_bool(struct command_fields *f, uint32_t field, bool v)
{
    command_field(f, field);
    codec_bool(f->w, v);
}

void command_fields_end(struct command_fields *f)
{
    for (; f->at < f->n; f->at++)
        codec_nil(f->w);
}

/* ---- checking a value against its field */

/* Who hands a command over: this node's own code; a client; another node's door; the log, whose commands
 * passed a door, so that their texts need not be read again by every replica. */
enum source { SOURCE_OWN, SOURCE_CLIENT, SOURCE_NODE, SOURCE_LOG };

/* Where a check is and where its sentence goes. */
struct check {
    struct codec_arena *arena;
    struct assent_bytes ns;
    enum source from;
    char *why;
    size_t why_size;
    uint32_t *level;  /* the highest level that a field needs */
    const char *list; /* inside a list of objects: its name, else NULL */
    uint32_t row;     /* and the member's number */
};

static int fail(const struct check *c, int code, const struct field *f, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

static int fail(const struct check *c, int code, const struct field *f, const char *format, ...)
{
    char what[96];
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof what, format, args);
    va_end(args);
    if (c->why_size > 0 && c->list != NULL)
        snprintf(c->why, c->why_size, "%s[%u].%s %s", c->list, c->row, f->name, what);
    else if (c->why_size > 0)
        snprintf(c->why, c->why_size, "%s %s", f->name, what);
    return code;
}

static bool is_base64(struct assent_bytes v)
{
    if (v.size % 4 != 0)
        return false;
    for (int i = 0; i < 2 && v.size > 0 && v.base[v.size - 1] == '='; i++)
        v.size--;
    /* the unused bits of the last digit are zero */
    if (v.size % 4 != 0 && strchr(v.size % 4 == 2 ? "AQgw" : "AEIMQUYcgkosw048", v.base[v.size - 1]) == NULL)
        return false;
    for (size_t i = 0; i < v.size; i++) {
        const uint8_t b = v.base[i], lower = b | 0x20;
        if ((lower < 'a' || lower > 'z') && (b < '0' || b > '9') && b != '+' && b != '/')
            return false;
    }
    return true;
}

static int check_text(const struct check *c, const struct field *f, const struct codec_node *n, uint64_t max,
                      bool name)
{
    if (codec_kind(n) != CODEC_TEXT)
        return fail(c, ASSENT_INVALID, f, "must be a text");
    struct assent_bytes v = codec_as_bytes(n);
    if (v.size > max)
        return fail(c, ASSENT_INVALID, f, "is longer than %llu bytes", (unsigned long long)max);
    if (name && v.size == 0)
        return fail(c, ASSENT_INVALID, f, "must not be empty");
    if (c->from == SOURCE_LOG)
        return ASSENT_OK;
    if (!text_is_utf8(v))
        return fail(c, ASSENT_INVALID, f, "is not valid UTF-8 or holds a NUL");
    if (name && text_has_control(v))
        return fail(c, ASSENT_INVALID, f, "holds control characters");
    if ((f->flags & FIELD_BASE64) != 0 && !is_base64(v) && !bytes_have_prefix(v, bytes_of(SEALED_MARK)))
        return fail(c, ASSENT_INVALID, f, "must be base64 with padding and without line breaks");
    return ASSENT_OK;
}

static int check_uint(const struct check *c, const struct field *f, const struct codec_node *n, uint64_t max)
{
    if (max == 0)
        max = INT64_MAX;
    if (codec_kind(n) != CODEC_UINT)
        return fail(c, ASSENT_INVALID, f, "must be a whole number, 0 or more");
    if (codec_as_uint(n) > max)
        return fail(c, ASSENT_INVALID, f, "is larger than %llu", (unsigned long long)max);
    return ASSENT_OK;
}

const uint8_t *command_find_seal(struct assent_bytes *rest, uint32_t *key)
{
    const size_t mark_size = sizeof SEALED_MARK - 1;
    const uint8_t *mark;
    while (rest->size > mark_size &&
           (mark = memmem(rest->base, rest->size, SEALED_MARK, mark_size)) != NULL) {
        const uint8_t *at = mark + mark_size, *end = rest->base + rest->size;
        uint64_t number = 0;
        for (; at < end && *at >= '0' && *at <= '9' && number <= UINT32_MAX; at++)
            number = number * 10 + (uint64_t)(*at - '0');
        *rest = (struct assent_bytes){at, (size_t)(end - at)};
        *key = (uint32_t)number;
        if (number > 0 && number <= UINT32_MAX)
            return mark;
    }
    return NULL;
}

static int check_json(const struct check *c, const struct field *f, const struct codec_node *n)
{
    bool body = (f->flags & FIELD_BODY) != 0;
    bool text = codec_kind(n) == CODEC_TEXT && body, bytes = codec_kind(n) == CODEC_BIN && body;
    if (codec_kind(n) != CODEC_JSON && !text && !bytes)
        return fail(c, ASSENT_INVALID, f, "must be JSON");
    struct assent_bytes v = codec_as_bytes(n);
    if (v.size > f->max)
        return fail(c, ASSENT_TOO_LARGE, f, "is larger than %llu bytes", (unsigned long long)f->max);
    if (bytes || c->from == SOURCE_LOG)
        return ASSENT_OK;
    if (text)
        return text_is_utf8(v) ? ASSENT_OK : fail(c, ASSENT_INVALID, f, "is not valid UTF-8 or holds a NUL");
    if (c->from != SOURCE_OWN && !((f->flags & FIELD_OPAQUE) != 0 ? text_is_deep_json(v) : text_is_json(v)))
        return fail(c, ASSENT_INVALID, f, "is not valid JSON");
    return ASSENT_OK;
}

static int check_map(const struct check *c, const struct field *f, const struct codec_node *n)
{
    if (codec_kind(n) != CODEC_MAP)
        return fail(c, ASSENT_INVALID, f, "must be a map");
    if (codec_size(n) > f->max)
        return fail(c, ASSENT_INVALID, f, "has more than %llu members", (unsigned long long)f->max);
    for (uint32_t i = 0; i < codec_size(n); i++) {
        int rc = check_text(c, f, codec_key_at(n, i), ASSENT_NAME_BYTES_MAX, true);
        if (rc == ASSENT_OK && f->kind == FIELD_COUNTERS)
            rc = check_uint(c, f, codec_value_at(n, i), 0);
        else if (rc == ASSENT_OK)
            rc = check_text(c, f, codec_value_at(n, i), HEADER_VALUE_BYTES_MAX, false);
        if (rc != ASSENT_OK)
            return rc;
    }
    return ASSENT_OK;
}

static int check_fields(const struct check *c, const struct field *fields, const struct codec_node *list);

static int check_list(const struct check *c, const struct field *f, const struct codec_node *n)
{
    if (codec_kind(n) != CODEC_LIST)
        return fail(c, ASSENT_INVALID, f, "must be a list");
    if (codec_size(n) > f->max)
        return fail(c, ASSENT_INVALID, f, "has more than %llu members", (unsigned long long)f->max);
    for (uint32_t i = 0; i < codec_size(n); i++) {
        const struct codec_node *member = codec_at(n, i);
        int rc;
        if (f->kind == FIELD_OBJECTS) {
            struct check inner = *c;
            inner.list = f->name;
            inner.row = i;
            rc = codec_kind(member) == CODEC_LIST ? check_fields(&inner, f->fields, member)
                                                  : fail(c, ASSENT_INVALID, f, "must hold objects");
        } else if (codec_kind(member) == CODEC_UINT) {
            rc = check_uint(c, f, member, 0);
        } else {
            rc = check_text(c, f, member, ASSENT_NAME_BYTES_MAX, true);
        }
        if (rc != ASSENT_OK)
            return rc;
    }
    return ASSENT_OK;
}

static int check_scoped(const struct check *c, const struct field *f, const struct codec_node *n)
{
    int rc = check_text(c, f, n, f->max, (f->flags & FIELD_NAME) != 0);
    if (rc == ASSENT_OK && c->ns.size > 0)
        codec_prefix(c->arena, n, c->ns, NAMESPACE_MARK);
    return rc;
}

static int check_value(const struct check *c, const struct field *f, const struct codec_node *n)
{
    if (f->flags & FIELD_SCOPED)
        return check_scoped(c, f, n);
    switch (f->kind) {
    case FIELD_BOOL:
        return codec_kind(n) == CODEC_BOOL ? ASSENT_OK : fail(c, ASSENT_INVALID, f, "must be true or false");
    case FIELD_UINT:
        return check_uint(c, f, n, f->max);
    case FIELD_TEXT:
        return check_text(c, f, n, f->max, (f->flags & FIELD_NAME) != 0);
    case FIELD_JSON:
        return check_json(c, f, n);
    case FIELD_COUNTERS:
    case FIELD_TEXTS:
        return check_map(c, f, n);
    case FIELD_LIST:
    case FIELD_OBJECTS:
        return check_list(c, f, n);
    }
    return fail(c, ASSENT_INVALID, f, "is of a kind this version does not know");
}

static bool is_missing(const struct field *f, const struct codec_node *list)
{
    return (f->flags & FIELD_REQUIRED) != 0 &&
           (f->unless == 0 || codec_kind(codec_at(list, f->unless)) == CODEC_NIL);
}

static int check_fields(const struct check *c, const struct field *fields, const struct codec_node *list)
{
    const uint32_t size = codec_size(list);
    uint32_t i = 0;
    for (const struct field *f = fields; f->name != NULL; f++, i++) {
        if (i == size && c->from == SOURCE_LOG)
            return ASSENT_OK;
        const struct codec_node *n = codec_at(list, i);
        /* an older node refuses a longer list, even if nothing is in it */
        if (i < size && *c->level < field_get_level(f))
            *c->level = field_get_level(f);
        if (codec_kind(n) == CODEC_NIL) {
            if (is_missing(f, list))
                return fail(c, ASSENT_INVALID, f, f->unless == 0 ? "is missing" : "is missing, and so is %s",
                            fields[f->unless].name);
            continue;
        }
        if (c->from == SOURCE_CLIENT && (f->flags & FIELD_INTERNAL))
            return fail(c, ASSENT_INVALID, f, "is set by the cluster only");
        int rc = check_value(c, f, n);
        if (rc != ASSENT_OK)
            return rc;
    }
    if (size > i) {
        if (c->why_size > 0)
            snprintf(c->why, c->why_size, "more than the %u known fields", i);
        return ASSENT_INVALID;
    }
    return ASSENT_OK;
}

/* A transaction whose calls are all in its first command, and that has none, would be COMMITTED with nothing
 * done: a door refuses it.  DTM's own door and older logs may say so. */
static int check_calls(const struct check *c, const struct command *command, const struct schema *schema)
{
    const struct codec_node *calls = codec_at(command->args, TXN_BEGIN_BRANCHES); /* and steps: one place */
    bool whole = command->type == COMMAND_SAGA_SUBMIT || command->type == COMMAND_MESSAGE_PREPARE ||
                 (command->type == COMMAND_MESSAGE_SUBMIT && codec_kind(calls) != CODEC_NIL) ||
                 (command->type == COMMAND_TXN_BEGIN && arg_bool(command, TXN_BEGIN_EXECUTE, false));
    uint32_t options = command->type == COMMAND_TXN_BEGIN     ? TXN_BEGIN_OPTIONS
                       : command->type == COMMAND_SAGA_SUBMIT ? SAGA_SUBMIT_OPTIONS
                                                              : MESSAGE_OPTIONS;
    if (whole && codec_size(calls) == 0 && arg_uint(command, options + OPTION_STYLE, 0) == 0)
        return fail(c, ASSENT_INVALID, &schema->fields[TXN_BEGIN_BRANCHES],
                    "is missing or empty: there is nothing to call");
    return ASSENT_OK;
}

static bool is_kind(struct assent_bytes kind, const char *name)
{
    return kind.size == strlen(name) && strncasecmp((const char *)kind.base, name, kind.size) == 0;
}

bool command_shares_with(struct assent_bytes shared_with, struct assent_bytes ns)
{
    while (shared_with.size > 0) {
        const struct assent_bytes name = bytes_trimmed(bytes_take_to(&shared_with, ','));
        if (bytes_equal(name, ns) || bytes_equal(name, bytes_of("*")))
            return true;
    }
    return false;
}

/* An application resource has neither address nor user, and Kafka may need no user. */
static int check_resource(const struct check *c, const struct command *command, const struct schema *schema)
{
    const struct assent_bytes kind = arg_bytes(command, RESOURCE_PUT_KIND);
    const uint32_t missing =
        !arg_present(command, RESOURCE_PUT_ADDRESS) ? RESOURCE_PUT_ADDRESS : RESOURCE_PUT_USER;
    if (arg_present(command, missing) || is_kind(kind, RESOURCE_KIND_APPLICATION) ||
        (is_kind(kind, BROKER_KIND_KAFKA) && missing == RESOURCE_PUT_USER))
        return ASSENT_OK;
    return fail(c, ASSENT_INVALID, &schema->fields[missing], "is missing");
}

/* ---- taking a command apart */

static int refusal(char *why, size_t why_size, int code, const char *sentence)
{
    if (why_size > 0)
        snprintf(why, why_size, "%s", sentence);
    return code;
}

static int decode_session(const struct codec_node *n, struct command_session *out, char *why, size_t why_size)
{
    *out = (struct command_session){.kind = SESSION_NONE};
    switch (codec_kind(n)) {
    case CODEC_NIL:
        return ASSENT_OK;
    case CODEC_TEXT:
        out->kind = SESSION_KEY;
        out->key = codec_as_bytes(n);
        if (out->key.size == 0 || out->key.size > ASSENT_KEY_BYTES_MAX || !text_is_utf8(out->key))
            return refusal(why, why_size, ASSENT_INVALID,
                           "the idempotency key is empty, too long or no text");
        return ASSENT_OK;
    case CODEC_LIST:
        break;
    default:
        return refusal(why, why_size, ASSENT_MALFORMED, "the session is neither nil, a list nor a text");
    }
    if (codec_size(n) != 3)
        return refusal(why, why_size, ASSENT_MALFORMED, "a session is [client, sequence, acknowledged]");
    for (uint32_t i = 0; i < 3; i++)
        if (codec_kind(codec_at(n, i)) != CODEC_UINT)
            return refusal(why, why_size, ASSENT_MALFORMED, "a session is [client, sequence, acknowledged]");
    out->kind = SESSION_SEQUENCE;
    out->client = codec_as_uint(codec_at(n, 0));
    out->sequence = codec_as_uint(codec_at(n, 1));
    out->acknowledged = codec_as_uint(codec_at(n, 2));
    if (out->sequence == 0 || out->sequence > INT64_MAX)
        return refusal(why, why_size, ASSENT_INVALID, "sequence must be 1 or more");
    if (out->acknowledged >= out->sequence)
        return refusal(why, why_size, ASSENT_INVALID, "acknowledged must lie below sequence");
    return ASSENT_OK;
}

struct assent_bytes scoped_name(struct assent_bytes stored, struct assent_bytes *ns)
{
    const uint8_t *mark = stored.size > 0 ? memchr(stored.base, NAMESPACE_MARK, stored.size) : NULL;
    size_t size = mark != NULL ? (size_t)(mark - stored.base) : 0;
    if (ns != NULL)
        *ns = (struct assent_bytes){stored.base, size};
    if (mark == NULL)
        return stored;
    return (struct assent_bytes){mark + 1, stored.size - size - 1};
}

/* The namespace, and the key of the session in it. */
static int decode_namespace(struct codec_arena *a, const struct codec_node *root, struct command *out,
                            char *why, size_t why_size)
{
    const struct codec_node *n = codec_at(root, 2);
    struct assent_bytes ns = codec_as_bytes(n);
    if (codec_kind(n) != CODEC_TEXT || ns.size == 0 || ns.size > NAMESPACE_BYTES_MAX || !text_is_utf8(ns) ||
        text_has_control(ns))
        return refusal(why, why_size, ASSENT_INVALID,
                       "a namespace has 1 to 47 bytes of text without control characters");
    out->session.ns = ns;
    if (out->session.kind == SESSION_KEY) {
        codec_prefix(a, codec_at(root, 1), ns, NAMESPACE_MARK);
        out->session.key = codec_as_bytes(codec_at(root, 1));
    }
    return ASSENT_OK;
}

/* Builds for DTM's test suite forward two internal commands (hooks.h). */
static bool is_refused(const struct schema *schema, uint64_t type, enum source from)
{
    bool test = type == COMMAND_TEST_WIPE || type == COMMAND_TEST_POLLING;
    return schema->internal && (from == SOURCE_CLIENT || (from == SOURCE_NODE && !test));
}

static int decode(struct codec_arena *a, struct assent_bytes bytes, bool query, enum source from,
                  struct command *out, char *why, size_t why_size)
{
    if (bytes.size > ASSENT_COMMAND_BYTES_MAX)
        return refusal(why, why_size, ASSENT_TOO_LARGE, "the command is larger than the limit");
    bool scoped = bytes.size >= 2 && bytes.base[1] == COMMAND_LIST_SCOPED;
    if (bytes.size < 2 || bytes.base[0] != CODEC_FORMAT || (bytes.base[1] != COMMAND_LIST && !scoped))
        return refusal(why, why_size, ASSENT_MALFORMED, "not a command of this format");
    const struct codec_node *root = codec_parse(a, (struct assent_bytes){bytes.base + 1, bytes.size - 1});
    if (root == NULL || codec_kind(codec_at(root, 0)) != CODEC_UINT)
        return refusal(why, why_size, ASSENT_MALFORMED, "not a command of this format");
    uint64_t type = codec_as_uint(codec_at(root, 0));
    const struct schema *schema = NULL;
    if (type <= UINT32_MAX)
        schema = query ? query_schema((uint32_t)type) : command_schema((uint32_t)type);
    if (schema == NULL)
        return refusal(why, why_size, ASSENT_MALFORMED, "no command or query has this number");
    if (is_refused(schema, type, from))
        return refusal(why, why_size, ASSENT_INVALID, "only nodes of the cluster propose this command");
    int rc = decode_session(codec_at(root, 1), &out->session, why, why_size);
    if (rc != ASSENT_OK)
        return rc;
    if (query && out->session.kind != SESSION_NONE)
        return refusal(why, why_size, ASSENT_INVALID, "a query has no session");
    if (scoped)
        rc = decode_namespace(a, root, out, why, why_size);
    if (rc != ASSENT_OK)
        return rc;
    out->type = (uint32_t)type;
    out->args = codec_at(root, scoped ? 3 : 2);
    if (codec_kind(out->args) != CODEC_LIST)
        return refusal(why, why_size, ASSENT_MALFORMED, "the arguments are not a list");
    struct assent_bytes rest = {bytes.base + 2, bytes.size - 2};
    for (int i = 0; i < (scoped ? 3 : 2); i++) { /* over type, session, namespace */
        size_t size = codec_skip(rest);
        rest = (struct assent_bytes){rest.base + size, rest.size - size};
    }
    out->args_bytes = rest;
    out->level = schema->since;
    struct check check = {.arena = a,
                          .ns = out->session.ns,
                          .from = from,
                          .why = why,
                          .why_size = why_size,
                          .level = &out->level};
    rc = check_fields(&check, schema->fields, out->args);
    if (rc == ASSENT_OK && !query && out->type == COMMAND_RESOURCE_PUT)
        rc = check_resource(&check, out, schema);
    const bool door = from == SOURCE_CLIENT || from == SOURCE_NODE;
    return rc == ASSENT_OK && door && !query ? check_calls(&check, out, schema) : rc;
}

int command_decode(struct codec_arena *a, struct assent_bytes bytes, bool query, bool door,
                   struct command *out, char *why, size_t why_size)
{
    return decode(a, bytes, query, door ? SOURCE_CLIENT : SOURCE_OWN, out, why, why_size);
}

int command_decode_forwarded(struct codec_arena *a, struct assent_bytes bytes, struct command *out, char *why,
                             size_t why_size)
{
    return decode(a, bytes, false, SOURCE_NODE, out, why, why_size);
}

int command_decode_committed(struct codec_arena *a, struct assent_bytes bytes, struct command *out, char *why,
                             size_t why_size)
{
    return decode(a, bytes, false, SOURCE_LOG, out, why, why_size);
}

/* Take a number below 256 or a short text off the front, in the shortest form, which is how clients write
 * them.  False: it is something else. */
static bool take_small(struct assent_bytes *in, uint32_t *out)
{
    const uint8_t *b = in->base;
    size_t size = in->size > 0 && b[0] < 0x80 ? 1 : in->size > 1 && b[0] == 0xcc ? 2 : 0;
    if (size == 0)
        return false;
    *out = b[size - 1];
    *in = (struct assent_bytes){b + size, in->size - size};
    return true;
}

static bool take_short(struct assent_bytes *in, struct assent_bytes *out)
{
    const uint8_t *b = in->base;
    size_t head = in->size > 0 && (b[0] & 0xe0) == 0xa0 ? 1 : in->size > 1 && b[0] == 0xd9 ? 2 : 0;
    size_t size = head == 1 ? b[0] & 0x1fu : head == 2 ? b[1] : 0;
    if (head == 0 || in->size - head < size)
        return false;
    *out = (struct assent_bytes){b + head, size};
    *in = (struct assent_bytes){b + head + size, in->size - head - size};
    return true;
}

uint32_t command_type(struct assent_bytes bytes)
{
    uint32_t type;
    if (bytes.size < 2 || bytes.base[0] != CODEC_FORMAT ||
        (bytes.base[1] != COMMAND_LIST && bytes.base[1] != COMMAND_LIST_SCOPED))
        return 0;
    struct assent_bytes rest = {bytes.base + 2, bytes.size - 2};
    return take_small(&rest, &type) ? type : 0;
}

struct need command_needs(struct assent_bytes bytes, bool query, struct assent_bytes *ns)
{
    static const struct need nobody = {ROLE_UNSET, REACH_CLUSTER};
    *ns = (struct assent_bytes){NULL, 0};
    if (bytes.size < 2 || bytes.base[0] != CODEC_FORMAT)
        return nobody;
    bool scoped = bytes.base[1] == COMMAND_LIST_SCOPED;
    struct assent_bytes rest = {bytes.base + 2, bytes.size - 2};
    uint32_t type;
    if ((bytes.base[1] != COMMAND_LIST && !scoped) || !take_small(&rest, &type))
        return nobody;
    const struct schema *schema = query ? query_schema(type) : command_schema(type);
    size_t session = codec_skip(rest);
    if (schema == NULL || schema->internal || session == 0)
        return nobody;
    const uint8_t head = rest.base[0]; /* of msgpack: a text has four forms */
    const bool keyed = (head & 0xe0) == 0xa0 || (head >= 0xd9 && head <= 0xdb);
    rest = (struct assent_bytes){rest.base + session, rest.size - session};
    if (scoped && !take_short(&rest, ns))
        return nobody;
    struct need need = schema->needs;
    if (keyed && need.reach == REACH_ANY) /* an idempotency key belongs to the namespace */
        need.reach = REACH_NAMESPACE;
    /* its first argument says "of all namespaces", unless it is left out, nil or false */
    bool own = rest.size > 0 && (rest.base[0] == 0x90 || (rest.base[0] == 0x91 && rest.size > 1 &&
                                                          (rest.base[1] == 0xc0 || rest.base[1] == 0xc2)));
    if (query && type == QUERY_TXN_COUNTS && !own)
        need.reach = REACH_CLUSTER;
    return need;
}

/* ---- arguments */

uint64_t arg_uint(const struct command *c, uint32_t i, uint64_t absent)
{
    const struct codec_node *n = codec_at(c->args, i);
    return codec_kind(n) == CODEC_UINT ? codec_as_uint(n) : absent;
}

bool arg_bool(const struct command *c, uint32_t i, bool absent)
{
    const struct codec_node *n = codec_at(c->args, i);
    return codec_kind(n) == CODEC_BOOL ? codec_as_bool(n) : absent;
}

struct assent_bytes arg_bytes(const struct command *c, uint32_t i)
{
    return codec_as_bytes(codec_at(c->args, i));
}

bool arg_present(const struct command *c, uint32_t i)
{
    return codec_kind(codec_at(c->args, i)) != CODEC_NIL;
}

/* ---- results */

bool result_of(const struct codec_node *n, struct result *out)
{
    if (codec_kind(n) != CODEC_LIST || codec_size(n) != 3 || codec_kind(codec_at(n, 0)) != CODEC_UINT)
        return false;
    uint64_t code = codec_as_uint(codec_at(n, 0));
    enum codec_kind data = codec_kind(codec_at(n, 1));
    enum codec_kind detail = codec_kind(codec_at(n, 2));
    if (code > UINT16_MAX || (data != CODEC_MAP && data != CODEC_NIL) ||
        (detail != CODEC_TEXT && detail != CODEC_NIL))
        return false;
    out->code = (int)code;
    out->data = data == CODEC_MAP ? codec_at(n, 1) : NULL;
    out->detail = codec_as_bytes(codec_at(n, 2));
    return true;
}

bool result_decode(struct codec_arena *a, struct assent_bytes bytes, struct result *out)
{
    return result_of(codec_parse(a, bytes), out);
}

void result_refusal(struct codec_writer *w, int code, const char *detail)
{
    codec_list(w, 3);
    codec_uint(w, (uint64_t)code);
    codec_nil(w);
    if (detail == NULL || detail[0] == '\0')
        codec_nil(w);
    else
        codec_cstr(w, detail);
}
