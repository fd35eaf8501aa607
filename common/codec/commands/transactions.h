/* Commands and queries for transactions, topics, business types and locks.
 * command.h explains the columns. */
#ifndef CODEC_COMMANDS_TRANSACTIONS_H
#define CODEC_COMMANDS_TRANSACTIONS_H

#include "common/codec/command.h"

/* clang-format off */
#define TRANSACTION_COMMANDS(X) \
    X(COMMAND_TXN_BEGIN, 48, txn_begin, FOR(CLIENT), 0, EFFECT_BEGINS) \
    X(COMMAND_TXN_BRANCH, 49, txn_branch, FOR(CLIENT), 0, EFFECT_BEGINS) \
    /* a declared step, which becomes a branch of the outermost transaction */ \
    X(COMMAND_TXN_STEP, 121, txn_step, FOR(CLIENT), 0, EFFECT_BEGINS) \
    X(COMMAND_TXN_COMMIT, 50, txn_commit, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_TXN_ROLLBACK, 51, txn_rollback, FOR(CLIENT), 0, EFFECT_DECIDES) \
    /* the caller's local transaction decides from now on, and that has ended */ \
    X(COMMAND_TXN_DELEGATE, 123, txn_delegate, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_TXN_CONCLUDE, 124, txn_conclude, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_BRANCH_REPORT, 52, branch_report, INTERNAL, 0, EFFECT_FREES) \
    /* a whole saga in one command: begin, plan and go */ \
    X(COMMAND_SAGA_SUBMIT, 53, saga_submit, FOR(CLIENT), 0, EFFECT_BEGINS) \
    /* an operator says how a suspended saga goes on */ \
    X(COMMAND_TXN_RESUME, 54, txn_resume, FOR(OPERATOR), 0, EFFECT_DECIDES) \
    /* several reports in one command */ \
    X(COMMAND_BRANCH_REPORTS, 55, branch_reports, INTERNAL, 0, EFFECT_FREES) \
    /* a participant that answered "accepted" reports the outcome */ \
    X(COMMAND_BRANCH_ACKNOWLEDGE, 56, branch_acknowledge, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_MESSAGE_PREPARE, 57, message_prepare, FOR(CLIENT), 0, EFFECT_BEGINS) \
    /* a prepared message by its xid, or a whole one */ \
    X(COMMAND_MESSAGE_SUBMIT, 58, message_submit, FOR(CLIENT), 0, EFFECT_DECIDES) \
    /* a prepared message moves to the end of its ordering key's queue */ \
    X(COMMAND_MESSAGE_REQUEUE, 120, message_requeue, FOR(CLIENT), 0, EFFECT_DECIDES) \
    /* a submitted message whose delay has not ended is never delivered */ \
    X(COMMAND_MESSAGE_CANCEL, 125, message_cancel, FOR(CLIENT), 0, EFFECT_DECIDES) \
    /* the outbox row of a step is discarded, because its transaction has rolled back */ \
    X(COMMAND_MESSAGE_DISCARD, 126, message_discard, INTERNAL, 0, EFFECT_FREES) \
    /* the leader drains an outbox table from now on, or no longer */ \
    X(COMMAND_OUTBOX_REGISTER, 122, outbox_register, INTERNAL, 0, EFFECT_DECIDES) \
    X(COMMAND_FREEZE, 60, freeze, FOR(CLIENT), 0, EFFECT_BEGINS) \
    X(COMMAND_UNFREEZE, 61, unfreeze, FOR(CLIENT), 0, EFFECT_FREES) \
    X(COMMAND_WORKFLOW_PREPARE, 62, workflow_prepare, FOR(CLIENT), 0, EFFECT_BEGINS) \
    X(COMMAND_WORKFLOW_STEP, 63, workflow_step, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_WORKFLOW_END, 64, workflow_end, FOR(CLIENT), 0, EFFECT_DECIDES) \
    /* processes: process.h has the positions of their fields */ \
    X(COMMAND_PROCESS_START, 105, process_start, FOR(CLIENT), 0, EFFECT_BEGINS) \
    X(COMMAND_PROCESS_SIGNAL, 106, process_signal, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_PROCESS_CANCEL, 107, process_cancel, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_PROCESS_ADVANCE, 108, process_advance, FOR(CLIENT), 0, EFFECT_DECIDES) \
    X(COMMAND_PROCESS_FAIL_CALL, 101, process_fail_call, FOR(OPERATOR), 31, EFFECT_FREES) \
    X(COMMAND_PROCESS_DISCARD_SIGNAL, 102, process_discard_signal, FOR(OPERATOR), 31, EFFECT_FREES) \
    X(COMMAND_PROCESS_FINISH, 103, process_finish, FOR(OPERATOR), 31, EFFECT_FREES) \
    /* what an operator does to one transaction */ \
    X(COMMAND_TXN_ACT, 65, txn_act, FOR(OPERATOR), 0, EFFECT_FREES) \
    /* and to a page of those a filter finds */ \
    X(COMMAND_TXN_ACT_MANY, 66, txn_act_many, FOR(OPERATOR), 0, EFFECT_FREES) \
    X(COMMAND_TOPIC_SUBSCRIBE, 67, topic_subscribe, FOR(OPERATOR), 0, EFFECT_BEGINS) \
    X(COMMAND_TOPIC_UNSUBSCRIBE, 68, topic_unsubscribe, FOR(OPERATOR), 0, EFFECT_FREES) \
    X(COMMAND_TOPIC_REMOVE, 69, topic_remove, FOR(OPERATOR), 0, EFFECT_FREES) \
    X(COMMAND_BUSINESS_PUT, 70, business_put, FOR(ADMIN), 0, EFFECT_BEGINS) \
    X(COMMAND_BUSINESS_REMOVE, 71, business_remove, FOR(ADMIN), 0, EFFECT_FREES) \
    /* begin what the catalogue says a business type is */ \
    X(COMMAND_BUSINESS_EXECUTE, 72, business_execute, FOR(CLIENT), 0, EFFECT_BEGINS) \
    /* an operator mends what a branch is called with */ \
    X(COMMAND_TXN_CORRECT, 78, txn_correct, FOR(OPERATOR), 0, EFFECT_DECIDES) \
    /* the application has committed its branches at databases itself */ \
    X(COMMAND_TXN_FINISHED, 84, txn_finished, FOR(CLIENT), 0, EFFECT_FREES) \
    /* after its registration: another payload, or nothing is to be called */ \
    X(COMMAND_BRANCH_CHANGE, 85, branch_change, FOR(CLIENT), 0, EFFECT_DECIDES) \
    /* the outcomes of transactions that another coordinator has finished */ \
    X(COMMAND_TXN_IMPORT, 110, txn_import, FOR(OPERATOR), 0, EFFECT_BEGINS) \
    /* how the lost cluster has ended transactions of the backup, according to the archive */ \
    X(COMMAND_TXN_ARCHIVED_ENDS, 94, txn_archived_ends, INTERNAL, 0, EFFECT_FREES) \
    /* what is to become of a prepared branch: the recovery rule */ \
    X(COMMAND_TXN_RESOLVE, 86, txn_resolve, FOR(CLIENT), 0, EFFECT_DECIDES)

