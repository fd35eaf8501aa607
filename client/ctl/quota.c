/* The output of the `quota` and `pause` commands. */
#include "client/ctl/quota.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define FIGURE_BYTES 32

static void format_figure(char out[FIGURE_BYTES], json_int_t n, bool bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
    double value = (double)n;
    size_t unit = 0;
    for (; bytes && value >= 1024 && unit + 1 < sizeof units / sizeof units[0]; unit++)
        value /= 1024;
    (void)snprintf(out, FIGURE_BYTES, "%.*f%s%s", unit > 0, value, bytes ? " " : "",
                   bytes ? units[unit] : "");
}

static json_t *format_usage(const json_t *row, const char *quota)
{
    const bool bytes = strcmp(quota, "storedBytes") == 0;
    const json_int_t limit = json_integer_value(json_object_get(json_object_get(row, "limits"), quota));
    char used[FIGURE_BYTES], most[FIGURE_BYTES];
    format_figure(used, json_integer_value(json_object_get(json_object_get(row, "usage"), quota)), bytes);
    format_figure(most, limit, bytes);
    return limit > 0 ? json_sprintf("%s of %s", used, most) : json_string(used);
}

static const char *get_namespace(const json_t *row)
{
    const json_t *name = json_object_get(row, "namespace");
    return name == NULL ? "(all)" : json_string_length(name) > 0 ? json_string_value(name) : "(default)";
}

enum exit_code quota_show(const struct ctl *ctl, const struct answer *a)
{
    if (a->code != EXIT_DONE || ctl->json)
        return show_answer(ctl, a, NULL);
    const json_t *page = json_object_get(a->data, "quotas");
    const char *next = json_string_value(json_object_get(a->data, "next"));
    json_t *table = json_array();
    bool complete = true;
    for (size_t i = 0; i < (page != NULL ? json_array_size(page) : 1); i++) {
        const json_t *row = page != NULL ? json_array_get(page, i) : a->data;
        complete = complete && json_is_true(json_object_get(row, "complete"));
        (void)json_array_append_new(table,
                                    json_pack("{sssososo}", "namespace", get_namespace(row),
                                              "openTransactions", format_usage(row, "openTransactions"),
                                              "storedBytes", format_usage(row, "storedBytes"),
                                              "requestsPerSecond", format_usage(row, "requestsPerSecond")));
    }
    show_value(table, NULL);
    json_decref(table);
    if (next != NULL)
        show_line("more: after=%s", next);
    if (!complete)
        show_error("older data is not counted yet, so stored bytes are lower bounds");
    return EXIT_DONE;
}

/* The time since `since_us` in its largest unit, such as "5m". */
static json_t *format_age(json_int_t since_us)
{
    const json_int_t seconds = time(NULL) - since_us / 1000000;
    if (seconds < 120)
        return json_sprintf("%llds", seconds > 0 ? seconds : 0);
    if (seconds < 2 * 3600)
        return json_sprintf("%lldm", seconds / 60);
    return seconds < 2 * 86400 ? json_sprintf("%lldh", seconds / 3600)
                               : json_sprintf("%lldd", seconds / 86400);
}

enum exit_code quota_show_pauses(const struct ctl *ctl, const struct answer *a)
{
    if (a->code != EXIT_DONE || ctl->json)
        return show_answer(ctl, a, NULL);
    json_t *rows = json_deep_copy(json_object_get(a->data, "pauses"));
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i), *prefix = json_object_get(row, "prefix");
        (void)json_object_set(row, "paused", prefix != NULL ? prefix : json_object_get(row, "businessType"));
        (void)json_object_set_new(row, "namespace", json_string(get_namespace(row)));
        (void)json_object_set_new(row, "age",
                                  format_age(json_integer_value(json_object_get(row, "sinceUs"))));
    }
    show_value(rows, "paused namespace by reason age");
    json_decref(rows);
    return EXIT_DONE;
}
