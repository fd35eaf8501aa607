/* What `txn show` adds for a process: its journal, its signals, and its story. */
#ifndef CTL_PROCESS_VIEW_H
#define CTL_PROCESS_VIEW_H

#include "client/ctl/ctl.h"

constexpr size_t PROCESS_VIEW_PAGES_MAX = 10;

struct process_view {
    struct piece shown; /* the response of GET /process/{xid}; empty: there is none */
    struct answer pages[PROCESS_VIEW_PAGES_MAX]; /* of its story */
    size_t pages_n;
    struct answer response; /* private */
};

/* `out` stays empty unless `txn` is a process that the cluster holds.  The caller closes it. */
void process_view_fetch(const struct ctl *ctl, struct piece txn, struct process_view *out);
void process_view_close(struct process_view *view);

#endif /* CTL_PROCESS_VIEW_H */
