/* A restored cluster starts closed, and flags what was unfinished.  tests/sim/restores.c covers the modes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "sm_harness.h"
#include "statemachine/archived_ends.h"
#include "statemachine/lookup.h"
#include "statemachine/move.h"
#include "statemachine/restore_state.h"

#define WHO    "'by':'ann','reason':'checked'"
#define BRANCH "'branches':[{'branch':'b','confirmUrl':'http://p/c','cancelUrl':'http://p/x'}]"
#define DRAW   0xabc120

static constexpr int64_t MINUTE_US = 60000000;
static constexpr int64_t HOUR_US = 60 * MINUTE_US;
static constexpr int64_t DAY_US = 24 * HOUR_US;

__attribute__((format(printf, 3, 4))) static void run(struct sm_harness *h, uint32_t type, const char *format,
                                                      ...)
{
    char args[400];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(args, sizeof args, format, arguments);
    va_end(arguments);
    if (sm_run(h, type, args) != ASSENT_OK)
        fail_msg("%s: %s", args, sm_detail(h));
}

/* The cluster id stays, as in a recovery. */
static void begin_incarnation(struct sm_harness *h, int incarnation)
{
    run(h, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':%d,'cluster':8,'incarnation':%d}", LEVEL_NEWEST,
        DRAW + incarnation, incarnation);
}

static void restore_and_open(struct sm_harness *h, int incarnation)
{
    begin_incarnation(h, incarnation);
    run(h, COMMAND_CLOCKS_ADVANCE, "{'margin':1000}");
    run(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
}

static int set_up(void **state)
{
    const int status = sm_harness_setup(state);
    begin_incarnation(*state, 1);
    return status;
}

static void expect_state(struct sm_harness *h, const char *xid, const char *status, const char *outcome)
{
    char args[100];
    (void)snprintf(args, sizeof args, "{'xid':'%s'}", xid);
    assert_int_equal(sm_ask(h, QUERY_TXN, args), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), status);
    assert_string_equal(sm_text(h, "outcome"), outcome);
}

static void report(struct sm_harness *h, const char *xid, enum sm_op op, int attempt, enum sm_outcome outcome)
{
    run(h, COMMAND_BRANCH_REPORT,
        "{'xid':'%s','branch':'b','op':%d,'attempt':%d,'success':false,'outcome':%d}", xid, op, attempt,
        outcome);
}

