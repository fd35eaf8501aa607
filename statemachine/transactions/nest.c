/* Nested transactions; nest.h tells who waits for whom and why nobody waits for ever.
 *
 * One row per child says whether the parent waits for it (OPEN), does not (CLOSED), or has
 * announced its end as final (TOLD, of a saga that was COMMITTED before those around it).  The
 * head's open_children is the number of OPEN rows, so counting a child again
 * changes nothing. */
#include <stdio.h>
#include <stdlib.h>

#include "common/planted.h"
#include "statemachine/freeze/freeze.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/unverified.h"

/* ---- the row of a child: one byte.  Numbers are stored and never reused. */

enum { CHILD_CLOSED = 0, CHILD_OPEN = 1, CHILD_TOLD = 2 /* its end was told as final; it is closed */ };

static struct store_key child_key(struct assent_bytes parent, struct assent_bytes xid)
{
    struct store_key k;
    key_init(&k);
    key_text(&k, parent);
    key_u8(&k, TXN_ROW_CHILD);
    key_tail(&k, xid);
    return k;
}

/* False: the parent has no such child. */
static bool child_get(struct store_txn *store, struct assent_bytes parent, struct assent_bytes xid,
                      uint8_t *state)
{
    struct store_key k = child_key(parent, xid);
    struct assent_bytes value;
    if (!store_get(store, STORE_TXNS, key_bytes(&k), &value))
        return false;
    *state = row_take_u8(&value);
    return true;
}

static void child_put(struct store_txn *store, struct assent_bytes parent, struct assent_bytes xid,
                      uint8_t state)
{
    struct store_key k = child_key(parent, xid);
    usage_put(store, STORE_TXNS, key_bytes(&k), (struct assent_bytes){&state, 1});
}

uint32_t nest_children(struct store_txn *store, struct assent_bytes parent, struct store_key *out,
                       uint32_t max)
{
    struct store_key prefix = child_key(parent, (struct assent_bytes){NULL, 0});
    struct store_cursor c;
    struct assent_bytes key, value;
    uint32_t n = 0;
    store_cursor_open_prefix(&c, store, STORE_TXNS, key_bytes(&prefix));
    for (bool there = store_cursor_seek(&c, key_bytes(&prefix), &key, &value);
         there && n < max && key.size > prefix.size; there = store_cursor_next(&c, &key, &value)) {
        key_init(&out[n]);
        key_tail(&out[n++], (struct assent_bytes){key.base + prefix.size, key.size - prefix.size});
    }
    store_cursor_close(&c);
    return n;
}

struct store_key *nest_list_children(struct store_txn *store, struct assent_bytes parent, const struct txn *t,
                                     uint32_t *n)
{
    *n = 0;
    if (t->children == 0)
        return NULL;
    struct store_key *list = malloc(t->children * sizeof(*list));
    assert(list != NULL);
    *n = nest_children(store, parent, list, t->children);
    return list;
}

/* ---- who counts */

/* The call of a process is the top of its tree. */
static struct assent_bytes get_tree_parent(const struct txn *t)
{
    return txn_get_traits(t)->is_tree_top ? (struct assent_bytes){NULL, 0} : t->parent;
}

bool nest_is_in_process(struct store_txn *store, const struct txn *t)
{
    struct txn top;
    if (get_tree_parent(t).size == 0)
        return txn_get_traits(t)->is_tree_top;
    const struct store_key xid = nest_find_top(store, t->parent, t);
    return txn_load(store, key_bytes(&xid), &top) && txn_get_traits(&top)->is_tree_top;
}

bool nest_inside(struct store_txn *store, const struct txn *t)
{
    struct txn parent;
    return !PLANTED(NESTED_ALONE) && t->parent.size > 0 && txn_load(store, t->parent, &parent) &&
           parent.status != TXN_STOPPED;
}

