/* Prints what has happened to a transaction, in order.  The server derives the events; this words them. */
#ifndef CTL_STORY_H
#define CTL_STORY_H

#include "client/ctl/ctl.h"

/* `txn` is the response of GET /transaction/{xid}. */
void story_show(struct piece txn);

#endif /* CTL_STORY_H */
