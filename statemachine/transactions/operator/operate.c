/* What operators do to transactions, one by one and to all a filter finds.
 *
 *   retry    what is due later is due now; a suspended one goes on where it was
 *   skip     a branch whose call has not succeeded counts as done
 *   pause    to SUSPENDED: nothing is called until somebody resumes it
 *   resume   from SUSPENDED to where it was
 *   back     turn back what was not decided
 *   force    to STOPPED: nothing more is called, nothing is taken back; the end
 *   correct  a branch whose call has not succeeded gets another URL or payload
 *   settle   decide one that is in doubt, or mark a heuristic outcome as reviewed (doubt.h)
 *
 * Nobody acts without a name and a reason, and every act that is not refused is on
 * record (audit.h).  What decides or stops a transaction is checked against the evidence (decision.h). */
#include <stdio.h>
#include <stdlib.h>

#include "common/planted.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/decision.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/message/broker.h"
#include "statemachine/transactions/message/content.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/shrink.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/work.h"

/* A correction is audited with what it changed, and does not wait for the back-off of a call in progress. */
#define LEVEL_CORRECTIONS 12

#define BIT(n) (1u << (n))

/* From this level on, a page also ends when the filter has passed, or the actions have covered, so many bytes of
 * branches. */
#define LEVEL_ACT_BYTES 12
#define ACT_BYTES_MAX   (UINT64_C(64) << 20)
/* One command writes about so many rows at most; a page of larger transactions ends earlier. */
#ifndef ACT_BRANCHES_MAX
#define ACT_BRANCHES_MAX 50000u
#endif

/* From this level on, a filter must filter something, and a page names its first refusals. */
#define LEVEL_STRICT_FILTERS 16
#define REFUSALS_SHOWN       20

enum act {
    ACT_RETRY = 1,
    ACT_SKIP,
    ACT_FORCE,
    ACT_PAUSE,
    ACT_RESUME,
    ACT_BACK,
    ACT_CORRECT,
    ACT_SETTLE,
    ACT_NR
};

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

