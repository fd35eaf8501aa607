/* Snapshots: taking our own, installing a leader's, cleaning up.
 *
 *   taking      pin (loop) -> dump, checksum, publish (worker) -> record in the log (writer)
 *               -> tell the core, which compacts -> clean up
 *   installing  core_io.install -> log replaced by the manifest (writer) -> restore (worker)
 *               -> core_installed()
 *
 * A snapshot is an image, or a checkpoint if the application prefers that and nobody needs an image.  The
 * manifest of a checkpoint has size 0.
 *
 * A dump and a restore never run at the same time; a restore waits until all queued effects
 * are drained. */
#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "common/directory.h"
#include "raftlog/raftlog_private.h"

#define KEEP_FILES 2
/* A dump takes a processor for seconds.  With this much less priority it gets what the loop leaves, but
 * always some of it. */
#define DUMP_NICE 10
/* After a failed dump (full disk, usually) the next automatic one waits. */
#define RETRY_MS 30000
/* A leader repeats its offer while a peer pulls.  For so long after the last one, snapshots are images. */
#define OFFER_MS 10000

/* ---- manifests we own ---- */

void own_manifest_clear(struct own_manifest *own)
{
    free(own->configuration);
    *own = (struct own_manifest){0};
}

bool own_manifest_set(struct own_manifest *own, const struct snapshot_manifest *m)
{
    uint8_t *copy = malloc(m->configuration.size > 0 ? m->configuration.size : 1);
    if (copy == NULL)
        return false;
    if (m->configuration.size > 0)
        memcpy(copy, m->configuration.base, m->configuration.size);
    free(own->configuration);
    own->configuration = copy;
    own->m = *m;
    own->m.configuration.base = copy;
    own->present = true;
    return true;
}

void snapshot_describe(const struct raftlog *log, const struct snapshot_manifest *m,
                       struct raftlog_snapshot *out)
{
    *out = (struct raftlog_snapshot){
        .index = m->index, .term = m->term, .size = m->size, .digest = m->digest, .crc = m->crc};
    snapshot_path(&log->snapshots.dir, m->index, m->term, m->size > 0 ? "snap" : "checkpoint", out->path,
                  sizeof out->path);
}

static void remember_previous(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    s->previous.index = 0;
    s->state_bytes_peak = 0;
    if (s->newest.present && !snapshot_is_checkpoint(&s->newest))
        snapshot_describe(log, &s->newest.m, &s->previous);
}

bool raftlog_snapshot_find(const struct raftlog *log, uint64_t index, struct raftlog_snapshot *out)
{
    const struct snapshots *s = &log->snapshots;
    if (index == 0)
        return false;
    if (s->newest.present && s->newest.m.index == index) {
        snapshot_describe(log, &s->newest.m, out);
        return out->size > 0;
    }
    *out = s->previous;
    return s->previous.index == index;
}

/* ---- cleaning up ---- */

/* The file system frees a large file in one go, which takes it up to seconds. */
struct clean {
    uv_work_t work;
    struct raftlog *log;
    struct snapshot_dir dir;
    uint64_t pinned_index;
    uint64_t images_from, checkpoints_from; /* older ones go */
};

/* WORKER THREAD. */
static void clean_run(uv_work_t *work)
{
    struct clean *c = work->data;
    snapshot_remove_older(&c->dir, "checkpoint", c->checkpoints_from, 0, &c->log->snapshots.hurry);
    snapshot_remove_older(&c->dir, "snap", c->images_from, c->pinned_index, &c->log->snapshots.hurry);
    snapshot_clean(&c->dir, KEEP_FILES, c->pinned_index, &c->log->snapshots.hurry);
}

static void clean_begin(struct raftlog *log);

static void clean_done(uv_work_t *work, int cancelled)
{
    struct clean *c = work->data;
    struct raftlog *log = c->log;
    (void)cancelled; /* what stays is removed by the next one */
    free(c);
    log->snapshots.cleaning = false;
    if (log->snapshots.clean_again && !log->stopped)
        clean_begin(log);
    log_job_done(log);
}

