/* Freezing named resources for unfinished transactions: ask, wait in line, be granted, let go.
 *
 *            FREEZE, free                               a holder upgrades: FREEZE exclusive, others hold it
 *   NONE ------------------> GRANTED (mode, token) ------------------------------> GRANTED and waiting
 *    | \                      ^      |                <-- deadline, UNFREEZE ---      |
 *    |  \ FREEZE, taken       |      |                                                |
 *    |   v     first in line  |      |  UNFREEZE, end of the transaction <------------+
 *    |   WAITING -------------+      v
 *    |      | deadline              NONE
 *    |      v
 *    +-- TIMED_OUT                  FREEZE again begins anew
 *
 * Whoever holds in shared mode shares; exclusive is alone.  A newcomer that could be served
 * still queues after those who wait, so a stream of readers never starves a writer.  Leaving
 * ACTIVE ends all waiting; freezes are kept through the second phase and released in the
 * command that makes the transaction COMMITTED, ROLLED_BACK or STOPPED, so no other transaction
 * sees what a participant has not confirmed or cancelled yet.  Sources: Gray and Reuter,
 * Transaction Processing, chapters 7 and 8. */
#include "statemachine/freeze/freeze.h"

#include <stdio.h>

#include "common/codec/mask.h"
#include "common/codec/values.h"
#include "common/planted.h"
#include "statemachine/freeze/nested.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/timer.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/kind.h"

static const char token_key[] = "freeze_token";

const char *freeze_mode_name(enum freeze_mode mode)
{
    assert(mode == FREEZE_SHARED || mode == FREEZE_EXCLUSIVE);
    return mode == FREEZE_SHARED ? "shared" : "exclusive";
}

uint64_t freeze_load_last_token(struct store_txn *store)
{
    struct assent_bytes value;
    return store_get(store, STORE_META, bytes_of(token_key), &value) ? row_take_u64(&value) : 0;
}

/* ---- keys */

static struct store_key key_of(enum freeze_key_kind kind, struct assent_bytes name)
{
    struct store_key k;
    key_init(&k);
    key_u8(&k, (uint8_t)kind);
    if (kind == FREEZE_KEY_HEAD || kind == FREEZE_KEY_COUNT)
        key_tail(&k, name);
    else
        key_text(&k, name);
    return k;
}

static struct store_key pair_key(enum freeze_key_kind kind, struct assent_bytes a, struct assent_bytes b)
{
    struct store_key k = key_of(kind, a);
    key_tail(&k, b);
    return k;
}

static struct store_key wait_key(struct assent_bytes resource, enum freeze_rank rank, uint64_t ticket)
{
    struct store_key k = key_of(FREEZE_KEY_WAIT, resource);
    key_u8(&k, (uint8_t)rank);
    key_u64(&k, ticket);
    return k;
}

/* The timer of a wait is named as its row, without the kind. */
static struct assent_bytes timer_id(const struct store_key *wait)
{
    return (struct assent_bytes){wait->bytes + 1, wait->size - 1};
}

/* ---- rows */

struct freeze_head freeze_head_decode(struct assent_bytes value)
{
    struct freeze_head h = {.stored = true};
    h.holders = row_take_u32(&value);
    h.waiters = row_take_u32(&value);
    h.exclusive = row_take_u8(&value) != 0;
    h.nested = value.size > 0 && row_take_u8(&value) != 0;
    return h;
}

struct freeze_head freeze_head_load(struct store_txn *store, struct assent_bytes resource)
{
    struct store_key k = key_of(FREEZE_KEY_HEAD, resource);
    struct assent_bytes value;
    if (!store_get(store, STORE_FREEZES, key_bytes(&k), &value))
        return (struct freeze_head){0};
    return freeze_head_decode(value);
}

static void head_save(struct store_txn *store, struct assent_bytes resource, const struct freeze_head *h)
{
    struct store_key k = key_of(FREEZE_KEY_HEAD, resource);
    assert(!h->exclusive || h->holders == 1 || h->nested);
    assert(h->holders > 0 || h->waiters == 0);
    if (h->holders == 0) {
        if (h->stored)
            store_del(store, STORE_FREEZES, key_bytes(&k));
        return;
    }
    uint8_t room[10];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u32(&w, h->holders);
    row_put_u32(&w, h->waiters);
    row_put_u8(&w, h->exclusive);
    if (h->nested)
        row_put_u8(&w, true);
    store_put(store, STORE_FREEZES, key_bytes(&k), row_written(&w));
}

