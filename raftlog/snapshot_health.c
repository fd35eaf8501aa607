/* When to verify and replace a snapshot; see snapshot_health.h. */
#include "raftlog/snapshot_health.h"

#include "common/planted.h"

bool snapshot_health_note_chunk(struct snapshot_health *h, const struct snapshot_manifest *newest,
                                uint64_t offset, uint32_t size)
{
    const bool suspect = size == 0 || (offset == 0 && h->served_index == newest->index);
    if (suspect)
        h->served_index = 0;
    if (offset + size >= newest->size)
        h->served_index = newest->index;
    return suspect && !PLANTED(DAMAGED_SNAPSHOT_OFFERED);
}

bool snapshot_health_is_damaged(const struct snapshot_health *h, const struct snapshot_manifest *newest)
{
    return h->damaged_index != 0 && h->damaged_index == newest->index;
}