#define TRANSACTION_QUERIES(X) \
    X(QUERY_TXN_STATUS, 48, txn_status, FOR(VIEWER)) \
    X(QUERY_TXN, 49, txn, FOR(VIEWER)) \
    X(QUERY_PROCESS, 105, process, FOR(VIEWER)) \
    X(QUERY_PROCESS_STORY, 125, process_story, FOR(VIEWER)) \
    X(QUERY_TXN_LIST, 50, txn_list, FOR(VIEWER)) \
    /* transactions by mode and status, for metrics and statistics */ \
    X(QUERY_TXN_COUNTS, 51, txn_counts, FOR(VIEWER)) \
    X(QUERY_FREEZE, 60, freeze, FOR(VIEWER)) /* what a transaction holds or waits for at one resource */ \
    X(QUERY_FREEZE_RESOURCE, 61, freeze_resource, FOR(VIEWER)) /* who holds it, who waits */ \
    X(QUERY_FREEZE_TXN, 62, freeze_txn, FOR(VIEWER)) \
    X(QUERY_FREEZE_LIST, 63, freeze_list, FOR(VIEWER)) \
    X(QUERY_TXN_TREE, 64, txn_tree, FOR(VIEWER)) /* a transaction and those nested in it */ \
    /* what an operator may do to a transaction, and what would follow; the same in brief for many */ \
    X(QUERY_TXN_ACTIONS, 79, txn_actions, FOR(VIEWER)) \
    X(QUERY_TXN_ACTIONS_MANY, 80, txn_actions_many, FOR(VIEWER)) \
    X(QUERY_TOPICS, 66, topics, FOR(VIEWER)) /* one topic or a page of them */ \
    X(QUERY_ORDERING_KEYS, 120, ordering_keys, FOR(VIEWER)) \
    X(QUERY_BUSINESS, 67, business, FOR(VIEWER)) /* one business type or a page of them */ \
    /* totals, rates and times by business type and mode */ \
    X(QUERY_STATISTICS, 68, statistics, FOR(VIEWER)) \
    X(QUERY_LOCKS, 73, locks, FOR(VIEWER)) /* are rows of a database free for a transaction? */ \
    /* a page of namespaces, each with a summary of its transactions */ \
    X(QUERY_NAMESPACES, 75, namespaces, FOR_ALL(VIEWER)) \
    X(QUERY_NAMESPACE, 76, namespace, FOR(VIEWER)) /* the summary of the request's namespace */
