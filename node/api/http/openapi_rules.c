/* Rules of requests that the tables of fields do not have, as far as a schema of OpenAPI 3.0 can say them. */
#include <assert.h>
#include <string.h>

#include "common/codec/values.h"
#include "node/api/http/openapi_schema.h"

#define WORD_MAX 64

/* As address_split() takes them. */
#define NAME "([A-Za-z0-9_-]+\\\\.)*[A-Za-z0-9_-]+\\\\.?"
#define HEX  "[0-9A-Fa-f]{1,4}"
#define BYTE "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
#define IP6                                                                                                  \
    "((" HEX ":){7}" HEX "|(" HEX ":){1,7}:|(" HEX ":){1,6}:" HEX "|(" HEX ":){1,5}(:" HEX "){1,2}|(" HEX    \
    ":){1,4}(:" HEX "){1,3}|(" HEX ":){1,3}(:" HEX "){1,4}|(" HEX ":){1,2}(:" HEX "){1,5}|" HEX ":(:" HEX    \
    "){1,6}|:((:" HEX "){1,7}|:)|::([Ff]{4}:)?(" BYTE "\\\\.){3}" BYTE ")(%" NAME ")?"
#define PORT   "([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])"
#define SERVER "([A-Za-z0-9" PUNCTUATION_HOST "]+|\\\\[[A-Za-z0-9" PUNCTUATION_IPV6 "]+\\\\])(:" PORT ")?"

/* Schemes, in any letter case. */
#define HTTP     "[Hh][Tt][Tt][Pp][Ss]?"
#define GRPC     "[Gg][Rr][Pp][Cc][Ss]?"
#define DNS      "[Dd][Nn][Ss]"
#define DIRECT   "[Dd][Ii][Rr][Ee][Cc][Tt]"
#define REGISTRY "([Ee][Tt][Cc][Dd]|[Dd][Ii][Ss][Cc][Oo][Vv]([Ee][Rr][Yy])?)"

/* The URL of a participant, as branch_url_check() and service_url_parse() accept it. */
#define SEGMENT   "/[!\\\"$-.0->@-~]+"
#define INSTANCE  "([A-Za-z0-9._-]+|\\\\[[A-Za-z0-9.:]+\\\\]):" PORT
#define INSTANCES INSTANCE "(," INSTANCE ")*"
#define SERVICE                                                                                              \
    "(" GRPC ":/" SEGMENT "|" DNS ":///" INSTANCE "|" DIRECT ":///" INSTANCES "|" REGISTRY "://(" INSTANCES  \
    ")?(" SEGMENT ")+)"
#define KEY_IN_QUERY "([Ee][Tt][Cc][Dd]|[Dd][Ii][Ss][Cc][Oo][Vv]):///" INSTANCES "[?]key=[!\\\"$%'-.0->@-~]+"
#define PARTICIPANT  "(" HTTP "://[!-~]+|(" SERVICE "|" KEY_IN_QUERY ")" SEGMENT SEGMENT ")"
#define URL_OR_NONE  "^" PARTICIPANT "?$"

/* As broker_url_parse() accepts them. */
#define BROKER_NAME    "[A-Za-z0-9" PUNCTUATION_RESOURCE "]+"
#define AMQP_CHARACTER "[!\\\"$&-.0->@-~]|%(2[0-9A-Fa-f]|[3-6][0-9A-Fa-f]|7[0-9A-Ea-e]|[89A-Fa-f][0-9A-Fa-f])"
#define AMQP_PROPERTY  "((type|correlation_id|reply_to)=[!\\\"$%'->@-~]+|(priority|expiration)=[0-9]+)"
#define BROKER_URL                                                                                           \
    "kafka://" BROKER_NAME "/[A-Za-z0-9._-]{1,249}|rabbitmq://" BROKER_NAME "/(" AMQP_CHARACTER              \
    ")+(/(/|" AMQP_CHARACTER ")*)?([?]" AMQP_PROPERTY "(&" AMQP_PROPERTY ")*)?"
