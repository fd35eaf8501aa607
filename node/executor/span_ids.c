/* Names of the spans that tell a tracing system of transactions and their calls. */
#include "node/executor/span_ids.h"

#include <stdio.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/codec/trace.h"
#include "common/hex.h"

/* No id is all zeros: that means none. */
static void id_of(uint64_t hash, uint8_t out[8])
{
    if (hash == 0)
        hash = 1;
    for (int i = 0; i < 8; i++)
        out[i] = (uint8_t)(hash >> (56 - 8 * i));
}

static void from_hex(const uint8_t *text, uint8_t *out, size_t size)
{
    for (size_t i = 0; i < size; i++)
        out[i] = (uint8_t)(hex_decode_lowercase(text[2 * i]) << 4 | hex_decode_lowercase(text[2 * i + 1]));
}

static void to_hex(const uint8_t *bytes, size_t size, char *out)
{
    for (size_t i = 0; i < size; i++) {
        *out++ = "0123456789abcdef"[bytes[i] >> 4];
        *out++ = "0123456789abcdef"[bytes[i] & 15];
    }
}

void span_of_transaction(struct assent_bytes xid, struct assent_bytes traceparent, uint32_t sample,
                         struct span_ids *out)
{
    XXH128_hash_t hash = XXH3_128bits(xid.base, xid.size);
    *out = (struct span_ids){.sampled = hash.low64 % 100 < sample};
    id_of(XXH3_64bits_withSeed(xid.base, xid.size, 1), out->span);
    if (trace_parent_valid(traceparent)) {
        uint8_t flags;
        from_hex(traceparent.base + 3, out->trace, sizeof out->trace);
        from_hex(traceparent.base + 36, out->parent, sizeof out->parent);
        from_hex(traceparent.base + 53, &flags, 1);
        out->sampled = (flags & 1) != 0;
        return;
    }
    id_of(hash.high64, out->trace);
    id_of(hash.low64, out->trace + 8);
}

void span_of_call(const struct span_ids *transaction, struct assent_bytes branch, const char *op,
                  int64_t started_us, struct span_ids *out)
{
    uint64_t hash = XXH3_64bits_withSeed(branch.base, branch.size, (uint64_t)started_us);
    hash = XXH3_64bits_withSeed(op, strlen(op), hash);
    *out = *transaction;
    memcpy(out->parent, transaction->span, sizeof out->parent);
    id_of(XXH3_64bits_withSeed(transaction->span, sizeof transaction->span, hash), out->span);
}

void span_traceparent(const struct span_ids *ids, char out[SPAN_PARENT_BYTES + 1])
{
    char trace[2 * sizeof ids->trace + 1] = "", span[2 * sizeof ids->span + 1] = "";
    to_hex(ids->trace, sizeof ids->trace, trace);
    to_hex(ids->span, sizeof ids->span, span);
    snprintf(out, SPAN_PARENT_BYTES + 1, "00-%s-%s-%s", trace, span, ids->sampled ? "01" : "00");
}
