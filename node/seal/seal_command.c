/* Commands in, results out. */
#include "node/seal/seal_command.h"

#include <assert.h>
#include <nettle/sha2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/codec/text.h"

static const struct assent_bytes none = {NULL, 0};

static struct assent_bytes cstr_bytes(const char *text)
{
    return (struct assent_bytes){(const uint8_t *)text, strlen(text)};
}

static uint32_t open_one(const struct seal *seal, struct assent_bytes ns, struct codec_arena *arena,
                         const struct codec_node *n, bool header);

/* ---- sealing ---- */

struct sealing {
    const struct seal *seal;
    struct seal_form form;
    bool reseals; /* the secrets are sealed already, in another form */
    struct assent_bytes ns;
    struct codec_arena arena;
    struct sha256_ctx subject; /* of the place: what the command is about */
    uint32_t sealed;
    char *why;
    size_t why_size;
};

static void place_add(struct sha256_ctx *place, struct assent_bytes part)
{
    uint32_t size = (uint32_t)part.size;
    sha256_update(place, sizeof(size), (const uint8_t *)&size);
    sha256_update(place, part.size, part.base);
}

static void place_make(const struct sealing *s, const char *field, struct assent_bytes branch,
                       struct assent_bytes header, uint8_t out[SEAL_PLACE_BYTES])
{
    struct sha256_ctx place = s->subject;
    place_add(&place, branch);
    place_add(&place, cstr_bytes(field));
    place_add(&place, header);
    sha256_digest(&place, SEAL_PLACE_BYTES, out);
}

static int refuse(const struct sealing *s, int code, const char *field, uint64_t max)
{
    snprintf(s->why, s->why_size, "%s: this node seals it, and then %llu bytes are the most", field,
             (unsigned long long)(max / 4 * 3 - SEAL_PLACE_BYTES - 40));
    return code;
}

/* A sealed text keeps its place, which for the values of a business type is not that of the transaction. */
static bool reopen(struct sealing *s, const struct codec_node *n, bool as_text,
                   uint8_t place[SEAL_PLACE_BYTES])
{
    if (!s->reseals)
        return true;
    struct assent_bytes text = codec_as_bytes(n);
    if (codec_kind(n) == CODEC_JSON && text.size > 0) /* a string: without its first quote */
        text = (struct assent_bytes){text.base + 1, text.size - 1};
    seal_read_place(text, place);
    return open_one(s->seal, s->ns, &s->arena, n, as_text) == 0;
}

/* `json`: only JSON may stand there, so it becomes a string. */
static int seal_one(struct sealing *s, const struct codec_node *n, const uint8_t place[SEAL_PLACE_BYTES],
                    bool json, const char *field, uint64_t max)
{
    struct assent_bytes text = codec_as_bytes(n);
    if (text.size == 0)
        return ASSENT_OK;
    s->sealed++;
    if (s->form.plain)
        return ASSENT_OK;
    char small[1024],
        *out = seal_room(text.size) + 2 <= sizeof(small) ? small : malloc(seal_room(text.size) + 2);
    assert(out != NULL);
    size_t size = seal_text(s->seal, s->form, s->ns, place, text, out + json);
    if (json) {
        out[0] = out[size + 1] = '"';
        size += 2;
    }
    if (size <= max)
        codec_replace(&s->arena, n, json ? CODEC_JSON : CODEC_TEXT,
                      (struct assent_bytes){(const uint8_t *)out, size});
    if (out != small)
        free(out);
    return size <= max ? ASSENT_OK : refuse(s, ASSENT_TOO_LARGE, field, max);
}

static int seal_headers(struct sealing *s, const struct codec_node *map, struct assent_bytes branch)
{
    for (uint32_t i = 0; i < codec_size(map); i++) {
        const struct codec_node *value = codec_value_at(map, i);
        struct assent_bytes text = codec_as_bytes(value);
        uint8_t place[SEAL_PLACE_BYTES];
        for (size_t k = 0; k < text.size; k++) { /* nobody behind us sees it any more */
            if ((text.base[k] >= ' ' || text.base[k] == '\t') && text.base[k] != 0x7f)
                continue;
            snprintf(s->why, s->why_size, "headers: a value is too long or has control characters");
            return ASSENT_INVALID;
        }
        place_make(s, "headers", branch, codec_as_bytes(codec_key_at(map, i)), place);
        if (!reopen(s, value, true, place))
            return ASSENT_INVALID;
        int rv = seal_one(s, value, place, false, "headers", ASSENT_URL_BYTES_MAX);
        if (rv != ASSENT_OK)
            return rv;
    }
    return ASSENT_OK;
}

