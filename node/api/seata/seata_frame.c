/* Frames of Seata's protocol: where one begins and ends in a stream of bytes. */
#include "node/api/seata/seata_frame.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "node/api/seata/seata_pack.h"

#define MAGIC   0xda
#define VERSION 1 /* clients that know 2 take it and stay with it */

enum {
    AT_VERSION = 2,
    AT_SIZE = 3,
    AT_HEAD = 7,
    AT_KIND = 9,
    AT_SERIALIZER = 10,
    AT_COMPRESSOR = 11,
    AT_ID = 12
};

static uint32_t get_u32(const uint8_t *at)
{
    uint32_t v;
    memcpy(&v, at, sizeof v);
    return be32toh(v);
}

int64_t seata_frame_next(struct assent_bytes in, struct seata_frame *out)
{
    const uint8_t *at = in.base;
    for (size_t i = 0; i < AT_VERSION && i < in.size; i++)
        if (at[i] != MAGIC)
            return SEATA_FRAME_FOREIGN;
    if (in.size > AT_VERSION && at[AT_VERSION] == 0)
        return SEATA_FRAME_OLD;
    if (in.size < SEATA_HEAD_BYTES)
        return SEATA_FRAME_PART;
    const uint32_t size = get_u32(at + AT_SIZE);
    const uint32_t head = (uint32_t)at[AT_HEAD] << 8 | at[AT_HEAD + 1];
    if (head < SEATA_HEAD_BYTES || size < head || size > SEATA_FRAME_BYTES_MAX)
        return SEATA_FRAME_BAD;
    if (in.size < size)
        return SEATA_FRAME_PART;
    *out = (struct seata_frame){
        .version = at[AT_VERSION],
        .kind = at[AT_KIND],
        .serializer = at[AT_SERIALIZER],
        .compressor = at[AT_COMPRESSOR],
        .id = (int32_t)get_u32(at + AT_ID),
        .body = {at + head, size - head},
    };
    return size;
}

size_t seata_frame_begin(struct text *out, enum seata_kind kind, int32_t id)
{
    const uint32_t wire_id = htobe32((uint32_t)id);
    const size_t mark = out->size;
    char head[SEATA_HEAD_BYTES] = {[AT_VERSION] = VERSION,
                                   [AT_HEAD + 1] = SEATA_HEAD_BYTES,
                                   [AT_KIND] = (char)kind,
                                   [AT_SERIALIZER] = SEATA_SERIALIZER,
                                   [AT_COMPRESSOR] = SEATA_PLAIN};
    memset(head, MAGIC, AT_VERSION);
    memcpy(head + AT_ID, &wire_id, sizeof wire_id);
    text_put(out, head, sizeof head);
    return mark;
}

void seata_frame_pack(struct text *out, size_t mark, uint8_t packing)
{
    if (packing == SEATA_PLAIN || out->overflow)
        return;
    const size_t start = mark + SEATA_HEAD_BYTES;
    uint8_t *packed = malloc(SEATA_PACKED_BYTES_MAX);
    if (packed == NULL)
        abort();
    const struct assent_bytes body = {(const uint8_t *)out->base + start, out->size - start};
    const size_t size = seata_pack(packing, body, packed);
    if (size > 0) {
        out->size = start;
        text_put(out, (const char *)packed, size);
        out->base[mark + AT_COMPRESSOR] = (char)seata_packing_number(packing);
    }
    free(packed);
}

void seata_frame_end(struct text *out, size_t mark)
{
    if (out->overflow)
        return;
    const uint32_t size = htobe32((uint32_t)(out->size - mark));
    memcpy(out->base + mark + AT_SIZE, &size, sizeof size);
}
