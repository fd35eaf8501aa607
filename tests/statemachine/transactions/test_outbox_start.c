/* A saga that an outbox row starts belongs to that row, and is in doubt if the row may have run before. */
#include <string.h>

#include "../archive/archive_case.h"
#include "common/codec/bytes.h"
#include "statemachine/outbox.h"

#define WHO   "'by':'ann','reason':'checked'"
#define STEPS "'steps':[" STEP ",{'branch':'paid','acknowledgeMs':1000}," STEP "]"
#define AGAIN ",'rowMayHaveRun':true"

static int submit_row(struct sm_harness *h, int64_t created_us, const char *more)
{
    return try_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t'," STEPS ",'ofRow':'pg','rowCreatedUs':%lld%s}",
                       (long long)created_us, more);
}

static void expect_repetition(struct sm_harness *h, const char *status, const char *outcome)
{
    assert_int_equal(submit_row(h, 1, AGAIN), ASSENT_OK);
    assert_false(sm_bool(h, "created"));
    assert_string_equal(sm_text(h, "status"), status);
    assert_string_equal(sm_text(h, "outcome"), outcome);
}

static void expect_only_first_row(struct sm_harness *h, const char *status, const char *outcome)
{
    expect_repetition(h, status, outcome);
    assert_int_equal(submit_row(h, 2, ""), ASSENT_EXISTS);
    assert_non_null(strstr(sm_detail(h), "earlier transaction"));
}

static void acknowledge_payment(struct sm_harness *h)
{
    run_command(h, COMMAND_BRANCH_ACKNOWLEDGE, "{'xid':'t','branch':'paid','outcome':'success'}");
    finish_calls(h);
}

static void restore_and_open(struct sm_harness *h)
{
    run_command(h, COMMAND_FEATURE_LEVEL, "{'level':%d,'draw':10,'cluster':8,'incarnation':2}", LEVEL_NEWEST);
    run_command(h, COMMAND_NAMESPACE_CONFIRM, "{'all':true}");
}

static void a_saga_knows_its_row_until_its_retention_ends(void **state)
{
    struct sm_harness *h = *state;
    enable_archive(h, 0);
    assert_int_equal(submit_row(h, 1, ""), ASSENT_OK);
    expect_only_first_row(h, "RUNNING", "");
    acknowledge_payment(h);
    expect_only_first_row(h, "COMMITTED", "");
    drain_queue(h);
    assert_string_equal(find_form(h, "t"), "shrunk");
    expect_only_first_row(h, "COMMITTED", "");
    sm_advance(h, 40 * DAY_MS);
    fire_timers(h);
    assert_string_equal(find_form(h, "t"), "gone");
    run_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t'," STEPS "}");
    assert_int_equal(submit_row(h, 1, ""), ASSENT_EXISTS); /* a client has begun this one */
}

static void a_saga_without_a_recorded_row_is_compared_by_content_and_time(void **state)
{
    struct sm_harness *h = *state;
    run_command(h, COMMAND_SAGA_SUBMIT, "{'xid':'t'," STEPS ",'ofRow':'pg'}");
    const int64_t begun_us = sm_int(h, "createdUs");
    restore_and_open(h);
    expect_repetition(h, "SUSPENDED", "IN_DOUBT");
    assert_int_equal(submit_row(h, begun_us + 1'000'000, ""), ASSENT_OK);
    assert_int_equal(submit_row(h, begun_us + 61'000'000, ""), ASSENT_EXISTS);
    assert_int_equal(submit_row(h, 1, ",'businessKey':'other'"), ASSENT_EXISTS);
}

static void the_row_of_a_saga_from_the_backup_is_accepted(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(submit_row(h, 1, ""), ASSENT_OK);
    restore_and_open(h);
    expect_only_first_row(h, "SUSPENDED", "IN_DOUBT");
}

static void a_row_that_may_have_run_waits_and_compensates_every_step(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(submit_row(h, 1, AGAIN), ASSENT_OK);
    assert_true(sm_bool(h, "created"));
    sm_advance(h, DAY_MS);
    fire_timers(h);
    assert_int_equal(sm_work_count_due(h->sm, h->now_us), 0);
    expect_only_first_row(h, "SUSPENDED", "IN_DOUBT");
    run_command(h, COMMAND_TXN_ACT, "{'xid':'t','act':'settle','decision':'continue'," WHO "}");
    finish_calls(h);
    sm_advance(h, 1000);
    fire_timers(h);
    run_command(h, COMMAND_TXN_RESUME, "{'xid':'t','move':'back'," WHO "}");
    finish_calls(h);
    expect_repetition(h, "ROLLED_BACK", "UNVERIFIED");
    assert_int_equal(sm_ask(h, QUERY_TXN, "{'xid':'t'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "branches.2.status"), "COMPENSATED");
}

static void an_acknowledgement_counts_while_it_is_in_doubt(void **state)
{
    struct sm_harness *h = *state;
    assert_int_equal(submit_row(h, 1, AGAIN), ASSENT_OK);
    acknowledge_payment(h);
    expect_repetition(h, "SUSPENDED", "IN_DOUBT");
    run_command(h, COMMAND_TXN_ACT, "{'xid':'t','act':'settle','decision':'continue'," WHO "}");
    finish_calls(h);
    expect_repetition(h, "COMMITTED", "UNVERIFIED");
}

static void only_a_recent_mark_of_this_cluster_clears_a_row(void **state)
{
    struct sm_harness *h = *state;
    struct sm_outbox outbox;
    char mark[SM_OUTBOX_MARK_BYTES + 1];
    run_command(h, COMMAND_SETTINGS_PUT, "{'retentionMs':%lld," WHO "}", DAY_MS);
    run_command(h, COMMAND_OUTBOX_REGISTER, "{'resource':'pg','identity':'i'}");
    assert_true(sm_outbox_load(h->sm, bytes_of(""), bytes_of("pg"), &outbox));
    const int64_t now_us = h->now_us + 10'000'000;
    sm_outbox_make_mark(h->sm, now_us, mark);
    assert_false(sm_outbox_may_have_run(h->sm, &outbox, mark, 9 * DAY_MS, now_us));
    assert_false(sm_outbox_may_have_run(h->sm, &outbox, mark, 0, now_us - 5'000'000));
    assert_true(sm_outbox_may_have_run(h->sm, &outbox, mark, 0, now_us + DAY_MS * 1000));
    assert_false(sm_outbox_may_have_run(h->sm, &outbox, outbox.owner, 9 * DAY_MS, now_us));

    const struct sm_outbox lost = outbox;
    restore_and_open(h);
    assert_true(sm_outbox_load(h->sm, bytes_of(""), bytes_of("pg"), &outbox));
    assert_true(sm_outbox_may_have_run(h->sm, &outbox, mark, 0, now_us));
    assert_true(sm_outbox_may_have_run(h->sm, &outbox, lost.owner, 0, now_us));
    assert_false(sm_outbox_may_have_run(h->sm, &outbox, outbox.owner, 0, now_us));
    assert_true(sm_outbox_may_have_run(h->sm, &outbox, outbox.owner, DAY_MS, now_us));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_archive, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_saga_knows_its_row_until_its_retention_ends),
        TEST(a_saga_without_a_recorded_row_is_compared_by_content_and_time),
        TEST(the_row_of_a_saga_from_the_backup_is_accepted),
        TEST(a_row_that_may_have_run_waits_and_compensates_every_step),
        TEST(an_acknowledgement_counts_while_it_is_in_doubt),
        TEST(only_a_recent_mark_of_this_cluster_clears_a_row),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
