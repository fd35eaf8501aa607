/* Counts the rows of an image; see summary.h.  The file may be anyone's, so a row of an unexpected form is
 * skipped and never asserted. */
#include "statemachine/summary.h"

#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "statemachine/identities/identity.h"
#include "statemachine/shared/wall.h"
#include "statemachine/transactions/txn_index.h"

#define ANY_KIND (-1)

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
    if (!key_take_u64(&value, &number))
        return;
    if (bytes_equal(key, bytes_of("feature_level")))
        r->out->level = (uint32_t)number;
    else if (key_take_text(&key, &name) && bytes_equal(name, bytes_of("wall")))
        r->apart_us = number; /* the last row is the newest */
}

static void count_row(void *data, enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    struct reader *r = data;
    struct sm_summary *out = r->out;
    struct assent_bytes rest = key, xid;
    uint64_t count;
    const uint8_t last = key.base[key.size - 1];
    out->rows++;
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
