/* The namespaces in use, each with a summary of its transactions.
 *
 * Nothing registers a namespace: it is in use while it has a transaction, a business type or a topic.
 * Counts by status and outcome are stored.  Failing transactions and pending calls are not, so a query scans
 * a bounded number of rows for them and says whether it saw all. */
#include <stdlib.h>

#include "common/codec/bytes.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/transactions/txn_index.h"

#define LIST_LIMIT_DEFAULT 100u
/* Rows that one query reads, for all its namespaces together: a few milliseconds. */
#define SCANNED_TXNS_MAX  5000u
#define SCANNED_CALLS_MAX 20000u
/* Begins a cursor, which would otherwise be empty after the default namespace. */
#define CURSOR_MARK '@'

static_assert(SCANNED_TXNS_MAX >= ASSENT_PAGE_ROWS_MAX, "each namespace of a page gets a share");

struct summary {
    struct assent_bytes ns; /* points into `name` or into the query */
    uint8_t name[NAMESPACE_BYTES_MAX];
    uint64_t total, unfinished, suspended, failing, calls;
    bool complete; /* false: `failing` and `calls` are lower bounds */
};

/* The order of keys in the store. */
static int compare_with_summary(const void *ns, const void *summary)
{
    return bytes_compare(*(const struct assent_bytes *)ns, ((const struct summary *)summary)->ns);
}

/* The first namespace after `after`, or the very first if that is NULL.  False: there is none. */
static bool find_next_namespace(struct store_txn *store, const struct assent_bytes *after,
                                struct store_key *next)
{
    /* Their keys are: the kind unless it is 0, the namespace, a zero byte, more. */
    static const struct {
        enum store_table table;
        uint8_t kind;
    } sources[] = {{STORE_TXN_INDEX, TXN_INDEX_COUNT}, {STORE_BUSINESS, 0}, {STORE_TOPICS, 0}};
    bool found = false;
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        struct store_key from;
        struct store_cursor cursor;
        struct assent_bytes key, value, ns;
        uint8_t kind = 0;
        key_init(&from);
        if (sources[i].kind != 0)
            key_u8(&from, sources[i].kind);
        if (after != NULL)
            key_tail(&from, *after);
        key_u8(&from, after != NULL ? 1 : 0);
        store_cursor_open(&cursor, store, sources[i].table);
        if (store_cursor_seek(&cursor, key_bytes(&from), &key, &value) &&
            (sources[i].kind == 0 || key_take_u8(&key, &kind)) && kind == sources[i].kind &&
            key_take_text(&key, &ns) && (!found || bytes_compare(ns, key_bytes(next)) < 0)) {
            key_init(next);
            key_tail(next, ns);
            found = true;
        }
        store_cursor_close(&cursor);
    }
    return found;
}

/* The same without those that another cluster serves, unless they need an operator here. */
static bool find_next_served(struct store_txn *store, const struct assent_bytes *after,
                             struct store_key *next)
{
    bool found = find_next_namespace(store, after, next);
    while (found && !move_serves_namespace(store, key_bytes(next)) &&
           txn_count_flagged(store, key_bytes(next)) == 0) {
        const struct store_key skipped = *next;
        const struct assent_bytes name = key_bytes(&skipped);
        found = find_next_namespace(store, &name, next);
    }
    return found;
}

static void count_statuses(struct store_txn *store, struct summary *s)
{
    for (enum txn_mode mode = 1; mode < TXN_MODE_NR; mode++)
        for (enum txn_status status = 1; status < TXN_STATUS_NR; status++) {
            const uint64_t n = txn_count(store, s->ns, mode, status);
            s->total += n;
            s->unfinished += txn_ended(status) ? 0 : n;
            s->suspended += status == TXN_SUSPENDED ? n : 0;
        }
}

static void count_row(void *count, struct assent_bytes xid, const struct txn *t)
{
    (void)xid, (void)t;
    ++*(uint64_t *)count;
}

/* Among the oldest `scanned_max` that are neither suspended nor ended. */
static void count_failing(const struct apply *a, struct summary *s, uint32_t scanned_max)
{
    const struct txn_filter filter = {
        .range = {.ns = s->ns, .statuses = txn_unfinished() & ~(1u << TXN_SUSPENDED), .to_us = INT64_MAX},
        .failing = true,
        .wall = a->wall,
        .to_us = INT64_MAX,
        .limit = scanned_max,
        .scanned_max = scanned_max,
        .branch_bytes_max = UINT64_MAX};
    struct txn_place next;
    s->complete = !txn_page(a->txn, &filter, count_row, &s->failing, &next);
}

