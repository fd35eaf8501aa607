/* Prints a transaction with what it waits for and the actions that it allows.
 *
 * The response is read as text, because parsing it would change the numbers in payloads and results. */
#include "client/ctl/transaction.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/ctl/actions.h"
#include "client/ctl/story.h"
#include "client/ctl/waits.h"

static const char *get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool is_written_as(struct piece value, const char *json)
{
    return value.size == strlen(json) && memcmp(value.at, json, value.size) == 0;
}

static bool is_empty(struct piece value)
{
    return value.size == 0 || is_written_as(value, "\"\"") || is_written_as(value, "null") ||
           is_written_as(value, "0") || is_written_as(value, "[]");
}

static void show_json_with_members(struct piece shown, const json_t *waits, const json_t *report,
                                   struct piece process)
{
    json_t *members = json_pack("{sO* sO*}", "waits", waits, "report", report);
    char *added = json_dumps(members, JSON_COMPACT), *text;
    const int size =
        asprintf(&text, "%.*s%s%.*s%s%s", (int)shown.size - 1, shown.at,
                 process.size > 0 ? ",\"progress\":" : "", (int)process.size,
                 process.size > 0 ? process.at : "", json_object_size(members) > 0 ? "," : "", added + 1);
    if (size < 0)
        abort();
    show_piece_json(piece_of(text, (size_t)size), false);
    free(text);
    free(added);
    json_decref(members);
}

/* ---- the head ---- */

static void show_head(struct piece txn)
{
    static const char *const names[] = {
        "xid",         "status",       "suspendedFrom", "outcome",        "mode",
        "name",        "businessType", "businessKey",   "owner",          "parent",
        "nestedCount", "orderingKey",  "reason",        "lastError",      "createdUs",
        "deadlineUs",  "decidedUs",    "finishedUs",    "traceparent",    "customData",
        "data",        "result",       "archived",      "detailsOmitted", "branchesOmitted"};
    int width = 0;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!is_empty(piece_member(txn, names[i])))
            width = MAX(width, (int)strlen(names[i]));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        static const char steps[] = "\"saga of declared steps\"", process[] = "\"process\"",
                          call[] = "\"call of a process\"";
        struct piece value = piece_member(txn, names[i]);
        if (strcmp(names[i], "mode") == 0 && piece_member(txn, "sagaSteps").size > 0)
            value = piece_of(steps, strlen(steps));
        if (strcmp(names[i], "mode") == 0 && piece_member(txn, "process").size > 0)
            value = piece_of(process, strlen(process));
        if (strcmp(names[i], "mode") == 0 && piece_member(txn, "call").size > 0)
            value = piece_of(call, strlen(call));
        if (!is_empty(value))
            show_field(names[i], width, value);
    }
}

static void explain_outcome(struct piece outcome)
{
    if (is_written_as(outcome, "\"IN_DOUBT\""))
        show_wrapped(
            "\nIN_DOUBT: a restore may have lost the decision. See 'txn evidence', then 'txn settle'.");
    else if (!is_empty(outcome))
        show_wrapped("\n%s. Check and repair the data, then run 'txn settle --decision reviewed'.",
                     is_written_as(outcome, "\"HEURISTIC\"")
                         ? "HEURISTIC: a participant has ended against the decision"
                         : "UNVERIFIED: nothing proves how a participant has ended");
}

/* ---- branches ---- */

static bool has_column(struct piece rows, const char *name)
{
    struct piece rest = piece_enter(rows), key, row;
    while (piece_next(&rest, &key, &row))
        if (!is_empty(piece_member(row, name)))
            return true;
    return false;
}

/* Columns that are empty in all rows are left out. */
static void show_table(const char *title, struct piece rows, const char *const *names)
{
    char columns[128] = "";
    if (is_empty(rows))
        return;
    for (; *names != NULL; names++)
        if (has_column(rows, *names))
            (void)snprintf(columns + strlen(columns), sizeof columns - strlen(columns), "%s ", *names);
    (void)printf("\n%s\n", title);
    show_piece(rows, columns);
}