bool nest_kept(struct store_txn *store, const struct txn *t)
{
    struct txn up;
    struct store_key at;
    key_init(&at);
    key_tail(&at, t->parent);
    for (int depth = 0; at.size > 0 && depth <= NEST_DEPTH_MAX; depth++) {
        if (!txn_load(store, key_bytes(&at), &up))
            return false;
        if (!txn_ended(up.status))
            return !up.renews;
        key_init(&at);
        key_tail(&at, up.parent);
    }
    return false;
}

enum search { SEARCH_ALL, SEARCH_ABOVE_STOPPED, SEARCH_XA_ABOVE_STOPPED };

static bool find_unfinished(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                            enum search search, struct store_key *found)
{
    uint32_t n;
    bool has_found = false;
    if (t->status == TXN_STOPPED && search != SEARCH_ALL)
        return false;
    struct store_key *list = nest_list_children(store, xid, t, &n);
    for (uint32_t i = 0; i < n && !has_found; i++) {
        struct txn child;
        if (!txn_load(store, key_bytes(&list[i]), &child))
            continue;
        const bool prepares = txn_find_databases(child.mode) == DATABASES_PREPARED && child.branches > 0;
        has_found = !txn_ended(child.status) && (search != SEARCH_XA_ABOVE_STOPPED || prepares);
        if (has_found && found != NULL)
            *found = list[i];
        has_found = has_found || find_unfinished(store, key_bytes(&list[i]), &child, search, found);
    }
    free(list);
    return has_found;
}

bool nest_has_unfinished(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    return find_unfinished(store, xid, t, SEARCH_ALL, NULL);
}

bool nest_find_unfinished(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                          struct store_key *found)
{
    return find_unfinished(store, xid, t, SEARCH_ABOVE_STOPPED, found);
}

struct store_key nest_find_top(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct txn up;
    struct store_key top = {.size = 0}, at = {.size = 0};
    key_tail(&top, xid);
    key_tail(&at, get_tree_parent(t));
    for (int depth = 0; at.size > 0 && depth <= NEST_DEPTH_MAX; depth++) {
        if (!txn_load(store, key_bytes(&at), &up) || up.status == TXN_STOPPED)
            break;
        top = at;
        key_init(&at);
        key_tail(&at, get_tree_parent(&up));
    }
    return top;
}

static bool is_tree_open(struct store_txn *store, struct assent_bytes top)
{
    struct txn t;
    return txn_load(store, top, &t) && (!txn_ended(t.status) || nest_find_unfinished(store, top, &t, NULL));
}

bool nest_is_retained(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (nest_kept(a->txn, t))
        return true;
    if (a->level < LEVEL_WHOLE_TREES || (t->children == 0 && t->parent.size == 0))
        return false;
    const struct store_key top = nest_find_top(a->txn, xid, t);
    return is_tree_open(a->txn, key_bytes(&top));
}

/* Is it decided for commit, and nobody around it can turn it back? */
static bool is_final(struct store_txn *store, const struct txn *t)
{
    struct txn up;
    struct store_key at;
    enum txn_status stands = txn_stands(t);
    if (t->status == TXN_STOPPED || (stands != TXN_COMMITTING && stands != TXN_COMMITTED))
        return false;
    if (txn_get_traits(t)->has_two_phases) /* it waited with its vote until this was so */
        return true;
    key_init(&at);
    key_tail(&at, t->parent);
    for (int depth = 0; at.size > 0 && depth <= NEST_DEPTH_MAX; depth++) {
        if (!txn_load(store, key_bytes(&at), &up) || up.status == TXN_STOPPED)
            return true;
        stands = txn_stands(&up);
        if (stands != TXN_COMMITTING && stands != TXN_COMMITTED)
            return false;
        if (txn_get_traits(&up)->has_two_phases)
            return true;
        key_init(&at);
        key_tail(&at, up.parent);
    }
    return true;
}

bool nest_final(struct store_txn *store, const struct txn *t)
{
    return txn_ended(t->status) && (t->status != TXN_COMMITTED || is_final(store, t));
}

