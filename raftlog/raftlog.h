/* One agreed order of opaque commands, kept on disk and handed back in that order.
 *
 * It is Raft (libraft's core) over LMDB.  A *command* is what the application proposes.
 * Commands that arrive in one turn of the loop travel in one log *entry* (index, term), stamped
 * with the leader's time; inside it each has a *slot*.  raftlog never reads a command.
 *
 * Every function here is called on the thread of the loop, and every callback fires on it,
 * unless its comment says otherwise.  If an asynchronous call returns non-zero its callback
 * never fires; if it returns 0 the callback fires exactly once, later, also when the log
 * is closed. */
#ifndef ASSENT_RAFTLOG_H
#define ASSENT_RAFTLOG_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "assent/error.h"
#include "assent/limits.h"
#include "assent/types.h"
#include "raftlog/format/types.h"

struct raftlog;

/* ---- what the application is ---- */

/* One committed command on its way into the application. */
struct raftlog_command {
    uint64_t index; /* of its entry */
    uint64_t term;  /* of its entry */
    uint32_t slot;  /* its place in the entry, from 0 */
    /* The leader's stamp of the entry: the elapsed time, see raftlog_time_us().  It may run
     * backwards a little between leaders, so the application takes max(stamp, last). */
    int64_t time_us;
    /* What the leader's clock showed, microseconds since 1970; 0: the entry does not say. */
    int64_t wall_us;
    struct assent_bytes command; /* borrowed until `apply` returns */
    bool awaited;                /* somebody on this node waits for the result */
    struct assent_bytes result;  /* filled by `apply` when awaited; borrowed until the next call of `apply` */
};

/* What a snapshot file holds and how to check it. */
struct raftlog_snapshot {
    uint64_t index;  /* last entry the image includes */
    uint64_t term;   /* of that entry */
    uint64_t size;   /* bytes of the file; 0: it is a checkpoint, and `path` is a directory */
    uint64_t digest; /* the application's own digest of the image */
    uint32_t crc;    /* CRC32C of the whole file; filled by raftlog */
    char path[1024]; /* the file */
};

/* The only interface between the log and its application.  A callback that finds the replica
 * broken does not return. */
