/* The live state in LMDB; see live.h.  LMDB has no checksums, so each value is followed by one. */
#include "statemachine/store/live.h"

#include <errno.h>
#include <limits.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "assent/error.h"
#include "statemachine/store/failure.h"

/* LMDB cannot write beyond its map, and a replica that cannot write is lost.  The map is only address space,
 * so it is this much larger than the limit: transactions must end after new ones are refused. */
#define MAP_FACTOR 4
#ifdef __SANITIZE_THREAD__ /* which leaves a program 1.5 TiB of addresses, in pieces */
#define MAP_BYTES_MAX (UINT64_C(64) << 30)
#else
#define MAP_BYTES_MAX (UINT64_C(1) << 46)
#endif
#define MAP_BYTES_MIN (UINT64_C(1) << 28)

struct live {
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi tables[STORE_TABLE_NR];
    MDB_cursor *cursors[STORE_TABLE_NR]; /* the next row is often on the same page; NULL: not open */
    char path[PATH_MAX];
};

static void check_status(int rc, const char *what)
{
    if (rc != 0)
        store_fail(what, mdb_strerror(rc));
}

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
        rc = mdb_env_set_maxdbs(live->env, STORE_TABLE_NR);
    if (rc == 0)
        rc = mdb_env_open(live->env, live->path, MDB_NOSUBDIR | MDB_NOSYNC | MDB_NOLOCK, 0600);
    if (rc == 0)
        rc = mdb_txn_begin(live->env, NULL, 0, &live->txn);
    for (int i = 0; i < STORE_TABLE_NR && rc == 0; i++) {
        const char name[] = {(char)('A' + i), '\0'};
        rc = mdb_dbi_open(live->txn, name, MDB_CREATE, &live->tables[i]);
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
    check_status(mdb_txn_commit(live->txn), "commit");
    memset(live->cursors, 0, sizeof live->cursors);
    check_status(mdb_txn_begin(live->env, NULL, 0, &live->txn), "begin a write transaction");
}

static MDB_stat read_statistics(struct live *live, enum store_table table)
{
    MDB_stat stat;
    check_status(mdb_stat(live->txn, live->tables[table], &stat), "count");
    return stat;
}

uint64_t live_count(struct live *live, enum store_table table)
{
    return read_statistics(live, table).ms_entries;
}

uint64_t live_measure_rows(struct live *live)
{
    uint64_t bytes = 0;
    for (int i = 0; i < STORE_TABLE_NR; i++) {
        const MDB_stat stat = read_statistics(live, (enum store_table)i);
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

/* ---- rows ---- */

static uint32_t compute_checksum(enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    return (uint32_t)store_hash(value, store_hash(key, (uint64_t)table + 1));
}

static struct assent_bytes verify_row(enum store_table table, struct assent_bytes key, MDB_val stored)
{
    uint32_t checksum = 0;
    const bool fits = stored.mv_size >= sizeof checksum;
    const struct assent_bytes value = {stored.mv_data, fits ? stored.mv_size - sizeof checksum : 0};
    if (fits)
        memcpy(&checksum, value.base + value.size, sizeof checksum);
    if (!fits || checksum != compute_checksum(table, key, value))
        store_give_up("a row of the live state does not match its checksum: the disk or the memory of this "
                      "machine changed it; the next start loads the live state again");
    return value;
}

static MDB_cursor *open_cursor(struct live *live, enum store_table table)
{
    if (live->cursors[table] == NULL)
        check_status(mdb_cursor_open(live->txn, live->tables[table], &live->cursors[table]), "open a cursor");
    return live->cursors[table];
}

static bool move_cursor(MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op)
{
    const int rc = mdb_cursor_get(cursor, key, value, op);
    if (rc != MDB_NOTFOUND)
        check_status(rc, "read a row");
    return rc == 0;
}

bool live_get(struct live *live, enum store_table table, struct assent_bytes key, struct assent_bytes *value)
{
    MDB_val k = wrap_bytes(key), v;
    if (!move_cursor(open_cursor(live, table), &k, &v, MDB_SET))
        return false;
    *value = verify_row(table, key, v);
    return true;
}

bool live_put(struct live *live, enum store_table table, struct assent_bytes key, struct assent_bytes value)
{
    const uint32_t checksum = compute_checksum(table, key, value);
    const uint64_t before = live_count(live, table);
    MDB_val k = wrap_bytes(key), v = {.mv_size = value.size + sizeof checksum};
    check_status(mdb_cursor_put(open_cursor(live, table), &k, &v, MDB_RESERVE), "put");
    if (value.size > 0)
        memcpy(v.mv_data, value.base, value.size);
    memcpy((uint8_t *)v.mv_data + value.size, &checksum, sizeof checksum);
    return live_count(live, table) == before;
}

bool live_delete(struct live *live, enum store_table table, struct assent_bytes key)
{
    MDB_val k = wrap_bytes(key), v;
    MDB_cursor *cursor = open_cursor(live, table);
    if (!move_cursor(cursor, &k, &v, MDB_SET))
        return false;
    check_status(mdb_cursor_del(cursor, 0), "delete");
    return true;
}

bool live_seek(struct live *live, enum store_table table, struct assent_bytes from, bool forward,
               struct assent_bytes *key, struct assent_bytes *value)
{
    MDB_val k = wrap_bytes(from), v;
    MDB_cursor *cursor = open_cursor(live, table);
    bool found = from.size > 0 && move_cursor(cursor, &k, &v, MDB_SET_RANGE);
    if (!forward)
        found = move_cursor(cursor, &k, &v, found ? MDB_PREV : MDB_LAST);
    else if (from.size == 0)
        found = move_cursor(cursor, &k, &v, MDB_FIRST);
    if (!found)
        return false;
    *key = (struct assent_bytes){k.mv_data, k.mv_size};
    *value = verify_row(table, *key, v);
    return true;
}