static bool has_unfinished_step_owner(struct store_txn *store, const struct txn *t)
{
    struct txn up = *t;
    struct store_key at;
    for (int depth = 0; up.steps && up.parent.size > 0 && depth <= NEST_DEPTH_MAX; depth++) {
        key_init(&at);
        key_tail(&at, up.parent);
        if (!txn_load(store, key_bytes(&at), &up))
            return false;
        if (up.steps && !txn_ended(up.status))
            return true;
    }
    return false;
}

bool nest_has_open_xa(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    return find_unfinished(store, xid, t, SEARCH_XA_ABOVE_STOPPED, NULL);
}

/* Below LEVEL_RELEASE_0_6, a saga that may still be turned back keeps them only for work that others cannot
 * see yet. */
bool nest_keeps_locks(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (a->level < LEVEL_WHOLE_TREES || (t->children == 0 && t->parent.size == 0))
        return false;
    if (t->status == TXN_COMMITTED)
        return a->level >= LEVEL_RELEASE_0_6 || nest_final(a->txn, t) ||
               (a->level >= LEVEL_LOCKS_FOR_XA && nest_has_open_xa(a->txn, xid, t));
    return t->status == TXN_ROLLED_BACK && has_unfinished_step_owner(a->txn, t);
}

static bool is_undecided(const struct txn *t)
{
    return t->status != TXN_STOPPED && (txn_stands(t) == TXN_ACTIVE || txn_stands(t) == TXN_RUNNING);
}

/* Does the parent, in its present status, wait for the child? */
static bool is_open(const struct txn *parent, const struct txn *child)
{
    if (txn_stands(parent) == TXN_ROLLING_BACK)
        return child->status != TXN_ROLLED_BACK && child->status != TXN_STOPPED;
    return is_undecided(child);
}

/* ---- begin */

int nest_refuse_database(struct apply *a)
{
    return refuse(a, ASSENT_INVALID,
                  "XA and AT cannot be used within a process, because they would hold locks until it ends");
}

int nest_check(struct apply *a, const struct txn *t)
{
    struct txn up;
    struct store_key at;
    if (t->parent.size == 0)
        return ASSENT_OK;
    if (!txn_load(a->txn, t->parent, &up))
        return refuse(a, ASSENT_TXN_NOT_FOUND, "parent: no such transaction");
    if (!txn_can_nest(&up))
        return refuse(a, ASSENT_INVALID, "parent: nothing nests in a %s", txn_mode_name(up.mode));
    if (up.status == TXN_SUSPENDED)
        return refuse(a, ASSENT_CONFLICT, "parent: it waits for an operator");
    if (up.status != TXN_ACTIVE && up.status != TXN_RUNNING)
        return refuse(a, ASSENT_TXN_DECIDED, "parent: it is %s", txn_status_name(up.status));
    for (int depth = 1;; depth++) {
        if (up.children >= NEST_CHILDREN_MAX)
            return refuse(a, ASSENT_LIMIT, "parent: %d transactions are nested there", NEST_CHILDREN_MAX);
        if (txn_get_traits(&up)->is_tree_top && txn_find_databases(t->mode) != DATABASES_NONE)
            return nest_refuse_database(a);
        if (get_tree_parent(&up).size == 0)
            return ASSENT_OK;
        if (depth == NEST_DEPTH_MAX)
            return refuse(a, ASSENT_LIMIT, "parent: it is nested %d deep", NEST_DEPTH_MAX);
        key_init(&at);
        key_tail(&at, up.parent);
        if (!txn_load(a->txn, key_bytes(&at), &up))
            return ASSENT_OK; /* the one around it is forgotten */
    }
}

void nest_join(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct txn up;
    struct store_key at;
    if (t->parent.size == 0)
        return;
    child_put(a->txn, t->parent, xid, CHILD_CLOSED); /* counted when its own command is done */
    key_init(&at);
    key_tail(&at, t->parent);
    for (int depth = 0; at.size > 0 && txn_load(a->txn, key_bytes(&at), &up); depth++) {
        assert(depth < NEST_DEPTH_MAX && up.children < NEST_CHILDREN_MAX);
        up.children++;
        txn_save(a, key_bytes(&at), &up);
        key_init(&at);
        key_tail(&at, get_tree_parent(&up));
    }
}

