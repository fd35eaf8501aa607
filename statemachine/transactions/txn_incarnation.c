/* Incarnations of transactions: choosing, showing and finding them. */
#include "statemachine/transactions/txn_incarnation.h"

#include "statemachine/shared/sm.h"
#include "statemachine/transactions/kind.h"
#include "statemachine/transactions/txn_index.h"

#define RANDOM_DIGITS 32

/* "xa-" and 128 random bits: libassent-xa names its branches before the cluster knows them. */
static bool is_drawn_by_client(struct assent_bytes xid)
{
    static const char prefix[] = "xa-", digits[] = "0123456789abcdef";
    const size_t before = sizeof(prefix) - 1;
    if (xid.size != before + RANDOM_DIGITS || memcmp(xid.base, prefix, before) != 0)
        return false;
    for (size_t i = before; i < xid.size; i++)
        if (memchr(digits, xid.base[i], sizeof(digits) - 1) == NULL)
            return false;
    return true;
}

struct incarnation txn_choose_incarnation(const struct apply *a, enum txn_mode mode)
{
    static const struct incarnation none = {0, 0};
    static const char generated[RANDOM_DIGITS + 1] = "00000000000000000000000000000000";
    const struct assent_bytes given = arg_bytes(a->command, TXN_BEGIN_XID), ns = a->command->session.ns;
    if (a->level < LEVEL_INCARNATIONS)
        return none;
    const struct assent_bytes xid = given.size > 0 ? scoped_name(given, NULL) : bytes_of(generated);
    const bool unique =
        given.size == 0 || (txn_find_databases(mode) == DATABASES_PREPARED && is_drawn_by_client(xid));
    struct prepared_name name;
    if (unique && (ns.size == 0 || prepared_write(&name, 0, ns, xid, none, bytes_of("b"))))
        return none;
    return incarnation_make(a->names.draw, a->token);
}

void txn_show_incarnation(struct codec_writer *out, const struct txn *t)
{
    char text[INCARNATION_DIGITS + 1];
    if (t->incarnation.token != 0)
        codec_pair_cstr(out, "incarnation", incarnation_write(text, t->incarnation));
}

/* ---- the index ---- */

static struct assent_bytes make_key(struct store_key *k, struct incarnation incarnation)
{
    key_init(k);
    key_u8(k, TXN_INDEX_INCARNATION);
    key_u64(k, incarnation.token);
    key_u64(k, incarnation.cluster);
    return key_bytes(k);
}

static bool needs_index(struct assent_bytes xid, const struct txn *t)
{
    struct assent_bytes ns, name = scoped_name(xid, &ns);
    return t->incarnation.token != 0 && txn_get_traits(t)->has_two_phases && !prepared_shows_xid(ns, name);
}

void txn_index_incarnation(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct store_key k;
    if (needs_index(xid, t))
        store_put(store, STORE_TXN_INDEX, make_key(&k, t->incarnation), xid);
}

void txn_unindex_incarnation(struct store_txn *store, struct assent_bytes xid, const struct txn *t)
{
    struct store_key k;
    if (needs_index(xid, t))
        store_del(store, STORE_TXN_INDEX, make_key(&k, t->incarnation));
}

bool txn_is_indexed(struct store_txn *store, struct incarnation incarnation)
{
    struct assent_bytes xid;
    struct store_key k;
    return store_get(store, STORE_TXN_INDEX, make_key(&k, incarnation), &xid);
}

uint32_t txn_find_prepared(struct store_txn *store, const struct prepared_branch *id,
                           uint8_t out[STORED_XID_BYTES_MAX])
{
    static_assert(2 * PREPARED_PART_BYTES_MAX + 2 + INCARNATION_DIGITS <= STORED_XID_BYTES_MAX, "it fits");
    char text[INCARNATION_DIGITS + 1];
    struct assent_bytes indexed;
    struct store_key k;
    struct txn t;
    uint8_t *end = out;
    if (id->xid_size == 0 && store_get(store, STORE_TXN_INDEX, make_key(&k, id->incarnation), &indexed)) {
        memcpy(out, indexed.base, indexed.size);
        return (uint32_t)indexed.size;
    }
    if (id->ns_size > 0) {
        end = mempcpy(end, id->ns, id->ns_size);
        *end++ = NAMESPACE_MARK;
    }
    end = mempcpy(end, id->xid, id->xid_size);
    const struct assent_bytes xid = {out, (size_t)(end - out)};
    if (id->incarnation.token == 0)
        return (uint32_t)xid.size;
    *end = '/';
    memcpy(end + 1, incarnation_write(text, id->incarnation), INCARNATION_DIGITS);
    const struct assent_bytes marked = {out, xid.size + 1 + INCARNATION_DIGITS};
    if (id->xid_size == 0 || (txn_load(store, marked, &t) && t.presumed) ||
        (txn_load(store, xid, &t) && !txn_has_incarnation(&t, id->incarnation)))
        return (uint32_t)marked.size;
    return (uint32_t)xid.size;
}

uint32_t sm_prepared_xid(struct sm *sm, const struct prepared_branch *id, uint8_t *out)
{
    return txn_find_prepared(sm_read(sm), id, out);
}
