/* A branch whose rows another transaction holds asks again every few milliseconds.  The leader refuses it
 * without an entry in the log, once it has confirmed that it still leads. */
#ifndef NODE_LEADER_CHECKS_LOCK_CHECK_H
#define NODE_LEADER_CHECKS_LOCK_CHECK_H

#include "node/leader/checks/proposal.h"

int lock_check_run(struct proposal *p);

#endif /* NODE_LEADER_CHECKS_LOCK_CHECK_H */
