/* Finds the call that a report is about, counts it, and passes it to the kind of its transaction. */
#include "statemachine/transactions/report.h"

#include <stdio.h>

#include "common/mark.h"
#include "common/planted.h"
#include "statemachine/transactions/accepted.h"
#include "statemachine/transactions/history.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

static int report_stale(struct apply *a, const char *what)
{
    return refuse(a, ASSENT_REPORT_STALE, "%s", what);
}

int report_refuse_phase(struct apply *a)
{
    return report_stale(a, "the transaction is not in that phase");
}

void report_emit_call(struct apply *a, const struct txn *t, const struct report *r, struct assent_bytes url)
{
    struct sm_event event = {
        .kind = SM_EVENT_CALL,
        .xid = r->xid,
        .business_type = t->business_type,
        .mode = txn_mode_name(t->mode),
        .branch = r->branch,
        .op = sm_op_name(r->op),
        .outcome = r->outcome,
        .attempts = r->attempt + 1,
        .failures = t->failures,
        .detail = r->error,
        .url = url,
    };
    apply_event(a, &event);
}

/* The call may have had the URL and payload from before a correction.  Its failure therefore counts towards
 * neither the back-off nor a retry limit, and the corrected call is due at once. */
static void repeat_corrected_call(struct apply *a, struct txn *t, uint32_t ordinal, struct branch_progress *p,
                                  const struct report *r)
{
    work_clear(a->txn, p->next_due_us, r->xid, r->branch);
    p->corrected = false;
    p->attempts++;
    p->errors = p->ongoing = 0;
    p->error = txn_cut_error(a, r->error);
    branch_call_again(a, r->xid, t, ordinal, r->branch, p, r->op, a->now_us);
    txn_save(a, r->xid, t);
}

/* The call does not count as done, so an operator can repeat it, skip it or roll back. */
static void suspend_for_result(struct apply *a, struct txn *t, const struct report *r)
{
    char reason[ASSENT_NAME_BYTES_MAX + 96];
    snprintf(reason, sizeof reason,
             "the result of %.*s exceeds the limit of %u KiB, and another branch needs it",
             (int)r->branch.size, (const char *)r->branch.base, (unsigned)RESULT_BYTES_MAX / 1024);
    txn_suspend(a, r->xid, t, bytes_of(reason));
}

static bool has_left_writes(const struct apply *a, const struct report *r)
{
    return a->level >= LEVEL_RELEASE_0_6 && r->op == SM_OP_TRY && r->certainty == SM_HEURISTIC;
}

static bool may_have_left_writes(const struct apply *a, const struct report *r)
{
    return a->level >= LEVEL_REPEATED_TRIES && r->op == SM_OP_TRY && r->certainty == SM_UNVERIFIED;
}

/* Flag what an interrupted try may have written, whether or not the report is stale.  True: flagged. */
static bool flag_interrupted_try(struct apply *a, const struct report *r)
{
    struct txn t;
    if (!txn_load(a->txn, r->xid, &t) || t.shrunk || t.outcome > TXN_OUTCOME_UNVERIFIED)
        return false;
    txn_flag(a, r->xid, &t, TXN_OUTCOME_UNVERIFIED, bytes_of(SM_TRY_INTERRUPTED_ERROR));
    return true;
}

/* Note a try's write to a table without transactions, whether or not the report is stale.  A try that has
 * failed has been rolled back already, even if a later attempt commits.  True: noted. */
static bool note_left_writes(struct apply *a, const struct report *r)
{
    struct txn t;
    if (may_have_left_writes(a, r))
        return flag_interrupted_try(a, r);
    if (!has_left_writes(a, r) || !txn_load(a->txn, r->xid, &t) || t.shrunk)
        return false;
    t.leaves_writes = true;
    if (r->outcome != SM_OUTCOME_SUCCESS || txn_stands(&t) == TXN_ROLLING_BACK || t.status == TXN_ROLLED_BACK)
        txn_flag_left_writes(a, r->xid, &t);
    txn_save(a, r->xid, &t);
    return true;
}

