/* The core asks for entries that are on the disk only: they are read on a thread of the pool. */
#include <assert.h>
#include <stdlib.h>

#include "raftlog/raftlog_private.h"

/* What one read brings. */
#define RECALL_BYTES   (4 * 1024 * 1024)
#define RECALL_ENTRIES MESSAGE_ENTRIES_MAX

struct recall_job {
    uv_work_t work;
    struct raftlog *log;
    uint64_t first;
    int status;
    uint32_t n;
    struct entry *entries[RECALL_ENTRIES];
};

/* WORKER THREAD. */
static void recall_run(uv_work_t *work)
{
    struct recall_job *job = work->data;
    job->status = disk_read(job->log->disk, job->first, job->entries, RECALL_ENTRIES, RECALL_BYTES, &job->n);
}

static void recall_done(uv_work_t *work, int cancelled)
{
    struct recall_job *job = work->data;
    struct raftlog *log = job->log;
    log->recalling = false;
    if (cancelled == 0 && job->status != 0)
        log_event(log, 3, "entries_unreadable", "index=%llu error=%s", (unsigned long long)job->first,
                  assent_error_name(job->status));
    if (!log->stopped)
        log_check(log, core_recalled(log->core, log_now_ms(), job->entries, job->n));
    log->metrics.entries_recalled += job->n;
    for (uint32_t i = 0; i < job->n; i++)
        entry_unref(job->entries[i]);
    free(job);
    if (log->closing)
        log_close_disk(log);
    log_job_done(log);
}

bool log_recall(struct raftlog *log, uint64_t first)
{
    struct recall_job *job = log->disk_open && !log->recalling ? malloc(sizeof *job) : NULL;
    if (job == NULL)
        return false;
    job->log = log;
    job->first = first;
    job->n = 0;
    job->work.data = job;
    int rv = uv_queue_work(log->loop, &job->work, recall_run, recall_done);
    assert(rv == 0);
    log->jobs++;
    log->recalling = true;
    return true;
}
