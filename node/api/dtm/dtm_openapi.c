/* The paths of this door as an OpenAPI document of their own: the table of paths, and what each of
 * them takes and answers. */
#include <ctype.h>
#include <string.h>

#include "node/api/dtm/dtm.h"
#include "node/api/dtm/dtm_routes.h"

/* What the query string may say, with the marks of next_member(); body and answer name schemas below, and no
 * answer means text. */
static const struct {
    const char *says, *query, *body, *answer;
} ops[DTM_OP_NR] = {
    [DTM_NEW_GID] = {"Get a new gid.", "", NULL, "Gid"},
    [DTM_PREPARE] = {"Begin a tcc, xa or msg.", "", "Transaction", "Result"},
    [DTM_SUBMIT] = {"Submit a whole transaction, or one that was prepared.", "", "Transaction", "Result"},
    [DTM_ABORT] = {"Roll back.", "", "Transaction", "Result"},
    [DTM_REGISTER_BRANCH] = {"Register a branch of a tcc, xa or workflow.", "", "Branch", "Result"},
    [DTM_PREPARE_WORKFLOW] = {"Begin a workflow, or get what it has recorded.", "", "Transaction", "Any"},
    [DTM_FORCE_STOP] = {"Stop a transaction permanently.", "", "Transaction", "Result"},
    [DTM_RESET_NEXT_CRON_TIME] = {"Retry the pending calls of a transaction now.", "", "Transaction",
                                  "Result"},
    [DTM_QUERY] = {"A transaction with its branches.", "gid!", NULL, "Any"},
    [DTM_ALL] = {"List transactions.", "gid position status transType limit# createTimeStart# createTimeEnd#",
                 NULL, "Any"},
    [DTM_RESET_CRON_TIME] = {"Retry calls now that are due later than the timeout.", "timeout# limit#", NULL,
                             "Any"},
    [DTM_SUBSCRIBE] = {"Subscribe a URL to a topic.", "topic! url! remark", NULL, "Result"},
    [DTM_UNSUBSCRIBE] = {"Unsubscribe a URL from a topic.", "topic! url!", NULL, "Result"},
    [DTM_DELETE_TOPIC] = {"Remove a topic.", "", NULL, "Result"},
    [DTM_QUERY_KV] = {"One topic, as DTM stores it.", "cat key", NULL, "Any"},
    [DTM_SCAN_KV] = {"List topics, as DTM stores them.", "cat position limit#", NULL, "Any"},
    [DTM_VERSION] = {"The version of DTM that this follows.", "", NULL, "Any"},
    [DTM_PING] = {"Liveness probe.", "", NULL, "Any"},
    [DTM_METRICS] = {"Metrics by DTM's names, as Prometheus text.", "", NULL, NULL},
    [DTM_JSON_RPC] = {"The same calls as JSON-RPC 2.0.", "", "Any", "Any"},
};

/* Members of objects, each with a mark of what it is: '!' a text that is required, '#' a number, '?' true or
 * false, '[' a list of texts, '{' an object of texts, '*' a list of such objects; none: a text. */
static const struct {
    const char *name, *members;
    bool more; /* others are taken too */
} schemas[] = {
    {"Any", "", true},
    {"Result", "dtm_result message", false},
    {"Gid", "dtm_result gid!", false},
    {"Transaction",
     "gid! trans_type! steps* payloads[ branch_headers{ passthrough_headers[ query_prepared custom_data "
     "protocol "
     "rollback_reason wait_result? concurrent? timeout_to_fail# request_timeout# retry_interval# "
     "retry_limit# "
     "retry_count# req_extra{",
     true},
    {"Branch", "gid! trans_type! branch_id! data confirm cancel url op status", true},
};

/* The next name of a list and its mark (0: none); false: there is none. */
static bool next_member(const char **list, int *size, char *mark)
{
    size_t n = strcspn(*list, " ");
    if (n == 0)
        return false;
    *mark = strchr("!#?[{*", (*list)[n - 1]) != NULL ? (*list)[n - 1] : 0;
    *size = (int)n - (*mark != 0);
    *list += n + ((*list)[n] == ' ');
    return true;
}

static const char *schema_of(char mark)
{
#define TEXTS "{\"type\":\"object\",\"additionalProperties\":{\"type\":\"string\"}}"
    switch (mark) {
    case '#':
        return "{\"type\":\"integer\"}";
    case '?':
        return "{\"type\":\"boolean\"}";
    case '[':
        return "{\"type\":\"array\",\"items\":{\"type\":\"string\"}}";
    case '{':
        return TEXTS;
    case '*':
        return "{\"type\":\"array\",\"items\":" TEXTS "}";
    default:
        return "{\"type\":\"string\"}";
    }
#undef TEXTS
}

