/* Many transactions at a time: pages of those a filter finds, and counts. */
#include "common/codec/broker_url.h"
#include "common/codec/values.h"
#include "statemachine/freeze/freeze.h"
#include "statemachine/resources/resource.h"
#include "statemachine/shared/archive_lookup.h"
#include "statemachine/shared/restores.h"
#include "statemachine/shared/sm_private.h"
#include "statemachine/transactions/branch.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/operator/wait_filter.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

/* Rows a page may look at for one it gives, and at least. */
#define SCANNED_PER_ROW 20u
#define SCANNED_MIN     1000u
/* A query looks at more of them: it takes a few milliseconds, and rare rows are found in fewer pages.
 * Commands keep to the numbers above, which all replicas must share. */
#define SCANNED_BY_QUERY   5000u
#define LIST_LIMIT_DEFAULT 100u
/* A query's page ends once it has read so many bytes of branches.  Each counts as a little more than its row. */
#define BRANCH_BYTES_BY_QUERY (UINT64_C(128) << 20)
#define BRANCH_EXTRA_BYTES    2048u

/* ---- filter */

static unsigned find_status(struct assent_bytes name)
{
    return txn_status_by_name(name);
}

static unsigned find_outcome(struct assent_bytes name)
{
    for (unsigned o = 1; o < TXN_OUTCOME_NR; o++)
        if (bytes_equal(name, bytes_of(txn_outcome_name((enum txn_outcome)o))))
            return o;
    return 0;
}

/* Words with commas between, as one bit each.  `find` gives the number of a word, or 0. */
static bool take_words(struct assent_bytes text, unsigned (*find)(struct assent_bytes), uint32_t *bits)
{
    *bits = 0;
    while (text.size > 0) {
        const uint8_t *comma = memchr(text.base, ',', text.size);
        size_t size = comma != NULL ? (size_t)(comma - text.base) : text.size;
        unsigned number = find((struct assent_bytes){text.base, size});
        size_t step = comma != NULL ? size + 1 : size;
        if (number == 0 || (comma != NULL && step == text.size))
            return false;
        *bits |= 1u << number;
        text = (struct assent_bytes){text.base + step, text.size - step};
    }
    return true;
}

static int filter_words(struct apply *a, uint32_t at, struct txn_filter *f)
{
    const struct command *c = a->command;
    struct assent_bytes status = arg_bytes(c, at + QUERY_TXN_LIST_STATUS);
    struct assent_bytes mode = arg_bytes(c, at + QUERY_TXN_LIST_MODE);
    struct assent_bytes order = arg_bytes(c, at + QUERY_TXN_LIST_ORDER);
    f->mode = txn_mode_by_name(mode);
    f->range.newest = order.size == 0 || bytes_equal(order, bytes_of("newest"));
    if (!take_words(status, find_status, &f->range.statuses))
        return refuse(a, ASSENT_INVALID, "status: no such status");
    if (status.size == 0)
        f->range.statuses = (1u << TXN_STATUS_NR) - 2;
    if (!take_words(arg_bytes(c, at + QUERY_TXN_LIST_OUTCOME), find_outcome, &f->range.outcomes))
        return refuse(a, ASSENT_INVALID, "outcome: IN_DOUBT, HEURISTIC or UNVERIFIED");
    if (mode.size > 0 && f->mode == 0)
        return refuse(a, ASSENT_INVALID, "mode: no such mode");
    if (!f->range.newest && !bytes_equal(order, bytes_of("oldest")))
        return refuse(a, ASSENT_INVALID, "order: newest or oldest");
    return ASSENT_OK;
}

