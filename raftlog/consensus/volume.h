/* Keeps a node that has lost data from voting or acknowledging on the strength of what it forgot.
 * Private to the consensus driver.
 *
 * Raft assumes that a node remembers its term, its vote and the entries that it acknowledged.  An emptied
 * or restored volume breaks that.  Nodes therefore exchange reports (format/volume.h), and a node
 * processes a peer's Raft messages only after that peer's report.
 *
 *     NEW ------ no voter has a history -------------------------------+
 *      | a peer has a history                                          v
 *      v                                                             VALID
 *     LOST, JOINING -- a leader admits it --> CATCHING_UP -- it holds the floor
 *      ^                                                               |
 *      +------- a peer's mark is ahead of this directory --------------+
 *
 * Detection.  An empty directory is NEW.  A restored one looks VALID, so each report carries the mark that
 * the sender keeps of the receiver.  The receiver compares it with its present state: a late report cannot
 * raise a false alarm.
 *
 * Admission.  A waiting node ignores Raft.  The leader forgets its progress, appends a new entry B and
 * commits it without the node.  B becomes the node's floor: from then on it ignores terms before B's, votes
 * only for logs that reach B, and does not campaign before its own log does.  This covers what it forgot:
 *   - Whatever it acknowledged, and is or will be committed, precedes B.
 *   - A vote in a term up to B's cannot be repeated, because no candidate of such a term holds B.
 *   - A vote in a later term went to a log without B.  That candidate cannot win: every majority contains
 *     another voter that accepted B first, and such a voter refuses it.
 *
 * Bootstrap.  A NEW node becomes VALID when all other voters answer that they have seen no election.
 * Nodes whose list of voters is outdated can still begin a second history, so reports also carry a
 * fingerprint of the history.  Nodes of different histories ignore each other, and the second history stops.
 *
 * Source: Michael et al., "Recovering Shared Objects Without Stable Storage" (2017), for the problem of
 * quorums whose members forget.
 *
 * `assentctl status`, and a member's field `recovery` in GET /api/v1/cluster, show these words:
 *   - BOOTSTRAPPING: the node is empty, and asks all its peers whether the cluster is new.
 *   - JOINING: the node is empty, has --join, and waits for a leader.
 *   - WAITING: the node may have lost data.
 *   - CATCHING_UP: the node was admitted and is fetching the log.
 *   - CONFLICT: the node holds another history. */
#ifndef RAFTLOG_VOLUME_H
#define RAFTLOG_VOLUME_H

#include <stdbool.h>
#include <stdint.h>

#include "raftlog/format/volume.h"

struct core;
struct message;

struct volume_peer {
    struct volume_mark mark;
    bool unsaved;              /* the mark is ahead of the disk */
    bool heard;                /* it has reported since the connection broke */
    enum raftlog_volume state; /* by its newest report */
    uint64_t history, request;
    uint64_t conflict; /* a foreign history of its that was logged */
    uint64_t asked_ms; /* when a message of its that was ignored last got an answer */
    /* While this node is NEW: it has answered our request; and it could form a new cluster with us. */
    bool answered, blank;
    uint64_t directory;
    /* While this node leads: the entry that admits `request` once it is committed. */
    uint64_t barrier_term, barrier_index;
};

struct volume {
    bool on;
    struct volume_identity own;
    enum raftlog_volume told; /* the state that peers were told last */
    uint64_t request, durable_term;
    uint64_t scanned; /* entries up to this one are no commands */
    uint64_t log_wait_ms, report_ms, repeat_ms, save_ms;
    struct volume_peer peers[VOLUME_MARKS_MAX];
};

/* Copies `records`; NULL, in tests: no node of the cluster checks its volume. */
void volume_init(struct volume *v, const struct volume_records *records);
/* The log is loaded, and the library is about to start with `term`.  `alone`: as the sole voter. */
void volume_start(struct core *c, uint64_t term, bool alone);
/* A peer's report. */
void volume_receive(struct core *c, const struct message *m, const char *address);
/* May any other message be processed?  If not, the sender may get a report instead. */
bool volume_filter(struct core *c, const struct message *m, const char *address);
/* Bootstrap, send reports, save marks; called after every event. */
void volume_advance(struct core *c);
/* When volume_advance() has something to do without further input. */
uint64_t volume_deadline(const struct core *c);
/* The state of this node; it may campaign only if that is VALID. */
enum raftlog_volume volume_state(const struct core *c);

#endif /* RAFTLOG_VOLUME_H */
