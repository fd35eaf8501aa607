/* Operating on transactions: `txn retry|skip|force|pause|resume|back|correct|settle`, on one, or with
 * --all on every one that a filter finds (bulk.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/ctl/actions.h"
#include "client/ctl/arguments.h"
#include "client/ctl/bulk.h"
#include "client/ctl/commands.h"

#define BASE "/api/v1"

bool act_known(const char *verb)
{
    for (size_t i = 0; i < commands_count; i++)
        if (commands_table[i].run == act_main && strcmp(commands_table[i].verb, verb) == 0)
            return true;
    return false;
}

struct act {
    const char *verb, *xid, *by, *reason, *branch;
    const char *url, *payload; /* of correct */
    const char *decision;      /* of settle */
    const char *state;         /* that a dry run has shown */
    bool all, override;
    struct bulk bulk;
    struct fields body;
};

static enum exit_code take_operands(struct act *act, const struct arguments *args)
{
    enum exit_code code = EXIT_DONE;
    for (int i = 0; i < args->operands_n && code == EXIT_DONE; i++)
        if (act->all)
            code = fields_set_named(&act->body, args->operands[i]);
        else if (act->xid == NULL)
            act->xid = args->operands[i];
        else
            code = usage_error("'%s' is one argument too many for 'txn %s'", args->operands[i], act->verb);
    return code;
}

static enum exit_code put_options(struct act *act)
{
    const struct {
        const char *name, *value;
    } options[] = {{"payload", act->payload}, {"by", act->by},   {"reason", act->reason},
                   {"branch", act->branch},   {"url", act->url}, {"decision", act->decision},
                   {"state", act->state}};
    enum exit_code code = EXIT_DONE;
    for (size_t i = 0; i < sizeof options / sizeof *options && code == EXIT_DONE; i++)
        if (options[i].value != NULL)
            code = fields_set(&act->body, options[i].name, options[i].value);
    return code == EXIT_DONE && act->override ? fields_set_named(&act->body, "override:=true") : code;
}

static enum exit_code check(struct act *act)
{
    bool correct = strcmp(act->verb, "correct") == 0, one = correct || strcmp(act->verb, "skip") == 0;
    bool who = act->by != NULL && act->by[0] != '\0', why = act->reason != NULL && act->reason[0] != '\0';
    if (act->bulk.all_namespaces && (!act->all || act->bulk.only != NULL || act->bulk.dry_run))
        return usage_error(
            "--all-namespaces belongs to --all, without --only or --dry-run; 'txn list -A' is its preview");
    if ((!who || !why) && !act->bulk.dry_run)
        return usage_error("'txn %s' needs %s for the audit log", act->verb,
                           who   ? "--reason"
                           : why ? "--by"
                                 : "--by and --reason");
    if (act->xid == NULL && !act->all)
        return usage_error("'txn %s' needs an xid, or --all and filters", act->verb);
    if (act->state != NULL && act->all)
        return usage_error("--state is that of one transaction; for many, give a dry run's JSON to --only");
    if (one && act->all)
        return usage_error("a branch is %s in one transaction at a time", correct ? "corrected" : "skipped");
    if (one && act->branch == NULL)
        return usage_error("'txn %s' needs --branch", act->verb);
    if (correct && act->url == NULL && act->payload == NULL && !act->bulk.dry_run)
        return usage_error("'txn correct' needs --url or --payload");
    if (strcmp(act->verb, "settle") == 0 && act->decision == NULL)
        return usage_error("'txn settle' needs --decision commit|rollback|continue|reviewed");
    act->bulk.decision = act->decision;
    const enum exit_code code = act->all ? bulk_check_filter(&act->bulk, &act->body) : EXIT_DONE;
    return code == EXIT_DONE ? put_options(act) : code;
}

static void send_action(const struct ctl *ctl, const struct act *act, const char *path, struct answer *a)
{
    char *body = fields_format(&act->body);
    api_call(ctl, "POST", path, body, false, a);
    free(body);
}

