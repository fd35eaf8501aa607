/* Every path of the HTTP interface, as rows: method, pattern, what it is, and a sentence
 * for OpenAPI.
 *
 * The first row that fits is taken, so a path without braces is above one that has them in the
 * same place.  Rows may share method and path; `when` then tells which one a body means. */
#include "node/api/http/routes.h"

#include <string.h>

#include "node/api/http/stream.h"
#include "node/config/serves.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

/* Who may ask this node; in the other rows the command, the query or leader_call.h says it. */
#define EVERYBODY  .needs = {ROLE_PUBLIC, REACH_ANY}
#define FOR(r)     .needs = {ROLE_##r, REACH_NAMESPACE}
#define FOR_ALL(r) .needs = {ROLE_##r, REACH_CLUSTER}
#define FOR_ANY(r) .needs = {ROLE_##r, REACH_ANY}

const struct route routes[] = {
    /* transactions */
    {"POST", "/transaction/begin", ROUTE_COMMAND, COMMAND_TXN_BEGIN, "Begin a global transaction."},
    {"POST", "/transaction/branch", ROUTE_COMMAND, COMMAND_TXN_BRANCH, "Register a branch."},
    {"POST", "/transaction/branch/change", ROUTE_COMMAND, COMMAND_BRANCH_CHANGE,
     "Change a branch before the decision."},
    {"POST", "/transaction/commit", ROUTE_COMMAND, COMMAND_TXN_COMMIT, "Decide to commit."},
    {"POST", "/transaction/finished", ROUTE_COMMAND, COMMAND_TXN_FINISHED,
     "Say that the application has committed its prepared branches itself."},
    {"POST", "/transaction/rollback", ROUTE_COMMAND, COMMAND_TXN_ROLLBACK, "Decide to roll back."},
    {"POST", "/transaction/resolve", ROUTE_COMMAND, COMMAND_TXN_RESOLVE,
     "Ask what is to become of a prepared branch; an unknown xid cannot commit afterwards."},
    {"POST", "/transaction/saga", ROUTE_COMMAND, COMMAND_SAGA_SUBMIT, "Submit a saga with all its steps."},
    {"POST", "/transaction/saga", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, "Execute a saga of the catalogue.",
     .when = "businessData", .says = {"mode=SAGA"}},
    {"POST", "/transaction/resume", ROUTE_COMMAND, COMMAND_TXN_RESUME,
     "Say how a suspended transaction goes on."},
    {"POST", "/transaction/message", ROUTE_COMMAND, COMMAND_MESSAGE_SUBMIT,
     "Submit a message, whole or prepared before."},
    {"POST", "/transaction/message", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE,
     "Send a message of the catalogue.", .when = "businessData", .says = {"mode=MESSAGE"}},
    {"POST", "/transaction/message/prepare", ROUTE_COMMAND, COMMAND_MESSAGE_PREPARE,
     "Prepare a message; it is sent when it is submitted or its query says so."},
    {"POST", "/transaction/workflow/prepare", ROUTE_COMMAND, COMMAND_WORKFLOW_PREPARE,
     "Begin a workflow, or get what it has recorded."},
    {"POST", "/transaction/workflow/step", ROUTE_COMMAND, COMMAND_WORKFLOW_STEP,
     "Record what a step of a workflow came to."},
    {"POST", "/transaction/workflow/end", ROUTE_COMMAND, COMMAND_WORKFLOW_END, "End a workflow."},
    {"POST", "/transaction/acknowledge", ROUTE_COMMAND, COMMAND_BRANCH_ACKNOWLEDGE,
     "Say what became of a branch that was accepted."},
    {"GET", "/transaction/status/{xid}", ROUTE_QUERY, QUERY_TXN_STATUS, "Status of a transaction."},
    {"GET", "/transaction/{xid}", ROUTE_QUERY, QUERY_TXN, "A transaction with its branches."},
    {"GET", "/transaction/{xid}/tree", ROUTE_QUERY, QUERY_TXN_TREE, "A transaction and those nested in it."},
    {"GET", "/transaction/{xid}/evidence", ROUTE_LEADER, SPECIAL_EVIDENCE,
     "What the registered databases know of its branches."},
    {"GET", "/transactions", ROUTE_QUERY, QUERY_TXN_LIST, "List transactions."},
    {"GET", "/transactions/counts", ROUTE_QUERY, QUERY_TXN_COUNTS, "Transactions by mode and status."},
    {"POST", "/transaction/{xid}/correct", ROUTE_COMMAND, COMMAND_TXN_CORRECT,
     "Operate: call a branch with another URL or payload."},
    {"POST", "/transaction/{xid}/{act}", ROUTE_COMMAND, COMMAND_TXN_ACT,
     "Operate: retry, skip, force, pause, resume, back, settle."},
    {"POST", "/transactions/{act}", ROUTE_COMMAND, COMMAND_TXN_ACT_MANY,
     "The same to a page of those a filter finds."},
    {"POST", "/transaction/tcc", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, "Execute a TCC of the catalogue.",
     .says = {"mode=TCC"}},
    {"POST", "/transaction/at", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, "Execute an AT of the catalogue.",
     .says = {"mode=AT"}},
    {"POST", "/xa-jta/xa/execute", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE,
     "Execute an XA transaction of the catalogue.", .says = {"mode=XA"}},
    {"POST", "/xa-jta/xa/execute", ROUTE_COMMAND, COMMAND_TXN_BEGIN,
     "Execute an XA transaction: try all branches in order, then decide.", .when = "branches",
     .says = {"mode=XA", "execute=true", "order=forward"}},
    {"POST", "/xa-jta/jta/execute", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE,
     "Execute an XA transaction of the catalogue.", .says = {"mode=XA"}},
    {"POST", "/xa-jta/jta/execute", ROUTE_COMMAND, COMMAND_TXN_BEGIN,
     "Execute an XA transaction: try all branches in order, then decide.", .when = "branches",
     .says = {"mode=XA", "execute=true", "order=forward"}},
    {"GET", "/xa-jta/xa/statistics", ROUTE_QUERY, QUERY_STATISTICS,
     "What came of XA transactions, by business type.", .says = {"mode=XA"}},
    {"GET", "/statistics", ROUTE_QUERY, QUERY_STATISTICS,
     "What came of transactions: totals, rates, times, by mode and business type."},

    /* settings and the record of acts */
    {"GET", "/settings", ROUTE_QUERY, QUERY_SETTINGS, "What is set for the whole cluster."},
    {"POST", "/settings", ROUTE_COMMAND, COMMAND_SETTINGS_PUT, "Set it, with who and why."},
    {"GET", "/audit", ROUTE_QUERY, QUERY_AUDIT, "What operators did."},

    /* topics */
    {"GET", "/topics", ROUTE_QUERY, QUERY_TOPICS, "List topics and their subscribers."},
    {"GET", "/topics/{topic}", ROUTE_QUERY, QUERY_TOPICS, "Who gets what is sent to a topic."},
    {"POST", "/topics/{topic}", ROUTE_COMMAND, COMMAND_TOPIC_SUBSCRIBE, "Subscribe a URL to a topic."},
    {"POST", "/topics/{topic}/unsubscribe", ROUTE_COMMAND, COMMAND_TOPIC_UNSUBSCRIBE,
     "Take a URL from a topic."},
    {"DELETE", "/topics/{topic}", ROUTE_COMMAND, COMMAND_TOPIC_REMOVE, "Remove a topic."},

    /* the business catalogue */
    {"PUT", "/business/{businessType}", ROUTE_COMMAND, COMMAND_BUSINESS_PUT,
     "Say what a business type is: mode, branches or steps, policy."},
    {"POST", "/business/{businessType}", ROUTE_COMMAND, COMMAND_BUSINESS_PUT,
     "Say what a business type is: mode, branches or steps, policy."},
    {"GET", "/business/{businessType}", ROUTE_QUERY, QUERY_BUSINESS, "What a business type is."},
    {"DELETE", "/business/{businessType}", ROUTE_COMMAND, COMMAND_BUSINESS_REMOVE,
     "Remove a business type; what was executed goes on."},
    {"POST", "/business/{businessType}/execute", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE,
     "Execute a business type, whatever its mode."},
    {"GET", "/business", ROUTE_QUERY, QUERY_BUSINESS, "List the business catalogue."},

    /* registered databases */
    {"GET", "/resources", ROUTE_QUERY, QUERY_RESOURCES, "List registered databases."},
    {"PUT", "/resource/{resource}", ROUTE_COMMAND, COMMAND_RESOURCE_PUT,
     "Register a database, or say anew where it is."},
    {"POST", "/resource/{resource}", ROUTE_COMMAND, COMMAND_RESOURCE_PUT,
     "Register a database, or say anew where it is."},
    {"GET", "/resource/{resource}", ROUTE_QUERY, QUERY_RESOURCES, "Where a registered database is."},
    {"DELETE", "/resource/{resource}", ROUTE_COMMAND, COMMAND_RESOURCE_REMOVE,
     "Remove a registered database; its branches wait until it is there again."},
    {"POST", "/resource/{resource}/test", ROUTE_LEADER, SPECIAL_RESOURCE_TEST,
     "Connect to a registered database, and see whether it can take part."},
    {"GET", "/resource/{resource}/prepared", ROUTE_LEADER, SPECIAL_RESOURCE_PREPARED,
     "What is prepared there, whose it is, and what becomes of it."},
    {"GET", "/resource/{resource}/at", ROUTE_LEADER, SPECIAL_AT_VERIFY,
     "What is wrong with the tables that are enrolled for AT mode."},
    {"POST", "/resource/{resource}/at/enrol", ROUTE_LEADER, SPECIAL_AT_ENROL,
     "Let branches in AT mode change a table, or bring its triggers up to date."},
    {"POST", "/resource/{resource}/at/drop", ROUTE_LEADER, SPECIAL_AT_DROP,
     "Remove the triggers of AT mode from a table."},

    /* who may log in */
    {"GET", "/whoami", ROUTE_LOCAL, SPECIAL_WHOAMI, "Who you are by your login, and what you may do.",
     FOR_ANY(VIEWER)},
    {"GET", "/identities", ROUTE_QUERY, QUERY_IDENTITIES, "List identities."},
    {"PUT", "/identities/{identity}", ROUTE_COMMAND, COMMAND_IDENTITY_PUT,
     "Add an identity, give it a further token, or say anew what it may do."},
    {"POST", "/identities/{identity}", ROUTE_COMMAND, COMMAND_IDENTITY_PUT,
     "Add an identity, give it a further token, or say anew what it may do."},
    {"GET", "/identities/{identity}", ROUTE_QUERY, QUERY_IDENTITIES, "What an identity may do."},
    {"DELETE", "/identities/{identity}", ROUTE_COMMAND, COMMAND_IDENTITY_REMOVE,
     "Remove an identity, or one of its tokens: it counts nowhere any more."},

    /* who is called */
    {"GET", "/participants", ROUTE_LEADER, SPECIAL_PARTICIPANTS,
     "How the participants answer, and which of them are left alone."},

    /* freezes */
    {"POST", "/freeze", ROUTE_COMMAND, COMMAND_FREEZE, "Freeze a resource for a transaction."},
    {"GET", "/freeze/{xid}/{resource}", ROUTE_QUERY, QUERY_FREEZE, "How a transaction stands to a resource."},
    {"DELETE", "/freeze/{xid}/{resource}", ROUTE_COMMAND, COMMAND_UNFREEZE,
     "Let a resource go, or stop waiting for it."},
    {"GET", "/freezes", ROUTE_QUERY, QUERY_FREEZE_LIST, "List frozen resources."},
    {"GET", "/freezes/{resource}", ROUTE_QUERY, QUERY_FREEZE_RESOURCE, "Who holds a resource and who waits."},
    {"POST", "/locks", ROUTE_QUERY, QUERY_LOCKS, "Are rows of a Seata client's database free?"},
    {"GET", "/transaction/{xid}/freezes", ROUTE_QUERY, QUERY_FREEZE_TXN,
     "What a transaction holds and waits for."},

    /* Lamport clocks */
    {"POST", "/lamport/tick", ROUTE_COMMAND, COMMAND_LAMPORT_TICK, "Advance a Lamport clock."},
    {"GET", "/lamport/current", ROUTE_QUERY, QUERY_LAMPORT, "Read a Lamport clock."},
    {"POST", "/lamport/sync", ROUTE_COMMAND, COMMAND_LAMPORT_SYNC, "Take up a received Lamport stamp."},

    /* vector clocks */
    {"POST", "/vector-clock/tick", ROUTE_COMMAND, COMMAND_VECTOR_TICK, "Count an event of a member."},
    {"GET", "/vector-clock/current", ROUTE_QUERY, QUERY_VECTOR, "Read a vector clock."},
    {"GET", "/vector-clock/compare", ROUTE_QUERY, QUERY_VECTOR_COMPARE, "Compare two vector stamps."},
    {"POST", "/vector-clock/compare", ROUTE_QUERY, QUERY_VECTOR_COMPARE, "Compare two vector stamps."},
    {"POST", "/vector-clock/sync", ROUTE_COMMAND, COMMAND_VECTOR_SYNC, "Take up a received vector stamp."},
    {"POST", "/vector-clock/join", ROUTE_COMMAND, COMMAND_VECTOR_JOIN, "Add a member to a clock domain."},
    {"POST", "/vector-clock/retire", ROUTE_COMMAND, COMMAND_VECTOR_RETIRE,
     "Retire a member of a clock domain."},
    {"POST", "/vector-clock/observe", ROUTE_COMMAND, COMMAND_VECTOR_OBSERVE,
     "Report what a member has seen."},

    /* versions of objects */
    {"POST", "/version/increment", ROUTE_COMMAND, COMMAND_VERSION_INCREMENT,
     "Write a new version of an object."},
    {"GET", "/version/current", ROUTE_QUERY, QUERY_VERSION, "Read an object's version and siblings."},
    {"POST", "/version/merge", ROUTE_COMMAND, COMMAND_VERSION_MERGE, "Merge a version seen elsewhere."},
    {"POST", "/version/declare", ROUTE_COMMAND, COMMAND_VERSION_DECLARE,
     "Declare how conflicts are resolved."},
    {"POST", "/version/resolve", ROUTE_COMMAND, COMMAND_VERSION_RESOLVE, "Resolve a conflict with a value."},
    {"GET", "/version/history", ROUTE_QUERY, QUERY_VERSION_HISTORY, "List an object's past versions."},
    {"GET", "/version/compare", ROUTE_QUERY, QUERY_VERSION_COMPARE, "Compare two version vectors."},
    {"POST", "/version/compare", ROUTE_QUERY, QUERY_VERSION_COMPARE, "Compare two version vectors."},

    /* all of these by name */
    {"GET", "/clocks/{kind}", ROUTE_QUERY, QUERY_INVENTORY,
     "Names of Lamport clocks, vector clocks, versioned objects or sequences."},
    {"DELETE", "/clocks/{kind}/{name}", ROUTE_COMMAND, COMMAND_INVENTORY_REMOVE,
     "Remove one with all that is known of it; its next use begins anew."},

    /* timestamp events */
    {"POST", "/timestamp/event", ROUTE_COMMAND, COMMAND_TIMESTAMP_EVENT, "Record an event with its stamps."},
    {"POST", "/timestamp/sync", ROUTE_COMMAND, COMMAND_TIMESTAMP_SYNC, "Record an event of another node."},
    {"GET", "/timestamp/compare", ROUTE_QUERY, QUERY_TIMESTAMP_COMPARE, "Order of two events."},
    {"GET", "/timestamp/events", ROUTE_QUERY, QUERY_TIMESTAMP_EVENTS,
     "List events by node, type, business, time."},

    /* timestamps, sequences, sessions */
    {"POST", "/tso", ROUTE_LEADER, SPECIAL_TSO, "Grant strictly increasing timestamps."},
    {"POST", "/sequence/{name}", ROUTE_COMMAND, COMMAND_SEQUENCE_NEXT,
     "Take the next numbers of a dense sequence."},
    {"GET", "/sequence/{name}", ROUTE_QUERY, QUERY_SEQUENCE, "Read a sequence without taking a number."},
    {"POST", "/session", ROUTE_COMMAND, COMMAND_SESSION_OPEN, "Open a session for exactly-once commands."},

    /* application nodes */
    {"POST", "/nodes", ROUTE_COMMAND, COMMAND_NODE_REGISTER, "Register an application node."},
    {"GET", "/nodes", ROUTE_QUERY, QUERY_NODES, "List application nodes and their state."},
    {"POST", "/nodes/{node}/heartbeat", ROUTE_COMMAND, COMMAND_NODE_HEARTBEAT,
     "Say that an application node lives."},
    {"DELETE", "/nodes/{node}", ROUTE_COMMAND, COMMAND_NODE_REMOVE, "Remove an application node."},

    /* events */
    {"GET", "/events", ROUTE_STREAM, SPECIAL_EVENTS, "Follow what happens to transactions.", FOR(VIEWER)},

    /* the cluster */
    {"GET", "/cluster", ROUTE_LOCAL, SPECIAL_CLUSTER, "The cluster as this node sees it.", FOR_ANY(VIEWER)},
    {"POST", "/cluster/members", ROUTE_LEADER, SPECIAL_MEMBER_ADD, "Add a node as a non-voter."},
    {"POST", "/cluster/members/{id}/promote", ROUTE_LEADER, SPECIAL_MEMBER_PROMOTE,
     "Make a non-voter a voter."},
    {"POST", "/cluster/members/{id}/demote", ROUTE_LEADER, SPECIAL_MEMBER_DEMOTE,
     "Make a voter a non-voter."},
    {"POST", "/cluster/members/{id}/remove", ROUTE_LEADER, SPECIAL_MEMBER_REMOVE, "Remove a node."},
    {"POST", "/cluster/transfer", ROUTE_LEADER, SPECIAL_TRANSFER, "Hand leadership to another node."},
    {"POST", "/cluster/snapshot", ROUTE_LEADER, SPECIAL_SNAPSHOT, "Take a snapshot on the leader now."},
    {"GET", "/cluster/snapshot/{index}", ROUTE_LOCAL, SPECIAL_BACKUP,
     "Stream this node's snapshot of that index as a back-up file.", FOR_ALL(OPERATOR)},

    /* this node */
    {"GET", "/livez", ROUTE_PLAIN, SPECIAL_LIVEZ, "The process lives.", .root = true, EVERYBODY},
    {"GET", "/readyz", ROUTE_PLAIN, SPECIAL_READYZ, "A leader is known and this node is near it.",
     .root = true, EVERYBODY},
    {"GET", "/metrics", ROUTE_PLAIN, SPECIAL_METRICS, "Metrics as Prometheus text.", .root = true,
     FOR_ANY(VIEWER)},
    {"GET", "/api/actuator/health", ROUTE_PLAIN, SPECIAL_HEALTH, "Health in the shape of Spring's actuator.",
     .root = true, EVERYBODY},
    {"GET", "/api/actuator/metrics", ROUTE_PLAIN, SPECIAL_ACTUATOR_METRICS, "Metrics as Prometheus text.",
     .root = true, FOR_ANY(VIEWER)},
    {"GET", "/api/actuator/info", ROUTE_PLAIN, SPECIAL_INFO, "What runs here.", .root = true,
     FOR_ANY(VIEWER)},
    {"GET", "/openapi.json", ROUTE_PLAIN, SPECIAL_OPENAPI,
     "This interface as OpenAPI 3: exact, for generators of clients.", EVERYBODY},
    {"GET", "/api/openapi.json", ROUTE_PLAIN, SPECIAL_OPENAPI_FIRST,
     "This interface as OpenAPI 3, in the form of the first release.", .root = true, EVERYBODY},
    {"GET", "/api/openapi-dtm.json", ROUTE_PLAIN, SPECIAL_OPENAPI_DTM,
     "The paths for clients of DTM as OpenAPI 3.", .root = true, EVERYBODY},
};
const uint32_t routes_n = sizeof routes / sizeof routes[0];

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
static const struct field table_fields[] = {
    RESOURCE,
    {"table", FIELD_TEXT, FIELD_REQUIRED | FIELD_NAME, RESOURCE_TABLE_BYTES_MAX, NULL},
    WHO_AND_WHY,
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
        return resource_fields;
    case SPECIAL_AT_ENROL:
    case SPECIAL_AT_DROP:
        return table_fields;
    case SPECIAL_BACKUP:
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
