/* Damage to LMDB's own structures that leaves all entries readable, and damage under a running writer. */
#include "writer_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/wait.h>

#include "patience.h"
#include "raftlog/storage/writer.h"

/* Offsets in LMDB's pages. */
enum { META_PAGE_SIZE = 40, META_FREE_ROOT = 80, META_MAIN_ROOT = 128, META_COMMIT = 144 };
enum { PAGE_FLAGS = 10, PAGE_OFFSETS = 16, NODE_HEADER = 8 };
#define PAGE_DIRTY 0x10

#define LAST_INDEX 200

static int open_log_file(const struct fixture *f)
{
    char path[256];
    snprintf(path, sizeof path, "%s/log/data.mdb", f->dir);
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    return fd;
}

static uint64_t read_number(int fd, uint64_t offset, size_t size)
{
    uint64_t number = 0;
    assert_int_equal(pread(fd, &number, size, (off_t)offset), size);
    return number;
}

static void flip_bits(int fd, uint64_t offset, uint64_t mask)
{
    const uint64_t flipped = read_number(fd, offset, sizeof flipped) ^ mask;
    assert_int_equal(pwrite(fd, &flipped, sizeof flipped, (off_t)offset), sizeof flipped);
}

/* The offset of the page that a field of the newest meta page names. */
static uint64_t find_root(int fd, uint64_t field)
{
    const uint64_t size = read_number(fd, META_PAGE_SIZE, 4);
    const uint64_t meta = read_number(fd, META_COMMIT, 8) > read_number(fd, size + META_COMMIT, 8) ? 0 : size;
    return read_number(fd, meta + field, 8) * size;
}

static uint64_t find_first_node(int fd, uint64_t page)
{
    return page + read_number(fd, page + PAGE_OFFSETS, 2);
}

static void write_log(struct fixture *f)
{
    struct seen s = {0};
    struct disk *disk = fixture_member(f);
    assert_int_equal(disk_reset_volume(disk, RAFTLOG_VOLUME_LOST, f->err, sizeof f->err), 0);
    start(&s, disk);
    append(disk, 2, LAST_INDEX - 1, 1, 100);
    wait_for_index(&s, LAST_INDEX);
    stop(&s);
}

static void assert_intact(struct fixture *f)
{
    static struct loaded loaded;
    disk_close(reload(f, &loaded), NULL, NULL);
    assert_int_equal(loaded.last, LAST_INDEX);
}

static void assert_refused(struct fixture *f)
{
    struct disk *disk;
    assert_int_equal(disk_open(&disk, &f->config, f->err, sizeof f->err), ASSENT_CORRUPT);
    assert_non_null(strstr(f->err, f->dir));
    assert_non_null(strstr(f->err, DISK_REMEDY));
}

static void assert_flip_refused(struct fixture *f, int fd, uint64_t offset, uint64_t mask)
{
    flip_bits(fd, offset, mask);
    assert_refused(f);
    flip_bits(fd, offset, mask);
}

static void each_bit_of_a_page_header_or_node_header_is_verified(void **state)
{
    struct fixture *f = *state;
    write_log(f);
    const int fd = open_log_file(f);
    const uint64_t pages[] = {find_root(fd, META_MAIN_ROOT), find_root(fd, META_FREE_ROOT)};
    for (size_t i = 0; i < 2; i++) {
        for (unsigned bit = 0; bit < 64; bit++) {
            assert_flip_refused(f, fd, pages[i], UINT64_C(1) << bit);
            assert_flip_refused(f, fd, pages[i] + PAGE_FLAGS, UINT64_C(1) << bit);
            if (bit > 0) /* a value of the free list may have spare bytes */
                assert_flip_refused(f, fd, find_first_node(fd, pages[i]), UINT64_C(1) << bit);
        }
    }
    assert_intact(f);
    close(fd);
}

