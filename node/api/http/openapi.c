/* The HTTP interface as an OpenAPI 3 document, written from the rows of routes.c, the tables of
 * fields and those of answers. */
#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "node/api/http/openapi_schema.h"
#include "node/api/http/wait.h"

#define REF(part, name) "{\"$ref\":\"#/components/" part "/" name "\"}"

/* ---- which rows belong together */

static bool same_place(const struct route *a, const struct route *b)
{
    return strcmp(a->pattern, b->pattern) == 0 && strcmp(a->method, b->method) == 0;
}

/* The next row with this one's method and path, which is chosen by its body; NULL: none. */
static const struct route *next_alike(const struct route *route)
{
    for (const struct route *r = route + 1; r < routes + routes_n; r++)
        if (same_place(r, route))
            return r;
    return NULL;
}

/* Does the path say it, in braces or by itself? */
static bool is_given(const struct route *route, const char *name)
{
    size_t size = strlen(name);
    for (int i = 0; i < ROUTE_SAYS_MAX && route->says[i] != NULL; i++)
        if (strncmp(route->says[i], name, size) == 0 && route->says[i][size] == '=')
            return true;
    return openapi_is_captured(route, name);
}

/* Do both ask the state the same, of all or of one? */
static bool asks_alike(const struct route *a, const struct route *b)
{
    return a->kind == ROUTE_QUERY && b->kind == ROUTE_QUERY && a->type == b->type &&
           strcmp(a->method, b->method) == 0;
}

/* Which one of a list?  That has a path of its own, and another answer. */
static bool is_elsewhere(const struct route *route, const char *name)
{
    for (const struct route *r = routes; r < routes + routes_n; r++)
        if (asks_alike(r, route) && openapi_is_captured(r, name))
            return true;
    return false;
}

/* One row of what another path lists has no pages. */
static bool is_idle(const struct route *route, const char *name)
{
    const size_t size = strlen(route->pattern);
    if (route->pattern[size - 1] != '}' || (strcmp(name, "after") != 0 && strcmp(name, "limit") != 0))
        return false;
    for (const struct route *r = routes; r < routes + routes_n; r++)
        if (asks_alike(r, route) && strlen(r->pattern) < size)
            return true;
    return false;
}

/* ---- operations */

/* Letters and digits; one that follows another character becomes a capital. */
static void put_camel_case(struct text *out, const char *text, size_t size)
{
    bool upper = false;
    for (const char *c = text; c < text + size; c++) {
        if (isalnum((unsigned char)*c))
            text_char(out, upper ? (char)toupper((unsigned char)*c) : *c);
        upper = !isalnum((unsigned char)*c);
    }
}

/* "POST", "/transaction/{xid}/back" -> "postTransactionXidBack" */
static void put_operation_id(struct text *out, const struct route *route)
{
    for (const char *c = route->method; *c != 0; c++)
        text_char(out, (char)tolower((unsigned char)*c));
    put_camel_case(out, route->pattern, strlen(route->pattern));
}

/* Generators put what has one tag into one module: the first part of the path. */
static void put_tag(struct text *out, const struct route *route)
{
    const char *part = route->root ? "/node" : route->pattern;
    text_printf(out, ",\"tags\":[\"%.*s\"]", (int)strcspn(part + 1, "/"), part + 1);
}

/* Objects stand in the query string as JSON text.  As `content` they could be described better, but
 * generators leave such parameters out. */
static void put_parameter(struct text *out, const struct route *route, const struct field *f)
{
    bool captured = openapi_is_captured(route, f->name);
    bool json = f->kind != FIELD_BOOL && f->kind != FIELD_UINT && f->kind != FIELD_TEXT;
    text_printf(out, "{\"name\":\"%s\",\"in\":\"%s\",\"required\":%s,\"schema\":", f->name,
                captured ? "path" : "query", captured || field_is_required(f) ? "true" : "false");
    if (json)
        text_cstr(out, "{\"type\":\"string\",\"description\":\"JSON text, as in the body of the POST\"}");
    else
        openapi_field(out, f, route->pattern);
    text_char(out, '}');
}

