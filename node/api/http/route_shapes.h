/* The shapes of the responses, which only routes.c includes.  test_openapi fails if a response has a field
 * that its shape lacks. */
#ifndef NODE_API_HTTP_ROUTE_SHAPES_H
#define NODE_API_HTTP_ROUTE_SHAPES_H

/* clang-format off */
#include "common/codec/parameters.h"
#include "common/codec/commands/process.h"
#include "common/codec/values.h"
#include "node/api/http/answers.h"
#include "node/leader/wait_call.h"
#include "node/telemetry/utilization.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* columns left out are empty */

#define BRANCHES                                                                                             \
    "REGISTERED CONFIRMING CONFIRMED CANCELLING CANCELLED EXECUTING EXECUTED FAILED COMPENSATING "           \
    "COMPENSATED ACCEPTED TRYING TRIED RECORDED"

#define BOOL(n)                                                                                              \
    {                                                                                                        \
        n, ANSWER_BOOL                                                                                       \
    }
#define UINT(n)                                                                                              \
    {                                                                                                        \
        n, ANSWER_UINT                                                                                       \
    }
#define INT(n)                                                                                               \
    {                                                                                                        \
        n, ANSWER_INT                                                                                        \
    }
#define TIME(n)                                                                                              \
    {                                                                                                        \
        n, ANSWER_TIME                                                                                       \
    }
#define TEXT(n)                                                                                              \
    {                                                                                                        \
        n, ANSWER_TEXT                                                                                       \
    }
#define WORD(n, w)                                                                                           \
    {                                                                                                        \
        n, ANSWER_TEXT, 0, w                                                                                 \
    }
#define JSON(n)                                                                                              \
    {                                                                                                        \
        n, ANSWER_JSON                                                                                       \
    }
#define COUNTS(n)                                                                                            \
    {                                                                                                        \
        n, ANSWER_COUNTS                                                                                     \
    }
#define LIST(n, of)                                                                                          \
    {                                                                                                        \
        n, ANSWER_OBJECTS, 0, NULL, &(of)                                                                    \
    }
#define MAYBE(k, n)                                                                                          \
    {                                                                                                        \
        n, ANSWER_##k, ANSWER_MAYBE                                                                          \
    }
#define OR_NULL(k, n)                                                                                        \
    {                                                                                                        \
        n, ANSWER_##k, ANSWER_NULL                                                                           \
    }
/* One of the words, or "" where there is none. */
#define WORD_IF(n, w)                                                                                        \
    {                                                                                                        \
        n, ANSWER_TEXT, ANSWER_EMPTY, w                                                                      \
    }
#define NEXT                                                                                                 \
    {                                                                                                        \
        "next", ANSWER_TEXT, ANSWER_NULL                                                                     \
    } /* place of the next page; null: this was the last */

