/* Elapsed time goes on from the newest stamp, see stamp.h. */
#include "raftlog/stamp.h"

#include "common/planted.h"

int64_t stamp_now(const struct stamp *s, uint64_t monotonic_us)
{
    if (s->time_us == 0)
        return 0;
    return s->time_us + (int64_t)(monotonic_us - s->monotonic_us);
}

void stamp_follow(struct stamp *s, int64_t time_us, uint64_t monotonic_us)
{
    if (time_us != 0 || PLANTED(BARRIER_RESETS_TIME))
        *s = (struct stamp){time_us, monotonic_us};
}