static void put_parameters(struct text *out, const struct route *route)
{
    bool first = true, body = route_has_body(route);
    text_cstr(out, ",\"parameters\":[");
    for (const struct field *f = route_fields(route); f->name != NULL; f++) {
        if (!field_is_public(f) ||
            (!openapi_is_captured(route, f->name) &&
             (body || is_given(route, f->name) || is_elsewhere(route, f->name) || is_idle(route, f->name))))
            continue;
        openapi_comma(out, &first);
        put_parameter(out, route, f);
    }
    const struct {
        bool there;
        const char *ref;
    } common[] = {
        {route->kind == ROUTE_QUERY, REF("parameters", "stale")},
        {wait_takes(route), REF("parameters", "waitMs")},
        {route->kind == ROUTE_COMMAND, REF("parameters", "Idempotency-Key")},
        {route->kind == ROUTE_COMMAND || route->kind == ROUTE_QUERY || route->kind == ROUTE_STREAM ||
             route_is_batch(route),
         REF("parameters", "X-Assent-Namespace")},
    };
    for (size_t i = 0; i < sizeof common / sizeof common[0]; i++) {
        if (!common[i].there)
            continue;
        openapi_comma(out, &first);
        text_cstr(out, common[i].ref);
    }
    text_char(out, ']');
}

/* "/transaction/message/prepare" -> "MessagePrepareRequest".  Parameters count only if nothing else is left;
 * a second body of the path adds its field: "SagaWithBusinessDataRequest". */
static void put_request_name(struct text *out, const struct route *route)
{
    static const char common[] = "/transaction/";
    const char *path = route->pattern;
    const size_t before = out->size;
    if (strncmp(path, common, strlen(common)) == 0)
        path += strlen(common) - 1;
    for (const char *part = path; part != NULL; part = strchr(part + 1, '/')) {
        const size_t size = 1 + strcspn(part + 1, "/");
        if (part[1] != '{' || (part[size] == 0 && out->size == before))
            put_camel_case(out, part, size);
    }
    if (route->when != NULL)
        text_printf(out, "With%c%s", toupper((unsigned char)route->when[0]), route->when + 1);
    text_cstr(out, "Request");
}

/* The body, or each that the path takes. */
static void put_body(struct text *out, const struct route *route)
{
    bool first = true, several = next_alike(route) != NULL, required = false;
    text_cstr(out, ",\"requestBody\":{\"content\":{\"application/json\":{\"schema\":");
    text_cstr(out, several ? "{\"anyOf\":[" : "");
    for (const struct route *r = route; r != NULL; r = next_alike(r)) {
        openapi_comma(out, &first);
        text_cstr(out, "{\"$ref\":\"#/components/schemas/");
        put_request_name(out, r);
        text_cstr(out, "\"}");
        for (const struct field *f = route_fields(r); f->name != NULL; f++)
            required = required || (field_is_public(f) && field_is_required(f) && !is_given(r, f->name));
    }
    text_printf(out, "%s}},\"required\":%s}", several ? "]}" : "", required ? "true" : "false");
}

static bool has_fields_in_body(const struct route *route)
{
    return route_has_body(route) && route_fields(route)->name != NULL;
}

/* The schemas of all bodies, each with a comma after it.  PUT and POST of one path share theirs. */
static void put_requests(struct text *out)
{
    for (const struct route *r = routes; r < routes + routes_n; r++) {
        bool seen = false;
        for (const struct route *k = routes; k < r; k++)
            seen = seen || (k->kind == r->kind && k->type == r->type && has_fields_in_body(k) &&
                            strcmp(k->pattern, r->pattern) == 0);
        if (seen || !has_fields_in_body(r))
            continue;
        text_char(out, '"');
        put_request_name(out, r);
        text_cstr(out, "\":{");
        openapi_object(out, route_fields(r), is_given, r, r->pattern);
        text_char(out, ',');
    }
}

static bool is_document(const struct route *route)
{
    return route->kind == ROUTE_PLAIN &&
           (route->type == SPECIAL_OPENAPI || route->type == SPECIAL_OPENAPI_DTM);
}

static const char *media_type(const struct route *route)
{
    if (route_answer(route) != NULL || is_document(route))
        return "application/json";
    return route->kind == ROUTE_STREAM                                          ? "text/event-stream"
           : route->type == SPECIAL_BACKUP || route->type == SPECIAL_NEW_BACKUP ? "application/octet-stream"
                                                                                : "text/plain";
}

