/* The timers by which a leader advances the time of the state machine. */
#ifndef NODE_REPLICA_NODE_TIME_H
#define NODE_REPLICA_NODE_TIME_H

#include "node/replica/context.h"

/* Wake when the next timer of the state is due; only a leader does. */
void node_arm_due(struct node *node);
/* The same after the elapsed time has jumped. */
void node_rearm_due(struct node *node);
/* From now on, entries keep the time while something waits for it. */
void node_keep_time(struct node *node);

#endif /* NODE_REPLICA_NODE_TIME_H */
