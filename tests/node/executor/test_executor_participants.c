/* Claims about the table of participants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/executor/participants.h"

static struct participants ps;

static const struct participant *find(const char *name)
{
    for (uint32_t i = 0; i < PARTICIPANTS_MAX; i++) {
        const struct participant *p = &ps.rows[i / PARTICIPANTS_WAYS][i % PARTICIPANTS_WAYS];
        if (p->name_size == strlen(name) && memcmp(p->name, name, p->name_size) == 0)
            return p;
    }
    return NULL;
}

static void count(const char *name, uint64_t took_us, bool failed, uint64_t now_ms)
{
    participants_count(&ps, name, strlen(name), took_us, failed, now_ms);
}

static void recent_calls_weigh_more_than_old_ones(void **state)
{
    (void)state;
    memset(&ps, 0, sizeof ps);
    for (int i = 0; i < 1000; i++)
        count("http://a:1", 100, false, 1);
    for (int i = 0; i < 100; i++)
        count("http://a:1", 5000, i == 0, 2);
    const struct participant *p = find("http://a:1");
    assert_non_null(p);
    assert_int_equal(p->calls, 1100);
    assert_int_equal(p->failures, 1);
    assert_int_equal(p->longest_us, 5000);
    assert_in_range(p->recent_us, 4900, 5000);
}

static void the_first_calls_count_alike(void **state)
{
    (void)state;
    memset(&ps, 0, sizeof ps);
    count("http://a:1", 100, false, 1);
    count("http://a:1", 300, false, 1);
    assert_int_equal(find("http://a:1")->recent_us, 200);
}

static void who_was_called_lately_is_never_forgotten_for_new_ones(void **state)
{
    (void)state;
    memset(&ps, 0, sizeof ps);
    char name[32];
    for (uint64_t i = 1; i <= 10 * PARTICIPANTS_MAX; i++) {
        snprintf(name, sizeof name, "http://h%d:1", (int)i);
        count(name, 1, false, 2 * i);
        count("http://a:1", 1, false, 2 * i + 1);
    }
    assert_int_equal(find("http://a:1")->calls, 10 * PARTICIPANTS_MAX);
    assert_non_null(find(name));
}

static void names_that_are_too_long_are_left_out(void **state)
{
    (void)state;
    memset(&ps, 0, sizeof ps);
    char name[PARTICIPANT_NAME_MAX + 2];
    memset(name, 'x', sizeof name - 1);
    name[sizeof name - 1] = 0;
    count(name, 1, false, 1);
    assert_null(find(name));
    name[PARTICIPANT_NAME_MAX] = 0;
    count(name, 1, false, 1);
    assert_non_null(find(name));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(recent_calls_weigh_more_than_old_ones),
        cmocka_unit_test(the_first_calls_count_alike),
        cmocka_unit_test(who_was_called_lately_is_never_forgotten_for_new_ones),
        cmocka_unit_test(names_that_are_too_long_are_left_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
