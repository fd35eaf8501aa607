/* The stamping clock: goes on from the newest stamp by the monotonic clock alone. */
#include "raftlog/stamp.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define START  INT64_C(1700000000000000)
#define SECOND INT64_C(1000000)

static void nothing_is_known_before_the_first_stamp(void **state)
{
    (void)state;
    struct stamp s = {0};
    assert_int_equal(stamp_now(&s, 0), 0);
    assert_int_equal(stamp_now(&s, 3600 * SECOND), 0);
}

static void it_goes_as_fast_as_the_monotonic_clock(void **state)
{
    (void)state;
    struct stamp s = {0};
    stamp_follow(&s, START, 77);
    for (uint64_t i = 0; i < 1000; i++)
        assert_int_equal(stamp_now(&s, 77 + i * 100000), START + (int64_t)i * 100000);
}

static void a_newer_stamp_takes_it_forward(void **state)
{
    (void)state;
    struct stamp s = {0};
    stamp_follow(&s, START, 0);
    stamp_follow(&s, START + 60 * SECOND, SECOND); /* this node had slept */
    assert_int_equal(stamp_now(&s, 2 * SECOND), START + 61 * SECOND);
}

/* Its leader has slept and counts less: a limit of five seconds that begins now must not end after one. */
static void an_older_stamp_takes_it_back(void **state)
{
    (void)state;
    struct stamp s = {0};
    stamp_follow(&s, START, 0);
    stamp_follow(&s, START + 6 * SECOND, 10 * SECOND);
    assert_int_equal(stamp_now(&s, 11 * SECOND), START + 7 * SECOND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_known_before_the_first_stamp),
        cmocka_unit_test(it_goes_as_fast_as_the_monotonic_clock),
        cmocka_unit_test(a_newer_stamp_takes_it_forward),
        cmocka_unit_test(an_older_stamp_takes_it_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
