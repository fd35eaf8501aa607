/* The log on disk: one LMDB environment per node (meta, entries, snapshots), and the threads
 * that write it.
 *
 * LMDB runs with its default durability: every commit is an fsync'ed transaction.  Small commits
 * are synced in a journal first and share one of LMDB's, which nobody waits for.  What is queued
 * while a commit runs forms the next one (group commit).  A failed write or sync is final: `failed`
 * is called and the process must exit, because after EIO a later sync may report success for data
 * that is gone. */
#ifndef RAFTLOG_DISK_H
#define RAFTLOG_DISK_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "raftlog/format/entry.h"
#include "raftlog/format/message.h"
#include "raftlog/format/types.h"

struct disk;

/* Formats of the environment that this program reads; a directory of another number is refused.
 * They differ in what the entries may hold, which follows the cluster's feature level: the
 * number keeps a program away that does not know that level. */
#define DISK_FORMAT_OLDEST     1 /* feature level 1; every new directory */
#define DISK_FORMAT            2 /* feature level 2 */
#define DISK_FORMAT_CHECKPOINT 3 /* a snapshot record may name a checkpoint */

/* The end of every error about lost or damaged data.  A sole member must not be told to remove anything. */
#define DISK_REMEDY                                                                                          \
    "If other members have the data, empty this node's directory and start it with join. Otherwise keep "    \
    "the directory, and run 'assentd restore' on a backup or on one of its snapshots"

struct disk_config {
    const char *dir;    /* data directory; the environment is `dir`/log */
    uint64_t map_bytes; /* size of LMDB's map; it costs address space, not disk; 0: 1 TiB */
    /* How much of LMDB's file is written with zeros when it is created, some of it kept ahead of the
     * log from then on by commits that are waited for: one into blocks that exist is faster than one
     * that grows the file.  0: nothing. */
    uint64_t presize_bytes;
    /* Size of each file of the journal (journal.h); 0: LMDB gets every commit.  And how much the first of
     * them takes, another number for each node; 0: as much as the others. */
    uint64_t journal_bytes, journal_first_bytes;
    /* Faults for tests, 0 = none: the n-th commit after disk_start() fails with this errno; the
     * n-th and later commits take this long. */
    uint32_t fail_commit_at;
    int fail_errno;
    uint32_t slow_commit_us;
};

/* Identity and state of the directory. */
struct disk_state {
    bool pristine;       /* nothing was ever written */
    uint64_t cluster_id; /* 0: not known yet (a joining node) */
    uint64_t node_id, incarnation;
    uint64_t term, vote;
    struct volume_records volume; /* when it was opened; own.directory 0: none were written yet */
    bool has_snapshot;
    /* The newest snapshot.  The disk owns its configuration until disk_close(), or until a
     * newer one is recorded. */
    struct snapshot_manifest snapshot;
    uint64_t first_index, last_index; /* entries present; first > last: none */
    /* The journal ended with an invalid record, which was discarded.  A power loss during a write leaves one
     * that was never acknowledged; corruption of an acknowledged one looks the same. */
    bool journal_torn;
};

/* Open (creating directories), lock against a second process, read the state.  FOREIGN, CORRUPT
 * (damaged, or older than the newest commit this directory has seen: see witness.h), BUSY (in
 * use), NO_SPACE, NOMEM, IO, INVALID (the name is too long); `err` says what to do. */
int disk_open(struct disk **disk, const struct disk_config *config, char *err, size_t err_size);
const struct disk_state *disk_state(const struct disk *disk);

/* Read every entry in order, verify its checksum and contiguity; gives a new reference per
 * entry to `cb`.  CORRUPT names the index and ends with DISK_REMEDY; then the
 * handle can only be closed.  Nothing is truncated.  A non-zero return of `cb` ends the load
 * and is returned; NULL only verifies. */
int disk_load(struct disk *disk, int (*cb)(void *data, struct entry *entry), void *data, char *err,
              size_t err_size);

/* Write the identity and, for an initial voter, entry 1 with the configuration, in one commit
 * (term 1, vote 0).  Idempotent: the same identity again is accepted, another one is FOREIGN.
 * `configuration` NULL: a joining node. */
int disk_bootstrap(struct disk *disk, uint64_t cluster_id, uint64_t node_id, uint64_t incarnation,
                   const struct assent_bytes *configuration, char *err, size_t err_size);

/* Give the directory a new identity in `state`, and forget those of the peers; durable on return.  Before
 * disk_start(). */
int disk_reset_volume(struct disk *disk, enum raftlog_volume state, char *err, size_t err_size);
/* Queue a record, as core_io.save_volume and save_mark describe. */
void disk_save_volume(struct disk *disk, const struct volume_identity *volume);
void disk_save_mark(struct disk *disk, uint32_t slot, const struct volume_mark *mark);

