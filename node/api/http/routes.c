/* Every path of the HTTP interface, as rows: method, pattern, what it is, the shape of its response, and a
 * sentence for OpenAPI.  The shapes come first; test_openapi fails if a response has a field that they lack.
 *
 * The first row that fits is taken, so a path without braces is above one that has them in the
 * same place.  Rows may share method and path; `when` then tells which one a body means. */
#include "node/api/http/routes.h"

#include "common/codec/parameters.h"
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
      UINT("branchCount"), MAYBE(TEXT, "incarnation"), MAYBE(TEXT, "callerBranch"));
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
        WORD_IF("outcome", WORDS_OUTCOME), MAYBE(BOOL, "sagaSteps"), MAYBE(BOOL, "process")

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
#define ENTRY_KINDS "call wait sleep"
SHAPE(process_position, "OpenPosition", WORD("kind", ENTRY_KINDS), TEXT("name"), MAYBE(UINT, "untilMs"),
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
        TEXT("url")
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
SHAPE(outbox, "Outbox", TEXT("resource"), TEXT("guardTable"), TEXT("identityTable"), TEXT("location"),
      TEXT("identity"));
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

/* ---- the routes */

/* Who may ask this node; in the other rows the command, the query or leader_call.h says it. */
#define EVERYBODY  .needs = {ROLE_PUBLIC, REACH_ANY}
/* ---- processes */

SHAPE(process_entry, "JournalEntry", WORD("kind", ENTRY_KINDS), TEXT("name"),
      WORD("outcome", "result failure signal timeout"), UINT("atMs"), MAYBE(TEXT, "xid"), MAYBE(JSON, "value"),
      MAYBE(BOOL, "valueOmitted"), MAYBE(TEXT, "message"), MAYBE(BOOL, "refused"));
SHAPE(process_signal, "ReceivedSignal", TEXT("name"), TEXT("id"), MAYBE(JSON, "value"),
      MAYBE(BOOL, "valueOmitted"), UINT("atMs"), WORD("state", "UNUSED USED UNDOING UNDONE FLAGGED"),
      MAYBE(UINT, "position"), MAYBE(UINT, "undoneMs"));
SHAPE(process, "Process", TEXT("xid"), MAYBE(TEXT, "incarnation"), TEXT("name"), UINT("version"), JSON("input"),
      JSON("context"), UINT("startedMs"), WORD("status", WORDS_STATUS), UINT("failures"),
      {"outcome", ANSWER_TEXT, ANSWER_MAYBE, WORDS_OUTCOME}, MAYBE(JSON, "result"), MAYBE(TEXT, "reason"),
      MAYBE(BOOL, "failed"), MAYBE(TEXT, "error"), MAYBE(UINT, "undoneMs"),
      {"current", ANSWER_OBJECT, ANSWER_MAYBE, NULL, &process_position}, LIST("journal", process_entry),
      LIST("signals", process_signal));
SHAPE(signalled, "Signalled", TEXT("xid"), WORD("status", WORDS_STATUS),
      WORD("fate", "STORED REPEATED UNDONE FLAGGED"));
SHAPE(process_advanced, "ProcessAdvanced", TEXT("xid"), WORD("status", WORDS_STATUS), UINT("position"),
      MAYBE(TEXT, "incarnation"), {"entry", ANSWER_OBJECT, ANSWER_MAYBE, NULL, &process_entry});

#define FOR(r)     .needs = {ROLE_##r, REACH_NAMESPACE}
#define FOR_ALL(r) .needs = {ROLE_##r, REACH_CLUSTER}
#define FOR_ANY(r) .needs = {ROLE_##r, REACH_ANY}

const struct route routes[] = {
    /* transactions */
    {"POST", "/transaction/begin", ROUTE_COMMAND, COMMAND_TXN_BEGIN, &begun, "Begin a global transaction."},
    {"POST", "/transaction/branch", ROUTE_COMMAND, COMMAND_TXN_BRANCH, &registered, "Register a branch."},
    {"POST", "/transaction/step", ROUTE_COMMAND, COMMAND_TXN_STEP, &step_registered,
     "Register a declared step at the outermost transaction, which it may begin."},
    {"POST", "/transaction/branch/change", ROUTE_COMMAND, COMMAND_BRANCH_CHANGE, &branch_changed,
     "Change a branch before the decision."},
    {"POST", "/transaction/commit", ROUTE_COMMAND, COMMAND_TXN_COMMIT, &standing, "Decide to commit."},
    {"POST", "/transaction/finished", ROUTE_COMMAND, COMMAND_TXN_FINISHED, &standing,
     "Report that the application has committed its prepared branches itself, or has ended one at an "
     "application resource."},
    {"POST", "/transaction/rollback", ROUTE_COMMAND, COMMAND_TXN_ROLLBACK, &standing, "Decide to roll back."},
    {"POST", "/transaction/delegate", ROUTE_COMMAND, COMMAND_TXN_DELEGATE, &delegated,
     "Leave the decision to the caller's local transaction."},
    {"POST", "/transaction/conclude", ROUTE_COMMAND, COMMAND_TXN_CONCLUDE, &standing,
     "Report the end of the local transaction that decides."},
    {"POST", "/batch", ROUTE_LOCAL, SPECIAL_BATCH, &batch,
     "Send several registrations of steps, conclusions and rollbacks in one request.", FOR(CLIENT)},
    {"POST", "/service/probe", ROUTE_LEADER, SPECIAL_PROBE, &service_probed,
     "Have the leader call a service's URL, and report which service responds."},
    {"GET", "/service/prune-age", ROUTE_LEADER, SPECIAL_PRUNE_AGE, &prune_age,
     "Get the age from which this cluster needs no guard row."},
    {"POST", "/transaction/resolve", ROUTE_COMMAND, COMMAND_TXN_RESOLVE, &resolved,
     "Get the recovery decision for a prepared branch; an unknown xid cannot commit afterwards."},
    {"POST", "/transactions/waits", ROUTE_LEADER, SPECIAL_WAITS, &waits,
     "Get what unfinished transactions wait for; this changes nothing."},
    {"POST", "/transactions/actions", ROUTE_QUERY, QUERY_TXN_ACTIONS_MANY, &bulk_actions,
     "Get the bulk actions that each of these transactions allows; this changes nothing."},
    {"POST", "/transactions/import", ROUTE_COMMAND, COMMAND_TXN_IMPORT, &imported,
     "Record the outcomes of transactions that another coordinator has finished."},
    {"POST", "/transaction/saga", ROUTE_COMMAND, COMMAND_SAGA_SUBMIT, &begun,
     "Submit a saga with all its steps."},
    {"POST", "/transaction/saga", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute a saga business type.", .when = "businessData", .says = {"mode=SAGA"}},
    {"POST", "/transaction/resume", ROUTE_COMMAND, COMMAND_TXN_RESUME, &standing, "Resume a suspended saga."},
    {"POST", "/transaction/message", ROUTE_COMMAND, COMMAND_MESSAGE_SUBMIT, &begun,
     "Submit a new or prepared message."},
    {"POST", "/transaction/message", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute a message business type.", .when = "businessData", .says = {"mode=MESSAGE"}},
    {"POST", "/transaction/message/prepare", ROUTE_COMMAND, COMMAND_MESSAGE_PREPARE, &begun,
     "Prepare a message; it is delivered once it is submitted or its status query succeeds."},
    {"POST", "/transaction/message/cancel", ROUTE_COMMAND, COMMAND_MESSAGE_CANCEL, &standing,
     "Cancel a submitted message whose delay has not ended."},
    {"POST", "/transaction/message/requeue", ROUTE_COMMAND, COMMAND_MESSAGE_REQUEUE, &standing,
     "Move a prepared message behind the other messages of its ordering key."},
    {"GET", "/ordering-keys", ROUTE_QUERY, QUERY_ORDERING_KEYS, &ordering_keys,
     "List the ordering keys that have unfinished messages, each with its first message."},
    {"POST", "/transaction/workflow/prepare", ROUTE_COMMAND, COMMAND_WORKFLOW_PREPARE, &workflow,
     "Begin a workflow, or get its recorded steps."},
    {"POST", "/transaction/workflow/step", ROUTE_COMMAND, COMMAND_WORKFLOW_STEP, &recorded,
     "Record the result of a workflow step."},
    {"POST", "/transaction/workflow/end", ROUTE_COMMAND, COMMAND_WORKFLOW_END, &standing, "End a workflow."},
    {"POST", "/process/start", ROUTE_COMMAND, COMMAND_PROCESS_START, &begun, "Start a process, once for its id."},
    {"POST", "/process/signal", ROUTE_COMMAND, COMMAND_PROCESS_SIGNAL, &signalled, "Send a signal to a process."},
    {"POST", "/process/cancel", ROUTE_COMMAND, COMMAND_PROCESS_CANCEL, &standing,
     "Cancel a process, which undoes it."},
    {"POST", "/process/advance", ROUTE_COMMAND, COMMAND_PROCESS_ADVANCE, &process_advanced,
     "Report the next operation of a process's run."},
    {"GET", "/process/{xid}", ROUTE_QUERY, QUERY_PROCESS, &process,
     "Get the status, the journal and the signals of a process."},
    {"POST", "/transaction/acknowledge", ROUTE_COMMAND, COMMAND_BRANCH_ACKNOWLEDGE, &acknowledged,
     "Report the outcome of an asynchronous step."},
    {"GET", "/transaction/status/{xid}", ROUTE_QUERY, QUERY_TXN_STATUS, &standing,
     "Get the status of a transaction."},
    {"GET", "/transaction/{xid}", ROUTE_QUERY, QUERY_TXN, &transaction,
     "Get a transaction with its branches."},
    {"GET", "/transaction/{xid}/tree", ROUTE_QUERY, QUERY_TXN_TREE, &tree,
     "Get a transaction and its nested transactions."},
    {"GET", "/transaction/{xid}/actions", ROUTE_QUERY, QUERY_TXN_ACTIONS, &actions,
     "Get the actions that a transaction allows, with the calls that each would make."},
    {"GET", "/transaction/{xid}/evidence", ROUTE_LEADER, SPECIAL_EVIDENCE, &evidence,
     "Get the state of a transaction's branches in the registered databases."},
    {"GET", "/transactions", ROUTE_QUERY, QUERY_TXN_LIST, &transactions, "List transactions."},
    {"GET", "/transactions/counts", ROUTE_QUERY, QUERY_TXN_COUNTS, &counts,
     "Count transactions by mode and status."},
    {"POST", "/transaction/{xid}/correct", ROUTE_COMMAND, COMMAND_TXN_CORRECT, &standing,
     "Operator action: change the URL or payload of a branch."},
    {"POST", "/transaction/{xid}/{act}", ROUTE_COMMAND, COMMAND_TXN_ACT, &standing,
     "Operator action: retry, skip, force, pause, resume, back (roll back) or settle."},
    {"POST", "/transactions/{act}", ROUTE_COMMAND, COMMAND_TXN_ACT_MANY, &acted_many,
     "Apply an operator action to a page of the transactions that match a filter."},
    {"POST", "/transaction/tcc", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute a TCC business type.", .says = {"mode=TCC"}},
    {"POST", "/transaction/at", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute an AT business type.", .says = {"mode=AT"}},
    {"POST", "/xa-jta/xa/execute", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute an XA business type.", .says = {"mode=XA"}},
    {"POST", "/xa-jta/xa/execute", ROUTE_COMMAND, COMMAND_TXN_BEGIN, &begun,
     "Execute an XA transaction: try all branches in order, then decide.", .when = "branches",
     .says = {"mode=XA", "execute=true", "order=forward"}},
    {"POST", "/xa-jta/jta/execute", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute an XA business type.", .says = {"mode=XA"}},
    {"POST", "/xa-jta/jta/execute", ROUTE_COMMAND, COMMAND_TXN_BEGIN, &begun,
     "Execute an XA transaction: try all branches in order, then decide.", .when = "branches",
     .says = {"mode=XA", "execute=true", "order=forward"}},
    {"GET", "/xa-jta/xa/statistics", ROUTE_QUERY, QUERY_STATISTICS, &statistics,
     "Get XA statistics by business type.", .says = {"mode=XA"}},
    {"GET", "/statistics", ROUTE_QUERY, QUERY_STATISTICS, &statistics,
     "Get totals, rates and durations by mode and business type."},

    /* namespaces */
    {"GET", "/namespaces", ROUTE_QUERY, QUERY_NAMESPACES, &summaries,
     "List the namespaces in use, with their counts."},
    {"GET", "/namespace", ROUTE_QUERY, QUERY_NAMESPACE, &summary,
     "Get the counts of the request's namespace."},
    {"GET", "/namespace/move", ROUTE_QUERY, QUERY_MOVE, &move,
     "Get the status of the namespace's move, and the cluster that it has moved to."},
    {"POST", "/namespace/move", ROUTE_COMMAND, COMMAND_MOVE_STEP, &move,
     "Take one step of the namespace's move, for assentctl."},
    {"POST", "/namespace/confirm", ROUTE_COMMAND, COMMAND_NAMESPACE_CONFIRM, &confirmed,
     "Open the namespace, or all of them, after a restore or recovery."},
    {"POST", "/namespace/export", ROUTE_QUERY, QUERY_MOVE_EXPORT, &move_page,
     "Read a page of a leaving namespace, for assentctl."},
    {"POST", "/namespace/import", ROUTE_COMMAND, COMMAND_MOVE_IMPORT, &move,
     "Store a page of an arriving namespace, for assentctl."},
    {"GET", "/preflight", ROUTE_LEADER, SPECIAL_PREFLIGHT, &preflight,
     "Get the free disk space and the fingerprints of the keys of a node, or the leader."},

    /* settings and the record of acts */
    {"GET", "/settings", ROUTE_QUERY, QUERY_SETTINGS, &settings, "Get the cluster settings."},
    {"POST", "/settings", ROUTE_COMMAND, COMMAND_SETTINGS_PUT, &settings, "Change the cluster settings."},
    {"GET", "/call-limits", ROUTE_QUERY, QUERY_CALL_LIMITS, &call_limits,
     "List the limits on calls to URL prefixes."},
    {"POST", "/call-limits", ROUTE_COMMAND, COMMAND_CALL_LIMIT_PUT, &call_limit,
     "Limit the concurrency and rate of calls to a URL prefix."},
    {"POST", "/call-limits/remove", ROUTE_COMMAND, COMMAND_CALL_LIMIT_REMOVE, &call_limit,
     "Remove the limit of a prefix."},
    {"GET", "/pauses", ROUTE_QUERY, QUERY_PAUSES, &pauses,
     "List the paused URL prefixes and business types."},
    {"POST", "/calls/pause", ROUTE_COMMAND, COMMAND_CALL_PAUSE, &paused, "Pause the calls to a URL prefix."},
    {"POST", "/calls/resume", ROUTE_COMMAND, COMMAND_CALL_RESUME, &paused,
     "Resume the calls to a URL prefix."},
    {"POST", "/business/{businessType}/pause", ROUTE_COMMAND, COMMAND_BUSINESS_PAUSE, &paused,
     "Pause the calls of a business type's transactions."},
    {"POST", "/business/{businessType}/resume", ROUTE_COMMAND, COMMAND_BUSINESS_RESUME, &paused,
     "Resume the calls of a business type's transactions."},
    {"GET", "/quotas", ROUTE_QUERY, QUERY_QUOTAS, &quotas, "List the quotas and usage of all namespaces."},
    {"GET", "/quota", ROUTE_QUERY, QUERY_QUOTA, &quota,
     "Get the quotas and usage of the request's namespace."},
    {"POST", "/quota", ROUTE_COMMAND, COMMAND_QUOTA_PUT, &quota, "Set quotas of the request's namespace."},
    {"DELETE", "/quota", ROUTE_COMMAND, COMMAND_QUOTA_REMOVE, &quota,
     "Remove the quotas of the request's namespace."},
    {"GET", "/archive", ROUTE_QUERY, QUERY_ARCHIVE, &archive,
     "Get the configuration and backlog of the archive."},
    {"PUT", "/archive", ROUTE_COMMAND, COMMAND_ARCHIVE_PUT, &archive,
     "Enable the archive, or change its configuration."},
    {"DELETE", "/archive", ROUTE_COMMAND, COMMAND_ARCHIVE_REMOVE, &archive, "Disable the archive."},
    {"GET", "/audit", ROUTE_QUERY, QUERY_AUDIT, &acts, "Read the audit log."},

    /* topics */
    {"GET", "/topics", ROUTE_QUERY, QUERY_TOPICS, &topics, "List topics and their subscribers."},
    {"GET", "/topics/{topic}", ROUTE_QUERY, QUERY_TOPICS, &topic, "List the subscribers of a topic."},
    {"POST", "/topics/{topic}", ROUTE_COMMAND, COMMAND_TOPIC_SUBSCRIBE, &topic_changed,
     "Subscribe a URL to a topic."},
    {"POST", "/topics/{topic}/unsubscribe", ROUTE_COMMAND, COMMAND_TOPIC_UNSUBSCRIBE, &topic_changed,
     "Unsubscribe a URL from a topic."},
    {"DELETE", "/topics/{topic}", ROUTE_COMMAND, COMMAND_TOPIC_REMOVE, &topic_removed, "Remove a topic."},

    /* the business catalogue */
    {"PUT", "/business/{businessType}", ROUTE_COMMAND, COMMAND_BUSINESS_PUT, &business_changed,
     "Create or replace a business type."},
    {"POST", "/business/{businessType}", ROUTE_COMMAND, COMMAND_BUSINESS_PUT, &business_changed,
     "Create or replace a business type."},
    {"GET", "/business/{businessType}", ROUTE_QUERY, QUERY_BUSINESS, &business, "Get a business type."},
    {"DELETE", "/business/{businessType}", ROUTE_COMMAND, COMMAND_BUSINESS_REMOVE, &business_removed,
     "Remove a business type; its running transactions continue."},
    {"POST", "/business/{businessType}/execute", ROUTE_COMMAND, COMMAND_BUSINESS_EXECUTE, &begun,
     "Execute a business type of any mode."},
    {"GET", "/business", ROUTE_QUERY, QUERY_BUSINESS, &businesses, "List business types."},

    /* registered databases */
    {"GET", "/resources", ROUTE_QUERY, QUERY_RESOURCES, &resources, "List registered databases and brokers."},
    {"PUT", "/resource/{resource}", ROUTE_COMMAND, COMMAND_RESOURCE_PUT, &resource_changed,
     "Register a database or a broker, or replace its registration."},
    {"POST", "/resource/{resource}", ROUTE_COMMAND, COMMAND_RESOURCE_PUT, &resource_changed,
     "Register a database or a broker, or replace its registration."},
    {"GET", "/resource/{resource}", ROUTE_QUERY, QUERY_RESOURCES, &resource, "Get a registered resource."},
    {"GET", "/resource/{resource}/kind", ROUTE_QUERY, QUERY_RESOURCE_KIND, &resource_kind,
     "Get the kind of a resource and the tag of prepared ids, as client libraries need them."},
    {"DELETE", "/resource/{resource}", ROUTE_COMMAND, COMMAND_RESOURCE_REMOVE, &resource_removed,
     "Unregister a resource; its branches wait until it is registered again."},
    {"POST", "/resource/{resource}/assign", ROUTE_COMMAND, COMMAND_RESOURCE_ASSIGN, &resource_assigned,
     "Give a resource to the request's namespace, and choose which others may use it."},
    {"POST", "/resource/{resource}/test", ROUTE_LEADER, SPECIAL_RESOURCE_TEST, &resource_tested,
     "Test the connection, settings and privileges of a registered database or broker."},
    {"GET", "/resource/{resource}/prepared", ROUTE_LEADER, SPECIAL_RESOURCE_PREPARED, &prepared,
     "List the prepared and AT branches of a database, with their owners and next actions."},
    {"GET", "/resource/{resource}/at", ROUTE_LEADER, SPECIAL_AT_VERIFY, &problems,
     "Verify the tables that are enrolled for AT mode."},
    {"GET", "/resource/{resource}/at/tables", ROUTE_LEADER, SPECIAL_AT_TABLES, &listed_tables,
     "List the tables of a schema for enrolment, without those of assent, Seata and extensions."},
    {"POST", "/resource/{resource}/at/enrol", ROUTE_LEADER, SPECIAL_AT_ENROL, &table,
     "Enrol a table for AT mode, or update its triggers."},
    {"POST", "/resource/{resource}/at/drop", ROUTE_LEADER, SPECIAL_AT_DROP, &table,
     "Remove the AT triggers from a table."},
    {"POST", "/resource/{resource}/at/release", ROUTE_LEADER, SPECIAL_AT_RELEASE, &rows_released,
     "Give up the rollback of an AT transaction in a database, and release its rows as they are."},
    {"POST", "/resource/{resource}/outbox", ROUTE_LEADER, SPECIAL_OUTBOX, &outbox,
     "Identify a database and create its table of guard rows, for messages from inside its transactions."},
    {"POST", "/resource/{resource}/outbox/create", ROUTE_LEADER, SPECIAL_OUTBOX_CREATE, &outbox_table,
     "Create the namespace's outbox table if it is missing, and drain it."},
    {"POST", "/resource/{resource}/outbox/claim", ROUTE_LEADER, SPECIAL_OUTBOX_CLAIM, &outbox_table,
     "Take the namespace's outbox table over from another cluster."},
    {"POST", "/resource/{resource}/outbox/remove", ROUTE_LEADER, SPECIAL_OUTBOX_REMOVE, &outbox_removed,
     "Stop draining an empty outbox table."},
    {"POST", "/resource/{resource}/outbox/notify", ROUTE_LEADER, SPECIAL_OUTBOX_NOTIFY, &outbox_notified,
     "Make the leader read the outbox table now."},
    {"GET", "/resource/{resource}/outbox/rows", ROUTE_LEADER, SPECIAL_OUTBOX_ROWS, &outbox_rows,
     "List the parked and waiting rows of the outbox table."},
    {"POST", "/resource/{resource}/outbox/correct", ROUTE_LEADER, SPECIAL_OUTBOX_CORRECT, &outbox_changed,
     "Correct a parked row and submit it again; without an xid, submit all parked rows again."},
    {"POST", "/resource/{resource}/outbox/skip", ROUTE_LEADER, SPECIAL_OUTBOX_SKIP, &outbox_changed,
     "Delete a parked row, so that the later rows of its key go on."},
    {"GET", "/namespace/outboxes", ROUTE_LEADER, SPECIAL_OUTBOX_OWN_LIST, &outboxes,
     "List the outbox tables of the request's namespace with their backlogs."},
    {"GET", "/outboxes", ROUTE_LEADER, SPECIAL_OUTBOX_LIST, &outboxes,
     "List the outbox tables of all namespaces with their backlogs."},
    {"POST", "/resource/{resource}/prune", ROUTE_LEADER, SPECIAL_RESOURCE_PRUNE, &rows_pruned,
     "Delete guard rows that no transaction needs any more. Repeat with `after` while the response has one."},

    /* who may log in */
    {"GET", "/whoami", ROUTE_LOCAL, SPECIAL_WHOAMI, &whoami, "Get the caller's identity and roles.",
     FOR_ANY(VIEWER)},
    {"GET", "/identities", ROUTE_QUERY, QUERY_IDENTITIES, &identities, "List identities."},
    {"PUT", "/identities/{identity}", ROUTE_COMMAND, COMMAND_IDENTITY_PUT, &identity_changed,
     "Create an identity, add a token, or replace its roles."},
    {"POST", "/identities/{identity}", ROUTE_COMMAND, COMMAND_IDENTITY_PUT, &identity_changed,
     "Create an identity, add a token, or replace its roles."},
    {"GET", "/identities/{identity}", ROUTE_QUERY, QUERY_IDENTITIES, &identity,
     "Get an identity and its roles."},
    {"DELETE", "/identities/{identity}", ROUTE_COMMAND, COMMAND_IDENTITY_REMOVE, &identity_removed,
     "Delete an identity, or revoke one of its tokens."},

    /* who is called */
    {"GET", "/namespace/participants", ROUTE_LEADER, SPECIAL_OWN_PARTICIPANTS, &own_participants,
     "List the hosts that were called for the request's namespace, with the statistics of those calls."},
    {"GET", "/participants", ROUTE_LEADER, SPECIAL_PARTICIPANTS, &participants,
     "List participant hosts with their call statistics and circuit breakers."},
    {"GET", "/faults", ROUTE_LEADER, SPECIAL_FAULTS, &faults,
     "List the rules for simulated faults of a node, or the leader."},
    {"POST", "/faults", ROUTE_LEADER, SPECIAL_FAULTS_PUT, &faults,
     "Replace the rules for simulated faults of a node, or the leader."},

    /* the development node */
    {"POST", "/dev/idle", ROUTE_LEADER, SPECIAL_DEV_IDLE, &dev_clock,
     "Development node: wait until no work is due or in flight."},
    {"POST", "/dev/skip", ROUTE_LEADER, SPECIAL_DEV_SKIP, &dev_clock,
     "Development node: let time pass, and do the work that falls due."},
    {"GET", "/dev/messages", ROUTE_LEADER, SPECIAL_DEV_MESSAGES, &sent_messages,
     "Development node: list the messages that were sent."},
    {"POST", "/dev/reset", ROUTE_LEADER, SPECIAL_DEV_RESET, &dev_clock,
     "Development node: delete all transactions and messages, and return to the real time."},

    /* freezes */
    {"POST", "/freeze", ROUTE_COMMAND, COMMAND_FREEZE, &freeze,
     "Lock (freeze) a resource for a transaction."},
    {"GET", "/freeze/{xid}/{resource}", ROUTE_QUERY, QUERY_FREEZE, &freeze,
     "Get the state of a transaction's lock on a resource, or wait for its grant."},
    {"DELETE", "/freeze/{xid}/{resource}", ROUTE_COMMAND, COMMAND_UNFREEZE, &freeze,
     "Release a lock, or stop waiting for it."},
    {"GET", "/freezes", ROUTE_QUERY, QUERY_FREEZE_LIST, &frozen_page, "List locked resources."},
    {"GET", "/freezes/{resource}", ROUTE_QUERY, QUERY_FREEZE_RESOURCE, &frozen,
     "List the holders and waiters of a lock."},
    {"POST", "/locks", ROUTE_QUERY, QUERY_LOCKS, &locks,
     "Check whether rows of a Seata client's database can be locked."},
    {"GET", "/transaction/{xid}/freezes", ROUTE_QUERY, QUERY_FREEZE_TXN, &freezes,
     "List the locks that a transaction holds or waits for."},

    /* Lamport clocks */
    {"POST", "/lamport/tick", ROUTE_COMMAND, COMMAND_LAMPORT_TICK, &lamport, "Advance a Lamport clock."},
    {"GET", "/lamport/current", ROUTE_QUERY, QUERY_LAMPORT, &lamport, "Read a Lamport clock."},
    {"POST", "/lamport/sync", ROUTE_COMMAND, COMMAND_LAMPORT_SYNC, &lamport,
     "Merge a received Lamport timestamp."},

    /* vector clocks */
    {"POST", "/vector-clock/tick", ROUTE_COMMAND, COMMAND_VECTOR_TICK, &vector,
     "Count an event of a member."},
    {"GET", "/vector-clock/current", ROUTE_QUERY, QUERY_VECTOR, &vector_clock, "Read a vector clock."},
    {"GET", "/vector-clock/compare", ROUTE_QUERY, QUERY_VECTOR_COMPARE, &vector_order,
     "Compare two vector timestamps."},
    {"POST", "/vector-clock/compare", ROUTE_QUERY, QUERY_VECTOR_COMPARE, &vector_order,
     "Compare two vector timestamps."},
    {"POST", "/vector-clock/sync", ROUTE_COMMAND, COMMAND_VECTOR_SYNC, &vector,
     "Merge a received vector timestamp."},
    {"POST", "/vector-clock/join", ROUTE_COMMAND, COMMAND_VECTOR_JOIN, &vector,
     "Add a member to a clock domain."},
    {"POST", "/vector-clock/retire", ROUTE_COMMAND, COMMAND_VECTOR_RETIRE, &vector_retired,
     "Retire a member of a clock domain."},
    {"POST", "/vector-clock/observe", ROUTE_COMMAND, COMMAND_VECTOR_OBSERVE, &vector,
     "Report what a member has seen."},

    /* versions of objects */
    {"POST", "/version/increment", ROUTE_COMMAND, COMMAND_VERSION_INCREMENT, &written,
     "Write a new version of an object."},
    {"GET", "/version/current", ROUTE_QUERY, QUERY_VERSION, &object,
     "Read an object's version and siblings."},
    {"POST", "/version/merge", ROUTE_COMMAND, COMMAND_VERSION_MERGE, &written,
     "Merge a version seen elsewhere."},
    {"POST", "/version/declare", ROUTE_COMMAND, COMMAND_VERSION_DECLARE, &object,
     "Declare how conflicts are resolved."},
    {"POST", "/version/resolve", ROUTE_COMMAND, COMMAND_VERSION_RESOLVE, &written,
     "Resolve a conflict with a value."},
    {"GET", "/version/history", ROUTE_QUERY, QUERY_VERSION_HISTORY, &history,
     "List an object's past versions."},
    {"GET", "/version/compare", ROUTE_QUERY, QUERY_VERSION_COMPARE, &version_order,
     "Compare two version vectors."},
    {"POST", "/version/compare", ROUTE_QUERY, QUERY_VERSION_COMPARE, &version_order,
     "Compare two version vectors."},

    /* all of these by name */
    {"POST", "/clocks/advance", ROUTE_COMMAND, COMMAND_CLOCKS_ADVANCE, &advanced,
     "After a restore: add a margin to a page of all sequences, Lamport clocks and vector clocks."},
    {"GET", "/clocks/{kind}", ROUTE_QUERY, QUERY_INVENTORY, &inventory,
     "List Lamport clocks, vector clocks, versioned objects or sequences."},
    {"DELETE", "/clocks/{kind}/{name}", ROUTE_COMMAND, COMMAND_INVENTORY_REMOVE, &named_removed,
     "Delete a clock, versioned object or sequence; its next use starts from the beginning."},

    /* timestamp events */
    {"POST", "/timestamp/event", ROUTE_COMMAND, COMMAND_TIMESTAMP_EVENT, &event,
     "Record an event with its timestamps."},
    {"POST", "/timestamp/sync", ROUTE_COMMAND, COMMAND_TIMESTAMP_SYNC, &event,
     "Record an event of another node."},
    {"GET", "/timestamp/compare", ROUTE_QUERY, QUERY_TIMESTAMP_COMPARE, &event_order,
     "Compare the order of two events."},
    {"GET", "/timestamp/events", ROUTE_QUERY, QUERY_TIMESTAMP_EVENTS, &events,
     "List events by node, type, business, time."},

    /* timestamps, sequences, sessions */
    {"POST", "/tso", ROUTE_LEADER, SPECIAL_TSO, &tso, "Allocate strictly increasing timestamps."},
    {"POST", "/sequence/{name}", ROUTE_COMMAND, COMMAND_SEQUENCE_NEXT, &numbers,
     "Allocate the next numbers of a gapless sequence."},
    {"GET", "/sequence/{name}", ROUTE_QUERY, QUERY_SEQUENCE, &sequence,
     "Read the last number of a sequence."},
    {"POST", "/session", ROUTE_COMMAND, COMMAND_SESSION_OPEN, &session,
     "Open a session for exactly-once commands."},

    /* application nodes */
    {"POST", "/nodes", ROUTE_COMMAND, COMMAND_NODE_REGISTER, &app_node, "Register an application node."},
    {"GET", "/nodes", ROUTE_QUERY, QUERY_NODES, &app_nodes, "List application nodes and their state."},
    {"POST", "/nodes/{node}/heartbeat", ROUTE_COMMAND, COMMAND_NODE_HEARTBEAT, &heartbeat,
     "Send the heartbeat of an application node."},
    {"DELETE", "/nodes/{node}", ROUTE_COMMAND, COMMAND_NODE_REMOVE, &app_node_removed,
     "Remove an application node."},

    /* events */
    {"GET", "/events", ROUTE_STREAM, SPECIAL_EVENTS, NULL, "Stream transaction events.", FOR(VIEWER)},

    /* the cluster */
    {"GET", "/cluster", ROUTE_LOCAL, SPECIAL_CLUSTER, &cluster, "Get this node's view of the cluster.",
     FOR_ANY(VIEWER)},
    {"GET", "/cluster/warnings", ROUTE_LOCAL, SPECIAL_WARNINGS, &warnings,
     "List the latest warnings and errors of this node's log.", FOR_ALL(OPERATOR)},
    {"GET", "/cluster/capacity", ROUTE_LEADER, SPECIAL_CAPACITY, &capacity,
     "Get the share of its capacity that the leader uses, and each namespace's share of the commands."},
    {"POST", "/cluster/members", ROUTE_LEADER, SPECIAL_MEMBER_ADD, &membership, "Add a node as a non-voter."},
    {"POST", "/cluster/members/{id}/promote", ROUTE_LEADER, SPECIAL_MEMBER_PROMOTE, &membership,
     "Promote a non-voter to voter."},
    {"POST", "/cluster/members/{id}/demote", ROUTE_LEADER, SPECIAL_MEMBER_DEMOTE, &membership,
     "Demote a voter to non-voter."},
    {"POST", "/cluster/members/{id}/remove", ROUTE_LEADER, SPECIAL_MEMBER_REMOVE, &membership,
     "Remove a node."},
    {"POST", "/cluster/transfer", ROUTE_LEADER, SPECIAL_TRANSFER, &membership,
     "Transfer leadership to another node."},
    {"POST", "/cluster/snapshot", ROUTE_LEADER, SPECIAL_SNAPSHOT, &snapshot,
     "Take a snapshot on the leader now."},
    {"GET", "/cluster/snapshot/{index}", ROUTE_LOCAL, SPECIAL_BACKUP, NULL,
     "Download this node's snapshot at that index as a backup file.", FOR_ALL(OPERATOR)},
    {"GET", "/cluster/backup/{index}", ROUTE_LOCAL, SPECIAL_NEW_BACKUP, NULL,
     "Download a backup that holds at least that entry, from any node.", FOR_ALL(OPERATOR)},

    /* this node */
    {"GET", "/livez", ROUTE_PLAIN, SPECIAL_LIVEZ, NULL, "Liveness probe.", .root = true, EVERYBODY},
    {"GET", "/readyz", ROUTE_PLAIN, SPECIAL_READYZ, NULL,
     "Readiness probe: a leader is known and this node has caught up.", .root = true, EVERYBODY},
    {"GET", "/metrics", ROUTE_PLAIN, SPECIAL_METRICS, NULL, "Metrics in Prometheus text format.",
     .root = true, FOR_ANY(VIEWER)},
    {"GET", "/api/actuator/health", ROUTE_PLAIN, SPECIAL_HEALTH, &health,
     "Health in the format of Spring Boot Actuator.", .root = true, EVERYBODY},
    {"GET", "/api/health", ROUTE_PLAIN, SPECIAL_HEALTH, &health, "The same as /api/actuator/health.",
     .root = true, EVERYBODY},
    {"GET", "/api/actuator/metrics", ROUTE_PLAIN, SPECIAL_ACTUATOR_METRICS, NULL,
     "Metrics in Prometheus text format.", .root = true, FOR_ANY(VIEWER)},
    {"GET", "/api/actuator/info", ROUTE_PLAIN, SPECIAL_INFO, &info, "Name, version and uptime.", .root = true,
     FOR_ANY(VIEWER)},
    {"GET", "/openapi.json", ROUTE_PLAIN, SPECIAL_OPENAPI, NULL,
     "This API as OpenAPI 3, with exact schemas for client generators.", EVERYBODY},
    {"GET", "/api/openapi-dtm.json", ROUTE_PLAIN, SPECIAL_OPENAPI_DTM, NULL,
     "The DTM-compatible API as OpenAPI 3.", .root = true, EVERYBODY},
};
const uint32_t routes_n = sizeof routes / sizeof routes[0];
