/* The image of a store in one file: written from a read transaction, checked and read back with
 * bounded memory.
 *
 * common/image.h has the header and the compression.  The plain body, numbers big-endian: rows
 * [u8 table + 1, u16 key size, u32 value size, key, value] in table and key order, then a u8 0.  Equal
 * states give equal plain bodies, and with the same version of zstd equal files. */
#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <zstd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "assent/error.h"
#include "assent/limits.h"
#include "common/codec/bytes.h"
#include "common/codec/command.h"
#include "common/image.h"
#include "common/planted.h"
#include "statemachine/store/store_private.h"

#define ROW_HEAD     7
#define BUFFER_BYTES (1024u * 1024)
/* An image is synced after each piece of this size.  A sync waits until the disk has kept all that it was
 * given, whoever gave it: so those of the log stay short while an image is written. */
#define SYNC_BYTES (1u * 1024 * 1024)
/* So much of it is in the system's memory, where gigabytes that become free at once would hold up the disk:
 * many virtual machines hand them back by the thread that serves it. */
#define CACHED_BYTES (8u * 1024 * 1024)

static void put_be(uint8_t *p, int width, uint64_t v)
{
    for (int i = 0; i < width; i++)
        p[i] = (uint8_t)(v >> (8 * (width - 1 - i)));
}

static uint64_t get_be(const uint8_t *p, int width)
{
    uint64_t v = 0;
    for (int i = 0; i < width; i++)
        v = v << 8 | p[i];
    return v;
}

static int io_code(int error)
{
    return error == ENOSPC || error == EDQUOT ? ASSENT_NO_SPACE : ASSENT_IO;
}

/* ---- writing */

struct sink {
    int fd;
    int error; /* errno of the first failure */
    const struct store *store;
    struct image_header header;
    uint64_t synced, evicted; /* bytes of the stored body */
    size_t used;
    uint8_t *buffer;
    XXH3_state_t *hash;
    ZSTD_CCtx *zstd; /* NULL: the body is plain */
    ZSTD_outBuffer output;
    struct store_seal_keys seal_keys;
};

static void write_all(struct sink *s, const uint8_t *p, size_t size)
{
    while (size > 0 && s->error == 0) {
        ssize_t n = write(s->fd, p, size);
        if (n > 0) {
            p += n;
            size -= (size_t)n;
        } else if (n < 0 && errno != EINTR) {
            s->error = errno;
        }
    }
}

/* An error must be kept: a later fsync() does not report it again. */
static void write_body(struct sink *s, const uint8_t *p, size_t size)
{
    struct statvfs disk;
    if (s->error == 0 && fstatvfs(s->fd, &disk) == 0 && disk.f_blocks > 0 &&
        disk.f_bavail * disk.f_frsize < s->store->reserve_bytes + size)
        s->error = ENOSPC; /* a full disk would end the process at another write */
    write_all(s, p, size);
    s->header.stored_size += size;
    if (s->error != 0 || s->header.stored_size - s->synced < SYNC_BYTES)
        return;
    if (fdatasync(s->fd) != 0)
        s->error = errno;
    s->synced = s->header.stored_size;
    if (s->synced - s->evicted >= CACHED_BYTES) {
        (void)posix_fadvise(s->fd, 0, 0, POSIX_FADV_DONTNEED);
        s->evicted = s->synced;
    }
}

static void compress_buffer(struct sink *s, bool last)
{
    ZSTD_inBuffer input = {s->buffer, s->used, 0};
    for (bool more = true; more && s->error == 0;) {
        const size_t left =
            ZSTD_compressStream2(s->zstd, &s->output, &input, last ? ZSTD_e_end : ZSTD_e_continue);
        more = last ? left != 0 : input.pos < input.size;
        if (ZSTD_isError(left)) {
            s->error = ENOMEM; /* nothing else can fail with these parameters */
        } else if (last || s->output.pos == s->output.size) {
            write_body(s, s->output.dst, s->output.pos);
            s->output.pos = 0;
        }
    }
}

static void sink_flush(struct sink *s, bool last)
{
    XXH3_64bits_update(s->hash, s->buffer, s->used);
    if (s->zstd != NULL)
        compress_buffer(s, last);
    else
        write_body(s, s->buffer, s->used);
    s->header.plain_size += s->used;
    s->used = 0;
}

