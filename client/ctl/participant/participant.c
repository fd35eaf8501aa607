/* `participant check`: its options, the user's consent, and the report. */
#include "client/ctl/participant/participant.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "client/ctl/arguments.h"
#include "client/ctl/fields.h"
#include "client/ctl/participant/checks.h"
#include "common/call/url.h"
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "common/json_cursor.h"
#include "common/value.h"
#include "common/wrap.h"

#define ROUNDS_DEFAULT 10
#define ROUNDS_MAX     10000
#define KEY_BYTES_MIN  32 /* of a propagation key */
#define INDENT         14 /* column of the text beside a result */

struct options {
    struct participant participant;
    const char *action, *compensate, *try, *confirm, *cancel, *payload, *refused_payload, *secret_file,
        *rounds_text;
    struct body payload_json, refused_json;
    uint64_t rounds;
    bool yes;
};

/* ---- options ---- */

static enum exit_code add_header(struct participant *participant, const char *line)
{
    const size_t name_size = strcspn(line, ": ");
    if (name_size == 0 || line[name_size] != ':' || text_has_control(bytes_of(line)))
        return usage_error("--header takes 'NAME: VALUE' in one line");
    if (strncasecmp(line, "Assent-", strlen("Assent-")) == 0)
        return usage_error("--header cannot set %.*s, which the check sends itself", (int)name_size, line);
    participant->headers = curl_slist_append(participant->headers, line);
    if (participant->headers == NULL)
        abort();
    return EXIT_DONE;
}

static enum exit_code take_values(struct options *o, const struct arguments *args)
{
    const struct {
        const char *name, **value;
    } table[] = {{"action", &o->action},
                 {"compensate", &o->compensate},
                 {"try", &o->try},
                 {"confirm", &o->confirm},
                 {"cancel", &o->cancel},
                 {"payload", &o->payload},
                 {"refused-payload", &o->refused_payload},
                 {"state-url", &o->participant.state_url},
                 {"state-command", &o->participant.state_command},
                 {"secret-file", &o->secret_file},
                 {"rounds", &o->rounds_text}};
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        const char *value = arguments_get(args, table[i].name, NULL);
        if (value != NULL && (*value == '\0' || arguments_get_nth(args, table[i].name, 1) != NULL))
            return usage_error("--%s takes exactly one value", table[i].name);
        *table[i].value = value;
    }
    enum exit_code code = EXIT_DONE;
    const char *header;
    for (int n = 0; code == EXIT_DONE && (header = arguments_get_nth(args, "header", n)) != NULL; n++)
        code = add_header(&o->participant, header);
    return code;
}

static bool is_http_url(const char *url)
{
    char *target = url_target(bytes_of(url));
    const bool valid = target != NULL;
    free(target);
    return valid && (strncasecmp(url, "http://", 7) == 0 || strncasecmp(url, "https://", 8) == 0);
}

static enum exit_code select_urls(struct options *o)
{
    struct participant *p = &o->participant;
    const int saga = (o->action != NULL) + (o->compensate != NULL);
    const int tcc = (o->try != NULL) + (o->confirm != NULL) + (o->cancel != NULL);
    if (!(saga == 2 && tcc == 0) && !(saga == 0 && tcc == 3))
        return usage_error("give --action and --compensate, or --try, --confirm and --cancel");
    if ((p->state_url == NULL) == (p->state_command == NULL))
        return usage_error("give either --state-url or --state-command");
    p->tcc = tcc > 0;
    p->url[PHASE_ACTION] = p->tcc ? o->try : o->action;
    p->url[PHASE_CONFIRM] = o->confirm;
    p->url[PHASE_UNDO] = p->tcc ? o->cancel : o->compensate;
    for (size_t i = 0; i <= PHASE_NR; i++) {
        const char *url = i < PHASE_NR ? p->url[i] : p->state_url;
        if (url != NULL && !is_http_url(url))
            return usage_error("'%s' is not an http:// or https:// URL", url);
    }
    return EXIT_DONE;
}

