/* Finds what a transaction waits for, as far as the state shows it. */
#include "statemachine/waits.h"

#include <stdlib.h>

#include "common/codec/broker_url.h"
#include "statemachine/freeze/freeze.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/operator/wait_filter.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

#define FREE_ROWS 8u /* of each transaction, beyond the budget */

struct search {
    struct sm *sm;
    struct store_txn *store;
    struct sm_work_cursor cursor;
    struct assent_bytes xid;
    struct txn t;
    int64_t now_us;
    uint32_t budget, rows, found, found_max;
    bool incomplete;
    sm_wait_cb cb;
    void *data;
};

static void add_wait(struct search *s, struct sm_wait wait)
{
    if (s->found == s->found_max)
        return;
    s->found++;
    wait.blocker = scoped_name(wait.blocker, NULL);
    wait.until_us = wait.until_us > s->now_us ? wall_of(&s->sm->wall, wait.until_us) : 0;
    wait.since_us = wait.since_us != 0 ? wall_of(&s->sm->wall, wait.since_us) : 0;
    s->cb(s->data, &wait);
}

/* May another row be read? */
static bool take_row(struct search *s)
{
    if (s->found == s->found_max)
        return false;
    if (s->rows++ < FREE_ROWS)
        return true;
    s->incomplete = s->budget == 0;
    s->budget -= !s->incomplete;
    return !s->incomplete;
}

static void add_lock(struct search *s, struct assent_bytes resource, const struct freeze_of *of)
{
    struct sm_wait wait = {.reason = SM_WAIT_LOCK, .target = scoped_name(resource, NULL)};
    struct freeze_walk holders;
    struct assent_bytes holder, value;
    wait.until_us = freeze_wait_load(s->store, resource, of->rank, of->ticket).deadline_us;
    freeze_walk_open(&holders, s->store, FREEZE_KEY_HOLD, resource);
    while (wait.blocker.size == 0 && freeze_walk_next(&holders, &holder, &value))
        if (!bytes_equal(holder, s->xid))
            wait.blocker = holder;
    add_wait(s, wait);
    freeze_walk_close(&holders);
}

static void find_locks(struct search *s)
{
    struct freeze_walk walk;
    struct assent_bytes resource, value;
    uint32_t left = freeze_count_load(s->store, s->xid).waits;
    if (left == 0)
        return;
    freeze_walk_open(&walk, s->store, FREEZE_KEY_OF, s->xid);
    while (left > 0 && take_row(s) && freeze_walk_next(&walk, &resource, &value)) {
        const struct freeze_of of = freeze_of_decode(value);
        if ((of.state & FREEZE_WAITING) != 0) {
            add_lock(s, resource, &of);
            left--;
        }
    }
    freeze_walk_close(&walk);
}

/* By the rules in nest.h. */
static bool is_waited_for(const struct txn *parent, const struct txn *child)
{
    const enum txn_status status = txn_stands(child);
    if (child->status == TXN_STOPPED)
        return false;
    return parent->status == TXN_ROLLING_BACK ? status != TXN_ROLLED_BACK
                                              : status == TXN_ACTIVE || status == TXN_RUNNING;
}

static void find_children(struct search *s)
{
    const struct txn *t = &s->t;
    struct txn child;
    struct store_key unfinished;
    if (t->waits_for == TXN_WAIT_TREE && nest_find_unfinished(s->store, s->xid, t, &unfinished))
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_CHILD, .blocker = key_bytes(&unfinished)});
    if (t->open_children == 0 || (t->status == TXN_RUNNING && t->pending > 0))
        return;
    struct store_key *xids = malloc(t->children * sizeof *xids);
    assert(xids != NULL);
    const uint32_t n = nest_children(s->store, s->xid, xids, t->children), before = s->found;
    for (uint32_t i = 0; i < n && take_row(s); i++)
        if (txn_load(s->store, key_bytes(&xids[i]), &child) && is_waited_for(t, &child))
            add_wait(s, (struct sm_wait){.reason = SM_WAIT_CHILD, .blocker = key_bytes(&xids[i])});
    if (s->found == before)
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_CHILD});
    free(xids);
}

/* `wait` has the branch, the due time, and the reason that applies until then. */
static void add_call(struct search *s, struct sm_wait wait)
{
    struct sm_work work;
    work_set_cursor(&s->cursor, wait.until_us, s->xid, wait.branch);
    if (!sm_work_at(s->sm, &s->cursor, &work))
        return;
    (void)sm_work_load_if_small(s->sm, &s->cursor, 0, &work);
    wait.call = &work;
    if (work.due_us <= s->now_us && !work.waits)
        wait.reason = SM_WAIT_CONCURRENCY;
    add_wait(s, wait);
}

