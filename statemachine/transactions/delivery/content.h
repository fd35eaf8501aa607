/* The parts of a message's step that JSON cannot carry: a binary value, a binary key and a tombstone.  The
 * bytes stay in base64, and perhaps encrypted, until the leader delivers them.  Private to statemachine/. */
#ifndef STATEMACHINE_MESSAGE_CONTENT_H
#define STATEMACHINE_MESSAGE_CONTENT_H

#include "statemachine/transactions/branch.h"

/* Fill the payload and the content of `plan` from a step of a message command. */
int content_parse_step(struct apply *a, const struct codec_node *step, struct branch_plan *plan);
/* Replace the payload of `plan` if the command TXN_CORRECT has one. */
int content_correct(struct apply *a, const struct txn *t, struct branch_plan *plan);
bool content_equal(const struct sm_content *a, const struct sm_content *b);

/* Write the pair "payload", and content_count_pairs() more. */
void content_show(struct codec_writer *out, const struct branch_plan *plan);
uint32_t content_count_pairs(const struct branch_plan *plan);

#endif /* STATEMACHINE_MESSAGE_CONTENT_H */
