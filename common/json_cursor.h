/* Cuts a JSON text into raw pieces, without validating or changing it. */
#ifndef COMMON_JSON_CURSOR_H
#define COMMON_JSON_CURSOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "assent/types.h"
#include "common/words.h"

struct json_cursor {
    const char *at, *end;
};

static inline bool json_is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

static inline void json_skip_space(struct json_cursor *c)
{
    while (c->at < c->end && json_is_space(*c->at))
        c->at++;
}

/* Step over a string; the cursor is on its first quote. */
static inline void json_skip_string(struct json_cursor *c)
{
    const uint8_t *at = (const uint8_t *)c->at + 1, *end = (const uint8_t *)c->end;
    while ((at = word_skip_plain(at, end)) < end && *at != '"')
        at += *at == '\\' && at + 1 < end ? 2 : 1;
    c->at = (const char *)(at < end ? at + 1 : end);
}

/* Cut the value that starts at the cursor (after white space) and step over it. */
static inline struct assent_bytes json_cut(struct json_cursor *c)
{
    json_skip_space(c);
    const char *start = c->at;
    uint32_t depth = 0;
    while (c->at < c->end) {
        char ch = *c->at;
        if (ch == '"') {
            json_skip_string(c);
        } else if (ch == '{' || ch == '[') {
            depth++;
            c->at++;
        } else if (ch == '}' || ch == ']') {
            if (depth == 0)
                break;
            depth--;
            c->at++;
        } else if (depth == 0 && (ch == ',' || ch == ':' || json_is_space(ch))) {
            break;
        } else {
            c->at++;
            continue; /* inside a number or a word */
        }
        if (depth == 0)
            break;
    }
    return (struct assent_bytes){(const uint8_t *)start, (size_t)(c->at - start)};
}

/* Step into the object or list at the cursor; then json_next() cuts member after member: of an
 * object `key` gets the raw key with its quotes.  False: no more. */
static inline void json_enter(struct json_cursor *c)
{
    json_skip_space(c);
    if (c->at < c->end)
        c->at++;
}

static inline bool json_next(struct json_cursor *c, bool object, struct assent_bytes *key,
                             struct assent_bytes *value)
{
    json_skip_space(c);
    if (c->at < c->end && *c->at == ',') {
        c->at++;
        json_skip_space(c);
    }
    if (c->at >= c->end || *c->at == '}' || *c->at == ']')
        return false;
    if (object) {
        *key = json_cut(c);
        json_skip_space(c);
        if (c->at < c->end)
            c->at++; /* the colon */
    }
    *value = json_cut(c);
    return true;
}

#endif /* COMMON_JSON_CURSOR_H */
