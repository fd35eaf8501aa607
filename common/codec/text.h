/* What may be called text: UTF-8 without NUL, names without control characters, JSON.  Pure;
 * no memory. */
#ifndef STATEMACHINE_TEXT_H
#define STATEMACHINE_TEXT_H

#include <stdbool.h>

#include "assent/types.h"

/* Valid UTF-8 (shortest forms, no surrogates, at most U+10FFFF; Unicode 3.9, table 3-7)
 * without NUL. */
bool text_is_utf8(struct assent_bytes v);

/* Holds a byte below `least`, which is at most 0x80, or 0x7f. */
bool text_has_below(struct assent_bytes v, uint8_t least);
/* Holds a byte below 0x20 or 0x7f. */
bool text_has_control(struct assent_bytes v);
/* 1 to ASSENT_NAME_BYTES_MAX bytes of UTF-8 without control characters. */
bool text_is_name(struct assent_bytes v);

/* The first `max` bytes at most, not ending inside a UTF-8 sequence. */
struct assent_bytes text_cut(struct assent_bytes v, size_t max);

/* Copy what a peer has sent into `out` as a NUL-terminated text, cut between two characters.  Valid UTF-8,
 * newlines and tabs stay, and CR LF becomes a newline.  Other control characters, marks that turn the
 * direction of writing and bytes that are not UTF-8 become '?'.  White space and an incomplete character at
 * the end are dropped.  Returns the length; `size` is not 0. */
size_t text_clean(char *out, size_t size, struct assent_bytes v);

/* One JSON value (RFC 8259) with white space around it allowed, at most
 * ASSENT_NESTING_MAX deep. */
bool text_is_json(struct assent_bytes v);
/* The same, as deep as a text of 64 KiB can be. */
bool text_is_deep_json(struct assent_bytes v);

#endif /* STATEMACHINE_TEXT_H */