/* clang-format on */

enum { TRANSACTION_COMMANDS(ROW_NUMBER) };
enum { TRANSACTION_QUERIES(ROW_NUMBER) };

/* ---- field positions ---- */

enum {
    TXN_BEGIN_XID,
    TXN_BEGIN_MODE,
    TXN_BEGIN_BUSINESS_TYPE,
    TXN_BEGIN_BUSINESS_KEY,
    TXN_BEGIN_TIMEOUT_MS,
    TXN_BEGIN_RETRY_BASE_MS,
    TXN_BEGIN_RETRY_CAP_MS,
    TXN_BEGIN_OWNER,
    TXN_BEGIN_TRACEPARENT,
    TXN_BEGIN_CUSTOM_DATA,
    TXN_BEGIN_BRANCHES
};
/* A branch inside BEGIN's list has the fields of TXN_BRANCH without the xid, in the order below from BRANCH
 * on. */
enum {
    TXN_BRANCH_XID,
    TXN_BRANCH_BRANCH,
    TXN_BRANCH_CONFIRM_URL,
    TXN_BRANCH_CANCEL_URL,
    TXN_BRANCH_PAYLOAD,
    TXN_BRANCH_HEADERS,
    TXN_BRANCH_TIMEOUT_MS
};
enum {
    TXN_STEP_XID,
    TXN_STEP_BRANCH,
    TXN_STEP_INCARNATION,
    TXN_STEP_STEP,
    TXN_STEP_CONFIRM_URL,
    TXN_STEP_CANCEL_URL,
    TXN_STEP_PAYLOAD,
    TXN_STEP_KEEP_RESULT,
    TXN_STEP_SIGNING_KEY,
    TXN_STEP_TIMEOUT_MS,
    /* Of the transaction, if the step begins it (statemachine/transactions/on_demand.h). */
    TXN_STEP_TRANSACTION_TIMEOUT_MS,
    TXN_STEP_BUSINESS_TYPE,
    TXN_STEP_BUSINESS_KEY,
    TXN_STEP_OWNER,
    TXN_STEP_TRACEPARENT,
    TXN_STEP_TRACESTATE,
    TXN_STEP_APPLICATION,
    /* The caller's query (statemachine/transactions/caller/delegate.h): all four, or none. */
    TXN_STEP_CALLER_BRANCH,
    TXN_STEP_QUERY_URL,
    TXN_STEP_QUERY_SIGNING_KEY,
    TXN_STEP_QUERY_PAYLOAD,
    TXN_STEP_CLAIMS /* request ids with their tokens, as in the header Assent-Claims */
};
enum {
    TXN_DELEGATE_XID,
    TXN_DELEGATE_BRANCH,
    TXN_DELEGATE_QUERY_URL,
    TXN_DELEGATE_SIGNING_KEY,
    TXN_DELEGATE_PAYLOAD,
    TXN_DELEGATE_TIMEOUT_MS,
    TXN_DELEGATE_INCARNATION,
    TXN_DELEGATE_HAND_OVER
};
enum { TXN_CONCLUDE_XID, TXN_CONCLUDE_BRANCH, TXN_CONCLUDE_COMMITTED };
#define STEP_KEY_BYTES_MIN 32
#define STEP_KEY_BYTES_MAX 512 /* as stored, which may be encrypted */
enum { STATEMENT_SQL, STATEMENT_ANY /* it may change no row */ };
/* A try is one database transaction of a few statements; longer texts belong in a stored procedure. */
#define STATEMENTS_MAX      16 /* of a branch */
#define STATEMENT_BYTES_MAX (16u * 1024)
/* Options of a branch or a step.  They follow its own fields, from position TXN_BRANCH_OPTIONS or
 * SAGA_STEP_OPTIONS on, and the list is closed: the next position is taken in both.  A new field of
 * a branch gets the position after TXN_BRANCH_ISOLATION, one of a step the position after
 * SAGA_STEP_TOMBSTONE. */
