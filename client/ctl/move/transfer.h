/* The course of a move.  Private to client/ctl/move/. */
#ifndef CTL_MOVE_TRANSFER_H
#define CTL_MOVE_TRANSFER_H

#include "client/ctl/move/mover.h"

/* Both continue from the states that the two clusters have, and leave their result in `m->code`. */
void move_transfer_namespace(struct mover *m);
void move_abandon_transfer(struct mover *m);

#endif /* CTL_MOVE_TRANSFER_H */
