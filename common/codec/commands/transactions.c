/* The field tables of the rows in transactions.h. */
#include "common/codec/commands/transactions.h"

#include "common/codec/commands/fields.h"
#include "common/codec/commands/message_wait.h"
#include "common/codec/commands/outbox_row.h"
#include "common/codec/commands/reported_work.h"
#include "common/codec/commands/sender_key.h"
#include "common/codec/parameters.h"
#include "common/codec/values.h"

/* Members of a map of HTTP headers; what common servers accept by default is about 100. */
#define HEADERS_MAX 64
/* W3C traceparent has 55 characters; room for its next version. */
#define TRACEPARENT_BYTES_MAX 128
#define HEADERS(n, f) {.name = n, .kind = FIELD_TEXTS, .flags = FIELD_SECRET | (f), .max = HEADERS_MAX}
#define RESOURCE(f)                                                                                          \
    {.name = "resource",                                                                                     \
     .kind = FIELD_TEXT,                                                                                     \
     .flags = FIELD_NAME | FIELD_SCOPED | (f),                                                               \
     .max = FREEZE_RESOURCE_BYTES_MAX}
/* JSON, or from doors that carry other things a text that is sent as it is. */
#define BODY(n, f)                                                                                           \
    {.name = n, .kind = FIELD_JSON, .flags = FIELD_BODY | FIELD_SECRET | (f), .max = ASSENT_PAYLOAD_BYTES_MAX}
/* What an action or a try has returned. */
#define RESULT(m) {.name = "result", .kind = FIELD_JSON, .flags = FIELD_SECRET, .max = (m)}
#define RESULT_OPTION_FIELDS(at)                                                                             \
    [(at)] = BOOL("keepResult", 0),                                                                          \
    [(at) + 1] = {.name = "useResults", .kind = FIELD_LIST, .flags = FIELD_NAME, .max = RESULT_SOURCES_MAX}
/* A name of the command's namespace. */
#define SCOPED(n, f)                                                                                         \
    {.name = n, .kind = FIELD_TEXT, .flags = FIELD_NAME | FIELD_SCOPED | (f), .max = ASSENT_NAME_BYTES_MAX}
/* Which transactions are meant, from field number `at` on; `most` bytes of statuses. */
#define FILTER_FIELDS(at, most)                                                                              \
    [(at) + QUERY_TXN_LIST_STATUS] = {.name = "status",                                                      \
                                      .kind = FIELD_TEXT,                                                    \
                                      .flags = FIELD_SEVERAL,                                                \
                                      .max = (most),                                                         \
                                      .words = WORDS_STATUS},                                                \
            [(at) + QUERY_TXN_LIST_MODE] = WORD("mode", 0, WORDS_MODE),                                      \
            [(at) + QUERY_TXN_LIST_BUSINESS_TYPE] = NAME("businessType", 0),                                 \
            [(at) + QUERY_TXN_LIST_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),                               \
            [(at) + QUERY_TXN_LIST_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),                          \
            [(at) + QUERY_TXN_LIST_BUSINESS_KEY] = NAME("businessKey", 0),                                   \
            [(at) + QUERY_TXN_LIST_ORDER] = WORD("order", 0, "newest oldest"),                               \
            [(at) + QUERY_TXN_LIST_FROM_US] = UINT("fromUs", 0, 0),                                          \
            [(at) + QUERY_TXN_LIST_TO_US] = UINT("toUs", 0, 0),                                              \
            [(at) + QUERY_TXN_LIST_ERROR_TEXT] = TEXT("errorText", 0, TEXT_BYTES_MAX),                       \
            [(at) + QUERY_TXN_LIST_OLDER_THAN_MS] = UINT("olderThanMs", 0, TIME_MS_MAX),                     \
            [(at) + QUERY_TXN_LIST_FAILING] = BOOL("failing", 0),                                            \
            [(at) + QUERY_TXN_LIST_NEXT_AFTER_MS] = UINT("nextAfterMs", 0, TIME_MS_MAX),                     \
            [(at) + QUERY_TXN_LIST_OUTCOME] = WORD("outcome", FIELD_SEVERAL, WORDS_OUTCOME)
#define DECISION WORD("decision", 0, "commit rollback continue reviewed")
/* Retries of one branch, in place of its transaction's. */
#define BRANCH_OPTION_FIELDS(at)                                                                             \
    [(at) + BRANCH_OPTION_PROTOCOL] = WORD("protocol", 0, WORDS_PROTOCOL),                                   \
            [(at) + BRANCH_OPTION_RETRY_BASE_MS] = UINT("retryBaseMs", 0, TIME_MS_MAX),                      \
            [(at) + BRANCH_OPTION_RETRY_CAP_MS] = UINT("retryCapMs", 0, TIME_MS_MAX),                        \
            [(at) + BRANCH_OPTION_RETRY_FACTOR] = UINT("retryFactor", 0, RETRY_FACTOR_MAX),                  \
            [(at) + BRANCH_OPTION_RETRY_JITTER] = UINT("retryJitter", 0, RETRY_JITTER_MAX),                  \
            [(at) + BRANCH_OPTION_RETRY_LIMIT] = UINT("retryLimit", 0, UINT32_MAX - 1)
#define OPTION_FIELDS(at)                                                                                    \
    [(at) + OPTION_PARENT] = XID("parent", 0), [(at) + OPTION_HEADERS] = HEADERS("headers", 0),              \
            [(at) + OPTION_CALL_TIMEOUT_MS] = UINT("callTimeoutMs", 0, UINT32_MAX),                          \
            [(at) + OPTION_RETRY_FACTOR] = UINT("retryFactor", 0, RETRY_FACTOR_MAX),                         \
            [(at) + OPTION_RETRY_JITTER] = UINT("retryJitter", 0, RETRY_JITTER_MAX),                         \
            [(at) + OPTION_ORDER] = WORD("order", 0, WORDS_CALL_ORDER),                                      \
            [(at) + OPTION_PROTOCOL] = WORD("protocol", 0, WORDS_PROTOCOL),                                  \
            [(at) + OPTION_STYLE] = UINT("style", FIELD_INTERNAL, 1),                                        \
            [(at) + OPTION_KEEP] = BOOL("keep", FIELD_INTERNAL),                                             \
            [(at) + OPTION_HOLD] = BOOL("hold", FIELD_INTERNAL)
