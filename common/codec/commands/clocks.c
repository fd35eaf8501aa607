/* The field tables of the rows in clocks.h. */
#include "common/codec/commands/clocks.h"

#include "common/codec/commands/fields.h"
#include "common/codec/values.h"

#define COUNTERS(n, f) {.name = n, .kind = FIELD_COUNTERS, .flags = (f), .max = ASSENT_VECTOR_MEMBERS_MAX}
#define DOT(n, f)      {.name = n, .kind = FIELD_COUNTERS, .flags = (f), .max = 1}
static const char confined_name[] = "confined";
#define CONFINED BOOL(confined_name, FIELD_INTERNAL | FIELD_VOLATILE)
static const struct field node_register_fields[] = {
    [NODE_REGISTER_NODE] = NAME("node", REQ),
    [NODE_REGISTER_ADDRESS] = TEXT("address", 0, NODE_ADDRESS_BYTES_MAX),
    [NODE_REGISTER_METADATA] = {.name = "metadata", .kind = FIELD_JSON, .max = NODE_METADATA_BYTES_MAX},
    [NODE_REGISTER_INACTIVE_MS] = UINT("inactiveMs", 0, TIME_MS_MAX),
    [NODE_REGISTER_FAILED_MS] = UINT("failedMs", 0, TIME_MS_MAX),
    END,
};
static const struct field node_heartbeat_fields[] = {[NODE_HEARTBEAT_NODE] = NAME("node", REQ), END};
static const struct field node_remove_fields[] = {[NODE_REMOVE_NODE] = NAME("node", REQ), END};
static const struct field sequence_next_fields[] = {
    [SEQUENCE_NEXT_NAME] = NAME("name", REQ),
    [SEQUENCE_NEXT_COUNT] = UINT("count", 0, ASSENT_COUNT_MAX),
    CONFINED,
    END,
};
static const struct field tso_window_fields[] = {[TSO_WINDOW_BOUND] = UINT("bound", REQ, 0), END};
static const struct field lamport_tick_fields[] = {
    [LAMPORT_TICK_CLOCK] = NAME("clock", 0),
    [LAMPORT_TICK_COUNT] = UINT("count", 0, ASSENT_COUNT_MAX),
    CONFINED,
    END,
};
static const struct field lamport_sync_fields[] = {
    [LAMPORT_SYNC_CLOCK] = NAME("clock", 0),
    [LAMPORT_SYNC_RECEIVED] = UINT("received", REQ, 0),
    CONFINED,
    END,
};
static const struct field vector_tick_fields[] = {
    [VECTOR_TICK_CLOCK] = NAME("clock", 0),
    [VECTOR_TICK_NODE] = NAME("node", REQ),
    CONFINED,
    END,
};
static const struct field vector_sync_fields[] = {
    [VECTOR_SYNC_CLOCK] = NAME("clock", 0),
    [VECTOR_SYNC_NODE] = NAME("node", REQ),
    [VECTOR_SYNC_RECEIVED] = COUNTERS("received", REQ),
    [VECTOR_SYNC_EPOCH] = UINT("epoch", 0, 0),
    CONFINED,
    END,
};
static const struct field vector_join_fields[] = {
    [VECTOR_JOIN_CLOCK] = NAME("clock", 0),
    [VECTOR_JOIN_NODE] = NAME("node", REQ),
    CONFINED,
    END,
};
static const struct field vector_retire_fields[] = {
    [VECTOR_RETIRE_CLOCK] = NAME("clock", 0),
    [VECTOR_RETIRE_NODE] = NAME("node", REQ),
    CONFINED,
    END,
};
static const struct field vector_observe_fields[] = {
    [VECTOR_OBSERVE_CLOCK] = NAME("clock", 0),
    [VECTOR_OBSERVE_NODE] = NAME("node", REQ),
    [VECTOR_OBSERVE_SEEN] = COUNTERS("seen", REQ),
    [VECTOR_OBSERVE_EPOCH] = UINT("epoch", 0, 0),
    CONFINED,
    END,
};
static const struct field version_increment_fields[] = {
    [VERSION_INCREMENT_OBJECT] = NAME("object", 0),
    [VERSION_INCREMENT_NODE] = NAME("node", REQ),
    [VERSION_INCREMENT_VALUE] = JSON("value", 0),
    [VERSION_INCREMENT_CONTEXT] = COUNTERS("context", 0),
    CONFINED,
    END,
};
static const struct field version_merge_fields[] = {
    [VERSION_MERGE_OBJECT] = NAME("object", 0),
    [VERSION_MERGE_VERSION] = COUNTERS("version", REQ),
    [VERSION_MERGE_NODE] = NAME("node", 0),
    [VERSION_MERGE_VALUE] = JSON("value", 0),
    [VERSION_MERGE_DOT] = DOT("dot", 0),
    CONFINED,
    END,
};
static const struct field version_declare_fields[] = {
    [VERSION_DECLARE_OBJECT] = NAME("object", 0),
    [VERSION_DECLARE_RESOLUTION] = WORD("resolution", 0, WORDS_RESOLUTION),
    [VERSION_DECLARE_HISTORY] = UINT("history", 0, ASSENT_PAGE_ROWS_MAX),
    CONFINED,
    END,
};
static const struct field version_resolve_fields[] = {
    [VERSION_RESOLVE_OBJECT] = NAME("object", 0),
    [VERSION_RESOLVE_NODE] = NAME("node", REQ),
    [VERSION_RESOLVE_VALUE] = JSON("value", 0),
    [VERSION_RESOLVE_CONTEXT] = COUNTERS("context", 0),
    CONFINED,
    END,
};
#define EVENT_NAME(n, f, a)                                                                                  \
    {.name = n, .kind = FIELD_TEXT, .flags = FIELD_NAME | (f), .max = ASSENT_NAME_BYTES_MAX, .alias = a}
