/* Wall time beside elapsed time: limits follow the one, people see the other, and no replica forgets how far
 * they are apart. */
#include "clock_case.h"
#include "statemachine/shared/wall.h"

#define SECOND INT64_C(1000000)
#define HOUR   (3600 * SECOND)

static int64_t created(struct sm_harness *h, const char *xid)
{
    assert_string_equal(ask(h, QUERY_TXN, "{'xid':'%s'}", xid), "OK");
    return sm_int(h, "createdUs");
}

static void begin(struct sm_harness *h, const char *xid)
{
    assert_string_equal(run(h, COMMAND_TXN_BEGIN, "{'xid':'%s','timeoutMs':60000}", xid), "OK");
}

/* A transaction before the clock is set, one after it, one when it is right again. */
static void three(struct sm_harness *h, int64_t step_us, int64_t shown[3])
{
    static const char *const xids[] = {"a", "b", "c"};
    h->walled = true;
    for (int i = 0; i < 3; i++) {
        h->apart_us = i == 1 ? step_us : 0;
        shown[i] = h->now_us + h->apart_us;
        begin(h, xids[i]);
        assert_true(sm_int(h, "deadlineUs") == shown[i] + 60 * SECOND);
    }
}

static void what_is_shown_is_the_time_of_its_day(void **state)
{
    struct sm_harness *h = *state;
    int64_t shown[3];
    three(h, HOUR, shown);
    for (int restored = 0; restored < 2; restored++) {
        assert_true(created(h, "a") == shown[0]);
        assert_true(created(h, "b") == shown[1]);
        assert_true(created(h, "c") == shown[2]);
        sm_reincarnate(h);
    }
}

/* The next leader's clock is a second behind. */
static void what_is_shown_keeps_its_order(void **state)
{
    struct sm_harness *h = *state;
    int64_t shown[3];
    three(h, 0, shown);
    h->apart_us = -SECOND;
    begin(h, "d");
    assert_true(created(h, "d") > shown[2]);
}

static void no_limit_follows_the_clock(void **state)
{
    struct sm_harness *h = *state;
    int64_t shown[3];
    three(h, 1000 * HOUR, shown);
    h->apart_us = -1000 * HOUR;
    sm_advance(h, 59000);
    assert_string_equal(run(h, COMMAND_TICK, "{}"), "OK");
    created(h, "c");
    assert_string_equal(sm_text(h, "status"), "ACTIVE");
    sm_advance(h, 1000);
    assert_string_equal(run(h, COMMAND_TICK, "{}"), "OK");
    created(h, "c");
    assert_string_equal(sm_text(h, "status"), "ROLLED_BACK");
}

static void filters_go_by_what_is_shown(void **state)
{
    struct sm_harness *h = *state;
    int64_t shown[3];
    three(h, -HOUR, shown);
    for (int i = 0; i < 3; i++) {
        assert_string_equal(ask(h, QUERY_TXN_LIST, "{'fromUs':%lld,'toUs':%lld}", (long long)shown[i],
                                (long long)shown[i] + 1),
                            "OK");
        assert_int_equal(sm_count(h, "transactions"), 1);
        assert_true(sm_int(h, "transactions.0.createdUs") == shown[i]);
    }
    assert_string_equal(ask(h, QUERY_TXN_LIST, "{'fromUs':%lld}", (long long)shown[0]), "OK");
    assert_int_equal(sm_count(h, "transactions"), 2);
    assert_string_equal(ask(h, QUERY_TXN_LIST, "{'toUs':%lld}", (long long)shown[0]), "OK");
    assert_int_equal(sm_count(h, "transactions"), 1);
    assert_string_equal(ask(h, QUERY_TXN_LIST, "{}"), "OK");
    assert_int_equal(sm_count(h, "transactions"), 3);
}

static void events_stay_in_order_and_keep_the_clocks_word(void **state)
{
    static const int64_t apart[] = {0, HOUR, 0, -HOUR, 2 * HOUR};
    struct sm_harness *h = *state;
    int64_t last_us = 0;
    h->walled = true;
    for (int i = 0; i < 5; i++) {
        h->apart_us = apart[i];
        int64_t wall_us = h->now_us + apart[i];
        assert_string_equal(run(h, COMMAND_TIMESTAMP_EVENT, "{'node':'n'}"), "OK");
        assert_true(sm_int(h, "originTimeUs") == wall_us);
        assert_true(sm_int(h, "timeUs") == (wall_us > last_us ? wall_us : last_us + 1));
        last_us = sm_int(h, "timeUs");
    }
    assert_string_equal(ask(h, QUERY_TIMESTAMP_EVENTS, "{}"), "OK");
    assert_int_equal(sm_count(h, "events"), 5);
}

static void a_clock_that_never_rests_fills_nothing(void **state)
{
    struct sm_harness *h = *state;
    h->walled = true;
    for (int i = 0; i < 3 * WALL_ROWS_MAX; i++) {
        h->apart_us = i % 2 * HOUR;
        assert_string_equal(run(h, COMMAND_TICK, "{}"), "OK");
    }
    int64_t wall_us = h->now_us + h->apart_us;
    begin(h, "a");
    sm_reincarnate(h); /* which reads the rows again, and would not take more */
    assert_true(created(h, "a") == wall_us);
}

/* So members of the first release, which know nothing of wall time, hold the same state. */
static void entries_without_wall_time_leave_no_trace(void **state)
{
    struct sm_harness *h = *state;
    struct sm_harness other;
    sm_harness_open(&other);
    other.walled = true;
    for (int i = 0; i < 3; i++) {
        char xid[12];
        snprintf(xid, sizeof(xid), "%d", i);
        begin(h, xid);
        begin(&other, xid);
    }
    assert_true(sm_digest(h->sm) == sm_digest(other.sm));
    sm_harness_close(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(what_is_shown_is_the_time_of_its_day),
        CASE(what_is_shown_keeps_its_order),
        CASE(no_limit_follows_the_clock),
        CASE(filters_go_by_what_is_shown),
        CASE(events_stay_in_order_and_keep_the_clocks_word),
        CASE(a_clock_that_never_rests_fills_nothing),
        CASE(entries_without_wall_time_leave_no_trace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