/* Without a report, no error is known to be past. */
static bool is_error_past(const json_t *report, const char *branch, bool has_outcome)
{
    const json_t *pending = json_object_get(report, "pending");
    for (size_t i = 0; i < json_array_size(pending); i++)
        if (strcmp(get_text(json_array_get(pending, i), "branch"), branch) == 0)
            return json_object_get(json_array_get(pending, i), "failure") == NULL;
    return report != NULL && !has_outcome;
}

static void show_branch_texts(struct piece row, const json_t *report)
{
    const struct piece step = piece_member(row, "step"), result = piece_member(row, "result");
    size_t size, error_size;
    char *branch = piece_text(piece_member(row, "branch"), &size);
    char *name = piece_text(is_empty(step) ? piece_member(row, "branch") : step, &size);
    char *kind = piece_text(piece_member(row, "resultKind"), &size);
    char *error = piece_text(piece_member(row, "lastError"), &error_size);
    if (kind[0] != '\0') {
        show_wrapped("\nresult of %s (%s)", name, kind);
        show_block(result.at, piece_is(result, 'n') ? 0 : result.size);
    }
    if (error_size > 0) {
        const bool is_past = is_error_past(report, branch, !is_empty(piece_member(row, "outcome")));
        show_wrapped("\n%s error of %s", is_past ? "past" : "last", name);
        show_block(error, error_size);
    }
    free(error);
    free(kind);
    free(name);
    free(branch);
}

/* The event that says why the work of a branch was not undone; else its status. */
static struct piece find_true_status(struct piece row)
{
    static const char *const staying[] = {"\"STAYS\"", "\"MAY_STAY\"", "\"UNDO_SKIPPED\"",
                                          "\"UNDO_IMPOSSIBLE\""};
    struct piece rest = piece_enter(piece_member(row, "story")), key, event;
    while (piece_next(&rest, &key, &event))
        for (size_t i = 0; i < sizeof staying / sizeof staying[0]; i++)
            if (is_written_as(piece_member(event, "event"), staying[i]))
                return piece_member(event, "event");
    return piece_member(row, "status");
}

static void show_branch_table(struct piece branches)
{
    static const char *const columns[] = {"branch",   "step",     "status", "outcome",
                                          "attempts", "resource", NULL};
    struct piece rest = piece_enter(branches), key, row;
    const char *copied = branches.at;
    char *text;
    size_t size;
    if (is_empty(branches))
        return;
    FILE *copy = open_memstream(&text, &size);
    if (copy == NULL)
        abort();
    while (piece_next(&rest, &key, &row)) {
        const struct piece stored = piece_member(row, "status"), shown = find_true_status(row);
        if (stored.size == 0)
            continue;
        (void)fwrite(copied, 1, (size_t)(stored.at - copied), copy);
        (void)fwrite(shown.at, 1, shown.size, copy);
        copied = stored.at + stored.size;
    }
    (void)fwrite(copied, 1, (size_t)(branches.at + branches.size - copied), copy);
    if (fclose(copy) != 0)
        abort();
    show_table("branches", piece_of(text, size), columns);
    free(text);
}

static void show_branches(struct piece txn, const json_t *report)
{
    static const char *const of_workflow[] = {"branch", "op", "status", "recordedUs", "data", NULL};
    const struct piece branches = piece_member(txn, "branches");
    struct piece rest = piece_enter(branches), key, row;
    show_table("steps", piece_member(txn, "steps"), of_workflow);
    show_branch_table(branches);
    while (piece_next(&rest, &key, &row))
        show_branch_texts(row, report);
}

/* ---- processes ---- */

static void show_open_position(struct piece open)
{
    static const char *const names[] = {"kind", "name", "names", "xid", "attempts"};
    static const char *const times[][2] = {{"untilMs", "until"}, {"nextAttemptMs", "next attempt"}};
    constexpr int width = sizeof "next attempt" - 1;
    if (open.size > 0)
        (void)puts("\nopen position");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!is_empty(piece_member(open, names[i])))
            show_field(names[i], width, piece_member(open, names[i]));
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        char time[SHOW_TIME_BYTES];
        size_t size;
        char *digits = piece_text(piece_member(open, times[i][0]), &size);
        const long long ms = strtoll(digits, NULL, 10);
        if (ms > 0 && ms < LLONG_MAX / 1000)
            show_labelled(times[i][1], width, show_format_time(ms * 1000, time));
        free(digits);
    }
}

