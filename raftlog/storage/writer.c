/* The thread that writes the log: everything queued while one commit runs forms the next one.
 *
 * Happy path: the loop queues an operation and wakes the thread; the thread takes what is
 * queued, writes it to the journal, or to LMDB with all that the journal has, notes what
 * became durable in `report` and wakes the loop, which calls back.  What fills a file of the
 * journal the mover gives to LMDB meanwhile.  Failure: the first error
 * ends writing for good.  What is queued is dropped, whoever waits gets the error, `failed` is
 * called once, and no later operation is written or acknowledged: after EIO the kernel may
 * have thrown away dirty pages that a later fdatasync does not mention (Rebello et al., "Can
 * Applications Recover from fsync Failures?", 2020). */
#include "raftlog/storage/writer.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "assent/error.h"
#include "common/planted.h"

/* Tree and free-list pages a commit writes besides its entries, generously. */
#define FULL_SLACK_BYTES (1024 * 1024)

static uint64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

struct snapshot_manifest *manifest_copy(const struct snapshot_manifest *manifest)
{
    struct snapshot_manifest *copy = malloc(sizeof *copy + manifest->configuration.size);
    if (copy == NULL)
        return NULL;
    *copy = *manifest;
    copy->configuration.base = (uint8_t *)(copy + 1);
    if (manifest->configuration.size > 0)
        memcpy(copy + 1, manifest->configuration.base, manifest->configuration.size);
    return copy;
}

void writer_drop(struct op *list)
{
    while (list != NULL) {
        struct op *op = list;
        list = op->next;
        for (uint32_t i = 0; op->type == OP_APPEND && i < op->n; i++)
            entry_unref(op->entries[i]);
        free(op->manifest);
        free(op);
    }
}

struct witness_note writer_note(struct disk *d)
{
    const struct extent *x = &d->extent;
    return (struct witness_note){.commit = d->journaling ? d->number : logdb_commit_number(&d->db),
                                 .last = x->last,
                                 .crc = x->last_crc,
                                 .term = x->term,
                                 .vote = x->vote};
}

static bool fails_now(struct disk *d)
{
    d->commits += d->started;
    return d->started && d->commits == d->config.fail_commit_at && d->config.fail_errno != 0;
}

/* A commit is durable. */
static void follow(struct disk *d, const struct extent *extent, bool journaled)
{
    d->extent = *extent;
    const struct witness_note note = writer_note(d);
    witness_note(&d->witness, &note, journaled ? d->journal.generation : 0);
    __atomic_store_n(&d->used_bytes, extent->bytes, __ATOMIC_RELAXED);
}

/* ---- by the journal ---- */

static int write_journal(struct disk *d, const struct op *list, struct outcome *out)
{
    *out = (struct outcome){.extent = d->extent};
    extent_follow(&out->extent, list);
    for (const struct op *op = list; op != NULL; op = op->next) {
        out->appended = out->appended || op->type == OP_APPEND;
        out->entries += op->type == OP_APPEND ? op->n : 0;
        out->bytes += op->bytes;
    }
    int rc = fails_now(d) ? d->config.fail_errno : 0;
    if (rc == 0)
        rc = journal_write(&d->journal, list, d->number + 1, out->extent.term, out->extent.vote,
                           !PLANTED(REPLY_BEFORE_SYNC));
    if (rc != 0 && !PLANTED(ERROR_IGNORED))
        return rc;
    d->number++;
    d->behind_bytes += out->bytes;
    follow(d, &out->extent, true);
    return 0;
}

/* What the journal has taken is freed when LMDB has it. */
static void keep_behind(struct disk *d, struct op *list)
{
    for (struct op *op = list, *next; op != NULL; op = next) {
        next = op->next;
        op->next = NULL;
        op->waiter = NULL;
        *d->behind.tail = op;
        d->behind.tail = &op->next;
    }
}

/* ---- by LMDB ---- */

static void nothing_behind(struct disk *d)
{
    d->behind = (struct op_queue){NULL, &d->behind.head};
    d->behind_bytes = 0;
}

static int write_behind(struct disk *d, struct MDB_txn *txn, struct outcome *out)
{
    int rc = 0;
    if (d->behind.head == NULL)
        return 0;
    out->extent = d->lmdb;
    for (const struct op *op = d->behind.head; op != NULL && rc == 0; op = op->next)
        rc = transact_op(d, txn, op, out);
    assert(rc != 0 || (out->extent.last == d->extent.last && out->extent.term == d->extent.term));
    *out = (struct outcome){.extent = out->extent}; /* they were told */
    return rc;
}