static void nothing_is_issued_or_called_until_it_is_opened(void **state)
{
    struct sm_harness *h = *state;
    assert_false(sm_is_closed(h->sm));
    begin_incarnation(h, 2);
    assert_int_equal(sm_run(h, COMMAND_TXN_BEGIN, "{}"), ASSENT_NAMESPACE_CLOSED);
    assert_true(sm_withholds_call(h->sm, bytes_of(""), false));
    run(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
    assert_false(sm_withholds_call(h->sm, bytes_of(""), false));
    assert_true(sm_is_closed(h->sm));
    assert_int_equal(sm_run(h, COMMAND_SEQUENCE_NEXT, "{'name':'s'}"), ASSENT_CONFLICT);
    assert_int_equal(sm_run(h, COMMAND_VERSION_INCREMENT, "{'object':'o','node':'n'}"), ASSENT_CONFLICT);
    run(h, COMMAND_CLOCKS_ADVANCE, "{}");
    assert_false(sm_is_closed(h->sm));
}

static void the_margin_covers_counters_that_the_backup_lacks(void **state)
{
    struct sm_harness *h = *state;
    run(h, COMMAND_VERSION_INCREMENT, "{'object':'known','node':'n'}");
    restore_and_open(h, 2);
    run(h, COMMAND_SEQUENCE_NEXT, "{'name':'s'}");
    assert_int_equal(sm_uint(h, "first"), 1001);
    run(h, COMMAND_LAMPORT_TICK, "{'clock':'c'}");
    assert_int_equal(sm_uint(h, "value"), 1001);
    run(h, COMMAND_VECTOR_TICK, "{'clock':'v','node':'n'}");
    assert_int_equal(sm_uint(h, "vector.n"), 1001);
    run(h, COMMAND_VERSION_MERGE, "{'object':'known','node':'n','version':{'n':2}}");
    assert_string_equal(sm_text(h, "order"), "NEWER");
    for (uint64_t i = 0; i < 2; i++) {
        run(h, COMMAND_VERSION_INCREMENT, "{'object':'known','node':'n'}");
        assert_int_equal(sm_uint(h, "version.n"), 1003 + i);
        assert_false(sm_bool(h, "conflict"));
    }
    restore_and_open(h, 3);
    run(h, COMMAND_SEQUENCE_NEXT, "{'name':'other'}");
    assert_int_equal(sm_uint(h, "first"), 2001);
}

static void an_unknown_xid_must_prove_that_it_is_younger(void **state)
{
    static const char *const rows[][2] = {{"xa-00000000000000000000000000abc122", "ROLLBACK"},
                                          {"xa-00000000000000000000000000abc121", "OPERATOR"},
                                          {"order-17", "OPERATOR"}};
    struct sm_harness *h = *state;
    restore_and_open(h, 2);
    run(h, COMMAND_SETTINGS_PUT, "{'presumeAbort':true," WHO "}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        run(h, COMMAND_TXN_RESOLVE, "{'xid':'%s'}", rows[i][0]);
        assert_string_equal(sm_text(h, "decision"), rows[i][1]);
    }
}

static void an_accepted_step_is_called_again_and_a_commit_is_not_compensated(void **state)
{
    struct sm_harness *h = *state;
    run(h, COMMAND_SAGA_SUBMIT,
        "{'xid':'s','onFailure':'compensate','steps':[{'branch':'b','actionUrl':'http://p/a',"
        "'compensateUrl':'http://p/c','acknowledgeMs':5000}]}");
    report(h, "s", SM_OP_ACTION, 0, SM_OUTCOME_ONGOING);
    restore_and_open(h, 2);
    run(h, COMMAND_TXN_ACT, "{'xid':'s','act':'settle','decision':'commit'," WHO "}");
    report(h, "s", SM_OP_ACTION, 1, SM_OUTCOME_ONGOING);
    sm_reincarnate(h);
    sm_advance(h, 6000);
    run(h, COMMAND_TICK, "{}");
    expect_state(h, "s", "SUSPENDED", "");
    run(h, COMMAND_TXN_ACT, "{'xid':'s','act':'resume'," WHO "}");
    report(h, "s", SM_OP_ACTION, 2, SM_OUTCOME_SUCCESS);
    expect_state(h, "s", "COMMITTED", "UNVERIFIED");
}

static void only_the_same_end_in_the_archive_spares_the_review(void **state)
{
    static const char *const xids[] = {"same", "other", "absent", "stale"};
    static struct sm_restored_page page;
    struct sm_harness *h = *state;
    for (size_t i = 0; i < sizeof xids / sizeof xids[0]; i++) {
        run(h, COMMAND_TXN_BEGIN, "{'xid':'%s'," BRANCH "}", xids[i]);
        run(h, COMMAND_TXN_COMMIT, "{'xid':'%s'}", xids[i]);
    }
    restore_and_open(h, 2);
    run(h, COMMAND_TXN_ARCHIVED_ENDS, "{'committed':['stale']}");
    restore_and_open(h, 3);
    run(h, COMMAND_TXN_BEGIN, "{'xid':'new'}");
    assert_false(sm_list_restored(h->sm, &page));
    assert_int_equal(page.count, 4);
    run(h, COMMAND_TXN_ARCHIVED_ENDS, "{'committed':['same','unknown'],'rolledBack':['other']}");
    for (size_t i = 0; i < sizeof xids / sizeof xids[0]; i++) {
        report(h, xids[i], SM_OP_CONFIRM, 0, SM_OUTCOME_SUCCESS);
        expect_state(h, xids[i], "COMMITTED", i == 0 ? "" : "UNVERIFIED");
    }
    run(h, COMMAND_TXN_COMMIT, "{'xid':'new'}");
    expect_state(h, "new", "COMMITTED", "");
    run(h, COMMAND_TXN_ACT_MANY, "{'act':'settle','decision':'reviewed','errorText':'restore'," WHO "}");
    assert_int_equal(sm_uint(h, "acted"), 3);
    expect_state(h, "other", "COMMITTED", "");
}

static void register_database(struct sm_harness *h)
{
    run(h, COMMAND_RESOURCE_PUT,
        "{'resource':'pg','kind':'postgresql','address':'h:1','database':'d','user':'u'}");
}

static void the_tag_comes_from_the_identity(void **state)
{
    struct sm_harness *h = *state;
    restore_and_open(h, 2);
    register_database(h);
    assert_int_equal(sm_resources_tag(h->sm), DRAW + 1);
}

static void the_tag_of_an_earlier_release_stays(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 1; i <= 2; i++)
        run(h, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':%d,'cluster':8,'incarnation':%d}",
            LEVEL_RELEASE_0_6, DRAW + i, i);
    register_database(h);
    restore_and_open(h, 3);
    register_database(h);
    assert_int_equal(sm_resources_tag(h->sm), DRAW + 2);
}