struct raftlog_app {
    void *data;
    /* Apply `n` commands in log order (n may be 0: barriers and membership changes); afterwards
     * everything up to `index` is applied.  Effects and `index` become visible together.  To keep the
     * loop responsive it may stop after any command, also within an entry.  Returns how many it has
     * applied.  The next call brings the rest, and no snapshot is taken or restored in between. */
    uint32_t (*apply)(void *data, struct raftlog_command *commands, uint32_t n, uint64_t index);
    /* Pin the state as it is now (after `index`) for a dump; gives a handle for `dump`.
     * Loop thread. */
    void *(*pin)(void *data, uint64_t index);
    /* Write the pinned state to `path` (a new file, fsynced before return), fill `size` and
     * `digest`, release the pin.  WORKER THREAD.  Non-zero: the dump failed, the file is
     * removed, the log is kept and a later try is made.  `path` NULL: release the pin
     * without dumping. */
    int (*dump)(void *data, void *pin, const char *path, struct raftlog_snapshot *out);
    /* Replace the whole state by the image (checked against its digest).  WORKER THREAD; the
     * loop thread makes no other call to the application that touches the state until it is
     * done.  Non-zero: the replica is broken. */
    int (*restore)(void *data, const struct raftlog_snapshot *snapshot);
    /* Role, term or leader changed.  `leader` is 0 when unknown.  `ready` on a leader: an entry
     * of its own term is committed and applied, so reads and proposals may go on.  Called again
     * when `ready` turns true, and when this node is no member any more. */
    void (*role)(void *data, enum raftlog_role role, uint64_t term, uint64_t leader, bool ready);
    /* A message another node's application sent with raftlog_post(); borrowed until return. */
    void (*post)(void *data, uint64_t from, struct assent_bytes message);
    /* One structured event for the log of the node: a fixed event name and `key=value ...`
     * text.  Level: 0 debug, 1 info, 2 warning, 3 error. */
    void (*event)(void *data, int level, const char *event, const char *details);
    /* The log cannot go on (disk failure, corruption, broken invariant).  `reason` says what to
     * do.  raftlog is stopped when this is called: proposals fail, peers are disconnected.  The
     * process should exit. */
    void (*broken)(void *data, const char *reason);
    /* The cluster this node belongs to is known: called before the first `apply` or `restore`,
     * in raftlog_open() or, on a node that joins, when the first peer spoke to it.  The number
     * is never 0, is the same on every node of a cluster and never changes.  May be NULL. */
    void (*cluster)(void *data, uint64_t cluster_id);
    /* A `restore` of a running log succeeded; the next entries follow `index`.  Loop thread;
     * may be NULL. */
    void (*restored)(void *data, uint64_t index);
    /* The size of the state, to which the cost of a dump is proportional.  Loop thread, never during
     * a `restore`; may be NULL. */
    uint64_t (*state_bytes)(void *data);
    /* True: call `apply` later.  Loop thread, never during a `restore`; may be NULL. */
    bool (*is_behind)(void *data);
    /* Does somebody on this node wait for what will be applied?  The leader then announces each commit to it at
     * once, instead of with the next entry or heartbeat.  Loop thread; may be NULL. */
    bool (*has_waiters)(void *data);
    /* Returns the disk space that must stay free: `log_bytes`, and what the application can still write
     * without a further entry.  Loop thread, ten times a second, never during a `restore`; may be NULL. */
    uint64_t (*reserve_space)(void *data, uint64_t log_bytes);
    /* A *checkpoint* is a snapshot that is cheap to take but serves only this node, through `restore`.  Peers
     * and raftlog_take_snapshot() get an image.  These three may be NULL.  `hold` takes the place of `pin`,
     * and `write_checkpoint` that of `dump`: it creates the directory `path`, durably. */
    bool (*prefers_checkpoint)(void *data);
    void (*hold)(void *data);
    int (*write_checkpoint)(void *data, const char *path);
};

/* ---- configuration ---- */

struct tls_identity;

struct raftlog_config {
    uint64_t id;              /* this node's; never given to two nodes at once */
    const char *dir;          /* data directory; raftlog uses `log/` and `snapshots/` in it and a lock file */
    const char *listen;       /* host:port to listen on for peers; "host:0" picks a port */
    const char *advertise;    /* where peers reach us; NULL: our address in `servers`, else `listen` */
    const char *cluster_name; /* part of the cluster id: clusters of different names refuse each other */
    const struct raftlog_server *servers; /* initial members, for bootstrap; the same list on every node */
    uint32_t servers_n;
    bool join;             /* do not bootstrap: wait until a leader adds this node */
    uint32_t heartbeat_ms; /* 20..1000, default 30 */
    /* Base election timeout, at least 10 * heartbeat_ms; each election draws one between that
     * and twice that.  Default 300. */
    uint32_t election_ms;
    uint32_t inflight_entries; /* unacknowledged entries per follower; default 512 */
    /* Take a snapshot when the log has grown by so many bytes or entries.  Default 0: in proportion to
     * the state, see snapshot_schedule.h. */
    uint64_t snapshot_log_bytes, snapshot_log_entries;
    /* Entries kept for slow followers when a snapshot is taken, but no more than a quarter of
     * snapshot_log_bytes, or 64 MiB without it.  Default 20000. */
    uint32_t snapshot_trailing;
    uint64_t snapshot_chunk_bytes; /* bytes per pulled chunk; default 1 MiB */
    uint64_t disk_map_bytes;       /* LMDB map size of the log; default 1 TiB (address space, not disk) */
    /* How much of the log's file is written when it is created, so that commits need not grow
     * it.  Default 64 MiB. */
    uint64_t disk_presize_bytes;
    int64_t max_skew_us;      /* warn when the leader's clock is this far ahead of ours; default 500000 */
    uint64_t resident_bytes;  /* newest entries in memory; older ones are on the disk only; default 32 MiB */
    uint64_t queue_bytes_max; /* proposals waiting or uncommitted; beyond it BUSY; default 64 MiB */
    uint64_t applied;         /* what the application holds already (0: nothing) */
    uint64_t min_free_bytes;  /* lower bound of the reserve, see raftlog_space.c; default 64 MiB */
    /* TLS with the other nodes; NULL: none.  Unless `tls_only`, plain text is accepted too,
     * and spoken to a node that does not answer to TLS. */
    struct tls_identity *tls;
    bool tls_only;
    /* Hosts that identify a node's certificate besides those of the members; borrowed until closed. */
    char *const *tls_names;
    uint32_t tls_names_n;
    struct assent_bytes advert; /* what peers are told about this node (<= 1 KiB), see raftlog_peer() */
    /* Feature levels this program can work at, and the one its state holds now; default 1.  See
     * raftlog_set_level(). */
    uint32_t level_oldest, level_newest, level;
    uint32_t peer_level_min; /* peers that lack this level are refused, whichever level holds; default 0 */
    uint64_t seed; /* of the randomised timeouts; 0: from the kernel */
    /* A fault for tests, 0: none: the n-th commit of the log fails with this errno. */
    uint32_t fail_commit_at;
    int fail_errno;
};

