/* Counts and durations by label set, with a bounded number of sets. */
#include "node/telemetry/breakdown.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"

#define LABELS          3
#define LABEL_BYTES_MAX 128
#define EXPIRE_EVERY_MS 60000u

static const int64_t bounds_us[] = {10000, 50000, 250000, 1000000, 5000000, 30000000, 300000000};
#define BOUNDS (sizeof bounds_us / sizeof bounds_us[0])

struct breakdown_row {
    uint64_t outcomes[BREAKDOWN_OUTCOMES], buckets[BOUNDS + 1], sum_us, used_ms;
    struct assent_bytes labels[LABELS]; /* point into `text` */
    uint8_t text[LABELS][LABEL_BYTES_MAX];
};

/* FNV-1a. */
static uint64_t hash_labels(const struct assent_bytes labels[LABELS])
{
    uint64_t hash = UINT64_C(14695981039346656037);
    for (size_t i = 0; i < LABELS; i++)
        for (size_t k = 0; k <= labels[i].size; k++)
            hash = (hash ^ (k < labels[i].size ? labels[i].base[k] : 0u)) * UINT64_C(1099511628211);
    return hash;
}

/* Adds the row if the table has fewer than `rows_max`.  NULL: it is absent, and was not added. */
static struct breakdown_row *find_row(struct breakdown *b, const struct assent_bytes labels[LABELS],
                                      uint32_t rows_max)
{
    const uint64_t hash = hash_labels(labels);
    for (uint32_t i = 0; i < b->n; i++)
        if (b->hashes[i] == hash && bytes_equal(b->rows[i]->labels[0], labels[0]) &&
            bytes_equal(b->rows[i]->labels[1], labels[1]) && bytes_equal(b->rows[i]->labels[2], labels[2]))
            return b->rows[i];
    struct breakdown_row *row = b->n < rows_max ? calloc(1, sizeof *row) : NULL;
    if (row == NULL)
        return NULL;
    for (size_t i = 0; i < LABELS; i++) {
        if (labels[i].size > 0)
            memcpy(row->text[i], labels[i].base, labels[i].size);
        row->labels[i] = (struct assent_bytes){row->text[i], labels[i].size};
    }
    b->hashes[b->n] = hash;
    b->rows[b->n++] = row;
    return row;
}

static void remove_idle_rows(struct breakdown *b, uint64_t now_ms)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < b->n; i++) {
        if (now_ms - b->rows[i]->used_ms >= BREAKDOWN_IDLE_MS) {
            free(b->rows[i]);
            continue;
        }
        b->hashes[kept] = b->hashes[i];
        b->rows[kept++] = b->rows[i];
    }
    b->n = kept;
    b->expired_ms = now_ms;
}

void breakdown_count(struct breakdown *b, struct breakdown_labels labels, uint32_t outcome, int64_t took_us,
                     uint64_t now_ms)
{
    const struct assent_bytes any = bytes_of("*"), ns = text_cut(labels.ns, LABEL_BYTES_MAX);
    const struct assent_bytes choices[][LABELS] = {
        {ns, text_cut(labels.business_type, LABEL_BYTES_MAX), text_cut(labels.detail, LABEL_BYTES_MAX)},
        {ns, any, any},
        {any, any, any}};
    static const uint32_t rows_max[] = {BREAKDOWN_DETAILED_MAX, BREAKDOWN_ROWS_MAX - 1, BREAKDOWN_ROWS_MAX};
    assert(outcome < BREAKDOWN_OUTCOMES);
    if (b->n >= BREAKDOWN_DETAILED_MAX && now_ms - b->expired_ms >= EXPIRE_EVERY_MS)
        remove_idle_rows(b, now_ms);
    struct breakdown_row *row = NULL;
    for (size_t i = 0; row == NULL && i < sizeof rows_max / sizeof rows_max[0]; i++)
        row = find_row(b, choices[i], rows_max[i]);
    if (row == NULL) /* no memory */
        return;
    size_t bucket = 0;
    while (bucket < BOUNDS && took_us > bounds_us[bucket])
        bucket++;
    row->outcomes[outcome]++;
    row->buckets[bucket]++;
    row->sum_us += took_us > 0 ? (uint64_t)took_us : 0;
    row->used_ms = now_ms;
}

/* Writes a line up to its last shared label.  Kubernetes' service discovery takes the name "namespace". */
static void begin_series(struct text *out, const char *name, const char *suffix, const char *detail,
                         const struct breakdown_row *row)
{
    const char *const names[LABELS] = {"txn_namespace", "business_type", detail};
    text_printf(out, "%s%s", name, suffix);
    for (size_t i = 0; i < LABELS; i++) {
        text_printf(out, "%c%s=\"", i == 0 ? '{' : ',', names[i]);
        for (size_t k = 0; k < row->labels[i].size; k++) {
            const char c = (char)row->labels[i].base[k];
            if (c == '\\' || c == '"' || c == '\n')
                text_char(out, '\\');
            text_char(out, (char)(c == '\n' ? 'n' : c));
        }
        text_char(out, '"');
    }
}

static void write_histogram(const struct breakdown_row *row, const struct breakdown_names *names,
                            struct text *out)
{
    uint64_t count = 0;
    for (size_t i = 0; i <= BOUNDS; i++) {
        count += row->buckets[i];
        begin_series(out, names->histogram, "_bucket", names->detail, row);
        if (i < BOUNDS)
            text_printf(out, ",le=\"%g\"} %" PRIu64 "\n", (double)bounds_us[i] / 1e6, count);
        else
            text_printf(out, ",le=\"+Inf\"} %" PRIu64 "\n", count);
    }
    begin_series(out, names->histogram, "_sum", names->detail, row);
    text_printf(out, "} %.6f\n", (double)row->sum_us / 1e6);
    begin_series(out, names->histogram, "_count", names->detail, row);
    text_printf(out, "} %" PRIu64 "\n", count);
}

void breakdown_write(const struct breakdown *b, const struct breakdown_names *names, struct text *out)
{
    text_printf(out, "# HELP %s %s\n# TYPE %s counter\n", names->counter, names->counter_help,
                names->counter);
    for (uint32_t i = 0; i < b->n; i++)
        for (size_t k = 0; k < BREAKDOWN_OUTCOMES; k++) {
            begin_series(out, names->counter, "", names->detail, b->rows[i]);
            text_printf(out, ",outcome=\"%s\"} %" PRIu64 "\n", names->outcomes[k], b->rows[i]->outcomes[k]);
        }
    text_printf(out, "# HELP %s %s\n# TYPE %s histogram\n", names->histogram, names->histogram_help,
                names->histogram);
    for (uint32_t i = 0; i < b->n; i++)
        write_histogram(b->rows[i], names, out);
}

void breakdown_clear(struct breakdown *b)
{
    while (b->n > 0)
        free(b->rows[--b->n]);
}
