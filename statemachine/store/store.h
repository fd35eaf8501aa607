/* What the cluster agreed, in LMDB: tables of ordered keys, one write transaction per applied
 * batch, snapshots for readers.
 *
 * The environment runs with NOSYNC: it is a cache of snapshot + log, not the durable truth.  A
 * clean close syncs and sets a mark with a digest of the file.  Without the mark every page and row
 * is looked at: before anything else if the system may have lost some of it, else while it is used.
 * A file that does not pass is thrown away at open.  Each row has a check that every read compares.
 * Values are borrowed until the next write or the end of the transaction: decode them, never carry
 * the pointer upward.
 *
 * A failure inside a write transaction means that this replica cannot go on, since another
 * one may have applied the same command: store functions then say what failed and end the
 * process (store_give_up()). */
#ifndef STATEMACHINE_STORE_H
#define STATEMACHINE_STORE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "assent/types.h"

struct store;

/* Of the whole process: who is told when a store cannot go on; does not return.
 * See sm_on_broken(). */
void store_on_broken(void (*callback)(void *data, const char *sentence), void *data);
/* Tell, and end the process. */
void store_give_up(const char *sentence) __attribute__((noreturn));

/* Tables; the number is part of the snapshot format and never reused. */
enum store_table {
    STORE_META = 0,
    STORE_SESSIONS = 1,
    STORE_REPLIES = 2, /* (client, sequence) or key -> stored reply */
    STORE_TIMERS = 3,  /* (due_us, kind, id) -> nothing */
    STORE_NODES = 4,
    STORE_SEQUENCES = 5,
    STORE_LAMPORT = 6,
    STORE_VECTORS = 7,
    STORE_VECTOR_EPOCHS = 8,
    STORE_VERSIONS = 9,
    STORE_VERSION_HISTORY = 10,
    STORE_EVENTS = 11,
    STORE_EVENT_INDEX = 12,
    STORE_TXNS = 13,
    STORE_BRANCHES = 14,
    STORE_TXN_INDEX = 15,  /* (status, xid) and the like */
    STORE_WORK = 16,       /* (due_us, xid, branch) -> operation */
    STORE_FREEZES = 17,    /* holders of frozen resources and who waits for them: freeze.h */
    STORE_TOPICS = 18,     /* who gets what is sent to a topic: topic.h */
    STORE_AUDIT = 19,      /* what operators did: audit.h */
    STORE_BUSINESS = 20,   /* (namespace, business type) -> what it is: business.c */
    STORE_STATISTICS = 21, /* (namespace, mode, business type) -> how its transactions ended */
    STORE_RESOURCES = 22,  /* registered databases: resource.h */
    STORE_IDENTITIES = 23, /* who may log in: identity.h */
    STORE_TABLE_NR = 24
};

/* What an open found in the directory.  All but WHOLE, HELD and LEFT begin with an empty store. */
enum store_found {
    STORE_FOUND_NOTHING,
    STORE_FOUND_WHOLE, /* as a clean stop left it */
    STORE_FOUND_HELD,  /* the process ended without a clean stop, and the system held what it left */
    STORE_FOUND_LEFT, /* the process ended without a clean stop, and a look says that what it left is whole */
    STORE_FOUND_UNCLOSED, /* the same, and it is not */
    STORE_FOUND_OLDER,    /* written in a form that this version does not read */
    STORE_FOUND_DAMAGED,  /* the disk changed it after a clean stop */
};

/* Open or create.  `*clean` tells whether what is inside may be used; when false the store
 * is empty. */
int store_open(struct store **store, const char *dir, uint64_t limit_bytes, bool *clean, char *err,
               size_t err_size);
enum store_found store_found(const struct store *store);

/* What was HELD is as good as it was to the process that ended, which may have ended because of it.  So it is
 * looked at while it is used, and until that is over, the next open does not trust a killed process again. */
