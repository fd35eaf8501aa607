/* Searches in packed records, and changes to them; see record.h. */
#include "statemachine/store/record.h"

#include <sys/param.h>

/* Most suffixes differ in their first byte, and that needs no call of memcmp(). */
static int compare_suffixes(struct assent_bytes a, struct assent_bytes b)
{
    return a.size > 0 && b.size > 0 && a.base[0] != b.base[0] ? a.base[0] - b.base[0] : bytes_compare(a, b);
}

bool record_find_row(struct assent_bytes record, struct assent_bytes suffix, struct packed_row *row)
{
    *row = (struct packed_row){.end = 1};
    while (record_read_next_row(record, row)) {
        const int order = compare_suffixes(row->suffix, suffix);
        if (order == 0)
            return true;
        if (order > 0)
            break;
    }
    row->end = row->start;
    return false;
}

bool record_search(struct assent_bytes record, const struct assent_bytes *from, bool forward,
                   struct packed_row *row)
{
    bool found = false;
    for (struct packed_row next = {.end = 1}; !(found && forward) && record_read_next_row(record, &next);) {
        if (from == NULL || (bytes_compare(next.suffix, *from) >= 0) == forward) {
            *row = next;
            found = true;
        }
    }
    return found;
}

size_t record_measure_change(const struct record_change *c)
{
    const size_t others = MAX(c->record.size, 1) - (c->row.end - c->row.start);
    return c->value != NULL ? others + RECORD_ROW_HEAD_BYTES + c->suffix.size + c->value->size : others;
}

void record_write_change(struct row_writer *w, const struct record_change *c)
{
    static const uint8_t empty[] = {RECORD_PACKED};
    const struct assent_bytes old = c->record.size > 0 ? c->record : (struct assent_bytes){empty, 1};
    row_put(w, old.base, c->row.start);
    if (c->value != NULL)
        record_put_row(w, c->suffix, *c->value);
    row_put(w, old.base + c->row.end, old.size - c->row.end);
}

struct value *record_apply_change(const struct values *values, const struct record_change *c)
{
    const size_t size = record_measure_change(c);
    if (size == 1)
        return NULL;
    struct value *record = value_create(values, size);
    record_write_change(&(struct row_writer){record->bytes, 0, size}, c);
    return record;
}