static void show_process(struct piece process)
{
    static const char *const of_journal[] = {"kind", "name", "outcome", "xid", "value", NULL};
    static const char *const of_signals[] = {"name", "state", "value", NULL};
    static const char *const facts[] = {"restarts", "finalPositions", "takenXid"};
    bool has_title = false;
    for (size_t i = 0; i < sizeof facts / sizeof facts[0]; i++) {
        if (is_empty(piece_member(process, facts[i])))
            continue;
        if (!has_title)
            (void)puts("\nprocess");
        has_title = true;
        show_field(facts[i], sizeof "finalPositions" - 1, piece_member(process, facts[i]));
    }
    show_table("journal", piece_member(process, "journal"), of_journal);
    show_table("signals", piece_member(process, "signals"), of_signals);
    show_open_position(piece_member(process, "current"));
}

/* ---- the report ---- */

static void show_pending_calls(const json_t *report)
{
    const json_t *pending = json_object_get(report, "pending");
    if (json_array_size(pending) > 0)
        (void)puts("\npending calls");
    for (size_t i = 0; i < json_array_size(pending); i++) {
        const json_t *call = json_array_get(pending, i), *names = json_object_get(call, "actions");
        actions_show_call("  ", call, get_text(report, "xid"));
        for (size_t k = 0; k < json_array_size(names); k++)
            show_wrapped("    allows %s --branch %s%s", json_string_value(json_array_get(names, k)),
                         get_text(call, get_text(call, "step")[0] != '\0' ? "step" : "branch"),
                         strcmp(get_text(call, "op"), "query") == 0 ? ", which commits without asking" : "");
    }
}

static void show_report(const json_t *report)
{
    const json_t *actions = json_object_get(report, "actions");
    const char *decider = get_text(report, "decidedBy");
    if (decider[0] != '\0')
        show_wrapped("\nThe %s's local commit decides this transaction, and may have happened.",
                     strcmp(decider, "CALLER") == 0 ? "caller" : "sender");
    show_pending_calls(report);
    if (json_array_size(actions) > 0)
        (void)puts("\nactions");
    for (size_t i = 0; i < json_array_size(actions); i++)
        actions_show_preview(report, json_array_get(actions, i));
}

/* Gives the report, or NULL. */
static json_t *fetch_report(const struct ctl *ctl, struct piece txn)
{
    struct ctl impatient = *ctl;
    struct answer a;
    size_t size;
    if (piece_member(txn, "status").size == 0 ||
        (piece_member(txn, "archived").size > 0 && is_empty(piece_member(txn, "outcome"))))
        return NULL;
    char *xid = piece_text(piece_member(txn, "xid"), &size);
    impatient.timeout_ms = MIN(ctl->timeout_ms, ACTIONS_OPTIONAL_MS);
    actions_fetch(&impatient, xid, NULL, NULL, false, &a);
    json_t *report = a.code == EXIT_DONE ? json_incref(a.data) : NULL;
    if (report == NULL && strcmp(a.error, "TXN_NOT_FOUND") != 0) /* as for a row of an outbox table */
        show_error("cannot ask which actions it allows: %s", a.message);
    api_close(&a);
    free(xid);
    return report;
}

enum exit_code transaction_show(const struct ctl *ctl, const struct answer *a)
{
    if (a->code != EXIT_DONE || !piece_is(a->shown, '{'))
        return show_answer(ctl, a, NULL);
    json_t *waits = waits_fetch_own(ctl, a->shown), *report = fetch_report(ctl, a->shown);
    struct process_view process;
    process_view_fetch(ctl, a->shown, &process);
    if (ctl->json) {
        show_json_with_members(a->shown, waits, report, process.shown);
    } else {
        show_head(a->shown);
        explain_outcome(piece_member(a->shown, "outcome"));
        story_show(a->shown, &process);
        show_process(process.shown);
        show_branches(a->shown, report);
        waits_show_own(waits);
        show_report(report);
    }
    process_view_close(&process);
    json_decref(report);
    json_decref(waits);
    return EXIT_DONE;
}
