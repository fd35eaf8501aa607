/* The HTTP interface as OpenAPI in the form that programs of the first release read: every schema in
 * place, texts instead of closed lists, bounds as wide as the tables of fields.  What is new is added
 * to it in the same form.  openapi.c writes the exact one. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "node/api/http/openapi_schema.h"

static void put_object(struct text *out, const struct route *route, const struct field *fields);

static void put_field(struct text *out, const struct field *f)
{
    unsigned long long max = f->max;
    switch (f->kind) {
    case FIELD_BOOL:
        text_cstr(out, "{\"type\":\"boolean\"}");
        break;
    case FIELD_UINT:
        text_cstr(out, "{\"type\":\"integer\",\"format\":\"int64\",\"minimum\":0");
        if (max > 0)
            text_printf(out, ",\"maximum\":%llu", max);
        text_char(out, '}');
        break;
    case FIELD_TEXT:
        text_printf(out, "{\"type\":\"string\",\"minLength\":%d,\"maxLength\":%llu}",
                    (f->flags & FIELD_NAME) != 0, max);
        break;
    case FIELD_JSON:
        text_cstr(out, "{\"description\":\"any JSON value\"}");
        break;
    case FIELD_COUNTERS:
    case FIELD_TEXTS:
        text_printf(out, "{\"type\":\"object\",\"maxProperties\":%llu,\"additionalProperties\":{%s}}", max,
                    f->kind == FIELD_TEXTS ? "\"type\":\"string\"" : "\"type\":\"integer\",\"minimum\":0");
        break;
    case FIELD_LIST:
        text_printf(out, "{\"type\":\"array\",\"maxItems\":%llu,\"items\":{}}", max);
        break;
    case FIELD_OBJECTS:
        text_printf(out, "{\"type\":\"array\",\"maxItems\":%llu,\"items\":", max);
        put_object(out, NULL, f->fields);
        text_char(out, '}');
        break;
    }
}

/* What the path holds may stand in the body as well, so it is never required there. */
static void put_object(struct text *out, const struct route *route, const struct field *fields)
{
    bool first = true;
    text_cstr(out, "{\"type\":\"object\",\"additionalProperties\":false,\"properties\":{");
    for (const struct field *f = fields; f->name != NULL; f++) {
        if (!field_is_public(f))
            continue;
        openapi_comma(out, &first);
        text_printf(out, "\"%s\":", f->name);
        put_field(out, f);
    }
    text_char(out, '}');
    first = true;
    for (const struct field *f = fields; f->name != NULL; f++) {
        if (!field_is_public(f) || (f->flags & FIELD_REQUIRED) == 0 ||
            (route != NULL && openapi_is_captured(route, f->name)))
            continue;
        text_printf(out, "%s\"%s\"", first ? ",\"required\":[" : ",", f->name);
        first = false;
    }
    text_cstr(out, first ? "}" : "]}");
}

static void put_parameters(struct text *out, const struct route *route, bool query)
{
    bool first = true;
    text_cstr(out, ",\"parameters\":[");
    for (const struct field *f = route_fields(route); f->name != NULL; f++) {
        bool captured = openapi_is_captured(route, f->name);
        if (!field_is_public(f) || (!captured && !query))
            continue;
        openapi_comma(out, &first);
        text_printf(out, "{\"name\":\"%s\",\"in\":\"%s\",\"required\":%s,\"schema\":", f->name,
                    captured ? "path" : "query",
                    captured || (f->flags & FIELD_REQUIRED) != 0 ? "true" : "false");
        put_field(out, f);
        text_char(out, '}');
    }
    if (route->kind == ROUTE_QUERY) {
        openapi_comma(out, &first);
        text_cstr(out, "{\"name\":\"stale\",\"in\":\"query\",\"schema\":{\"type\":\"boolean\"}}");
    } else if (route->kind == ROUTE_COMMAND) {
        openapi_comma(out, &first);
        text_printf(out,
                    "{\"name\":\"Idempotency-Key\",\"in\":\"header\",\"schema\":{\"type\":\"string\","
                    "\"maxLength\":%d}}",
                    ASSENT_KEY_BYTES_MAX);
    }
    text_char(out, ']');
}

static void put_operation(struct text *out, const struct route *route)
{
    bool body = route_has_body(route) && route_fields(route)->name != NULL;
    text_char(out, '"');
    for (const char *c = route->method; *c != 0; c++)
        text_char(out, (char)tolower((unsigned char)*c));
    text_cstr(out, "\":{\"summary\":");
    json_quote_cstr(out, route->sentence);
    put_parameters(out, route, !body);
    if (body) {
        text_cstr(out, ",\"requestBody\":{\"content\":{\"application/json\":{\"schema\":");
        put_object(out, route, route_fields(route));
        text_cstr(out, "}}}");
    }
    text_cstr(out, ",\"responses\":{\"200\":{\"description\":\"done\"}");
    if (route->kind != ROUTE_PLAIN)
        text_cstr(out,
                  ",\"default\":{\"description\":\"refused or failed\",\"content\":{\"application/json\":{"
                  "\"schema\":{\"$ref\":\"#/components/schemas/Error\"}}}}");
    text_cstr(out, "}}");
}

/* Has a row before this one, from `from` on, its path, and its method if that counts? */
static bool is_described(const struct route *from, const struct route *row, bool method)
{
    for (const struct route *r = from; r < row; r++)
        if (strcmp(r->pattern, row->pattern) == 0 && (!method || strcmp(r->method, row->method) == 0))
            return true;
    return false;
}

void routes_openapi_first(struct text *out, const char *version)
{
    bool first_path = true;
    text_printf(out, "{\"openapi\":\"3.0.3\",\"info\":{\"title\":\"assent\",\"version\":\"%s\"},\"paths\":{",
                version);
    for (const struct route *r = routes; r < routes + routes_n; r++) {
        bool first = true;
        if (is_described(routes, r, false))
            continue;
        openapi_comma(out, &first_path);
        text_printf(out, "\"%s%s\":{", r->root ? "" : ROUTES_BASE, r->pattern);
        for (const struct route *k = r; k < routes + routes_n; k++) {
            if (strcmp(k->pattern, r->pattern) != 0 || is_described(r, k, true))
                continue;
            openapi_comma(out, &first);
            put_operation(out, k);
        }
        text_char(out, '}');
    }
    text_cstr(out,
              "},\"components\":{\"schemas\":{\"Error\":{\"type\":\"object\",\"properties\":{\"success\":{"
              "\"type\":\"boolean\"},\"error\":{\"type\":\"object\",\"properties\":{\"code\":{\"type\":"
              "\"string\"},\"message\":{\"type\":\"string\"},\"retryable\":{\"type\":\"boolean\"}}}}}}}}");
}
