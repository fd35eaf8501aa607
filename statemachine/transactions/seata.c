/* Transactions of Seata's clients: what their rules add, and what their states are called. */
#include "statemachine/transactions/seata.h"

#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/result.h"

const struct retry_policy seata_retry = {.base_ms = 1000, .cap_ms = 1000, .factor = 100};

/* ---- branches */

/* A number from 1 to 2^63 - 1, written as a program writes it. */
static bool is_number(struct assent_bytes name)
{
    uint64_t number = 0;
    for (size_t i = 0; i < name.size; i++) {
        const uint8_t digit = (uint8_t)(name.base[i] - '0');
        if (digit > 9 || (i == 0 && digit == 0) || number > ((uint64_t)INT64_MAX - digit) / 10)
            return false;
        number = number * 10 + digit;
    }
    return name.size > 0;
}

int seata_parse(struct apply *a, const struct codec_node *args, uint32_t skip, const struct branch_plan *p)
{
    const bool locks = codec_as_bytes(codec_at(args, TXN_BRANCH_LOCKS - skip)).size > 0;
    if (locks && skip > 0)
        return refuse(a, ASSENT_INVALID, "locks: register the branch by itself");
    if (locks && !seata_url_is(p->url[SM_OP_CANCEL]))
        return refuse(a, ASSENT_INVALID, "locks: only a branch whose cancelUrl is " SEATA_URL_FORM);
    if (seata_has(p) && !is_number(p->name))
        return refuse(a, ASSENT_INVALID, "branch: a resource manager of Seata knows branches by numbers");
    return ASSENT_OK;
}

bool seata_rows(const struct apply *a, const struct branch_plan *p, struct seata_url *url, struct rows *out)
{
    const struct assent_bytes locks = arg_bytes(a->command, TXN_BRANCH_LOCKS);
    return locks.size > 0 && rows_of(out, url, a->command->session.ns, p->url[SM_OP_CANCEL], locks) &&
           out->locks.size > 0;
}

int branch_refusal(struct apply *a)
{
    const struct assent_bytes xid = arg_bytes(a->command, TXN_BRANCH_XID);
    const struct branch_plan plan = {.url[SM_OP_CANCEL] = arg_bytes(a->command, TXN_BRANCH_CANCEL_URL)};
    struct txn t;
    struct seata_url url;
    struct rows rows;
    uint32_t ordinal;
    if (!seata_rows(a, &plan, &url, &rows) || !txn_load(a->txn, xid, &t) || t.status != TXN_ACTIVE ||
        branch_find(a->txn, xid, arg_bytes(a->command, TXN_BRANCH_BRANCH), &ordinal))
        return ASSENT_OK;
    const int rv = rows_check(a, xid, &rows, arg_bool(a->command, TXN_BRANCH_FAIL_FAST, false));
    return rv == ASSENT_FROZEN || rv == ASSENT_DEADLOCK ? rv : ASSENT_OK;
}

int64_t seata_forgotten_us(const struct txn *t)
{
    const uint64_t minute_ms = 60000, more_ms = t->timeout_ms > minute_ms ? t->timeout_ms : minute_ms;
    return t->created_us + (int64_t)(t->timeout_ms + more_ms) * 1000;
}

static void change(struct txn *t, struct branch_plan *plan, bool over)
{
    if (!over)
        return;
    t->confirmable -= plan->url[SM_OP_CONFIRM].size > 0;
    t->cancellable -= plan->url[SM_OP_CANCEL].size > 0;
    plan->url[SM_OP_CONFIRM].size = plan->url[SM_OP_CANCEL].size = 0;
}

static bool is_step(const struct branch_plan *plan)
{
    struct seata_url url;
    return seata_url_read(&url, plan->url[SM_OP_CANCEL]) && url.type == SEATA_URL_SAGA;
}

void seata_step(struct store_txn *store, struct assent_bytes xid, const struct txn *t, struct branch_plan *p)
{
    struct branch_plan first;
    if (t->branches > 0 && is_step(p) && branch_plan_load(store, xid, 0, &first) && is_step(&first))
        p->url[SM_OP_CONFIRM].size = p->url[SM_OP_CANCEL].size = 0;
}

bool seata_step_late(const struct txn *t, const struct branch_plan *p)
{
    return (t->status == TXN_COMMITTING || t->status == TXN_ROLLING_BACK) && is_step(p);
}

void seata_over(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct branch_plan plan;
    if (t->branches == 0 || !branch_plan_load_head(a->txn, xid, 0, &plan) || !is_step(&plan) ||
        !branch_plan_load(a->txn, xid, 0, &plan))
        return;
    change(t, &plan, true);
    branch_plan_change(a, xid, 0, &plan);
}

/* Is its engine all there is to call? */
static bool is_saga(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    return t->style == SM_STYLE_SEATA && (t->status == TXN_COMMITTING || t->status == TXN_ROLLING_BACK) &&
           t->pending == 1 && t->confirmable == 1 && t->cancellable == 1 && t->children == 0 &&
           t->parent.size == 0 && branch_plan_load_head(store, xid, 0, &plan) && is_step(&plan);
}

