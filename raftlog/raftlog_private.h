/* What the files of the glue share: struct raftlog, and how its parts call each other.
 *
 *   raftlog.c           begin, stop and close, status
 *   raftlog_turn.c      effects out to the application, once per turn of the loop; the
 *                       core's timer
 *   raftlog_io.c        disk and peers into the core, the core to disk and peers
 *   raftlog_open.c      configuration, identity, bootstrap, start, recovery
 *   raftlog_propose.c   commands into entries, committed entries into the application
 *   raftlog_read.c      linearizable reads
 *   raftlog_snapshot.c  take, install, clean up
 *   raftlog_transfer.c  serve and pull snapshots
 *   raftlog_stall.c     notice a disk that completes no write
 *   raftlog_room.c      room on disk and in memory; a leader without any hands over
 *   raftlog_space.c     the reserve of disk space, and which entries fit beside it
 *
 * One rule keeps this simple: the application is never called from inside the core.  What the
 * core wants done (apply, role, reads, membership) is queued as an *effect* and drained once
 * per turn of the loop, in order; so a callback may call any function of raftlog.h. */
#ifndef RAFTLOG_PRIVATE_H
#define RAFTLOG_PRIVATE_H

#include "raftlog/batching.h"
#include "raftlog/consensus/core.h"
#include "raftlog/raftlog.h"
#include "raftlog/snapshot_health.h"
#include "raftlog/snapshot_schedule.h"
#include "raftlog/stamp.h"
#include "raftlog/storage/disk.h"
#include "raftlog/storage/snapshot.h"
#include "raftlog/transport/transport.h"

#define HOUSEKEEPING_MS 100

/* ---- effects ---- */

enum effect_kind { EFFECT_APPLY, EFFECT_ROLE, EFFECT_READ, EFFECT_MEMBER };

struct effect {
    enum effect_kind kind;
    int status;
    union {
        uint32_t entries_n; /* APPLY: the next n of effects.entries */
        struct {
            enum raftlog_role role;
            bool ready;
            uint64_t term, leader;
        } role;
        struct {
            uint64_t group, index, term;
            bool local;
        } read;
        struct {
            uint64_t id;
            char *detail; /* ours */
        } member;
    };
};

/* Two queues in arrays that start over whenever they run empty; no allocation in the
 * steady state. */
struct effects {
    struct effect *items;
    uint32_t head, n, capacity;
    struct entry **entries;
    uint32_t entries_head, entries_n, entries_capacity;
    uint64_t entries_bytes; /* of those that wait */
};

/* ---- proposals ---- */

struct proposal_list {
    struct raftlog_propose *head, **tail;
};

/* An entry of ours on its way through the quorum. */
struct flight {
    uint64_t index, term;
    uint64_t staged_us; /* when its first command came */
    uint32_t bytes;
};

struct peer_space {
    uint64_t id;
    uint16_t capacity; /* as it reported last */
};

struct space {
    uint64_t refused_bytes;   /* what a refused command needs, while the spare space is less */
    uint64_t needed_bytes;    /* what the log and the application can write without a further entry */
    uint64_t reserve_bytes;   /* with less free space, the disk counts as full */
    uint64_t unsettled_bytes; /* of entries whose effects the last measurement may have missed */
    uint64_t accepted_bytes;  /* of entries since then */
    uint64_t majority_bytes;  /* spare space that a majority of the voters has */
    struct peer_space peers[ASSENT_NODES_MAX]; /* in the order of `servers` */
};

struct proposals {
    struct proposal_list staged; /* wait for the end of the turn, or for a free place in the pipeline */
    uint8_t *bytes;              /* their commands, end to end */
    size_t bytes_used, bytes_capacity;
    uint32_t *sizes;
    uint32_t n, capacity;
    uint64_t staged_us;
    struct batching batching;
    struct assent_bytes *batch; /* scratch, ASSENT_ENTRY_COMMANDS_MAX */

    struct proposal_list pending; /* in the log, by index and slot */
    struct flight *flights;       /* ring, capacity a power of two */
    uint32_t flights_head, flights_n, flights_capacity;
    uint64_t flight_bytes;
    uint64_t lost_deadline_ms; /* leadership was lost: pending ones wait no longer than this; 0: not lost */