#define TARGET_URL "^(" PARTICIPANT "|" BROKER_URL ")$"

/* As seata_url_read() takes them: %XX stands for what would end the part or is in no URL. */
#define PART     "([!\\\"$&-.0->@-~]|%([01][0-9A-F]|2[035F]|[37]F))+"
#define RESOURCE "([!\\\"$&->@-~]|%([01][0-9A-F]|2[035]|[37]F))+"
/* Where a page of transactions begins. */
#define TRANSACTION "^([0-9]{1,18}\\\\.[^\\\\x00-\\\\x1f\\\\x7f]{1,128})?$"

/* As owner_check_sharing() accepts it. */
#define SHARER      " *[^\\\\x00-\\\\x20,\\\\x7f][^\\\\x00-\\\\x1f,\\\\x7f]*"
#define SHARED_WITH "^(" SHARER "(," SHARER ")*)?$"

/* The URL prefix of a call limit. */
#define PREFIX_CHARACTER "[^\\\\x00-\\\\x20\\\\x7f?#*"
#define CALL_PREFIX                                                                                          \
    "^((" HTTP "|" GRPC "|kafka|rabbitmq)://" PREFIX_CHARACTER "@/]+|(" DNS "|" DIRECT "|" REGISTRY          \
    ")://" PREFIX_CHARACTER "@/]*)(/" PREFIX_CHARACTER "]*)?$"

/* How a text looks; `place` is the pattern of the path, or the name of the list whose objects hold it. */
static const struct {
    const char *place, *field, *pattern;
} patterns[] = {
    {"steps", "actionUrl", "^([a-z]+://[!-~]+)?$"},
    {"steps", "compensateUrl", "^([a-z]+://[!-~]+)?$"},
    {"/topics/{topic}", "url", TARGET_URL},
    {"/call-limits", "prefix", CALL_PREFIX},
    {"/call-limits/remove", "prefix", CALL_PREFIX},
    {"/calls/pause", "prefix", CALL_PREFIX},
    {"/calls/resume", "prefix", CALL_PREFIX},
    {"/locks", "url",
     "^seata://" PART "/(AT|TCC|SAGA|XA|SAGA_ANNOTATION)/" RESOURCE "(\\\\?client=" PART ")?$"},
    {"/audit", "after", "^([0-9]{1,19}\\\\.[0-9]{1,9})?$"},
    {"/namespaces", "after", "^(@[^\\\\x00-\\\\x1f\\\\x7f]{0,47})?$"},
    {"/quotas", "after", "^(@[^\\\\x00-\\\\x1f\\\\x7f]{0,47})?$"},
    {"/timestamp/events", "after", "^[0-9]{1,18}$"},
    {"/transactions", "after", TRANSACTION},
    {"/transactions/{act}", "after", TRANSACTION},
    {"/transaction/{xid}/correct", "url", TARGET_URL},
    {"/transaction/workflow/prepare", "callbackUrl", URL_OR_NONE},
    {"/transaction/message", "queryUrl", URL_OR_NONE},
    {"/transaction/message/prepare", "queryUrl", URL_OR_NONE},
    {"/transaction/workflow/step", "op", "^[!-.0-~]+$"},
    {"/cluster/members", "address", "^(" NAME "|\\\\[(" NAME "|" IP6 ")\\\\]):" PORT "$"},
    {"/resource/{resource}", "address", "^(/[^\\\\x00-\\\\x1f\\\\x7f]*|" SERVER "(," SERVER "){0,7})$"},
    {"/resource/{resource}", "passwordFile", "^/[^\\\\x00-\\\\x1f\\\\x7f]*$"},
    {"/resource/{resource}", "passwordVariable", "^[A-Za-z0-9" PUNCTUATION_VARIABLE "]+$"},
    {"/resource/{resource}", "sharedWith", SHARED_WITH},
    {"/resource/{resource}/assign", "sharedWith", SHARED_WITH},
    {"/identities/{identity}", "tokenHash", "^([0-9a-f]{64})?$"},
    {"/identities/{identity}", "subject", "^[^\\\\x00-\\\\x1f\\\\x7f]*$"},
    {"grants", "namespace", "^[^\\\\x00-\\\\x1f\\\\x7f]*$"},
};