enum branch_option {
    BRANCH_OPTION_PROTOCOL,      /* "http" (absent) or "json-rpc" */
    BRANCH_OPTION_RETRY_BASE_MS, /* these four: in place of the transaction's */
    BRANCH_OPTION_RETRY_CAP_MS,
    BRANCH_OPTION_RETRY_FACTOR,
    BRANCH_OPTION_RETRY_JITTER,
    BRANCH_OPTION_RETRY_LIMIT, /* failed calls of one operation after which it has failed for good */
    BRANCH_OPTION_NR
};
#define TXN_BRANCH_OPTIONS    7
#define TXN_BRANCH_TRY_URL    13 /* called when the begin says `execute` */
#define TXN_BRANCH_RESOURCE   14 /* a registered database, in place of the URLs */
#define TXN_BRANCH_STATEMENTS 15 /* of a business type: what the try executes there */
/* Rows that a client of Seata has changed (rows.h): frozen with the registration, or it is refused. */
#define TXN_BRANCH_LOCKS     16
#define TXN_BRANCH_FAIL_FAST 17 /* who asks for them keeps others out of the database while it waits */
/* Step results, of a branch here and of a step below: `useResults` is the next position. */
#define TXN_BRANCH_KEEP_RESULT 18
#define TXN_BRANCH_USE_RESULTS 19
#define TXN_BRANCH_ISOLATION   20           /* the lowest level at which its statements run */
#define RESULT_BYTES_MAX       (64u * 1024) /* as JSON text */
#define RESULT_SOURCES_MAX     16           /* names in `useResults`: a MiB of results */
/* Longest list of rows: as many as one transaction may hold, with keys of 60 bytes. */
#define LOCKS_BYTES_MAX (256u * 1024)
/* Options of every command that begins a transaction, from position ..._OPTIONS on.  This list is
 * closed too: TXN_BEGIN_EXECUTE has the next position.  A new option of all modes gets a position
 * of its own in each command, after the last field there. */
enum txn_option {
    OPTION_PARENT,          /* xid of the transaction this one is nested in */
    OPTION_HEADERS,         /* of every call */
    OPTION_CALL_TIMEOUT_MS, /* of calls whose branch names none */
    OPTION_RETRY_FACTOR,    /* percent, 100 to 1000; 200 if absent */
    OPTION_RETRY_JITTER,    /* percent of the wait, 0 to 100 */
    OPTION_ORDER,           /* calls of the second phase: "parallel", "forward", "reverse" */
    OPTION_PROTOCOL,        /* "http" or "json-rpc", of branches that name none */
    OPTION_STYLE,           /* enum sm_style */
    OPTION_KEEP, /* an xid that is there answers with the stored transaction, whatever its content */
    OPTION_HOLD, /* a saga: prepared only; the same xid submitted without it starts it */
    OPTION_NR
};
#define TXN_BEGIN_OPTIONS   11
#define TXN_BEGIN_EXECUTE   21 /* call the branches' try, then decide */
#define SAGA_SUBMIT_OPTIONS 14
/* A client of Seata begins it: seata.h.  Behind the tracestate. */
#define TXN_BEGIN_SEATA 23
/* W3C tracestate, which goes wherever the traceparent goes.  Of every command that begins a transaction the
 * field after its options, and of TXN_BEGIN the one after `execute`. */
#define TRACESTATE_AT(options) ((options) + OPTION_NR + ((options) == TXN_BEGIN_OPTIONS))
#define STEP_CLAIMS_BYTES_MAX  2048
#define TRACESTATE_BYTES_MAX   512 /* what everybody passes on at least (W3C Trace Context, 3.3.1.5) */
/* As TXN_BEGIN up to the custom data; both message commands. */
enum { MESSAGE_STEPS = TXN_BEGIN_BRANCHES, MESSAGE_CONCURRENT, MESSAGE_QUERY_URL, MESSAGE_DELAY_MS };
#define MESSAGE_OPTIONS 14
enum {
    MESSAGE_ORDERING_KEY = TRACESTATE_AT(MESSAGE_OPTIONS) + 1,
    /* Of a prepare only: the sender's registered database, and what the sender has read there (binding.h). */
    MESSAGE_RESOURCE,
    MESSAGE_DATABASE_IDENTITY,
    MESSAGE_DATABASE_LOCATION
};
/* Of a submit only: it is made of a row of an outbox table, and needs this earlier message to exist. */
enum { MESSAGE_OF_ROW = MESSAGE_ORDERING_KEY + 1, MESSAGE_AFTER };
enum { MESSAGE_DISCARD_KEY, MESSAGE_DISCARD_STEP }; /* hashes: statemachine/discards.h */
/* An empty identity removes the registration; `renew` replaces an equal one. */
enum { OUTBOX_REGISTER_RESOURCE, OUTBOX_REGISTER_IDENTITY, OUTBOX_REGISTER_RENEW };
/* The application that sends a command which begins a transaction, as the node knows it.  It is the default
 * of `owner`, but a repeated request may come from another application. */
