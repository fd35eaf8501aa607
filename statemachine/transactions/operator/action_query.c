/* The queries that say which actions a transaction allows, and what each would do. */
#include "common/codec/values.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/operator/cause.h"
#include "statemachine/transactions/operator/preview.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"

#define BUDGET            20000 /* of one query, as draft_measure_cost() counts: a few milliseconds */
#define PREVIEWED_MAX     1000u /* branches; of more, only an action that is named is previewed */
#define PENDING_BYTES_MAX (1024u * 1024)
#define ROWS_BYTES_MAX    (3u * 1024 * 1024)

/* The decisions of `settle` are actions of their own here. */
static const struct action {
    const char *name;
    enum act act;
} actions[] = {
    {"commit", ACT_SETTLE}, {"rollback", ACT_SETTLE}, {"continue", ACT_SETTLE}, {"reviewed", ACT_SETTLE},
    {"retry", ACT_RETRY},   {"resume", ACT_RESUME},   {"pause", ACT_PAUSE},     {"back", ACT_BACK},
    {"force", ACT_FORCE},   {"correct", ACT_CORRECT}, {"skip", ACT_SKIP},
};
#define ACTIONS (sizeof actions / sizeof actions[0])

/* A call that has yet to succeed. */
struct pending {
    uint32_t ordinal;
    enum sm_op op;
    bool may_skip, may_correct, is_failing;
    struct assent_bytes error;
};

struct subject {
    struct apply *a;
    struct assent_bytes xid;
    struct txn t;
    int64_t budget;
};

static struct order make_order(const struct action *action, struct assent_bytes branch)
{
    return (struct order){.act = action->act,
                          .branch = branch,
                          .decision = bytes_of(action->act == ACT_SETTLE ? action->name : "")};
}

/* `call`: NULL for an action on the whole transaction. */
static bool is_allowed(struct subject *s, const struct action *action, const struct pending *call)
{
    const bool is_of_branch = action->act == ACT_SKIP || action->act == ACT_CORRECT;
    if (is_of_branch != (call != NULL) || act_check(s->a, &s->t, action->act) != ASSENT_OK)
        return false;
    if (action->act == ACT_SETTLE)
        return doubt_check_decision(s->a, &s->t, doubt_find_decision(bytes_of(action->name))) == ASSENT_OK;
    return call == NULL || (action->act == ACT_SKIP ? call->may_skip : call->may_correct);
}

static void write_list(struct codec_writer *out, const char *key, uint32_t n, struct codec_writer *members)
{
    codec_cstr(out, key);
    codec_list(out, n);
    codec_raw(out, codec_written(members));
    codec_writer_close(members);
}

/* ---- pending calls ---- */

static bool find_whole_call(const struct subject *s, struct pending *call)
{
    const struct txn *t = &s->t;
    const struct txn_own_call *own = txn_get_kind(t)->own_call;
    *call = (struct pending){.op = own->find_op(t),
                             .may_skip = own->may_skip(t),
                             .may_correct = act_may_correct_query(s->a, t, bytes_of(SM_WHOLE)),
                             .is_failing = t->failures > 0,
                             .error = t->error};
    return own->is_pending(t);
}

/* An error stays with its branch after the call has succeeded, and when the next operation begins. */
static bool is_failing(const struct txn *t, const struct branch_progress *p)
{
    if (p->status == BRANCH_ACCEPTED)
        return p->error.size > 0 && t->failures > 0;
    const bool was_not_acknowledged = p->status == BRANCH_EXECUTING && t->failures > 0;
    return p->error.size > 0 && (p->errors > 0 || p->status == BRANCH_FAILED || was_not_acknowledged);
}

