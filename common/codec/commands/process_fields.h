/* The field tables of processes.  Only transactions.c includes it, after its own macros. */
#ifndef COMMON_CODEC_COMMANDS_PROCESS_FIELDS_H
#define COMMON_CODEC_COMMANDS_PROCESS_FIELDS_H

#include "common/codec/commands/process.h"

/* Apply checks the size of a value, because encryption changes it. */
#define VALUE(n) JSON(n, FIELD_SECRET | FIELD_OPAQUE)
/* An application's message, of which apply stores the beginning. */
#define MESSAGE(n, f) TEXT(n, f, ASSENT_PAYLOAD_BYTES_MAX)
#define OBJECT(n, t)  OBJECTS(n, FIELD_SINGLE, 1, t)
#define SIGNING_KEY   TEXT("signingKey", REQ | FIELD_BODY | FIELD_SECRET, STEP_KEY_BYTES_MAX)
#define HARMLESS      BOOL("harmless", SINCE(LEVEL_FORWARD_PROCESSES))
#define ATTEMPT       UINT("attempt", SINCE(LEVEL_FORWARD_PROCESSES), UINT32_MAX)
#define LABEL(n)      TEXT(n, FIELD_VOLATILE | SINCE(LEVEL_PROCESS_STORIES), ASSENT_NAME_BYTES_MAX)
/* A process may wait longer than a transaction, and until the end of the year 9999. */
#define WAIT_MS_MAX  (100 * TIME_MS_MAX)
#define UNTIL_MS_MAX UINT64_C(253402300799999)

static const struct field declared_signal_fields[] = {
    [PROCESS_DECLARED_NAME] = NAME("name", REQ),
    [PROCESS_DECLARED_HAS_UNDO] = BOOL("hasUndo", 0),
    [PROCESS_DECLARED_HARMLESS] = HARMLESS,
    [PROCESS_DECLARED_UNDO_NAME] = LABEL("undoName"),
    [PROCESS_DECLARED_TYPE] = LABEL("type"),
    [PROCESS_DECLARED_SHAPE] = WORD("shape", FIELD_VOLATILE | SINCE(LEVEL_PROCESS_STORIES), WORDS_SHAPE),
    END,
};
static const struct field process_start_fields[] = {
    [PROCESS_START_XID] = {.name = "xid",
                           .kind = FIELD_TEXT,
                           .flags = FIELD_NAME | FIELD_SCOPED | REQ,
                           .max = PROCESS_ID_BYTES_MAX},
    [PROCESS_START_NAME] = NAME("name", REQ),
    [PROCESS_START_BUSINESS_TYPE] = NAME("businessType", 0),
    [PROCESS_START_BUSINESS_KEY] = NAME("businessKey", 0),
    [PROCESS_START_VERSION] = UINT("version", 0, UINT32_MAX),
    [PROCESS_START_URL] = TEXT("url", REQ, ASSENT_URL_BYTES_MAX),
    [PROCESS_START_SIGNING_KEY] = SIGNING_KEY,
    [PROCESS_START_OWNER] = NAME("owner", 0),
    [PROCESS_START_TRACEPARENT] = TEXT("traceparent", FIELD_VOLATILE, TRACEPARENT_BYTES_MAX),
    [PROCESS_START_TRACESTATE] = TRACESTATE,
    [PROCESS_START_APPLICATION] = APPLICATION,
    [PROCESS_START_INPUT] = VALUE("input"),
    [PROCESS_START_CONTEXT] = VALUE("context"),
    [PROCESS_START_HAS_UNDO] = BOOL("hasUndo", 0),
    [PROCESS_START_SIGNALS] = OBJECTS("signals", 0, PROCESS_SIGNALS_MAX, declared_signal_fields),
    [PROCESS_START_OF_ROW + OF_ROW_RESOURCE] = NAME("ofRow", FIELD_INTERNAL),
    [PROCESS_START_OF_ROW + OF_ROW_CREATED_US] = UINT("rowCreatedUs", FIELD_INTERNAL, 0),
    [PROCESS_START_OF_ROW + OF_ROW_MAY_HAVE_RUN] = BOOL("mayHaveRun", FIELD_INTERNAL),
    [PROCESS_START_UNDO_NAME] = LABEL("undoName"),
    [PROCESS_START_TAKES] = XID("takes", SINCE(LEVEL_PROCESS_COMMITS)),
    END,
};
static const struct field process_signal_fields[] = {
    [PROCESS_SIGNAL_XID] = XID("xid", REQ),
    [PROCESS_SIGNAL_NAME] = NAME("name", REQ),
    [PROCESS_SIGNAL_VALUE] = VALUE("value"),
    [PROCESS_SIGNAL_ID] = NAME("id", 0),
    [PROCESS_SIGNAL_HAS_UNDO] = BOOL("hasUndo", 0),
    WHO_AND_WHY(PROCESS_SIGNAL_BY),
    [PROCESS_SIGNAL_OF_ROW] = NAME("ofRow", FIELD_INTERNAL),
    [PROCESS_SIGNAL_HARMLESS] = HARMLESS,
    [PROCESS_SIGNAL_STATE] = TEXT("state", SINCE(LEVEL_PROCESS_STORIES), WORD_BYTES_MAX),
    END,
};
static const struct field process_cancel_fields[] = {
    [PROCESS_CANCEL_XID] = XID("xid", REQ),
    [PROCESS_CANCEL_BY] = NAME("by", 0),
    [PROCESS_CANCEL_REASON] = MESSAGE("reason", 0),
    [PROCESS_CANCEL_OF_ROW] = NAME("ofRow", FIELD_INTERNAL),
    END,
};

