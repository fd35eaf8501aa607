/* Which results of queries need the archive.  Listings decide that themselves. */
#include "statemachine/shared/archive_lookup.h"

#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/restores.h"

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

bool lookup_has_whole_audit(struct store_txn *store)
{
    struct archive_state s;
    if (!archive_load_state(store, &s) || s.shown.backfilling || s.shown.written < s.backfill_end)
        return false;
    return s.shown.previous_stream == archive_compute_stream(store, &s) || restores_has_any(store);
}
