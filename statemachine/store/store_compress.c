/* Large values of transactions, compressed in LMDB.
 *
 * Compression is local to a replica: digests, images and callers see only plain values, so replicas may link
 * different versions of zstd.  A compressed value is one zstd frame; the row's check tells it from a plain
 * one (store_row.c).  The frame's first block is small, so that the start of a value can be read alone.
 *
 * Callers keep pointers into a large value while they write other rows, since LMDB never moves its pages.  A
 * decompressed copy therefore stays until the next store_begin() or store_release_values(). */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zstd.h>

#include "statemachine/store/store_private.h"

/* A smaller value takes no more than a page anyway. */
#define COMPRESS_ABOVE_BYTES 4096
/* One command may read thousands of values of a MiB each.  Beyond this many bytes, copies go to temporary
 * files, which the kernel can evict like the pages of the state. */
#define HEAP_BYTES_MAX (UINT64_C(64) << 20)
/* Each file takes one of the process's 65,530 mappings. */
#define MAPPINGS_MAX 30000
/* zstd decodes the next block as soon as it has handed out all of one, so the first exceeds the prefix. */
#define FIRST_BLOCK_BYTES (STORE_PREFIX_BYTES + 1)

struct value_copy {
    uint8_t *base; /* the plain value, then the stored one, by which it is found again */
    size_t plain_size, stored_size;
    uint32_t check;
    uint32_t older; /* the previous copy in its bucket, counted from 1; 0: none */
    bool mapped;
};

/* Returns the size of the frame; 0: it does not fit into `out`. */
static size_t compress_frame(ZSTD_CCtx *zstd, MDB_val value, ZSTD_outBuffer out)
{
    ZSTD_inBuffer in = {value.mv_data, FIRST_BLOCK_BYTES, 0};
    if (ZSTD_isError(ZSTD_CCtx_reset(zstd, ZSTD_reset_session_only)) ||
        ZSTD_isError(ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, STORE_COMPRESSION_LEVEL)) ||
        ZSTD_isError(ZSTD_CCtx_setPledgedSrcSize(zstd, value.mv_size)) ||
        ZSTD_compressStream2(zstd, &out, &in, ZSTD_e_flush) != 0)
        return 0;
    in.size = value.mv_size;
    return ZSTD_compressStream2(zstd, &out, &in, ZSTD_e_end) == 0 ? out.pos : 0;
}

bool store_compress_value(struct store *store, enum store_table table, MDB_val value, MDB_val *out)
{
    if (value.mv_size <= COMPRESS_ABOVE_BYTES || !store->compresses ||
        (table != STORE_TXNS && table != STORE_BRANCHES))
        return false;
    if (store->zstd == NULL)
        store->zstd = ZSTD_createCCtx();
    /* Ciphertext in base64 shrinks by just under a quarter, which is not worth decompressing at each read. */
    const size_t worthwhile = value.mv_size / 10 * 7;
    out->mv_data = store->zstd != NULL ? malloc(worthwhile) : NULL;
    if (out->mv_data == NULL)
        return false;
    out->mv_size = compress_frame(store->zstd, value, (ZSTD_outBuffer){out->mv_data, worthwhile, 0});
    if (out->mv_size == 0)
        free(out->mv_data);
    return out->mv_size > 0;
}

void store_set_compression(struct store *store, bool on)
{
    store->compresses = on;
}

/* NULL: there is no space for it. */
static uint8_t *map_temporary_file(const char *dir, size_t size)
{
    char path[4096];
    const int fd = store_in_dir(path, sizeof path, dir, "value-XXXXXX") ? mkostemp(path, O_CLOEXEC) : -1;
    if (fd < 0)
        return NULL;
    (void)unlink(path);
    void *base = posix_fallocate(fd, 0, (off_t)size) == 0
                     ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
                     : MAP_FAILED;
    (void)close(fd);
    return base != MAP_FAILED ? base : NULL;
}

/* There are as many buckets as the list has capacity. */
static uint32_t *find_bucket(const struct value_copies *all, uint32_t check)
{
    return &all->buckets[check & (all->capacity - 1)];
}

static void link_copy(struct value_copies *all, uint32_t i)
{
    uint32_t *bucket = find_bucket(all, all->items[i].check);
    all->items[i].older = *bucket;
    *bucket = i + 1;
}