static void note_seal_keys(struct store_seal_keys *keys, struct assent_bytes value)
{
    for (uint32_t key; command_find_seal(&value, &key) != NULL;) {
        uint32_t i = 0;
        while (i < keys->n && keys->numbers[i] != key)
            i++;
        if (i == keys->n && i < STORE_SEAL_KEYS_MAX)
            keys->numbers[keys->n++] = key;
    }
}

/* `assentctl key status` of releases before format 3 searches the bytes of a backup for sealed texts.  If it
 * found none, it would tell the operator that no key is needed.  So a frame that decompression skips names
 * each key in use once. */
static void write_seal_keys(struct sink *s)
{
    char text[STORE_SEAL_KEYS_MAX * sizeof SEALED_MARK "4294967295:"];
    uint32_t size = 0;
    for (uint32_t i = 0; i < s->seal_keys.n; i++)
        size +=
            (uint32_t)snprintf(text + size, sizeof text - size, SEALED_MARK "%u:", s->seal_keys.numbers[i]);
    const uint32_t head[] = {htole32(ZSTD_MAGIC_SKIPPABLE_START), htole32(size)};
    write_body(s, (const uint8_t *)head, sizeof head);
    write_body(s, (const uint8_t *)text, size);
}

static void sink_put(struct sink *s, const uint8_t *p, size_t size)
{
    while (size > 0) {
        size_t n = BUFFER_BYTES - s->used < size ? BUFFER_BYTES - s->used : size;
        memcpy(s->buffer + s->used, p, n);
        s->used += n;
        p += n;
        size -= n;
        if (s->used == BUFFER_BYTES)
            sink_flush(s, false);
    }
}

static uint64_t sink_table(struct sink *s, struct store_txn *read, int table)
{
    struct store_cursor c;
    struct assent_bytes key, value;
    struct row_sum found = {0, 0};
    char why[128];
    const uint32_t mark = store_mark_values(read);
    store_cursor_open(&c, read, (enum store_table)table);
    bool more = store_cursor_seek(&c, (struct assent_bytes){NULL, 0}, &key, &value);
    for (; more && s->error == 0; more = store_cursor_next(&c, &key, &value)) {
        uint8_t head[ROW_HEAD];
        assert(value.size <= STORE_VALUE_BYTES_MAX);
        head[0] = (uint8_t)(table + 1);
        put_be(head + 1, 2, key.size);
        put_be(head + 3, 4, value.size);
        sink_put(s, head, sizeof head);
        sink_put(s, key.base, key.size);
        sink_put(s, value.base, value.size);
        if (s->zstd != NULL)
            note_seal_keys(&s->seal_keys, value);
        totals_add_row(&found, history_hash_row((enum store_table)table, key, value));
        store_release_values(read, mark);
    }
    store_cursor_close(&c);
    const struct row_sum expected = store_sum_table(read, (enum store_table)table);
    if (s->error == 0 && !totals_check_scan((enum store_table)table, found, expected, why, sizeof why))
        cache_report_damage(read->history->cache, why);
    return found.rows;
}

static void sink_image(struct sink *s, struct store_txn *read)
{
    uint8_t head[IMAGE_HEADER_BYTES_MAX] = {0};
    struct image_header *h = &s->header;
    const size_t head_size = image_header_size(h);
    write_all(s, head, head_size); /* its place; filled in below */
    for (int t = 0; t < STORE_TABLE_NR; t++)
        if (!PLANTED(SNAPSHOT_WITHOUT_KEYS) || t != STORE_REPLIES)
            h->rows += sink_table(s, read, t);
    sink_put(s, (const uint8_t[]){0}, 1);
    sink_flush(s, true);
    if (s->seal_keys.n > 0)
        write_seal_keys(s);
    h->digest = XXH3_64bits_digest(s->hash);
    image_header_encode(h, head);
    if (s->error == 0 && pwrite(s->fd, head, head_size, 0) != (ssize_t)head_size)
        s->error = errno != 0 ? errno : EIO;
    if (s->error == 0 && fsync(s->fd) != 0)
        s->error = errno;
}