static bool find_branch_call(struct subject *s, uint32_t ordinal, struct pending *call)
{
    struct branch_plan plan;
    struct branch_progress p;
    if (txn_ended(s->t.status) || !txn_get_traits(&s->t)->calls_branches ||
        !branch_plan_load_head(s->a->txn, s->xid, ordinal, &plan))
        return false;
    branch_progress_load(s->a->txn, s->xid, ordinal, &s->t, &plan, &p);
    const enum sm_op op = txn_to_repeat(&s->t, &plan, p.status);
    *call = (struct pending){.ordinal = ordinal,
                             .op = op,
                             .may_skip = txn_may_skip_branch(&s->t, ordinal, &plan, p.status),
                             .may_correct = plan.url[op].size > 0,
                             .is_failing = is_failing(&s->t, &p),
                             .error = p.error};
    return op != 0;
}

static bool find_named_call(struct subject *s, struct assent_bytes branch, struct pending *call)
{
    uint32_t ordinal;
    return (bytes_equal(branch, bytes_of(SM_WHOLE)) && find_whole_call(s, call)) ||
           (branch_find(s->a->txn, s->xid, branch, &ordinal) && find_branch_call(s, ordinal, call));
}

static void write_pending_call(struct subject *s, const struct pending *call, struct codec_writer *out)
{
    struct codec_writer names;
    uint32_t n = 0;
    codec_writer_init(&names);
    for (size_t i = 0; i < ACTIONS; i++) {
        if (is_allowed(s, &actions[i], call)) {
            codec_cstr(&names, actions[i].name);
            n++;
        }
    }
    const struct assent_bytes failure = call->is_failing ? call->error : bytes_of("");
    codec_map(out, PREVIEW_CALL_PAIRS + 1u + (failure.size > 0));
    preview_write_call(s->a->txn, out, s->xid, call->ordinal, call->op);
    cause_write_pair(out, "failure", failure);
    write_list(out, "actions", n, &names);
}

static void write_pending_calls(struct subject *s)
{
    struct codec_writer rows;
    struct pending call;
    uint32_t n = 0, i = 0;
    codec_writer_init(&rows);
    if (find_whole_call(s, &call)) {
        write_pending_call(s, &call, &rows);
        n++;
    }
    for (; i < s->t.branches && i < ASSENT_PAGE_ROWS_MAX && codec_written(&rows).size < PENDING_BYTES_MAX;
         i++) {
        if (find_branch_call(s, i, &call)) {
            write_pending_call(s, &call, &rows);
            n++;
        }
    }
    write_list(s->a->out, "pending", n, &rows);
    codec_pair_uint(s->a->out, "branchesOmitted", s->t.branches - i);
}

/* ---- one transaction ---- */

static bool leaves_outcome(const struct subject *s, const struct preview *p)
{
    return p->after.outcome != TXN_OUTCOME_NONE && p->after.outcome != s->t.outcome;
}

static void write_preview(const struct subject *s, const struct action *action, struct preview *p,
                          struct codec_writer *out)
{
    const bool is_flagged = leaves_outcome(s, p);
    const bool has_effect = action->act != ACT_RETRY || !p->is_complete || p->n_calls > 0 ||
                            p->after.status != s->t.status ||
                            txn_holds_calls(&p->after) != txn_holds_calls(&s->t);
    const struct assent_bytes warning = is_flagged ? p->after.error : bytes_of("");
    codec_map(out, 7u + (warning.size > 0));
    codec_pair_cstr(out, "action", action->name);
    codec_pair_bool(out, "hasEffect", has_effect);
    codec_pair_bool(out, "checksEvidence", p->checks_evidence);
    write_list(out, "calls", p->n_calls, &p->calls);
    codec_pair_bool(out, "complete", p->is_complete);
    codec_pair_cstr(out, "status", p->is_complete && !p->asks ? txn_status_name(p->after.status) : "");
    codec_pair_cstr(out, "outcome", is_flagged ? txn_outcome_name(p->after.outcome) : "");
    cause_write_pair(out, "warning", warning);
}

