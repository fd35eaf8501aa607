/* The thread beside the writer's that works on LMDB; see mover.h. */
#include "raftlog/storage/mover.h"

#include "raftlog/storage/writer.h"

bool mover_can_trim(const struct extent *lmdb)
{
    return lmdb->compact != 0 && lmdb->first <= lmdb->compact && lmdb->first < lmdb->last;
}

static int trim(struct disk *d, struct MDB_txn *txn, struct outcome *out)
{
    const struct extent *x = &out->extent;
    if (!mover_can_trim(x))
        return 0;
    return transact_trim(d, txn, x->compact < x->last ? x->compact : x->last - 1, out);
}

/* One transaction.  Returns an error code of LMDB's. */
static int move(void *data)
{
    struct disk *d = data;
    struct move *m = &d->mover.move;
    struct MDB_txn *txn;
    struct outcome out = {.extent = m->extent};
    const uint64_t place[2] = {d->journal.generation, m->number};
    int rc = logdb_begin(&d->db, true, &txn);
    if (rc != 0)
        return rc;
    for (const struct op *op = m->list; op != NULL && rc == 0; op = op->next)
        rc = transact_op(d, txn, op, &out);
    if (rc == 0 && m->list != NULL)
        rc = logdb_put_record(&d->db, txn, RECORD_JOURNAL, place, 2);
    if (rc == 0)
        rc = trim(d, txn, &out);
    if (rc == 0)
        rc = logdb_entry_bytes(&d->db, txn, &out.extent.bytes);
    if (rc != 0) {
        logdb_abort(txn);
        return rc;
    }
    m->extent = out.extent;
    return logdb_commit(txn);
}

static void *run(void *data)
{
    struct disk *d = data;
    struct mover *m = &d->mover;
    pthread_setname_np(pthread_self(), "log-mover");
    pthread_mutex_lock(&d->mutex);
    for (;;) {
        while (!m->busy && !m->stop)
            pthread_cond_wait(&m->wake, &d->mutex);
        if (!m->busy)
            break;
        pthread_mutex_unlock(&d->mutex);
        m->move.rc = logdb_protect(&d->db, move, d);
        writer_drop(m->move.list);
        m->move.list = NULL;
        pthread_mutex_lock(&d->mutex);
        m->busy = false;
        m->done = true;
        pthread_cond_signal(&d->work);
    }
    pthread_mutex_unlock(&d->mutex);
    return NULL;
}

bool mover_start(struct disk *d)
{
    pthread_cond_init(&d->mover.wake, NULL);
    d->mover.runs = pthread_create(&d->mover.thread, NULL, run, d) == 0;
    return d->mover.runs;
}

void mover_stop(struct disk *d)
{
    if (!d->mover.runs)
        return;
    pthread_mutex_lock(&d->mutex);
    d->mover.stop = true;
    pthread_cond_signal(&d->mover.wake);
    pthread_mutex_unlock(&d->mutex);
    pthread_join(d->mover.thread, NULL);
    pthread_cond_destroy(&d->mover.wake);
    d->mover.runs = false;
}

void mover_begin(struct disk *d)
{
    d->mover.busy = true;
    pthread_cond_signal(&d->mover.wake);
}
