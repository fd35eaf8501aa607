/* The steps whose outbox rows were discarded since the last message of an ordering key. */
#include "statemachine/discards.h"

#include <sys/param.h>

#include "statemachine/shared/restores.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/sm.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/delivery/outbox_table.h"

/* The oldest steps of a key give way; their compensations have long been read. */
static constexpr size_t STEPS_MAX = 1024;
static constexpr size_t UNDO_PREFIX_BYTES = sizeof SM_UNDO_PREFIX - 1;

struct record {
    int64_t recorded_us, expires_us;
    struct assent_bytes steps; /* borrowed from the store */
};

/* A command's numbers have 63 bits. */
static uint64_t hash_pair(struct assent_bytes first, struct assent_bytes second)
{
    return store_hash(second, store_hash(first, 0)) >> 1;
}

/* A long branch loses its end to the prefix. */
static uint64_t hash_step(const struct sm_discard *row)
{
    struct assent_bytes branch = row->branch;
    if (sm_discard_is_undo(row))
        (void)row_take(&branch, UNDO_PREFIX_BYTES);
    branch.size = MIN(branch.size, ASSENT_NAME_BYTES_MAX - UNDO_PREFIX_BYTES);
    return hash_pair(row->parent, branch);
}

static struct store_key make_key(uint64_t key_hash)
{
    struct store_key k = {.size = 0};
    key_tail(&k, bytes_of("discards/"));
    key_u64(&k, key_hash);
    return k;
}

/* Empty if there is none, or if a lost cluster may have delivered messages since. */
static struct record load_record(struct store_txn *store, const struct store_key *k)
{
    struct record r = {0};
    if (!store_get(store, STORE_META, key_bytes(k), &r.steps))
        return (struct record){0};
    r.recorded_us = (int64_t)row_take_u64(&r.steps);
    r.expires_us = (int64_t)row_take_u64(&r.steps);
    if (r.recorded_us <= restores_find_latest_us(store))
        r.steps.size = 0;
    return r;
}

bool sm_discard_is_undo(const struct sm_discard *row)
{
    static_assert(sizeof SM_PARK_PREFIX == sizeof SM_UNDO_PREFIX, "hash_step() removes either");
    return bytes_have_prefix(row->branch, bytes_of(SM_UNDO_PREFIX)) ||
           bytes_have_prefix(row->branch, bytes_of(SM_PARK_PREFIX));
}

void sm_discard_write_command(const struct sm_discard *row, struct codec_writer *out)
{
    const struct command_session session = {.kind = SESSION_NONE, .ns = row->ns};
    command_begin(out, COMMAND_MESSAGE_DISCARD, &session, MESSAGE_DISCARD_STEP + 1);
    codec_uint(out, hash_pair(row->ns, row->key));
    codec_uint(out, hash_step(row));
}

bool sm_discard_has_step(struct sm *sm, const struct sm_discard *row)
{
    const struct store_key k = make_key(hash_pair(row->ns, row->key));
    const uint64_t step = hash_step(row);
    for (struct record r = load_record(sm_read(sm), &k); r.steps.size > 0;)
        if (row_take_u64(&r.steps) == step)
            return true;
    return false;
}

int message_discard(struct apply *a)
{
    uint8_t buffer[(2 + STEPS_MAX) * sizeof(uint64_t)];
    struct row_writer w = {buffer, 0, sizeof buffer};
    const struct store_key k = make_key(arg_uint(a->command, MESSAGE_DISCARD_KEY, 0));
    const int64_t expires_us = a->now_us + retention_us(a->txn);
    struct record r = load_record(a->txn, &k);
    if (r.steps.size == STEPS_MAX * sizeof(uint64_t))
        (void)row_take_u64(&r.steps);
    row_put_u64(&w, (uint64_t)a->now_us);
    row_put_u64(&w, (uint64_t)expires_us);
    row_put(&w, r.steps.base, r.steps.size);
    row_put_u64(&w, arg_uint(a->command, MESSAGE_DISCARD_STEP, 0));
    store_put(a->txn, STORE_META, key_bytes(&k), row_written(&w));
    if (r.expires_us != 0)
        timer_clear(a->txn, r.expires_us, TIMER_DISCARDS, key_bytes(&k));
    timer_set(a->txn, expires_us, TIMER_DISCARDS, key_bytes(&k));
    codec_map(a->out, 0);
    return ASSENT_OK;
}

void discards_end(struct store_txn *store, struct assent_bytes ns, struct assent_bytes key)
{
    const struct store_key k = make_key(hash_pair(ns, key));
    const struct record r = load_record(store, &k);
    if (r.expires_us == 0)
        return;
    store_del(store, STORE_META, key_bytes(&k));
    timer_clear(store, r.expires_us, TIMER_DISCARDS, key_bytes(&k));
}

void discards_expire(struct apply *a, struct assent_bytes id)
{
    struct store_key k = {.size = 0};
    key_tail(&k, id);
    store_del(a->txn, STORE_META, key_bytes(&k));
}
