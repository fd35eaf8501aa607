/* One pass over the bytes, for each replica parses each command.
 *
 * msgpack-c's own parser allocates a container by the count in its head, before it has seen a member, so its
 * input has to be walked before.  Here a container gets memory only if the bytes that are left can hold all
 * values that are still to come: 24 bytes for each byte of the input at most. */
#include "common/codec/unpack.h"

#include <endian.h>
#include <string.h>

#include "common/codec/codec.h"

struct input {
    msgpack_zone *zone;
    const uint8_t *at, *end;
    uint64_t due; /* values still to come in the containers that are open */
    uint32_t nodes, depth;
    bool out_of_memory;
};

static size_t left(const struct input *in)
{
    return (size_t)(in->end - in->at);
}

/* The big-endian number of `size` bytes, 1, 2, 4 or 8; false: there are fewer. */
static bool number(struct input *in, size_t size, uint64_t *out)
{
    uint64_t v = 0;
    if (left(in) < size)
        return false;
    memcpy((uint8_t *)&v + sizeof v - size, in->at, size);
    in->at += size;
    *out = be64toh(v);
    return true;
}

/* Bytes as they are: a text unless `type` says otherwise. */
static bool run(struct input *in, uint64_t size, msgpack_object_type type, msgpack_object *out)
{
    static_assert(offsetof(msgpack_object, via.str.size) == offsetof(msgpack_object, via.bin.size) &&
                      offsetof(msgpack_object, via.str.ptr) == offsetof(msgpack_object, via.bin.ptr),
                  "texts and bytes lie alike");
    if (left(in) < size)
        return false;
    out->type = type;
    out->via.str.size = (uint32_t)size;
    out->via.str.ptr = (const char *)in->at;
    in->at += size;
    return true;
}

static bool extension(struct input *in, uint64_t size, msgpack_object *out)
{
    if (left(in) < size + 1)
        return false;
    out->type = MSGPACK_OBJECT_EXT;
    out->via.ext.type = (int8_t)*in->at;
    out->via.ext.size = (uint32_t)size;
    out->via.ext.ptr = (const char *)in->at + 1;
    in->at += size + 1;
    return true;
}

static bool large(struct input *in, uint8_t head, msgpack_object *out);

static bool whole(msgpack_object *out, int64_t v)
{
    out->type = v >= 0 ? MSGPACK_OBJECT_POSITIVE_INTEGER : MSGPACK_OBJECT_NEGATIVE_INTEGER;
    out->via.i64 = v;
    return true;
}

/* Most fields of a command are absent or small numbers: one byte. */
static inline bool value(struct input *in, msgpack_object *out)
{
    if (in->at == in->end || ++in->nodes > CODEC_NODES_MAX)
        return false;
    uint8_t head = *in->at++;
    if (head <= 0x7f || head >= 0xe0)
        return whole(out, (int8_t)head);
    if (head != 0xc0)
        return large(in, head, out);
    out->type = MSGPACK_OBJECT_NIL;
    return true;
}

/* `n` values one behind the other. */
static bool members(struct input *in, uint64_t n, msgpack_object **out)
{
    *out = NULL;
    if (in->depth == ASSENT_NESTING_MAX || n > left(in) || in->due + n > left(in))
        return false;
    if (n == 0)
        return true;
    msgpack_object *list = msgpack_zone_malloc(in->zone, n * sizeof *list);
    if (list == NULL) {
        in->out_of_memory = true;
        return false;
    }
    in->due += n;
    in->depth++;
    for (uint64_t i = 0; i < n; i++) {
        in->due--;
        if (!value(in, &list[i]))
            return false;
    }
    in->depth--;
    *out = list;
    return true;
}

static bool list_of(struct input *in, uint64_t n, msgpack_object *out)
{
    out->type = MSGPACK_OBJECT_ARRAY;
    out->via.array.size = (uint32_t)n;
    return members(in, n, &out->via.array.ptr);
}