/* What an operator wants; borrows from the command. */
struct order {
    enum act act;
    struct assent_bytes by, branch, why;
    struct assent_bytes decision; /* of settle */
    struct assent_bytes change;   /* of correct, for the audit log */
    uint32_t override_at; /* the position of that field, which the evidence follows; 0: there is none */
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

/* Of a TXN_ACT, TXN_ACT_MANY or TXN_RESUME. */
static struct order read_order(const struct apply *a)
{
    const struct command *c = a->command;
    if (c->type == COMMAND_TXN_ACT)
        return (struct order){.act = act_by_name(a, arg_bytes(c, TXN_ACT_ACT)),
                              .decision = arg_bytes(c, TXN_ACT_DECISION),
                              .by = arg_bytes(c, TXN_ACT_BY),
                              .branch = arg_bytes(c, TXN_ACT_BRANCH),
                              .why = arg_bytes(c, TXN_ACT_REASON),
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

static struct decision read_decision(const struct apply *a, const struct order *o)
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
    if (d.kind != DECIDES_NOTHING) {
        d.override = arg_bool(a->command, o->override_at, false);
        d.evidence = codec_at(a->command->args, o->override_at + 1);
    }
    return d;
}

static int order_check(struct apply *a, const struct order *o)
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

/* May it be done to this transaction, as far as its status tells? */
static int act_check(struct apply *a, const struct txn *t, enum act act)
{
    enum txn_status stands = txn_stands(t);
    const uint32_t from = acts[act].from | (act == ACT_SKIP && t->outbox ? BIT(TXN_ACTIVE) : 0);
    if ((from & BIT(t->status)) == 0 ||
        (t->outcome == TXN_OUTCOME_IN_DOUBT && act != ACT_SETTLE && act != ACT_FORCE))
        return txn_decided(a, t);
    if (act == ACT_BACK && t->mode == TXN_MODE_WORKFLOW && a->level >= LEVEL_WORKFLOWS_NOT_BACK)
        return refuse(a, ASSENT_INVALID,
                      "only the application can compensate a workflow: let it end the workflow as FAILED, or "
                      "give the workflow up with force");
    if (act == ACT_BACK && stands == TXN_COMMITTING)
        return refuse(a, ASSENT_TXN_DECIDED, "the transaction was %s", txn_status_name(stands));
    return ASSENT_OK;
}

static int branch_correct(struct apply *a, struct assent_bytes xid, const struct txn *t,
                          struct assent_bytes name);

static int act_perform(struct apply *a, struct assent_bytes xid, struct txn *t, const struct order *o,
                       struct assent_bytes reason)
{
    int rv;
    switch (o->act) {
    case ACT_RETRY:
        if (t->status == TXN_SUSPENDED)
            txn_unsuspend(a, xid, t);
        else
            txn_hurry(a, xid, t);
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
        else
            txn_back(a, xid, t, reason);
        return ASSENT_OK;
    case ACT_CORRECT:
        rv = branch_correct(a, xid, t, o->branch);
        if (rv == ASSENT_OK && t->status != TXN_SUSPENDED)
            txn_hurry(a, xid, t);
        return rv;
    case ACT_SETTLE:
        return doubt_settle(a, xid, t, doubt_find_decision(o->decision), reason);
    case ACT_NR:
        break;
    }
    assert(false);
    return ASSENT_INVALID;
}

/* Do it and put it on record, or refuse and change nothing. */
static int act_one(struct apply *a, struct assent_bytes xid, struct txn *t, const struct order *o)
{
    char text[ACT_NR + ASSENT_NAME_BYTES_MAX + AUDIT_REASON_BYTES_MAX + 32];
    struct assent_bytes why = txn_cut_error(a, o->why);
    const struct decision decision = read_decision(a, o);
    struct decision_flag flag;
    int rv = act_check(a, t, o->act);
    if (rv == ASSENT_OK)
        rv = decision_check(a, xid, t, &decision, &flag);
    if (rv != ASSENT_OK)
        return rv;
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
    rv = act_perform(a, xid, t, o, bytes_of(text));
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

/* All calls of a branch share the payload. */
static int branch_correct(struct apply *a, struct assent_bytes xid, const struct txn *t,
                          struct assent_bytes name)
{
    struct branch_plan plan;
    struct branch_progress p;
    uint32_t ordinal;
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
    if (url.size == 0 ||
        !branch_load(a->txn, xid, arg_bytes(a->command, TXN_CORRECT_BRANCH), &ordinal, &plan)) {
        snprintf(out, AUDIT_SUBJECT_BYTES_MAX, "payload replaced");
        return;
    }
    branch_progress_load(a->txn, xid, ordinal, t, &plan, &p);
    const enum sm_op op = txn_to_repeat(t, &plan, p.status);
    if (op != 0 && plan.url[op].size > 0)
        write_audited_url(plan.url[op], before);
    write_audited_url(url, after);
    snprintf(out, AUDIT_SUBJECT_BYTES_MAX, "url %s -> %s%s", before, after,
             payload ? "; payload replaced" : "");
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
        int rv = t->mode == TXN_MODE_MESSAGE && broker_is_target(a, url) ? broker_check_target(a, "url", url)
                                                                         : branch_url_check(a, "url", url);
        if (rv != ASSENT_OK)
            return rv;
    }
    return ((CALLING | WAITING) & BIT(t->status)) != 0 ? ASSENT_OK : txn_decided(a, t);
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
                      .why = arg_bytes(c, TXN_CORRECT_REASON)};
    char change[AUDIT_SUBJECT_BYTES_MAX] = "";
    int rv = correct_check(a, &t);
    if (rv == ASSENT_OK && a->level >= LEVEL_CORRECTIONS)
        describe_correction(a, xid, &t, change);
    o.change = bytes_of(change);
    if (rv == ASSENT_OK)
        rv = act_one(a, xid, &t, &o);
    return rv == ASSENT_OK ? txn_answer(a, xid, &t) : rv;
}

/* ---- many */

/* The transactions a page found, kept over what is done to them. */
struct herd {
    uint32_t n;
    struct store_key *xids;
};

static void herd_add(void *data, struct assent_bytes xid, const struct txn *t)
{
    struct herd *herd = data;
    (void)t;
    key_init(&herd->xids[herd->n]);
    key_tail(&herd->xids[herd->n++], xid);
}

/* A filter that is given but matches everything is usually a variable that was not set.  That is an error
 * if no other filter is left, or if the action cannot be undone. */
static int check_filter(struct apply *a, const struct order *o)
{
    const struct command *c = a->command;
    const struct field *fields = command_schema(c->type)->fields + TXN_ACT_MANY_FILTER;
    const char *empty = NULL;
    bool given = arg_present(c, TXN_ACT_MANY_ONLY);
    const struct codec_node *rows = codec_at(c->args, TXN_ACT_MANY_ONLY);
    for (uint32_t i = 0; i < codec_size(rows); i++) {
        const struct assent_bytes status = codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_STATUS));
        if (status.size > 0 && txn_status_by_name(status) == 0)
            return refuse(a, ASSENT_INVALID, "status: no such status");
    }
    for (uint32_t i = 0; i < QUERY_TXN_LIST_NR; i++) {
        const uint32_t at = TXN_ACT_MANY_FILTER + i;
        if (i == QUERY_TXN_LIST_AFTER || i == QUERY_TXN_LIST_LIMIT || i == QUERY_TXN_LIST_ORDER ||
            !arg_present(c, at))
            continue;
        if (a->level < LEVEL_STRICT_FILTERS)
            given = true;
        else if (fields[i].kind == FIELD_UINT)
            given |=
                arg_uint(c, at, 0) > 0 || (i != QUERY_TXN_LIST_FROM_US && i != QUERY_TXN_LIST_OLDER_THAN_MS);
        else if (fields[i].kind == FIELD_BOOL ? arg_bool(c, at, false) : arg_bytes(c, at).size > 0)
            given = true;
        else
            empty = fields[i].name;
    }
    if (empty != NULL && (!given || o->act == ACT_FORCE || o->act == ACT_BACK || o->act == ACT_SETTLE))
        return refuse(a, ASSENT_INVALID, "%s: this value filters nothing; give another, or leave it out",
                      empty);
    if (!given)
        return refuse(a, ASSENT_INVALID,
                      "say which transactions: status, mode, olderThanMs or another filter");
    return ASSENT_OK;
}