/* Defaults for every field that has one. */
void raftlog_config_init(struct raftlog_config *config);

/* Open the data directory (verify every entry's checksum, refuse a directory of another node or
 * cluster, or one in use by another process), bootstrap it if it is pristine and `join` is not
 * set, restore the newest snapshot into `app` when `config->applied` is older than it, start
 * threads, listen.  Copies `config` and `app`.  On failure returns an assent_error and writes a
 * sentence that says what to do into `err`. */
int raftlog_open(struct raftlog **log, uv_loop_t *loop, const struct raftlog_config *config,
                 const struct raftlog_app *app, char *err, size_t err_size);

/* Stop: pending callbacks fire with ASSENT_SHUTDOWN or ASSENT_UNKNOWN_OUTCOME, queued disk work
 * is finished, threads end; then `closed` fires once and the handle is gone. */
void raftlog_close(struct raftlog *log, void (*closed)(void *data), void *data);

/* ---- proposals ---- */

struct raftlog_propose;
/* `status` tells the result:
 *   0                The command is committed and applied.  `result` is what apply left
 *                    (borrowed until return); index and slot name the command.
 *   UNKNOWN_OUTCOME  Leadership was lost, and the command may still commit: retry with the same
 *                    command id.
 *   NOT_LEADER       The command certainly did not commit. */
typedef void (*raftlog_propose_cb)(struct raftlog_propose *req, int status, struct assent_bytes result);

/* One command on its way into the log.  Embed it; it must outlive `cb`. */
struct raftlog_propose {
    void *data;     /* the caller's; raftlog never reads it */
    uint64_t index; /* set before a successful `cb` */
    uint64_t term;  /* set before a successful `cb` */
    uint32_t slot;  /* set before a successful `cb` */
    /* private */
    raftlog_propose_cb cb;
    struct raftlog_propose *next;
};

/* Propose `command` (copied; 1..ASSENT_COMMAND_BYTES_MAX bytes).  It leaves with the others of
 * this loop turn.  The function may return NOT_LEADER, NO_LEADER (this leader has no committed
 * entry of its term yet, or is handing over: wait and retry), BUSY, NO_SPACE, STOPPED,
 * TOO_LARGE or NOMEM, and then `cb` never fires.  Source: Raft dissertation, 6.3. */
