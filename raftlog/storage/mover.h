/* The thread that gives LMDB what a full file of the journal has, and drops the entries that are
 * compacted, while the writer goes on in the other file.
 *
 * Private to writer.c, whose thread starts it, gives it one piece of work at a time, and ends it.  LMDB is
 * the mover's while it has work, and the writer's else. */
#ifndef RAFTLOG_MOVER_H
#define RAFTLOG_MOVER_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

struct disk;
struct op;

/* What is on disk, as the thread that writes knows it. */
struct extent {
    uint64_t first, last, last_term; /* first > last: no entries, and last_term is the snapshot's */
    uint32_t last_crc;               /* of the newest entry; 0: none */
    uint64_t term, vote;
    uint64_t snapshot_index; /* 0: none */
    uint64_t compact;        /* entries up to here are still to be dropped; 0: none */
    uint64_t bytes;          /* of pages that hold entries */
};

/* What LMDB has, and what the mover shall give it.  The writer's, except while there is work. */
struct move {
    struct op *list;      /* operations of the journal; NULL: only the compaction goes on */
    uint64_t number;      /* of the newest commit in it */
    struct extent extent; /* of what LMDB has; afterwards with the list */
    int rc;               /* afterwards; an error code of LMDB's */
};

struct mover {
    pthread_t thread;
    pthread_cond_t wake;
    bool runs; /* there is a thread */
    /* Under the mutex of the disk. */
    bool busy, done, stop; /* done: the writer has not looked at `move` since */
    struct move move;
};

/* Has LMDB entries to drop besides its newest one?  That one goes with a commit of the writer's, which has
 * a number of its own: the witness remembers what the log ended with at each number. */
bool mover_can_trim(const struct extent *lmdb);

/* False: there is no thread; LMDB then gets every commit at once. */
bool mover_start(struct disk *disk);
/* The work is over. */
void mover_stop(struct disk *disk);
/* Begin with disk->mover.move.  The mutex is held; nothing is under way. */
void mover_begin(struct disk *disk);

#endif /* RAFTLOG_MOVER_H */
