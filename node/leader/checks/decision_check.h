/* Before an operator's command decides or stops transactions, the leader reads their evidence in the
 * databases and adds it to the command.  Apply compares the two (statemachine/transactions/decision.h), so
 * a refusal comes from the log like any other.  The page of a bulk action ends where the leader's time has
 * run out. */
#ifndef NODE_DECISION_CHECK_H
#define NODE_DECISION_CHECK_H

#include "raftlog/raftlog.h"

struct node;

/* raftlog_propose() with that evidence.  When `cb` gets an error, its `result` is empty.
 * resource_calls_fail() ends the commands that wait for a database. */
int decision_check_propose(struct node *node, struct raftlog_propose *req, struct assent_bytes command,
                           raftlog_propose_cb cb);

#endif /* NODE_DECISION_CHECK_H */
