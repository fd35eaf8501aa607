/* assentctl: the operator's tool.  Options, endpoints, and which file a command belongs to. */
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/ctl.h"
#include "client/ctl/dtm_import.h"
#include "client/ctl/move/move.h"
#include "client/ctl/participant/participant.h"
#include "client/ctl/restore.h"
#include "common/cluster_identity.h"
#include "common/value.h"
#include "common/version.h"

#ifdef ASSENT_BROKER
#define FEATURES "amqp"
#else
#define FEATURES "none"
#endif

static enum exit_code set_timeout(struct ctl *ctl, const char *text)
{
    char *end;
    uint64_t ms;
    double seconds = strtod(text, &end);
    if (*end != '\0') /* it needs a unit then */
        seconds = !value_parse_number(text, NULL, &ms) && value_parse_number(text, "ms", &ms)
                      ? (double)ms / 1000
                      : 0;
    if (!(seconds >= 0.001 && seconds <= 86400))
        return usage_error("--timeout takes seconds or a duration such as 2m, not '%s'", text);
    ctl->timeout_ms = (uint32_t)(seconds * 1000);
    return EXIT_DONE;
}

/* Take --json from among the arguments of the command.  What follows a "--" is for another
 * program. */
static int take_json(struct ctl *ctl, int from, int argc, char **argv)
{
    for (int i = from; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--json") == 0) {
            ctl->json = true;
            memmove(argv + i, argv + i + 1, (size_t)(argc - i) * sizeof *argv); /* with the NULL at the end */
            argc--;
            i--;
        }
    }
    return argc;
}

static enum exit_code dispatch(struct ctl *ctl, int argc, char **argv)
{
    if (strcmp(argv[0], "help") == 0)
        return help_main(argc - 1, argv + 1);
    if (help_wanted(argc, argv))
        return help_main(argc, argv);
    if (strcmp(argv[0], "local") == 0 && argc > 1 && help_knows("local", argv[1]))
        return local_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "cert") == 0 && argc > 1 && help_knows("cert", argv[1]))
        return cert_main(argc - 1, argv + 1);
    if (strcmp(argv[0], "login") == 0)
        return login_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "logout") == 0)
        return logout_main(argc - 1, argv + 1);
    if (strcmp(argv[0], "identity") == 0 && argc > 1 &&
        (strcmp(argv[1], "add") == 0 || strcmp(argv[1], "token") == 0))
        return identity_main(ctl, argv[1], argc - 2, argv + 2);
    if (strcmp(argv[0], "key") == 0 && argc > 1 && help_knows("key", argv[1]))
        return key_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "participant") == 0 && argc > 1 && strcmp(argv[1], "check") == 0)
        return participant_run_check(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "dtm") == 0 && argc > 1 && strcmp(argv[1], "import") == 0)
        return dtm_run_import(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "namespace") == 0 && argc > 1 && strcmp(argv[1], "move") == 0)
        return move_run(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "clock") == 0 && argc > 1 && strcmp(argv[1], "advance") == 0)
        return restore_advance_clocks(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "restore") == 0 && argc > 1 && strcmp(argv[1], "verify") == 0)
        return restore_verify(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "faults") == 0 && argc > 1 && help_knows("faults", argv[1]))
        return faults_main(ctl, argv[1], argc - 2, argv + 2);
    if (strcmp(argv[0], "status") == 0)
        return status_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "ready") == 0)
        return ready_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "events") == 0)
        return events_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "snapshot") == 0 && argc > 1 &&
        (strcmp(argv[1], "save") == 0 || strcmp(argv[1], "restore") == 0))
        return snapshot_main(ctl, argc - 1, argv + 1);
    if (strcmp(argv[0], "member") == 0 && argc > 1 && strcmp(argv[1], "list") == 0)
        return members_main(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "member") == 0 && argc > 1 && strcmp(argv[1], "replace") == 0)
        return replace_main(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "member") == 0 && argc > 1 && strcmp(argv[1], "step-down") == 0)
        return step_down_main(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "txn") == 0 && argc > 1 && act_known(argv[1]))
        return act_main(ctl, argv[1], argc - 2, argv + 2);
    if (strcmp(argv[0], "resource") == 0 && argc > 1 && strcmp(argv[1], "test") == 0)
        return resource_test_main(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "at") == 0 && argc > 1 && strcmp(argv[1], "enrol") == 0 &&
        resource_has_all_option(argc - 2, argv + 2))
        return resource_enrol_all(ctl, argc - 2, argv + 2);
    if (strcmp(argv[0], "audit") == 0 && argc > 1 && strcmp(argv[1], "verify") == 0)
        return audit_verify_main(ctl, argc - 2, argv + 2);
    enum exit_code code;
    if (strcmp(argv[0], "audit") == 0 && argc > 1 && strcmp(argv[1], "list") == 0 &&
        commands_run(ctl, argv[0], argc - 2, argv + 2, &code))
        return code;
    if (commands_run(ctl, argv[0], argc - 1, argv + 1, &code))
        return code;
    return help_unknown(argv[0], argc > 1 ? argv[1] : NULL);
}

