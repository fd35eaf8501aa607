/* The types that raftlog.h shares with the folders below it. */
#ifndef RAFTLOG_FORMAT_TYPES_H
#define RAFTLOG_FORMAT_TYPES_H

#include <stdbool.h>
#include <stdint.h>

#include "assent/error.h"
#include "assent/limits.h"
#include "assent/types.h"

enum raftlog_role { RAFTLOG_FOLLOWER, RAFTLOG_CANDIDATE, RAFTLOG_LEADER, RAFTLOG_STOPPED };

/* Can a node's data directory be trusted?  The numbers are stored and sent; see consensus/volume.h. */
enum raftlog_volume {
    RAFTLOG_VOLUME_VALID,
    RAFTLOG_VOLUME_NEW,         /* empty; the node finds out whether its cluster is new too */
    RAFTLOG_VOLUME_JOINING,     /* empty; the node waits until a leader admits it */
    RAFTLOG_VOLUME_LOST,        /* it may lack what the node once held; the node waits likewise */
    RAFTLOG_VOLUME_CATCHING_UP, /* admitted; the node fetches the log */
    RAFTLOG_VOLUME_FOREIGN,     /* of a peer: it holds another history than ours */
};

struct raftlog_server {
    uint64_t id;       /* 1.. */
    char address[128]; /* host:port of its raft listener */
    bool voter;
};

enum raftlog_change { RAFTLOG_ADD, RAFTLOG_PROMOTE, RAFTLOG_DEMOTE, RAFTLOG_REMOVE, RAFTLOG_TRANSFER };

struct raftlog_status {
    enum raftlog_role role;
    bool ready; /* leader with a committed entry of its term */
    /* A leader is known, and this node has applied everything that the leader had committed a
     * second ago.  False from the start, and again while no leader is known. */
    bool current;
    bool removed; /* this node is no member of the cluster any more, says its leader */
    uint64_t cluster_id, incarnation;
    enum raftlog_volume volume;
    uint64_t id, term, leader;
    uint64_t first_index; /* oldest entry in the log */
    uint64_t last_index, stored_index, commit_index, applied_index;
    uint64_t snapshot_index; /* newest durable snapshot */
    uint64_t snapshot_size;
    uint32_t snapshot_failures; /* in a row; 0: the last one succeeded */
    /* Entries that are kept until a snapshot is taken.  At the limit nothing more is taken while
     * snapshots fail; while they do not, at a few times as much. */
    uint64_t memory_bytes, memory_limit;
    bool memory_full;         /* nothing more is taken */
    uint64_t resident_bytes;  /* of these entries, in memory */
    uint64_t free_bytes;      /* on the disk */
    uint64_t reserve_bytes;   /* what must stay free there */
    bool no_space;            /* it has less */
    uint64_t disk_stalled_ms; /* how long a stalled disk has worked on one commit; 0: it is not stalled */
    bool disk_hung;           /* too long for a disk that is merely busy */
    uint64_t configuration_index;
    bool installing;                      /* a snapshot is being installed */
    uint64_t install_bytes, install_size; /* progress of the pull */
    uint32_t servers_n;
    uint64_t queued_bytes;
    /* Newest accepted stamp minus our own clock; 0 on the leader.  Positive: the leader's clock is ahead. */
    int64_t leader_ahead_us;
};

/* Counters since start and histograms, for metrics.  An event counts in one bucket: the first
 * whose bound its duration does not exceed. */
#define RAFTLOG_BUCKETS 16
/* Upper bounds of the buckets in microseconds; the last is UINT32_MAX. */
extern const uint32_t raftlog_bucket_us[RAFTLOG_BUCKETS];
struct raftlog_histogram {
    uint64_t count, sum_us, bucket[RAFTLOG_BUCKETS];
};
struct raftlog_metrics {
    struct raftlog_histogram disk_commit;   /* group commit: LMDB transaction with sync */
    struct raftlog_histogram quorum_commit; /* propose -> applied, on the leader */
    struct raftlog_histogram read_round;    /* probe rounds */
    uint64_t entries_appended, commands_proposed, commands_applied, bytes_appended, disk_commits;
    uint64_t disk_stalls;
    uint64_t apply_paused_ms;  /* while the application was behind */
    uint64_t entries_recalled; /* read from the disk for followers that were far behind */
    uint64_t elections_started, leader_changes, messages_sent, messages_received, messages_refused,
        bytes_sent, bytes_received;
    uint64_t reads, read_rounds, snapshots_taken, snapshots_installed, snapshot_chunks_sent,
        entries_refused_skew, snapshots_failed, snapshot_bytes_written;
    uint64_t guard[17]; /* times guard Gn acted, by number (1..16), see guard.h */
};

#endif /* RAFTLOG_FORMAT_TYPES_H */
