/* Asks which actions transactions allow, and prints what they would do. */
#include "client/ctl/actions.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define PATH_BYTES 4096

static const char *get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool append_escaped(char path[PATH_BYTES], const char *literal, const char *value)
{
    const size_t used = strlen(path);
    return (size_t)snprintf(path + used, PATH_BYTES - used, "%s", literal) < PATH_BYTES - used &&
           api_escape(path, PATH_BYTES, value);
}

void actions_fetch(const struct ctl *ctl, const char *xid, const char *action, const char *branch,
                   bool overrides, struct answer *out)
{
    char path[PATH_BYTES] = "";
    if (append_escaped(path, "/api/v1/transaction/", xid) && append_escaped(path, "/actions", "") &&
        (action == NULL || append_escaped(path, "?action=", action)) &&
        (branch == NULL || append_escaped(path, action != NULL ? "&branch=" : "?branch=", branch)) &&
        (!overrides || append_escaped(path, "&override=", "true")))
        api_call(ctl, "GET", path, NULL, false, out);
    else
        *out = (struct answer){.code = EXIT_USAGE, .error = "INVALID", .message = "an argument is too long"};
}

void actions_show_call(const char *prefix, const json_t *call, const char *xid)
{
    const char *op = get_text(call, "op"), *step = get_text(call, "step"), *owner = get_text(call, "xid");
    const bool is_of_whole = strcmp(op, "query") == 0 || strcmp(op, "callback") == 0;
    const bool is_foreign = owner[0] != '\0' && strcmp(owner, xid) != 0;
    const char *name = is_of_whole ? "" : step[0] != '\0' ? step : get_text(call, "branch");
    const char *signal = get_text(call, "signal"), *undo = get_text(call, "undoName");
    char label[2 * ASSENT_NAME_BYTES_MAX + 16];
    if (signal[0] != '\0' || undo[0] != '\0') {
        (void)snprintf(label, sizeof label, "the %s%s%s%s", signal[0] != '\0' ? "signal " : "start", signal,
                       undo[0] != '\0' ? " by " : "", undo);
        name = label;
    }
    show_wrapped("%s%s%s%s%s%s%s: %s", prefix, op, is_of_whole ? "" : " of ", name, is_foreign ? " in " : "",
                 is_foreign ? owner : "",
                 json_integer_value(json_object_get(call, "dueUs")) > 0 ? ", later" : "",
                 get_text(call, "url")[0] != '\0' ? get_text(call, "url") : "no URL");
}

static const char *explain_warning(const json_t *warning)
{
    static const struct {
        const char *code, *sentence;
    } sentences[] = {
        {"WITHOUT_CALLER", "the caller's commit may have happened, and this does not ask for it"},
        {"SKIPPED", "nothing proves that the skipped work was done"},
        {"CORRECTED", "the earlier call may have done its work"},
        {"STOPPED_NESTED", "the transaction around it ends without it"},
        {"RESTORED", "the lost cluster may have ended it otherwise"},
    };
    for (size_t i = 0; i < sizeof sentences / sizeof sentences[0]; i++)
        if (strcmp(sentences[i].code, get_text(warning, "code")) == 0)
            return sentences[i].sentence;
    return get_text(warning, "detail")[0] != '\0' ? get_text(warning, "detail") : "review it afterwards";
}

void actions_show_preview(const json_t *report, const json_t *preview)
{
    const char *action = get_text(preview, "action"), *status = get_text(preview, "status");
    const json_t *calls = json_object_get(preview, "calls");
    const char *verb = act_known(action) ? "" : "settle --decision ";
    if (!json_is_true(json_object_get(preview, "hasEffect")))
        show_wrapped("  %s: there is nothing to retry now", action);
    else if (!json_is_true(json_object_get(preview, "complete")))
        show_wrapped("  %s%s: not all of its calls are listed", verb, action);
    else if (status[0] == '\0' && strcmp(action, "back") == 0 &&
             strcmp(get_text(report, "decidedBy"), "CALLER") == 0)
        show_wrapped(
            "  back: rolls back unless the caller has committed; --override does not ask the caller");
    else if (status[0] == '\0')
        show_wrapped("  %s%s: the application's response decides what follows", verb, action);
    else
        show_wrapped("  %s%s: %s, %s", verb, action, status,
                     json_array_size(calls) > 0 ? "once these calls have succeeded" : "without a call");
    for (size_t i = 0; i < json_array_size(calls); i++)
        actions_show_call("    ", json_array_get(calls, i), get_text(report, "xid"));
    if (get_text(preview, "outcome")[0] != '\0')
        show_wrapped("    warning: leaves the outcome %s, because %s", get_text(preview, "outcome"),
                     explain_warning(json_object_get(preview, "warning")));
    if (json_is_true(json_object_get(preview, "checksEvidence")))
        show_wrapped("    the databases are asked first, and may contradict it");
}

