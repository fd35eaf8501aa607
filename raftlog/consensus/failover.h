/* An election without the election timeout, when the leader's process has ended.  Private to the consensus
 * driver.
 *
 * The signal is core_peer_refused(): the leader's connections are closed, and its address refuses a new one.
 * A follower then forgets its leader, as it would at its timeout.  From then on it grants pre-votes and
 * votes, and it asks for pre-votes in rounds, for one election timeout at most.  Voters take turns in the
 * order of their ids, and each supports one candidate at a time, so that votes do not split.
 *
 * Safety.  The signal only makes a timer expire early, which Raft always allows.  Reads and strict
 * timestamps confirm the leadership with a majority and use no lease.
 *
 * False signals.  A voter that still has a leader refuses pre-votes and votes, so no term changes unless a
 * majority has lost the leader.  The leader's next message ends the rounds.  Nodes of older releases know no
 * signal and refuse until their own timeout; the messages are the same.
 *
 * Source: Raft dissertation, 4.2.3 and 9.6. */
#ifndef RAFTLOG_FAILOVER_H
#define RAFTLOG_FAILOVER_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

struct core;

struct failover {
    uint64_t term;     /* in which the leader was lost; 0: it never was */
    uint64_t next_ms;  /* of this node's next round */
    uint64_t until_ms; /* no round starts later */
    uint64_t round_ms; /* one turn for each voter */
    uint64_t favorite; /* the only candidate that gets our pre-vote until the next round; 0: none */
};

/* When this node's next round is due; UINT64_MAX: there is none. */
uint64_t failover_deadline(const struct core *c);
/* True: a round is due, and the library's election timer has been made to expire. */
bool failover_begin_round(struct core *c);
/* Settle which of two nodes campaigns.  False: drop the message. */
bool failover_filter(struct core *c, const struct raft_message *m);

#endif /* RAFTLOG_FAILOVER_H */
