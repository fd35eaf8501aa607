/* Transactions that the caller's database decides. */
#include <stdio.h>
#include <string.h>

#include "common/codec/level.h"
#include "trees.h"

#define KEY    "0123456789abcdef0123456789abcdef"
#define QUERY  "'queryUrl':'http://shop/q','signingKey':'" KEY "'"
#define DAY_MS (24ll * 3600 * 1000)

static void reach_level(struct sm_harness *h, const char *more)
{
    char args[160];
    snprintf(args, sizeof args, "{'level':%u,'draw':258,'cluster':5,'wallUs':1,%s}", LEVEL_NEWEST, more);
    ok(h, COMMAND_FEATURE_LEVEL, args);
}

static int delegate(struct sm_harness *h, const char *xid, const char *branch)
{
    char args[256];
    snprintf(args, sizeof args, "{'xid':'%s','branch':'%s'," QUERY "}", xid, branch);
    return sm_run(h, COMMAND_TXN_DELEGATE, args);
}

static int conclude(struct sm_harness *h, const char *branch, bool has_committed)
{
    char args[128];
    snprintf(args, sizeof args, "{'xid':'p','branch':'%s','committed':%s}", branch,
             has_committed ? "true" : "false");
    return sm_run(h, COMMAND_TXN_CONCLUDE, args);
}

static int act(struct sm_harness *h, const char *action, const char *more)
{
    char args[256];
    snprintf(args, sizeof args, "{'xid':'p','act':'%s','by':'ann','reason':'test'%s}", action, more);
    return sm_run(h, COMMAND_TXN_ACT, args);
}

static void check_state(struct sm_harness *h, const char *expected_status, const char *expected_outcome)
{
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'p'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), expected_status);
    assert_string_equal(sm_text(h, "outcome"), expected_outcome);
}

static int set_up_delegated(void **state)
{
    const int rv = sm_harness_setup(state);
    struct sm_harness *h = *state;
    reach_level(h, "'incarnation':1");
    begun(h, "p", "", BRANCH);
    begun(h, "q", "p", BRANCH);
    assert_int_equal(delegate(h, "p", "row"), ASSENT_CONFLICT); /* q has not voted */
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    assert_int_equal(delegate(h, "p", "row"), ASSENT_OK);
    return rv;
}

static void the_callers_commit_commits_the_tree(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(delegate(h, "p", "row"), ASSENT_OK);
    assert_int_equal(conclude(h, "other", true), ASSENT_CONFLICT);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    sm_advance(h, 60000);
    assert_string_equal(due(h), "p/b:confirm q/b:confirm");
    assert_int_equal(report_attempt(h, "p", "00", SM_OP_QUERY, 0, SM_OUTCOME_FAILURE), ASSENT_REPORT_STALE);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    assert_int_equal(conclude(h, "row", false), ASSENT_OK);
    check_state(h, "COMMITTING", "");
}

static void neither_a_timeout_nor_a_late_request_ends_it(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(rollback(h, "p"), ASSENT_CONFLICT);
    assert_int_equal(commit(h, "p"), ASSENT_CONFLICT);
    assert_int_equal(rollback(h, "q"), ASSENT_TXN_DECIDED);
    assert_int_equal(delegate(h, "p", "other"), ASSENT_CONFLICT);
    assert_int_equal(sm_run(h, COMMAND_TXN_STEP, "{'xid':'p','branch':'late'}"), ASSENT_TXN_DECIDED);
    assert_int_equal(begin(h, "r", "p", ""), ASSENT_TXN_DECIDED);
    assert_int_equal(act(h, "pause", ""), ASSENT_TXN_DECIDED);
    sm_advance(h, 2 * DAY_MS);
    sm_reincarnate(h);
    assert_string_equal(due(h), "p/00:query");
    report(h, "p", "00", QUERY, ERROR);
    assert_int_equal(act(h, "retry", ""), ASSENT_OK);
    assert_int_equal(report_attempt(h, "p", "00", SM_OP_QUERY, 1, SM_OUTCOME_ONGOING), ASSENT_OK);
    check_state(h, "PREPARING", "");
    assert_string_equal(sm_text(h, "queryUrl"), "http://shop/q");
    sm_advance(h, 60000);
    assert_int_equal(report_attempt(h, "p", "00", SM_OP_QUERY, 2, SM_OUTCOME_SUCCESS), ASSENT_OK);
    assert_string_equal(due(h), "p/b:confirm q/b:confirm");
    check_state(h, "COMMITTING", "");
}