/* The journal begins with the first commit of a started writer and ends with its last one. */
static int write_formats(struct disk *d, struct MDB_txn *txn, bool journals)
{
    uint64_t format = d->plain_format | (journals ? FORMAT_JOURNAL : 0);
    uint64_t place[2] = {d->journal.generation, d->number + 1};
    int rc = 0;
    if (journals && !d->journaling) {
        place[1] = logdb_commit_number(&d->db) + 1;
        place[0] = d->journal.generation = place[1];
    }
    if (format != d->written_format)
        rc = logdb_put_record(&d->db, txn, RECORD_FORMAT, &format, 1);
    if (rc == 0 && journals)
        rc = logdb_put_record(&d->db, txn, RECORD_JOURNAL, place, 2);
    d->written_format = format;
    d->number = place[1];
    return rc;
}

/* Write `list` (may be empty: compaction only) in one transaction, behind what the journal has.
 * `d->extent` changes only when it is durable. */
static int commit_list(struct disk *d, const struct op *list, struct outcome *out)
{
    struct MDB_txn *txn;
    const bool journals = d->started && journal_is_open(&d->journal) && !d->ending;
    *out = (struct outcome){.extent = d->extent};
    int rc = logdb_begin(&d->db, true, &txn);
    if (rc != 0)
        return rc;
    rc = write_behind(d, txn, out);
    for (const struct op *op = list; op != NULL && rc == 0; op = op->next)
        rc = transact_op(d, txn, op, out);
    if (rc == 0 && out->extent.compact != 0 && (!journals || list == NULL || !mover_can_trim(&out->extent)))
        rc = transact_trim(d, txn, out->extent.compact, out);
    if (rc == 0)
        rc = write_formats(d, txn, journals);
    if (rc == 0)
        rc = logdb_entry_bytes(&d->db, txn, &out->extent.bytes);
    if (rc == 0 && fails_now(d))
        rc = d->config.fail_errno;
    if (rc != 0) {
        logdb_abort(txn);
        return rc;
    }
    rc = logdb_commit(txn);
    if (rc == 0 || PLANTED(ERROR_IGNORED)) {
        rc = 0;
        writer_drop(d->behind.head);
        nothing_behind(d);
        journal_restart(&d->journal);
        d->lmdb = out->extent;
        if (journals != d->journaling) { /* both kinds of notes begin, or end, here */
            d->journaling = false;
            follow(d, &out->extent, false);
        }
        d->journaling = journals;
        follow(d, &out->extent, journals);
    }
    return rc;
}

struct list_commit {
    struct disk *disk;
    const struct op *list;
    struct outcome *out;
};

static int run_list_commit(void *data)
{
    const struct list_commit *c = data;
    return commit_list(c->disk, c->list, c->out);
}

static int write_list(struct disk *d, const struct op *list, struct outcome *out)
{
    return logdb_protect(&d->db, run_list_commit, &(struct list_commit){d, list, out});
}

int writer_now(struct disk *disk, struct op *op)
{
    struct outcome out;
    assert(!disk->started);
    return write_list(disk, op, &out);
}

/* ---- the thread ---- */

/* Not uv_async_send(): before libuv 1.45, a loop that preempts its sender spins until that runs again. */
static void wake_loop(struct disk *d)
{
    const int rc = eventfd_write(d->wake_fd, 1);
    assert(rc == 0);
}

/* Take operations off the queue for one commit.  Called with the mutex held. */
static struct op *take(struct disk *d)
{
    struct op *list = d->queue.head;
    struct op *last = NULL;
    uint64_t bytes = 0;
    for (struct op *op = list; op != NULL; op = op->next) {
        if (last != NULL && bytes + op->bytes > WRITER_COMMIT_BYTES)
            break;
        bytes += op->bytes;
        last = op;
    }
    if (last != NULL) {
        d->queue.head = last->next;
        last->next = NULL;
        if (d->queue.head == NULL)
            d->queue.tail = &d->queue.head;
    }
    return list;
}

static void finish_waiters(const struct op *list, int rc)
{
    for (const struct op *op = list; op != NULL; op = op->next) {
        if (op->waiter != NULL) {
            op->waiter->done = true;
            op->waiter->rc = rc;
        }
    }
}

