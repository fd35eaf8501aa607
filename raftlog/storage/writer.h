/* What disk.c and writer.c share: the handle, and the queue between the loop thread and the
 * writer.  Private. */
#ifndef RAFTLOG_WRITER_H
#define RAFTLOG_WRITER_H

#include <pthread.h>

#include "raftlog/storage/disk.h"
#include "raftlog/storage/journal.h"
#include "raftlog/storage/logdb.h"
#include "raftlog/storage/mover.h"
#include "raftlog/storage/witness.h"

/* One commit takes queued operations until it holds this much; one larger operation goes alone.
 * This bounds how long the next ones wait. */
#define WRITER_COMMIT_BYTES (8 * 1024 * 1024)
/* A commit deletes at most this many entries and bytes of compacted log, or twice what it
 * appends, so that a huge compaction never blocks appends for long and yet always catches up
 * with them. */
#define WRITER_TRIM_ENTRIES 2000
#define WRITER_TRIM_BYTES   (4 * 1024 * 1024)
/* Commits whose figures wait for the loop; beyond it they are added up. */
#define WRITER_STATS_MAX 128
/* Blocks kept written ahead of LMDB's last page once presizing is in use. */
#define WRITER_AHEAD_BYTES (2 * 1024 * 1024)

/* Names of meta records and how many numbers each holds. */
#define RECORD_FORMAT    "format"    /* DISK_FORMAT */
#define RECORD_IDENTITY  "identity"  /* cluster id, node id, incarnation */
#define RECORD_VOTE      "vote"      /* term, vote */
#define RECORD_DISCARDED "discarded" /* term and index of volume_records.discarded */
#define RECORD_JOURNAL   "journal"   /* generation, number of the newest commit */

/* In the format, while a writer keeps commits in a journal that older programs do not know: of two
 * files, or of one as the first programs with a journal left it. */
#define FORMAT_JOURNAL     128u
#define FORMAT_ONE_JOURNAL 64u

enum op_type { OP_APPEND, OP_INSTALL, OP_RECORD, OP_COMPACT, OP_PUT };

/* Who waits for an operation to be durable; lives on the caller's stack. */
struct waiter {
    bool done;
    int rc;
};

struct op {
    struct op *next;
    enum op_type type;
    uint64_t index; /* APPEND: first; COMPACT: last to drop */
    uint64_t bytes; /* what it adds to the queue */
    struct waiter *waiter;
    struct snapshot_manifest *manifest; /* INSTALL, RECORD: one allocation with its configuration */
    const char *record;                 /* PUT: a name that lasts */
    uint64_t fields[5];
    uint32_t n; /* APPEND: entries; PUT: fields */
    struct entry *entries[];
};

struct op_queue {
    struct op *head, **tail;
};

/* What a transaction changed, kept apart until it is durable. */
struct outcome {
    struct extent extent;
    bool appended;
    uint32_t installed, recorded, entries;
    uint64_t bytes;
    const struct snapshot_manifest *newest; /* borrowed from its operation */
};

struct commit_stat {
    uint64_t us, bytes;
    uint32_t entries;
};

/* What the writer tells the loop; filled under the mutex, taken as a whole. */
struct report {
    bool voted; /* term and vote of `extent` */
    bool appended;
    uint64_t index, term;
    uint32_t installed, recorded;
    struct snapshot_manifest *newest; /* gives */
    struct extent extent;
    bool any; /* `extent` is valid */
    struct commit_stat stats[WRITER_STATS_MAX];
    uint32_t stats_n;
    int error; /* 0: none; told once */
    char what[256];
    bool ended;
};

struct disk {
    char dir[1000];
    int lock_fd;
    struct disk_config config; /* `dir` points at ours */
    struct logdb db;
    struct witness witness;
    char mark_names[VOLUME_MARKS_MAX][16]; /* of records; constant once the disk is open */
    /* Only the loop's thread uses these. */
    struct disk_state state;
    struct snapshot_manifest *newest; /* what state.snapshot borrows from */
    struct disk_callbacks callbacks;
    uv_poll_t wake;
    int wake_fd; /* an eventfd, which the writer signals; constant while it runs */
    pthread_t thread;
    uint64_t format; /* of the directory; 0: not made yet */
    bool started, closing;
    void (*closed)(void *data);
    void *closed_data;
    /* Both threads use these, under the mutex. */
    pthread_mutex_t mutex;
    pthread_cond_t work, durable;
    struct op_queue queue;
    struct report reports[2];
    struct report *report; /* the one the writer fills; the other is the loop's */
    bool stop, broken;
    /* Both threads use these atomically. */
    uint64_t queued_bytes, used_bytes;
    uint64_t current_commit; /* see disk_current_commit() */
    /* Only the writer's thread uses these. */
    struct extent extent;
    uint32_t commits;
    uint64_t turns;
    struct journal journal;
    bool journaling;       /* the format says so; from the first commit until a clean end */
    bool ending;           /* the next commit is the last */
    uint64_t number;       /* of the newest commit, while journaling */
    uint64_t plain_format; /* without FORMAT_JOURNAL */
    uint64_t written_format;
    struct op_queue behind; /* what is in the current file of the journal, and not in LMDB */
    uint64_t behind_bytes;
    struct extent lmdb; /* what LMDB has, while journaling and without what the mover is at */
    struct mover mover;
};

/* A copy of a manifest in one allocation; free() ends it.  NULL: out of memory. */
struct snapshot_manifest *manifest_copy(const struct snapshot_manifest *manifest);
/* What the witness should say of the log as it is. */
struct witness_note writer_note(struct disk *disk);
/* One operation, in a transaction of LMDB; `out` follows.  Returns an error code of LMDB's. */
int transact_op(struct disk *disk, struct MDB_txn *txn, const struct op *op, struct outcome *out);
/* A bounded piece of the compaction that is due, up to entry `last` of it. */
int transact_trim(struct disk *disk, struct MDB_txn *txn, uint64_t last, struct outcome *out);
/* The extent after operations that a journal takes. */
void extent_follow(struct extent *x, const struct op *list);
/* Write one operation in a transaction of its own, on the calling thread, before the writer
 * thread exists. */
int writer_now(struct disk *disk, struct op *op);
/* Queue a copy of an OP_PUT.  A failure is reported like that of any commit. */
void writer_queue(struct disk *disk, const struct op *op);
/* Write an operation and wait until it is durable: through the thread when it runs.  Returns
 * an assent_error.  The disk may hang, so a node that serves requests must not call it. */
int writer_wait(struct disk *disk, struct op *op);
/* Read the records about data directories into the state.  On failure `*name` is the record. */
int disk_read_volume(struct disk *disk, struct MDB_txn *txn, const char **name);
/* The words that end every sentence about damage. */
#define DISK_READMIT "Nothing was changed. " DISK_REMEDY

/* Write a sentence into `err`; returns `error`. */
__attribute__((format(printf, 4, 5))) int disk_refuse(int error, char *err, size_t err_size,
                                                      const char *format, ...);
/* A signal ended a read of the map: give LMDB's handle up and say so. */
int disk_fault(struct disk *disk, int number, char *err, size_t err_size);

/* Free operations and their references. */
void writer_drop(struct op *list);
/* Close files and free the handle; the thread has ended or never began. */
void disk_free(struct disk *disk);

#endif /* RAFTLOG_WRITER_H */
