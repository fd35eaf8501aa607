/* Snapshots between nodes: pulling a leader's, and serving chunks to peers.
 *
 *   pulling     offer (core_io.stage) -> PULL / CHUNK until complete -> verify, publish
 *               (worker) -> core_staged() */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "raftlog/raftlog_private.h"

/* A chunk that was asked for and has not begun to arrive: ask again. */
#define PULL_TIMEOUT_MS 1000
/* A file is kept for a peer that pulls it as long as it keeps asking. */
#define PIN_MS 30000
/* After an image did not fit on the disk, offers are ignored for this long. */
#define NO_SPACE_MS 5000

/* ---- pulling ---- */

static void pull_drop(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    if (s->pull_finishing) {
        s->pull_abandoned = true; /* the worker has it */
    } else if (s->pull != NULL) {
        snapshot_pull_close(s->pull);
        s->pull = NULL;
    }
}

static void pull_ask(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    const struct snapshot_manifest *m = snapshot_pull_manifest(s->pull);
    struct message ask = {.type = MESSAGE_PULL, .chunk = {.index = m->index, .term = m->term}};
    if (!snapshot_pull_next(s->pull, &ask.chunk.offset, &ask.chunk.size))
        return;
    s->pull_offset = ask.chunk.offset;
    s->pull_asked = transport_send(log->transport, s->pull_from, &ask) == 0;
    s->pull_asked_ms = log_now_ms();
}

/* Tell the core, or it would ask for the same snapshot for a minute although the leader has a newer one. */
static void report_failed_pull(struct raftlog *log, uint64_t index, uint64_t term)
{
    log_check(log, core_unstaged(log->core, log_now_ms(), index, term));
}

struct finish {
    uv_work_t work;
    struct raftlog *log;
    struct snapshot_pull *pull;
    int status;
};

/* WORKER THREAD. */
static void finish_run(uv_work_t *work)
{
    struct finish *f = work->data;
    f->status = snapshot_pull_finish(f->pull);
}

static void finish_done(uv_work_t *work, int cancelled)
{
    struct finish *f = work->data;
    struct raftlog *log = f->log;
    struct snapshots *s = &log->snapshots;
    const uint64_t index = snapshot_pull_manifest(f->pull)->index,
                   term = snapshot_pull_manifest(f->pull)->term;
    const int status = cancelled != 0 ? ASSENT_SHUTDOWN : f->status;
    const bool abandoned = s->pull_abandoned;
    snapshot_pull_close(f->pull);
    free(f);
    s->pull = NULL;
    s->pull_finishing = s->pull_abandoned = false;
    if (!log->stopped && !abandoned) {
        if (status == 0) {
            log_check(log, core_staged(log->core, log_now_ms(), index, term));
        } else { /* the leader offers it again */
            log_event(log, 2, "snapshot_pull_failed", "index=%llu error=%s", (unsigned long long)index,
                      assent_error_name(status));
            report_failed_pull(log, index, term);
        }
    }
    log_job_done(log);
}

static void pull_finish(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    struct finish *f = calloc(1, sizeof *f);
    if (f == NULL) {
        pull_drop(log);
        return;
    }
    f->log = log;
    f->pull = s->pull;
    f->work.data = f;
    int rv = uv_queue_work(log->loop, &f->work, finish_run, finish_done);
    assert(rv == 0);
    log->jobs++;
    s->pull_finishing = true;
}

static void pull_go_on(struct raftlog *log)
{
    uint64_t offset;
    uint32_t size;
    if (snapshot_pull_next(log->snapshots.pull, &offset, &size))
        pull_ask(log);
    else
        pull_finish(log);
}

