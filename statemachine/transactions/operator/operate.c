/* What operators do to transactions, one by one; operate_many.c applies it to a filter's matches.
 *
 *   retry    what is due later is due now; a suspended one goes on where it was
 *   skip     a branch whose call has not succeeded counts as done
 *   pause    to SUSPENDED: nothing is called until somebody resumes it
 *   resume   from SUSPENDED to where it was
 *   back     turn back what was not decided
 *   force    to STOPPED: nothing more is called, nothing is taken back; the end
 *   correct  a branch whose call has not succeeded gets another URL or payload, a caller's query another URL
 *   settle   decide one that is in doubt, or mark a heuristic outcome as reviewed (doubt.h)
 *
 * Nobody acts without a name and a reason, and every act that is not refused is on
 * record (audit.h).  What decides or stops a transaction is checked against the evidence (decision.h). */
#include <stdio.h>

#include "common/planted.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/decision.h"
#include "statemachine/transactions/delivery/broker.h"
#include "statemachine/transactions/delivery/content.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/fingerprint.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/operator/action.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

#define BIT(n) (1u << (n))

enum {
    GOING = BIT(TXN_ACTIVE) | BIT(TXN_RUNNING) | BIT(TXN_COMMITTING) | BIT(TXN_ROLLING_BACK),
    CALLING = BIT(TXN_RUNNING) | BIT(TXN_COMMITTING) | BIT(TXN_ROLLING_BACK),
    WAITING = BIT(TXN_SUSPENDED)
};
static const struct {
    const char *name;
    uint32_t from; /* statuses, a bit each */
    bool why;      /* who did it and why becomes the transaction's reason */
} acts[ACT_NR] = {
    [ACT_RETRY] = {"retry", GOING | WAITING, false},
    [ACT_SKIP] = {"skip", CALLING | WAITING, true},
    [ACT_FORCE] = {"force", GOING | WAITING | BIT(TXN_PREPARING), true},
    [ACT_PAUSE] = {"pause", GOING, true},
    [ACT_RESUME] = {"resume", WAITING, true},
    [ACT_BACK] = {"back", BIT(TXN_ACTIVE) | BIT(TXN_RUNNING) | WAITING, true},
    [ACT_CORRECT] = {"correct", CALLING | WAITING, false},
    [ACT_SETTLE] = {"settle", UINT32_MAX, true},
};

static enum act act_by_name(const struct apply *a, struct assent_bytes name)
{
    if (a->level >= LEVEL_IN_DOUBT && bytes_equal(name, bytes_of(acts[ACT_SETTLE].name)))
        return ACT_SETTLE;
    for (int i = 1; i < ACT_CORRECT; i++) /* that one is a command of its own */
        if (bytes_equal(name, bytes_of(acts[i].name)))
            return (enum act)i;
    return (enum act)0;
}

struct order read_order(const struct apply *a)
{
    const struct command *c = a->command;
    if (c->type == COMMAND_TXN_ACT)
        return (struct order){.act = act_by_name(a, arg_bytes(c, TXN_ACT_ACT)),
                              .decision = arg_bytes(c, TXN_ACT_DECISION),
                              .by = arg_bytes(c, TXN_ACT_BY),
                              .branch = arg_bytes(c, TXN_ACT_BRANCH),
                              .why = arg_bytes(c, TXN_ACT_REASON),
                              .state = arg_bytes(c, TXN_ACT_STATE),
                              .override_at = TXN_ACT_OVERRIDE};
    if (c->type == COMMAND_TXN_ACT_MANY)
        return (struct order){.act = act_by_name(a, arg_bytes(c, TXN_ACT_MANY_ACT)),
                              .decision = arg_bytes(c, TXN_ACT_MANY_DECISION),
                              .by = arg_bytes(c, TXN_ACT_MANY_BY),
                              .why = arg_bytes(c, TXN_ACT_MANY_REASON),
                              .override_at = TXN_ACT_MANY_OVERRIDE};
    return (struct order){.act = act_by_name(a, arg_bytes(c, TXN_RESUME_MOVE)),
                          .by = arg_bytes(c, TXN_RESUME_BY),
                          .branch = arg_bytes(c, TXN_RESUME_BRANCH),
                          .why = arg_bytes(c, TXN_RESUME_REASON),
                          .override_at = TXN_RESUME_OVERRIDE};
}