static bool map_of(struct input *in, uint64_t n, msgpack_object *out)
{
    static_assert(sizeof(msgpack_object_kv) == 2 * sizeof(msgpack_object), "pairs are two values");
    msgpack_object *list;
    out->type = MSGPACK_OBJECT_MAP;
    out->via.map.size = (uint32_t)n;
    bool good = members(in, 2 * n, &list);
    out->via.map.ptr = (msgpack_object_kv *)list;
    return good;
}

static bool fraction(msgpack_object *out, msgpack_object_type type, double v)
{
    out->type = type;
    out->via.f64 = v;
    return true;
}

/* First bytes 0xc1 to 0xdf. */
static bool long_form(struct input *in, uint8_t head, msgpack_object *out)
{
    uint64_t n = 0;
    uint32_t bits;
    float single;
    double twice;
    if (head >= 0xc4 && head <= 0xc9 && !number(in, (size_t)1 << (head - 0xc4) % 3, &n))
        return false;
    if (head >= 0xca && head <= 0xd3 && !number(in, head < 0xcc ? 4u << (head - 0xca) : 1u << (head & 3), &n))
        return false;
    if (head >= 0xd9 && !number(in, head < 0xdc ? 1u << (head - 0xd9) : 2u << (head & 1), &n))
        return false;
    switch (head) {
    case 0xc2:
    case 0xc3:
        out->type = MSGPACK_OBJECT_BOOLEAN;
        out->via.boolean = head == 0xc3;
        return true;
    case 0xc4:
    case 0xc5:
    case 0xc6:
        return run(in, n, MSGPACK_OBJECT_BIN, out);
    case 0xc7:
    case 0xc8:
    case 0xc9:
        return extension(in, n, out);
    case 0xca:
        bits = (uint32_t)n;
        memcpy(&single, &bits, sizeof single);
        return fraction(out, MSGPACK_OBJECT_FLOAT32, (double)single);
    case 0xcb:
        memcpy(&twice, &n, sizeof twice);
        return fraction(out, MSGPACK_OBJECT_FLOAT64, twice);
    case 0xcc:
    case 0xcd:
    case 0xce:
    case 0xcf:
        out->type = MSGPACK_OBJECT_POSITIVE_INTEGER;
        out->via.u64 = n;
        return true;
    case 0xd0:
        return whole(out, (int8_t)n);
    case 0xd1:
        return whole(out, (int16_t)n);
    case 0xd2:
        return whole(out, (int32_t)n);
    case 0xd3:
        return whole(out, (int64_t)n);
    case 0xd4:
    case 0xd5:
    case 0xd6:
    case 0xd7:
    case 0xd8:
        return extension(in, (uint64_t)1 << (head - 0xd4), out);
    case 0xd9:
    case 0xda:
    case 0xdb:
        return run(in, n, MSGPACK_OBJECT_STR, out);
    case 0xdc:
    case 0xdd:
        return list_of(in, n, out);
    case 0xde:
    case 0xdf:
        return map_of(in, n, out);
    default:
        return false; /* 0xc1 is reserved */
    }
}

static bool large(struct input *in, uint8_t head, msgpack_object *out)
{
    if (head >= 0xc0)
        return long_form(in, head, out);
    if (head >= 0xa0)
        return run(in, head & 0x1f, MSGPACK_OBJECT_STR, out);
    return head >= 0x90 ? list_of(in, head & 0x0f, out) : map_of(in, head & 0x0f, out);
}

int unpack(msgpack_zone *zone, struct assent_bytes bytes, msgpack_object *out)
{
    struct input in = {.zone = zone, .at = bytes.base, .end = bytes.base + bytes.size};
    if (value(&in, out) && in.at == in.end)
        return ASSENT_OK;
    return in.out_of_memory ? ASSENT_NOMEM : ASSENT_MALFORMED;
}
