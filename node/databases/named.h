/* Statements with named parameters: `id = :from` becomes `id = $1` or `id = ?`.  Pure.
 *
 * No parameters are: what stands in quotes or comments, PostgreSQL's $tag$...$tag$ and
 * `::type`, MariaDB's `:=`.  In a slice of an array, write a space: `[1 : n]`. */
#ifndef NODE_NAMED_H
#define NODE_NAMED_H

#include <stdbool.h>
#include <stdint.h>

#include "node/base/json.h"

#define NAMED_MAX 256 /* parameters of one statement */

struct named {
    uint32_t n;
    struct assent_bytes
        name[NAMED_MAX]; /* one for each placeholder, in their order; borrowed from the statement */
};

/* How a session reads a statement. */
struct named_rules {
    bool postgresql;  /* else MariaDB or MySQL */
    bool backslashes; /* escape quotes in texts */
    bool pooled;      /* the session is shared with other clients: SET becomes SET LOCAL */
    /* Of two numbers that are compared directly, the first is cast.  typing.c finds all others, but needs a
     * statement that PostgreSQL accepts, unlike `$1 between $2 and 10`.  May be NULL. */
    bool (*is_number)(const void *data, struct assent_bytes name);
    const void *data;
};

/* Write the statement with placeholders to `out`.  NULL, or a sentence that says what is
 * wrong with it: placeholders without names, or a command that would end the transaction. */
const char *named_parse(struct text *out, struct named *named, struct assent_bytes sql,
                        const struct named_rules *rules);
/* Is it a CALL or a DO? */
bool named_is_routine(struct assent_bytes sql, const struct named_rules *rules);

#endif /* NODE_NAMED_H */