/* `rows` are in order of their names.  False: there are more calls than it reads. */
static bool count_calls(struct store_txn *store, struct summary *rows, uint32_t n)
{
    static const uint8_t first = 0;
    struct store_cursor cursor;
    struct assent_bytes key, value, xid, ns;
    uint64_t due_us;
    store_cursor_open(&cursor, store, STORE_WORK);
    bool there = store_cursor_seek(&cursor, (struct assent_bytes){&first, 1}, &key, &value);
    for (uint32_t i = 0; there && i < SCANNED_CALLS_MAX; i++) {
        const bool whole = key_take_u64(&key, &due_us) && key_take_text(&key, &xid);
        assert(whole);
        (void)scoped_name(xid, &ns);
        struct summary *s = bsearch(&ns, rows, n, sizeof *rows, compare_with_summary);
        if (s != NULL)
            s->calls++;
        there = store_cursor_next(&cursor, &key, &value);
    }
    store_cursor_close(&cursor);
    return !there;
}

/* Fill rows that have only their names, in order. */
static void fill_summaries(const struct apply *a, struct summary *rows, uint32_t n)
{
    uint32_t active = 0;
    for (uint32_t i = 0; i < n; i++) {
        count_statuses(a->txn, &rows[i]);
        rows[i].complete = true;
        active += rows[i].unfinished > rows[i].suspended;
    }
    if (active == 0)
        return;
    const bool all_calls = count_calls(a->txn, rows, n);
    for (uint32_t i = 0; i < n; i++) {
        if (rows[i].unfinished == rows[i].suspended)
            continue;
        count_failing(a, &rows[i], SCANNED_TXNS_MAX / active);
        rows[i].complete = rows[i].complete && all_calls;
    }
}

static void write_summary(struct store_txn *store, struct codec_writer *out, const struct summary *s)
{
    const bool is_held = move_is_held(store, s->ns);
    codec_map(out, 8u + is_held);
    codec_pair_text(out, "namespace", s->ns);
    codec_pair_uint(out, "total", s->total);
    codec_pair_uint(out, "unfinished", s->unfinished);
    codec_pair_uint(out, "suspended", s->suspended);
    codec_pair_uint(out, "failing", s->failing);
    codec_pair_uint(out, "callsPending", s->calls);
    codec_pair_bool(out, "complete", s->complete);
    if (is_held)
        codec_pair_bool(out, "held", true);
    codec_cstr(out, "outcomes");
    codec_map(out, TXN_OUTCOME_NR - 1);
    for (enum txn_outcome o = TXN_OUTCOME_UNVERIFIED; o < TXN_OUTCOME_NR; o++)
        codec_pair_uint(out, txn_outcome_name(o), txn_count_outcome(store, &s->ns, o));
}

int query_namespace(struct apply *a)
{
    struct summary s = {.ns = a->command->session.ns};
    fill_summaries(a, &s, 1);
    write_summary(a->txn, a->out, &s);
    return ASSENT_OK;
}

int query_namespaces(struct apply *a)
{
    const struct assent_bytes after = arg_bytes(a->command, QUERY_NAMESPACES_AFTER);
    const uint64_t limit = arg_uint(a->command, QUERY_NAMESPACES_LIMIT, LIST_LIMIT_DEFAULT);
    if (limit == 0 || limit > ASSENT_PAGE_ROWS_MAX)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    if (after.size > 0 && (after.base[0] != CURSOR_MARK || after.size > 1 + NAMESPACE_BYTES_MAX))
        return refuse(a, ASSENT_INVALID, "after: the `next` of the previous page");
    struct summary *rows = calloc(limit, sizeof *rows);
    assert(rows != NULL);
    struct assent_bytes last = {NULL, 0};
    struct store_key ns = {0};
    if (after.size > 0)
        last = (struct assent_bytes){after.base + 1, after.size - 1};
    uint32_t n = 0;
    bool more = find_next_served(a->txn, after.size > 0 ? &last : NULL, &ns);
    for (; more && n < limit; n++) {
        assert(ns.size <= sizeof rows[n].name);
        memcpy(rows[n].name, ns.bytes, ns.size);
        last = rows[n].ns = (struct assent_bytes){rows[n].name, ns.size};
        more = find_next_served(a->txn, &last, &ns);
    }
    fill_summaries(a, rows, n);

    struct codec_writer page;
    codec_writer_init(&page);
    for (uint32_t i = 0; i < n; i++)
        write_summary(a->txn, &page, &rows[i]);
    struct store_key cursor;
    key_init(&cursor);
    key_u8(&cursor, CURSOR_MARK);
    key_tail(&cursor, last);
    free(rows);
    const struct assent_bytes next = key_bytes(&cursor);
    codec_map(a->out, 2);
    codec_pair_page(a->out, "namespaces", n, &page, more ? &next : NULL);
    return ASSENT_OK;
}
