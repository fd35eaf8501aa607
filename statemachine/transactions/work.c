/* Due work: an index ordered by time, then transaction, then branch, of the calls the leader's
 * executor makes.
 *
 * Apply writes it (plan), the executor walks it (perform) and proposes BRANCH_REPORT (report),
 * whose apply takes the piece away or puts the next attempt.  Nothing about a call under way is
 * kept here, so that a new leader finds the same work and goes on. */
#include <stdlib.h>

#include "statemachine/evidence.h"
#include "statemachine/shared/sm.h"
#include "statemachine/transactions/accepted.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/result.h"
#include "statemachine/transactions/seata.h"
#include "statemachine/transactions/whole.h"
#include "statemachine/transactions/work.h"

static void work_key(struct store_key *k, int64_t due_us, struct assent_bytes xid, struct assent_bytes branch)
{
    assert(due_us > 0);
    key_init(k);
    key_u64(k, (uint64_t)due_us);
    key_text(k, xid);
    key_tail(k, branch);
}

/* In the operation's byte: planned for later than its command while polling was off.  A state
 * in which nobody ever switched it off holds none. */
#define OP_LATER 0x80u
#define OP_HELD  0x40u /* work_hold() */

#define ROW_BYTES (1 + 4 + 8 + 4)

void work_put(struct apply *a, int64_t due_us, struct assent_bytes xid, struct assent_bytes branch,
              enum sm_op op, uint32_t attempt, uint64_t token, uint32_t ordinal)
{
    uint8_t room[ROW_BYTES];
    struct row_writer w = {room, 0, sizeof(room)};
    bool later = due_us > a->now_us && !apply_polls(a);
    row_put_u8(&w, (uint8_t)((unsigned)op | (later ? OP_LATER : 0)));
    row_put_u32(&w, attempt);
    row_put_u64(&w, token);
    row_put_u32(&w, ordinal);
    struct store_key k;
    work_key(&k, due_us, xid, branch);
    store_put(a->txn, STORE_WORK, key_bytes(&k), row_written(&w));
}

void work_hold(struct store_txn *store, int64_t due_us, struct assent_bytes xid, struct assent_bytes branch)
{
    uint8_t held[ROW_BYTES];
    struct store_key k;
    struct assent_bytes row;
    work_key(&k, due_us, xid, branch);
    const bool there = store_get(store, STORE_WORK, key_bytes(&k), &row);
    assert(there && row.size == sizeof held);
    memcpy(held, row.base, sizeof held);
    held[0] |= OP_HELD;
    store_put(store, STORE_WORK, key_bytes(&k), (struct assent_bytes){held, sizeof held});
}

bool work_called(const struct apply *a, int64_t due_us, struct assent_bytes xid, struct assent_bytes branch)
{
    struct store_key k;
    work_key(&k, due_us, xid, branch);
    struct assent_bytes row;
    if (due_us > a->now_us || apply_polls(a))
        return due_us <= a->now_us;
    /* without a row it is not due yet: its transaction waits for others first */
    return !store_get(a->txn, STORE_WORK, key_bytes(&k), &row) || (row_take_u8(&row) & OP_LATER) == 0;
}

void work_clear(struct store_txn *store, int64_t due_us, struct assent_bytes xid, struct assent_bytes branch)
{
    struct store_key k;
    work_key(&k, due_us, xid, branch);
    bool there = store_del(store, STORE_WORK, key_bytes(&k));
    assert(there);
}

void sm_work_place(struct sm_work_cursor *c, int64_t due_us)
{
    struct store_key k;
    key_init(&k);
    key_u64(&k, (uint64_t)due_us);
    memcpy(c->key, k.bytes, k.size);
    c->size = k.size;
}

void work_set_cursor(struct sm_work_cursor *c, int64_t due_us, struct assent_bytes xid,
                     struct assent_bytes branch)
{
    struct store_key k;
    work_key(&k, due_us, xid, branch);
    memcpy(c->key, k.bytes, k.size);
    c->size = k.size;
}

