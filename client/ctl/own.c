/* What a service manager asks of the node that it keeps, before and after it changes something there:
 * `ready`, `member step-down`. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/arguments.h"
#include "client/ctl/cluster.h"
#include "client/ctl/ctl.h"
#include "common/value.h"

#define HEALTH   "/api/actuator/health" /* as /readyz, in JSON */
#define TRANSFER "/api/v1/cluster/transfer"
#define VIEW     "/api/v1/cluster"
#define PAUSE_MS 100
/* Between two probes of the other voters, and the timeout of one. */
#define MAJORITY_POLL_MS  1000
#define PROBE_MS          10000
#define MISSED_PROBES_MAX 8

/* The node's own words, if it answered. */
static void show_unready(const char *endpoint, const struct answer *a)
{
    json_t *said = a->text != NULL ? json_loads(a->text, 0, NULL) : NULL;
    const char *reason = NULL;
    (void)json_unpack(said, "{s:{s:{s:{s:s}}}}", "components", "raft", "details", "reason", &reason);
    show_error("%s is not ready: %s", endpoint, reason != NULL ? reason : a->message);
    json_decref(said);
}

/* As an orchestrator probes: by HTTP or HTTPS, whichever the node serves, without verifying its
 * certificate.  For mutual TLS, the node's own certificate serves if the environment names it. */
static void probe_health(const struct ctl *ctl, const char *endpoint, const char *path, struct answer *a)
{
    struct ctl probe = *ctl;
    probe.token = probe.ca_file = NULL;
    probe.unverified = true;
    if (probe.cert_file == NULL) {
        probe.cert_file = getenv("ASSENT_TLS_CERT_FILE");
        probe.key_file = getenv("ASSENT_TLS_KEY_FILE");
    }
    api_get(&probe, endpoint, path, ctl->timeout_ms, a);
    if (a->code == EXIT_DONE || a->text != NULL)
        return;
    api_close(a);
    probe.https = !probe.https;
    api_get(&probe, endpoint, path, ctl->timeout_ms, a);
}

