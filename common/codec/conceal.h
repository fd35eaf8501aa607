/* Hides applications' data from those who may only watch: viewers, and readers of the log.
 *
 *   https://pay/debit?card=4111&key   ->  https://pay/debit?card=***&***
 *   HTTP 500: {"card":"4111"}         ->  HTTP 500
 *   the error Key (card)=(4111)       ->  ***
 *   the reason step pay: card 4111    ->  step pay
 *
 * A text never grows, and concealing twice changes nothing.  Nothing is stored in this form, so unlike mask.h
 * these rules need no feature level.
 *
 * A viewer gets only asterisks for:
 *   - header values, payloads, results, custom data and the `failure` of a step;
 *   - the values of versioned objects, and the data of workflows and timestamp events;
 *   - the reason of a process's end or cancellation, and the ids of its signals;
 *   - the error of an acknowledgement or of a database.
 *
 * Of a transaction's errors, a viewer gets those that assent recognizes as its own, such as a timeout or
 * a failed connection.  DTM's reason `url:https://pay return failed: BODY` loses its body, as a step's
 * does.  Any other reason that an application or an operator gives is shown.  A viewer cannot use the
 * filters `errorText` and `text`, whose matches would reveal the hidden data. */
#ifndef COMMON_CONCEAL_H
#define COMMON_CONCEAL_H

#include "common/codec/codec.h"

/* Copy `text` to `out` with every value of its URLs' queries masked.  `out` has space for all of it, and may
 * be the text itself. */
struct assent_bytes conceal_queries(struct assent_bytes text, void *out);
/* The beginning of an error or a reason, up to the participant's response that it quotes. */
struct assent_bytes conceal_response(struct assent_bytes text);
/* The same for the error of a transaction or a branch.  An acknowledgement's error is stored as it came,
 * and a database's may quote a row, so of an error that is not known to be the cluster's own only stars are
 * left. */
struct assent_bytes conceal_error(struct assent_bytes error);
/* The same for the reason of a decision or suspension, which may end with an error. */
struct assent_bytes conceal_reason(struct assent_bytes reason);
/* Does it contain the status of a participant's response? */
bool conceal_has_status(struct assent_bytes text);
/* Could this text be what these have left of another? */
bool conceal_may_have_changed(struct assent_bytes text);

/* Apply them to the texts of a parsed result, and mask its header values, payloads, results, the failures of
 * steps and the values of versioned objects. */
void conceal_tree(struct codec_arena *arena, const struct codec_node *tree);
/* The same for an encoded result.  False: it is malformed, and nothing was written. */
bool conceal_result(struct assent_bytes result, struct codec_writer *out);

#endif /* COMMON_CONCEAL_H */
