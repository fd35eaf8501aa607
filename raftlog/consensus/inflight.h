/* The entries that a leader has sent to a follower and that may still be on their way.  Private to the
 * consensus driver.
 *
 * While a follower does not respond, libraft repeats all unacknowledged entries with every heartbeat.  On a
 * slow link these copies delay the entries that follow.  A connection keeps the order of its messages, so the
 * driver leaves out what it has sent already, and the message begins after those entries.  That is an
 * ordinary AppendEntries: a follower that lacks them rejects it, and then they are sent again. */
#ifndef RAFTLOG_INFLIGHT_H
#define RAFTLOG_INFLIGHT_H

#include <stdint.h>

/* All zero at the start of a term.  `match` is the follower's match index in all functions. */
struct inflight {
    uint64_t first, last; /* sent without a gap; last 0: nothing */
    uint64_t lost_match;  /* at the last loss */
    uint32_t losses;      /* at that match index */
};

/* How many of the `n` entries after `prev` need not be sent. */
uint32_t inflight_count_sent(const struct inflight *f, uint64_t match, uint64_t prev, uint32_t n);
/* The `n` entries after `prev` have been sent. */
void inflight_add(struct inflight *f, uint64_t match, uint64_t prev, uint32_t n);
/* The follower has rejected a message. */
void inflight_forget(struct inflight *f, uint64_t match);

#endif /* RAFTLOG_INFLIGHT_H */
