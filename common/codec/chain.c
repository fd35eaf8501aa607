/* The hashes that chain the record of acts (SHA-256 of nettle). */
#include "common/codec/chain.h"

#include <inttypes.h>
#include <nettle/sha2.h>
#include <stdio.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/hex.h"

static void add(struct sha256_ctx *sha, struct assent_bytes value)
{
    char size[24];
    int n = snprintf(size, sizeof size, "%zu:", value.size);
    sha256_update(sha, (size_t)n, (const uint8_t *)size);
    if (value.size > 0)
        sha256_update(sha, value.size, value.base);
    sha256_update(sha, 1, (const uint8_t *)",");
}

static void add_number(struct sha256_ctx *sha, int64_t number)
{
    char text[24];
    int n = snprintf(text, sizeof text, "%" PRId64, number);
    add(sha, (struct assent_bytes){(const uint8_t *)text, (size_t)n});
}

struct chain_hash chain_hash(const struct chain_row *row)
{
    struct chain_hash out;
    struct sha256_ctx sha;
    char previous[CHAIN_TEXT_BYTES];
    sha256_init(&sha);
    chain_text(&row->previous, previous);
    add(&sha, (struct assent_bytes){(const uint8_t *)previous, sizeof previous});
    add_number(&sha, (int64_t)row->link);
    add(&sha, row->ns);
    add_number(&sha, (int64_t)row->position);
    add_number(&sha, row->time_us);
    const struct assent_bytes texts[] = {row->act,    row->by,      row->reason, row->xid,
                                         row->branch, row->subject, row->before, row->after};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        add(&sha, texts[i]);
    sha256_digest(&sha, sizeof out.bytes, out.bytes);
    return out;
}

void chain_text(const struct chain_hash *hash, char out[CHAIN_TEXT_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < CHAIN_HASH_BYTES; i++) {
        out[2 * i] = digits[hash->bytes[i] >> 4];
        out[2 * i + 1] = digits[hash->bytes[i] & 15];
    }
}

bool chain_read(struct assent_bytes text, struct chain_hash *out)
{
    if (text.size != CHAIN_TEXT_BYTES)
        return false;
    for (size_t i = 0; i < CHAIN_HASH_BYTES; i++) {
        int high = hex_decode_lowercase(text.base[2 * i]), low = hex_decode_lowercase(text.base[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        out->bytes[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}
