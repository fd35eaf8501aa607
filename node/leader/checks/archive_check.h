/* The leader asks the archive before a command decides a transaction whose decision the state may lack.
 *
 *     resolve, of an unknown xid      archived as committed: that is the response, and nothing is proposed
 *     settle, of what is in doubt     archived with another decision: that one is proposed first, so the log
 *                                     refuses the operator's, or passes the transaction over
 *     the archive cannot be read      ARCHIVE_UNAVAILABLE, and nothing is proposed
 *
 * A Seata client gets the archived end of an in-doubt transaction as its status, and no status while the
 * archive cannot be read.  The transaction still has to be settled.
 *
 * An archived decision never changes, so no later command can make the result wrong. */
#ifndef NODE_ARCHIVE_CHECK_H
#define NODE_ARCHIVE_CHECK_H

#include "node/leader/checks/proposal.h"

int archive_check_run(struct proposal *p);
void archive_check_cancel(struct proposal *p);

#endif /* NODE_ARCHIVE_CHECK_H */
