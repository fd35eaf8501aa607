/* Branches that are prepared in a database, or wait there in AT mode, and that nobody comes for.
 *
 * A prepared branch holds its locks until somebody finishes it, and the application that prepared
 * it may be gone for good.  So the leader looks into every registered database again and again:
 *
 *   the transaction is       the leader
 *   undecided, or called     leaves the branch alone: the time limit or the executor comes for it
 *   ended                    finishes the branch likewise; rolls it back if it is not its own
 *   unknown                  logs a resolve `orphan-after-ms` after it saw it first, and rolls it back
 *   maybe lost in a restore  logs a resolve, which puts the xid in doubt
 *   in doubt, or stopped     only tells
 *
 * The rule itself is the state machine's (statemachine/transactions/fate.c).
 *
 * A branch in AT mode has committed: to finish it means to clear or to restore its undo rows.  Before
 * the leader finishes a branch it makes sure that it still leads.  Everything here is known to one
 * leader only; the next one begins anew.  All on the loop thread. */
#ifndef NODE_ORPHANS_H
#define NODE_ORPHANS_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "node/leader/checks/proposal.h"
#include "node/leader/reads/read_gate.h"
#include "node/leader/resources/prepared_row.h"

/* Between two rounds; less when `orphan-after-ms` is short. */
#define ORPHANS_ROUND_MS 10000u
/* Rows looked at in one database, the oldest first. */
#define ORPHANS_ROWS_MAX 1000u

struct node;
struct orphans_place;

struct orphans_metrics {
    uint32_t prepared;               /* branches of this cluster, found by the last round */
    uint32_t orphans;                /* of these, without a transaction */
    uint64_t oldest_ms;              /* how long the oldest one has been seen or is known to be prepared */
    uint64_t committed, rolled_back; /* finished here */
    uint64_t failures; /* databases that could not be read, branches that could not be finished */
};

struct orphans {
    struct node *node;
    struct orphans_metrics metrics;
    /* private */
    uv_timer_t timer;
    bool leads;
    bool asking; /* the read gate has `read`, or the log has `resolve` */
    bool again;  /* leads anew, and begins when that has come back */
    struct orphans_place *places, *at;
    int mode;                          /* which branches of `at` are looked at */
    struct databases_request *request; /* a scan, or a branch that is being finished */
    struct read_wait read;
    struct proposal resolve;
    uint32_t next;                /* row of `at` that is looked at next */
    struct orphans_metrics round; /* counts of the round under way */
    uint64_t round_ended_ms;      /* loop time; 0: this leader has completed none */
    bool has_unread, has_lost;    /* that round left a database unread; a lost branch without a transaction */
};

void orphans_init(struct orphans *o, struct node *node);
/* This node leads and is ready, or does not any more. */
void orphans_role(struct orphans *o, bool leads);
/* May this SETTINGS_PUT be proposed?  `presumeAbort` allows the pruning of guard rows, which are the
 * evidence for the branches that no scan has put in doubt yet.  OK; BUSY, and a round begins; CONFLICT.  `*why` is static. */
int orphans_check_settings(struct orphans *o, const struct command *command, const char **why);
/* Ends what is under way, before the databases are closed. */
void orphans_close(struct orphans *o);

#endif /* NODE_ORPHANS_H */