#define TXN_BEGIN_APPLICATION        24
#define SAGA_SUBMIT_APPLICATION      25
#define MESSAGE_APPLICATION          29
#define WORKFLOW_PREPARE_APPLICATION 24
#define BUSINESS_EXECUTE_APPLICATION 13
/* Which of these positions a command has; 0: none. */
uint32_t command_find_application(uint32_t type);
/* If `*bytes` is a valid command that has such a field, and names neither an application nor an owner, it
 * becomes a copy with `name` there.  Gives its memory to free(), else NULL. */
void *command_name_application(struct assent_bytes *bytes, struct assent_bytes name);
enum { MESSAGE_REQUEUE_XID };
enum { MESSAGE_CANCEL_XID, MESSAGE_CANCEL_REASON };
/* The saga is made of a row of an outbox table, whose resource this names. */
#define SAGA_SUBMIT_OF_ROW 26
enum {
    QUERY_ORDERING_KEYS_KEY,
    QUERY_ORDERING_KEYS_BLOCKED,
    QUERY_ORDERING_KEYS_AFTER,
    QUERY_ORDERING_KEYS_LIMIT
};
enum { WORKFLOW_PREPARE_NAME = TXN_BEGIN_BRANCHES, WORKFLOW_PREPARE_CALLBACK_URL, WORKFLOW_PREPARE_DATA };
#define WORKFLOW_PREPARE_OPTIONS 13
enum { WORKFLOW_STEP_XID, WORKFLOW_STEP_BRANCH, WORKFLOW_STEP_OP, WORKFLOW_STEP_STATUS, WORKFLOW_STEP_DATA };
enum {
    WORKFLOW_END_XID,
    WORKFLOW_END_STATUS,
    WORKFLOW_END_REASON,
    WORKFLOW_END_RESULT,
    WORKFLOW_END_KEEP /* as TXN_COMMIT_KEEP */
};
enum {
    ACKNOWLEDGE_XID,
    ACKNOWLEDGE_BRANCH,
    ACKNOWLEDGE_OUTCOME,
    ACKNOWLEDGE_ERROR,
    ACKNOWLEDGE_RESULT,
    ACKNOWLEDGE_OP,
    ACKNOWLEDGE_INCARNATION,
    ACKNOWLEDGE_TOKEN /* of the call that it responds to */
};
#define BRANCH_REPORTS_MAX 256
enum { BRANCH_REPORTS_REPORTS };
enum {
    TXN_ACT_XID,
    TXN_ACT_ACT,
    TXN_ACT_BY,
    TXN_ACT_REASON,
    TXN_ACT_BRANCH,
    TXN_ACT_DECISION, /* of settle */
    TXN_ACT_OVERRIDE,
    TXN_ACT_EVIDENCE,
    TXN_ACT_STATE /* that a preview has shown */
};
/* What the leader has found in the databases, for one transaction (statemachine/evidence.h).  In each
 * command the list of these follows `override`. */
enum { EVIDENCE_XID, EVIDENCE_FOUND, EVIDENCE_DETAIL };
#define EVIDENCE_DETAIL_BYTES_MAX 400
enum { TXN_IMPORT_SOURCE, TXN_IMPORT_TRANSACTIONS, TXN_IMPORT_BY, TXN_IMPORT_REASON };
enum { IMPORTED_XID, IMPORTED_MODE, IMPORTED_STATUS, IMPORTED_REASON, IMPORTED_RESULT };
#define TXN_IMPORT_ROWS_MAX 256
enum { TXN_RESOLVE_PREPARED_ID, TXN_RESOLVE_XID, TXN_RESOLVE_BRANCH, TXN_RESOLVE_PREDATES_RESTORE };
enum {
    TXN_ARCHIVED_ENDS_COMMITTED, /* these two list xids */
    TXN_ARCHIVED_ENDS_ROLLED_BACK,
    TXN_ARCHIVED_ENDS_OUTCOMES /* of any namespace */
};
enum {
    ARCHIVED_OUTCOME_NAMESPACE,
    ARCHIVED_OUTCOME_XID,
    ARCHIVED_OUTCOME_PLACE,     /* statemachine/shared/restores.h */
    ARCHIVED_OUTCOME_HEURISTIC, /* otherwise it is unverified */
    ARCHIVED_OUTCOME_ERROR
};
enum {
    TXN_CORRECT_XID,
    TXN_CORRECT_BY,
    TXN_CORRECT_REASON,
    TXN_CORRECT_BRANCH,
    TXN_CORRECT_URL,
    TXN_CORRECT_PAYLOAD,
    TXN_CORRECT_PAYLOAD_BASE64,
    TXN_CORRECT_STATE
};
/* From number TXN_ACT_MANY_FILTER on as QUERY_TXN_LIST. */
enum { TXN_ACT_MANY_ACT, TXN_ACT_MANY_BY, TXN_ACT_MANY_REASON, TXN_ACT_MANY_FILTER };
#define TXN_ACT_MANY_DECISION 17 /* after the filter: a further filter field goes after these */
#define TXN_ACT_MANY_OVERRIDE 18
#define TXN_ACT_MANY_EVIDENCE 19
#define TXN_ACT_MANY_ONLY     20 /* the rows of a preview: no other transaction is affected */
enum { PREVIEWED_XID, PREVIEWED_CREATED_US, PREVIEWED_STATUS, PREVIEWED_STATE };
enum { TOPIC_TOPIC, TOPIC_URL, TOPIC_REMARK };
/* Who and why, for the record, after each command's own fields. */
enum { TOPIC_SUBSCRIBE_BY = TOPIC_REMARK + 1, TOPIC_SUBSCRIBE_REASON };
enum { TOPIC_UNSUBSCRIBE_BY = TOPIC_URL + 1, TOPIC_UNSUBSCRIBE_REASON };
enum { TOPIC_REMOVE_BY = TOPIC_TOPIC + 1, TOPIC_REMOVE_REASON };
/* What a business type is: the fields of the mode's own command that do not differ from one execution to the
 * next. */
