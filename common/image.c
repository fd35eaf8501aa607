/* The header of an image, and the reader of its body; see image.h. */
#include "common/image.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>
#include <zstd_errors.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "assent/error.h"

#define FORMAT_PLAIN       2
#define FORMAT_COMPRESSED  3
#define PLAIN_HEADER_BYTES 64
#define BACKUP_COVER_BYTES 64
#define INPUT_BYTES        (256u * 1024)

static const uint8_t magic[8] = {'A', 'S', 'S', 'E', 'N', 'T', 'S', 'M'};

/* The header after the magic, in words of 64 bits. */
enum { FORMAT, INDEX, TIME, RUNNING_DIGEST, ROWS, STORED_SIZE, DIGEST, PLAIN_SIZE, WORDS };

struct image_decoder {
    XXH3_state_t *hash;
    ZSTD_DCtx *zstd; /* NULL: the body is plain */
    ZSTD_inBuffer input;
    bool in_frame;
    uint8_t buffer[INPUT_BYTES];
};

size_t image_header_size(const struct image_header *h)
{
    return h->compressed ? IMAGE_HEADER_BYTES_MAX : PLAIN_HEADER_BYTES;
}

void image_header_encode(const struct image_header *h, uint8_t out[IMAGE_HEADER_BYTES_MAX])
{
    const uint64_t format = h->compressed ? FORMAT_COMPRESSED : FORMAT_PLAIN;
    uint64_t words[WORDS] = {[FORMAT] = format << 32,
                             [INDEX] = h->index,
                             [TIME] = (uint64_t)h->time_us,
                             [RUNNING_DIGEST] = h->running_digest,
                             [ROWS] = h->rows,
                             [STORED_SIZE] = h->stored_size,
                             [DIGEST] = h->digest,
                             [PLAIN_SIZE] = h->plain_size};
    for (int i = 0; i < WORDS; i++)
        words[i] = htobe64(words[i]);
    memcpy(out, magic, sizeof magic);
    memcpy(out + sizeof magic, words, sizeof words);
}

int image_fail(struct image_reader *r, int code, const char *why)
{
    if (r->code == ASSENT_OK) {
        r->code = code;
        (void)snprintf(r->why, sizeof r->why, "%s", why);
    }
    return r->code;
}

/* Returns fewer bytes at the end of the file or after a failure. */
static size_t read_at(struct image_reader *r, uint64_t offset, uint8_t *out, size_t size)
{
    size_t got = 0;
    while (got < size && r->code == ASSENT_OK) {
        const ssize_t n = pread(r->fd, out + got, size - got, (off_t)(offset + got));
        if (n == 0)
            break;
        if (n > 0)
            got += (size_t)n;
        else if (errno != EINTR)
            image_fail(r, ASSENT_IO, strerror(errno));
    }
    return got;
}

static int read_header(struct image_reader *r, uint64_t offset)
{
    uint8_t head[IMAGE_HEADER_BYTES_MAX] = {0};
    uint64_t words[WORDS];
    struct stat st;
    if (fstat(r->fd, &st) != 0)
        return image_fail(r, ASSENT_IO, strerror(errno));
    if (read_at(r, offset, head, sizeof head) < PLAIN_HEADER_BYTES || memcmp(head, magic, sizeof magic) != 0)
        return image_fail(r, ASSENT_CORRUPT, "not a backup or a snapshot of assent");
    memcpy(words, head + sizeof magic, sizeof words);
    for (int i = 0; i < WORDS; i++)
        words[i] = be64toh(words[i]);
    const bool compressed = words[FORMAT] == (uint64_t)FORMAT_COMPRESSED << 32;
    if (!compressed && words[FORMAT] != (uint64_t)FORMAT_PLAIN << 32)
        return image_fail(r, ASSENT_UNSUPPORTED, "an image of a format this version does not know");
    r->header = (struct image_header){.compressed = compressed,
                                      .index = words[INDEX],
                                      .time_us = (int64_t)words[TIME],
                                      .running_digest = words[RUNNING_DIGEST],
                                      .rows = words[ROWS],
                                      .stored_size = words[STORED_SIZE],
                                      .plain_size = words[compressed ? PLAIN_SIZE : STORED_SIZE],
                                      .digest = words[DIGEST]};
    r->body_offset = offset + image_header_size(&r->header);
    const uint64_t file_size = (uint64_t)st.st_size;
    if (file_size <= r->body_offset || file_size - r->body_offset != r->header.stored_size)
        return image_fail(r, ASSENT_CORRUPT, "the image is cut off");
    return r->code;
}