struct freeze_hold freeze_hold_decode(struct assent_bytes value)
{
    struct freeze_hold h;
    h.mode = (enum freeze_mode)row_take_u8(&value);
    h.token = row_take_u64(&value);
    h.since_us = (int64_t)row_take_u64(&value);
    return h;
}

struct freeze_hold freeze_hold_load(struct store_txn *store, struct assent_bytes resource,
                                    struct assent_bytes xid)
{
    struct store_key k = pair_key(FREEZE_KEY_HOLD, resource, xid);
    struct assent_bytes value;
    bool there = store_get(store, STORE_FREEZES, key_bytes(&k), &value);
    assert(there);
    return freeze_hold_decode(value);
}

struct freeze_wait freeze_wait_decode(struct assent_bytes tail, struct assent_bytes value)
{
    struct freeze_wait w;
    uint8_t rank;
    bool whole = key_take_u8(&tail, &rank) && key_take_u64(&tail, &w.ticket);
    assert(whole && (rank == FREEZE_RANK_UPGRADE || rank == FREEZE_RANK_ASK));
    w.rank = (enum freeze_rank)rank;
    w.mode = (enum freeze_mode)row_take_u8(&value);
    w.since_us = (int64_t)row_take_u64(&value);
    w.deadline_us = (int64_t)row_take_u64(&value);
    w.xid = value;
    return w;
}

struct freeze_wait freeze_wait_load(struct store_txn *store, struct assent_bytes resource,
                                    enum freeze_rank rank, uint64_t ticket)
{
    struct store_key k = wait_key(resource, rank, ticket);
    struct assent_bytes value, tail = {k.bytes + k.size - 9, 9};
    bool there = store_get(store, STORE_FREEZES, key_bytes(&k), &value);
    assert(there);
    return freeze_wait_decode(tail, value);
}

struct freeze_of freeze_of_decode(struct assent_bytes value)
{
    struct freeze_of of;
    of.state = row_take_u8(&value);
    of.rank = (enum freeze_rank)row_take_u8(&value);
    of.ticket = row_take_u64(&value);
    return of;
}

struct freeze_of freeze_of_load(struct store_txn *store, struct assent_bytes xid,
                                struct assent_bytes resource)
{
    struct store_key k = pair_key(FREEZE_KEY_OF, xid, resource);
    struct assent_bytes value;
    if (!store_get(store, STORE_FREEZES, key_bytes(&k), &value))
        return (struct freeze_of){0};
    return freeze_of_decode(value);
}

struct freeze_count freeze_count_load(struct store_txn *store, struct assent_bytes xid)
{
    struct store_key k = key_of(FREEZE_KEY_COUNT, xid);
    struct freeze_count c = {0};
    struct assent_bytes value;
    if (store_get(store, STORE_FREEZES, key_bytes(&k), &value)) {
        c.rows = row_take_u32(&value);
        c.waits = row_take_u32(&value);
        c.locks = value.size > 0 ? row_take_u32(&value) : 0;
    }
    return c;
}

static void counts_save(struct store_txn *store, struct assent_bytes xid, const struct freeze_count *c)
{
    uint8_t room[12];
    struct row_writer w = {room, 0, sizeof(room)};
    struct store_key k = key_of(FREEZE_KEY_COUNT, xid);
    row_put_u32(&w, c->rows);
    row_put_u32(&w, c->waits);
    if (c->locks > 0)
        row_put_u32(&w, c->locks);
    if (c->rows > 0)
        store_put(store, STORE_FREEZES, key_bytes(&k), row_written(&w));
    else
        store_del(store, STORE_FREEZES, key_bytes(&k));
}