/* The token of a command that comes `pause_us` after the last one. */
static int64_t take_token(struct sm_harness *h, int64_t pause_us)
{
    h->now_us += pause_us;
    run(h, COMMAND_TICK, "{}");
    return (int64_t)sm_event_end(h->sm);
}

static void tokens_grow_through_a_restore_with_a_wrong_clock(void **state)
{
    static const int64_t errors_us[] = {-10 * MINUTE_US, -12 * HOUR_US, 8 * HOUR_US, 0};
    struct sm_harness *h = *state;
    h->walled = true;
    for (int i = 0; i < 4; i++) {
        const int64_t lost_token = take_token(h, 0) + DAY_US; /* a day after the backup */
        h->apart_us += DAY_US + errors_us[i];
        restore_and_open(h, 2 + i);
        const int64_t first = take_token(h, 0);
        assert_true(first > lost_token);
        h->apart_us -= errors_us[i];
        assert_true(take_token(h, 0) > first);
        const int64_t later = take_token(h, 3 * DAY_US);
        assert_true(later > first);
        assert_int_equal(later, sm_wall_us(h->sm));
    }
}

static void tokens_follow_a_clock_that_was_years_behind(void **state)
{
    struct sm_harness *h = *state;
    h->walled = true;
    restore_and_open(h, 2);
    h->apart_us = 1000 * DAY_US;
    const int64_t corrected = take_token(h, 0);
    assert_int_equal(corrected, sm_wall_us(h->sm));
    run(h, COMMAND_SETTINGS_PUT, "{'presumeAbort':true," WHO "}");
    h->apart_us += 1000 * DAY_US;
    assert_true(take_token(h, 0) < corrected + MINUTE_US);
}

static void the_margin_covers_the_time_that_a_slow_clock_has_hidden(void **state)
{
    struct sm_harness *h = *state;
    h->walled = true;
    begin_incarnation(h, 2);
    h->apart_us = 10 * MINUTE_US;
    run(h, COMMAND_CLOCKS_ADVANCE, "{}");
    assert_true(sm_uint(h, "margin") > UINT64_C(600) * 10000);
}

static void a_fast_clock_hides_no_later_audit_row(void **state)
{
    static struct sm_lookup lookup;
    struct sm_harness *h = *state;
    struct codec_writer query;
    h->walled = true;
    h->apart_us = 9 * HOUR_US;
    restore_and_open(h, 2);
    h->apart_us = HOUR_US;
    run(h, COMMAND_TICK, "{}");
    codec_writer_init(&query);
    (void)sm_query_with_lookup(h->sm, sm_encode(&query, true, QUERY_AUDIT, &h->session, "{}"), ROLE_ADMIN,
                               &lookup);
    codec_writer_close(&query);
    assert_int_equal(lookup.losses, 1);
    assert_in_range(lookup.lost[0].to_us, sm_wall_us(h->sm) - MINUTE_US, sm_wall_us(h->sm));
}

static void report_archived_outcome(struct sm_harness *h, const char *xid, int64_t place)
{
    run(h, COMMAND_TXN_ARCHIVED_ENDS,
        "{'outcomes':[{'xid':'%s','place':%lld,'heuristic':true,'error':'lost'}]}", xid, (long long)place);
}

static void the_outcomes_of_the_archive_count(void **state)
{
    static const char *const xids[] = {"ended", "decided", "in-doubt", "reused"};
    struct sm_harness *h = *state;
    int64_t places[4];
    for (int i = 0; i < 4; i++) {
        run(h, COMMAND_TXN_BEGIN, "{'xid':'%s'," BRANCH "}", xids[i]);
        places[i] = sm_int(h, "createdUs") + (i == 3);
        if (i != 2)
            run(h, COMMAND_TXN_COMMIT, "{'xid':'%s'}", xids[i]);
    }
    report(h, "ended", SM_OP_CONFIRM, 0, SM_OUTCOME_SUCCESS);
    report(h, "reused", SM_OP_CONFIRM, 0, SM_OUTCOME_SUCCESS);
    restore_and_open(h, 2);
    for (int i = 0; i < 4; i++)
        report_archived_outcome(h, xids[i], places[i]);
    report_archived_outcome(h, "unknown", 1);
    expect_state(h, "reused", "COMMITTED", "");
    expect_state(h, "in-doubt", "SUSPENDED", "IN_DOUBT");
    run(h, COMMAND_TXN_ACT, "{'xid':'in-doubt','act':'settle','decision':'commit'," WHO "}");
    for (int i = 0; i < 3; i++) {
        if (i > 0)
            report(h, xids[i], SM_OP_CONFIRM, 0, SM_OUTCOME_SUCCESS);
        expect_state(h, xids[i], "COMMITTED", "HEURISTIC");
        assert_string_equal(sm_text(h, "lastError"), "lost");
    }
}