enum exit_code ready_main(const struct ctl *ctl, const struct arguments *args)
{
    enum exit_code code = EXIT_DONE;
    const bool live = arguments_has(args, "live"), probe = live || arguments_has(args, "probe");
    struct answer disagreement = {.code = EXIT_DONE};
    if (!probe && !cluster_check_endpoints(ctl, &disagreement))
        return show_failure(ctl, &disagreement);
    for (uint32_t i = 0; i < ctl->endpoints_n; i++) {
        struct answer a;
        if (probe)
            probe_health(ctl, ctl->endpoints[i], live ? "/livez" : HEALTH, &a);
        else
            api_get(ctl, ctl->endpoints[i], HEALTH, ctl->timeout_ms, &a);
        if (live ? a.text == NULL || strcmp(a.text, "alive\n") != 0 : a.code != EXIT_DONE) {
            show_unready(ctl->endpoints[i], &a);
            code = EXIT_UNREACHABLE;
        } else if (!ctl->json) {
            show_line("%s is %s", ctl->endpoints[i], live ? "alive" : "ready");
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

enum stop_effect {
    STOP_HARMLESS,       /* a ready majority remains, or this node never mattered for it */
    STOP_LOSES_MAJORITY, /* the other ready voters are too few */
    STOP_UNKNOWN,        /* the node serves, but its certificate or our token is refused */
    STOP_CHANGES_NOTHING /* no majority responds even now, as when the whole cluster stops */
};

struct voters {
    size_t all, others_running, others_ready;
};

static void probe_voter(const struct ctl *ctl, const json_t *member, struct voters *count)
{
    const char *address = json_string_value(json_object_get(member, "httpAddress"));
    struct answer a;
    if (address == NULL || address[0] == '\0')
        return;
    api_get(ctl, address, HEALTH, PROBE_MS, &a);
    count->others_ready += a.code == EXIT_DONE;
    count->others_running += a.text != NULL;
    api_close(&a);
}

/* A ready node is part of a majority. */
static enum stop_effect assess_without_view(const struct ctl *ctl)
{
    struct answer a;
    probe_health(ctl, ctl->endpoints[0], HEALTH, &a);
    api_close(&a);
    return a.code == EXIT_DONE ? STOP_UNKNOWN : STOP_CHANGES_NOTHING;
}

/* `view` is closed on return, and says why the effect is unknown. */
static enum stop_effect assess_stop(const struct ctl *ctl, struct answer *view)
{
    api_get(ctl, ctl->endpoints[0], VIEW, ctl->timeout_ms, view);
    const json_t *members = json_object_get(view->data, "nodes"), *id = json_object_get(view->data, "nodeId");
    struct voters count = {0};
    bool votes = false;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (!json_is_true(json_object_get(member, "voter")))
            continue;
        count.all++;
        if (json_equal(json_object_get(member, "id"), id))
            votes = true;
        else
            probe_voter(ctl, member, &count);
    }
    api_close(view);
    const size_t majority = count.all / 2 + 1;
    if (view->code != EXIT_DONE)
        return assess_without_view(ctl);
    if (!votes || count.all < 3 || count.others_ready >= majority)
        return STOP_HARMLESS;
    return count.others_running + 1 >= majority ? STOP_LOSES_MAJORITY : STOP_CHANGES_NOTHING;
}

/* False: the node may still be needed after `seconds`.  A busy node may miss a probe, so the cluster counts
 * as down only after several in a row. */
static bool wait_for_majority(const struct ctl *ctl, uint64_t seconds)
{
    const int64_t until = ctl_now_ms() + (int64_t)seconds * 1000;
    enum stop_effect announced = STOP_HARMLESS;
    for (int misses = 0; misses < MISSED_PROBES_MAX; ctl_pause(MAJORITY_POLL_MS)) {
        struct answer view;
        const enum stop_effect effect = assess_stop(ctl, &view);
        if (effect == STOP_HARMLESS)
            return true;
        misses = effect == STOP_CHANGES_NOTHING ? misses + 1 : 0;
        if (misses > 0)
            continue;
        if (effect != announced && effect == STOP_UNKNOWN)
            show_error("%s may be needed for a majority, but cannot be asked: %s", ctl->endpoints[0],
                       view.message);
        if (ctl_now_ms() >= until)
            return false;
        if (effect != announced && effect == STOP_LOSES_MAJORITY)
            show_error("%s is needed for a majority: waiting for another voter", ctl->endpoints[0]);
        announced = effect;
    }
    return true;
}

enum exit_code step_down_main(const struct ctl *ctl, const struct arguments *args)
{
    uint64_t seconds = 0;
    const char *wait = arguments_get(args, "wait-for-majority", NULL);
    if (ctl->endpoints_n != 1)
        return usage_error("'member step-down' needs exactly one node in --endpoints");
    if (wait != NULL && (!value_parse_number(wait, "s", &seconds) || seconds > 86400))
        return usage_error("--wait-for-majority takes 0 to 86400 seconds, not '%s'", wait);
    struct answer foreign = {.code = EXIT_DONE};
    if (!cluster_check_endpoints(ctl, &foreign))
        return show_failure(ctl, &foreign);
    if (wait != NULL && !wait_for_majority(ctl, seconds)) {
        show_error("stopping %s would leave the cluster without a majority", ctl->endpoints[0]);
        return EXIT_REFUSED;
    }
    const int64_t until = ctl_now_ms() + ctl->timeout_ms;
    for (;; ctl_pause(PAUSE_MS)) {
        struct answer a;
        const bool done = has_stepped_down(ctl, &a);
        if (done || a.code == EXIT_REFUSED || ctl_now_ms() >= until)
            return tell_end(ctl, done, &a);
        api_close(&a);
    }
}
