/* The live state in LMDB; see live.h.
 *
 * LMDB has no checksums and reads its file through a memory map, so a changed bit could alter a row, hide it,
 * or lead to an earlier version of a page.  Each value therefore begins with a header:
 *   - Two checksums cover the key and the whole row.
 *   - A link, part of the hash of the next key, proves that no row is between the two.
 * An earlier version of a page passes these checks.  It differs in rows that changed recently, so a memo in
 * memory keeps the version of each of those. */
#include "statemachine/store/live.h"

#include <errno.h>
#include <limits.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "statemachine/store/failure.h"
#include "statemachine/store/row.h"

/* LMDB cannot write beyond its map, and a replica that cannot write is lost.  The map is only address space,
 * so it is this much larger than the limit: transactions must end after new ones are refused. */
#define MAP_FACTOR 4
#ifdef __SANITIZE_THREAD__ /* which leaves a program 1.5 TiB of addresses, in pieces */
#define MAP_BYTES_MAX (UINT64_C(64) << 30)
#else
#define MAP_BYTES_MAX (UINT64_C(1) << 46)
#endif
#define MAP_BYTES_MIN  (UINT64_C(1) << 28)
#define MEMOS          2048
#define MEMO_KEY_BYTES 118 /* a longer key gets no memo */
#define NO_LINK        0
#define ABSENT         0 /* in place of the version of a row */
/* Most rows fit a buffer of this size. */
#define SMALL_ROW_BYTES 512

struct header {
    uint32_t key_checksum; /* covers the size of the value too */
    uint32_t checksum, link;
};

struct row {
    bool exists;
    struct assent_bytes key, value;
    struct header header;
    enum store_table table;
    uint64_t key_hash;
};

struct live {
    MDB_env *env;
    MDB_txn *txn;
    struct table {
        MDB_dbi dbi;
        MDB_cursor *cursor; /* the next row is often on the same page; NULL: not open */
        uint32_t first;     /* the link to the first row */
    } tables[STORE_TABLE_NR];
    /* Of the last key in each slot that was changed or found absent.  Clients choose keys, so two of them may
     * have one hash. */
    struct memo {
        uint64_t version;
        uint8_t table, key_size, key[MEMO_KEY_BYTES];
    } memos[MEMOS];
    char path[PATH_MAX];
};

__attribute__((noreturn)) static void fail_damaged(void)
{
    store_give_up("a row of the live state does not match its checksum: the disk or the memory of this "
                  "machine changed it; the next start loads the live state again");
}

static void on_assertion(MDB_env *env, const char *message)
{
    (void)env;
    store_fail("live.mdb is damaged, and the next start loads it again", message);
}

static void check_status(int rc, const char *what)
{
    if (rc != 0)
        store_fail(what, mdb_strerror(rc));
}

#define CALL_LMDB(call, what)                                                                                \
    (store_in_live_file = true, check_status(call, what), store_in_live_file = false)

static MDB_val wrap_bytes(struct assent_bytes bytes)
{
    return (MDB_val){.mv_size = bytes.size, .mv_data = (void *)(uintptr_t)bytes.base};
}

/* ---- the file ---- */

static void close_environment(struct live *live)
{
    if (live->txn != NULL)
        mdb_txn_abort(live->txn);
    if (live->env != NULL)
        mdb_env_close(live->env);
    live->txn = NULL;
    live->env = NULL;
    (void)unlink(live->path);
}

/* Without MDB_NOMEMINIT, which would write old heap contents, such as tokens, to the file. */
static int open_environment(struct live *live, uint64_t map_bytes)
{
    close_environment(live);
    int rc = mdb_env_create(&live->env);
    if (rc == 0)
        rc = mdb_env_set_mapsize(live->env, map_bytes);
    if (rc == 0)
        rc = mdb_env_set_assert(live->env, on_assertion);
    if (rc == 0)
        rc = mdb_env_set_maxdbs(live->env, STORE_TABLE_NR);
    if (rc == 0)
        rc = mdb_env_open(live->env, live->path, MDB_NOSUBDIR | MDB_NOSYNC | MDB_NOLOCK, 0600);
    if (rc == 0)
        rc = mdb_txn_begin(live->env, NULL, 0, &live->txn);
    for (int i = 0; i < STORE_TABLE_NR && rc == 0; i++) {
        const char name[] = {(char)('A' + i), '\0'};
        rc = mdb_dbi_open(live->txn, name, MDB_CREATE, &live->tables[i].dbi);
    }
    return rc;
}

