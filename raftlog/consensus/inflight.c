/* Entries on their way to a follower; see inflight.h. */
#include "raftlog/consensus/inflight.h"

/* A follower that refuses an entry ignores each message that carries it, and so deposes its leader.  It must
 * not be kept quiet by messages without the entry: after so many losses in a row, nothing is left out. */
#define LOSSES_MAX 3

uint32_t inflight_count_sent(const struct inflight *f, uint64_t match, uint64_t prev, uint32_t n)
{
    if (prev + 1 < f->first || prev >= f->last || (f->lost_match == match && f->losses >= LOSSES_MAX))
        return 0;
    return f->last - prev < n ? (uint32_t)(f->last - prev) : n;
}

void inflight_add(struct inflight *f, uint64_t match, uint64_t prev, uint32_t n)
{
    if (n == 0)
        return;
    if (f->last <= match || prev + 1 < f->first) {
        f->first = prev + 1;
        f->last = prev + n;
    } else if (prev <= f->last && prev + n > f->last) {
        f->last = prev + n;
    }
}

void inflight_forget(struct inflight *f, uint64_t match)
{
    if (f->last > match) {
        f->losses = f->lost_match == match ? f->losses + (f->losses < LOSSES_MAX) : 1;
        f->lost_match = match;
    }
    f->last = 0;
}
