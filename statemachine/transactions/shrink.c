/* Shrinking an archived transaction, and what is asked of it afterwards. */
#include "statemachine/transactions/shrink.h"

#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/nest.h"
#include "statemachine/transactions/txn_index.h"
#include "statemachine/transactions/whole.h"

/* Rows of branches that one call removes. */
#define REMOVED_ROWS 32

static const struct assent_bytes nothing = {NULL, 0};

/* ---- digests ---- */

static uint64_t hash_number(uint64_t number, uint64_t seed)
{
    const uint64_t bytes = htobe64(number);
    return store_hash((struct assent_bytes){(const uint8_t *)&bytes, sizeof bytes}, seed);
}

struct digest_maker txn_start_digest(const struct txn *t, struct assent_bytes custom_data)
{
    const struct assent_bytes texts[] = {t->parent, t->business_type, t->business_key, txn_get_given_owner(t),
                                         custom_data};
    const struct assent_bytes ordering_key = txn_get_kind(t)->branches->get_ordering_key(t);
    struct digest_maker d = {.head = txn_hash_options(t)};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        d.head = store_hash(texts[i], d.head);
    if (ordering_key.size > 0)
        d.head = store_hash(ordering_key, d.head);
    return d;
}

void txn_digest_callback(struct digest_maker *d, struct assent_bytes url, struct assent_bytes name,
                         struct assent_bytes data)
{
    d->head = store_hash(data, store_hash(name, store_hash(url, d->head)));
}

void txn_digest_branch(struct digest_maker *d, const struct branch_plan *plan)
{
    const struct sm_content *content = &plan->content;
    const uint64_t form = (content->base64 ? 1u : 0u) + (content->tombstone ? 2u : 0u);
    const uint64_t payload =
        store_hash(plan->payload, content->has_key ? store_hash(content->key_base64, form) : form);
    if (payload != d->payload) /* a topic's subscribers each have a copy */
        d->head = hash_number(payload, d->head);
    d->payload = payload;
    d->plans = branch_hash_plan(plan, hash_number(payload, d->plans));
}

/* False: it has none. */
static bool load_digest(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                        struct digest_maker *d)
{
    struct assent_bytes row = t->shrunk ? nothing : txn_row_get(store, xid, TXN_ROW_SUBMITTED);
    *d = (struct digest_maker){.head = t->shrunk ? t->head_digest : 0,
                               .plans = t->shrunk ? t->plans_digest : 0};
    if (row.size == 0)
        return t->shrunk;
    d->head = row_take_u32(&row);
    d->plans = row_take_u32(&row);
    return true;
}

bool txn_match_digest(struct store_txn *store, struct assent_bytes xid, const struct txn *there,
                      const struct digest_maker *d, bool topics)
{
    struct digest_maker kept;
    if (!load_digest(store, xid, there, &kept))
        return false;
    if (kept.head == (uint32_t)d->head)
        return topics || kept.plans == (uint32_t)d->plans;
    return topics && kept.head == (uint32_t)hash_number(d->plans, d->head) &&
           kept.plans == (uint32_t)d->plans;
}

static void save_digest(struct store_txn *store, struct assent_bytes xid, uint64_t head, uint64_t plans)
{
    uint8_t bytes[8];
    struct row_writer w = {bytes, 0, sizeof bytes};
    row_put_u32(&w, (uint32_t)head);
    row_put_u32(&w, (uint32_t)plans);
    txn_row_put(store, xid, TXN_ROW_SUBMITTED, row_written(&w));
}

/* The head includes the plans, which tells it from a digest of the subscribers' branches. */
void txn_store_topic_digest(struct store_txn *store, struct assent_bytes xid, const struct digest_maker *d)
{
    save_digest(store, xid, hash_number(d->plans, d->head), d->plans);
}

static struct digest_maker digest_stored(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct digest_maker d;
    struct branch_plan plan;
    if (load_digest(a->txn, xid, t, &d))
        return d;
    d = txn_start_digest(t, txn_custom(a->txn, xid));
    const struct txn_callback callback = txn_callback_load(a->txn, xid);
    if (!txn_can_nest(t)) /* the others get a query only after their begin */
        txn_digest_callback(&d, callback.url, callback.name, callback.payload);
    for (uint32_t i = 0; i < t->begun && branch_plan_load(a->txn, xid, i, &plan); i++)
        txn_digest_branch(&d, &plan);
    return d;
}