static bool sink_allocate(struct sink *s)
{
    s->buffer = malloc(BUFFER_BYTES);
    s->hash = XXH3_createState();
    if (s->buffer == NULL || s->hash == NULL)
        return false;
    XXH3_64bits_reset(s->hash);
    if (!s->header.compressed)
        return true;
    s->output = (ZSTD_outBuffer){malloc(BUFFER_BYTES), BUFFER_BYTES, 0};
    s->zstd = ZSTD_createCCtx();
    return s->output.dst != NULL && s->zstd != NULL &&
           !ZSTD_isError(ZSTD_CCtx_setParameter(s->zstd, ZSTD_c_compressionLevel, STORE_COMPRESSION_LEVEL));
}

int store_dump(struct store_txn *read, const char *path, bool compress, uint64_t *size, uint64_t *digest,
               char *err, size_t err_size)
{
    struct sink s = {.fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600),
                     .store = read->store,
                     .header = {.compressed = compress,
                                .index = read->place.index,
                                .time_us = read->place.time_us,
                                .running_digest = read->digest}};
    if (s.fd < 0) {
        int error = errno;
        snprintf(err, err_size, "%s: %s", path, strerror(error));
        return io_code(error);
    }
    if (sink_allocate(&s))
        sink_image(&s, read);
    else
        s.error = ENOMEM;
    free(s.buffer);
    free(s.output.dst);
    ZSTD_freeCCtx(s.zstd);
    XXH3_freeState(s.hash);
    if (close(s.fd) != 0 && s.error == 0)
        s.error = errno;
    if (s.error != 0) {
        unlink(path);
        snprintf(err, err_size, "%s: %s", path, strerror(s.error));
        return s.error == ENOMEM ? ASSENT_NOMEM : io_code(s.error);
    }
    *size = image_header_size(&s.header) + s.header.stored_size;
    *digest = s.header.digest;
    return ASSENT_OK;
}

/* ---- reading */

struct source {
    struct image_reader image;
    uint64_t left; /* bytes of the plain body not handed out yet */
    uint8_t *buffer;
    size_t capacity, start, end;
    int table; /* of the last row */
    struct store_key key;
    struct store *store; /* gets the rows; or NULL, and then `visit` does */
    store_visit_fn visit;
    void *data;
    struct store_seal_keys seal_keys;
};

static int spoil(struct source *s, int code, const char *why)
{
    return image_fail(&s->image, code, why);
}

/* The next `size` bytes of the body in one piece, borrowed until the next call; NULL: the body
 * is shorter. */
static const uint8_t *take(struct source *s, size_t size)
{
    if (size > s->left) {
        spoil(s, ASSENT_CORRUPT, "a row reaches beyond the end of the image");
        return NULL;
    }
    if (s->end - s->start < size) {
        memmove(s->buffer, s->buffer + s->start, s->end - s->start);
        s->end -= s->start;
        s->start = 0;
        if (size > s->capacity) {
            uint8_t *larger = realloc(s->buffer, size);
            if (larger == NULL) {
                spoil(s, ASSENT_NOMEM, "out of memory");
                return NULL;
            }
            s->buffer = larger;
            s->capacity = size;
        }
        s->end += image_read(&s->image, s->buffer + s->end, s->capacity - s->end);
        if (s->end < size) {
            spoil(s, ASSENT_CORRUPT, "the image is shorter than its header says");
            return NULL;
        }
    }
    const uint8_t *p = s->buffer + s->start;
    s->start += size;
    s->left -= size;
    return p;
}

