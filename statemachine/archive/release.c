/* Releasing the settled entries of the queue, which shrinks their transactions. */
#include "statemachine/archive/release.h"

#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/shrink.h"

/* Entries that one firing of the timer releases. */
#define RELEASED_ENTRIES 4

bool archive_load_txn(struct store_txn *store, const struct archive_entry *e, struct txn *t)
{
    return txn_load(store, key_bytes(&e->id), t) && txn_ended(t->status) && t->finished_us == e->finished_us;
}

/* False: rows of the transaction are left for the next firing. */
static bool release_txn(struct apply *a, const struct archive_entry *e, bool archived)
{
    struct txn t;
    if (!archive_load_txn(a->txn, e, &t) || !archive_is_last_entry(e, txn_count_archived_branches(&t)))
        return true;
    if (archived && !txn_shrink(a, key_bytes(&e->id), &t))
        return false;
    const int64_t due_us = t.finished_us + retention_us(a->txn);
    /* Its timer has found it queued, and was set far ahead; unless it ended under a longer retention. */
    if (due_us <= a->now_us && t.finished_us > settings_load_shortened_us(a->txn))
        timer_set_removal(a, due_us, TIMER_RETENTION, key_bytes(&e->id));
    return true;
}

void archive_release_entries(struct apply *a, struct assent_bytes id)
{
    struct archive_state s;
    struct archive_entry e;
    int64_t epoch_us;
    uint64_t number;
    (void)id;
    (void)archive_load_state(a->txn, &s);
    for (int i = 0; i < RELEASED_ENTRIES; i++) {
        if (!archive_load_first_entry(a->txn, 0, &epoch_us, &number, &e) ||
            (epoch_us == s.epoch_us && number >= s.shown.settled))
            return;
        if (e.kind == ARCHIVE_TXN && !release_txn(a, &e, epoch_us == s.epoch_us))
            break;
        archive_remove_entry(a->txn, epoch_us, number);
    }
    archive_start_release(a);
}
