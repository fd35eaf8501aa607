/* What `resource test` can tell in advance about a statement of a business type: that it calls a procedure
 * which ends the transaction, or that AT mode would not record its changes.  Only the procedure or table
 * that the statement names first is examined. */
#ifndef NODE_DATABASES_HAZARD_H
#define NODE_DATABASES_HAZARD_H

#include <stdbool.h>

#include "assent/types.h"

struct hazard_query {
    const char *sql;          /* static; it returns a row with a warning if there is a hazard */
    struct assent_bytes name; /* the value of its placeholder, a part of the statement */
};

/* `at`: the statement runs in mode AT.  False: there is nothing to examine. */
bool hazard_find_query(const char *statement, bool at, bool postgresql, struct hazard_query *out);

#endif /* NODE_DATABASES_HAZARD_H */