bool store_unseen(const struct store *store);
/* ANY THREAD, for seconds: look at all that is committed now, or until `*stop` is set.  The store must stay
 * open. */
void store_look(struct store *store, const atomic_bool *stop);
/* Loop thread, after it: act on what it has found.  Damage ends the process. */
void store_looked(struct store *store);
/* ANY THREAD: this process ends because something is wrong.  The next open looks first. */
void store_distrust(struct store *store);

/* Close; `clean`: sync, read the file once for its digest and mark it, so that the next open
 * keeps it. */
void store_close(struct store *store, bool clean);
/* Remove everything (before a restore); inside no transaction. */
void store_wipe(struct store *store);

/* Bytes of the file in use; grows with the state, shrinks only by a restore into a
 * new directory. */
uint64_t store_bytes(const struct store *store);
/* The descriptor of its file. */
int store_file(const struct store *store);

/* A transaction.  One write transaction at a time, on the loop thread; any number of
 * read transactions.
 *
 * Nobody relies on the state's file, so a commit gives it nothing: many of them share one commit of
 * LMDB, which writes each page once for all.  A read transaction that begins asks for that commit. */
struct store_txn;
struct store_txn *store_begin(struct store *store); /* write */
void store_commit(struct store_txn *txn);
/* Begun on the loop thread; may be handed to another thread, one at a time. */
struct store_txn *store_begin_read(struct store *store);
void store_end_read(struct store_txn *txn);
/* The newest state, for the loop thread: cheaper than a read transaction.  Valid until the next
 * store_begin(), store_begin_read() or store_settle(). */
struct store_txn *store_newest(struct store *store);
/* Give the file what was committed, before another thread writes: LMDB knows its writer by the thread. */
void store_settle(struct store *store);
/* Let go of the state a read transaction sees, keeping its memory; take the newest state again.
 * Cheaper than end and begin. */
void store_reset_read(struct store_txn *txn);
void store_renew_read(struct store_txn *txn);

/* Bytes that rows take, and how many they should take at most.  The store itself takes several
 * times as much before it is full, so that a caller who stops in time never meets that. */
struct store_space {
    uint64_t used, limit;
};
struct store_space store_space(struct store_txn *txn);

/* False: no such key. */
bool store_get(struct store_txn *txn, enum store_table table, struct assent_bytes key,
               struct assent_bytes *value);
/* As store_get(), but of a compressed value it may return only the first STORE_PREFIX_BYTES.  `size` is that
 * of the complete value.  Replicas compress differently, so apply must not depend on how much it gets. */
#define STORE_PREFIX_BYTES 1024
bool store_get_prefix(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                      struct assent_bytes *prefix, size_t *size);
void store_put(struct store_txn *txn, enum store_table table, struct assent_bytes key,
               struct assent_bytes value);
/* False: it was not there. */
bool store_del(struct store_txn *txn, enum store_table table, struct assent_bytes key);
uint64_t store_count(struct store_txn *txn, enum store_table table);
/* First key of a table; false: the table is empty. */
bool store_first(struct store_txn *txn, enum store_table table, struct assent_bytes *key,
                 struct assent_bytes *value);
/* Puts and deletes in a table since the store was opened: while the number is the same, what
 * was read is fresh. */
uint64_t store_writes(const struct store *store, enum store_table table);

/* From now on, store large values of transactions and branches compressed, which older versions cannot
 * read.  Only the space that they take tells a caller the difference. */
void store_set_compression(struct store *store, bool on);
/* Reading a compressed value makes a copy, which lives until the next store_begin() or the end of the read
 * transaction.  A caller that reads many frees those made since a mark. */
uint32_t store_mark_values(const struct store_txn *txn);
void store_release_values(struct store_txn *txn, uint32_t mark);

/* Walk keys in order from the first >= `from`, or backwards.  The store may be written between
 * steps: each step seeks again.  `value` may be NULL, which saves decompressing it. */
