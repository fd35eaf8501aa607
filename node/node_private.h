/* What node.c and node_stop.c share. */
#ifndef NODE_NODE_PRIVATE_H
#define NODE_NODE_PRIVATE_H

#include "node/node.h"

/* Undo a half-made node: everything is told to close, then the loop runs until it has. */
void node_unwind(struct node *node);

#endif /* NODE_NODE_PRIVATE_H */
