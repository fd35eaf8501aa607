/* The checks for the commands of clients, whatever their protocol, and for those that the leader makes of
 * outbox rows and orphaned branches.  checks/proposal.h has their entrance, proposal_start(). */
#ifndef NODE_LEADER_PROPOSE_H
#define NODE_LEADER_PROPOSE_H

#include "node/leader/checks/proposal.h"

/* The rows of the table, in their order. */
enum propose_check {
    CHECK_LEVEL,
    CHECK_OVERLOAD,
    CHECK_SPACE,
    CHECK_IMPORT,
    CHECK_PRESUMPTION,
    CHECK_LOCKED_ROWS,
    CHECK_UNREAD_ROW,
    CHECK_REMOVAL,
    CHECK_COMMIT,
    CHECK_DOUBTS,
    CHECK_ARCHIVE,
    CHECK_EVIDENCE,
    CHECK_BUSINESS_DATA,
    CHECK_ADMISSION,
    CHECK_REPETITION,
    CHECK_NR
};

extern const struct proposal_check propose_checks[CHECK_NR + 1];

#endif /* NODE_LEADER_PROPOSE_H */