    struct raftlog_command *commands; /* of the entries up to `commands_index`, for apply */
    uint32_t commands_n, commands_applied, commands_capacity;
    uint64_t commands_index;
    struct proposal_list committed; /* those who wait for one of the rest, in the same order */
};

/* ---- reads ---- */

/* All reads of one turn: one round of the core. */
struct read_group {
    struct read_group *next, **link;
    struct raftlog_read *head, **tail;
    uint64_t started_us, deadline_ms;
};

/* ---- snapshots ---- */

/* Whose patience ended still waits: a dump of an hour, asked for every ten seconds. */
#define TAKES_MAX  360
#define SERVES_MAX 8

struct own_manifest {
    bool present;
    struct snapshot_manifest m;
    uint8_t *configuration; /* ours; m.configuration points here */
};

struct snapshots {
    struct snapshot_dir dir;
    struct own_manifest newest;       /* durable and recorded */
    struct raftlog_snapshot previous; /* the one before, if it is an image: its file is kept too */
    uint64_t log_bytes, log_entries;  /* applied since */
    uint64_t state_bytes;             /* as the application said last */
    bool checkpoints;                 /* the application preferred them when it said that */
    uint64_t state_bytes_peak;        /* since the newest */
    uint64_t offered_ms;              /* when a peer last needed a snapshot; 0: never */
    uint64_t offered_index;           /* of the snapshot that was the newest then */
    /* taking one */
    struct dump *dump;
    struct own_manifest recording;         /* dumped, on its way into the disk's queue */
    struct raftlog_take *takes[TAKES_MAX]; /* who waits, for the dump under way or the next one */
    uint32_t takes_n;
    uint64_t failed_ms; /* last failed try; the next automatic one waits */
    uint32_t failures;  /* since the last one that succeeded */
    uint64_t failed;    /* since the start */
    /* pulling one */
    struct snapshot_pull *pull;
    uint64_t pull_from, pull_asked_ms, pull_offset;
    uint64_t next_pull_ms; /* no pull begins earlier */
    bool pull_asked, pull_finishing, pull_abandoned;
    /* installing one */
    struct own_manifest installing;
    bool install_recorded; /* the log is replaced; the application is not yet */
    bool restoring;
    /* serving */
    uint32_t serves_n;
    uint64_t pinned_index, pinned_until_ms;
    struct snapshot_health health;
    uint64_t unrepaired_index; /* of a damaged snapshot that could not be written again; 0: none */
    bool inspected, verifying;
    bool cleaning, clean_again; /* files are being removed; and must be looked at again after that */
    bool hurry;                 /* the log closes: the threads that read it end soon; atomic */
    uint64_t taken, installed, chunks_sent, bytes_written;
};

/* ---- room ---- */

/* A leader without room asks others to lead. */
struct handover {
    struct raftlog_member request;
    bool pending;
    uint64_t asked; /* the last voter; 0: none yet */
    uint64_t next_ms;
};

/* The commit that the disk is working on. */
struct stall {
    uint64_t commit; /* see disk_current_commit() */
    uint64_t waited_ms, checked_ms;
    bool stalled;
};

/* ---- the whole ---- */

struct raftlog {
    uv_loop_t *loop;
    struct raftlog_config config; /* strings are ours */
    struct raftlog_app app;
    char *dir, *cluster_name, *listen, *address;
    uint8_t *advert;
    uint32_t level; /* see raftlog_set_level() */
    uint64_t cluster_id, incarnation;
    struct core *core;
    struct disk *disk;
    struct transport *transport;
    uv_timer_t timer; /* the core's deadline */
    uv_timer_t housekeeping;
    uv_timer_t closer; /* makes raftlog_close() asynchronous */
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle; /* keeps the loop turning while effects wait */
    uint64_t timer_ms;
    uint32_t handles; /* of the above, open */
    uint32_t jobs;    /* on the thread pool */
    bool turning, opened;
    bool apply_paused; /* the application is behind */
    uint64_t next_apply_ms; /* until then a follower may defer it */
    uint64_t next_pause_event_ms, pause_counted_ms /* 0: the last attempt to apply did not pause */;
    bool stopped; /* the core or the disk failed, or we are closing */
    bool broken_told;
    char *broken; /* why, until the application was told */
    bool closing, transport_open, disk_started, disk_open;
    bool recalling; /* a thread reads the disk */
    void (*closed)(void *data);
    void *closed_data;

