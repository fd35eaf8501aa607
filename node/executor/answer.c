/* What the body of a participant's answer says.
 *
 * Only a few members matter.  Whatever else the answer holds must not keep it from being read: numbers beyond
 * 64 bits become floating-point ones, and strings may contain \u0000. */
#include "node/executor/answer.h"

#include <jansson.h>
#include <string.h>

#include "common/codec/bytes.h"

#define LOAD_FLAGS   (JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL)
#define CODE_FAILURE (-32901)
#define CODE_ONGOING (-32902)

static enum sm_outcome word_outcome(const char *text, size_t size)
{
    if (size == 7 && memcmp(text, "FAILURE", 7) == 0)
        return SM_OUTCOME_FAILURE;
    if (size == 7 && memcmp(text, "ONGOING", 7) == 0)
        return SM_OUTCOME_ONGOING;
    return SM_OUTCOME_SUCCESS;
}

static enum sm_outcome value_outcome(const json_t *value)
{
    return json_is_string(value) ? word_outcome(json_string_value(value), json_string_length(value))
                                 : SM_OUTCOME_SUCCESS;
}

enum sm_outcome answer_word(struct assent_bytes answer)
{
    answer = bytes_trimmed(answer);
    enum sm_outcome outcome = word_outcome((const char *)answer.base, answer.size);
    if (outcome != SM_OUTCOME_SUCCESS || answer.size == 0 || answer.size > ANSWER_WORD_BODY_MAX)
        return outcome;
    json_t *root = json_loadb((const char *)answer.base, answer.size, LOAD_FLAGS, NULL);
    outcome = value_outcome(root);
    if (outcome == SM_OUTCOME_SUCCESS)
        outcome = value_outcome(json_object_get(root, "dtm_result"));
    if (outcome == SM_OUTCOME_SUCCESS)
        outcome = value_outcome(json_object_get(root, "result"));
    json_decref(root);
    return outcome;
}

enum sm_outcome answer_jsonrpc(struct assent_bytes answer)
{
    json_t *root =
        answer.size > 0 ? json_loadb((const char *)answer.base, answer.size, LOAD_FLAGS, NULL) : NULL;
    enum sm_outcome outcome = SM_OUTCOME_ERROR;
    if (json_is_object(root)) {
        const json_t *error = json_object_get(root, "error");
        double code = json_number_value(json_object_get(error, "code"));
        if (error == NULL || json_is_null(error))
            outcome = SM_OUTCOME_SUCCESS;
        else if (code == CODE_FAILURE)
            outcome = SM_OUTCOME_FAILURE;
        else if (code == CODE_ONGOING)
            outcome = SM_OUTCOME_ONGOING;
    }
    json_decref(root);
    return outcome;
}
