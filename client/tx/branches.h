/* The branches of one thread's transaction, one for each resource manager, through their
 * switches.  Private to client/tx. */
#ifndef CLIENT_TX_BRANCHES_H
#define CLIENT_TX_BRANCHES_H

#include "client/tx/decision.h"

enum tx_stage {
    TX_STAGE_NONE, /* not part of the transaction, or done with it */
    TX_STAGE_WORK, /* started */
    TX_STAGE_ENDED,
    TX_STAGE_PREPARED,
};

struct tx_branches {
    struct tx_manager *manager;
    char gtrid[MAXGTRIDSIZE + 1];
    enum tx_stage stage[ASSENT_TX_RESOURCES_MAX];
    bool broken[ASSENT_TX_RESOURCES_MAX]; /* the connection has to be opened anew */
    bool left; /* a branch of an earlier transaction may still be prepared: recover */
    char detail[TX_DETAIL_BYTES];
};

/* Open every resource manager for the calling thread.  False: none is open. */
bool assent_tx_branches_open(struct tx_branches *b);
void assent_tx_branches_close(struct tx_branches *b);

/* Begin; the result is TX_OK, TX_OUTSIDE or TX_ERROR, and then nothing is begun. */
int assent_tx_branches_begin(struct tx_branches *b);
/* End: TX_OK, TX_ROLLBACK, TX_COMMITTED, TX_MIXED or TX_HAZARD.  `patient`: a resource manager
 * that cannot be reached after the decision is tried for some seconds. */
int assent_tx_branches_commit(struct tx_branches *b, bool patient);
int assent_tx_branches_rollback(struct tx_branches *b);

/* End what died processes have left prepared, and what this one could not end.  `left` tells
 * whether something still is. */
void assent_tx_recover(struct tx_branches *b);
/* Open a resource manager anew if its connection is broken.  False: it stays broken. */
bool assent_tx_mend(struct tx_branches *b, int rmid);

/* The XID of a branch. */
XID assent_tx_xid(const char *gtrid, int rmid);
/* Say which call of a resource manager failed; returns `rc`. */
int assent_tx_complain(struct tx_branches *b, int rmid, const char *call, int rc);
/* Whether a prepared branch may still be so after this result of assent_tx_finish(). */
bool assent_tx_may_remain(int rc);
/* Call xa_commit or xa_rollback for a branch that is prepared. */
int assent_tx_finish(struct tx_branches *b, int rmid, XID *xid, enum tx_verdict verdict);

#endif /* CLIENT_TX_BRANCHES_H */