struct decision read_decision(const struct apply *a, const struct order *o)
{
    const enum doubt_decision settled =
        o->act == ACT_SETTLE ? doubt_find_decision(o->decision) : DOUBT_CONTINUE;
    struct decision d = {.kind = DECIDES_NOTHING, .branch = o->branch};
    if (o->act == ACT_SKIP)
        d.kind = DECIDES_SKIP;
    else if (o->act == ACT_FORCE)
        d.kind = DECIDES_STOP;
    else if (o->act == ACT_BACK || settled == DOUBT_ROLLBACK)
        d.kind = DECIDES_ROLLBACK;
    else if (settled == DOUBT_COMMIT)
        d.kind = DECIDES_COMMIT;
    else if (o->act == ACT_SETTLE && settled == DOUBT_CONTINUE && a->level >= LEVEL_SETTLE_CHECKED)
        d.kind = DECIDES_CONTINUE;
    if (d.kind != DECIDES_NOTHING) {
        d.override = arg_bool(a->command, o->override_at, false);
        d.evidence = codec_at(a->command->args, o->override_at + 1);
    }
    return d;
}

int order_check(struct apply *a, const struct order *o)
{
    if (o->act == 0)
        return refuse(a, ASSENT_INVALID, "act: retry, skip, force, pause, resume%s",
                      a->level >= LEVEL_IN_DOUBT ? ", back or settle" : " or back");
    if (o->why.size == 0)
        return refuse(a, ASSENT_INVALID, "reason: say why");
    if ((o->act == ACT_SKIP) != (o->branch.size > 0))
        return refuse(a, ASSENT_INVALID, "branch: the one that skip passes over");
    if (o->act == ACT_SETTLE ? doubt_find_decision(o->decision) == 0 : o->decision.size > 0)
        return refuse(a, ASSENT_INVALID, "decision: commit, rollback, continue or reviewed, for settle only");
    return ASSENT_OK;
}

int act_check(struct apply *a, const struct txn *t, enum act act)
{
    enum txn_status stands = txn_stands(t);
    const struct txn_actions *actions = txn_get_kind(t)->actions;
    if (((acts[act].from & BIT(t->status)) == 0 && !actions->allows(t, act)) ||
        (t->outcome == TXN_OUTCOME_IN_DOUBT && act != ACT_SETTLE && act != ACT_FORCE))
        return txn_decided(a, t);
    const int rv = actions->check(a, t, act);
    if (rv != ASSENT_OK)
        return rv;
    if (act == ACT_BACK && stands == TXN_COMMITTING)
        return refuse(a, ASSENT_TXN_DECIDED, "the transaction was %s", txn_status_name(stands));
    return ASSENT_OK;
}

static int branch_correct(struct apply *a, struct assent_bytes xid, const struct txn *t,
                          struct assent_bytes name);

static int act_perform(struct apply *a, struct assent_bytes xid, struct txn *t, const struct order *o,
                       const struct decision *decision, struct assent_bytes reason)
{
    int rv;
    switch (o->act) {
    case ACT_RETRY:
        if (t->status == TXN_SUSPENDED)
            txn_unsuspend(a, xid, t);
        else if (a->command->type != COMMAND_TXN_ACT_MANY || a->level < LEVEL_RELEASE_0_6)
            txn_hurry(a, xid, t, HURRY_ALL);
        else if (!txn_hurry(a, xid, t, HURRY_FAILED))
            return refuse(a, ASSENT_CONFLICT, "none of its calls has failed");
        return ASSENT_OK;
    case ACT_SKIP:
        return txn_skip(a, xid, t, o->branch);
    case ACT_FORCE:
        doubt_clear(t);
        txn_stop(a, xid, t);
        return ASSENT_OK;
    case ACT_PAUSE:
        txn_suspend(a, xid, t, reason);
        return ASSENT_OK;
    case ACT_RESUME:
        txn_unsuspend(a, xid, t);
        return ASSENT_OK;
    case ACT_BACK:
        if (txn_stands(t) == TXN_ROLLING_BACK)
            txn_unsuspend(a, xid, t);
        else if (decision_passes_over_row(a, t, decision))
            txn_get_kind(t)->decisions->force_rollback(a, xid, t, reason);
        else
            txn_back(a, xid, t, reason);
        return ASSENT_OK;
    case ACT_CORRECT:
        rv = branch_correct(a, xid, t, o->branch);
        if (rv == ASSENT_OK && t->status != TXN_SUSPENDED && !txn_holds_calls(t))
            txn_hurry(a, xid, t, HURRY_ALL);
        return rv;
    case ACT_SETTLE:
        return doubt_settle(a, xid, t, doubt_find_decision(o->decision), reason);
    case ACT_NR:
        break;
    }
    assert(false);
    return ASSENT_INVALID;
}

