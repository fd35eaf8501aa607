/* Schemas of OpenAPI from the tables of fields (codec/commands/) and answers (route_shapes.h). */
#include "node/api/http/openapi_schema.h"

#include "common/codec/values.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define SEEN_MAX 256

void openapi_comma(struct text *out, bool *first)
{
    if (!*first)
        text_char(out, ',');
    *first = false;
}

bool openapi_is_captured(const struct route *route, const char *name)
{
    char pattern[ASSENT_NAME_BYTES_MAX + 3];
    snprintf(pattern, sizeof pattern, "{%s}", name);
    return strstr(route->pattern, pattern) != NULL;
}

static bool ends(const char *name, const char *tail)
{
    size_t size = strlen(name), n = strlen(tail);
    return size >= n && strcmp(name + size - n, tail) == 0;
}

/* Words that several fields have get a schema of their own, so that a generated client has one type
 * for them; a second one, "...OrNone", may be "" too. */
static const struct {
    const char *name, *words;
} shared[] = {
    {"Status", WORDS_STATUS},
    {"Mode", WORDS_MODE},
    {"Protocol", WORDS_PROTOCOL},
    {"CallOrder", WORDS_CALL_ORDER},
    {"OnFailure", WORDS_ON_FAILURE},
    {"FreezeMode", WORDS_FREEZE_MODE},
    {"EventOrder", WORDS_EVENT_ORDER},
    {"WriteOrder", WORDS_WRITE_ORDER},
    {"Resolution", WORDS_RESOLUTION},
    {"DatabaseKind", WORDS_DATABASE_KIND},
    {"DatabaseTls", WORDS_DATABASE_TLS},
    {"ClockKind", WORDS_CLOCK_KIND},
    {"Role", WORDS_ROLE},
};
#define SHARED (sizeof shared / sizeof shared[0])

/* "enum" of words with spaces between them. */
static void put_words(struct text *out, const char *words, bool empty)
{
    bool first = true;
    text_cstr(out, "{\"type\":\"string\",\"enum\":[");
    if (empty) {
        openapi_comma(out, &first);
        text_cstr(out, "\"\"");
    }
    for (size_t size; *words != 0; words += size + (words[size] == ' ')) {
        size = strcspn(words, " ");
        openapi_comma(out, &first);
        text_printf(out, "\"%.*s\"", (int)size, words);
    }
    text_cstr(out, "]}");
}

/* The schema that these words have of their own; NULL: none. */
static const char *shared_name(const char *words)
{
    for (size_t i = 0; i < SHARED; i++)
        if (strcmp(shared[i].words, words) == 0)
            return shared[i].name;
    return NULL;
}

/* A text that is one of these words. */
static void put_word(struct text *out, const char *words, bool empty)
{
    const char *name = shared_name(words);
    if (name != NULL)
        text_printf(out, "{\"$ref\":\"#/components/schemas/%s%s\"}", name, empty ? "OrNone" : "");
    else
        put_words(out, words, empty);
}

/* The unit is the end of the name. */
static void put_unit(struct text *out, const char *name)
{
    if (ends(name, "Ms"))
        text_cstr(out, ",\"description\":\"milliseconds\"");
    else if (strcmp(name, "tookUs") == 0 || strcmp(name, "timeDifferenceUs") == 0)
        text_cstr(out, ",\"description\":\"microseconds\"");
    else if (ends(name, "Us"))
        text_cstr(out, ",\"description\":\"microseconds since 1970\"");
}

/* Fields whose names do not explain them. */
static const struct {
    const char *name, *description;
} descriptions[] = {
    {"stands", "for a SUSPENDED or STOPPED transaction, the status in which it was suspended or stopped; "
               "otherwise the same as `status`"},
    {"was", "the status before this request; empty if the transaction did not exist"},
    {"over", "true: the branch has nothing to confirm or cancel, and will not be called"},
    {"move", "how to resume: `retry` repeats the failed call, `skip` counts it as successful, and `back` "
             "rolls the transaction back"},
    {"any", "true: the statement may change or return no row; otherwise that rolls the transaction back"},
};

/* NULL: it has none. */
static const char *find_description(const char *name)
{
    for (size_t i = 0; i < sizeof descriptions / sizeof descriptions[0]; i++)
        if (strcmp(descriptions[i].name, name) == 0)
            return descriptions[i].description;
    return NULL;
}