static void place_of(struct assent_bytes xid, const struct txn *t, struct txn_place *place)
{
    place->created_us = t->created_us;
    key_init(&place->name);
    key_tail(&place->name, scoped_name(xid, NULL));
}

static uint64_t measure_branches(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++)
        bytes += plan.row_size;
    return bytes;
}

static struct assent_bytes get_previewed_xid(const struct codec_node *rows, uint32_t i)
{
    return codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_XID));
}

/* The index of the first row with this xid, or the number of rows. */
static uint32_t find_previewed_row(const struct codec_node *rows, struct assent_bytes xid)
{
    uint32_t i = 0;
    while (i < codec_size(rows) && !bytes_equal(get_previewed_xid(rows, i), xid))
        i++;
    return i;
}

/* As txn_page(), among the rows of `only` and in their order.  A transaction that is no longer what the
 * preview showed is passed over. */
static bool find_previewed(struct apply *a, const struct txn_filter *f, struct herd *herd,
                           struct txn_place *next)
{
    const struct codec_node *rows = codec_at(a->command->args, TXN_ACT_MANY_ONLY);
    uint32_t i = f->range.after != NULL ? find_previewed_row(rows, key_bytes(&f->after.name)) + 1 : 0;
    for (; i < codec_size(rows) && herd->n < f->limit; i++) {
        const struct assent_bytes name = get_previewed_xid(rows, i);
        const struct assent_bytes status = codec_as_bytes(codec_at(codec_at(rows, i), PREVIEWED_STATUS));
        const uint64_t created_us = codec_as_uint(codec_at(codec_at(rows, i), PREVIEWED_CREATED_US));
        struct store_key xid;
        struct txn t;
        key_init(&xid);
        if (f->range.ns.size > 0) {
            key_tail(&xid, f->range.ns);
            key_u8(&xid, NAMESPACE_MARK);
        }
        key_tail(&xid, name);
        if (find_previewed_row(rows, name) == i && txn_load(a->txn, key_bytes(&xid), &t) &&
            (uint64_t)wall_of(a->wall, t.created_us) == created_us &&
            (status.size == 0 || txn_status_by_name(status) == t.status) &&
            txn_filter_matches(a->txn, f, key_bytes(&xid), &t)) {
            herd_add(herd, key_bytes(&xid), &t);
            place_of(key_bytes(&xid), &t, next);
        }
    }
    return i < codec_size(rows);
}

/* Find the page of a TXN_ACT_MANY.  The caller frees `herd->xids`.  `*more`: `next` is where another
 * begins. */
static int find_page(struct apply *a, const struct order *o, struct herd *herd, struct txn_place *next,
                     bool *more)
{
    struct txn_filter f;
    if (o->act == ACT_SKIP)
        return refuse(a, ASSENT_INVALID, "act: a branch is skipped in one transaction at a time");
    int rv = order_check(a, o);
    if (rv == ASSENT_OK)
        rv = txn_filter_parse(a, TXN_ACT_MANY_FILTER, &f);
    if (rv == ASSENT_OK)
        rv = check_filter(a, o);
    if (rv != ASSENT_OK)
        return rv;
    if (o->act != ACT_SETTLE)
        f.range.statuses &= txn_unfinished();
    else if (f.range.outcomes == 0)
        f.range.outcomes = doubt_outcomes(doubt_find_decision(o->decision));
    if (a->level >= LEVEL_ACT_BYTES)
        f.branch_bytes_max = ACT_BYTES_MAX;
    herd->xids = calloc(f.limit, sizeof(*herd->xids));
    assert(herd->xids != NULL);
    *more = arg_present(a->command, TXN_ACT_MANY_ONLY) ? find_previewed(a, &f, herd, next)
                                                       : txn_page(a->txn, &f, herd_add, herd, next);
    return ASSENT_OK;
}

