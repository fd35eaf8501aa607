/* What the core does while it waits for its own disk, which may hang.
 *
 * Term and vote are written in the background.  Until they are durable no Raft message leaves
 * the node, and it starts no election.
 *
 * A leader applies only what its own disk holds, so with a hung disk it would send heartbeats
 * and answer nobody.  It resigns when a majority has stored an entry without it and its own disk
 * still makes no progress.  That majority proves that another leader would do better: a sole
 * voter never resigns, nor does a leader whose followers are as slow as it is. */
#ifndef RAFTLOG_DISK_WAIT_H
#define RAFTLOG_DISK_WAIT_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "assent/limits.h"
#include "raftlog/format/message.h"

struct core;

/* A vote request, a vote or an acknowledgement that waits for term and vote. */
struct held_message {
    struct raft_message message;
    char address[MESSAGE_ADDRESS_BYTES_MAX + 1];
};

struct disk_wait {
    /* The newest term and vote that were given to the disk. */
    bool vote_pending;
    uint64_t term, vote, vote_since_ms;
    struct held_message held[3 * ASSENT_NODES_MAX]; /* the newest of each type for each peer */
    uint32_t held_n;
    uint64_t election_extra_ms;
    /* A leader's disk. */
    uint64_t stored;     /* its last durable entry */
    uint64_t waiting_ms; /* since when it has work and makes no progress; 0: it is idle */
    uint64_t resign_ms;  /* when the leader resigns; 0: no majority is ahead of it */
    uint64_t resigned_term;
    /* How long a majority takes to store an entry, by samples. */
    uint64_t sample_index, sample_ms; /* the entry being timed, and since when; 0: none */
    uint64_t majority_ms;             /* what the last one took */
};

/* Give term and vote to the disk.  Non-zero: the write failed. */
int disk_wait_persist_vote(struct core *c);
/* True: the message must not leave now.  It is sent later, or is lost. */
bool disk_wait_hold(struct core *c, uint64_t to, const char *address, const struct message *m);
/* When an election may start that the library would start at `deadline_ms`. */
uint64_t disk_wait_delay_election(const struct core *c, uint64_t deadline_ms);
/* After every event.  A leader has one with each heartbeat, so this needs no timer. */
void disk_wait_advance(struct core *c);
/* This leader has resigned.  It is silent until it is deposed, or steps down for lack of contact. */
bool disk_wait_has_resigned(const struct core *c);

#endif /* RAFTLOG_DISK_WAIT_H */
