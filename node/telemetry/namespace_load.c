/* Counts commands by namespace; see namespace_load.h. */
#include "node/telemetry/namespace_load.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"

#define LISTED_RATE_MIN 0.01

static struct assent_bytes get_name(const struct namespace_load *load, const struct namespace_row *row)
{
    return row == &load->others ? bytes_of("*")
                                : (struct assent_bytes){(const uint8_t *)row->name, row->size};
}

static struct namespace_row *find_row(struct namespace_load *load, struct assent_bytes ns)
{
    for (struct namespace_row *row = load->rows; row < load->rows + load->n; row++)
        if (bytes_equal(get_name(load, row), ns))
            return row;
    /* A namespace that is named "*" must not repeat that series. */
    if (load->n == NAMESPACE_LOAD_ROWS_MAX || ns.size > NAMESPACE_BYTES_MAX || bytes_equal(ns, bytes_of("*")))
        return &load->others;
    struct namespace_row *row = &load->rows[load->n++];
    *row = (struct namespace_row){.size = (uint8_t)ns.size};
    if (ns.size > 0)
        memcpy(row->name, ns.base, ns.size);
    return row;
}

void namespace_load_count(struct namespace_load *load, struct assent_bytes command)
{
    struct assent_bytes ns;
    if (command_needs(command, false, &ns).role != ROLE_UNSET)
        find_row(load, ns)->commands++;
}

static void update_rate(struct namespace_row *row, double passed_s, double weight)
{
    row->rate += weight * ((double)(row->commands - row->sampled) / passed_s - row->rate);
    row->sampled = row->commands;
}

static int compare_rates(const void *a, const void *b)
{
    const struct namespace_row *x = a, *y = b;
    return (x->rate < y->rate) - (x->rate > y->rate);
}

void namespace_load_sample(struct namespace_load *load, double passed_s, double weight)
{
    const bool overflowed = load->others.commands > load->others.sampled;
    for (uint32_t i = 0; i < load->n; i++)
        update_rate(&load->rows[i], passed_s, weight);
    update_rate(&load->others, passed_s, weight);
    qsort(load->rows, load->n, sizeof load->rows[0], compare_rates);
    load->since_replaced_s += passed_s;
    if (overflowed && load->n == NAMESPACE_LOAD_ROWS_MAX &&
        load->others.rate > load->rows[load->n - 1].rate &&
        load->since_replaced_s >= NAMESPACE_LOAD_REPLACE_S) {
        load->n--;
        load->since_replaced_s = 0;
    }
}

/* Row `n` is that of the others. */
static const struct namespace_row *get_row(const struct namespace_load *load, uint32_t i)
{
    return i < load->n ? &load->rows[i] : &load->others;
}

void namespace_load_write_metrics(const struct namespace_load *load, struct text *out)
{
    text_cstr(out, "# HELP assent_namespace_commands_total Applied commands of clients, by txn_namespace; * "
                   "stands for those beyond 100.\n# TYPE assent_namespace_commands_total counter\n");
    for (uint32_t i = 0; i <= load->n; i++) {
        const struct assent_bytes name = get_name(load, get_row(load, i));
        text_cstr(out, "assent_namespace_commands_total{txn_namespace=\"");
        for (size_t k = 0; k < name.size; k++) { /* it has no control characters */
            if (name.base[k] == '\\' || name.base[k] == '"')
                text_char(out, '\\');
            text_char(out, (char)name.base[k]);
        }
        text_printf(out, "\"} %" PRIu64 "\n", get_row(load, i)->commands);
    }
}

void namespace_load_write_result(const struct namespace_load *load, struct codec_writer *out)
{
    double total = 0;
    uint32_t listed = 0;
    for (uint32_t i = 0; i <= load->n; i++) {
        total += get_row(load, i)->rate;
        listed += get_row(load, i)->rate >= LISTED_RATE_MIN;
    }
    codec_cstr(out, "namespaces");
    codec_list(out, listed);
    for (uint32_t i = 0; i <= load->n; i++) {
        const struct namespace_row *row = get_row(load, i);
        if (row->rate < LISTED_RATE_MIN)
            continue;
        codec_map(out, 3);
        codec_pair_text(out, "namespace", get_name(load, row));
        codec_pair_uint(out, "commandsPerSecond", (uint64_t)lround(row->rate));
        codec_pair_uint(out, "sharePercent", (uint64_t)lround(100 * row->rate / total));
    }
}
