/* Members of a vector clock and their exact retirement; the problem and the rules are
 * in domain.h. */
#include "statemachine/clocks/domain.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/codec/bytes.h"
#include "common/codec/commands/clocks.h"
#include "statemachine/clocks/advance.h"
#include "statemachine/shared/usage.h"
#include "statemachine/store/row.h"

#define REGISTRY 0

/* Fixed part of the registry row and of one member in it, in bytes. */
#define REGISTRY_HEAD_BYTES   (8 + 8 + 8 + 4 + 8 + 8)
#define REGISTRY_MEMBER_BYTES (8 + 1 + 8 + 4 + 4)
/* A join number and its counter. */
#define PAIR_BYTES 16

enum { MEMBER_LEAVING = 1, MEMBER_SHOWN = 2, MEMBER_COUNTED = 4 };

static struct assent_bytes row_key(struct store_key *k, struct assent_bytes clock, uint8_t row,
                                   uint64_t number)
{
    key_init(k);
    key_text(k, clock);
    key_u8(k, row);
    if (row == DOMAIN_SEEN || row == DOMAIN_SHOWN)
        key_u64(k, number);
    return key_bytes(k);
}

void domain_load(struct domain *d, struct store_txn *txn, struct assent_bytes clock)
{
    key_init(&d->name);
    key_tail(&d->name, clock);
    d->clock = key_bytes(&d->name);
    d->epoch = d->oldest = d->skip = d->skipped = 0;
    d->next_number = 1;
    d->n = 0;
    d->dirty = false;
    struct store_key key;
    struct assent_bytes row;
    d->exists = store_get(txn, STORE_VECTORS, row_key(&key, clock, REGISTRY, 0), &row);
    if (!d->exists) { /* a lost cluster may have had it */
        const uint64_t floor = advance_lift_counter(txn, 0);
        d->skip = floor < CLOCKS_MARGIN_MAX ? floor : CLOCKS_MARGIN_MAX;
        return;
    }
    d->epoch = row_take_u64(&row);
    d->oldest = row_take_u64(&row);
    d->next_number = row_take_u64(&row);
    d->n = row_take_u32(&row);
    assert(d->n <= ASSENT_VECTOR_MEMBERS_MAX);
    size_t used = 0;
    for (uint32_t i = 0; i < d->n; i++) {
        struct domain_member *m = &d->members[i];
        m->number = row_take_u64(&row);
        uint8_t flags = row_take_u8(&row);
        m->leaving = (flags & MEMBER_LEAVING) != 0;
        m->shown = (flags & MEMBER_SHOWN) != 0;
        m->counted = (flags & MEMBER_COUNTED) != 0;
        m->counter = row_take_u64(&row);
        m->final = m->counted ? 0 : m->counter;
        m->pending = row_take_u32(&row);
        struct assent_bytes name = row_take_bytes(&row);
        assert(name.size <= sizeof d->names - used);
        memcpy(d->names + used, name.base, name.size);
        m->name = (struct assent_bytes){d->names + used, name.size};
        used += name.size;
    }
    if (row.size > 0) {
        d->skip = row_take_u64(&row);
        d->skipped = row_take_u64(&row);
    }
}

void domain_save(struct domain *d, struct store_txn *txn)
{
    if (!d->dirty)
        return;
    uint8_t bytes[REGISTRY_HEAD_BYTES +
                  ASSENT_VECTOR_MEMBERS_MAX * (REGISTRY_MEMBER_BYTES + ASSENT_NAME_BYTES_MAX)];
    struct row_writer row = {bytes, 0, sizeof bytes};
    row_put_u64(&row, d->epoch);
    row_put_u64(&row, d->oldest);
    row_put_u64(&row, d->next_number);
    row_put_u32(&row, d->n);
    for (uint32_t i = 0; i < d->n; i++) {
        const struct domain_member *m = &d->members[i];
        row_put_u64(&row, m->number);
        row_put_u8(&row, (uint8_t)((m->leaving ? MEMBER_LEAVING : 0) | (m->shown ? MEMBER_SHOWN : 0) |
                                   (m->counted ? MEMBER_COUNTED : 0)));
        row_put_u64(&row, m->counted ? m->counter : m->final);
        row_put_u32(&row, m->pending);
        row_put_bytes(&row, m->name);
    }
    if (d->skip > 0 || d->skipped > 0) {
        row_put_u64(&row, d->skip);
        row_put_u64(&row, d->skipped);
    }
    struct store_key key;
    usage_put(txn, STORE_VECTORS, row_key(&key, d->clock, REGISTRY, 0), row_written(&row));
    d->dirty = false;
    d->exists = true;
}

