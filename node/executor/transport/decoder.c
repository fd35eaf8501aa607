/* Content codings, by zlib, libbrotli and libzstd. */
#include "node/executor/transport/decoder.h"

#include <brotli/decode.h>
#include <stdlib.h>
#include <string.h>
#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>

#include "common/call/url.h"
#include "common/codec/bytes.h"

#define PIECE_BYTES     16384
#define GZIP_FIRST_BYTE 0x1f
#define ZSTD_WINDOW_LOG 23 /* 8 MB, the most that HTTP allows (RFC 9659) */

struct decoder {
    enum decoder_coding coding;
    bool complete;
    bool padding; /* the stream has ended, and what follows is ignored */
    bool has_zlib;
    z_stream zlib;
    BrotliDecoderState *brotli;
    ZSTD_DCtx *zstd;
};

/* What one step reads and writes; it advances `in` and sets `out_size`. */
struct step {
    struct assent_bytes in;
    size_t out_size;
    uint8_t out[PIECE_BYTES];
};

static enum decoder_coding find_coding(struct assent_bytes name)
{
    static const struct {
        const char *name;
        enum decoder_coding coding;
    } rows[] = {{"", DECODER_IDENTITY}, {"identity", DECODER_IDENTITY}, {"none", DECODER_IDENTITY},
                {"gzip", DECODER_GZIP}, {"x-gzip", DECODER_GZIP},       {"deflate", DECODER_DEFLATE},
                {"br", DECODER_BROTLI}, {"zstd", DECODER_ZSTD}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        if (header_is(name, rows[i].name))
            return rows[i].coding;
    return DECODER_UNKNOWN;
}

enum decoder_coding decoder_add_codings(enum decoder_coding coding, struct assent_bytes value)
{
    for (size_t at = 0, size; at < value.size; at += size + 1) {
        const uint8_t *comma = memchr(value.base + at, ',', value.size - at);
        size = comma != NULL ? (size_t)(comma - value.base) - at : value.size - at;
        const enum decoder_coding next =
            find_coding(bytes_trimmed((struct assent_bytes){value.base + at, size}));
        if (next != DECODER_IDENTITY)
            coding = coding == DECODER_IDENTITY ? next : DECODER_UNKNOWN;
    }
    return coding;
}

struct decoder *decoder_new(enum decoder_coding coding)
{
    struct decoder *d = calloc(1, sizeof(*d));
    if (d == NULL)
        return NULL;
    d->coding = coding;
    if ((coding == DECODER_BROTLI && (d->brotli = BrotliDecoderCreateInstance(NULL, NULL, NULL)) == NULL) ||
        (coding == DECODER_ZSTD && (d->zstd = ZSTD_createDCtx()) == NULL)) {
        free(d);
        return NULL;
    }
    if (d->zstd != NULL)
        ZSTD_DCtx_setParameter(d->zstd, ZSTD_d_windowLogMax, ZSTD_WINDOW_LOG);
    return d;
}

void decoder_free(struct decoder *d)
{
    if (d == NULL)
        return;
    if (d->has_zlib)
        inflateEnd(&d->zlib);
    if (d->brotli != NULL)
        BrotliDecoderDestroyInstance(d->brotli);
    ZSTD_freeDCtx(d->zstd);
    free(d);
}

/* Some servers send "deflate" without the zlib wrapper, whose first byte names method 8 (RFC 1950, 2.2). */
static bool begin_zlib(struct decoder *d, uint8_t first)
{
    const bool raw = d->coding == DECODER_DEFLATE && (first & 0x8f) != Z_DEFLATED && first != GZIP_FIRST_BYTE;
    d->has_zlib = inflateInit2(&d->zlib, raw ? -MAX_WBITS : 32 + MAX_WBITS) == Z_OK; /* 32: gzip or zlib */
    return d->has_zlib;
}

static bool step_zlib(struct decoder *d, struct step *s)
{
    if (!d->has_zlib && !begin_zlib(d, s->in.base[0]))
        return false;
    if (d->complete) { /* a gzip file is a series of members (RFC 1952, 2.2) */
        d->padding = d->coding != DECODER_GZIP || s->in.base[0] != GZIP_FIRST_BYTE;
        if (d->padding)
            return true;
        inflateReset(&d->zlib);
    }
    d->zlib.next_in = s->in.base;
    d->zlib.avail_in = (uInt)s->in.size;
    d->zlib.next_out = s->out;
    d->zlib.avail_out = sizeof(s->out);
    const int rv = inflate(&d->zlib, Z_SYNC_FLUSH);
    s->in = (struct assent_bytes){d->zlib.next_in, d->zlib.avail_in};
    s->out_size = sizeof(s->out) - d->zlib.avail_out;
    d->zlib.next_out = NULL;
    d->complete = rv == Z_STREAM_END;
    return rv == Z_OK || rv == Z_STREAM_END || (rv == Z_BUF_ERROR && s->in.size == 0);
}

static bool step_brotli(struct decoder *d, struct step *s)
{
    uint8_t *out = s->out;
    size_t left = sizeof(s->out);
    const BrotliDecoderResult rv =
        BrotliDecoderDecompressStream(d->brotli, &s->in.size, &s->in.base, &left, &out, NULL);
    s->out_size = sizeof(s->out) - left;
    d->complete = d->padding = rv == BROTLI_DECODER_RESULT_SUCCESS;
    return rv != BROTLI_DECODER_RESULT_ERROR;
}

static bool step_zstd(struct decoder *d, struct step *s)
{
    ZSTD_inBuffer in = {s->in.base, s->in.size, 0};
    ZSTD_outBuffer out = {s->out, sizeof(s->out), 0};
    const size_t rv = ZSTD_decompressStream(d->zstd, &out, &in);
    s->in = (struct assent_bytes){s->in.base + in.pos, s->in.size - in.pos};
    s->out_size = out.pos;
    d->complete = rv == 0;
    return !ZSTD_isError(rv);
}

bool decoder_write(struct decoder *d, const void *bytes, size_t size, decoder_sink sink, void *data)
{
    struct step s;
    s.in = (struct assent_bytes){bytes, size};
    bool more_output = false;
    while (!d->padding && (s.in.size > 0 || more_output)) {
        s.out_size = 0;
        const bool ok = d->brotli != NULL ? step_brotli(d, &s)
                        : d->zstd != NULL ? step_zstd(d, &s)
                                          : step_zlib(d, &s);
        if ((s.out_size > 0 && !sink(data, (const char *)s.out, s.out_size)) || !ok)
            return false;
        more_output = s.out_size == sizeof(s.out) && !d->complete;
    }
    return true;
}

bool decoder_is_complete(const struct decoder *d)
{
    return d->complete;
}
