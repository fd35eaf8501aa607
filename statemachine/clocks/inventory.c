/* Which Lamport clocks, vector clocks, versioned objects and sequences there are, and taking one
 * away with all that is known of it.  They come into being by their first use; only this ends one. */
#include <stdio.h>
#include <string.h>

#include "statemachine/clocks/scope.h"
#include "statemachine/shared/apply_clocks.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/move_state.h"
#include "statemachine/shared/usage.h"
#include "statemachine/store/row.h"

#define LIST_LIMIT_DEFAULT 100u
#define PARTS_MAX          2
/* Behind a name: above its own rows, below those of every longer name, which has no control character. */
#define BEHIND 1

static const struct kind {
    const char *name;
    enum store_table heads; /* a row or more for each, the name first in the key */
    bool counts;            /* the row is a number */
    uint32_t parts_n;
    enum store_table parts[PARTS_MAX]; /* what else there is under the name and a 0 */
} kinds[] = {
    {"lamport", STORE_LAMPORT, true, 0, {0}},
    {"vector", STORE_VECTORS, false, 2, {STORE_VECTORS, STORE_VECTOR_EPOCHS}},
    {"version", STORE_VERSIONS, false, 1, {STORE_VERSION_HISTORY}},
    {"sequence", STORE_SEQUENCES, true, 0, {0}},
};

static const struct kind *kind_by_name(struct assent_bytes name)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (bytes_equal(name, bytes_of(kinds[i].name)))
            return &kinds[i];
    return NULL;
}

static int no_kind(struct apply *a)
{
    return refuse(a, ASSENT_INVALID, "kind: lamport, vector, version or sequence");
}

static bool starts_with(struct assent_bytes key, struct assent_bytes prefix)
{
    return key.size >= prefix.size && (prefix.size == 0 || memcmp(key.base, prefix.base, prefix.size) == 0);
}

/* ---- the list */

static struct store_key behind(struct assent_bytes name)
{
    struct store_key k;
    key_init(&k);
    key_tail(&k, name);
    key_u8(&k, BEHIND);
    return k;
}

/* Is it the copy of one that has left for another cluster with its namespace? */
static bool has_moved(struct apply *a, const struct kind *kind, struct assent_bytes stored)
{
    struct store_key owner = {.size = 0};
    struct move m;
    if (!scope_is_shared(stored))
        key_tail(&owner, a->command->session.ns);
    else if (kind->heads != STORE_SEQUENCES || !move_find_sequence_owner(a->txn, stored, &owner))
        return false;
    return move_load(a->txn, key_bytes(&owner), a->now_us, &m) && m.status == MOVE_MOVED;
}

/* The first name at or after `from`: of the namespace's own, or of the shared ones.  It borrows from the
 * store, and is empty if there is none. */
static struct assent_bytes find_name(struct apply *a, const struct kind *kind, bool shared,
                                     struct assent_bytes from)
{
    struct store_key k, prefix = {.size = 0};
    struct store_cursor cursor;
    struct assent_bytes key, ns, name = bytes_of("");
    if (!shared) {
        (void)scope_make_name(&prefix, a->command->session.ns, bytes_of(""));
        from = scope_make_name(&k, a->command->session.ns, from);
    }
    store_cursor_open_prefix(&cursor, a->txn, kind->heads, key_bytes(&prefix));
    while (name.size == 0 && store_cursor_seek(&cursor, from, &key, NULL)) {
        const struct assent_bytes stored = bytes_take_to(&key, 0), found = scoped_name(stored, &ns);
        if (!shared || scope_is_shared(stored))
            name = found;
        else /* no text has this byte, so the search passes that whole namespace */
            from = scope_make_name(&k, ns, bytes_of("\xff"));
    }
    store_cursor_close(&cursor);
    return name;
}

static void write_name(struct apply *a, const struct kind *kind, struct assent_bytes name,
                       struct codec_writer *out)
{
    struct store_key k;
    struct assent_bytes row;
    const struct assent_bytes stored = scope_resolve_name(a, kind->heads, a->command->session.ns, name, &k);
    const bool has_value = kind->counts && store_get(a->txn, kind->heads, stored, &row);
    const bool shared = scope_is_shared(stored), moved = has_moved(a, kind, stored);
    codec_map(out, 1u + has_value + shared + moved);
    codec_pair_text(out, "name", name);
    if (has_value)
        codec_pair_uint(out, "value", row_take_u64(&row));
    if (shared)
        codec_pair_bool(out, "shared", true);
    if (moved)
        codec_pair_bool(out, "moved", true);
}

