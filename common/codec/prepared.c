/* Names of prepared branches: written, and read back. */
#include "common/codec/prepared.h"

#include <stdio.h>
#include <string.h>

#include "common/hex.h"

#define TAG_MASK   ((UINT64_C(1) << PREPARED_TAG_BITS) - 1)
#define TAG_DIGITS (PREPARED_TAG_BITS / 4)

static const char prefix[] = "assent:";
static const char digits[] = "0123456789ABCDEF";

static bool plain(uint8_t b)
{
    return (b >= 'a' && b <= 'z') || (b >= 'A' && b <= 'Z') || (b >= '0' && b <= '9') ||
           (b != 0 && strchr("-_.~", b) != NULL);
}

/* False: `out` would grow past `end`. */
static bool put(struct prepared_name *out, uint32_t end, struct assent_bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t b = text.base[i];
        const char encoded[3] = {plain(b) ? (char)b : '%', digits[b >> 4], digits[b & 15]};
        uint32_t n = plain(b) ? 1 : 3;
        if (out->size + n > end)
            return false;
        memcpy(out->gid + out->size, encoded, n);
        out->size += n;
    }
    return true;
}

bool prepared_write(struct prepared_name *out, uint64_t tag, struct assent_bytes ns, struct assent_bytes xid,
                    struct assent_bytes branch)
{
    out->size = (uint32_t)snprintf(out->gid, sizeof(out->gid), "%s%0*llx:", prefix, TAG_DIGITS,
                                   (unsigned long long)(tag & TAG_MASK));
    if (ns.size > 0) {
        if (!put(out, PREPARED_PART_BYTES_MAX - 1, ns))
            return false;
        out->gid[out->size++] = '@';
    }
    if (!put(out, PREPARED_PART_BYTES_MAX, xid))
        return false;
    out->gtrid_size = out->size;
    out->gid[out->size++] = ':';
    if (!put(out, out->size + PREPARED_PART_BYTES_MAX, branch))
        return false;
    out->gid[out->size] = 0;
    return true;
}

static int digit(uint8_t b)
{
    const char *at = b != 0 ? strchr(digits, b) : NULL;
    return at != NULL ? (int)(at - digits) : -1;
}

/* Decode up to `end`, or to the end of `in`, and step behind it.  False: no text of ours. */
static bool take(struct assent_bytes *in, uint8_t end, char out[PREPARED_PART_BYTES_MAX], uint32_t *size)
{
    *size = 0;
    while (in->size > 0 && in->base[0] != end) {
        uint8_t b = in->base[0];
        uint32_t n = 1;
        if (b == '%') {
            int high = in->size >= 3 ? digit(in->base[1]) : -1, low = in->size >= 3 ? digit(in->base[2]) : -1;
            if (high < 0 || low < 0 || plain((uint8_t)(high << 4 | low)))
                return false;
            b = (uint8_t)(high << 4 | low);
            n = 3;
        } else if (!plain(b)) {
            return false;
        }
        if (*size == PREPARED_PART_BYTES_MAX)
            return false;
        out[(*size)++] = (char)b;
        *in = (struct assent_bytes){in->base + n, in->size - n};
    }
    bool ended = in->size > 0;
    if (ended)
        *in = (struct assent_bytes){in->base + 1, in->size - 1};
    return *size > 0 && ended == (end != 0);
}

static bool take_tag(struct assent_bytes *in, uint64_t *tag)
{
    const size_t fixed = sizeof(prefix) - 1 + TAG_DIGITS + 1;
    if (in->size < fixed || memcmp(in->base, prefix, sizeof(prefix) - 1) != 0 || in->base[fixed - 1] != ':')
        return false;
    *tag = 0;
    for (size_t i = sizeof(prefix) - 1; i < fixed - 1; i++) {
        int value = hex_decode_lowercase(in->base[i]);
        if (value < 0)
            return false;
        *tag = *tag << 4 | (uint64_t)value;
    }
    *in = (struct assent_bytes){in->base + fixed, in->size - fixed};
    return true;
}

bool prepared_read(struct prepared_branch *out, struct assent_bytes gid)
{
    if (gid.size > PREPARED_BYTES_MAX || !take_tag(&gid, &out->tag))
        return false;
    const uint8_t *at = memchr(gid.base, '@', gid.size);
    out->ns_size = 0;
    if (at != NULL && !take(&gid, '@', out->ns, &out->ns_size))
        return false;
    return take(&gid, ':', out->xid, &out->xid_size) && take(&gid, 0, out->branch, &out->branch_size);
}
