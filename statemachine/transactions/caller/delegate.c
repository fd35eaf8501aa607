/* Hands the decision to the caller's database, and takes its result. */
#include "statemachine/transactions/caller/delegate.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "statemachine/freeze/freeze.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/caller/step.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/on_demand.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_incarnation.h"

#define QUERY_DELAY_MS_DEFAULT 3000u
#define REASON_NOT_COMMITTED   "the caller's local transaction has not committed"
/* Below LEVEL_PATIENT_QUERIES, a row that is absent after this time counts as perhaps pruned. */
#define PRUNABLE_AGE_US (24ll * 3600 * 1000 * 1000)

int delegate_refuse_decision(struct apply *a, const struct txn *t)
{
    if (t->two_phase.concluded)
        return refuse(a, ASSENT_TXN_DECIDED, "the caller's local transaction has committed");
    if (txn_stands(t) == TXN_ACTIVE)
        return refuse(a, ASSENT_CONFLICT, "the caller's database decides this transaction");
    return refuse(a, ASSENT_CONFLICT,
                  "the caller's database decides this transaction: retry it to have that queried");
}

/* The leader checks such a branch only at a commit, which could then no longer be refused. */
static bool has_database_branch(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct branch_plan plan;
    for (uint32_t i = 0; i < t->branches && branch_plan_load_head(store, xid, i, &plan); i++)
        if (database_has(&plan))
            return true;
    return false;
}

bool delegate_names_row(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                        struct assent_bytes branch)
{
    return t->two_phase.delegated && bytes_equal(txn_callback_load(store, xid).name, branch);
}

static int refuse_other_row(struct apply *a)
{
    return refuse(a, ASSENT_CONFLICT, "another row of the caller's database decides this transaction");
}

int delegate_check_query(struct apply *a, const struct txn_callback *query, const char *key_field)
{
    if (query->signing_key.size < STEP_KEY_BYTES_MIN)
        return refuse(a, ASSENT_INVALID, "%s: the query needs one of at least %d bytes", key_field,
                      STEP_KEY_BYTES_MIN);
    if (query->url.size == 0 && a->level >= LEVEL_NO_EMPTY_VALUES)
        return refuse(a, ASSENT_INVALID, "queryUrl: it is empty, so nobody could ask the caller's database");
    return step_check_url(a, "queryUrl", query->url);
}

/* From ACTIVE, or suspended there.  `query_us` 0: no query is due.  Does not save. */
static void enter_preparing(struct apply *a, struct assent_bytes xid, struct txn *t, int64_t query_us)
{
    if (t->status == TXN_SUSPENDED)
        txn_move(t, TXN_ACTIVE);
    t->suspended_from = (enum txn_status)0;
    if (t->deadline_us != 0)
        timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    txn_move(t, TXN_PREPARING);
    t->token = a->token;
    txn_whole_due(a, xid, t, SM_OP_QUERY, query_us);
}

/* ---- the announcement ---- */

int delegate_parse_announcement(struct apply *a, struct txn_callback *query)
{
    const struct command *c = a->command;
    *query = (struct txn_callback){.url = arg_bytes(c, TXN_STEP_QUERY_URL),
                                   .name = arg_bytes(c, TXN_STEP_CALLER_BRANCH),
                                   .payload = arg_bytes(c, TXN_STEP_QUERY_PAYLOAD),
                                   .signing_key = arg_bytes(c, TXN_STEP_QUERY_SIGNING_KEY)};
    for (uint32_t field = TXN_STEP_QUERY_URL; field <= TXN_STEP_QUERY_PAYLOAD; field++)
        if (arg_present(c, field) != arg_present(c, TXN_STEP_CALLER_BRANCH))
            return refuse(a, ASSENT_INVALID,
                          "callerBranch, queryUrl, querySigningKey, queryPayload: give all of them, or none");
    return query->name.size > 0 ? delegate_check_query(a, query, "querySigningKey") : ASSENT_OK;
}

/* Without a deadline, nothing would send the query after a lost conclusion. */
int delegate_announce_query(struct apply *a, struct assent_bytes xid, struct txn *t,
                            const struct txn_callback *query)
{
    if (query->name.size == 0)
        return ASSENT_OK;
    if (t->two_phase.delegated)
        return delegate_names_row(a->txn, xid, t, query->name) ? ASSENT_OK : refuse_other_row(a);
    if (t->parent.size == 0 && t->deadline_us != 0 && !has_database_branch(a->txn, xid, t)) {
        t->two_phase.delegated = true;
        txn_callback_put(a->txn, xid, query);
    }
    return ASSENT_OK;
}

