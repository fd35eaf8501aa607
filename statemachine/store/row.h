/* The bytes of stored rows: fixed-width big-endian integers and length-prefixed runs.  Private to
 * statemachine/.
 *
 * Reading asserts: a row was written by this code, so a short one is our own error or a damaged store.
 * A row from another cluster goes through row_try() first. */
#ifndef STATEMACHINE_ROW_H
#define STATEMACHINE_ROW_H

#include <assert.h>
#include <endian.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "common/codec/bytes.h"

/* Largest counter of any clock: what a field of a command can carry back. */
#define COUNTER_MAX ((uint64_t)INT64_MAX)

/* Run `read`, and return false if a row_require() fails in it.  That leaves `read` at once, so it must not
 * hold memory or a cursor. */
bool row_try(void (*read)(const void *data), const void *data);
/* Returns only outside of row_try(). */
void row_escape(void);

#define row_require(condition) ((condition) ? (void)0 : (row_escape(), assert(condition)))

struct row_writer {
    uint8_t *base;
    size_t size, capacity;
};

static inline void row_put(struct row_writer *w, const void *bytes, size_t size)
{
    row_require(size <= w->capacity - w->size);
    if (size > 0)
        memcpy(w->base + w->size, bytes, size);
    w->size += size;
}

static inline void row_put_u64(struct row_writer *w, uint64_t v)
{
    v = htobe64(v);
    row_put(w, &v, sizeof v);
}

static inline void row_put_u32(struct row_writer *w, uint32_t v)
{
    v = htobe32(v);
    row_put(w, &v, sizeof v);
}

static inline void row_put_u8(struct row_writer *w, uint8_t v)
{
    row_put(w, &v, sizeof v);
}

static inline void row_put_bytes(struct row_writer *w, struct assent_bytes v)
{
    assert(v.size <= UINT32_MAX);
    row_put_u32(w, (uint32_t)v.size);
    row_put(w, v.base, v.size);
}

/* What row_put_bytes() will take. */
static inline size_t row_bytes_size(struct assent_bytes v)
{
    return 4 + v.size;
}

static inline struct assent_bytes row_written(const struct row_writer *w)
{
    return (struct assent_bytes){w->base, w->size};
}

static inline struct assent_bytes row_take(struct assent_bytes *row, size_t size)
{
    row_require(size <= row->size);
    struct assent_bytes taken = {row->base, size};
    row->base += size;
    row->size -= size;
    return taken;
}

static inline uint64_t row_take_u64(struct assent_bytes *row)
{
    uint64_t v;
    memcpy(&v, row_take(row, sizeof v).base, sizeof v);
    return be64toh(v);
}

static inline uint32_t row_take_u32(struct assent_bytes *row)
{
    uint32_t v;
    memcpy(&v, row_take(row, sizeof v).base, sizeof v);
    return be32toh(v);
}

static inline uint8_t row_take_u8(struct assent_bytes *row)
{
    return row_take(row, 1).base[0];
}

static inline struct assent_bytes row_take_bytes(struct assent_bytes *row)
{
    uint32_t size = row_take_u32(row);
    return row_take(row, size);
}

#endif /* STATEMACHINE_ROW_H */