/* `call` is NULL for the call of the transaction as a whole.  True: the call did what it should. */
static bool count_report(struct apply *a, struct txn *t, const struct report *r, struct reported_call *call)
{
    /* A call that was accepted did what it should; its outcome is still to come. */
    bool well = r->outcome == SM_OUTCOME_SUCCESS || (call != NULL && branch_accepts(&call->plan, r));
    /* So is one that is under way; DTM counts it, and waits the same time again. */
    bool ongoing = r->outcome == SM_OUTCOME_ONGOING && a->level >= 2 && t->style != SM_STYLE_DTM;
    /* It is done, but the database had done otherwise before, and says so. */
    bool heuristic = r->outcome == SM_OUTCOME_SUCCESS && (r->error.size > 0 || r->certainty != SM_CERTAIN) &&
                     a->level >= 3 && !has_left_writes(a, r) && !may_have_left_writes(a, r);
    const bool may_flag = r->op == SM_OP_CONFIRM || r->op == SM_OP_CANCEL ||
                          (r->op == SM_OP_COMPENSATE && a->level >= LEVEL_RELEASE_0_6);
    if (call != NULL) {
        struct branch_progress *p = &call->progress;
        if (heuristic && a->level >= LEVEL_OUTCOMES && may_flag) {
            p->outcome = r->certainty == SM_UNVERIFIED ? TXN_OUTCOME_UNVERIFIED : TXN_OUTCOME_HEURISTIC;
            t->outcome = p->outcome > t->outcome ? p->outcome : t->outcome;
        }
        call->has_changed = t->failures > 0 || !well || heuristic;
        p->asked_for_us = r->asked_for_us;
        p->ongoing += ongoing;
    }
    t->failures = well || ongoing ? 0 : t->failures + (t->failures < UINT32_MAX);
    if (!well || heuristic) {
        t->error = txn_cut_error(a, r->error);
        report_emit_call(a, t, r, call == NULL ? (struct assent_bytes){NULL, 0} : call->plan.url[r->op]);
    }
    return well;
}

int report_accept_whole(struct apply *a, struct txn *t, const struct report *r)
{
    (void)count_report(a, t, r, NULL);
    const bool is_open = t->status == TXN_ACTIVE || txn_awaits_caller(t);
    if (!is_open || t->whole_due_us == 0 || t->whole_attempts != r->attempt || r->op != txn_get_whole_op(t))
        return report_refuse_phase(a);
    return ASSENT_OK;
}

void report_save(struct apply *a, struct txn *t, const struct reported_call *call)
{
    if (call->has_changed || t->status != call->status || t->pending != call->pending)
        txn_save(a, call->report->xid, t);
}

/* Load the branch of `call->report`, or refuse a report of another phase. */
static int find_branch(struct apply *a, const struct txn *t, struct reported_call *call)
{
    const struct report *r = call->report;
    /* Only a call that has not succeeded needs the retry policy, which follows the payload. */
    if (!(r->outcome == SM_OUTCOME_SUCCESS ? branch_load_head : branch_load)(a->txn, r->xid, r->branch,
                                                                             &call->ordinal, &call->plan))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)r->branch.size,
                      (const char *)r->branch.base);
    if (!branch_has(&call->plan, (int)r->op))
        return refuse(a, ASSENT_INVALID, "op: %s or %s", sm_op_name(call->plan.forward),
                      sm_op_name(call->plan.forward + 1));
    const bool is_delivery = txn_get_traits(t)->delivers && t->status == TXN_COMMITTING;
    const bool is_in_phase = t->status == branch_find_phase(r->op) || is_delivery;
    MARK_IF(REPORT_OF_OTHER_PHASE, !is_in_phase);
    if (!is_in_phase)
        return report_refuse_phase(a);
    branch_progress_load(a->txn, r->xid, call->ordinal, t, &call->plan, &call->progress);
    return ASSENT_OK;
}

static int check_attempt(struct apply *a, const struct branch_progress *p, const struct report *r)
{
    MARK_IF(REPORT_TWICE, p->status != branch_doing(r->op));
    if (p->status != branch_doing(r->op) || p->acknowledge_us != 0)
        return report_stale(a, "the branch has answered already");
    MARK_IF(REPORT_OF_OTHER_ATTEMPT, p->attempts != r->attempt);
    return p->attempts == r->attempt ? ASSENT_OK : report_stale(a, "another attempt is due");
}

static void take_branch_report(struct apply *a, struct txn *t, struct reported_call *call)
{
    const struct report *r = call->report;
    if (r->turn != SM_TURN_NONE && seata_follow(a, r->xid, t, r->turn == SM_TURN_ENDED)) {
        txn_save(a, r->xid, t);
        return;
    }
    if (r->outcome == SM_OUTCOME_SUCCESS && t->status == TXN_RUNNING &&
        result_is_missing(a, r->xid, t, call->ordinal)) {
        suspend_for_result(a, t, r);
        return;
    }
    const bool well = count_report(a, t, r, call);
    const bool refused = r->outcome == SM_OUTCOME_FAILURE && t->status == TXN_RUNNING; /* that is final */
    if (call->progress.corrected && !well && !refused) {
        repeat_corrected_call(a, t, call->ordinal, &call->progress, r);
        return;
    }
    call->status = t->status;
    call->pending = t->pending;
    history_note_report(a, &call->progress, r);
    txn_get_kind(t)->branches->take_report(a, t, call);
}

