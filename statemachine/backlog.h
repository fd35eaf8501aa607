/* The work that the store's background threads have left.  Applying pauses while there is too much. */
#ifndef STATEMACHINE_BACKLOG_H
#define STATEMACHINE_BACKLOG_H

#include "statemachine/store/backlog.h"

/* From here on, each file in level 0 halves the admission of transactions.  Applying pauses at 24. */
#define LEVEL0_FILES_FREE 14u

struct sm;

struct store_backlog sm_read_backlog(const struct sm *sm);

#endif /* STATEMACHINE_BACKLOG_H */
