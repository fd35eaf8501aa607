/* What node.c, node_app.c, node_stop.c and node_time.c share. */
#ifndef NODE_NODE_PRIVATE_H
#define NODE_NODE_PRIVATE_H

#include "node/node.h"

/* ---- node_time.c ---- */

/* Wake when the next timer of the state is due; only a leader does. */
void node_arm_due(struct node *node);
/* From now on, entries keep the time while something waits for it. */
void node_keep_time(struct node *node);

/* ---- node_stop.c ---- */

/* Undo a half-made node: everything is told to close, then the loop runs until it has. */
void node_unwind(struct node *node);

#endif /* NODE_NODE_PRIVATE_H */