static void an_acknowledgement_voids_the_proof_of_the_archive(void **state)
{
    static const char *const xids[] = {"silent", "before-reading", "in-doubt", "rolling-back"};
    static const char acknowledgement[] = "{'xid':'%s','branch':'b','outcome':'success'}";
    struct sm_harness *h = *state;
    for (int i = 0; i < 4; i++) {
        run(h, COMMAND_SAGA_SUBMIT,
            "{'xid':'%s','steps':[{'branch':'b','actionUrl':'http://p/a','compensateUrl':'http://p/c',"
            "'acknowledgeMs':5000},{'actionUrl':'http://p/a'}]}",
            xids[i]);
        report(h, xids[i], SM_OP_ACTION, 0, SM_OUTCOME_ONGOING);
    }
    restore_and_open(h, 2);
    run(h, COMMAND_BRANCH_ACKNOWLEDGE, acknowledgement, "before-reading");
    run(h, COMMAND_TXN_ARCHIVED_ENDS, "{'rolledBack':['silent','before-reading','in-doubt','rolling-back']}");
    run(h, COMMAND_BRANCH_ACKNOWLEDGE, acknowledgement, "in-doubt");
    run(h, COMMAND_TXN_ACT_MANY, "{'act':'settle','decision':'rollback','mode':'SAGA'," WHO "}");
    (void)sm_run(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'rolling-back','branch':'b','outcome':'success'}");
    for (int i = 0; i < 4; i++) {
        report(h, xids[i], SM_OP_COMPENSATE, 0, SM_OUTCOME_SUCCESS);
        expect_state(h, xids[i], "ROLLED_BACK", i == 0 ? "" : "UNVERIFIED");
    }
}

static void a_wait_that_an_earlier_release_has_left_behind_is_dropped(void **state)
{
    struct sm_harness *h = *state;
    static const char incarnation[] = "{'level':%d,'draw':%d,'cluster':8,'incarnation':%d}";
    run(h, COMMAND_FEATURE_LEVEL, incarnation, LEVEL_RELEASE_0_6, DRAW + 1, 1);
    run(h, COMMAND_SAGA_SUBMIT, "{'xid':'s','steps':[{'acknowledgeMs':5000},{'actionUrl':'http://p/a'}]}");
    run(h, COMMAND_FEATURE_LEVEL, incarnation, LEVEL_RELEASE_0_6, DRAW + 2, 2);
    run(h, COMMAND_TXN_ACT, "{'xid':'s','act':'settle','decision':'continue'," WHO "}");
    run(h, COMMAND_TXN_ACT, "{'xid':'s','act':'back'," WHO "}");
    run(h, COMMAND_FEATURE_LEVEL, incarnation, LEVEL_NEWEST, DRAW + 2, 2);
    const int64_t due_us = sm_next_due_us(h->sm);
    sm_advance(h, 6000);
    assert_true(due_us < h->now_us);
    run(h, COMMAND_TICK, "{}");
    expect_state(h, "s", "ROLLED_BACK", "UNVERIFIED");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(nothing_is_issued_or_called_until_it_is_opened),
        TEST(the_margin_covers_counters_that_the_backup_lacks),
        TEST(an_unknown_xid_must_prove_that_it_is_younger),
        TEST(an_accepted_step_is_called_again_and_a_commit_is_not_compensated),
        TEST(only_the_same_end_in_the_archive_spares_the_review),
        TEST(the_tag_comes_from_the_identity),
        cmocka_unit_test_setup_teardown(the_tag_of_an_earlier_release_stays, sm_harness_setup,
                                        sm_harness_teardown),
        TEST(tokens_grow_through_a_restore_with_a_wrong_clock),
        TEST(tokens_follow_a_clock_that_was_years_behind),
        TEST(the_margin_covers_the_time_that_a_slow_clock_has_hidden),
        TEST(a_fast_clock_hides_no_later_audit_row),
        TEST(the_outcomes_of_the_archive_count),
        TEST(an_acknowledgement_voids_the_proof_of_the_archive),
        cmocka_unit_test_setup_teardown(a_wait_that_an_earlier_release_has_left_behind_is_dropped,
                                        sm_harness_setup, sm_harness_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