int report_apply(struct apply *a, const struct report *r)
{
    struct txn t;
    struct reported_call call;
    if (!txn_load(a->txn, r->xid, &t))
        return txn_not_found(a, r->xid);
    if (r->op == 0 || r->op >= SM_OP_NR)
        return refuse(a, ASSENT_INVALID, "op: a number of enum sm_op");
    const struct txn_kind *kind = txn_get_kind(&t);
    if (txn_is_whole_op(&t, r->op))
        return kind->own_call->take_report(a, &t, r);
    call.report = r;
    int rv = find_branch(a, &t, &call);
    if (rv != ASSENT_OK)
        return rv;
    if (PLANTED(REPORT_COUNTS_TWICE) && call.progress.status == branch_done(r->op) &&
        (r->op == SM_OP_CONFIRM || r->op == SM_OP_CANCEL)) {
        kind->branches->go_on(a, r->xid, &t, call.ordinal, r->op);
        txn_save(a, r->xid, &t);
        return ASSENT_OK;
    }
    rv = check_attempt(a, &call.progress, r);
    if (rv == ASSENT_OK)
        take_branch_report(a, &t, &call);
    return rv;
}

static struct report report_take(const struct codec_node *args)
{
    const struct codec_node *outcome = codec_at(args, BRANCH_REPORT_OUTCOME);
    uint64_t op = codec_as_uint(codec_at(args, BRANCH_REPORT_OP));
    struct report r = {
        .xid = codec_as_bytes(codec_at(args, BRANCH_REPORT_XID)),
        .branch = codec_as_bytes(codec_at(args, BRANCH_REPORT_BRANCH)),
        .op = (enum sm_op)op,
        .attempt = (uint32_t)codec_as_uint(codec_at(args, BRANCH_REPORT_ATTEMPT)),
        .outcome =
            codec_as_bool(codec_at(args, BRANCH_REPORT_SUCCESS)) ? SM_OUTCOME_SUCCESS : SM_OUTCOME_ERROR,
        .error = codec_as_bytes(codec_at(args, BRANCH_REPORT_ERROR)),
        .asked_for_us = (int64_t)codec_as_uint(codec_at(args, BRANCH_REPORT_RETRY_AFTER_MS)) * 1000,
        .turn = (enum sm_turn)codec_as_uint(codec_at(args, BRANCH_REPORT_TURN)),
        .certainty = (enum sm_certainty)codec_as_uint(codec_at(args, BRANCH_REPORT_CERTAINTY)),
        .work = (enum reported_work)codec_as_uint(codec_at(args, BRANCH_REPORT_WORK)),
        .result = codec_as_bytes(codec_at(args, BRANCH_REPORT_RESULT)),
    };
    if (codec_kind(outcome) == CODEC_UINT && codec_as_uint(outcome) != 0)
        r.outcome = (enum sm_outcome)codec_as_uint(outcome);
    return r;
}

/* Store the response that a report brings, whether or not the report is stale.  True: stored. */
static bool store_result(struct apply *a, const struct codec_node *args, const struct report *r)
{
    const struct sm_result result = {
        .branch = r->branch,
        .kind = (enum sm_result_kind)codec_as_uint(codec_at(args, BRANCH_REPORT_RESULT_KIND)),
        .value = codec_as_bytes(codec_at(args, BRANCH_REPORT_RESULT)),
    };
    return r->outcome == SM_OUTCOME_SUCCESS && (r->op == SM_OP_ACTION || r->op == SM_OP_TRY) &&
           result_offer(a, r->xid, &result);
}

/* Take the result of a call of the executor. */
int branch_report(struct apply *a)
{
    struct report r = report_take(a->command->args);
    const bool stored = store_result(a, a->command->args, &r) || note_left_writes(a, &r);
    const int rv = report_apply(a, &r);
    return stored ? ASSENT_OK : rv; /* a refusal changes nothing */
}

/* Take several results at a time: a stale one is passed over.  Answers how many counted. */
int branch_reports(struct apply *a)
{
    const struct codec_node *list = codec_at(a->command->args, BRANCH_REPORTS_REPORTS);
    uint64_t counted = 0;
    for (uint32_t i = 0; i < codec_size(list); i++) {
        struct report r = report_take(codec_at(list, i));
        store_result(a, codec_at(list, i), &r);
        (void)note_left_writes(a, &r);
        counted += report_apply(a, &r) == ASSENT_OK;
    }
    codec_map(a->out, 1);
    codec_pair_uint(a->out, "counted", counted);
    return ASSENT_OK;
}
