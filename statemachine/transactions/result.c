/* Step results: validating what a command asks for, the stored rows, and their place in responses. */
#include "statemachine/transactions/result.h"

#include <stdlib.h>

#include "statemachine/shared/usage.h"
#include "statemachine/transactions/database.h"
#include "statemachine/transactions/seata.h"

/* Results in a status; GET /transaction/{xid} has more. */
#define STATUS_BYTES_MAX (1024u * 1024)

const char *sm_result_kind_name(enum sm_result_kind kind)
{
    static const char *const names[SM_RESULT_KIND_NR] = {
        [SM_RESULT_UNKNOWN] = "UNKNOWN", [SM_RESULT_JSON] = "JSON",   [SM_RESULT_TEXT] = "TEXT",
        [SM_RESULT_BINARY] = "BINARY",   [SM_RESULT_EMPTY] = "EMPTY", [SM_RESULT_TOO_LARGE] = "TOO_LARGE",
    };
    assert(kind < SM_RESULT_KIND_NR);
    return names[kind];
}

/* ---- what a command asks for ---- */

static struct assent_bytes get_source(const struct branch_plan *p, uint32_t i)
{
    return codec_as_bytes(codec_at(p->source_list, i));
}

static bool calls_service(const struct branch_plan *p)
{
    const struct assent_bytes try_url = p->url[SM_OP_TRY];
    return (!database_has(p) && !seata_has(p)) || (try_url.size > 0 && database_of(try_url).size == 0);
}

int result_parse_options(struct apply *a, const struct codec_node *args, uint32_t at, struct branch_plan *p)
{
    p->keep_result = codec_as_bool(codec_at(args, at));
    p->source_list = codec_at(args, at + 1);
    const uint32_t n = codec_size(p->source_list);
    if ((p->keep_result || n > 0) && !calls_service(p))
        return refuse(a, ASSENT_INVALID, "%s: only for branches that call a service",
                      p->keep_result ? "keepResult" : "useResults");
    for (uint32_t i = 0; i < n; i++) {
        if (codec_kind(codec_at(p->source_list, i)) != CODEC_TEXT)
            return refuse(a, ASSENT_INVALID, "useResults: the names of branches, not their numbers");
        for (uint32_t k = 0; k < i; k++)
            if (bytes_equal(get_source(p, i), get_source(p, k)))
                return refuse(a, ASSENT_INVALID, "useResults: a branch is named twice");
    }
    return ASSENT_OK;
}

static int refuse_source(struct apply *a, struct assent_bytes name, const char *why)
{
    return refuse(a, ASSENT_INVALID, "useResults: %.*s %s", (int)name.size, (const char *)name.base, why);
}

struct source {
    struct assent_bytes name;
    uint32_t ordinal;
};

static int compare_sources(const void *pa, const void *pb)
{
    const struct source *x = pa, *y = pb;
    if (x->name.size != y->name.size)
        return x->name.size < y->name.size ? -1 : 1;
    return memcmp(x->name.base, y->name.base, x->name.size);
}

const char *result_check_order(uint32_t from, uint32_t to)
{
    return from < to ? NULL : "is not an earlier branch";
}

int result_check_sources(struct apply *a, const struct txn *t, const struct branch_plan *plans, uint32_t n,
                         result_race_fn find_race)
{
    uint32_t first = 0, kept = 0;
    while (first < n && codec_size(plans[first].source_list) == 0)
        first++;
    if (first == n)
        return ASSENT_OK;
    struct source *sources = calloc(n, sizeof(*sources));
    assert(sources != NULL);
    for (uint32_t i = 0; i < n; i++)
        if (plans[i].keep_result)
            sources[kept++] = (struct source){plans[i].name, i};
    qsort(sources, kept, sizeof(*sources), compare_sources);
    int rv = ASSENT_OK;
    for (uint32_t i = first; i < n && rv == ASSENT_OK; i++) {
        for (uint32_t k = 0; k < codec_size(plans[i].source_list) && rv == ASSENT_OK; k++) {
            const struct source wanted = {get_source(&plans[i], k), 0};
            const struct source *found = bsearch(&wanted, sources, kept, sizeof(*sources), compare_sources);
            const char *why =
                found != NULL ? find_race(a, t, found->ordinal, i) : "is not a branch with keepResult";
            if (why != NULL)
                rv = refuse_source(a, wanted.name, why);
        }
    }
    free(sources);
    return rv;
}

