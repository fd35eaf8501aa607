/* Compressed bodies of Seata's frames, as its Java clients write and read them when `transport.compressor`
 * is set.  Byte 11 of the frame has the number:
 *
 *   1 gzip     RFC 1952              5 lz4   frames; from older clients the block stream of lz4-java
 *   6 deflater RFC 1950              7 zstd  one frame
 *   2 zip, 3 sevenz, 4 bzip2: not understood here
 *
 * Pure functions; they may run on any thread. */
#ifndef NODE_SEATA_PACK_H
#define NODE_SEATA_PACK_H

#include <stddef.h>
#include <stdint.h>

#include "assent/types.h"

enum seata_packing {
    SEATA_PLAIN = 0,
    SEATA_GZIP = 1,
    SEATA_ZIP = 2,
    SEATA_SEVENZ = 3,
    SEATA_BZIP2 = 4,
    SEATA_LZ4 = 5,
    SEATA_DEFLATER = 6,
    SEATA_ZSTD = 7,
    SEATA_LZ4_STREAM = 8, /* has the number 5 on the wire: the body tells which one it is */
};

/* What seata_unpack() answers besides a size. */
enum { SEATA_UNPACK_BAD = -1, SEATA_UNPACK_LARGE = -2 };

/* Larger bodies are not packed, because that would take too long for the loop. */
#define SEATA_PACK_BYTES_MAX (64u * 1024)
/* What has not become smaller needs a little more room. */
#define SEATA_PACKED_BYTES_MAX (SEATA_PACK_BYTES_MAX + 4096u)

/* How `body` of a frame with that number is packed. */
uint8_t seata_packing_of(uint8_t number, struct assent_bytes body);
/* The number for a frame. */
uint8_t seata_packing_number(uint8_t packing);
/* "gzip"; "unknown" if there is none of that number. */
const char *seata_packing_name(uint8_t packing);

/* Unpack into `out`, which has room for `max` bytes, and return the size.  SEATA_UNPACK_LARGE: it would be
 * more; SEATA_UNPACK_BAD: damaged, or packed as nobody here understands. */
int64_t seata_unpack(uint8_t packing, struct assent_bytes body, uint8_t *out, size_t max);
/* Pack at most SEATA_PACK_BYTES_MAX into `out`, which has room for SEATA_PACKED_BYTES_MAX, and return the
 * size.  0: it stays as it is. */
size_t seata_pack(uint8_t packing, struct assent_bytes body, uint8_t *out);

#endif /* NODE_SEATA_PACK_H */