static void grow_copies(struct value_copies *all)
{
    all->capacity = all->capacity == 0 ? 16 : 2 * all->capacity;
    all->items = realloc(all->items, all->capacity * sizeof *all->items);
    free(all->buckets);
    all->buckets = calloc(all->capacity, sizeof *all->buckets);
    if (all->items == NULL || all->buckets == NULL)
        store_broken("decompress a row", ENOMEM);
    for (uint32_t i = 0; i < all->n; i++)
        link_copy(all, i);
}

static struct value_copy *add_copy(struct store_txn *txn, struct value_copy copy)
{
    struct value_copies *all = txn->copies;
    const size_t size = copy.plain_size + copy.stored_size;
    if (all->n == all->capacity)
        grow_copies(all);
    if (all->heap_bytes + size > HEAP_BYTES_MAX && all->n < MAPPINGS_MAX && size > STORE_PREFIX_BYTES)
        copy.base = map_temporary_file(txn->store->dir, size);
    copy.mapped = copy.base != NULL;
    if (!copy.mapped) {
        copy.base = malloc(size);
        all->heap_bytes += size;
    }
    if (all->zstd == NULL)
        all->zstd = ZSTD_createDCtx();
    if (copy.base == NULL || all->zstd == NULL)
        store_broken("decompress a row", ENOMEM);
    all->items[all->n] = copy;
    link_copy(all, all->n);
    return &all->items[all->n++];
}

static size_t read_plain_size(MDB_val stored)
{
    const unsigned long long size = ZSTD_getFrameContentSize(stored.mv_data, stored.mv_size);
    if (size > STORE_VALUE_BYTES_MAX) /* also zstd's codes for "unknown" and "error" */
        store_broken("decompress a row", MDB_CORRUPTED);
    return (size_t)size;
}

struct assent_bytes store_decompress_prefix(struct store_txn *txn, MDB_val stored, uint32_t check,
                                            size_t *size)
{
    *size = read_plain_size(stored);
    /* Without a stored value the copy is never found again. */
    const struct value_copy *c =
        add_copy(txn, (struct value_copy){.plain_size = STORE_PREFIX_BYTES, .check = check});
    ZSTD_DCtx *zstd = txn->copies->zstd;
    ZSTD_inBuffer in = {stored.mv_data, stored.mv_size, 0};
    ZSTD_outBuffer out = {c->base, STORE_PREFIX_BYTES, 0};
    if (ZSTD_isError(ZSTD_DCtx_reset(zstd, ZSTD_reset_session_only)) ||
        ZSTD_isError(ZSTD_decompressStream(zstd, &out, &in)) || out.pos != out.size)
        return store_decompress_value(txn, stored, check); /* which needs no buffers, and reports damage */
    return (struct assent_bytes){c->base, out.pos};
}

struct assent_bytes store_decompress_value(struct store_txn *txn, MDB_val stored, uint32_t check)
{
    const struct value_copies *all = txn->copies;
    for (uint32_t i = all->n > 0 ? *find_bucket(all, check) : 0; i > 0; i = all->items[i - 1].older) {
        const struct value_copy *c = &all->items[i - 1];
        if (c->check == check && c->stored_size == stored.mv_size &&
            memcmp(c->base + c->plain_size, stored.mv_data, stored.mv_size) == 0)
            return (struct assent_bytes){c->base, c->plain_size};
    }
    const size_t size = read_plain_size(stored);
    struct value_copy *c =
        add_copy(txn, (struct value_copy){.plain_size = size, .stored_size = stored.mv_size, .check = check});
    if (ZSTD_decompressDCtx(all->zstd, c->base, size, stored.mv_data, stored.mv_size) != size)
        store_broken("decompress a row", MDB_CORRUPTED);
    memcpy(c->base + size, stored.mv_data, stored.mv_size);
    return (struct assent_bytes){c->base, size};
}

static void drop_copies(struct value_copies *all, uint32_t keep)
{
    while (all->n > keep) {
        const struct value_copy *c = &all->items[--all->n];
        const size_t size = c->plain_size + c->stored_size;
        *find_bucket(all, c->check) = c->older;
        if (c->mapped) {
            (void)munmap(c->base, size);
        } else {
            free(c->base);
            all->heap_bytes -= size;
        }
    }
}

uint32_t store_mark_values(const struct store_txn *txn)
{
    return txn->copies->n;
}

void store_release_values(struct store_txn *txn, uint32_t mark)
{
    assert(mark <= txn->copies->n);
    drop_copies(txn->copies, mark);
}

void store_close_copies(struct value_copies *all)
{
    drop_copies(all, 0);
    free(all->items);
    free(all->buckets);
    (void)ZSTD_freeDCtx(all->zstd);
}
