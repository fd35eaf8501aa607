/* Input for test_summary.py: cmocka cases that skip in each way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "skip.h"

static void skips_with_a_reason(void **state)
{
    (void)state;
    skip_because("needs %d disks", 2);
}

static void concerns_another_database(void **state)
{
    (void)state;
    only_for(0, "PostgreSQL");
}

static void skips_silently(void **state)
{
    (void)state;
    only_for(1, "PostgreSQL");
    skip();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(skips_with_a_reason),
        cmocka_unit_test(concerns_another_database),
        cmocka_unit_test(skips_silently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
