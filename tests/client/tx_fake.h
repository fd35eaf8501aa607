/* Two resource managers made of a script, each with an XA switch in the test program itself,
 * and a scripted cluster in place of client/tx/decision.c. */
#ifndef TESTS_TX_FAKE_H
#define TESTS_TX_FAKE_H

#include <stdbool.h>

#include "assent/xopen/xa.h"

#define TX_FAKES 2

struct tx_fake {
    /* what the next call of each kind returns, once; XA_OK behind it */
    int open, start, end, prepare, commit, rollback;
    /* branches that it holds prepared */
    int n;
    XID prepared[8];
};
extern struct tx_fake fakes[TX_FAKES];

/* What was called, in order: "start1 start2 end1 end2 prepare1 one2 ...", and "decide",
 * "forget". */
extern char tx_log[1024];

/* The cluster. */
struct tx_fake_cluster {
    int n;
    struct {
        char gtrid[65];
        bool commit, ended;
    } decisions[8];
    int mute;      /* so many questions get no answer */
    bool mute_did; /* but the decision is taken */
    int reports;   /* of heuristic outcomes */
    bool refuses_reports;
};
extern struct tx_fake_cluster tx_cluster;

/* Start anew: nothing prepared, nothing decided, no script. */
void tx_fake_reset(void);
/* Leave a branch prepared as a dead process would. */
void tx_fake_leave(int rm, const char *gtrid);

#endif /* TESTS_TX_FAKE_H */