/* Remove the files nobody needs, one clean-up at a time. */
static void clean_begin(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    s->clean_again = s->cleaning;
    struct clean *c = s->cleaning ? NULL : malloc(sizeof *c);
    if (c == NULL)
        return;
    *c = (struct clean){.log = log, .dir = s->dir, .pinned_index = s->pinned_index};
    c->checkpoints_from = s->newest.m.index + !snapshot_is_checkpoint(&s->newest);
    if (snapshot_is_checkpoint(&s->newest))
        c->images_from = s->previous.index != 0 ? s->previous.index : s->newest.m.index;
    c->work.data = c;
    int rv = uv_queue_work(log->loop, &c->work, clean_run, clean_done);
    assert(rv == 0);
    log->jobs++;
    s->cleaning = true;
}

/* ---- taking ---- */

/* A dump on the thread pool; touches nothing of the log's. */
struct dump {
    uv_work_t work;
    struct raftlog *log;
    int (*dump)(void *data, void *pin, const char *path, struct raftlog_snapshot *out);
    int (*write_checkpoint)(void *data, const char *path); /* NULL: it is an image */
    void *app_data, *pin;
    struct snapshot_dir dir;
    struct own_manifest manifest;
    bool repairs;     /* it writes the newest snapshot again, and `manifest` says what must result */
    int status;
};

/* Tell those who wait: a failure to all, success to those whose entry the newest snapshot holds. */
static void answer_takes(struct raftlog *log, int status)
{
    struct snapshots *s = &log->snapshots;
    struct raftlog_take *takes[TAKES_MAX];
    struct raftlog_snapshot described = {0};
    uint32_t n = 0, left = 0;
    const bool usable = !snapshot_is_checkpoint(&s->newest) && !snapshots_need_replacement(log);
    for (uint32_t i = 0; i < s->takes_n; i++)
        if (status != 0 || (s->takes[i]->at_least <= s->newest.m.index && usable))
            takes[n++] = s->takes[i];
        else
            s->takes[left++] = s->takes[i];
    s->takes_n = left;
    if (status == 0)
        snapshot_describe(log, &s->newest.m, &described);
    for (uint32_t i = 0; i < n; i++)
        takes[i]->cb(takes[i], status, status == 0 ? &described : NULL);
}

/* A THREAD OF ITS OWN. */
static void *dump_all(void *data)
{
    struct dump *d = data;
    struct snapshot_manifest *m = &d->manifest.m;
    struct raftlog_snapshot out = {.index = m->index, .term = m->term};
    const struct snapshot_manifest expected = *m;
    snapshot_path(&d->dir, m->index, m->term, "tmp", out.path, sizeof out.path);
    (void)unlink(out.path); /* left by a try that failed */
    d->status = d->dump(d->app_data, d->pin, out.path, &out);
    d->pin = NULL;
    if (d->status == 0)
        d->status = snapshot_checksum(out.path, false, &m->crc, &m->size);
    if (d->status == 0 && m->size != out.size)
        d->status = ASSENT_IO;
    if (d->status == 0 && d->repairs && (m->size != expected.size || m->crc != expected.crc))
        d->status = ASSENT_CORRUPT;
    if (d->status == 0) {
        m->digest = out.digest;
        d->status = snapshot_publish(&d->dir, m->index, m->term, "tmp");
    }
    if (d->status != 0)
        (void)unlink(out.path);
    return NULL;
}

static void *dump_gently(void *data)
{
    pthread_setname_np(pthread_self(), "log-snapshot");
    /* On Linux this is the priority of one thread.  Lowering it is always allowed. */
    (void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + DUMP_NICE);
    return dump_all(data);
}

