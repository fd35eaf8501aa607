/* The story of a step: the events that follow from its history.  Private to statemachine/.
 *
 * Only queries use this.  The console and assentctl put the events into words, and derive none themselves. */
#ifndef STATEMACHINE_STORY_H
#define STATEMACHINE_STORY_H

#include "statemachine/transactions/history.h"

/* A wait that timed out, the run that followed it, and the confirm or the compensation. */
enum { STORY_TIMEOUT, STORY_RUN, STORY_END, STORY_EVENT_NR };

struct step_story {
    struct story_event {
        const char *name; /* NULL: there is none */
        int64_t time_us;  /* 0: not recorded */
    } events[STORY_EVENT_NR];
};

/* Of a branch whose history is shown. */
struct step_story story_derive(const struct txn *t, const struct branch_plan *plan,
                               const struct branch_progress *p, const struct history_view *view);
/* Write the pair `story` of such a branch. */
void story_write_pair(struct apply *a, const struct txn *t, uint32_t ordinal, const struct branch_plan *plan,
                      const struct branch_progress *p, const struct history_view *view);

#endif /* STATEMACHINE_STORY_H */