static void only_the_query_rolls_it_back(void **state)
{
    struct sm_harness *h = *state;
    check_state(h, "PREPARING", "");
    const int64_t planned_us = sm_int(h, "nextQueryUs");
    assert_int_equal(conclude(h, "row", false), ASSENT_OK);
    check_state(h, "PREPARING", "");
    assert_in_range(planned_us - sm_int(h, "nextQueryUs"), 2900000, 3000000);
    assert_string_equal(due(h), "p/00:query");
    report(h, "p", "00", QUERY, FAILURE);
    assert_string_equal(due(h), "q/b:cancel");
    check_state(h, "ROLLING_BACK", "");
    assert_int_equal(delegate(h, "p", "row"), ASSENT_TXN_DECIDED);
}

static void an_absent_row_proves_a_rollback_at_any_age(void **state)
{
    struct sm_harness *h = *state;
    sm_advance(h, 40 * DAY_MS);
    report(h, "p", "00", QUERY, FAILURE);
    assert_true(sm_find_horizon(h->sm).age_us >= 40 * DAY_MS * 1000); /* so no row has been pruned */
    check_state(h, "ROLLING_BACK", "");
}

static int correct(struct sm_harness *h, const char *fields)
{
    char args[256];
    snprintf(args, sizeof args, "{'xid':'p','by':'ann','reason':'moved',%s}", fields);
    return sm_run(h, COMMAND_TXN_CORRECT, args);
}