/* ---- the delegation ---- */

static bool has_nested_database(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    uint32_t n;
    bool has = false;
    struct txn child;
    struct store_key *children = nest_list_children(store, xid, t, &n);
    for (uint32_t i = 0; i < n && !has; i++)
        has = txn_load(store, key_bytes(&children[i]), &child) &&
              (txn_find_databases(child.mode) != DATABASES_NONE ||
               has_nested_database(store, key_bytes(&children[i]), &child));
    free(children);
    return has;
}

static int check_transaction(struct apply *a, struct assent_bytes xid, const struct txn *t, bool is_announced)
{
    if (!step_can_own(t) || t->parent.size > 0)
        return refuse(
            a, ASSENT_INVALID,
            "only an outermost transaction that can have steps may leave its decision to the caller");
    if (delegate_is_open(t) && !is_announced)
        return refuse_other_row(a);
    if (t->status != TXN_ACTIVE)
        return txn_decided(a, t);
    if (t->open_children > 0)
        return refuse(a, ASSENT_CONFLICT, "%u nested transactions are undecided", t->open_children);
    if (has_database_branch(a->txn, xid, t))
        return refuse(
            a, ASSENT_INVALID,
            "the caller's database cannot decide a transaction that has an XA or AT branch of its own");
    return ASSENT_OK;
}

/* The caller need not wait for its conclusion if that starts no work which the application could miss. */
static int write_delegation(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (a->level < LEVEL_RELEASE_0_6 || !a->heard)
        return txn_answer(a, xid, t);
    txn_write_status(a, xid, t, 1);
    codec_pair_bool(a->out, "hasConfirms", t->confirmable > 0 || t->children > 0);
    return ASSENT_OK;
}

int txn_delegate(struct apply *a)
{
    const struct command *c = a->command;
    const struct assent_bytes xid = arg_bytes(c, TXN_DELEGATE_XID);
    const struct txn_callback query = {.url = arg_bytes(c, TXN_DELEGATE_QUERY_URL),
                                       .name = arg_bytes(c, TXN_DELEGATE_BRANCH),
                                       .payload = arg_bytes(c, TXN_DELEGATE_PAYLOAD),
                                       .signing_key = arg_bytes(c, TXN_DELEGATE_SIGNING_KEY)};
    struct txn t;
    int rv = delegate_check_query(a, &query, "signingKey");
    if (rv != ASSENT_OK)
        return rv;
    if (!txn_load(a->txn, xid, &t) || !txn_match_incarnation(&t, arg_bytes(c, TXN_DELEGATE_INCARNATION)))
        return txn_not_found(a, xid);
    const bool is_stored = delegate_names_row(a->txn, xid, &t, query.name);
    if (is_stored && t.status == TXN_PREPARING && t.two_phase.wants_rollback)
        return refuse(a, ASSENT_TXN_DECIDED, "the transaction is about to roll back");
    if (is_stored && t.status != TXN_ACTIVE)
        return t.status == TXN_PREPARING ? write_delegation(a, xid, &t) : txn_decided(a, &t);
    if ((rv = check_transaction(a, xid, &t, is_stored)) != ASSENT_OK)
        return rv;
    t.process.is_call = arg_bool(c, TXN_DELEGATE_HAND_OVER, false);
    if (t.process.is_call && (t.mode != TXN_MODE_TCC || has_nested_database(a->txn, xid, &t)))
        return nest_refuse_database(a);
    const uint64_t delay_ms = arg_uint(c, TXN_DELEGATE_TIMEOUT_MS, QUERY_DELAY_MS_DEFAULT);
    /* The order of these writes is part of the state's digest. */
    enter_preparing(a, xid, &t, 0);
    t.deadline_us = 0;
    t.two_phase.delegated = true;
    txn_callback_put(a->txn, xid, &query);
    txn_whole_due(a, xid, &t, SM_OP_QUERY, a->now_us + (int64_t)delay_ms * 1000);
    txn_save(a, xid, &t);
    return write_delegation(a, xid, &t);
}

/* ---- the decision ---- */