/* ---- what follows */

void nest_queue_close(struct nest_queue *q)
{
    free(q->xids);
    *q = (struct nest_queue){0};
}

static void queue_put(struct nest_queue *q, struct assent_bytes xid)
{
    if (q->n == q->room) {
        q->room = q->room > 0 ? 2 * q->room : 16;
        q->xids = realloc(q->xids, q->room * sizeof(*q->xids));
        assert(q->xids != NULL);
    }
    key_init(&q->xids[q->n]);
    key_tail(&q->xids[q->n++], xid);
}

void nest_moved(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (t->parent.size > 0 || t->children > 0 || txn_get_traits(t)->has_calls)
        queue_put(a->nest, xid);
}

/* No child is open any more: on with what waited for them.  Saves. */
static void go_on(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    assert(t->open_children == 0);
    if (txn_get_kind(t)->relatives->follow_children(a, xid, t))
        txn_save(a, xid, t);
}

/* Children first: turn back whoever can be, and count them all anew. */
static void turn_children(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    uint32_t n, open = 0;
    struct store_key *list = nest_list_children(a->txn, xid, t, &n);
    for (uint32_t i = 0; i < n; i++) {
        struct assent_bytes child_xid = key_bytes(&list[i]);
        struct txn child;
        if (!txn_load(a->txn, child_xid, &child))
            continue; /* ended and forgotten while it was nested in nothing that counted */
        if (is_undecided(&child) || child.status == TXN_PREPARING ||
            (txn_get_traits(&child)->commits_early && child.status == TXN_COMMITTED)) {
            child.asked = t->asked;
            txn_back(a, child_xid, &child, bytes_of("the transaction around it rolled back"));
        }
        child_put(a->txn, xid, child_xid, is_open(t, &child) ? CHILD_OPEN : CHILD_CLOSED);
        open += is_open(t, &child);
    }
    free(list);
    t->open_children = open;
    txn_save(a, xid, t);
    if (open == 0)
        go_on(a, xid, t);
}

struct nest_losses nest_roll_back_undecided(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    uint32_t n;
    struct nest_losses losses = {};
    struct store_key *list = nest_list_children(a->txn, xid, t, &n);
    for (uint32_t i = 0; i < n; i++) {
        struct txn child;
        if (!txn_load(a->txn, key_bytes(&list[i]), &child))
            continue;
        if (is_undecided(&child)) {
            txn_back(a, key_bytes(&list[i]), &child,
                     bytes_of("the transaction around it committed without its vote"));
            losses.undecided = list[i];
        }
        if (child.steps && (txn_stands(&child) == TXN_ROLLING_BACK || child.status == TXN_ROLLED_BACK))
            losses.undone = list[i];
    }
    free(list);
    return losses;
}

/* The parent counts a child that moved. */
static void account(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct txn parent;
    struct store_key at; /* `t` does not change, but the heads above are written */
    uint8_t was;
    bool open;
    key_init(&at);
    key_tail(&at, t->parent);
    if (at.size == 0 || !txn_load(a->txn, key_bytes(&at), &parent) ||
        !child_get(a->txn, key_bytes(&at), xid, &was))
        return;
    open = is_open(&parent, t);
    if (open == (was == CHILD_OPEN))
        return;
    assert(was != CHILD_TOLD);
    child_put(a->txn, key_bytes(&at), xid, open ? CHILD_OPEN : CHILD_CLOSED);
    assert(open || parent.open_children > 0);
    parent.open_children = open ? parent.open_children + 1 : parent.open_children - 1;
    txn_save(a, key_bytes(&at), &parent);
    if (parent.open_children == 0 && parent.status == TXN_ROLLING_BACK)
        turn_children(a, key_bytes(&at), &parent); /* are they all back? */
    else if (parent.open_children == 0)
        go_on(a, key_bytes(&at), &parent);
}