static void an_operator_corrects_the_url_of_the_query(void **state)
{
    struct sm_harness *h = *state;
    sm_advance(h, 5000);
    report(h, "p", "00", QUERY, ERROR);
    assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'p','action':'correct','branch':'00'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "pending.0.actions.0"), "correct");
    assert_string_equal(sm_text(h, "actions.0.calls.0.op"), "query");
    assert_int_equal(correct(h, "'branch':'b','url':'http://new/q'"), ASSENT_TXN_DECIDED);
    assert_int_equal(correct(h, "'branch':'00','payload':1"), ASSENT_INVALID);
    assert_int_equal(correct(h, "'branch':'00','url':'xa://shop'"), ASSENT_INVALID);
    assert_int_equal(correct(h, "'branch':'00','url':'http://new/q'"), ASSENT_OK);
    assert_string_equal(due(h), "p/00:query");
    check_state(h, "PREPARING", "");
    assert_string_equal(sm_text(h, "queryUrl"), "http://new/q");
    assert_int_equal(sm_ask(h, QUERY_AUDIT, "{'xid':'p'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "acts.0.subject"), "url http://shop/q -> http://new/q");
    assert_int_equal(conclude(h, "row", true), ASSENT_OK); /* it is still the same row */
    assert_int_equal(correct(h, "'branch':'00','url':'http://late/q'"), ASSENT_BRANCH_NOT_FOUND);
}

static void restore(struct sm_harness *h)
{
    reach_level(h, "'incarnation':2");
    ok(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    sm_advance(h, 5000);
    check_state(h, "PREPARING", "");
    assert_string_equal(due(h), "p/00:query");
}

static void after_a_restore_the_row_proves_a_commit(void **state)
{
    struct sm_harness *h = *state;
    restore(h);
    report(h, "p", "00", QUERY, SUCCESS);
    check_state(h, "COMMITTING", "");
    stands(h, "q", "COMMITTING");
}

static void after_a_restore_its_absence_proves_nothing(void **state)
{
    struct sm_harness *h = *state;
    restore(h);
    report(h, "p", "00", QUERY, FAILURE);
    report(h, "q", "b", CANCEL, SUCCESS);
    report(h, "p", "b", CANCEL, SUCCESS);
    check_state(h, "ROLLED_BACK", "UNVERIFIED");
}

static void an_operators_rollback_is_flagged(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(act(h, "back", ""), ASSENT_OK);
    check_state(h, "PREPARING", "");
    assert_string_equal(due(h), "p/00:query");
    assert_int_equal(act(h, "back", ",'override':true"), ASSENT_OK);
    check_state(h, "ROLLING_BACK", "UNVERIFIED");
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    check_state(h, "ROLLING_BACK", "HEURISTIC");
}

static void an_operators_commit_is_flagged(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(act(h, "skip", ",'branch':'b'"), ASSENT_INVALID);
    assert_int_equal(act(h, "skip", ",'branch':'00'"), ASSENT_OK);
    check_state(h, "COMMITTING", "UNVERIFIED");
    sm_advance(h, 5000);
    assert_string_equal(due(h), "p/b:confirm q/b:confirm");
}

static void an_operators_stop_is_flagged(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(act(h, "force", ""), ASSENT_OK);
    check_state(h, "STOPPED", "UNVERIFIED");
    sm_advance(h, 5000);
    assert_string_equal(due(h), "");
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    check_state(h, "STOPPED", "HEURISTIC");
}

static void other_transactions_cannot_delegate(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, "'incarnation':1");
    ok(h, COMMAND_RESOURCE_PUT,
       "{'resource':'a','kind':'postgresql','address':'127.0.0.1:1','database':'d','user':'u','by':'ann',"
       "'reason':'r'}");
    begun(h, "p", "", BRANCH);
    begun(h, "nested", "p", "");
    begun(h, "saga", "", STEP);
    begun(h, "xa", "", "'mode':'XA','branches':[{'branch':'db','resource':'a'}]");
    const char *const invalid[] = {"nested", "saga", "xa"};
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        assert_int_equal(delegate(h, invalid[i], "row"), ASSENT_INVALID);
    assert_int_equal(delegate(h, "unknown", "row"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(conclude(h, "row", true), ASSENT_CONFLICT);
    assert_int_equal(sm_run(h, COMMAND_TXN_DELEGATE,
                            "{'xid':'p','branch':'r','queryUrl':'xa://a','signingKey':'" KEY "'}"),
                     ASSENT_INVALID);
    assert_int_equal(sm_run(h, COMMAND_TXN_DELEGATE,
                            "{'xid':'p','branch':'r','queryUrl':'http://q','signingKey':'short'}"),
                     ASSENT_INVALID);
    assert_int_equal(
        sm_run(h, COMMAND_TXN_DELEGATE, "{'xid':'p','branch':'r','queryUrl':'','signingKey':'" KEY "'}"),
        ASSENT_INVALID);
    sm_advance(h, 61000);
    assert_int_equal(delegate(h, "p", "row"), ASSENT_TXN_DECIDED);
}

/* ---- announced queries ---- */

#define ANNOUNCEMENT "'queryUrl':'http://shop/q','querySigningKey':'" KEY "','queryPayload':{}"

static int announce(struct sm_harness *h, const char *xid, const char *step, const char *row)
{
    char args[512];
    snprintf(args, sizeof args,
             "{'xid':'%s','branch':'%s','step':'pay','confirmUrl':'http://pay/c','cancelUrl':'http://pay/x',"
             "'signingKey':'" KEY "','callerBranch':'%s'," ANNOUNCEMENT "}",
             xid, step, row);
    return sm_run(h, COMMAND_TXN_STEP, args);
}

static int set_up_announced(void **state)
{
    const int rv = sm_harness_setup(state);
    struct sm_harness *h = *state;
    reach_level(h, "'incarnation':1");
    begun(h, "p", "", "");
    assert_int_equal(announce(h, "p", "s", "row"), ASSENT_OK);
    assert_string_equal(sm_text(h, "callerBranch"), "row");
    return rv;
}

static void a_conclusion_commits_without_a_delegation(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(announce(h, "p", "t", "other"), ASSENT_CONFLICT);
    ok(h, COMMAND_TXN_STEP, "{'xid':'p','branch':'claim'}");
    assert_string_equal(sm_text(h, "callerBranch"), "row");
    assert_int_equal(commit(h, "p"), ASSENT_CONFLICT);
    assert_int_equal(conclude(h, "other", true), ASSENT_CONFLICT);
    assert_int_equal(delegate(h, "p", "other"), ASSENT_CONFLICT);
    sm_advance(h, 30000);
    assert_string_equal(due(h), "");
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    sm_advance(h, 60000);
    assert_string_equal(due(h), "p/s:confirm");
    assert_int_equal(sm_run(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','callerBranch':'row'}"), ASSENT_TXN_DECIDED);
    check_state(h, "COMMITTING", "");
}

static void the_callers_rollback_needs_no_query(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_ROLLBACK,
       "{'xid':'p','callerBranch':'row','failedBranch':'s','failure':'no money','outcome':'HEURISTIC',"
       "'reason':'a service has not joined'}");
    assert_string_equal(due(h), "p/s:cancel");
    check_state(h, "ROLLING_BACK", "HEURISTIC");
    begun(h, "plain", "", "");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'plain','callerBranch':'row'}");
    stands(h, "plain", "ROLLED_BACK");
}

static void the_caller_may_still_delegate(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(delegate(h, "p", "row"), ASSENT_OK);
    check_state(h, "PREPARING", "");
    assert_int_equal(sm_run(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','callerBranch':'other'}"), ASSENT_CONFLICT);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','callerBranch':'row'}");
    sm_advance(h, 60000);
    assert_string_equal(due(h), "p/s:cancel");
}

static void a_step_stores_no_query_that_could_not_decide(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_RESOURCE_PUT,
       "{'resource':'a','kind':'postgresql','address':'127.0.0.1:1','database':'d','user':'u','by':'ann',"
       "'reason':'r'}");
    begun(h, "xa", "", "'mode':'XA','branches':[{'branch':'db','resource':'a'}]");
    begun(h, "saga", "", STEP);
    begun(h, "in-saga", "saga", "");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'endless','timeoutMs':0}");
    const char *const xids[] = {"xa", "in-saga", "endless"};
    for (size_t i = 0; i < sizeof xids / sizeof xids[0]; i++) {
        assert_int_equal(announce(h, xids[i], "s", "row"), ASSENT_OK);
        assert_string_equal(sm_text(h, "callerBranch"), "");
    }
    begun(h, "empty", "", "'mode':'XA'");
    assert_int_equal(announce(h, "empty", "s", "row"), ASSENT_OK);
    assert_int_equal(sm_run(h, COMMAND_TXN_BRANCH, "{'xid':'empty','branch':'db','resource':'a'}"),
                     ASSENT_INVALID);
}

static void an_incomplete_announcement_is_refused(void **state)
{
    static const char *const fields[] = {
        "'callerBranch':'row'",
        ANNOUNCEMENT,
        "'callerBranch':'row','queryUrl':'http://q','querySigningKey':'" KEY "'",
        "'callerBranch':'row','queryUrl':'http://q','querySigningKey':'short','queryPayload':{}",
        "'callerBranch':'row','queryUrl':'xa://a','querySigningKey':'" KEY "','queryPayload':{}",
        "'callerBranch':'row','queryUrl':'','querySigningKey':'" KEY "','queryPayload':{}"};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        char args[256];
        snprintf(args, sizeof args, "{'xid':'p','branch':'t',%s}", fields[i]);
        assert_int_equal(sm_run(*state, COMMAND_TXN_STEP, args), ASSENT_INVALID);
    }
}

/* A service of release 0.6 has begun the transaction, and a later one passes the query on. */
static void a_later_step_may_bring_the_query(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "late", "", "");
    begun(h, "inner", "late", "");
    ok(h, COMMAND_TXN_STEP, "{'xid':'late','branch':'old'}");
    assert_string_equal(sm_text(h, "callerBranch"), "");
    assert_int_equal(announce(h, "inner", "s", "row"), ASSENT_OK);
    assert_string_equal(sm_text(h, "xid"), "late");
    assert_string_equal(sm_text(h, "callerBranch"), "row");
    assert_int_equal(delegate(h, "late", "row"), ASSENT_CONFLICT); /* inner has not voted */
}

