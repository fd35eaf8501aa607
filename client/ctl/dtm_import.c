/* Reads DTM's lists `queryKV` and `all`, and sends what they hold to the cluster.  DTM is only read. */
#include "client/ctl/dtm_import.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/ctl/arguments.h"
#include "common/codec/bytes.h"
#include "common/codec/commands/transactions.h"
#include "common/codec/mask.h"
#include "common/codec/text.h"
#include "common/system_ca.h"
#include "common/value.h"

#define API_PATH         "/api/dtmsvr"
#define PAGE_ROWS        1000
#define BATCH_BYTES      (1024u * 1024) /* of workflow results, after which a batch is sent */
#define REASON_BYTES_MAX 1024
#define PATH_BYTES       2048
#define ASK_MS           2000 /* for one node */

struct import {
    const struct ctl *ctl;
    char *base; /* DTM's URL, up to and including API_PATH */
    const char *by, *reason;
    uint64_t page_rows;
    json_t *batch;
    size_t batch_bytes;
    json_int_t read, imported, existing, subscribed;
    json_t *open, *problems; /* lists of objects */
};

static const char *get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static void add_problem(struct import *im, const char *name, const char *problem)
{
    (void)json_array_append_new(im->problems, json_pack("{ss ss}", "name", name, "problem", problem));
}

/* ---- DTM ---- */

/* The response, which has a list or null under `key`.  NULL: the error has been printed. */
static json_t *fetch_list(const struct import *im, const char *path, const char *key)
{
    char *url, *body = NULL, why[CURL_ERROR_SIZE] = "";
    size_t size = 0;
    long status = 0;
    FILE *stream = open_memstream(&body, &size);
    CURL *curl = curl_easy_init();
    if (stream == NULL || curl == NULL || asprintf(&url, "%s%s", im->base, path) < 0)
        abort();
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_CAINFO, system_ca_find_file());
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)im->ctl->timeout_ms);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, stream);
    const CURLcode rc = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(curl);
    (void)fclose(stream);
    json_t *response = rc == CURLE_OK ? json_loadb(body, size, JSON_ALLOW_NUL, NULL) : NULL;
    const json_t *list = json_object_get(response, key);
    if (rc != CURLE_OK)
        (void)snprintf(why, sizeof why, "%s", curl_easy_strerror(rc));
    else if (status != 200)
        (void)snprintf(why, sizeof why, "HTTP %ld %.200s", status, get_text(response, "message"));
    else if (!json_is_array(list) && !json_is_null(list))
        (void)snprintf(why, sizeof why, "the response is not from DTM");
    if (why[0] != '\0') {
        url[mask_credentials(bytes_of(url), url).size] = '\0';
        show_error("cannot read %s: %s", url, why);
        json_decref(response);
        response = NULL;
    }
    free(body);
    free(url);
    return response;
}

/* ---- the cluster ---- */

/* Takes `fields`. */
static void send_command(const struct import *im, const char *path, json_t *fields, struct answer *a)
{
    if (im->by[0] != '\0')
        (void)json_object_set_new(fields, "by", json_string(im->by));
    (void)json_object_set_new(fields, "reason", json_string(im->reason));
    api_command(im->ctl, path, fields, false, a);
    json_decref(fields);
}

/* Is only the content at fault, so that the rest of the import can continue? */
static bool is_rejected(const struct answer *a)
{
    return strcmp(a->error, "INVALID") == 0 || strcmp(a->error, "TOO_LARGE") == 0 ||
           strcmp(a->error, "LIMIT") == 0;
}

static enum exit_code subscribe(struct import *im, const char *topic, const json_t *subscriber)
{
    const char *url = get_text(subscriber, "url");
    char path[PATH_BYTES] = "/api/v1/topics/";
    struct answer a;
    if (!api_escape(path, sizeof path, topic)) {
        add_problem(im, topic, "the name of the topic is too long");
        return EXIT_DONE;
    }
    /* DTM writes gRPC methods without a scheme. */
    send_command(im, path,
                 json_pack("{ss+ ss}", "url", strstr(url, "://") == NULL ? "grpc://" : "", url, "remark",
                           get_text(subscriber, "remark")),
                 &a);
    enum exit_code code = EXIT_DONE;
    if (a.code == EXIT_DONE)
        im->subscribed++;
    else if (is_rejected(&a))
        add_problem(im, topic, a.message);
    else if (strcmp(a.error, "EXISTS") != 0)
        code = show_failure(im->ctl, &a);
    api_close(&a);
    return code;
}

static enum exit_code import_topics(struct import *im)
{
    json_t *response = fetch_list(im, "/queryKV?cat=topics", "kv");
    const json_t *topics = json_object_get(response, "kv");
    enum exit_code code = response != NULL ? EXIT_DONE : EXIT_UNREACHABLE;
    for (size_t i = 0; code == EXIT_DONE && i < json_array_size(topics); i++) {
        const char *topic = get_text(json_array_get(topics, i), "k");
        json_t *subscribers = json_loads(get_text(json_array_get(topics, i), "v"), JSON_DECODE_ANY, NULL);
        if (!json_is_array(subscribers) && !json_is_null(subscribers))
            add_problem(im, topic, "the subscribers of the topic cannot be read");
        for (size_t k = 0; code == EXIT_DONE && k < json_array_size(subscribers); k++)
            code = subscribe(im, topic, json_array_get(subscribers, k));
        json_decref(subscribers);
    }
    json_decref(response);
    return code;
}

