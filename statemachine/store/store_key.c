/* Keys of the store: pieces whose bytes sort as what they mean; and the hash of bytes. */
#include <assert.h>
#include <endian.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "statemachine/store/store.h"

uint64_t store_hash(struct assent_bytes v, uint64_t seed)
{
    return XXH3_64bits_withSeed(v.base, v.size, seed);
}

static uint8_t *key_room(struct store_key *k, size_t size)
{
    assert(size <= STORE_KEY_MAX - k->size);
    uint8_t *at = k->bytes + k->size;
    k->size += (uint32_t)size;
    return at;
}

void key_u64(struct store_key *k, uint64_t v)
{
    v = htobe64(v);
    memcpy(key_room(k, sizeof v), &v, sizeof v);
}

void key_u8(struct store_key *k, uint8_t v)
{
    *key_room(k, 1) = v;
}

void key_text(struct store_key *k, struct assent_bytes v)
{
    key_tail(k, v);
    *key_room(k, 1) = 0;
}

void key_tail(struct store_key *k, struct assent_bytes v)
{
    uint8_t *at = key_room(k, v.size);
    if (v.size > 0)
        memcpy(at, v.base, v.size);
}

struct assent_bytes key_bytes(const struct store_key *k)
{
    return (struct assent_bytes){k->bytes, k->size};
}

size_t key_increment(uint8_t *prefix, size_t size)
{
    while (size > 0 && prefix[size - 1] == UINT8_MAX)
        size--;
    if (size > 0)
        prefix[size - 1]++;
    return size;
}

static void advance(struct assent_bytes *key, size_t size)
{
    key->base += size;
    key->size -= size;
}

bool key_take_u64(struct assent_bytes *key, uint64_t *v)
{
    if (key->size < sizeof *v)
        return false;
    memcpy(v, key->base, sizeof *v);
    *v = be64toh(*v);
    advance(key, sizeof *v);
    return true;
}

bool key_take_u8(struct assent_bytes *key, uint8_t *v)
{
    if (key->size < 1)
        return false;
    *v = key->base[0];
    advance(key, 1);
    return true;
}

bool key_take_text(struct assent_bytes *key, struct assent_bytes *v)
{
    const uint8_t *end = key->size > 0 ? memchr(key->base, 0, key->size) : NULL;
    if (end == NULL)
        return false;
    *v = (struct assent_bytes){key->base, (size_t)(end - key->base)};
    advance(key, v->size + 1);
    return true;
}