int32_t domain_find(const struct domain *d, struct assent_bytes name)
{
    for (uint32_t i = 0; i < d->n; i++)
        if (d->members[i].name.size == name.size &&
            memcmp(d->members[i].name.base, name.base, name.size) == 0)
            return (int32_t)i;
    return -1;
}

static int compare_with_entry(const void *name, const void *entry)
{
    return bytes_compare(*(const struct assent_bytes *)name, ((const struct assent_counter *)entry)->member);
}

void domain_find_all(const struct domain *d, const struct assent_vector *stamp, int32_t *places)
{
    for (uint32_t i = 0; i < stamp->n; i++)
        places[i] = -1;
    for (uint32_t place = 0; place < d->n; place++) {
        const struct assent_counter *entry =
            bsearch(&d->members[place].name, stamp->entries, stamp->n, sizeof *entry, compare_with_entry);
        if (entry != NULL)
            places[entry - stamp->entries] = (int32_t)place;
    }
}

int32_t domain_join(struct domain *d, struct assent_bytes name)
{
    if (d->n == ASSENT_VECTOR_MEMBERS_MAX)
        return -1;
    d->members[d->n] = (struct domain_member){.number = d->next_number++, .name = name};
    d->dirty = true;
    return (int32_t)d->n++;
}

/* ---- rows of counters ---- */

bool domain_counts_load(const struct domain *d, struct store_txn *txn, enum domain_row kind, uint32_t i,
                        struct domain_counts *out)
{
    memset(out->at, 0, d->n * sizeof out->at[0]);
    struct store_key key;
    struct assent_bytes row;
    uint64_t owner = kind == DOMAIN_BASE ? 0 : d->members[i].number;
    if (!store_get(txn, STORE_VECTORS, row_key(&key, d->clock, (uint8_t)kind, owner), &row))
        return false;
    /* Both sides are ordered by join number; numbers without a member were dropped. */
    for (uint32_t place = 0; row.size > 0;) {
        uint64_t number = row_take_u64(&row), count = row_take_u64(&row);
        while (place < d->n && d->members[place].number < number)
            place++;
        if (place < d->n && d->members[place].number == number)
            out->at[place] = count;
    }
    return true;
}

void domain_counts_save(const struct domain *d, struct store_txn *txn, enum domain_row kind, uint32_t i,
                        const struct domain_counts *counts)
{
    uint8_t bytes[16 * ASSENT_VECTOR_MEMBERS_MAX];
    struct row_writer row = {bytes, 0, sizeof bytes};
    for (uint32_t place = 0; place < d->n; place++) {
        if (counts->at[place] > 0) {
            row_put_u64(&row, d->members[place].number);
            row_put_u64(&row, counts->at[place]);
        }
    }
    struct store_key key;
    uint64_t owner = kind == DOMAIN_BASE ? 0 : d->members[i].number;
    usage_put(txn, STORE_VECTORS, row_key(&key, d->clock, (uint8_t)kind, owner), row_written(&row));
}

void domain_seen(const struct domain *d, struct store_txn *txn, uint32_t i, struct domain_counts *out)
{
    if (!domain_counts_load(d, txn, DOMAIN_SEEN, i, out))
        domain_counts_load(d, txn, DOMAIN_BASE, i, out);
}

/* Empty if there is none. */
static struct assent_bytes load_row(const struct domain *d, struct store_txn *txn, enum domain_row kind,
                                    uint32_t i)
{
    struct store_key key;
    struct assent_bytes row;
    const bool found =
        store_get(txn, STORE_VECTORS, row_key(&key, d->clock, (uint8_t)kind, d->members[i].number), &row);
    return found ? row : (struct assent_bytes){NULL, 0};
}

/* The counter of members[i] in a row, whose pairs are ordered by join number. */
static uint64_t find_counter(const struct domain *d, struct assent_bytes row, uint32_t i)
{
    for (size_t low = 0, high = row.size / PAIR_BYTES; low < high;) {
        const size_t middle = (low + high) / 2;
        struct assent_bytes pair = {row.base + middle * PAIR_BYTES, PAIR_BYTES};
        const uint64_t number = row_take_u64(&pair);
        if (number == d->members[i].number)
            return row_take_u64(&pair);
        if (number < d->members[i].number)
            low = middle + 1;
        else
            high = middle;
    }
    return 0;
}

