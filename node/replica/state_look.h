/* The look at a state that a killed process left, while this one goes on with it. */
#ifndef NODE_STATE_LOOK_H
#define NODE_STATE_LOOK_H

struct node;

/* Begin it, if there is something to look at: a thread of its own does it, with little priority. */
void state_look_begin(struct node *node);
/* The node closes: the look ends soon, and keeps the loop running until then. */
void state_look_stop(struct node *node);

#endif /* NODE_STATE_LOOK_H */
