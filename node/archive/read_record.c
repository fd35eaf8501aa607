/* The arguments of a read, and its rows as records.  Anyone with access to the database may have changed a
 * row, so no member is assumed to exist or to be of the usual kind. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/codec/text.h"
#include "node/archive/document.h"
#include "node/archive/reader_private.h"

void read_add_text(struct archive_read *read, struct assent_bytes text)
{
    assert(read->n_args < DATABASES_QUERY_ARGS_MAX);
    read->args[read->n_args++] = text.size > 0 ? text : (struct assent_bytes){NULL, 0};
}

void read_add_number(struct archive_read *read, int64_t number)
{
    assert(read->n_args < DATABASES_QUERY_ARGS_MAX);
    char *text = read->numbers[read->n_args];
    snprintf(text, sizeof read->numbers[0], "%" PRId64, number);
    read_add_text(read, bytes_of(text));
}

const struct codec_node *read_parse_record(struct archive_read *read, const struct archive_row *row)
{
    codec_writer_reset(&read->record);
    if (!document_read(&read->record, row->document))
        return NULL;
    const struct codec_node *record = codec_parse(&read->record_arena, codec_written(&read->record));
    return codec_kind(record) == CODEC_MAP ? record : NULL;
}

struct assent_bytes record_get_text(const struct codec_node *record, const char *name)
{
    const struct codec_node *value = codec_get(record, name);
    return codec_kind(value) == CODEC_TEXT ? codec_as_bytes(value) : bytes_of("");
}

uint64_t record_get_uint(const struct codec_node *record, const char *name)
{
    const struct codec_node *value = codec_get(record, name);
    return codec_kind(value) == CODEC_UINT ? codec_as_uint(value) : 0;
}

static bool is_among(const char *names, struct assent_bytes name)
{
    for (struct assent_bytes rest = bytes_of(names); rest.size > 0;)
        if (bytes_equal(bytes_take_to(&rest, ' '), name))
            return true;
    return false;
}

/* The shape of the maps in a list of this name; NULL: it has none. */
static const struct record_shape *find_element_shape(struct assent_bytes name)
{
    static const struct {
        const char *list;
        struct record_shape shape;
    } lists[] = {
        {"timeline", {"timeUs event by branch subject before after reason", "", 0}},
        {"steps", {"branch op status data recordedUs", "", 0}},
        {"story", {"event timeUs rank", "", 0}},
        {"statements", {"sql any", "", 0}},
    };
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        if (bytes_equal(name, bytes_of(lists[i].list)))
            return &lists[i].shape;
    return NULL;
}

/* With `out` NULL this and write_members() only count. */
static uint32_t write_member(struct codec_writer *out, const struct codec_node *record, uint32_t i,
                             const struct record_shape *shape)
{
    const struct assent_bytes name = codec_as_bytes(codec_key_at(record, i));
    const struct codec_node *value = codec_value_at(record, i);
    if (out == NULL)
        return 1;
    const struct record_shape *inner = codec_kind(value) == CODEC_LIST ? find_element_shape(name) : NULL;
    codec_text(out, name);
    if (inner != NULL) {
        codec_list(out, codec_size(value));
        for (uint32_t k = 0; k < codec_size(value); k++)
            record_write(out, codec_at(value, k), inner, 0);
    } else if (shape->text_max > 0 && codec_kind(value) == CODEC_TEXT && is_among("reason lastError", name)) {
        codec_text(out, text_cut(codec_as_bytes(value), shape->text_max));
    } else {
        codec_value(out, value);
    }
    return 1;
}

static uint32_t write_members(struct codec_writer *out, const struct codec_node *record,
                              const struct record_shape *shape)
{
    const uint32_t size = codec_kind(record) == CODEC_MAP ? codec_size(record) : 0;
    uint32_t n = 0;
    for (struct assent_bytes rest = bytes_of(shape->names); rest.size > 0;) {
        const struct assent_bytes name = bytes_take_to(&rest, ' ');
        for (uint32_t i = 0; i < size; i++)
            if (bytes_equal(name, codec_as_bytes(codec_key_at(record, i))))
                n += write_member(out, record, i, shape);
    }
    for (uint32_t i = 0; shape->omitted != NULL && n < size && i < size; i++) {
        const struct assent_bytes name = codec_as_bytes(codec_key_at(record, i));
        if (!is_among(shape->names, name) && !is_among(shape->omitted, name))
            n += write_member(out, record, i, shape);
    }
    return n;
}

void record_write(struct codec_writer *out, const struct codec_node *record, const struct record_shape *shape,
                  uint32_t more)
{
    codec_map(out, write_members(NULL, record, shape) + more);
    write_members(out, record, shape);
}