/* What a transaction has to do with a resource changes; its counts follow, and those of all. */
static void of_change(struct store_txn *store, struct assent_bytes xid, struct assent_bytes resource,
                      const struct freeze_of *was, const struct freeze_of *now)
{
    uint8_t room[10];
    struct row_writer w = {room, 0, sizeof(room)};
    struct store_key k = pair_key(FREEZE_KEY_OF, xid, resource);
    struct freeze_count c = freeze_count_load(store, xid);
    c.rows = c.rows - (was->state != 0) + (now->state != 0);
    c.waits = c.waits - ((was->state & FREEZE_WAITING) != 0) + ((now->state & FREEZE_WAITING) != 0);
    c.locks = c.locks - freeze_is_lock(was) + freeze_is_lock(now);
    struct freeze_count all = freeze_count_load(store, FREEZE_ALL);
    all.rows = all.rows - ((was->state & FREEZE_HELD) != 0) + ((now->state & FREEZE_HELD) != 0);
    all.waits = all.waits - ((was->state & FREEZE_WAITING) != 0) + ((now->state & FREEZE_WAITING) != 0);
    if (now->state != 0) {
        row_put_u8(&w, now->state);
        row_put_u8(&w, (uint8_t)now->rank);
        row_put_u64(&w, now->ticket);
        usage_put(store, STORE_FREEZES, key_bytes(&k), row_written(&w));
    } else if (was->state != 0) {
        usage_del(store, STORE_FREEZES, key_bytes(&k));
    }
    assert(c.waits <= c.rows && c.rows - c.locks <= FREEZES_PER_TXN_MAX);
    counts_save(store, xid, &c);
    counts_save(store, FREEZE_ALL, &all);
}

/* ---- walking */

void freeze_walk_open(struct freeze_walk *w, struct store_txn *store, enum freeze_key_kind kind,
                      struct assent_bytes name)
{
    store_cursor_open(&w->cursor, store, STORE_FREEZES);
    w->from = key_of(kind, name);
    w->prefix = w->from.size;
    w->cut = kind == FREEZE_KEY_HEAD ? 1 : w->prefix;
    w->started = w->behind = false;
}

static void walk_from(struct freeze_walk *w, struct assent_bytes tail, uint8_t last)
{
    key_init(&w->after);
    key_tail(&w->after, (struct assent_bytes){w->from.bytes, w->cut});
    key_tail(&w->after, tail);
    key_u8(&w->after, last);
    w->behind = true;
    w->started = false;
}

void freeze_walk_after(struct freeze_walk *w, struct assent_bytes tail)
{
    walk_from(w, tail, 0); /* the next possible key */
}

void freeze_walk_skip(struct freeze_walk *w, struct assent_bytes ns)
{
    walk_from(w, ns, NAMESPACE_MARK + 1);
}

bool freeze_walk_next(struct freeze_walk *w, struct assent_bytes *tail, struct assent_bytes *value)
{
    struct assent_bytes key;
    bool there =
        w->started ? store_cursor_next(&w->cursor, &key, value)
                   : store_cursor_seek(&w->cursor, key_bytes(w->behind ? &w->after : &w->from), &key, value);
    w->started = true;
    if (!there || key.size < w->prefix || memcmp(key.base, w->from.bytes, w->prefix) != 0)
        return false;
    *tail = (struct assent_bytes){key.base + w->cut, key.size - w->cut};
    return true;
}

void freeze_walk_close(struct freeze_walk *w)
{
    store_cursor_close(&w->cursor);
}

/* ---- granting */

/* The token of the command that grants, or one more than the last token where that is not
 * larger: several grants of one command are told apart, and every grant is above all
 * earlier ones. */
static uint64_t next_token(struct apply *a)
{
    const struct assent_bytes key = bytes_of(token_key);
    const uint64_t last = freeze_load_last_token(a->txn), token = a->token > last ? a->token : last + 1;
    uint8_t room[8];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u64(&w, token);
    store_put(a->txn, STORE_META, key, row_written(&w));
    return token;
}

/* Held from now on; `was` is the transaction's state at the resource before, and its WAIT row
 * is gone already. */
static void grant(struct apply *a, struct assent_bytes xid, struct assent_bytes resource,
                  enum freeze_mode mode, uint64_t ticket, const struct freeze_of *was,
                  struct freeze_head *head)
{
    uint8_t room[17];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u8(&w, (uint8_t)mode);
    row_put_u64(&w, next_token(a));
    row_put_u64(&w, (uint64_t)a->now_us);
    struct store_key k = pair_key(FREEZE_KEY_HOLD, resource, xid);
    store_put(a->txn, STORE_FREEZES, key_bytes(&k), row_written(&w));
    of_change(a->txn, xid, resource, was, &(struct freeze_of){.state = FREEZE_HELD, .ticket = ticket});
    if ((was->state & FREEZE_HELD) == 0)
        head->holders++;
    head->exclusive = head->exclusive || mode == FREEZE_EXCLUSIVE;
    head->nested = head->nested || (ticket == 0 && nested_is_saga(a, xid));
}

