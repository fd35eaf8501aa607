/* Refuses the requests of a namespace that this cluster does not serve.  Private to statemachine/. */
#ifndef STATEMACHINE_MOVE_GATE_H
#define STATEMACHINE_MOVE_GATE_H

#include "statemachine/shared/move_state.h"

MOVE_COMMANDS(DECLARE_APPLY_FUNCTION)
MOVE_QUERIES(DECLARE_QUERY_FUNCTION)

/* Before the function of every command and query.  OK, NAMESPACE_CLOSED or NAMESPACE_MOVED; CONFLICT for a
 * sequence or clock that is in another cluster than the namespace. */
int move_check_command(struct apply *a);
int move_check_query(struct apply *a);
/* Would the command begin a transaction or use a counter, in a cluster that was restored or recovered? */
bool move_is_work_after_restore(const struct apply *a);

/* Are clients sent to the other cluster? */
static inline bool move_is_announced(const struct move *m)
{
    return m->status == MOVE_MOVED || (m->status == MOVE_ARRIVING && m->follow);
}

#endif /* STATEMACHINE_MOVE_GATE_H */
