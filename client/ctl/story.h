/* Prints what has happened to a transaction, in order.  The server derives the events; this words them. */
#ifndef CTL_STORY_H
#define CTL_STORY_H

#include "client/ctl/process_view.h"

/* `txn` is the response of GET /transaction/{xid}.  `process` is empty unless it is one. */
void story_show(struct piece txn, const struct process_view *process);

#endif /* CTL_STORY_H */
