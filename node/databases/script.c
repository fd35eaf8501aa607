/* Puts statements together.  Texts and values move while they grow, so pointers come last. */
#include "node/databases/script.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "node/databases/payload.h"

void script_init(struct script *s, size_t bytes_max)
{
    memset(s, 0, sizeof *s);
    text_init(&s->text, bytes_max);
}

void script_reset(struct script *s)
{
    text_reset(&s->text);
    while (s->value_n > 0)
        payload_free(&s->value[--s->value_n]);
    s->n = 0;
}

void script_close(struct script *s)
{
    script_reset(s);
    text_close(&s->text);
    free(s->value);
}

bool script_value(struct script *s, struct conn_value value)
{
    if (s->value_n == s->value_room) {
        uint32_t room = 2 * s->value_room + 8;
        struct conn_value *more = realloc(s->value, room * sizeof *more);
        if (more == NULL) {
            payload_free(&value);
            return false;
        }
        s->value = more;
        s->value_room = room;
    }
    s->value[s->value_n++] = value;
    return true;
}

uint32_t script_values(const struct script *s)
{
    return s->value_n - (s->n > 0 ? s->values[s->n - 1] : 0);
}

void script_add(struct script *s, const struct conn_statement *like)
{
    assert(s->n < SCRIPT_MAX);
    s->list[s->n] = *like;
    s->end[s->n] = s->text.size;
    s->values[s->n++] = s->value_n;
}

struct conn_statement *script_list(struct script *s)
{
    size_t from = 0;
    uint32_t value = 0;
    for (uint32_t i = 0; i < s->n; i++) {
        s->list[i].sql = (struct assent_bytes){(const uint8_t *)s->text.base + from, s->end[i] - from};
        s->list[i].values = s->value + value;
        s->list[i].n = s->values[i] - value;
        from = s->end[i];
        value = s->values[i];
    }
    return s->text.overflow ? NULL : s->list;
}