/* A joining node learnt its cluster; durable on return. */
int disk_adopt(struct disk *disk, uint64_t cluster_id, uint64_t incarnation);

/* The log holds, or is about to, what only `format` and later ones have; durable before whatever is
 * queued later.  The number never falls. */
void disk_set_format(struct disk *disk, uint64_t format);

/* Recover a stopped node, as raftlog_recover() describes. */
int disk_recover(struct disk *disk, uint64_t node_id, struct assent_bytes configuration, char *err,
                 size_t err_size);

/* Make a pristine directory that of a member of a restored cluster: identity, term and manifest
 * (copied) in one commit.  Its file is in place already. */
int disk_restore(struct disk *disk, uint64_t cluster_id, uint64_t node_id, uint64_t incarnation,
                 const struct snapshot_manifest *manifest, char *err, size_t err_size);

/* Read entries again: from index `first` on as many as there are in a row, up to `max`, and no more
 * once they have `bytes_max`.  Gives a reference to each.  `*n` is 0 if the first one is compacted or
 * only in the journal yet.  CORRUPT, NOMEM, IO.  Any thread, until disk_close(). */
int disk_read(struct disk *disk, uint64_t first, struct entry **entries, uint32_t max, uint64_t bytes_max,
              uint32_t *n);

/* ---- the writer thread ---- */

/* Each may be NULL.  Commits that end before the loop turns are told together: entries up to
 * the newest, once. */
struct disk_callbacks {
    void *data;
    /* Loop thread.  This term and vote of disk_queue_vote() are durable. */
    void (*voted)(void *data, uint64_t term, uint64_t vote);
    /* Loop thread.  All appends up to and including this one are durable, and it is the last
     * entry on disk: what a later append or install of the same turn replaced is
     * not reported. */
    void (*appended)(void *data, uint64_t index, uint64_t term);
    /* Loop thread.  The manifest is recorded and the entries are gone. */
    void (*installed)(void *data);
    /* Loop thread.  A snapshot of our own is recorded. */
    void (*recorded)(void *data);
    /* Loop thread, once.  A commit failed; nothing more will be written or acknowledged.
     * `error` is an errno (ENOSPC also for a full map), `what` a sentence, borrowed. */
    void (*failed)(void *data, int error, const char *what);
    /* Loop thread: one commit took this long (for the histogram). */
    void (*commit_us)(void *data, uint64_t us, uint32_t entries, uint64_t bytes);
};

/* Start the writer.  What was queued before is written first.  NOMEM. */
int disk_start(struct disk *disk, uv_loop_t *loop, const struct disk_callbacks *callbacks);

/* Durable on return (blocks the caller until it and what was queued before it are committed, so
 * only at the start).  Non-zero: the write failed.  Terms never fall. */
int disk_persist_vote(struct disk *disk, uint64_t term, uint64_t vote);
/* These queue an operation and never block.  Operations are carried out in order; after a
 * failure they are dropped.  The directory must have an identity (disk_bootstrap()).  Appends
 * start at most one after the last entry; compaction stays at or below the newest recorded
 * snapshot.  struct core_io says what each means.  disk_record() records a snapshot of our own:
 * its manifest only. */
void disk_queue_vote(struct disk *disk, uint64_t term, uint64_t vote);
void disk_append(struct disk *disk, uint64_t first, struct entry *const *entries, uint32_t n);
void disk_install(struct disk *disk, const struct snapshot_manifest *manifest);
void disk_record(struct disk *disk, const struct snapshot_manifest *manifest);
void disk_compact(struct disk *disk, uint64_t index);
/* Bytes queued and not yet durable. */
uint64_t disk_queued_bytes(const struct disk *disk);
/* A number that identifies the commit in progress; 0: the writer is idle. */
uint64_t disk_current_commit(const struct disk *disk);
/* Bytes of pages that hold entries, and bytes free on the file system. */
uint64_t disk_used_bytes(const struct disk *disk);
uint64_t disk_free_bytes(const struct disk *disk);
/* The size of the map: less than configured if the process lacks the address space. */
uint64_t disk_map_bytes(const struct disk *disk);

/* Finish queued work (callbacks may still fire), end the thread, close the environment, release
 * the lock.  After disk_start(), `closed` fires on the loop when that is done.  Without
 * disk_start() the function closes at once, drops what is queued, and calls `closed` (may be
 * NULL) before it returns. */
void disk_close(struct disk *disk, void (*closed)(void *data), void *data);

#endif /* RAFTLOG_DISK_H */