static const struct field committed_call_fields[] = {
    [PROCESS_COMMITTED_XID] = XID("xid", REQ),
    [PROCESS_COMMITTED_BRANCH] = NAME("branch", REQ),
    [PROCESS_COMMITTED_RESULT] = VALUE("result"),
    [PROCESS_COMMITTED_ATTEMPT] = ATTEMPT,
    END,
};
static const struct field new_call_fields[] = {
    [PROCESS_CALL_XID] = XID("xid", REQ),
    [PROCESS_CALL_BRANCH] = NAME("branch", REQ),
    [PROCESS_CALL_NAME] = NAME("name", REQ),
    [PROCESS_CALL_QUERY_URL] = TEXT("queryUrl", REQ, ASSENT_URL_BYTES_MAX),
    [PROCESS_CALL_SIGNING_KEY] = SIGNING_KEY,
    [PROCESS_CALL_PAYLOAD] = BODY("payload", 0),
    [PROCESS_CALL_TIMEOUT_MS] = UINT("timeoutMs", 0, TXN_TIMEOUT_MS_MAX),
    [PROCESS_CALL_RETRY_MS] = UINT("retryMs", 0, WAIT_MS_MAX),
    END,
};
static const struct field failed_call_fields[] = {
    [PROCESS_FAILED_XID] = XID("xid", REQ),
    [PROCESS_FAILED_BRANCH] = NAME("branch", REQ),
    [PROCESS_FAILED_MESSAGE] = MESSAGE("message", 0),
    [PROCESS_FAILED_REFUSED] = BOOL("refused", 0),
    [PROCESS_FAILED_FAILED_BRANCH] = NAME("failedBranch", 0),
    [PROCESS_FAILED_FAILURE] = MESSAGE("failure", 0),
    [PROCESS_FAILED_OUTCOME] = WORD("outcome", 0, "HEURISTIC UNVERIFIED"),
    [PROCESS_FAILED_ATTEMPT] = ATTEMPT,
    [PROCESS_FAILED_STOP] = BOOL("stop", SINCE(LEVEL_FORWARD_PROCESSES)),
    END,
};
static const struct field step_call_fields[] = {
    [PROCESS_STEP_BRANCH] = NAME("branch", REQ),
    [PROCESS_STEP_NAME] = NAME("name", REQ),
    [PROCESS_STEP_STEP] = NAME("step", REQ),
    [PROCESS_STEP_CONFIRM_URL] = TEXT("confirmUrl", 0, ASSENT_URL_BYTES_MAX),
    [PROCESS_STEP_CANCEL_URL] = TEXT("cancelUrl", REQ, ASSENT_URL_BYTES_MAX),
    [PROCESS_STEP_SIGNING_KEY] = SIGNING_KEY,
    [PROCESS_STEP_PAYLOAD] = BODY("payload", 0),
    [PROCESS_STEP_KEEP_RESULT] = BOOL("keepResult", 0),
    [PROCESS_STEP_CALLBACK_TIMEOUT_MS] = UINT("callbackTimeoutMs", 0, UINT32_MAX),
    [PROCESS_STEP_TIMEOUT_MS] = UINT("timeoutMs", 0, TXN_TIMEOUT_MS_MAX),
    [PROCESS_STEP_RETRY_MS] = UINT("retryMs", 0, WAIT_MS_MAX),
    END,
};
static const struct field wait_fields[] = {
    [PROCESS_WAIT_NAME] = TEXT("name", 0, ASSENT_NAME_BYTES_MAX),
    [PROCESS_WAIT_HAS_UNDO] = BOOL("hasUndo", 0),
    [PROCESS_WAIT_TIMEOUT_MS] = UINT("timeoutMs", 0, WAIT_MS_MAX),
    [PROCESS_WAIT_UNTIL_MS] = UINT("untilMs", 0, UNTIL_MS_MAX),
    [PROCESS_WAIT_HARMLESS] = HARMLESS,
    [PROCESS_WAIT_ANY] =
        OBJECTS("any", SINCE(LEVEL_PROCESS_COMMITS), PROCESS_AWAITED_NAMES_MAX, declared_signal_fields),
    END,
};
static const struct field end_fields[] = {
    [PROCESS_END_RESULT] = VALUE("result"),
    [PROCESS_END_FAILURE] = MESSAGE("failure", 0),
    END,
};
static const struct field stop_fields[] = {[PROCESS_STOP_MESSAGE] = MESSAGE("message", REQ), END};
static const struct field commit_fields[] = {[PROCESS_COMMIT_CANCELLABLE] = BOOL("cancellable", 0), END};
static const struct field restart_fields[] = {
    [PROCESS_RESTART_INPUT] = VALUE("input"),
    [PROCESS_RESTART_VERSION] = UINT("version", 0, UINT32_MAX),
    END,
};
static const struct field process_advance_fields[] = {
    [PROCESS_ADVANCE_XID] = XID("xid", REQ),
    [PROCESS_ADVANCE_INCARNATION] = TEXT("incarnation", 0, WORD_BYTES_MAX),
    [PROCESS_ADVANCE_POSITION] = UINT("position", REQ, UINT32_MAX),
    [PROCESS_ADVANCE_COMMITTED] = OBJECT("committed", committed_call_fields),
    [PROCESS_ADVANCE_CALL] = OBJECT("call", new_call_fields),
    [PROCESS_ADVANCE_FAILED] = OBJECT("failed", failed_call_fields),
    [PROCESS_ADVANCE_WAIT] = OBJECT("wait", wait_fields),
    [PROCESS_ADVANCE_END] = OBJECT("end", end_fields),
    [PROCESS_ADVANCE_STOP] = OBJECT("stop", stop_fields),
    [PROCESS_ADVANCE_STEP] =
        OBJECTS("step", FIELD_SINGLE | SINCE(LEVEL_FORWARD_PROCESSES), 1, step_call_fields),
    [PROCESS_ADVANCE_COMMIT] =
        OBJECTS("commit", FIELD_SINGLE | SINCE(LEVEL_PROCESS_COMMITS), 1, commit_fields),
    [PROCESS_ADVANCE_RESTART] =
        OBJECTS("restart", FIELD_SINGLE | SINCE(LEVEL_PROCESS_COMMITS), 1, restart_fields),
    END,
};