struct walk {
    struct store_txn *txn;
    bool polls;
    struct store_cursor cursor;
    bool started;
    struct txn head; /* from here on: of the piece loaded last */
    struct sm_result result, sources[RESULT_SOURCES_MAX];
    struct prepared_name id;
    struct codec_writer body; /* these two: of a process; zeroed until it is needed */
    struct store_key undo_branch;
};

void sm_work_begin(struct sm *sm, struct sm_work_cursor *c)
{
    struct walk *w = calloc(1, sizeof(*w));
    assert(w != NULL);
    w->txn = sm_read(sm);
    w->polls = sm_polls(sm);
    store_cursor_open(&w->cursor, w->txn, STORE_WORK);
    c->walk = w;
}

void sm_work_end(struct sm *sm, struct sm_work_cursor *c)
{
    (void)sm;
    struct walk *w = c->walk;
    store_cursor_close(&w->cursor);
    if (w->body.buffer != NULL)
        codec_writer_close(&w->body);
    free(w);
    c->walk = NULL;
}

/* The first row after the place. */
static bool walk_seek(struct walk *w, struct sm_work_cursor *c, struct assent_bytes *key,
                      struct assent_bytes *value)
{
    struct assent_bytes from = {c->key, c->size};
    if (w->started)
        return store_cursor_next(&w->cursor, key, value);
    w->started = true;
    if (!store_cursor_seek(&w->cursor, from, key, value))
        return false;
    return !bytes_equal(*key, from) || store_cursor_next(&w->cursor, key, value);
}

static int64_t row_due_us(struct assent_bytes key)
{
    uint64_t due_us;
    bool ok = key_take_u64(&key, &due_us);
    assert(ok);
    return (int64_t)due_us;
}

static void work_take(bool polls, struct assent_bytes key, struct assent_bytes value, struct sm_work *out)
{
    uint64_t due_us;
    bool ok = key_take_u64(&key, &due_us) && key_take_text(&key, &out->xid);
    assert(ok);
    out->branch = key;
    unsigned op = row_take_u8(&value);
    out->op = (enum sm_op)(op & ~(OP_LATER | OP_HELD));
    out->waits = (op & OP_HELD) != 0 || ((op & OP_LATER) != 0 && !polls);
    out->attempt = row_take_u32(&value);
    out->token = row_take_u64(&value);
    out->ordinal = row_take_u32(&value);
}

void work_decode(struct assent_bytes key, struct assent_bytes value, struct sm_work *out)
{
    *out = (struct sm_work){.due_us = row_due_us(key)};
    work_take(true, key, value, out);
}

bool sm_work_next(struct sm *sm, struct sm_work_cursor *c, int64_t now_us, struct sm_work *out)
{
    (void)sm;
    struct assent_bytes key, value;
    *out = (struct sm_work){.due_us = INT64_MAX};
    if (!walk_seek(c->walk, c, &key, &value))
        return false;
    out->due_us = row_due_us(key);
    if (out->due_us > now_us)
        return false;
    assert(key.size <= sizeof(c->key));
    memcpy(c->key, key.base, key.size);
    c->size = (uint32_t)key.size;
    const struct walk *w = c->walk;
    work_take(w->polls, key, value, out);
    return true;
}

bool sm_work_ahead(struct sm *sm, struct sm_work_cursor *c, const struct sm_work *done, struct sm_work *out)
{
    struct walk *w = c->walk;
    struct branch_plan plan;
    uint32_t ordinal, next;
    if (sm_level(sm) < LEVEL_TRIES_AHEAD || !txn_load(w->txn, done->xid, &w->head) ||
        w->head.status != TXN_RUNNING || !branch_find(w->txn, done->xid, done->branch, &ordinal) ||
        ordinal != w->head.cursor || !try_ahead(w->txn, done->xid, &w->head, &next))
        return false;
    bool there = branch_plan_load_head(w->txn, done->xid, next, &plan);
    assert(there);
    work_set_cursor(c, done->due_us, done->xid, plan.name);
    *out = (struct sm_work){.due_us = done->due_us,
                            .xid = done->xid,
                            .branch = plan.name,
                            .op = SM_OP_TRY,
                            .token = w->head.token,
                            .ordinal = next};
    return true;
}