/* Has the service itself responded with this error?  A gateway also reports the loss of a response. */
static bool is_service_error(struct assent_bytes error)
{
    static const char *const losses[] = {"HTTP 502", "HTTP 503", "HTTP 504",
                                         "gRPC 1 ",  "gRPC 4 ",  "gRPC 14 "};
    for (size_t i = 0; i < sizeof losses / sizeof losses[0]; i++)
        if (bytes_have_prefix(error, bytes_of(losses[i])))
            return false;
    return bytes_have_prefix(error, bytes_of("HTTP ")) || bytes_have_prefix(error, bytes_of("gRPC "));
}

/* Call it before the correction.  Could the work have been done with the old URL or payload, without a report?
 * A guard would then skip the corrected call, and another database would repeat the work.  A service's own
 * error is the usual reason for a correction, and is taken at its word. */
static bool may_have_run(struct apply *a, struct assent_bytes xid, const struct txn *t,
                         struct assent_bytes name)
{
    struct branch_plan plan;
    struct branch_progress p;
    uint32_t ordinal;
    if (a->level < LEVEL_CORRECTIONS_FLAGGED || txn_stands(t) != TXN_RUNNING ||
        !branch_load_head(a->txn, xid, name, &ordinal, &plan))
        return false;
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    const bool has_failed =
        p.errors > 0 && (a->level < LEVEL_UNANSWERED_FLAGGED || is_service_error(p.error));
    const bool changes_payload =
        arg_present(a->command, TXN_CORRECT_PAYLOAD) ||
        (a->level >= LEVEL_UNANSWERED_FLAGGED && arg_present(a->command, TXN_CORRECT_PAYLOAD_BASE64));
    const bool has_succeeded = a->level >= LEVEL_UNANSWERED_FLAGGED &&
                               (p.status == BRANCH_ACCEPTED || result_exists(a->txn, xid, ordinal));
    return p.status != BRANCH_FAILED &&
           (database_has(&plan) || has_succeeded || (changes_payload && !has_failed));
}

static int check_state(struct apply *a, struct assent_bytes xid, const struct txn *t, const struct order *o)
{
    return fingerprint_check(a, xid, t, o->state);
}

