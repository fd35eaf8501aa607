/* An action on many transactions.
 *
 * A preview lists what the filter finds, and the action then names those rows in `only`.  Without a
 * preview the cluster applies the filter itself.  Each page is a request with a key of its own, so a lost
 * response is asked for again and nothing is done twice. */
#include "client/ctl/bulk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "client/ctl/actions.h"
#include "client/ctl/namespaces.h"

#define BASE       "/api/v1"
#define UNFINISHED "ACTIVE,RUNNING,PREPARING,COMMITTING,ROLLING_BACK,SUSPENDED"
#define COLUMNS    "xid status mode businessType businessKey"
#define PATH_BYTES 8192

struct totals {
    json_int_t acted, refused;
    json_t *refusals; /* objects with xid and error */
};

static const char *get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool is_irreversible(const struct bulk *bulk)
{
    return strcmp(bulk->verb, "force") == 0 || strcmp(bulk->verb, "back") == 0 || bulk->decision != NULL;
}

/* As previews name it. */
static const char *name_action(const struct bulk *bulk)
{
    return bulk->decision != NULL ? bulk->decision : bulk->verb;
}

static bool has_value(const struct fields *f, const char *name, const char *json)
{
    return strcmp(get_text(f->values, name), json) == 0;
}

static enum exit_code refuse_empty_filter(const char *name)
{
    return usage_error("this value of %s filters nothing: give another, or leave it out", name);
}

enum exit_code bulk_check_filter(const struct bulk *bulk, const struct fields *filter)
{
    const char *empty = NULL;
    bool given = bulk->only != NULL;
    for (uint32_t i = 0; filter->schema[i].name != NULL; i++) {
        const char *name = filter->schema[i].name;
        if (fields_get(filter, name).size == 0 || i == QUERY_TXN_LIST_AFTER || i == QUERY_TXN_LIST_LIMIT ||
            i == QUERY_TXN_LIST_ORDER)
            continue;
        if (i >= QUERY_TXN_LIST_NR)
            return usage_error("--all has no filter %s: save 'txn list --json' in a file, and use --only",
                               name);
        if (has_value(filter, name, "\"\""))
            return refuse_empty_filter(name);
        if (has_value(filter, name, "false"))
            empty = name;
        else if (i != QUERY_TXN_LIST_FROM_US && i != QUERY_TXN_LIST_OLDER_THAN_MS)
            given = true;
        else
            given = given || !has_value(filter, name, "0");
    }
    if (empty != NULL && (!given || is_irreversible(bulk)))
        return refuse_empty_filter(empty);
    return given ? EXIT_DONE : usage_error("--all needs a filter: status=, mode=, errorText= or another");
}

/* ---- the preview ---- */

static bool add_parameter(char path[PATH_BYTES], const char *name, const char *value)
{
    const size_t used = strlen(path);
    return (size_t)snprintf(path + used, PATH_BYTES - used, "&%s=", name) < PATH_BYTES - used &&
           api_escape(path, PATH_BYTES, value);
}

/* The listing of what the action would meet.  False: it does not fit. */
static bool make_listing_path(const struct bulk *bulk, const struct fields *body, const char *after,
                              char path[PATH_BYTES])
{
    const bool reviews = bulk->decision != NULL && strcasecmp(bulk->decision, "reviewed") == 0;
    bool fits = true;
    (void)snprintf(path, PATH_BYTES, BASE "/transactions?limit=%d&archive=false", ASSENT_PAGE_ROWS_MAX);
    for (uint32_t i = 0; i < QUERY_TXN_LIST_NR; i++) {
        size_t size;
        const struct piece json = fields_get(body, body->schema[i].name);
        char *given = json.size > 0 ? piece_text(json, &size) : NULL;
        const char *value = given != NULL ? given : "";
        if (i == QUERY_TXN_LIST_AFTER && after[0] != '\0')
            value = after;
        else if (i == QUERY_TXN_LIST_STATUS && value[0] == '\0' && bulk->decision == NULL)
            value = UNFINISHED;
        else if (i == QUERY_TXN_LIST_OUTCOME && value[0] == '\0' && bulk->decision != NULL)
            value = reviews ? "HEURISTIC,UNVERIFIED" : "IN_DOUBT";
        if (value[0] != '\0' && i != QUERY_TXN_LIST_LIMIT)
            fits = fits && add_parameter(path, body->schema[i].name, value);
        free(given);
    }
    return fits;
}

