/* Open processes move with their namespace, since a move cannot wait for months.  Private to statemachine/.
 *
 * An ACTIVE process and the calls that have voted are *resting* (txn_is_resting()).  A move copies them like
 * finished transactions, and waits only for the others.  A closed namespace begins no call, so the open ones
 * drain.  Runs and timers do not travel: a process stands still wherever its namespace is not served, and
 * plans them again when it is.
 *
 *   TXN_INDEX  RESTING mode namespace  -> how many are resting */
#ifndef STATEMACHINE_PROCESS_MOVE_H
#define STATEMACHINE_PROCESS_MOVE_H

#include "statemachine/transactions/txn.h"

/* Processes are of the mode WORKFLOW, and calls of the mode TCC. */
uint64_t process_count_resting(struct store_txn *store, struct assent_bytes ns, enum txn_mode mode);
/* Keep that count when a head is written or removed. */
void process_index_resting(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                           bool is_resting);

/* ---- pages ---- */

/* For row_try().  `key` follows BRANCH_KEY_PROCESS. */
void process_check_row(struct assent_bytes key, struct assent_bytes value);
/* Write such a row to `out` with its elapsed times converted. */
void process_convert_times(struct assent_bytes key, struct assent_bytes value, const struct wall *wall,
                           wall_convert_fn convert, struct codec_writer *out);
/* Does an imported process or call have all the rows that its readers rely on? */
bool process_has_all_rows(struct store_txn *store, struct assent_bytes xid, const struct txn *t);

/* ---- steps, for the command's namespace ---- */

/* It is served here from now on. */
void process_resume_namespace(struct apply *a);
/* Stop a resting copy that will not run here.  That is no end of the process, so it has no event, counts in
 * no statistics and stays out of the archive. */
void process_stop_copy(struct apply *a, struct assent_bytes xid, struct txn *t);
/* The same for some of the namespace's.  False: more are left. */
bool process_stop_copies(struct apply *a);

#endif /* STATEMACHINE_PROCESS_MOVE_H */
