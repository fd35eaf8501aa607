/* The deadlines of waits.  A timeout is an ordinary timer.  A date is met by the wall clock, from which the
 * elapsed time drifts whenever all nodes are down.  So dates have an index of their own, and one timer for
 * the first of them, which is all that such a drift has to move.
 *
 *   TXN_INDEX  DATE wall time xid   -> nothing
 *   META       "process_dates"      -> when that timer is due */
#include "statemachine/dates.h"

#include <sys/param.h>

#include "statemachine/shared/timer.h"
#include "statemachine/transactions/process/rows.h"
#include "statemachine/transactions/txn_index.h"

static const char timer_key[] = "process_dates";

static struct assent_bytes make_date_key(struct store_key *k, int64_t wall_us, struct assent_bytes xid)
{
    key_init(k);
    key_u8(k, TXN_INDEX_DATE);
    key_u64(k, (uint64_t)wall_us);
    key_tail(k, xid);
    return key_bytes(k);
}

static bool find_first_date(struct store_txn *store, int64_t *wall_us, struct store_key *xid)
{
    const uint8_t kind = TXN_INDEX_DATE;
    const struct assent_bytes prefix = {&kind, 1};
    struct store_cursor cursor;
    struct assent_bytes key;
    store_cursor_open_prefix(&cursor, store, STORE_TXN_INDEX, prefix);
    const bool found = store_cursor_seek(&cursor, prefix, &key, NULL);
    if (found) {
        (void)row_take_u8(&key);
        *wall_us = (int64_t)row_take_u64(&key);
        *xid = process_copy_text(key);
    }
    store_cursor_close(&cursor);
    return found;
}

void process_plan_dates(struct apply *a)
{
    struct store_key xid, due = {.size = 0};
    struct assent_bytes row;
    int64_t wall_us;
    if (store_get(a->txn, STORE_META, bytes_of(timer_key), &row)) {
        timer_clear(a->txn, (int64_t)row_take_u64(&row), TIMER_DATES, bytes_of(""));
        (void)store_del(a->txn, STORE_META, bytes_of(timer_key));
    }
    if (!find_first_date(a->txn, &wall_us, &xid))
        return;
    const int64_t due_us = a->now_us + MAX(wall_us - a->wall_us, 0);
    timer_set(a->txn, due_us, TIMER_DATES, bytes_of(""));
    key_u64(&due, (uint64_t)due_us);
    store_put(a->txn, STORE_META, bytes_of(timer_key), key_bytes(&due));
}

bool sm_awaits_date(struct sm *sm)
{
    struct assent_bytes row;
    return store_get(sm_read(sm), STORE_META, bytes_of(timer_key), &row);
}

void process_meet_date(struct apply *a, struct assent_bytes id)
{
    (void)id;
    struct store_key xid, k;
    int64_t wall_us;
    if (find_first_date(a->txn, &wall_us, &xid) && wall_us <= a->wall_us) {
        (void)store_del(a->txn, STORE_TXN_INDEX, make_date_key(&k, wall_us, key_bytes(&xid)));
        process_settle(a, key_bytes(&xid));
    }
    process_plan_dates(a);
}

void process_take_timer(struct apply *a, struct assent_bytes id)
{
    const struct store_key xid = process_copy_text(id);
    process_settle(a, key_bytes(&xid));
}

bool process_is_overdue(const struct apply *a, const struct process *p)
{
    return p->state.deadline_us != 0 && p->state.deadline_us <= (p->state.is_date ? a->wall_us : a->now_us);
}

void process_set_deadline(struct apply *a, const struct process *p)
{
    struct store_key k;
    if (p->state.deadline_us == 0)
        return;
    if (!p->state.is_date) {
        timer_set(a->txn, p->state.deadline_us, TIMER_PROCESS, p->xid);
        return;
    }
    store_put(a->txn, STORE_TXN_INDEX, make_date_key(&k, p->state.deadline_us, p->xid), bytes_of(""));
    process_plan_dates(a);
}

/* The timer of the dates stays, and finds nothing if this one was the first. */
void process_clear_deadline(const struct process *p)
{
    struct store_key k;
    if (p->state.deadline_us != 0 && p->state.is_date)
        (void)store_del(p->store, STORE_TXN_INDEX, make_date_key(&k, p->state.deadline_us, p->xid));
    else if (p->state.deadline_us != 0)
        timer_clear(p->store, p->state.deadline_us, TIMER_PROCESS, p->xid);
}
