/* Tables of ordered keys in LMDB, one write transaction at a time, and the running digest of
 * every change. */
#include "statemachine/store/store.h"

#include <assert.h>
#include <errno.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/planted.h"
#include "statemachine/store/store_private.h"

#define PLACE_FORMAT 2 /* what another format kept is built anew */
#define PLACE_SIZE   (1 + 3 * 8 + STORE_EXTRA_MAX)

/* LMDB commits after so many changed rows.  It copies and writes a page once for each commit, so rows with
 * random keys cost less the more of them share one: a saga writes 18 pages with 1,000 and 11 with this.  But
 * those pages are in memory twice, and the loop waits until all are in the page cache. */
#define SETTLE_CHANGES 12000
/* A value counts as one more change for so many bytes: large ones share no pages, and 4 MB are enough. */
#define CHANGE_BYTES 336
/* LMDB gets the recent rows (store_recent.h) when there are so many: a transaction of two calls is over
 * before. */
#define RECENT_ROWS 2048

static const char place_key[] = "place";

static void (*broken_callback)(void *data, const char *sentence);
static void *broken_data;

void store_on_broken(void (*callback)(void *data, const char *sentence), void *data)
{
    broken_callback = callback;
    broken_data = data;
}

void store_give_up(const char *sentence)
{
    if (broken_callback != NULL)
        broken_callback(broken_data, sentence);
    else
        fprintf(stderr, "assent: %s\n", sentence);
    abort();
}

void store_broken(const char *what, int rc)
{
    char sentence[256];
    snprintf(sentence, sizeof sentence, "the state store cannot go on: %s: %s", what, mdb_strerror(rc));
    store_give_up(sentence);
}

int store_write_begin(struct store *store)
{
    assert(store->writer.mdb == NULL);
    memset(store->cursors, 0, sizeof store->cursors);
    return mdb_txn_begin(store->env, NULL, 0, &store->writer.mdb);
}

int store_write_commit(struct store *store)
{
    MDB_txn *txn = store->writer.mdb;
    store->writer.mdb = NULL;
    return mdb_txn_commit(txn);
}

void store_write_abort(struct store *store)
{
    mdb_txn_abort(store->writer.mdb);
    store->writer.mdb = NULL;
    recent_clear(store->recent);
}

static MDB_val checked_key(struct assent_bytes key)
{
    assert(key.size >= 1 && key.size <= STORE_KEY_MAX);
    return val(key);
}

/* ---- the place: index, time, digest, the state machine's numbers; one row of META */

static void put_be64(uint8_t *p, uint64_t v)
{
    for (int i = 0; i < 8; i++)
        p[i] = (uint8_t)(v >> (56 - 8 * i));
}

static uint64_t get_be64(const uint8_t *p)
{
    uint64_t v = 0;
    for (int i = 0; i < 8; i++)
        v = v << 8 | p[i];
    return v;
}

static void place_write(struct store_txn *txn)
{
    uint8_t row[PLACE_SIZE];
    row[0] = PLACE_FORMAT;
    put_be64(row + 1, txn->place.index);
    put_be64(row + 9, (uint64_t)txn->place.time_us);
    put_be64(row + 17, txn->digest);
    memcpy(row + 25, txn->place.extra, STORE_EXTRA_MAX);
    MDB_val k = {sizeof place_key - 1, (void *)(uintptr_t)place_key};
    MDB_val v = {sizeof row, row};
    must(store_row_put(txn->store, STORE_META, k, v, 0), "write the applied index");
}

/* False: a row of another format. */
bool store_place_read(struct store_txn *txn)
{
    MDB_val k = {sizeof place_key - 1, (void *)(uintptr_t)place_key};
    MDB_val v;
    txn->place = (struct store_place){.index = 0};
    txn->digest = 0;
    int rc = mdb_get(txn->mdb, txn->store->tables[STORE_META], &k, &v);
    if (rc == MDB_NOTFOUND)
        return true;
    must(rc, "read the applied index");
    if (v.mv_size != PLACE_SIZE + STORE_CHECK_SIZE)
        return false;
    const uint8_t *row = store_row(txn, STORE_META, k, v).base;
    if (row[0] != PLACE_FORMAT)
        return false;
    txn->place.index = get_be64(row + 1);
    txn->place.time_us = (int64_t)get_be64(row + 9);
    txn->digest = get_be64(row + 17);
    memcpy(txn->place.extra, row + 25, STORE_EXTRA_MAX);
    return true;
}

struct store_place store_place(struct store_txn *txn)
{
    return txn->place;
}

void store_set_place(struct store_txn *txn, const struct store_place *place)
{
    assert(txn->write && place->index >= txn->place.index && place->time_us >= txn->place.time_us);
    txn->place = *place;
}

uint64_t store_digest(struct store_txn *txn)
{
    return txn->digest;
}