void delegate_request_rollback(struct apply *a, struct assent_bytes xid, struct txn *t,
                               struct assent_bytes reason)
{
    if (t->two_phase.concluded)
        return;
    if (t->process.is_one_step) {
        delegate_decide_rollback(a, xid, t, reason);
        return;
    }
    t->two_phase.wants_rollback = true;
    txn_because(a, t, reason);
    if (t->status == TXN_PREPARING) {
        txn_hurry(a, xid, t, HURRY_ALL);
        return;
    }
    enter_preparing(a, xid, t, a->now_us);
    txn_save(a, xid, t);
}

void delegate_end_attempt(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->deadline_us != 0)
        timer_clear(a->txn, t->deadline_us, TIMER_TXN, xid);
    t->deadline_us = 0;
    t->timeout_ms = 0;
    txn_unindex_incarnation(a->txn, xid, t);
    t->incarnation = incarnation_make(a->names.draw, a->token);
    txn_save(a, xid, t);
    nest_moved(a, xid, t);
}

void delegate_decide_rollback(struct apply *a, struct assent_bytes xid, struct txn *t,
                              struct assent_bytes reason)
{
    t->two_phase.wants_rollback = false;
    if (a->level >= LEVEL_ANNOUNCED_QUERIES)
        t->failures = 0;
    txn_because(a, t, reason);
    txn_decide(a, xid, t, TXN_ROLLING_BACK);
    txn_save(a, xid, t);
}

[[gnu::format(printf, 4, 5)]] static void flag_commit(struct apply *a, struct assent_bytes xid, struct txn *t,
                                                      const char *format, ...)
{
    char error[ASSENT_XID_BYTES_MAX + 128];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error, sizeof error, format, arguments);
    va_end(arguments);
    txn_flag(a, xid, t, TXN_OUTCOME_HEURISTIC, bytes_of(error));
}

static void flag_losses(struct apply *a, struct assent_bytes xid, struct txn *t,
                        const struct nest_losses *losses)
{
    const struct assent_bytes undone = scoped_name(key_bytes(&losses->undone), NULL);
    const struct assent_bytes undecided = scoped_name(key_bytes(&losses->undecided), NULL);
    if (undone.size > 0)
        flag_commit(a, xid, t,
                    "the caller's local transaction has committed, but the nested transaction %.*s ran steps "
                    "and rolled back",
                    (int)undone.size, (const char *)undone.base);
    else if (undecided.size > 0 && a->level >= LEVEL_CHECKED_COMMITS)
        flag_commit(a, xid, t,
                    "the caller's local transaction has committed, but the nested transaction %.*s was "
                    "undecided and rolls back",
                    (int)undecided.size, (const char *)undecided.base);
}

static void flag_failed_step(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct branch_plan plan;
    struct branch_progress progress;
    for (uint32_t i = 0; i < t->branches; i++) {
        (void)branch_progress_read(a->txn, xid, i, &progress);
        if (progress.history.has_failed && branch_plan_load_head(a->txn, xid, i, &plan)) {
            flag_commit(a, xid, t,
                        "the caller's local transaction has committed, but the step %.*s has failed",
                        (int)plan.name.size, (const char *)plan.name.base);
            return;
        }
    }
}

/* Does not save. */
static void cast_vote(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_ACTIVE)
        enter_preparing(a, xid, t, 0);
    else
        txn_whole_due(a, xid, t, SM_OP_QUERY, 0);
    t->deadline_us = 0;
    t->process.has_voted = true;
    t->process.is_pinned = t->children > 0 || freeze_count_load(a->txn, xid).rows > 0;
    nest_moved(a, xid, t); /* its status may be the same */
}

void delegate_decide_commit(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    struct nest_losses losses = {};
    /* Only a request to roll back stores the failure of a step. */
    const bool may_have_failed = t->two_phase.wants_rollback && a->level >= LEVEL_CHECKED_COMMITS;
    if (t->two_phase.wants_rollback) {
        t->two_phase.wants_rollback = t->asked = false;
        t->reason.size = 0;
    }
    if (a->level >= LEVEL_ANNOUNCED_QUERIES)
        t->failures = 0;
    t->two_phase.concluded = t->status == TXN_SUSPENDED || (t->restored && t->open_children > 0);
    if (!t->two_phase.concluded) {
        if (a->level >= LEVEL_ANNOUNCED_QUERIES)
            losses = nest_roll_back_undecided(a, xid, t);
        if (delegate_is_handed(t) || (t->process.is_call && nest_inside(a->txn, t)))
            cast_vote(a, xid, t);
        else
            txn_decide(a, xid, t, TXN_COMMITTING);
    } else if (t->status == TXN_ACTIVE) {
        enter_preparing(a, xid, t, 0);
    } else {
        txn_whole_due(a, xid, t, SM_OP_QUERY, 0);
    }
    txn_save(a, xid, t);
    if (may_have_failed)
        flag_failed_step(a, xid, t);
    flag_losses(a, xid, t, &losses);
}