int txn_filter_parse(struct apply *a, uint32_t at, struct txn_filter *f)
{
    const struct command *c = a->command;
    *f = (struct txn_filter){.range.ns = c->session.ns};
    int rv = filter_words(a, at, f);
    if (rv != ASSENT_OK)
        return rv;
    struct assent_bytes after = arg_bytes(c, at + QUERY_TXN_LIST_AFTER);
    if (after.size > 0 && !txn_place_read(after, &f->after))
        return refuse(a, ASSENT_INVALID, "after: what `next` of the page before says");
    f->after.created_us = restores_find_elapsed(a->txn, f->after.created_us);
    f->range.after = after.size > 0 ? &f->after : NULL;
    uint64_t limit = arg_uint(c, at + QUERY_TXN_LIST_LIMIT, LIST_LIMIT_DEFAULT);
    if (limit == 0 || limit > ASSENT_PAGE_ROWS_MAX)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    f->limit = (uint32_t)limit;
    f->scanned_max = f->limit * SCANNED_PER_ROW > SCANNED_MIN ? f->limit * SCANNED_PER_ROW : SCANNED_MIN;
    f->branch_bytes_max = UINT64_MAX;
    f->business_type = arg_bytes(c, at + QUERY_TXN_LIST_BUSINESS_TYPE);
    f->error = arg_bytes(c, at + QUERY_TXN_LIST_ERROR_TEXT);
    f->failing = arg_bool(c, at + QUERY_TXN_LIST_FAILING, false);
    f->range.business_key = arg_bytes(c, at + QUERY_TXN_LIST_BUSINESS_KEY);
    f->from_us = (int64_t)arg_uint(c, at + QUERY_TXN_LIST_FROM_US, 0);
    f->to_us = (int64_t)arg_uint(c, at + QUERY_TXN_LIST_TO_US, INT64_MAX);
    f->wall = a->wall;
    wall_span(a->wall, f->from_us, f->to_us, &f->range.from_us, &f->range.to_us);
    uint64_t older_ms = arg_uint(c, at + QUERY_TXN_LIST_OLDER_THAN_MS, 0);
    if (older_ms > 0) {
        int64_t before_us = a->now_us - (int64_t)older_ms * 1000;
        before_us = before_us > 0 ? before_us : 0;
        f->range.to_us = before_us < f->range.to_us ? before_us : f->range.to_us;
    }
    if (arg_present(c, at + QUERY_TXN_LIST_NEXT_AFTER_MS))
        f->next_after_us = a->now_us + (int64_t)arg_uint(c, at + QUERY_TXN_LIST_NEXT_AFTER_MS, 0) * 1000;
    if (older_ms > 0 || f->failing || f->next_after_us > 0)
        f->range.statuses &= txn_unfinished();
    return ASSENT_OK;
}

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

/* ASCII letters are equal in either case. */
static bool contains(struct assent_bytes text, struct assent_bytes part)
{
    uint8_t low_text[TXN_REASON_BYTES_MAX], low_part[TXN_REASON_BYTES_MAX];
    assert(text.size <= sizeof(low_text));
    if (part.size == 0 || part.size > text.size)
        return part.size == 0;
    for (size_t i = 0; i < text.size; i++)
        low_text[i] = lower(text.base[i]);
    for (size_t i = 0; i < part.size; i++)
        low_part[i] = lower(part.base[i]);
    return memmem(low_text, text.size, low_part, part.size) != NULL;
}

/* Adds the cost to `bytes`. */
static bool scan_branch(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                        struct branch_plan *plan, uint64_t *bytes)
{
    if (!branch_plan_load_head(store, xid, ordinal, plan))
        return false;
    *bytes += plan->row_size + BRANCH_EXTRA_BYTES;
    return true;
}

/* Something of it is to be called, and nothing sooner than the filter says. */
static bool next_later(struct store_txn *store, const struct txn_filter *f, struct assent_bytes xid,
                       const struct txn *t, uint64_t *bytes)
{
    int64_t next_us = t->whole_due_us != 0 ? t->whole_due_us : INT64_MAX;
    for (uint32_t i = 0; i < t->branches && t->status != TXN_ACTIVE && next_us > f->next_after_us; i++) {
        struct branch_plan plan;
        struct branch_progress p;
        if (!scan_branch(store, xid, i, &plan, bytes))
            break;
        branch_progress_load(store, xid, i, t, &plan, &p);
        if (p.next_due_us != 0 && p.next_due_us < next_us)
            next_us = p.next_due_us;
    }
    return next_us != INT64_MAX && next_us > f->next_after_us;
}

