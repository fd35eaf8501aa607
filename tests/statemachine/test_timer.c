/* Timers: what must be on time goes before what can wait, and how much of either one command bears. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "sm_harness.h"
#include "statemachine/shared/timer.h"

#define FINISHED     1000
#define RETENTION_MS 60000

static void must(struct sm_harness *h, uint32_t type, const char *args)
{
    if (sm_run(h, type, args) != ASSENT_OK)
        fail_msg("%s: %s", args, sm_detail(h));
}

static void raise_level(struct sm_harness *h)
{
    must(h, COMMAND_FEATURE_LEVEL, "{'level':3}");
}

static uint64_t fired_before; /* when all were finished */

static uint64_t fired(struct sm_harness *h)
{
    struct sm_metrics m;
    sm_metrics(h->sm, &m);
    return m.timers_fired - fired_before;
}

/* Transactions that are over, and kept for a minute. */
static void finish_many(struct sm_harness *h)
{
    char args[64];
    must(h, COMMAND_SETTINGS_PUT, "{'by':'ann','reason':'r','retentionMs':60000}");
    h->step_us = 1;
    for (int i = 0; i < FINISHED; i++) {
        snprintf(args, sizeof args, "{'xid':'t%d','timeoutMs':0}", i);
        must(h, COMMAND_TXN_BEGIN, args);
        snprintf(args, sizeof args, "{'xid':'t%d'}", i);
        must(h, COMMAND_TXN_COMMIT, args);
    }
    fired_before = 0;
    fired_before = fired(h);
}

static bool is_there(struct sm_harness *h, int i)
{
    char args[32];
    snprintf(args, sizeof args, "{'xid':'t%d'}", i);
    return sm_ask(h, QUERY_TXN_STATUS, args) == ASSENT_OK;
}

/* The nodes were down for longer than all of it. */
static void a_time_limit_does_not_wait_for_removals(void **state)
{
    struct sm_harness *h = *state;
    raise_level(h);
    finish_many(h);
    must(h, COMMAND_TXN_BEGIN, "{'xid':'limited','timeoutMs':70000}");
    sm_advance(h, 2 * RETENTION_MS);
    must(h, COMMAND_LAMPORT_TICK, "{}");
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'limited'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    assert_int_equal(fired(h), 1 + REMOVALS_PER_COMMAND);
    assert_false(is_there(h, 0)); /* the oldest go first */
    assert_true(is_there(h, REMOVALS_PER_COMMAND));
}

static void removals_take_a_share_of_each_command(void **state)
{
    struct sm_harness *h = *state;
    raise_level(h);
    finish_many(h);
    sm_advance(h, 2 * RETENTION_MS);
    uint64_t left = FINISHED;
    must(h, COMMAND_TICK, "{}");
    assert_int_equal(fired(h), REMOVALS_PER_TICK);
    for (left -= REMOVALS_PER_TICK; left > 500; left -= REMOVALS_PER_COMMAND)
        must(h, COMMAND_LAMPORT_TICK, "{}");
    assert_int_equal(fired(h), FINISHED - left);
    for (int i = 0; i < FINISHED && sm_next_due_us(h->sm) <= sm_time_us(h->sm); i++)
        must(h, COMMAND_TICK, "{}");
    assert_int_equal(fired(h), FINISHED);
    assert_false(is_there(h, FINISHED - 1));
}

/* Timers of the time before do not hold up time limits for long, and are not forgotten. */
static void removals_from_below_the_level_wait_too(void **state)
{
    struct sm_harness *h = *state;
    finish_many(h);
    must(h, COMMAND_TXN_BEGIN, "{'xid':'limited','timeoutMs':70000}");
    raise_level(h);
    sm_advance(h, 2 * RETENTION_MS);
    for (int i = 0; i <= FINISHED / TIMERS_PER_TICK; i++)
        must(h, COMMAND_TICK, "{}");
    assert_int_equal(sm_ask(h, QUERY_TXN_STATUS, "{'xid':'limited'}"), ASSENT_OK);
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
    assert_true(is_there(h, FINISHED / 2));
    sm_reincarnate(h);
    for (int i = 0; i < FINISHED && sm_next_due_us(h->sm) <= sm_time_us(h->sm); i++)
        must(h, COMMAND_TICK, "{}");
    for (int i = 0; i < FINISHED; i++)
        assert_false(is_there(h, i));
}