/* 200, and 503 of those that say so in their own words. */
static void put_answer(struct text *out, const struct route *route, int status)
{
    const struct answer *a = route_answer(route);
    text_printf(out, "\"%d\":{\"description\":\"%s\",\"content\":{\"%s\":{\"schema\":", status,
                status == 200 ? "done" : "not ready", media_type(route));
    if (a != NULL)
        text_printf(out, "{\"$ref\":\"#/components/schemas/%s%s\"}", a->name,
                    route->kind == ROUTE_PLAIN ? "" : "Reply");
    else if (is_document(route))
        text_cstr(out, "{\"type\":\"object\",\"additionalProperties\":true}");
    else
        text_printf(out, "{\"type\":\"string\"%s}",
                    route->type == SPECIAL_BACKUP || route->type == SPECIAL_NEW_BACKUP
                        ? ",\"format\":\"binary\""
                        : "");
    text_cstr(out, "}}}");
}

/* The HTTP statuses of errors, each once, in order. */
struct statuses {
    size_t n;
    int at[64];
};

static struct statuses error_statuses(void)
{
#define STATUS(name, number, http, retry, sentence) http,
    static const int all[] = {ASSENT_ERROR_MAP(STATUS)};
#undef STATUS
    struct statuses s = {.n = 0};
    for (int status = 400; status < 600; status++)
        for (size_t k = 0; k < sizeof all / sizeof all[0]; k++)
            if (all[k] == status) {
                assert(s.n < sizeof s.at / sizeof s.at[0]);
                s.at[s.n++] = status;
                break;
            }
    return s;
}

static void put_responses(struct text *out, const struct route *route, const struct statuses *errors)
{
    text_cstr(out, ",\"responses\":{");
    put_answer(out, route, 200);
    if (route->type == SPECIAL_READYZ || route->type == SPECIAL_HEALTH) {
        text_char(out, ',');
        put_answer(out, route, 503);
    }
    for (size_t i = 0; route->kind != ROUTE_PLAIN && i < errors->n; i++)
        text_printf(out, ",\"%d\":{\"$ref\":\"#/components/responses/E%d\"}", errors->at[i], errors->at[i]);
    text_char(out, '}');
}

static void put_operation(struct text *out, const struct route *route, const struct statuses *errors)
{
    text_char(out, '"');
    for (const char *c = route->method; *c != 0; c++)
        text_char(out, (char)tolower((unsigned char)*c));
    text_cstr(out, "\":{\"operationId\":\"");
    put_operation_id(out, route);
    text_cstr(out, "\",\"summary\":");
    json_quote_cstr(out, route->sentence);
    for (const struct route *r = next_alike(route); r != NULL; r = next_alike(r))
        text_printf(out, ",\"description\":\"With `%s`: %s\"", r->when, r->sentence);
    put_tag(out, route);
    put_parameters(out, route);
    if (has_fields_in_body(route))
        put_body(out, route);
    put_responses(out, route, errors);
    text_char(out, '}');
}

/* ---- the document */

/* A path is written once, with all its methods; a row chosen by its body is under the first. */
static void put_paths(struct text *out, const struct statuses *errors)
{
    bool first_path = true;
    for (const struct route *r = routes; r < routes + routes_n; r++) {
        bool seen = false, first = true;
        for (const struct route *k = routes; k < r; k++)
            seen = seen || strcmp(k->pattern, r->pattern) == 0;
        if (seen)
            continue;
        openapi_comma(out, &first_path);
        text_printf(out, "\"%s%s\":{", r->root ? "" : ROUTES_BASE, r->pattern);
        for (const struct route *k = r; k < routes + routes_n; k++) {
            bool described = strcmp(k->pattern, r->pattern) != 0;
            for (const struct route *j = r; j < k; j++)
                described = described || same_place(j, k);
            if (described)
                continue;
            openapi_comma(out, &first);
            put_operation(out, k, errors);
        }
        text_char(out, '}');
    }
}