static bool names_resource(struct assent_bytes url, struct assent_bytes resource)
{
    struct broker_url parsed;
    return bytes_equal(broker_url_parse(url, &parsed) ? parsed.resource : database_of(url), resource);
}

static bool has_branch_at(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                          struct assent_bytes resource, uint64_t *bytes)
{
    struct branch_plan plan;
    for (uint32_t i = 0; i < t->branches && txn_get_traits(t)->calls_branches; i++)
        if (scan_branch(store, xid, i, &plan, bytes) &&
            (names_resource(plan.url[plan.forward], resource) ||
             names_resource(plan.url[plan.forward + 1], resource)))
            return true;
    return false;
}

static bool matches(const struct txn_filter *f, struct assent_bytes name, const struct txn *t)
{
    if (f->prefix.size > 0 && !bytes_have_prefix(name, f->prefix) &&
        !bytes_have_prefix(t->business_key, f->prefix))
        return false;
    int64_t begun_us = wall_of(f->wall, t->created_us);
    if (begun_us < f->from_us || begun_us >= f->to_us)
        return false;
    return (f->range.statuses & 1u << t->status) != 0 && (f->mode == 0 || t->mode == f->mode) &&
           (f->range.outcomes == 0 || (f->range.outcomes & 1u << t->outcome) != 0) &&
           (f->business_type.size == 0 || bytes_equal(f->business_type, t->business_type)) &&
           (f->kind.size == 0 || bytes_equal(f->kind, bytes_of(txn_get_kind(t)->views->name(t)))) &&
           (f->owner.size == 0 || bytes_equal(f->owner, t->owner)) &&
           (f->text.size == 0 || contains(t->reason, f->text) || contains(t->error, f->text)) &&
           (f->error.size == 0 || contains(t->error, f->error)) && (!f->failing || t->failures > 0);
}

/* Adds the cost to `bytes`. */
static bool matches_branches(struct store_txn *store, const struct txn_filter *f, struct assent_bytes xid,
                             const struct txn *t, uint64_t *bytes)
{
    uint32_t rows = 0;
    if (f->process_name.size > 0 &&
        !(txn_get_traits(t)->has_calls && bytes_equal(txn_callback_load(store, xid).name, f->process_name)))
        return false;
    const bool waits = f->waits == NULL || wait_filter_matches(f->waits, xid, t, &rows);
    *bytes += (uint64_t)rows * BRANCH_EXTRA_BYTES;
    return waits && (f->next_after_us == 0 || next_later(store, f, xid, t, bytes)) &&
           (f->resource.size == 0 || has_branch_at(store, xid, t, f->resource, bytes));
}

bool txn_filter_matches(struct store_txn *store, const struct txn_filter *f, struct assent_bytes xid,
                        const struct txn *t)
{
    uint64_t bytes = 0;
    return t->created_us >= f->range.from_us && t->created_us < f->range.to_us &&
           (f->range.business_key.size == 0 || bytes_equal(f->range.business_key, t->business_key)) &&
           matches(f, scoped_name(xid, NULL), t) && matches_branches(store, f, xid, t, &bytes);
}

