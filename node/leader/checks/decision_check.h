/* Before an operator's command decides or stops transactions, the leader reads their evidence in the
 * databases and adds it to the command.  Apply compares the two (statemachine/transactions/decision.h), so
 * a refusal comes from the log like any other.  The page of a bulk action ends where the leader's time has
 * run out. */
#ifndef NODE_DECISION_CHECK_H
#define NODE_DECISION_CHECK_H

#include "node/leader/checks/proposal.h"

/* resource_calls_fail() ends the commands that wait for a database. */
int decision_check_run(struct proposal *p);

#endif /* NODE_DECISION_CHECK_H */