int result_check_registered(struct apply *a, struct assent_bytes xid, const struct branch_plan *p)
{
    for (uint32_t i = 0; i < codec_size(p->source_list); i++) {
        struct branch_plan source;
        uint32_t ordinal;
        if (!branch_load(a->txn, xid, get_source(p, i), &ordinal, &source) || !source.keep_result)
            return refuse_source(a, get_source(p, i), "is not a branch with keepResult");
    }
    return ASSENT_OK;
}

size_t result_sources_size(const struct branch_plan *p)
{
    size_t size = p->sources.size;
    for (uint32_t i = 0; i < codec_size(p->source_list); i++)
        size += row_bytes_size(get_source(p, i));
    return size;
}

void result_put_sources(struct row_writer *w, const struct branch_plan *p)
{
    row_put(w, p->sources.base, p->sources.size);
    for (uint32_t i = 0; i < codec_size(p->source_list); i++)
        row_put_bytes(w, get_source(p, i));
}

bool result_sources_same(struct assent_bytes stored, const struct codec_node *list)
{
    for (uint32_t i = 0; i < codec_size(list); i++)
        if (stored.size == 0 || !bytes_equal(row_take_bytes(&stored), codec_as_bytes(codec_at(list, i))))
            return false;
    return stored.size == 0;
}

/* ---- the rows ---- */

static struct sm_result decode_result(struct assent_bytes row)
{
    struct sm_result r;
    r.kind = (enum sm_result_kind)row_take_u8(&row);
    r.branch = row_take_bytes(&row);
    r.value = row_take_bytes(&row);
    assert(row.size == 0);
    return r;
}

struct sm_result result_load(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal)
{
    struct store_key k;
    struct assent_bytes row;
    branch_key(&k, xid, BRANCH_KEY_RESULT, ordinal);
    if (!store_get(store, STORE_BRANCHES, key_bytes(&k), &row))
        return (struct sm_result){.kind = SM_RESULT_UNKNOWN};
    return decode_result(row);
}

/* The beginning of its row, and the size of all of it.  False: there is none. */
static bool load_prefix(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                        struct assent_bytes *prefix, size_t *size)
{
    struct store_key k;
    branch_key(&k, xid, BRANCH_KEY_RESULT, ordinal);
    return store_get_prefix(store, STORE_BRANCHES, key_bytes(&k), prefix, size);
}

bool result_exists(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal)
{
    struct assent_bytes prefix;
    size_t size;
    return load_prefix(store, xid, ordinal, &prefix, &size);
}

void result_put(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal, const struct sm_result *r)
{
    const size_t size = 1 + row_bytes_size(r->branch) + row_bytes_size(r->value);
    struct row_writer w = {malloc(size), 0, size};
    assert(w.base != NULL && r->kind != SM_RESULT_UNKNOWN);
    row_put_u8(&w, (uint8_t)r->kind);
    row_put_bytes(&w, r->branch);
    row_put_bytes(&w, r->value);
    struct store_key k;
    branch_key(&k, xid, BRANCH_KEY_RESULT, ordinal);
    usage_put(store, STORE_BRANCHES, key_bytes(&k), row_written(&w));
    free(w.base);
}

bool result_offer(struct apply *a, struct assent_bytes xid, const struct sm_result *r)
{
    struct txn t;
    struct branch_plan plan;
    uint32_t ordinal;
    if (r->kind == SM_RESULT_UNKNOWN || !txn_load(a->txn, xid, &t) || txn_ended(t.status) ||
        !branch_load(a->txn, xid, r->branch, &ordinal, &plan) || !plan.keep_result)
        return false;
    /* A participant that has been repaired may return less.  An empty response is a guard's repetition. */
    const enum sm_result_kind stored = result_load(a->txn, xid, ordinal).kind;
    const bool replaces =
        a->level >= LEVEL_RELEASE_0_6 && stored == SM_RESULT_TOO_LARGE && r->kind != SM_RESULT_EMPTY;
    if (stored != SM_RESULT_UNKNOWN && !replaces)
        return false;
    result_put(a->txn, xid, ordinal, r);
    return true;
}