static void a_free_list_that_names_a_used_page_is_refused(void **state)
{
    struct fixture *f = *state;
    write_log(f);
    const int fd = open_log_file(f);
    const uint64_t used = find_root(fd, META_MAIN_ROOT) / read_number(fd, META_PAGE_SIZE, 4);
    const uint64_t count =
        find_first_node(fd, find_root(fd, META_FREE_ROOT)) + NODE_HEADER + sizeof(uint64_t);
    assert_true(read_number(fd, count, 8) > 0);
    assert_flip_refused(f, fd, count + 8, read_number(fd, count + 8, 8) ^ used);
    assert_intact(f);
    close(fd);
}

/* Without this record, a node that has lost its data would count as one of an older release, and vote. */
static void a_record_with_a_damaged_name_is_not_taken_for_absent(void **state)
{
    struct fixture *f = *state;
    write_log(f);
    const int fd = open_log_file(f);
    const size_t size = (size_t)lseek(fd, 0, SEEK_END);
    char *bytes = malloc(size);
    assert_int_equal(pread(fd, bytes, size, 0), size);
    for (char *at = bytes; (at = memmem(at, size - (size_t)(at - bytes), "volume", 6)) != NULL; at++)
        flip_bits(fd, (uint64_t)(at - bytes) + 5, 1);
    assert_refused(f);
    free(bytes);
    close(fd);
}

/* In a process of its own, because a fault abandons LMDB's handle and memory. */
static void run_in_child(struct fixture *f, bool (*scenario)(struct fixture *f))
{
    int status = -1;
    write_log(f);
    fflush(NULL);
    const pid_t child = fork();
    if (child == 0) {
        setenv("CMOCKA_TEST_ABORT", "1", 1);
        signal(SIGSEGV, SIG_DFL);
        alarm(PATIENCE_MS / 1000);
        _exit(scenario(f) ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

/* LMDB takes the page for its own copy, and writes to the read-only map. */
static bool write_to_damaged_page(struct fixture *f)
{
    struct seen s = {0};
    struct disk *disk = fixture_open(f);
    const int fd = open_log_file(f);
    start(&s, disk);
    append(disk, LAST_INDEX + 1, 1, 1, 100);
    wait_for_index(&s, LAST_INDEX + 1);
    flip_bits(fd, find_root(fd, META_MAIN_ROOT) + PAGE_FLAGS, PAGE_DIRTY);
    for (uint64_t index = LAST_INDEX + 2; index < 2 * LAST_INDEX && s.failed == 0; index++) {
        append(disk, index, 1, 1, 100);
        while (s.index < index && s.failed == 0)
            uv_run(&s.loop, UV_RUN_ONCE);
    }
    const bool reported = s.failed == 1 && s.error == EFAULT && strstr(s.what, "a page is damaged") != NULL;
    stop(&s);
    return reported && s.after_failure == 0;
}

static void a_fault_in_a_commit_is_reported(void **state)
{
    run_in_child(*state, write_to_damaged_page);
}

static void a_fault_while_the_journal_is_moved_is_reported(void **state)
{
    struct fixture *f = *state;
    f->config.journal_bytes = JOURNAL_BYTES;
    run_in_child(f, write_to_damaged_page);
}

static bool read_truncated_file(struct fixture *f)
{
    struct entry *entry;
    uint32_t n;
    struct disk *disk = fixture_open(f);
    const int fd = open_log_file(f);
    return ftruncate(fd, (off_t)(2 * read_number(fd, META_PAGE_SIZE, 4))) == 0 &&
           disk_read(disk, 2, &entry, 1, 1, &n) == ASSENT_CORRUPT && n == 0;
}

static void a_fault_in_a_read_is_reported(void **state)
{
    run_in_child(*state, read_truncated_file);
}

int main(void)
{
#define CASE(test) cmocka_unit_test_setup_teardown(test, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        CASE(each_bit_of_a_page_header_or_node_header_is_verified),
        CASE(a_free_list_that_names_a_used_page_is_refused),
        CASE(a_record_with_a_damaged_name_is_not_taken_for_absent),
        CASE(a_fault_in_a_commit_is_reported),
        CASE(a_fault_while_the_journal_is_moved_is_reported),
        CASE(a_fault_in_a_read_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
