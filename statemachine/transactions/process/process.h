/* Processes: functions that run for months, and undo themselves.  Private to statemachine/.
 *
 * A process is a WORKFLOW transaction without branches.  Its own call (whole.h) is a *run* while it is
 * ACTIVE, and the undo of a signal or of its start afterwards.
 *
 *   ACTIVE --the function returns-------------> COMMITTING ---> COMMITTED     a late signal that has an
 *      '-----it gives up, or is cancelled-----> ROLLING_BACK -> ROLLED_BACK   undo reopens either end
 *
 * A *call* is a TCC transaction whose parent is the process, and whose caller's row decides its vote
 * (delegate.h).  It then stays PREPARING until the process reaches it.  The journal lists the calls, and the
 * process counts no children, so each call is the top of its own tree (nest.h).  No command therefore
 * reads the other calls, or the attempts that have rolled back.
 *
 *   rows.c      what is stored            start.c    start and cancel       signal.c   signals
 *   advance.c   the operations of a run   proceed.c  whatever is due next   dates.c    the wall clock
 *   attempts.c  their calls               calls.c    what follows a call    exits.c    operators' exits
 *   commit.c    commits and restarts      handover.c the steps of the starting transaction
 *   view.c      the status, and the bodies of callbacks                     move.h     to another cluster
 *   past.c      failed attempts           story.c    all events in order
 *
 * Only a decision undoes a process.  After any other failure it stays ACTIVE, and runs again with back-off.
 *
 * A restore puts an ACTIVE process in doubt, since the lost cluster may have made further calls.  It still
 * stores signals.  A process never shrinks, because a late signal needs its rows, and its calls are kept
 * until it has ended or restarted. */
#ifndef STATEMACHINE_PROCESS_H
#define STATEMACHINE_PROCESS_H

#include "statemachine/transactions/report.h"

/* ---- for nest_settle() ---- */

/* Do what follows from the status of a process, or from a deadline. */
void process_settle(struct apply *a, struct assent_bytes xid);
/* The same if it waits for this transaction, whose status or outcome has changed. */
void process_follow_call(struct apply *a, struct assent_bytes xid, const struct txn *call);

/* ---- for reports and operators ---- */

/* Store the result of a call that is about to vote. */
void process_store_result(struct apply *a, struct assent_bytes xid, const struct txn *call,
                          struct assent_bytes result);
/* Take the report of the run or undo that is due, and reload `t`. */
void process_take_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r);

/* Commit one that was in doubt without its function, and reload `t`.  Its open call is stopped. */
void process_settle_commit(struct apply *a, struct assent_bytes xid, struct txn *t);
/* Go on without the undo that is due, and reload `t`. */
void process_skip_undo(struct apply *a, struct assent_bytes xid, struct txn *t);

/* Review the outcomes of its calls too. */
void process_review_calls(struct apply *a, struct assent_bytes xid, const struct txn *t);

/* ---- for queries ---- */

/* What it waits for, beside its own call.  The state that an action names depends on it (fingerprint.h). */
struct process_wait {
    enum { PROCESS_AWAITS_NOTHING, PROCESS_AWAITS_CALL, PROCESS_AWAITS_SIGNAL, PROCESS_AWAITS_TIME } kind;
    struct store_key name;       /* of the signal, or the stored xid of the call */
    int64_t until_us;            /* elapsed time; 0: there is no limit */
    int64_t ready_us;            /* since when it could have moved */
    uint32_t positions, signals; /* that it has so far */
    uint32_t restarts;
};
struct process_wait process_find_wait(struct store_txn *store, const struct wall *wall, int64_t now_us,
                                      struct assent_bytes xid);
bool process_awaits_signal(struct store_txn *store, struct assent_bytes xid, struct assent_bytes name);
/* The pair "current" of a process that has an open position. */
uint32_t process_count_pairs(struct store_txn *store, struct assent_bytes xid, const struct txn *t);
void process_show_current(struct apply *a, struct assent_bytes xid);
/* The pairs "signal" and "undoName" of the undo that is due. */
void process_show_undo(struct store_txn *store, struct assent_bytes xid, struct codec_writer *out);

/* ---- for the executor ---- */

/* Write the body of the run or undo that is due, as an encoded value.  False: it may exceed `bytes_max`, and
 * nothing was written.  `branch` gets the header Assent-Branch of an undo, and `incarnation` a run's. */
bool process_write_callback(struct store_txn *store, struct assent_bytes xid, size_t bytes_max,
                            struct codec_writer *out, struct store_key *branch,
                            struct incarnation *incarnation);

/* The wall clock has been set, or all nodes were down: plan the next date again. */
void process_plan_dates(struct apply *a);

#endif /* STATEMACHINE_PROCESS_H */
