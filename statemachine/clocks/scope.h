/* Which sequence, clock or versioned object a name means in a namespace.  Private to statemachine/.
 *
 * The keys of all its rows begin with its stored name:
 *
 *   ns NAMESPACE_MARK name   it belongs to that namespace.  The default namespace has the mark too
 *   name                     all namespaces share it, because it is older than LEVEL_NAMESPACE_CLOCKS
 *
 * A name means the namespace's own one, or else the shared one, or else a new one of the namespace.  A
 * caller without the role for all namespaces is refused a shared one.  It must not get a new one instead,
 * which would repeat the numbers that it drew while it had that role.
 *
 * A restore advances both sorts (advance.h).  A move copies the namespace's own, and the source keeps its
 * copy for a target that is restored.  Nothing is pruned. */
#ifndef STATEMACHINE_CLOCKS_SCOPE_H
#define STATEMACHINE_CLOCKS_SCOPE_H

#include "statemachine/shared/apply.h"

/* In this header, `table` is STORE_SEQUENCES, STORE_LAMPORT, STORE_VECTORS or STORE_VERSIONS. */

/* The table of what the first field of a command or query names; STORE_META: it names none. */
enum store_table scope_find_command_table(const struct command *command);
enum store_table scope_find_query_table(const struct command *query);

/* Write the stored name that `name` has if the namespace owns it.  An empty name gives the prefix of all. */
struct assent_bytes scope_make_name(struct store_key *k, struct assent_bytes ns, struct assent_bytes name);
/* Write the key of the row that exists exactly if the clock does. */
struct assent_bytes scope_make_head_key(struct store_key *k, enum store_table table,
                                        struct assent_bytes stored);
bool scope_is_shared(struct assent_bytes stored);
bool scope_has_own(struct store_txn *store, enum store_table table, struct assent_bytes ns,
                   struct assent_bytes name);
/* Write the stored name of what `name` means in `ns`. */
struct assent_bytes scope_resolve_name(const struct apply *a, enum store_table table, struct assent_bytes ns,
                                       struct assent_bytes name, struct store_key *k);
/* The same for the first field of the request, in its namespace. */
struct assent_bytes scope_resolve_request(struct apply *a, enum store_table table, struct store_key *k);
/* The same for a sequence or a Lamport clock, whose value it also reads. */
struct assent_bytes scope_load_counter(struct apply *a, enum store_table table, struct store_key *k,
                                       uint64_t *value);

/* Does the command change a sequence, clock or object that all namespaces share? */
bool scope_uses_shared(struct apply *a);
/* FORBIDDEN if `stored` is shared and the command's caller lacks the role for all namespaces. */
[[nodiscard]] int scope_check_caller(struct apply *a, struct assent_bytes stored);
/* The same for whatever the request names, before the function of every command and query. */
[[nodiscard]] int scope_check_command(struct apply *a);
[[nodiscard]] int scope_check_query(struct apply *a);

#endif /* STATEMACHINE_CLOCKS_SCOPE_H */