#define EVENT_DATA {.name = "data", .kind = FIELD_JSON, .max = ASSENT_PAYLOAD_BYTES_MAX, .alias = "eventData"}
/* An event without an id gets one made of its position in the log. */
static const struct field timestamp_event_fields[] = {
    [TIMESTAMP_EVENT_EVENT_ID] = NAME("eventId", 0),
    [TIMESTAMP_EVENT_NODE] = EVENT_NAME("node", 0, "nodeId"),
    [TIMESTAMP_EVENT_TYPE] = EVENT_NAME("type", 0, "eventType"),
    [TIMESTAMP_EVENT_BUSINESS] = EVENT_NAME("business", 0, "businessType"),
    [TIMESTAMP_EVENT_DATA] = EVENT_DATA,
    END,
};
static const struct field timestamp_sync_fields[] = {
    [TIMESTAMP_SYNC_EVENT_ID] = NAME("eventId", 0),
    [TIMESTAMP_SYNC_NODE] = EVENT_NAME("node", 0, "sourceNodeId"),
    [TIMESTAMP_SYNC_TYPE] = EVENT_NAME("type", 0, "eventType"),
    [TIMESTAMP_SYNC_BUSINESS] = EVENT_NAME("business", 0, "businessType"),
    [TIMESTAMP_SYNC_DATA] = EVENT_DATA,
    [TIMESTAMP_SYNC_TIME_US] = UINT("timeUs", 0, 0),
    [TIMESTAMP_SYNC_LAMPORT] = {.name = "lamport", .kind = FIELD_UINT, .alias = "lamportTimestamp"},
    [TIMESTAMP_SYNC_VECTOR_CLOCK] = COUNTERS("vectorClock", 0),
    [TIMESTAMP_SYNC_VERSION_VECTOR] = COUNTERS("versionVector", 0),
    END,
};
static const struct field inventory_remove_fields[] = {
    [INVENTORY_REMOVE_KIND] = WORD("kind", REQ, WORDS_CLOCK_KIND),
    [INVENTORY_REMOVE_NAME] = NAME("name", REQ),
    WHO_AND_WHY(INVENTORY_REMOVE_BY),
    CONFINED,
    END,
};
static const struct field clocks_advance_fields[] = {
    [CLOCKS_ADVANCE_MARGIN] = UINT("margin", 0, CLOCKS_MARGIN_MAX),
    [CLOCKS_ADVANCE_AFTER] = TEXT("after", 0, CLOCKS_AFTER_BYTES_MAX),
    WHO_AND_WHY(CLOCKS_ADVANCE_BY),
    END,
};
static const struct field query_sequence_fields[] = {[QUERY_SEQUENCE_NAME] = NAME("name", REQ), END};
static const struct field query_lamport_fields[] = {[QUERY_LAMPORT_CLOCK] = NAME("clock", 0), END};
static const struct field query_vector_fields[] = {
    [QUERY_VECTOR_CLOCK] = NAME("clock", 0),
    [QUERY_VECTOR_NODE] = NAME("node", 0),
    END,
};
/* Without a clock the two vectors are compared as they are; with one, epochs translate retired members, and
 * `b` may be left out: the vector of `node`, or the clock's newest. */