/* A URL that a branch of a registered database does without. */
#define SERVICE_URL(n, at)                                                                                   \
    {.name = n,                                                                                              \
     .kind = FIELD_TEXT,                                                                                     \
     .flags = REQ,                                                                                           \
     .max = ASSENT_URL_BYTES_MAX,                                                                            \
     .unless = TXN_BRANCH_RESOURCE - (at)}
static const struct field statement_fields[] = {
    [STATEMENT_SQL] = TEXT("sql", REQ, STATEMENT_BYTES_MAX),
    [STATEMENT_ANY] = BOOL("any", 0),
    END,
};
#define BRANCH_FIELDS(at)                                                                                    \
    [TXN_BRANCH_BRANCH - (at)] = NAME("branch", REQ),                                                        \
                         [TXN_BRANCH_CONFIRM_URL - (at)] = SERVICE_URL("confirmUrl", at),                    \
                         [TXN_BRANCH_CANCEL_URL - (at)] = SERVICE_URL("cancelUrl", at),                      \
                         [TXN_BRANCH_PAYLOAD - (at)] = BODY("payload", 0),                                   \
                         [TXN_BRANCH_HEADERS - (at)] = HEADERS("headers", 0),                                \
                         [TXN_BRANCH_TIMEOUT_MS - (at)] = UINT("timeoutMs", 0, UINT32_MAX),                  \
                         BRANCH_OPTION_FIELDS(TXN_BRANCH_OPTIONS - (at)),                                    \
                         [TXN_BRANCH_TRY_URL - (at)] = TEXT("tryUrl", 0, ASSENT_URL_BYTES_MAX),              \
                         [TXN_BRANCH_RESOURCE - (at)] = DATABASE(0),                                         \
                         [TXN_BRANCH_STATEMENTS - (at)] =                                                    \
                             OBJECTS("statements", 0, STATEMENTS_MAX, statement_fields),                     \
                         [TXN_BRANCH_LOCKS - (at)] = TEXT("locks", 0, LOCKS_BYTES_MAX),                      \
                         [TXN_BRANCH_FAIL_FAST - (at)] = BOOL("failFast", 0),                                \
                         RESULT_OPTION_FIELDS(TXN_BRANCH_KEEP_RESULT - (at)),                                \
                         [TXN_BRANCH_ISOLATION - (at)] = WORD("isolation", 0, WORDS_ISOLATION)
static const struct field branch_fields[] = {BRANCH_FIELDS(TXN_BRANCH_BRANCH), END};
static const struct field txn_branch_fields[] = {
    [TXN_BRANCH_XID] = XID("xid", REQ),
    BRANCH_FIELDS(0),
    END,
};
static const struct field txn_step_fields[] = {
    [TXN_STEP_XID] = XID("xid", REQ),
    [TXN_STEP_BRANCH] = NAME("branch", REQ),
    [TXN_STEP_INCARNATION] = TEXT("incarnation", 0, WORD_BYTES_MAX),
    [TXN_STEP_STEP] = NAME("step", 0),
    [TXN_STEP_CONFIRM_URL] = TEXT("confirmUrl", 0, ASSENT_URL_BYTES_MAX),
    [TXN_STEP_CANCEL_URL] = TEXT("cancelUrl", 0, ASSENT_URL_BYTES_MAX),
    [TXN_STEP_PAYLOAD] = BODY("payload", 0),
    [TXN_STEP_KEEP_RESULT] = BOOL("keepResult", 0),
    [TXN_STEP_SIGNING_KEY] = TEXT("signingKey", FIELD_BODY | FIELD_SECRET, STEP_KEY_BYTES_MAX),
    [TXN_STEP_TIMEOUT_MS] = UINT("timeoutMs", 0, UINT32_MAX),
    [TXN_STEP_TRANSACTION_TIMEOUT_MS] = UINT("transactionTimeoutMs", FIELD_VOLATILE, TXN_TIMEOUT_MS_MAX),
    [TXN_STEP_BUSINESS_TYPE] = NAME("businessType", 0),
    [TXN_STEP_BUSINESS_KEY] = NAME("businessKey", 0),
    [TXN_STEP_OWNER] = NAME("owner", 0),
    [TXN_STEP_TRACEPARENT] = TEXT("traceparent", FIELD_VOLATILE, TRACEPARENT_BYTES_MAX),
    [TXN_STEP_TRACESTATE] = TEXT("tracestate", FIELD_VOLATILE, TRACESTATE_BYTES_MAX),
    [TXN_STEP_APPLICATION] = NAME("application", FIELD_INTERNAL | FIELD_VOLATILE),
    [TXN_STEP_CALLER_BRANCH] = NAME("callerBranch", 0),
    [TXN_STEP_QUERY_URL] = TEXT("queryUrl", 0, ASSENT_URL_BYTES_MAX),
    [TXN_STEP_QUERY_SIGNING_KEY] = TEXT("querySigningKey", FIELD_BODY | FIELD_SECRET, STEP_KEY_BYTES_MAX),
    [TXN_STEP_QUERY_PAYLOAD] = BODY("queryPayload", 0),
    [TXN_STEP_CLAIMS] = TEXT("claims", SINCE(LEVEL_CARRIED_CLAIMS), STEP_CLAIMS_BYTES_MAX),
    END,
};
static const struct field txn_delegate_fields[] = {
    [TXN_DELEGATE_XID] = XID("xid", REQ),
    [TXN_DELEGATE_BRANCH] = NAME("branch", REQ),
    [TXN_DELEGATE_QUERY_URL] = TEXT("queryUrl", REQ, ASSENT_URL_BYTES_MAX),
    [TXN_DELEGATE_SIGNING_KEY] = TEXT("signingKey", REQ | FIELD_BODY | FIELD_SECRET, STEP_KEY_BYTES_MAX),
    [TXN_DELEGATE_PAYLOAD] = BODY("payload", 0),
    [TXN_DELEGATE_TIMEOUT_MS] = UINT("timeoutMs", 0, UINT32_MAX),
    [TXN_DELEGATE_INCARNATION] = TEXT("incarnation", 0, WORD_BYTES_MAX),
    [TXN_DELEGATE_HAND_OVER] = BOOL("handOver", SINCE(LEVEL_PROCESS_COMMITS)),
    END,
};
static const struct field txn_conclude_fields[] = {
    [TXN_CONCLUDE_XID] = XID("xid", REQ),
    [TXN_CONCLUDE_BRANCH] = NAME("branch", REQ),
    [TXN_CONCLUDE_COMMITTED] = BOOL("committed", REQ),
    END,
};
#define TRACESTATE  TEXT("tracestate", FIELD_VOLATILE, TRACESTATE_BYTES_MAX)
#define APPLICATION NAME("application", FIELD_INTERNAL | FIELD_VOLATILE)
/* A transaction without an xid gets one made of the cluster tag and its position in the log. */
#define HEAD_FIELDS(modes)                                                                                   \
    [TXN_BEGIN_XID] = XID("xid", 0), [TXN_BEGIN_MODE] = WORD("mode", 0, modes),                              \
    [TXN_BEGIN_BUSINESS_TYPE] = NAME("businessType", 0), [TXN_BEGIN_BUSINESS_KEY] = NAME("businessKey", 0),  \
    [TXN_BEGIN_TIMEOUT_MS] = UINT("timeoutMs", 0, TIME_MS_MAX),                                              \
    [TXN_BEGIN_RETRY_BASE_MS] = UINT("retryBaseMs", 0, TIME_MS_MAX),                                         \
    [TXN_BEGIN_RETRY_CAP_MS] = UINT("retryCapMs", 0, TIME_MS_MAX), [TXN_BEGIN_OWNER] = NAME("owner", 0),     \
    [TXN_BEGIN_TRACEPARENT] = TEXT("traceparent", FIELD_VOLATILE, TRACEPARENT_BYTES_MAX),                    \
    [TXN_BEGIN_CUSTOM_DATA] = JSON("customData", FIELD_SECRET)