struct store_cursor {
    void *cursor; /* private */
};
void store_cursor_open(struct store_cursor *c, struct store_txn *txn, enum store_table table);
bool store_cursor_seek(struct store_cursor *c, struct assent_bytes from, struct assent_bytes *key,
                       struct assent_bytes *value);
bool store_cursor_next(struct store_cursor *c, struct assent_bytes *key, struct assent_bytes *value);
bool store_cursor_prev(struct store_cursor *c, struct assent_bytes *key, struct assent_bytes *value);
/* The last key < `end`. */
bool store_cursor_before(struct store_cursor *c, struct assent_bytes end, struct assent_bytes *key,
                         struct assent_bytes *value);
bool store_cursor_last(struct store_cursor *c, struct assent_bytes *key, struct assent_bytes *value);
void store_cursor_close(struct store_cursor *c);

/* The running digest over every put and delete since the beginning (or since the restored
 * snapshot's own value); stored with the applied index; equal on replicas at the same index. */
uint64_t store_digest(struct store_txn *txn);

/* The place of the state in the log.  One row of META, written once per transaction and no part
 * of the digest, so that the digest does not depend on how commands were gathered
 * into transactions. */
#define STORE_EXTRA_MAX 64
struct store_place {
    uint64_t index;                 /* of the last applied entry */
    int64_t time_us;                /* of the last applied command */
    uint8_t extra[STORE_EXTRA_MAX]; /* the state machine's own numbers */
};
struct store_place store_place(struct store_txn *txn);
/* Of the write transaction; stored by its commit, with the digest. */
void store_set_place(struct store_txn *txn, const struct store_place *place);

/* Put and delete outside the digest, for rows that are written back at the end of a
 * transaction; what changed them must have gone through store_note().  A note mixes bytes into
 * the digest as a put would. */
void store_put_noted(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                     struct assent_bytes value);
void store_del_noted(struct store_txn *txn, enum store_table table, struct assent_bytes key);
void store_note(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                struct assent_bytes value);

/* Dump all tables in order from a read transaction into a new file (common/image.h); fsync; fill the size
 * of the file and the digest of the plain body.  Restore replaces the content after checking format and
 * digest; memory bounded. */
int store_dump(struct store_txn *read, const char *path, bool compress, uint64_t *size, uint64_t *digest,
               char *err, size_t err_size);
int store_restore(struct store *store, const char *path, char *err, size_t err_size);
/* What an image says of itself: the place it was taken at, its size and digest. */
struct store_image {
    uint64_t index;
    int64_t time_us;
    uint64_t size, digest;
};
/* See sm_image_check(). */
int store_image_check(const char *path, uint64_t offset, struct store_image *out, char *err, size_t err_size);

/* XXH3-64 of the bytes: the same on every machine, so it may be stored. */
uint64_t store_hash(struct assent_bytes v, uint64_t seed);

/* ---- keys: order-preserving pieces ---- */

/* Whoever needs many keys fills the caller's: returned by value, each is copied as a whole. */
#define STORE_KEY_MAX 511
struct store_key {
    uint32_t size;
    uint8_t bytes[STORE_KEY_MAX];
};
static inline void key_init(struct store_key *k)
{
    k->size = 0;
}
void key_u64(struct store_key *k, uint64_t v); /* big-endian */
void key_u8(struct store_key *k, uint8_t v);
/* A text in the middle of a key: bytes and a 0 terminator (texts hold no NUL).  At the end
 * use key_tail(). */
void key_text(struct store_key *k, struct assent_bytes v);
void key_tail(struct store_key *k, struct assent_bytes v);
struct assent_bytes key_bytes(const struct store_key *k);
/* Reading back; false when the key is shorter. Each advances `*key`. */
bool key_take_u64(struct assent_bytes *key, uint64_t *v);
bool key_take_u8(struct assent_bytes *key, uint8_t *v);
bool key_take_text(struct assent_bytes *key, struct assent_bytes *v);

#endif /* STATEMACHINE_STORE_H */
