/* The leader call that says what transactions wait for. */
#ifndef NODE_WAIT_CALL_H
#define NODE_WAIT_CALL_H

/* The reasons as the API names them. */
#define WAIT_CALL_REASONS                                                                                    \
    "UNKNOWN APPLICATION OPERATOR LOCK CHILD PARENT ORDERING_KEY ACKNOWLEDGEMENT SIGNAL SLEEP DELAY RETRY "  \
    "CONCURRENCY CLOSED PAUSE BREAKER CALL_LIMIT CONNECTION RESPONSE"

#endif /* NODE_WAIT_CALL_H */