static const struct field query_vector_compare_fields[] = {
    [QUERY_VECTOR_COMPARE_CLOCK] = NAME("clock", 0),
    [QUERY_VECTOR_COMPARE_A] = COUNTERS("a", REQ),
    [QUERY_VECTOR_COMPARE_B] = COUNTERS("b", 0),
    [QUERY_VECTOR_COMPARE_EPOCH_A] = UINT("epochA", 0, 0),
    [QUERY_VECTOR_COMPARE_EPOCH_B] = UINT("epochB", 0, 0),
    [QUERY_VECTOR_COMPARE_NODE] = NAME("node", 0),
    END,
};
static const struct field query_version_fields[] = {[QUERY_VERSION_OBJECT] = NAME("object", 0), END};
static const struct field query_version_compare_fields[] = {
    [QUERY_VERSION_COMPARE_A] = COUNTERS("a", REQ),
    [QUERY_VERSION_COMPARE_B] = COUNTERS("b", REQ),
    [QUERY_VERSION_COMPARE_DOT_A] = DOT("dotA", 0),
    [QUERY_VERSION_COMPARE_DOT_B] = DOT("dotB", 0),
    END,
};
static const struct field query_version_history_fields[] = {
    [QUERY_VERSION_HISTORY_OBJECT] = NAME("object", 0),
    [QUERY_VERSION_HISTORY_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_timestamp_compare_fields[] = {
    [QUERY_TIMESTAMP_COMPARE_EVENT_ID1] = NAME("eventId1", REQ),
    [QUERY_TIMESTAMP_COMPARE_EVENT_ID2] = NAME("eventId2", REQ),
    END,
};
static const struct field query_timestamp_events_fields[] = {
    [QUERY_TIMESTAMP_EVENTS_NODE] = NAME("node", 0),
    [QUERY_TIMESTAMP_EVENTS_TYPE] = NAME("type", 0),
    [QUERY_TIMESTAMP_EVENTS_BUSINESS] = NAME("business", 0),
    [QUERY_TIMESTAMP_EVENTS_FROM_US] = UINT("fromUs", 0, 0),
    [QUERY_TIMESTAMP_EVENTS_TO_US] = UINT("toUs", 0, 0),
    [QUERY_TIMESTAMP_EVENTS_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_TIMESTAMP_EVENTS_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    [QUERY_TIMESTAMP_EVENTS_ARCHIVE] = BOOL("archive", 0),
    END,
};
static const struct field query_inventory_fields[] = {
    [QUERY_INVENTORY_KIND] = WORD("kind", REQ, WORDS_CLOCK_KIND),
    [QUERY_INVENTORY_PREFIX] = TEXT("prefix", 0, ASSENT_NAME_BYTES_MAX),
    [QUERY_INVENTORY_AFTER] = TEXT("after", 0, ASSENT_NAME_BYTES_MAX),
    [QUERY_INVENTORY_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_nodes_fields[] = {END};

CLOCK_COMMANDS(DEFINE_COMMAND_SCHEMA)
CLOCK_QUERIES(DEFINE_QUERY_SCHEMA)

#define LIST_FIELDS(type, number, id, ...) [type] = id##_fields,

uint32_t command_find_confined(uint32_t type)
{
    static const struct field *const tables[COMMAND_NR] = {CLOCK_COMMANDS(LIST_FIELDS)};
    const struct field *fields = type < COMMAND_NR ? tables[type] : NULL;
    for (uint32_t at = 0; fields != NULL && fields[at].name != NULL; at++)
        if (fields[at].name == confined_name)
            return at;
    return 0;
}