/* Replicas of the version before fire all kinds in the order of their times. */
static void below_the_level_nothing_is_different(void **state)
{
    struct sm_harness *h = *state;
    must(h, COMMAND_FEATURE_LEVEL, "{'level':2}");
    finish_many(h);
    must(h, COMMAND_TXN_BEGIN, "{'xid':'limited','timeoutMs':70000}");
    sm_advance(h, 2 * RETENTION_MS);
    must(h, COMMAND_LAMPORT_TICK, "{}");
    assert_int_equal(fired(h), TIMERS_PER_COMMAND_OLD);
    sm_ask(h, QUERY_TXN_STATUS, "{'xid':'limited'}");
    assert_string_equal(sm_text(h, "status"), "ACTIVE");
}

static void tick_until_idle(struct sm_harness *h)
{
    must(h, COMMAND_TICK, "{}");
    for (int i = 0; i < FINISHED && sm_next_due_us(h->sm) <= sm_time_us(h->sm); i++)
        must(h, COMMAND_TICK, "{}");
    assert_true(sm_next_due_us(h->sm) > sm_time_us(h->sm));
}

/* Every tenth has an outcome that waits for a review, and the last one has ended only just. */
static void a_shorter_retention_applies_to_what_has_ended(void **state)
{
    enum { ENDED = 400 };
    struct sm_harness *h = *state;
    char args[96];
    must(h, COMMAND_FEATURE_LEVEL, "{'level':15}");
    for (int i = 0; i < ENDED; i++) {
        if (i == ENDED - 1)
            sm_advance(h, 2 * RETENTION_MS);
        snprintf(args, sizeof args, "{'xid':'t%d','timeoutMs':0}", i);
        must(h, COMMAND_TXN_BEGIN, args);
        snprintf(args, sizeof args, "{'xid':'t%d','reason':'r'%s}", i,
                 i % 10 == 5 ? ",'outcome':'HEURISTIC'" : "");
        must(h, COMMAND_TXN_ROLLBACK, args);
    }
    must(h, COMMAND_SETTINGS_PUT, "{'by':'ann','reason':'r','retentionMs':60000}");
    tick_until_idle(h);
    assert_true(is_there(h, 0)); /* as on replicas of the version before */
    must(h, COMMAND_FEATURE_LEVEL, "{'level':16}");
    must(h, COMMAND_SETTINGS_PUT, "{'by':'ann','reason':'r','retentionMs':60000}");
    must(h, COMMAND_TICK, "{}");
    assert_true(is_there(h, ENDED - 2));
    sm_reincarnate(h);
    tick_until_idle(h);
    for (int i = 0; i < ENDED; i++)
        assert_int_equal(is_there(h, i), i % 10 == 5 || i == ENDED - 1);
    must(h, COMMAND_TXN_ACT, "{'xid':'t5','act':'settle','decision':'reviewed','by':'ann','reason':'r'}");
    sm_advance(h, 2 * RETENTION_MS);
    tick_until_idle(h);
    assert_false(is_there(h, 5) || is_there(h, ENDED - 1));
    assert_true(is_there(h, 15));
}

/* One of a session whose timer was set below the level, one above; neither is left behind. */
static void a_closed_session_leaves_no_timer(void **state)
{
    struct sm_harness *h = *state;
    for (int i = 0; i < 2; i++) {
        h->session = (struct command_session){.kind = SESSION_NONE};
        must(h, COMMAND_SESSION_OPEN, "{}");
        h->session =
            (struct command_session){.kind = SESSION_SEQUENCE, .client = sm_uint(h, "client"), .sequence = 1};
        assert_true(sm_next_due_us(h->sm) != INT64_MAX);
        if (i == 0)
            raise_level(h);
        must(h, COMMAND_SESSION_CLOSE, "{}");
        assert_true(sm_next_due_us(h->sm) == INT64_MAX);
    }
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, sm_harness_setup, sm_harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_time_limit_does_not_wait_for_removals), TEST(removals_take_a_share_of_each_command),
        TEST(removals_from_below_the_level_wait_too),  TEST(below_the_level_nothing_is_different),
        TEST(a_closed_session_leaves_no_timer),        TEST(a_shorter_retention_applies_to_what_has_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