static void put_common_parameters(struct text *out)
{
    text_printf(
        out,
        "\"parameters\":{\"stale\":{\"name\":\"stale\",\"in\":\"query\",\"allowEmptyValue\":true,"
        "\"description\":\"read from this node's state, which may be stale\","
        "\"schema\":{\"type\":\"boolean\"}},"
        "\"waitMs\":{\"name\":\"waitMs\",\"in\":\"query\","
        "\"description\":\"wait up to this many milliseconds "
        "until the transaction has ended or needs an operator\",\"schema\":{\"type\":\"integer\","
        "\"format\":\"int64\",\"minimum\":0}},"
        "\"Idempotency-Key\":{\"name\":\"Idempotency-Key\",\"in\":\"header\",\"description\":\"a retry "
        "with the same key gets the stored response; a different request gets "
        "422\",\"schema\":{\"type\":\"string\",\"minLength\":1,"
        "\"maxLength\":%d,\"pattern\":\"^[\\\\x21-\\\\x7e]+$\"}},"
        "\"X-Assent-Namespace\":{\"name\":\"X-Assent-Namespace\",\"in\":\"header\",\"description\":\"the "
        "namespace of transactions, locks, topics, clocks, business types and keys, in UTF-8; maxLength "
        "counts bytes\",\"schema\":{\"type\":\"string\","
        "\"maxLength\":%d,\"pattern\":\"^[^\\\\x00-\\\\x1f\\\\x7f]*$\"}}}",
        ASSENT_KEY_BYTES_MAX, NAMESPACE_BYTES_MAX);
}

/* One response for each HTTP status: its codes with their sentences. */
static void put_errors(struct text *out, const struct statuses *errors)
{
#define ROW(name, number, http, retry, sentence) {#name, http, sentence},
    static const struct {
        const char *name;
        int http;
        const char *sentence;
    } rows[] = {ASSENT_ERROR_MAP(ROW)};
#undef ROW
    const size_t n = sizeof rows / sizeof rows[0];
    text_cstr(out, "\"responses\":{");
    for (size_t i = 0; i < errors->n; i++) {
        text_printf(out, "%s\"E%d\":{\"description\":\"", i == 0 ? "" : ",", errors->at[i]);
        bool first = true;
        for (size_t k = 0; k < n; k++)
            if (rows[k].http == errors->at[i]) {
                text_printf(out, "%s%s: %s", first ? "" : ". ", rows[k].name, rows[k].sentence);
                first = false;
            }
        text_cstr(out, "\",");
        if (errors->at[i] == 405)
            text_cstr(
                out,
                "\"headers\":{\"Allow\":{\"description\":\"the methods that the path allows\",\"schema\":{"
                "\"type\":\"string\"}}},");
        text_cstr(out, "\"content\":{\"application/json\":{\"schema\":" REF("schemas", "Error") "}}}");
    }
    text_cstr(out,
              "},\"schemas\":{\"Error\":{\"type\":\"object\",\"additionalProperties\":false,\"properties\":{"
              "\"success\":{\"type\":\"boolean\"},\"error\":" REF(
                  "schemas",
                  "ErrorDetail") "},"
                                 "\"required\":[\"success\",\"error\"]},\"ErrorDetail\":{\"type\":\"object\","
                                 "\"additionalProperties\":false,\"properties\":{\"code\":{\"type\":"
                                 "\"string\",\"enum\":[");
    for (size_t k = 1; k < n; k++) /* all but OK */
        text_printf(out, "%s\"%s\"", k == 1 ? "" : ",", rows[k].name);
    text_cstr(out,
              "]},\"message\":{\"type\":\"string\",\"description\":\"for display\"},\"retryable\":{\"type\":"
              "\"boolean\"}},\"required\":[\"code\",\"message\",\"retryable\"]},");
}

void routes_openapi(struct text *out, const char *version)
{
    text_printf(
        out,
        "{\"openapi\":\"3.0.3\",\"info\":{\"title\":\"assent\",\"version\":\"%s\","
        "\"description\":\"Integers have up to 64 bits, which JavaScript's numbers round. With the request "
        "header `X-Assent-Integers: string`, every integer field of a response is a decimal string. "
        "Requests may always write integer fields as such strings. Free-form values are not converted. "
        "Every response names its cluster in the headers `Assent-Cluster` and `Assent-Cluster-Generation`. A "
        "request with these headers is refused with FOREIGN, without any effect, by any other cluster.\"},"
        "\"paths\":{",
        version);
    const struct statuses errors = error_statuses();
    put_paths(out, &errors);
    /* a token, or none where the cluster asks for none */
    text_cstr(out,
              "},\"security\":[{},{\"token\":[]}],\"components\":{\"securitySchemes\":{\"token\":{\"type\":"
              "\"http\",\"scheme\":\"bearer\"}},");
    put_common_parameters(out);
    text_char(out, ',');
    put_errors(out, &errors);
    put_requests(out);
    openapi_schemas(out);
    text_cstr(out, "}}}");
}