/* ---- transactions */

/* The newest state is about to change: what nobody sees any more may be written over. */
static void let_go(struct store *store)
{
    if (store->reading)
        store_reset_read(store->reader);
    store->reading = false;
}

struct store_txn *store_begin(struct store *store)
{
    struct store_txn *txn = &store->writer;
    assert(!store->writing);
    if (txn->mdb == NULL) {
        let_go(store);
        *txn = (struct store_txn){.store = store, .write = true, .copies = &store->copies};
        must(store_write_begin(store), "begin a write transaction");
        if (!store_place_read(txn))
            store_broken("read the applied index", MDB_CORRUPTED);
    }
    store_release_values(txn, 0);
    store->writing = true;
    return txn;
}

static void give_recent_rows(struct store *store)
{
    store->unsettled += recent_rows(store->recent);
    for (int i = 0; i < STORE_TABLE_NR; i++)
        store_give_table(store, (enum store_table)i);
    recent_clear(store->recent);
}

void store_commit(struct store_txn *txn)
{
    assert(txn->write && txn->store->writing);
    txn->store->writing = false;
    if (recent_rows(txn->store->recent) >= RECENT_ROWS)
        give_recent_rows(txn->store);
    if (txn->store->unsettled >= SETTLE_CHANGES)
        store_settle(txn->store);
}

void store_settle(struct store *store)
{
    struct store_txn *txn = &store->writer;
    assert(!store->writing);
    if (txn->mdb == NULL)
        return;
    give_recent_rows(store);
    if (PLANTED(INDEX_APART)) {
        must(store_write_commit(store), "commit");
        must(store_write_begin(store), "begin a write transaction");
    }
    place_write(txn);
    must(store_sum_put(store), "write the sum of all checks");
    must(store_write_commit(store), "commit");
    store->unsettled = 0;
}

struct store_txn *store_newest(struct store *store)
{
    assert(!store->writing);
    if (store->writer.mdb != NULL) {
        store->view = store->writer;
        store->view.write = false;
        return &store->view;
    }
    if (store->reader == NULL) {
        store->reader = store_begin_read(store);
        store->reader->copies = &store->copies;
    } else if (!store->reading) {
        store_renew_read(store->reader);
    }
    store->reading = true;
    return store->reader;
}

struct store_txn *store_begin_read(struct store *store)
{
    struct store_txn *txn = calloc(1, sizeof *txn);
    if (txn == NULL)
        store_broken("begin a read transaction", ENOMEM);
    store_settle(store);
    txn->store = store;
    txn->copies = &txn->own_copies;
    must(mdb_txn_begin(store->env, NULL, MDB_RDONLY, &txn->mdb), "begin a read transaction");
    store_place_read(txn);
    return txn;
}

void store_end_read(struct store_txn *txn)
{
    if (txn == NULL)
        return;
    assert(!txn->write);
    mdb_txn_abort(txn->mdb);
    store_close_copies(&txn->own_copies);
    free(txn);
}

void store_reset_read(struct store_txn *txn)
{
    assert(!txn->write);
    mdb_txn_reset(txn->mdb);
    store_release_values(txn, 0);
}

void store_renew_read(struct store_txn *txn)
{
    assert(!txn->write);
    store_settle(txn->store);
    must(mdb_txn_renew(txn->mdb), "renew a read transaction");
    store_place_read(txn);
}

void store_wipe(struct store *store)
{
    assert(!store->writing);
    store_held_drop(store->dir); /* until there is a state again */
    store->unseen = false;
    if (store->writer.mdb != NULL)
        store_write_abort(store);
    let_go(store);
    /* not store_begin(): what is there may be what a restore has just found unreadable */
    must(store_write_begin(store), "begin a write transaction");
    for (int i = 0; i < STORE_TABLE_NR; i++) {
        must(mdb_drop(store->writer.mdb, store->tables[i], 0), "empty a table");
        store->writes[i]++;
    }
    must(mdb_drop(store->writer.mdb, store->sum_table, 0),
         "empty a table"); /* until there is a state again */
    store->sum = 0;
    must(store_write_commit(store), "commit");
}

/* ---- rows */

/* With `size`, a compressed value is read in part and `*size` is set. */
static bool get_value(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                      struct assent_bytes *value, size_t *size)
{
    MDB_val k = checked_key(key), v;
    struct store *store = txn->store;
    const bool recent = sees_recent(txn);
    enum recent_state state = RECENT_UNKNOWN;
    if (recent && recent_keeps(table))
        state = recent_get(store->recent, table, key, value);
    if (state != RECENT_UNKNOWN)
        return state != RECENT_GONE;
    int rc = recent ? store_row_get(store, table, k, &v) : mdb_get(txn->mdb, store->tables[table], &k, &v);
    if (rc == MDB_NOTFOUND) {
        *value = (struct assent_bytes){NULL, 0};
        return false;
    }
    must(rc, "get");
    uint32_t check = 0;
    if (size == NULL)
        *value = store_row(txn, table, k, v);
    else
        *value =
            store_verify_row(table, k, &v, &check) ? store_decompress_prefix(txn, v, check, size) : bytes(v);
    return true;
}