/* WORKER THREAD. */
static void write_checkpoint(struct dump *d)
{
    char path[sizeof d->dir.path + 80];
    const struct snapshot_manifest *m = &d->manifest.m;
    snapshot_path(&d->dir, m->index, m->term, "tmp", path, sizeof path);
    (void)directory_remove(path); /* left by a try that failed */
    d->status = d->write_checkpoint(d->app_data, path);
    if (d->status == 0)
        d->status = snapshot_publish_checkpoint(&d->dir, m->index, m->term);
    if (d->status != 0)
        (void)directory_remove(path);
}

/* WORKER THREAD.  It keeps its priority, which it could not take back, and waits for one that has less. */
static void dump_run(uv_work_t *work)
{
    pthread_t thread;
    struct dump *d = work->data;
    if (d->write_checkpoint != NULL)
        write_checkpoint(d);
    else if (pthread_create(&thread, NULL, dump_gently, work->data) == 0)
        (void)pthread_join(thread, NULL);
    else
        (void)dump_all(work->data);
}

static void dump_done(uv_work_t *work, int cancelled)
{
    struct dump *d = work->data;
    struct raftlog *log = d->log;
    struct snapshots *s = &log->snapshots;
    struct snapshot_manifest *m = &d->manifest.m;
    if (cancelled != 0) {
        (void)(d->write_checkpoint != NULL ? d->write_checkpoint(d->app_data, NULL)
                                           : d->dump(d->app_data, d->pin, NULL, NULL));
        d->status = ASSENT_SHUTDOWN;
    }
    s->dump = NULL;
    s->bytes_written += d->status == 0 ? m->size : 0;
    /* guard G9: an install that began meanwhile replaces the log anyway */
    if (d->status == 0 && !d->repairs && (s->installing.present || m->index < s->newest.m.index))
        d->status = ASSENT_BUSY;
    if (d->repairs && d->status == 0) {
        s->health = (struct snapshot_health){0};
        log_event(log, 1, "snapshot_repaired", "index=%llu", (unsigned long long)m->index);
    } else if (d->repairs) {
        s->unrepaired_index = m->index;
    } else if (d->status == 0 && !log->stopped) {
        own_manifest_clear(&s->recording);
        s->recording = d->manifest;
        d->manifest = (struct own_manifest){0};
        if (d->write_checkpoint != NULL)
            disk_set_format(log->disk, DISK_FORMAT_CHECKPOINT);
        disk_record(log->disk, &s->recording.m);
    } else if (!log->stopped) {
        s->failed_ms = log_now_ms();
        if (d->status != ASSENT_BUSY) { /* BUSY: an install under way made it needless */
            s->failures++;
            s->failed++;
        }
        log_event(log, 2, "snapshot_failed", "index=%llu error=%s failures=%u memory_bytes=%llu",
                  (unsigned long long)m->index, assent_error_name(d->status), s->failures,
                  (unsigned long long)core_log_bytes(log->core));
        if (d->status != ASSENT_BUSY)
            answer_takes(log, d->status > 0 ? d->status : ASSENT_IO);
    }
    own_manifest_clear(&d->manifest);
    free(d);
    log_job_done(log);
}

/* The disk has recorded our snapshot: from now on it is what we offer, and the log before it
 * may go. */
void snapshots_recorded(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    if (!s->recording.present)
        return;
    remember_previous(log);
    own_manifest_clear(&s->newest);
    s->newest = s->recording;
    s->recording = (struct own_manifest){0};
    s->taken++;
    s->failures = 0;
    log_event(log, 1, "snapshot_taken", "index=%llu term=%llu bytes=%llu digest=%016llx kind=%s",
              (unsigned long long)s->newest.m.index, (unsigned long long)s->newest.m.term,
              (unsigned long long)s->newest.m.size, (unsigned long long)s->newest.m.digest,
              snapshot_is_checkpoint(&s->newest) ? "checkpoint" : "image");
    if (!s->installing.present)
        log_check(log, core_snapshot_taken(log->core, log_now_ms(), &s->newest.m));
    clean_begin(log);
    answer_takes(log, 0);
}

static bool may_take(const struct raftlog *log)
{
    const struct snapshots *s = &log->snapshots;
    return s->dump == NULL && !s->recording.present && !s->installing.present && !s->restoring &&
           !s->verifying && !log->stopped;
}