const char *openapi_pattern(const char *place, const char *field)
{
    for (size_t i = 0; place != NULL && i < sizeof patterns / sizeof patterns[0]; i++)
        if (strcmp(patterns[i].place, place) == 0 && strcmp(patterns[i].field, field) == 0)
            return patterns[i].pattern;
    return NULL;
}

/* What no request may have together: "a !b" is refused, because `a` is given and `b` is not; "a=x" stands for
 * that value. */
static const struct {
    const char *place, *refused;
} rules[] = {
    {"/transaction/branch", "!resource !confirmUrl"},
    {"/transaction/branch", "!resource !cancelUrl"},
    {"/transaction/branch", "resource confirmUrl"},
    {"/transaction/branch", "resource cancelUrl"},
    {"branches", "!resource !confirmUrl"},
    {"branches", "!resource !cancelUrl"},
    {"branches", "resource confirmUrl"},
    {"branches", "resource cancelUrl"},
    {"steps", "payload payloadBase64"},
    {"/transaction/saga", "order"},
    {"/transaction/message", "order"},
    {"/transaction/message", "parent"},
    {"/transaction/message", "!steps !xid"},
    {"/transaction/message/prepare", "order"},
    {"/transaction/message/prepare", "parent"},
    {"/transaction/message/prepare", "resource queryUrl"},
    {"/transaction/message/prepare", "resource !databaseIdentity"},
    {"/transaction/message/prepare", "databaseIdentity !resource"},
    {"/transaction/message/prepare", "databaseLocation !resource"},
    {"/transaction/message", "orderingKey !steps"},
    {"/transaction/workflow/prepare", "order"},
    {"/transaction/workflow/prepare", "parent"},
    {"/transaction/{xid}/correct", "!url !payload !payloadBase64"},
    {"/transaction/{xid}/correct", "payload payloadBase64"},
    {"/transaction/finished", "outcome !branch"},
    {"/transaction/finished", "error !outcome"},
    {"/transaction/rollback", "outcome !reason"},
    {"/transaction/resolve", "!preparedId !xid"},
    {"/transaction/resolve", "preparedId xid"},
    {"/transaction/resolve", "preparedId branch"},
    {"/transaction/resume", "move=skip !branch"},
    {"/transaction/resume", "move=retry branch"},
    {"/transaction/resume", "move=back branch"},
    {"/transactions/{act}", "!status !mode !businessType !businessKey !fromUs !toUs !errorText !olderThanMs "
                            "!failing !nextAfterMs !outcome !only"},
    {"/business/{businessType}", "mode=SAGA !steps"},
    {"/business/{businessType}", "mode=MESSAGE !steps"},
    {"/business/{businessType}", "mode=SAGA branches"},
    {"/business/{businessType}", "mode=MESSAGE branches"},
    {"/business/{businessType}", "mode=TCC !branches"},
    {"/business/{businessType}", "mode=XA !branches"},
    {"/business/{businessType}", "mode=AT !branches"},
    {"/business/{businessType}", "branches steps"},
    {"/xa-jta/xa/execute", "!branches"},
    {"/xa-jta/jta/execute", "!branches"},
    {"/resource/{resource}", "passwordFile passwordVariable"},
    {"/resource/{resource}", "kind=postgresql !database"},
    {"/resource/{resource}", "!kind=application !address"},
    {"/resource/{resource}", "!kind=application !kind=kafka !user"},
    {"/resource/{resource}", "!kind=kafka sasl"},
    {"/resource/{resource}", "!kind=kafka fencing"},
    {"/resource/{resource}", "!kind=rabbitmq virtualHost"},
    {"/resource/{resource}", "kind=kafka database"},
    {"/resource/{resource}", "kind=kafka pool"},
    {"/resource/{resource}", "kind=kafka tls=prefer"},
    {"/resource/{resource}", "kind=kafka user !passwordFile !passwordVariable"},
    {"/resource/{resource}", "kind=kafka !user passwordFile"},
    {"/resource/{resource}", "kind=kafka !user passwordVariable"},
    {"/resource/{resource}", "!user sasl"},
    {"/resource/{resource}", "kind=rabbitmq database"},
    {"/resource/{resource}", "kind=rabbitmq pool"},
    {"/resource/{resource}", "kind=rabbitmq tls=prefer"},
    {"/resource/{resource}", "kind=application address"},
    {"/resource/{resource}", "kind=application database"},
    {"/resource/{resource}", "kind=application user"},
    {"/resource/{resource}", "kind=application passwordFile"},
    {"/resource/{resource}", "kind=application passwordVariable"},
    {"/resource/{resource}", "kind=application tls"},
    {"/resource/{resource}", "kind=application pool"},
    {"/version/merge", "!node !dot"},
    {"/version/compare", "dotA !dotB"},
    {"/version/compare", "dotB !dotA"},
    {"/vector-clock/compare", "!b !clock"},
    {"/vector-clock/compare", "epochA !clock"},
    {"/vector-clock/compare", "epochB !clock"},
};