    struct effects effects;
    struct proposals proposals;
    struct read_group *groups, *open_group;
    struct raftlog_member *member; /* the change under way */
    struct snapshots snapshots;

    /* As the application was told last. */
    enum raftlog_role role;
    uint64_t term, leader;
    bool ready;
    uint64_t applied_index;
    uint64_t servers[ASSENT_NODES_MAX];
    uint32_t servers_n;
    /* How far behind the leader's commit index we are, in time. */
    bool removed; /* a leader said so */
    bool current;
    /* The leader's commit index at the time `mark_ms`.  Until it is applied here we are that
     * far behind.  0: nothing waits. */
    uint64_t mark_index, mark_ms;
    bool no_space, memory_full; /* raftlog_room.c */
    uint64_t free_bytes;        /* on the disk */
    struct space space;
    struct handover handover;
    struct stall stall;
    struct stamp stamp;
    bool stamp_own;        /* it began at our wall clock, and no entry of the cluster is applied yet */
    int64_t wall_lead_us;  /* see raftlog_set_wall_lead() */
    int64_t wall_apart_us; /* wall clock minus monotonic clock, when it was last looked at */
    bool stepped;          /* the wall clock was set since the look before */
    uint64_t skew_event_ms;
    int64_t leader_ahead_us;
    struct raftlog_metrics metrics;
};

