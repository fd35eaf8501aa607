/* Row locks: the text of Seata's clients taken apart, and its rows frozen. */
#include "statemachine/freeze/rows.h"

#include <nettle/sha2.h>
#include <stdio.h>

#include "common/codec/chain.h"
#include "statemachine/freeze/freeze.h"

/* ---- the text */

struct walk {
    struct assent_bytes rest;  /* groups behind this one */
    struct assent_bytes table; /* of the group under way */
    struct assent_bytes keys;  /* left of it */
};

/* Take what is in front of `end`, or everything. */
static struct assent_bytes take_to(struct assent_bytes *text, char end)
{
    const uint8_t *at = text->size > 0 ? memchr(text->base, end, text->size) : NULL;
    struct assent_bytes part = {text->base, at != NULL ? (size_t)(at - text->base) : text->size};
    const size_t behind = part.size + (at != NULL);
    *text = (struct assent_bytes){text->base + behind, text->size - behind};
    return part;
}

static bool is_blank(struct assent_bytes text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.base[i] > ' ')
            return false;
    return true;
}

static bool next_row(struct walk *w, struct assent_bytes *table, struct assent_bytes *key)
{
    for (;;) {
        while (w->keys.size > 0) {
            *key = take_to(&w->keys, ',');
            *table = w->table;
            if (!is_blank(*key))
                return true;
        }
        if (w->rest.size == 0)
            return false;
        struct assent_bytes group = take_to(&w->rest, ';');
        w->table = take_to(&group, ':');
        if (is_blank(group)) { /* no colon, or no key behind it */
            w->rest.size = 0;
            return false;
        }
        w->keys = group;
    }
}

/* ---- names */

#define MARK   "^^^"
#define HASHED 16u /* bytes of the hash that a shortened name shows */
#define ENDING (1 + 2 * HASHED)

struct name {
    uint8_t bytes[NAMESPACE_BYTES_MAX + 1 + FREEZE_RESOURCE_BYTES_MAX];
    size_t size;
};

struct naming {
    struct name *name;
    size_t start, size; /* of the row: where it begins, and how long it is as a whole */
    bool control;
    struct sha256_ctx sha;
};

static void add(struct naming *n, struct assent_bytes part)
{
    if (part.size > 0)
        sha256_update(&n->sha, part.size, part.base);
    for (size_t i = 0; i < part.size; i++) {
        const bool control = part.base[i] < ' ' || part.base[i] == 0x7f;
        n->control = n->control || control;
        if (n->name->size < sizeof n->name->bytes)
            n->name->bytes[n->name->size++] = control ? '?' : part.base[i];
    }
    n->size += part.size;
}

static void shorten(struct naming *n)
{
    struct chain_hash hash;
    char text[CHAIN_TEXT_BYTES];
    size_t kept = n->size < FREEZE_RESOURCE_BYTES_MAX - ENDING ? n->size : FREEZE_RESOURCE_BYTES_MAX - ENDING;
    sha256_digest(&n->sha, sizeof hash.bytes, hash.bytes);
    chain_text(&hash, text);
    uint8_t *row = n->name->bytes + n->start;
    while (kept > 0 && kept < n->size && (row[kept] & 0xc0) == 0x80) /* not inside a UTF-8 sequence */
        kept--;
    row[kept] = '#';
    memcpy(row + kept + 1, text, 2 * HASHED);
    n->name->size = n->start + kept + ENDING;
}

static struct assent_bytes name_row(struct name *name, const struct rows *rows, struct assent_bytes table,
                                    struct assent_bytes key)
{
    struct naming n = {.name = name};
    name->size = 0;
    if (rows->ns.size > 0) {
        assert(rows->ns.size <= NAMESPACE_BYTES_MAX);
        memcpy(name->bytes, rows->ns.base, rows->ns.size);
        name->bytes[rows->ns.size] = NAMESPACE_MARK;
        name->size = n.start = rows->ns.size + 1;
    }
    sha256_init(&n.sha);
    add(&n, rows->resource);
    add(&n, bytes_of(MARK));
    add(&n, table);
    add(&n, bytes_of(MARK));
    add(&n, key);
    if (n.control || n.size > FREEZE_RESOURCE_BYTES_MAX)
        shorten(&n);
    return (struct assent_bytes){name->bytes, name->size};
}

/* ---- locking */