/* Adds the field's description, if it has one, to the schema that was just written. */
static void add_description(struct text *out, const char *name)
{
    const char *description = find_description(name);
    if (description == NULL)
        return;
    out->size -= strlen("}");
    text_printf(out, ",\"description\":\"%s\"}", description);
}

/* ---- requests */

/* Name of the objects in a list: "branches" holds Branch. */
static void put_singular(struct text *out, const char *plural)
{
    size_t size = strlen(plural) - (ends(plural, "ches") ? 2 : 1);
    text_printf(out, "%c%.*s", plural[0] & ~0x20, (int)size - 1, plural + 1);
}

/* What the text looks like, as a regular expression within JSON. */
static void put_pattern(struct text *out, const struct field *f, const char *place)
{
    const char *own = openapi_pattern(place, f->name);
    text_cstr(out, ",\"pattern\":\"");
    if (own != NULL) {
        text_cstr(out, own);
    } else if (f->words != NULL) { /* ((A|B)(,(A|B))*)? */
        for (int i = 0; i < 2; i++) {
            text_cstr(out, i == 0 ? "^((" : ")(,(");
            for (const char *c = f->words; *c != 0; c++)
                text_char(out, *c == ' ' ? '|' : *c);
        }
        text_cstr(out, "))*)?$");
    } else if ((f->flags & FIELD_BASE64) != 0) {
        text_cstr(out, "^([A-Za-z0-9+/]{4})*"
                       "([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$");
    } else if (f->max == ASSENT_URL_BYTES_MAX) {
        text_cstr(out, "^[a-z]+://[!-~]+$");
    } else if (f->max == RESOURCE_NAME_BYTES_MAX && strcmp(f->name, "resource") == 0) {
        text_cstr(out, "^[A-Za-z0-9" PUNCTUATION_RESOURCE "]+$");
    } else if (strcmp(f->name, "by") == 0) { /* of some calls it may be empty: minLength says so */
        text_cstr(out, "^[^\\\\x00-\\\\x1f\\\\x7f]*$");
    } else if (strcmp(f->name, "identity") == 0) {
        text_cstr(out, "^[A-Za-z0-9" PUNCTUATION_IDENTITY "]+$");
    } else {
        text_cstr(out, (f->flags & FIELD_NAME) != 0 ? "^[^\\\\x00-\\\\x1f\\\\x7f]+$" : "^[^\\\\x00]*$");
    }
    text_char(out, '"');
}

/* Pages of names begin behind a name; others where their pattern says (openapi_rules.c). */
static uint64_t most_bytes(const struct field *f, const char *place)
{
    static const struct {
        const char *place;
        uint64_t after;
    } names[] = {
        {"/business", ASSENT_NAME_BYTES_MAX},
        {"/topics", ASSENT_NAME_BYTES_MAX},
        {"/freezes", FREEZE_RESOURCE_BYTES_MAX},
        {"/transaction/{xid}/freezes", FREEZE_RESOURCE_BYTES_MAX},
        {"/transactions", 19 + ASSENT_XID_BYTES_MAX},
        {"/transactions/{act}", 19 + ASSENT_XID_BYTES_MAX},
        {"/audit", 29},
        {"/timestamp/events", 18},
    };
    for (size_t i = 0; place != NULL && i < sizeof names / sizeof names[0]; i++)
        if (strcmp(f->name, "after") == 0 && strcmp(names[i].place, place) == 0)
            return names[i].after;
    return f->max;
}

/* One of a few words? */
static bool is_word(const struct field *f)
{
    return f->words != NULL && (f->flags & FIELD_SEVERAL) == 0;
}

static void put_text_field(struct text *out, const struct field *f, const char *place)
{
    if (is_word(f)) { /* "" says that it is left out, but not where a version is declared */
        const bool wanted = (f->flags & (FIELD_REQUIRED | FIELD_WANTED)) != 0;
        put_word(out, f->words, !wanted && strcmp(f->name, "resolution") != 0);
        return;
    }
    /* a branch at a resource manager may hold no rows */
    bool filled = (f->flags & (FIELD_NAME | FIELD_REQUIRED)) != 0 && strcmp(f->name, "locks") != 0;
    text_printf(out, "{\"type\":\"string\",\"minLength\":%d,\"maxLength\":%llu", filled,
                (unsigned long long)most_bytes(f, place));
    put_pattern(out, f, place);
    if (strcmp(f->name, "after") == 0)
        text_cstr(out, ",\"description\":\"pagination cursor: the `next` of the previous page\"");
    text_char(out, '}');
}

#define NOTHING UINT64_MAX

