/* Claims about large zeroed memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <sys/mman.h>
#include <unistd.h>

#include "node/base/zeroed.h"

#define LARGE_BYTES ((size_t)4 * 1024 * 1024)

static size_t resident(const uint8_t *block, size_t size)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *first = (uint8_t *)((uintptr_t)block / page * page), there[LARGE_BYTES / 4096 + 2];
    const size_t span = (size_t)(block + size - first), pages = (span + page - 1) / page;
    size_t n = 0;
    assert_true(pages <= sizeof there);
    assert_int_equal(mincore(first, span, there), 0);
    for (size_t i = 0; i < pages; i++)
        n += there[i] & 1u;
    return n * page;
}

static void every_byte_is_zero_also_in_memory_that_was_used(void **state)
{
    static const size_t sizes[] = {1, 4095, 4096, 4097, 70001, 300001, LARGE_BYTES};
    (void)state;
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        for (int round = 0; round < 3; round++) {
            uint8_t *block = zeroed(sizes[i]);
            assert_non_null(block);
            for (size_t at = 0; at < sizes[i]; at++)
                assert_int_equal(block[at], 0);
            memset(block, 0xa5, sizes[i]);
            free(block);
        }
    }
}

static void pages_take_no_memory_until_somebody_writes(void **state)
{
    (void)state;
    uint8_t *block = zeroed(LARGE_BYTES);
    assert_non_null(block);
    assert_true(resident(block, LARGE_BYTES) <= 2 * (size_t)sysconf(_SC_PAGESIZE));
    memset(block, 1, LARGE_BYTES / 2);
    assert_true(resident(block, LARGE_BYTES) >= LARGE_BYTES / 2);
    free(block);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_byte_is_zero_also_in_memory_that_was_used),
        cmocka_unit_test(pages_take_no_memory_until_somebody_writes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