static void wait_remove(struct apply *a, struct assent_bytes resource, enum freeze_rank rank, uint64_t ticket,
                        struct freeze_head *head)
{
    struct store_key k = wait_key(resource, rank, ticket);
    struct freeze_wait w = freeze_wait_load(a->txn, resource, rank, ticket);
    assert(head->waiters > 0);
    head->waiters--;
    apply_end_lock_wait(a, w.xid);
    timer_clear(a->txn, w.deadline_us, TIMER_FREEZE, timer_id(&k));
    store_del(a->txn, STORE_FREEZES, key_bytes(&k));
}

/* The first waiter that can be served: the one at the front, or one that may skip the queue. */
static bool find_next_waiter(struct store_txn *store, struct assent_bytes resource,
                             const struct freeze_head *head, struct freeze_wait *w)
{
    struct freeze_walk walk;
    struct assent_bytes tail, value;
    bool found = false;
    freeze_walk_open(&walk, store, FREEZE_KEY_WAIT, resource);
    for (bool is_first = true; !found && (is_first || head->nested) && freeze_walk_next(&walk, &tail, &value);
         is_first = false) {
        *w = freeze_wait_decode(tail, value);
        const struct lock_access access =
            nested_check_access(store, w->xid, resource, head, w->mode, w->rank == FREEZE_RANK_UPGRADE);
        found = access.fits && (is_first || access.skips_queue);
    }
    freeze_walk_close(&walk);
    return found;
}

/* Serve the line from its front as far as it goes. */
static void serve(struct apply *a, struct assent_bytes resource, struct freeze_head *head)
{
    struct freeze_wait w;
    while (head->waiters > 0 && find_next_waiter(a->txn, resource, head, &w)) {
        struct store_key xid; /* w.xid is the store's */
        key_init(&xid);
        key_tail(&xid, w.xid);
        struct freeze_of was = freeze_of_load(a->txn, key_bytes(&xid), resource);
        wait_remove(a, resource, w.rank, w.ticket, head);
        grant(a, key_bytes(&xid), resource, w.mode, 0, &was, head);
        if (w.mode == FREEZE_EXCLUSIVE)
            return;
    }
}

/* Take away what `bits` say a transaction has, and serve who waited for it. */
static void let_go(struct apply *a, struct assent_bytes xid, struct assent_bytes resource, uint8_t bits)
{
    struct freeze_of was = freeze_of_load(a->txn, xid, resource), now = was;
    struct freeze_head head = freeze_head_load(a->txn, resource);
    now.state &= (uint8_t)~bits;
    if ((was.state & bits & FREEZE_WAITING) != 0) {
        wait_remove(a, resource, was.rank, was.ticket, &head);
        now.ticket = 0;
    }
    if ((was.state & bits & FREEZE_HELD) != 0) {
        struct store_key k = pair_key(FREEZE_KEY_HOLD, resource, xid);
        bool there = store_del(a->txn, STORE_FREEZES, key_bytes(&k));
        assert(there && head.holders > 0);
        head.holders--;
        head.nested = head.nested && head.holders > 0;
        head.exclusive = head.exclusive && head.nested && nested_has_exclusive_holder(a->txn, resource);
    }
    of_change(a->txn, xid, resource, &was, &now);
    serve(a, resource, &head);
    head_save(a->txn, resource, &head);
}

void freeze_drop_one(struct apply *a, struct assent_bytes xid, struct assent_bytes resource)
{
    let_go(a, xid, resource, FREEZE_HELD);
}

