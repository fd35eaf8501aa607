/* Which requests a moving namespace refuses, and with which message. */
#include "statemachine/move/gate.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/codec/commands/all.h"
#include "statemachine/admin/quota_check.h"
#include "statemachine/clocks/scope.h"
#include "statemachine/move.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/fate.h"
#include "statemachine/transactions/txn_index.h"

/* What a message has space for. */
#define SHOWN_ENDPOINTS_BYTES 140

/* The table of the sequence or clock that a command uses; STORE_META: none.  Events are stamped by a Lamport
 * clock. */
static enum store_table find_counter_table(const struct command *c)
{
    const bool is_event = c->type == COMMAND_TIMESTAMP_EVENT || c->type == COMMAND_TIMESTAMP_SYNC;
    return is_event ? STORE_LAMPORT : scope_find_command_table(c);
}

/* As many complete endpoints as fit. */
static int measure_shown_endpoints(const char *endpoints)
{
    const size_t size = strlen(endpoints);
    if (size <= SHOWN_ENDPOINTS_BYTES)
        return (int)size;
    const char *comma = memrchr(endpoints, ',', SHOWN_ENDPOINTS_BYTES + 1);
    return comma != NULL ? (int)(comma - endpoints) : SHOWN_ENDPOINTS_BYTES;
}

static int refuse_namespace(struct apply *a, struct assent_bytes ns, const struct move *m)
{
    char name[sizeof "namespace " + NAMESPACE_BYTES_MAX] = "the default namespace";
    if (ns.size > 0)
        (void)snprintf(name, sizeof name, "namespace %.*s", (int)ns.size, (const char *)ns.base);
    if (move_is_announced(m))
        return refuse(a, ASSENT_NAMESPACE_MOVED, "%s has moved to cluster %016" PRIx64 " at %.*s", name,
                      m->peer, measure_shown_endpoints(m->endpoints), m->endpoints);
    return refuse(a, ASSENT_NAMESPACE_CLOSED,
                  "%s is being moved %s cluster %016" PRIx64
                  "; if that was interrupted, an operator must repeat 'assentctl namespace move'",
                  name, m->status == MOVE_ARRIVING ? "here from" : "to", m->peer);
}

/* A counter that is used in two clusters would repeat its numbers. */
static int check_counter(struct apply *a, enum store_table table, bool has_moved)
{
    const struct assent_bytes name = read_clock_name(a, 0);
    struct assent_bytes row;
    struct store_key k;
    struct move m;
    if (scope_has_own(a->txn, table, a->command->session.ns, name))
        return ASSENT_OK;
    if (table == STORE_SEQUENCES && move_find_sequence_owner(a->txn, name, &k) &&
        move_load(a->txn, key_bytes(&k), a->now_us, &m) && !move_is_served(&m))
        return refuse(a, ASSENT_CONFLICT,
                      "sequence %.*s has left for cluster %016" PRIx64 " with its namespace", (int)name.size,
                      (const char *)name.base, m.peer);
    if (!has_moved || table == STORE_LAMPORT ||
        !store_get(a->txn, STORE_AUDIT, move_make_elsewhere_key(&k, a->command->session.ns, table, name),
                   &row))
        return ASSENT_OK;
    return refuse(a, ASSENT_CONFLICT, "%.*s stayed in cluster %016" PRIx64 " when the namespace moved%s",
                  (int)name.size, (const char *)name.base, row_take_u64(&row),
                  table == STORE_SEQUENCES ? "; 'namespace move --sequences' from there brings it" : "");
}

static int check_request(struct apply *a, enum store_table table, bool may_begin)
{
    const struct assent_bytes ns = a->command->session.ns;
    struct move m;
    const bool has_moved = move_load(a->txn, ns, a->now_us, &m);
    if (!move_is_served(&m) || (m.status == MOVE_CLOSED && may_begin && quota_begins_transaction(a)))
        return refuse_namespace(a, ns, &m);
    return table != STORE_META ? check_counter(a, table, has_moved) : ASSENT_OK;
}

/* A namespace can leave such transactions behind only after a restore, or as the default one. */
static bool is_flagged(const struct apply *a, uint32_t xid_field)
{
    const struct assent_bytes xid = arg_bytes(a->command, xid_field);
    struct txn t;
    return xid.size > 0 && txn_load(a->txn, xid, &t) && t.outcome != TXN_OUTCOME_NONE;
}

static bool is_command_exempt(const struct apply *a)
{
    const struct command *c = a->command;
    struct prepared_branch id;
    struct move m;
    switch (c->type) {
    case COMMAND_TXN_RESOLVE: /* an id that names no namespace stays with the cluster that issued it */
        return prepared_read(&id, arg_bytes(c, TXN_RESOLVE_PREPARED_ID)) && id.xid_size == 0 &&
               fate_owns_prepared(a->txn, a->level, &id);
    case COMMAND_TXN_ACT:
        return a->level >= LEVEL_MOVED_DOUBTS && is_flagged(a, TXN_ACT_XID);
    case COMMAND_TXN_ACT_MANY:
        return a->level >= LEVEL_RELEASE_0_6 && txn_count_flagged(a->txn, c->session.ns) > 0;
    case COMMAND_BUSINESS_PAUSE:
    case COMMAND_BUSINESS_RESUME:
        return move_load(a->txn, c->session.ns, a->now_us, &m) && m.status == MOVE_ARRIVING;
    case COMMAND_INVENTORY_REMOVE: /* also of the copies that a namespace has left */
        (void)move_load(a->txn, c->session.ns, a->now_us, &m);
        return a->level < LEVEL_NAMESPACE_CLOCKS || m.status == MOVE_MOVED;
    default:
        return command_schema(c->type)->internal ||
               (command_schema(c->type)->needs.reach != REACH_NAMESPACE &&
                find_counter_table(c) == STORE_META);
    }
}

