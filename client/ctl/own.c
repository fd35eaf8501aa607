/* What a service manager asks of the node that it keeps, before and after it changes something there:
 * `ready`, `member step-down`. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/ctl/ctl.h"

#define HEALTH   "/api/actuator/health" /* as /readyz, in JSON */
#define TRANSFER "/api/v1/cluster/transfer"
#define VIEW     "/api/v1/cluster"
#define PAUSE_MS 100

/* The node's own words, if it answered. */
static void show_unready(const char *endpoint, const struct answer *a)
{
    json_t *said = a->text != NULL ? json_loads(a->text, 0, NULL) : NULL;
    const char *reason = NULL;
    (void)json_unpack(said, "{s:{s:{s:{s:s}}}}", "components", "raft", "details", "reason", &reason);
    show_error("%s is not ready: %s", endpoint, reason != NULL ? reason : a->message);
    json_decref(said);
}

enum exit_code ready_main(const struct ctl *ctl, int argc, char **argv)
{
    enum exit_code code = EXIT_DONE;
    (void)argv;
    if (argc > 0)
        return usage_error("'ready' takes no words; --endpoints names the nodes");
    for (uint32_t i = 0; i < ctl->endpoints_n; i++) {
        struct answer a;
        api_get(ctl, ctl->endpoints[i], HEALTH, ctl->timeout_ms, &a);
        if (a.code != EXIT_DONE) {
            show_unready(ctl->endpoints[i], &a);
            code = EXIT_UNREACHABLE;
        } else if (!ctl->json) {
            show_line("%s is ready", ctl->endpoints[i]);
        }
        api_close(&a);
    }
    return code;
}

/* One look at the node, and a transfer if it leads.  True: another one leads; else `a` says why not yet. */
static bool has_stepped_down(const struct ctl *ctl, struct answer *a)
{
    api_get(ctl, ctl->endpoints[0], VIEW, ctl->timeout_ms, a);
    const json_int_t leader = json_integer_value(json_object_get(a->data, "leaderId"));
    const json_int_t id = json_integer_value(json_object_get(a->data, "nodeId"));
    if (a->code != EXIT_DONE || leader == 0 || leader != id)
        return a->code == EXIT_DONE && leader != 0;
    api_close(a);
    json_t *body = json_pack("{s:s}", "reason", "member step-down");
    if (ctl_login()[0] != '\0')
        (void)json_object_set_new(body, "by", json_string(ctl_login()));
    api_command(ctl, TRANSFER, body, true, a);
    json_decref(body);
    return false;
}

static enum exit_code tell_end(const struct ctl *ctl, bool done, struct answer *a)
{
    enum exit_code code = EXIT_DONE;
    if (done && !ctl->json)
        show_line("%s does not lead", ctl->endpoints[0]);
    if (!done && a->code != EXIT_DONE) {
        code = show_failure(ctl, a);
    } else if (!done) {
        show_error("%s still leads, or knows no leader", ctl->endpoints[0]);
        code = EXIT_UNREACHABLE;
    }
    api_close(a);
    return code;
}

enum exit_code step_down_main(const struct ctl *ctl, int argc, char **argv)
{
    (void)argv;
    if (argc > 0 || ctl->endpoints_n != 1)
        return usage_error("'member step-down' takes no words, and one node in --endpoints");
    const int64_t until = ctl_now_ms() + ctl->timeout_ms;
    for (;; ctl_pause(PAUSE_MS)) {
        struct answer a;
        const bool done = has_stepped_down(ctl, &a);
        if (done || a.code == EXIT_REFUSED || ctl_now_ms() >= until)
            return tell_end(ctl, done, &a);
        api_close(&a);
    }
}
