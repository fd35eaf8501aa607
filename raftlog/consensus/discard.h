/* Limits the votes of a node that has discarded the last record of its journal.  Private to the consensus
 * driver.
 *
 * A power loss tears a record that was never acknowledged.  Corruption of an acknowledged one looks the same,
 * and its entries may be committed.  The record's summary (storage/journal.h) restores the term and the vote,
 * and gives the end that the log had with it: the bound.  While its own log is behind the bound, the node
 *   - votes only for logs that are at least as recent as the bound, and
 *   - sends requests for pre-votes, which tell its peers where its log ends, but cannot be elected.
 * It follows any leader as usual.  Once every other voter has sent it a request for a vote, the bound falls
 * to the most recent of their logs, if that is behind it.  A voter that has lost its data (volume.h) counts
 * as an empty log, whatever its earlier requests said.  Only the original bound is stored, so a restart
 * begins anew.
 *
 * Safety.  With the original bound the node votes exactly as it would with the record, so Raft's argument
 * holds.  Lowering it loses no committed entry that an intact log holds:
 *   - Each other voter was a candidate after this node's restart.  No leader can therefore still count an
 *     acknowledgement of the discarded record, and whatever was committed with it is on a majority's disks.
 *   - If a voter H of that majority has kept the entry, the new bound is the old one or reaches H's log.  A
 *     log that is as recent as either contains the entry, by Raft's election restriction.
 * The entry is lost only if every node that stored it has lost it.
 *
 * Liveness.  A leader's entries end the restriction: those of the bound's term reach it, and those of a later
 * term exceed it.  Without a leader, a majority elects one as usual if it has a log that reaches all their
 * bounds.  Otherwise it waits for the other voters, because one of them may hold a committed entry.  When all
 * run, as after a power loss of the whole cluster, each sends requests for pre-votes at its timeout.  All
 * bounds then fall to the most recent log at most, and its holder can win.
 *
 * Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (2018). */
#ifndef RAFTLOG_DISCARD_H
#define RAFTLOG_DISCARD_H

#include <stdbool.h>
#include <stdint.h>

#include "raftlog/format/volume.h"

struct core;
struct raft_message;

struct discard_candidate {
    uint64_t id;
    struct log_end end; /* by its latest request */
};

struct discard {
    struct log_end bound;
    struct discard_candidate candidates[ASSENT_NODES_MAX];
    uint32_t candidates_n;
};

/* May the library process this message? */
bool discard_filter_message(struct core *c, const struct raft_message *m);

#endif /* RAFTLOG_DISCARD_H */