static void count_outcomes(struct import *im, const json_t *data)
{
    const json_t *conflicts = json_object_get(data, "conflicts");
    im->imported += json_integer_value(json_object_get(data, "imported"));
    im->existing += json_integer_value(json_object_get(data, "existing"));
    for (size_t i = 0; i < json_array_size(conflicts); i++) {
        char problem[128];
        (void)snprintf(problem, sizeof problem, "it is %.32s here, and has another outcome at DTM",
                       get_text(json_array_get(conflicts, i), "status"));
        add_problem(im, get_text(json_array_get(conflicts, i), "xid"), problem);
    }
}

/* A list that is rejected is sent again row by row, to name the rows at fault. */
static enum exit_code send_outcomes(struct import *im, json_t *rows)
{
    struct answer a;
    enum exit_code code = EXIT_DONE;
    send_command(im, "/api/v1/transactions/import", json_pack("{ss sO}", "source", "dtm", "outcomes", rows),
                 &a);
    if (a.code == EXIT_DONE) {
        count_outcomes(im, a.data);
    } else if (!is_rejected(&a)) {
        code = show_failure(im->ctl, &a);
    } else if (json_array_size(rows) == 1) {
        add_problem(im, get_text(json_array_get(rows, 0), "xid"), a.message);
    } else {
        for (size_t i = 0; code == EXIT_DONE && i < json_array_size(rows); i++) {
            json_t *one = json_pack("[O]", json_array_get(rows, i));
            code = send_outcomes(im, one);
            json_decref(one);
        }
    }
    api_close(&a);
    return code;
}

static enum exit_code flush_batch(struct import *im)
{
    const enum exit_code code = json_array_size(im->batch) > 0 ? send_outcomes(im, im->batch) : EXIT_DONE;
    (void)json_array_clear(im->batch);
    im->batch_bytes = 0;
    return code;
}

static enum exit_code add_transaction(struct import *im, const json_t *txn)
{
    static const char *const modes[][2] = {
        {"saga", "SAGA"}, {"tcc", "TCC"}, {"xa", "XA"}, {"msg", "MESSAGE"}, {"workflow", "WORKFLOW"}};
    const char *gid = get_text(txn, "gid"), *type = get_text(txn, "trans_type"), *mode = type;
    const char *status = get_text(txn, "status"), *result = get_text(txn, "result");
    const bool committed = strcmp(status, "succeed") == 0;
    im->read++;
    if (!committed && strcmp(status, "failed") != 0) {
        (void)json_array_append_new(im->open, json_pack("{ss ss ss ss}", "gid", gid, "type", type, "status",
                                                        status, "created", get_text(txn, "create_time")));
        return EXIT_DONE;
    }
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++)
        if (strcmp(type, modes[i][0]) == 0)
            mode = modes[i][1];
    const struct assent_bytes reason = text_cut(bytes_of(get_text(txn, "rollback_reason")), REASON_BYTES_MAX);
    json_t *row = json_pack("{ss ss ss ss% ss}", "xid", gid, "mode", mode, "status",
                            committed ? "COMMITTED" : "ROLLED_BACK", "reason", (const char *)reason.base,
                            reason.size, "result", result);
    if (json_array_append_new(im->batch, row) != 0)
        add_problem(im, gid, "the transaction cannot be read");
    im->batch_bytes += strlen(result);
    const bool full = json_array_size(im->batch) == TXN_IMPORT_ROWS_MAX || im->batch_bytes >= BATCH_BYTES;
    return full ? flush_batch(im) : EXIT_DONE;
}

static enum exit_code import_transactions(struct import *im)
{
    char position[PATH_BYTES] = "", previous[PATH_BYTES], path[PATH_BYTES + 64];
    enum exit_code code = EXIT_DONE;
    do {
        (void)snprintf(path, sizeof path, "/all?limit=%llu&position=%s", (unsigned long long)im->page_rows,
                       position);
        json_t *page = fetch_list(im, path, "transactions");
        if (page == NULL)
            return EXIT_UNREACHABLE;
        const json_t *rows = json_object_get(page, "transactions");
        for (size_t i = 0; code == EXIT_DONE && i < json_array_size(rows); i++)
            code = add_transaction(im, json_array_get(rows, i));
        if (code == EXIT_DONE)
            code = flush_batch(im);
        memcpy(previous, position, sizeof previous);
        position[0] = '\0';
        const char *next = json_string_value(json_object_get(page, "next_position"));
        if (code == EXIT_DONE && (next == NULL || !api_escape(position, sizeof position, next) ||
                                  (position[0] != '\0' && strcmp(position, previous) == 0))) {
            show_error("DTM's list of transactions does not name its next page");
            code = EXIT_REFUSED;
        }
        json_decref(page);
        (void)fprintf(stderr, "read %lld transactions, imported %lld\n", im->read, im->imported);
    } while (code == EXIT_DONE && position[0] != '\0');
    return code;
}

