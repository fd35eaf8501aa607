/* Named Lamport clocks (Lamport 1978): one counter each, moved by ticks and by
 * received stamps. */
#include "common/planted.h"
#include "statemachine/clocks/advance.h"
#include "statemachine/clocks/scope.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/usage.h"
#include "statemachine/store/row.h"

/* The clock a call without a name means; that of the default namespace stamps timestamp events. */
static const char default_name[] = CLOCK_DEFAULT_NAME;

struct assent_bytes read_clock_name(struct apply *a, uint32_t field)
{
    struct assent_bytes name = arg_bytes(a->command, field);
    return name.size > 0 ? name
                         : (struct assent_bytes){(const uint8_t *)default_name, sizeof default_name - 1};
}

static uint64_t load(struct store_txn *txn, struct assent_bytes clock)
{
    struct assent_bytes value;
    return store_get(txn, STORE_LAMPORT, clock, &value) ? row_take_u64(&value) : advance_lift_counter(txn, 0);
}

static void save(struct store_txn *txn, struct assent_bytes clock, uint64_t value)
{
    uint8_t bytes[8];
    struct row_writer row = {bytes, 0, sizeof bytes};
    row_put_u64(&row, value);
    usage_put(txn, STORE_LAMPORT, clock, row_written(&row));
}

/* `first`..`value` is what the call owns; a read owns nothing and has no `first`. */
static int reply(struct apply *a, struct assent_bytes clock, uint64_t value, const uint64_t *first)
{
    codec_map(a->out, first != NULL ? 3 : 2);
    codec_pair_text(a->out, "clock", scoped_name(clock, NULL));
    codec_pair_uint(a->out, "value", value);
    if (first != NULL)
        codec_pair_uint(a->out, "first", *first);
    return ASSENT_OK;
}

/* ---- for timestamp.c ---- */

struct assent_bytes lamport_name_default(const struct apply *a, struct store_key *k)
{
    return scope_resolve_name(a, STORE_LAMPORT, bytes_of(""), bytes_of(default_name), k);
}

uint64_t lamport_default(struct apply *a)
{
    struct store_key k;
    return load(a->txn, lamport_name_default(a, &k));
}

void lamport_default_set(struct apply *a, uint64_t value)
{
    struct store_key k;
    save(a->txn, lamport_name_default(a, &k), value);
}

/* ---- commands and queries ---- */

int lamport_tick(struct apply *a)
{
    struct store_key k;
    uint64_t value;
    struct assent_bytes clock = scope_load_counter(a, STORE_LAMPORT, &k, &value);
    uint64_t count = arg_uint(a->command, LAMPORT_TICK_COUNT, 1);
    if (count == 0)
        return refuse(a, ASSENT_INVALID, "count must be at least 1");
    if (count > COUNTER_MAX - value)
        return ASSENT_OVERFLOW;
    uint64_t first = value + 1;
    value += count;
    save(a->txn, clock, value);
    return reply(a, clock, value, &first);
}

int lamport_sync(struct apply *a)
{
    struct store_key k;
    uint64_t value;
    struct assent_bytes clock = scope_load_counter(a, STORE_LAMPORT, &k, &value);
    uint64_t received = PLANTED(LAMPORT_DEAF) ? 0 : arg_uint(a->command, LAMPORT_SYNC_RECEIVED, 0);
    if (!assent_lamport_sync(&value, received) || value > COUNTER_MAX)
        return ASSENT_OVERFLOW;
    save(a->txn, clock, value);
    return reply(a, clock, value, &value);
}

/* A clock that nobody has ticked is at 0, or at the margin of a restore. */
int query_lamport(struct apply *a)
{
    struct store_key k;
    uint64_t value;
    struct assent_bytes clock = scope_load_counter(a, STORE_LAMPORT, &k, &value);
    return reply(a, clock, value, NULL);
}