/* `bits` of every resource of a transaction, with or without its row locks. */
static void let_go_all(struct apply *a, struct assent_bytes xid, uint8_t bits, bool locks)
{
    struct freeze_walk walk;
    struct assent_bytes tail, value;
    freeze_walk_open(&walk, a->txn, FREEZE_KEY_OF, xid);
    while (freeze_walk_next(&walk, &tail, &value)) {
        const struct freeze_of of = freeze_of_decode(value);
        if ((of.state & bits) == 0 || (!locks && freeze_is_lock(&of)))
            continue;
        struct store_key resource;
        key_init(&resource);
        key_tail(&resource, tail);
        let_go(a, xid, key_bytes(&resource), bits);
    }
    freeze_walk_close(&walk);
}

void freeze_take(struct apply *a, struct assent_bytes xid, struct assent_bytes resource, uint64_t ticket)
{
    struct freeze_of was = freeze_of_load(a->txn, xid, resource);
    struct freeze_head head = freeze_head_load(a->txn, resource);
    assert((was.state & FREEZE_WAITING) == 0 &&
           nested_check_access(a->txn, xid, resource, &head, FREEZE_EXCLUSIVE, (was.state & FREEZE_HELD) != 0)
               .fits);
    grant(a, xid, resource, FREEZE_EXCLUSIVE, ticket, &was, &head);
    head_save(a->txn, resource, &head);
}

/* Let go of a row lock that nobody waits for; its counts are the caller's.  False: somebody does, or a
 * nested saga may hold it too. */
static bool lock_remove(struct store_txn *store, struct assent_bytes xid, struct assent_bytes resource)
{
    const struct freeze_head head = freeze_head_load(store, resource);
    if (head.waiters > 0 || head.nested)
        return false;
    const struct store_key keys[] = {pair_key(FREEZE_KEY_HOLD, resource, xid),
                                     pair_key(FREEZE_KEY_OF, xid, resource),
                                     key_of(FREEZE_KEY_HEAD, resource)};
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        bool there = usage_del(store, STORE_FREEZES, key_bytes(&keys[i]));
        assert(there);
    }
    return true;
}

static void counts_less(struct store_txn *store, struct assent_bytes xid, uint32_t locks)
{
    struct freeze_count c = freeze_count_load(store, xid), all = freeze_count_load(store, FREEZE_ALL);
    c.rows -= locks;
    c.locks -= locks;
    all.rows -= locks;
    counts_save(store, xid, &c);
    counts_save(store, FREEZE_ALL, &all);
}

/* There may be thousands, so their counts are written once. */
void freeze_drop(struct apply *a, struct assent_bytes xid, uint64_t ticket)
{
    struct freeze_walk walk;
    struct assent_bytes tail, value;
    uint32_t removed = 0;
    freeze_walk_open(&walk, a->txn, FREEZE_KEY_OF, xid);
    while (freeze_walk_next(&walk, &tail, &value)) {
        struct freeze_of of = freeze_of_decode(value);
        if (!freeze_is_lock(&of) || (ticket != FREEZE_EVERY_LOCK && of.ticket != ticket))
            continue;
        struct store_key resource;
        key_init(&resource);
        key_tail(&resource, tail);
        if (lock_remove(a->txn, xid, key_bytes(&resource)))
            removed++;
        else
            let_go(a, xid, key_bytes(&resource), FREEZE_HELD);
    }
    freeze_walk_close(&walk);
    if (removed > 0)
        counts_less(a->txn, xid, removed);
}

/* A nested saga has committed, so its relatives need not wait for it any more. */
static void yield_to_relatives(struct apply *a, struct assent_bytes xid)
{
    struct freeze_walk walk;
    struct assent_bytes tail, value;
    freeze_walk_open(&walk, a->txn, FREEZE_KEY_OF, xid);
    while (freeze_walk_next(&walk, &tail, &value)) {
        if ((freeze_of_decode(value).state & FREEZE_HELD) == 0)
            continue;
        struct store_key resource = {.size = 0};
        key_tail(&resource, tail);
        struct freeze_head head = freeze_head_load(a->txn, key_bytes(&resource));
        head.nested = true; /* an earlier release may have granted it */
        serve(a, key_bytes(&resource), &head);
        head_save(a->txn, key_bytes(&resource), &head);
    }
    freeze_walk_close(&walk);
}