static const struct field *find(const struct field *fields, const char *name)
{
    while (fields->name != NULL && strcmp(fields->name, name) != 0)
        fields++;
    return fields->name != NULL ? fields : NULL;
}

/* Where null means that a field is left out, it is not given. */
static void put_given(struct text *out, const struct field *f, const char *value)
{
    text_printf(out, "{\"required\":[\"%s\"]", f->name);
    if (value != NULL)
        text_printf(out, ",\"properties\":{\"%s\":{\"enum\":[\"%s\"]}}", f->name, value);
    else if (f->kind != FIELD_JSON)
        text_printf(out, ",\"properties\":{\"%s\":{\"not\":{\"enum\":[null]}}}", f->name);
    text_char(out, '}');
}

/* All words of a rule; false: one is about a field that this body does not have. */
static bool put_refused(struct text *out, const struct field *fields, const char *refused)
{
    const size_t before = out->size;
    bool first = true;
    text_cstr(out, "{\"allOf\":[");
    for (size_t size; *refused != 0; refused += size + (refused[size] == ' ')) {
        char word[WORD_MAX];
        size = strcspn(refused, " ");
        assert(size < sizeof word);
        memcpy(word, refused, size);
        word[size] = 0;
        const bool absent = word[0] == '!';
        char *value = strchr(word, '=');
        if (value != NULL)
            *value++ = 0;
        const struct field *f = find(fields, word + absent);
        if (f == NULL) {
            out->size = before;
            return false;
        }
        openapi_comma(out, &first);
        text_cstr(out, absent ? "{\"not\":" : "");
        put_given(out, f, value);
        text_cstr(out, absent ? "}" : "");
    }
    text_cstr(out, "]}");
    return true;
}

/* As `not`, which generators of clients pass over: beside anyOf or oneOf they leave out the fields. */
void openapi_rules(struct text *out, const char *place, const struct field *fields)
{
    bool any = false;
    for (size_t i = 0; place != NULL && i < sizeof rules / sizeof rules[0]; i++) {
        if (strcmp(rules[i].place, place) != 0)
            continue;
        const size_t before = out->size;
        text_cstr(out, any ? "," : ",\"not\":{\"anyOf\":[");
        if (put_refused(out, fields, rules[i].refused))
            any = true;
        else
            out->size = before;
    }
    text_cstr(out, any ? "]}" : "");
}