static void put_schemas(struct text *out)
{
    int size;
    char mark;
    for (size_t i = 0; i < sizeof schemas / sizeof schemas[0]; i++) {
        const char *comma = "", *list = schemas[i].members;
        text_printf(out, "%s\"%s\":{\"type\":\"object\",\"additionalProperties\":%s,\"properties\":{",
                    i > 0 ? "," : "", schemas[i].name, schemas[i].more ? "true" : "false");
        for (const char *at = list; next_member(&at, &size, &mark); list = at, comma = ",")
            text_printf(out, "%s\"%.*s\":%s", comma, size, list, schema_of(mark));
        text_char(out, '}');
        comma = ",\"required\":[";
        list = schemas[i].members;
        for (const char *at = list; next_member(&at, &size, &mark); list = at) {
            if (mark != '!')
                continue;
            text_printf(out, "%s\"%.*s\"", comma, size, list);
            comma = ",";
        }
        text_cstr(out, comma[1] == 0 ? "]}" : "}");
    }
}

static void put_parameters(struct text *out, const char *query, bool topic)
{
    static const char in_path[] = "{\"name\":\"name\",\"in\":\"path\",\"required\":true,\"schema\":"
                                  "{\"type\":\"string\"}}";
    const char *comma = topic ? "," : "";
    int size;
    char mark;
    text_printf(out, ",\"parameters\":[%s", topic ? in_path : "");
    for (const char *at = query; next_member(&at, &size, &mark); query = at, comma = ",")
        text_printf(out, "%s{\"name\":\"%.*s\",\"in\":\"query\",\"required\":%s,\"schema\":%s}", comma, size,
                    query, mark == '!' ? "true" : "false", schema_of(mark));
    text_char(out, ']');
}

static void put_json(struct text *out, const char *schema)
{
    text_printf(out,
                "\"content\":{\"application/json\":{\"schema\":{\"$ref\":\"#/components/schemas/%s\"}}}}",
                schema);
}

static void put_responses(struct text *out, const char *answer)
{
    static const struct {
        int status;
        const char *says;
    } words[] = {{409, "FAILURE: it will never happen"},
                 {425, "ONGOING: not yet"},
                 {500, "refused, or the outcome is not known"},
                 {503, "nothing happened: try again"}};
    text_cstr(out, ",\"responses\":{\"200\":{\"description\":\"done\",");
    if (answer == NULL)
        text_cstr(out, "\"content\":{\"text/plain\":{\"schema\":{\"type\":\"string\"}}}}");
    else
        put_json(out, answer);
    text_cstr(out, ",\"400\":{\"description\":\"the body cannot be read\"}");
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        text_printf(out, ",\"%d\":{\"description\":\"%s\",", words[i].status, words[i].says);
        put_json(out, "Result");
    }
    text_char(out, '}');
}

static void put_operation(struct text *out, const struct dtm_route *route)
{
    const char *method = route->method != NULL ? route->method : "GET";
    const bool topic = route->op == DTM_DELETE_TOPIC;
    text_printf(out, "\"%s%s\":{\"", route->path, topic ? "{name}" : "");
    for (const char *c = method; *c != 0; c++)
        text_char(out, (char)tolower((unsigned char)*c));
    text_printf(out, "\":{\"operationId\":\"%s\",\"summary\":\"%s\"",
                topic ? "deleteTopic" : strrchr(route->path, '/') + 1, ops[route->op].says);
    put_parameters(out, ops[route->op].query, topic);
    if (ops[route->op].body != NULL) {
        text_cstr(out, ",\"requestBody\":{\"required\":true,");
        put_json(out, ops[route->op].body);
    }
    put_responses(out, ops[route->op].answer);
    text_cstr(out, "}}");
}

void dtm_openapi(struct text *out, const char *version)
{
    struct dtm_route route;
    text_printf(
        out,
        "{\"openapi\":\"3.0.3\",\"info\":{\"title\":\"assent for clients of DTM\",\"version\":\"%s\"},"
        "\"paths\":{",
        version);
    for (size_t i = 0; dtm_route_at(i, &route); i++) {
        if (ops[route.op].says == NULL)
            continue; /* of test builds, and behind all others */
        text_cstr(out, i > 0 ? "," : "");
        put_operation(out, &route);
    }
    text_cstr(out, "},\"components\":{\"schemas\":{");
    put_schemas(out);
    text_cstr(out, "}}}");
}