bool txn_page(struct store_txn *store, const struct txn_filter *f, txn_found_fn found, void *data,
              struct txn_place *next)
{
    struct txn_walk walk;
    struct txn_place place;
    struct store_key xid;
    uint32_t n = 0, scanned = 0;
    uint64_t bytes = 0, branches = 0;
    bool more = false;
    if (f->range.statuses == 0) /* an ended status, and unfinished ones only */
        return false;
    txn_walk_open(&walk, store, &f->range);
    while (!more && txn_walk_next(&walk, &place, &xid)) {
        struct txn t;
        more = n == f->limit || scanned == f->scanned_max || bytes >= f->branch_bytes_max ||
               (f->branches_max > 0 && branches >= f->branches_max);
        if (more)
            break;
        bool there = txn_load(store, key_bytes(&xid), &t);
        assert(there);
        if (matches(f, key_bytes(&place.name), &t) &&
            matches_branches(store, f, key_bytes(&xid), &t, &bytes)) {
            found(data, key_bytes(&xid), &t);
            n++;
            branches += t.branches;
        }
        scanned++;
        *next = place;
    }
    txn_walk_close(&walk);
    return more;
}

/* ---- queries */

struct page {
    const struct apply *a;
    struct codec_writer rows; /* encoded maps, one after the other */
    uint32_t n;
};

static void page_row(void *data, struct assent_bytes xid, const struct txn *t)
{
    struct page *p = data;
    codec_map(&p->rows, txn_count_head_pairs(t));
    txn_write_head(p->a, &p->rows, xid, t, TXN_LISTED_BYTES_MAX);
    lookup_add_row(p->a, restores_find_place(p->a->txn, t->created_us), 0);
    p->n++;
}

/* The archive has only finished transactions, and none of them is in doubt. */
static void request_archived(const struct apply *a, const struct txn_filter *f)
{
    const uint32_t ended = f->range.statuses & ~txn_unfinished();
    if (ended == 0 || f->process_name.size > 0 || f->range.outcomes == 1u << TXN_OUTCOME_IN_DOUBT)
        return;
    struct sm_lookup *lookup = lookup_request(a, QUERY_TXN_LIST_ARCHIVE);
    if (lookup == NULL)
        return;
    lookup->first = f->range.from_us;
    lookup->end = f->range.to_us;
    if ((ended & (ended - 1)) == 0)
        lookup->status = txn_status_name((enum txn_status)__builtin_ctz(ended));
    /* The state may have forgotten how wall time and elapsed time were related long ago. */
    const int64_t known_us = a->wall->n == WALL_ROWS_MAX ? a->wall->rows[0].from_us : 0;
    if (f->from_us < wall_of(a->wall, known_us)) {
        lookup->first = 0;
        lookup->end = lookup->end > known_us ? lookup->end : known_us;
    }
    lookup->first = restores_find_place(a->txn, lookup->first);
    lookup->end = restores_find_place(a->txn, lookup->end);
    restores_widen_lookup(a, f->from_us, f->to_us, lookup);
}

/* A page of the namespace's transactions in order of their begin.  `next` is the `after` of the
 * following page, nil on the last one; with rare filters a page may be short, even empty, and
 * still have a next. */