static enum exit_code list_rows(const struct ctl *ctl, const struct bulk *bulk, const struct fields *body,
                                json_t *rows)
{
    char path[PATH_BYTES], after[512] = "";
    enum exit_code code;
    do {
        struct answer a;
        if (!make_listing_path(bulk, body, after, path))
            return usage_error("the filter is too long");
        api_call(ctl, "GET", path, NULL, false, &a);
        code = a.code == EXIT_DONE ? EXIT_DONE : show_failure(ctl, &a);
        (void)json_array_extend(rows, json_object_get(a.data, "transactions"));
        (void)snprintf(after, sizeof after, "%s", get_text(a.data, "next"));
        api_close(&a);
    } while (after[0] != '\0');
    const size_t matches = json_array_size(rows);
    if (code == EXIT_DONE)
        actions_keep_allowed(ctl, name_action(bulk), is_irreversible(bulk), rows);
    if (json_array_size(rows) < matches)
        show_error("matches that do not allow the action, and are left out: %zu",
                   matches - json_array_size(rows));
    return code;
}

static enum exit_code load_rows(const char *path, json_t *rows)
{
    json_error_t error;
    json_t *file = json_load_file(path, JSON_ALLOW_NUL, &error), *row;
    json_t *listed = json_object_get(file, "transactions");
    bool valid = json_is_array(listed);
    size_t i;
    json_array_foreach(listed, i, row)
    {
        valid =
            valid && get_text(row, "xid")[0] != '\0' && json_is_integer(json_object_get(row, "createdUs"));
        (void)json_array_append(rows, row);
    }
    const enum exit_code code =
        valid ? EXIT_DONE
              : usage_error("--only %s: %s", path,
                            file == NULL ? error.text : "it is not the JSON of a dry run or of 'txn list'");
    json_decref(file);
    return code;
}

static void show_dry_run(const struct ctl *ctl, const struct bulk *bulk, json_t *rows)
{
    if (ctl->json) {
        json_t *preview = json_pack("{sO}", "transactions", rows);
        show_json(preview);
        json_decref(preview);
        return;
    }
    if (json_array_size(rows) > 0)
        show_value(rows, COLUMNS);
    show_line("%zu match; nothing was changed", json_array_size(rows));
    if (json_array_size(rows) > 0)
        show_line("To act on exactly these, save this list with --json and give it to --only.");
    (void)fflush(stdout);
    actions_show_warnings(name_action(bulk), rows);
}

static bool confirm_rows(const struct ctl *ctl, const struct bulk *bulk, const json_t *rows)
{
    char reply[16];
    if (ctl->json || !isatty(STDOUT_FILENO)) {
        for (size_t i = 0; i < json_array_size(rows); i++)
            show_error("%s is %s", get_text(json_array_get(rows, i), "xid"),
                       get_text(json_array_get(rows, i), "status"));
    } else {
        show_value(rows, COLUMNS);
        (void)fflush(stdout);
    }
    actions_show_warnings(name_action(bulk), rows);
    (void)fprintf(stderr, "'%s' cannot be undone. Apply it to %s %zu? [y/N] ", bulk->verb,
                  json_array_size(rows) == 1 ? "this" : "these", json_array_size(rows));
    return fgets(reply, sizeof reply, stdin) != NULL &&
           (strcasecmp(reply, "y\n") == 0 || strcasecmp(reply, "yes\n") == 0);
}

/* ---- the action ---- */

/* Leaves the last response in `a`, and the field `after` of a page that has failed in `body`. */
static void act_on_pages(const struct ctl *ctl, const char *verb, struct fields *body, struct totals *totals,
                         struct answer *a)
{
    char path[128];
    (void)snprintf(path, sizeof path, BASE "/transactions/%s", verb);
    for (;; api_close(a)) {
        char *text = fields_format(body);
        api_call(ctl, "POST", path, text, false, a);
        free(text);
        if (a->code != EXIT_DONE)
            return;
        totals->acted += json_integer_value(json_object_get(a->data, "acted"));
        totals->refused += json_integer_value(json_object_get(a->data, "refused"));
        (void)json_array_extend(totals->refusals, json_object_get(a->data, "refusals"));
        if (get_text(a->data, "next")[0] == '\0')
            return;
        fields_put(body, "after", piece_member(a->shown, "next"));
    }
}

static void put_only(struct fields *body, const json_t *rows, size_t first)
{
    json_t *only = json_array();
    for (size_t i = first; i < json_array_size(rows) && i < first + ASSENT_PAGE_ROWS_MAX; i++) {
        const json_t *row = json_array_get(rows, i);
        (void)json_array_append_new(only, json_pack("{sO sO sO* sO*}", "xid", json_object_get(row, "xid"),
                                                    "createdUs", json_object_get(row, "createdUs"), "status",
                                                    json_object_get(row, "status"), "state",
                                                    json_object_get(row, "state")));
    }
    char *text = json_dumps(only, JSON_COMPACT);
    if (text == NULL)
        abort();
    fields_put(body, "only", piece_of(text, strlen(text)));
    free(text);
    json_decref(only);
}

