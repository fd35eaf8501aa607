/* Matches stored sentences against their patterns. */
#include "statemachine/transactions/operator/cause.h"

#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/conceal.h"
#include "common/codec/mask.h"
#include "common/codec/text.h"
#include "common/codec/values.h"
#include "statemachine/transactions/suspend.h"

#define DETAIL_BYTES_MAX 512u
/* An application words its errors freely.  Matched by these patterns, parts of them would reach viewers. */
constexpr size_t REASONS_ONLY = 7;

enum part { PART_OP, PART_ACTION, PART_BRANCH, PART_BY, PART_XID, PART_DETAIL, PART_IGNORED, PART_NR };

/* In a pattern, "%" and one of these letters take the text up to the next literal, or all the rest. */
static const char letters[PART_NR + 1] = "oabwxd_";
static const char *const part_names[PART_DETAIL] = {"op", "action", "branch", "by", "xid"};
static const char *const part_words[PART_NR] = {
    [PART_OP] = "try confirm cancel action compensate",
    [PART_ACTION] = "retry skip force pause resume back correct commit rollback continue",
};

/* The first match counts. */
static const struct {
    const char *code, *pattern;
} causes[] = {
    /* reasons, of which the first REASONS_ONLY are no errors */
    {"RETRIES_EXHAUSTED", "%o of %b failed %_: %d"},
    {"OPERATOR", "settle %a by %w: %d"},
    {"OPERATOR", "%a by %w: %d"},
    {"STEP_FAILED", "step %b: %d"},
    {"STEP_FAILED", "try %b: %d"},
    {"PROCESS_FAILED", "the process has failed: %d"},
    {"PROCESS_CANCELLED", "the process was cancelled: %d"},
    {"RETRY_LIMIT", "retry limit %_ reached"},
    {"RETRY_LIMIT", "RetryCount is greater than RetryLimit%_"},
    {"TIMEOUT", "timeout"},
    {"TIMEOUT", "Timeout after %_ seconds"},
    {"UNSUBMITTED", REASON_UNSUBMITTED},
    {"RESULT_TOO_LARGE", "the result of %b exceeds the limit of %_"},
    {"NOT_PREPARED", SM_REASON_UNPREPARED "%d"},
    {"PRESUMED_ABORT", "presumed abort: %_"},
    {"IN_DOUBT", "in doubt: %_"},
    {"MOVED", "its namespace has moved to another cluster"},
    {"SENDER_ROLLED_BACK", "query: %d"},
    {"CALLER_ROLLED_BACK", "the caller's local transaction has not committed"},
    {"PARENT_ROLLED_BACK", "the transaction around it rolled back"},
    {"PARENT_COMMITTED", "the transaction around it committed without its vote"},
    {"CHILD_ROLLED_BACK", "the nested transaction %x ran steps and rolled back"},
    {"PROCESS_ROLLED_BACK", "its process rolled back"},
    {"ATTEMPT_FLAGGED", "an attempt of its call has a heuristic or unverified outcome"},
    {"CALL_REPLACED", "changed code has replaced the call"},
    {"AWAITED_LOST", "waitFor: that transaction is unknown or was stopped"},
    {"AWAITED_ROLLED_BACK", "waitFor: that transaction has rolled back"},
    /* errors of calls */
    {"AWAITED_OPEN", "waitFor: that transaction has not ended"},
    {"NO_ACKNOWLEDGEMENT", "no acknowledgement within %_"},
    {"ACKNOWLEDGED_FAILURE", "acknowledged as failed"},
    {"PROCESS_IDLE", "the process has not moved in its last run"},
    {"CALL_TIMEOUT", "Operation timed out after %_"},
    {"UNREACHABLE", "Connection timed out after %_"},
    {"UNREACHABLE", "Failed to connect to %_"},
    {"UNKNOWN_HOST", "Could not resolve host: %d"},
    {"UNKNOWN_HOST", "Resolving timed out after %_"},
    /* why there is an outcome */
    {"WITHOUT_CALLER", "an operator has decided without the caller's row"},
    {"CALLER_COMMITTED", "the caller's local transaction has committed"},
    {"COMMITTED_WITHOUT_CHILD",
     "the caller's local transaction has committed, but the nested transaction %x ran steps and rolled back"},
    {"COMMITTED_BEFORE_CHILD",
     "the caller's local transaction has committed, but the nested transaction %x was undecided %_"},
    {"COMMITTED_WITHOUT_STEP", "the caller's local transaction has committed, but the step %b has failed"},
    {"STEPS_LOST", "a restore may have lost its steps, %_"},
    {"MESSAGE_PARKED", "a compensation has sent a message to another destination %_"},
    {"ROW_PRUNABLE", "the caller's database lacks its row, but %_"},
    {"SKIPPED", "an operator has skipped the branch %b"},
    {"CORRECTED", "an operator has corrected a call that may have done its work"},
    {"STOPPED_NESTED", "an operator has stopped it inside the transaction %x"},
    {"OVERRIDDEN", "an operator has overridden the evidence: %d"},
    {"UNCONFIRMED", "the evidence did not confirm an operator's action: %d"},
    {"OUTCOME_OF_BRANCH", "the outcome is that of the branch %b"},
    {"OUTCOME_OF_CHILD", "the outcome is that of the nested transaction %x"},
    {"OUTCOME_OF_CALL", "the process has a call with a heuristic or unverified outcome"},
    {"SIGNAL_UNUSED", "the process has neither used nor undone the signal %d"},
    {"CANCELLED_LATE", "the process has been cancelled by an outbox row, too late to roll back"},
    {"STEPS_NOT_TAKEN", "its start has created no process, so its steps have been confirmed"},
    {"STEPS_MISSING", "the process has not got the steps of the transaction that started it"},
    {"TAKEN_STEPS_LOST", "a restore may have lost the steps of the transaction that started the process"},
    {"RESTORED", "unfinished at a restore: %_"},
    {"NOT_UNDOABLE", "a branch has written to a table without transactions%_"},
    {"TRY_INTERRUPTED", "a try was interrupted, and may have left a write%_"},
    {"UNCOMPENSATED", "step %b was acknowledged as done, and nothing compensates it"},
};