/* ---- the command ---- */

static enum exit_code show_summary(const struct import *im)
{
    const size_t open = json_array_size(im->open), problems = json_array_size(im->problems);
    if (im->ctl->json) {
        json_t *all = json_pack("{sI sI sI sO sO}", "imported", im->imported, "existing", im->existing,
                                "subscribed", im->subscribed, "open", im->open, "problems", im->problems);
        show_json(all);
        json_decref(all);
    } else {
        for (size_t i = 0; i < open; i++) {
            const json_t *txn = json_array_get(im->open, i);
            show_line("open at DTM: %s (%s, %s, created %s)", get_text(txn, "gid"), get_text(txn, "type"),
                      get_text(txn, "status"), get_text(txn, "created"));
        }
        for (size_t i = 0; i < problems; i++)
            show_line("not imported: %s: %s", get_text(json_array_get(im->problems, i), "name"),
                      get_text(json_array_get(im->problems, i), "problem"));
        show_line("%lld outcomes imported, %lld already here, %lld subscriptions added, %zu open at DTM, "
                  "%zu not imported",
                  im->imported, im->existing, im->subscribed, open, problems);
    }
    return open + problems == 0 ? EXIT_DONE : EXIT_REFUSED;
}

/* Clients are configured with or without DTM's path. */
static char *make_base(const char *url)
{
    const char *path = strstr(url, API_PATH);
    size_t size = path != NULL ? (size_t)(path - url) : strlen(url);
    char *base;
    while (size > 0 && url[size - 1] == '/')
        size--;
    if (asprintf(&base, "%s%.*s" API_PATH, strstr(url, "://") != NULL ? "" : "http://", (int)size, url) < 0)
        abort();
    return base;
}

/* Find the namespace in which the nodes serve DTM's clients.  Nodes that do not respond have no say. */
static enum exit_code find_namespace(const struct ctl *ctl, char ns[NAMESPACE_BYTES_MAX + 1])
{
    struct answer a;
    api_call(ctl, "GET", "/api/v1/cluster", NULL, false, &a);
    enum exit_code code = a.code == EXIT_DONE ? EXIT_DONE : show_failure(ctl, &a);
    (void)snprintf(ns, NAMESPACE_BYTES_MAX + 1, "%s", get_text(a.data, "dtmNamespace"));
    api_close(&a);
    for (uint32_t i = 0; i < ctl->endpoints_n && code == EXIT_DONE; i++) {
        api_get(ctl, ctl->endpoints[i], "/api/v1/cluster", ASK_MS, &a);
        if (a.code == EXIT_DONE && strcmp(ns, get_text(a.data, "dtmNamespace")) != 0 && ctl->ns[0] == '\0') {
            show_error("the nodes differ in dtm-namespace ('%s' and '%s'): give --namespace", ns,
                       get_text(a.data, "dtmNamespace"));
            code = EXIT_REFUSED;
        }
        api_close(&a);
    }
    return code;
}

enum exit_code dtm_run_import(const struct ctl *ctl, const struct arguments *args)
{
    struct import im = {.ctl = ctl,
                        .by = arguments_get(args, "by", ctl_login()),
                        .reason = arguments_get(args, "reason", "import from DTM"),
                        .page_rows = PAGE_ROWS};
    const char *page_size = arguments_get(args, "page-size", NULL);
    if (page_size != NULL && (!value_parse_number(page_size, NULL, &im.page_rows) || im.page_rows == 0))
        return usage_error("--page-size takes a positive number, not '%s'", page_size);
    if (args->operands_n == 0)
        return usage_error("'dtm import' needs the URL of DTM, such as http://dtm:36789");
    char ns[NAMESPACE_BYTES_MAX + 1];
    struct ctl scoped = *ctl;
    enum exit_code code = find_namespace(ctl, ns);
    if (code != EXIT_DONE)
        return code;
    if (ns[0] != '\0' && ctl->ns[0] == '\0') {
        show_error("importing into the namespace '%s', the nodes' dtm-namespace", ns);
        scoped.ns = ns;
        im.ctl = &scoped;
    } else if (strcmp(ns, ctl->ns) != 0) {
        show_error("warning: DTM's clients will not see this import: dtm-namespace is '%s', not '%s'", ns,
                   ctl->ns);
    }
    im.base = make_base(args->operands[0]);
    im.batch = json_array();
    im.open = json_array();
    im.problems = json_array();
    code = import_topics(&im);
    if (code == EXIT_DONE)
        code = import_transactions(&im);
    if (code == EXIT_DONE)
        code = show_summary(&im);
    json_decref(im.batch);
    json_decref(im.open);
    json_decref(im.problems);
    free(im.base);
    return code;
}