/* Numbers that are refused although the table of fields takes them, because old entries hold them. */
static const struct {
    const char *place, *name; /* place NULL: everywhere else */
    uint64_t least, most;     /* 0: as the table says; NOTHING: 0 alone */
} ranges[] = {
    {"/transaction/workflow/prepare", "timeoutMs", 0, NOTHING}, /* who runs it says when it ends */
    {"/version/history", "limit", 0, 0},
    {"/resource/{resource}/prune", "olderThanMs", 1, 0},
    {NULL, "limit", 1, 0},
    {NULL, "count", 1, 0},
    {NULL, "id", 1, 0},
    {NULL, "node", 1, 0},
    {NULL, "index", 1, 0},
    {NULL, "atLeast", 1, 0},
    {NULL, "pool", 1, 0},
    {NULL, "retryBaseMs", 1, RETRY_MS_MAX},
    {NULL, "retryCapMs", 1, RETRY_MS_MAX},
    {NULL, "retryFactor", RETRY_FACTOR_MIN, 0},
    {NULL, "inactiveMs", 1, 0},
    {NULL, "failedMs", 2, 0},
    {NULL, "retentionMs", RETENTION_MS_MIN, 0},
    {NULL, "auditRetentionMs", AUDIT_RETENTION_MS_MIN, 0},
    {NULL, "waitMs", 0, FREEZE_WAIT_MS_MAX},
};

static void put_number_field(struct text *out, const struct field *f, const char *place)
{
    unsigned long long least = 0, most = f->max > 0 ? f->max : INT64_MAX;
    if (strcmp(f->name, "timeoutMs") == 0 && f->max > UINT32_MAX) /* of a transaction, not of a call */
        most = TXN_TIMEOUT_MS_MAX;
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (strcmp(ranges[i].name, f->name) != 0 ||
            (ranges[i].place != NULL && (place == NULL || strcmp(ranges[i].place, place) != 0)))
            continue;
        least = ranges[i].least;
        most = ranges[i].most == NOTHING ? 0 : ranges[i].most > 0 ? ranges[i].most : most;
        break;
    }
    text_printf(out, "{\"type\":\"integer\",\"format\":\"int64\",\"minimum\":%llu,\"maximum\":%llu", least,
                most);
    put_unit(out, f->name);
    text_char(out, '}');
}

/* A list without members would say nothing. */
static bool is_filled(const struct field *f, const char *place)
{
    const bool whole = place != NULL &&
                       (strcmp(place, "/business/{businessType}") == 0 || strncmp(place, "/xa-jta/", 8) == 0);
    return strcmp(f->name, "steps") == 0 || (whole && strcmp(f->name, "branches") == 0);
}

void openapi_field(struct text *out, const struct field *f, const char *place)
{
    unsigned long long max = f->max;
    switch (f->kind) {
    case FIELD_BOOL:
        text_cstr(out, "{\"type\":\"boolean\"}");
        break;
    case FIELD_UINT:
        put_number_field(out, f, place);
        break;
    case FIELD_TEXT:
        put_text_field(out, f, place);
        break;
    case FIELD_JSON:
        text_cstr(out, "{\"description\":\"any JSON value\"}");
        break;
    case FIELD_COUNTERS:
        text_printf(
            out,
            "{\"type\":\"object\",\"minProperties\":%d,\"maxProperties\":%llu,\"additionalProperties\":{"
            "\"type\":\"integer\",\"format\":\"int64\",\"minimum\":%d}}",
            max == 1, max, max == 1); /* a dot is one write of one node */
        break;
    case FIELD_TEXTS:
        text_printf(
            out,
            "{\"type\":\"object\",\"maxProperties\":%llu,\"additionalProperties\":{\"type\":\"string\","
            "\"maxLength\":%d,\"pattern\":\"^[^\\\\x00-\\\\x08\\\\x0a-\\\\x1f\\\\x7f]*$\"}}",
            max, ASSENT_URL_BYTES_MAX);
        break;
    case FIELD_LIST: /* of branches: their names or their numbers */
        text_printf(out, "{\"type\":\"array\",\"maxItems\":%llu,\"items\":%s}", max,
                    (f->flags & FIELD_NAME) != 0 ? "{\"type\":\"string\",\"minLength\":1}"
                                                 : "{\"type\":\"integer\",\"minimum\":0}");
        break;
    case FIELD_OBJECTS:
        if ((f->flags & FIELD_SINGLE) != 0) {
            text_char(out, '{');
            openapi_object(out, f->fields, NULL, NULL, f->name);
            break;
        }
        if (place != NULL && strcmp(place, "/transaction/branch") == 0)
            max = 0; /* statements: only a business type has them */
        text_printf(out,
                    "{\"type\":\"array\",\"minItems\":%d,\"maxItems\":%llu,\"items\":{\"$ref\":\"#/"
                    "components/schemas/",
                    is_filled(f, place), max);
        put_singular(out, f->name);
        text_cstr(out, "\"}}");
        break;
    }
}