void freeze_follow(struct apply *a, struct assent_bytes xid, enum txn_status from, enum txn_status to,
                   bool keeps_locks)
{
    bool ended = (txn_ended(to) && !keeps_locks && !(PLANTED(FREEZE_KEPT) && to == TXN_ROLLED_BACK)) ||
                 (PLANTED(FREEZE_LET_GO_EARLY) && from == TXN_ACTIVE);
    /* What row locks protect is then in the databases for good. */
    const bool commits = to == TXN_COMMITTING || (to == TXN_COMMITTED && keeps_locks);
    if (from == to || (!ended && !commits && from != TXN_ACTIVE && from != TXN_RUNNING))
        return;
    if (store_count(a->txn, STORE_FREEZES) == 0) /* most clusters freeze nothing */
        return;
    struct freeze_count c = freeze_count_load(a->txn, xid);
    const bool many = c.locks > FREEZE_DROP_MAX;
    if (ended && c.rows > (many ? c.locks : 0))
        let_go_all(a, xid, FREEZE_HELD | FREEZE_WAITING | FREEZE_LATE, !many);
    else if (c.waits > 0 && (from == TXN_ACTIVE || from == TXN_RUNNING))
        let_go_all(a, xid, FREEZE_WAITING, false);
    if (many && (ended || commits))
        release_start(a, xid);
    else if (!ended && commits && c.locks > 0)
        freeze_drop(a, xid, FREEZE_EVERY_LOCK);
    if (to == TXN_COMMITTED && keeps_locks && c.rows > 0 && nested_is_saga(a, xid))
        yield_to_relatives(a, xid);
}

/* A wait's deadline has passed; granting or giving up cleared the timer before. */
void freeze_timer(struct apply *a, struct assent_bytes id)
{
    struct assent_bytes resource, tail = id;
    bool whole = key_take_text(&tail, &resource);
    assert(whole);
    struct store_key k = key_of(FREEZE_KEY_WAIT, resource), xid;
    key_tail(&k, tail);
    struct assent_bytes value;
    bool there = store_get(a->txn, STORE_FREEZES, key_bytes(&k), &value);
    assert(there);
    key_init(&xid);
    key_tail(&xid, freeze_wait_decode(tail, value).xid);
    struct freeze_of was = freeze_of_load(a->txn, key_bytes(&xid), resource);
    assert((was.state & FREEZE_WAITING) != 0);
    /* An upgrade that was not served leaves the shared freeze as it was. */
    struct freeze_of late = {.state = was.state, .rank = was.rank, .ticket = was.ticket};
    late.state |= FREEZE_LATE;
    of_change(a->txn, key_bytes(&xid), resource, &was, &late);
    let_go(a, key_bytes(&xid), resource, FREEZE_WAITING);
}

/* ---- commands */

static int answer(struct apply *a, struct assent_bytes xid, struct assent_bytes resource)
{
    freeze_answer(a, xid, resource);
    return ASSENT_OK;
}

/* Who is in the way, for people. */
static int frozen(struct apply *a, struct assent_bytes xid, struct assent_bytes resource,
                  enum freeze_mode mode)
{
    struct freeze_walk walk;
    struct assent_bytes tail, value;
    int code = ASSENT_OK;
    freeze_walk_open(&walk, a->txn, FREEZE_KEY_HOLD, resource);
    while (code == ASSENT_OK && freeze_walk_next(&walk, &tail, &value)) {
        struct freeze_hold h = freeze_hold_decode(value);
        if (bytes_equal(tail, xid) || !freeze_conflict(mode, h.mode))
            continue;
        tail = scoped_name(tail, NULL);
        code = refuse(a, ASSENT_FROZEN, "%s by %.*s, token %llu", freeze_mode_name(h.mode), (int)tail.size,
                      (const char *)tail.base, (unsigned long long)h.token);
    }
    freeze_walk_close(&walk);
    if (code != ASSENT_OK)
        return code;
    freeze_walk_open(&walk, a->txn, FREEZE_KEY_WAIT, resource);
    bool found = freeze_walk_next(&walk, &tail, &value);
    assert(found);
    struct assent_bytes first = scoped_name(freeze_wait_decode(tail, value).xid, NULL);
    freeze_walk_close(&walk);
    return refuse(a, ASSENT_FROZEN, "%.*s waits for it first", (int)first.size, (const char *)first.base);
}