static void add_stat(struct report *r, const struct commit_stat *stat)
{
    if (r->stats_n < WRITER_STATS_MAX) {
        r->stats[r->stats_n++] = *stat;
        return;
    }
    struct commit_stat *sum = &r->stats[WRITER_STATS_MAX - 1]; /* the loop is far behind: it gets a total */
    sum->us += stat->us;
    sum->bytes += stat->bytes;
    sum->entries += stat->entries;
}

/* A commit is durable.  Mutex held. */
static void note_commit(struct disk *d, const struct op *list, const struct outcome *out,
                        const struct commit_stat *stat, struct snapshot_manifest *newest)
{
    struct report *r = d->report;
    for (const struct op *op = list; op != NULL; op = op->next)
        r->voted = r->voted || (op->type == OP_PUT && strcmp(op->record, RECORD_VOTE) == 0);
    if (out->installed > 0)
        r->appended = false; /* earlier appends the loop has not heard of are gone with the install */
    if (out->appended) {
        r->appended = true;
        r->index = out->extent.last;
        r->term = out->extent.last_term;
    }
    r->installed += out->installed;
    r->recorded += out->recorded;
    if (newest != NULL) {
        free(r->newest);
        r->newest = newest;
    }
    r->extent = d->extent;
    r->any = true;
    add_stat(r, stat);
}

/* LMDB turns a write that was cut short by a full disk into EIO.  An operator should read
 * "full", so look: less room than this commit needed means that this is what happened. */
static int explain(const struct disk *d, int rc, uint64_t bytes)
{
    struct statvfs info;
    if (rc == EIO && fstatvfs(d->lock_fd, &info) == 0 &&
        (uint64_t)info.f_bavail * info.f_frsize < bytes + FULL_SLACK_BYTES)
        return ENOSPC;
    return rc;
}

/* Writing is over.  Mutex held; takes everything that is queued and gives it for freeing. */
static struct op *note_failure(struct disk *d, int rc)
{
    struct report *r = d->report;
    struct op *dropped = d->queue.head;
    d->queue = (struct op_queue){NULL, &d->queue.head};
    d->broken = true;
    r->error = logdb_errno(rc);
    snprintf(r->what, sizeof r->what, "commit %" PRIu32 " of the log in %s failed: %s", d->commits,
             d->config.dir, logdb_sentence(rc));
    finish_waiters(dropped, rc);
    __atomic_store_n(&d->queued_bytes, 0, __ATOMIC_RELAXED);
    return dropped;
}

static bool commit_is_slow(const struct disk *d)
{
    return d->config.slow_commit_us != 0 && d->commits >= d->config.fail_commit_at;
}

/* LMDB has what the mover gave it.  Mutex held. */
static int follow_mover(struct disk *d)
{
    const struct mover *m = &d->mover;
    if (!m->done)
        return 0;
    d->mover.done = false;
    if (m->move.rc != 0)
        return explain(d, m->move.rc, 2 * d->journal.size);
    d->lmdb = m->move.extent;
    d->extent.first = d->lmdb.first;
    d->extent.compact = d->lmdb.compact;
    d->extent.bytes = d->lmdb.bytes + d->behind_bytes;
    return 0;
}

/* Until LMDB is the writer's.  Mutex held, released while waiting. */
static int wait_for_mover(struct disk *d)
{
    while (d->mover.busy)
        pthread_cond_wait(&d->work, &d->mutex);
    return follow_mover(d);
}

/* Work for the mover: the journal's current file if it is `full`, and what compaction is due.  Mutex held. */
static void move_on(struct disk *d, bool full)
{
    d->mover.move = (struct move){.extent = d->lmdb, .number = d->number};
    if (full) {
        d->mover.move.list = d->behind.head;
        nothing_behind(d);
        journal_turn(&d->journal);
    }
    mover_begin(d);
}