/* Gives the reason that the transaction then has. */
static const char *request_rollback(struct sm_harness *h, int way)
{
    switch (way) {
    case 0:
        sm_advance(h, 61000);
        ok(h, COMMAND_TICK, "{}");
        return "timeout";
    case 1:
        ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','reason':'a stranger','callerBranch':'other'}");
        ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','reason':'a stranger'}");
        return "a stranger";
    case 2:
        assert_int_equal(act(h, "back", ""), ASSENT_OK);
        return "back by ann: test";
    case 3:
        assert_int_equal(act(h, "pause", ""), ASSENT_OK);
        assert_int_equal(act(h, "back", ""), ASSENT_OK);
        return "back by ann: test";
    default:
        assert_int_equal(conclude(h, "row", false), ASSENT_OK);
        return "the caller's local transaction has not committed";
    }
}

static void only_the_row_ends_it_whoever_wants_a_rollback(void **state)
{
    for (int i = 0; i < 10; i++) {
        assert_int_equal(set_up_announced(state), 0);
        struct sm_harness *h = *state;
        const char *reason = request_rollback(h, i / 2);
        const bool has_committed = i % 2 == 0;
        check_state(h, "PREPARING", "");
        assert_string_equal(due(h), "p/00:query");
        assert_int_equal(announce(h, "p", "late", "row"), ASSENT_TXN_DECIDED);
        assert_int_equal(delegate(h, "p", "row"), ASSENT_TXN_DECIDED);
        assert_int_equal(report_attempt(h, "p", "00", SM_OP_QUERY, 0,
                                        has_committed ? SM_OUTCOME_SUCCESS : SM_OUTCOME_FAILURE),
                         ASSENT_OK);
        assert_string_equal(due(h), has_committed ? "p/s:confirm" : "p/s:cancel");
        check_state(h, has_committed ? "COMMITTING" : "ROLLING_BACK", "");
        assert_string_equal(sm_text(h, "reason"), has_committed ? "" : reason);
        assert_int_equal(sm_harness_teardown(state), 0);
    }
}

