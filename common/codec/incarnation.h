/* What tells a transaction from all others with the same xid: those of other namespaces, of other
 * clusters, and earlier ones that retention has removed.  spec/branch-identity.md specifies
 * the formats.
 *
 * Inline, because the participants' guard uses it and links nothing but libc. */
#ifndef COMMON_INCARNATION_H
#define COMMON_INCARNATION_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "assent/types.h"

/* A command begins at most one transaction, so no two transactions have the same incarnation. */
struct incarnation {
    uint64_t token;   /* of the command that began it; 0: the transaction has no incarnation */
    uint32_t cluster; /* bits of the random number that a new, restored or recovered cluster draws */
};

/* As text: 5 digits of the cluster and 11 of the token, in base 32. */
#define INCARNATION_CLUSTER_DIGITS 5
#define INCARNATION_DIGITS         16
#define INCARNATION_ALPHABET       "0123456789abcdefghijklmnopqrstuv"

static inline struct incarnation incarnation_make(uint64_t draw, uint64_t token)
{
    return (struct incarnation){token, (uint32_t)(draw & ((1U << 5 * INCARNATION_CLUSTER_DIGITS) - 1))};
}

static inline bool incarnation_equal(struct incarnation a, struct incarnation b)
{
    return a.token == b.token && a.cluster == b.cluster;
}

/* Did the cluster begin the transaction while `draw` was its random number? */
static inline bool incarnation_is_of(struct incarnation incarnation, uint64_t draw)
{
    return incarnation.token != 0 && incarnation.cluster == incarnation_make(draw, 0).cluster;
}

/* Returns `out`; "" for a transaction without an incarnation. */
static inline const char *incarnation_write(char out[INCARNATION_DIGITS + 1], struct incarnation incarnation)
{
    uint64_t rest = incarnation.token;
    for (int i = INCARNATION_DIGITS - 1; i >= 0; i--, rest >>= 5) {
        if (i == INCARNATION_CLUSTER_DIGITS - 1)
            rest = incarnation.cluster;
        out[i] = INCARNATION_ALPHABET[rest & 31];
    }
    out[incarnation.token != 0 ? INCARNATION_DIGITS : 0] = '\0';
    return out;
}

/* False: the text is no incarnation, and `out` is none. */
static inline bool incarnation_read(struct incarnation *out, const char *text, size_t size)
{
    static const char alphabet[] = INCARNATION_ALPHABET;
    uint64_t part[2] = {0, 0};
    *out = (struct incarnation){0, 0};
    if (size != INCARNATION_DIGITS)
        return false;
    for (size_t i = 0; i < size; i++) {
        const char *digit = memchr(alphabet, text[i], sizeof(alphabet) - 1);
        uint64_t *number = &part[i >= INCARNATION_CLUSTER_DIGITS];
        if (digit == NULL)
            return false;
        *number = *number << 5 | (uint64_t)(digit - alphabet);
    }
    if (part[1] != 0)
        *out = incarnation_make(part[0], part[1]);
    return out->token != 0;
}

/* ---- guard rows ---- */

#define INCARNATION_SCOPE_BYTES (1 + 16 + 1) /* with the NUL */
#define INCARNATION_KEY_BYTES   (128 + 1)    /* the column xid, and the NUL */
#define INCARNATION_KEY_MARK    '\x1f'       /* in no xid */

/* The scope of a transaction is its incarnation; without one, "@" and the 64-bit FNV-1a hash of
 * namespace, mark and xid. */
static inline void incarnation_write_scope(char out[INCARNATION_SCOPE_BYTES], struct incarnation incarnation,
                                           struct assent_bytes ns, struct assent_bytes xid)
{
    const struct assent_bytes parts[] = {ns, {(const uint8_t *)"\x1f", 1}, xid};
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    if (*incarnation_write(out, incarnation) != '\0')
        return;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        for (size_t k = 0; k < parts[i].size; k++)
            hash = (hash ^ parts[i].base[k]) * UINT64_C(0x100000001b3);
    snprintf(out, INCARNATION_SCOPE_BYTES, "@%016" PRIx64, hash);
}

/* What the column xid holds in a transaction's scoped rows: as many whole characters of the xid as
 * fit, the mark and the scope. */
static inline void incarnation_write_key(char out[INCARNATION_KEY_BYTES], struct assent_bytes xid,
                                         const char *scope)
{
    const size_t max = INCARNATION_KEY_BYTES - 1 - INCARNATION_SCOPE_BYTES;
    size_t size = xid.size < max ? xid.size : max;
    while (size > 0 && size < xid.size && (xid.base[size] & 0xc0) == 0x80)
        size--;
    if (size > 0)
        memcpy(out, xid.base, size);
    out[size++] = INCARNATION_KEY_MARK;
    const size_t scope_size = strnlen(scope, INCARNATION_SCOPE_BYTES - 1);
    memcpy(out + size, scope, scope_size);
    out[size + scope_size] = '\0';
}

#endif /* COMMON_INCARNATION_H */
