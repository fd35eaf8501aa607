/* Asks the leader what transactions wait for.  If it cannot tell, the rest is shown nevertheless. */
#include "client/ctl/waits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define TIMEOUT_MS 5000u /* a stale read needs no leader, and must not wait long for one */

static bool is_unfinished(const char *status)
{
    static const char *const unfinished[] = {"ACTIVE",     "RUNNING",      "PREPARING",
                                             "COMMITTING", "ROLLING_BACK", "SUSPENDED"};
    for (size_t i = 0; status != NULL && i < sizeof unfinished / sizeof unfinished[0]; i++)
        if (strcmp(status, unfinished[i]) == 0)
            return true;
    return false;
}

/* Gives the list of waits.  NULL: it is not known, and the user was warned. */
static json_t *fetch_waits(const struct ctl *ctl, json_t *xids)
{
    struct ctl impatient = *ctl;
    struct answer a;
    json_t *body = json_pack("{sO}", "xids", xids);
    impatient.timeout_ms = MIN(ctl->timeout_ms, TIMEOUT_MS);
    api_command(&impatient, "/api/v1/transactions/waits", body, false, &a);
    json_t *waits = json_incref(json_object_get(a.data, "waits"));
    if (waits == NULL && a.code == EXIT_REFUSED)
        show_error("the leader does not say what transactions wait for, which needs assent 0.4: %s", a.error);
    else if (waits == NULL)
        show_error("cannot ask the leader what transactions wait for: %s", a.message);
    api_close(&a);
    json_decref(body);
    return waits;
}

static void add_reason(json_t *reasons, const json_t *wait)
{
    const char *xid = json_string_value(json_object_get(wait, "xid"));
    const char *reason = json_string_value(json_object_get(wait, "reason"));
    const char *known = json_string_value(json_object_get(reasons, xid));
    if (reason != NULL && known == NULL)
        (void)json_object_set_new(reasons, xid, json_string(reason));
    else if (reason != NULL && strstr(known, reason) == NULL)
        (void)json_object_set_new(reasons, xid, json_sprintf("%s,%s", known, reason));
}

void waits_add_reasons(const struct ctl *ctl, json_t *rows)
{
    json_t *xids = json_array(), *reasons = json_object();
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (is_unfinished(json_string_value(json_object_get(json_array_get(rows, i), "status"))))
            (void)json_array_append(xids, json_object_get(json_array_get(rows, i), "xid"));
    json_t *waits = json_array_size(xids) > 0 ? fetch_waits(ctl, xids) : NULL;
    for (size_t i = 0; i < json_array_size(waits); i++)
        add_reason(reasons, json_array_get(waits, i));
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        json_t *reason = json_object_get(reasons, json_string_value(json_object_get(row, "xid")));
        if (reason != NULL)
            (void)json_object_set(row, "waitingFor", reason);
        if (!ctl->json && json_is_true(json_object_get(row, "sagaSteps")))
            (void)json_object_set_new(row, "mode", json_string("STEPS"));
        if (!ctl->json && json_is_true(json_object_get(row, "process")))
            (void)json_object_set_new(row, "mode", json_string("PROCESS"));
        if (!ctl->json && json_is_true(json_object_get(row, "call")))
            (void)json_object_set_new(row, "mode", json_string("CALL"));
    }
    json_decref(waits);
    json_decref(reasons);
    json_decref(xids);
}

enum exit_code waits_show_list(const struct ctl *ctl, const struct answer *a)
{
    if (a->code != EXIT_DONE || a->data == NULL)
        return show_answer(ctl, a, WAITS_LIST_COLUMNS);
    waits_add_reasons(ctl, json_object_get(a->data, "transactions"));
    if (ctl->json)
        show_json(a->data);
    else
        show_value(a->data, WAITS_LIST_COLUMNS);
    return EXIT_DONE;
}

json_t *waits_fetch_own(const struct ctl *ctl, struct piece shown)
{
    size_t size;
    char *status = piece_text(piece_member(shown, "status"), &size);
    char *xid = piece_text(piece_member(shown, "xid"), &size);
    json_t *xids = json_pack("[s]", xid);
    json_t *waits = is_unfinished(status) ? fetch_waits(ctl, xids) : NULL;
    json_decref(xids);
    free(xid);
    free(status);
    return waits;
}

static void show_time(const json_t *wait, const char *key, const char *word)
{
    char date[SHOW_TIME_BYTES];
    const json_int_t us = json_integer_value(json_object_get(wait, key));
    if (us > 0)
        show_line("    %s %s", word, show_format_time(us, date));
}

void waits_show_own(const json_t *waits)
{
    if (json_array_size(waits) > 0)
        (void)puts("\nwaits for");
    for (size_t i = 0; i < json_array_size(waits); i++) {
        const json_t *wait = json_array_get(waits, i);
        const char *reason = "", *message = "", *branch = "";
        (void)json_unpack((json_t *)wait, "{s?s s?s s?s}", "reason", &reason, "message", &message, "branch",
                          &branch);
        show_wrapped("  %s: %s%s%s", reason, message, branch[0] != '\0' ? ", for branch " : "", branch);
        show_time(wait, "sinceUs", "since");
        show_time(wait, "untilUs", "until");
    }
}
