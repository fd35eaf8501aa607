/* What the node asks about namespaces that move between clusters (shared/move_state.h).
 *
 * What a move does with each kind of data:
 *   - Finished transactions and the responses of idempotency keys are copied.  The source's copies expire
 *     with their retention.
 *   - Open processes are copied with their calls and taken steps.  The move waits for a call in progress,
 *     for undos, and for a process whose calls hold locks or have nested transactions.
 *   - Business types, topics, statistics, the quota and paused business types are copied.  The target
 *     gets the longer retention, and the call limits and paused URL prefixes that it lacks.
 *   - The target's fencing tokens exceed all that the source has issued.
 *   - The namespace's own sequences, clocks and versioned objects are copied once its transactions have
 *     ended, so large ones lengthen the pause.  The source keeps a copy for a restored target, until
 *     `clock remove` is run there.
 *   - The named shared sequences continue at the target, and move with the namespace from then on.
 *   - Shared Lamport clocks, and that of events, are raised at the target to their values at the source.
 *   - Other shared sequences, vector clocks and versioned objects stay.  The target refuses their names
 *     to the namespace, because they would start again.
 *   - Outbox tables are drained by the target.  Senders go on inserting rows.
 *   - The target finishes the namespace's orphaned branches, also those with the source's tag, and the
 *     source leaves them alone.  One whose id names no namespace and no known transaction stays with the
 *     cluster that issued it.
 *   - The source's archive gets every transaction that ended there.  The target's audit log begins with
 *     the move.  Timestamp events, application nodes and sessions stay. */
#ifndef STATEMACHINE_MOVE_H
#define STATEMACHINE_MOVE_H

#include "common/codec/prepared.h"
#include "statemachine/statemachine.h"

/* Does this cluster hold the namespace?  OK, or NAMESPACE_CLOSED or NAMESPACE_MOVED with a message in `*why`,
 * which is borrowed until the next call. */
int sm_check_namespace(struct sm *sm, struct assent_bytes ns, const char **why);
/* Is a namespace sealed?  It then refuses everything until its move is finished or abandoned. */
bool sm_has_sealed_namespace(struct sm *sm);
/* Has any namespace begun to leave or arrive?  Another cluster may then use the same databases. */
bool sm_has_moved_namespace(const struct sm *sm);
/* Is this cluster responsible for a prepared branch?  Its tag decides, unless its namespace has moved. */
bool sm_owns_prepared(struct sm *sm, const struct prepared_branch *id);
/* May the archive of a former cluster of its namespace know the decision? */
bool sm_is_archived_elsewhere(struct sm *sm, const struct prepared_branch *id);
/* Has the namespace left transactions here that need an operator? */
bool sm_has_left_doubts(struct sm *sm, struct assent_bytes ns);
/* Before a command is proposed: INVALID if it imports a page that the replicas could not read. */
struct command;
int sm_check_import(const struct command *import, const char **why);

/* ---- after a restore ---- */

#define SM_HELD_MESSAGE "the namespace is closed after a restore, until 'assentctl namespace confirm'"

/* Are the namespaces closed that no operator has confirmed? */
bool sm_has_namespace_hold(const struct sm *sm);
bool sm_is_namespace_held(struct sm *sm, struct assent_bytes ns);
/* Is it held, or has a message's namespace left?  sm_pauses_revision() changes with that. */
bool sm_withholds_call(struct sm *sm, struct assent_bytes ns, bool is_message);
/* Must the identity wait for its namespaces to be confirmed, because it may have been revoked since the
 * backup?  sm_identities_version() changes with that. */
bool sm_is_identity_held(struct sm *sm, struct assent_bytes name);

#endif /* STATEMACHINE_MOVE_H */