void snapshots_stage(struct raftlog *log, uint64_t from, const struct snapshot_manifest *m)
{
    struct snapshots *s = &log->snapshots;
    if (log->stall.stalled)
        return; /* creating the file would block the loop; the leader repeats its offer */
    if (s->pull != NULL) {
        const struct snapshot_manifest *current = snapshot_pull_manifest(s->pull);
        if (current->index == m->index && current->term == m->term && current->crc == m->crc) {
            s->pull_from = from; /* offered again, perhaps by a new leader that has the same image */
            return;
        }
        if (s->pull_finishing)
            return; /* offered again after it */
        pull_drop(log);
    }
    if (log_now_ms() < s->next_pull_ms)
        return;
    int rv = snapshot_pull_begin(&s->pull, &s->dir, m);
    if (rv == 0 && !space_admit_image(log, m->size, snapshot_pull_bytes(s->pull))) {
        snapshot_pull_close(s->pull);
        s->next_pull_ms = log_now_ms() + NO_SPACE_MS;
        rv = ASSENT_NO_SPACE;
    }
    if (rv != 0) {
        s->pull = NULL;
        log_event(log, 2, "snapshot_pull_failed", "index=%llu error=%s", (unsigned long long)m->index,
                  assent_error_name(rv));
        return;
    }
    log_event(log, 1, "snapshot_pull", "index=%llu from=%llu bytes=%llu have=%llu",
              (unsigned long long)m->index, (unsigned long long)from, (unsigned long long)m->size,
              (unsigned long long)snapshot_pull_bytes(s->pull));
    s->pull_from = from;
    pull_go_on(log);
}

void snapshots_chunk(struct raftlog *log, const struct message *m)
{
    struct snapshots *s = &log->snapshots;
    if (s->pull == NULL || s->pull_finishing || m->from != s->pull_from || log->stall.stalled)
        return;
    const struct snapshot_manifest *manifest = snapshot_pull_manifest(s->pull);
    if (m->chunk.index != manifest->index || m->chunk.term != manifest->term ||
        m->chunk.offset != s->pull_offset)
        return;
    if (m->chunk.size == 0) {
        log_event(log, 2, "snapshot_pull_failed", "index=%llu error=NOT_FOUND from=%llu",
                  (unsigned long long)manifest->index, (unsigned long long)m->from);
        pull_drop(log); /* the leader will offer what it has */
        report_failed_pull(log, m->chunk.index, m->chunk.term);
        return;
    }
    int rv = snapshot_pull_chunk(s->pull, m->chunk.offset, m->chunk.data);
    if (rv != 0) {
        log_event(log, 3, "snapshot_pull_failed", "index=%llu error=%s", (unsigned long long)manifest->index,
                  assent_error_name(rv));
        pull_drop(log);
        return;
    }
    s->pull_asked = false;
    pull_go_on(log);
}

void snapshots_retry_pull(struct raftlog *log, uint64_t now_ms)
{
    struct snapshots *s = &log->snapshots;
    if (s->pull == NULL || s->pull_finishing)
        return;
    /* On a slow link a chunk takes longer than the timeout, and each copy of it would delay the next. */
    if (s->pull_asked && transport_is_receiving(log->transport, s->pull_from))
        s->pull_asked_ms = now_ms;
    else if (!s->pull_asked || now_ms - s->pull_asked_ms >= PULL_TIMEOUT_MS)
        pull_ask(log);
}

/* ---- verifying what is served ---- */

struct verification {
    uv_work_t work;
    struct raftlog *log;
    struct raftlog_snapshot snapshot;
    bool damaged;
};

bool snapshots_need_replacement(const struct raftlog *log)
{
    return snapshot_health_is_damaged(&log->snapshots.health, &log->snapshots.newest.m);
}

/* WORKER THREAD. */
static void verify_file(uv_work_t *work)
{
    struct verification *v = work->data;
    uint32_t crc;
    uint64_t size;
    const int status = snapshot_checksum(v->snapshot.path, true, &crc, &size);
    /* A lack of memory or descriptors says nothing about the file. */
    v->damaged = status == 0 ? crc != v->snapshot.crc || size != v->snapshot.size
                             : status != ASSENT_NOMEM && status != ASSENT_LIMIT;
}

