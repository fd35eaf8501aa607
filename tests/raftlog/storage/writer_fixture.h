/* A started writer and what its callbacks saw, for test_writer.c and test_writer_journal.c. */
#ifndef TESTS_WRITER_FIXTURE_H
#define TESTS_WRITER_FIXTURE_H

#include "disk_fixture.h"

#define JOURNAL_BYTES (16 * 1024)

/* What the callbacks saw. */
struct seen {
    struct disk *disk;
    uv_loop_t loop;
    uint64_t index, term;
    uint32_t appended, installed, recorded, failed, commits, entries, after_failure;
    uint64_t bytes;
    int error;
    char what[256];
    bool closed;
    int report_fd;
};

static void on_appended(void *data, uint64_t index, uint64_t term)
{
    struct seen *s = data;
    s->after_failure += s->failed;
    s->appended++;
    s->index = index;
    s->term = term;
    if (s->report_fd > 0) {
        ssize_t done = write(s->report_fd, &index, sizeof index);
        (void)done;
    }
}

static void on_installed(void *data)
{
    ((struct seen *)data)->installed++;
}

static void on_recorded(void *data)
{
    ((struct seen *)data)->recorded++;
}

static void on_failed(void *data, int error, const char *what)
{
    struct seen *s = data;
    s->failed++;
    s->error = error;
    snprintf(s->what, sizeof s->what, "%s", what);
}

static void on_commit(void *data, uint64_t us, uint32_t entries, uint64_t bytes)
{
    struct seen *s = data;
    assert_true(us > 0);
    s->commits++;
    s->entries += entries;
    s->bytes += bytes;
}

static void on_closed(void *data)
{
    ((struct seen *)data)->closed = true;
}

static void start(struct seen *s, struct disk *disk)
{
    const struct disk_callbacks callbacks = {.data = s,
                                             .appended = on_appended,
                                             .installed = on_installed,
                                             .recorded = on_recorded,
                                             .failed = on_failed,
                                             .commit_us = on_commit};
    s->disk = disk;
    assert_int_equal(uv_loop_init(&s->loop), 0);
    assert_int_equal(disk_start(disk, &s->loop, &callbacks), 0);
}

/* Closing finishes what is queued, so it is also how a test waits for everything. */
static void stop(struct seen *s)
{
    disk_close(s->disk, on_closed, s);
    uv_run(&s->loop, UV_RUN_DEFAULT);
    assert_true(s->closed);
    assert_int_equal(uv_loop_close(&s->loop), 0);
}

static void wait_for_index(struct seen *s, uint64_t index)
{
    while (s->index < index && s->failed == 0)
        uv_run(&s->loop, UV_RUN_ONCE);
    assert_int_equal(s->failed, 0);
}

static void append(struct disk *disk, uint64_t first, uint32_t n, uint64_t term, uint32_t size)
{
    struct entry **entries = calloc(n, sizeof(struct entry *));
    for (uint32_t i = 0; i < n; i++)
        entries[i] = fixture_entry(first + i, term, size);
    disk_append(disk, first, entries, n);
    for (uint32_t i = 0; i < n; i++)
        entry_unref(entries[i]);
    free(entries);
}

struct loaded {
    uint64_t first, last;
    uint64_t terms[20000]; /* of the first ones */
};

static int on_load(void *data, struct entry *e)
{
    struct loaded *l = data;
    if (l->first == 0)
        l->first = e->index;
    l->last = e->index;
    if (e->index < sizeof l->terms / sizeof l->terms[0])
        l->terms[e->index] = e->term;
    if (e->type == ENTRY_COMMAND) {
        struct entry *expected = fixture_entry(e->index, e->term, e->size);
        assert_memory_equal(e->payload, expected->payload, e->size);
        entry_unref(expected);
    }
    entry_unref(e);
    return 0;
}

/* Open again, as a restarted process would, and read everything. */
static struct disk *reload(struct fixture *f, struct loaded *l)
{
    struct disk *disk = fixture_open(f);
    memset(l, 0, sizeof *l);
    int rc = disk_load(disk, on_load, l, f->err, sizeof f->err);
    if (rc != 0)
        fail_msg("%s", f->err);
    return disk;
}

#endif /* TESTS_WRITER_FIXTURE_H */