enum {
    BUSINESS_PUT_TYPE,
    BUSINESS_PUT_MODE, /* TCC, XA, AT, SAGA, MESSAGE */
    BUSINESS_PUT_DESCRIPTION,
    BUSINESS_PUT_TIMEOUT_MS,
    BUSINESS_PUT_RETRY_BASE_MS,
    BUSINESS_PUT_RETRY_CAP_MS,
    BUSINESS_PUT_RETRY_FACTOR,
    BUSINESS_PUT_RETRY_JITTER,
    BUSINESS_PUT_HEADERS,
    BUSINESS_PUT_CALL_TIMEOUT_MS,
    BUSINESS_PUT_PROTOCOL,
    BUSINESS_PUT_ORDER,    /* of TCC, XA and AT */
    BUSINESS_PUT_BRANCHES, /* of TCC, XA and AT */
    BUSINESS_PUT_STEPS,    /* of a saga or message, and so on to the delay */
    BUSINESS_PUT_CONCURRENT,
    BUSINESS_PUT_ON_FAILURE,
    BUSINESS_PUT_RETRY_LIMIT,
    BUSINESS_PUT_DELAY_MS,
    BUSINESS_PUT_NR, /* what a type is made of ends here */
    BUSINESS_PUT_BY = BUSINESS_PUT_NR,
    BUSINESS_PUT_REASON,
    BUSINESS_PUT_PARAMETERS /* parameters.h */
};
enum { BUSINESS_REMOVE_TYPE, BUSINESS_REMOVE_BY, BUSINESS_REMOVE_REASON };
enum {
    BUSINESS_EXECUTE_TYPE,
    BUSINESS_EXECUTE_MODE, /* refused when the catalogue says another one */
    BUSINESS_EXECUTE_XID,
    BUSINESS_EXECUTE_KEY,
    BUSINESS_EXECUTE_DATA, /* payload of branches that have none of their own */
    BUSINESS_EXECUTE_TIMEOUT_MS,
    BUSINESS_EXECUTE_OWNER,
    BUSINESS_EXECUTE_TRACEPARENT,
    BUSINESS_EXECUTE_CUSTOM_DATA,
    BUSINESS_EXECUTE_PARENT,
    BUSINESS_EXECUTE_TRACESTATE,
    BUSINESS_EXECUTE_CHECKED,  /* digest of the parameters that the leader checked the data against */
    BUSINESS_EXECUTE_VIOLATION /* what it found; empty: nothing */
};
#define BUSINESS_VIOLATION_BYTES_MAX 256
enum { QUERY_BUSINESS_TYPE, QUERY_BUSINESS_AFTER, QUERY_BUSINESS_LIMIT };
enum { QUERY_STATISTICS_TYPE, QUERY_STATISTICS_MODE };
enum { QUERY_TOPICS_TOPIC, QUERY_TOPICS_AFTER, QUERY_TOPICS_LIMIT };
enum {
    TXN_COMMIT_XID,
    TXN_COMMIT_KEEP,    /* where commit would be refused, change nothing and answer with the present state */
    TXN_COMMIT_HEADERS, /* these three, if present, replace those of the begin */
    TXN_COMMIT_CALL_TIMEOUT_MS,
    TXN_COMMIT_RETRY_BASE_MS,
    TXN_COMMIT_FINISH_MS, /* the application finishes the branches at databases itself, and needs so long */
    TXN_COMMIT_OVER,      /* an engine has carried out its saga: nobody of it is called (seata.h) */
    TXN_COMMIT_PREPARED   /* the client vouches for its branches at databases; only the leader reads it */
};
#define FINISH_MS_MAX 60000
enum { TXN_FINISHED_XID, TXN_FINISHED_BRANCH, TXN_FINISHED_OUTCOME, TXN_FINISHED_ERROR };
enum {
    BRANCH_CHANGE_XID,
    BRANCH_CHANGE_BRANCH,
    BRANCH_CHANGE_PAYLOAD, /* absent: it stays */
    BRANCH_CHANGE_OVER,    /* nothing is to be confirmed or cancelled: it did nothing, or undid it itself */
    BRANCH_CHANGE_RESULT   /* of a try that the application has called itself */
};
enum {
    TXN_ROLLBACK_XID,
    TXN_ROLLBACK_REASON,
    TXN_ROLLBACK_KEEP,          /* as TXN_COMMIT_KEEP; and a saga is never rolled back this way */
    TXN_ROLLBACK_OVER,          /* as TXN_COMMIT_OVER */
    TXN_ROLLBACK_OUTCOME,       /* work outside the transaction may have been committed */
    TXN_ROLLBACK_CALLER_BRANCH, /* the caller's row of this branch will never commit */
    TXN_ROLLBACK_FAILED_BRANCH, /* the first step that has failed */
    TXN_ROLLBACK_FAILURE        /* its message; a long one is cut, since the rollback matters more */
};
enum {
    BRANCH_REPORT_XID,
    BRANCH_REPORT_BRANCH,
    BRANCH_REPORT_OP,
    BRANCH_REPORT_ATTEMPT,
    BRANCH_REPORT_SUCCESS,
    BRANCH_REPORT_ERROR,
    BRANCH_REPORT_OUTCOME, /* enum sm_outcome, of a saga's calls; absent: SUCCESS or ERROR by `success` */
    BRANCH_REPORT_RETRY_AFTER_MS, /* what the participant asked for; 0: nothing */
    BRANCH_REPORT_TURN,           /* enum sm_turn */
    BRANCH_REPORT_CERTAINTY,      /* enum sm_certainty; a success with an error and without it is heuristic */
    BRANCH_REPORT_RESULT_KIND,    /* enum sm_result_kind */
    BRANCH_REPORT_RESULT
};
#define RETRY_AFTER_MS_MAX (3600u * 1000) /* a wait that a participant may ask for */
/* As TXN_BEGIN up to the custom data. */
enum {
    SAGA_SUBMIT_STEPS = TXN_BEGIN_BRANCHES,
    SAGA_SUBMIT_CONCURRENT,
    SAGA_SUBMIT_ON_FAILURE,
    SAGA_SUBMIT_RETRY_LIMIT
};
enum {
    TXN_RESUME_XID,
    TXN_RESUME_MOVE,
    TXN_RESUME_BY,
    TXN_RESUME_REASON,
    TXN_RESUME_BRANCH,
    TXN_RESUME_OVERRIDE,
    TXN_RESUME_EVIDENCE
};
enum {
    SAGA_STEP_BRANCH,
    SAGA_STEP_ACTION_URL,
    SAGA_STEP_COMPENSATE_URL,
    SAGA_STEP_PAYLOAD,
    SAGA_STEP_HEADERS,
    SAGA_STEP_TIMEOUT_MS,
    SAGA_STEP_AFTER
};
#define SAGA_STEP_OPTIONS        7
#define SAGA_STEP_ACKNOWLEDGE_MS 13 /* asynchronous: how long a 202 waits for the acknowledgement */
#define SAGA_STEP_KEEP_RESULT    14
#define SAGA_STEP_USE_RESULTS    15
/* The tombstone is for a message's step only (statemachine/transactions/delivery/content.h). */
enum { SAGA_STEP_PAYLOAD_BASE64 = 16, SAGA_STEP_KEY_BASE64, SAGA_STEP_TOMBSTONE };
#define MESSAGE_KEY_BASE64_BYTES_MAX 2048
#define MESSAGE_KEY_BYTES_MAX        1024 /* a key of this size fits that field even if it is encrypted */
/* The numbers are written out, since old entries hold them: an option too many must not move them. */
static_assert(TXN_BRANCH_OPTIONS + BRANCH_OPTION_NR == TXN_BRANCH_TRY_URL &&
                  SAGA_STEP_OPTIONS + BRANCH_OPTION_NR == SAGA_STEP_ACKNOWLEDGE_MS &&
                  TXN_BEGIN_OPTIONS + OPTION_NR == TXN_BEGIN_EXECUTE,
              "the options are closed lists: see above where a new field goes");