/* A saga that was COMMITTED before those around it: its end is the last word now, which is
 * told once. */
static void tell_final(struct apply *a, struct assent_bytes parent, struct assent_bytes xid, struct txn *t)
{
    uint8_t state;
    if (!txn_get_traits(t)->commits_early || t->status != TXN_COMMITTED ||
        !child_get(a->txn, parent, xid, &state) || state == CHILD_TOLD)
        return;
    assert(state == CHILD_CLOSED);
    child_put(a->txn, parent, xid, CHILD_TOLD);
    if (unverified_flag_end(a, xid, t)) /* a lost cluster may have turned it back */
        txn_save(a, xid, t);
    txn_tell(a, xid, t);
}

/* The transaction is decided for good, or was stopped and leaves its children to themselves.
 * Children that are COMMITTED cannot turn any more, and what waits below them may follow; with
 * `votes` so may the children that wait. */
static void commit_children(struct apply *a, struct assent_bytes xid, const struct txn *t, bool votes)
{
    uint32_t n;
    struct store_key *list = nest_list_children(a->txn, xid, t, &n);
    for (uint32_t i = 0; i < n; i++) {
        struct txn child;
        if (!txn_load(a->txn, key_bytes(&list[i]), &child))
            continue;
        assert(!votes || !is_undecided(&child));
        if (votes && child.status == TXN_PREPARING) {
            txn_decide(a, key_bytes(&list[i]), &child, TXN_COMMITTING);
            txn_save(a, key_bytes(&list[i]), &child);
        }
        tell_final(a, xid, key_bytes(&list[i]), &child);
        if (child.children > 0 && child.status == TXN_COMMITTED)
            queue_put(a->nest, key_bytes(&list[i]));
    }
    free(list);
}

/* Its steps belong to a transaction around it, and only that can undo them. */
static void roll_back_step_owner(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct txn parent;
    struct store_key at;
    char reason[ASSENT_XID_BYTES_MAX + 64];
    if (!t->steps || (txn_stands(t) != TXN_ROLLING_BACK && t->status != TXN_ROLLED_BACK))
        return;
    key_init(&at);
    key_tail(&at, t->parent);
    if (at.size == 0 || !txn_load(a->txn, key_bytes(&at), &parent) || !parent.steps ||
        !is_undecided(&parent) || parent.outcome == TXN_OUTCOME_IN_DOUBT)
        return;
    const struct assent_bytes name = scoped_name(xid, NULL);
    snprintf(reason, sizeof reason, "the nested transaction %.*s ran steps and rolled back", (int)name.size,
             (const char *)name.base);
    parent.asked = t->asked;
    txn_back(a, key_bytes(&at), &parent, bytes_of(reason));
}

/* The application sees the outermost transaction, so a heuristic or unverified outcome rises to it. */
static void raise_outcome(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct txn parent;
    uint8_t state;
    if (a->level < LEVEL_OUTCOMES_STAY || t->outcome == TXN_OUTCOME_NONE ||
        t->outcome == TXN_OUTCOME_IN_DOUBT || t->parent.size == 0 ||
        !child_get(a->txn, t->parent, xid, &state))
        return;
    struct store_key at;
    key_init(&at);
    key_tail(&at, t->parent);
    if (!txn_load(a->txn, key_bytes(&at), &parent) || (parent.shrunk && a->level < LEVEL_LATE_OUTCOMES) ||
        parent.outcome >= t->outcome)
        return;
    parent.outcome = t->outcome;
    if (a->level >= LEVEL_RISEN_OUTCOME_EVENTS && txn_ended(parent.status)) /* its last event lacks it */
        txn_emit_outcome(a, key_bytes(&at), &parent,
                         bytes_of("a nested transaction has a heuristic or unverified outcome"));
    txn_save(a, key_bytes(&at), &parent);
}

