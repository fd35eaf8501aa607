/* Commands written anew: with words in the log's own spelling, or with the name of who sent them. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/commands/transactions.h"
#include "common/codec/text.h"

/* ASCII only: no locale has a say. */
static bool is_like(const char *word, struct assent_bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t a = (uint8_t)word[i], b = text.base[i];
        a = a >= 'a' && a <= 'z' ? a - 0x20 : a;
        b = b >= 'a' && b <= 'z' ? b - 0x20 : b;
        if (a != b)
            return false;
    }
    return true;
}

/* The first of `words` that is `text` in upper or lower case; NULL: none. */
static const char *word_like(const char *words, struct assent_bytes text)
{
    for (size_t size; *words != '\0'; words += size + (words[size] == ' ')) {
        size = strcspn(words, " ");
        if (size == text.size && is_like(words, text))
            return words;
    }
    return NULL;
}

/* Texts that are spelled otherwise, and a copy of the command once there is one. */
struct respelling {
    struct assent_bytes from;
    uint8_t *copy;
};

static void respell_text(struct respelling *r, const struct field *f, struct assent_bytes text)
{
    while (text.size > 0) {
        const uint8_t *comma = (f->flags & FIELD_SEVERAL) != 0 ? memchr(text.base, ',', text.size) : NULL;
        struct assent_bytes one = {text.base, comma != NULL ? (size_t)(comma - text.base) : text.size};
        const char *word = word_like(f->words, one);
        if (word != NULL && memcmp(word, one.base, one.size) != 0) {
            size_t at = (size_t)(one.base - r->from.base);
            assert(at + one.size <= r->from.size);
            if (r->copy == NULL) {
                r->copy = malloc(r->from.size);
                assert(r->copy != NULL);
                memcpy(r->copy, r->from.base, r->from.size);
            }
            memcpy(r->copy + at, word, one.size);
        }
        size_t step = one.size + (comma != NULL);
        text = (struct assent_bytes){text.base + step, text.size - step};
    }
}

static void respell_fields(struct respelling *r, const struct field *fields, const struct codec_node *list)
{
    uint32_t n = codec_size(list), i = 0;
    for (const struct field *f = fields; f->name != NULL && i < n; f++, i++) {
        if (f->words != NULL)
            respell_text(r, f, codec_as_bytes(codec_at(list, i)));
        for (uint32_t k = 0; f->kind == FIELD_OBJECTS && k < codec_size(codec_at(list, i)); k++)
            respell_fields(r, f->fields, codec_at(codec_at(list, i), k));
    }
}

static void *respell(const struct command *c, const struct schema *schema, struct assent_bytes *bytes)
{
    struct respelling r = {*bytes, NULL};
    respell_fields(&r, schema->fields, c->args);
    if (r.copy != NULL)
        bytes->base = r.copy;
    return r.copy;
}

void *query_respell(const struct command *c, struct assent_bytes *bytes)
{
    return respell(c, query_schema(c->type), bytes);
}

/* Where the first value of an encoded list begins: msgpack has three heads. */
static const uint8_t *first_of(const uint8_t *list)
{
    return list + ((*list & 0xf0) == 0x90 ? 1 : *list == 0xdc ? 3 : 5);
}

/* What was written takes the place of `bytes`; the caller frees it. */
static void *take(struct codec_writer *w, struct assent_bytes *bytes)
{
    struct assent_bytes written = codec_written(w);
    void *copy = malloc(written.size);
    assert(copy != NULL);
    memcpy(copy, written.base, written.size);
    *bytes = (struct assent_bytes){copy, written.size};
    codec_writer_close(w);
    return copy;
}

/* How a workflow ended, in another word than the log's and of another length; NULL: in the log's. */
static const char *end_word(const struct command *c)
{
    static const struct {
        const char *theirs, *ours;
    } words[] = {{"COMMITTED", "SUCCEEDED"}, {"ROLLED_BACK", "FAILED"}};
    for (size_t i = 0; c->type == COMMAND_WORKFLOW_END && i < sizeof words / sizeof words[0]; i++)
        if (word_like(words[i].theirs, arg_bytes(c, WORKFLOW_END_STATUS)) != NULL)
            return words[i].ours;
    return NULL;
}