int live_open(struct live **out, const char *dir, uint64_t *limit_bytes, char *err, size_t err_size)
{
    struct live *live = store_require_memory(calloc(1, sizeof *live));
    uint64_t map_bytes =
        *limit_bytes < MAP_BYTES_MAX / MAP_FACTOR ? *limit_bytes * MAP_FACTOR : MAP_BYTES_MAX;
    snprintf(live->path, sizeof live->path, "%s/live.mdb", dir);
    int rc = open_environment(live, map_bytes);
    while (rc == ENOMEM && map_bytes / 2 >= MAP_BYTES_MIN) {
        map_bytes /= 2;
        rc = open_environment(live, map_bytes);
    }
    *out = NULL;
    if (rc != 0) {
        snprintf(err, err_size, "%s: %s", live->path, mdb_strerror(rc));
        live_close(live);
        return rc == ENOSPC ? ASSENT_NO_SPACE : ASSENT_IO;
    }
    if (*limit_bytes > map_bytes / 2)
        *limit_bytes = map_bytes / 2;
    *out = live;
    return ASSENT_OK;
}

void live_close(struct live *live)
{
    if (live != NULL)
        close_environment(live);
    free(live);
}

void live_commit(struct live *live)
{
    const size_t id = mdb_txn_id(live->txn);
    CALL_LMDB(mdb_txn_commit(live->txn), "commit");
    for (int i = 0; i < STORE_TABLE_NR; i++)
        live->tables[i].cursor = NULL;
    CALL_LMDB(mdb_txn_begin(live->env, NULL, 0, &live->txn), "begin a write transaction");
    if (mdb_txn_id(live->txn) - id > 1) /* LMDB has chosen the older of its two meta pages */
        fail_damaged();
    if (live_measure_rows(live) >
        2 * live_measure_file(live)) /* such a count of pages would fill the state */
        fail_damaged();
}