int act_one(struct apply *a, struct assent_bytes xid, struct txn *t, const struct order *o)
{
    char text[ACT_NR + ASSENT_NAME_BYTES_MAX + AUDIT_REASON_BYTES_MAX + 32];
    struct assent_bytes why = txn_cut_error(a, o->why);
    const struct decision decision = read_decision(a, o);
    struct decision_flag flag;
    int rv = check_state(a, xid, t, o);
    if (rv == ASSENT_OK)
        rv = act_check(a, t, o->act);
    if (rv == ASSENT_OK)
        rv = decision_check(a, xid, t, &decision, &flag);
    if (rv != ASSENT_OK)
        return rv;
    if (o->act == ACT_CORRECT && may_have_run(a, xid, t, o->branch))
        flag =
            (struct decision_flag){.outcome = TXN_OUTCOME_UNVERIFIED,
                                   .error = "an operator has corrected a call that may have done its work"};
    const bool settles = o->act == ACT_SETTLE;
    snprintf(text, sizeof(text), "%s%s%.*s by %.*s: %.*s", acts[o->act].name, settles ? " " : "",
             (int)o->decision.size, settles ? (const char *)o->decision.base : "", (int)o->by.size,
             (const char *)o->by.base, (int)why.size, (const char *)why.base);
    struct audit entry = {.by = o->by,
                          .act = bytes_of(acts[o->act].name),
                          .reason = o->why,
                          .xid = xid,
                          .branch = o->branch,
                          .subject = settles ? o->decision : o->change,
                          .before = t->status};
    char overridden[AUDIT_REASON_BYTES_MAX + 32];
    if (flag.overridden) {
        snprintf(overridden, sizeof overridden, "against the evidence: %.*s", (int)o->why.size,
                 (const char *)o->why.base);
        entry.reason = text_cut(bytes_of(overridden), AUDIT_REASON_BYTES_MAX);
    }
    if (settles ? t->outcome == TXN_OUTCOME_IN_DOUBT : acts[o->act].why || t->status == TXN_SUSPENDED)
        txn_because(a, t, bytes_of(text));
    rv = act_perform(a, xid, t, o, &decision, bytes_of(text));
    if (rv != ASSENT_OK)
        return rv;
    txn_flag(a, xid, t, flag.outcome, bytes_of(flag.error));
    entry.after = t->status;
    if (!PLANTED(ACT_OFF_RECORD) || o->act != ACT_PAUSE)
        audit_put(a, &entry);
    struct sm_event event = {
        .kind = SM_EVENT_ACT,
        .xid = xid,
        .business_type = t->business_type,
        .mode = txn_mode_name(t->mode),
        .status = txn_status_name(t->status),
        .branch = o->branch,
        .detail = bytes_of(text),
        .final = nest_final(a->txn, t),
    };
    apply_event(a, &event);
    return ASSENT_OK;
}

static int act_command(struct apply *a, struct assent_bytes xid, const struct order *o, uint32_t from)
{
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    int rv = order_check(a, o);
    if (rv == ASSENT_OK && (from & BIT(t.status)) == 0)
        rv = txn_decided(a, &t);
    if (rv == ASSENT_OK)
        rv = act_one(a, xid, &t, o);
    return rv == ASSENT_OK ? txn_answer(a, xid, &t) : rv;
}

int txn_act(struct apply *a)
{
    const struct order o = read_order(a);
    return act_command(a, arg_bytes(a->command, TXN_ACT_XID), &o, UINT32_MAX);
}

/* An operator says how a suspended transaction goes on: "retry" what has not succeeded, "skip"
 * one such branch, go "back". */
int txn_resume(struct apply *a)
{
    const struct command *c = a->command;
    const struct order o = read_order(a);
    if (o.act != ACT_RETRY && o.act != ACT_SKIP && o.act != ACT_BACK)
        return refuse(a, ASSENT_INVALID, "move: retry, skip or back");
    return act_command(a, arg_bytes(c, TXN_RESUME_XID), &o, WAITING);
}

/* ---- what a branch is called with */

/* The call that is to be made again gets the URL.  A branch at a database moves as a whole, since
 * it is confirmed where it is prepared, and to another resource only. */
static int url_correct(struct apply *a, struct assent_bytes xid, const struct txn *t,
                       struct branch_plan *plan, enum sm_op op)
{
    struct assent_bytes url = arg_bytes(a->command, TXN_CORRECT_URL), old = plan->url[op];
    size_t scheme = old.size - database_of(old).size;
    if (database_of(old).size == 0 && database_of(url).size == 0) {
        plan->url[op] = url;
        return ASSENT_OK;
    }
    if (database_of(old).size == 0 || database_of(url).size == 0 || memcmp(old.base, url.base, scheme) != 0)
        return refuse(a, ASSENT_INVALID, "url: a branch at a database stays at one, and its mode stays");
    for (int i = SM_OP_CONFIRM; i < SM_OP_NR; i++)
        if (bytes_equal(plan->url[i], old))
            plan->url[i] = url;
    return database_check(a, xid, t, plan);
}

