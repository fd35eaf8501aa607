/* What the files of the consensus driver share: struct core, and the functions they call in
 * each other.
 *
 *   core.c          life cycle, time, disk and proposals in, status
 *   core_receive.c  messages in
 *   core_update.c   one raft_step() and everything its update asks for, in order
 *   core_apply.c    committed entries to the application
 *   recall.c        entries whose payload is on the disk only
 *   inflight.c      entries that need not be sent again
 *   disk_wait.c     votes on their way to the disk; a leader whose disk hangs
 *   failover.c      an election as soon as the leader's process has ended
 *   membership.c    one change or transfer at a time
 *   read_index.c    linearizable reads
 *   volume.c        nodes whose volume was emptied or restored
 *   discard.c       the votes of a node that has discarded a record of its journal
 *   guard.c         pure filters around raft_step() */
#ifndef RAFTLOG_CORE_STATE_H
#define RAFTLOG_CORE_STATE_H

#include "raftlog/consensus/core.h"
#include "raftlog/consensus/discard.h"
#include "raftlog/consensus/disk_wait.h"
#include "raftlog/consensus/failover.h"
#include "raftlog/consensus/guard.h"
#include "raftlog/consensus/inflight.h"
#include "raftlog/consensus/membership.h"
#include "raftlog/consensus/memlog.h"
#include "raftlog/consensus/read_index.h"
#include "raftlog/consensus/recall.h"
#include "raftlog/consensus/volume.h"

/* The library's flags are unparenthesised shifts. */
enum core_update_flag {
    UPDATE_TERM = (RAFT_UPDATE_CURRENT_TERM),
    UPDATE_VOTE = (RAFT_UPDATE_VOTED_FOR),
    UPDATE_ENTRIES = (RAFT_UPDATE_ENTRIES),
    UPDATE_SNAPSHOT = (RAFT_UPDATE_SNAPSHOT),
    UPDATE_MESSAGES = (RAFT_UPDATE_MESSAGES),
};

/* Our own bit among the features of an AppendEntries result: announce each commit to me at once.  The library
 * and earlier releases ignore it. */
#define FEATURE_AWAITS_COMMITS 0x8000

/* What we know of another server beyond what the library keeps. */
struct core_peer {
    uint64_t id;
    uint64_t sent_ms;     /* newest AppendEntries or InstallSnapshot the library made */
    uint64_t left_ms;     /* newest AppendEntries that left */
    uint64_t heard_ms;    /* newest message from it */
    uint64_t acked_round; /* newest probe round it answered in `acked_term` */
    uint64_t acked_term;
    uint64_t offered_index, offered_ms; /* newest InstallSnapshot that left */
    uint64_t wants;       /* an append to it lacked the payloads from this entry on; 0: none did */
    uint64_t told_commit; /* highest commit index that our messages of this term allow it to apply */
    uint64_t read_index;  /* its reads wait to learn that this is committed; 0: none does */
    bool awaits_commits;  /* as its newest result said */
    struct inflight inflight;
};

/* A snapshot offered to us by a leader: fetched, then injected, then installed. */
struct core_offer {
    bool present, staged;
    uint64_t from, offer_term; /* the leader that offered it, in this term */
    uint64_t since_ms;
    struct snapshot_manifest manifest; /* configuration: our copy */
};

/* The newest configuration at or below the applied index, and what led to it. */
struct core_applied_change {
    uint64_t index;
    struct entry *entry; /* holds the bytes as payload */
    uint64_t promoted;   /* server it made a voter; 0: none; UINT64_MAX: its predecessor is not known */
};

struct core {
    struct core_config config;
    char address[256];
    struct core_io io;
    struct raft raft;
    struct guard guard;
    uint64_t now_ms;
    bool running, stopped;
    int stop_status;

    struct memlog log;
    struct recall recall;
    struct guard_writes writes;
    uint64_t held_first; /* appends held back until `writes` is empty, from this index; 0: none */
    struct entry **scratch;
    uint32_t scratch_n;
    struct raft_entry *entries; /* what the library is given; it reads the payload of changes only */
    uint32_t entries_n;