/* Go on with what has waited for ends within a tree, from this transaction down. */
static void resume_tree(struct apply *a, struct assent_bytes xid, bool is_open)
{
    struct txn t;
    uint32_t n;
    if (!txn_load(a->txn, xid, &t))
        return;
    const bool is_stopped = t.status == TXN_STOPPED;
    struct store_key *list = nest_list_children(a->txn, xid, &t, &n);
    if (txn_ended(t.status) && !(is_open && nest_keeps_locks(a, xid, &t)))
        freeze_follow(a, xid, TXN_COMMITTING, t.status, false);
    else if (txn_get_kind(&t)->relatives->follow_tree(a, xid, &t))
        txn_save(a, xid, &t);
    for (uint32_t i = 0; i < n; i++)
        resume_tree(a, key_bytes(&list[i]), is_stopped ? is_tree_open(a->txn, key_bytes(&list[i])) : is_open);
    free(list);
}

static bool is_queued(const struct nest_queue *q, struct assent_bytes xid)
{
    for (uint32_t i = q->n; i > 0; i--)
        if (bytes_equal(key_bytes(&q->xids[i - 1]), xid))
            return true;
    return false;
}

/* The transaction has ended, for which locks or the confirms of steps may be waiting. */
static void queue_tree(struct apply *a, struct assent_bytes xid, const struct txn *t,
                       struct nest_queue *trees)
{
    const struct store_key top = nest_find_top(a->txn, xid, t);
    if (!is_queued(trees, key_bytes(&top)))
        queue_put(trees, key_bytes(&top));
}

static void notify_parent(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct txn parent;
    if (txn_load(a->txn, t->parent, &parent))
        txn_get_kind(&parent)->relatives->follow_call(a, xid, t);
}

static void settle_moved(struct apply *a, struct assent_bytes xid, struct nest_queue *trees)
{
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return;
    const struct txn_kind *kind = txn_get_kind(&t);
    if (kind->traits->has_calls) {
        (void)kind->relatives->follow_children(a, xid, &t);
        return;
    }
    if (kind->traits->is_tree_top || (t.shrunk && t.parent.size > 0)) /* a shrunk one may have been */
        notify_parent(a, xid, &t);
    raise_outcome(a, xid, &t);
    account(a, xid, &t);
    roll_back_step_owner(a, xid, &t);
    kind->relatives->follow_move(a, xid, &t);
    if (a->level >= LEVEL_WHOLE_TREES && txn_ended(t.status))
        queue_tree(a, xid, &t, trees);
    if (t.children == 0)
        return;
    if (t.status == TXN_ROLLING_BACK && t.waits_for == TXN_WAIT_CHILDREN)
        turn_children(a, xid, &t);
    else if (is_final(a->txn, &t) || t.status == TXN_STOPPED)
        commit_children(a, xid, &t, t.status != TXN_STOPPED);
    else if (t.open_children == 0)
        go_on(a, xid, &t);
}

/* A tree is walked once after all its moves, because a walk for each would take quadratic time. */
void nest_settle(struct apply *a)
{
    struct nest_queue *q = a->nest, trees = {0};
    while (q->at < q->n) {
        for (; q->at < q->n; q->at++) {
            const struct store_key xid = q->xids[q->at]; /* the queue moves in memory as it grows */
            settle_moved(a, key_bytes(&xid), &trees);
        }
        for (uint32_t i = 0; i < trees.n; i++)
            resume_tree(a, key_bytes(&trees.xids[i]), is_tree_open(a->txn, key_bytes(&trees.xids[i])));
        trees.n = 0;
    }
    nest_queue_close(&trees);
    q->n = q->at = 0;
}

/* ---- the end */

void nest_forget(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    uint32_t n;
    struct store_key *list = nest_list_children(a->txn, xid, t, &n);
    for (uint32_t i = 0; i < n; i++) {
        struct store_key k = child_key(xid, key_bytes(&list[i]));
        usage_del(a->txn, STORE_TXNS, key_bytes(&k));
    }
    free(list);
    if (t->parent.size > 0) {
        struct store_key k = child_key(t->parent, xid);
        usage_del(a->txn, STORE_TXNS, key_bytes(&k));
    }
}