bool sm_work_at(struct sm *sm, struct sm_work_cursor *c, struct sm_work *out)
{
    (void)sm;
    struct walk *w = c->walk;
    struct assent_bytes value, key = {c->key, c->size};
    if (!store_get(w->txn, STORE_WORK, key, &value))
        return false;
    *out = (struct sm_work){.due_us = row_due_us(key)};
    work_take(w->polls, key, value, out);
    return true;
}

struct assent_bytes sm_work_xid(const struct sm_work *work, struct assent_bytes *ns)
{
    return scoped_name(work->xid, ns);
}

static void load_results(struct walk *w, const struct branch_plan *plan, struct sm_work *out)
{
    const bool first = out->op == SM_OP_ACTION || out->op == SM_OP_TRY;
    out->keep_result = plan->keep_result && first;
    if (plan->keep_result && !first) {
        w->result = result_load(w->txn, out->xid, out->ordinal);
        out->result = &w->result;
    }
    out->sources = w->sources;
    out->n_sources = result_load_sources(w->txn, out->xid, plan, w->sources);
}

bool sm_work_load_if_small(struct sm *sm, struct sm_work_cursor *c, size_t bytes_max, struct sm_work *out)
{
    struct walk *w = c->walk;
    struct branch_plan plan;
    bool there = txn_load(w->txn, out->xid, &w->head);
    assert(there);
    const struct txn *t = &w->head;
    const struct txn_kind *kind = txn_get_kind(t);
    out->incarnation = t->incarnation;
    out->created_us = t->created_us;
    out->traceparent = t->traceparent;
    out->tracestate = t->tracestate;
    out->business_type = t->business_type;
    out->ordering_key = kind->branches->get_ordering_key(t);
    out->content = (struct sm_content){0};
    out->mode = bytes_of(txn_mode_name(t->mode));
    out->style = t->style;
    out->first = out->attempt == 0 && (out->op == SM_OP_ACTION || out->op == SM_OP_TRY) &&
                 (out->ordinal == 0 || t->pending == t->branches);
    out->keep_result = out->action_succeeded = out->only_waited = false;
    out->result = NULL;
    out->n_sources = 0;
    out->signing_key = (struct assent_bytes){NULL, 0};
    out->sender_key = t->has_sender_key && bytes_max > 0 ? txn_row_get(w->txn, out->xid, TXN_ROW_SENDER_KEY)
                                                         : (struct assent_bytes){NULL, 0};
    out->txn_headers =
        t->headers ? txn_row_get(w->txn, out->xid, TXN_ROW_HEADERS) : (struct assent_bytes){NULL, 0};
    out->of_process = kind->traits->has_calls;
    if (txn_is_whole_op(t, out->op))
        return kind->own_call->load(&(struct work_load){w->txn, t, bytes_max, &w->body, &w->undo_branch},
                                    out);
    there = bytes_max == SIZE_MAX
                ? branch_plan_load(w->txn, out->xid, out->ordinal, &plan)
                : branch_plan_load_if_small(w->txn, out->xid, out->ordinal, bytes_max, &plan);
    assert(there);
    out->url = plan.url[out->op];
    out->timeout_ms = plan.timeout_ms > 0 ? plan.timeout_ms : t->call_timeout_ms;
    if (plan.row_size > bytes_max)
        return false;
    out->payload = plan.payload;
    out->content = plan.content;
    load_results(w, &plan, out);
    if (out->op == SM_OP_COMPENSATE) {
        struct branch_progress progress;
        branch_progress_load(w->txn, out->xid, out->ordinal, t, &plan, &progress);
        out->only_waited = wait_step_is_compensated(sm_level(sm), &plan);
        out->action_succeeded = progress.action == SM_OUTCOME_SUCCESS || out->only_waited;
    }
    out->statements = plan.statements;
    out->business_data = plan.business_data;
    out->service_tries = plan.url[SM_OP_TRY].size > 0 && plan.statements.size == 0;
    out->prepared_id = (struct assent_bytes){NULL, 0};
    if (out->op == SM_OP_TRY && database_has(&plan) && database_of(out->url).size == 0)
        out->prepared_id = database_id(w->txn, out->xid, t, plan.name, &w->id);
    out->forgotten_us = seata_has(&plan) ? seata_forgotten_us(t) : 0;
    out->late = seata_late(t) && sm_level(sm) >= LEVEL_SAGA_TURNS;
    out->headers = plan.headers;
    out->signing_key = plan.signing_key;
    out->protocol = plan.protocol_given ? plan.protocol : t->protocol;
    out->callback_name = (struct assent_bytes){NULL, 0};
    out->urgent = out->op == SM_OP_TRY || t->order != TXN_PARALLEL || kind->branches->is_urgent(t, &plan);
    return true;
}

