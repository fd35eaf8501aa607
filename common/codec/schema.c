/* Finds the schema of a command or query.  A number that two rows use is a duplicate case label. */
#include "common/codec/commands/all.h"

#define DECLARE_COMMAND_SCHEMA(type, number, name, ...) extern const struct schema command_schema_##name;
#define DECLARE_QUERY_SCHEMA(type, number, name, ...)   extern const struct schema query_schema_##name;
#define RETURN_COMMAND_SCHEMA(type, number, name, ...)                                                       \
    case type:                                                                                               \
        return &command_schema_##name;
#define RETURN_QUERY_SCHEMA(type, number, name, ...)                                                         \
    case type:                                                                                               \
        return &query_schema_##name;

ALL_COMMANDS(DECLARE_COMMAND_SCHEMA)
ALL_QUERIES(DECLARE_QUERY_SCHEMA)

const struct schema *command_schema(uint32_t type)
{
    switch (type) {
        ALL_COMMANDS(RETURN_COMMAND_SCHEMA)
    default:
        return NULL;
    }
}

const struct schema *query_schema(uint32_t type)
{
    switch (type) {
        ALL_QUERIES(RETURN_QUERY_SCHEMA)
    default:
        return NULL;
    }
}
