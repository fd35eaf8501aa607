/* Registers a declared step at its owner. */
#include "statemachine/transactions/caller/step.h"

#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/caller/claims.h"
#include "statemachine/transactions/caller/delegate.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/on_demand.h"
#include "statemachine/transactions/txn_incarnation.h"

/* The transactions from the one in which the step runs up to its owner. */
struct step_path {
    uint32_t n;
    struct store_key xids[NEST_DEPTH_MAX + 1];
};

bool step_can_own(const struct txn *t)
{
    return txn_get_traits(t)->has_two_phases && !t->execute && t->style == SM_STYLE_NATIVE &&
           (t->order == TXN_PARALLEL || t->order == TXN_REVERSE);
}

int step_check_url(struct apply *a, const char *field, struct assent_bytes url)
{
    if (url.size == 0)
        return ASSENT_OK;
    if (url.size < 4 || memcmp(url.base, "http", 4) != 0)
        return refuse(a, ASSENT_INVALID, "%s: a step is called at http:// or https://", field);
    return branch_url_check(a, field, url);
}

int step_check_plan(struct apply *a, const struct branch_plan *plan)
{
    if (plan->step.size == 0 && plan->url[SM_OP_CONFIRM].size + plan->url[SM_OP_CANCEL].size > 0)
        return refuse(a, ASSENT_INVALID, "step: a step with a URL needs a name");
    if (plan->step.size > 0 && plan->url[SM_OP_CANCEL].size == 0)
        return refuse(a, ASSENT_INVALID, "cancelUrl: a step needs one");
    if (plan->step.size > 0 && plan->signing_key.size < STEP_KEY_BYTES_MIN)
        return refuse(a, ASSENT_INVALID, "signingKey: a step needs one of at least %d bytes",
                      STEP_KEY_BYTES_MIN);
    const int rv = step_check_url(a, "confirmUrl", plan->url[SM_OP_CONFIRM]);
    return rv == ASSENT_OK ? step_check_url(a, "cancelUrl", plan->url[SM_OP_CANCEL]) : rv;
}

static int parse_plan(struct apply *a, struct branch_plan *plan)
{
    const struct command *c = a->command;
    *plan = (struct branch_plan){
        .registered_us = a->now_us,
        .forward = SM_OP_CONFIRM,
        .name = arg_bytes(c, TXN_STEP_BRANCH),
        .is_step = true,
        .step = arg_bytes(c, TXN_STEP_STEP),
        .signing_key = arg_bytes(c, TXN_STEP_SIGNING_KEY),
        .payload = arg_bytes(c, TXN_STEP_PAYLOAD),
        .keep_result = arg_bool(c, TXN_STEP_KEEP_RESULT, false),
        .timeout_ms = (uint32_t)arg_uint(c, TXN_STEP_TIMEOUT_MS, 0),
        .protocol_given = true,
        .url[SM_OP_CONFIRM] = arg_bytes(c, TXN_STEP_CONFIRM_URL),
        .url[SM_OP_CANCEL] = arg_bytes(c, TXN_STEP_CANCEL_URL),
    };
    return step_check_plan(a, plan);
}

/* `t` is the transaction that the command names, and becomes the owner. */
static int find_owner(struct apply *a, struct step_path *path, struct txn *t)
{
    struct assent_bytes xid = arg_bytes(a->command, TXN_STEP_XID);
    if (!txn_load(a->txn, xid, t) || !txn_match_incarnation(t, arg_bytes(a->command, TXN_STEP_INCARNATION)))
        return txn_not_found(a, xid);
    if (!step_can_own(t))
        return refuse(a, ASSENT_INVALID,
                      "a step needs a TCC, XA or AT transaction of this API, without execute or the order "
                      "forward");
    for (path->n = 0;; xid = t->parent) {
        struct store_key *last = &path->xids[path->n++];
        struct txn parent;
        key_init(last);
        key_tail(last, xid);
        if (path->n > 1)
            (void)txn_load(a->txn, key_bytes(last), t);
        if (t->status != TXN_ACTIVE)
            return txn_decided(a, t);
        if (path->n > NEST_DEPTH_MAX || t->parent.size == 0 || !txn_load(a->txn, t->parent, &parent) ||
            !step_can_own(&parent))
            return ASSENT_OK;
    }
}

