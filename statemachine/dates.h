/* Dates for which processes wait.  Their timer counts elapsed time like any other, so the state must learn
 * from a command when the wall clock has got ahead of it, as after an outage of all nodes. */
#ifndef STATEMACHINE_DATES_H
#define STATEMACHINE_DATES_H

#include "statemachine/statemachine.h"

bool sm_awaits_date(struct sm *sm);

#endif /* STATEMACHINE_DATES_H */