int query_txn_list(struct apply *a)
{
    struct txn_filter f;
    struct txn_place next;
    struct page p = {.a = a};
    struct wait_filter waits;
    int rv = txn_filter_parse(a, 0, &f);
    if (rv == ASSENT_OK)
        rv = wait_filter_parse(a, &waits);
    if (rv != ASSENT_OK)
        return rv;
    f.waits = wait_filter_is_set(&waits) ? &waits : NULL;
    f.resource = arg_bytes(a->command, QUERY_TXN_LIST_RESOURCE);
    f.prefix = arg_bytes(a->command, QUERY_TXN_LIST_PREFIX);
    f.text = arg_bytes(a->command, QUERY_TXN_LIST_TEXT);
    f.owner = arg_bytes(a->command, QUERY_TXN_LIST_OWNER);
    f.process_name = arg_bytes(a->command, QUERY_TXN_LIST_PROCESS);
    f.kind = arg_bytes(a->command, QUERY_TXN_LIST_KIND);
    uint32_t position;
    if (!values_find_word(WORDS_KIND, f.kind, &position))
        return refuse(a, ASSENT_INVALID, "kind: one of %s", WORDS_KIND);
    struct sm_resource resource;
    if (f.resource.size > 0 && !resource_load(a->txn, f.resource, &resource))
        return refuse(a, ASSENT_NOT_FOUND, "no such resource: %.*s", (int)f.resource.size,
                      (const char *)f.resource.base);
    if (f.resource.size > 0 || f.waits != NULL)
        f.range.statuses &= txn_unfinished();
    f.scanned_max = SCANNED_BY_QUERY;
    f.branch_bytes_max = BRANCH_BYTES_BY_QUERY;
    codec_writer_init(&p.rows);
    bool more = txn_page(a->txn, &f, page_row, &p, &next);
    request_archived(a, &f);
    codec_map(a->out, 2);
    codec_cstr(a->out, "transactions");
    codec_list(a->out, p.n);
    codec_raw(a->out, codec_written(&p.rows));
    codec_cstr(a->out, "next");
    if (more)
        txn_place_write(a, &next);
    else
        codec_nil(a->out);
    codec_writer_close(&p.rows);
    return ASSENT_OK;
}

/* Transactions by mode and status, those that are not there left out: of the namespace, or with
 * `all` of every one, and then also what else shows how the cluster fares. */
int query_txn_counts(struct apply *a)
{
    uint64_t counts[TXN_MODE_NR][TXN_STATUS_NR] = {{0}};
    bool all = arg_bool(a->command, QUERY_TXN_COUNTS_ALL, false);
    uint32_t n = 0;
    if (all)
        txn_counts_all(a->txn, counts);
    for (unsigned mode = 1; mode < TXN_MODE_NR; mode++)
        for (unsigned status = 1; status < TXN_STATUS_NR; status++) {
            if (!all)
                counts[mode][status] =
                    txn_count(a->txn, a->command->session.ns, (enum txn_mode)mode, (enum txn_status)status);
            n += counts[mode][status] > 0;
        }
    codec_map(a->out, all ? 7 : 2);
    codec_cstr(a->out, "outcomes");
    codec_map(a->out, TXN_OUTCOME_NR - 1);
    for (enum txn_outcome o = TXN_OUTCOME_UNVERIFIED; o < TXN_OUTCOME_NR; o++)
        codec_pair_uint(a->out, txn_outcome_name(o),
                        txn_count_outcome(a->txn, all ? NULL : &a->command->session.ns, o));
    if (all) {
        struct freeze_count freezes = freeze_count_load(a->txn, FREEZE_ALL);
        codec_pair_uint(a->out, "callsPending", store_count(a->txn, STORE_WORK));
        wall_pair(a->wall, a->out, "oldestUnfinishedUs", txn_oldest_unfinished_us(a->txn));
        codec_pair_uint(a->out, "freezesHeld", freezes.rows);
        codec_pair_uint(a->out, "freezesWaiting", freezes.waits);
        codec_pair_uint(a->out, "orderingKeysBlocked", txn_count_blocked_keys(a->txn));
    }
    codec_cstr(a->out, "counts");
    codec_list(a->out, n);
    for (unsigned mode = 1; mode < TXN_MODE_NR; mode++)
        for (unsigned status = 1; status < TXN_STATUS_NR; status++) {
            if (counts[mode][status] == 0)
                continue;
            codec_map(a->out, 3);
            codec_pair_cstr(a->out, "mode", txn_mode_name((enum txn_mode)mode));
            codec_pair_cstr(a->out, "status", txn_status_name((enum txn_status)status));
            codec_pair_uint(a->out, "count", counts[mode][status]);
        }
    return ASSENT_OK;
}

int64_t sm_oldest_unfinished_us(struct sm *sm)
{
    return wall_of(&sm->wall, txn_oldest_unfinished_us(sm_read(sm)));
}