int image_open(struct image_reader *r, const char *path, uint64_t offset)
{
    *r = (struct image_reader){.fd = open(path, O_RDONLY | O_CLOEXEC)};
    if (r->fd < 0)
        return image_fail(r, errno == ENOENT ? ASSENT_NOT_FOUND : ASSENT_IO, strerror(errno));
    if (read_header(r, offset) != ASSENT_OK)
        return r->code;
    struct image_decoder *d = r->decoder = calloc(1, sizeof *d);
    if (d != NULL) {
        d->hash = XXH3_createState();
        d->zstd = r->header.compressed ? ZSTD_createDCtx() : NULL;
    }
    if (d == NULL || d->hash == NULL || (r->header.compressed && d->zstd == NULL))
        return image_fail(r, ASSENT_NOMEM, "out of memory");
    if (d->zstd != NULL)
        (void)ZSTD_DCtx_setParameter(d->zstd, ZSTD_d_windowLogMax, IMAGE_WINDOW_LOG_MAX);
    image_rewind(r);
    return r->code;
}

int image_open_file(struct image_reader *r, const char *path)
{
    uint8_t start[8];
    *r = (struct image_reader){.fd = open(path, O_RDONLY | O_CLOEXEC)};
    const bool backup = r->fd >= 0 && read_at(r, 0, start, sizeof start) == sizeof start &&
                        memcmp(start, "ASSENTBK", sizeof start) == 0;
    image_close(r);
    return image_open(r, path, backup ? BACKUP_COVER_BYTES : 0);
}

void image_rewind(struct image_reader *r)
{
    struct image_decoder *d = r->decoder;
    r->stored_read = r->plain_read = 0;
    d->input = (ZSTD_inBuffer){d->buffer, 0, 0};
    d->in_frame = false;
    (void)XXH3_64bits_reset(d->hash);
    if (d->zstd != NULL)
        (void)ZSTD_DCtx_reset(d->zstd, ZSTD_reset_session_only);
}

static size_t read_stored(struct image_reader *r, uint8_t *out, size_t size)
{
    const uint64_t left = r->header.stored_size - r->stored_read;
    const size_t got = read_at(r, r->body_offset + r->stored_read, out, size < left ? size : (size_t)left);
    r->stored_read += got;
    return got;
}

static void report_zstd_error(struct image_reader *r, size_t error)
{
    char why[sizeof r->why];
    (void)snprintf(why, sizeof why, "the image cannot be decompressed: %s", ZSTD_getErrorName(error));
    image_fail(r, ZSTD_getErrorCode(error) == ZSTD_error_memory_allocation ? ASSENT_NOMEM : ASSENT_CORRUPT,
               why);
}

static size_t decompress(struct image_reader *r, void *out, size_t size)
{
    struct image_decoder *d = r->decoder;
    ZSTD_outBuffer output = {out, size, 0};
    while (output.pos < size && r->code == ASSENT_OK) {
        if (d->input.pos == d->input.size)
            d->input = (ZSTD_inBuffer){d->buffer, read_stored(r, d->buffer, sizeof d->buffer), 0};
        if (d->input.size == 0 && !d->in_frame)
            break;
        const size_t before = output.pos, rv = ZSTD_decompressStream(d->zstd, &output, &d->input);
        d->in_frame = rv != 0;
        if (ZSTD_isError(rv))
            report_zstd_error(r, rv);
        else if (d->in_frame && d->input.size == 0 && output.pos == before)
            image_fail(r, ASSENT_CORRUPT, "the image ends inside a compressed frame");
    }
    return output.pos;
}

size_t image_read(struct image_reader *r, uint8_t *out, size_t size)
{
    if (r->code != ASSENT_OK)
        return 0;
    const size_t got = r->header.compressed ? decompress(r, out, size) : read_stored(r, out, size);
    (void)XXH3_64bits_update(r->decoder->hash, out, got);
    r->plain_read += got;
    if (r->plain_read > r->header.plain_size)
        image_fail(r, ASSENT_CORRUPT, "the image is longer than its header says");
    else if (got < size && r->plain_read < r->header.plain_size)
        image_fail(r, ASSENT_CORRUPT, "the image is shorter than its header says");
    else if (got < size && XXH3_64bits_digest(r->decoder->hash) != r->header.digest)
        image_fail(r, ASSENT_CORRUPT, "the image does not match its digest");
    return r->code == ASSENT_OK ? got : 0;
}

void image_evict(const struct image_reader *r)
{
    (void)posix_fadvise(r->fd, 0, (off_t)(r->body_offset + r->stored_read), POSIX_FADV_DONTNEED);
}

void image_close(struct image_reader *r)
{
    if (r->decoder != NULL) {
        (void)XXH3_freeState(r->decoder->hash);
        (void)ZSTD_freeDCtx(r->decoder->zstd);
        free(r->decoder);
        r->decoder = NULL;
    }
    if (r->fd >= 0)
        (void)close(r->fd);
    r->fd = -1;
}