static void a_commit_rolls_back_what_has_not_voted(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "voted", "p", BRANCH);
    begun(h, "open", "p", BRANCH);
    begun(h, "saga", "p", STEP);
    assert_int_equal(commit(h, "voted"), ASSENT_OK);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    stands(h, "voted", "COMMITTING");
    stands(h, "open", "ROLLING_BACK");
    stands(h, "saga", "ROLLING_BACK");
    check_state(h, "COMMITTING", "HEURISTIC");
    assert_non_null(strstr(sm_json(h), "saga was undecided"));
}

static void a_commit_is_flagged_if_a_step_has_failed(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','failedBranch':'s','failure':'declined'}");
    report(h, "p", "00", QUERY, SUCCESS);
    check_state(h, "COMMITTING", "HEURISTIC");
    assert_non_null(strstr(sm_json(h), "the step s has failed"));
}

static void a_commit_is_flagged_if_that_has_run_steps(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "q", "p", "");
    assert_int_equal(announce(h, "q", "t", "row"), ASSENT_OK);
    assert_int_equal(rollback(h, "p"), ASSENT_OK);
    report(h, "p", "00", QUERY, SUCCESS);
    stands(h, "q", "ROLLED_BACK");
    check_state(h, "COMMITTING", "HEURISTIC");
    assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'p'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "lastFailure.code"), "COMMITTED_WITHOUT_CHILD");
    assert_string_equal(sm_text(h, "lastFailure.xid"), "q");
}

static void a_nested_rollback_needs_the_row_too(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "q", "p", "");
    assert_int_equal(announce(h, "q", "t", "row"), ASSENT_OK);
    assert_int_equal(rollback(h, "q"), ASSENT_OK);
    assert_string_equal(due(h), "p/00:query");
    assert_int_equal(delegate(h, "p", "row"), ASSENT_TXN_DECIDED);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    check_state(h, "COMMITTING", "HEURISTIC");
}

static void a_suspended_transaction_keeps_its_conclusion(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(act(h, "pause", ""), ASSENT_OK);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    sm_advance(h, 120000);
    assert_int_equal(rollback(h, "p"), ASSENT_TXN_DECIDED);
    assert_int_equal(act(h, "back", ",'override':true"), ASSENT_TXN_DECIDED);
    check_state(h, "SUSPENDED", "");
    assert_string_equal(due(h), "");
    assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'p','action':'force'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "actions.0.outcome"), "HEURISTIC");
    assert_int_equal(act(h, "resume", ""), ASSENT_OK);
    assert_string_equal(due(h), "p/s:confirm");
    check_state(h, "COMMITTING", "");
}

