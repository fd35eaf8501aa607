/* Claims about the thread that writes the pages of the state early. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <errno.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "node/replica/state_pages.h"
#include "patience.h"

#ifndef SYS_cachestat /* of Linux 6.5 */
#define SYS_cachestat 451
#endif

#define FILE_BYTES (8u * 1024 * 1024)

/* As the kernel has them. */
struct range {
    uint64_t at, size;
};
struct cached {
    uint64_t pages, dirty, under_way, evicted, evicted_lately;
};

static char path[] = "state-pages-XXXXXX";
static int fd;

static int make_file(void **state)
{
    (void)state;
    snprintf(path, sizeof path, "state-pages-XXXXXX");
    fd = mkstemp(path);
    assert_true(fd >= 0);
    return 0;
}

static int remove_file(void **state)
{
    (void)state;
    close(fd);
    return unlink(path);
}

static void fill_file(void)
{
    static uint8_t page[64 * 1024];
    memset(page, 7, sizeof page);
    for (uint32_t at = 0; at < FILE_BYTES; at += (uint32_t)sizeof page)
        assert_int_equal(pwrite(fd, page, sizeof page, at), sizeof page);
}

/* Pages that only memory has. */
static uint64_t dirty(void)
{
    struct range all = {0, 0};
    struct cached cached = {0};
    if (syscall(SYS_cachestat, fd, &all, &cached, 0) != 0) {
        printf("SKIPPED: this kernel does not count pages: %s\n", strerror(errno));
        skip();
    }
    return cached.dirty;
}

static void wait_for_clean(void)
{
    wait_until(dirty() == 0);
}

static void need_a_disk(void)
{
    struct statfs fs;
    if (fstatfs(fd, &fs) == 0 && fs.f_type == TMPFS_MAGIC) {
        printf("SKIPPED: the build folder is in memory\n");
        skip();
    }
    (void)dirty(); /* or skip */
}

static void pages_are_written_without_a_sync(void **state)
{
    struct state_pages pages;
    (void)state;
    need_a_disk();
    fill_file();
    state_pages_open(&pages, fd);
    state_pages_changed(&pages);
    wait_for_clean();
    state_pages_close(&pages);
}

/* A restore, which tells of no change. */
static void a_file_that_is_filled_is_looked_at_all_the_time(void **state)
{
    struct state_pages pages;
    (void)state;
    need_a_disk();
    state_pages_open(&pages, fd);
    state_pages_filled(&pages, true);
    for (int i = 0; i < 2; i++) {
        fill_file();
        wait_for_clean();
    }
    state_pages_filled(&pages, false);
    state_pages_close(&pages);
}

static void an_end_does_not_wait_for_the_walk(void **state)
{
    struct state_pages pages;
    (void)state;
    fill_file();
    state_pages_open(&pages, fd);
    state_pages_changed(&pages);
    state_pages_close(&pages);
    state_pages_close(&pages); /* once more is harmless */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pages_are_written_without_a_sync, make_file, remove_file),
        cmocka_unit_test_setup_teardown(a_file_that_is_filled_is_looked_at_all_the_time, make_file,
                                        remove_file),
        cmocka_unit_test_setup_teardown(an_end_does_not_wait_for_the_walk, make_file, remove_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
