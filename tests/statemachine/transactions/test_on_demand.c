/* Transactions that their first step or nested transaction begins. */
#include <stdio.h>
#include <string.h>

#include "common/codec/level.h"
#include "trees.h"

#define DRAWN_S  INT64_C(0x6b000000)
#define XID      "tx-6b000000000102030405060708090a0b"
#define CALLBACK "'step':'s','cancelUrl':'http://shop/s','signingKey':'0123456789abcdef0123456789abcdef'"
#define DAY_MS   (24ll * 3600 * 1000)

static void reach_level(struct sm_harness *h, uint32_t level, uint32_t incarnation)
{
    char args[128];
    snprintf(args, sizeof args, "{'level':%u,'draw':%u,'cluster':5,'wallUs':1,'incarnation':%u}", level,
             258 + incarnation, incarnation);
    ok(h, COMMAND_FEATURE_LEVEL, args);
}

static int set_up_clock(void **state)
{
    const int rv = sm_harness_setup(state);
    struct sm_harness *h = *state;
    h->walled = true;
    h->apart_us = DRAWN_S * 1000000 - h->now_us;
    return rv;
}

static int set_up(void **state)
{
    const int rv = set_up_clock(state);
    reach_level(*state, LEVEL_NEWEST, 1);
    return rv;
}

static void pass_time(struct sm_harness *h, int64_t ms)
{
    sm_advance(h, ms);
    ok(h, COMMAND_TICK, "{}");
}

static int register_step(struct sm_harness *h, const char *xid, const char *branch, const char *more)
{
    char args[512];
    snprintf(args, sizeof args, "{'xid':'%s','branch':'%s'," CALLBACK "%s}", xid, branch, more);
    return sm_run(h, COMMAND_TXN_STEP, args);
}

static int delegate(struct sm_harness *h, const char *incarnation)
{
    char args[256];
    snprintf(args, sizeof args,
             "{'xid':'" XID
             "','branch':'row','queryUrl':'http://shop/q','signingKey':'%032d','incarnation':'%s'}",
             0, incarnation);
    return sm_run(h, COMMAND_TXN_DELEGATE, args);
}

static void the_first_step_begins_it_with_its_fields(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(
        register_step(h, XID, "a",
                      ",'transactionTimeoutMs':5000,'businessKey':'order-7','application':'shop'"),
        ASSENT_OK);
    assert_int_equal(register_step(h, XID, "b", ",'transactionTimeoutMs':9000,'businessKey':'other'"),
                     ASSENT_OK);
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_BRANCH_EXISTS);
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'" XID "'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "mode"), "TCC");
    assert_string_equal(sm_text(h, "businessKey"), "order-7");
    assert_string_equal(sm_text(h, "owner"), "shop");
    pass_time(h, 5000);
    assert_string_equal(due(h), XID "/b:cancel");
    assert_int_equal(register_step(h, XID, "late", ""), ASSENT_TXN_DECIDED);
}

