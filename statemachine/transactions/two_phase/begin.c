/* The begin of TCC, XA and AT, and the registration of their branches. */
#include <stdlib.h>

#include "common/mark.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/on_demand.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/two_phase/two_phase.h"
#include "statemachine/transactions/txn_begin.h"

/* The command that begins a TCC begins the other modes with branches too. */
static int mode_check(struct apply *a)
{
    const struct assent_bytes name = arg_bytes(a->command, TXN_BEGIN_MODE);
    const enum txn_mode mode = name.size > 0 ? txn_mode_by_name(name) : TXN_MODE_TCC;
    if (mode == TXN_MODE_TCC || mode == TXN_MODE_XA || (mode == TXN_MODE_AT && a->level >= 3))
        return ASSENT_OK;
    return refuse(a, ASSENT_INVALID, a->level >= 3 ? "mode: TCC, XA or AT" : "mode: TCC or XA");
}

static const char *find_race(const struct apply *, const struct txn *t, uint32_t from, uint32_t to)
{
    if (t->execute && t->order == TXN_PARALLEL)
        return "is tried at the same time: set order to forward or reverse";
    return result_check_order(from, to);
}

/* A database does nothing by itself: somebody must try. */
static int try_check(struct apply *a, const struct branch_plan *p)
{
    if (!database_has(p) || p->url[SM_OP_TRY].size > 0)
        return ASSENT_OK;
    return refuse(a, ASSENT_INVALID, "branch %.*s: a database is tried by statements or by a tryUrl",
                  (int)p->name.size, (const char *)p->name.base);
}

/* A client of Seata begins it. */
static int seata_begin(struct apply *a, struct txn *t)
{
    t->style = SM_STYLE_SEATA;
    t->order = TXN_REGISTERED;
    return retry_parse(a, a->command->args, RETRY_OF_TXN(TXN_BEGIN_OPTIONS), &seata_retry, &t->retry);
}

/* The head and the branches of a begin, checked without the state; `*plans` is the caller's to
 * free also after a refusal. */
static int begin_parse(struct apply *a, struct txn *t, uint32_t *n, struct branch_plan **plans)
{
    const struct codec_node *list = codec_at(a->command->args, TXN_BEGIN_BRANCHES);
    *n = codec_size(list);
    *plans = NULL;
    int rv = mode_check(a);
    if (rv != ASSENT_OK)
        return rv;
    rv = txn_parse(a, t, TXN_MODE_TCC, TXN_BEGIN_OPTIONS);
    t->execute = arg_bool(a->command, TXN_BEGIN_EXECUTE, false);
    if (rv == ASSENT_OK && arg_bool(a->command, TXN_BEGIN_SEATA, false))
        rv = seata_begin(a, t);
    if (rv != ASSENT_OK || *n == 0)
        return rv;
    if (*n > ASSENT_BRANCHES_MAX)
        return refuse(a, ASSENT_LIMIT, "more than %d branches", ASSENT_BRANCHES_MAX);
    *plans = calloc(*n, sizeof(**plans));
    assert(*plans != NULL);
    bool ordered = arg_bytes(a->command, TXN_BEGIN_OPTIONS + OPTION_ORDER).size > 0;
    uint32_t *order = t->execute && !ordered ? database_order(list) : NULL;
    if (order != NULL)
        t->order = TXN_TRIES;
    for (uint32_t i = 0; i < *n && rv == ASSENT_OK; i++) {
        const struct codec_node *branch = codec_at(list, order != NULL ? order[i] : i);
        rv = branch_parse(a, branch, TXN_BRANCH_BRANCH, t->mode, &(*plans)[i]);
        if (rv == ASSENT_OK && t->execute)
            rv = try_check(a, &(*plans)[i]);
    }
    free(order);
    if (rv == ASSENT_OK)
        rv = txn_names_check(a, *plans, *n);
    return rv == ASSENT_OK ? result_check_sources(a, t, *plans, *n, find_race) : rv;
}

int txn_begin_check(struct apply *a)
{
    struct txn t;
    struct branch_plan *plans;
    uint32_t n;
    int rv = begin_parse(a, &t, &n, &plans);
    if (rv == ASSENT_OK)
        rv = database_check_all(a, arg_bytes(a->command, TXN_BEGIN_XID), &t, plans, n);
    free(plans);
    return rv;
}

bool txn_begin_differs(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    struct txn t;
    struct branch_plan *plans;
    uint32_t n;
    const bool differs = begin_parse(a, &t, &n, &plans) != ASSENT_OK ||
                         !txn_same(a, xid, there, &t, plans, n, TXN_BEGIN_OPTIONS);
    free(plans);
    return differs;
}

/* Who prepares its branches itself learns their names, of the first ones. */
#define PREPARED_IDS_MAX 100u

static int begin_answer(struct apply *a, struct assent_bytes xid, const struct txn *t,
                        const struct branch_plan *plans, uint32_t n, bool created)
{
    uint32_t ids = 0;
    for (uint32_t i = 0; i < n && ids < PREPARED_IDS_MAX; i++)
        ids += !t->execute && database_has(&plans[i]);
    txn_answer_open(a, xid, t, created, ids > 0);
    if (ids == 0)
        return ASSENT_OK;
    codec_cstr(a->out, "preparedIds");
    codec_map(a->out, ids);
    for (uint32_t i = 0; ids > 0; i++) {
        if (!database_has(&plans[i]))
            continue;
        codec_text(a->out, plans[i].name);
        database_put_id(a, xid, t, plans[i].name);
        ids--;
    }
    return ASSENT_OK;
}