enum exit_code actions_find_step(const struct ctl *ctl, const char *xid, const char *name,
                                 char out[ASSENT_NAME_BYTES_MAX + 1])
{
    struct answer a;
    size_t found = 0;
    bool is_branch = false;
    actions_fetch(ctl, xid, "pause", NULL, false, &a); /* the cheapest preview */
    const json_t *pending = json_object_get(a.data, "pending");
    for (size_t i = 0; i < json_array_size(pending); i++) {
        const json_t *call = json_array_get(pending, i);
        is_branch = is_branch || strcmp(get_text(call, "branch"), name) == 0;
        if (strcmp(get_text(call, "step"), name) == 0 && found++ == 0)
            (void)snprintf(out, ASSENT_NAME_BYTES_MAX + 1, "%s", get_text(call, "branch"));
    }
    api_close(&a);
    if (is_branch || found == 0)
        out[0] = '\0';
    else if (found > 1)
        return usage_error("%zu pending steps are named '%s': give the branch, which 'txn show' lists", found,
                           name);
    return EXIT_DONE;
}

static void note_allowed(const json_t *listed, const char *action, json_t *allowed)
{
    for (size_t i = 0; i < json_array_size(listed); i++) {
        const json_t *row = json_array_get(listed, i), *names = json_object_get(row, "actions");
        for (size_t k = 0; k < json_array_size(names); k++)
            if (json_is_string(json_array_get(names, k)) &&
                strcasecmp(json_string_value(json_array_get(names, k)), action) == 0)
                (void)json_object_set_new(allowed, get_text(row, "xid"), json_deep_copy(row));
    }
}

void actions_keep_allowed(const struct ctl *ctl, const char *action, bool reports, json_t *rows)
{
    json_t *allowed = json_object();
    bool is_known = true;
    for (size_t first = 0; first < json_array_size(rows) && is_known;) {
        struct answer a;
        json_t *xids = json_array(),
               *body = json_pack("{so so*}", "xids", xids, "report", reports ? json_true() : NULL);
        for (size_t i = first; i < json_array_size(rows) && i < first + ASSENT_PAGE_ROWS_MAX; i++)
            (void)json_array_append(xids, json_object_get(json_array_get(rows, i), "xid"));
        api_command(ctl, "/api/v1/transactions/actions", body, false, &a);
        const json_int_t examined = json_integer_value(json_object_get(a.data, "examined"));
        is_known = examined > 0;
        if (!is_known)
            show_error("cannot ask which matches allow the action, so all are listed: %s", a.message);
        note_allowed(json_object_get(a.data, "transactions"), action, allowed);
        first += (size_t)examined;
        api_close(&a);
        json_decref(body);
    }
    for (size_t i = json_array_size(rows); is_known && i > 0; i--) {
        json_t *row = json_array_get(rows, i - 1), *present = json_object_get(allowed, get_text(row, "xid"));
        if (present == NULL)
            (void)json_array_remove(rows, i - 1);
        else
            (void)json_object_update(row, present);
    }
    json_decref(allowed);
}

/* Takes `sentence`. */
static void count_sentence(json_t *counts, json_t *sentence)
{
    const char *text = json_string_value(sentence);
    (void)json_object_set_new(counts, text,
                              json_integer(json_integer_value(json_object_get(counts, text)) + 1));
    json_decref(sentence);
}

void actions_show_warnings(const char *action, const json_t *rows)
{
    json_t *counts = json_object(), *count;
    const char *sentence;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i), *warnings = json_object_get(row, "warnings");
        if (get_text(row, "decidedBy")[0] != '\0')
            count_sentence(
                counts,
                json_sprintf("the %s's local commit decides, and may have happened",
                             strcmp(get_text(row, "decidedBy"), "CALLER") == 0 ? "caller" : "sender"));
        for (size_t k = 0; k < json_array_size(warnings); k++) {
            const json_t *w = json_array_get(warnings, k);
            if (strcasecmp(get_text(w, "action"), action) == 0)
                count_sentence(counts,
                               json_sprintf("leaves the outcome %s, because %s", get_text(w, "outcome"),
                                            explain_warning(json_object_get(w, "warning"))));
        }
    }
    json_object_foreach(counts, sentence, count)
        show_error("warning for %lld of them: %s", json_integer_value(count), sentence);
    json_decref(counts);
}