/* A node sends JSON without white space between its tokens. */
static void compact_json(struct body *json)
{
    size_t size = 0;
    struct json_cursor cursor = {json->text, json->text + json->size};
    for (json_skip_space(&cursor); cursor.at < cursor.end; json_skip_space(&cursor)) {
        const char *start = cursor.at;
        if (*start == '"')
            json_skip_string(&cursor);
        else
            cursor.at++;
        memmove(json->text + size, start, (size_t)(cursor.at - start));
        size += (size_t)(cursor.at - start);
    }
    json->size = size;
    json->text[size] = '\0';
}

static enum exit_code load_payload(const char *option, const char *value, struct body *json)
{
    char *text = value[0] == '@' ? fields_read_file(value) : strdup(value);
    if (text == NULL)
        return EXIT_USAGE;
    calls_append_body(json, text, strlen(text));
    free(text);
    if (json->truncated)
        return usage_error("%s is too large", option);
    if (!text_is_json((struct assent_bytes){(const uint8_t *)json->text, json->size}))
        return usage_error("%s is not JSON", option);
    compact_json(json);
    return EXIT_DONE;
}

static enum exit_code load_payloads(struct options *o)
{
    if (o->payload == NULL)
        return usage_error("give --payload JSON or --payload @FILE");
    enum exit_code code = load_payload("--payload", o->payload, &o->payload_json);
    if (code == EXIT_DONE && o->refused_payload != NULL)
        code = load_payload("--refused-payload", o->refused_payload, &o->refused_json);
    o->participant.payload = o->payload_json.text;
    o->participant.refused_payload = o->refused_json.text;
    return code;
}

/* The first of the keys signs, as in a library. */
static enum exit_code load_propagation_key(struct options *o)
{
    const char *variable = getenv("ASSENT_PROPAGATION_KEY");
    struct assent_bytes keys = bytes_of(variable != NULL ? variable : "");
    if (o->secret_file != NULL)
        return usage_error("give either --secret-file or --sender-signature");
    if (o->participant.tcc)
        return usage_error("--sender-signature applies only to sagas");
    o->participant.propagation_key = bytes_trimmed(bytes_take_to(&keys, ','));
    if (o->participant.propagation_key.size < KEY_BYTES_MIN)
        return usage_error("--sender-signature needs ASSENT_PROPAGATION_KEY, with at least %d characters",
                           KEY_BYTES_MIN);
    return EXIT_DONE;
}

static enum exit_code parse_options(struct options *o, const struct arguments *args)
{
    enum exit_code code = take_values(o, args);
    char error[320];
    if (code != EXIT_DONE || (code = select_urls(o)) != EXIT_DONE || (code = load_payloads(o)) != EXIT_DONE)
        return code;
    if (o->rounds_text != NULL &&
        (!value_parse_number(o->rounds_text, NULL, &o->rounds) || o->rounds < 1 || o->rounds > ROUNDS_MAX))
        return usage_error("--rounds takes a number from 1 to %d", ROUNDS_MAX);
    if (arguments_has(args, "sender-signature"))
        return load_propagation_key(o);
    if (o->secret_file != NULL &&
        !signature_open_file(&o->participant.keys, o->secret_file, "--secret-file", error, sizeof error))
        return usage_error("%s", error);
    return EXIT_DONE;
}

static enum exit_code obtain_consent(const struct options *o)
{
    char warning[320], reply[16] = "";
    int size = snprintf(warning, sizeof warning,
                        "Warning: this check makes real calls, which change the participant's data. A faulty "
                        "participant is left with wrong data. Use a test instance.");
    if (o->participant.tcc)
        (void)snprintf(warning + size, sizeof warning - (size_t)size,
                       " The check confirms %" PRIu64 " transactions, which cannot be undone.",
                       o->rounds + 2);
    wrap_print(stderr, warning, 0, 0);
    if (!o->yes && !isatty(STDIN_FILENO))
        return usage_error("no call was made; add --yes to proceed");
    if (!o->yes) {
        (void)fputs("Proceed? [y/N] ", stderr);
        if (fgets(reply, sizeof reply, stdin) == NULL ||
            (strcasecmp(reply, "y\n") != 0 && strcasecmp(reply, "yes\n") != 0)) {
            show_error("no call was made");
            return EXIT_USAGE;
        }
    }
    (void)fputc('\n', stderr);
    return EXIT_DONE;
}

