/* The process: one loop thread that owns the log, the state, the doors and the time. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "node/replica/context.h"

/* Open data directory, state, doors and log.  On failure an assent_error and a sentence in
 * `err`; nothing stays open.  Borrows `config` until node_close(). */
int node_open(struct node *node, uv_loop_t *loop, const struct config *config, char *err, size_t err_size);

/* Begin a graceful stop: say that it is not ready, for stop-delay-ms; then refuse new work, let calls
 * to participants end, hand over leadership, finish replies, close.  The loop runs empty when it is
 * done. */
void node_stop(struct node *node);

/* After the loop ran empty: free the rest. */
void node_close(struct node *node);

#endif /* NODE_NODE_H */
