/* What the request of a route takes: its fields, its role and its listener. */
#include <string.h>

#include "node/api/http/request_batch.h"
#include "node/api/http/routes.h"
#include "node/api/http/stream.h"
#include "node/config/serves.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

static const struct field no_fields[] = {{0}};
static const struct field backup_fields[] = {{"index", FIELD_UINT, FIELD_REQUIRED, 0, NULL}, {0}};

const struct field *route_fields(const struct route *route)
{
    if (route->kind == ROUTE_COMMAND)
        return command_schema(route->type)->fields;
    if (route->kind == ROUTE_QUERY)
        return query_schema(route->type)->fields;
    if (route->type == SPECIAL_BACKUP || route->type == SPECIAL_NEW_BACKUP)
        return backup_fields;
    if (route->type == SPECIAL_BATCH)
        return request_batch_fields;
    if (route->type == SPECIAL_EVENTS)
        return stream_fields;
    const struct field *fields = leader_call_get_type(route->type)->fields;
    return fields != NULL ? fields : no_fields;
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
    if (route->kind == ROUTE_PLAIN && route->type != SPECIAL_INFO && route->type != SPECIAL_OPENAPI)
        return 0;
    return route_needs(route).role >= ROLE_OPERATOR ? SERVES_OPERATOR : SERVES_PUBLIC;
}