#define EXIT_FIELDS                                                                                          \
    {[PROCESS_EXIT_XID] = XID("xid", REQ),                                                                   \
     [PROCESS_EXIT_POSITION] = UINT("position", REQ, UINT32_MAX),                                            \
     [PROCESS_EXIT_BY] = NAME("by", REQ),                                                                    \
     [PROCESS_EXIT_REASON] = TEXT("reason", REQ, TEXT_BYTES_MAX),                                            \
     END}
static const struct field process_fail_call_fields[] = EXIT_FIELDS;
static const struct field process_discard_signal_fields[] = EXIT_FIELDS;
static const struct field process_finish_fields[] = EXIT_FIELDS;

static const struct field query_process_fields[] = {
    [QUERY_PROCESS_XID] = XID("xid", REQ),
    [QUERY_PROCESS_WAIT_MS] = UINT("waitMs", 0, TIME_MS_MAX),
    END,
};
static const struct field query_process_story_fields[] = {
    [QUERY_PROCESS_STORY_XID] = XID("xid", REQ),
    [QUERY_PROCESS_STORY_AFTER] = TEXT("after", 0, WORD_BYTES_MAX),
    [QUERY_PROCESS_STORY_LIMIT] = UINT("limit", 0, ASSENT_PAGE_ROWS_MAX),
    END,
};

#endif /* COMMON_CODEC_COMMANDS_PROCESS_FIELDS_H */