static bool needs_image(const struct raftlog *log)
{
    const struct snapshots *s = &log->snapshots;
    return s->takes_n > 0 || (s->offered_ms != 0 && log_now_ms() - s->offered_ms < OFFER_MS);
}

static bool prefers_checkpoint(const struct raftlog *log)
{
    return !needs_image(log) && log->snapshots.checkpoints;
}

/* Would a follower need an image if the log were compacted now? */
static bool has_lagging_follower(const struct raftlog *log, bool or_disconnected)
{
    struct raftlog_peer p;
    for (uint32_t i = 0; log->role == RAFTLOG_LEADER && raftlog_member_at(log, i, &p); i++) {
        const bool lags = p.match_index + log->config.snapshot_trailing < log->applied_index;
        if (!p.self && (p.connected ? lags : or_disconnected))
            return true;
    }
    return false;
}

/* A follower needs the entries after the image that it installs.  If that takes longer than an interval,
 * each new snapshot would make it begin again. */
static bool keeps_log_for_follower(const struct raftlog *log)
{
    const struct snapshots *s = &log->snapshots;
    return s->newest.present && s->offered_index == s->newest.m.index && has_lagging_follower(log, false) &&
           s->log_bytes < room_limit_kept_log(log);
}

/* Pin what is applied now and dump it.  Nothing may be queued: the core's applied configuration
 * must be that of our applied index. */
static int take(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    assert(may_take(log) && effects_empty(log));
    struct dump *d = calloc(1, sizeof *d);
    if (d == NULL)
        return ASSENT_NOMEM;
    struct snapshot_manifest m = {.index = log->applied_index,
                                  .term = core_term_at(log->core, log->applied_index),
                                  .chunk_size = log->config.snapshot_chunk_bytes};
    m.configuration = core_applied_configuration(log->core, &m.configuration_index);
    d->repairs = m.index == s->newest.m.index && !snapshot_is_checkpoint(&s->newest);
    if (d->repairs)
        m = s->newest.m;
    assert(m.term > 0 && m.configuration.size > 0 && m.configuration_index <= m.index);
    if (!own_manifest_set(&d->manifest, &m)) {
        free(d);
        return ASSENT_NOMEM;
    }
    d->log = log;
    d->dump = log->app.dump;
    d->app_data = log->app.data;
    d->dir = s->dir;
    d->work.data = d;
    if (m.index > s->newest.m.index && prefers_checkpoint(log)) {
        d->write_checkpoint = log->app.write_checkpoint;
        log->app.hold(log->app.data);
    } else {
        d->pin = log->app.pin(log->app.data, m.index);
    }
    int rv = uv_queue_work(log->loop, &d->work, dump_run, dump_done);
    assert(rv == 0);
    log->jobs++;
    s->dump = d;
    if (s->takes_n > 0)
        s->takes[0]->began = true;
    s->log_bytes = s->log_entries = 0;
    return 0;
}

int raftlog_take_snapshot(struct raftlog *log, struct raftlog_take *req, raftlog_take_cb cb)
{
    struct snapshots *s = &log->snapshots;
    if (log->stopped)
        return log->closing ? ASSENT_SHUTDOWN : ASSENT_STOPPED;
    if (s->takes_n == TAKES_MAX)
        return ASSENT_BUSY;
    if (req->at_least == 0 || req->at_least > log->applied_index)
        req->at_least = log->applied_index;
    req->began = false;
    req->cb = cb;
    s->takes[s->takes_n++] = req;
    return 0;
}

void snapshots_applied(struct raftlog *log, const struct entry *e)
{
    log->snapshots.log_bytes += e->size;
    log->snapshots.log_entries++;
}