static void add_acknowledgement(struct search *s, uint32_t ordinal, const struct branch_progress *p)
{
    struct branch_plan plan;
    if (!branch_plan_load_wait(s->store, s->xid, ordinal, &plan))
        return;
    const struct assent_bytes url = plan.url[p->status == BRANCH_ACCEPTED ? SM_OP_ACTION : SM_OP_COMPENSATE];
    const bool is_failing = p->errors > 0 || (broker_url_is(url) && s->t.failures > 0);
    add_wait(s, (struct sm_wait){.reason = SM_WAIT_ACKNOWLEDGEMENT,
                                 .error = is_failing ? p->error : (struct assent_bytes){NULL, 0},
                                 .branch = plan.name,
                                 .target = broker_url_is(url) ? url : (struct assent_bytes){NULL, 0},
                                 .since_us = p->acknowledge_us - (int64_t)plan.acknowledge_ms * 1000,
                                 .until_us = p->acknowledge_us});
}

static void find_calls(struct search *s)
{
    const struct txn *t = &s->t;
    const uint32_t before = s->found;
    const struct call_range range = txn_get_kind(t)->branches->locate_calls(t);
    for (uint32_t n = 0; n < t->branches && s->found - before < range.count && take_row(s); n++) {
        const uint32_t i = (range.first % t->branches + n) % t->branches;
        struct branch_plan plan;
        struct branch_progress p;
        if (!branch_plan_load_head(s->store, s->xid, i, &plan))
            return;
        branch_progress_load(s->store, s->xid, i, t, &plan, &p);
        const bool repeats = p.errors > 0 || p.ongoing > 0;
        if (p.acknowledge_us != 0)
            add_acknowledgement(s, i, &p);
        else if (p.next_due_us != 0)
            add_call(s, (struct sm_wait){.reason = repeats ? SM_WAIT_RETRY : SM_WAIT_DELAY,
                                         .branch = plan.name,
                                         .error = p.error,
                                         .failures = t->failures > 0 || p.ongoing == 0 ? p.errors : 0,
                                         .until_us = p.next_due_us});
    }
}

/* Until the first query or callback is due, it is the application's turn. */
static void find_undecided(struct search *s)
{
    const struct txn *t = &s->t;
    if (t->whole_due_us != 0 && (t->whole_attempts > 0 || t->whole_due_us <= s->now_us))
        add_call(s, (struct sm_wait){.reason = SM_WAIT_RETRY,
                                     .branch = bytes_of(SM_WHOLE),
                                     .error = t->failures > 0 ? t->error : bytes_of(""),
                                     .failures = t->failures,
                                     .until_us = t->whole_due_us});
    else if (s->found == 0)
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_APPLICATION,
                                     .until_us = t->whole_due_us != 0 ? t->whole_due_us : t->deadline_us});
}

/* False: its kind knows of none. */
static bool find_own_wait(struct search *s)
{
    struct sm_wait wait;
    struct store_key name;
    if (!txn_get_kind(&s->t)->views->describe_wait(s->sm, s->now_us, s->xid, &s->t, &wait, &name))
        return false;
    add_wait(s, wait);
    return true;
}

static void find_process(struct search *s)
{
    const struct txn *t = &s->t;
    struct store_key name;
    if (t->whole_due_us != 0)
        add_call(s, (struct sm_wait){.reason = SM_WAIT_RETRY,
                                     .branch = txn_name_whole_call(t, &name),
                                     .error = t->failures > 0 ? t->error : bytes_of(""),
                                     .failures = t->failures,
                                     .until_us = t->whole_due_us});
    (void)find_own_wait(s);
}

static void find_all(struct search *s)
{
    const struct txn *t = &s->t;
    if (t->status == TXN_SUSPENDED || t->outcome == TXN_OUTCOME_IN_DOUBT) {
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_OPERATOR});
        return;
    }
    find_locks(s);
    find_children(s);
    if (txn_get_traits(t)->has_calls)
        find_process(s);
    else if (t->status == TXN_ACTIVE || txn_awaits_caller(t))
        find_undecided(s);
    else if (t->status == TXN_PREPARING && nest_inside(s->store, t))
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_PARENT, .blocker = t->parent});
    else if (t->status == TXN_PREPARING) /* its parent was stopped */
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_APPLICATION});
    else if (!find_own_wait(s))
        find_calls(s);
    if (s->incomplete)
        add_wait(s, (struct sm_wait){.reason = SM_WAIT_UNKNOWN});
}

void waits_find(struct sm *sm, struct assent_bytes xid, int64_t now_us, uint32_t found_max, uint32_t *budget,
                sm_wait_cb cb, void *data)
{
    struct search s = {.sm = sm,
                       .xid = xid,
                       .now_us = now_us,
                       .budget = *budget,
                       .found_max = found_max,
                       .cb = cb,
                       .data = data};
    sm_work_begin(sm, &s.cursor);
    s.store = sm_read(sm);
    const uint32_t mark = store_mark_values(s.store);
    if (txn_load(s.store, xid, &s.t) && !txn_ended(s.t.status))
        find_all(&s);
    store_release_values(s.store, mark);
    sm_work_end(sm, &s.cursor);
    *budget = s.budget;
}

void sm_find_waits(struct sm *sm, struct assent_bytes xid, int64_t now_us, uint32_t *budget, sm_wait_cb cb,
                   void *data)
{
    waits_find(sm, xid, now_us, SM_WAITS_MAX, budget, cb, data);
}
