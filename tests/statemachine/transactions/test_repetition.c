/* A repetition has the same row or content, and not merely the same name. */
#include <stdio.h>
#include <string.h>

#include "../archive/archive_case.h"

#define PROCESS "'url':'http://s/p','signingKey':'0123456789abcdef0123456789abcdef'"

static int start(struct sm_harness *h, const char *more)
{
    return try_command(h, COMMAND_PROCESS_START, "{'xid':'t','name':'trip'," PROCESS "%s}", more);
}

static void a_start_is_compared_with_the_first(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(start(h, ",'input':[7],'ofRow':'pg','rowCreatedUs':1"), ASSENT_OK);
    assert_int_equal(start(h, ",'input':[7],'context':null,'version':2"), ASSENT_OK);
    assert_int_equal(start(h, ",'input':[7],'ofRow':'pg','rowCreatedUs':2"), ASSENT_OK);
    assert_false(sm_bool(h, "created"));
    assert_int_equal(start(h, ",'input':[8]"), ASSENT_EXISTS);
    assert_int_equal(start(h, ",'input':[8],'ofRow':'pg','rowCreatedUs':1"), ASSENT_EXISTS);
    assert_int_equal(start(h, ",'input':[7],'context':'tenant'"), ASSENT_EXISTS);
    run_command(h, COMMAND_PROCESS_CANCEL, "{'xid':'t'}");
    assert_int_equal(start(h, ",'input':[7],'ofRow':'pg','rowCreatedUs':1"), ASSENT_OK);
    assert_int_equal(start(h, ",'input':[7],'ofRow':'pg','rowCreatedUs':2"), ASSENT_EXISTS);
    assert_int_equal(start(h, ",'input':[7]"), ASSENT_EXISTS);
    assert_non_null(strstr(sm_detail(h), "earlier transaction, which is ROLLED_BACK"));
}

static void a_process_of_the_last_release_refuses_only_rows(void **state)
{
    struct sm_harness *h = *state;
    run_command(h, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':9,'cluster':8}", LEVEL_EXACT_REPETITIONS - 1);
    assert_int_equal(start(h, ",'input':[7]"), ASSENT_OK);
    run_command(h, COMMAND_PROCESS_CANCEL, "{'xid':'t'}");
    assert_int_equal(start(h, ",'input':[8],'ofRow':'pg','rowCreatedUs':1"), ASSENT_OK);
    run_command(h, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':9,'cluster':8}", LEVEL_NEWEST);
    assert_int_equal(start(h, ",'input':[8]"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    assert_int_equal(start(h, ",'input':[7],'ofRow':'pg','rowCreatedUs':2"), ASSENT_EXISTS);
}

static void a_saga_is_not_repeated_after_its_rollback(void **state)
{
    struct sm_harness *h = *state;
    for (int copy = 0; copy < 2; copy++)
        run_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[" STEP "]}");
    run_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    assert_int_equal(try_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[" STEP "]}"), ASSENT_EXISTS);
}

static int send_row(struct sm_harness *h, int created_us)
{
    return try_command(h, COMMAND_MESSAGE_SUBMIT,
                       "{'xid':'t','delayMs':9000,'steps':[{'actionUrl':'http://p/a'}],'ofRow':'pg',"
                       "'rowCreatedUs':%d}",
                       created_us);
}

static void only_its_own_row_repeats_a_cancelled_message(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(send_row(h, 1), ASSENT_OK);
    assert_int_equal(send_row(h, 2), ASSENT_OK);
    run_command(h, COMMAND_MESSAGE_CANCEL, "{'xid':'t'}");
    assert_int_equal(send_row(h, 1), ASSENT_OK);
    assert_int_equal(send_row(h, 2), ASSENT_EXISTS);
}

static int pay(struct sm_harness *h, const char *more)
{
    return try_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'paid','outcome':'success'%s}",
                       more);
}

static void expect_only_first_payment(struct sm_harness *h)
{
    assert_int_equal(pay(h, ",'result':'p-1'"), ASSENT_OK);
    assert_int_equal(pay(h, ",'result':'p-2'"), ASSENT_CONFLICT);
    assert_int_equal(pay(h, ",'result':'p-1'"), ASSENT_OK);
    assert_int_equal(pay(h, ""), ASSENT_OK);
}

static void submit_wait(struct sm_harness *h, const char *more)
{
    run_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[{'branch':'paid','acknowledgeMs':9000%s}]}",
                more);
}

static void a_second_payment_is_refused_even_after_shrinking(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    submit_wait(h, ",'compensateUrl':'http://p/refund'");
    expect_only_first_payment(h);
    drain_queue(h);
    assert_string_equal(find_form(h, "t"), "shrunk");
    expect_only_first_payment(h);
}

static void a_second_payment_is_refused_after_a_rollback(void **state)
{
    struct sm_harness *h = *state;
    submit_wait(h, ",'compensateUrl':'http://p/refund'");
    run_command(h, COMMAND_TXN_ROLLBACK, "{'xid':'t'}");
    expect_only_first_payment(h);
}

static void a_result_that_is_not_kept_is_compared_too(void **state)
{
    submit_wait(*state, "");
    expect_only_first_payment(*state);
}

static void submit_row(struct sm_harness *h, int created_us, char incarnation[32])
{
    run_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t','steps':[" STEP "],'ofRow':'pg','rowCreatedUs':%d}",
                created_us);
    assert_true(sm_bool(h, "created"));
    snprintf(incarnation, 32, "%s", sm_text(h, "incarnation"));
    finish_calls(h);
    sm_advance(h, 40 * DAY_MS);
    fire_timers(h);
}

static void the_incarnation_of_a_saga_follows_from_its_row(void **state)
{
    char first[32], again[32], second[32];
    submit_row(*state, 1, first);
    submit_row(*state, 1, again);
    submit_row(*state, 2, second);
    assert_int_equal(strlen(first), 16);
    assert_string_equal(first, again);
    assert_string_not_equal(first, second);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_archive, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_start_is_compared_with_the_first),
        cmocka_unit_test_setup_teardown(a_process_of_the_last_release_refuses_only_rows, sm_harness_setup,
                                        sm_harness_teardown),
        TEST(a_saga_is_not_repeated_after_its_rollback),
        TEST(only_its_own_row_repeats_a_cancelled_message),
        TEST(a_second_payment_is_refused_even_after_shrinking),
        TEST(a_second_payment_is_refused_after_a_rollback),
        TEST(a_result_that_is_not_kept_is_compared_too),
        TEST(the_incarnation_of_a_saga_follows_from_its_row),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
