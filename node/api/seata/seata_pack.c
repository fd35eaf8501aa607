/* Compressed bodies of Seata's frames. */
#include "node/api/seata/seata_pack.h"

#include <endian.h>
#include <lz4.h>
#include <lz4frame.h>
#include <stdbool.h>
#include <string.h>
#include <xxhash.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

/* ---- gzip and deflater ---- */

enum {
    WITH_GZIP_HEADER = 16, /* added to the number of bits of the window */
    READ_BITS = 15,        /* of any window */
    WRITE_BITS = 14,
    WRITE_MEMORY = 5 /* 80 KB are enough for small bodies */
};

static int64_t inflate_all(struct assent_bytes in, uint8_t *out, size_t max, int bits)
{
    z_stream z = {.next_in = (Bytef *)(uintptr_t)in.base,
                  .avail_in = (uInt)in.size,
                  .next_out = out,
                  .avail_out = (uInt)max};
    if (inflateInit2(&z, bits) != Z_OK)
        return SEATA_UNPACK_BAD;
    const int status = inflate(&z, Z_FINISH);
    inflateEnd(&z);
    if (status == Z_STREAM_END)
        return (int64_t)z.total_out;
    return status == Z_BUF_ERROR && z.avail_out == 0 ? SEATA_UNPACK_LARGE : SEATA_UNPACK_BAD;
}

static int64_t gzip_unpack(struct assent_bytes in, uint8_t *out, size_t max)
{
    return inflate_all(in, out, max, READ_BITS + WITH_GZIP_HEADER);
}

static int64_t deflater_unpack(struct assent_bytes in, uint8_t *out, size_t max)
{
    return inflate_all(in, out, max, READ_BITS);
}

static size_t deflate_all(struct assent_bytes in, uint8_t *out, int bits)
{
    z_stream z = {.next_in = (Bytef *)(uintptr_t)in.base,
                  .avail_in = (uInt)in.size,
                  .next_out = out,
                  .avail_out = SEATA_PACKED_BYTES_MAX};
    if (deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, bits, WRITE_MEMORY, Z_DEFAULT_STRATEGY) != Z_OK)
        return 0;
    const int status = deflate(&z, Z_FINISH);
    deflateEnd(&z);
    return status == Z_STREAM_END ? z.total_out : 0;
}

static size_t gzip_pack(struct assent_bytes in, uint8_t *out)
{
    return deflate_all(in, out, WRITE_BITS + WITH_GZIP_HEADER);
}

static size_t deflater_pack(struct assent_bytes in, uint8_t *out)
{
    return deflate_all(in, out, WRITE_BITS);
}

/* ---- zstd ---- */

static int64_t zstd_unpack(struct assent_bytes in, uint8_t *out, size_t max)
{
    const size_t size = ZSTD_decompress(out, max, in.base, in.size);
    if (!ZSTD_isError(size))
        return (int64_t)size;
    return ZSTD_getErrorCode(size) == ZSTD_error_dstSize_tooSmall ? SEATA_UNPACK_LARGE : SEATA_UNPACK_BAD;
}

/* The frame tells its size, which older clients need. */
static size_t zstd_pack(struct assent_bytes in, uint8_t *out)
{
    const size_t size = ZSTD_compress(out, SEATA_PACKED_BYTES_MAX, in.base, in.size, 1);
    return ZSTD_isError(size) ? 0 : size;
}

/* ---- lz4: frames ---- */

static int64_t lz4_unpack(struct assent_bytes in, uint8_t *out, size_t max)
{
    const LZ4F_decompressOptions_t options = {.stableDst = 1};
    LZ4F_dctx *context;
    size_t left = 1, taken = 1, given = 1, total = 0;
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)))
        return SEATA_UNPACK_BAD;
    while (left != 0 && !LZ4F_isError(left) && taken + given > 0) {
        taken = in.size;
        given = max - total;
        left = LZ4F_decompress(context, out + total, &given, in.base, &taken, &options);
        in = (struct assent_bytes){in.base + taken, in.size - taken};
        total += given;
    }
    LZ4F_freeDecompressionContext(context);
    if (left == 0)
        return (int64_t)total;
    return !LZ4F_isError(left) && total == max ? SEATA_UNPACK_LARGE : SEATA_UNPACK_BAD;
}

/* The Java client reads independent blocks only, and makes room for two of the largest. */
static size_t lz4_pack(struct assent_bytes in, uint8_t *out)
{
    const LZ4F_preferences_t p = {
        .frameInfo = {.blockSizeID = LZ4F_max64KB, .blockMode = LZ4F_blockIndependent}};
    const size_t size = LZ4F_compressFrame(out, SEATA_PACKED_BYTES_MAX, in.base, in.size, &p);
    return LZ4F_isError(size) ? 0 : size;
}

/* ---- lz4: the block stream of lz4-java (LZ4BlockOutputStream) ----
 *
 *   "LZ4Block"  u8 method and size  u32 packed  u32 unpacked  u32 checksum  the packed bytes
 *
 * Little-endian; the last block is empty. */

#define MAGIC "LZ4Block"

enum {
    MAGIC_BYTES = 8,
    AT_PACKED = 9,
    AT_UNPACKED = 13,
    AT_CHECKSUM = 17,
    HEAD_BYTES = 21,
    METHOD_RAW = 0x10,
    METHOD_LZ4 = 0x20,
    SIZE_64K = 6 /* blocks of at most 1 << (10 + 6) bytes */
};

