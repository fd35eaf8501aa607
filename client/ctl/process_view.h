/* What `txn show` adds for a process: its journal, its signals, and the transactions of its calls. */
#ifndef CTL_PROCESS_VIEW_H
#define CTL_PROCESS_VIEW_H

#include "client/ctl/ctl.h"

struct process_view {
    struct piece shown; /* the response of GET /process/{xid}; empty: there is none */
    struct process_call {
        struct piece entry; /* of the journal, or the open position */
        struct answer txn;
    } *calls; /* the latest that could be read */
    size_t calls_n;
    struct answer response; /* private */
};

/* `out` stays empty unless `txn` is a process that the cluster holds.  The caller closes it. */
void process_view_fetch(const struct ctl *ctl, struct piece txn, struct process_view *out);
void process_view_close(struct process_view *view);

#endif /* CTL_PROCESS_VIEW_H */