/* A shape `x` with these fields; `named` in OpenAPI. */
#define SHAPE(x, named, ...)                                                                                 \
    static const struct answer_field x##_fields[] = {__VA_ARGS__, {NULL}};                                   \
    static const struct answer x = {named, x##_fields}

/* ---- transactions */

#define STANDING                                                                                             \
    TEXT("xid"), WORD("status", WORDS_STATUS), WORD_IF("was", WORDS_STATUS), WORD("stands", WORDS_STATUS),   \
        WORD("mode", WORDS_MODE), UINT("branchCount"), UINT("pendingCount"), UINT("nestedCount"),            \
        TEXT("reason"), TIME("createdUs"), TIME("deadlineUs"), TIME("decidedUs"), TIME("finishedUs"),        \
        MAYBE(TEXT, "incarnation"), MAYBE(MEMBERS, "results"), MAYBE(UINT, "resultsOmitted"),                \
        MAYBE(TEXT, "orderingKey"), MAYBE(TEXT, "waitsFor"), MAYBE(TEXT, "unfinishedNested"),                \
    {                                                                                                        \
        "outcome", ANSWER_TEXT, ANSWER_MAYBE, WORDS_OUTCOME                                                  \
    }
#define ARCHIVED        MAYBE(BOOL, "archived")
#define ARCHIVE_MISSING MAYBE(UINT, "archiveMissing") /* records that the archive has lost */
#define RETRIES         UINT("retryBaseMs"), UINT("retryCapMs"), UINT("retryFactor"), UINT("retryJitter")

SHAPE(delegated, "TransactionDelegated", STANDING, MAYBE(BOOL, "hasConfirms"));
SHAPE(standing, "TransactionStatus", STANDING, MAYBE(UINT, "globalStatus"), ARCHIVED);
/* With waitMs the status answers, which does not know who created it. */
SHAPE(begun, "TransactionBegun", STANDING, MAYBE(BOOL, "created"), MAYBE(TEXTS, "preparedIds"),
      MAYBE(TEXT, "guardKey"), MAYBE(UINT, "globalStatus"));
SHAPE(registered, "BranchRegistered", TEXT("xid"), TEXT("branch"), WORD("status", WORDS_STATUS),
      UINT("branchCount"), MAYBE(TEXT, "preparedId"));
SHAPE(step_registered, "StepRegistered", TEXT("xid"), TEXT("branch"), WORD("status", WORDS_STATUS),
      UINT("branchCount"), MAYBE(TEXT, "incarnation"), MAYBE(TEXT, "callerBranch"), MAYBE(BOOL, "inCall"));
SHAPE(member_error, "BatchMemberError", TEXT("code"), TEXT("message"), BOOL("retryable"));
SHAPE(member_response, "BatchMemberResponse", UINT("status"), BOOL("success"), MAYBE(MEMBERS, "data"),
      MAYBE(INT, "timestamp"), {"error", ANSWER_OBJECT, ANSWER_MAYBE, NULL, &member_error});
SHAPE(batch, "BatchResponses", LIST("responses", member_response));
SHAPE(branch_changed, "BranchChanged", TEXT("xid"), TEXT("branch"), WORD("status", WORDS_STATUS));
SHAPE(acknowledged, "BranchAcknowledged", TEXT("xid"), TEXT("branch"), WORD("status", WORDS_STATUS),
      WORD("branchStatus", BRANCHES));
SHAPE(resolved, "BranchResolved", TEXT("xid"), TEXT("branch"),
      WORD("decision", "COMMIT ROLLBACK WAIT OPERATOR"), WORD("status", WORDS_STATUS), BOOL("presumed"));
SHAPE(finding, "BranchEvidence", TEXT("branch"), TEXT("resource"), BOOL("registered"),
      WORD("evidence", "PREPARED COMMITTED ROLLED_BACK TRIED ABSENT UNKNOWN"), TEXT("detail"));
SHAPE(evidence, "TransactionEvidence", TEXT("xid"), WORD("status", WORDS_STATUS),
      WORD_IF("suggestion", "COMMIT ROLLBACK MIXED"), BOOL("more"), LIST("branches", finding));
SHAPE(refusal, "ActionRefused", TEXT("xid"), TEXT("error"));
SHAPE(acted_many, "ManyActed", UINT("acted"), UINT("refused"),
      {"refusals", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &refusal}, NEXT);

SHAPE(step, "WorkflowStep", TEXT("branch"), TEXT("op"), WORD("status", "SUCCEEDED FAILED"), JSON("data"),
      TIME("recordedUs"));
SHAPE(workflow, "Workflow", STANDING, BOOL("created"), TEXT("name"), TEXT("callbackUrl"), JSON("data"),
      TIME("nextCallbackUs"), UINT("callbacks"), JSON("result"), LIST("steps", step));
SHAPE(recorded, "StepRecorded", TEXT("xid"), TEXT("branch"), TEXT("op"), WORD("status", WORDS_STATUS),
      UINT("stepCount"));

#define HEAD                                                                                                 \
    TEXT("xid"), WORD("status", WORDS_STATUS), WORD("stands", WORDS_STATUS), WORD("mode", WORDS_MODE),       \
        TEXT("businessType"), TEXT("businessKey"), TEXT("owner"), TEXT("reason"), UINT("branchCount"),       \
        UINT("pendingCount"), UINT("timeoutMs"), RETRIES, TIME("createdUs"), TIME("deadlineUs"),             \
        TIME("decidedUs"), TIME("finishedUs"), UINT("token"), UINT("failures"), TEXT("lastError"),           \
        WORD_IF("outcome", WORDS_OUTCOME), MAYBE(BOOL, "sagaSteps"), MAYBE(BOOL, "process"),               \
        MAYBE(BOOL, "call"), MAYBE(TEXT, "processXid")

SHAPE(statement, "StatementShown", TEXT("sql"), BOOL("any"));
SHAPE(story_event, "StoryEvent",
      WORD("event", "STARTED RAN WAITING ACKNOWLEDGED REFUSED FAILED TIMED_OUT UNACKNOWLEDGED NO_RESULT "
                    "SKIPPED CONFIRMED CONFIRM_SKIPPED UNDONE NO_WORK COMPENSATED STAYS MAY_STAY "
                    "UNDO_SKIPPED UNDO_IMPOSSIBLE"),
      TIME("timeUs"), {"rank", ANSWER_INT});
SHAPE(branch, "BranchShown", TEXT("branch"), WORD("status", BRANCHES), WORD_IF("outcome", WORDS_OUTCOME),
      MAYBE(TEXT, "confirmUrl"), MAYBE(TEXT, "cancelUrl"), MAYBE(TEXT, "actionUrl"),
      MAYBE(TEXT, "compensateUrl"), MAYBE(TEXT, "resource"), MAYBE(TEXT, "preparedId"),
      {"statements", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &statement},
      {"action", ANSWER_TEXT, ANSWER_MAYBE, "SUCCEEDED FAILED UNKNOWN"}, MAYBE(TIME, "acknowledgeUs"),
      JSON("payload"), MAYBE(TEXT, "payloadBase64"), MAYBE(TEXT, "keyBase64"), MAYBE(BOOL, "tombstone"),
      UINT("timeoutMs"), RETRIES, UINT("retryLimit"), UINT("attempts"), TEXT("lastError"), TIME("nextDueUs"),
      TIME("registeredUs"), TIME("finishedUs"), MAYBE(TIME, "ranUs"), MAYBE(TEXT, "failure"),
      {"undo", ANSWER_TEXT, ANSWER_MAYBE, "UNDONE NO_WORK UNKNOWN NO_COMPENSATION SKIPPED IMPOSSIBLE"},
      {"skipped", ANSWER_TEXT, ANSWER_MAYBE, "action try confirm"},
      {"story", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &story_event}, {"headers", ANSWER_TEXTS},
      {"resultKind", ANSWER_TEXT, ANSWER_MAYBE, "UNKNOWN JSON TEXT BINARY EMPTY TOO_LARGE"},
      MAYBE(JSON, "result"), MAYBE(NAMES, "useResults"), MAYBE(TEXT, "step"));
SHAPE(happened, "TimelineEvent", TIME("timeUs"), TEXT("event"), TEXT("by"), TEXT("branch"), TEXT("subject"),
      WORD_IF("before", WORDS_STATUS), WORD_IF("after", WORDS_STATUS), TEXT("reason"));
#define ENTRY_KINDS "call wait sleep commit"
SHAPE(process_position, "OpenPosition", WORD("kind", ENTRY_KINDS " restart"), TEXT("name"),
      MAYBE(NAMES, "names"), MAYBE(UINT, "untilMs"),
      MAYBE(TEXT, "xid"), MAYBE(UINT, "attempts"), MAYBE(UINT, "nextAttemptMs"));
SHAPE(transaction, "Transaction", HEAD, {"current", ANSWER_OBJECT, ANSWER_MAYBE, NULL, &process_position},
      MAYBE(TEXT, "incarnation"), ARCHIVED, MAYBE(BOOL, "detailsOmitted"),
      ARCHIVE_MISSING, TEXT("parent"), UINT("nestedCount"), UINT("nestedOpen"), TEXT("traceparent"),
      JSON("customData"), UINT("branchesOmitted"), WORD_IF("suspendedFrom", WORDS_STATUS),
      LIST("timeline", happened), LIST("branches", branch),
      /* of a saga and a message */
      MAYBE(BOOL, "concurrent"), {"onFailure", ANSWER_TEXT, ANSWER_MAYBE | ANSWER_EMPTY, WORDS_ON_FAILURE},
      MAYBE(UINT, "retryLimit"), MAYBE(UINT, "delayMs"), MAYBE(TEXT, "queryUrl"), MAYBE(TIME, "nextQueryUs"),
      MAYBE(UINT, "queries"), MAYBE(TEXT, "orderingKey"), MAYBE(TEXT, "waitsFor"),
      /* of a workflow */
      MAYBE(TEXT, "name"), MAYBE(TEXT, "callbackUrl"), MAYBE(JSON, "data"), MAYBE(TIME, "nextCallbackUs"),
      MAYBE(UINT, "callbacks"), MAYBE(JSON, "result"), {"steps", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &step});
SHAPE(listed, "TransactionListed", HEAD, ARCHIVED);
SHAPE(transactions, "TransactionPage", LIST("transactions", listed), NEXT, ARCHIVE_MISSING);
SHAPE(cause, "Cause", TEXT("code"), MAYBE(TEXT, "op"), MAYBE(TEXT, "action"), MAYBE(TEXT, "branch"),
      MAYBE(TEXT, "by"), MAYBE(TEXT, "xid"), TEXT("detail"), TEXT("detailCode"));
#define CAUSE(n)                                                                                             \
    {                                                                                                        \
        n, ANSWER_OBJECT, ANSWER_MAYBE, NULL, &cause                                                         \
    }
#define CALL                                                                                                 \
    TEXT("branch"), TEXT("step"), WORD("op", "try confirm cancel action compensate query callback"),         \
        TEXT("url"), TEXT("signal"), TEXT("undoName")
SHAPE(pending_call, "PendingCall", CALL, CAUSE("failure"), {"actions", ANSWER_NAMES});
SHAPE(planned_call, "PlannedCall", TEXT("xid"), CALL, TIME("dueUs"));
SHAPE(action_preview, "ActionPreview", WORD("action", WORDS_ACTION), BOOL("hasEffect"),
      BOOL("checksEvidence"), LIST("calls", planned_call), BOOL("complete"), WORD_IF("status", WORDS_STATUS),
      WORD_IF("outcome", WORDS_OUTCOME), CAUSE("warning"));
SHAPE(actions, "TransactionActions", TEXT("xid"), WORD("status", WORDS_STATUS),
      WORD_IF("outcome", WORDS_OUTCOME), WORD_IF("decidedBy", "CALLER SENDER"), MAYBE(TEXT, "state"),
      CAUSE("cause"), CAUSE("lastFailure"), LIST("pending", pending_call), UINT("branchesOmitted"),
      LIST("actions", action_preview));
SHAPE(action_warning, "ActionWarning", WORD("action", WORDS_ACTION), WORD("outcome", WORDS_OUTCOME),
      CAUSE("warning"));
SHAPE(with_actions, "TransactionWithActions", HEAD, {"actions", ANSWER_NAMES},
      {"decidedBy", ANSWER_TEXT, ANSWER_MAYBE | ANSWER_EMPTY, "CALLER SENDER"}, MAYBE(TEXT, "state"),
      CAUSE("cause"), CAUSE("lastFailure"),
      {"warnings", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &action_warning});
SHAPE(bulk_actions, "BulkActions", LIST("transactions", with_actions), UINT("examined"));
SHAPE(tree_node, "TreeNode", TEXT("xid"), TEXT("parent"), UINT("depth"), WORD("status", WORDS_STATUS),
      WORD("mode", WORDS_MODE), TEXT("businessType"), TEXT("businessKey"), TEXT("reason"),
      UINT("branchCount"), UINT("pendingCount"), UINT("nestedCount"), TIME("createdUs"), TIME("finishedUs"),
      {"outcome", ANSWER_TEXT, ANSWER_MAYBE, WORDS_OUTCOME});
SHAPE(tree, "TransactionTree", TEXT("xid"), TEXT("root"), UINT("omitted"), LIST("nodes", tree_node), ARCHIVED,
      ARCHIVE_MISSING);
SHAPE(count, "TransactionCount", WORD("mode", WORDS_MODE), WORD("status", WORDS_STATUS), UINT("count"));
SHAPE(counts, "TransactionCounts", LIST("counts", count), COUNTS("outcomes"), MAYBE(UINT, "callsPending"),
      MAYBE(TIME, "oldestUnfinishedUs"), MAYBE(UINT, "freezesHeld"), MAYBE(UINT, "freezesWaiting"),
      MAYBE(UINT, "orderingKeysBlocked"));
SHAPE(ordering_key, "OrderingKey", TEXT("orderingKey"), UINT("messageCount"), BOOL("blocked"), TEXT("xid"),
      WORD("status", WORDS_STATUS), TIME("createdUs"), UINT("failures"), TEXT("lastError"),
      MAYBE(NAMES, "xids"));
SHAPE(ordering_keys, "OrderingKeyPage", LIST("keys", ordering_key), NEXT);
SHAPE(summary, "NamespaceSummary", TEXT("namespace"), UINT("total"), UINT("unfinished"), UINT("suspended"),
      UINT("failing"), UINT("callsPending"), BOOL("complete"), MAYBE(BOOL, "held"), COUNTS("outcomes"));
SHAPE(confirmed, "NamespaceConfirmed", BOOL("othersHeld"));
SHAPE(move, "NamespaceMove", TEXT("namespace"), WORD("status", WORDS_MOVE_STATUS), TEXT("cluster"),
      TEXT("endpoints"), TEXT("nativeEndpoints"), BOOL("follow"), MAYBE(TEXT, "ownCluster"),
      MAYBE(UINT, "id"), MAYBE(UINT, "origin"), MAYBE(UINT, "arrivalId"), MAYBE(NAMES, "formerClusters"),
      MAYBE(UINT, "transactions"), MAYBE(UINT, "unfinished"), MAYBE(UINT, "flagged"),
      MAYBE(BOOL, "configured"), MAYBE(COUNTS, "sequences"), MAYBE(NAMES, "outboxes"), MAYBE(TEXT, "cursor"),
      MAYBE(BOOL, "complete"), MAYBE(BOOL, "hasLeftovers"), MAYBE(TIME, "nowUs"), MAYBE(BOOL, "held"),
      MAYBE(TIME, "acceptedSinceUs"));
SHAPE(move_page, "NamespaceExport", UINT("lagMs"), BOOL("caughtUp"), TEXT("page"));
SHAPE(preflight, "Preflight", UINT("node"), UINT("diskFreeBytes"), {"encryption", ANSWER_TEXTS},
      {"signing", ANSWER_TEXTS});
SHAPE(summaries, "NamespacePage", LIST("namespaces", summary), NEXT);

#define TOTALS                                                                                               \
    UINT("total"), UINT("unfinished"), UINT("committed"), UINT("rolledBack"), UINT("stopped"),               \
        UINT("committedPerMille"), UINT("averageMs"), UINT("longestMs")
SHAPE(of_mode, "ModeStatistics", WORD("mode", WORDS_MODE), TOTALS);
SHAPE(of_type, "BusinessStatistics", WORD("mode", WORDS_MODE), TEXT("businessType"), TOTALS);
SHAPE(statistics, "Statistics", TOTALS, LIST("modes", of_mode), LIST("types", of_type),
      MAYBE(UINT, "totalTransactions"), MAYBE(UINT, "successfulTransactions"),
      MAYBE(UINT, "failedTransactions"), MAYBE(NUMBER, "successRate"), MAYBE(NUMBER, "averageExecutionTime"),
      MAYBE(COUNTS, "transactionsByType"));

/* ---- settings, the record, topics, the catalogue */

SHAPE(settings, "Settings", UINT("retentionMs"), UINT("auditRetentionMs"), MAYBE(BOOL, "presumeAbort"));
SHAPE(call_limit, "CallLimit", TEXT("prefix"), UINT("concurrency"), UINT("ratePerSecond"));
SHAPE(call_limits, "CallLimits", LIST("limits", call_limit));
SHAPE(paused, "Pause", MAYBE(TEXT, "prefix"), MAYBE(TEXT, "namespace"), MAYBE(TEXT, "businessType"),
      TIME("sinceUs"), TEXT("by"), TEXT("reason"));
SHAPE(pauses, "Pauses", LIST("pauses", paused));
SHAPE(figures, "QuotaFigures", UINT("openTransactions"), UINT("storedBytes"), UINT("requestsPerSecond"));
SHAPE(quota, "Quota", TEXT("namespace"), {"limits", ANSWER_OBJECT, 0, NULL, &figures},
      {"usage", ANSWER_OBJECT, 0, NULL, &figures}, BOOL("complete"));
SHAPE(quotas, "QuotaPage", LIST("quotas", quota), NEXT);
SHAPE(archive_key, "ArchiveKey", UINT("key"), UINT("texts"));
SHAPE(archive, "Archive", BOOL("enabled"), TEXT("resource"), TEXT("schema"), UINT("retentionDays"),
      UINT("keepMs"), UINT("backlog"), TIME("oldestUs"), UINT("lagMs"), BOOL("backfilling"), UINT("written"),
      UINT("missing"), TEXT("lastError"), MAYBE(TEXT, "retentionError"), MAYBE(TEXT, "former"),
      {"keys", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &archive_key});
SHAPE(act, "Act", TIME("timeUs"), TEXT("act"), TEXT("by"), TEXT("reason"), TEXT("xid"), TEXT("branch"),
      TEXT("subject"), WORD_IF("before", WORDS_STATUS), WORD_IF("after", WORDS_STATUS), UINT("position"),
      UINT("link"), TEXT("previous"), TEXT("hash"), MAYBE(BOOL, "hidden"), ARCHIVED);
SHAPE(acts, "ActPage", LIST("acts", act), NEXT, ARCHIVE_MISSING, MAYBE(UINT, "archiveUndone"));

SHAPE(topic_changed, "TopicChanged", TEXT("topic"), UINT("version"), UINT("urlCount"));
SHAPE(topic_removed, "TopicRemoved", TEXT("topic"));
SHAPE(import_conflict, "ImportConflict", TEXT("xid"), WORD("status", WORDS_STATUS));
SHAPE(imported, "Imported", UINT("imported"), UINT("existing"), LIST("conflicts", import_conflict));

SHAPE(subscriber, "Subscriber", TEXT("url"), TEXT("remark"), TIME("subscribedUs"));
SHAPE(topic, "Topic", TEXT("topic"), UINT("version"), UINT("urlCount"), LIST("urls", subscriber));
SHAPE(topics, "TopicPage", LIST("topics", topic), NEXT);

SHAPE(business_changed, "BusinessTypeChanged", TEXT("businessType"), WORD("mode", WORDS_MODE),
      UINT("branchCount"), BOOL("created"));
SHAPE(business_removed, "BusinessTypeRemoved", TEXT("businessType"));
SHAPE(parameter, "BusinessParameter", TEXT("name"), WORD("type", PARAMETER_TYPES), {"minimum", ANSWER_JSON},
      {"maximum", ANSWER_JSON}, OR_NULL(UINT, "scale"), OR_NULL(UINT, "minLength"),
      OR_NULL(UINT, "maxLength"), BOOL("optional"));
SHAPE(business, "BusinessType", TEXT("businessType"), WORD("mode", WORDS_MODE), TEXT("description"),
      {"template", ANSWER_MEMBERS}, {"parameters", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &parameter});
SHAPE(businesses, "BusinessTypePage", LIST("businessTypes", business), NEXT);

/* ---- registered databases */

SHAPE(resource_changed, "ResourceChanged", TEXT("resource"), UINT("revision"), BOOL("created"));
SHAPE(resource_assigned, "ResourceAssigned", TEXT("resource"), TEXT("namespace"), TEXT("sharedWith"));
SHAPE(resource_removed, "ResourceRemoved", TEXT("resource"));
SHAPE(resource, "Resource", TEXT("resource"), WORD("kind", WORDS_DATABASE_KIND), TEXT("address"),
      TEXT("database"), TEXT("user"), TEXT("passwordFile"), TEXT("passwordVariable"),
      WORD("tls", WORDS_DATABASE_TLS), MAYBE(TEXT, "sasl"), MAYBE(TEXT, "virtualHost"),
      MAYBE(TEXT, "fencing"), MAYBE(TEXT, "namespace"), MAYBE(TEXT, "sharedWith"), MAYBE(BOOL, "checking"),
      UINT("pool"), UINT("revision"), TIME("changedUs"));
SHAPE(resource_kind, "ResourceKind", TEXT("resource"), WORD("kind", WORDS_DATABASE_KIND), MAYBE(TEXT, "user"),
      MAYBE(TEXT, "database"), MAYBE(TEXT, "location"), TEXT("identity"), TEXT("tag"));
SHAPE(resources, "ResourcePage", LIST("resources", resource), NEXT, OR_NULL(TEXT, "tag"));
SHAPE(resource_tested, "ResourceTested", TEXT("resource"), UINT("node"), TEXT("version"), UINT("tookUs"),
      MAYBE(TEXT, "advice"), MAYBE(NAMES, "warnings"));
SHAPE(prepared_branch, "PreparedBranch", TEXT("preparedId"), MAYBE(TEXT, "mode"), OR_NULL(UINT, "ageMs"),
      TEXT("owner"), TEXT("database"), MAYBE(TEXT, "namespace"), MAYBE(TEXT, "xid"), MAYBE(TEXT, "branch"),
      MAYBE(TEXT, "status"), {"next", ANSWER_TEXT, ANSWER_MAYBE, "WAIT COMMIT ROLLBACK OPERATOR"});
SHAPE(participant, "Participant", TEXT("participant"), WORD("breaker", "CLOSED OPEN HALF_OPEN"),
      UINT("calls"), UINT("failures"), UINT("recentUs"), UINT("longestUs"), UINT("idleMs"),
      MAYBE(UINT, "failuresInRow"), MAYBE(UINT, "inFlight"), MAYBE(UINT, "queued"),
      MAYBE(NAMES, "openPaths"));
SHAPE(own_participants, "NamespaceParticipants", LIST("participants", participant));
SHAPE(participants, "Participants", UINT("nodeId"), UINT("orphans"), LIST("participants", participant));
SHAPE(one_wait, "Wait", TEXT("xid"), TEXT("branch"), WORD("reason", WAIT_CALL_REASONS), TEXT("target"),
      TEXT("blockedBy"), TIME("sinceUs"), TIME("untilUs"), TEXT("message"));
SHAPE(waits, "Waits", LIST("waits", one_wait));
SHAPE(fault_rule, "FaultRule", TEXT("rule"), UINT("fired"));
SHAPE(faults, "Faults", UINT("node"), BOOL("allowed"), LIST("rules", fault_rule));
SHAPE(dev_clock, "DevelopmentClock", UINT("nowMs"));
SHAPE(sent_message, "SentMessage", TEXT("xid"), TEXT("url"), OR_NULL(TEXT, "key"), JSON("payload"),
      {"headers", ANSWER_TEXTS}, MAYBE(TEXT, "keyBase64"), MAYBE(TEXT, "payloadBase64"));
SHAPE(sent_messages, "SentMessages", LIST("messages", sent_message));
SHAPE(prepared, "PreparedBranches", TEXT("resource"), LIST("prepared", prepared_branch), BOOL("more"));
SHAPE(table, "TableChanged", TEXT("resource"), TEXT("table"));
SHAPE(rows_released, "RowsReleased", TEXT("resource"), TEXT("preparedId"));
SHAPE(rows_pruned, "GuardRowsPruned", TEXT("resource"), UINT("olderThanMs"), UINT("examined"),
      UINT("deleted"), MAYBE(TEXT, "warning"), MAYBE(TEXT, "after"));
SHAPE(prune_age, "GuardRowAge", UINT("olderThanMs"));
SHAPE(service_probed, "ServiceProbed", TEXT("service"), TEXT("error"));
SHAPE(outbox_table, "OutboxTable", TEXT("resource"), TEXT("table"), TEXT("xidPrefix"), TEXT("location"));
SHAPE(outbox_removed, "OutboxRemoved", TEXT("resource"));
SHAPE(outbox_notified, "OutboxNotified", TEXT("resource"), TEXT("xidPrefix"));
SHAPE(outbox_backlog, "OutboxBacklog", TEXT("resource"), TEXT("namespace"), TEXT("table"), UINT("ready"),
      UINT("held"), UINT("parked"), UINT("waiting"), UINT("oldestMs"), TEXT("lastError"), BOOL("counted"));
SHAPE(outboxes, "Outboxes", LIST("outboxes", outbox_backlog));
SHAPE(outbox_row, "OutboxRow", TEXT("xid"), WORD("state", "parked waiting"), TEXT("url"), TEXT("orderingKey"),
      TEXT("parent"), TEXT("lastError"), UINT("ageMs"), UINT("held"));
SHAPE(outbox_rows, "OutboxRowPage", TEXT("resource"), LIST("rows", outbox_row), NEXT);
SHAPE(outbox_changed, "OutboxRowsChanged", TEXT("resource"), UINT("rows"));
SHAPE(listed_table, "Table", TEXT("table"));
SHAPE(listed_tables, "Tables", TEXT("resource"), LIST("tables", listed_table), BOOL("more"));
SHAPE(problem, "TableProblem", TEXT("table"), TEXT("problem"));
SHAPE(problems, "TableProblems", TEXT("resource"), LIST("problems", problem));

/* ---- freezes */

SHAPE(freeze, "Freeze", TEXT("xid"), TEXT("resource"), WORD("status", "GRANTED WAITING TIMED_OUT NONE"),
      WORD_IF("mode", WORDS_FREEZE_MODE), UINT("token"), TIME("grantedUs"),
      WORD_IF("waitingFor", WORDS_FREEZE_MODE), TIME("waitingSinceUs"), TIME("deadlineUs"));
SHAPE(freezes, "FreezePage", LIST("freezes", freeze), NEXT);
SHAPE(holder, "FreezeHolder", TEXT("xid"), WORD("mode", WORDS_FREEZE_MODE), UINT("token"), TIME("grantedUs"));
SHAPE(waiter, "FreezeWaiter", TEXT("xid"), WORD("mode", WORDS_FREEZE_MODE), BOOL("upgrade"),
      TIME("waitingSinceUs"), TIME("deadlineUs"));
SHAPE(frozen, "FrozenResource", TEXT("resource"), LIST("holders", holder), LIST("waiters", waiter));
SHAPE(frozen_row, "FrozenResourceListed", TEXT("resource"), WORD("mode", WORDS_FREEZE_MODE), UINT("holders"),
      UINT("waiters"));
SHAPE(frozen_page, "FrozenResourcePage", LIST("freezes", frozen_row), NEXT);
SHAPE(locks, "RowLocks", BOOL("lockable"), BOOL("holderRollsBack"), TEXT("why"));

/* ---- clocks */

SHAPE(lamport, "LamportClock", TEXT("clock"), UINT("value"), MAYBE(UINT, "first"));
SHAPE(vector, "VectorStamp", TEXT("clock"), TEXT("node"), UINT("epoch"), COUNTS("vector"));
SHAPE(member, "VectorMember", TEXT("node"), WORD("status", "ACTIVE LEAVING"), UINT("counter"),
      MAYBE(NAMES, "waitingFor"));
/* Of one member it is a stamp, of all the clock. */
SHAPE(vector_clock, "VectorClock", TEXT("clock"), UINT("epoch"), COUNTS("vector"), MAYBE(TEXT, "node"),
      MAYBE(UINT, "oldestEpoch"), {"members", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &member});
SHAPE(vector_retired, "VectorMemberRetired", TEXT("clock"), TEXT("node"), UINT("epoch"), UINT("final"),
      WORD("status", "LEAVING RETIRED"), UINT("waiting"));
SHAPE(vector_order, "VectorOrder", WORD("order", WORDS_EVENT_ORDER));

#define WRITE COUNTS("dot"), COUNTS("past"), JSON("value"), TIME("timeUs"), UINT("position")
SHAPE(sibling, "Sibling", WRITE);
SHAPE(written, "VersionWritten", TEXT("object"), COUNTS("dot"),
      {"order", ANSWER_TEXT, ANSWER_MAYBE, WORDS_WRITE_ORDER}, COUNTS("version"), BOOL("conflict"),
      {"siblings", ANSWER_OBJECTS, ANSWER_MAYBE, NULL, &sibling});
SHAPE(object, "VersionedObject", TEXT("object"), COUNTS("version"), BOOL("conflict"),
      WORD("resolution", WORDS_RESOLUTION), UINT("history"), LIST("siblings", sibling));
SHAPE(past, "PastVersion", WRITE, WORD("operation", "increment merge resolve"), BOOL("current"));
SHAPE(history, "VersionHistory", TEXT("object"), UINT("recorded"), BOOL("truncated"), LIST("history", past));
SHAPE(version_order, "VersionOrder", WORD("order", WORDS_WRITE_ORDER));

#define EVENT_VECTOR(n)                                                                                      \
    {                                                                                                        \
        n, ANSWER_COUNTS, ANSWER_MAYBE | ANSWER_NULL                                                         \
    }
SHAPE(event, "TimestampEvent", TEXT("eventId"), TEXT("node"), OR_NULL(TEXT, "type"),
      OR_NULL(TEXT, "business"), JSON("data"), TIME("timeUs"), UINT("lamport"), UINT("position"),
      BOOL("synced"), TIME("originTimeUs"), UINT("originLamport"), MAYBE(TEXT, "nodeId"),
      MAYBE(UINT, "lamportTimestamp"), MAYBE(TEXT, "createdAt"), EVENT_VECTOR("vectorClock"),
      EVENT_VECTOR("versionVector"), EVENT_VECTOR("originVectorClock"), EVENT_VECTOR("originVersionVector"),
      ARCHIVED);
SHAPE(events, "TimestampEventPage", LIST("events", event), NEXT, ARCHIVE_MISSING);
SHAPE(event_stamps, "TimestampStamps", TEXT("eventId"), TEXT("nodeId"), UINT("lamportTime"),
      OR_NULL(COUNTS, "vectorClock"), OR_NULL(COUNTS, "versionVector"));
SHAPE(event_pair, "TimestampPair", {"event1", ANSWER_OBJECT, 0, NULL, &event_stamps},
      {"event2", ANSWER_OBJECT, 0, NULL, &event_stamps});
SHAPE(event_order, "TimestampOrder", TEXT("eventId1"), TEXT("eventId2"), WORD("order", WORDS_EVENT_ORDER),
      WORD("basis", "SAME LOG LAMPORT TIME VECTOR"), BOOL("certain"), TEXT("why"), INT("timeDifferenceUs"),
      INT("lamportDifference"), WORD("lamportRelation", WORDS_EVENT_ORDER),
      {"vectorClockRelation", ANSWER_TEXT, ANSWER_MAYBE, WORDS_EVENT_ORDER},
      {"versionVectorRelation", ANSWER_TEXT, ANSWER_MAYBE, WORDS_WRITE_ORDER}, BOOL("hasConflict"),
      {"details", ANSWER_OBJECT, 0, NULL, &event_pair});

SHAPE(tso, "Timestamps", {"timestamp", ANSWER_LARGE}, {"first", ANSWER_LARGE}, UINT("count"),
      UINT("physicalMs"), UINT("logical"));
SHAPE(numbers, "SequenceNumbers", TEXT("name"), UINT("first"), UINT("last"));
SHAPE(sequence, "Sequence", TEXT("name"), UINT("last"));
SHAPE(session, "Session", UINT("client"), UINT("ttlMs"));

#define LIVES WORD("status", "ACTIVE INACTIVE FAILED"), TIME("heartbeatUs")
SHAPE(app_node, "ApplicationNode", TEXT("node"), TEXT("address"), JSON("metadata"), LIVES,
      TIME("registeredUs"), UINT("ageMs"), UINT("inactiveMs"), UINT("failedMs"));
SHAPE(app_nodes, "ApplicationNodes", LIST("nodes", app_node));
SHAPE(heartbeat, "Heartbeat", TEXT("node"), LIVES);
SHAPE(app_node_removed, "ApplicationNodeRemoved", TEXT("node"));

SHAPE(named, "NamedClock", TEXT("name"), MAYBE(UINT, "value"), MAYBE(BOOL, "shared"), MAYBE(BOOL, "moved"));
SHAPE(inventory, "NamedClockPage", LIST("names", named), NEXT);
SHAPE(advanced, "ClocksAdvanced", UINT("margin"), UINT("sequences"), UINT("lamportClocks"),
      UINT("vectorClocks"), NEXT);
SHAPE(named_removed, "ClockRemoved", WORD("kind", WORDS_CLOCK_KIND), TEXT("name"));

/* ---- who may log in */

SHAPE(grant, "GrantShown", TEXT("namespace"), WORD("role", WORDS_ROLE));
SHAPE(identity_changed, "IdentityChanged", TEXT("identity"), UINT("revision"), BOOL("created"));
SHAPE(identity_removed, "IdentityRemoved", TEXT("identity"));
SHAPE(identity, "Identity", TEXT("identity"), WORD_IF("role", WORDS_ROLE), LIST("grants", grant),
      TEXT("subject"), {"tokens", ANSWER_NAMES}, UINT("revision"), TIME("changedUs"));
SHAPE(identities, "IdentityPage", LIST("identities", identity), NEXT);
SHAPE(whoami, "Caller", TEXT("name"), BOOL("anonymous"), WORD_IF("role", WORDS_ROLE), LIST("grants", grant));

/* ---- the cluster and its nodes */

SHAPE(levels, "FeatureLevels", UINT("oldest"), UINT("newest"));
SHAPE(cluster_node, "ClusterNode", UINT("id"), TEXT("name"),
      WORD("role", "FOLLOWER CANDIDATE LEADER STOPPED"), BOOL("voter"), TEXT("raftAddress"),
      TEXT("httpAddress"), TEXT("rpcAddress"), TEXT("version"), MAYBE(BOOL, "insecure"),
      {"featureLevels", ANSWER_OBJECT, 0, NULL, &levels}, WORD("state", "UP DOWN"), UINT("matchIndex"),
      {"recovery", ANSWER_TEXT, ANSWER_MAYBE, "BOOTSTRAPPING JOINING WAITING CATCHING_UP CONFLICT"});
SHAPE(cluster, "Cluster", TEXT("clusterId"), TEXT("clusterName"), MAYBE(TEXT, "clusterIdentity"),
      MAYBE(TEXT, "generation"), UINT("incarnation"), UINT("nodeId"), UINT("term"), UINT("leaderId"),
      UINT("index"), UINT("commitIndex"), UINT("appliedIndex"), UINT("snapshotIndex"), BOOL("ready"),
      MAYBE(TEXT, "digest"), UINT("stateBytes"), UINT("stateLimitBytes"), {"warnings", ANSWER_NAMES},
      MAYBE(TEXT, "dtmNamespace"), MAYBE(TEXT, "restoredDigest"), MAYBE(BOOL, "lacksKeys"),
      MAYBE(BOOL, "staleCounters"), MAYBE(BOOL, "namespacesHeld"), BOOL("insecure"), BOOL("exposed"),
      UINT("featureLevel"), LIST("nodes", cluster_node));
SHAPE(resource_use, "Utilization", WORD("resource", BOTTLENECK_NAMES), UINT("usedPercent"),
      UINT("busyPercent"));
SHAPE(namespace_share, "NamespaceShare", TEXT("namespace"), UINT("commandsPerSecond"), UINT("sharePercent"));
SHAPE(capacity, "Capacity", UINT("nodeId"), UINT("usedPercent"), WORD("bottleneck", BOTTLENECK_NAMES),
      LIST("resources", resource_use), LIST("namespaces", namespace_share));
SHAPE(warning, "LoggedWarning", TIME("timeUs"), WORD("level", "warning error"), TEXT("event"),
      TEXT("details"));
SHAPE(warnings, "RecentWarnings", UINT("nodeId"), LIST("warnings", warning));
SHAPE(membership, "MembershipChanged", TEXT("detail"));
SHAPE(snapshot, "SnapshotTaken", UINT("nodeId"), TEXT("httpAddress"), TEXT("crc"), UINT("index"),
      UINT("term"), UINT("size"), TEXT("digest"), TEXT("path"));

SHAPE(raft_details, "HealthDetails", UINT("term"), UINT("leaderId"), TEXT("reason"));
SHAPE(raft_health, "ComponentHealth", WORD("status", "UP DOWN"),
      {"details", ANSWER_OBJECT, 0, NULL, &raft_details});
SHAPE(components, "HealthComponents", {"raft", ANSWER_OBJECT, 0, NULL, &raft_health});
SHAPE(health, "Health", WORD("status", "UP DOWN"), {"components", ANSWER_OBJECT, 0, NULL, &components});
SHAPE(app, "Program", TEXT("name"), TEXT("version"));
SHAPE(info_node, "NodeInfo", UINT("id"), TEXT("name"), TEXT("cluster"), UINT("uptimeMs"));
SHAPE(info, "Info", {"app", ANSWER_OBJECT, 0, NULL, &app}, {"node", ANSWER_OBJECT, 0, NULL, &info_node});

/* ---- processes */

SHAPE(process_entry, "JournalEntry", WORD("kind", ENTRY_KINDS), TEXT("name"),
      WORD("outcome", "result failure signal timeout done"), UINT("atMs"), MAYBE(TEXT, "xid"),
      MAYBE(JSON, "value"), MAYBE(BOOL, "valueOmitted"), MAYBE(TEXT, "message"), MAYBE(BOOL, "refused"));
SHAPE(process_signal, "ReceivedSignal", TEXT("name"), TEXT("id"), MAYBE(JSON, "value"),
      MAYBE(BOOL, "valueOmitted"), UINT("atMs"),
      WORD("state", "UNUSED USED UNDOING UNDONE FLAGGED DISCARDED"),
      MAYBE(UINT, "position"), MAYBE(UINT, "undoneMs"));
SHAPE(declared_signal, "DeclaredSignal", TEXT("name"), TEXT("type"), WORD_IF("shape", WORDS_SHAPE),
      TEXT("undoName"));
SHAPE(process_event, "ProcessEvent", TIME("timeUs"), INT("rank"),
      WORD("kind", ENTRY_KINDS " restart step signal start"),
      TEXT("event"), TEXT("name"), MAYBE(UINT, "position"), MAYBE(TEXT, "xid"), MAYBE(UINT, "attempts"),
      MAYBE(TEXT, "message"), MAYBE(BOOL, "isOneStep"), MAYBE(TEXT, "step"), MAYBE(JSON, "payload"),
      MAYBE(TEXT, "branch"), MAYBE(TEXT, "failure"), MAYBE(TEXT, "undoName"), MAYBE(UINT, "restarts"));
SHAPE(process_story, "ProcessStory", LIST("events", process_event), BOOL("stepsOmitted"), NEXT);
SHAPE(process, "Process", TEXT("xid"), MAYBE(TEXT, "incarnation"), TEXT("name"), UINT("version"),
      JSON("input"), JSON("context"), UINT("startedMs"), TEXT("startId"), UINT("round"),
      UINT("restarts"), UINT("finalPositions"), BOOL("cancellable"), MAYBE(TEXT, "takenXid"),
      WORD("status", WORDS_STATUS), UINT("failures"),
      {"outcome", ANSWER_TEXT, ANSWER_MAYBE, WORDS_OUTCOME}, MAYBE(JSON, "result"), MAYBE(TEXT, "reason"),
      MAYBE(BOOL, "failed"), MAYBE(TEXT, "error"), MAYBE(UINT, "undoneMs"),
      {"current", ANSWER_OBJECT, ANSWER_MAYBE, NULL, &process_position}, LIST("journal", process_entry),
      LIST("signals", process_signal), LIST("declaredSignals", declared_signal));
SHAPE(signalled, "Signalled", TEXT("xid"), WORD("status", WORDS_STATUS),
      WORD("fate", "STORED REPEATED UNDONE FLAGGED DISCARDED"));
SHAPE(process_advanced, "ProcessAdvanced", TEXT("xid"), WORD("status", WORDS_STATUS), UINT("position"),
      MAYBE(TEXT, "incarnation"), {"entry", ANSWER_OBJECT, ANSWER_MAYBE, NULL, &process_entry},
      MAYBE(TEXT, "callXid"), MAYBE(UINT, "attempt"), MAYBE(BOOL, "inCall"), MAYBE(JSON, "payload"));

/* clang-format on */

#endif /* NODE_API_HTTP_ROUTE_SHAPES_H */