/* False: apply would refuse it after all. */
static bool write_action(struct subject *s, const struct action *action, struct codec_writer *out)
{
    const struct order order = make_order(action, arg_bytes(s->a->command, QUERY_TXN_ACTIONS_BRANCH));
    const bool is_named = arg_bytes(s->a->command, QUERY_TXN_ACTIONS_ACTION).size > 0;
    struct preview p = {.is_complete = false};
    if (!is_named && (s->budget <= 0 || s->t.branches > PREVIEWED_MAX)) {
        codec_writer_init(&p.calls);
    } else if (preview_action(s->a, s->xid, &order, &s->budget, &p) != ASSENT_OK) {
        codec_writer_close(&p.calls);
        return false;
    }
    write_preview(s, action, &p, out);
    return true;
}

static void write_actions(struct subject *s)
{
    const struct assent_bytes branch = arg_bytes(s->a->command, QUERY_TXN_ACTIONS_BRANCH),
                              only = arg_bytes(s->a->command, QUERY_TXN_ACTIONS_ACTION);
    struct codec_writer rows;
    struct pending call;
    uint32_t n = 0;
    const bool has_any = branch.size == 0 || find_named_call(s, branch, &call);
    codec_writer_init(&rows);
    for (size_t i = 0; has_any && i < ACTIONS; i++)
        if ((only.size == 0 || bytes_equal(only, bytes_of(actions[i].name))) &&
            is_allowed(s, &actions[i], branch.size > 0 ? &call : NULL))
            n += write_action(s, &actions[i], &rows);
    write_list(s->a->out, "actions", n, &rows);
}

/* Whose local commit decides it, and so may have decided it already. */
static const char *name_decider(const struct subject *s)
{
    const struct txn *t = &s->t;
    struct pending call;
    if (txn_awaits_caller(t))
        return t->status == TXN_STOPPED || txn_find_decider(t) == DECIDER_CALLER_COMMITTED ? "" : "CALLER";
    return find_whole_call(s, &call) && call.op == SM_OP_QUERY ? "SENDER" : "";
}

/* A cluster below LEVEL_PREVIEWED_ACTIONS would refuse an action that names a state, so it gives none. */
static uint32_t count_report_pairs(const struct subject *s)
{
    return 1u + (s->a->level >= LEVEL_PREVIEWED_ACTIONS) + (s->t.reason.size > 0) + (s->t.error.size > 0);
}

static void write_report(const struct subject *s, struct codec_writer *out)
{
    codec_pair_cstr(out, "decidedBy", name_decider(s));
    if (s->a->level >= LEVEL_PREVIEWED_ACTIONS) {
        const struct fingerprint state = fingerprint_make(s->a, s->xid, &s->t);
        codec_pair_cstr(out, "state", state.text);
    }
    cause_write_pair(out, "cause", s->t.reason);
    cause_write_pair(out, "lastFailure", s->t.error);
}

int query_txn_actions(struct apply *a)
{
    struct subject s = {.a = a, .xid = arg_bytes(a->command, QUERY_TXN_ACTIONS_XID), .budget = BUDGET};
    const struct assent_bytes only = arg_bytes(a->command, QUERY_TXN_ACTIONS_ACTION);
    uint32_t position;
    if (!values_find_word(WORDS_ACTION, only, &position))
        return refuse(a, ASSENT_INVALID, "action: one of %s", WORDS_ACTION);
    if (!txn_load(a->txn, s.xid, &s.t))
        return txn_not_found(a, s.xid);
    codec_map(a->out, 6u + count_report_pairs(&s));
    codec_pair_text(a->out, "xid", scoped_name(s.xid, NULL));
    codec_pair_cstr(a->out, "status", txn_status_name(s.t.status));
    codec_pair_cstr(a->out, "outcome", txn_outcome_name(s.t.outcome));
    write_report(&s, a->out);
    write_pending_calls(&s);
    write_actions(&s);
    return ASSENT_OK;
}

/* ---- many ---- */

