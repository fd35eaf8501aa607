/* Turns the facts about a step into lines of a time and a phrase. */
#include "client/ctl/history.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* `text` has no character that JSON escapes. */
static bool has_text(struct piece row, const char *name, const char *text)
{
    const struct piece value = piece_member(row, name);
    return value.size == strlen(text) + 2 && memcmp(value.at + 1, text, value.size - 2) == 0;
}

/* Gives the member as a text, which is empty if it is absent. */
static char *copy_member(struct piece row, const char *name)
{
    size_t size;
    return piece_text(piece_member(row, name), &size);
}

static long long read_time(struct piece row, const char *name)
{
    char *digits = copy_member(row, name);
    const long long us = strtoll(digits, NULL, 10);
    free(digits);
    return us;
}

static void show_event(long long us, const char *phrase)
{
    char time[SHOW_TIME_BYTES];
    (void)printf("    %-24s  %s\n", us > 0 ? show_format_time(us, time) : "-", phrase);
}

/* Of a step that the application runs itself, the cluster sees only the registration. */
static bool has_only_started(struct piece row)
{
    return read_time(row, "ranUs") == read_time(row, "registeredUs") &&
           !has_text(row, "status", "CONFIRMED") && !has_text(row, "undo", "UNDONE");
}

static const char *describe_run(struct piece row)
{
    const bool has_time = read_time(row, "ranUs") > 0;
    if (has_text(row, "skipped", "action") || has_text(row, "skipped", "try"))
        return "skipped by an operator";
    if (piece_member(row, "failure").size > 0)
        return has_time ? "failed" : "ended without a result";
    if (has_text(row, "action", "SUCCEEDED"))
        return "ran";
    if (has_time)
        return has_only_started(row) ? "started" : "ran";
    if (has_text(row, "status", "REGISTERED"))
        return "has not run";
    if (has_text(row, "status", "ACCEPTED"))
        return "has not been acknowledged";
    return "has no result";
}

/* NULL: neither a confirm nor a compensation has ended. */
static const char *describe_end(struct piece row)
{
    static const struct {
        const char *undo, *phrase;
    } phrases[] = {{"UNDONE", "undone"},
                   {"NO_WORK", "had nothing to undo"},
                   {"SKIPPED", "not undone: an operator skipped the compensation"},
                   {"IMPOSSIBLE", "not undone: its guard row is gone"},
                   {"NO_COMPENSATION", "not undone: it has no compensation"},
                   {"UNKNOWN", "compensated, whether or not there was work"}};
    for (size_t i = 0; i < sizeof phrases / sizeof phrases[0]; i++)
        if (has_text(row, "undo", phrases[i].undo))
            return phrases[i].phrase;
    if (has_text(row, "skipped", "confirm"))
        return "not confirmed: an operator skipped the confirm";
    return has_text(row, "status", "CONFIRMED") && !has_text(row, "confirmUrl", "") ? "confirmed" : NULL;
}

static void show_history(struct piece row)
{
    char *name = copy_member(row, piece_member(row, "step").size > 0 ? "step" : "branch");
    char *failure = copy_member(row, "failure");
    const char *end = describe_end(row);
    show_wrapped("  %s", name);
    show_event(read_time(row, "ranUs"), describe_run(row));
    if (failure[0] != '\0')
        show_wrapped("      %s", failure);
    if (end != NULL)
        show_event(read_time(row, "finishedUs"), end);
    free(failure);
    free(name);
}

void history_show_branches(struct piece branches)
{
    struct piece rest = piece_enter(branches), key, row;
    const char *title = "\nhistory\n";
    while (piece_next(&rest, &key, &row)) {
        if (piece_member(row, "ranUs").size == 0)
            continue;
        (void)fputs(title, stdout);
        title = "";
        show_history(row);
    }
}