void snapshots_measure_state(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    s->checkpoints = false;
    if (log->app.state_bytes == NULL || s->restoring)
        return;
    s->state_bytes = log->app.state_bytes(log->app.data);
    s->state_bytes_peak = s->state_bytes > s->state_bytes_peak ? s->state_bytes : s->state_bytes_peak;
    s->checkpoints = log->app.prefers_checkpoint != NULL && log->app.prefers_checkpoint(log->app.data);
}

struct snapshot_schedule snapshots_schedule(const struct raftlog *log)
{
    const struct snapshots *s = &log->snapshots;
    const uint32_t members = s->taken == 0 && log->servers_n > 0 ? log->servers_n : 1;
    uint32_t rank = 0;
    while (rank < members - 1 && log->servers[rank] != log->config.id)
        rank++;
    return (struct snapshot_schedule){.fixed_bytes = log->config.snapshot_log_bytes,
                                      .fixed_entries = log->config.snapshot_log_entries,
                                      .map_bytes = log->config.disk_map_bytes,
                                      .free_bytes = log->free_bytes,
                                      .state_bytes = s->state_bytes,
                                      .snapshot_bytes = s->newest.m.size,
                                      .log_bytes = s->log_bytes,
                                      .log_entries = s->log_entries,
                                      .rank = rank,
                                      .members = members};
}

static bool take_due(const struct raftlog *log)
{
    const struct snapshots *s = &log->snapshots;
    if (s->takes_n > 0)
        return true;
    struct snapshot_schedule schedule = snapshots_schedule(log);
    if (prefers_checkpoint(log)) {
        struct snapshot_schedule checkpoint = schedule;
        snapshot_schedule_assume_checkpoint(&checkpoint);
        /* A lagging follower keeps the intervals of an image, which it would else need. */
        if (snapshot_schedule_is_due(&checkpoint) && !has_lagging_follower(log, true))
            schedule = checkpoint;
    }
    /* A checkpoint serves no peer, and it keeps the files of expired history on the disk. */
    const bool outdated =
        snapshot_is_checkpoint(&s->newest) && (needs_image(log) || s->state_bytes < s->state_bytes_peak / 2);
    /* A failed try has reset the counts of the schedule, and a full log lets them grow no more. */
    const bool big = s->failures > 0 || outdated || snapshots_need_replacement(log) ||
                     (snapshot_schedule_is_due(&schedule) && !keeps_log_for_follower(log));
    return big && (s->failed_ms == 0 || log_now_ms() - s->failed_ms >= RETRY_MS);
}

/* ---- installing ---- */

struct restore {
    uv_work_t work;
    struct raftlog *log;
    int (*restore)(void *data, const struct raftlog_snapshot *snapshot);
    void *app_data;
    struct raftlog_snapshot snapshot;
    int status;
};

/* WORKER THREAD. */
static void restore_run(uv_work_t *work)
{
    struct restore *r = work->data;
    r->status = r->restore(r->app_data, &r->snapshot);
}

const char *snapshots_choose_remedy(int status)
{
    if (status == ASSENT_NO_SPACE)
        return "The disk is full: free some space, then start this node again";
    return status == ASSENT_UNSUPPORTED ? "Use the version of assent that wrote it" : DISK_REMEDY;
}

static void restore_done(uv_work_t *work, int cancelled)
{
    struct restore *r = work->data;
    struct raftlog *log = r->log;
    struct snapshots *s = &log->snapshots;
    int status = cancelled != 0 ? ASSENT_SHUTDOWN : r->status;
    free(r);
    s->restoring = false;
    if (!log->stopped && status != 0) {
        log_break(log, "the snapshot at index %llu could not be restored (%s). %s",
                  (unsigned long long)s->installing.m.index, assent_error_name(status),
                  snapshots_choose_remedy(status));
    } else if (!log->stopped) {
        remember_previous(log);
        own_manifest_clear(&s->newest);
        s->newest = s->installing;
        s->installing = (struct own_manifest){0};
        s->install_recorded = false;
        s->log_bytes = s->log_entries = 0;
        s->installed++;
        s->failures = 0;
        log->applied_index = s->newest.m.index;
        if (log->app.restored != NULL)
            log->app.restored(log->app.data, s->newest.m.index);
        log_event(log, 1, "snapshot_installed", "index=%llu term=%llu bytes=%llu",
                  (unsigned long long)s->newest.m.index, (unsigned long long)s->newest.m.term,
                  (unsigned long long)s->newest.m.size);
        proposals_installed(log, log->applied_index);
        log_check(log, core_installed(log->core, log_now_ms(), &s->newest.m));
        clean_begin(log);
    }
    log_job_done(log);
}

