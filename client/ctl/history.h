/* Prints what has happened to each step of a transaction. */
#ifndef CTL_HISTORY_H
#define CTL_HISTORY_H

#include "client/ctl/ctl.h"

/* `branches` is that member of GET /transaction/{xid}.  Prints nothing if none of them has a history. */
void history_show_branches(struct piece branches);

#endif /* CTL_HISTORY_H */
