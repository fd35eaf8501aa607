/* Finds the commits that a check after a failover reads, and applies its findings (failover.h).
 *
 * The walk begins with the transactions that are committing, since those may end meanwhile.  Then it follows
 * the retention timers backwards, which are in the order in which transactions have ended. */
#include "statemachine/failover.h"

#include <stdio.h>

#include "statemachine/resources/resource.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn_index.h"

#define ROWS_PER_CALL 64

static_assert(sizeof((struct sm_commit_walk *)NULL)->key == STORE_KEY_MAX, "it holds a key of the store");

/* ---- the walk ---- */

struct search {
    struct apply a;
    struct assent_bytes resource;
    struct sm_failover failover;
    struct sm_commit_walk *walk;
    struct txn t;
    bool has_txn; /* `t` is that of the walk's xid */
};

static struct assent_bytes get_xid(const struct sm_commit_walk *walk)
{
    return (struct assent_bytes){walk->xid, walk->xid_size};
}

static bool is_too_old(const struct search *s, int64_t time_us)
{
    return wall_of(s->a.wall, s->a.now_us) - wall_of(s->a.wall, time_us) > FAILOVER_AGE_US;
}

static bool has_ended_too_early(const struct search *s)
{
    return txn_ended(s->t.status) &&
           (s->t.finished_us < s->failover.since_us || is_too_old(s, s->t.finished_us));
}

/* The branches of a transaction that has moved here are named after its former cluster. */
static bool is_from_another_cluster(const struct search *s)
{
    struct assent_bytes ns;
    struct move m;
    (void)scoped_name(get_xid(s->walk), &ns);
    return move_load(s->a.txn, ns, s->a.now_us, &m) &&
           (!move_is_served(&m) || (m.former_count > 0 && s->t.token <= m.token));
}

static bool needs_check(const struct search *s)
{
    const struct txn *t = &s->t;
    const bool commits =
        t->status == TXN_COMMITTED || (!txn_ended(t->status) && txn_stands(t) == TXN_COMMITTING);
    return commits && txn_get_traits(t)->has_two_phases && !t->shrunk && !has_ended_too_early(s) &&
           !is_too_old(s, t->created_us) && !is_from_another_cluster(s);
}

/* False: none is left. */
static bool take_next_transaction(struct search *s)
{
    struct sm_commit_walk *walk = s->walk;
    struct store_key from;
    struct timer_row timer = {.kind = TIMER_RETENTION};
    key_init(&from);
    key_tail(&from, (struct assent_bytes){walk->key, walk->key_size});
    if (!walk->reads_ended &&
        !txn_find_next(s->a.txn, 1u << TXN_COMMITTING | 1u << TXN_SUSPENDED, &from, &timer.id)) {
        walk->reads_ended = true;
        key_init(&from);
    }
    if (walk->reads_ended && !timer_find_previous_removal(s->a.txn, &from, &timer))
        return false;
    memcpy(walk->key, from.bytes, from.size);
    walk->key_size = from.size;
    walk->transactions++;
    walk->next_ordinal = 0;
    walk->xid_size = timer.kind == TIMER_RETENTION ? timer.id.size : 0;
    assert(walk->xid_size <= sizeof walk->xid);
    memcpy(walk->xid, timer.id.bytes, walk->xid_size);
    s->has_txn = walk->xid_size > 0 && txn_load(s->a.txn, get_xid(walk), &s->t);
    /* The timer of a transaction that is kept beyond the retention says nothing about those before it. */
    return !(walk->reads_ended && s->has_txn && has_ended_too_early(s) &&
             timer.due_us <= s->t.finished_us + retention_us(s->a.txn));
}