static int begin_write(struct apply *a, struct assent_bytes xid, struct txn *t, struct branch_plan *plans,
                       uint32_t n)
{
    const struct assent_bytes unbegun = on_demand_find_xid(a);
    const bool begins_parent = unbegun.size > 0 && !bytes_equal(unbegun, xid);
    int rv = begins_parent ? on_demand_check(a, unbegun) : nest_check(a, t);
    if (rv == ASSENT_OK)
        rv = database_check_all(a, xid, t, plans, n);
    if (rv != ASSENT_OK)
        return rv;
    if (begins_parent)
        on_demand_begin(a, unbegun, t);
    if (t->execute) {
        t->status = TXN_RUNNING;
        t->token = a->token;
    }
    database_arrange(a, t, plans, n);
    txn_write(a, xid, t, plans, n, TXN_BEGIN_OPTIONS);
    nest_join(a, xid, t);
    if (t->execute)
        try_begin(a, xid, t);
    txn_save(a, xid, t);
    return begin_answer(a, xid, t, plans, n, true);
}

/* Begin.  Without an xid one is made: the cluster's draw and the position, 16 hexadecimal
 * digits each, which fits the gtrid of XA.  Before there is a draw: cluster tag (8), 0000,
 * position (20).  With an xid that is there: the
 * same answer if the content is the same, EXISTS otherwise. */
int txn_begin(struct apply *a)
{
    char made[TXN_MADE_BYTES];
    struct assent_bytes xid = txn_xid(a, made);
    struct txn t, there;
    struct branch_plan *plans;
    uint32_t n;
    int rv = begin_parse(a, &t, &n, &plans);
    if (rv == ASSENT_OK) {
        if (!txn_load(a->txn, xid, &there))
            rv = begin_write(a, xid, &t, plans, n);
        else if (arg_bool(a->command, TXN_BEGIN_OPTIONS + OPTION_KEEP, false))
            txn_answer_begin(a, xid, &there, false);
        else if (txn_same(a, xid, &there, &t, plans, n, TXN_BEGIN_OPTIONS))
            begin_answer(a, xid, &there, plans, n, false);
        else
            rv = txn_exists(a, xid, &there);
    }
    free(plans);
    return rv;
}

static int branch_answer(struct apply *a, struct assent_bytes xid, const struct txn *t,
                         const struct branch_plan *plan)
{
    codec_map(a->out, 4 + database_has(plan));
    codec_pair_text(a->out, "xid", scoped_name(xid, NULL));
    codec_pair_text(a->out, "branch", plan->name);
    codec_pair_cstr(a->out, "status", txn_status_name(t->status));
    codec_pair_uint(a->out, "branchCount", t->branches);
    if (database_has(plan)) {
        codec_cstr(a->out, "preparedId");
        database_put_id(a, xid, t, plan->name);
    }
    return ASSENT_OK;
}

bool txn_branch_differs(struct apply *a, struct assent_bytes xid, const struct txn *there)
{
    struct branch_plan plan;
    uint32_t ordinal;
    return branch_parse(a, a->command->args, 0, there->mode, &plan) != ASSENT_OK ||
           (branch_find(a->txn, xid, plan.name, &ordinal) && !branch_same(a, xid, there, ordinal, &plan));
}

/* Register one more branch.  Idempotent by name and content. */
int txn_branch(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_BRANCH_XID);
    struct txn t;
    struct branch_plan plan;
    struct seata_url url;
    struct rows rows;
    uint32_t ordinal;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    int rv = branch_parse(a, a->command->args, 0, t.mode, &plan);
    if (rv != ASSENT_OK)
        return rv;
    if (t.execute && t.status == TXN_RUNNING && a->level >= 2)
        return refuse(a, ASSENT_CONFLICT, "its begin said execute, and named every branch");
    if (seata_step_late(&t, &plan))
        return branch_answer(a, xid, &t, &plan);
    if (t.status != TXN_ACTIVE)
        return txn_decided(a, &t);
    if (!txn_get_traits(&t)->has_two_phases)
        return refuse(a, ASSENT_INVALID, "a %s takes no branches", txn_mode_name(t.mode));
    bool there = branch_find(a->txn, xid, plan.name, &ordinal);
    if (there && !txn_is_original(a, &t) && !branch_same(a, xid, &t, ordinal, &plan))
        return refuse(a, ASSENT_BRANCH_EXISTS, "branch %.*s is there with other content", (int)plan.name.size,
                      (const char *)plan.name.base);
    if (!there && t.branches == ASSENT_BRANCHES_MAX)
        return refuse(a, ASSENT_LIMIT, "the transaction has %d branches", ASSENT_BRANCHES_MAX);
    if (t.two_phase.delegated && database_has(&plan))
        return refuse(
            a, ASSENT_INVALID,
            "the caller's database cannot decide a transaction that has an XA or AT branch of its own");
    if (!there && (rv = database_check(a, xid, &t, &plan)) != ASSENT_OK)
        return rv;
    if (!there && (rv = result_check_registered(a, xid, &plan)) != ASSENT_OK)
        return rv;
    const bool locks = (!there || a->level >= LEVEL_MANY_ROWS) && seata_rows(a, &plan, &url, &rows);
    if (locks)
        rv = rows_check(a, xid, &rows, arg_bool(a->command, TXN_BRANCH_FAIL_FAST, false));
    MARK_IF(ROW_HELD, rv == ASSENT_FROZEN);
    MARK_IF(ROW_HINDERS, rv == ASSENT_DEADLOCK);
    if (rv != ASSENT_OK)
        return rv;
    if (locks)
        rows_take(a, xid, &rows, there ? ordinal : t.branches);
    if (!there) {
        seata_step(a->txn, xid, &t, &plan);
        branch_add(a, xid, &t, &plan);
        txn_save(a, xid, &t);
    }
    return branch_answer(a, xid, &t, &plan);
}