static enum exit_code preview_one(const struct ctl *ctl, const struct act *act, const char *title)
{
    struct answer a;
    char branch[ASSENT_NAME_BYTES_MAX + 1] = "";
    const char *action = act->decision != NULL ? act->decision : act->verb;
    enum exit_code code =
        act->branch != NULL ? actions_find_step(ctl, act->xid, act->branch, branch) : EXIT_DONE;
    if (code != EXIT_DONE)
        return code;
    actions_fetch(ctl, act->xid, action, branch[0] != '\0' ? branch : act->branch, act->override, &a);
    const json_t *preview = json_array_get(json_object_get(a.data, "actions"), 0);
    if (a.code != EXIT_DONE || ctl->json) {
        code = show_answer(ctl, &a, NULL);
    } else if (preview != NULL) {
        (void)puts(title);
        actions_show_preview(a.data, preview);
        const char *state = json_string_value(json_object_get(a.data, "state"));
        if (state != NULL)
            show_wrapped("To act only if this still holds, add --state %s", state);
    }
    if (code == EXIT_DONE && preview == NULL) {
        show_error("this is not allowed now; 'txn show' lists what is");
        code = EXIT_REFUSED;
    }
    api_close(&a);
    return code;
}

/* The command succeeds all the same, so its response does not tell. */
static bool has_nothing_to_retry(const struct ctl *ctl, const char *xid)
{
    struct ctl impatient = *ctl;
    struct answer a;
    impatient.timeout_ms = MIN(ctl->timeout_ms, ACTIONS_OPTIONAL_MS);
    actions_fetch(&impatient, xid, "retry", NULL, false, &a);
    const json_t *preview = json_array_get(json_object_get(a.data, "actions"), 0);
    const bool has_nothing = json_is_false(json_object_get(preview, "hasEffect"));
    api_close(&a);
    return has_nothing;
}

static enum exit_code act_on_one(const struct ctl *ctl, struct act *act)
{
    char path[4096] = BASE "/transaction/", branch[ASSENT_NAME_BYTES_MAX + 1] = "";
    enum exit_code code = EXIT_DONE;
    struct answer a;
    if (!api_escape(path, sizeof path - 16, act->xid))
        return usage_error("the xid is too long");
    if (act->bulk.dry_run)
        return preview_one(ctl, act, "dry run; nothing was changed");
    (void)snprintf(path + strlen(path), sizeof path - strlen(path), "/%s", act->verb);
    const bool is_idle = strcmp(act->verb, "retry") == 0 && !ctl->json && has_nothing_to_retry(ctl, act->xid);
    send_action(ctl, act, path, &a);
    if (act->branch != NULL && strcmp(a.error, "BRANCH_NOT_FOUND") == 0)
        code = actions_find_step(ctl, act->xid, act->branch, branch);
    if (code == EXIT_DONE && branch[0] != '\0') {
        (void)json_object_del(act->body.values, "branch");
        (void)fields_set(&act->body, "branch", branch);
        api_close(&a);
        send_action(ctl, act, path, &a);
    }
    if (code == EXIT_DONE)
        code = show_answer(ctl, &a, NULL);
    if (act->state != NULL && strcmp(a.error, "CONFLICT") == 0 && !ctl->json)
        (void)preview_one(ctl, act, "nothing was changed; this is the present preview");
    if (code == EXIT_DONE && is_idle)
        show_error("there was nothing to retry; 'txn show' says what it waits for");
    api_close(&a);
    return code;
}

enum exit_code act_main(const struct ctl *ctl, const struct arguments *args)
{
    struct act act = {
        .verb = args->command->verb,
        .by = arguments_get(args, "by", NULL),
        .reason = arguments_get(args, "reason", NULL),
        .branch = arguments_get(args, "branch", NULL),
        .url = arguments_get(args, "url", NULL),
        .payload = arguments_get(args, "payload", NULL),
        .decision = arguments_get(args, "decision", NULL),
        .state = arguments_get(args, "state", NULL),
        .all = arguments_has(args, "all") || arguments_has(args, "only"),
        .override = arguments_has(args, "override"),
        .bulk = {.verb = args->command->verb,
                 .only = arguments_get(args, "only", NULL),
                 .dry_run = arguments_has(args, "dry-run"),
                 .yes = arguments_has(args, "yes"),
                 .all_namespaces = arguments_has(args, "all-namespaces")},
        .body = {
            .schema = query_schema(QUERY_TXN_LIST)->fields, .listed = "payload:", .values = json_object()}};
    enum exit_code code = take_operands(&act, args);
    if (code == EXIT_DONE)
        code = check(&act);
    if (code == EXIT_DONE)
        code = act.all ? bulk_run(ctl, &act.bulk, &act.body) : act_on_one(ctl, &act);
    json_decref(act.body.values);
    return code;
}