/* A field of a body that may be left out may be null as well, which says the same. */
static void put_optional(struct text *out, const struct field *f, const char *place)
{
    /* a reference takes no words beside it, and generators know this form */
    const bool word = is_word(f), refers = word && shared_name(f->words) != NULL;
    text_cstr(out, refers ? "{\"allOf\":[" : "");
    openapi_field(out, f, place);
    if (f->kind == FIELD_JSON) /* null is a value like others */
        return;
    if (refers) {
        text_cstr(out, "]");
    } else if (word) { /* null is among the words, or `nullable` says nothing */
        out->size -= strlen("]}");
        text_cstr(out, ",null]");
    } else {
        out->size -= strlen("}");
    }
    text_cstr(out, ",\"nullable\":true}");
}

/* Must it be there, by itself or because it chooses the row? */
static bool is_needed(const struct field *f, const struct route *route)
{
    return field_is_required(f) ||
           (route != NULL && route->when != NULL && strcmp(route->when, f->name) == 0);
}

void openapi_object(struct text *out, const struct field *fields,
                    bool (*given)(const struct route *route, const char *field), const struct route *route,
                    const char *place)
{
    bool first = true, required = false;
    text_cstr(out, "\"type\":\"object\",\"additionalProperties\":false,\"properties\":{");
    for (const struct field *f = fields; f->name != NULL; f++) {
        if (!field_is_public(f) || (given != NULL && given(route, f->name)))
            continue;
        openapi_comma(out, &first);
        text_printf(out, "\"%s\":", f->name);
        (is_needed(f, route) ? openapi_field : put_optional)(out, f, place);
        add_description(out, f->name);
        if (f->alias != NULL) {
            text_printf(out, ",\"%s\":", f->alias);
            put_optional(out, f, place);
            out->size -= strlen("}");
            text_printf(out, ",\"title\":\"Another name for %s; give one of the two\"}", f->name);
        }
    }
    text_char(out, '}');
    for (const struct field *f = fields; f->name != NULL; f++) {
        if (!field_is_public(f) || !is_needed(f, route) || (given != NULL && given(route, f->name)))
            continue;
        text_printf(out, "%s\"%s\"", required ? "," : ",\"required\":[", f->name);
        required = true;
    }
    text_cstr(out, required ? "]" : "");
    openapi_rules(out, place, fields);
    text_char(out, '}');
}

/* ---- answers */

static void put_answer_field(struct text *out, const struct answer_field *f)
{
    static const char *const types[] = {
        [ANSWER_BOOL] = "\"type\":\"boolean\"",
        [ANSWER_UINT] = "\"type\":\"integer\",\"format\":\"int64\",\"minimum\":0",
        [ANSWER_LARGE] = "\"type\":\"string\",\"pattern\":\"^[0-9]+$\"",
        [ANSWER_INT] = "\"type\":\"integer\",\"format\":\"int64\"",
        [ANSWER_NUMBER] = "\"type\":\"number\"",
        [ANSWER_TIME] = "\"type\":\"integer\",\"format\":\"int64\"",
        [ANSWER_TEXT] = "\"type\":\"string\"",
        [ANSWER_JSON] = "\"description\":\"any JSON value\"",
        [ANSWER_MEMBERS] = "\"type\":\"object\",\"additionalProperties\":true",
        [ANSWER_COUNTS] =
            "\"type\":\"object\",\"additionalProperties\":{\"type\":\"integer\",\"format\":\"int64\"}",
        [ANSWER_TEXTS] = "\"type\":\"object\",\"additionalProperties\":{\"type\":\"string\"}",
        [ANSWER_NAMES] = "\"type\":\"array\",\"items\":{\"type\":\"string\"}",
    };
    if (f->words != NULL) {
        assert((f->flags & ANSWER_NULL) == 0);
        /* a reference takes no description beside it */
        const bool wraps = shared_name(f->words) != NULL && find_description(f->name) != NULL;
        text_cstr(out, wraps ? "{\"allOf\":[" : "");
        put_word(out, f->words, (f->flags & ANSWER_EMPTY) != 0);
        text_cstr(out, wraps ? "]}" : "");
        return;
    }
    if (f->kind == ANSWER_OBJECT) {
        text_printf(out, "{\"$ref\":\"#/components/schemas/%s\"}", f->object->name);
        return;
    }
    if (f->kind == ANSWER_OBJECTS) {
        text_printf(out, "{\"type\":\"array\",\"items\":{\"$ref\":\"#/components/schemas/%s\"}}",
                    f->object->name);
        return;
    }
    text_printf(out, "{%s", types[f->kind]);
    if (f->kind == ANSWER_TIME)
        text_cstr(out, ",\"description\":\"microseconds since 1970; 0: not yet, or never\"");
    else
        put_unit(out, f->name);
    text_cstr(out, (f->flags & ANSWER_NULL) != 0 ? ",\"nullable\":true}" : "}");
}

