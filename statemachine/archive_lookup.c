/* Which results of queries need the archive.  Listings decide that themselves. */
#include "statemachine/archive_lookup.h"

#include "common/codec/commands/clocks.h"
#include "statemachine/archive/cursor.h"
#include "statemachine/sm.h"

struct sm_lookup *lookup_request(const struct apply *a, uint32_t field)
{
    if (a->lookup == NULL || !arg_bool(a->command, field, true))
        return NULL;
    a->lookup->needed = true;
    return a->lookup;
}

void lookup_add_row(const struct apply *a, int64_t place, uint32_t number)
{
    if (a->lookup == NULL)
        return;
    assert(a->lookup->rows < ASSENT_PAGE_ROWS_MAX);
    a->lookup->row[a->lookup->rows++] = (struct sm_row_place){place, number};
}

void lookup_conclude(const struct apply *a, int code)
{
    static_assert((int)QUERY_TXN_ARCHIVE == (int)QUERY_TXN_STATUS_ARCHIVE,
                  "both queries have the same fields");
    const uint32_t type = a->command->type;
    if (code == ASSENT_TXN_NOT_FOUND &&
        (type == QUERY_TXN || type == QUERY_TXN_STATUS || type == QUERY_TXN_TREE))
        (void)lookup_request(a, QUERY_TXN_ARCHIVE);
    else if (type == QUERY_ARCHIVE && arg_bool(a->command, QUERY_ARCHIVE_KEYS, false))
        (void)lookup_request(a, QUERY_ARCHIVE_KEYS);
    else if (type == QUERY_TIMESTAMP_COMPARE && code == ASSENT_NOT_FOUND && a->lookup != NULL)
        a->lookup->needed = true;
}

bool lookup_has_whole_audit(struct store_txn *store)
{
    struct archive_state s;
    return archive_load_cursor(store, &s) && s.shown.previous_stream == s.shown.stream &&
           !s.shown.backfilling && s.shown.written >= s.backfill_end;
}

bool sm_holds_txn(struct sm *sm, struct assent_bytes ns, struct assent_bytes xid, int64_t place_us)
{
    struct store_key stored;
    struct txn t;
    if (xid.size == 0 || xid.size > ASSENT_XID_BYTES_MAX || memchr(xid.base, 0, xid.size) != NULL)
        return false;
    key_init(&stored);
    if (ns.size > 0) {
        key_tail(&stored, ns);
        key_u8(&stored, NAMESPACE_MARK);
    }
    key_tail(&stored, xid);
    return txn_load(sm_read(sm), key_bytes(&stored), &t) && t.created_us == place_us && !t.shrunk;
}