static void act_on_rows(const struct ctl *ctl, const char *verb, struct fields *body, const json_t *rows,
                        struct totals *totals, struct answer *a)
{
    for (size_t first = 0; first < json_array_size(rows) && a->code == EXIT_DONE;
         first += ASSENT_PAGE_ROWS_MAX) {
        (void)json_object_del(body->values, "after");
        put_only(body, rows, first);
        api_close(a);
        act_on_pages(ctl, verb, body, totals, a);
    }
}

/* `rows` NULL: there was no preview. */
static void show_totals(const struct ctl *ctl, const struct totals *totals, const json_t *rows)
{
    const json_int_t changed =
        rows != NULL ? (json_int_t)json_array_size(rows) - totals->acted - totals->refused : 0;
    if (ctl->json) {
        json_t *sums = json_pack("{sI sI}", "acted", totals->acted, "refused", totals->refused);
        if (json_array_size(totals->refusals) > 0)
            (void)json_object_set(sums, "refusals", totals->refusals);
        if (rows != NULL)
            (void)json_object_set_new(sums, "changed", json_integer(changed));
        show_json(sums);
        json_decref(sums);
        return;
    }
    for (size_t i = 0; i < json_array_size(totals->refusals); i++)
        show_error("%s: %s", get_text(json_array_get(totals->refusals, i), "xid"),
                   get_text(json_array_get(totals->refusals, i), "error"));
    (void)printf("%lld acted on, %lld refused", totals->acted, totals->refused);
    if (changed > 0)
        (void)printf(", %lld changed since the preview and skipped", changed);
    (void)putchar('\n');
}

static enum exit_code act(const struct ctl *ctl, const char *verb, struct fields *body, const json_t *rows)
{
    struct totals totals = {.refusals = json_array()};
    struct answer a = {.code = EXIT_DONE};
    if (rows != NULL)
        act_on_rows(ctl, verb, body, rows, &totals, &a);
    else
        act_on_pages(ctl, verb, body, &totals, &a);
    const enum exit_code code = a.code;
    if (code == EXIT_DONE) {
        show_totals(ctl, &totals, rows);
    } else {
        size_t size;
        const struct piece after = fields_get(body, "after");
        char *next = rows == NULL && after.size > 0 ? piece_text(after, &size) : NULL;
        (void)show_failure(ctl, &a);
        show_error("%lld acted on, %lld refused before; go on with%s%s", totals.acted, totals.refused,
                   next != NULL ? " after=" : " the same command", next != NULL ? next : "");
        free(next);
    }
    api_close(&a);
    json_decref(totals.refusals);
    return code;
}

static enum exit_code run_in_namespace(const struct ctl *ctl, const struct bulk *bulk, struct fields *body)
{
    const bool asks = is_irreversible(bulk) && !bulk->yes && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
    if (!asks && !bulk->dry_run && bulk->only == NULL)
        return act(ctl, bulk->verb, body, NULL);
    json_t *rows = json_array();
    enum exit_code code = bulk->only != NULL ? load_rows(bulk->only, rows) : list_rows(ctl, bulk, body, rows);
    if (code == EXIT_DONE && bulk->dry_run) {
        show_dry_run(ctl, bulk, rows);
    } else if (code == EXIT_DONE && asks && json_array_size(rows) > 0 && !confirm_rows(ctl, bulk, rows)) {
        show_error("nothing was changed");
        code = EXIT_REFUSED;
    } else if (code == EXIT_DONE) {
        code = act(ctl, bulk->verb, body, rows);
    }
    json_decref(rows);
    return code;
}

enum exit_code bulk_run(const struct ctl *ctl, const struct bulk *bulk, struct fields *body)
{
    if (!bulk->all_namespaces)
        return run_in_namespace(ctl, bulk, body);
    json_t *namespaces = json_array();
    enum exit_code code = namespaces_find(ctl, namespaces);
    for (size_t i = 0; code == EXIT_DONE && i < json_array_size(namespaces); i++) {
        struct ctl scoped = *ctl;
        struct fields own = *body;
        scoped.ns = get_text(json_array_get(namespaces, i), "namespace");
        own.values = json_deep_copy(body->values);
        if (!ctl->json)
            show_line("namespace '%s':", scoped.ns);
        code = run_in_namespace(&scoped, bulk, &own);
        json_decref(own.values);
    }
    json_decref(namespaces);
    return code;
}
