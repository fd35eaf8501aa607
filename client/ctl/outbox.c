/* The output of the `outbox` commands. */
#include "client/ctl/outbox.h"

#include <stdlib.h>
#include <string.h>

/* Does a row of the response's `list` have a `field` that is this text, or any number above 0? */
static bool has_row(const struct answer *a, const char *list, const char *field, const char *text)
{
    const json_t *rows = json_object_get(a->data, list);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *value = json_object_get(json_array_get(rows, i), field);
        if (json_is_string(value) ? strcmp(json_string_value(value), text) == 0
                                  : json_integer_value(value) > 0)
            return true;
    }
    return false;
}

/* The numbers of a table that the leader cannot read are out of date, or were never known. */
static void hide_unknown_counts(json_t *tables)
{
    static const char *const fields[] = {"ready", "held", "parked", "waiting", "oldestMs"};
    for (size_t i = 0; i < json_array_size(tables); i++) {
        json_t *table = json_array_get(tables, i);
        if (!json_is_false(json_object_get(table, "counted")))
            continue;
        for (size_t j = 0; j < sizeof fields / sizeof fields[0]; j++)
            (void)json_object_set_new(table, fields[j], json_string("unknown"));
    }
}

enum exit_code outbox_show_tables(const struct ctl *ctl, const struct answer *a)
{
    struct answer edited = *a;
    char *text = NULL;
    if (a->code == EXIT_DONE && !ctl->json) {
        hide_unknown_counts(json_object_get(a->data, "outboxes"));
        text = json_dumps(a->data, JSON_COMPACT);
    }
    if (text != NULL)
        edited.shown = piece_of(text, strlen(text));
    const enum exit_code code =
        show_answer(ctl, &edited, "resource namespace table ready held parked waiting oldestMs lastError");
    free(text);
    if (code == EXIT_DONE && !ctl->json && has_row(a, "outboxes", "parked", ""))
        show_line("`assentctl outbox rows RESOURCE` shows why rows are parked");
    return code;
}

enum exit_code outbox_show_rows(const struct ctl *ctl, const struct answer *a)
{
    const enum exit_code code = show_answer(ctl, a, "xid state orderingKey held url parent ageMs lastError");
    if (code == EXIT_DONE && !ctl->json && has_row(a, "rows", "state", "parked"))
        show_line("a parked row holds its key until `assentctl outbox retry`, `correct` or `skip`");
    return code;
}
