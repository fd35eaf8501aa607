/* JSON text: written directly into a bounded buffer, and cut into raw pieces without
 * being changed. */
#ifndef NODE_JSON_H
#define NODE_JSON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/codec/codec.h"
#include "common/json_cursor.h"

/* A growable run of characters that cannot grow past its maximum: beyond it `overflow` is set
 * and nothing more is written.  Reusable; `base` is not terminated. */
struct text {
    char *base;
    size_t size, capacity, max; /* bytes */
    bool overflow;
};

/* One in an array of the caller's: it never grows, and nobody closes it. */
#define TEXT_IN(array) ((struct text){.base = (array), .capacity = sizeof(array), .max = sizeof(array)})

void text_init(struct text *t, size_t max);
void text_close(struct text *t);
void text_reset(struct text *t);
void text_put(struct text *t, const char *bytes, size_t size);
void text_cstr(struct text *t, const char *s);
void text_char(struct text *t, char c);
void text_uint(struct text *t, uint64_t v);
void text_int(struct text *t, int64_t v);
void text_hex(struct text *t, const void *bytes, size_t size); /* two lowercase digits for each byte */
void text_printf(struct text *t, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* A string with quotes and escapes.  Bytes that are not UTF-8 become U+FFFD, so the output is
 * always JSON. */
void json_quote(struct text *t, struct assent_bytes s);
void json_quote_cstr(struct text *t, const char *s);
/* The same for a text that people read as it is: what would move the cursor of a terminal or turn the
 * direction of writing is escaped too. */
void json_quote_visible(struct text *t, struct assent_bytes s);
/* Is it UTF-8 without any of that? */
bool json_is_visible(struct assent_bytes s);

/* A decoded value as JSON.  Of a CODEC_JSON the text is written as it is; BIN becomes a string
 * of hex digits; nil and OTHER become null. */
void json_value(struct text *t, const struct codec_node *n);

/* What a text holds, counted without parsing it.  For invalid JSON the counts are meaningless. */
struct json_census {
    size_t containers, values;
    size_t compact_bytes; /* without white space */
};
struct json_census json_take_census(struct assent_bytes raw);
/* Would the tree of a request's text take more memory than any valid request needs outside of its payloads?
 * An empty object takes 70 times the size of its text. */
bool json_is_too_complex(struct assent_bytes raw);
#define JSON_TOO_COMPLEX "has too many objects, lists or values"

/* ---- raw pieces of a text that is known to be JSON ---- */

/* Copy without white space between tokens; numbers and strings stay byte for byte.  False:
 * nested deeper than ASSENT_NESTING_MAX. */
bool json_compact(struct text *out, struct assent_bytes raw);
/* The same at any depth, and spelled so that no string contains SEALED_MARK. */
void json_put_unmarked(struct text *out, struct assent_bytes raw);

/* Is this one JSON value, complete and within the nesting limit? */
bool json_valid(struct assent_bytes raw);

#endif /* NODE_JSON_H */
