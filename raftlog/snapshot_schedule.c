/* When the next snapshot is due; see snapshot_schedule.h. */
#include "raftlog/snapshot_schedule.h"

/* Beyond this size of the state, the automatic intervals grow in proportion. */
#define SMALL_STATE_BYTES (UINT64_C(1) << 30)
/* The log retains four intervals while snapshots fail, and may fill a quarter of its map. */
#define MAP_INTERVALS 16
/* With less free space than two snapshots and this, the intervals are those of a small state. */
#define SPARE_BYTES (UINT64_C(2) << 30)

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t scale_by_state(uint64_t interval, uint64_t state_bytes)
{
    return larger(interval, state_bytes / (SMALL_STATE_BYTES / interval));
}

static uint64_t limit_by_map(const struct snapshot_schedule *s, uint64_t bytes)
{
    const uint64_t most = larger(SNAPSHOT_LOG_BYTES_MIN, s->map_bytes / MAP_INTERVALS);
    return bytes < most ? bytes : most;
}

static uint64_t stagger(const struct snapshot_schedule *s, uint64_t interval)
{
    return interval * (s->rank + 1) / s->members;
}

uint64_t snapshot_schedule_interval_bytes(const struct snapshot_schedule *s)
{
    if (s->fixed_bytes != 0)
        return s->fixed_bytes;
    return limit_by_map(s, larger(s->snapshot_bytes, scale_by_state(SNAPSHOT_LOG_BYTES_MIN, s->state_bytes)));
}

void snapshot_schedule_assume_checkpoint(struct snapshot_schedule *s)
{
    s->state_bytes = s->snapshot_bytes = 0;
}

bool snapshot_schedule_is_due(const struct snapshot_schedule *s)
{
    if ((s->fixed_bytes != 0 && s->log_bytes >= stagger(s, s->fixed_bytes)) ||
        (s->fixed_entries != 0 && s->log_entries >= stagger(s, s->fixed_entries)))
        return true;
    const bool scarce = s->free_bytes < 2 * s->snapshot_bytes + SPARE_BYTES;
    const uint64_t state_bytes = scarce ? 0 : s->state_bytes;
    const uint64_t least = limit_by_map(s, scarce ? 0 : s->snapshot_bytes);
    if (s->log_bytes < least + least * s->rank / s->members) /* a lower bound is staggered upwards */
        return false;
    const uint64_t bytes = limit_by_map(s, scale_by_state(SNAPSHOT_LOG_BYTES_MIN, state_bytes));
    const uint64_t entries = scale_by_state(SNAPSHOT_LOG_ENTRIES_MIN, state_bytes);
    return (s->fixed_bytes == 0 && s->log_bytes >= stagger(s, bytes)) ||
           (s->fixed_entries == 0 && s->log_entries >= stagger(s, entries));
}