static const struct field txn_begin_fields[] = {
    HEAD_FIELDS("TCC XA AT"),
    [TXN_BEGIN_BRANCHES] = OBJECTS("branches", 0, ASSENT_BRANCHES_MAX, branch_fields),
    OPTION_FIELDS(TXN_BEGIN_OPTIONS),
    [TXN_BEGIN_EXECUTE] = BOOL("execute", 0),
    [TRACESTATE_AT(TXN_BEGIN_OPTIONS)] = TRACESTATE,
    [TXN_BEGIN_SEATA] = BOOL("seata", FIELD_INTERNAL),
    [TXN_BEGIN_APPLICATION] = APPLICATION,
    END,
};
#define BASE64(n, m)   TEXT(n, FIELD_BASE64 | FIELD_BODY | FIELD_SECRET, m)
#define PAYLOAD_BASE64 BASE64("payloadBase64", (ASSENT_PAYLOAD_BYTES_MAX + UINT64_C(2)) / 3 * 4)
/* A step without a name is called by its number, "01" for the first. */
static const struct field saga_step_fields[] = {
    [SAGA_STEP_BRANCH] = NAME("branch", 0),
    [SAGA_STEP_ACTION_URL] = TEXT("actionUrl", 0, ASSENT_URL_BYTES_MAX),
    [SAGA_STEP_COMPENSATE_URL] = TEXT("compensateUrl", 0, ASSENT_URL_BYTES_MAX),
    [SAGA_STEP_PAYLOAD] = BODY("payload", 0),
    [SAGA_STEP_HEADERS] = HEADERS("headers", 0),
    [SAGA_STEP_TIMEOUT_MS] = UINT("timeoutMs", 0, UINT32_MAX),
    [SAGA_STEP_AFTER] = {.name = "after", .kind = FIELD_LIST, .max = ASSENT_BRANCHES_MAX},
    BRANCH_OPTION_FIELDS(SAGA_STEP_OPTIONS),
    [SAGA_STEP_ACKNOWLEDGE_MS] = UINT("acknowledgeMs", 0, TIME_MS_MAX),
    RESULT_OPTION_FIELDS(SAGA_STEP_KEEP_RESULT),
    [SAGA_STEP_PAYLOAD_BASE64] = PAYLOAD_BASE64,
    [SAGA_STEP_KEY_BASE64] = BASE64("keyBase64", MESSAGE_KEY_BASE64_BYTES_MAX),
    [SAGA_STEP_TOMBSTONE] = BOOL("tombstone", 0),
    END,
};
#define SENDER_KEY TEXT("signingKey", FIELD_BODY | FIELD_SECRET | FIELD_VOLATILE, STEP_KEY_BYTES_MAX)
static const struct field saga_submit_fields[] = {
    HEAD_FIELDS("SAGA"),
    [SAGA_SUBMIT_STEPS] = OBJECTS("steps", FIELD_WANTED, ASSENT_BRANCHES_MAX, saga_step_fields),
    [SAGA_SUBMIT_CONCURRENT] = BOOL("concurrent", 0),
    [SAGA_SUBMIT_ON_FAILURE] = WORD("onFailure", 0, WORDS_ON_FAILURE),
    [SAGA_SUBMIT_RETRY_LIMIT] = UINT("retryLimit", 0, UINT32_MAX - 1),
    OPTION_FIELDS(SAGA_SUBMIT_OPTIONS),
    [TRACESTATE_AT(SAGA_SUBMIT_OPTIONS)] = TRACESTATE,
    [SAGA_SUBMIT_APPLICATION] = APPLICATION,
    [SAGA_SUBMIT_OF_ROW] = NAME("ofRow", FIELD_INTERNAL),
    [SAGA_SUBMIT_OF_ROW + OF_ROW_CREATED_US] = UINT("rowCreatedUs", FIELD_INTERNAL, INT64_MAX),
    [SAGA_SUBMIT_OF_ROW + OF_ROW_MAY_HAVE_RUN] = BOOL("rowMayHaveRun", FIELD_INTERNAL),
    [SAGA_SUBMIT_SIGNING_KEY] = SENDER_KEY,
    END,
};
#define MESSAGE_FIELDS(steps)                                                                                \
    HEAD_FIELDS("MESSAGE"),                                                                                  \
        [MESSAGE_STEPS] = OBJECTS("steps", steps, ASSENT_BRANCHES_MAX, saga_step_fields),                    \
        [MESSAGE_CONCURRENT] = BOOL("concurrent", 0),                                                        \
        [MESSAGE_QUERY_URL] = TEXT("queryUrl", 0, ASSENT_URL_BYTES_MAX),                                     \
        [MESSAGE_DELAY_MS] = UINT("delayMs", 0, TIME_MS_MAX), OPTION_FIELDS(MESSAGE_OPTIONS),                \
        [TRACESTATE_AT(MESSAGE_OPTIONS)] = TRACESTATE, [MESSAGE_ORDERING_KEY] = NAME("orderingKey", 0)