/* Take, write, tell.  Mutex held on entry and exit, released while writing. */
static void turn(struct disk *d)
{
    struct op *list = take(d);
    struct outcome out = {0};
    struct snapshot_manifest *newest = NULL;
    uint64_t start = now_us();
    __atomic_store_n(&d->current_commit, ++d->turns, __ATOMIC_RELAXED);
    bool quick = d->journaling && !d->ending && journal_takes(&d->journal, list);
    bool full = quick && (!journal_has_room(&d->journal, list) ||
                          (!d->mover.busy && journal_is_full(&d->journal, list)));
    int rc = !quick || full ? wait_for_mover(d) : 0;
    if (rc == 0 && full)
        move_on(d, true);
    pthread_mutex_unlock(&d->mutex);

    if (rc == 0)
        rc = quick ? write_journal(d, list, &out) : write_list(d, list, &out);
    if (commit_is_slow(d)) {
        struct timespec pause = {d->config.slow_commit_us / 1000000,
                                 (long)(d->config.slow_commit_us % 1000000) * 1000};
        nanosleep(&pause, NULL);
    }
    if (rc == 0 && out.newest != NULL) {
        newest = manifest_copy(out.newest);
        assert(newest != NULL); /* a few hundred bytes */
    }
    struct commit_stat stat = {now_us() - start, out.bytes, out.entries};
    uint64_t bytes = 0;
    for (const struct op *op = list; op != NULL; op = op->next)
        bytes += op->bytes;
    rc = explain(d, rc, bytes);
    __atomic_fetch_sub(&d->queued_bytes, bytes, __ATOMIC_RELAXED);

    pthread_mutex_lock(&d->mutex);
    if (rc == 0)
        rc = follow_mover(d); /* its error ends writing like any other */
    finish_waiters(list, rc);
    struct op *dropped = NULL;
    if (rc == 0)
        note_commit(d, list, &out, &stat, newest);
    else
        dropped = note_failure(d, rc);
    pthread_cond_broadcast(&d->durable);
    pthread_mutex_unlock(&d->mutex);

    /* Wake the loop first; freeing and growing can wait. */
    wake_loop(d);
    if (quick && rc == 0)
        keep_behind(d, list);
    else
        writer_drop(list);
    writer_drop(dropped);
    if (rc == 0 && !quick && d->config.presize_bytes != 0)
        logdb_write_ahead(&d->db, WRITER_AHEAD_BYTES);
    __atomic_store_n(&d->current_commit, 0, __ATOMIC_RELAXED);
    pthread_mutex_lock(&d->mutex);
}

/* Until there is work.  Planted: what is written is synced when nothing was asked for in
 * a while. */
static void wait_for_work(struct disk *d)
{
    struct timespec until;
    if (!PLANTED(REPLY_BEFORE_SYNC)) {
        pthread_cond_wait(&d->work, &d->mutex);
        return;
    }
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_nsec += 30 * 1000000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    if (pthread_cond_timedwait(&d->work, &d->mutex, &until) != 0)
        logdb_sync(&d->db);
}

/* Is compaction due that the writer itself has to do? */
static bool is_behind(struct disk *d)
{
    if (d->extent.compact == 0)
        return false;
    if (!d->journaling || d->stop)
        return true;
    if (!d->mover.busy && mover_can_trim(&d->lmdb))
        move_on(d, false);
    return false;
}

/* The mover has failed while the writer had nothing to do.  Mutex held. */
static void give_up(struct disk *d, int rc)
{
    struct op *dropped = note_failure(d, rc);
    pthread_cond_broadcast(&d->durable);
    wake_loop(d);
    writer_drop(dropped);
}

static void *run(void *data)
{
    struct disk *d = data;
    pthread_setname_np(pthread_self(), "log-writer");
    if (journal_is_open(&d->journal) && !mover_start(d))
        journal_close(&d->journal);
    pthread_mutex_lock(&d->mutex);
    while (!d->broken) {
        int rc = follow_mover(d);
        if (rc != 0) {
            give_up(d, rc);
            break;
        }
        bool idle = !is_behind(d) && d->queue.head == NULL;
        d->ending = idle && d->stop;
        if (!idle || (d->ending && d->journaling))
            turn(d);
        else if (d->stop)
            break; /* everything that was queued is written */
        else
            wait_for_work(d);
    }
    while (!d->stop) /* broken: nothing more is written, but the handle is still in use */
        pthread_cond_wait(&d->work, &d->mutex);
    pthread_mutex_unlock(&d->mutex);
    mover_stop(d);
    pthread_mutex_lock(&d->mutex);
    bool report = d->started;
    d->report->ended = true;
    pthread_mutex_unlock(&d->mutex);
    if (report)
        wake_loop(d); /* the last touch: the loop joins us when it hears of it */
    return NULL;
}

/* ---- the loop's side ---- */