static void enqueue(struct apply *a, struct assent_bytes xid, struct assent_bytes resource,
                    enum freeze_mode mode, uint64_t wait_ms, const struct freeze_of *was,
                    struct freeze_head *head)
{
    struct freeze_of now = {.state = (was->state & FREEZE_HELD) | FREEZE_WAITING, .ticket = a->position};
    now.rank = (was->state & FREEZE_HELD) != 0 ? FREEZE_RANK_UPGRADE : FREEZE_RANK_ASK;
    int64_t deadline_us = a->now_us + (int64_t)wait_ms * 1000;
    uint8_t room[17 + STORED_XID_BYTES_MAX];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u8(&w, (uint8_t)mode);
    row_put_u64(&w, (uint64_t)a->now_us);
    row_put_u64(&w, (uint64_t)deadline_us);
    row_put(&w, xid.base, xid.size);
    struct store_key k = wait_key(resource, now.rank, now.ticket);
    store_put(a->txn, STORE_FREEZES, key_bytes(&k), row_written(&w));
    timer_set(a->txn, deadline_us, TIMER_FREEZE, timer_id(&k));
    of_change(a->txn, xid, resource, was, &now);
    head->waiters++;
}

/* The transaction of a command: ACTIVE, or a RUNNING saga, whose steps may freeze what they
 * work on. */
static int active(struct apply *a, struct assent_bytes xid)
{
    struct txn t;
    if (!txn_load(a->txn, xid, &t))
        return txn_not_found(a, xid);
    if (txn_get_traits(&t)->has_calls)
        return refuse(a, ASSENT_INVALID, "a process holds no locks; take them in one of its calls");
    if (t.status != TXN_ACTIVE && t.status != TXN_RUNNING)
        return txn_decided(a, &t);
    return ASSENT_OK;
}

static int limits(struct apply *a, struct assent_bytes xid, const struct freeze_of *was,
                  const struct freeze_head *head)
{
    const struct freeze_count c = freeze_count_load(a->txn, xid);
    if (was->state == 0 && c.rows - c.locks == FREEZES_PER_TXN_MAX)
        return refuse(a, ASSENT_LIMIT, "the transaction has %d freezes", FREEZES_PER_TXN_MAX);
    if ((was->state & FREEZE_HELD) == 0 && head->holders + head->waiters >= FREEZE_HOLDERS_MAX)
        return refuse(a, ASSENT_LIMIT, "%d transactions hold or want the resource", FREEZE_HOLDERS_MAX);
    return ASSENT_OK;
}

static int may_enqueue(struct apply *a, struct assent_bytes xid, struct assent_bytes resource,
                       enum freeze_mode mode, bool upgrade, const struct freeze_head *head)
{
    if (head->waiters == FREEZE_QUEUE_MAX)
        return refuse(a, ASSENT_LIMIT, "%d transactions wait for the resource", FREEZE_QUEUE_MAX);
    if (freeze_count_load(a->txn, xid).waits == FREEZE_WAITS_MAX)
        return refuse(a, ASSENT_LIMIT, "the transaction waits for %d resources", FREEZE_WAITS_MAX);
    return freeze_may_wait(a, xid, resource, mode, upgrade ? FREEZE_RANK_UPGRADE : FREEZE_RANK_ASK);
}

/* Remove a released row lock that is in the way, unless the command is going to be refused. */
static int remove_released(struct apply *a, struct assent_bytes xid, struct assent_bytes resource)
{
    const struct freeze_head head = freeze_head_load(a->txn, resource);
    struct store_key holder;
    if (head.waiters > 0 || !release_find(a->txn, resource, &head, &holder))
        return ASSENT_OK;
    const struct freeze_of of =
        bytes_equal(key_bytes(&holder), xid) ? (struct freeze_of){0} : freeze_of_load(a->txn, xid, resource);
    const int rv = limits(a, xid, &of, &head);
    if (rv == ASSENT_OK)
        freeze_drop_one(a, key_bytes(&holder), resource);
    return rv;
}

/* Such a freeze would not exclude the row lock that it means (rows.h). */
static bool names_unmasked_row(const struct apply *a, struct assent_bytes resource)
{
    const uint8_t *end = memmem(resource.base, resource.size, "^^^", 3);
    return a->level >= LEVEL_MASKED && end != NULL &&
           mask_finds_secret((struct assent_bytes){resource.base, (size_t)(end - resource.base)});
}

