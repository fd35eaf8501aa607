/* What the files of this folder share: the handles of the environment.
 *
 * store_open.c owns the environment, store.c the transactions and what is read and written in them,
 * store_row.c the rows as LMDB has them, store_recent.c those that it gets later, store_cursor.c the walks;
 * store_compress.c compresses large values,
 * store_dump.c writes and reads images, store_mark.c and store_whole.c tell whether kept data is whole. */
#ifndef STATEMACHINE_STORE_PRIVATE_H
#define STATEMACHINE_STORE_PRIVATE_H

#include <lmdb.h>
#include <zstd.h>

#include "statemachine/store/store.h"
#include "statemachine/store/store_recent.h"

/* What a look at all of a state has found. */
enum store_seen {
    STORE_SEEN_NOTHING, /* it was stopped or had no memory, or a restore replaced the state */
    STORE_SEEN_WHOLE,
    STORE_SEEN_DAMAGED,
};

/* No table holds larger values; a transaction's branches are rows of their own. */
#define STORE_VALUE_BYTES_MAX (64u * 1024 * 1024)
/* The fastest level of zstd that still codes literals by frequency, which halves hexadecimal ids. */
#define STORE_COMPRESSION_LEVEL 1

/* Decompressed values that callers may still point into, oldest first. */
struct value_copies {
    struct value_copy *items;
    uint32_t *buckets; /* by the row's check: the newest such copy, counted from 1 */
    uint32_t n, capacity;
    uint64_t heap_bytes;
    ZSTD_DCtx *zstd;
};

struct store_txn {
    struct store *store;
    MDB_txn *mdb;
    bool write;
    struct store_place place;
    uint64_t digest;
    struct value_copies *copies; /* the store's, or `own_copies` of a store_begin_read() */
    struct value_copies own_copies;
};

struct store {
    MDB_env *env;
    char *dir;
    MDB_dbi tables[STORE_TABLE_NR];
    MDB_cursor *cursors[STORE_TABLE_NR]; /* of LMDB's write transaction, which closes them; NULL: not open */
    struct recent *recent;               /* of LMDB's write transaction */
    uint32_t walks[STORE_TABLE_NR];      /* cursors on its tables: these get all changes at once */
    MDB_dbi sum_table;
    uint64_t sum; /* of store_share() of every row */
    uint64_t writes[STORE_TABLE_NR];
    /* The one write transaction.  LMDB's own stays open behind a store_commit() until store_settle(). */
    struct store_txn writer;
    bool writing;          /* between store_begin() and store_commit() */
    uint32_t unsettled;    /* changes since LMDB's transaction began, by a rough count */
    struct store_txn view; /* of store_newest(): the writer, to be read only */
    struct store_txn *reader;
    bool reading; /* `reader` sees the newest state */
    enum store_found found;
    atomic_bool unseen; /* a restore runs on another thread */
    enum store_seen seen;
    uint64_t limit; /* of store_space() */
    bool compresses;
    ZSTD_CCtx *zstd;            /* NULL until it is needed */
    struct value_copies copies; /* of `writer`, `view` and `reader` */
};

/* Behind each value lies a check of table, key and value: what LMDB's pages do not have.  It
 * is no part of images and digests. */
#define STORE_CHECK_SIZE 4
/* LMDB's write transaction, of which there is one; these return what LMDB does. */
int store_write_begin(struct store *store);
int store_write_commit(struct store *store);
void store_write_abort(struct store *store);
/* Write a row into it, with its check.  `flags`: MDB_APPEND behind all others, or 0. */
int store_row_put(struct store *store, enum store_table table, MDB_val key, MDB_val value, unsigned flags);
int store_row_get(struct store *store, enum store_table table, MDB_val key, MDB_val *value);
int store_row_del(struct store *store, enum store_table table, MDB_val key);
/* LMDB gets what has changed in a table, so that a cursor finds it. */
void store_give_table(struct store *store, enum store_table table);
/* The plain value of a row that was read.  A row that does not match its check ends the process. */
struct assent_bytes store_row(struct store_txn *txn, enum store_table table, MDB_val key, MDB_val value);
/* Only verify it, and move its check from the end of `value` to `check`.  True: the value is compressed. */
bool store_verify_row(enum store_table table, MDB_val key, MDB_val *value, uint32_t *check);
/* Does it match its check?  Cuts the check off `value`, which stays as it is stored. */
bool store_row_whole(enum store_table table, MDB_val key, MDB_val *value);

/* What the checks of all rows add up to is committed with them, in a table of its own that no image
 * has, so that a file can be held against it whoever left it: store_whole.c. */
#define STORE_SUM "sum_of_checks"
int store_sum_put(struct store *store);
/* Read it, or add it up for a state that an older version kept. */
int store_sum_open(struct store *s, MDB_txn *txn);
/* What a row adds to the sum. */
static inline uint64_t store_share(uint32_t check)
{
    uint64_t x = (check + UINT64_C(1)) * UINT64_C(0x9e3779b97f4a7c15);
    x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
    return x ^ x >> 32;
}
/* Read a file that nobody closed from the beginning to the end.  DAMAGED: no process has left it so. */
enum store_seen store_file_look(const char *path);

/* store_compress.c */
/* False: store the value as it is.  Else the caller frees out->mv_data. */
bool store_compress_value(struct store *store, enum store_table table, MDB_val value, MDB_val *out);
/* `check`: of the row. */
struct assent_bytes store_decompress_value(struct store_txn *txn, MDB_val stored, uint32_t check);
/* See store_get_prefix(). */
struct assent_bytes store_decompress_prefix(struct store_txn *txn, MDB_val stored, uint32_t check,
                                            size_t *size);
void store_close_copies(struct value_copies *all);

/* store_held.c */
#define STORE_HELD "held"
/* Set the mark that says who holds data.mdb, if that can be told. */
void store_held_write(const char *dir);
/* Take it away.  True: they have held the file ever since. */
bool store_held_take(const char *dir);
void store_held_drop(const char *dir);
const char *store_table_name(enum store_table table);

/* store_mark.c */
#define STORE_MARK "clean"
/* Describe the closed data.mdb in the mark, durably.  False: there is no mark now. */
bool store_mark_write(const char *dir);
/* Compare data.mdb with its mark; reads the whole file. */
enum store_found store_mark_check(const char *dir);

/* `dir`/`name`; false: too long. */
bool store_in_dir(char *path, size_t size, const char *dir, const char *name);
int store_sync_dir(const char *dir);

/* This replica cannot go on: say why and abort. */
void store_broken(const char *what, int rc) __attribute__((noreturn));

static inline void must(int rc, const char *what)
{
    if (rc != 0)
        store_broken(what, rc);
}

static inline MDB_val val(struct assent_bytes b)
{
    return (MDB_val){.mv_size = b.size, .mv_data = (void *)(uintptr_t)b.base};
}

static inline struct assent_bytes bytes(MDB_val v)
{
    return (struct assent_bytes){v.mv_data, v.mv_size};
}

/* Does `txn` see rows that LMDB does not have yet? */
static inline bool sees_recent(const struct store_txn *txn)
{
    return txn == &txn->store->writer || txn == &txn->store->view;
}

/* Fill place and digest from META.  False: a row this version does not know. */
bool store_place_read(struct store_txn *txn);

#endif /* STATEMACHINE_STORE_PRIVATE_H */
