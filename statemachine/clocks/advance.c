/* Adds a margin to every sequence, Lamport clock and member of a vector clock, page by page.
 *
 * All other counters skip the margin when they are next used: those that the backup lacks, and those of
 * versioned objects and events.  Until a node writes again, its lost writes can therefore be merged back. */
#include "statemachine/clocks/advance.h"

#include <stdio.h>
#include <sys/param.h>

#include "statemachine/clocks/domain.h"
#include "statemachine/restore_state.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/sm.h"
#include "statemachine/shared/usage.h"
#include "statemachine/store/row.h"

/* The default margin covers so many numbers for each second that was lost. */
#define NUMBERS_PER_SECOND 10000u
#define MARGIN_MIN         1000000u
#define PAGE_COUNTERS      1000u

static const char period_key[] = "lost_period";
static const char floor_key[] = "counter_floor";

enum { KIND_SEQUENCE, KIND_LAMPORT, KIND_VECTOR, KIND_NR };
static const struct {
    const char *name;
    enum store_table table;
} kinds[KIND_NR] = {
    [KIND_SEQUENCE] = {"sequences", STORE_SEQUENCES},
    [KIND_LAMPORT] = {"lamportClocks", STORE_LAMPORT},
    [KIND_VECTOR] = {"vectorClocks", STORE_VECTORS},
};

struct period {
    enum sm_counters status;
    uint64_t length_us;
};

static struct period load_period(struct store_txn *store)
{
    struct assent_bytes row;
    if (!store_get(store, STORE_META, bytes_of(period_key), &row))
        return (struct period){SM_COUNTERS_CURRENT, 0};
    const enum sm_counters status = (enum sm_counters)row_take_u8(&row);
    return (struct period){status, row_take_u64(&row)};
}

enum sm_counters sm_load_counter_status(struct sm *sm)
{
    return load_period(sm_read(sm)).status;
}

/* Replace `name` by the next one of the kind; an empty name precedes all.  False: there is none. */
static bool find_next_name(struct store_txn *store, unsigned kind, struct store_key *name)
{
    struct store_cursor cursor;
    struct assent_bytes key, value;
    struct store_key from = *name;
    key_u8(&from, 1); /* above the rows of this name, below every longer one */
    store_cursor_open(&cursor, store, kinds[kind].table);
    const bool found = store_cursor_seek(&cursor, key_bytes(&from), &key, &value);
    if (found) {
        const uint8_t *end = memchr(key.base, 0, key.size);
        key_init(name);
        key_tail(name, (struct assent_bytes){key.base, end != NULL ? (size_t)(end - key.base) : key.size});
    }
    store_cursor_close(&cursor);
    return found;
}

void advance_note_restore(struct apply *a, int64_t backup_us)
{
    if (a->level < LEVEL_RESTORE_STATE)
        return;
    enum sm_counters status = SM_COUNTERS_UNUSED;
    for (unsigned kind = 0; kind < KIND_NR; kind++) {
        struct store_key name;
        key_init(&name);
        if (find_next_name(a->txn, kind, &name))
            status = SM_COUNTERS_STALE;
    }
    if (a->level >= LEVEL_RELEASE_0_6 || (a->names.incarnation & SM_HOLD_COUNTERS) != 0)
        status = SM_COUNTERS_HELD;
    const int64_t lost_us = wall_of(a->wall, a->now_us) - wall_of(a->wall, backup_us);
    uint8_t buffer[9];
    struct row_writer row = {buffer, 0, sizeof buffer};
    row_put_u8(&row, (uint8_t)status);
    row_put_u64(&row, load_period(a->txn).length_us + (uint64_t)MAX(lost_us, 0));
    store_put(a->txn, STORE_META, bytes_of(period_key), row_written(&row));
}

int advance_check_hold(struct apply *a)
{
    static const bool counts[COMMAND_NR] = {
        [COMMAND_SEQUENCE_NEXT] = true,  [COMMAND_LAMPORT_TICK] = true, [COMMAND_LAMPORT_SYNC] = true,
        [COMMAND_VECTOR_TICK] = true,    [COMMAND_VECTOR_SYNC] = true,  [COMMAND_TIMESTAMP_EVENT] = true,
        [COMMAND_TIMESTAMP_SYNC] = true,
    };
    const uint32_t type = a->command->type;
    const bool counts_version = a->level >= LEVEL_RELEASE_0_6 &&
                                (type == COMMAND_VERSION_INCREMENT || type == COMMAND_VERSION_RESOLVE);
    if (!(counts[type] || counts_version) || a->names.incarnation <= 1 ||
        load_period(a->txn).status != SM_COUNTERS_HELD)
        return ASSENT_OK;
    return refuse(
        a, ASSENT_CONFLICT,
        "the restored cluster could repeat a number: an operator must run 'assentctl clock advance'");
}

/* A power of ten, so that people can tell the numbers after the restore from those before.  The rest grows
 * with each second, so a later restore of the same backup also passes what an earlier one has issued. */
uint64_t advance_choose_margin(const struct apply *a, uint64_t lost_us)
{
    uint64_t margin = MARGIN_MIN;
    while (margin < CLOCKS_MARGIN_MAX && margin / NUMBERS_PER_SECOND <= lost_us / 1000000)
        margin *= 10;
    if (a->level >= LEVEL_GROWING_MARGINS)
        margin = MIN(margin + lost_us / 1000000 * NUMBERS_PER_SECOND, CLOCKS_MARGIN_MAX);
    return margin;
}