static void write_refusal(const struct apply *a, struct codec_writer *out, struct assent_bytes xid, int code)
{
    codec_map(out, 2);
    codec_pair_text(out, "xid", scoped_name(xid, NULL));
    codec_pair_text(out, "error",
                    a->detail[0] != '\0' ? text_cut(bytes_of(a->detail), sizeof a->detail)
                                         : bytes_of(assent_error_name(code)));
}

/* The same act to a page of unfinished transactions, each as if it were alone: one that refuses
 * is counted and passed over.  Answers how many, and where the next page begins; nil: that
 * was all. */
int txn_act_many(struct apply *a)
{
    const struct order o = read_order(a);
    const struct decision decision = read_decision(a, &o);
    struct herd herd = {.n = 0};
    struct txn_place next, last;
    bool more;
    const int rv = find_page(a, &o, &herd, &next, &more);
    if (rv != ASSENT_OK)
        return rv;
    uint64_t acted = 0, refused = 0, branches = 0, bytes = 0;
    struct codec_writer refusals;
    codec_writer_init(&refusals);
    for (uint32_t i = 0; i < herd.n; i++) {
        struct txn t;
        bool there = txn_load(a->txn, key_bytes(&herd.xids[i]), &t);
        assert(there); /* an act removes nothing */
        if (i > 0 && decision_lacks_evidence(a->txn, key_bytes(&herd.xids[i]), &t, &decision)) {
            next = last; /* the leader has had time only for those before */
            more = true;
            break;
        }
        place_of(key_bytes(&herd.xids[i]), &t, &last);
        branches += t.branches;
        if (a->level >= LEVEL_ACT_BYTES)
            bytes += measure_branches(a->txn, key_bytes(&herd.xids[i]), &t);
        a->detail[0] = '\0';
        const int code = act_one(a, key_bytes(&herd.xids[i]), &t, &o);
        if (code == ASSENT_OK)
            acted++;
        else if (refused++ < REFUSALS_SHOWN)
            write_refusal(a, &refusals, key_bytes(&herd.xids[i]), code);
        if (o.act == ACT_SETTLE) /* a parent further down the page may be waiting for this one */
            nest_settle(a);
        if ((branches >= ACT_BRANCHES_MAX || bytes >= ACT_BYTES_MAX) && i + 1 < herd.n) {
            next = last;
            more = true;
            break;
        }
    }
    free(herd.xids);
    const bool explains = refused > 0 && a->level >= LEVEL_STRICT_FILTERS;
    codec_map(a->out, explains ? 4 : 3);
    codec_pair_uint(a->out, "acted", acted);
    codec_pair_uint(a->out, "refused", refused);
    if (explains) {
        codec_cstr(a->out, "refusals");
        codec_list(a->out, refused < REFUSALS_SHOWN ? (uint32_t)refused : REFUSALS_SHOWN);
        codec_raw(a->out, codec_written(&refusals));
    }
    codec_writer_close(&refusals);
    codec_cstr(a->out, "next");
    if (more)
        txn_place_write(a, &next);
    else
        codec_nil(a->out);
    return ASSENT_OK;
}

/* ---- for the leader */

uint32_t sm_list_subjects(struct sm *sm, const struct command *command, int64_t now_us, sm_subject_cb cb,
                          void *data)
{
    struct apply a;
    struct herd herd = {.n = 0};
    struct store_key one;
    struct txn_place next;
    bool more;
    sm_begin_query(sm, &a);
    a.command = command;
    a.now_us = now_us > a.now_us ? now_us : a.now_us;
    const struct order o = read_order(&a);
    const struct decision decision = read_decision(&a, &o);
    if (decision.kind == DECIDES_NOTHING)
        return 0;
    if (command->type == COMMAND_TXN_ACT_MANY) {
        (void)find_page(&a, &o, &herd, &next, &more); /* apply refuses it in the same way */
    } else {
        herd.xids = &one;
        herd_add(&herd, arg_bytes(command, command->type == COMMAND_TXN_ACT ? TXN_ACT_XID : TXN_RESUME_XID),
                 NULL);
    }
    for (uint32_t i = 0; i < herd.n; i++) {
        struct txn t;
        if (txn_load(a.txn, key_bytes(&herd.xids[i]), &t))
            decision_list_subjects(a.txn, key_bytes(&herd.xids[i]), &t, &decision, cb, data);
    }
    if (herd.xids != &one)
        free(herd.xids);
    return o.override_at + 1;
}
