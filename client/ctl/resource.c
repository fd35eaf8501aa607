/* `resource test`: every node logs in to the database, because any of them may lead next. */
#include <stdio.h>
#include <string.h>

#include "client/ctl/ctl.h"

/* The version, and what an administrator should do. */
static json_t *says(const json_t *data)
{
    const char *version = json_string_value(json_object_get(data, "version"));
    const char *advice = json_string_value(json_object_get(data, "advice"));
    return advice != NULL ? json_sprintf("%s; %s", version != NULL ? version : "", advice)
                          : json_string(version);
}

/* What this node came to, as a row of the table. */
static json_t *row_of(const json_t *node, const struct answer *a)
{
    json_t *row = json_object();
    const json_t *took = json_object_get(a->data, "tookUs");
    (void)json_object_set(row, "node", json_object_get(node, "id"));
    (void)json_object_set(row, "name", json_object_get(node, "name"));
    (void)json_object_set_new(row, "result", json_string(a->code == EXIT_DONE ? "OK" : a->error));
    (void)json_object_set_new(row, "says", a->code == EXIT_DONE ? says(a->data) : json_string(a->message));
    (void)json_object_set_new(row, "tookUs", took != NULL ? json_deep_copy(took) : json_null());
    return row;
}

static enum exit_code show_rows(const struct ctl *ctl, const json_t *rows, enum exit_code code)
{
    if (ctl->json)
        show_json(rows);
    else
        show_value(rows, "node name result tookUs says");
    return code;
}

enum exit_code resource_test_main(const struct ctl *ctl, int argc, char **argv)
{
    char name[512] = "", path[sizeof name + 32];
    struct answer view, a = {.code = EXIT_DONE};
    enum exit_code code = EXIT_DONE;
    if (argc != 1)
        return usage_error("'resource test' takes the name of a resource");
    if (!api_escape(name, sizeof name, argv[0]))
        return usage_error("the name is too long");
    (void)snprintf(path, sizeof path, "/api/v1/resource/%s/test", name);
    status_view(ctl, &view);
    if (view.code != EXIT_DONE)
        return show_failure(ctl, &view);
    json_t *rows = json_array(), *node;
    size_t i;
    json_array_foreach(json_object_get(view.data, "nodes"), i, node)
    {
        json_t *fields = json_pack("{s:O}", "node", json_object_get(node, "id"));
        api_command(ctl, path, fields, true, &a);
        json_decref(fields);
        if (strcmp(a.error, "NOT_FOUND") == 0)
            break;
        code = a.code > code ? a.code : code;
        (void)json_array_append_new(rows, row_of(node, &a));
        api_close(&a);
    }
    code = strcmp(a.error, "NOT_FOUND") == 0 ? show_failure(ctl, &a) : show_rows(ctl, rows, code);
    api_close(&a); /* once more does no harm */
    json_decref(rows);
    api_close(&view);
    return code;
}
