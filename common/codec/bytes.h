/* Texts and bytes by length: what their users compare and name all the time. */
#ifndef STATEMACHINE_BYTES_H
#define STATEMACHINE_BYTES_H

#include <stdbool.h>
#include <string.h>
#include <strings.h>

#include "assent/types.h"

static inline bool bytes_equal(struct assent_bytes a, struct assent_bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.base, b.base, a.size) == 0);
}

/* The order of memcmp(), in which a prefix comes first. */
static inline int bytes_compare(struct assent_bytes a, struct assent_bytes b)
{
    const size_t size = a.size < b.size ? a.size : b.size;
    const int order = size > 0 ? memcmp(a.base, b.base, size) : 0;
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

static inline bool bytes_have_prefix(struct assent_bytes text, struct assent_bytes prefix)
{
    return text.size >= prefix.size && (prefix.size == 0 || memcmp(text.base, prefix.base, prefix.size) == 0);
}

static inline bool bytes_have_prefix_nocase(struct assent_bytes text, const char *prefix)
{
    return text.size >= strlen(prefix) && strncasecmp((const char *)text.base, prefix, strlen(prefix)) == 0;
}

static inline bool bytes_contain(struct assent_bytes text, const char *part)
{
    return text.size > 0 && memmem(text.base, text.size, part, strlen(part)) != NULL;
}

/* The text without its NUL; borrowed. */
static inline struct assent_bytes bytes_of(const char *text)
{
    return (struct assent_bytes){(const uint8_t *)text, strlen(text)};
}

/* The text without JSON's white space at both ends. */
static inline struct assent_bytes bytes_trimmed(struct assent_bytes text)
{
    static const char space[] = {' ', '\t', '\r', '\n'};
    while (text.size > 0 && memchr(space, text.base[0], sizeof space) != NULL)
        text = (struct assent_bytes){text.base + 1, text.size - 1};
    while (text.size > 0 && memchr(space, text.base[text.size - 1], sizeof space) != NULL)
        text.size--;
    return text;
}

/* Remove what precedes the first `end`, or everything, from `text` and return it.  `end` is removed too. */
static inline struct assent_bytes bytes_take_to(struct assent_bytes *text, char end)
{
    const uint8_t *at = text->size > 0 ? memchr(text->base, end, text->size) : NULL;
    const struct assent_bytes part = {text->base, at != NULL ? (size_t)(at - text->base) : text->size};
    const size_t taken = part.size + (at != NULL);
    *text = (struct assent_bytes){text->base + taken, text->size - taken};
    return part;
}

#endif /* STATEMACHINE_BYTES_H */