int raftlog_propose(struct raftlog *log, struct raftlog_propose *req, struct assent_bytes command,
                    raftlog_propose_cb cb);

/* ---- time ---- */

/* The *elapsed time*: what an entry proposed now would be stamped with.  It begins at the wall
 * clock of the cluster's first leader and then goes on by monotonic clocks alone, so no wall clock
 * can stop, hasten or set it; while all nodes are down it stands.  0: nothing is applied yet. */
int64_t raftlog_time_us(const struct raftlog *log);

/* The application's state, which it kept or restored from a snapshot, has reached this time: the
 * elapsed time goes on from there. */
void raftlog_time_from(struct raftlog *log, int64_t time_us);

/* For a development node: the wall time of its entries is so far ahead of this machine's clock. */
void raftlog_set_wall_lead(struct raftlog *log, int64_t lead_us);
int64_t raftlog_get_wall_lead_us(const struct raftlog *log);

/* ---- linearizable reads (ReadIndex, Raft dissertation 6.4) ---- */

struct raftlog_read;
/* `status` 0: everything that was committed when raftlog_read() was called is applied here.
 * NO_LEADER, NOT_LEADER, TIMEOUT: retry. */
typedef void (*raftlog_read_cb)(struct raftlog_read *req, int status);

struct raftlog_read {
    void *data;
    uint64_t index; /* the read index, set before `cb` */
    uint64_t term;  /* the term in which leadership was confirmed */
    bool local;     /* confirmed by this node as leader of `term`, after the call */
    /* private */
    raftlog_read_cb cb;
    struct raftlog_read *next;
    uint64_t round, deadline_ms;
};

/* Wait until a read of the local state is linearizable.  On the leader: one probe round shared
 * by all waiting reads; on a follower: the leader is asked for a read index.  Returns NO_LEADER
 * or STOPPED at once. */
int raftlog_read(struct raftlog *log, struct raftlog_read *req, raftlog_read_cb cb);

/* ---- messages between applications ---- */

/* Send `message` (copied, <= ASSENT_FRAME_BYTES_MAX) to the application of node `to`; may be
 * lost.  Returns UNREACHABLE when there is no connection, BUSY when its queue is full. */
int raftlog_post(struct raftlog *log, uint64_t to, struct assent_bytes message);

/* ---- membership (leader only) ---- */

struct raftlog_member;
typedef void (*raftlog_member_cb)(struct raftlog_member *req, int status, const char *detail);
struct raftlog_member {
    void *data;
    /* private */
    raftlog_member_cb cb;
};

/* Change the cluster by one server.
 *   ADD       `id` joins at `address` as a non-voter.
 *   PROMOTE   A non-voter becomes a voter once it has caught up.
 *   DEMOTE    A voter becomes a non-voter.
 *   REMOVE    A server leaves.
 *   TRANSFER  `id` becomes leader; with 0 raftlog chooses one.
 * DEMOTE and REMOVE leave at least two voters, unless the cluster is smaller already, because a
 * sole voter could lead twice in one term.  There is one change at a time (CHANGE_PENDING), and
 * none before an entry of this term is committed and every voter holds the previous change.
 * `cb` fires when the change is committed, or for a transfer when another node leads.  `detail`
 * is a sentence, borrowed until return. */
int raftlog_member(struct raftlog *log, struct raftlog_member *req, enum raftlog_change change, uint64_t id,
                   const char *address, raftlog_member_cb cb);

/* Offline, on the data directory of a stopped node: make it the only voter of its cluster,
 * after the majority was lost for good.  It keeps the committed and uncommitted entries it
 * holds; entries that the lost majority had committed and this node does not hold are gone.
 * The incarnation grows, so that nodes of the old cluster are refused for ever.  Fills `err`
 * with a sentence on failure. */
int raftlog_recover(const char *dir, uint64_t id, const char *address, char *err, size_t err_size);