static void mark_path(struct apply *a, const struct step_path *path)
{
    for (uint32_t i = 0; i + 1 < path->n; i++) {
        struct txn t;
        const bool there = txn_load(a->txn, key_bytes(&path->xids[i]), &t);
        assert(there);
        if (t.steps)
            return; /* and so are those above it */
        t.steps = true;
        txn_save(a, key_bytes(&path->xids[i]), &t);
    }
}

/* The URL without its last segment, which is the name of the step. */
static struct assent_bytes find_service(const struct branch_plan *plan)
{
    struct assent_bytes url = plan->url[SM_OP_CONFIRM];
    while (url.size > 0 && url.base[url.size - 1] != '/')
        url.size--;
    return url;
}

/* Has the service of this TCC step an earlier one?  Among very many branches, that is assumed. */
static bool shares_service(struct apply *a, struct assent_bytes xid, const struct txn *owner,
                           const struct branch_plan *plan)
{
    enum { BRANCHES_SEARCHED_MAX = 100 };
    for (uint32_t i = 0; i < owner->branches && i < BRANCHES_SEARCHED_MAX; i++) {
        struct branch_plan earlier;
        if (branch_plan_load_head(a->txn, xid, i, &earlier) && earlier.is_step &&
            bytes_equal(find_service(&earlier), find_service(plan)))
            return true;
    }
    return owner->branches > BRANCHES_SEARCHED_MAX;
}

/* A name that exists is refused whatever its content: that is how a service finds a repeated request. */
int txn_step(struct apply *a)
{
    struct branch_plan plan;
    struct step_path path = {.n = 0};
    struct txn owner;
    struct txn_callback query;
    struct claims claims;
    uint32_t ordinal;
    int rv = parse_plan(a, &plan);
    if (rv == ASSENT_OK)
        rv = claims_parse(a, &claims);
    if (rv == ASSENT_OK)
        rv = delegate_parse_announcement(a, &query);
    const struct assent_bytes unbegun = on_demand_find_xid(a);
    if (rv == ASSENT_OK && unbegun.size > 0 && (rv = on_demand_check(a, unbegun)) == ASSENT_OK)
        on_demand_begin(a, unbegun, NULL); /* nothing below refuses the first step of a new transaction */
    if (rv == ASSENT_OK)
        rv = find_owner(a, &path, &owner);
    if (rv != ASSENT_OK)
        return rv;
    const struct assent_bytes xid = key_bytes(&path.xids[path.n - 1]);
    if (branch_find(a->txn, xid, plan.name, &ordinal))
        return refuse(a, ASSENT_BRANCH_EXISTS, "branch %.*s has been registered before", (int)plan.name.size,
                      (const char *)plan.name.base);
    if (owner.branches == ASSENT_BRANCHES_MAX)
        return refuse(a, ASSENT_LIMIT, "the transaction has %d branches", ASSENT_BRANCHES_MAX);
    if ((rv = claims_check(a, xid, plan.name, &claims)) != ASSENT_OK ||
        (rv = delegate_announce_query(a, xid, &owner, &query)) != ASSENT_OK)
        return rv;
    claims_store(a, xid, &claims);
    mark_path(a, &path);
    owner.steps = true;
    if (a->level >= LEVEL_ORDERED_CONFIRMS && owner.order == TXN_PARALLEL && !owner.orders_confirms &&
        plan.url[SM_OP_CONFIRM].size > 0)
        owner.orders_confirms = shares_service(a, xid, &owner, &plan);
    branch_add(a, xid, &owner, &plan);
    txn_save(a, xid, &owner);
    const bool is_in_call = owner.process.is_call && a->level >= LEVEL_FORWARD_PROCESSES;
    codec_map(a->out, 4 + txn_incarnation_pairs(&owner) + owner.two_phase.delegated + is_in_call);
    codec_pair_text(a->out, "xid", scoped_name(xid, NULL));
    codec_pair_text(a->out, "branch", plan.name);
    codec_pair_cstr(a->out, "status", txn_status_name(owner.status));
    codec_pair_uint(a->out, "branchCount", owner.branches);
    txn_show_incarnation(a->out, &owner);
    if (is_in_call)
        codec_pair_bool(a->out, "inCall", true);
    if (owner.two_phase.delegated)
        codec_pair_text(a->out, "callerBranch",
                        query.name.size > 0 ? query.name : txn_callback_load(a->txn, xid).name);
    return ASSENT_OK;
}