static uint32_t get(const uint8_t *at)
{
    uint32_t v;
    memcpy(&v, at, sizeof v);
    return le32toh(v);
}

static void put(uint8_t *at, uint32_t v)
{
    v = htole32(v);
    memcpy(at, &v, sizeof v);
}

static uint32_t checksum(const uint8_t *bytes, size_t size)
{
    return XXH32(bytes, size, 0x9747b28c) & 0xfffffff; /* 28 bits */
}

static int64_t stream_unpack(struct assent_bytes in, uint8_t *out, size_t max)
{
    size_t total = 0;
    for (;;) {
        if (in.size < HEAD_BYTES || memcmp(in.base, MAGIC, MAGIC_BYTES) != 0)
            return SEATA_UNPACK_BAD;
        const uint32_t packed = get(in.base + AT_PACKED), size = get(in.base + AT_UNPACKED);
        const uint8_t method = in.base[MAGIC_BYTES] & 0xf0, *from = in.base + HEAD_BYTES;
        if (size == 0 || packed > in.size - HEAD_BYTES)
            return size == 0 && packed == 0 ? (int64_t)total : SEATA_UNPACK_BAD;
        if (size > max - total)
            return SEATA_UNPACK_LARGE;
        if (method == METHOD_RAW && packed == size)
            memcpy(out + total, from, size);
        else if (method != METHOD_LZ4 || LZ4_decompress_safe((const char *)from, (char *)out + total,
                                                             (int)packed, (int)size) != (int)size)
            return SEATA_UNPACK_BAD;
        if (checksum(out + total, size) != get(in.base + AT_CHECKSUM))
            return SEATA_UNPACK_BAD;
        total += size;
        in = (struct assent_bytes){from + packed, in.size - HEAD_BYTES - packed};
    }
}

/* One block and the last one. */
static size_t stream_pack(struct assent_bytes in, uint8_t *out)
{
    const int room = (int)SEATA_PACKED_BYTES_MAX - 2 * HEAD_BYTES;
    const int packed =
        LZ4_compress_default((const char *)in.base, (char *)out + HEAD_BYTES, (int)in.size, room);
    if (packed <= 0)
        return 0;
    uint8_t *end = out + HEAD_BYTES + packed;
    memcpy(out, MAGIC, MAGIC_BYTES);
    out[MAGIC_BYTES] = METHOD_LZ4 | SIZE_64K;
    put(out + AT_PACKED, (uint32_t)packed);
    put(out + AT_UNPACKED, (uint32_t)in.size);
    put(out + AT_CHECKSUM, checksum(in.base, in.size));
    memset(end, 0, HEAD_BYTES);
    memcpy(end, MAGIC, MAGIC_BYTES);
    end[MAGIC_BYTES] = METHOD_RAW | SIZE_64K;
    return 2 * HEAD_BYTES + (size_t)packed;
}

/* ---- all ---- */

static const struct {
    const char *name;
    int64_t (*unpack)(struct assent_bytes in, uint8_t *out, size_t max); /* NULL: not understood */
    size_t (*pack)(struct assent_bytes in, uint8_t *out);
} packings[] = {
    [SEATA_PLAIN] = {"none", NULL, NULL},
    [SEATA_GZIP] = {"gzip", gzip_unpack, gzip_pack},
    [SEATA_ZIP] = {"zip", NULL, NULL},
    [SEATA_SEVENZ] = {"sevenz", NULL, NULL},
    [SEATA_BZIP2] = {"bzip2", NULL, NULL},
    [SEATA_LZ4] = {"lz4", lz4_unpack, lz4_pack},
    [SEATA_DEFLATER] = {"deflater", deflater_unpack, deflater_pack},
    [SEATA_ZSTD] = {"zstd", zstd_unpack, zstd_pack},
    [SEATA_LZ4_STREAM] = {"lz4", stream_unpack, stream_pack},
};

#define PACKINGS (sizeof packings / sizeof packings[0])

uint8_t seata_packing_of(uint8_t number, struct assent_bytes body)
{
    if (number == SEATA_LZ4 && body.size >= MAGIC_BYTES && memcmp(body.base, MAGIC, MAGIC_BYTES) == 0)
        return SEATA_LZ4_STREAM;
    return number == SEATA_LZ4_STREAM ? UINT8_MAX : number; /* no client has this number */
}

uint8_t seata_packing_number(uint8_t packing)
{
    return packing == SEATA_LZ4_STREAM ? SEATA_LZ4 : packing;
}

const char *seata_packing_name(uint8_t packing)
{
    return packing < PACKINGS ? packings[packing].name : "unknown";
}

int64_t seata_unpack(uint8_t packing, struct assent_bytes body, uint8_t *out, size_t max)
{
    if (packing >= PACKINGS || packings[packing].unpack == NULL)
        return SEATA_UNPACK_BAD;
    return packings[packing].unpack(body, out, max);
}

size_t seata_pack(uint8_t packing, struct assent_bytes body, uint8_t *out)
{
    if (packing >= PACKINGS || packings[packing].pack == NULL || body.size > SEATA_PACK_BYTES_MAX)
        return 0;
    return packings[packing].pack(body, out);
}
