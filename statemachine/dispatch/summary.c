/* Counts the rows of an image; see summary.h.  The file may be anyone's, so a row of an unexpected form is
 * skipped and never asserted. */
#include "statemachine/summary.h"

#include <stdio.h>

#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "statemachine/development.h"
#include "statemachine/identities/identity.h"
#include "statemachine/restore_state.h"
#include "statemachine/shared/wall.h"
#include "statemachine/store/row.h"
#include "statemachine/transactions/txn_index.h"

#define ANY_KIND        (-1)
#define SAMPLES_PER_KEY 3 /* other texts may look like encrypted values */

/* Rows of which each is one thing.  `kind` is the first byte of their keys. */
static const struct {
    const char *name;
    enum store_table table;
    int kind;
} things[] = {
    {"pending calls", STORE_WORK, ANY_KIND},
    {"sequences", STORE_SEQUENCES, ANY_KIND},
    {"Lamport clocks", STORE_LAMPORT, ANY_KIND},
    {"business types", STORE_BUSINESS, ANY_KIND},
    {"topics", STORE_TOPICS, ANY_KIND},
    {"resources", STORE_RESOURCES, ANY_KIND},
    {"identities", STORE_IDENTITIES, IDENTITY_KEY_NAME},
};
#define THINGS_NR (sizeof things / sizeof things[0])
static_assert(THINGS_NR <= SM_SUMMARY_COUNTS_MAX && TXN_STATUS_NR <= SM_SUMMARY_COUNTS_MAX, "the counts fit");
static_assert(SM_SUMMARY_KEYS_MAX == STORE_SEAL_KEYS_MAX, "the keys fit");
static_assert(sizeof((struct sm_summary *)0)->time == WALL_TEXT_BYTES, "the time fits");

struct reader {
    struct sm_summary *out;
    uint64_t statuses[TXN_STATUS_NR];
    uint64_t apart_us; /* wall.h */
};

static void read_meta_row(struct reader *r, struct assent_bytes key, struct assent_bytes value)
{
    struct assent_bytes name;
    uint64_t number;
    if (bytes_equal(key, bytes_of(SM_MEMBERS_KEY)) && value.size < sizeof r->out->members)
        memcpy(r->out->members, value.base, value.size);
    if (!key_take_u64(&value, &number))
        return;
    if (bytes_equal(key, bytes_of("feature_level")))
        r->out->level = (uint32_t)number;
    else if (key_take_text(&key, &name) && bytes_equal(name, bytes_of("wall")))
        r->apart_us = number; /* the last row is the newest */
}

static void add_name(struct sm_names *names, struct assent_bytes name, const char *suffix)
{
    const size_t used = strlen(names->text), left = sizeof names->text - used;
    if (names->listed == names->n++ && name.size + strlen(suffix) + 3 <= left)
        snprintf(names->text + used, left, "%s%.*s%s", names->listed++ > 0 ? ", " : "", (int)name.size,
                 (const char *)name.base, suffix);
}

/* One of a named namespace is listed as "shop/invoices". */
static void add_sequence(struct sm_summary *out, struct assent_bytes stored, struct assent_bytes value)
{
    char last[32] = "";
    struct store_key name = {.size = 0};
    struct assent_bytes ns;
    const struct assent_bytes own = scoped_name(stored, &ns);
    if (ns.size > 0) {
        key_tail(&name, ns);
        key_u8(&name, '/');
    }
    key_tail(&name, own);
    if (value.size == sizeof(uint64_t))
        snprintf(last, sizeof last, "=%llu", (unsigned long long)row_take_u64(&value));
    add_name(&out->sequences, key_bytes(&name), last);
}

static bool is_sample_character(uint8_t c)
{
    return (c >= '/' && c <= ':') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '+' || c == '=' ||
           c == '-';
}

