/* What the body of a participant's answer says. */
#ifndef NODE_ANSWER_H
#define NODE_ANSWER_H

#include "statemachine/statemachine.h"

#define ANSWER_WORD_BODY_MAX (64u * 1024) /* bytes of an answer beyond which it is data, whatever it holds */

/* FAILURE or ONGOING when that word is the whole answer, with or without quotes, or the value of the member
 * `dtm_result` or `result` of the object that it is.  Else SUCCESS: the words may stand in data as well. */
enum sm_outcome answer_word(struct assent_bytes answer);

/* What a successful HTTP answer of a JSON-RPC branch says: no error is SUCCESS, error -32901 FAILURE, -32902
 * ONGOING, other errors and what is no JSON-RPC answer ERROR. */
enum sm_outcome answer_jsonrpc(struct assent_bytes answer);

#endif /* NODE_ANSWER_H */
