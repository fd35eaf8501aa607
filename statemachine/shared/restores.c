/* Records restores, and converts between elapsed time and places in listings. */
#include "statemachine/shared/restores.h"

#include <stdlib.h>
#include <sys/param.h>

#include "statemachine/lookup.h"
#include "statemachine/store/row.h"

#define RESTORE_BYTES 40

static const char restores_key[] = "restores";

struct restore {
    int64_t backup_us, restored_us;           /* elapsed time */
    int64_t backup_wall_us, restored_wall_us; /* the history between them was lost */
    uint64_t incarnation;                     /* before it; above 1: that cluster was restored too */
};

static struct assent_bytes load_row(struct store_txn *store)
{
    struct assent_bytes row;
    return store_get(store, STORE_META, bytes_of(restores_key), &row) ? row : bytes_of("");
}

static bool take_restore(struct assent_bytes *row, struct restore *r)
{
    if (row->size == 0)
        return false;
    r->backup_us = (int64_t)row_take_u64(row);
    r->restored_us = (int64_t)row_take_u64(row);
    r->backup_wall_us = (int64_t)row_take_u64(row);
    r->restored_wall_us = (int64_t)row_take_u64(row);
    r->incarnation = row_take_u64(row);
    return true;
}

/* The wall time that passed without being counted as elapsed. */
static int64_t measure_skip(const struct restore *r)
{
    return MAX(0, (r->restored_wall_us - r->backup_wall_us) - (r->restored_us - r->backup_us));
}

void restores_record(struct apply *a, int64_t backup_us, uint64_t incarnation)
{
    if (a->level < LEVEL_RESTORES)
        return;
    const struct assent_bytes old = load_row(a->txn);
    struct row_writer w = {malloc(old.size + RESTORE_BYTES), 0, old.size + RESTORE_BYTES};
    assert(w.base != NULL);
    row_put(&w, old.base, old.size);
    row_put_u64(&w, (uint64_t)backup_us);
    row_put_u64(&w, (uint64_t)a->now_us);
    row_put_u64(&w, (uint64_t)wall_of(a->wall, backup_us));
    row_put_u64(&w, (uint64_t)wall_of(a->wall, a->now_us));
    row_put_u64(&w, incarnation);
    store_put(a->txn, STORE_META, bytes_of(restores_key), row_written(&w));
    free(w.base);
}

int64_t restores_find_latest_wall_us(struct store_txn *store)
{
    struct assent_bytes row = load_row(store);
    int64_t latest_us = 0;
    for (struct restore r; take_restore(&row, &r);)
        latest_us = MAX(latest_us + 1, r.restored_wall_us);
    return latest_us;
}

/* All zero if there was none. */
static struct restore load_latest(struct store_txn *store)
{
    struct assent_bytes row = load_row(store);
    struct restore r = {.restored_us = 0};
    while (take_restore(&row, &r))
        ;
    return r;
}

int64_t restores_find_latest_us(struct store_txn *store)
{
    return load_latest(store).restored_us;
}

int64_t restores_estimate_latest_wall_us(const struct apply *a)
{
    const int64_t restored_us = restores_find_latest_us(a->txn);
    if (a->level < LEVEL_RESTORE_CLOCKS || restored_us == 0)
        return restores_find_latest_wall_us(a->txn);
    return a->wall_us - (a->now_us - restored_us);
}

/* The clock may have been corrected after the restore.  Gives the earliest and the latest time of the restore
 * by any of its settings since. */
static struct sm_period bound_restore_time(const struct wall *wall, const struct restore *r)
{
    struct sm_period bounds = {r->restored_wall_us, r->restored_wall_us};
    for (uint32_t i = wall->n; i > 0 && wall->rows[i - 1].from_us > r->restored_us; i--) {
        bounds.from_us = MIN(bounds.from_us, r->restored_us + wall->rows[i - 1].apart_us);
        bounds.to_us = MAX(bounds.to_us, r->restored_us + wall->rows[i - 1].apart_us);
    }
    return bounds;
}

uint64_t restores_measure_clock_gain(const struct apply *a)
{
    const struct restore r = load_latest(a->txn);
    if (a->level < LEVEL_RESTORE_CLOCKS || r.restored_us == 0)
        return 0;
    return (uint64_t)(bound_restore_time(a->wall, &r).to_us - r.restored_wall_us);
}

int64_t restores_find_place(struct store_txn *store, int64_t elapsed_us)
{
    struct assent_bytes row = load_row(store);
    int64_t skipped_us = 0;
    for (struct restore r; take_restore(&row, &r) && elapsed_us > r.restored_us;)
        skipped_us += measure_skip(&r);
    return elapsed_us > INT64_MAX - skipped_us ? INT64_MAX : elapsed_us + skipped_us;
}

int64_t restores_find_elapsed(struct store_txn *store, int64_t place)
{
    struct assent_bytes row = load_row(store);
    for (struct restore r; take_restore(&row, &r) && place > r.restored_us;)
        place = MAX(r.restored_us, place - measure_skip(&r));
    return place;
}

/* The lost cluster's elapsed time may have fallen behind its wall time by any amount. */
void restores_widen_lookup(const struct apply *a, int64_t from_us, int64_t to_us, struct sm_lookup *lookup)
{
    struct assent_bytes row = load_row(a->txn);
    int64_t skipped_us = 0;
    for (struct restore r; take_restore(&row, &r); skipped_us += measure_skip(&r)) {
        const int64_t end_us = bound_restore_time(a->wall, &r).to_us;
        if (from_us >= end_us || to_us <= r.backup_wall_us)
            continue;
        const int64_t first = r.backup_us + skipped_us;
        const int64_t length_us = MIN(to_us, end_us) - r.backup_wall_us + WALL_BEHIND_US;
        lookup->first = MIN(lookup->first, first);
        lookup->end = MAX(lookup->end, first + length_us);
    }
}

void restores_list_losses(const struct apply *a, struct sm_lookup *lookup)
{
    struct assent_bytes row = load_row(a->txn);
    bool complete = true;
    uint32_t n = 0;
    for (struct restore r; take_restore(&row, &r); n++) {
        complete = complete && n < SM_LOSSES_MAX && (n > 0 || r.incarnation <= 1);
        lookup->lost[n % SM_LOSSES_MAX] =
            (struct sm_period){r.backup_wall_us, bound_restore_time(a->wall, &r).from_us};
        lookup->forks_from_us = complete ? r.backup_wall_us : 0;
    }
    lookup->losses = MIN(n, SM_LOSSES_MAX);
}

bool restores_has_any(struct store_txn *store)
{
    return load_row(store).size > 0;
}
