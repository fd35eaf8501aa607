/* Holds and confirms namespaces, records their new work, and stops the messages that they leave behind. */
#include "statemachine/move/restored.h"

#include "statemachine/move.h"
#include "statemachine/move/steps.h"
#include "statemachine/restore_state.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/doubt.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/suspend.h"
#include "statemachine/transactions/txn_index.h"

#define WORK_PREFIX      "move_work/"
#define STOPPED_MESSAGES 100u /* by one command */

/* ---- the hold ---- */

static void reset_hold(struct apply *a, bool holds)
{
    uint32_t budget = UINT32_MAX;
    (void)move_remove_rows(a->txn, STORE_META, bytes_of(MOVE_HOLD_KEY), &budget);
    if (holds)
        store_put(a->txn, STORE_META, bytes_of(MOVE_HOLD_KEY), bytes_of(""));
    a->sm->has_hold = holds;
}

void move_note_restore(struct apply *a)
{
    if (a->level >= LEVEL_RELEASE_0_6)
        reset_hold(a, true);
    else if (a->level >= LEVEL_FORGOTTEN && a->names.cluster != a->sm->names.cluster)
        reset_hold(a, (a->names.incarnation & SM_HOLD_NAMESPACES) != 0);
}

static void release_namespace(struct apply *a)
{
    struct store_key k;
    store_put(a->txn, STORE_META, move_make_meta_key(&k, MOVE_HOLD_KEY "/", a->command->session.ns),
              bytes_of(""));
}

static void note_release(struct apply *a)
{
    a->sm->hold_changes++;
    pauses_renew_revision(a);
}

void move_confirm_arrival(struct apply *a)
{
    if (a->level < LEVEL_RELEASE_0_6 || names_lost(a->txn) || !move_is_held(a->txn, a->command->session.ns))
        return;
    release_namespace(a);
    note_release(a);
}

int namespace_confirm(struct apply *a)
{
    const struct assent_bytes ns = a->command->session.ns;
    const bool all = arg_bool(a->command, NAMESPACE_CONFIRM_ALL, false);
    if (all ? a->sm->has_hold : move_is_held(a->txn, ns)) {
        if (all)
            reset_hold(a, false);
        else
            release_namespace(a);
        note_release(a);
        audit_act(a, "namespace_confirm", bytes_of(""), bytes_of(all ? "all namespaces" : ""),
                  NAMESPACE_CONFIRM_BY);
    }
    codec_map(a->out, 1);
    codec_pair_bool(a->out, "othersHeld", a->sm->has_hold);
    return ASSENT_OK;
}

bool sm_has_namespace_hold(const struct sm *sm)
{
    return sm->has_hold;
}

bool sm_is_closed(struct sm *sm)
{
    return sm->has_hold || sm_load_counter_status(sm) == SM_COUNTERS_HELD;
}

bool sm_is_namespace_held(struct sm *sm, struct assent_bytes ns)
{
    return sm->has_hold && ns.size <= NAMESPACE_BYTES_MAX && move_is_held(sm_read(sm), ns);
}

bool sm_is_identity_held(struct sm *sm, struct assent_bytes name)
{
    struct store_key k;
    struct assent_bytes row;
    return sm->has_hold &&
           !store_get(sm_read(sm), STORE_META, move_make_meta_key(&k, MOVE_HOLD_KEY "+", name), &row);
}

bool sm_withholds_call(struct sm *sm, struct assent_bytes ns, bool is_message)
{
    return sm_is_namespace_held(sm, ns) || (is_message && sm->has_moves && sm->level >= LEVEL_FORGOTTEN &&
                                            !move_serves_namespace(sm_read(sm), ns));
}

/* ---- new work ---- */

static struct assent_bytes make_work_key(struct store_key *k, const struct apply *a)
{
    return move_make_meta_key(k, WORK_PREFIX, a->command->session.ns);
}

/* A row with another cluster id has come with the backup. */
int64_t move_load_work_us(const struct apply *a)
{
    struct store_key k;
    struct assent_bytes row;
    if (!store_get(a->txn, STORE_META, make_work_key(&k, a), &row) ||
        row_take_u64(&row) != a->sm->names.cluster)
        return 0;
    return (int64_t)row_take_u64(&row);
}

void move_record_work(struct apply *a)
{
    struct store_key k, row = {.size = 0};
    if (move_load_work_us(a) != 0)
        return;
    key_u64(&row, a->sm->names.cluster);
    key_u64(&row, (uint64_t)a->now_us);
    store_put(a->txn, STORE_META, make_work_key(&k, a), key_bytes(&row));
}

void move_forget_work(struct apply *a)
{
    struct store_key k;
    if (move_load_work_us(a) != 0)
        store_del(a->txn, STORE_META, make_work_key(&k, a));
}

/* ---- messages ---- */

static uint32_t list_messages(const struct apply *a, struct store_key xids[STOPPED_MESSAGES])
{
    const struct txn_range range = {
        .ns = a->command->session.ns, .statuses = txn_unfinished(), .to_us = INT64_MAX};
    struct txn_walk walk;
    struct txn_place place;
    struct txn t;
    uint32_t n = 0;
    txn_walk_open(&walk, a->txn, &range);
    while (n < STOPPED_MESSAGES && txn_walk_next(&walk, &place, &xids[n]))
        n += txn_load(a->txn, key_bytes(&xids[n]), &t) && txn_get_traits(&t)->delivers;
    txn_walk_close(&walk);
    return n;
}

/* Each of them had ended before the namespace left, and later ones of its key may have followed it. */
bool move_stop_messages(struct apply *a)
{
    struct store_key xids[STOPPED_MESSAGES];
    struct txn t;
    const uint32_t n = list_messages(a, xids);
    for (uint32_t i = 0; i < n; i++) {
        if (!txn_load(a->txn, key_bytes(&xids[i]), &t) || txn_ended(t.status))
            continue;
        doubt_clear(&t);
        txn_because(a, &t, bytes_of("its namespace has moved to another cluster"));
        txn_stop(a, key_bytes(&xids[i]), &t);
    }
    return n < STOPPED_MESSAGES;
}