static bool take_next_branch(struct search *s)
{
    struct sm_commit_walk *walk = s->walk;
    struct branch_plan plan;
    struct branch_progress p;
    walk->ordinal = walk->next_ordinal++;
    if (!branch_plan_load_head(s->a.txn, get_xid(walk), walk->ordinal, &plan) ||
        !bytes_equal(database_of(plan.url[SM_OP_CONFIRM]), s->resource) ||
        !branch_plan_load(s->a.txn, get_xid(walk), walk->ordinal, &plan) || plan.try_options.merged)
        return false;
    branch_progress_load(s->a.txn, get_xid(walk), walk->ordinal, &s->t, &plan, &p);
    return p.outcome == TXN_OUTCOME_NONE;
}

static enum sm_walk_result search_commit(struct search *s)
{
    struct sm_commit_walk *walk = s->walk;
    s->has_txn = walk->xid_size > 0 && txn_load(s->a.txn, get_xid(walk), &s->t);
    for (int rows = 0; rows < ROWS_PER_CALL; rows++) {
        if (walk->commits >= FAILOVER_COMMITS_MAX || walk->transactions >= FAILOVER_TRANSACTIONS_MAX)
            return SM_WALK_ENDED;
        if (!s->has_txn || walk->next_ordinal >= s->t.branches || !needs_check(s)) {
            if (!take_next_transaction(s))
                return SM_WALK_ENDED;
        } else if (take_next_branch(s)) {
            walk->commits++;
            return SM_WALK_FOUND;
        }
    }
    return SM_WALK_PAUSED;
}

enum sm_walk_result sm_failover_find_commit(struct sm *sm, struct assent_bytes resource,
                                            struct sm_commit_walk *walk)
{
    struct search s = {.resource = resource, .walk = walk};
    if (!sm_failover_load(sm, resource, &s.failover))
        return SM_WALK_ENDED;
    sm_begin_query(sm, &s.a);
    const uint32_t mark = store_mark_values(s.a.txn);
    const enum sm_walk_result result = search_commit(&s);
    store_release_values(s.a.txn, mark);
    return result;
}

/* ---- the findings ---- */

/* A branch that is still being confirmed gets its own outcome from that call. */
static void flag_branch(struct apply *a, struct assent_bytes xid, struct assent_bytes resource)
{
    const struct assent_bytes name = arg_bytes(a->command, RESOURCE_CHECKED_BRANCH);
    const bool is_lost = arg_bool(a->command, RESOURCE_CHECKED_LOST, false);
    const enum txn_outcome outcome = is_lost ? TXN_OUTCOME_HEURISTIC : TXN_OUTCOME_UNVERIFIED;
    char error[ASSENT_NAME_BYTES_MAX + RESOURCE_NAME_BYTES_MAX + 128];
    struct txn t;
    struct branch_plan plan;
    struct branch_progress p;
    uint32_t ordinal;
    if (!txn_load(a->txn, xid, &t) || t.token != arg_uint(a->command, RESOURCE_CHECKED_TOKEN, 0))
        return;
    snprintf(error, sizeof error,
             "after a failover or restart, the database %.*s %s the commit of branch %.*s",
             (int)resource.size, (const char *)resource.base, is_lost ? "has lost" : "has no proof of",
             (int)name.size, (const char *)name.base);
    if (!t.shrunk && branch_load(a->txn, xid, name, &ordinal, &plan)) {
        branch_progress_load(a->txn, xid, ordinal, &t, &plan, &p);
        if (p.outcome != TXN_OUTCOME_NONE)
            return;
        p.outcome = outcome;
        p.error = txn_cut_error(a, bytes_of(error));
        if (p.status == BRANCH_CONFIRMED)
            branch_progress_put(a->txn, xid, ordinal, &t, &p);
    }
    txn_flag(a, xid, &t, outcome, bytes_of(error));
}

int resource_checked(struct apply *a)
{
    const struct assent_bytes resource = arg_bytes(a->command, RESOURCE_CHECKED_RESOURCE);
    if (arg_present(a->command, RESOURCE_CHECKED_XID))
        flag_branch(a, arg_bytes(a->command, RESOURCE_CHECKED_XID), resource);
    else
        failover_end_check(a->txn, resource, arg_uint(a->command, RESOURCE_CHECKED_TOKEN, 0));
    codec_map(a->out, 0);
    return ASSENT_OK;
}
