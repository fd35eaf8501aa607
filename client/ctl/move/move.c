/* The options of `namespace move`. */
#include "client/ctl/move/move.h"

#include <stdlib.h>
#include <string.h>

#include "client/ctl/move/transfer.h"
#include "common/cluster_identity.h"
#include "common/value.h"

#define WAIT_MS_DEFAULT 10000
#define WAIT_MS_MAX     86400000

/* Where the target is, and who calls it. */
struct target_options {
    const char *endpoints, *token_file;
};

static enum exit_code add_names(json_t *names, const char *list)
{
    while (*list != '\0') {
        const size_t size = strcspn(list, ",");
        char *name = strndup(list, size);
        const bool valid =
            name != NULL && (size == 0 || json_object_set_new(names, name, json_integer(0)) == 0);
        free(name);
        if (!valid)
            return usage_error("a name is not UTF-8");
        list += size + (list[size] == ',');
    }
    return EXIT_DONE;
}

static enum exit_code parse_wait(struct mover *m, const char *text)
{
    uint64_t seconds;
    if (value_parse_number(text, NULL, &seconds))
        m->wait_ms = seconds <= WAIT_MS_MAX ? seconds * 1000 : UINT64_MAX;
    else if (!value_parse_number(text, "ms", &m->wait_ms))
        m->wait_ms = UINT64_MAX;
    return m->wait_ms <= WAIT_MS_MAX
               ? EXIT_DONE
               : usage_error("--wait takes seconds or a duration of up to 24h, not '%s'", text);
}

static enum exit_code parse_option(struct mover *m, struct target_options *to, int argc, char **argv, int *at)
{
    const struct {
        const char *name;
        bool *flag;
    } flags[] = {{"--follow", &m->follow},   {"--no-follow", &m->no_follow}, {"--dry-run", &m->dry_run},
                 {"--abandon", &m->abandon}, {"--force", &m->force},         {"--discard", &m->discard}};
    const struct {
        const char *name, **value;
    } texts[] = {{"--to", &to->endpoints},
                 {"--to-token-file", &to->token_file},
                 {"--to-ca-file", &m->target.ctl.ca_file},
                 {"--to-cert-file", &m->target.ctl.cert_file},
                 {"--to-key-file", &m->target.ctl.key_file},
                 {"--to-cluster-identity", &m->target.ctl.cluster_identity},
                 {"--announce", &m->announce}};
    const char *value;
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
        if (strcmp(argv[*at], flags[i].name) == 0) {
            *flags[i].flag = true;
            return EXIT_DONE;
        }
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if ((value = ctl_option(argc, argv, at, texts[i].name)) != NULL) {
            *texts[i].value = value;
            return EXIT_DONE;
        }
    if ((value = ctl_option(argc, argv, at, "--sequences")) != NULL)
        return add_names(m->sequences, value);
    if ((value = ctl_option(argc, argv, at, "--without")) != NULL)
        return add_names(m->without, value);
    if ((value = ctl_option(argc, argv, at, "--same")) != NULL)
        return add_names(m->same, value);
    if ((value = ctl_option(argc, argv, at, "--wait")) != NULL)
        return parse_wait(m, value);
    if ((value = ctl_option(argc, argv, at, "--by")) != NULL)
        (void)json_object_set_new(m->record, "by", json_string(value));
    else if ((value = ctl_option(argc, argv, at, "--reason")) != NULL)
        (void)json_object_set_new(m->record, "reason", json_string(value));
    else if (argv[*at][0] != '-' && m->target.ctl.ns == NULL)
        m->target.ctl.ns = argv[*at];
    else
        return usage_error("'namespace move' does not take '%s'", argv[*at < argc ? *at : argc - 1]);
    return EXIT_DONE;
}

/* A client that holds credentials follows only to HTTPS, so each endpoint must state its scheme. */
static bool are_urls(const char *list)
{
    for (const char *url = list;; url += strcspn(url, ",") + 1) {
        const size_t scheme = strncmp(url, "https://", 8) == 0 ? 8 : strncmp(url, "http://", 7) == 0 ? 7 : 0;
        const size_t size = strcspn(url, ",");
        if (scheme == 0 || size == scheme || strcspn(url, "@?# ") < size)
            return false;
        if (url[size] == '\0')
            return true;
    }
}

static enum exit_code parse_arguments(struct mover *m, int argc, char **argv)
{
    struct target_options to = {NULL, NULL};
    struct ctl *target = &m->target.ctl;
    enum exit_code code = EXIT_DONE;
    for (int i = 0; i < argc && code == EXIT_DONE; i++)
        code = parse_option(m, &to, argc, argv, &i);
    if (code != EXIT_DONE)
        return code;
    if (target->ns == NULL || to.endpoints == NULL || to.endpoints[0] == '\0')
        return usage_error("'namespace move' needs a namespace ('' for the default one) and --to ENDPOINTS");
    if (m->dry_run && m->abandon)
        return usage_error("--abandon has no dry run");
    if (m->discard && (!m->force || m->abandon))
        return usage_error("--discard needs --force, and excludes --abandon");
    if (m->announce != NULL && !are_urls(m->announce))
        return usage_error("--announce takes URLs such as https://a.example:8080, separated by commas");
    if (target->cluster_identity != NULL && !cluster_is_valid_identity(target->cluster_identity))
        return usage_error("a cluster identity is %d lowercase hexadecimal digits", CLUSTER_DIGITS);
    m->source.ctl.ns = target->ns;
    code = ctl_check_namespace(target->ns);
    if (code == EXIT_DONE)
        code = ctl_set_endpoints(target, to.endpoints);
    return code == EXIT_DONE ? login_find(target, to.token_file) : code;
}

enum exit_code move_run(const struct ctl *ctl, int argc, char **argv)
{
    char *token = ctl->token != NULL ? strdup(ctl->token) : NULL; /* login_find() reuses its buffer */
    struct mover m = {.source = {.name = "source", .ctl = *ctl},
                      .target = {.name = "target",
                                 .ctl = {.is_second = true,
                                         .json = ctl->json,
                                         .timeout_ms = ctl->timeout_ms,
                                         .ca_file = ctl->ca_file,
                                         .cert_file = ctl->cert_file,
                                         .key_file = ctl->key_file}},
                      .sequences = json_object(),
                      .without = json_object(),
                      .same = json_object(),
                      .record = json_object(),
                      .wait_ms = WAIT_MS_DEFAULT};
    m.source.ctl.token = token;
    if (ctl_login()[0] != '\0')
        (void)json_object_set_new(m.record, "by", json_string(ctl_login()));
    m.code = parse_arguments(&m, argc, argv);
    if (m.code == EXIT_DONE)
        (m.abandon ? move_abandon_transfer : move_transfer_namespace)(&m);
    for (uint32_t i = 0; i < m.target.ctl.endpoints_n; i++)
        free(m.target.ctl.endpoints[i]);
    json_decref(m.source.state);
    json_decref(m.target.state);
    json_decref(m.sequences);
    json_decref(m.without);
    json_decref(m.same);
    json_decref(m.record);
    free(token);
    return m.code;
}
