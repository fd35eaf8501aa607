/* The wait-for graph of transactions in AT mode.
 *
 * A branch that has committed holds its rows until the decision, so two transactions can each hold what
 * the next try of the other needs.  No database sees that, because such a try fails at once and is repeated.
 *
 * A transaction has one edge: to the holder that its last try has met.  Edges may be lost to a collision or
 * with the leader; the next attempt adds them again. */
#ifndef NODE_DATABASES_AT_WAITS_H
#define NODE_DATABASES_AT_WAITS_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

#define AT_WAITS_MAX 4096

/* Initially all zero.  Transactions are known by the hash of their gtrid. */
struct at_waits {
    struct at_wait {
        uint64_t waiter, holder;
    } edges[AT_WAITS_MAX];
};

/* A try of `gtrid` has failed with `error`, which may name a holder.  True: waiting for that one would
 * close a cycle, so no edge was added and the try must give up. */
bool at_waits_add(struct at_waits *waits, struct assent_bytes gtrid, const char *error);
void at_waits_remove(struct at_waits *waits, struct assent_bytes gtrid);
/* Does the error of a call say that another transaction holds a row? */
bool at_waits_names_holder(struct assent_bytes error);

#endif /* NODE_DATABASES_AT_WAITS_H */