    /* The step in progress. */
    struct entry *const *source; /* our entries to those the library was given, from index `source_first` */
    uint64_t source_first;
    bool source_taken; /* the log takes the caller's references (submit), else its own (receive) */
    void *batch;       /* ours again when the update has entries, else freed by the library */
    bool input_stale;  /* the message's term is below ours */
    bool submitting;

    uint64_t applied;
    bool lags; /* more is committed than one pass of apply: this node could not serve for a while */
    uint64_t heard_commit; /* newest commit index a leader told, perhaps beyond our log */
    struct core_applied_change change;
    struct core_offer offer;

    /* Leadership. */
    unsigned short state; /* as last seen */
    uint64_t term;        /* as last seen */
    bool barrier_wanted;
    uint64_t barrier_index; /* own-term entry that opens service; 0: none yet */
    uint64_t fired_ms;      /* last leader timeout */
    uint64_t elected_self;  /* term entered with a vote for ourselves as the sole voter (G10) */
    struct core_peer peers[ASSENT_NODES_MAX];
    uint32_t peers_n;

    /* What the application was told last. */
    enum raftlog_role told_role;
    uint64_t told_term, told_leader;
    bool told_ready;
    uint64_t told_committed, told_uncommitted, told_uncommitted_term; /* configuration in force */

    struct disk_wait disk_wait;
    struct failover failover;
    struct membership member;
    struct read_index reads;
    struct volume volume;
    struct discard discard;

    uint64_t elections, leader_changes, snapshots_installed, entries_refused;
};

/* core.c */

/* Begin a public call: time never runs backwards.  False: stopped. */
bool core_enter(struct core *c, uint64_t now_ms);
void core_drop_offer(struct core *c);

/* core_update.c */

/* Step the library and consume its update.  A refusal of the library's is stored in `*refusal`
 * and is no error; with `refusal` NULL any refusal stops the core.  Returns 0 or STOPPED. */
int core_step(struct core *c, struct raft_event *event, int *refusal);
/* Submit entries (one reference each is taken on success).  `*refusal` as core_step(). */
int core_submit_entries(struct core *c, struct entry *const *entries, uint32_t n, int *refusal);
/* Append a barrier to a leader's log.  Returns its index; 0: it was refused. */
uint64_t core_append_barrier(struct core *c);
/* After an event: barrier, apply, configuration events, membership, reads, notifications. */
int core_settle(struct core *c);
/* The core cannot go on. */
int core_stop(struct core *c, int status, const char *event, const char *details);
void core_event(struct core *c, int level, const char *event, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
struct core_peer *core_peer(struct core *c, uint64_t id);
/* Whether it has sent a message within an election timeout.  False for NULL. */
bool core_hears_peer(const struct core *c, const struct core_peer *peer);
bool core_is_leader(const struct core *c);
/* Leader with a committed and applied entry of its own term. */
bool core_is_ready(const struct core *c);
uint64_t core_leader(const struct core *c);
/* Is anything committed and durable here that has not been applied? */
bool core_apply_waits(const struct core *c);
/* Is something waiting to be applied, and does the application have room for it now? */
bool core_apply_can(const struct core *c);
/* Apply what waits, in one pass of bounded size. */
void core_apply(struct core *c);
/* Send a message.  One that is addressed to this node itself is dropped. */
void core_send(struct core *c, uint64_t to, const char *address, const struct message *m);
/* Send the entries that a message of the library's names. */
void core_send_append(struct core *c, const struct raft_message *m);
const struct raft_server *core_server(const struct core *c, uint64_t id);
/* Put the appends that were held back into the disk's queue. */
void core_release_held(struct core *c);
/* Note the applied configuration; `known_before`: the one before it is the one noted last. */
int core_note_change(struct core *c, uint64_t index, struct entry *e, bool known_before);
/* Decode bytes that have been validated; the library allocates. */
int core_decode_configuration(const void *base, size_t size, struct raft_configuration *out);
/* Grow the scratch arrays. */
int core_reserve(struct core *c, uint32_t n);

#endif /* RAFTLOG_CORE_STATE_H */