bool act_may_correct_query(const struct apply *a, const struct txn *t, struct assent_bytes branch)
{
    return a->level >= LEVEL_PATIENT_QUERIES && bytes_equal(branch, bytes_of(SM_WHOLE)) &&
           t->status != TXN_STOPPED && txn_find_decider(t) == DECIDER_CALLER_QUERIED;
}

/* The payload names the caller's database, so no other one can respond at the new URL. */
static int correct_query(struct apply *a, struct assent_bytes xid)
{
    const struct assent_bytes url = arg_bytes(a->command, TXN_CORRECT_URL);
    if (arg_present(a->command, TXN_CORRECT_PAYLOAD) || arg_present(a->command, TXN_CORRECT_PAYLOAD_BASE64) ||
        (arg_present(a->command, TXN_CORRECT_URL) && !bytes_have_prefix(url, bytes_of("http"))))
        return refuse(a, ASSENT_INVALID,
                      "the query of a caller can only get another http:// or https:// URL");
    struct txn_callback query = txn_callback_load(a->txn, xid);
    query.url = url.size > 0 ? url : query.url; /* a preview has none */
    txn_callback_put(a->txn, xid, &query);
    return ASSENT_OK;
}

/* All calls of a branch share the payload. */
static int branch_correct(struct apply *a, struct assent_bytes xid, const struct txn *t,
                          struct assent_bytes name)
{
    struct branch_plan plan;
    struct branch_progress p;
    uint32_t ordinal;
    if (act_may_correct_query(a, t, name))
        return correct_query(a, xid);
    if (!branch_load(a->txn, xid, name, &ordinal, &plan))
        return refuse(a, ASSENT_BRANCH_NOT_FOUND, "no branch %.*s", (int)name.size, (const char *)name.base);
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    enum sm_op op = txn_to_repeat(t, &plan, p.status);
    if (op == 0 || plan.url[op].size == 0)
        return refuse(a, ASSENT_CONFLICT, "no call of the branch waits to be made again");
    int rv = arg_present(a->command, TXN_CORRECT_URL) ? url_correct(a, xid, t, &plan, op) : ASSENT_OK;
    if (rv == ASSENT_OK)
        rv = content_correct(a, t, &plan);
    if (rv != ASSENT_OK)
        return rv;
    txn_change_submitted(a, xid, t, ordinal, &plan);
    if (a->level < LEVEL_CORRECTIONS || p.next_due_us == 0 || !work_called(a, p.next_due_us, xid, name))
        return ASSENT_OK;
    /* Both were borrowed from the store, which has been written. */
    const bool there = branch_plan_load_head(a->txn, xid, ordinal, &plan);
    assert(there);
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    p.corrected = true;
    branch_progress_put(a->txn, xid, ordinal, t, &p);
    return ASSENT_OK;
}

#define AUDITED_URL_BYTES 220

/* Without credentials and query, which may hold secrets. */
static void write_audited_url(struct assent_bytes url, char out[AUDITED_URL_BYTES + 1])
{
    size_t end = 0, authority = 0, host = 0, slashes = 0;
    for (; end < url.size && url.base[end] != '?' && url.base[end] != '#'; end++) {
        if (url.base[end] == '/' && ++slashes == 2)
            authority = host = end + 1;
        if (url.base[end] == '@' && slashes == 2)
            host = end + 1;
    }
    const size_t scheme = text_cut((struct assent_bytes){url.base, authority}, AUDITED_URL_BYTES).size;
    const struct assent_bytes rest =
        text_cut((struct assent_bytes){url.base + host, end - host}, AUDITED_URL_BYTES - scheme);
    snprintf(out, AUDITED_URL_BYTES + 1, "%.*s%.*s", (int)scheme, (const char *)url.base, (int)rest.size,
             (const char *)rest.base);
}

