/* What the body of a participant's answer says. */
#ifndef NODE_ANSWER_H
#define NODE_ANSWER_H

#include "common/call/call_outcome.h"
#include "node/base/json.h"
#include "statemachine/statemachine.h"

/* What a successful HTTP answer of a JSON-RPC branch says: no error is SUCCESS, error -32901 FAILURE, -32902
 * ONGOING, other errors and what is no JSON-RPC answer ERROR. */
enum sm_outcome answer_jsonrpc(struct assent_bytes answer);
/* The member `result` of such an answer, as it was written; empty: there is none. */
struct assent_bytes answer_find_jsonrpc_result(struct assent_bytes answer);

/* Append a body as one JSON value: JSON without its white space, other text as a string, and anything else,
 * or whatever is `binary`, as a string in base64.  An empty body appends nothing. */
enum sm_result_kind answer_put_value(struct assent_bytes body, bool binary, struct text *out);
/* The same into an empty `out`, as a step result: no part of it looks like a sealed text.  TOO_LARGE, with
 * `out` empty, if it does not fit. */
enum sm_result_kind answer_to_result(struct assent_bytes body, bool binary, struct text *out);

#endif /* NODE_ANSWER_H */