static void put_answer(struct text *out, const struct answer *a)
{
    bool first = true;
    text_printf(out, "\"%s\":{\"type\":\"object\",\"additionalProperties\":false,\"properties\":{", a->name);
    for (const struct answer_field *f = a->fields; f->name != NULL; f++) {
        openapi_comma(out, &first);
        text_printf(out, "\"%s\":", f->name);
        put_answer_field(out, f);
        add_description(out, f->name);
    }
    text_cstr(out, "},\"required\":[");
    first = true;
    for (const struct answer_field *f = a->fields; f->name != NULL; f++) {
        if ((f->flags & ANSWER_MAYBE) != 0)
            continue;
        openapi_comma(out, &first);
        text_printf(out, "\"%s\"", f->name);
    }
    text_cstr(out, "]}");
}

/* ---- each of them once */

struct seen {
    const void *what[SEEN_MAX];
    uint32_t n;
};

static bool seen_before(struct seen *s, const void *what)
{
    for (uint32_t i = 0; i < s->n; i++)
        if (s->what[i] == what)
            return true;
    assert(s->n < SEEN_MAX);
    s->what[s->n++] = what;
    return false;
}

/* Objects in lists of a request.  The recursion is as deep as the tables. */
static void put_listed(struct text *out, const struct field *fields, struct seen *seen, bool *first)
{
    for (const struct field *f = fields; f->name != NULL; f++) {
        if (f->kind != FIELD_OBJECTS || (f->flags & FIELD_SINGLE) != 0 || !field_is_public(f) ||
            seen_before(seen, f->fields))
            continue;
        openapi_comma(out, first);
        text_char(out, '"');
        put_singular(out, f->name);
        text_cstr(out, "\":{");
        openapi_object(out, f->fields, NULL, NULL, f->name);
        put_listed(out, f->fields, seen, first);
    }
}

static void put_answers(struct text *out, const struct answer *a, struct seen *seen, bool *first)
{
    if (seen_before(seen, a))
        return;
    openapi_comma(out, first);
    put_answer(out, a);
    for (const struct answer_field *f = a->fields; f->name != NULL; f++)
        if (f->object != NULL)
            put_answers(out, f->object, seen, first);
}

void openapi_schemas(struct text *out)
{
    struct seen seen = {.n = 0}, wrapped = {.n = 0};
    bool first = true;
    for (size_t i = 0; i < 2 * SHARED; i++) {
        openapi_comma(out, &first);
        text_printf(out, "\"%s%s\":", shared[i / 2].name, i % 2 == 1 ? "OrNone" : "");
        put_words(out, shared[i / 2].words, i % 2 == 1);
    }
    for (uint32_t i = 0; i < routes_n; i++) {
        const struct answer *a = route_answer(&routes[i]);
        if (route_has_body(&routes[i]))
            put_listed(out, route_fields(&routes[i]), &seen, &first);
        if (a == NULL)
            continue;
        put_answers(out, a, &seen, &first);
        if (routes[i].kind == ROUTE_PLAIN || seen_before(&wrapped, a))
            continue;
        text_printf(out,
                    ",\"%sReply\":{\"type\":\"object\",\"additionalProperties\":false,\"properties\":{"
                    "\"success\":{\"type\":\"boolean\"},\"data\":{\"$ref\":\"#/components/schemas/%s\"},"
                    "\"timestamp\":{\"type\":\"integer\",\"format\":\"int64\",\"description\":"
                    "\"milliseconds since 1970\"}},\"required\":[\"success\",\"data\",\"timestamp\"]}",
                    a->name, a->name);
    }
}
