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

static void an_old_row_may_have_been_pruned(void **state)
{
    struct sm_harness *h = *state;
    sm_advance(h, 2 * DAY_MS);
    report(h, "p", "00", QUERY, FAILURE);
    check_state(h, "ROLLING_BACK", "UNVERIFIED");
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

int main(void)
{
#define TEST(name)      cmocka_unit_test_setup_teardown(name, set_up_delegated, sm_harness_teardown)
#define ANNOUNCED(name) cmocka_unit_test_setup_teardown(name, set_up_announced, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_callers_commit_commits_the_tree),
        TEST(neither_a_timeout_nor_a_late_request_ends_it),
        TEST(only_the_query_rolls_it_back),
        TEST(an_old_row_may_have_been_pruned),
        TEST(after_a_restore_the_row_proves_a_commit),
        TEST(after_a_restore_its_absence_proves_nothing),
        TEST(an_operators_rollback_is_flagged),
        TEST(an_operators_commit_is_flagged),
        TEST(an_operators_stop_is_flagged),
        cmocka_unit_test_setup_teardown(other_transactions_cannot_delegate, sm_harness_setup,
                                        sm_harness_teardown),
        ANNOUNCED(a_conclusion_commits_without_a_delegation),
        ANNOUNCED(the_callers_rollback_needs_no_query),
        ANNOUNCED(the_caller_may_still_delegate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