bool result_is_missing(const struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal)
{
    struct branch_plan plan;
    if (a->level < LEVEL_RELEASE_0_6 || !t->keeps_results)
        return false;
    struct assent_bytes prefix;
    size_t size;
    if (!load_prefix(a->txn, xid, ordinal, &prefix, &size) || row_take_u8(&prefix) != SM_RESULT_TOO_LARGE)
        return false;
    const struct sm_result result = result_load(a->txn, xid, ordinal);
    for (uint32_t i = 0; i < t->branches && branch_plan_load(a->txn, xid, i, &plan); i++)
        for (struct assent_bytes names = plan.sources; names.size > 0;)
            if (bytes_equal(row_take_bytes(&names), result.branch))
                return true;
    return false;
}

uint32_t result_load_sources(struct store_txn *store, struct assent_bytes xid, const struct branch_plan *p,
                             struct sm_result out[RESULT_SOURCES_MAX])
{
    uint32_t n = 0;
    for (struct assent_bytes names = p->sources; names.size > 0; n++) {
        uint32_t ordinal;
        bool there = branch_find(store, xid, row_take_bytes(&names), &ordinal);
        assert(there && n < RESULT_SOURCES_MAX);
        out[n] = result_load(store, xid, ordinal);
    }
    return n;
}

/* ---- responses ---- */

uint32_t result_status_pairs(const struct txn *t)
{
    return t->keeps_results ? 2 : 0;
}

void result_show_status(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    if (!t->keeps_results)
        return;
    struct store_key prefix;
    struct store_cursor cursor;
    struct codec_writer pairs;
    struct assent_bytes key, row;
    uint32_t shown = 0, omitted = 0;
    key_init(&prefix);
    key_text(&prefix, xid);
    key_u8(&prefix, BRANCH_KEY_RESULT);
    codec_writer_init(&pairs);
    store_cursor_open_prefix(&cursor, a->txn, STORE_BRANCHES, key_bytes(&prefix));
    for (bool there = store_cursor_seek(&cursor, key_bytes(&prefix), &key, NULL);
         there && key.size > prefix.size; there = store_cursor_next(&cursor, &key, NULL)) {
        size_t size;
        (void)store_get_prefix(a->txn, STORE_BRANCHES, key, &row, &size);
        if (row.base[0] == SM_RESULT_TOO_LARGE || codec_written(&pairs).size + size > STATUS_BYTES_MAX) {
            omitted++;
            continue;
        }
        if (row.size < size)
            (void)store_get(a->txn, STORE_BRANCHES, key, &row);
        const struct sm_result r = decode_result(row);
        codec_text(&pairs, r.branch);
        if (r.value.size > 0)
            codec_json(&pairs, r.value);
        else
            codec_nil(&pairs);
        shown++;
    }
    store_cursor_close(&cursor);
    codec_cstr(a->out, "results");
    codec_map(a->out, shown);
    if (shown > 0)
        codec_raw(a->out, codec_written(&pairs));
    codec_pair_uint(a->out, "resultsOmitted", omitted);
    codec_writer_close(&pairs);
}

/* A declared step usually keeps its result in its guard row, so none is missing here. */
static bool shows_result(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                         const struct branch_plan *p)
{
    return p->keep_result && (!p->is_step || result_exists(store, xid, ordinal));
}

uint32_t result_branch_pairs(struct store_txn *store, struct assent_bytes xid, uint32_t ordinal,
                             const struct branch_plan *p)
{
    return (shows_result(store, xid, ordinal, p) ? 2u : 0u) + (p->sources.size > 0);
}

void result_show_branch(struct apply *a, struct assent_bytes xid, uint32_t ordinal,
                        const struct branch_plan *p)
{
    if (shows_result(a->txn, xid, ordinal, p)) {
        const struct sm_result r = result_load(a->txn, xid, ordinal);
        codec_pair_cstr(a->out, "resultKind", sm_result_kind_name(r.kind));
        codec_pair_json(a->out, "result", r.value);
    }
    uint32_t n = 0;
    for (struct assent_bytes names = p->sources; names.size > 0; n++)
        row_take_bytes(&names);
    if (n == 0)
        return;
    codec_cstr(a->out, "useResults");
    codec_list(a->out, n);
    for (struct assent_bytes names = p->sources; names.size > 0;)
        codec_text(a->out, row_take_bytes(&names));
}