uint64_t domain_counter(const struct domain *d, struct store_txn *txn, uint32_t i)
{
    if (d->members[i].counted)
        return d->members[i].counter;
    const uint64_t seen = find_counter(d, load_row(d, txn, DOMAIN_SEEN, i), i);
    const uint64_t shown = d->members[i].shown ? find_counter(d, load_row(d, txn, DOMAIN_SHOWN, i), i) : 0;
    return shown > seen ? shown : seen;
}

void domain_note_counter(struct domain *d, const struct apply *a, uint32_t i, uint64_t counter)
{
    struct domain_member *m = &d->members[i];
    assert(!m->leaving);
    if (m->counted ? counter <= m->counter : a->level < LEVEL_RELEASE_0_6)
        return;
    m->counter = MAX(counter, domain_counter(d, a->txn, i));
    m->counted = d->dirty = true;
}

/* ---- retirement ---- */

static void merge(const struct domain *d, struct domain_counts *into, const struct domain_counts *from)
{
    for (uint32_t i = 0; i < d->n; i++)
        if (from->at[i] > into->at[i])
            into->at[i] = from->at[i];
}

/* Whom does each leaving member wait for?  Counted afresh, because the one that starts to leave
 * is waited for no longer. */
static void count_pending(struct domain *d, struct store_txn *txn)
{
    for (uint32_t i = 0; i < d->n; i++)
        d->members[i].pending = 0;
    for (uint32_t i = 0; i < d->n; i++) {
        if (d->members[i].leaving)
            continue;
        struct domain_counts seen;
        domain_seen(d, txn, i, &seen);
        for (uint32_t j = 0; j < d->n; j++)
            d->members[j].pending += d->members[j].leaving && seen.at[j] < d->members[j].final;
    }
}

void domain_retire(struct domain *d, struct store_txn *txn, uint32_t i)
{
    assert(!d->members[i].leaving);
    struct domain_counts base, known;
    domain_counts_load(d, txn, DOMAIN_BASE, 0, &base);
    domain_seen(d, txn, i, &known);
    merge(d, &base, &known);
    if (d->members[i].shown) {
        domain_counts_load(d, txn, DOMAIN_SHOWN, i, &known);
        merge(d, &base, &known);
    }
    domain_counts_save(d, txn, DOMAIN_BASE, 0, &base);
    d->members[i].leaving = true;
    d->members[i].counted = false;
    d->members[i].final = base.at[i];
    d->dirty = true;
    count_pending(d, txn);
}

void domain_progress(struct domain *d, uint32_t i, const struct domain_counts *before,
                     const struct domain_counts *after)
{
    assert(!d->members[i].leaving);
    for (uint32_t j = 0; j < d->n; j++) {
        struct domain_member *m = &d->members[j];
        if (m->leaving && before->at[j] < m->final && after->at[j] >= m->final) {
            assert(m->pending > 0);
            m->pending--;
            d->dirty = true;
        }
    }
}

static struct assent_bytes record_key(struct store_key *k, const struct domain *d, uint64_t epoch)
{
    key_init(k);
    key_text(k, d->clock);
    key_u8(k, DOMAIN_BY_EPOCH);
    key_u64(k, epoch);
    return key_bytes(k);
}

static struct assent_bytes name_key(struct store_key *k, const struct domain *d, struct assent_bytes name)
{
    key_init(k);
    key_text(k, d->clock);
    key_u8(k, DOMAIN_BY_NAME);
    key_tail(k, name);
    return key_bytes(k);
}

static bool record_load(const struct domain *d, struct store_txn *txn, uint64_t epoch, uint64_t *final,
                        struct assent_bytes *name)
{
    struct store_key key;
    struct assent_bytes row;
    if (!store_get(txn, STORE_VECTOR_EPOCHS, record_key(&key, d, epoch), &row))
        return false;
    *final = row_take_u64(&row);
    *name = row_take_bytes(&row);
    return true;
}

/* `epoch` precedes the current one. */
static uint64_t find_next_epoch(const struct domain *d, struct store_txn *txn, uint64_t epoch)
{
    struct store_cursor cursor;
    struct store_key from;
    struct assent_bytes key, value;
    if (d->skipped == 0)
        return epoch + 1;
    store_cursor_open(&cursor, txn, STORE_VECTOR_EPOCHS);
    const bool found = store_cursor_seek(&cursor, record_key(&from, d, epoch + 1), &key, &value);
    assert(found && key.size == from.size);
    key = (struct assent_bytes){key.base + key.size - 8, 8};
    (void)key_take_u64(&key, &epoch);
    store_cursor_close(&cursor);
    return epoch;
}