static struct op *op_new(enum op_type type, uint32_t entries)
{
    struct op *op = calloc(1, sizeof *op + entries * sizeof op->entries[0]);
    assert(op != NULL); /* an operation the core counts on cannot be lost: without memory the process stops */
    op->type = type;
    return op;
}

/* False: broken, the operation was dropped. */
static bool enqueue(struct disk *d, struct op *op)
{
    assert(!d->state.pristine); /* what has no owner could not be opened again */
    pthread_mutex_lock(&d->mutex);
    bool taken = !d->broken;
    if (taken) {
        assert(!d->stop);
        __atomic_fetch_add(&d->queued_bytes, op->bytes, __ATOMIC_RELAXED);
        *d->queue.tail = op;
        d->queue.tail = &op->next;
    }
    pthread_mutex_unlock(&d->mutex);
    if (taken)
        pthread_cond_signal(&d->work); /* not before: the thread would wake up to wait for the mutex */
    else
        writer_drop(op);
    return taken;
}

void writer_queue(struct disk *d, const struct op *source)
{
    assert(source->type == OP_PUT);
    struct op *op = op_new(OP_PUT, 0);
    *op = *source;
    enqueue(d, op);
}

int writer_wait(struct disk *d, struct op *source)
{
    int rc;
    if (!d->started)
        return logdb_error(writer_now(d, source));
    struct waiter waiter = {0};
    struct op *op = op_new(source->type, 0);
    *op = *source;
    op->waiter = &waiter;
    if (!enqueue(d, op))
        return ASSENT_IO;
    pthread_mutex_lock(&d->mutex);
    while (!waiter.done)
        pthread_cond_wait(&d->durable, &d->mutex);
    rc = waiter.rc;
    pthread_mutex_unlock(&d->mutex);
    return logdb_error(rc);
}

int disk_persist_vote(struct disk *disk, uint64_t term, uint64_t vote)
{
    struct op op = {.type = OP_PUT, .record = RECORD_VOTE, .fields = {term, vote}, .n = 2};
    assert(!disk->state.pristine && term >= disk->state.term);
    int error = writer_wait(disk, &op);
    if (error == 0) {
        disk->state.term = term;
        disk->state.vote = vote;
    }
    return error;
}

void disk_queue_vote(struct disk *disk, uint64_t term, uint64_t vote)
{
    assert(term >= disk->state.term);
    writer_queue(disk, &(struct op){.type = OP_PUT, .record = RECORD_VOTE, .fields = {term, vote}, .n = 2});
}

void disk_append(struct disk *disk, uint64_t first, struct entry *const *entries, uint32_t n)
{
    assert(n > 0 && first > 0);
    struct op *op = op_new(OP_APPEND, n);
    op->index = first;
    op->n = n;
    for (uint32_t i = 0; i < n; i++) {
        assert(entries[i]->index == first + i);
        op->entries[i] = entry_ref(entries[i]);
        op->bytes += LOGDB_VALUE_HEADER + (uint64_t)entries[i]->size;
    }
    enqueue(disk, op);
}

static void enqueue_manifest(struct disk *disk, enum op_type type, const struct snapshot_manifest *manifest)
{
    struct op *op = op_new(type, 0);
    op->manifest = manifest_copy(manifest);
    assert(op->manifest != NULL);
    op->bytes = manifest->configuration.size;
    enqueue(disk, op);
}

void disk_install(struct disk *disk, const struct snapshot_manifest *manifest)
{
    enqueue_manifest(disk, OP_INSTALL, manifest);
}

void disk_record(struct disk *disk, const struct snapshot_manifest *manifest)
{
    enqueue_manifest(disk, OP_RECORD, manifest);
}

void disk_compact(struct disk *disk, uint64_t index)
{
    struct op *op = op_new(OP_COMPACT, 0);
    op->index = index;
    enqueue(disk, op);
}

uint64_t disk_queued_bytes(const struct disk *disk)
{
    return __atomic_load_n(&disk->queued_bytes, __ATOMIC_RELAXED);
}

uint64_t disk_current_commit(const struct disk *disk)
{
    return __atomic_load_n(&disk->current_commit, __ATOMIC_RELAXED);
}

uint64_t disk_used_bytes(const struct disk *disk)
{
    return __atomic_load_n(&disk->used_bytes, __ATOMIC_RELAXED);
}

