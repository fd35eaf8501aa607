/* Whether the outbox row of a compensation is discarded with that of its step.
 *
 * A rollback discards the rows of a step, so no consumer needs to hear of its compensation.  But a later
 * message of the same ordering key may describe a state that includes the step, and only the compensation's
 * message corrects that.  The leader therefore records each step whose row it discards, and the next message
 * of that key ends the record.  A compensation's row is discarded only while its step is on record.
 *
 * A record does not move with its namespace, does not count after a restore, and ends with the retention.
 * The compensation's row is then delivered.
 *
 *   META  "discards/" hash of namespace and key  -> the time of the last step, its timer's time,
 *                                                   a hash of each step */
#ifndef STATEMACHINE_DISCARDS_H
#define STATEMACHINE_DISCARDS_H

#include "common/codec/codec.h"
#include "statemachine/statemachine.h"

/* A compensation's row has the `parent` of its step's, and this before the same `parent_branch`. */
#define SM_UNDO_PREFIX "!undo:"
/* In its place if the row goes to another destination than the step's.  It is parked, and never discarded. */
#define SM_PARK_PREFIX "!park:"

/* A row with an ordering key whose parent has rolled back.  Borrowed. */
struct sm_discard {
    struct assent_bytes ns, key, parent, branch;
};

bool sm_discard_is_undo(const struct sm_discard *row);
/* These two need all earlier rows of the key to have been applied. */
/* Write the COMMAND_MESSAGE_DISCARD that records the step of this row. */
void sm_discard_write_command(const struct sm_discard *row, struct codec_writer *out);
/* Is the step of this compensation's row on record? */
bool sm_discard_has_step(struct sm *sm, const struct sm_discard *row);

#endif /* STATEMACHINE_DISCARDS_H */