bool seata_follow(struct apply *a, struct assent_bytes xid, struct txn *t, bool ended)
{
    if (!is_saga(a->txn, xid, t))
        return false;
    const enum txn_status to = t->status == TXN_COMMITTING ? TXN_ROLLING_BACK : TXN_COMMITTING;
    txn_get_kind(t)->decisions->turn(a, xid, t, to, ended);
    return true;
}

bool seata_ended(struct apply *a, struct assent_bytes xid, struct txn *t, enum txn_status way)
{
    if (a->level < LEVEL_SAGA_TURNS || !is_saga(a->txn, xid, t))
        return false;
    txn_get_kind(t)->decisions->turn(a, xid, t, way, true);
    return true;
}

/* An AT branch also reports a failure if only the reply to its COMMIT is lost.  Its undo log tells.  The type
 * in that report does not, because clients leave it at its default. */
static bool may_have_committed(const struct apply *a, const struct branch_plan *plan)
{
    struct seata_url url;
    return a->level >= LEVEL_LOST_COMMITS && seata_url_read(&url, plan->url[SM_OP_CANCEL]) &&
           url.type == SEATA_URL_AT;
}

/* Between its registration and the decision: a branch gets another payload, or has nothing to confirm and
 * to cancel. */
int branch_change(struct apply *a)
{
    const struct command *c = a->command;
    const struct assent_bytes xid = arg_bytes(c, BRANCH_CHANGE_XID),
                              name = arg_bytes(c, BRANCH_CHANGE_BRANCH);
    struct txn t;
    struct branch_plan plan;
    uint32_t ordinal;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (!txn_get_traits(&t)->has_two_phases)
        return refuse(a, ASSENT_INVALID, "a %s takes no branches", txn_mode_name(t.mode));
    if (t.status != TXN_ACTIVE)
        return txn_decided(a, &t);
    if (!branch_load(a->txn, xid, name, &ordinal, &plan))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)name.size, (const char *)name.base);
    const struct sm_result result = {name, SM_RESULT_JSON, arg_bytes(c, BRANCH_CHANGE_RESULT)};
    if (result.value.size > 0 && !plan.keep_result)
        return refuse(a, ASSENT_INVALID, "result: the branch was registered without keepResult");
    if (arg_present(c, BRANCH_CHANGE_PAYLOAD))
        plan.payload = arg_bytes(c, BRANCH_CHANGE_PAYLOAD);
    change(&t, &plan, arg_bool(c, BRANCH_CHANGE_OVER, false) && !may_have_committed(a, &plan));
    branch_plan_change(a, xid, ordinal, &plan);
    if (result.value.size > 0)
        result_put(a->txn, xid, ordinal, &result);
    txn_save(a, xid, &t);
    codec_map(a->out, 3);
    codec_pair_text(a->out, "xid", scoped_name(xid, NULL));
    codec_pair_text(a->out, "branch", name);
    codec_pair_cstr(a->out, "status", txn_status_name(t.status));
    return ASSENT_OK;
}

/* ---- the state as Seata names it */

enum {
    BEGIN = 1,
    COMMITTING = 2,
    COMMIT_RETRYING = 3,
    ROLLBACKING = 4,
    ROLLBACK_RETRYING = 5,
    TIMEOUT_ROLLBACKING = 6,
    TIMEOUT_ROLLBACK_RETRYING = 7,
    ASYNC_COMMITTING = 8,
    COMMITTED = 9,
    COMMIT_FAILED = 10,
    ROLLBACKED = 11,
    ROLLBACK_FAILED = 12,
    TIMEOUT_ROLLBACKED = 13,
    TIMEOUT_ROLLBACK_FAILED = 14,
    FINISHED = 15
};

/* Has the branch under way failed before? */
static bool is_retried(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress p;
    if (!txn_in_order(t))
        return t->failures > 0;
    if (txn_is_waiting(t) || !branch_plan_load_head(store, xid, t->cursor, &plan))
        return false;
    branch_progress_load(store, xid, t->cursor, t, &plan, &p);
    return p.errors > 0;
}

bool seata_late(const struct txn *t)
{
    return !t->asked && t->deadline_us != 0 && t->decided_us >= t->deadline_us;
}

uint32_t seata_status(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    const bool late = seata_late(t);
    const bool waits = t->status == TXN_SUSPENDED || t->status == TXN_STOPPED;
    switch (txn_stands(t)) {
    case TXN_COMMITTING:
        if (waits)
            return COMMIT_FAILED;
        if (t->order == TXN_REGISTERED && t->cursor == t->branches)
            return ASYNC_COMMITTING;
        return is_retried(store, xid, t) ? COMMIT_RETRYING : COMMITTING;
    case TXN_ROLLING_BACK:
        if (waits)
            return late ? TIMEOUT_ROLLBACK_FAILED : ROLLBACK_FAILED;
        if (is_retried(store, xid, t))
            return late ? TIMEOUT_ROLLBACK_RETRYING : ROLLBACK_RETRYING;
        return late ? TIMEOUT_ROLLBACKING : ROLLBACKING;
    case TXN_COMMITTED:
        return COMMITTED;
    case TXN_ROLLED_BACK:
        return late ? TIMEOUT_ROLLBACKED : ROLLBACKED;
    case TXN_PREPARING:
        return COMMITTING;
    default:
        return t->status == TXN_STOPPED ? FINISHED : BEGIN;
    }
}
