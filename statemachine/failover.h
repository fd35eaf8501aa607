/* The check of recent commits after a database has been restarted or replaced.
 *
 * A standby that lagged, or a server that did not flush its log, may lack commits that were acknowledged.  So
 * each binding (binding.h) names the server process, and another one makes a check due:
 *
 *     COMMAND_RESOURCE_BIND with another instance --> a check is due
 *     the leader reads the guard row of each recent commit, the latest first
 *         one is missing --> COMMAND_RESOURCE_CHECKED with its branch flags the transaction
 *         none is left ----> COMMAND_RESOURCE_CHECKED without a branch ends the check
 *
 * A new leader begins a due check again.  It passes over branches that have an outcome, so that nothing is
 * flagged again after its review.
 *
 * META  "failover/" name -> the last server, and the check that is due.  Unlike the binding, the row survives
 *                           a new registration, because a failover may need one.
 *
 * A missing row gives the outcome HEURISTIC if the branch is of a business type, is in mode AT, or has a
 * guard row of its own.  For any other branch the leader has written a row before the commit, and the
 * outcome is UNVERIFIED.  The time for which an archived transaction keeps its branches (--keep-ms) is
 * extended by up to an hour while a database is unreachable or being checked. */
#ifndef STATEMACHINE_FAILOVER_H
#define STATEMACHINE_FAILOVER_H

#include "common/codec/command.h"
#include "statemachine/statemachine.h"

/* Older transactions are not checked.  Their guard rows may be pruned after two days. */
#define FAILOVER_AGE_US (24ll * 3600 * 1000 * 1000)
/* A check ends when it has found so many commits in a row intact, or has passed so many transactions. */
#define FAILOVER_COMMITS_MAX      100000u
#define FAILOVER_TRANSACTIONS_MAX 10000000u

struct sm_failover {
    uint64_t check;   /* identifies the check that is due; 0: none is */
    int64_t since_us; /* commits that ended earlier were made in another database, or are not covered */
};
/* False: no server of the resource is known. */
bool sm_failover_load(struct sm *sm, struct assent_bytes resource, struct sm_failover *out);

/* A walk over the recent commits at a resource.  It begins as zeros, and stays valid across sm_apply(). */
struct sm_commit_walk {
    /* The branch that was found last. */
    uint8_t xid[STORED_XID_BYTES_MAX]; /* as stored */
    uint32_t xid_size, ordinal;
    /* Since the last loss; the caller resets them when it finds one. */
    uint32_t commits, transactions;
    /* private */
    bool reads_ended;
    uint32_t next_ordinal, key_size;
    uint8_t key[511];
};
enum sm_walk_result { SM_WALK_FOUND, SM_WALK_PAUSED, SM_WALK_ENDED };
/* Find the next branch that must have committed, or be prepared.  Reads a bounded number of rows, and returns
 * SM_WALK_PAUSED if none of them is such a branch. */
enum sm_walk_result sm_failover_find_commit(struct sm *sm, struct assent_bytes resource,
                                            struct sm_commit_walk *walk);

#endif /* STATEMACHINE_FAILOVER_H */