static bool has_secrets(const struct field *fields)
{
    for (const struct field *f = fields; f->name != NULL; f++)
        if ((f->flags & FIELD_SECRET) != 0 || (f->kind == FIELD_OBJECTS && has_secrets(f->fields)))
            return true;
    return false;
}

bool seal_covers_command(uint32_t type)
{
    const struct schema *schema = command_schema(type);
    return schema != NULL && has_secrets(schema->fields);
}

static int seal_fields(struct sealing *s, const struct field *fields, const struct codec_node *list,
                       struct assent_bytes branch);

static bool has_statements(const struct field *fields, const struct codec_node *object)
{
    for (uint32_t i = 0; fields[i].name != NULL; i++)
        if (strcmp(fields[i].name, "statements") == 0)
            return codec_size(codec_at(object, i)) > 0;
    return false;
}

/* Branches or steps: by their names, or as those without one are called.  Branches with statements share a
 * place, because the state machine merges those whose payloads are equal. */
static int seal_objects(struct sealing *s, const struct field *fields, const struct codec_node *list)
{
    for (uint32_t i = 0; i < codec_size(list); i++) {
        char number[16];
        struct assent_bytes branch = codec_as_bytes(codec_at(codec_at(list, i), 0));
        snprintf(number, sizeof(number), "%02u", i + 1);
        if (branch.size == 0)
            branch = cstr_bytes(number);
        if (has_statements(fields, codec_at(list, i)))
            branch = none;
        int rv = seal_fields(s, fields, codec_at(list, i), branch);
        if (rv != ASSENT_OK)
            return rv;
    }
    return ASSENT_OK;
}

static int seal_fields(struct sealing *s, const struct field *fields, const struct codec_node *list,
                       struct assent_bytes branch)
{
    int rv = ASSENT_OK;
    for (uint32_t i = 0; rv == ASSENT_OK && fields[i].name != NULL && i < codec_size(list); i++) {
        const struct field *f = &fields[i];
        const struct codec_node *n = codec_at(list, i);
        uint8_t place[SEAL_PLACE_BYTES];
        if (f->kind == FIELD_OBJECTS && has_secrets(f->fields)) {
            rv = seal_objects(s, f->fields, n);
        } else if ((f->flags & FIELD_SECRET) != 0 && f->kind == FIELD_TEXTS) {
            rv = seal_headers(s, n, branch);
        } else if ((f->flags & FIELD_SECRET) != 0) {
            const bool body = (f->flags & FIELD_BODY) != 0;
            const bool as_text = (body && s->form.strings) || (f->flags & FIELD_BASE64) != 0;
            place_make(s, f->name, branch, none, place);
            rv =
                reopen(s, n, as_text, place) ? seal_one(s, n, place, !body, f->name, f->max) : ASSENT_INVALID;
        }
    }
    return rv;
}

static void subject_begin(struct sealing *s, struct assent_bytes name, bool is_key)
{
    sha256_init(&s->subject);
    place_add(&s->subject, s->ns);
    place_add(&s->subject, name);
    place_add(&s->subject, cstr_bytes(is_key ? "key" : ""));
}

/* What the command is about: the transaction or, of a template, its name; else its Idempotency-Key; else
 * nobody can say it again, and random bytes serve.  Also the name of a branch that is registered alone. */
static struct assent_bytes subject_of(struct sealing *s, const struct schema *schema,
                                      const struct codec_node *root, const struct codec_node *args)
{
    struct assent_bytes subject = codec_as_bytes(codec_at(args, 0)), branch = none;
    for (uint32_t i = 0; schema->fields[i].name != NULL; i++) {
        if (strcmp(schema->fields[i].name, "xid") == 0)
            subject = codec_as_bytes(codec_at(args, i));
        if (strcmp(schema->fields[i].name, "branch") == 0)
            branch = codec_as_bytes(codec_at(args, i));
    }
    bool keyed = subject.size == 0 && codec_kind(codec_at(root, 1)) == CODEC_TEXT;
    uint8_t random[SEAL_PLACE_BYTES];
    s->ns = codec_size(root) == 4 ? codec_as_bytes(codec_at(root, 2)) : none;
    subject_begin(s, keyed ? codec_as_bytes(codec_at(root, 1)) : subject, keyed);
    if (subject.size == 0 && !keyed) {
        ssize_t got = getrandom(random, sizeof(random), 0);
        assert(got == sizeof(random));
        place_add(&s->subject, (struct assent_bytes){random, sizeof(random)});
    }
    return branch;
}