void snapshots_install(struct raftlog *log, const struct snapshot_manifest *m)
{
    struct snapshots *s = &log->snapshots;
    assert(!s->restoring);
    if (!own_manifest_set(&s->installing, m)) {
        log_break(log, "out of memory while installing a snapshot");
        return;
    }
    s->install_recorded = false;
    disk_install(log->disk, m);
}

void snapshots_log_replaced(struct raftlog *log)
{
    log->snapshots.install_recorded = log->snapshots.installing.present;
}

static void restore_begin(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    struct restore *r = calloc(1, sizeof *r);
    if (r == NULL) {
        log_break(log, "out of memory while installing a snapshot");
        return;
    }
    r->log = log;
    r->restore = log->app.restore;
    r->app_data = log->app.data;
    r->work.data = r;
    snapshot_describe(log, &s->installing.m, &r->snapshot);
    int rv = uv_queue_work(log->loop, &r->work, restore_run, restore_done);
    assert(rv == 0);
    log->jobs++;
    s->restoring = true;
}

/* ---- from time to time ---- */

static void inspect_files(struct raftlog *log)
{
    log->snapshots.inspected = true;
    snapshots_measure_state(log);
    snapshots_check_presence(log);
}

void snapshots_turn(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    /* A snapshot may be due at once, and the application knows only after the open whether it can take
     * checkpoints. */
    if (!s->inspected)
        inspect_files(log);
    if (!effects_empty(log))
        return;
    if (s->installing.present && s->install_recorded && !s->restoring && s->dump == NULL)
        restore_begin(log);
    if (s->takes_n > 0 && s->newest.present)
        answer_takes(log, 0);
    if (!may_take(log) || !take_due(log))
        return;
    /* A new entry may need the very follower that waits for the snapshot.  So if nothing was applied since,
     * the same file is written again, which works unless another release has written the first one. */
    const bool repairs = snapshots_need_replacement(log) && log->applied_index == s->newest.m.index;
    if (repairs && s->unrepaired_index == s->newest.m.index) {
        int refusal = core_ensure_new_entry(log->core, log_now_ms());
        if (refusal == ASSENT_STOPPED)
            log_check(log, refusal);
        return;
    }
    /* An image also replaces a checkpoint of the same index. */
    const bool replaces = snapshot_is_checkpoint(&s->newest) && !prefers_checkpoint(log);
    int rv = repairs || replaces || log->applied_index > s->newest.m.index
                 ? take(log)
                 : ASSENT_NOT_FOUND; /* nothing at all yet */
    if (rv != 0)
        answer_takes(log, rv);
}

void snapshots_housekeeping(struct raftlog *log, uint64_t now_ms)
{
    struct snapshots *s = &log->snapshots;
    if (s->pinned_index != 0 && now_ms >= s->pinned_until_ms) {
        s->pinned_index = 0;
        clean_begin(log);
    }
    inspect_files(log);
    snapshots_retry_pull(log, now_ms);
}

void snapshots_fail(struct raftlog *log, int status)
{
    answer_takes(log, status);
}

void snapshots_close(struct raftlog *log)
{
    struct snapshots *s = &log->snapshots;
    assert(s->dump == NULL && !s->restoring && !s->cleaning && !s->pull_finishing && s->serves_n == 0 &&
           !s->verifying);
    if (s->pull != NULL)
        snapshot_pull_close(s->pull);
    own_manifest_clear(&s->newest);
    own_manifest_clear(&s->recording);
    own_manifest_clear(&s->installing);
}
