/* Frames of Seata's protocol: where one begins and ends in a stream of bytes.
 *
 *   0  DA DA    magic               9  u8   kind: enum seata_kind
 *   2  u8       version            10  u8   serializer: 1 is the codec of seata_body.h
 *   3  u32      size of all        11  u8   compressor: seata_pack.h
 *   7  u16      size of the head   12  i32  id; the answer has that of its request
 *
 * The head is these 16 bytes and pairs of texts, which nobody here needs; the body follows.
 * All numbers are big-endian. */
#ifndef NODE_SEATA_FRAME_H
#define NODE_SEATA_FRAME_H

#include <stdint.h>

#include "assent/types.h"
#include "node/base/json.h"

#define SEATA_HEAD_BYTES      16
#define SEATA_FRAME_BYTES_MAX (8u * 1024 * 1024) /* as in Seata */
#define SEATA_SERIALIZER      1

/* Clients send requests that want an answer as SEATA_ONE_WAY too: the type of the message decides. */
enum seata_kind { SEATA_REQUEST, SEATA_RESPONSE, SEATA_ONE_WAY, SEATA_PING, SEATA_PONG };

struct seata_frame {
    uint8_t version, kind, serializer, compressor;
    int32_t id;
    struct assent_bytes body;
};

/* What seata_frame_next() finds besides a size. */
enum {
    SEATA_FRAME_PART = 0,     /* the frame is not complete yet */
    SEATA_FRAME_FOREIGN = -1, /* another protocol */
    SEATA_FRAME_OLD = -2,     /* that of Seata before 0.8 */
    SEATA_FRAME_BAD = -3      /* its sizes are wrong */
};

/* The frame at the start of `in`, with its size; `out` borrows from `in`.  Else one of the above: but for
 * SEATA_FRAME_PART nobody knows where the next frame begins. */
int64_t seata_frame_next(struct assent_bytes in, struct seata_frame *out);

/* Begin a frame of `kind` in `out`; what is written until the end is its body. */
size_t seata_frame_begin(struct text *out, enum seata_kind kind, int32_t id);
/* Compress the body, as enum seata_packing says; a large one stays as it is.  Then comes the end. */
void seata_frame_pack(struct text *out, size_t mark, uint8_t packing);
void seata_frame_end(struct text *out, size_t mark);

#endif /* NODE_SEATA_FRAME_H */
