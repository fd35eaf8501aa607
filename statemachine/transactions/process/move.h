/* Open processes move with their namespace, since a move cannot wait for months.  Private to statemachine/.
 *
 * An ACTIVE process, and its calls that have voted or are idle, are *resting* (resting.h).  A move copies
 * them like finished ones, and waits only for the others.  A closed namespace begins no call, so the open
 * ones drain.  Runs and timers do not travel: a process stands still wherever its namespace is not served,
 * and plans them again when it is. */
#ifndef STATEMACHINE_PROCESS_MOVE_H
#define STATEMACHINE_PROCESS_MOVE_H

#include "statemachine/transactions/txn.h"

/* ---- pages ---- */

/* For row_try().  `key` follows BRANCH_KEY_PROCESS. */
void process_check_row(struct assent_bytes key, struct assent_bytes value);
/* Write such a row to `out` with its elapsed times converted. */
void process_convert_times(struct assent_bytes key, struct assent_bytes value, const struct wall *wall,
                           wall_convert_fn convert, struct codec_writer *out);
/* For row_try(): the head of an imported process or call. */
void process_check_head(const struct txn *t);
/* Does an imported process or call have all the rows that its readers rely on? */
bool process_has_all_rows(struct store_txn *store, struct assent_bytes xid, const struct txn *t);

/* ---- steps, for the command's namespace ---- */

/* It is served here from now on. */
void process_resume_namespace(struct apply *a);

#endif /* STATEMACHINE_PROCESS_MOVE_H */
