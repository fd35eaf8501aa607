/* The story of a step: the events that follow from its history.  Private to statemachine/.
 *
 * Only queries use this.  The console and assentctl put the events into words, and derive none themselves. */
#ifndef STATEMACHINE_STORY_H
#define STATEMACHINE_STORY_H

#include "statemachine/transactions/history.h"

/* Write the pair `story` of a branch whose history is shown. */
void story_write_pair(struct apply *a, const struct txn *t, uint32_t ordinal, const struct branch_plan *plan,
                      const struct branch_progress *p, const struct history_view *view);

#endif /* STATEMACHINE_STORY_H */