static const struct field message_prepare_fields[] = {
    MESSAGE_FIELDS(FIELD_WANTED),
    /* The database and the parent only repeat a stored message: see LEVEL_NO_PREPARED_OUTBOX. */
    [MESSAGE_RESOURCE] = DATABASE(0),
    [MESSAGE_DATABASE_IDENTITY] = NAME("databaseIdentity", 0),
    [MESSAGE_DATABASE_LOCATION] = NAME("databaseLocation", 0),
    [MESSAGE_APPLICATION] = APPLICATION,
    [MESSAGE_WAIT_FOR] = XID("waitFor", 0),
    [MESSAGE_WAIT_FOR_BRANCH] = NAME("waitForBranch", 0),
    [MESSAGE_PREPARE_SIGNING_KEY] = SENDER_KEY,
    END,
};
/* Without steps it is one that was prepared. */
static const struct field message_submit_fields[] = {
    MESSAGE_FIELDS(0),
    [MESSAGE_OF_ROW] = NAME("ofRow", FIELD_INTERNAL),
    [MESSAGE_AFTER] = XID("after", FIELD_INTERNAL),
    [MESSAGE_DATABASE_LOCATION] = BOOL("unused", FIELD_INTERNAL),
    [MESSAGE_APPLICATION] = APPLICATION,
    [MESSAGE_SUBMIT_SIGNING_KEY] = SENDER_KEY,
    [MESSAGE_SUBMIT_ROW_CREATED_US] =
        UINT("rowCreatedUs", FIELD_INTERNAL | SINCE(LEVEL_EXACT_REPETITIONS), INT64_MAX),
    END,
};
static const struct field outbox_register_fields[] = {
    [OUTBOX_REGISTER_RESOURCE] = DATABASE(REQ),
    [OUTBOX_REGISTER_IDENTITY] = TEXT("identity", 0, ASSENT_NAME_BYTES_MAX),
    [OUTBOX_REGISTER_RENEW] = BOOL("renew", 0),
    END,
};
static const struct field message_discard_fields[] = {
    [MESSAGE_DISCARD_KEY] = UINT("key", REQ, INT64_MAX),
    [MESSAGE_DISCARD_STEP] = UINT("step", REQ, INT64_MAX),
    END,
};
static const struct field message_requeue_fields[] = {[MESSAGE_REQUEUE_XID] = XID("xid", REQ), END};
static const struct field message_cancel_fields[] = {
    [MESSAGE_CANCEL_XID] = XID("xid", REQ),
    [MESSAGE_CANCEL_REASON] = TEXT("reason", 0, TEXT_BYTES_MAX),
    END,
};
static const struct field workflow_prepare_fields[] = {
    HEAD_FIELDS("WORKFLOW"),
    [WORKFLOW_PREPARE_NAME] = NAME("name", 0),
    [WORKFLOW_PREPARE_CALLBACK_URL] = TEXT("callbackUrl", 0, ASSENT_URL_BYTES_MAX),
    [WORKFLOW_PREPARE_DATA] = BODY("data", 0),
    OPTION_FIELDS(WORKFLOW_PREPARE_OPTIONS),
    [TRACESTATE_AT(WORKFLOW_PREPARE_OPTIONS)] = TRACESTATE,
    [WORKFLOW_PREPARE_APPLICATION] = APPLICATION,
    END,
};
static const struct field workflow_step_fields[] = {
    [WORKFLOW_STEP_XID] = XID("xid", REQ),
    [WORKFLOW_STEP_BRANCH] = NAME("branch", REQ),
    [WORKFLOW_STEP_OP] = TEXT("op", REQ, WORD_BYTES_MAX),
    [WORKFLOW_STEP_STATUS] = WORD("status", REQ, "SUCCEEDED FAILED"),
    [WORKFLOW_STEP_DATA] = BODY("data", 0),
    END,
};
static const struct field workflow_end_fields[] = {
    [WORKFLOW_END_XID] = XID("xid", REQ),
    [WORKFLOW_END_STATUS] = WORD("status", REQ, "SUCCEEDED FAILED COMMITTED ROLLED_BACK"),
    [WORKFLOW_END_REASON] = TEXT("reason", 0, TEXT_BYTES_MAX),
    [WORKFLOW_END_RESULT] = BODY("result", 0),
    [WORKFLOW_END_KEEP] = BOOL("keep", FIELD_INTERNAL),
    END,
};
static const struct field branch_acknowledge_fields[] = {
    [ACKNOWLEDGE_XID] = XID("xid", REQ),
    [ACKNOWLEDGE_BRANCH] = NAME("branch", REQ),
    [ACKNOWLEDGE_OUTCOME] = WORD("outcome", REQ, "success failure error"),
    [ACKNOWLEDGE_ERROR] = TEXT("error", 0, CALL_ERROR_BYTES_MAX),
    [ACKNOWLEDGE_RESULT] = RESULT(RESULT_BYTES_MAX),
    [ACKNOWLEDGE_OP] = WORD("op", 0, "action compensate"),
    [ACKNOWLEDGE_INCARNATION] = TEXT("incarnation", 0, WORD_BYTES_MAX),
    [ACKNOWLEDGE_TOKEN] = UINT("token", 0, 0),
    END,
};
static const struct field evidence_fields[] = {
    [EVIDENCE_XID] = TEXT("xid", REQ, ASSENT_XID_BYTES_MAX),
    [EVIDENCE_FOUND] = UINT("found", REQ, UINT32_MAX),
    [EVIDENCE_DETAIL] = TEXT("detail", 0, EVIDENCE_DETAIL_BYTES_MAX),
    END,
};
#define OVERRIDE  BOOL("override", 0)
#define EVIDENCE  OBJECTS("evidence", FIELD_INTERNAL | FIELD_VOLATILE, ASSENT_PAGE_ROWS_MAX, evidence_fields)
#define PREVIEWED TEXT("state", 0, WORD_BYTES_MAX)
static const struct field txn_act_fields[] = {
    [TXN_ACT_XID] = XID("xid", REQ),
    [TXN_ACT_ACT] = WORD("act", REQ, "retry skip force pause resume back settle"),
    [TXN_ACT_BY] = NAME("by", REQ),
    [TXN_ACT_REASON] = TEXT("reason", REQ, TEXT_BYTES_MAX),
    [TXN_ACT_BRANCH] = NAME("branch", 0),
    [TXN_ACT_DECISION] = DECISION,
    [TXN_ACT_OVERRIDE] = OVERRIDE,
    [TXN_ACT_EVIDENCE] = EVIDENCE,
    [TXN_ACT_STATE] = PREVIEWED,
    END,
};
static const struct field txn_resolve_fields[] = {
    [TXN_RESOLVE_PREPARED_ID] = TEXT("preparedId", FIELD_NAME, 256),
    [TXN_RESOLVE_XID] = XID("xid", 0),
    [TXN_RESOLVE_BRANCH] = NAME("branch", 0),
    [TXN_RESOLVE_PREDATES_RESTORE] = BOOL("predatesRestore", 0),
    END,
};
static const struct field imported_fields[] = {
    [IMPORTED_XID] = TEXT("xid", FIELD_NAME | REQ, ASSENT_XID_BYTES_MAX),
    [IMPORTED_MODE] = WORD("mode", REQ, "SAGA TCC XA MESSAGE WORKFLOW"),
    [IMPORTED_STATUS] = WORD("status", REQ, "COMMITTED ROLLED_BACK"),
    [IMPORTED_REASON] = TEXT("reason", 0, TEXT_BYTES_MAX),
    [IMPORTED_RESULT] = TEXT("result", FIELD_BODY | FIELD_SECRET, ASSENT_PAYLOAD_BYTES_MAX),
    END,
};
static const struct field txn_import_fields[] = {
    [TXN_IMPORT_SOURCE] = NAME("source", REQ),
    [TXN_IMPORT_TRANSACTIONS] = OBJECTS("outcomes", REQ, TXN_IMPORT_ROWS_MAX, imported_fields),
    WHO_AND_WHY(TXN_IMPORT_BY),
    END,
};
static const struct field txn_correct_fields[] = {
    [TXN_CORRECT_XID] = XID("xid", REQ),
    [TXN_CORRECT_BY] = NAME("by", REQ),
    [TXN_CORRECT_REASON] = TEXT("reason", REQ, TEXT_BYTES_MAX),
    [TXN_CORRECT_BRANCH] = NAME("branch", REQ),
    [TXN_CORRECT_URL] = TEXT("url", 0, ASSENT_URL_BYTES_MAX),
    [TXN_CORRECT_PAYLOAD] = BODY("payload", 0),
    [TXN_CORRECT_PAYLOAD_BASE64] = PAYLOAD_BASE64,
    [TXN_CORRECT_STATE] = PREVIEWED,
    END,
};
static const struct field previewed_fields[] = {
    [PREVIEWED_XID] = TEXT("xid", FIELD_NAME | REQ, ASSENT_XID_BYTES_MAX),
    [PREVIEWED_CREATED_US] = UINT("createdUs", REQ, 0),
    [PREVIEWED_STATUS] = WORD("status", 0, WORDS_STATUS),
    [PREVIEWED_STATE] = PREVIEWED,
    END,
};
static const struct field txn_act_many_fields[] = {
    [TXN_ACT_MANY_ACT] = WORD("act", REQ, "retry force pause resume back settle"),
    [TXN_ACT_MANY_BY] = NAME("by", REQ),
    [TXN_ACT_MANY_REASON] = TEXT("reason", REQ, TEXT_BYTES_MAX),
    FILTER_FIELDS(TXN_ACT_MANY_FILTER, WORD_BYTES_MAX), /* nodes of older versions take no more */
    [TXN_ACT_MANY_DECISION] = DECISION,
    [TXN_ACT_MANY_OVERRIDE] = OVERRIDE,
    [TXN_ACT_MANY_EVIDENCE] = EVIDENCE,
    [TXN_ACT_MANY_ONLY] = OBJECTS("only", 0, ASSENT_PAGE_ROWS_MAX, previewed_fields),
    END,
};
static const struct field topic_subscribe_fields[] = {
    [TOPIC_TOPIC] = SCOPED("topic", REQ),
    [TOPIC_URL] = TEXT("url", REQ, ASSENT_URL_BYTES_MAX),
    [TOPIC_REMARK] = TEXT("remark", 0, TEXT_BYTES_MAX),
    WHO_AND_WHY(TOPIC_SUBSCRIBE_BY),
    END,
};
static const struct field topic_unsubscribe_fields[] = {
    [TOPIC_TOPIC] = SCOPED("topic", REQ),
    [TOPIC_URL] = TEXT("url", REQ, ASSENT_URL_BYTES_MAX),
    WHO_AND_WHY(TOPIC_UNSUBSCRIBE_BY),
    END,
};
static const struct field topic_remove_fields[] = {
    [TOPIC_TOPIC] = SCOPED("topic", REQ),
    WHO_AND_WHY(TOPIC_REMOVE_BY),
    END,
};
static const struct field parameter_fields[] = {
    [PARAMETER_NAME] = NAME("name", REQ),
    [PARAMETER_TYPE] = WORD("type", REQ, PARAMETER_TYPES),
    [PARAMETER_MINIMUM] = {.name = "minimum", .kind = FIELD_JSON, .max = PARAMETER_BOUND_BYTES_MAX},
    [PARAMETER_MAXIMUM] = {.name = "maximum", .kind = FIELD_JSON, .max = PARAMETER_BOUND_BYTES_MAX},
    [PARAMETER_SCALE] = UINT("scale", 0, UINT32_MAX),
    [PARAMETER_MIN_LENGTH] = UINT("minLength", 0, UINT32_MAX),
    [PARAMETER_MAX_LENGTH] = UINT("maxLength", 0, UINT32_MAX),
    [PARAMETER_OPTIONAL] = BOOL("optional", 0),
    END,
};
static const struct field business_put_fields[] = {
    [BUSINESS_PUT_TYPE] = SCOPED("businessType", REQ),
    [BUSINESS_PUT_MODE] = WORD("mode", REQ, "TCC XA AT SAGA MESSAGE"),
    [BUSINESS_PUT_DESCRIPTION] = TEXT("description", 0, TEXT_BYTES_MAX),
    [BUSINESS_PUT_TIMEOUT_MS] = UINT("timeoutMs", 0, TIME_MS_MAX),
    [BUSINESS_PUT_RETRY_BASE_MS] = UINT("retryBaseMs", 0, TIME_MS_MAX),
    [BUSINESS_PUT_RETRY_CAP_MS] = UINT("retryCapMs", 0, TIME_MS_MAX),
    [BUSINESS_PUT_RETRY_FACTOR] = UINT("retryFactor", 0, RETRY_FACTOR_MAX),
    [BUSINESS_PUT_RETRY_JITTER] = UINT("retryJitter", 0, RETRY_JITTER_MAX),
    [BUSINESS_PUT_HEADERS] = HEADERS("headers", 0),
    [BUSINESS_PUT_CALL_TIMEOUT_MS] = UINT("callTimeoutMs", 0, UINT32_MAX),
    [BUSINESS_PUT_PROTOCOL] = WORD("protocol", 0, WORDS_PROTOCOL),
    [BUSINESS_PUT_ORDER] = WORD("order", 0, WORDS_CALL_ORDER),
    [BUSINESS_PUT_BRANCHES] = OBJECTS("branches", 0, ASSENT_BRANCHES_MAX, branch_fields),
    [BUSINESS_PUT_STEPS] = OBJECTS("steps", 0, ASSENT_BRANCHES_MAX, saga_step_fields),
    [BUSINESS_PUT_CONCURRENT] = BOOL("concurrent", 0),
    [BUSINESS_PUT_ON_FAILURE] = WORD("onFailure", 0, WORDS_ON_FAILURE),
    [BUSINESS_PUT_RETRY_LIMIT] = UINT("retryLimit", 0, UINT32_MAX - 1),
    [BUSINESS_PUT_DELAY_MS] = UINT("delayMs", 0, TIME_MS_MAX),
    WHO_AND_WHY(BUSINESS_PUT_BY),
    [BUSINESS_PUT_PARAMETERS] = OBJECTS("parameters", 0, PARAMETERS_MAX, parameter_fields),
    END,
};
static const struct field business_remove_fields[] = {
    [BUSINESS_REMOVE_TYPE] = SCOPED("businessType", REQ),
    WHO_AND_WHY(BUSINESS_REMOVE_BY),
    END,
};
static const struct field business_execute_fields[] = {
    [BUSINESS_EXECUTE_TYPE] = SCOPED("businessType", REQ),
    [BUSINESS_EXECUTE_MODE] = WORD("mode", 0, "TCC XA AT SAGA MESSAGE"),
    [BUSINESS_EXECUTE_XID] = XID("xid", 0),
    [BUSINESS_EXECUTE_KEY] = NAME("businessKey", 0),
    [BUSINESS_EXECUTE_DATA] = BODY("businessData", 0),
    [BUSINESS_EXECUTE_TIMEOUT_MS] = UINT("timeoutMs", 0, TIME_MS_MAX),
    [BUSINESS_EXECUTE_OWNER] = NAME("owner", 0),
    [BUSINESS_EXECUTE_TRACEPARENT] = TEXT("traceparent", FIELD_VOLATILE, TRACEPARENT_BYTES_MAX),
    [BUSINESS_EXECUTE_CUSTOM_DATA] = JSON("customData", FIELD_SECRET),
    [BUSINESS_EXECUTE_PARENT] = XID("parent", 0),
    [BUSINESS_EXECUTE_TRACESTATE] = TRACESTATE,
    [BUSINESS_EXECUTE_CHECKED] = UINT("checked", FIELD_INTERNAL | FIELD_VOLATILE, 0),
    [BUSINESS_EXECUTE_VIOLATION] =
        TEXT("violation", FIELD_INTERNAL | FIELD_VOLATILE, BUSINESS_VIOLATION_BYTES_MAX),
    [BUSINESS_EXECUTE_APPLICATION] = APPLICATION,
    END,
};
static const struct field txn_resume_fields[] = {
    [TXN_RESUME_XID] = XID("xid", REQ),
    [TXN_RESUME_MOVE] = WORD("move", FIELD_WANTED, "retry skip back"),
    [TXN_RESUME_BY] = NAME("by", REQ),
    [TXN_RESUME_REASON] = TEXT("reason", REQ, TEXT_BYTES_MAX),
    [TXN_RESUME_BRANCH] = NAME("branch", 0),
    [TXN_RESUME_OVERRIDE] = OVERRIDE,
    [TXN_RESUME_EVIDENCE] = EVIDENCE,
    END,
};
static const struct field txn_commit_fields[] = {
    [TXN_COMMIT_XID] = XID("xid", REQ),
    [TXN_COMMIT_KEEP] = BOOL("keep", FIELD_INTERNAL),
    [TXN_COMMIT_HEADERS] = HEADERS("headers", FIELD_INTERNAL),
    [TXN_COMMIT_CALL_TIMEOUT_MS] = UINT("callTimeoutMs", FIELD_INTERNAL, UINT32_MAX),
    [TXN_COMMIT_RETRY_BASE_MS] = UINT("retryBaseMs", FIELD_INTERNAL, TIME_MS_MAX),
    [TXN_COMMIT_FINISH_MS] = UINT("finishMs", 0, FINISH_MS_MAX),
    [TXN_COMMIT_OVER] = BOOL("over", FIELD_INTERNAL),
    [TXN_COMMIT_PREPARED] = BOOL("prepared", 0),
    END,
};
static const struct field archived_outcome_fields[] = {
    [ARCHIVED_OUTCOME_NAMESPACE] = TEXT("namespace", 0, NAMESPACE_BYTES_MAX),
    [ARCHIVED_OUTCOME_XID] = TEXT("xid", 0, ASSENT_XID_BYTES_MAX),
    [ARCHIVED_OUTCOME_PLACE] = UINT("place", 0, 0),
    [ARCHIVED_OUTCOME_HEURISTIC] = BOOL("heuristic", 0),
    [ARCHIVED_OUTCOME_ERROR] = TEXT("error", 0, CALL_ERROR_BYTES_MAX),
    END,
};
static const struct field txn_archived_ends_fields[] = {
    [TXN_ARCHIVED_ENDS_COMMITTED] = {.name = "committed",
                                     .kind = FIELD_LIST,
                                     .flags = FIELD_NAME,
                                     .max = ASSENT_PAGE_ROWS_MAX},
    [TXN_ARCHIVED_ENDS_ROLLED_BACK] = {.name = "rolledBack",
                                       .kind = FIELD_LIST,
                                       .flags = FIELD_NAME,
                                       .max = ASSENT_PAGE_ROWS_MAX},
    [TXN_ARCHIVED_ENDS_OUTCOMES] = OBJECTS("outcomes", 0, ASSENT_PAGE_ROWS_MAX, archived_outcome_fields),
    END,
};
static const struct field txn_finished_fields[] = {
    [TXN_FINISHED_XID] = XID("xid", REQ),
    [TXN_FINISHED_BRANCH] = NAME("branch", 0),
    [TXN_FINISHED_OUTCOME] = WORD("outcome", 0, "HEURISTIC UNVERIFIED"),
    [TXN_FINISHED_ERROR] = TEXT("error", 0, CALL_ERROR_BYTES_MAX),
    END,
};
static const struct field branch_change_fields[] = {
    [BRANCH_CHANGE_XID] = XID("xid", REQ),
    [BRANCH_CHANGE_BRANCH] = NAME("branch", REQ),
    [BRANCH_CHANGE_PAYLOAD] = BODY("payload", 0),
    [BRANCH_CHANGE_OVER] = BOOL("over", 0),
    [BRANCH_CHANGE_RESULT] = RESULT(RESULT_BYTES_MAX),
    END,
};
static const struct field txn_rollback_fields[] = {
    [TXN_ROLLBACK_XID] = XID("xid", REQ),
    [TXN_ROLLBACK_REASON] = TEXT("reason", 0, TEXT_BYTES_MAX),
    [TXN_ROLLBACK_KEEP] = BOOL("keep", FIELD_INTERNAL),
    [TXN_ROLLBACK_OVER] = BOOL("over", FIELD_INTERNAL),
    [TXN_ROLLBACK_OUTCOME] = WORD("outcome", 0, "HEURISTIC UNVERIFIED"),
    [TXN_ROLLBACK_CALLER_BRANCH] = NAME("callerBranch", 0),
    [TXN_ROLLBACK_FAILED_BRANCH] = NAME("failedBranch", 0),
    [TXN_ROLLBACK_FAILURE] = TEXT("failure", 0, ASSENT_PAYLOAD_BYTES_MAX),
    END,
};
static const struct field branch_report_fields[] = {
    [BRANCH_REPORT_XID] = XID("xid", REQ),
    [BRANCH_REPORT_BRANCH] = NAME("branch", REQ),
    [BRANCH_REPORT_OP] = UINT("op", REQ, UINT8_MAX),
    [BRANCH_REPORT_ATTEMPT] = UINT("attempt", REQ, UINT32_MAX),
    [BRANCH_REPORT_SUCCESS] = BOOL("success", REQ),
    [BRANCH_REPORT_ERROR] = TEXT("error", 0, CALL_ERROR_BYTES_MAX),
    [BRANCH_REPORT_OUTCOME] = UINT("outcome", 0, 4),
    [BRANCH_REPORT_RETRY_AFTER_MS] = UINT("retryAfterMs", 0, RETRY_AFTER_MS_MAX),
    [BRANCH_REPORT_TURN] = UINT("turn", 0, 2),
    [BRANCH_REPORT_CERTAINTY] = UINT("certainty", 0, 2),
    [BRANCH_REPORT_RESULT_KIND] = UINT("resultKind", 0, 5),
    [BRANCH_REPORT_RESULT] = RESULT(2 * RESULT_BYTES_MAX), /* sealed it is longer */
    [BRANCH_REPORT_WORK] = UINT("work", 0, REPORTED_WORK_NONE),
    END,
};
static const struct field branch_reports_fields[] = {
    [BRANCH_REPORTS_REPORTS] = OBJECTS("reports", REQ, BRANCH_REPORTS_MAX, branch_report_fields),
    END,
};
static const struct field freeze_fields[] = {
    [FREEZE_XID] = XID("xid", REQ),
    [FREEZE_RESOURCE] = RESOURCE(REQ),
    [FREEZE_MODE] = WORD("mode", 0, WORDS_FREEZE_MODE),
    [FREEZE_WAIT_MS] = UINT("waitMs", 0, TIME_MS_MAX),
    END,
};
static const struct field unfreeze_fields[] = {
    [UNFREEZE_XID] = XID("xid", REQ),
    [UNFREEZE_RESOURCE] = RESOURCE(REQ),
    WHO_AND_WHY(UNFREEZE_BY),
    END,
};
static const struct field query_txn_status_fields[] = {[QUERY_TXN_STATUS_XID] = XID("xid", REQ),
                                                       [QUERY_TXN_STATUS_ARCHIVE] = BOOL("archive", 0),
                                                       [QUERY_TXN_STATUS_WAIT_MS] =
                                                           UINT("waitMs", 0, FREEZE_WAIT_MS_MAX),
                                                       END};