/* What raftlog_restore() builds a data directory from. */
struct raftlog_restore {
    const char *dir;                      /* made here; nothing may be in it */
    uint64_t id;                          /* the node's */
    const char *cluster_name;             /* as the node will be started with */
    const struct raftlog_server *servers; /* members of the new cluster; the same list on every node */
    uint32_t servers_n;
    const char *file; /* the image is in this file, from byte `offset` to the end */
    uint64_t offset;
    struct raftlog_snapshot snapshot; /* of the image; `path` is not read, all else must be known */
    bool isolated;                    /* the new cluster's incarnation has RAFTLOG_ISOLATED */
};
/* A bit of the incarnation, so every node has it on disk, also one that joins or is recovered.  Its meaning is
 * the application's. */
#define RAFTLOG_ISOLATED (UINT64_C(1) << 30)
/* Offline: build the data directory of one member of a NEW cluster whose log begins after the
 * image.  Called with the same image, name and servers for every member it gives the same
 * history.  The cluster id depends on all three, so nodes of the old cluster, and of one
 * restored from another image, are refused.  The image is copied and its checksum verified.  On
 * failure the function returns an assent_error and a sentence in `err`; then remove what is
 * left in `dir`. */
int raftlog_restore(const struct raftlog_restore *restore, char *err, size_t err_size);

/* ---- feature levels: nodes of several versions in one cluster ---- */

/* The level at which the cluster works: every member understands what belongs to it.  The
 * application agrees on it and tells each change; it never falls, except that a leader may take
 * back one that it announced too early.  From then on nodes that do not support it are refused. */
void raftlog_set_level(struct raftlog *log, uint32_t level);
/* Another certificate for connections that begin.  Open ones go on unless their CA was removed. */
void raftlog_set_tls(struct raftlog *log, struct tls_identity *tls);

/* ---- looking ---- */

void raftlog_status(const struct raftlog *log, struct raftlog_status *out);
/* status.removed alone: cheap enough for every request. */
bool raftlog_removed(const struct raftlog *log);

/* One member as this node sees it.  False when `i` >= servers_n. */
struct raftlog_peer {
    uint64_t id;
    char address[128];
    bool voter, self, connected;
    enum raftlog_volume volume; /* as it reported last */
    uint64_t match_index;       /* leader only, else 0 */
    /* What the member said about itself; empty if it never connected.  Borrowed until the
     * loop turns. */
    struct assent_bytes advert;
    /* Feature levels its program supports, as it said when it connected last; 0: it never did. */
    uint32_t level_oldest, level_newest;
};
bool raftlog_member_at(const struct raftlog *log, uint32_t i, struct raftlog_peer *out);
/* Look a member up by its id.  False if there is none. */
bool raftlog_peer(const struct raftlog *log, uint64_t id, struct raftlog_peer *out);

const struct raftlog_metrics *raftlog_metrics(const struct raftlog *log);

/* Take a snapshot; `cb` fires with its description (borrowed until return) or an error.
 * The file stays until two newer snapshots exist.  BUSY: too many wait for one. */
struct raftlog_take;
typedef void (*raftlog_take_cb)(struct raftlog_take *req, int status,
                                const struct raftlog_snapshot *snapshot);
struct raftlog_take {
    void *data;
    /* A snapshot that holds this entry serves, whoever it was taken for: the newest, the one under
     * way, else a new one.  0: it must hold everything applied until now. */
    uint64_t at_least;
    bool began;         /* set before `cb`: of all who waited, one was begun for this request */
    raftlog_take_cb cb; /* private */
};
int raftlog_take_snapshot(struct raftlog *log, struct raftlog_take *req, raftlog_take_cb cb);
/* Describe the snapshot of this node that ends with entry `index`: its newest or the one
 * before.  False: it has no such snapshot (any more). */
bool raftlog_snapshot_find(const struct raftlog *log, uint64_t index, struct raftlog_snapshot *out);

#endif /* ASSENT_RAFTLOG_H */