void sm_work_load(struct sm *sm, struct sm_work_cursor *c, struct sm_work *out)
{
    (void)sm_work_load_if_small(sm, c, SIZE_MAX, out);
}

bool sm_work_of_branch(struct sm *sm, struct sm_work_cursor *c, struct assent_bytes xid, uint32_t ordinal,
                       struct sm_work *out)
{
    struct walk *w = c->walk;
    struct branch_plan plan;
    if (!txn_load(w->txn, xid, &w->head) || !branch_plan_load_head(w->txn, xid, ordinal, &plan))
        return false;
    *out = (struct sm_work){
        .xid = xid, .branch = plan.name, .op = SM_OP_CONFIRM, .token = w->head.token, .ordinal = ordinal};
    (void)sm_work_load_if_small(sm, c, database_has(&plan) ? SIZE_MAX : 0, out);
    return true;
}

bool sm_work_of_sender(struct sm *sm, struct sm_work_cursor *c, struct assent_bytes xid, struct sm_work *out)
{
    struct walk *w = c->walk;
    if (!txn_load(w->txn, xid, &w->head) || txn_find_decider(&w->head) != DECIDER_SENDER ||
        txn_stands(&w->head) != TXN_ACTIVE)
        return false;
    *out = (struct sm_work){.xid = xid, .branch = bytes_of(SM_WHOLE), .op = SM_OP_QUERY};
    sm_work_load(sm, c, out);
    return true;
}

bool sm_awaits_commit(struct sm *sm, struct assent_bytes xid)
{
    struct txn t;
    return txn_load(sm_read(sm), xid, &t) && t.status == TXN_ACTIVE && txn_get_traits(&t)->has_two_phases;
}

int64_t sm_next_work_us(const struct sm *sm)
{
    struct assent_bytes key, value;
    if (!store_first(sm_read(sm), STORE_WORK, &key, &value))
        return INT64_MAX;
    return row_due_us(key);
}

#define COUNT_STEPS_MAX 100000u /* a few milliseconds */

/* Counts the due rows and the later ones side by side: the shorter run determines the other. */
uint64_t sm_work_count_due(struct sm *sm, int64_t now_us)
{
    struct store_txn *store = sm_read(sm);
    struct store_cursor due, later;
    struct assent_bytes due_key, later_key, value;
    uint64_t n = 0;
    store_cursor_open(&due, store, STORE_WORK);
    store_cursor_open(&later, store, STORE_WORK);
    bool there = store_cursor_seek(&due, (struct assent_bytes){NULL, 0}, &due_key, &value) &&
                 store_cursor_last(&later, &later_key, &value);
    for (; there && n < COUNT_STEPS_MAX && row_due_us(due_key) <= now_us; n++) {
        if (row_due_us(later_key) <= now_us) {
            n = store_count(store, STORE_WORK) - n;
            break;
        }
        there = store_cursor_next(&due, &due_key, &value) && store_cursor_prev(&later, &later_key, &value);
    }
    store_cursor_close(&due);
    store_cursor_close(&later);
    return n;
}