uint64_t live_measure_rows(struct live *live)
{
    uint64_t bytes = 0;
    for (int i = 0; i < STORE_TABLE_NR; i++) {
        MDB_stat stat;
        CALL_LMDB(mdb_stat(live->txn, live->tables[i].dbi, &stat), "count");
        bytes += (stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
    }
    return bytes;
}

uint64_t live_measure_file(const struct live *live)
{
    MDB_envinfo info;
    MDB_stat stat;
    mdb_env_info(live->env, &info);
    mdb_env_stat(live->env, &stat);
    return (uint64_t)(info.me_last_pgno + 1) * stat.ms_psize;
}

/* ---- verification ---- */

static uint32_t compute_key_checksum(uint64_t key_hash, size_t value_size)
{
    return (uint32_t)(key_hash + value_size);
}

static uint32_t compute_link(const struct row *row)
{
    return row->exists ? (uint32_t)(row->key_hash >> 32) | 1 : NO_LINK;
}

static uint64_t compute_version(const struct row *row)
{
    return row->exists ? (uint64_t)row->header.checksum << 32 | row->header.link | UINT64_C(1) << 63 : ABSENT;
}

static void write_memo(struct live *live, const struct row *row)
{
    struct memo *m = &live->memos[row->key_hash % MEMOS];
    if (row->key.size > MEMO_KEY_BYTES)
        return;
    m->version = compute_version(row);
    m->table = (uint8_t)row->table;
    m->key_size = (uint8_t)row->key.size;
    memcpy(m->key, row->key.base, row->key.size);
}

/* NULL: the key has none. */
static const struct memo *find_memo(const struct live *live, const struct row *row)
{
    const struct memo *m = &live->memos[row->key_hash % MEMOS];
    return m->table == row->table && bytes_equal((struct assent_bytes){m->key, m->key_size}, row->key) ? m
                                                                                                       : NULL;
}

static struct row describe_key(enum store_table table, struct assent_bytes key)
{
    return (struct row){.key = key, .table = table, .key_hash = totals_hash_key(table, key)};
}

/* Returns the hash of the row. */
static uint64_t verify_value(const struct row *row)
{
    const uint64_t hash = totals_hash_row(row->key_hash, row->value, row->value.size);
    if (row->header.checksum != (uint32_t)hash)
        fail_damaged();
    return hash;
}

/* No row is between these two, either of which may stand for an end of the table. */
static void verify_link(const struct table *t, const struct row *previous, const struct row *next)
{
    if ((previous->exists ? previous->header.link : t->first) != compute_link(next))
        fail_damaged();
}

/* ---- reads ---- */

static struct table *open_table(struct live *live, enum store_table number)
{
    struct table *t = &live->tables[number];
    if (t->cursor == NULL)
        CALL_LMDB(mdb_cursor_open(live->txn, t->dbi, &t->cursor), "open a cursor");
    return t;
}

/* Move the cursor, and verify the row there except for its value.  MDB_SET_RANGE takes row->key. */
static void move_cursor(const struct live *live, const struct table *t, MDB_cursor_op op, struct row *row)
{
    MDB_val key = wrap_bytes(row->key), data;
    store_in_live_file = true;
    const int rc = mdb_cursor_get(t->cursor, &key, &data, op);
    store_in_live_file = row->exists = rc != MDB_NOTFOUND;
    if (!row->exists)
        return;
    check_status(rc, "read a row");
    if (key.mv_size > STORE_KEY_MAX || data.mv_size < sizeof row->header)
        fail_damaged();
    row->key = (struct assent_bytes){key.mv_data, key.mv_size};
    row->value = (struct assent_bytes){data.mv_data, data.mv_size};
    memcpy(&row->header, row_take(&row->value, sizeof row->header).base, sizeof row->header);
    row->table = (enum store_table)(t - live->tables);
    row->key_hash = totals_hash_key(row->table, row->key);
    const struct memo *memo = find_memo(live, row);
    if (row->header.key_checksum != compute_key_checksum(row->key_hash, row->value.size) ||
        (memo != NULL && memo->version != compute_version(row)))
        fail_damaged();
    store_in_live_file = false;
}

/* The cursor stands on `next`, or past the end.  Move it to the row before. */
static void read_previous(const struct live *live, const struct table *t, const struct row *next,
                          struct row *previous)
{
    previous->key = (struct assent_bytes){NULL, 0};
    move_cursor(live, t, next->exists ? MDB_PREV : MDB_LAST, previous);
    verify_link(t, previous, next);
}

/* Find the first row at or after `key`.  True: it has that key, and the cursor stands on it.  False: the
 * cursor stands on `previous`, the row before. */
static bool search_key(const struct live *live, const struct table *t, struct assent_bytes key,
                       struct row *previous, struct row *next)
{
    next->key = key;
    previous->exists = next->exists = false;
    if (t->first == NO_LINK)
        return false;
    move_cursor(live, t, MDB_SET_RANGE, next);
    const int order = next->exists ? bytes_compare(next->key, key) : 1;
    if (order == 0)
        return true;
    read_previous(live, t, next, previous);
    if (order < 0 || (previous->exists && bytes_compare(previous->key, key) >= 0))
        fail_damaged();
    return false;
}

bool live_get(struct live *live, enum store_table table, struct assent_bytes key, struct assent_bytes *value)
{
    struct row previous, row;
    if (live->tables[table].first == NO_LINK)
        return false;
    const struct row sought = describe_key(table, key);
    const struct memo *memo = find_memo(live, &sought);
    if (memo != NULL && memo->version == ABSENT) /* most settings are */
        return false;
    if (!search_key(live, open_table(live, table), key, &previous, &row)) {
        write_memo(live, &sought);
        return false;
    }
    (void)verify_value(&row);
    *value = row.value;
    return true;
}

bool live_seek(struct live *live, enum store_table table, struct assent_bytes from, bool forward,
               struct assent_bytes *key, struct assent_bytes *value)
{
    struct row previous = {.exists = false}, next = {.exists = false};
    const struct table *t = open_table(live, table);
    if (from.size == 0 && forward) {
        move_cursor(live, t, MDB_FIRST, &next);
        verify_link(t, &previous, &next);
    } else if ((from.size == 0 || search_key(live, t, from, &previous, &next)) && !forward) {
        read_previous(live, t, &next, &previous);
    }
    const struct row *row = forward ? &next : &previous;
    if (!row->exists)
        return false;
    (void)verify_value(row);
    *key = row->key;
    *value = row->value;
    return true;
}

/* ---- writes ---- */

static void write_row(struct live *live, const struct table *t, const struct row *row, unsigned flags)
{
    MDB_val key = wrap_bytes(row->key), data = {.mv_size = sizeof row->header + row->value.size};
    CALL_LMDB(mdb_cursor_put(t->cursor, &key, &data, MDB_RESERVE | flags), "put");
    struct row_writer w = {data.mv_data, 0, data.mv_size};
    row_put(&w, &row->header, sizeof row->header);
    row_put(&w, row->value.base, row->value.size);
    write_memo(live, row);
}

/* The cursor stands on `previous`, whose bytes LMDB may move while it writes them. */
static void write_link(struct live *live, struct table *t, struct row previous, uint32_t link)
{
    if (!previous.exists) {
        t->first = link;
        return;
    }
    uint8_t small[SMALL_ROW_BYTES];
    const size_t size = previous.key.size + previous.value.size;
    uint8_t *copy = size <= sizeof small ? small : store_require_memory(malloc(size));
    previous.key.base = memcpy(copy, previous.key.base, previous.key.size);
    previous.value.base = memcpy(copy + previous.key.size, previous.value.base, previous.value.size);
    previous.header.link = link;
    write_row(live, t, &previous, MDB_CURRENT);
    if (copy != small)
        free(copy);
}

bool live_put(struct live *live, enum store_table table, struct assent_bytes key, struct assent_bytes value,
              struct row_sum *sum)
{
    struct row previous, next, row = describe_key(table, key);
    struct table *t = open_table(live, table);
    const bool existed = search_key(live, t, key, &previous, &next);
    row.exists = true;
    row.value = value;
    const uint64_t hash = totals_hash_row(row.key_hash, value, value.size);
    row.header = (struct header){compute_key_checksum(row.key_hash, value.size), (uint32_t)hash,
                                 existed ? next.header.link : compute_link(&next)};
    if (existed)
        totals_remove_row(sum, verify_value(&next));
    else
        write_link(live, t, previous, compute_link(&row));
    write_row(live, t, &row, existed ? MDB_CURRENT : 0);
    totals_add_row(sum, hash);
    return existed;
}

bool live_delete(struct live *live, enum store_table table, struct assent_bytes key, struct row_sum *sum)
{
    struct row previous, row;
    struct table *t = open_table(live, table);
    if (!search_key(live, t, key, &previous, &row))
        return false;
    totals_remove_row(sum, verify_value(&row));
    read_previous(live, t, &row, &previous);
    write_link(live, t, previous, row.header.link);
    MDB_val k = wrap_bytes(key), v;
    CALL_LMDB(mdb_cursor_get(t->cursor, &k, &v, previous.exists ? MDB_NEXT : MDB_FIRST), "read a row");
    CALL_LMDB(mdb_cursor_del(t->cursor, 0), "delete");
    row.exists = false;
    row.key = key;
    write_memo(live, &row);
    return true;
}
