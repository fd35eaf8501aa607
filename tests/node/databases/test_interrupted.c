/* The set of branches whose tries may have been interrupted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/databases/interrupted.h"

static bool has_branch(const struct interrupted *set, int64_t created_us, uint64_t hash)
{
    return interrupted_has_branch(set, (struct interrupted_branch){created_us, hash});
}

static void a_new_leader_suspects_only_earlier_transactions(void **state)
{
    (void)state;
    struct interrupted set = {};
    assert_false(has_branch(&set, 0, 0));
    interrupted_add_until(&set, 10);
    interrupted_add_until(&set, 5);
    assert_true(has_branch(&set, 10, 1));
    assert_false(has_branch(&set, 11, 1));
}

static void a_full_ring_forgets_no_branch(void **state)
{
    (void)state;
    constexpr int64_t count = 2 * (int64_t)INTERRUPTED_BRANCHES_MAX;
    struct interrupted set = {};
    for (int64_t i = 1; i <= count; i++)
        interrupted_add_branch(&set, (struct interrupted_branch){i, 7});
    for (int64_t i = 1; i <= count; i++) {
        assert_true(has_branch(&set, i, 7));
        assert_int_equal(has_branch(&set, i, 8), i <= count / 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_leader_suspects_only_earlier_transactions),
        cmocka_unit_test(a_full_ring_forgets_no_branch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
