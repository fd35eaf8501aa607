/* The removal of a resource must not strand rows.  It is refused unless the resource's outbox tables are
 * empty, and it retires them, so that the database refuses later rows.
 *
 * `outbox remove` retires one table, and the removal of a resource those of all namespaces.  Retiring
 * fails while a table has rows, or an open transaction has inserted one.  PostgreSQL refuses later rows
 * at their commit.  On MariaDB and MySQL, the resource's account needs ALTER on the table. */
#ifndef NODE_LEADER_OUTBOX_REMOVAL_H
#define NODE_LEADER_OUTBOX_REMOVAL_H

#include "node/leader/checks/proposal.h"

/* The check, which refuses with CONFLICT, and its end. */
int outbox_retire_tables(struct proposal *p);
bool outbox_end_removal(struct proposal *p, int status, struct assent_bytes result);

#endif /* NODE_LEADER_OUTBOX_REMOVAL_H */
