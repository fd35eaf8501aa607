/* Macros for the field tables and schemas of all subjects.  Private to this folder. */
#ifndef CODEC_COMMANDS_FIELDS_H
#define CODEC_COMMANDS_FIELDS_H

#include "common/codec/command.h"

/* Free text that people read: reasons, errors. */
#define TEXT_BYTES_MAX 1024
/* Words from a closed list: mode, status, resolution. */
#define WORD_BYTES_MAX 32
/* A place in a listing, opaque to the caller; may join two names. */
#define AFTER_BYTES_MAX 400
/* Longest time an argument may name: a year, so that sums of times never overflow. */
#define TIME_MS_MAX (UINT64_C(366) * 24 * 3600 * 1000)
#define END         {.name = NULL}
#define NAME(n, f)  {.name = n, .kind = FIELD_TEXT, .flags = FIELD_NAME | (f), .max = ASSENT_NAME_BYTES_MAX}
#define XID(n, f)                                                                                            \
    {.name = n, .kind = FIELD_TEXT, .flags = FIELD_NAME | FIELD_SCOPED | (f), .max = ASSENT_XID_BYTES_MAX}
#define TEXT(n, f, m) {.name = n, .kind = FIELD_TEXT, .flags = (f), .max = (m)}
/* One of a few words. */
#define WORD(n, f, w)       {.name = n, .kind = FIELD_TEXT, .flags = (f), .max = WORD_BYTES_MAX, .words = (w)}
#define UINT(n, f, m)       {.name = n, .kind = FIELD_UINT, .flags = (f), .max = (m)}
#define BOOL(n, f)          {.name = n, .kind = FIELD_BOOL, .flags = (f)}
#define JSON(n, f)          {.name = n, .kind = FIELD_JSON, .flags = (f), .max = ASSENT_PAYLOAD_BYTES_MAX}
#define OBJECTS(n, f, m, t) {.name = n, .kind = FIELD_OBJECTS, .flags = (f), .max = (m), .fields = (t)}
/* Name of a registered database. */
#define DATABASE(f)                                                                                          \
    {.name = "resource", .kind = FIELD_TEXT, .flags = FIELD_NAME | (f), .max = RESOURCE_NAME_BYTES_MAX}
#define REQ FIELD_REQUIRED
/* Who and why, for the record: fields `at` and the next. */
#define WHO_AND_WHY(at) [(at)] = NAME("by", 0), [(at) + 1] = TEXT("reason", 0, TEXT_BYTES_MAX)

/* The column `access`: a role for the request's namespace, for all namespaces or for any (role.h). */
#define FOR(r)     .needs = {ROLE_##r, REACH_NAMESPACE}
#define FOR_ALL(r) .needs = {ROLE_##r, REACH_CLUSTER}
#define FOR_ANY(r) .needs = {ROLE_##r, REACH_ANY}
#define INTERNAL   .internal = true

#define DEFINE_COMMAND_SCHEMA(type, number, id, access, level, growth)                                       \
    const struct schema command_schema_##id = {                                                              \
        .name = #id, .fields = id##_fields, access, .since = (level), .effect = (growth)};
#define DEFINE_QUERY_SCHEMA(type, number, id, access)                                                        \
    const struct schema query_schema_##id = {.name = #id, .fields = query_##id##_fields, access};

#endif /* CODEC_COMMANDS_FIELDS_H */