static void the_previews_say_who_decides(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'p','action':'back'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "decidedBy"), "CALLER");
    assert_int_equal(sm_count(h, "pending"), 0);
    assert_string_equal(sm_text(h, "actions.0.calls.0.op"), "query");
    assert_string_equal(sm_text(h, "actions.0.status"), "");
    assert_string_equal(sm_text(h, "actions.0.outcome"), "");
    assert_int_equal(sm_ask(h, QUERY_TXN_ACTIONS, "{'xid':'p','action':'back','override':true}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "actions.0.status"), "ROLLED_BACK");
    assert_string_equal(sm_text(h, "actions.0.outcome"), "UNVERIFIED");
    assert_int_equal(act(h, "skip", ",'branch':'00'"), ASSENT_CONFLICT);
    assert_int_equal(act(h, "force", ""), ASSENT_OK);
    check_state(h, "STOPPED", "UNVERIFIED");
}

static void a_restore_leaves_it_to_the_row(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, "'incarnation':2");
    ok(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    check_state(h, "ACTIVE", "");
    assert_int_equal(act(h, "pause", ""), ASSENT_OK);
    assert_int_equal(act(h, "resume", ""), ASSENT_OK);
    (void)request_rollback(h, 0);
    check_state(h, "PREPARING", "");
    report(h, "p", "00", QUERY, SUCCESS);
    check_state(h, "COMMITTING", "");
}

/* The namespace is still closed, and the lost cluster may have got the nested transaction's vote. */
static void after_a_restore_a_conclusion_waits_for_what_is_in_doubt(void **state)
{
    struct sm_harness *h = *state;
    begun(h, "q", "p", BRANCH);
    reach_level(h, "'incarnation':2");
    assert_int_equal(announce(h, "p", "t", "row"), ASSENT_NAMESPACE_CLOSED);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    ok(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    sm_advance(h, 120000);
    assert_int_equal(rollback(h, "p"), ASSENT_TXN_DECIDED);
    check_state(h, "PREPARING", "");
    assert_string_equal(due(h), "");
    ok(h, COMMAND_TXN_ACT, "{'xid':'q','act':'settle','decision':'commit','by':'ann','reason':'test'}");
    stands(h, "p", "COMMITTING");
    stands(h, "q", "COMMITTING");
}

static void a_result_in_the_guard_row_is_not_missed(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_TXN_STEP,
       "{'xid':'p','branch':'t','step':'pay','cancelUrl':'http://pay/x','keepResult':true,'signingKey':'" KEY
       "'}");
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'p','callerBranch':'row'}");
    assert_string_equal(due(h), "p/t:cancel");
    check_state(h, "ROLLING_BACK", "");
    assert_string_equal(sm_text(h, "branches.1.resultKind"), "");
}

/* A node of 0.6 computes this digest, which depends on the order of the writes. */
static void the_previous_release_writes_the_same(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_FEATURE_LEVEL, "{'level':29,'draw':258,'cluster':5,'wallUs':1,'incarnation':1}");
    begun(h, "p", "", BRANCH);
    assert_int_equal(delegate(h, "p", "row"), ASSENT_OK);
    assert_int_equal(conclude(h, "row", true), ASSENT_OK);
    assert_int_equal(sm_digest(h->sm), UINT64_C(0x75a84996681fb813));
}

int main(void)
{
#define TEST(name)      cmocka_unit_test_setup_teardown(name, set_up_delegated, sm_harness_teardown)
#define ANNOUNCED(name) cmocka_unit_test_setup_teardown(name, set_up_announced, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_callers_commit_commits_the_tree),
        TEST(neither_a_timeout_nor_a_late_request_ends_it),
        TEST(only_the_query_rolls_it_back),
        TEST(an_absent_row_proves_a_rollback_at_any_age),
        TEST(an_operator_corrects_the_url_of_the_query),
        TEST(after_a_restore_the_row_proves_a_commit),
        TEST(after_a_restore_its_absence_proves_nothing),
        TEST(an_operators_rollback_is_flagged),
        TEST(an_operators_commit_is_flagged),
        TEST(an_operators_stop_is_flagged),
        cmocka_unit_test_setup_teardown(the_previous_release_writes_the_same, sm_harness_setup,
                                        sm_harness_teardown),
        cmocka_unit_test_setup_teardown(other_transactions_cannot_delegate, sm_harness_setup,
                                        sm_harness_teardown),
        ANNOUNCED(a_conclusion_commits_without_a_delegation),
        ANNOUNCED(the_callers_rollback_needs_no_query),
        ANNOUNCED(the_caller_may_still_delegate),
        ANNOUNCED(a_step_stores_no_query_that_could_not_decide),
        ANNOUNCED(an_incomplete_announcement_is_refused),
        ANNOUNCED(a_later_step_may_bring_the_query),
        cmocka_unit_test(only_the_row_ends_it_whoever_wants_a_rollback),
        ANNOUNCED(a_commit_rolls_back_what_has_not_voted),
        ANNOUNCED(a_commit_is_flagged_if_a_step_has_failed),
        ANNOUNCED(a_commit_is_flagged_if_that_has_run_steps),
        ANNOUNCED(a_nested_rollback_needs_the_row_too),
        ANNOUNCED(a_suspended_transaction_keeps_its_conclusion),
        ANNOUNCED(the_previews_say_who_decides),
        ANNOUNCED(a_restore_leaves_it_to_the_row),
        ANNOUNCED(after_a_restore_a_conclusion_waits_for_what_is_in_doubt),
        ANNOUNCED(a_result_in_the_guard_row_is_not_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