static void a_refused_step_begins_nothing(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(sm_run(h, COMMAND_TXN_STEP, "{'xid':'" XID "','branch':'a','step':'s'}"),
                     ASSENT_INVALID);
    assert_int_equal(register_step(h, XID, "a", ",'incarnation':'0000000000000001'"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(delegate(h, ""), ASSENT_TXN_NOT_FOUND);
    stands(h, XID, "");
    assert_int_equal(register_step(h, "tx-6b000000", "a", ""), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(register_step(h, "tx-6b000000000102030405060708090A0B", "a", ""), ASSENT_TXN_NOT_FOUND);
}

static void the_delegation_names_the_incarnation(void **state)
{
    struct sm_harness *h = *state;
    char incarnation[32];
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_OK);
    snprintf(incarnation, sizeof incarnation, "%s", sm_text(h, "incarnation"));
    assert_int_equal(delegate(h, "0000000000000001"), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(delegate(h, incarnation), ASSENT_OK);
    assert_non_null(strstr(sm_json(h), "\"hasConfirms\":false"));
    ok(h, COMMAND_TXN_CONCLUDE, "{'xid':'" XID "','branch':'row','committed':true}");
    stands(h, XID, "COMMITTED");
}

static void the_delegation_reports_a_confirm(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(register_step(h, XID, "a", ",'confirmUrl':'http://shop/s'"), ASSENT_OK);
    assert_int_equal(delegate(h, ""), ASSENT_OK);
    assert_non_null(strstr(sm_json(h), "\"hasConfirms\":true"));
}

static void a_nested_transaction_begins_its_parent(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(begin(h, XID, XID, ""), ASSENT_TXN_NOT_FOUND);
    begun(h, "q", XID, BRANCH);
    stands(h, XID, "ACTIVE");
    assert_int_equal(commit(h, "q"), ASSENT_OK);
    stands(h, "q", "PREPARING");
    pass_time(h, 60000);
    assert_string_equal(due(h), "q/b:cancel");
}

static void a_replay_after_the_retention_is_refused(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_OK);
    assert_int_equal(commit(h, XID), ASSENT_OK);
    pass_time(h, 7 * DAY_MS + 5000);
    stands(h, XID, "");
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(begin(h, "q", XID, ""), ASSENT_TXN_NOT_FOUND);
}

static void a_long_caller_may_still_begin(void **state)
{
    struct sm_harness *h = *state;
    sm_advance(h, 6 * DAY_MS);
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_OK);
}

static void an_xid_from_before_a_restore_is_refused(void **state)
{
    struct sm_harness *h = *state;
    pass_time(h, 5000);
    reach_level(h, LEVEL_NEWEST, 2);
    ok(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_TXN_NOT_FOUND);
    assert_int_equal(register_step(h, "tx-6b000009000102030405060708090a0b", "a", ""), ASSENT_OK);
}

static void a_wrong_clock_during_a_restore_counts_only_until_it_is_corrected(void **state)
{
    static const int64_t errors_s[] = {8 * 3600, -600};
    static const char *const young[] = {"tx-6b000009000102030405060708090a0b",
                                        "tx-6b00000e000102030405060708090a0b"};
    struct sm_harness *h = *state;
    for (uint32_t i = 0; i < 2; i++) {
        pass_time(h, 5000);
        h->apart_us += errors_s[i] * 1000000;
        reach_level(h, LEVEL_NEWEST, 2 + i);
        ok(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
        h->apart_us -= errors_s[i] * 1000000;
        assert_int_equal(register_step(h, XID, "a", ""), ASSENT_TXN_NOT_FOUND);
        assert_int_equal(register_step(h, young[i], "a", ""), ASSENT_OK);
    }
}

static int conclude(struct sm_harness *h, const char *xid)
{
    char args[128];
    snprintf(args, sizeof args, "{'xid':'%s','branch':'row','committed':true}", xid);
    return sm_run(h, COMMAND_TXN_CONCLUDE, args);
}

static void check_state(struct sm_harness *h, const char *status, const char *outcome)
{
    assert_string_equal(sm_text(h, "status"), status);
    assert_string_equal(sm_text(h, "outcome"), outcome);
}

static void the_end_of_a_lost_transaction_leaves_a_flagged_record(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(conclude(h, XID), ASSENT_TXN_NOT_FOUND);
    pass_time(h, 5000);
    reach_level(h, LEVEL_NEWEST, 2);
    for (int copy = 0; copy < 2; copy++) { /* while the namespace is closed */
        assert_int_equal(conclude(h, XID), ASSENT_OK);
        check_state(h, "COMMITTED", "UNVERIFIED");
    }
    assert_int_equal(sm_ask(h, QUERY_TXN_LIST, "{'outcome':'UNVERIFIED'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "transactions.0.xid"), XID);
    assert_non_null(strstr(sm_json(h), "a restore may have lost its steps"));
    assert_int_equal(conclude(h, "tx-6c000000000102030405060708090a0b"), ASSENT_TXN_NOT_FOUND);

    ok(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    assert_int_equal(rollback(h, "tx-6b000001000102030405060708090a0b"), ASSENT_TXN_NOT_FOUND);
    ok(h, COMMAND_TXN_ROLLBACK, "{'xid':'tx-6b000001000102030405060708090a0b','callerBranch':'row'}");
    check_state(h, "ROLLED_BACK", "UNVERIFIED");
    assert_int_equal(
        sm_run(h, COMMAND_TXN_ROLLBACK, "{'xid':'tx-6b000009000102030405060708090a0b','callerBranch':'row'}"),
        ASSENT_TXN_NOT_FOUND);
}

static int claim(struct sm_harness *h, const char *xid, const char *id)
{
    char args[128];
    snprintf(args, sizeof args, "{'xid':'%s','branch':'%s'}", xid, id);
    return sm_run(h, COMMAND_TXN_STEP, args);
}

static void only_one_copy_of_a_request_has_steps(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(register_step(h, XID, "next", ",'claims':'gate.1,next.2'"), ASSENT_OK);
    sm_reincarnate(h);
    assert_int_equal(claim(h, XID, "gate"), ASSENT_BRANCH_EXISTS);
    assert_int_equal(register_step(h, XID, "gate", ",'claims':'gate.3'"), ASSENT_BRANCH_EXISTS);
    assert_int_equal(register_step(h, XID, "other", ",'claims':'gate.3,other.4'"), ASSENT_BRANCH_EXISTS);
    assert_int_equal(register_step(h, XID, "other", ",'claims':'gate.1,other.5'"), ASSENT_OK);
    assert_int_equal(register_step(h, XID, "gate", ",'claims':'gate.1'"), ASSENT_OK);
    assert_int_equal(register_step(h, XID, "last", ",'claims':'gate.1,last.6'"), ASSENT_OK);
    assert_int_equal(sm_uint(h, "branchCount"), 4);
    assert_int_equal(claim(h, XID, "idle"), ASSENT_OK);
    assert_int_equal(register_step(h, XID, "late", ",'claims':'idle.7,late.8'"), ASSENT_BRANCH_EXISTS);
    assert_int_equal(conclude(h, XID), ASSENT_CONFLICT); /* it has steps, and no query */
}

static void malformed_claims_begin_nothing(void **state)
{
    static const char *const texts[] = {"a", "a.", ".1", "a.1,", ",a.1", "a.1,,b.2"};
    struct sm_harness *h = *state;
    char more[256];
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        snprintf(more, sizeof more, ",'claims':'%s'", texts[i]);
        assert_int_equal(register_step(h, XID, "a", more), ASSENT_INVALID);
    }
    char *end = stpcpy(more, ",'claims':'a.1");
    for (int i = 0; i < 32; i++)
        end = stpcpy(end, ",a.1");
    (void)stpcpy(end, "'");
    assert_int_equal(register_step(h, XID, "a", more), ASSENT_INVALID);
    stands(h, XID, "");
}

static void claims_alone_need_no_query(void **state)
{
    struct sm_harness *h = *state;
    const char *const late = "tx-6b000000ffffffffffffffffffffffff";
    assert_int_equal(claim(h, XID, "a"), ASSENT_OK);
    assert_int_equal(claim(h, late, "a"), ASSENT_OK);
    assert_int_equal(conclude(h, XID), ASSENT_OK);
    check_state(h, "COMMITTED", "");
    pass_time(h, 60000);
    assert_int_equal(conclude(h, late), ASSENT_OK);
    check_state(h, "ROLLED_BACK", "");
}

static void the_quota_counts_it(void **state)
{
    struct sm_harness *h = *state;
    ok(h, COMMAND_QUOTA_PUT, "{'openTransactions':1}");
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_OK);
    assert_int_equal(register_step(h, XID, "b", ""), ASSENT_OK);
    assert_int_equal(register_step(h, "tx-6b000000ffffffffffffffffffffffff", "a", ""), ASSENT_QUOTA_EXCEEDED);
}

static void an_old_log_begins_nothing(void **state)
{
    struct sm_harness *h = *state;
    reach_level(h, LEVEL_RELEASE_0_6 - 1, 1);
    assert_int_equal(register_step(h, XID, "a", ""), ASSENT_TXN_NOT_FOUND);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, sm_harness_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_first_step_begins_it_with_its_fields),
        TEST(a_refused_step_begins_nothing),
        TEST(the_delegation_names_the_incarnation),
        TEST(the_delegation_reports_a_confirm),
        TEST(a_nested_transaction_begins_its_parent),
        TEST(a_replay_after_the_retention_is_refused),
        TEST(a_long_caller_may_still_begin),
        TEST(an_xid_from_before_a_restore_is_refused),
        TEST(a_wrong_clock_during_a_restore_counts_only_until_it_is_corrected),
        TEST(the_end_of_a_lost_transaction_leaves_a_flagged_record),
        TEST(only_one_copy_of_a_request_has_steps),
        TEST(malformed_claims_begin_nothing),
        TEST(claims_alone_need_no_query),
        TEST(the_quota_counts_it),
        cmocka_unit_test_setup_teardown(an_old_log_begins_nothing, set_up_clock, sm_harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
