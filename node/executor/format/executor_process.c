/* Writes the callbacks of processes as JSON, and reads the results of their calls. */
#include "node/executor/format/executor_process.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/call/members.h"
#include "common/codec/bytes.h"
#include "common/codec/commands/process.h"
#include "common/codec/text.h"
#include "node/seal/seal_command.h"

bool call_form_write_process(struct call_form *f, const struct call_form_options *options,
                             struct sm_work *work)
{
    struct codec_arena arena;
    struct assent_bytes ns;
    struct text body;
    (void)sm_work_xid(work, &ns);
    codec_arena_init(&arena);
    const struct codec_node *tree = codec_parse(&arena, work->payload);
    assert(tree != NULL);
    const uint32_t key = seal_has_mark(work->payload) ? seal_open_tree(options->seal, ns, &arena, tree) : 0;
    text_init(&body, SIZE_MAX / 2);
    json_value(&body, tree);
    codec_arena_close(&arena);
    f->body = body.base;
    work->payload = (struct assent_bytes){(const uint8_t *)body.base, body.size};
    if (key != 0)
        (void)snprintf(f->why, sizeof f->why, "this node cannot decrypt with key %u (seal-key-file)", key);
    else if (body.overflow)
        (void)snprintf(f->why, sizeof f->why, "this node has no memory for the journal");
    return key == 0 && !body.overflow;
}

bool call_find_process_result(struct assent_bytes body, struct assent_bytes *value)
{
    struct assent_bytes column;
    if (!members_find(members_trim(body), "result", &column) || !members_find(column, "value", value))
        return false;
    if (value->size == 0)
        *value = bytes_of("null");
    return value->size <= PROCESS_VALUE_BYTES_MAX && text_is_deep_json(*value);
}