static int seal_parsed(struct sealing *s, const struct codec_node *root, struct assent_bytes *bytes,
                       void **memory)
{
    const struct schema *schema = command_schema((uint32_t)codec_as_uint(codec_at(root, 0)));
    const struct codec_node *args = codec_at(root, codec_size(root) - 1);
    if (schema == NULL || !has_secrets(schema->fields))
        return ASSENT_OK;
    struct assent_bytes branch = subject_of(s, schema, root, args);
    if (s->ns.size > NAMESPACE_BYTES_MAX) {
        snprintf(s->why, s->why_size, "a namespace has at most %d bytes", NAMESPACE_BYTES_MAX);
        return ASSENT_INVALID;
    }
    int rv = seal_fields(s, schema->fields, args, branch);
    if (rv != ASSENT_OK || s->sealed == 0)
        return rv;
    struct codec_writer w;
    codec_writer_init(&w);
    codec_byte(&w, CODEC_FORMAT);
    codec_value(&w, root);
    struct assent_bytes written = codec_written(&w);
    if (written.size > ASSENT_COMMAND_BYTES_MAX) {
        rv = refuse(s, ASSENT_TOO_LARGE, "the request", ASSENT_COMMAND_BYTES_MAX);
    } else {
        *memory = malloc(written.size);
        assert(*memory != NULL);
        memcpy(*memory, written.base, written.size);
        *bytes = (struct assent_bytes){*memory, written.size};
    }
    codec_writer_close(&w);
    return rv;
}

static int seal_encoded(struct sealing *s, struct assent_bytes *bytes, void **memory)
{
    codec_arena_init(&s->arena);
    const struct codec_node *root =
        codec_parse(&s->arena, (struct assent_bytes){bytes->base + 1, bytes->size - 1});
    int rv = seal_parsed(s, root, bytes, memory);
    codec_arena_close(&s->arena);
    return rv;
}

bool seal_has_mark(struct assent_bytes bytes)
{
    /* memmem() first builds a table, which costs more than the search of a short result. */
    return bytes.size >= sizeof SEAL_MARK - 1 && memchr(bytes.base, '-', bytes.size) != NULL &&
           memmem(bytes.base, bytes.size, SEAL_MARK, sizeof SEAL_MARK - 1) != NULL;
}

/* These commands store what an operator has read and edited. */
static bool has_placeholder(struct assent_bytes bytes)
{
    const uint32_t type = command_type(bytes);
    return (type == COMMAND_BUSINESS_PUT || type == COMMAND_TXN_CORRECT) &&
           bytes_contain(bytes, "\"sealedWithKey\":");
}

int seal_command(const struct seal *seal, struct assent_bytes *bytes, void **memory, char *why,
                 size_t why_size)
{
    *memory = NULL;
    if (seal_has_mark(*bytes)) {
        snprintf(why, why_size, "a text in the request looks like one that a node has sealed");
        return ASSENT_INVALID;
    }
    if (has_placeholder(*bytes)) {
        snprintf(why, why_size,
                 "sealedWithKey stands for a value that could not be decrypted: give the value");
        return ASSENT_INVALID;
    }
    if (seal == NULL)
        return ASSENT_OK;
    struct sealing s = {.seal = seal, .form.bound = true, .why = why, .why_size = why_size};
    return seal_encoded(&s, bytes, memory);
}

bool seal_command_as(const struct seal *seal, struct seal_form form, struct assent_bytes *bytes,
                     void **memory)
{
    char why[128];
    struct sealing s = {.seal = seal, .form = form, .reseals = true, .why = why, .why_size = sizeof(why)};
    *memory = NULL;
    return seal_encoded(&s, bytes, memory) == ASSENT_OK && *memory != NULL;
}

size_t seal_field(const struct seal *seal, struct assent_bytes stored_xid, struct assent_bytes branch,
                  const char *field, struct assent_bytes text, char *out)
{
    struct sealing s = {.seal = seal, .form.bound = true};
    uint8_t place[SEAL_PLACE_BYTES];
    const struct assent_bytes xid = scoped_name(stored_xid, &s.ns);
    subject_begin(&s, xid, false);
    place_make(&s, field, branch, none, place);
    return seal_text(seal, s.form, s.ns, place, text, out);
}

/* ---- opening ---- */