bool store_get(struct store_txn *txn, enum store_table table, struct assent_bytes key,
               struct assent_bytes *value)
{
    return get_value(txn, table, key, value, NULL);
}

bool store_get_prefix(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                      struct assent_bytes *prefix, size_t *size)
{
    *size = 0;
    const bool found = get_value(txn, table, key, prefix, size);
    if (found && *size == 0)
        *size = prefix->size;
    return found;
}

/* What is mixed into the digest besides key and value. */
enum change { CHANGE_PUT = 1, CHANGE_DEL = 2, CHANGE_NOTE = 3 };

static void mix(struct store_txn *txn, enum change change, enum store_table table, struct assent_bytes key,
                struct assent_bytes value)
{
    uint64_t seed = txn->digest + ((uint64_t)change << 8 | (uint64_t)table);
    uint64_t h = XXH3_64bits_withSeed(key.base, key.size, seed);
    if (change != CHANGE_DEL)
        h = XXH3_64bits_withSeed(value.base, value.size, h + key.size);
    txn->digest = h;
    txn->store->writes[table]++;
}

static void put(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                struct assent_bytes value)
{
    MDB_val k = checked_key(key), v = val(value);
    struct store *store = txn->store;
    assert(txn->write);
    if (recent_keeps(table)) {
        if (store->walks[table] == 0 && recent_put(store->recent, table, key, value))
            return;
        recent_forget(store->recent, table, key);
    }
    store->unsettled += 1 + (uint32_t)(value.size / CHANGE_BYTES);
    must(store_row_put(store, table, k, v, 0), "put");
}

void store_put(struct store_txn *txn, enum store_table table, struct assent_bytes key,
               struct assent_bytes value)
{
    mix(txn, CHANGE_PUT, table, key, value);
    put(txn, table, key, value);
}

void store_put_noted(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                     struct assent_bytes value)
{
    put(txn, table, key, value);
    txn->store->writes[table]++;
}

void store_del_noted(struct store_txn *txn, enum store_table table, struct assent_bytes key)
{
    MDB_val k = checked_key(key);
    assert(txn->write);
    txn->store->unsettled++;
    int rc = store_row_del(txn->store, table, k);
    if (rc != MDB_NOTFOUND)
        must(rc, "delete");
    txn->store->writes[table]++;
}

void store_note(struct store_txn *txn, enum store_table table, struct assent_bytes key,
                struct assent_bytes value)
{
    assert(txn->write);
    mix(txn, CHANGE_NOTE, table, key, value);
}

/* A row is deleted that may be here.  PUT: it was, and LMDB learns of its end later; GONE: it was gone
 * before; UNKNOWN: LMDB has to delete it. */
static enum recent_state take_away(struct store *store, enum store_table table, struct assent_bytes key)
{
    struct assent_bytes value;
    enum recent_state state = recent_get(store->recent, table, key, &value);
    if (state == RECENT_UNKNOWN || state == RECENT_GONE)
        return state;
    if (store->walks[table] == 0 && recent_del(store->recent, table, key))
        return RECENT_PUT;
    assert(state == RECENT_SAME); /* a table that is walked was given before */
    recent_forget(store->recent, table, key);
    return RECENT_UNKNOWN;
}

bool store_del(struct store_txn *txn, enum store_table table, struct assent_bytes key)
{
    MDB_val k = checked_key(key);
    assert(txn->write);
    /* The key may lie in the page the delete compacts: mix first, and take it back when nothing
     * was there. */
    uint64_t before = txn->digest;
    mix(txn, CHANGE_DEL, table, key, (struct assent_bytes){NULL, 0});
    enum recent_state state = recent_keeps(table) ? take_away(txn->store, table, key) : RECENT_UNKNOWN;
    if (state == RECENT_PUT)
        return true;
    txn->store->unsettled++;
    int rc = state == RECENT_GONE ? MDB_NOTFOUND : store_row_del(txn->store, table, k);
    if (rc == MDB_NOTFOUND) {
        txn->digest = before;
        return false;
    }
    must(rc, "delete");
    return true;
}

uint64_t store_count(struct store_txn *txn, enum store_table table)
{
    MDB_stat stat;
    if (sees_recent(txn))
        store_give_table(txn->store, table);
    must(mdb_stat(txn->mdb, txn->store->tables[table], &stat), "count");
    return stat.ms_entries;
}

uint64_t store_writes(const struct store *store, enum store_table table)
{
    return store->writes[table];
}
