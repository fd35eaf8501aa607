/* Addresses of branches at resource managers: written, and read back. */
#include "common/codec/seata_url.h"

#include <string.h>

#include "common/codec/bytes.h"

static const char scheme[] = "seata://", query[] = "?client=", digits[] = "0123456789ABCDEF";
static const char *const types[SEATA_URL_TYPE_NR] = {"AT", "TCC", "SAGA", "XA", "SAGA_ANNOTATION"};

bool seata_url_is(struct assent_bytes text)
{
    return text.size >= sizeof(scheme) - 1 && memcmp(text.base, scheme, sizeof(scheme) - 1) == 0;
}

struct place {
    char *out;
    size_t size;
    bool full;
};

static void put(struct place *p, const char *text, size_t size)
{
    p->full = p->full || size > ASSENT_URL_BYTES_MAX - p->size;
    if (p->full)
        return;
    memcpy(p->out + p->size, text, size);
    p->size += size;
}

/* What would end the part or the URL, or is in no URL. */
static bool coded(uint8_t b, bool slashes)
{
    return b <= ' ' || b == 0x7f || b == '%' || b == '?' || b == '#' || (b == '/' && !slashes);
}

static void put_part(struct place *p, struct assent_bytes part, bool slashes)
{
    p->full = p->full || part.size == 0;
    for (size_t i = 0; i < part.size && !p->full; i++) {
        uint8_t b = part.base[i];
        const char text[3] = {coded(b, slashes) ? '%' : (char)b, digits[b >> 4], digits[b & 15]};
        put(p, text, coded(b, slashes) ? 3 : 1);
    }
}

size_t seata_url_write(char out[ASSENT_URL_BYTES_MAX], const struct seata_url *url)
{
    struct place p = {.out = out, .full = url->type >= SEATA_URL_TYPE_NR};
    if (p.full)
        return 0;
    put(&p, scheme, sizeof(scheme) - 1);
    put_part(&p, url->application, false);
    put(&p, "/", 1);
    put(&p, types[url->type], strlen(types[url->type]));
    put(&p, "/", 1);
    put_part(&p, url->resource, true);
    if (url->client.size > 0) {
        put(&p, query, sizeof(query) - 1);
        put_part(&p, url->client, false);
    }
    return p.full ? 0 : p.size;
}

static int digit(uint8_t b)
{
    const char *at = b != 0 ? strchr(digits, b) : NULL;
    return at != NULL ? (int)(at - digits) : -1;
}

/* Decode up to `end` (-1: none), which is stepped over, or to the end of `in`; `*room` moves on.  False: it
 * is spelled otherwise than put_part() does, or empty. */
static bool take_part(struct assent_bytes *in, int end, bool slashes, uint8_t **room,
                      struct assent_bytes *out)
{
    uint8_t *start = *room;
    while (in->size > 0 && in->base[0] != end) {
        uint8_t b = in->base[0];
        size_t n = 1;
        if (b == '%') {
            int high = in->size >= 3 ? digit(in->base[1]) : -1, low = in->size >= 3 ? digit(in->base[2]) : -1;
            if (high < 0 || low < 0 || !coded((uint8_t)(high << 4 | low), slashes))
                return false;
            b = (uint8_t)(high << 4 | low);
            n = 3;
        } else if (coded(b, slashes)) {
            return false;
        }
        *(*room)++ = b;
        *in = (struct assent_bytes){in->base + n, in->size - n};
    }
    *out = (struct assent_bytes){start, (size_t)(*room - start)};
    if (in->size > 0)
        *in = (struct assent_bytes){in->base + 1, in->size - 1};
    return out->size > 0;
}

static bool take_type(struct assent_bytes *in, enum seata_url_type *type)
{
    const uint8_t *end = in->size > 0 ? memchr(in->base, '/', in->size) : NULL;
    if (end == NULL)
        return false;
    const struct assent_bytes word = {in->base, (size_t)(end - in->base)};
    for (unsigned i = 0; i < SEATA_URL_TYPE_NR; i++) {
        if (!bytes_equal(word, bytes_of(types[i])))
            continue;
        *type = (enum seata_url_type)i;
        *in = (struct assent_bytes){end + 1, in->size - word.size - 1};
        return true;
    }
    return false;
}

bool seata_url_read(struct seata_url *out, struct assent_bytes text)
{
    uint8_t *room = out->room;
    const size_t behind = sizeof(query) - 2; /* the question mark ended the resource */
    out->client = (struct assent_bytes){NULL, 0};
    if (!seata_url_is(text) || text.size > ASSENT_URL_BYTES_MAX)
        return false;
    text = (struct assent_bytes){text.base + sizeof(scheme) - 1, text.size - (sizeof(scheme) - 1)};
    if (!take_part(&text, '/', false, &room, &out->application) || !take_type(&text, &out->type))
        return false;
    const bool more = text.size > 0 && memchr(text.base, '?', text.size) != NULL;
    if (!take_part(&text, '?', true, &room, &out->resource))
        return false;
    if (!more)
        return true;
    if (text.size <= behind || memcmp(text.base, query + 1, behind) != 0)
        return false;
    text = (struct assent_bytes){text.base + behind, text.size - behind};
    return take_part(&text, -1, false, &room, &out->client);
}