static_assert(TRACESTATE_AT(TXN_BEGIN_OPTIONS) + 1 == TXN_BEGIN_SEATA, "one behind the other");
enum { QUERY_TXN_STATUS_XID, QUERY_TXN_STATUS_ARCHIVE, QUERY_TXN_STATUS_WAIT_MS /* read by the node */ };
enum { QUERY_TXN_XID, QUERY_TXN_ARCHIVE };
enum {
    QUERY_TXN_LIST_STATUS,
    QUERY_TXN_LIST_MODE,
    QUERY_TXN_LIST_BUSINESS_TYPE,
    QUERY_TXN_LIST_AFTER,
    QUERY_TXN_LIST_LIMIT,
    QUERY_TXN_LIST_BUSINESS_KEY,
    QUERY_TXN_LIST_ORDER,         /* "newest" (absent) or "oldest" first */
    QUERY_TXN_LIST_FROM_US,       /* begun at or after */
    QUERY_TXN_LIST_TO_US,         /* begun before */
    QUERY_TXN_LIST_ERROR_TEXT,    /* part of the last error */
    QUERY_TXN_LIST_OLDER_THAN_MS, /* unfinished, and begun so long ago */
    QUERY_TXN_LIST_FAILING,       /* unfinished, and its last call failed */
    QUERY_TXN_LIST_NEXT_AFTER_MS, /* unfinished, and nothing of it is called sooner than that */
    QUERY_TXN_LIST_OUTCOME,       /* in doubt, heuristic or unverified */
    QUERY_TXN_LIST_NR,
    QUERY_TXN_LIST_RESOURCE = QUERY_TXN_LIST_NR, /* of the query only: unfinished, with a branch there */
    QUERY_TXN_LIST_ARCHIVE,
    QUERY_TXN_LIST_PREFIX, /* of the query only: begins its xid or its business key */
    QUERY_TXN_LIST_OWNER,  /* of the query only, like the rest */
    QUERY_TXN_LIST_WAITING_FOR,
    QUERY_TXN_LIST_STEP,       /* unfinished, and this branch is in progress or has failed */
    QUERY_TXN_LIST_OVERDUE_MS, /* unfinished, and some of its work has been due for so long */
    QUERY_TXN_LIST_TEXT,       /* part of the reason or of the last error */
    QUERY_TXN_LIST_KIND,
    QUERY_TXN_LIST_PROCESS, /* a process of this name */
    QUERY_TXN_LIST_SIGNAL   /* a process that waits for this signal */
};
static_assert(TXN_ACT_MANY_FILTER + QUERY_TXN_LIST_NR == TXN_ACT_MANY_DECISION,
              "stored positions never move");