/* NULL: it is not set, or empty. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

int main(int argc, char **argv)
{
    struct ctl ctl = {.timeout_ms = 10000,
                      .ns = variable("ASSENT_NAMESPACE"),
                      .cluster_identity = variable("ASSENT_CLUSTER_IDENTITY"),
                      .ca_file = variable("ASSENT_CA_FILE"),
                      .cert_file = variable("ASSENT_CERT_FILE"),
                      .key_file = variable("ASSENT_KEY_FILE")};
    const char *endpoints = variable("ASSENT_ENDPOINTS"), *token_file = NULL, *value;
    int at = 1;
    enum exit_code code = EXIT_DONE;
    show_init();
    for (; at < argc && argv[at][0] == '-' && code == EXIT_DONE; at++) {
        if (strcmp(argv[at], "--json") == 0) {
            ctl.json = true;
        } else if (strcmp(argv[at], "--help") == 0 || strcmp(argv[at], "-h") == 0) {
            return (int)help_main(0, NULL);
        } else if (strcmp(argv[at], "--version") == 0) {
            (void)printf("assentctl %s\ncommit: %s\nfeatures: %s\n", ASSENT_VERSION, version_commit,
                         FEATURES);
            return EXIT_DONE;
        } else if ((value = ctl_option(argc, argv, &at, "--endpoints")) != NULL) {
            endpoints = value;
        } else if ((value = ctl_option(argc, argv, &at, "--cluster-identity")) != NULL) {
            ctl.cluster_identity = value;
        } else if ((value = ctl_option(argc, argv, &at, "--namespace")) != NULL) {
            ctl.ns = value;
        } else if ((value = ctl_option(argc, argv, &at, "--ca-file")) != NULL) {
            ctl.ca_file = value;
        } else if ((value = ctl_option(argc, argv, &at, "--cert-file")) != NULL) {
            ctl.cert_file = value;
        } else if ((value = ctl_option(argc, argv, &at, "--key-file")) != NULL) {
            ctl.key_file = value;
        } else if ((value = ctl_option(argc, argv, &at, "--token-file")) != NULL) {
            token_file = value;
        } else if ((value = ctl_option(argc, argv, &at, "--timeout")) != NULL) {
            code = set_timeout(&ctl, value);
        } else {
            code = usage_error("there is no option '%s' before the command", argv[at]);
        }
    }
    ctl.endpoints_given = endpoints != NULL;
    if (ctl.ns == NULL)
        ctl.ns = "";
    if (code == EXIT_DONE)
        code = ctl_check_namespace(ctl.ns);
    if (code == EXIT_DONE && ctl.cluster_identity != NULL && !cluster_is_valid_identity(ctl.cluster_identity))
        code = usage_error("a cluster identity is %d lowercase hexadecimal digits, not '%s'", CLUSTER_DIGITS,
                           ctl.cluster_identity);
    if (code == EXIT_DONE)
        code = ctl_set_endpoints(&ctl, endpoints != NULL ? endpoints : ENDPOINTS_DEFAULT);
    if (code == EXIT_DONE)
        code = login_find(&ctl, token_file);
    if (code == EXIT_DONE && at == argc) {
        (void)help_main(0, NULL);
        code = EXIT_USAGE;
    } else if (code == EXIT_DONE) {
        argc = take_json(&ctl, at, argc, argv);
        (void)curl_global_init(CURL_GLOBAL_DEFAULT); /* a failure shows at the first call */
        code = argc == at ? usage_error("--json is not a command") : dispatch(&ctl, argc - at, argv + at);
        curl_global_cleanup();
    }
    if (fflush(stdout) != 0 && code == EXIT_DONE) {
        show_error("the output cannot be written: %s", strerror(errno));
        code = EXIT_REFUSED;
    }
    for (uint32_t i = 0; i < ctl.endpoints_n; i++)
        free(ctl.endpoints[i]);
    return (int)code;
}