/* Somebody else has the row: say who. */
static int held(struct apply *a, struct assent_bytes xid, struct assent_bytes row, bool fail_fast)
{
    struct freeze_walk walk;
    struct assent_bytes holder, value;
    struct txn t;
    freeze_walk_open(&walk, a->txn, FREEZE_KEY_HOLD, row);
    bool found = freeze_walk_next(&walk, &holder, &value);
    while (found && bytes_equal(holder, xid))
        found = freeze_walk_next(&walk, &holder, &value);
    freeze_walk_close(&walk);
    row = scoped_name(row, NULL);
    if (!found) /* it shares the row with nobody, and waits already to have it alone */
        return refuse(a, ASSENT_FROZEN, "%.*s: the transaction waits for it", (int)row.size,
                      (const char *)row.base);
    const bool back = txn_load(a->txn, holder, &t) && txn_stands(&t) == TXN_ROLLING_BACK;
    holder = scoped_name(holder, NULL);
    return refuse(a, back && fail_fast ? ASSENT_DEADLOCK : ASSENT_FROZEN, "%.*s is held by %.*s%s",
                  (int)row.size, (const char *)row.base, (int)holder.size, (const char *)holder.base,
                  back ? ", which is rolled back" : "");
}

/* Is nobody else in the way?  `*has`: it has the row alone already. */
static bool is_free(struct apply *a, struct assent_bytes xid, struct assent_bytes row, bool *has)
{
    const struct freeze_of of = freeze_of_load(a->txn, xid, row);
    const struct freeze_head head = freeze_head_load(a->txn, row);
    const bool holds = (of.state & FREEZE_HELD) != 0;
    *has = holds && head.exclusive;
    return head.holders == (uint32_t)holds && (of.state & FREEZE_WAITING) == 0;
}

int rows_check(struct apply *a, struct assent_bytes xid, const struct rows *rows, bool fail_fast)
{
    struct walk walk = {.rest = rows->locks};
    struct assent_bytes table, key;
    struct name name;
    uint32_t locks = xid.size > 0 ? freeze_count_load(a->txn, xid).locks : 0;
    while (next_row(&walk, &table, &key)) {
        bool has;
        struct assent_bytes row = name_row(&name, rows, table, key);
        if (!is_free(a, xid, row, &has))
            return held(a, xid, row, fail_fast);
        locks += !has;
        if (locks > ROWS_PER_TXN_MAX)
            return refuse(a, ASSENT_LIMIT, "locks: a transaction may hold %d rows", ROWS_PER_TXN_MAX);
    }
    return ASSENT_OK;
}

void rows_take(struct apply *a, struct assent_bytes xid, const struct rows *rows, uint32_t ordinal)
{
    struct walk walk = {.rest = rows->locks};
    struct assent_bytes table, key;
    struct name name;
    while (next_row(&walk, &table, &key)) {
        bool has;
        struct assent_bytes row = name_row(&name, rows, table, key);
        bool free = is_free(a, xid, row, &has);
        assert(free);
        if (!has)
            freeze_take(a, xid, row, ordinal + 1u);
    }
}

void rows_drop(struct apply *a, struct assent_bytes xid, uint32_t ordinal)
{
    if (freeze_count_load(a->txn, xid).locks > 0)
        freeze_drop(a, xid, ordinal + 1u);
}

/* ---- asking */

bool rows_of(struct rows *rows, struct seata_url *url, struct assent_bytes ns, struct assent_bytes address,
             struct assent_bytes locks)
{
    if (!seata_url_read(url, address))
        return false;
    *rows = (struct rows){ns, url->resource, locks};
    if (url->type != SEATA_URL_AT)
        rows->locks.size = 0;
    return true;
}

int query_locks(struct apply *a)
{
    struct seata_url url;
    struct rows rows;
    if (!rows_of(&rows, &url, a->command->session.ns, arg_bytes(a->command, QUERY_LOCKS_URL),
                 arg_bytes(a->command, QUERY_LOCKS_LOCKS)))
        return refuse(a, ASSENT_INVALID, "url: " SEATA_URL_FORM);
    const int rv = rows_check(a, arg_bytes(a->command, QUERY_LOCKS_XID), &rows, false);
    codec_map(a->out, 2);
    codec_pair_bool(a->out, "lockable", rv == ASSENT_OK);
    codec_pair_cstr(a->out, "why", rv == ASSENT_OK ? "" : a->detail);
    return ASSENT_OK;
}