/* Forget the record of the oldest epoch. */
static void record_forget(struct domain *d, struct store_txn *txn)
{
    uint64_t final, newest;
    struct assent_bytes name;
    struct store_key key;
    const uint64_t next = find_next_epoch(d, txn, d->oldest);
    d->skipped -= next - d->oldest - 1;
    d->oldest = next;
    bool kept = record_load(d, txn, d->oldest, &final, &name);
    assert(kept);
    bool named = domain_dropped(d, txn, name, &newest, &final);
    assert(named);
    name_key(&key, d, name); /* copies the name before the store is written */
    if (newest == d->oldest)
        usage_del(txn, STORE_VECTOR_EPOCHS, key_bytes(&key));
    usage_del(txn, STORE_VECTOR_EPOCHS, record_key(&key, d, d->oldest));
}

static void drop(struct domain *d, struct store_txn *txn, uint32_t i)
{
    const struct domain_member *m = &d->members[i];
    uint8_t bytes[8 + 4 + ASSENT_NAME_BYTES_MAX];
    struct store_key key;
    d->epoch += d->skip + 1;
    d->skipped += d->skip;
    d->skip = 0;
    struct row_writer row = {bytes, 0, sizeof bytes};
    row_put_u64(&row, m->final);
    row_put_bytes(&row, m->name);
    usage_put(txn, STORE_VECTOR_EPOCHS, record_key(&key, d, d->epoch), row_written(&row));
    row.size = 0;
    row_put_u64(&row, d->epoch);
    usage_put(txn, STORE_VECTOR_EPOCHS, name_key(&key, d, m->name), row_written(&row));
    usage_del(txn, STORE_VECTORS, row_key(&key, d->clock, DOMAIN_SEEN, m->number));
    usage_del(txn, STORE_VECTORS, row_key(&key, d->clock, DOMAIN_SHOWN, m->number));
    if (d->epoch - d->oldest - d->skipped > DOMAIN_EPOCHS_KEPT)
        record_forget(d, txn);
    memmove(&d->members[i], &d->members[i + 1], (d->n - i - 1) * sizeof d->members[0]);
    d->n--;
    d->dirty = true;
}

void domain_drop(struct domain *d, struct store_txn *txn, struct domain_counts *counts)
{
    for (uint32_t i = 0; i < d->n;) {
        if (!d->members[i].leaving || d->members[i].pending > 0) {
            i++;
            continue;
        }
        drop(d, txn, i);
        if (counts != NULL)
            memmove(&counts->at[i], &counts->at[i + 1], (d->n - i) * sizeof counts->at[0]);
    }
}

bool domain_dropped(const struct domain *d, struct store_txn *txn, struct assent_bytes name, uint64_t *epoch,
                    uint64_t *final)
{
    struct store_key key;
    struct assent_bytes row, recorded;
    if (!store_get(txn, STORE_VECTOR_EPOCHS, name_key(&key, d, name), &row))
        return false;
    *epoch = row_take_u64(&row);
    bool found = record_load(d, txn, *epoch, final, &recorded);
    assert(found);
    return true;
}

int domain_forward(struct apply *a, const struct domain *d, struct assent_vector *stamp, uint64_t from,
                   uint64_t to, bool *behind)
{
    if (from > d->epoch) {
        return refuse(a, ASSENT_INVALID, "epoch %llu has not begun; the clock is in epoch %llu",
                      (unsigned long long)from, (unsigned long long)d->epoch);
    }
    if (from < d->oldest) {
        return refuse(a, ASSENT_EPOCH_FORGOTTEN, "the oldest epoch that is kept is %llu",
                      (unsigned long long)d->oldest);
    }
    assert(from <= to && to <= d->epoch);
    uint64_t final;
    struct assent_bytes name;
    if (d->skipped > 0 && from > d->oldest && !record_load(d, a->txn, from, &final, &name))
        return refuse(a, ASSENT_EPOCH_FORGOTTEN, "epoch %llu was lost in a restore",
                      (unsigned long long)from);
    for (uint64_t epoch = from; epoch < to;) {
        epoch = find_next_epoch(d, a->txn, epoch);
        bool kept = record_load(d, a->txn, epoch, &final, &name);
        assert(kept);
        /* A second record of the same name is of a member this stamp cannot know: its entry is
         * gone by then. */
        uint64_t count = assent_vector_get(stamp, name);
        if (count > final) {
            return refuse(a, ASSENT_MEMBER_RETIRED, "%.*s left with counter %llu, the stamp has %llu",
                          (int)name.size, (const char *)name.base, (unsigned long long) final,
                          (unsigned long long)count);
        }
        *behind |= count < final;
        assent_vector_remove(stamp, name);
    }
    return ASSENT_OK;
}
