/* Turns queued records into the JSON of one write to the archive. */
#include "node/archive/batch.h"

#include "common/codec/command.h"
#include "common/codec/mask.h"
#include "node/archive/document.h"

/* Of the encoded records.  Converting so much occupies the event loop for a few milliseconds. */
#define BATCH_BYTES (1024 * 1024)
#define KEPT_BYTES  (4 * BATCH_BYTES)
/* PostgreSQL's limit for a value. */
#define TABLE_BYTES_MAX (1024 * 1024 * 1024)

void archive_batch_init(struct archive_batch *batch)
{
    *batch = (struct archive_batch){.first = 0};
    codec_arena_init(&batch->arena);
    for (int kind = 0; kind < SM_RECORD_NR; kind++)
        text_init(&batch->tables[kind], TABLE_BYTES_MAX);
}

void archive_batch_close(struct archive_batch *batch)
{
    codec_arena_close(&batch->arena);
    for (int kind = 0; kind < SM_RECORD_NR; kind++)
        text_close(&batch->tables[kind]);
}

void archive_batch_trim(struct archive_batch *batch)
{
    for (int kind = 0; kind < SM_RECORD_NR; kind++)
        if (batch->tables[kind].capacity > KEPT_BYTES)
            text_close(&batch->tables[kind]);
}

static void write_sealed_keys(struct text *out, struct assent_bytes map)
{
    bool any = false;
    for (uint32_t key; command_find_seal(&map, &key) != NULL;) {
        text_cstr(out, any ? "," : ",\"k\":[");
        text_uint(out, key);
        any = true;
    }
    if (any)
        text_char(out, ']');
}

static void write_number(struct text *out, const char *before, int64_t number)
{
    text_cstr(out, before);
    text_int(out, number);
}

static void add_record(void *data, const struct sm_record *record)
{
    struct archive_batch *batch = data;
    struct text *out = &batch->tables[record->kind];
    const struct codec_node *map = codec_parse(&batch->arena, record->map);
    batch->failed |= map == NULL;
    if (record->kind != SM_RECORD_AUDIT) /* its hash covers the text as it was stored */
        mask_tree(&batch->arena, map);
    write_number(out, out->size > 1 ? ",{\"r\":" : "{\"r\":", (int64_t)record->number);
    text_cstr(out, ",\"n\":");
    json_quote(out, record->ns);
    text_cstr(out, ",\"x\":");
    json_quote(out, record->xid);
    write_number(out, ",\"c\":", record->created_us);
    write_number(out, ",\"f\":", record->finished_us);
    if (record->kind == SM_RECORD_TRANSACTION)
        write_number(out, ",\"p\":", record->place_us);
    else
        write_number(out, ",\"o\":", record->ordinal);
    write_sealed_keys(out, record->map);
    text_cstr(out, ",\"d\":");
    document_write(out, map);
    text_char(out, '}');
}

bool archive_batch_fill(struct archive_batch *batch, struct sm *sm, uint64_t first)
{
    batch->failed = false;
    for (int kind = 0; kind < SM_RECORD_NR; kind++) {
        text_reset(&batch->tables[kind]);
        text_char(&batch->tables[kind], '[');
    }
    batch->first = first;
    batch->end = sm_archive_read(sm, BATCH_BYTES, add_record, batch);
    for (int kind = 0; kind < SM_RECORD_NR; kind++) {
        text_char(&batch->tables[kind], ']');
        batch->failed |= batch->tables[kind].overflow;
    }
    return !batch->failed;
}
