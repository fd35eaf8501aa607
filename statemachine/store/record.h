/* A packed record: several rows in one value of RocksDB.
 *
 * It is one byte, its kind, and then for each row in key order: u16 suffix size, u16 value size, suffix,
 * value.  The suffix is the part of the row's key that the record's own key does not give. */
#ifndef STATEMACHINE_RECORD_H
#define STATEMACHINE_RECORD_H

#include "statemachine/store/row.h"
#include "statemachine/store/values.h"

#define RECORD_ROW_HEAD_BYTES 4

/* Numbers are stored and never reused; history.c explains the last two. */
enum { RECORD_PACKED = 1, RECORD_SPILLED = 2, RECORD_JOINED = 3 };

/* A row of a record, or the offset at which it would be. */
struct packed_row {
    struct assent_bytes suffix, value;
    size_t start, end;
};

/* Move to the row at row->end, which is 1 for the first.  False: the record ends there.  Here and below, an
 * absent record has the size 0. */
static inline bool record_read_next_row(struct assent_bytes record, struct packed_row *row)
{
    row->start = row->end;
    if (row->start >= record.size)
        return false;
    struct assent_bytes rest = {record.base + row->start, record.size - row->start};
    const uint32_t sizes = row_take_u32(&rest);
    row->suffix = row_take(&rest, sizes >> 16);
    row->value = row_take(&rest, sizes & UINT16_MAX);
    row->end = record.size - rest.size;
    return true;
}

static inline void record_put_row(struct row_writer *w, struct assent_bytes suffix, struct assent_bytes value)
{
    row_put_u32(w, (uint32_t)(suffix.size << 16 | value.size));
    row_put(w, suffix.base, suffix.size);
    row_put(w, value.base, value.size);
}

/* False: `row` is where it would be. */
bool record_find_row(struct assent_bytes record, struct assent_bytes suffix, struct packed_row *row);
/* Forwards the first row at or after `from`, backwards the last one before it.  NULL sets no bound. */
bool record_search(struct assent_bytes record, const struct assent_bytes *from, bool forward,
                   struct packed_row *row);

/* A change: the result of record_find_row() is replaced by `value`, or by nothing if that is NULL. */
struct record_change {
    struct assent_bytes record, suffix;
    struct packed_row row;
    const struct assent_bytes *value;
};
size_t record_measure_change(const struct record_change *change);
void record_write_change(struct row_writer *w, const struct record_change *change);
/* Gives the new record; NULL: it has no rows. */
struct value *record_apply_change(const struct values *values, const struct record_change *change);

#endif /* STATEMACHINE_RECORD_H */