/* `xid` as stored. */
static void add_sample(struct sm_summary *out, struct assent_bytes xid, struct assent_bytes value)
{
    struct assent_bytes ns;
    uint32_t key, known = 0;
    const uint8_t *mark = out->samples_n < SM_SUMMARY_SAMPLES_MAX ? command_find_seal(&value, &key) : NULL;
    if (mark == NULL)
        return;
    for (uint32_t i = 0; i < out->samples_n; i++)
        known += out->samples[i].key == key;
    const uint8_t *end = mark;
    while (known < SAMPLES_PER_KEY && end < value.base + value.size && is_sample_character(*end))
        end++;
    struct sm_sample *sample = &out->samples[out->samples_n];
    (void)scoped_name(xid, &ns);
    if (end == mark || (size_t)(end - mark) >= sizeof sample->text || ns.size >= sizeof sample->ns)
        return;
    sample->key = key;
    memcpy(sample->text, mark, (size_t)(end - mark));
    if (ns.size > 0)
        memcpy(sample->ns, ns.base, ns.size);
    out->samples_n++;
}

/* What a restore reports beyond the counts. */
static void describe_row(struct sm_summary *out, enum store_table table, struct assent_bytes key,
                         struct assent_bytes value)
{
    struct assent_bytes name;
    out->is_development |= table == STORE_META && bytes_equal(key, bytes_of(SM_DEVELOPMENT_KEY));
    out->lamport_clocks += table == STORE_LAMPORT;
    out->versioned_objects += table == STORE_VERSIONS;
    if (table == STORE_SEQUENCES)
        add_sequence(out, key, value);
    else if (table == STORE_IDENTITIES && key.base[0] == IDENTITY_KEY_NAME)
        add_name(&out->identities, (struct assent_bytes){key.base + 1, key.size - 1}, "");
    else if (table == STORE_VECTORS && key_take_text(&key, &name))
        out->vector_clocks += key.size == 1 && key.base[0] == 0;
    else if ((table == STORE_TXNS || table == STORE_BRANCHES) && key_take_text(&key, &name))
        add_sample(out, name, value);
}

static void count_row(void *data, enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    struct reader *r = data;
    struct sm_summary *out = r->out;
    struct assent_bytes rest = key, xid;
    uint64_t count;
    const uint8_t last = key.base[key.size - 1];
    out->rows++;
    describe_row(out, table, key, value);
    for (size_t i = 0; i < THINGS_NR; i++)
        out->counts[i].n +=
            things[i].table == table && (things[i].kind == ANY_KIND || things[i].kind == key.base[0]);
    if (table == STORE_META)
        read_meta_row(r, key, value);
    else if (table == STORE_TXNS && key_take_text(&rest, &xid))
        out->transactions += rest.size == 1 && last == TXN_ROW_HEAD;
    else if (table == STORE_TXN_INDEX && key.base[0] == TXN_INDEX_COUNT && last < TXN_STATUS_NR &&
             key_take_u64(&value, &count))
        r->statuses[last] += count;
}

int sm_summarize_image(const char *path, uint64_t offset, struct sm_summary *out, char *err, size_t err_size)
{
    struct store_image image;
    struct reader r = {.out = out};
    *out = (struct sm_summary){.level = LEVEL_OLDEST, .counts_n = THINGS_NR};
    for (size_t i = 0; i < THINGS_NR; i++)
        out->counts[i].name = things[i].name;
    const int code = store_image_check(path, offset, &image, count_row, &r, err, err_size);
    for (int s = 1; s < TXN_STATUS_NR; s++) {
        out->counted_transactions += r.statuses[s];
        if (r.statuses[s] > 0)
            out->statuses[out->statuses_n++] =
                (struct sm_count){txn_status_name((enum txn_status)s), r.statuses[s]};
    }
    out->index = image.index;
    out->size = image.size;
    out->digest = image.digest;
    out->keys_n = image.seal_keys.n;
    memcpy(out->keys, image.seal_keys.numbers, sizeof out->keys);
    wall_format((int64_t)(((uint64_t)image.time_us + r.apart_us) & INT64_MAX), out->time);
    return code;
}