/* What the correction is about to change.  The payload itself may be confidential. */
static void describe_correction(struct apply *a, struct assent_bytes xid, const struct txn *t,
                                char out[AUDIT_SUBJECT_BYTES_MAX])
{
    const struct assent_bytes url = arg_bytes(a->command, TXN_CORRECT_URL);
    const bool payload =
        arg_present(a->command, TXN_CORRECT_PAYLOAD) || arg_present(a->command, TXN_CORRECT_PAYLOAD_BASE64);
    char before[AUDITED_URL_BYTES + 1] = "", after[AUDITED_URL_BYTES + 1];
    struct branch_plan plan;
    struct branch_progress p;
    uint32_t ordinal;
    const struct assent_bytes name = arg_bytes(a->command, TXN_CORRECT_BRANCH);
    if (url.size > 0 && act_may_correct_query(a, t, name)) {
        write_audited_url(txn_callback_load_url(a->txn, xid), before);
    } else if (url.size > 0 && branch_load(a->txn, xid, name, &ordinal, &plan)) {
        branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
        const enum sm_op op = txn_to_repeat(t, &plan, p.status);
        if (op != 0 && plan.url[op].size > 0)
            write_audited_url(plan.url[op], before);
    } else {
        snprintf(out, AUDIT_SUBJECT_BYTES_MAX, "payload replaced");
        return;
    }
    write_audited_url(url, after);
    snprintf(out, AUDIT_SUBJECT_BYTES_MAX, "url %s -> %s%s", before, after,
             payload ? "; payload replaced" : "");
}

/* Could the branch that is to be corrected have been submitted with this URL of a broker? */
static bool may_publish(struct apply *a, const struct txn *t, struct assent_bytes url)
{
    struct branch_plan plan = {.of_message = txn_get_traits(t)->delivers};
    uint32_t ordinal;
    if (txn_get_traits(t)->runs_steps && !branch_load(a->txn, arg_bytes(a->command, TXN_CORRECT_XID),
                                                 arg_bytes(a->command, TXN_CORRECT_BRANCH), &ordinal, &plan))
        return false;
    return broker_takes_step(a, &plan, url);
}

static int correct_check(struct apply *a, const struct txn *t)
{
    const struct command *c = a->command;
    if (arg_bytes(c, TXN_CORRECT_REASON).size == 0)
        return refuse(a, ASSENT_INVALID, "reason: say why");
    if (!arg_present(c, TXN_CORRECT_URL) && !arg_present(c, TXN_CORRECT_PAYLOAD) &&
        !arg_present(c, TXN_CORRECT_PAYLOAD_BASE64))
        return refuse(a, ASSENT_INVALID, "url, payload: what to call the branch with from now on");
    struct assent_bytes url = arg_bytes(c, TXN_CORRECT_URL);
    if (arg_present(c, TXN_CORRECT_URL) && (a->level < 3 || !database_url_ok(url))) {
        int rv =
            may_publish(a, t, url) ? broker_check_target(a, "url", url) : branch_url_check(a, "url", url);
        if (rv != ASSENT_OK)
            return rv;
    }
    const bool is_calling = ((CALLING | WAITING) & BIT(t->status)) != 0 ||
                            act_may_correct_query(a, t, arg_bytes(c, TXN_CORRECT_BRANCH));
    return is_calling ? ASSENT_OK : txn_decided(a, t);
}

/* Give a branch another URL or payload, and make its call now; of a suspended transaction, when
 * it goes on. */
int txn_correct(struct apply *a)
{
    const struct command *c = a->command;
    struct assent_bytes xid = arg_bytes(c, TXN_CORRECT_XID);
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    struct order o = {.act = ACT_CORRECT,
                      .by = arg_bytes(c, TXN_CORRECT_BY),
                      .branch = arg_bytes(c, TXN_CORRECT_BRANCH),
                      .why = arg_bytes(c, TXN_CORRECT_REASON),
                      .state = arg_bytes(c, TXN_CORRECT_STATE)};
    char change[AUDIT_SUBJECT_BYTES_MAX] = "";
    int rv = correct_check(a, &t);
    if (rv == ASSENT_OK && a->level >= LEVEL_CORRECTIONS)
        describe_correction(a, xid, &t, change);
    o.change = bytes_of(change);
    if (rv == ASSENT_OK)
        rv = act_one(a, xid, &t, &o);
    return rv == ASSENT_OK ? txn_answer(a, xid, &t) : rv;
}
