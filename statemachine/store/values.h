/* Reference-counted byte strings, and the list of those that callers of store.h may still point into.
 *
 * A value that was handed out is held until its mark is released, whatever is written or evicted
 * meanwhile. */
#ifndef STATEMACHINE_VALUES_H
#define STATEMACHINE_VALUES_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

struct value {
    uint32_t references, size;
    bool held, mapped;
    uint8_t bytes[];
};

struct values {
    const char *dir;     /* for temporary files; borrowed */
    struct value **held; /* oldest first */
    uint32_t n, capacity;
    uint64_t held_bytes;
};

/* These give one reference.  They end the process when memory runs out. */
struct value *value_create(const struct values *values, size_t size);
struct value *value_copy(const struct values *values, struct assent_bytes bytes);
/* Drop one reference; `value` may be NULL. */
void value_drop(struct value *value);

static inline struct assent_bytes value_bytes(const struct value *value)
{
    return (struct assent_bytes){value->bytes, value->size};
}

struct assent_bytes values_hold(struct values *values, struct value *value);
struct assent_bytes values_hold_copy(struct values *values, struct assent_bytes bytes);
/* Release what was first held after `n` was `mark`. */
void values_release(struct values *values, uint32_t mark);
void values_close(struct values *values);

#endif /* STATEMACHINE_VALUES_H */
