/* The result of the leader call that says what transactions wait for. */
#ifndef NODE_WAIT_CALL_H
#define NODE_WAIT_CALL_H

#include "common/codec/codec.h"

struct node;

/* The reasons as the API names them. */
#define WAIT_CALL_REASONS                                                                                    \
    "UNKNOWN APPLICATION OPERATOR LOCK CHILD PARENT ORDERING_KEY ACKNOWLEDGEMENT DELAY RETRY CONCURRENCY "   \
    "PAUSE BREAKER CALL_LIMIT CONNECTION RESPONSE"

/* Are these a list of xids and a namespace, within their limits? */
bool wait_call_validate(const struct codec_node *args);
/* Write the key `waits` and its list, for valid arguments.  Between node_sm_enter() and node_sm_leave(). */
void wait_call_write(struct node *node, const struct codec_node *args, struct codec_writer *out);

#endif /* NODE_WAIT_CALL_H */