/* A viewer's response is concealed text by text.  A part that took the status of a participant's response
 * would leave the rest of that response uncovered. */
static bool is_valid_part(enum part part, struct assent_bytes value)
{
    uint32_t position;
    if (part == PART_DETAIL)
        return true;
    if (part_words[part] != NULL)
        return value.size > 0 && values_find_word(part_words[part], value, &position);
    return value.size > 0 && !conceal_has_status(value) &&
           (part == PART_IGNORED || value.size <= ASSENT_NAME_BYTES_MAX);
}

static struct assent_bytes get_literal(const char *pattern)
{
    return (struct assent_bytes){(const uint8_t *)pattern, strcspn(pattern, "%")};
}

static bool match_pattern(const char *pattern, struct assent_bytes text, struct assent_bytes parts[PART_NR])
{
    memset(parts, 0, PART_NR * sizeof *parts);
    for (;;) {
        struct assent_bytes literal = get_literal(pattern);
        if (!bytes_have_prefix(text, literal))
            return false;
        (void)row_take(&text, literal.size);
        pattern += literal.size;
        if (*pattern == '\0')
            return text.size == 0;
        const enum part part = (enum part)(strchr(letters, pattern[1]) - letters);
        pattern += 2;
        literal = get_literal(pattern);
        const uint8_t *end = literal.size > 0 ? memmem(text.base, text.size, literal.base, literal.size)
                                              : text.base + text.size;
        if (end == NULL)
            return false;
        parts[part] = (struct assent_bytes){text.base, (size_t)(end - text.base)};
        (void)row_take(&text, parts[part].size);
        if (!is_valid_part(part, parts[part]))
            return false;
    }
}

static const char *classify_text(struct assent_bytes text, bool is_reason, struct assent_bytes parts[PART_NR])
{
    for (size_t i = is_reason ? 0 : REASONS_ONLY; text.size > 0 && i < sizeof causes / sizeof causes[0]; i++)
        if (match_pattern(causes[i].pattern, text, parts))
            return causes[i].code;
    memset(parts, 0, PART_NR * sizeof *parts);
    parts[PART_DETAIL] = text;
    return "OTHER";
}

void cause_write_pair(struct codec_writer *out, const char *key, struct assent_bytes text)
{
    struct assent_bytes parts[PART_NR], inner[PART_NR];
    uint8_t masked[TXN_REASON_BYTES_MAX]; /* responses mask an error only under its usual keys */
    const bool is_reason = strcmp(key, "cause") == 0;
    uint32_t pairs = 3;
    if (text.size == 0)
        return;
    const char *code =
        classify_text(mask_credentials(text_cut(text, sizeof masked), masked), is_reason, parts);
    for (enum part part = 0; part < PART_DETAIL; part++)
        pairs += parts[part].size > 0;
    codec_cstr(out, key);
    codec_map(out, pairs);
    codec_pair_cstr(out, "code", code);
    for (enum part part = 0; part < PART_DETAIL; part++)
        if (parts[part].size > 0)
            codec_pair_text(out, part_names[part], parts[part]);
    codec_pair_text(out, "detail", text_cut(parts[PART_DETAIL], DETAIL_BYTES_MAX));
    codec_pair_cstr(out, "detailCode", classify_text(parts[PART_DETAIL], false, inner));
}