/* At its maximum a counter hands out nothing more. */
static uint64_t add_margin(uint64_t counter, uint64_t margin)
{
    return counter > COUNTER_MAX - margin ? COUNTER_MAX : counter + margin;
}

uint64_t advance_lift_counter(struct store_txn *store, uint64_t counter)
{
    struct assent_bytes row;
    const uint64_t floor = store_get(store, STORE_META, bytes_of(floor_key), &row) ? row_take_u64(&row) : 0;
    return counter < floor ? add_margin(counter, floor) : counter;
}

static void raise_floor(struct apply *a, uint64_t margin)
{
    struct store_key row = {.size = 0};
    if (a->level < LEVEL_RELEASE_0_6 || margin == 0)
        return;
    key_u64(&row, add_margin(advance_lift_counter(a->txn, 0), margin));
    store_put(a->txn, STORE_META, bytes_of(floor_key), key_bytes(&row));
}

/* These two return the number of counters that they have visited. */
static uint32_t advance_number(struct store_txn *store, enum store_table table, struct assent_bytes name,
                               uint64_t margin)
{
    struct assent_bytes stored;
    uint8_t buffer[8];
    struct row_writer row = {buffer, 0, sizeof buffer};
    if (!store_get(store, table, name, &stored))
        return 1;
    row_put_u64(&row, add_margin(row_take_u64(&stored), margin));
    usage_put(store, table, name, row_written(&row));
    return 1;
}

static uint32_t advance_vector(struct apply *a, struct assent_bytes name, uint64_t margin, struct period lost)
{
    struct store_txn *store = a->txn;
    struct domain d;
    domain_load(&d, store, name);
    if (!d.exists) /* a move has brought only a part of it so far */
        return 1;
    if (a->level >= LEVEL_SKIPPED_EPOCHS && lost.status != SM_COUNTERS_CURRENT) {
        d.skip = MIN(d.skip + margin, CLOCKS_MARGIN_MAX);
        d.dirty = true;
        domain_save(&d, store);
    }
    for (uint32_t i = 0; i < d.n && margin > 0; i++) {
        struct domain_counts seen;
        if (d.members[i].leaving)
            continue;
        domain_seen(&d, store, i, &seen);
        seen.at[i] = add_margin(domain_counter(&d, store, i), margin);
        domain_counts_save(&d, store, DOMAIN_SEEN, i, &seen);
        domain_note_counter(&d, a, i, seen.at[i]);
    }
    domain_save(&d, store);
    return d.n + 1;
}

void advance_arrived_counter(struct apply *a, enum store_table table, struct assent_bytes stored,
                             uint64_t margin)
{
    margin = add_margin(advance_lift_counter(a->txn, 0), margin);
    if (table == STORE_VECTORS)
        (void)advance_vector(a, stored, margin, (struct period){.status = SM_COUNTERS_STALE});
    else
        (void)advance_number(a->txn, table, stored, margin);
}

/* `after` is the digit of a kind and the last name that was advanced. */
int clocks_advance(struct apply *a)
{
    const struct assent_bytes after = arg_bytes(a->command, CLOCKS_ADVANCE_AFTER);
    const struct period lost = load_period(a->txn);
    if (!arg_present(a->command, CLOCKS_ADVANCE_MARGIN) && lost.status == SM_COUNTERS_CURRENT)
        return refuse(a, ASSENT_CONFLICT,
                      "no restore has happened since the counters were last advanced; give a margin to "
                      "advance them anyway");
    if (after.size > 0 && (after.base[0] < '0' || after.base[0] >= '0' + KIND_NR))
        return refuse(a, ASSENT_INVALID, "after: what `next` of the page before says");
    const uint64_t margin =
        arg_uint(a->command, CLOCKS_ADVANCE_MARGIN,
                 advance_choose_margin(a, lost.length_us + restores_measure_clock_gain(a)));
    unsigned kind = after.size > 0 ? (unsigned)(after.base[0] - '0') : 0;
    uint32_t advanced[KIND_NR] = {0};
    struct store_key name, next;
    key_init(&name);
    if (after.size > 1)
        key_tail(&name, (struct assent_bytes){after.base + 1, after.size - 1});
    for (uint32_t visited = 0; kind < KIND_NR && visited < PAGE_COUNTERS;) {
        if (!find_next_name(a->txn, kind, &name)) {
            key_init(&name);
            kind++;
            continue;
        }
        visited += kind == KIND_VECTOR ? advance_vector(a, key_bytes(&name), margin, lost)
                                       : advance_number(a->txn, kinds[kind].table, key_bytes(&name), margin);
        advanced[kind]++;
    }
    if (after.size == 0 || kind == KIND_NR) {
        char subject[48];
        snprintf(subject, sizeof subject, "margin %llu%s", (unsigned long long)margin,
                 kind == KIND_NR ? "" : ", first page");
        audit_act(a, "clock_advance", bytes_of(""), bytes_of(subject), CLOCKS_ADVANCE_BY);
    }
    codec_map(a->out, KIND_NR + 2);
    codec_pair_uint(a->out, "margin", margin);
    for (unsigned i = 0; i < KIND_NR; i++)
        codec_pair_uint(a->out, kinds[i].name, advanced[i]);
    codec_cstr(a->out, "next");
    if (kind == KIND_NR) {
        raise_floor(a, margin);
        store_del(a->txn, STORE_META, bytes_of(period_key));
        codec_nil(a->out);
        return ASSENT_OK;
    }
    key_init(&next);
    key_u8(&next, (uint8_t)('0' + kind));
    key_tail(&next, key_bytes(&name));
    codec_text(a->out, key_bytes(&next));
    return ASSENT_OK;
}
