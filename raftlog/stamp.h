/* The clock that entries are stamped with: the *elapsed time* of the cluster.
 *
 * Limits, delays and retention run on the stamps of the log.  A wall clock must not be able to
 * stop, hasten or end them, so after the first entry of a cluster no wall clock is asked again:
 * from the moment when a node applied the newest entry of another leader, its monotonic clock counts
 * on.  Whoever leads next therefore goes on where the last leader was.
 *
 * A node that was away may know less of the time that has passed than others, and so may its
 * stamps.  The others follow it all the same: if they went on from what they have counted
 * themselves, the limits begun meanwhile would be cut short.
 *
 * The stamps begin at the wall time of the first leader and stay on that scale, microseconds since
 * 1970.  They fall behind the wall time when all nodes are down, because nobody counts then.  The
 * functions are pure: the caller reads the clocks. */
#ifndef RAFTLOG_STAMP_H
#define RAFTLOG_STAMP_H

#include <stdint.h>

struct stamp {
    int64_t time_us;       /* elapsed time at the moment below; 0: not known yet */
    uint64_t monotonic_us; /* monotonic time of that moment */
};

/* The elapsed time now; 0: not known yet.  `monotonic_us` never runs backwards. */
int64_t stamp_now(const struct stamp *s, uint64_t monotonic_us);

/* An entry with this stamp is applied now.  Not for those of the own leadership: the clock that
 * stamped them is this one, and it would lose the time they took.  Barriers and membership
 * changes have the stamp 0, which changes nothing. */
void stamp_follow(struct stamp *s, int64_t time_us, uint64_t monotonic_us);

#endif /* RAFTLOG_STAMP_H */