/* Only `retry` asks more of a transaction in bulk. */
static bool is_allowed_in_bulk(struct subject *s, const struct action *action)
{
    const struct order order = make_order(action, bytes_of(""));
    return is_allowed(s, action, NULL) && (action->act != ACT_RETRY || s->t.branches > PREVIEWED_MAX ||
                                           preview_allows_in_bulk(s->a, s->xid, &order, &s->budget));
}

/* False: the action leaves no outcome. */
static bool write_warning(struct subject *s, const struct action *action, struct codec_writer *out)
{
    const struct order order = make_order(action, bytes_of(""));
    struct preview p;
    const bool warns =
        preview_action(s->a, s->xid, &order, &s->budget, &p) == ASSENT_OK && leaves_outcome(s, &p);
    codec_writer_close(&p.calls);
    if (!warns)
        return false;
    codec_map(out, 2u + (p.after.error.size > 0));
    codec_pair_cstr(out, "action", action->name);
    codec_pair_cstr(out, "outcome", txn_outcome_name(p.after.outcome));
    cause_write_pair(out, "warning", p.after.error);
    return true;
}

static void write_warnings(struct subject *s, struct codec_writer *out)
{
    struct codec_writer rows;
    uint32_t n = 0;
    codec_writer_init(&rows);
    for (size_t i = 0; i < ACTIONS; i++) {
        const enum act act = actions[i].act;
        if ((act == ACT_BACK || act == ACT_FORCE || act == ACT_SETTLE) && is_allowed(s, &actions[i], NULL))
            n += write_warning(s, &actions[i], &rows);
    }
    write_list(out, "warnings", n, &rows);
}

static void write_row(struct subject *s, struct codec_writer *out)
{
    const bool has_report = arg_bool(s->a->command, QUERY_TXN_ACTIONS_MANY_REPORT, false);
    struct codec_writer names;
    uint32_t n = 0;
    codec_writer_init(&names);
    for (size_t i = 0; i < ACTIONS; i++) {
        if (is_allowed_in_bulk(s, &actions[i])) {
            codec_cstr(&names, actions[i].name);
            n++;
        }
    }
    codec_map(out, txn_count_head_pairs(&s->t) + 1 + (has_report ? count_report_pairs(s) + 1 : 0));
    txn_write_head(s->a, out, s->xid, &s->t, TXN_LISTED_BYTES_MAX);
    write_list(out, "actions", n, &names);
    if (!has_report)
        return;
    write_report(s, out);
    write_warnings(s, out);
    s->budget -= s->t.branches + s->t.children;
}

int query_txn_actions_many(struct apply *a)
{
    const struct codec_node *xids = codec_at(a->command->args, QUERY_TXN_ACTIONS_MANY_XIDS);
    struct subject s = {.a = a, .budget = BUDGET};
    struct codec_writer rows;
    uint32_t n = 0, examined = 0;
    for (uint32_t i = 0; i < codec_size(xids); i++)
        if (codec_kind(codec_at(xids, i)) != CODEC_TEXT)
            return refuse(a, ASSENT_INVALID, "xids: a list of texts");
    codec_writer_init(&rows);
    for (; examined < codec_size(xids) && s.budget > 0 && codec_written(&rows).size < ROWS_BYTES_MAX;
         examined++) {
        struct store_key xid = {.size = 0};
        if (a->command->session.ns.size > 0) {
            key_tail(&xid, a->command->session.ns);
            key_u8(&xid, NAMESPACE_MARK);
        }
        key_tail(&xid, codec_as_bytes(codec_at(xids, examined)));
        s.xid = key_bytes(&xid);
        if (txn_load(a->txn, s.xid, &s.t)) {
            write_row(&s, &rows);
            n++;
        }
    }
    codec_map(a->out, 2);
    write_list(a->out, "transactions", n, &rows);
    codec_pair_uint(a->out, "examined", examined);
    return ASSENT_OK;
}
