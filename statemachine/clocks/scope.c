/* Resolves the names of sequences, clocks and versioned objects, and keeps tenants from the shared ones. */
#include "statemachine/clocks/scope.h"

#include "common/codec/bytes.h"
#include "statemachine/clocks/advance.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/store/row.h"

enum store_table scope_find_command_table(const struct command *command)
{
    switch (command->type) {
    case COMMAND_SEQUENCE_NEXT:
        return STORE_SEQUENCES;
    case COMMAND_LAMPORT_TICK:
    case COMMAND_LAMPORT_SYNC:
        return STORE_LAMPORT;
    case COMMAND_VECTOR_TICK:
    case COMMAND_VECTOR_SYNC:
    case COMMAND_VECTOR_JOIN:
    case COMMAND_VECTOR_RETIRE:
    case COMMAND_VECTOR_OBSERVE:
        return STORE_VECTORS;
    case COMMAND_VERSION_INCREMENT:
    case COMMAND_VERSION_MERGE:
    case COMMAND_VERSION_DECLARE:
    case COMMAND_VERSION_RESOLVE:
        return STORE_VERSIONS;
    default:
        return STORE_META;
    }
}

enum store_table scope_find_query_table(const struct command *query)
{
    switch (query->type) {
    case QUERY_SEQUENCE:
        return STORE_SEQUENCES;
    case QUERY_LAMPORT:
        return STORE_LAMPORT;
    case QUERY_VECTOR:
        return STORE_VECTORS;
    case QUERY_VECTOR_COMPARE:
        return arg_present(query, QUERY_VECTOR_COMPARE_CLOCK) ? STORE_VECTORS : STORE_META;
    case QUERY_VERSION:
    case QUERY_VERSION_HISTORY:
        return STORE_VERSIONS;
    default:
        return STORE_META;
    }
}

struct assent_bytes scope_make_name(struct store_key *k, struct assent_bytes ns, struct assent_bytes name)
{
    key_init(k);
    key_tail(k, ns);
    key_u8(k, NAMESPACE_MARK);
    key_tail(k, name);
    return key_bytes(k);
}

struct assent_bytes scope_make_head_key(struct store_key *k, enum store_table table,
                                        struct assent_bytes stored)
{
    key_init(k);
    if (table == STORE_VECTORS) { /* the registry of domain.h */
        key_text(k, stored);
        key_u8(k, 0);
    } else {
        key_tail(k, stored);
    }
    return key_bytes(k);
}

bool scope_is_shared(struct assent_bytes stored)
{
    return scoped_name(stored, NULL).size == stored.size;
}

static bool read_head(struct store_txn *store, enum store_table table, struct assent_bytes stored,
                      struct assent_bytes *row)
{
    struct store_key k;
    const struct assent_bytes key = table == STORE_VECTORS ? scope_make_head_key(&k, table, stored) : stored;
    const bool found = store_get(store, table, key, row);
    if (!found)
        row->size = 0;
    return found;
}

bool scope_has_own(struct store_txn *store, enum store_table table, struct assent_bytes ns,
                   struct assent_bytes name)
{
    struct store_key k;
    struct assent_bytes row;
    return read_head(store, table, scope_make_name(&k, ns, name), &row);
}

/* The namespace's own one is the usual case, so it takes one read. */
static struct assent_bytes find_head(const struct apply *a, enum store_table table, struct assent_bytes ns,
                                     struct assent_bytes name, struct store_key *k, struct assent_bytes *row)
{
    if (a->level >= LEVEL_NAMESPACE_CLOCKS &&
        (read_head(a->txn, table, scope_make_name(k, ns, name), row) || !read_head(a->txn, table, name, row)))
        return key_bytes(k);
    key_init(k);
    key_tail(k, name);
    return key_bytes(k);
}

struct assent_bytes scope_resolve_name(const struct apply *a, enum store_table table, struct assent_bytes ns,
                                       struct assent_bytes name, struct store_key *k)
{
    struct assent_bytes row;
    return find_head(a, table, ns, name, k, &row);
}

struct assent_bytes scope_resolve_request(struct apply *a, enum store_table table, struct store_key *k)
{
    return scope_resolve_name(a, table, a->command->session.ns, read_clock_name(a, 0), k);
}

struct assent_bytes scope_load_counter(struct apply *a, enum store_table table, struct store_key *k,
                                       uint64_t *value)
{
    struct assent_bytes row = {NULL, 0};
    const struct assent_bytes stored =
        find_head(a, table, a->command->session.ns, read_clock_name(a, 0), k, &row);
    const bool exists = row.size > 0 || store_get(a->txn, table, stored, &row);
    *value = exists ? row_take_u64(&row) : advance_lift_counter(a->txn, 0);
    return stored;
}

static bool names_shared(struct apply *a, enum store_table table)
{
    struct store_key k;
    return table != STORE_META && scope_is_shared(scope_resolve_request(a, table, &k));
}

bool scope_uses_shared(struct apply *a)
{
    return names_shared(a, scope_find_command_table(a->command));
}

static int refuse_shared(struct apply *a, struct assent_bytes name)
{
    return refuse(a, ASSENT_FORBIDDEN,
                  "all namespaces share %.*s, so it needs a role for all of them; or choose another name",
                  (int)name.size, (const char *)name.base);
}

static bool is_confined(const struct command *command)
{
    const uint32_t at = command_find_confined(command->type);
    return at != 0 && arg_bool(command, at, false);
}

int scope_check_caller(struct apply *a, struct assent_bytes stored)
{
    return is_confined(a->command) && scope_is_shared(stored) ? refuse_shared(a, stored) : ASSENT_OK;
}

int scope_check_command(struct apply *a)
{
    return is_confined(a->command) && scope_uses_shared(a) ? refuse_shared(a, read_clock_name(a, 0))
                                                           : ASSENT_OK;
}

int scope_check_query(struct apply *a)
{
    return a->reader < ROLE_VIEWER && names_shared(a, scope_find_query_table(a->command))
               ? refuse_shared(a, read_clock_name(a, 0))
               : ASSENT_OK;
}