/* A page of names in their order; `next` is the `after` of the following one, nil on the last.  Only a reader
 * of all namespaces gets the shared ones. */
int query_inventory(struct apply *a)
{
    const struct command *c = a->command;
    const struct kind *kind = kind_by_name(arg_bytes(c, QUERY_INVENTORY_KIND));
    struct assent_bytes prefix = arg_bytes(c, QUERY_INVENTORY_PREFIX),
                        after = arg_bytes(c, QUERY_INVENTORY_AFTER);
    uint64_t limit = arg_uint(c, QUERY_INVENTORY_LIMIT, LIST_LIMIT_DEFAULT);
    struct codec_writer rows;
    uint32_t n = 0;
    if (kind == NULL)
        return no_kind(a);
    if (limit == 0)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    struct store_key from = behind(after);
    const struct assent_bytes first = after.size > 0 ? key_bytes(&from) : prefix;
    struct assent_bytes own = find_name(a, kind, false, first), name = bytes_of("");
    struct assent_bytes shared = a->reader >= ROLE_VIEWER ? find_name(a, kind, true, first) : bytes_of("");
    bool more;
    codec_writer_init(&rows);
    for (;; n++) {
        const bool is_own = shared.size == 0 || (own.size > 0 && bytes_compare(own, shared) <= 0);
        const struct assent_bytes next = is_own ? own : shared;
        more = next.size > 0 && starts_with(next, prefix);
        if (!more || n == limit)
            break;
        name = next;
        write_name(a, kind, name, &rows);
        from = behind(name);
        if (is_own)
            own = find_name(a, kind, false, key_bytes(&from));
        if (bytes_equal(shared, name))
            shared = find_name(a, kind, true, key_bytes(&from));
    }
    codec_map(a->out, 2);
    codec_pair_page(a->out, "names", n, &rows, more ? &name : NULL);
    return ASSENT_OK;
}

/* ---- the end of one */

/* All rows whose key begins with the name and a 0; how many there were. */
static uint32_t remove_part(struct apply *a, enum store_table table, struct assent_bytes name)
{
    struct store_key prefix, found;
    struct assent_bytes key, value;
    struct store_cursor cursor;
    uint32_t n = 0;
    key_init(&prefix);
    key_text(&prefix, name);
    store_cursor_open(&cursor, a->txn, table);
    for (bool there = store_cursor_seek(&cursor, key_bytes(&prefix), &key, &value);
         there && starts_with(key, key_bytes(&prefix)); there = store_cursor_next(&cursor, &key, &value)) {
        key_init(&found);
        key_tail(&found, key); /* the key is the store's until it is written */
        usage_del(a->txn, table, key_bytes(&found));
        n++;
    }
    store_cursor_close(&cursor);
    return n;
}

/* The number of rows has a bound: members, epochs and versions that are kept have theirs. */
int inventory_remove(struct apply *a)
{
    const struct command *c = a->command;
    const struct kind *kind = kind_by_name(arg_bytes(c, INVENTORY_REMOVE_KIND));
    struct assent_bytes name = arg_bytes(c, INVENTORY_REMOVE_NAME);
    char subject[ASSENT_NAME_BYTES_MAX + 16];
    if (kind == NULL)
        return no_kind(a);
    struct store_key k, events;
    const struct assent_bytes stored = scope_resolve_name(a, kind->heads, c->session.ns, name, &k);
    const int rv = scope_check_caller(a, stored);
    if (rv != ASSENT_OK)
        return rv;
    if (kind->heads == STORE_LAMPORT && bytes_equal(stored, lamport_name_default(a, &events)))
        return refuse(a, ASSENT_CONFLICT, "the clock \"default\" stamps events, and must not go back");
    uint32_t removed = usage_del(a->txn, kind->heads, stored);
    for (uint32_t i = 0; i < kind->parts_n; i++)
        removed += remove_part(a, kind->parts[i], stored);
    if (removed == 0)
        return refuse(a, ASSENT_NOT_FOUND, "no %s has this name", kind->name);
    int size =
        snprintf(subject, sizeof subject, "%s %.*s", kind->name, (int)name.size, (const char *)name.base);
    audit_act(a, "clock_remove", (struct assent_bytes){NULL, 0},
              (struct assent_bytes){(const uint8_t *)subject, (size_t)size}, INVENTORY_REMOVE_BY);
    codec_map(a->out, 2);
    codec_pair_cstr(a->out, "kind", kind->name);
    codec_pair_text(a->out, "name", name);
    return ASSENT_OK;
}