void *command_respell(const struct command *c, struct assent_bytes *bytes)
{
    const char *ours = end_word(c);
    if (ours == NULL)
        return respell(c, command_schema(c->type), bytes);
    struct assent_bytes word = arg_bytes(c, WORKFLOW_END_STATUS);
    const uint8_t *end = bytes->base + bytes->size, *list = c->args_bytes.base;
    const uint8_t *at = first_of(list);
    for (int i = 0; i < WORKFLOW_END_STATUS; i++)
        at += codec_skip((struct assent_bytes){at, (size_t)(end - at)});
    struct codec_writer w;
    codec_writer_init(&w);
    codec_raw(&w, (struct assent_bytes){bytes->base, (size_t)(at - bytes->base)});
    codec_cstr(&w, ours);
    codec_raw(&w, (struct assent_bytes){word.base + word.size, (size_t)(end - word.base) - word.size});
    return take(&w, bytes);
}

void *command_set_field(const struct command *c, uint32_t at, struct assent_bytes encoded,
                        struct assent_bytes *bytes)
{
    const uint32_t n = codec_size(c->args);
    const uint8_t *list = c->args_bytes.base, *end = bytes->base + bytes->size;
    const uint8_t *value = first_of(list);
    struct codec_writer w;
    codec_writer_init(&w);
    codec_raw(&w, (struct assent_bytes){bytes->base, (size_t)(list - bytes->base)});
    codec_list(&w, n > at ? n : at + 1);
    for (uint32_t i = 0; i < n || i <= at; i++) {
        size_t size = i < n ? codec_skip((struct assent_bytes){value, (size_t)(end - value)}) : 0;
        if (i == at)
            codec_raw(&w, encoded);
        else if (i < n)
            codec_raw(&w, (struct assent_bytes){value, size});
        else
            codec_nil(&w);
        value += size;
    }
    return take(&w, bytes);
}

void *command_sign(const struct command *c, const char *by, struct assent_bytes *bytes)
{
    const struct field *fields = command_schema(c->type)->fields;
    uint32_t at = 0;
    while (fields[at].name != NULL && strcmp(fields[at].name, "by") != 0)
        at++;
    /* applications send these too, and name nobody */
    const bool is_open_to_clients =
        c->type == COMMAND_UNFREEZE || c->type == COMMAND_PROCESS_SIGNAL || c->type == COMMAND_PROCESS_CANCEL;
    if (fields[at].name == NULL || (is_open_to_clients && !arg_present(c, at)))
        return NULL;
    struct codec_writer name;
    codec_writer_init(&name);
    codec_cstr(&name, by);
    void *copy = command_set_field(c, at, codec_written(&name), bytes);
    codec_writer_close(&name);
    return copy;
}

void *command_name_application(struct assent_bytes *bytes, struct assent_bytes name)
{
    const uint32_t type = command_type(*bytes), at = command_find_application(type);
    const uint32_t owner = type == COMMAND_BUSINESS_EXECUTE ? BUSINESS_EXECUTE_OWNER
                           : type == COMMAND_TXN_STEP       ? TXN_STEP_OWNER
                                                            : TXN_BEGIN_OWNER;
    struct codec_arena arena;
    struct command c;
    void *copy = NULL;
    if (at == 0 || !text_is_name(name))
        return NULL;
    codec_arena_init(&arena);
    if (command_decode_committed(&arena, *bytes, &c, NULL, 0) == ASSENT_OK && !arg_present(&c, at) &&
        !arg_present(&c, owner)) {
        struct codec_writer value;
        codec_writer_init(&value);
        codec_text(&value, name);
        copy = command_set_field(&c, at, codec_written(&value), bytes);
        codec_writer_close(&value);
    }
    codec_arena_close(&arena);
    return copy;
}
