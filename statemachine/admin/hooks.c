/* What a build for tests may ask of the cluster: that nothing happens by the passing of time
 * alone, and that everything about transactions is forgotten.  Only the hooks of such a build and a
 * development node propose these commands; every door refuses them, and every build applies them alike. */
#include <stdlib.h>

#include "common/codec/commands/test_wipe.h"
#include "statemachine/admin/hooks.h"
#include "statemachine/development.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/session.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/shared/usage.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn.h"
#include "statemachine/transactions/unverified.h"

/* META: there while polling is off. */
static const char polling_off[] = "test_polling_off";

bool hooks_polling_load(struct store_txn *store)
{
    struct assent_bytes row;
    return !store_get(store, STORE_META, bytes_of(polling_off), &row);
}

/* Off: what is planned for later than its command waits for an operator's "retry" however long
 * that takes (work.c), and no timer fires (timer.c).  On: all of it happens that is due
 * by then. */
int test_polling(struct apply *a)
{
    bool on = arg_bool(a->command, TEST_POLLING_ON, false);
    if (on)
        store_del(a->txn, STORE_META, bytes_of(polling_off));
    else
        store_put(a->txn, STORE_META, bytes_of(polling_off), bytes_of("1"));
    apply_polls_set(a, on);
    codec_map(a->out, 1);
    codec_cstr(a->out, "polling");
    codec_bool(a->out, on);
    return ASSENT_OK;
}

static bool of_transactions(uint8_t kind)
{
    switch (kind) {
    case TIMER_TXN:
    case TIMER_RETENTION:
    case TIMER_ACKNOWLEDGE:
    case TIMER_DELAY:
    case TIMER_PROCESS:
    case TIMER_FREEZE:
    case TIMER_RELEASE:
        return true;
    default:
        return false;
    }
}

static void timers_remove(struct store_txn *store)
{
    struct store_cursor c;
    struct assent_bytes key, value, nothing = {NULL, 0};
    store_cursor_open(&c, store, STORE_TIMERS);
    bool there = store_cursor_seek(&c, nothing, &key, &value);
    while (there) {
        struct assent_bytes rest = key;
        uint64_t due_us;
        uint8_t kind;
        bool whole = key_take_u64(&rest, &due_us) && key_take_u8(&rest, &kind);
        assert(whole);
        if (of_transactions(kind)) {
            struct store_key gone;
            key_init(&gone);
            key_tail(&gone, key);
            store_del(store, STORE_TIMERS, key_bytes(&gone));
        }
        there = store_cursor_next(&c, &key, &value);
    }
    store_cursor_close(&c);
}

static void table_empty(struct store_txn *store, enum store_table table)
{
    struct store_cursor c;
    struct assent_bytes key;
    const uint32_t mark = store_mark_values(store);
    store_cursor_open(&c, store, table);
    /* A search from the start would pass over every row that has been deleted. */
    for (struct store_key gone = {.size = 0}; store_cursor_seek(&c, key_bytes(&gone), &key, NULL);) {
        key_init(&gone);
        key_tail(&gone, key);
        usage_del(store, table, key_bytes(&gone));
        store_release_values(store, mark);
    }
    store_cursor_close(&c);
}

/* See statemachine/development.h. */
static void reset_development(struct apply *a)
{
    struct store_key from = {.size = 0};
    for (struct timer_row timer; timer_find_next(a->txn, &from, &timer);) {
        if (timer.kind == TIMER_DISCARDS || timer.kind == TIMER_REPLY)
            timer_clear(a->txn, timer.due_us, timer.kind, key_bytes(&timer.id));
        if (timer.kind == TIMER_DISCARDS)
            discards_expire(a, key_bytes(&timer.id));
    }
    unverified_remove_all(a->txn);
    session_forget_keys(a);
    const uint64_t century_ms = UINT64_C(100) * 365 * 24 * 3600 * 1000;
    settings_save(a->txn, a->level >= LEVEL_DEVELOPMENT_AGES
                              ? &(struct settings){RETENTION_MS_DEFAULT, AUDIT_RETENTION_MS_DEFAULT}
                              : &(struct settings){century_ms, century_ms});
    store_put(a->txn, STORE_META, bytes_of(SM_DEVELOPMENT_KEY), bytes_of(""));
}

/* All at once, for half a transaction is none: meant for what a run of tests leaves behind.  A
 * call under way is reported to a transaction that is not there, which is refused.  Freezes
 * belong to transactions and go too; fencing tokens stay above those that were given. */
int test_wipe(struct apply *a)
{
    static const enum store_table tables[] = {STORE_TXNS,    STORE_BRANCHES, STORE_TXN_INDEX, STORE_WORK,
                                              STORE_FREEZES, STORE_TOPICS,   STORE_STATISTICS};
    uint64_t transactions = store_count(a->txn, STORE_TXNS);
    timers_remove(a->txn);
    const bool is_reset = arg_bool(a->command, TEST_WIPE_DEVELOPMENT, false);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++)
        if (!is_reset || tables[i] != STORE_TOPICS) /* an application subscribes once, at its start */
            table_empty(a->txn, tables[i]);
    txn_plan_dates(a);
    if (is_reset)
        reset_development(a);
    codec_map(a->out, 1);
    codec_pair_uint(a->out, "transactions", transactions);
    return ASSENT_OK;
}
