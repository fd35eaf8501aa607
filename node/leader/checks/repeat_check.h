/* The leader recognizes a request that is repeated after encryption was enabled or a key was added.
 * statemachine/repeat.h explains how the result reaches apply. */
#ifndef NODE_REPEAT_CHECK_H
#define NODE_REPEAT_CHECK_H

#include "node/leader/checks/proposal.h"

int repeat_check_run(struct proposal *p);

#endif /* NODE_REPEAT_CHECK_H */