static const struct field query_txn_fields[] = {
    [QUERY_TXN_XID] = XID("xid", REQ), [QUERY_TXN_ARCHIVE] = BOOL("archive", 0), END};
static const struct field query_txn_tree_fields[] = {
    [QUERY_TXN_XID] = XID("xid", REQ), [QUERY_TXN_ARCHIVE] = BOOL("archive", 0), END};
static const struct field query_txn_list_fields[] = {
    FILTER_FIELDS(0, 128),
    [QUERY_TXN_LIST_RESOURCE] = DATABASE(0),
    [QUERY_TXN_LIST_ARCHIVE] = BOOL("archive", 0),
    [QUERY_TXN_LIST_PREFIX] = NAME("prefix", 0),
    [QUERY_TXN_LIST_OWNER] = NAME("owner", 0),
    [QUERY_TXN_LIST_WAITING_FOR] = WORD("waitingFor", 0, WORDS_WAITING_FOR),
    [QUERY_TXN_LIST_STEP] = NAME("step", 0),
    [QUERY_TXN_LIST_OVERDUE_MS] = UINT("overdueMs", 0, TIME_MS_MAX),
    [QUERY_TXN_LIST_TEXT] = TEXT("text", 0, TEXT_BYTES_MAX),
    [QUERY_TXN_LIST_KIND] = WORD("kind", 0, WORDS_KIND),
    [QUERY_TXN_LIST_PROCESS] = NAME("process", 0),
    [QUERY_TXN_LIST_SIGNAL] = NAME("signal", 0),
    END};