/* As the state machine shows the payload that it stored. */
static enum codec_kind kind_of(struct assent_bytes text)
{
    return text_is_deep_json(text) ? CODEC_JSON : text_is_utf8(text) ? CODEC_TEXT : CODEC_BIN;
}

/* Not 0: it is sealed with this key and does not open; a placeholder has replaced it. */
static uint32_t open_one(const struct seal *seal, struct assent_bytes ns, struct codec_arena *arena,
                         const struct codec_node *n, bool header)
{
    struct assent_bytes text = codec_as_bytes(n);
    char instead[48];
    uint32_t key;
    size_t size = 0;
    if (codec_kind(n) == CODEC_JSON) { /* a string: without its quotes */
        if (text.size < 2 || text.base[0] != '"')
            return 0;
        text = (struct assent_bytes){text.base + 1, text.size - 2};
    }
    if (text.size < sizeof(SEAL_MARK) || memcmp(text.base, SEAL_MARK, sizeof(SEAL_MARK) - 1) != 0)
        return 0;
    uint8_t *plain = malloc(text.size);
    assert(plain != NULL);
    enum seal_answer answer = seal_untext(seal, ns, text, plain, &size, &key);
    struct assent_bytes opened = {plain, size};
    if (answer != SEAL_OPENED) {
        snprintf(instead, sizeof(instead),
                 answer == SEAL_NO_KEY ? "{\"sealedWithKey\":%u}" : "{\"sealedWithKey\":0}", key);
        opened = cstr_bytes(instead);
    }
    codec_replace(arena, n, header ? CODEC_TEXT : kind_of(opened), opened);
    free(plain);
    return answer == SEAL_OPENED ? 0 : key != 0 ? key : UINT32_MAX;
}

/* The keys under which results show secret fields, apart from "headers".  Other texts may repeat what the
 * caller wrote, so they are never opened. */
static bool is_secret_key(struct assent_bytes key)
{
    static const char *const secret_keys[] = {"payload", "input", "context", "value", "customData", "businessData", "data", "result"};
    for (size_t i = 0; i < sizeof(secret_keys) / sizeof(secret_keys[0]); i++)
        if (bytes_equal(key, bytes_of(secret_keys[i])))
            return true;
    return false;
}

static void keep_first(uint32_t *first, uint32_t key)
{
    *first = *first != 0 ? *first : key;
}

/* The recursion is as deep as a parsed tree may be. */
uint32_t seal_open_tree(const struct seal *seal, struct assent_bytes ns, struct codec_arena *arena,
                        const struct codec_node *tree)
{
    uint32_t lacking = 0;
    for (uint32_t i = 0; codec_kind(tree) == CODEC_LIST && i < codec_size(tree); i++)
        keep_first(&lacking, seal_open_tree(seal, ns, arena, codec_at(tree, i)));
    for (uint32_t i = 0; codec_kind(tree) == CODEC_MAP && i < codec_size(tree); i++) {
        const struct assent_bytes key = codec_as_bytes(codec_key_at(tree, i));
        const struct codec_node *value = codec_value_at(tree, i);
        const enum codec_kind kind = codec_kind(value);
        const bool headers = bytes_equal(key, bytes_of("headers"));
        if (kind == CODEC_MAP && (headers || bytes_equal(key, bytes_of("results"))))
            for (uint32_t k = 0; k < codec_size(value); k++)
                keep_first(&lacking, open_one(seal, ns, arena, codec_value_at(value, k), headers));
        else if (kind == CODEC_MAP || kind == CODEC_LIST)
            keep_first(&lacking, seal_open_tree(seal, ns, arena, value));
        else if ((kind == CODEC_TEXT || kind == CODEC_JSON) && is_secret_key(key))
            keep_first(&lacking, open_one(seal, ns, arena, value, false));
        else if (bytes_equal(key, bytes_of("payloadBase64")) || bytes_equal(key, bytes_of("keyBase64")))
            keep_first(&lacking, open_one(seal, ns, arena, value, true));
    }
    return lacking;
}

bool seal_open_value(const struct seal *seal, struct assent_bytes ns, struct assent_bytes bytes,
                     struct codec_writer *w, uint32_t *lacking)
{
    struct codec_arena arena;
    if (!seal_has_mark(bytes))
        return false;
    codec_arena_init(&arena);
    const struct codec_node *tree = codec_parse(&arena, bytes);
    if (tree != NULL) {
        *lacking = seal_open_tree(seal, ns, &arena, tree);
        codec_value(w, tree);
    }
    codec_arena_close(&arena);
    return tree != NULL;
}