enum {
    QUERY_TXN_ACTIONS_XID,
    QUERY_TXN_ACTIONS_ACTION,
    QUERY_TXN_ACTIONS_BRANCH,
    QUERY_TXN_ACTIONS_OVERRIDE
};
enum { QUERY_TXN_ACTIONS_MANY_XIDS, QUERY_TXN_ACTIONS_MANY_REPORT };
#define WORDS_ACTION "commit rollback continue reviewed retry resume pause back force correct skip"
enum { QUERY_TXN_COUNTS_ALL };
enum { QUERY_NAMESPACES_AFTER, QUERY_NAMESPACES_LIMIT };
/* "table:key", a document, an account: what a freeze names is the application's. */
#define FREEZE_RESOURCE_BYTES_MAX 256
enum { FREEZE_XID, FREEZE_RESOURCE, FREEZE_MODE, FREEZE_WAIT_MS };
enum { UNFREEZE_XID, UNFREEZE_RESOURCE, UNFREEZE_BY /* an operator: on record */, UNFREEZE_REASON };
enum { QUERY_FREEZE_XID, QUERY_FREEZE_RESOURCE_NAME, QUERY_FREEZE_WAIT_MS /* read by the node */ };
enum { QUERY_LOCKS_XID, QUERY_LOCKS_URL, QUERY_LOCKS_LOCKS };
enum { QUERY_FREEZE_RESOURCE_RESOURCE };
enum { QUERY_FREEZE_TXN_XID, QUERY_FREEZE_TXN_AFTER, QUERY_FREEZE_TXN_LIMIT };
enum { QUERY_FREEZE_LIST_PREFIX, QUERY_FREEZE_LIST_AFTER, QUERY_FREEZE_LIST_LIMIT };

#endif /* CODEC_COMMANDS_TRANSACTIONS_H */