/* One row into the store.  Returns its bytes; 0: the end mark or a failure. */
static size_t load_row(struct source *s)
{
    const uint8_t *p = take(s, 1);
    if (p == NULL || p[0] == 0)
        return 0;
    int table = p[0] - 1;
    p = take(s, ROW_HEAD - 1);
    if (p == NULL)
        return 0;
    size_t key_size = (size_t)get_be(p, 2), value_size = (size_t)get_be(p + 2, 4);
    if (table >= STORE_TABLE_NR || key_size < 1 || key_size > STORE_KEY_MAX ||
        value_size > STORE_VALUE_BYTES_MAX) {
        spoil(s, ASSENT_CORRUPT, "a row that cannot be");
        return 0;
    }
    p = take(s, key_size + value_size);
    if (p == NULL)
        return 0;
    const struct assent_bytes key = {p, key_size}, value = {p + key_size, value_size};
    if (table > s->table)
        key_init(&s->key);
    if (table < s->table || bytes_compare(key, key_bytes(&s->key)) <= 0) {
        spoil(s, ASSENT_CORRUPT, "rows are out of order");
        return 0;
    }
    if (s->store != NULL) {
        store_append_row(s->store, (enum store_table)table, key_bytes(&s->key), key, value);
        store_write_partial_batch(s->store);
    } else {
        note_seal_keys(&s->seal_keys, value);
        s->visit(s->data, (enum store_table)table, key, value);
    }
    s->table = table;
    key_init(&s->key);
    key_tail(&s->key, key);
    return ROW_HEAD + key_size + value_size;
}

static int load_body(struct source *s, const struct image_header *h)
{
    uint64_t rows = 0, cached = 0;
    for (size_t n; s->image.code == ASSENT_OK && (n = load_row(s)) > 0; rows++) {
        cached += n;
        if (cached >= CACHED_BYTES) {
            cached = 0;
            image_evict(&s->image); /* its memory is the state's now */
        }
    }
    if (s->image.code == ASSENT_OK && (s->left != 0 || rows != h->rows))
        spoil(s, ASSENT_CORRUPT, "the image holds more or fewer rows than it says");
    return s->image.code;
}

/* The header repeats what the image's own META says; a mismatch is an image somebody
 * else made. */
static int check_place(struct source *s, struct store *store, const struct image_header *h)
{
    struct store_txn *txn = &store->writer;
    if (!store_place_read(txn) || txn->place.index != h->index || txn->place.time_us != h->time_us ||
        txn->digest != h->running_digest)
        spoil(s, ASSENT_CORRUPT, "the header contradicts the content");
    return s->image.code;
}

/* Open an image and verify all of it, before anything is thrown away for it. */
static int source_open(struct source *s, const char *path, uint64_t offset)
{
    *s = (struct source){.buffer = malloc(BUFFER_BYTES), .capacity = BUFFER_BYTES};
    if (image_open(&s->image, path, offset) != ASSENT_OK)
        return s->image.code;
    if (s->buffer == NULL)
        return spoil(s, ASSENT_NOMEM, "out of memory");
    while (image_read(&s->image, s->buffer, s->capacity) == s->capacity)
        continue;
    image_rewind(&s->image);
    s->left = s->image.header.plain_size;
    return s->image.code;
}

static int source_close(struct source *s, const char *path, char *err, size_t err_size)
{
    if (s->image.code != ASSENT_OK)
        snprintf(err, err_size, "%s: %s", path, s->image.why);
    free(s->buffer);
    image_close(&s->image);
    return s->image.code;
}

int store_restore(struct store *store, const char *path, char *err, size_t err_size)
{
    struct source s;
    const struct image_header *h = &s.image.header;
    assert(!store->writing);
    if (source_open(&s, path, 0) == ASSENT_OK) {
        store_wipe(store);
        s.store = store;
        if (load_body(&s, h) == ASSENT_OK && check_place(&s, store, h) == ASSENT_OK) {
            store_write_batch(store, true); /* from now on it is a state */
            const int code = store_sync(store);
            if (code != ASSENT_OK)
                spoil(&s, code, "the restored state cannot be written");
        }
        if (s.image.code != ASSENT_OK)
            store_wipe(store); /* half an image is no state */
    }
    return source_close(&s, path, err, err_size);
}

int store_image_check(const char *path, uint64_t offset, struct store_image *out, store_visit_fn visit,
                      void *data, char *err, size_t err_size)
{
    struct source s;
    const struct image_header *h = &s.image.header;
    if (source_open(&s, path, offset) == ASSENT_OK) {
        s.visit = visit;
        s.data = data;
        (void)load_body(&s, h);
    }
    *out = (struct store_image){.index = h->index,
                                .time_us = h->time_us,
                                .size = image_header_size(h) + h->stored_size,
                                .digest = h->digest,
                                .seal_keys = s.seal_keys};
    return source_close(&s, path, err, err_size);
}