/* The cached state follows what is durable.  Takes the manifest. */
static void update_state(struct disk *d, struct report *r)
{
    if (r->any) {
        d->state.first_index = r->extent.first;
        d->state.last_index = r->extent.last;
    }
    if (r->voted) {
        d->state.term = r->extent.term;
        d->state.vote = r->extent.vote;
    }
    if (r->newest != NULL) {
        free(d->newest);
        d->newest = r->newest;
        d->state.snapshot = *d->newest;
        r->newest = NULL;
        d->state.has_snapshot = true;
    }
}

static void on_wake_closed(uv_handle_t *handle)
{
    struct disk *d = handle->data;
    void (*closed)(void *data) = d->closed;
    void *data = d->closed_data;
    close(d->wake_fd);
    disk_free(d);
    if (closed != NULL)
        closed(data);
}

/* Take what the writer has noted, and leave it an empty report. */
static struct report *take_report(struct disk *d)
{
    pthread_mutex_lock(&d->mutex);
    struct report *taken = d->report;
    struct report *empty = taken == &d->reports[0] ? &d->reports[1] : &d->reports[0];
    empty->voted = empty->appended = empty->any = empty->ended = false;
    empty->installed = empty->recorded = empty->stats_n = 0;
    empty->newest = NULL;
    empty->error = 0;
    d->report = empty;
    pthread_mutex_unlock(&d->mutex);
    return taken;
}

static void deliver(uv_poll_t *wake, int, int)
{
    struct disk *d = wake->data;
    eventfd_t count;
    (void)eventfd_read(d->wake_fd, &count);
    const struct disk_callbacks *cb = &d->callbacks;
    struct report *r = take_report(d);
    update_state(d, r);
    for (uint32_t i = 0; cb->commit_us != NULL && i < r->stats_n; i++)
        cb->commit_us(cb->data, r->stats[i].us, r->stats[i].entries, r->stats[i].bytes);
    if (r->voted && cb->voted != NULL)
        cb->voted(cb->data, r->extent.term, r->extent.vote);
    /* An append that is still reported came after any install that is: see note_commit(). */
    for (uint32_t i = 0; cb->installed != NULL && i < r->installed; i++)
        cb->installed(cb->data);
    for (uint32_t i = 0; cb->recorded != NULL && i < r->recorded; i++)
        cb->recorded(cb->data);
    if (r->appended && cb->appended != NULL)
        cb->appended(cb->data, r->index, r->term);
    if (r->error != 0 && cb->failed != NULL)
        cb->failed(cb->data, r->error, r->what);
    if (r->ended) {
        pthread_join(d->thread, NULL);
        uv_close((uv_handle_t *)&d->wake, on_wake_closed);
    }
}

static bool open_wake(struct disk *d, uv_loop_t *loop)
{
    d->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (d->wake_fd < 0)
        return false;
    if (uv_poll_init(loop, &d->wake, d->wake_fd) != 0) {
        close(d->wake_fd);
        return false;
    }
    d->wake.data = d;
    const int rc = uv_poll_start(&d->wake, UV_READABLE, deliver);
    assert(rc == 0);
    return true;
}

int disk_start(struct disk *disk, uv_loop_t *loop, const struct disk_callbacks *callbacks)
{
    assert(!disk->started);
    disk->callbacks = *callbacks;
    /* The thread waits at the mutex until there is a loop to report to. */
    pthread_mutex_lock(&disk->mutex);
    int rc = pthread_create(&disk->thread, NULL, run, disk);
    if (rc != 0) {
        pthread_mutex_unlock(&disk->mutex);
        return ASSENT_NOMEM;
    }
    disk->started = open_wake(disk, loop);
    disk->broken = disk->stop = !disk->started;
    pthread_mutex_unlock(&disk->mutex);
    if (!disk->started) {
        pthread_join(disk->thread, NULL); /* it has seen `broken` before anything else */
        return ASSENT_NOMEM;
    }
    return 0;
}

void disk_close(struct disk *disk, void (*closed)(void *data), void *data)
{
    if (!disk->started) {
        disk_free(disk);
        if (closed != NULL)
            closed(data);
        return;
    }
    assert(!disk->closing);
    disk->closing = true;
    disk->closed = closed;
    disk->closed_data = data;
    pthread_mutex_lock(&disk->mutex);
    disk->stop = true;
    pthread_cond_signal(&disk->work);
    pthread_mutex_unlock(&disk->mutex);
}
