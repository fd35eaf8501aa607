/* Statements that go to a connection as one list (conn.h), while they are written. */
#ifndef NODE_SCRIPT_H
#define NODE_SCRIPT_H

#include <stddef.h>

#include "common/codec/commands/all.h"
#include "node/base/json.h"
#include "node/databases/conn.h"

/* A branch's own, each between two that count its rows, with what goes before and after them. */
#define SCRIPT_MAX (3 * STATEMENTS_MAX + 8)

struct script {
    struct text text; /* write the next statement here, then call script_add() */
    uint32_t n;
    /* private */
    struct conn_statement list[SCRIPT_MAX];
    size_t end[SCRIPT_MAX];      /* of its text */
    uint32_t values[SCRIPT_MAX]; /* of all up to it */
    struct conn_value *value;
    uint32_t value_n, value_room;
};

void script_init(struct script *s, size_t bytes_max);
void script_close(struct script *s);
/* Forget all statements. */
void script_reset(struct script *s);
/* A value for the next placeholder of the next statement; takes the text.  False: no memory. */
bool script_value(struct script *s, struct conn_value value);
/* How many values the next statement has so far. */
uint32_t script_values(const struct script *s);
/* The statement is complete.  `like`: everything but its text and its values. */
void script_add(struct script *s, const struct conn_statement *like);
/* All of them; borrowed until the next change.  NULL: their texts are too long. */
struct conn_statement *script_list(struct script *s);

#endif /* NODE_SCRIPT_H */