/* ---- the report ---- */

static const char *const result_names[CHECK_RESULT_NR] = {"passed", "failed", "inconclusive", "skipped"};

struct summary {
    unsigned counts[CHECK_RESULT_NR];
    json_t *checks; /* NULL without --json */
};

static void print_report(const struct check_report *report)
{
    char detail[sizeof report->detail];
    (void)printf("%-*s%s\n", INDENT, report->result == CHECK_FAILED ? "FAILED" : result_names[report->result],
                 report->guarantee);
    text_clean(detail, sizeof detail, bytes_of(report->detail));
    for (char *at = detail; (at = strpbrk(at, "\n\t")) != NULL;)
        *at = ' ';
    if (detail[0] != '\0')
        wrap_print(stdout, detail, 0, INDENT);
    if (report->expected[0] != '\0' || report->actual[0] != '\0') {
        show_line("%*s%s", INDENT, "expected: ", report->expected);
        show_line("%*s%s", INDENT, "actual: ", report->actual);
    }
    if (report->result == CHECK_FAILED) {
        if (report->xid[0] != '\0')
            show_line("%*s%s", INDENT, "xid: ", report->xid);
        (void)printf("%*s", INDENT, "remedy: ");
        wrap_print(stdout, report->remedy, INDENT, INDENT);
    }
    (void)fflush(stdout);
}

static void add_text(json_t *object, const char *name, const char *text)
{
    char clean[sizeof((struct check_report){0}).detail];
    if (text_clean(clean, sizeof clean, bytes_of(text)) > 0)
        (void)json_object_set_new(object, name, json_string(clean));
}

static void on_report(void *data, const struct check_report *report)
{
    struct summary *summary = data;
    summary->counts[report->result]++;
    if (summary->checks == NULL) {
        print_report(report);
        return;
    }
    json_t *check = json_object();
    add_text(check, "check", report->id);
    add_text(check, "guarantee", report->guarantee);
    add_text(check, "result", result_names[report->result]);
    add_text(check, "detail", report->detail);
    add_text(check, "expected", report->expected);
    add_text(check, "actual", report->actual);
    if (report->result == CHECK_FAILED) {
        add_text(check, "xid", report->xid);
        add_text(check, "remedy", report->remedy);
    }
    (void)json_array_append_new(summary->checks, check);
}

static enum exit_code run_checks(const struct options *o)
{
    struct summary summary = {.checks = o->participant.ctl->json ? json_array() : NULL};
    const unsigned *counts = summary.counts;
    checks_run(&o->participant, (uint32_t)o->rounds, on_report, &summary);
    if (summary.checks != NULL) {
        json_t *report = json_pack("{s:o}", "checks", summary.checks);
        for (size_t i = 0; i < CHECK_RESULT_NR; i++)
            (void)json_object_set_new(report, result_names[i], json_integer(counts[i]));
        show_json(report);
        json_decref(report);
    } else {
        (void)printf("\n%u passed, %u failed, %u inconclusive, %u skipped\n", counts[CHECK_PASSED],
                     counts[CHECK_FAILED], counts[CHECK_INCONCLUSIVE], counts[CHECK_SKIPPED]);
    }
    return counts[CHECK_FAILED] > 0         ? EXIT_REFUSED
           : counts[CHECK_INCONCLUSIVE] > 0 ? EXIT_UNKNOWN
                                            : EXIT_DONE;
}

enum exit_code participant_run_check(const struct ctl *ctl, const struct arguments *args)
{
    struct options options = {
        .participant.ctl = ctl, .rounds = ROUNDS_DEFAULT, .yes = arguments_has(args, "yes")};
    enum exit_code code = parse_options(&options, args);
    if (code == EXIT_DONE)
        code = obtain_consent(&options);
    if (code == EXIT_DONE)
        code = run_checks(&options);
    signature_close(options.participant.keys);
    curl_slist_free_all(options.participant.headers);
    free(options.payload_json.text);
    free(options.refused_json.text);
    return code;
}
