/* Converts a command that differs from its original to each form in which the original may be stored. */
#include "node/leader/checks/repeat_check.h"

#include <stdlib.h>

#include "common/codec/command.h"
#include "node/replica/context.h"
#include "node/seal/seal_command.h"
#include "statemachine/repeat.h"

/* No further form is tried once this much was converted for one request, because it happens on the loop. */
#define CONVERTED_BYTES_MAX ((size_t)2 * ASSENT_COMMAND_BYTES_MAX)

struct search {
    struct node *node;
    struct assent_bytes command, expansion;
    size_t converted_bytes;
};

/* Returns `bytes` itself if it has no secrets or they cannot be decrypted.  The caller frees `*memory`. */
static struct assent_bytes convert(struct search *s, struct seal_form form, struct assent_bytes bytes,
                                   void **memory)
{
    s->converted_bytes += bytes.size;
    (void)seal_command_as(s->node->seal, form, &bytes, memory);
    return bytes;
}

static bool is_equal(const struct search *s, struct assent_bytes command, struct assent_bytes expansion)
{
    struct repeat_original original;
    return !sm_differs_from_original(s->node->sm, command, expansion, &original);
}

static bool is_equal_in_form(struct search *s, struct seal_form form)
{
    struct codec_writer expansion;
    void *command_memory, *expansion_memory = NULL;
    if (s->converted_bytes >= CONVERTED_BYTES_MAX)
        return false;
    const struct assent_bytes command = convert(s, form, s->command, &command_memory);
    codec_writer_init(&expansion);
    sm_expand_execution(s->node->sm, command, &expansion);
    bool equal = is_equal(s, command, codec_written(&expansion));
    /* The business type may have been stored again since, and so have a newer form too. */
    if (!equal && s->expansion.size > 0)
        equal = is_equal(s, command, convert(s, form, s->expansion, &expansion_memory));
    codec_writer_close(&expansion);
    free(expansion_memory);
    free(command_memory);
    return equal;
}

/* `except` is a key that need not be tried. */
static bool is_equal_under_a_key(struct search *s, bool bound, uint32_t except)
{
    uint32_t key;
    for ((void)seal_keys(s->node->seal, &key); key != 0; key = seal_key_before(s->node->seal, key))
        if (key != except && is_equal_in_form(s, (struct seal_form){.key = key, .bound = bound}))
            return true;
    return false;
}

/* Returns the original if it is equal only in another form, and otherwise 0. */
static uint64_t find_original(struct node *node, struct assent_bytes command)
{
    struct codec_writer expansion;
    struct repeat_original original;
    codec_writer_init(&expansion);
    sm_expand_execution(node->sm, command, &expansion);
    struct search s = {node, command, codec_written(&expansion), 0};
    bool found = false;
    if (sm_differs_from_original(node->sm, command, s.expansion, &original) && original.id != 0) {
        uint32_t own_key = 0;
        if (s.expansion.size == 0)
            (void)command_find_seal(&command, &own_key);
        /* Only the fingerprint of a key tells a payload from a string with the same JSON text. */
        found =
            is_equal_in_form(&s, (struct seal_form){.plain = true}) ||
            is_equal_under_a_key(&s, true, own_key) ||
            (original.keyed && is_equal_in_form(&s, (struct seal_form){.plain = true, .strings = true})) ||
            is_equal_under_a_key(&s, false, 0);
    }
    codec_writer_close(&expansion);
    return found ? original.id : 0;
}

int repeat_check_run(struct proposal *p)
{
    const bool has_secrets = p->node->seal != NULL && seal_covers_command(p->type);
    const uint64_t original = has_secrets ? find_original(p->node, p->bytes) : 0;
    if (original == 0)
        return ASSENT_OK;
    struct codec_writer w;
    codec_writer_init(&w);
    repeat_write_prefix(&w, original);
    codec_raw(&w, p->bytes);
    const int status = proposal_replace(p, codec_written(&w));
    codec_writer_close(&w);
    return status;
}