/* raftlog.c */
uint64_t log_now_ms(void);
uint64_t log_now_us(void);
int64_t log_wall_us(void);
/* Time to stamp entries with.  The first leader of a cluster begins it at its wall clock. */
int64_t log_stamp_us(struct raftlog *log);
void log_event(struct raftlog *log, int level, const char *event, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The log cannot go on; the application is told at the end of the turn. */
void log_break(struct raftlog *log, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Look at what a core function returned that may only succeed. */
void log_check(struct raftlog *log, int rv);
void log_histogram(struct raftlog_histogram *h, uint64_t us);
void log_job_done(struct raftlog *log);
/* Everybody who waits gets `status`; proposals that are in the log get `pending_status`. */
void log_fail_all(struct raftlog *log, int status, int pending_status);
/* The format of the directory follows the feature level. */
void log_disk_format(struct raftlog *log);
void log_stop_transport(struct raftlog *log);
/* Close the disk, unless it is closed, or read: then it is called again. */
void log_close_disk(struct raftlog *log);
/* Start handles and timers. */
void log_begin(struct raftlog *log);
void log_free(struct raftlog *log);

/* raftlog_turn.c */
void log_turn(struct raftlog *log);
bool effects_empty(const struct raftlog *log);
/* May the core hand out more committed entries? */
bool effects_room(const struct raftlog *log);
struct effect *effect_add(struct raftlog *log, enum effect_kind kind);
/* Queue committed entries; takes references. */
void effects_add_entries(struct raftlog *log, struct entry *const *entries, uint32_t n);
void effects_close(struct raftlog *log);

/* raftlog_io.c */
bool log_has_waiters(const struct raftlog *log);
struct core_io log_core_io(struct raftlog *log);
void log_disk_callbacks(struct raftlog *log, struct disk_callbacks *out);
/* The cluster id is known: tell the application. */
void log_cluster_known(struct raftlog *log);
void log_transport_callbacks(struct raftlog *log, struct transport_callbacks *out);

/* raftlog_recall.c */
/* As core_io.recall. */
bool log_recall(struct raftlog *log, uint64_t first);
/* As core_io.apply: queue the entries, reading those that a start left on the disk. */
void log_queue_committed(struct raftlog *log, struct entry *const *entries, uint32_t n);

/* raftlog_space.c */
void space_measure(struct raftlog *log);
/* May a leader propose, or a follower store, so many bytes?  If so, they are counted.  A command is refused
 * with BUSY or NO_SPACE. */
int space_admit_command(struct raftlog *log, uint64_t size);
bool space_admit_entry(struct raftlog *log, uint64_t size);
/* Does a leader's image fit, of which `fetched` bytes are here already? */
bool space_admit_image(const struct raftlog *log, uint64_t size, uint64_t fetched);
uint16_t space_encode_capacity(const struct raftlog *log);
void space_note_capacity(struct raftlog *log, uint64_t id, uint16_t capacity);

/* raftlog_room.c */
/* May more be proposed?  OK, BUSY or NO_SPACE. */
int log_room(const struct raftlog *log);
uint64_t log_memory_limit(const struct raftlog *log);
/* Up to what size may the log grow while a follower installs an image? */
uint64_t room_limit_kept_log(const struct raftlog *log);
void room_housekeeping(struct raftlog *log, uint64_t now_ms);
/* A leader asks this node to lead, and it has no room or a stalled disk: ignore the message. */
bool room_declines(struct raftlog *log, const struct message *m);

/* raftlog_stall.c */
void stall_housekeeping(struct raftlog *log, uint64_t now_ms);
/* The stall has lasted too long for a disk that is merely busy. */
bool stall_is_hang(const struct raftlog *log);

/* raftlog_propose.c */
int proposals_init(struct proposals *p);
void proposals_close(struct proposals *p);
/* The loop is about to look at its sockets: call it once in each turn. */
void proposals_look(struct raftlog *log);
/* Staged commands into the core, unless the pipeline is full and waiting makes
 * better batches. */
void proposals_flush(struct raftlog *log);
/* Fail what is staged and pending. */
void proposals_fail(struct raftlog *log, int staged_status, int pending_status);
/* Leadership changed. */
void proposals_role(struct raftlog *log, bool lost);
void proposals_housekeeping(struct raftlog *log, uint64_t now_ms);
/* Everything up to `index` was replaced by a snapshot. */
void proposals_installed(struct raftlog *log, uint64_t index);
/* Apply the next `n` queued entries, or some of them; returns how many. */
uint32_t apply_some(struct raftlog *log, struct entry *const *entries, uint32_t n);
bool apply_admits(struct raftlog *log, const struct entry *e);

/* raftlog_read.c */
void reads_flush(struct raftlog *log);
void reads_done(struct raftlog *log, const struct effect *e);
void reads_fail(struct raftlog *log, int status);
void reads_housekeeping(struct raftlog *log, uint64_t now_ms);

/* raftlog_snapshot.c */
bool own_manifest_set(struct own_manifest *own, const struct snapshot_manifest *m);
void own_manifest_clear(struct own_manifest *own);
static inline bool snapshot_is_checkpoint(const struct own_manifest *own)
{
    return own->present && own->m.size == 0;
}
void snapshots_applied(struct raftlog *log, const struct entry *e);
/* Ask the application for the size of its state. */
void snapshots_measure_state(struct raftlog *log);
struct snapshot_schedule snapshots_schedule(const struct raftlog *log);
/* Once per turn: start what waits for the effects to be drained. */
void snapshots_turn(struct raftlog *log);
void snapshots_housekeeping(struct raftlog *log, uint64_t now_ms);
void snapshots_recorded(struct raftlog *log);
void snapshots_install(struct raftlog *log, const struct snapshot_manifest *m);
void snapshots_log_replaced(struct raftlog *log);
void snapshots_fail(struct raftlog *log, int status);
void snapshots_close(struct raftlog *log);
/* What the operator should do after a restore has failed with `status`. */
const char *snapshots_choose_remedy(int status);
void snapshot_describe(const struct raftlog *log, const struct snapshot_manifest *m,
                       struct raftlog_snapshot *out);

/* raftlog_transfer.c */
/* The file of the newest snapshot is corrupt or missing, so another snapshot is due. */
bool snapshots_need_replacement(const struct raftlog *log);
/* Have the newest snapshot replaced if its file is gone. */
void snapshots_check_presence(struct raftlog *log);
void snapshots_stage(struct raftlog *log, uint64_t from, const struct snapshot_manifest *m);
void snapshots_serve(struct raftlog *log, const struct message *m);
void snapshots_chunk(struct raftlog *log, const struct message *m);
void snapshots_retry_pull(struct raftlog *log, uint64_t now_ms);

#endif /* RAFTLOG_PRIVATE_H */