/* What stays at the source, and what the move itself reads. */
static bool is_query_exempt(const struct apply *a)
{
    const struct command *c = a->command;
    switch (c->type) {
    case QUERY_AUDIT:
    case QUERY_INVENTORY:
    case QUERY_MOVE:
    case QUERY_PAUSES:
    case QUERY_QUOTA:
        return true;
    case QUERY_VECTOR_COMPARE:
        return !arg_present(c, QUERY_VECTOR_COMPARE_CLOCK);
    case QUERY_TXN_COUNTS:
        return arg_bool(c, QUERY_TXN_COUNTS_ALL, false);
    case QUERY_TXN:
        return arg_bool(c, QUERY_TXN_ARCHIVE, false) || is_flagged(a, QUERY_TXN_XID);
    case QUERY_TXN_ACTIONS:
        return is_flagged(a, QUERY_TXN_ACTIONS_XID);
    case QUERY_TXN_ACTIONS_MANY:
        return txn_count_flagged(a->txn, c->session.ns) > 0;
    case QUERY_TXN_LIST:
        return arg_bool(c, QUERY_TXN_LIST_ARCHIVE, false) || txn_count_flagged(a->txn, c->session.ns) > 0;
    default:
        return query_schema(c->type)->needs.reach != REACH_NAMESPACE;
    }
}

static bool uses_counter(const struct apply *a)
{
    return find_counter_table(a->command) != STORE_META;
}

/* Operators prepare a held namespace, and the search for the branches of the lost cluster goes on.  A
 * conclusion only reports what its caller has done, and the calls that follow from it wait. */
static bool is_from_client(const struct apply *a)
{
    const struct need needs = command_schema(a->command->type)->needs;
    if (a->command->type == COMMAND_TXN_CONCLUDE && a->level >= LEVEL_ANNOUNCED_QUERIES)
        return false;
    return uses_counter(a) || (needs.role == ROLE_CLIENT && needs.reach == REACH_NAMESPACE &&
                               a->command->type != COMMAND_TXN_RESOLVE);
}

static int check_hold(struct apply *a)
{
    return move_is_held(a->txn, a->command->session.ns) ? refuse(a, ASSENT_NAMESPACE_CLOSED, SM_HELD_MESSAGE)
                                                        : ASSENT_OK;
}

int move_check_command(struct apply *a)
{
    int code = ASSENT_OK;
    if (a->sm->has_moves && !is_command_exempt(a))
        code = check_request(a, find_counter_table(a->command), true);
    return code == ASSENT_OK && a->sm->has_hold && is_from_client(a) ? check_hold(a) : code;
}

int move_check_query(struct apply *a)
{
    int code = ASSENT_OK;
    if (a->sm->has_moves && !is_query_exempt(a))
        code = check_request(a, scope_find_query_table(a->command), false);
    return code == ASSENT_OK && a->sm->has_hold && a->command->type == QUERY_TXN_STATUS ? check_hold(a)
                                                                                        : code;
}

bool move_is_work_after_restore(const struct apply *a)
{
    return a->names.incarnation > 1 && a->level >= LEVEL_FORGOTTEN &&
           (uses_counter(a) || quota_begins_transaction(a));
}

int sm_check_namespace(struct sm *sm, struct assent_bytes ns, const char **why)
{
    struct apply a;
    struct move m;
    if (!sm->has_moves || ns.size > NAMESPACE_BYTES_MAX || !move_load(sm_read(sm), ns, 0, &m) ||
        move_is_served(&m))
        return ASSENT_OK;
    const int code = refuse_namespace(&a, ns, &m);
    codec_writer_reset(&sm->answer);
    codec_raw(&sm->answer, (struct assent_bytes){(const uint8_t *)a.detail, strlen(a.detail) + 1});
    *why = (const char *)codec_written(&sm->answer).base;
    return code;
}

bool sm_has_sealed_namespace(struct sm *sm)
{
    return sm->has_moves && move_has_any(sm_read(sm), 1u << MOVE_SEALED);
}

bool sm_has_moved_namespace(const struct sm *sm)
{
    return sm->has_moves;
}

bool sm_owns_prepared(struct sm *sm, const struct prepared_branch *id)
{
    return fate_owns_prepared(sm_read(sm), sm_level(sm), id);
}

bool sm_is_archived_elsewhere(struct sm *sm, const struct prepared_branch *id)
{
    return sm->has_moves && fate_is_archived_elsewhere(sm_read(sm), id);
}

bool sm_has_left_doubts(struct sm *sm, struct assent_bytes ns)
{
    return sm->has_moves && ns.size <= NAMESPACE_BYTES_MAX && txn_count_flagged(sm_read(sm), ns) > 0;
}