/* Freeze a resource for an ACTIVE transaction.  Asking again for what it has or waits for
 * changes nothing and answers with the present state. */
int freeze(struct apply *a)
{
    if (names_unmasked_row(a, arg_bytes(a->command, FREEZE_RESOURCE)))
        return refuse(a, ASSENT_INVALID,
                      "resource: name the row with its password masked, as locks are listed");
    struct assent_bytes xid = arg_bytes(a->command, FREEZE_XID);
    struct assent_bytes resource = arg_bytes(a->command, FREEZE_RESOURCE);
    struct assent_bytes word = arg_bytes(a->command, FREEZE_MODE);
    uint64_t wait_ms = arg_uint(a->command, FREEZE_WAIT_MS, 0);
    enum freeze_mode mode = FREEZE_EXCLUSIVE;
    if (bytes_equal(word, bytes_of("shared")))
        mode = FREEZE_SHARED;
    else if (word.size > 0 && !bytes_equal(word, bytes_of("exclusive")))
        return refuse(a, ASSENT_INVALID, "mode: shared or exclusive");
    if (wait_ms > FREEZE_WAIT_MS_MAX)
        return refuse(a, ASSENT_INVALID, "waitMs: at most an hour");
    int rv = active(a, xid);
    if (rv == ASSENT_OK)
        rv = remove_released(a, xid, resource);
    if (rv != ASSENT_OK)
        return rv;
    struct freeze_of was = freeze_of_load(a->txn, xid, resource);
    struct freeze_head head = freeze_head_load(a->txn, resource);
    bool upgrade = (was.state & FREEZE_HELD) != 0;
    if (freeze_is_lock(&was)) { /* from now on it is kept to the end */
        rv = limits(a, xid, &(struct freeze_of){0}, &(struct freeze_head){0});
        if (rv == ASSENT_OK)
            of_change(a->txn, xid, resource, &was, &(struct freeze_of){.state = FREEZE_HELD});
    }
    if (rv != ASSENT_OK)
        return rv;
    if (upgrade && (mode == FREEZE_SHARED || freeze_hold_load(a->txn, resource, xid).mode == mode))
        return answer(a, xid, resource);
    if ((was.state & FREEZE_WAITING) != 0) {
        if (mode == FREEZE_SHARED ||
            freeze_wait_load(a->txn, resource, was.rank, was.ticket).mode == FREEZE_EXCLUSIVE)
            return answer(a, xid, resource);
        return refuse(a, ASSENT_CONFLICT, "it waits for the resource in shared mode");
    }
    rv = limits(a, xid, &was, &head);
    if (rv != ASSENT_OK)
        return rv;
    const struct lock_access access = nested_check_access(a->txn, xid, resource, &head, mode, upgrade);
    if (access.fits && (upgrade || head.waiters == 0 || access.skips_queue)) {
        grant(a, xid, resource, mode, 0, &was, &head);
    } else if (wait_ms == 0) {
        return frozen(a, xid, resource, mode);
    } else {
        rv = may_enqueue(a, xid, resource, mode, upgrade, &head);
        if (rv != ASSENT_OK)
            return rv;
        enqueue(a, xid, resource, mode, wait_ms, &was, &head);
    }
    head_save(a->txn, resource, &head);
    return answer(a, xid, resource);
}

/* Let a resource go before the end, or stop waiting for it.  Nothing to let go is no error. */
int unfreeze(struct apply *a)
{
    struct assent_bytes xid = arg_bytes(a->command, UNFREEZE_XID);
    struct assent_bytes resource = arg_bytes(a->command, UNFREEZE_RESOURCE);
    int rv = active(a, xid);
    if (rv != ASSENT_OK)
        return rv;
    if (freeze_of_load(a->txn, xid, resource).state != 0)
        let_go(a, xid, resource, FREEZE_HELD | FREEZE_WAITING | FREEZE_LATE);
    if (arg_present(a->command, UNFREEZE_BY)) /* an operator, not who runs the transaction */
        audit_act(a, "unfreeze", xid, scoped_name(resource, NULL), UNFREEZE_BY);
    return answer(a, xid, resource);
}