void txn_change_submitted(struct apply *a, struct assent_bytes xid, const struct txn *t, uint32_t ordinal,
                          const struct branch_plan *plan)
{
    const struct digest_maker d = digest_stored(a, xid, t);
    branch_plan_change(a, xid, ordinal, plan); /* first, because it may borrow from the store */
    if (a->level >= LEVEL_REPEATS_KEPT)
        save_digest(a->txn, xid, d.head, d.plans);
}

/* ---- the names of branches ---- */

static bool is_default_name(struct assent_bytes name, uint32_t ordinal)
{
    uint32_t named;
    return branch_parse_default_name(name, &named) && named == ordinal;
}

/* The row holds each name and a zero byte. */
static void save_names(struct apply *a, struct assent_bytes xid, const struct txn *t)
{
    struct codec_writer names;
    struct branch_plan plan;
    bool defaults = true;
    codec_writer_init(&names);
    for (uint32_t i = 0; i < t->branches && branch_plan_load(a->txn, xid, i, &plan); i++) {
        defaults = defaults && is_default_name(plan.name, i);
        codec_raw(&names, plan.name);
        codec_byte(&names, 0);
    }
    if (!defaults)
        txn_row_put(a->txn, xid, TXN_ROW_NAMES, codec_written(&names));
    codec_writer_close(&names);
}

bool txn_has_branch(struct store_txn *store, struct assent_bytes xid, const struct txn *t,
                    struct assent_bytes name)
{
    struct assent_bytes stored;
    uint32_t ordinal;
    if (!t->shrunk)
        return branch_find(store, xid, name, &ordinal);
    struct assent_bytes names = txn_row_get(store, xid, TXN_ROW_NAMES);
    if (names.size == 0)
        return txn_get_traits(t)->calls_branches && branch_parse_default_name(name, &ordinal) &&
               ordinal < t->branches;
    while (key_take_text(&names, &stored))
        if (bytes_equal(stored, name))
            return true;
    return false;
}

/* ---- shrinking ---- */

void txn_shrink_callback(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    if (txn_has_whole_call(t) || txn_callback_load(a->txn, xid).row_resource.size > 0)
        txn_remove_row(a->txn, xid, TXN_ROW_CALLBACK);
}

static void shrink_head(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const bool nested = t->parent.size > 0 || t->children > 0; /* the tree shows type and key */
    const struct digest_maker d = digest_stored(a, xid, t);
    t->head_digest = (uint32_t)d.head;
    t->plans_digest = (uint32_t)d.plans;
    txn_remove_row(a->txn, xid, TXN_ROW_SUBMITTED);
    txn_get_kind(t)->storage->shrink(a, xid, t);
    if (t->status == TXN_COMMITTED && txn_get_traits(t)->calls_branches)
        save_names(a, xid, t);
    if (t->custom)
        txn_remove_row(a->txn, xid, TXN_ROW_CUSTOM);
    if (t->headers)
        txn_remove_row(a->txn, xid, TXN_ROW_HEADERS);
    if (t->has_sender_key)
        txn_remove_row(a->txn, xid, TXN_ROW_SENDER_KEY);
    txn_unlist(a->txn, xid, t);
    if (!nested)
        t->business_key = nothing;
    if (!nested && txn_get_traits(t)->calls_branches)
        t->business_type = nothing;
    t->shrunk = true;
    txn_head_put(a->txn, xid, t);
}

bool txn_shrink(struct apply *a, struct assent_bytes xid, struct txn *t)
{
    const struct txn_storage *storage = txn_get_kind(t)->storage;
    assert(txn_ended(t->status));
    if (!t->shrunk) {
        if (t->status == TXN_STOPPED || t->outcome != TXN_OUTCOME_NONE || nest_kept(a->txn, t))
            return true;
        if (a->level >= LEVEL_OUTCOMES_STAY &&
            nest_has_unfinished(a->txn, xid, t)) /* it may get their outcome */
            return true;
        if (!storage->may_shrink(a, xid, t))
            return true;
        shrink_head(a, xid, t);
    }
    return storage->keeps_branches(a, xid, t) ||
           branch_remove_below(a->txn, xid, BRANCH_KEY_RESULT, REMOVED_ROWS);
}
