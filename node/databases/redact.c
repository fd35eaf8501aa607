/* Error messages of databases without the values that they quote.
 *
 * Servers convert, escape and truncate the values in their messages, so searching for the parameters would
 * miss some.  A message is withheld unless it is known to hold names only. */
#include "node/databases/redact.h"

#include <stdio.h>
#include <string.h>

/* The last `part` of `text` that begins before `end`; NULL: there is none. */
static const char *find_last(const char *text, const char *end, const char *part)
{
    const char *last = NULL;
    for (const char *at = text; (at = strstr(at, part)) != NULL && at < end; at++)
        last = at;
    return last;
}

/* AT mode reports conflicts as "row KEY of TABLE ...".  Returns the text after the key; NULL: it is none. */
static const char *skip_row_key(const char *error)
{
    static const char *const conflicts[] = {" is held by the global transaction ", " was changed after "};
    for (size_t i = 0; i < sizeof conflicts / sizeof conflicts[0]; i++) {
        const char *conflict = find_last(error, error + strlen(error), conflicts[i]);
        if (conflict != NULL)
            return find_last(error, conflict, " of ");
    }
    return NULL;
}

const char *redact_error(const struct conn_answer *a, char out[CONN_ERROR_BYTES_MAX])
{
    if (a->sqlstate[0] == 0 || a->class == CONN_LOST) /* not about a statement */
        return a->error;
    const bool names_row = strncmp(a->error, "row ", 4) == 0;
    const char *after_key = names_row ? skip_row_key(a->error) : NULL;
    if (after_key != NULL) {
        snprintf(out, CONN_ERROR_BYTES_MAX, "a row%s", after_key);
        return out;
    }
    /* The other errors of AT mode name tables and branches, except a failed rollback's. */
    const bool of_at_mode = strncmp(a->sqlstate, "ZA", 2) == 0 && strcmp(a->sqlstate, "ZA003") != 0;
    if (!names_row && (a->names_only || of_at_mode))
        return a->error;
    char number[24] = "";
    if (a->number != 0)
        snprintf(number, sizeof number, ", error %u", a->number);
    snprintf(out, CONN_ERROR_BYTES_MAX,
             "SQLSTATE %s%s; the database's message is withheld because it may quote encrypted data",
             a->sqlstate, number);
    return out;
}
