/* What the request of a route takes: its fields, its role and its listener. */
#include <string.h>

#include "node/api/http/routes.h"
#include "node/api/http/stream.h"
#include "node/config/serves.h"
#include "node/databases/prune.h"
#include "node/executor/simulate.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

static const struct field no_fields[] = {{0}};
static const struct field tso_fields[] = {{"count", FIELD_UINT, 0, ASSENT_COUNT_MAX, NULL}, {0}};
/* Who and why, for the record; both may be empty. */
#define WHO_AND_WHY                                                                                          \
    {"by", FIELD_TEXT, 0, ASSENT_NAME_BYTES_MAX, NULL},                                                      \
    {                                                                                                        \
        "reason", FIELD_TEXT, 0, 1024, NULL                                                                  \
    }
static const struct field add_fields[] = {{"id", FIELD_UINT, FIELD_REQUIRED, 0, NULL},
                                          {"address", FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, 127, NULL},
                                          WHO_AND_WHY,
                                          {0}};
static const struct field member_fields[] = {{"id", FIELD_UINT, FIELD_REQUIRED, 0, NULL}, WHO_AND_WHY, {0}};
static const struct field backup_fields[] = {{"index", FIELD_UINT, FIELD_REQUIRED, 0, NULL}, {0}};
static const struct field transfer_fields[] = {{"id", FIELD_UINT, 0, 0, NULL}, WHO_AND_WHY, {0}};
static const struct field snapshot_fields[] = {WHO_AND_WHY, {"atLeast", FIELD_UINT, 0, 0, NULL}, {0}};
#define RESOURCE                                                                                             \
    {                                                                                                        \
        "resource", FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, RESOURCE_NAME_BYTES_MAX, NULL                   \
    }
static const struct field evidence_fields[] = {
    {"xid", FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, ASSENT_XID_BYTES_MAX, NULL}, {0}};
static const struct field resource_fields[] = {RESOURCE, {0}};
static const struct field resource_test_fields[] = {
    RESOURCE, [RESOURCE_TEST_NODE] = {"node", FIELD_UINT, 0, 0, NULL}, {0}};
static const struct field schema_fields[] = {
    RESOURCE, {"schema", FIELD_TEXT, 0, RESOURCE_TABLE_BYTES_MAX, NULL}, {0}};
static const struct field table_fields[] = {
    RESOURCE,
    {"table", FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, RESOURCE_TABLE_BYTES_MAX, NULL},
    WHO_AND_WHY,
    {0}};
static const struct field release_fields[] = {
    RESOURCE,
    {"preparedId", FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, PREPARED_BYTES_MAX, NULL},
    {"by", FIELD_TEXT, 0, ASSENT_NAME_BYTES_MAX, NULL},
    {"reason", FIELD_TEXT, FIELD_REQUIRED, 1024, NULL},
    {0}};
static const struct field prune_fields[] = {
    RESOURCE,
    [RESOURCE_PRUNE_OLDER_THAN_MS] = {"olderThanMs", FIELD_UINT, 0, 0, NULL},
    [RESOURCE_PRUNE_EXCLUSIVE] = {"exclusive", FIELD_BOOL, 0, 0, NULL},
    [RESOURCE_PRUNE_AFTER] = {"after", FIELD_TEXT, 0, PRUNE_CURSOR_BYTES_MAX, NULL},
    WHO_AND_WHY,
    {0}};
static const struct field faults_fields[] = {[FAULTS_NODE] = {"node", FIELD_UINT, 0, 0, NULL}, {0}};
static const struct field faults_put_fields[] = {
    [FAULTS_NODE] = {"node", FIELD_UINT, 0, 0, NULL},
    [FAULTS_RULES] = {"rules", FIELD_LIST, FIELD_REQUIRED | FIELD_NAME, SIMULATE_RULES_MAX, NULL},
    {0}};

const struct field *route_special_fields(uint32_t special)
{
    switch (special) {
    case SPECIAL_TSO:
        return tso_fields;
    case SPECIAL_MEMBER_ADD:
        return add_fields;
    case SPECIAL_MEMBER_PROMOTE:
    case SPECIAL_MEMBER_DEMOTE:
    case SPECIAL_MEMBER_REMOVE:
        return member_fields;
    case SPECIAL_TRANSFER:
        return transfer_fields;
    case SPECIAL_SNAPSHOT:
        return snapshot_fields;
    case SPECIAL_EVIDENCE:
        return evidence_fields;
    case SPECIAL_RESOURCE_TEST:
        return resource_test_fields;
    case SPECIAL_RESOURCE_PREPARED:
    case SPECIAL_AT_VERIFY:
    case SPECIAL_OUTBOX:
        return resource_fields;
    case SPECIAL_AT_ENROL:
    case SPECIAL_AT_DROP:
        return table_fields;
    case SPECIAL_AT_RELEASE:
        return release_fields;
    case SPECIAL_RESOURCE_PRUNE:
        return prune_fields;
    case SPECIAL_AT_TABLES:
        return schema_fields;
    case SPECIAL_FAULTS:
        return faults_fields;
    case SPECIAL_FAULTS_PUT:
        return faults_put_fields;
    case SPECIAL_BACKUP:
    case SPECIAL_NEW_BACKUP:
        return backup_fields;
    case SPECIAL_EVENTS:
        return stream_fields;
    default:
        return no_fields;
    }
}

const struct field *route_fields(const struct route *route)
{
    if (route->kind == ROUTE_COMMAND)
        return command_schema(route->type)->fields;
    if (route->kind == ROUTE_QUERY)
        return query_schema(route->type)->fields;
    return route_special_fields(route->type);
}

struct need route_needs(const struct route *route)
{
    switch (route->kind) {
    case ROUTE_COMMAND:
        return command_schema(route->type)->needs;
    case ROUTE_QUERY:
        return query_schema(route->type)->needs;
    case ROUTE_LEADER:
        return leader_call_needs(route->type);
    case ROUTE_LOCAL:
    case ROUTE_PLAIN:
    case ROUTE_STREAM:
        break;
    }
    return route->needs;
}

bool route_has_body(const struct route *route)
{
    return strcmp(route->method, "POST") == 0 || strcmp(route->method, "PUT") == 0;
}

uint8_t route_serves(const struct route *route)
{
    if (route->kind == ROUTE_PLAIN &&
        (route->type == SPECIAL_METRICS || route->type == SPECIAL_ACTUATOR_METRICS))
        return SERVES_METRICS;
    if (route->kind == ROUTE_PLAIN && route->type != SPECIAL_INFO && route->type != SPECIAL_OPENAPI &&
        route->type != SPECIAL_OPENAPI_FIRST)
        return 0;
    return route_needs(route).role >= ROLE_OPERATOR ? SERVES_OPERATOR : SERVES_PUBLIC;
}