/* It no longer knows its caller's row, but it would not have shrunk had anything else decided it. */
static int conclude_shrunk(struct apply *a, struct assent_bytes xid, const struct txn *t, bool has_committed)
{
    const bool agrees = has_committed == (t->status == TXN_COMMITTED);
    return agrees && a->level >= LEVEL_ANNOUNCED_QUERIES ? txn_answer(a, xid, t) : txn_decided(a, t);
}

/* Its caller has only claimed requests that showed no step, and has written no row. */
static bool has_only_claims(const struct txn *t)
{
    return t->steps && !t->two_phase.delegated && t->parent.size == 0 && t->children == 0 &&
           t->confirmable + t->cancellable == 0;
}

/* Nothing depends on its end, so a timeout that has come first contradicts nobody. */
static int conclude_claims(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (t->status == TXN_ACTIVE && t->outcome != TXN_OUTCOME_IN_DOUBT) {
        txn_decide(a, xid, t, TXN_COMMITTING);
        txn_save(a, xid, t);
    }
    return txn_answer(a, xid, t);
}

int txn_conclude(struct apply *a)
{
    const struct assent_bytes xid = arg_bytes(a->command, TXN_CONCLUDE_XID);
    const bool has_committed = arg_bool(a->command, TXN_CONCLUDE_COMMITTED, false);
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return has_committed ? on_demand_record_loss(a, xid, TXN_COMMITTING) : txn_not_found(a, xid);
    if (t.shrunk)
        return conclude_shrunk(a, xid, &t, has_committed);
    if (has_committed && a->level >= LEVEL_CHECKED_COMMITS && has_only_claims(&t))
        return conclude_claims(a, xid, &t);
    if (!delegate_names_row(a->txn, xid, &t, arg_bytes(a->command, TXN_CONCLUDE_BRANCH)))
        return refuse(a, ASSENT_CONFLICT, "the decision was not delegated to that branch");
    if (t.process.has_voted && a->level >= LEVEL_PROCESS_COMMITS)
        return txn_answer(a, xid, &t);
    if (t.process.is_call && !delegate_is_handed(&t))
        return refuse(a, ASSENT_INVALID, "the call of a process is concluded with /process/advance");
    const bool is_open = a->level >= LEVEL_ANNOUNCED_QUERIES ? delegate_is_open(&t) && t.status != TXN_STOPPED
                                                             : t.status == TXN_PREPARING;
    if (is_open && has_committed) {
        delegate_decide_commit(a, xid, &t);
    } else if (t.status == TXN_PREPARING) {
        txn_hurry(a, xid, &t, HURRY_ALL);
    } else if (is_open) {
        t.asked = true;
        txn_back(a, xid, &t, bytes_of(REASON_NOT_COMMITTED));
    } else if (has_committed && txn_stands(&t) != TXN_COMMITTING && t.status != TXN_COMMITTED) {
        txn_flag(a, xid, &t, TXN_OUTCOME_HEURISTIC, bytes_of("the caller's local transaction has committed"));
    }
    return txn_answer(a, xid, &t);
}

void delegate_take_report(struct apply *a, struct assent_bytes xid, struct txn *t, const struct report *r)
{
    if (r->outcome == SM_OUTCOME_SUCCESS) {
        delegate_decide_commit(a, xid, t);
    } else if (r->outcome == SM_OUTCOME_FAILURE) {
        const bool has_reason = t->two_phase.wants_rollback;
        t->asked = t->asked || !has_reason;
        t->failures = 0;
        t->error.size = 0;
        delegate_decide_rollback(a, xid, t, has_reason ? t->reason : bytes_of(REASON_NOT_COMMITTED));
        if ((t->restored && a->level < LEVEL_RELEASE_0_6) ||
            (a->level < LEVEL_PATIENT_QUERIES && a->now_us - t->created_us > PRUNABLE_AGE_US))
            txn_flag(a, xid, t, TXN_OUTCOME_UNVERIFIED,
                     bytes_of("the caller's database lacks its row, but that may have been pruned"));
    } else {
        txn_whole_again(a, xid, t, r, 0);
        txn_save(a, xid, t);
    }
}
