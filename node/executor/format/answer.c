/* What the body of a participant's answer says.
 *
 * Only a few members matter.  Whatever else the answer holds must not keep it from being read (members.h). */
#include "node/executor/format/answer.h"

#include <nettle/base64.h>
#include <stdlib.h>
#include <string.h>

#include "common/call/members.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/codec/text.h"
#include "common/encoding.h"

#define CODE_FAILURE (-32901)
#define CODE_ONGOING (-32902)

static bool has_member(struct assent_bytes object, const char *name)
{
    struct assent_bytes value;
    return members_find(object, name, &value) && value.size > 0;
}

enum sm_outcome answer_jsonrpc(struct assent_bytes answer)
{
    struct assent_bytes error, result, code;
    char digits[32] = "", *end;
    answer = members_trim(answer);
    if (!members_find(answer, "error", &error) || !members_find(answer, "result", &result))
        return SM_OUTCOME_ERROR;
    if (error.size == 0 && result.size == 0 && !has_member(answer, "jsonrpc") &&
        !has_member(answer, "dtm_result"))
        return SM_OUTCOME_ERROR; /* such as a gateway's refusal; some servers omit a null result */
    if (error.size == 0 || bytes_equal(error, bytes_of("null")))
        return SM_OUTCOME_SUCCESS;
    if (!members_find(error, "code", &code) || code.size == 0 || code.size >= sizeof digits)
        return SM_OUTCOME_ERROR;
    memcpy(digits, code.base, code.size);
    const double number = strtod(digits, &end);
    if (end != digits + code.size)
        return SM_OUTCOME_ERROR;
    return number == CODE_FAILURE   ? SM_OUTCOME_FAILURE
           : number == CODE_ONGOING ? SM_OUTCOME_ONGOING
                                    : SM_OUTCOME_ERROR;
}

/* ---- results ---- */

struct assent_bytes answer_find_jsonrpc_result(struct assent_bytes answer)
{
    struct assent_bytes result;
    return members_find(members_trim(answer), "result", &result) ? result : (struct assent_bytes){NULL, 0};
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
    if (body.size == 0)
        return SM_RESULT_EMPTY;
    if (binary || !text_is_utf8(body)) {
        put_base64(body, out);
        return SM_RESULT_BINARY;
    }
    body = encoding_skip_utf8_mark(body);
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
    if (value.size > 0 && !value.overflow)
        json_put_unmarked(out, (struct assent_bytes){(const uint8_t *)value.base, value.size});
    const bool fits = !value.overflow && !out->overflow;
    text_close(&value);
    if (!fits)
        text_reset(out);
    return fits ? kind : SM_RESULT_TOO_LARGE;
}
