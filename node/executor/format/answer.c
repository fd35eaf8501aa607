/* What the body of a participant's answer says.
 *
 * Only a few members matter.  Whatever else the answer holds must not keep it from being read: numbers beyond
 * 64 bits become floating-point ones, and strings may contain \u0000. */
#include "node/executor/format/answer.h"

#include <jansson.h>
#include <nettle/base64.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/codec/text.h"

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

/* ---- results ---- */

struct assent_bytes answer_find_jsonrpc_result(struct assent_bytes answer)
{
    struct assent_bytes key, value, result = {NULL, 0};
    answer = bytes_trimmed(answer);
    struct json_cursor cursor = {(const char *)answer.base, (const char *)answer.base + answer.size};
    json_enter(&cursor);
    while (json_next(&cursor, true, &key, &value))
        if (bytes_equal(key, bytes_of("\"result\"")))
            result = value;
    return result;
}

static void put_base64(struct assent_bytes body, struct text *out)
{
    enum { PIECE = 3 * 256 }; /* needs no padding */
    char digits[BASE64_ENCODE_RAW_LENGTH(PIECE)];
    text_char(out, '"');
    for (size_t at = 0; at < body.size; at += PIECE) {
        const size_t size = body.size - at < PIECE ? body.size - at : PIECE;
        base64_encode_raw(digits, size, body.base + at);
        text_put(out, digits, BASE64_ENCODE_RAW_LENGTH(size));
    }
    text_char(out, '"');
}

enum sm_result_kind answer_put_value(struct assent_bytes body, bool binary, struct text *out)
{
    static const char byte_order_mark[] = "\xef\xbb\xbf"; /* .NET writes one */
    if (body.size == 0)
        return SM_RESULT_EMPTY;
    if (binary || !text_is_utf8(body)) {
        put_base64(body, out);
        return SM_RESULT_BINARY;
    }
    if (body.size >= 3 && memcmp(body.base, byte_order_mark, 3) == 0)
        body = (struct assent_bytes){body.base + 3, body.size - 3};
    if (!text_is_json(body)) {
        json_quote(out, body);
        return SM_RESULT_TEXT;
    }
    json_compact(out, body);
    return SM_RESULT_JSON;
}

enum sm_result_kind answer_to_result(struct assent_bytes body, bool binary, struct text *out)
{
    struct text value;
    text_init(&value, out->max);
    const enum sm_result_kind kind = answer_put_value(body, binary, &value);
    /* The mark can stand only inside a string, where an escaped hyphen means the same. */
    for (size_t at = 0; at < value.size;) {
        const char *from = value.base + at;
        const char *mark = memmem(from, value.size - at, SEALED_MARK, sizeof(SEALED_MARK) - 1);
        const size_t plain =
            mark != NULL ? (size_t)(mark - from) + strcspn(SEALED_MARK, "-") : value.size - at;
        text_put(out, from, plain);
        if (mark != NULL)
            text_cstr(out, "\\u002d");
        at += plain + 1;
    }
    const bool fits = !value.overflow && !out->overflow;
    text_close(&value);
    if (!fits)
        text_reset(out);
    return fits ? kind : SM_RESULT_TOO_LARGE;
}