static const struct field query_txn_actions_fields[] = {
    [QUERY_TXN_ACTIONS_XID] = XID("xid", REQ),
    [QUERY_TXN_ACTIONS_ACTION] = WORD("action", 0, WORDS_ACTION),
    [QUERY_TXN_ACTIONS_BRANCH] = NAME("branch", 0),
    [QUERY_TXN_ACTIONS_OVERRIDE] = BOOL("override", 0),
    END,
};
static const struct field query_txn_actions_many_fields[] = {
    [QUERY_TXN_ACTIONS_MANY_XIDS] = {.name = "xids",
                                     .kind = FIELD_LIST,
                                     .flags = REQ | FIELD_NAME,
                                     .max = ASSENT_PAGE_ROWS_MAX},
    [QUERY_TXN_ACTIONS_MANY_REPORT] = BOOL("report", 0),
    END,
};
static const struct field query_txn_counts_fields[] = {[QUERY_TXN_COUNTS_ALL] = BOOL("all", 0), END};
static const struct field query_namespaces_fields[] = {
    [QUERY_NAMESPACES_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_NAMESPACES_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_ordering_keys_fields[] = {
    [QUERY_ORDERING_KEYS_KEY] = NAME("orderingKey", 0),
    [QUERY_ORDERING_KEYS_BLOCKED] = BOOL("blocked", 0),
    [QUERY_ORDERING_KEYS_AFTER] = NAME("after", 0),
    [QUERY_ORDERING_KEYS_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_topics_fields[] = {
    [QUERY_TOPICS_TOPIC] = SCOPED("topic", 0),
    [QUERY_TOPICS_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_TOPICS_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_freeze_fields[] = {
    [QUERY_FREEZE_XID] = XID("xid", REQ),
    [QUERY_FREEZE_RESOURCE_NAME] = RESOURCE(REQ),
    [QUERY_FREEZE_WAIT_MS] = UINT("waitMs", 0, FREEZE_WAIT_MS_MAX),
    END,
};
static const struct field query_freeze_resource_fields[] = {
    [QUERY_FREEZE_RESOURCE_RESOURCE] = RESOURCE(REQ),
    END,
};
static const struct field query_freeze_txn_fields[] = {
    [QUERY_FREEZE_TXN_XID] = XID("xid", REQ),
    [QUERY_FREEZE_TXN_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_FREEZE_TXN_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_freeze_list_fields[] = {
    [QUERY_FREEZE_LIST_PREFIX] = TEXT("prefix", 0, FREEZE_RESOURCE_BYTES_MAX),
    [QUERY_FREEZE_LIST_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_FREEZE_LIST_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_locks_fields[] = {
    [QUERY_LOCKS_XID] = XID("xid", 0),
    [QUERY_LOCKS_URL] = TEXT("url", REQ, ASSENT_URL_BYTES_MAX),
    [QUERY_LOCKS_LOCKS] = TEXT("locks", REQ, LOCKS_BYTES_MAX),
    END,
};
static const struct field query_business_fields[] = {
    [QUERY_BUSINESS_TYPE] = SCOPED("businessType", 0),
    [QUERY_BUSINESS_AFTER] = TEXT("after", 0, AFTER_BYTES_MAX),
    [QUERY_BUSINESS_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};
static const struct field query_statistics_fields[] = {
    [QUERY_STATISTICS_TYPE] = NAME("businessType", 0),
    [QUERY_STATISTICS_MODE] = WORD("mode", 0, WORDS_MODE),
    END,
};
static const struct field query_namespace_fields[] = {END};

#include "common/codec/commands/process_fields.h"

uint32_t command_find_application(uint32_t type)
{
    static const uint8_t positions[COMMAND_NR] = {
        [COMMAND_TXN_BEGIN] = TXN_BEGIN_APPLICATION,
        [COMMAND_TXN_STEP] = TXN_STEP_APPLICATION,
        [COMMAND_SAGA_SUBMIT] = SAGA_SUBMIT_APPLICATION,
        [COMMAND_MESSAGE_PREPARE] = MESSAGE_APPLICATION,
        [COMMAND_MESSAGE_SUBMIT] = MESSAGE_APPLICATION,
        [COMMAND_WORKFLOW_PREPARE] = WORKFLOW_PREPARE_APPLICATION,
        [COMMAND_BUSINESS_EXECUTE] = BUSINESS_EXECUTE_APPLICATION,
        [COMMAND_PROCESS_START] = PROCESS_START_APPLICATION,
    };
    return type < COMMAND_NR ? positions[type] : 0;
}

TRANSACTION_COMMANDS(DEFINE_COMMAND_SCHEMA)
TRANSACTION_QUERIES(DEFINE_QUERY_SCHEMA)