static void finish_verification(uv_work_t *work, int cancelled)
{
    struct verification *v = work->data;
    struct raftlog *log = v->log;
    log->snapshots.verifying = false;
    if (!log->stopped && cancelled == 0 && v->damaged) {
        log->snapshots.health.damaged_index = v->snapshot.index;
        log_event(log, 3, "snapshot_damaged", "index=%llu", (unsigned long long)v->snapshot.index);
    }
    free(v);
    log_job_done(log);
}

static void verify_newest(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    struct verification *v = s->verifying || snapshots_need_replacement(log) ? NULL : malloc(sizeof *v);
    if (v == NULL)
        return;
    *v = (struct verification){.work.data = v, .log = log};
    snapshot_describe(log, &s->newest.m, &v->snapshot);
    int rv = uv_queue_work(log->loop, &v->work, verify_file, finish_verification);
    assert(rv == 0);
    log->jobs++;
    s->verifying = true;
}

void snapshots_check_presence(struct raftlog *log)
{
    struct raftlog_snapshot newest;
    if (!log->snapshots.newest.present)
        return;
    snapshot_describe(log, &log->snapshots.newest.m, &newest);
    if (access(newest.path, F_OK) != 0 && errno == ENOENT)
        verify_newest(log);
}

/* ---- serving ---- */

struct serve {
    uv_work_t work;
    struct raftlog *log;
    struct snapshot_dir dir;
    uint64_t to, index, term, offset;
    uint32_t size, got;
    int status;
    uint8_t bytes[];
};

/* WORKER THREAD. */
static void serve_run(uv_work_t *work)
{
    struct serve *v = work->data;
    v->status = snapshot_read_chunk(&v->dir, v->index, v->term, v->offset, v->size, v->bytes, &v->got);
}

static void serve_done(uv_work_t *work, int cancelled)
{
    struct serve *v = work->data;
    struct raftlog *log = v->log;
    if (!log->stopped && cancelled == 0) {
        uint32_t size = v->status == 0 ? v->got : 0;
        struct message m = {.type = MESSAGE_CHUNK,
                            .chunk = {.index = v->index,
                                      .term = v->term,
                                      .offset = v->offset,
                                      .size = size,
                                      .data = {size > 0 ? v->bytes : NULL, size}}};
        if (transport_send(log->transport, v->to, &m) == 0 && size > 0)
            log->snapshots.chunks_sent++;
        const struct own_manifest *newest = &log->snapshots.newest;
        if (newest->m.size > 0 && v->index == newest->m.index &&
            snapshot_health_note_chunk(&log->snapshots.health, &newest->m, v->offset, size))
            verify_newest(log);
    }
    log->snapshots.serves_n--;
    free(v);
    log_job_done(log);
}

void snapshots_serve(struct raftlog *log, const struct message *m)
{
    struct snapshots *s = &log->snapshots;
    if (s->serves_n == SERVES_MAX)
        return; /* asked again later */
    uint64_t size =
        m->chunk.size < log->config.snapshot_chunk_bytes ? m->chunk.size : log->config.snapshot_chunk_bytes;
    struct serve *v = malloc(sizeof *v + size);
    if (v == NULL)
        return;
    *v = (struct serve){.log = log,
                        .dir = s->dir,
                        .to = m->from,
                        .index = m->chunk.index,
                        .term = m->chunk.term,
                        .offset = m->chunk.offset,
                        .size = (uint32_t)size};
    v->work.data = v;
    s->pinned_index = m->chunk.index;
    s->pinned_until_ms = log_now_ms() + PIN_MS;
    int rv = uv_queue_work(log->loop, &v->work, serve_run, serve_done);
    assert(rv == 0);
    log->jobs++;
    s->serves_n++;
}
