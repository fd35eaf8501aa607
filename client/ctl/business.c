/* Business types in the form that `business put` takes. */
#include "client/ctl/business.h"

#include <stdlib.h>
#include <string.h>

enum exit_code business_flatten(struct fields *f)
{
    const struct piece template = fields_get(f, "template");
    if (!piece_is(template, '{'))
        return EXIT_DONE;
    const enum exit_code code = fields_merge(f, template);
    (void)json_object_del(f->values, "template");
    (void)json_object_del(f->values, "execute"); /* every type executes its tries */
    return code;
}

enum exit_code business_show(const struct ctl *ctl, const struct answer *a)
{
    if (ctl->json || a->code != EXIT_DONE)
        return show_answer(ctl, a, NULL);
    struct fields f = {.schema = command_schema(COMMAND_BUSINESS_PUT)->fields, .values = json_object()};
    enum exit_code code = fields_merge(&f, a->shown);
    code = code == EXIT_DONE ? business_flatten(&f) : code;
    char *text = fields_format(&f);
    if (code == EXIT_DONE)
        show_piece_json(piece_of(text, strlen(text)), false);
    free(text);
    json_decref(f.values);
    return code;
}
